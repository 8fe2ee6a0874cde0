/*
 * peer_key.c — see peer_key.h.
 */
#include "network/peer/peer_key.h"

#include "base/compiler.h"
#include "base/sha256.h"

#include <stdio.h>

enum { ID_BYTES = 16 };

static void hex_write(const uint8_t *bytes, size_t count, char *out)
{
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(out + 2 * i, 3, "%02x", bytes[i]);
    }
}

void peer_key_text(const struct peer_key *key, char out[PEER_KEY_TEXT_BYTES])
{
    hex_write(key->bytes, sizeof(key->bytes), out);
}

void peer_key_id(const struct peer_key *key, char out[33])
{
    uint8_t hash[SHA256_BYTES];
    struct slice parts[] = { slice_from("minidb key id 1"),
                             slice_make((const char *)key->bytes, sizeof(key->bytes)) };
    sha256(parts, ARRAY_COUNT(parts), hash);
    hex_write(hash, ID_BYTES, out);
}

bool peer_key_outranks(const struct peer_key *key, const struct peer_key *other)
{
    char ids[2][2 * ID_BYTES + 1];
    peer_key_id(key, ids[0]);
    peer_key_id(other, ids[1]);
    return key->rank != other->rank ? key->rank > other->rank : strcmp(ids[0], ids[1]) < 0;
}

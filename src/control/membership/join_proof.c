/*
 * join_proof.c — see join_proof.h.
 */
#include "control/membership/join_proof.h"

#include "base/assert.h"
#include "base/hmac.h"

#include <openssl/evp.h>

enum { TAG_BYTES = 16, NONCE_BYTES = 12, PADDING_BYTES = 256, SIZE_BYTES = 2 };

static const char PROTOCOL[] = "minidb join 1";

static_assert((int)SHA256_BYTES == (int)SPAKE2_SCALAR_BYTES, "a secret is a hash");
static_assert(JOIN_PASSWORDS_MAX * (SPAKE2_CONFIRMATION_BYTES + SIZE_BYTES +
                                    JOIN_PASSWORD_BYTES_MAX + PADDING_BYTES + TAG_BYTES) <=
                  PEER_JOIN_BYTES_MAX,
              "a proof fits into a stranger's frame");

/* ── sealing ─────────────────────────────────────────────────────────────────────────────────── */

/* Encrypts and writes the tag, or decrypts and checks it. */
static bool cipher_run(const struct join_session *session, enum join_purpose purpose, bool seals,
                       struct slice input, uint8_t tag[TAG_BYTES], struct buffer *out)
{
    const uint8_t nonce[NONCE_BYTES] = { purpose };
    uint8_t *to = (uint8_t *)buffer_reserve(out, input.size + TAG_BYTES);
    int size = 0;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    bool is_begun =
        cipher != NULL &&
        EVP_CipherInit_ex(cipher, EVP_aes_128_gcm(), NULL, session->key, nonce, seals) == 1 &&
        EVP_CipherUpdate(cipher, to, &size, (const uint8_t *)input.data, (int)input.size) == 1;
    ASSERT(is_begun);
    bool is_good =
        (seals || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag) == 1) &&
        EVP_CipherFinal_ex(cipher, to + size, &size) == 1 &&
        (!seals || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(cipher);
    out->size += is_good ? input.size : 0;
    return is_good;
}

void join_seal(const struct join_session *session, enum join_purpose purpose, struct slice text,
               struct buffer *out)
{
    uint8_t tag[TAG_BYTES];
    bool is_sealed = cipher_run(session, purpose, /* seals= */ true, text, tag, out);
    ASSERT(is_sealed);
    buffer_append(out, tag, sizeof(tag));
}

bool join_unseal(const struct join_session *session, enum join_purpose purpose, struct slice sealed,
                 struct buffer *out)
{
    uint8_t tag[TAG_BYTES];
    if (sealed.size < TAG_BYTES) {
        return false;
    }
    sealed.size -= TAG_BYTES;
    memcpy(tag, sealed.data + sealed.size, TAG_BYTES);
    return cipher_run(session, purpose, /* seals= */ false, sealed, tag, out);
}

/* ── both sides ──────────────────────────────────────────────────────────────────────────────── */

static struct spake2_party party_of(enum spake2_role role, const char hash[ACL_HASH_DIGITS],
                                    const uint8_t random[SPAKE2_SCALAR_BYTES])
{
    struct spake2_party party = { .role = role };
    struct slice parts[] = { slice_from(PROTOCOL), slice_make(hash, ACL_HASH_DIGITS) };
    sha256(parts, ARRAY_COUNT(parts), party.secret);
    memcpy(party.random, random, sizeof(party.random));
    spake2_begin(&party);
    return party;
}

static bool keys_make(const struct spake2_party *party, struct slice user, const char *other,
                      struct spake2_keys *out)
{
    struct slice names[] = { [SPAKE2_A] = user, [SPAKE2_B] = slice_from(PROTOCOL) };
    return spake2_finish(party, names, (const uint8_t *)other, out);
}

static struct join_session session_of(const struct spake2_keys *keys)
{
    struct join_session session;
    memcpy(session.key, keys->session, sizeof(session.key));
    return session;
}

static bool confirms(const struct spake2_keys *keys, enum spake2_role role, const char *said)
{
    return hmac_is_equal(said, keys->confirmations[role], SPAKE2_CONFIRMATION_BYTES);
}

/* ── the joining node ────────────────────────────────────────────────────────────────────────── */

void join_prover_begin(struct join_prover *prover, struct join_login login,
                       const uint8_t random[SPAKE2_SCALAR_BYTES], struct buffer *out)
{
    char hash[ACL_HASH_DIGITS];
    acl_password_hash(login.password, hash);
    *prover = (struct join_prover){ .party = party_of(SPAKE2_A, hash, random) };
    buffer_append(out, prover->party.share, SPAKE2_SHARE_BYTES);
    buffer_append_slice(out, login.user);
}

bool join_prover_prove(struct join_prover *prover, struct join_login login, struct slice shares,
                       struct buffer *out)
{
    ASSERT(login.password.size <= JOIN_PASSWORD_BYTES_MAX);
    size_t count = shares.size / SPAKE2_SHARE_BYTES;
    if (count == 0 || count > JOIN_PASSWORDS_MAX || shares.size % SPAKE2_SHARE_BYTES != 0) {
        return false;
    }
    char padded[SIZE_BYTES + JOIN_PASSWORD_BYTES_MAX + PADDING_BYTES] = { 0 };
    size_t size = ((SIZE_BYTES + login.password.size) / PADDING_BYTES + 1) * PADDING_BYTES;
    store_u16(padded, (uint16_t)login.password.size);
    memcpy(padded + SIZE_BYTES, login.password.data, login.password.size);
    for (size_t i = 0; i < count; i++) {
        struct spake2_keys *keys = &prover->keys[i];
        if (!keys_make(&prover->party, login.user, shares.data + i * SPAKE2_SHARE_BYTES, keys)) {
            return false;
        }
        struct join_session session = session_of(keys);
        buffer_append(out, keys->confirmations[SPAKE2_A], SPAKE2_CONFIRMATION_BYTES);
        join_seal(&session, JOIN_SEALS_PASSWORD, slice_make(padded, size), out);
    }
    prover->count = (uint32_t)count;
    return true;
}

bool join_prover_finish(const struct join_prover *prover, struct slice proof,
                        struct join_session *out)
{
    if (proof.size != 1 + SPAKE2_CONFIRMATION_BYTES || (uint8_t)proof.data[0] >= prover->count) {
        return false;
    }
    const struct spake2_keys *keys = &prover->keys[(uint8_t)proof.data[0]];
    *out = session_of(keys);
    return confirms(keys, SPAKE2_B, proof.data + 1);
}

/* ── the member ──────────────────────────────────────────────────────────────────────────────── */

struct slice join_shares_user(struct slice shares)
{
    return shares.size > SPAKE2_SHARE_BYTES
               ? slice_make(shares.data + SPAKE2_SHARE_BYTES, shares.size - SPAKE2_SHARE_BYTES)
               : slice_from("");
}

bool join_verifier_add(struct join_verifier *verifier, struct slice shares,
                       const char hash[ACL_HASH_DIGITS], const uint8_t random[SPAKE2_SCALAR_BYTES],
                       struct buffer *out)
{
    ASSERT(verifier->count < JOIN_PASSWORDS_MAX);
    struct slice user = join_shares_user(shares);
    struct spake2_party party = party_of(SPAKE2_B, hash, random);
    if (user.size == 0 || !keys_make(&party, user, shares.data, &verifier->keys[verifier->count])) {
        return false;
    }
    verifier->count++;
    buffer_append(out, party.share, SPAKE2_SHARE_BYTES);
    return true;
}

static bool password_unseal(const struct join_session *session, struct slice sealed,
                            char out_hash[ACL_HASH_DIGITS])
{
    CLEANUP(buffer_free) struct buffer padded = { 0 };
    if (!join_unseal(session, JOIN_SEALS_PASSWORD, sealed, &padded) || padded.size < SIZE_BYTES ||
        load_u16(padded.data) > padded.size - SIZE_BYTES) {
        return false;
    }
    acl_password_hash(slice_make(padded.data + SIZE_BYTES, load_u16(padded.data)), out_hash);
    return true;
}

bool join_verifier_check(const struct join_verifier *verifier, struct slice proof,
                         char out_hash[ACL_HASH_DIGITS], struct join_session *out_session,
                         struct buffer *out)
{
    size_t each = verifier->count > 0 ? proof.size / verifier->count : 0;
    for (uint32_t i = 0; each > SPAKE2_CONFIRMATION_BYTES && i < verifier->count; i++) {
        const struct spake2_keys *keys = &verifier->keys[i];
        const char *part = proof.data + i * each;
        /* The tag alone would not do as a confirmation: one text can be valid under many keys. */
        if (confirms(keys, SPAKE2_A, part)) {
            *out_session = session_of(keys);
            buffer_append_byte(out, (char)i);
            buffer_append(out, keys->confirmations[SPAKE2_B], SPAKE2_CONFIRMATION_BYTES);
            return password_unseal(
                out_session,
                slice_make(part + SPAKE2_CONFIRMATION_BYTES, each - SPAKE2_CONFIRMATION_BYTES),
                out_hash);
        }
    }
    return false;
}

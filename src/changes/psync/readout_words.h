/*
 * readout_words.h — writes the arguments of the export command READOUT, and reads its replies.
 */
#pragma once

#include "base/text.h"
#include "storage/kv/keyspace.h"

/* Returns a number that hashes to the partition, because READOUT names a partition by a key. */
static inline struct slice readout_key_in(const struct keyspace *keyspace, uint32_t partition,
                                          char digits[TEXT_I64_BYTES_MAX])
{
    struct slice key;
    uint64_t number = 0;
    do {
        key = slice_make(digits, text_from_u64(number++, digits));
    } while (keyspace_partition(keyspace, key) != partition);
    return key;
}

/* Finds `name` in a reply, and parses the number on the rest of that line.  Advances *rest past the
 * line, and returns false if there is no such number. */
static inline bool readout_take_number(struct slice *rest, const char *name, uint64_t *out_number)
{
    const char *at = memmem(rest->data, rest->size, name, strlen(name));
    const char *end = rest->data + rest->size;
    at = at != NULL ? at + strlen(name) : end;
    const char *line_end = memchr(at, '\r', (size_t)(end - at));
    if (line_end == NULL || end - line_end < 2) {
        return false;
    }
    *rest = slice_make(line_end + 2, (size_t)(end - line_end) - 2);
    return text_to_u64(slice_make(at, (size_t)(line_end - at)), out_number);
}

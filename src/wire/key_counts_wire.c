/*
 * key_counts_wire.c — see key_counts_wire.h.
 */
#include "wire/key_counts_wire.h"

#include "base/limits.h"
#include "base/varint.h"

#include <stdlib.h>

static const uint64_t LIST_FOLLOWS = UINT64_MAX;

void key_counts_write(const struct kv *kv, struct buffer *out)
{
    if (!kv_has_high_databases(kv)) {
        for (uint32_t database = 0; database < DATABASES_MIN; database++) {
            buffer_append_varint(out, kv_database(kv, database).keys);
        }
        return;
    }
    struct database_counts counts = { 0 };
    kv_databases_add(kv, &counts);
    buffer_append_varint(out, LIST_FOLLOWS);
    buffer_append_varint(out, counts.count);
    for (uint32_t i = 0; i < counts.count; i++) {
        buffer_append_varint(out, counts.items[i].database);
        buffer_append_varint(out, counts.items[i].sum.keys);
    }
    database_counts_free(&counts);
}

struct key_counts key_counts_read(struct wire *wire, struct arena *arena)
{
    struct wire behind_mark = *wire;
    bool is_list = wire_number(&behind_mark) == LIST_FOLLOWS;
    struct key_counts counts = { .count = DATABASES_MIN };
    if (is_list) {
        *wire = behind_mark;
        counts.count = wire_below(wire, DATABASES_MAX + 1);
    }
    counts.items = arena_alloc(arena, counts.count * sizeof(*counts.items));
    for (uint32_t i = 0; i < counts.count; i++) {
        struct key_count *item = &counts.items[i];
        item->database = is_list ? wire_below(wire, DATABASES_MAX) : i;
        item->keys = wire_number(wire);
        counts.keys += item->keys;
        if (i > 0 && item->database <= item[-1].database) {
            wire_fail(wire);
        }
    }
    return counts;
}

static int database_compare(const void *wanted, const void *item)
{
    return (int)*(const uint32_t *)wanted - (int)((const struct key_count *)item)->database;
}

uint64_t key_counts_get(const struct key_counts *counts, uint32_t database)
{
    const struct key_count *found = counts->count == 0
                                        ? NULL
                                        : bsearch(&database, counts->items, counts->count,
                                                  sizeof(*counts->items), database_compare);
    return found != NULL ? found->keys : 0;
}

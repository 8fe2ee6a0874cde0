/*
 * members.c — see members.h.
 */
#include "types/common/members.h"

#include "base/mem.h"
#include "base/text.h"

#include <stdlib.h>

enum { MUCH_SMALLER = 4 };

static bool is_integer(struct slice text)
{
    int64_t number = 0;
    return text_to_i64(text, &number);
}

/* An integer has only one text: the longer one is further from zero. */
static int compare_integers(const void *a, const void *b)
{
    const struct slice *x = a;
    const struct slice *y = b;
    bool is_negative = x->data[0] == '-';
    if (is_negative != (y->data[0] == '-')) {
        return is_negative ? -1 : 1;
    }
    int further =
        x->size != y->size ? (int)x->size - (int)y->size : memcmp(x->data, y->data, x->size);
    return is_negative ? -further : further;
}

static bool may_be_ordered(const struct command_ctx *ctx, uint64_t count)
{
    return count > 1 && count <= INTEGER_SET_MAX && command_has(ctx, FEATURE_INTEGER_ORDER);
}

void members_order(const struct command_ctx *ctx, struct slices *members)
{
    bool are_integers = may_be_ordered(ctx, members->count);
    for (uint64_t i = 0; are_integers && i < members->count; i++) {
        are_integers = is_integer(members->at[i]);
    }
    if (are_integers) {
        qsort(members->at, members->count, sizeof(members->at[0]), compare_integers);
    }
}

bool members_in_order(const struct command_ctx *ctx, const struct items *set, struct slices *out)
{
    struct items_walk walk;
    struct item item;
    uint64_t count = items_count(set);
    if (set->type != KV_SET || !may_be_ordered(ctx, count) || !items_at(set, 0, &item) ||
        !is_integer(item.member)) {
        return false;
    }
    *out = (struct slices){ mem_alloc(count * sizeof(out->at[0])), 0 };
    items_walk_begin(&walk, set, 0);
    while (items_next(&walk, &item) && is_integer(item.member)) {
        out->at[out->count++] = item.member;
    }
    if (out->count < count) {
        mem_free(out->at);
        return false;
    }
    qsort(out->at, count, sizeof(out->at[0]), compare_integers);
    return true;
}

bool members_reply_in_order(struct command_ctx *ctx, const struct items *set, bool as_set)
{
    struct slices members;
    if (!members_in_order(ctx, set, &members)) {
        return false;
    }
    (as_set ? reply_set : reply_array)(ctx->reply, (uint32_t)members.count);
    for (uint64_t i = 0; i < members.count; i++) {
        reply_bulk(ctx->reply, members.at[i]);
    }
    mem_free(members.at);
    return true;
}

bool members_index_small(struct slices_index *index, const struct items *set, uint64_t count)
{
    struct items_walk walk;
    struct item item;
    if (items_count(set) > count / MUCH_SMALLER) {
        return false;
    }
    for (items_walk_begin(&walk, set, 0); items_next(&walk, &item);) {
        slices_index_add(index, item.member);
    }
    return true;
}

/*
 * value_history.c — see value_history.h.
 */
#include "storage/values/value_history.h"

#include "base/mem.h"

/* One version in a value's chain of changes, shared by its unchanged copies. */
struct value_history {
    uint32_t refs;
    /* A counted reference to the previous version, or NULL. */
    struct value_history *earlier;
    /* The encoded changes that lead from the `earlier` version to this one. */
    struct buffer records;
};

static void history_push(struct value_history **history)
{
    struct value_history *state = mem_alloc(sizeof(*state));
    *state = (struct value_history){ .refs = 1, .earlier = *history };
    *history = state;
}

struct value_history *history_share(struct value_history **original)
{
    if (*original == NULL) {
        history_push(original);
    }
    (*original)->refs += 1;
    return *original;
}

void history_drop(struct value_history **history, struct tree_heap *heap)
{
    struct value_history *state = *history;
    *history = NULL;
    while (state != NULL && --state->refs == 0) {
        struct value_history *earlier = state->earlier;
        tree_heap_count(heap, -(int64_t)state->records.size);
        buffer_free(&state->records);
        mem_free(state);
        state = earlier;
    }
}

void history_record(struct value_history **history, struct tree_heap *heap, bool is_over_overlay,
                    history_write_fn *write, const void *record)
{
    if (!is_over_overlay) {
        history_drop(history, heap);
        if (heap->journal != NULL) {
            write(heap->journal, record);
        }
    } else if (*history != NULL) {
        /* A value without a history is new and will be logged whole, so its changes need not be
         * recorded. */
        if ((*history)->refs > 1) {
            history_push(history);
        }
        struct buffer *records = &(*history)->records;
        size_t size = records->size;
        write(records, record);
        tree_heap_count(heap, (int64_t)(records->size - size));
    }
}

bool history_descends(const struct value_history *from, const struct value_history *to)
{
    while (to != NULL && to != from) {
        to = to->earlier;
    }
    return to != NULL;
}

bool history_diff(const struct value_history *from, const struct value_history *to, size_t size_max,
                  struct buffer *out)
{
    const struct value_history *state = to;
    size_t size = 0;
    for (; state != NULL && state != from; state = state->earlier) {
        size += state->records.size;
    }
    if (state == NULL || out->size + size > size_max) {
        return false;
    }
    char *begin = buffer_reserve(out, size + 1);
    out->size += size;
    for (state = to; state != NULL && size > 0; state = state->earlier) {
        size -= state->records.size;
        memcpy(begin + size, state->records.data, state->records.size);
    }
    return true;
}

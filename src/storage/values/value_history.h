/*
 * value_history.h — records the changes of a value that cannot be derived from its contents, such
 * as the items that were added to a Bloom filter or a sketch.
 *
 * Code that changes such a value notes each change as a record, in a format of the type's own.  On
 * an overlay the record goes into the value's *history*, which becomes the logged effect.  When the
 * log is applied it goes into the heap's journal, which feeds the stream of changes.
 *
 * A history is a chain of versions, and a value holds a counted reference to its own, or NULL.  It
 * gets its first version when it is copied.  Only uncommitted values have earlier versions, so the
 * chains are short-lived.
 */
#pragma once

#include "base/buffer.h"
#include "storage/btree/tree.h"

struct value_history;

typedef void history_write_fn(struct buffer *out, const void *record);

/* Returns the history for a new copy of the value whose history is *original. */
struct value_history *history_share(struct value_history **original);
void history_drop(struct value_history **history, struct tree_heap *heap);

/* This is history_note for a value that has a history, or is being observed. */
void history_record(struct value_history **history, struct tree_heap *heap, bool is_over_overlay,
                    history_write_fn *write, const void *record);

/* Records a change, which `write` encodes if anybody needs it.  `is_over_overlay` says that the
 * change is uncommitted. */
static inline void history_note(struct value_history **history, struct tree_heap *heap,
                                bool is_over_overlay, history_write_fn *write, const void *record)
{
    if (*history != NULL || heap->journal != NULL) {
        history_record(history, heap, is_over_overlay, write, record);
    }
}

/* Returns whether recorded changes, or none, lead from the version `from` to the version `to`. */
bool history_descends(const struct value_history *from, const struct value_history *to);
/* Appends the records of those changes.  Returns false if `to` does not descend from `from`, or if
 * `out` would exceed `size_max`. */
[[nodiscard]] bool history_diff(const struct value_history *from, const struct value_history *to,
                                size_t size_max, struct buffer *out);

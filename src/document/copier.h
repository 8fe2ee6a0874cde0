/*
 * copier.h — copies a text with few changes: input is copied only when a change follows it.
 */
#pragma once

#include "base/buffer.h"

struct copier {
    struct buffer out; /* owned */
    const char *from;  /* the input from here on has not been copied yet */
};

/* Where the input at `at` is going to stand in the output. */
static inline size_t copier_position(const struct copier *copier, const char *at)
{
    return copier->out.size + (size_t)(at - copier->from);
}

/* Copies the input up to `until`, and leaves out what lies between that and `resume`. */
static inline void copier_flush(struct copier *copier, const char *until, const char *resume)
{
    buffer_append(&copier->out, copier->from, (size_t)(until - copier->from));
    copier->from = resume;
}

/* The output from `position` up to the input at `at`.  Valid until the next call. */
static inline struct slice copier_since(struct copier *copier, size_t position, const char *at)
{
    size_t size = copier_position(copier, at) - position;
    if (position >= copier->out.size) {
        return slice_make(at - size, size);
    }
    copier_flush(copier, at, at);
    return slice_make(copier->out.data + position, size);
}

/* Drops the output from `position` on, and the input before `resume`. */
static inline void copier_rewind(struct copier *copier, size_t position, const char *resume)
{
    if (position > copier->out.size) {
        buffer_append(&copier->out, copier->from, position - copier->out.size);
    }
    copier->out.size = position;
    copier->from = resume;
}

/*
 * gap.h — a value of a reply that is too long to be written at once.
 *
 * The command leaves a gap in its reply (reply_gap), and with it whatever can fill it.  The reply
 * then takes its place among the connection's answers like any other.  When everything before the
 * gap has been sent, it is filled slice by slice, as quickly as the client reads: others are served
 * in between, and only a slice of the value is ever in memory.
 *
 * Read next: conn_gap.c (sending), items_range.h and loans.h (who fills gaps).
 */
#pragma once

#include "base/buffer.h"
#include "network/protocol/protocol.h"

struct conn;

enum gap_result {
    GAP_MORE,  /* a slice was written */
    GAP_DONE,  /* the last one was */
    GAP_WAITS, /* nothing was: gap_wake will tell when there is more */
    GAP_LOST,  /* nothing was, and the rest will never come */
};

/* Stands at the beginning of what fills it. */
struct gap {
    /* Appends the next slice of the value, about GAP_SLICE_BYTES. */
    enum gap_result (*fill)(struct gap *gap, struct buffer *out);
    void (*release)(struct gap *gap); /* at any time; it is gone then */
    uint64_t bytes;                   /* of the value, about */
    /* Gets what the client sends while the gap is being filled, which then is no request.  It must
     * not close the connection.  May be NULL. */
    void (*hear)(struct gap *gap, struct slice bytes);
    /* The rest is up to whoever has the gap. */
    enum protocol protocol; /* stays from the first slice on */
    bool is_after;          /* in a slot: it belongs to an answer that follows the slot's own */
    bool is_pushed;         /* it counts as unsent output, and `bytes` shrinks as it is filled */
    size_t at;              /* bytes before it, in the reply or the buffer where that is now */
    struct conn *conn;      /* NULL until a connection has it */
    struct gap *next;
};

/* Of a list: where one more is put. */
static inline struct gap **gaps_end(struct gap **list)
{
    while (*list != NULL) {
        list = &(*list)->next;
    }
    return list;
}

static inline void gaps_release(struct gap *list)
{
    while (list != NULL) {
        struct gap *next = list->next;
        list->release(list);
        list = next;
    }
}

/* A gap that said GAP_WAITS has something else to say. */
void gap_wake(const struct gap *gap);

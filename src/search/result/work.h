/*
 * work.h — the time and memory of one call of result.h, and its first failure.
 *
 * A failure is sticky.  Whoever is at work finishes the value in hand, and loops end at their next
 * search_spend.
 */
#pragma once

#include "search/result/result.h"
#include "search/room.h"

enum { SEARCH_STEP_COST = 16 }; /* of handling one value, in the bytes of pace.h */

struct search_work {
    struct search_budget *budget;
    bool has_failed;
    uint64_t draws;       /* of random numbers */
    struct arena scratch; /* the texts of the current row */
    size_t scratch_bytes;
    struct buffer temporary; /* for any function, until it returns */
};

struct search_work search_work_begin(struct search_budget *budget);
/* False: it has failed. */
MUST_USE bool search_work_end(struct search_work *work);
void search_work_fail(struct search_work *work, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* One step that copies or compares so many bytes.  May pause.  False: the work has failed. */
static inline bool search_spend(struct search_work *work, size_t bytes)
{
    if (UNLIKELY(!pace_spend(work->budget->pace, SEARCH_STEP_COST + bytes / 4))) {
        search_work_fail(work, "ERR the search was cancelled");
    }
    return !work->has_failed;
}

/* Counts memory, also when that fails the work. */
void search_hold(struct search_work *work, size_t bytes);

static inline void search_release(struct search_work *work, size_t bytes)
{
    work->budget->bytes -= bytes;
}

static inline void search_copy(struct search_work *work, char *to, struct slice bytes)
{
    (void)room_copy(to, bytes, work->budget->pace);
}

static inline void search_append(struct search_work *work, struct buffer *out, struct slice bytes)
{
    room_append(out, bytes, work->budget->pace);
}

/* Memory and a copy that last until search_row_end. */
void *search_scratch(struct search_work *work, size_t size);
struct slice search_keep(struct search_work *work, struct slice bytes);
void search_row_end(struct search_work *work);

static inline struct buffer *search_temporary(struct search_work *work)
{
    work->temporary.size = 0;
    return &work->temporary;
}

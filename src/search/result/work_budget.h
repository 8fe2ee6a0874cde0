/*
 * work_budget.h — tracks the time, the memory and the first error of one search call (result.h).
 *
 * An error is sticky.  After an error, the running code finishes its current value, and loops end
 * at their next search_spend.
 */
#pragma once

#include "search/memory_helpers.h"
#include "search/result/result.h"

/* The fixed cost of handling one value, in the units of pace_spend. */
enum { SEARCH_STEP_COST = 16 };

struct search_work {
    struct search_budget *budget;
    bool has_failed;
    /* The number of random numbers drawn so far. */
    uint64_t draws;
    /* Memory for the texts of the current row, which search_row_end releases. */
    struct arena scratch;
    size_t scratch_bytes;
    /* A scratch buffer that any function may use until it returns. */
    struct buffer temporary;
};

struct search_work search_work_begin(struct search_budget *budget);
/* Frees the scratch memory of a search call.  Returns false if the call has failed. */
[[nodiscard]] bool search_work_end(struct search_work *work);
void search_work_fail(struct search_work *work, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Accounts for one step of work that copies or compares `bytes` bytes, and may yield to the event
 * loop.  Returns false if the work has failed. */
static inline bool search_spend(struct search_work *work, size_t bytes)
{
    if (UNLIKELY(!pace_spend(work->budget->pace, SEARCH_STEP_COST + bytes / 4))) {
        search_work_fail(work, "ERR the search was cancelled");
    }
    return !work->has_failed;
}

/* Charges `bytes` to the memory budget, and fails the search if that exceeds the limit.  The bytes
 * are counted even then. */
void search_hold(struct search_work *work, size_t bytes);

static inline void search_release(struct search_work *work, size_t bytes)
{
    work->budget->bytes -= bytes;
}

static inline void search_copy(struct search_work *work, char *to, struct slice bytes)
{
    (void)paced_copy(to, bytes, work->budget->pace);
}

static inline void search_append(struct search_work *work, struct buffer *out, struct slice bytes)
{
    paced_append(out, bytes, work->budget->pace);
}

/* search_scratch allocates memory, and search_keep copies bytes.  Both results are valid until
 * search_row_end. */
void *search_scratch(struct search_work *work, size_t size);
struct slice search_keep(struct search_work *work, struct slice bytes);
void search_row_end(struct search_work *work);

static inline struct buffer *search_temporary(struct search_work *work)
{
    work->temporary.size = 0;
    return &work->temporary;
}

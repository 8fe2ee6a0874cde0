/*
 * retention.h — how far back a continuous backup restores.  Its directory remembers that in the
 * file `retain`, so that a start without --retain deletes no history.
 *
 * A much shorter retention may be a slip, such as 6m for six months, and what it deletes cannot be
 * brought back.  So it is announced, and the earlier one holds for some more days.
 */
#pragma once

#include <stdint.h>

struct retention {
    /* --retain, or 0.  The other fields start zeroed. */
    uint64_t asked_ms;
    uint64_t keep_ms;
    /* A longer retention, which holds in the place of keep_ms until that wall-clock time. */
    uint64_t earlier_ms, until_ms;
    /* The last attempt to write the file has failed, and that was reported. */
    bool is_unsaved;
};

/* Decides the retention of a directory that has just been locked, and prints it unless it is the
 * default. */
void retention_settle(struct retention *retention, const char *dir);
/* Writes the file if it differs.  A failure is only reported, so that the recording goes on. */
void retention_save(struct retention *retention, const char *dir);
/* Returns the retention that holds at present. */
uint64_t retention_ms(const struct retention *retention);

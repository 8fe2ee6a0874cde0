/*
 * dating.h — which position of a continuous backup a time means, though clocks have been wrong.
 *
 * Only those times count that the backup's clock does not doubt (timeline.h).  The position lies
 * where they pass the time; doubted commits there are placed by their stamps, unless those leap.
 * If that gives no answer and the nodes' times never jump, it is the backup's clock that was wrong.
 */
#pragma once

#include "cli/archive/archive.h"

enum dating_result {
    DATING_FOUND,
    DATING_OUTSIDE, /* the records break off at the position; stamp 0: they begin later */
    DATING_UNCLEAR,
};

struct dating {
    enum dating_result result;
    struct position position;
    bool is_by_nodes_alone; /* the backup's clock disagrees */
    /* What an unclear time may mean.  Stamp 0: nothing. */
    struct position by_backup, by_nodes_first, by_nodes_last;
};

/* It reads a few increments; all of them if wrong clocks leave the answer open. */
struct dating dating_find(const struct archive *archive, uint64_t time_ms);
/* Moves the times of a span that was walked to its end to records that are not doubted.  Appends a
 * line to `notes` for each period in which clocks disagreed. */
void dating_review(const struct archive *archive, const struct archive_base *base,
                   struct archive_span *span, struct buffer *notes);

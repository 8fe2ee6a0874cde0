/*
 * part.h — this node's answer to a query, for some of the partitions that it holds.
 *
 * A part passes the barrier, checks the definition if it has partition 0, waits until the keys that
 * were marked by then are indexed, and runs as a job.  It never waits for a build: it refuses, so
 * that another replica can be asked.  During the build after FT.ALTER it searches the former index,
 * unless the request needs a new field.
 *
 * The part of a cursor has none of these steps.  It only borrows a page (cursors.h).
 */
#pragma once

#include "request/exec/query/barrier.h"
#include "request/exec/query/jobs.h"
#include "search/indexes.h"
#include "search/query/request.h"

struct queries;

/* Begins with zeros, `queries` and `call`. */
struct query_part {
    struct queries *queries;
    const struct query_call *call;
    const struct search_request *request; /* borrowed; NULL: the part parses its own */
    enum part_status status;
    struct buffer answer; /* see enum part_status */

    struct barrier barrier;
    struct local_index *defined; /* the call's; pinned once the barrier is passed */
    struct local_index *index;   /* that is searched: the same or its former one; likewise */
    uint64_t ticket, resets;
    struct search_request *own_request; /* while the job runs */
    struct query_job job;
    enum part_status outcome; /* of the job; PART_WORKING: the index has fallen behind again */
    bool has_lent_page;       /* if it is freed like this, the cursor ends */
};

/* Once per turn before query_jobs_step, and at will, until the status is PART_DONE or later. */
void query_part_step(struct query_part *part);
/* Its page, if it has one, has arrived. */
void query_part_take_page(struct query_part *part);
void query_part_free(struct query_part *part);

/* Of a whole FT.SEARCH, FT.AGGREGATE or FT.TAGVALS. */
struct search_request *query_part_parse(const struct search_schema *schema, uint8_t version,
                                        uint32_t argc, const struct slice *argv,
                                        struct search_error *error);

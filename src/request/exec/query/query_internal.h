/*
 * query_internal.h — the files of this executor, for each other (queries.h).
 */
#pragma once

#include "network/peer/peers.h"
#include "request/exec/query/cursors.h"
#include "request/exec/query/part.h"
#include "request/exec/query/queries.h"

enum {
    QUERY_PULSE_MS = 100, /* a node tells the status of a part this often */
    QUERY_ID_BYTES = 8,
};

struct queries {
    struct dispatch *dispatch;
    struct shard *shard;
    struct query_jobs jobs;
    struct cursors cursors;
    struct list all;    /* struct query */
    struct list sent;   /* struct subquery, while another node owes an answer or lends a page */
    struct list served; /* serve.c */
    uint32_t count, served_count;
    uint64_t last_id;
    uint64_t held_bytes;      /* of answers */
    uint64_t request_bytes;   /* of requests, with their syntax trees */
    uint64_t entries_applied; /* as of the last step */
    bool is_due;              /* the next step must not wait for an event */
};

/* The most that one run or merge may hold. */
size_t queries_bytes_max(const struct queries *queries);
/* The most that all cursors may hold. */
uint64_t queries_cursor_room(const struct queries *queries);
/* Whether an answer of this size may be held beside the others. */
bool queries_may_hold(const struct queries *queries, size_t size);
/* Whether a request of this size, which request_bytes includes, may wait beside the others. */
bool queries_may_wait(const struct queries *queries, size_t size);
extern const char queries_too_large[], queries_malformed[], queries_no_cursor[];

/* ── scatter.c ───────────────────────────────────────────────────────────────────────────────── */

/* A part, as its coordinator sees it. */
struct subquery {
    struct subquery *next;
    struct list in_sent;
    uint64_t node, link, id; /* link 0: it runs here, as `part` */
    uint64_t heard_ms;
    enum part_status status;
    struct buffer answer;
    struct query_call call;
    struct query_part part;
};

/* One round.  It begins with zeros and the first four fields. */
struct scatter {
    struct queries *queries;
    const struct search_request *request;
    struct query_call call; /* its partitions are those that no subquery has */
    uint64_t node;          /* the only one to ask; 0: any replica */

    struct subquery *subqueries; /* owned */
    uint8_t *attempts;           /* owned, by partition; NULL: none has failed */
    uint32_t refusals;
    enum part_status refusal; /* the gravest so far */
    uint64_t refuser;         /* the node that it came from */
    uint32_t building_at;     /* the number of the last refusal for a build; 0: there was none */
    uint64_t retry_ms;
    uint64_t took_ns; /* on this node */
};

/* Returns PART_DONE when all subqueries are, and PART_WORKING while none waits.  With PART_FAILED
 * and PART_OUTDATED it sets *out_answer.  A round for hits that takes several nodes becomes one of
 * ROUND_STATISTICS if it lacks them. */
enum part_status scatter_step(struct scatter *scatter, struct slice *out_answer);
/* The page of a cursor has reached the client's connection. */
void scatter_take_page(struct scatter *scatter);
void scatter_free(struct scatter *scatter);
/* False: no such answer is awaited. */
bool scatter_on_answer(struct queries *queries, uint64_t link, uint64_t id, enum part_status status,
                       struct slice bytes);

/* ── query.c ─────────────────────────────────────────────────────────────────────────────────── */

void query_step_all(struct queries *queries);
void query_drop_all(struct queries *queries);

/* ── serve.c ─────────────────────────────────────────────────────────────────────────────────── */

/* False: malformed. */
MUST_USE bool serve_begin(struct queries *queries, uint64_t link, uint64_t id, struct slice bytes);
/* `is_taken`: the page that it has sent has arrived. */
void serve_end(struct queries *queries, uint64_t link, uint64_t id, bool is_taken);
void serve_step_all(struct queries *queries);
void serve_drop_all(struct queries *queries);

/* ── unbuilt.c ───────────────────────────────────────────────────────────────────────────────── */

/* The part's partitions without these. */
struct index_partitions unbuilt_others(const struct query_part *part,
                                       const struct index_partitions *unbuilt);
/* Within the part's job.  The count includes unfit and filtered keys; the list, which
 * is added to the answer, does not. */
uint64_t unbuilt_count(struct query_part *part, const struct index_partitions *unbuilt);
void unbuilt_list(struct query_part *part, const struct index_partitions *unbuilt);

/* ── info.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Within the part's job.  `unbuilt`: those of its partitions that the index lacks. */
void query_info_write(struct query_part *part, const struct index_partitions *unbuilt);
void query_info_reply(const struct search_schema *schema, const struct subquery *subqueries,
                      struct reply *reply);

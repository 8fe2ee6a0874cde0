/*
 * query_internal.h — declarations shared by the files that execute search queries (queries.h).
 */
#pragma once

#include "network/peer/peers.h"
#include "request/exec/query/aggregate_cursors.h"
#include "request/exec/query/local_subquery.h"
#include "request/exec/query/queries.h"

enum {
    /* The interval at which a node reports the status of its part of a query to the coordinator. */
    QUERY_PULSE_MS = 100,
    QUERY_ID_BYTES = 8,
};

struct queries {
    struct dispatch *dispatch;
    struct shard *shard;
    struct query_jobs jobs;
    struct cursors cursors;
    /* The owned index of the labels of time series, or NULL until a query has needed it. */
    struct label_index *labels;
    /* The list of the queries that this node coordinates (struct query). */
    struct list all;
    /* The list of subqueries for which another node has yet to answer, or awaits the
     * acknowledgement of a cursor page. */
    struct list sent;
    /* The list of the parts that this node computes for other nodes' queries
     * (serve_subqueries.c). */
    struct list served;
    uint32_t count, served_count;
    uint64_t last_id;
    /* The total size of the partial answers that this node holds. */
    uint64_t held_bytes;
    /* The total size of the waiting search requests, including their syntax trees. */
    uint64_t request_bytes;
    /* The total size of the before-images that the parts' read views hold. */
    uint64_t view_bytes;
    /* The value of shard->entries_applied at the last step, for noticing that more entries were
     * applied. */
    uint64_t entries_applied;
    /* True if the next step must run at once, without waiting for an event. */
    bool is_due;
};

/* Returns the most memory that one search job or one merge may hold. */
size_t queries_bytes_max(const struct queries *queries);
/* Returns the memory that the read view of one part may take. */
struct read_view_budget queries_view_budget(struct queries *queries);
/* Returns the most memory that all cursors together may hold. */
uint64_t queries_cursor_room(const struct queries *queries);
/* Returns true if the memory limit allows holding a partial answer of this size in addition to
 * those already held. */
bool queries_may_hold(const struct queries *queries, size_t size);
/* Returns true if the memory limit allows a request of this size to wait.  queries->request_bytes
 * must already include it. */
bool queries_may_wait(const struct queries *queries, size_t size);
extern const char queries_too_large[], queries_malformed[], queries_no_cursor[];

/* ── local_subquery.c ────────────────────────────────────────────────────────────────────────── */

/* Returns true if `view` is intact for the partition.  Otherwise it ends the work of the part's
 * job, from within which it is called, so that the part starts over or fails. */
bool query_part_may_read(struct query_part *part, const struct read_view *view, uint32_t partition);

/* ── scatter_gather.c ────────────────────────────────────────────────────────────────────────── */

/* One node's part of a query, as the coordinator tracks it. */
struct subquery {
    struct subquery *next;
    struct list in_sent;
    /* The node that was asked, the link to it, and the subquery's id.  `link` is 0 if the subquery
     * runs on this node, in `part`. */
    uint64_t node, link, id;
    uint64_t heard_ms;
    enum part_status status;
    struct buffer answer;
    struct query_call call;
    struct query_part part;
};

/* One scatter-gather round of a query.  Initialise it with zeros, and set the first four fields. */
struct scatter {
    struct queries *queries;
    const struct search_request *request;
    /* The call to send to the nodes.  Its partitions are those that are not assigned to any
     * subquery yet. */
    struct query_call call;
    /* The only node to ask, or 0 if any replica may be asked. */
    uint64_t node;

    /* The list of the round's subqueries, which it owns. */
    struct subquery *subqueries;
    /* An owned array of the number of failed attempts, by partition.  It is NULL until an attempt
     * fails. */
    uint8_t *attempts;
    uint32_t refusals;
    /* The most serious reason for which a node has refused a subquery so far. */
    enum part_status refusal;
    /* The node that gave the reason in `refusal`. */
    uint64_t refuser;
    /* The value of `refusals` when a node last refused because it was building the index, or 0 if
     * none has. */
    uint32_t building_at;
    uint64_t retry_ms;
    /* The time that the query's subqueries have spent computing on this node. */
    uint64_t took_ns;
};

/* Advances the round.  Returns PART_DONE when all subqueries are done, and PART_WORKING while none
 * is waiting; PART_FAILED and PART_OUTDATED come with *out_answer.  A round for hits that spans
 * several nodes becomes a ROUND_STATISTICS if it needs statistics and lacks them. */
enum part_status scatter_step(struct scatter *scatter, struct slice *out_answer);
/* Tells the cursor's node that the page has reached the client's connection. */
void scatter_take_page(struct scatter *scatter);
void scatter_free(struct scatter *scatter);
/* Hands an answer from another node to its subquery.  Returns false if no subquery awaits it. */
bool scatter_on_answer(struct queries *queries, uint64_t link, uint64_t id, enum part_status status,
                       struct slice bytes);

/* ── query.c ─────────────────────────────────────────────────────────────────────────────────── */

void query_step_all(struct queries *queries);
void query_drop_all(struct queries *queries);

/* ── serve_subqueries.c ──────────────────────────────────────────────────────────────────────── */

/* Starts a part of a query that another node has asked for.  Returns false if the request is
 * malformed. */
[[nodiscard]] bool serve_begin(struct queries *queries, uint64_t link, uint64_t id,
                               struct slice bytes);
/* Ends a part that this node serves for another node.  `is_taken` says that the cursor page it has
 * sent has reached the client. */
void serve_end(struct queries *queries, uint64_t link, uint64_t id, bool is_taken);
void serve_step_all(struct queries *queries);
void serve_drop_all(struct queries *queries);

/* ── unindexed_key_scan.c ────────────────────────────────────────────────────────────────────── */

/* Returns the subquery's partitions, without those in `unbuilt`, which are not indexed yet. */
struct index_partitions unbuilt_others(const struct query_part *part,
                                       const struct index_partitions *unbuilt);
/* These two count and list the documents of partitions that are not indexed yet, from within the
 * part's job.  The count includes unindexable and filtered keys; the list, which is appended to the
 * answer, does not. */
uint64_t unbuilt_count(struct query_part *part, const struct index_partitions *unbuilt);
void unbuilt_list(struct query_part *part, const struct index_partitions *unbuilt);
/* Appends a key that the index has found to the same list.  It was a document at `version`.  If it
 * has changed since, it is listed only if it still is one. */
void list_indexed_document(struct query_part *part, uint32_t partition, struct slice key,
                           uint64_t version);

/* ── series_subquery.c and series_coordinator.c ──────────────────────────────────────────────── */

struct label_query;

/* Runs the job of a struct query_part that belongs to a query by labels. */
void series_part_run(struct query_job *running);
/* Writes the reply from within `job`.  `partials` has a struct slice for each node's answer. */
void series_merge(const struct queries *queries, const struct request *request,
                  const struct label_query *query, const struct buffer *partials,
                  struct query_job *job, struct reply *reply);

/* ── index_info.c ────────────────────────────────────────────────────────────────────────────── */

/* Appends this node's FT.INFO statistics to the part's answer, from within its job.  `unbuilt`
 * holds the partitions that are not indexed yet. */
void query_info_write(struct query_part *part, const struct index_partitions *unbuilt);
void query_info_reply(const struct search_schema *schema, const struct subquery *subqueries,
                      struct reply *reply);

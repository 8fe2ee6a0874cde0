/*
 * scatter_gather.c — one scatter-gather round of a search query, in which exactly one replica
 * answers for each partition.
 *
 * The sections cover subqueries, choosing replicas, and stepping the round.
 */
#include "request/exec/query/query_internal.h"

#include "base/compare.h"
#include "base/mem.h"
#include "replication/leader_hints.h"

enum { PROMPT_RETRIES = 3, RETRY_MS_MAX = 50 };

/* ── subqueries ──────────────────────────────────────────────────────────────────────────────── */

static void drop_answer(struct queries *queries, struct subquery *subquery)
{
    queries->held_bytes -= subquery->answer.size;
    buffer_free(&subquery->answer);
}

static void subquery_free(struct queries *queries, struct subquery *subquery)
{
    list_remove(&subquery->in_sent);
    drop_answer(queries, subquery);
    query_part_free(&subquery->part);
    mem_free(subquery);
}

static void subquery_send(struct queries *queries, struct subquery *subquery)
{
    struct peers *peers = queries->shard->consensus->peers;
    struct buffer frame = { 0 };
    subquery->id = ++queries->last_id;
    subquery->link = peers_link(peers, subquery->node, PEER_CLIENT);
    subquery->heard_ms = queries->shard->timer_ms;
    store_u64(buffer_reserve(&frame, QUERY_ID_BYTES), subquery->id);
    frame.size = QUERY_ID_BYTES;
    query_call_write(&subquery->call, queries->shard->keyspace.count, &frame);
    if (frame.size <= PEER_FRAME_BYTES_MAX &&
        peers_frame_send(peers, subquery->link, PEER_FRAME_QUERY, buffer_slice(&frame))) {
        list_push(&queries->sent, &subquery->in_sent);
    } else {
        subquery->status = PART_UNAVAILABLE;
    }
    buffer_free(&frame);
}

static void subquery_take(struct queries *queries, struct subquery *subquery,
                          enum part_status status, struct slice bytes)
{
    if (!queries_may_hold(queries, bytes.size)) {
        status = PART_FAILED;
        bytes = slice_from(queries_too_large);
    }
    if (status > PART_DONE) {
        drop_answer(queries, subquery);
    }
    if (status >= PART_CHUNK) {
        buffer_append_slice(&subquery->answer, bytes);
        queries->held_bytes += bytes.size;
    }
    if (status > PART_DONE || (status == PART_DONE && subquery->call.kind != ROUND_CURSOR)) {
        list_remove(&subquery->in_sent);
    }
    subquery->status = status == PART_CHUNK ? PART_WORKING : status;
    subquery->heard_ms = queries->shard->timer_ms;
}

bool scatter_on_answer(struct queries *queries, uint64_t link, uint64_t id, enum part_status status,
                       struct slice bytes)
{
    for (struct list *at = queries->sent.next; at != &queries->sent; at = at->next) {
        struct subquery *subquery = OWNER_OF(at, struct subquery, in_sent);
        if (subquery->id == id && subquery->link == link) {
            if (subquery->status < PART_DONE) {
                subquery_take(queries, subquery, status, bytes);
            }
            return true;
        }
    }
    return false;
}

static bool is_lost(const struct shard *shard, const struct subquery *subquery)
{
    const struct consensus *consensus = shard->consensus;
    uint64_t patience_ms = consensus->options.election_timeout_ms +
                           2 * ((uint64_t)QUERY_PULSE_MS + consensus->timing.slack_ms);
    return peers_link(consensus->peers, subquery->node, PEER_CLIENT) != subquery->link ||
           shard->timer_ms >= subquery->heard_ms + patience_ms;
}

static void subquery_step(struct scatter *scatter, struct subquery *subquery)
{
    struct queries *queries = scatter->queries;
    if (subquery->link != 0) {
        if (is_lost(queries->shard, subquery)) {
            subquery_take(queries, subquery, PART_UNAVAILABLE, slice_from(""));
        }
        return;
    }
    query_part_step(&subquery->part);
    subquery->status = subquery->part.status;
    if (subquery->status >= PART_DONE) {
        subquery->answer = subquery->part.answer;
        subquery->part.answer = (struct buffer){ 0 };
        queries->held_bytes += subquery->answer.size;
        scatter->took_ns += subquery->part.job.took_ns;
    }
}

/* ── choosing replicas ───────────────────────────────────────────────────────────────────────── */

/* Returns the node to ask for the replica's group, or 0 if none can be asked now.  Successive
 * attempts rotate through this node, the leader and the other members. */
static uint64_t choose_node(const struct scatter *scatter, const struct replica *replica)
{
    const struct consensus *consensus = scatter->queries->shard->consensus;
    uint64_t self = consensus->options.node, since = 0;
    if (scatter->node != 0) {
        bool is_linked =
            scatter->node == self || peers_link(consensus->peers, scatter->node, PEER_CLIENT) != 0;
        return is_linked ? scatter->node : 0;
    }
    uint32_t attempts = scatter->attempts != NULL ? scatter->attempts[replica->first] : 0;
    bool is_here = replica_is_leader(replica) ||
                   (barrier_has_keys(replica) && consensus->now_ms >= replica->reads_rest_ms);
    if (is_here && attempts == 0) {
        return self;
    }
    uint64_t nodes[RAFT_PEERS_MAX + 2] = { self };
    uint32_t count = is_here;
    if (replica->leader != 0 && replica->leader != self) {
        nodes[count++] = replica->leader;
    }
    const struct leader_hint *hint =
        replica_is_leader(replica)
            ? NULL
            : leader_hints_of(scatter->queries->dispatch->hints, replica->group);
    const struct raft_config *config =
        hint != NULL ? &hint->members : raft_config(replica->raft, &since);
    for (uint32_t i = 0; i < config->members_count; i++) {
        nodes[count] = config->members[i].node;
        count += nodes[count] != self && nodes[count] != replica->leader;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint64_t node = nodes[(attempts + i) % count];
        if (node == self || peers_link(consensus->peers, node, PEER_CLIENT) != 0) {
            return node;
        }
    }
    return 0;
}

/* Returns the subquery for `node`, and creates it if needed.  Only the subqueries before `older` in
 * the list, which are not sent yet, are reused. */
static struct subquery *subquery_for(struct scatter *scatter, uint64_t node,
                                     const struct subquery *older)
{
    for (struct subquery *at = scatter->subqueries; at != older; at = at->next) {
        if (at->node == node) {
            return at;
        }
    }
    struct subquery *subquery = mem_alloc(sizeof(*subquery));
    *subquery = (struct subquery){
        .next = scatter->subqueries,
        .node = node,
        .call = { .definition = scatter->call.definition,
                  .statistics = scatter->call.statistics,
                  .argc = scatter->call.argc,
                  .argv = scatter->call.argv,
                  .version = scatter->call.version,
                  .cursor = scatter->call.cursor,
                  .database = scatter->call.database },
        .part = { .queries = scatter->queries,
                  .call = &subquery->call,
                  .request = scatter->request },
    };
    list_init(&subquery->in_sent);
    scatter->subqueries = subquery;
    return subquery;
}

static bool has_unasked(const struct scatter *scatter)
{
    return query_partitions_meet(&scatter->call.partitions, 0,
                                 scatter->queries->shard->keyspace.count);
}

static void ask(struct scatter *scatter)
{
    const struct shard *shard = scatter->queries->shard;
    struct query_call *call = &scatter->call;
    const struct subquery *older = scatter->subqueries;
    struct index_partitions left = { 0 };
    const struct replica *replica = NULL;
    for (uint32_t slot = 0;
         (replica = barrier_next_replica(shard, &call->partitions, &slot)) != NULL;) {
        uint64_t node = choose_node(scatter, replica);
        query_partitions_add(node != 0 ? &subquery_for(scatter, node, older)->call.partitions
                                       : &left,
                             &call->partitions, replica->first, replica->width);
    }
    call->partitions = left;
    if (call->kind == ROUND_HITS && scatter->request->needs_statistics &&
        call->statistics.size == 0 && (has_unasked(scatter) || scatter->subqueries->next != NULL)) {
        ASSERT(older == NULL);
        call->kind = ROUND_STATISTICS;
    }
    for (struct subquery *at = scatter->subqueries; at != older; at = at->next) {
        at->call.kind = call->kind;
        if (at->node != shard->consensus->options.node) {
            subquery_send(scatter->queries, at);
        }
    }
}

/* Returns the partitions of a refused subquery to the round, to be asked for again.  The partitions
 * that the refusal names, or all if it names none, move on to the next replica. */
static void take_back(struct scatter *scatter, const struct subquery *subquery)
{
    struct queries *queries = scatter->queries;
    uint32_t count = queries->shard->keyspace.count;
    struct index_partitions refused;
    if (!query_partitions_read(buffer_slice(&subquery->answer), count, &refused)) {
        refused = subquery->call.partitions;
    }
    scatter->attempts = scatter->attempts != NULL ? scatter->attempts : mem_zalloc(count);
    const struct replica *replica = NULL;
    for (uint32_t slot = 0;
         (replica = barrier_next_replica(queries->shard, &refused, &slot)) != NULL;) {
        scatter->attempts[replica->first]++;
    }
    query_partitions_add(&scatter->call.partitions, &subquery->call.partitions, 0, count);
    if (subquery->status > scatter->refusal) {
        scatter->refusal = subquery->status;
        scatter->refuser = subquery->node;
    }
    scatter->refusals++;
    if (subquery->status == PART_BUILDING) {
        scatter->building_at = scatter->refusals;
    }
    if (scatter->refusals <= PROMPT_RETRIES) {
        queries->is_due = true;
    } else {
        scatter->retry_ms =
            queries->shard->timer_ms + min_u64(scatter->refusals - PROMPT_RETRIES, RETRY_MS_MAX);
    }
}

/* ── the round ───────────────────────────────────────────────────────────────────────────────── */

/* Returns the status of the round as a whole.  A subquery's error counts only once the index
 * definition is known to be current. */
static enum part_status verdict(const struct scatter *scatter, struct slice *out_answer)
{
    enum part_status least = has_unasked(scatter) ? PART_WAITING : PART_DONE;
    bool is_current = false, has_failed = false;
    for (const struct subquery *at = scatter->subqueries; at != NULL; at = at->next) {
        if (at->status > PART_DONE) {
            *out_answer = buffer_slice(&at->answer);
            has_failed = true;
        }
        if (at->status == PART_OUTDATED) {
            return PART_OUTDATED;
        }
        is_current |= at->status >= PART_WORKING && index_partitions_has(&at->call.partitions, 0);
        least = at->status < least ? at->status : least;
    }
    return has_failed && is_current ? PART_FAILED : least;
}

enum part_status scatter_step(struct scatter *scatter, struct slice *out_answer)
{
    if (has_unasked(scatter) && scatter->queries->shard->timer_ms >= scatter->retry_ms) {
        ask(scatter);
    }
    for (struct subquery **at = &scatter->subqueries; *at != NULL;) {
        struct subquery *subquery = *at;
        if (subquery->status < PART_DONE) {
            subquery_step(scatter, subquery);
        }
        if (subquery->status >= PART_UNAVAILABLE) {
            *at = subquery->next;
            take_back(scatter, subquery);
            subquery_free(scatter->queries, subquery);
        } else {
            at = &subquery->next;
        }
    }
    return verdict(scatter, out_answer);
}

void scatter_take_page(struct scatter *scatter)
{
    struct subquery *subquery = scatter->subqueries;
    char id[QUERY_ID_BYTES];
    ASSERT(subquery->status == PART_DONE && subquery->next == NULL);
    store_u64(id, subquery->id);
    if (subquery->link == 0) {
        query_part_take_page(&subquery->part);
    } else {
        (void)peers_frame_send(scatter->queries->shard->consensus->peers, subquery->link,
                               PEER_FRAME_QUERY_TAKEN, slice_make(id, sizeof(id)));
    }
}

void scatter_free(struct scatter *scatter)
{
    while (scatter->subqueries != NULL) {
        struct subquery *subquery = scatter->subqueries;
        scatter->subqueries = subquery->next;
        subquery_free(scatter->queries, subquery);
    }
    mem_free(scatter->attempts);
    scatter->attempts = NULL;
}

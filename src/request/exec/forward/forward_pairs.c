/*
 * forward_pairs.c — a read that leaves together with a later write of its key is logged.
 *
 * If its answer were lost, such a read could not be sent again (forward_reads.c), and GET and DEL
 * would delete a value without returning it.  So it gets a number like a write.  Its leader logs it
 * (partition/logged_reads.h), and a repetition finds its answer in the sessions.  The write behind
 * it needs that commit anyway.
 *
 * Reads are looked at only when a write of their connection follows in the same turn.  They are put
 * into a table then, and numbers are set aside for them: a leader that meets a node's numbers out
 * of order lets its log drain.  Those whose key a write names are numbered before anything is sent.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/mutant.h"
#include "partition/locks.h"
#include "replication/consensus.h"
#include "request/common/common.h"

/* ── finding them ────────────────────────────────────────────────────────────────────────────── */

static struct read_bucket *bucket_of(struct pairs *pairs, uint64_t key_hash)
{
    return &pairs->buckets[key_hash % READ_BUCKETS];
}

/* Enters the connection's reads that have come since its last write. */
static void reads_enter(struct forward *forward, const struct conn *conn)
{
    struct pairs *pairs = &forward->pairs;
    struct list *before = forward->ages.previous;
    for (; before != &forward->ages; before = before->previous) {
        const struct kept *kept = OWNER_OF(before, struct kept, in_age);
        if (kept->request.is_write || kept->arrival <= pairs->after ||
            kept->connection != (uintptr_t)conn) {
            break;
        }
    }
    for (struct list *at = before->next; at != &forward->ages; at = at->next) {
        struct kept *read = OWNER_OF(at, struct kept, in_age);
        struct read_bucket *bucket = bucket_of(pairs, read->request.place.hash);
        forward->seq += SESSION_SEQ_STRIDE;
        read->request.origin.seq = forward->seq;
        read->in_bucket = bucket->arrival > pairs->after ? bucket->newest : NULL;
        *bucket = (struct read_bucket){ read->arrival, read };
        pairs->partitions |= UINT64_C(1) << read->request.scope % 64;
    }
}

static void reads_mark(struct forward *forward, const struct request *write,
                       const struct key_walk *walk)
{
    struct pairs *pairs = &forward->pairs;
    uint64_t hash = keyspace_hash(&forward->dispatch->shard->keyspace, write->argv[walk->at]);
    struct read_bucket *bucket = bucket_of(pairs, hash);
    for (struct kept **at = &bucket->newest; bucket->arrival > pairs->after && *at != NULL;) {
        struct kept *read = *at;
        if (read->request.place.hash != hash ||
            key_use_at(write->command, write->argc, write->argv, walk) == KEY_READ) {
            at = &read->in_bucket;
            continue;
        }
        *at = read->in_bucket;
        read->is_paired = true;
        pairs->first =
            pairs->first != 0 && pairs->first < read->arrival ? pairs->first : read->arrival;
    }
}

void pairs_find(struct forward *forward, const struct request *write)
{
    struct pairs *pairs = &forward->pairs;
    if (write->conn == NULL || write->is_step) {
        return;
    }
    if (write->conn != pairs->conn || pairs->last_write <= pairs->after) {
        pairs->after = pairs->last_write > pairs->after ? pairs->last_write : pairs->after;
        pairs->conn = write->conn;
        pairs->partitions = 0;
    }
    if (pairs->last_read > pairs->last_write) {
        reads_enter(forward, write->conn);
    }
    pairs->last_write = forward->arrivals;
    if (write->scope < GROUP_WIDE && (pairs->partitions >> write->scope % 64 & 1) == 0) {
        return;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(write->command, write->argc, write->argv, &walk);) {
        reads_mark(forward, write, &walk);
    }
}

/* ── numbering them ──────────────────────────────────────────────────────────────────────────── */

/* A leader's own clients do not outlive it.  What is left of a full disk is for deletions. */
static bool may_be_logged(struct forward *forward, const struct kept *read)
{
    if (read->was_sent || read->group == &forward->parked ||
        read->group->route == forward->routes[0] || read->request.scope >= GROUP_WIDE ||
        read->request.asker.kind != ASKER_CLIENT || read->call_size > LOGGED_READ_BYTES_MAX ||
        !command_is_plain_read(read->request.command) || !request_may_share(&read->request) ||
        forward->consensus->disks.unfit_count > 0) {
        return false;
    }
    struct request request = forward_kept_request(forward, read);
    return (command_effect(request.command, request.argc, request.argv) & COMMAND_OTHER_KEYS) == 0;
}

void pairs_number(struct forward *forward)
{
    if (!feature_is_on(forward->dispatch->shard->keyspace.cluster_version, FEATURE_LOGGED_READS) ||
        MUTANT(MUT_PAIR_NOT_LOGGED)) {
        return;
    }
    struct list *before = forward->ages.previous;
    while (before != &forward->ages &&
           OWNER_OF(before, struct kept, in_age)->arrival >= forward->pairs.first) {
        before = before->previous;
    }
    /* They count as writes from now on, also in the windows of those behind them. */
    uint32_t logged = 0;
    for (struct list *at = before->next; at != &forward->ages; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        kept->writes_before += kept->group->newly_logged;
        kept->home_writes_before += logged;
        if (kept->is_paired && may_be_logged(forward, kept)) {
            kept->request.is_write = kept->request.is_logged_read = true;
            kept_number(forward, kept, kept->request.origin.seq);
            kept->group->newly_logged++;
            logged++;
        }
        if (kept->is_numbered) {
            list_remove(&kept->in_writes);
            list_push(&forward->writes, &kept->in_writes);
        }
    }
    forward->home_writes[forward->consensus->partitions] += logged;
    for (uint32_t i = 0; i < forward->consensus->count; i++) {
        forward->groups[i].writes += forward->groups[i].newly_logged;
        forward->groups[i].newly_logged = 0;
    }
}

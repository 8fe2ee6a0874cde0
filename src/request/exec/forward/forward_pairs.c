/*
 * forward_pairs.c — a read that is unanswered when a later write of its key leaves is logged.
 *
 * If its answer were lost, such a read could not run again (forward_reads.c), and GET and DEL
 * would delete a value without returning it.  So it gets a number like a write.  Its leader logs it
 * (partition/logged_reads.h), and a repetition finds its answer in the sessions.  The write behind
 * it needs that commit anyway.
 *
 * It is too late for that if the read has come in an earlier turn.  Then a copy of it, its
 * *shadow*, is logged just before the write.  The shadow's answer is used only if the read's own is
 * lost (forward_held.c).  Letting the write wait for the read would cost a round trip instead.
 *
 * Reads are looked at only when a write follows other requests of its connection.  They are put
 * into a table then, and numbers are set aside for those of this turn: a leader that meets a node's
 * numbers out of order lets its log drain.  Those whose key a write names leave the table, and are
 * numbered before anything is sent.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/mutant.h"
#include "base/order.h"
#include "partition/locks.h"
#include "replication/consensus.h"
#include "request/common/common.h"

/* ── finding them ────────────────────────────────────────────────────────────────────────────── */

static struct kept **bucket_of(struct pairs *pairs, uint64_t connection, uint64_t key_hash)
{
    return &pairs->buckets[(key_hash + connection / 16) % READ_BUCKETS];
}

/* A leader's own clients do not outlive it. */
static void read_enter(struct forward *forward, struct kept *read, bool gets_number)
{
    if (read->request.asker.kind != ASKER_CLIENT || read->group->route == forward->routes[0]) {
        return;
    }
    if (gets_number) {
        forward->seq += SESSION_SEQ_STRIDE;
        read->request.origin.seq = forward->seq;
    }
    struct kept **bucket = bucket_of(&forward->pairs, read->connection, read->request.place.hash);
    read->in_bucket = *bucket;
    read->bucket_link = bucket;
    if (*bucket != NULL) {
        (*bucket)->bucket_link = &read->in_bucket;
    }
    *bucket = read;
    forward->pairs.count++;
}

/* Enters the reads that have come since the last call. */
static void reads_enter(struct forward *forward)
{
    struct pairs *pairs = &forward->pairs;
    uint64_t numbered = pairs->after;
    struct list *before = forward->ages.previous;
    for (; before != &forward->ages; before = before->previous) {
        const struct kept *kept = OWNER_OF(before, struct kept, in_age);
        if (kept->arrival < pairs->unentered) {
            break;
        }
        numbered = kept->request.is_write ? max_u64(numbered, kept->arrival) : numbered;
    }
    for (struct list *at = before->next; at != &forward->ages; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        if (!kept->request.is_write) {
            read_enter(forward, kept, /* gets_number= */ kept->arrival > numbered);
        }
    }
    pairs->unentered = 0;
}

static bool is_a_disk_full(const struct disks *disks)
{
    bool is_full = false;
    for (uint32_t i = 0; i < disks->unfit_count; i++) {
        is_full |= disks->unfit[i].is_full;
    }
    return is_full;
}

/* What is left of a full disk is for deletions.  *out is valid until the next call. */
static bool may_be_logged(struct forward *forward, const struct kept *read, struct request *out)
{
    if (read->group == &forward->parked || read->group->route == forward->routes[0] ||
        read->request.scope >= GROUP_WIDE || read->call_size > LOGGED_READ_BYTES_MAX ||
        !command_is_plain_read(read->request.command) || !request_may_share(&read->request) ||
        is_a_disk_full(&forward->consensus->disks)) {
        return false;
    }
    *out = forward_kept_request_in(read, &forward->pairs.args);
    return (command_effect(out->command, out->argc, out->argv) & COMMAND_OTHER_KEYS) == 0;
}

/* False: it cannot have one.  With several keys it would change places with reads of the others. */
static bool shadow_add(struct forward *forward, struct kept *read, const struct request *write)
{
    struct request shadow;
    if (!feature_is_on(forward->dispatch->shard->keyspace.cluster_version, FEATURE_JUDGED_READS) ||
        read->group != forward_group(forward, write->scope) ||
        !may_be_logged(forward, read, &shadow) ||
        !(has_one_key(shadow.command) || shadow.argc == 2) || MUTANT(MUT_NO_SHADOWS)) {
        return false;
    }
    shadow.conn = write->conn;
    shadow.asker = (struct asker){ .kind = ASKER_NOBODY };
    shadow.is_write = shadow.is_logged_read = shadow.is_shadow = shadow.follows_writes = true;
    shadow.precedes_overlay = write->precedes_overlay;
    read->partner = forward_keep(forward, &shadow);
    read->partner->partner = read;
    read->partner->may_expose = true;
    return true;
}

/* The reads are of one key, and linked from the oldest on.  Those after one with a shadow get
 * shadows as well, so that the log has them in their order. */
static void reads_pair(struct forward *forward, struct kept *read, const struct request *write)
{
    struct pairs *pairs = &forward->pairs;
    for (bool has_shadows = false; read != NULL; read = read->in_bucket) {
        bool has_number = read->arrival > pairs->after && read->request.origin.seq != 0;
        if ((has_shadows || !has_number) && shadow_add(forward, read, write)) {
            has_shadows = true;
        } else if (has_number) {
            read->is_paired = true;
            pairs->first = pairs->first != 0 ? min_u64(pairs->first, read->arrival) : read->arrival;
        }
    }
}

/* Takes the connection's reads of the key out of the table, and returns the oldest. */
static struct kept *reads_take(struct forward *forward, const struct request *write,
                               const struct key_walk *walk)
{
    uint64_t hash = keyspace_hash(&forward->dispatch->shard->keyspace, write->argv[walk->at]);
    uint64_t connection = (uintptr_t)write->conn;
    struct kept *oldest = NULL;
    for (struct kept **at = bucket_of(&forward->pairs, connection, hash); *at != NULL;) {
        struct kept *read = *at;
        if (read->request.place.hash != hash || read->connection != connection) {
            at = &read->in_bucket;
            continue;
        }
        if (oldest == NULL &&
            key_use_at(write->command, write->argc, write->argv, walk) == KEY_READ) {
            break;
        }
        ASSERT(read->bucket_link == at);
        pairs_remove(&forward->pairs, read);
        read->in_bucket = oldest;
        oldest = read;
    }
    return oldest;
}

void pairs_find(struct forward *forward, const struct request *write)
{
    struct pairs *pairs = &forward->pairs;
    if (write->conn == NULL || write->is_step || forward->is_regrouping) {
        return;
    }
    if (pairs->unentered != 0) {
        reads_enter(forward);
    }
    if (has_one_key(write->command) && write->place.is_known &&
        *bucket_of(pairs, (uintptr_t)write->conn, write->place.hash) == NULL) {
        return;
    }
    for (struct key_walk walk = { 0 };
         pairs->count > 0 && command_key_next(write->command, write->argc, write->argv, &walk);) {
        reads_pair(forward, reads_take(forward, write, &walk), write);
    }
}

/* ── numbering them ──────────────────────────────────────────────────────────────────────────── */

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
        struct request read;
        if (kept->is_paired && !kept->was_sent && may_be_logged(forward, kept, &read)) {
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

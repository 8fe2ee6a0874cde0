/*
 * forward_logged_reads.c — logs a forwarded read if it is still unanswered when a later write of
 * its key is sent.
 *
 * If its answer were lost, such a read could not run again (forward_read_retries.c), and GET and
 * DEL would delete a value without returning it.  So the read gets a sequence number like a write.
 * Its leader logs it (partition/logged_reads.h), and a retry finds its answer in the session table.
 * The write after it needs that commit anyway.
 *
 * It is too late for that if the read arrived in an earlier loop iteration.  Then a copy of it, its
 * *shadow*, is logged just before the write.  The shadow's answer is used only if the read's own is
 * lost (forward_resent_read_order.c).  Letting the write wait for the read would cost a round trip
 * instead.
 *
 * A read that cannot be a log entry by itself, such as a script or an MGET of several partitions,
 * always gets a shadow.  Its leader runs the shadow over an overlay, and logs only the answer.  A
 * read that can be neither logged nor shadowed holds its connection's writes back (forward_may_log,
 * front/pipeline_order.h).
 *
 * The reads of a key must stay in their order.  So when a read of several keys is logged, all other
 * unanswered reads of its connection in that group are logged with it.  For the same reason a read
 * is logged before a transaction that writes other keys, and only reads this one.
 *
 * Reads are examined only when a write follows other requests of its connection.  They are then put
 * into a table, and sequence numbers are reserved for those of this iteration, because a leader
 * that gets a node's numbers out of order lets its log drain.  The reads whose key a write names
 * leave the table, and are numbered before anything is sent.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/compare.h"
#include "partition/logged_reads.h"
#include "partition/overlay.h"
#include "replication/consensus.h"
#include "request/common/common.h"

/* ── finding pairs of a read and a write ─────────────────────────────────────────────────────── */

/* Returns true if the read is sent to another node.  The reads of a leader's own clients are not
 * logged, since those clients fail together with it. */
static bool goes_to_other(const struct forward *forward, const struct kept *read)
{
    return read->group != &forward->parked && read->group->route != forward->routes[0];
}

static void read_enter(struct forward *forward, struct kept *read, bool gets_number)
{
    enum asker_kind kind = read->request.asker.kind;
    bool is_known = read_is_in_table(&read->links) || read->numbering == NUMBERING_PAIRED ||
                    read->partner != NULL || read->held != NULL;
    if ((kind != ASKER_CLIENT && kind != ASKER_PART) || read->connection == 0 ||
        read->long_call != NULL || is_known || !goes_to_other(forward, read)) {
        return;
    }
    if (gets_number && kind == ASKER_CLIENT && read->request.scope < GROUP_WIDE) {
        forward->seq = origin_next_seq(forward->seq);
        read->request.origin.seq = forward->seq;
    }
    read_table_add(&forward->pairs.table, read);
}

/* Adds the reads that have arrived since the last call to the table of unanswered reads. */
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
        numbered = request_runs_once(&kept->request) ? max_u64(numbered, kept->arrival) : numbered;
    }
    for (struct list *at = before->next; at != &forward->ages; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        if (!request_runs_once(&kept->request)) {
            read_enter(forward, kept, /* gets_number= */ kept->arrival > numbered);
        }
    }
    pairs->unentered = 0;
}

/* Makes the reads from `arrival` on be added to the table of unanswered reads again.  They get no
 * sequence numbers, which would be out of order. */
static void enter_anew(struct forward *forward, uint64_t arrival)
{
    struct pairs *pairs = &forward->pairs;
    pairs->unentered = pairs->unentered != 0 ? min_u64(pairs->unentered, arrival) : arrival;
    pairs->after = forward->arrivals;
}

void pairs_clear(struct forward *forward)
{
    for (struct list *at = forward->ages.next; at != &forward->ages; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        if (read_is_in_table(&kept->links)) {
            read_table_remove(&forward->pairs.table, kept);
        }
    }
    enter_anew(forward, /* arrival= */ 1);
}

void pairs_note_unparked(struct forward *forward, const struct kept *read)
{
    if (!request_runs_once(&read->request)) {
        enter_anew(forward, read->arrival);
    }
}

static bool is_a_disk_full(const struct disks *disks)
{
    bool is_full = false;
    for (uint32_t i = 0; i < disks->unfit_count; i++) {
        is_full |= disks->unfit[i].is_full;
    }
    return is_full;
}

/* Returns true if the read can be logged.  No read is logged while a disk is full, since the
 * remaining space is reserved for deletions. */
static bool is_loggable(const struct forward *forward, const struct request *read)
{
    return logged_read_is_possible(read->command, read->argc, read->argv) &&
           !is_a_disk_full(&forward->consensus->disks);
}

bool forward_may_log(const struct forward *forward, const struct request *read)
{
    return read->wire_bytes <= SHADOW_BYTES_MAX && is_loggable(forward, read);
}

/* Returns true if a copy of the read (a shadow) can be logged. */
static bool may_have_shadow(struct forward *forward, const struct kept *read)
{
    return goes_to_other(forward, read) && is_loggable(forward, &read->request) &&
           request_bundle_kind(&read->request) == BUNDLE_NONE;
}

/* Returns true if the read itself can be logged, rather than a copy of it.  Its stored answer will
 * lack the key's version. */
static bool may_be_logged(struct forward *forward, const struct kept *kept)
{
    return kept->request.origin.seq != 0 && !kept_was_sent(kept) &&
           kept->call_size <= LOGGED_READ_BYTES_MAX && may_have_shadow(forward, kept) &&
           request_may_be_log_entry(&kept->request) && request_may_share(&kept->request);
}

/* Marks the connection's unsent requests before a read's logged copy (shadow), so that the leader
 * runs them together, over one overlay of uncommitted writes.  A write that is logged at once would
 * make that run wait for its commit. */
static void earlier_await_overlay(struct kept *shadow)
{
    struct list *at = shadow->in_group.previous;
    for (uint32_t i = 0; i < PIPELINE_BATCH && at != &shadow->group->requests; i++) {
        struct kept *earlier = OWNER_OF(at, struct kept, in_group);
        if (earlier->connection != shadow->connection || kept_was_sent(earlier) ||
            earlier->request.precedes_overlay) {
            return;
        }
        earlier->request.precedes_overlay = true;
        at = at->previous;
    }
}

/* Queues a logged copy (shadow) of the read just before the write.  Returns false if the read
 * cannot have one. */
static bool shadow_add(struct forward *forward, struct kept *read, const struct request *write)
{
    if (read->group != forward_group(forward, write->scope) || !may_have_shadow(forward, read)) {
        return false;
    }
    struct request shadow = read->request;
    if (read_needs_version(&read->request)) {
        shadow.command = command_resolve(2, (struct slice[]){ slice_from("getv"), shadow.argv[1] });
    }
    shadow.conn = write->conn;
    shadow.asker = (struct asker){ .kind = ASKER_NOBODY };
    shadow.origin = (struct request_origin){ 0 };
    request_become(&shadow, REQUEST_SHADOW);
    shadow.follows_unanswered = true;
    shadow.home = shadow.scope < GROUP_WIDE ? shadow.scope
                                            : overlay_home(forward->dispatch->shard, shadow.command,
                                                           shadow.argc, shadow.argv);
    shadow.precedes_overlay = write->precedes_overlay;
    read->partner = forward_keep(forward, &shadow);
    read->partner->partner = read;
    read->partner->may_expose = true;
    if (!request_may_be_log_entry(&shadow)) {
        earlier_await_overlay(read->partner);
    }
    return true;
}

/* Logs each read in a list, oldest first, either itself or as a shadow copy.  After the first
 * shadow all later reads get shadows too, to keep their order in the log.  With `has_shadows` all
 * do. */
static void reads_pair(struct forward *forward, struct kept *read, const struct request *write,
                       bool has_shadows)
{
    struct pairs *pairs = &forward->pairs;
    for (; read != NULL; read = read->links.next_taken) {
        bool is_in_time = read->arrival > pairs->after && may_be_logged(forward, read);
        if ((has_shadows || !is_in_time) && shadow_add(forward, read, write)) {
            has_shadows = true;
        } else if (is_in_time) {
            kept_move_numbering(read, NUMBERING_PAIRED);
            pairs->first = pairs->first != 0 ? min_u64(pairs->first, read->arrival) : read->arrival;
        }
    }
}

void pairs_find(struct forward *forward, const struct request *write)
{
    const struct keyspace *keyspace = &forward->dispatch->shard->keyspace;
    struct read_table *table = &forward->pairs.table;
    uint64_t connection = (uintptr_t)write->conn;
    if (write->conn == NULL || kind_is_step(write->kind) || forward->is_regrouping) {
        return;
    }
    if (forward->pairs.unentered != 0) {
        reads_enter(forward);
    }
    uint32_t group = forward_group(forward, write->scope)->number;
    if (!read_table_prepare(table, keyspace, connection, group)) {
        return;
    }
    bool takes_all = write_may_change_any_key(write);
    for (struct key_walk walk = { 0 };
         !takes_all && table->count > 0 &&
         command_key_next(write->command, write->argc, write->argv, &walk);) {
        uint64_t hash = keyspace_hash(keyspace, write->argv[walk.at]);
        if (!read_table_has_key(table, connection, hash)) {
            continue;
        }
        takes_all = read_table_has_wide(table, connection, hash);
        if (!takes_all) {
            reads_pair(forward, read_table_take_key(table, connection, hash), write,
                       /* has_shadows= */ false);
        }
    }
    /* Some reads may be logged only to keep their order.  Copies of them (shadows) are logged
     * instead, so that they can still run again if the logged answer is not stored. */
    struct kept *oldest = takes_all ? read_table_take_all(table, connection, group) : NULL;
    if (oldest != NULL) {
        reads_pair(forward, oldest, write, /* has_shadows= */ oldest->links.next_taken != NULL);
    }
}

/* ── numbering the logged reads ──────────────────────────────────────────────────────────────── */

void pairs_number(struct forward *forward)
{
    struct list *before = forward->ages.previous;
    while (before != &forward->ages &&
           OWNER_OF(before, struct kept, in_age)->arrival >= forward->pairs.first) {
        before = before->previous;
    }
    /* Logged reads count as writes from now on, also in the send windows of the requests after
     * them. */
    uint32_t logged = 0;
    for (struct list *at = before->next; at != &forward->ages; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        kept->writes_before += kept->group->newly_logged;
        kept->home_writes_before += logged;
        if (kept->numbering == NUMBERING_PAIRED && !kept_was_sent(kept) &&
            goes_to_other(forward, kept)) {
            request_become(&kept->request, REQUEST_LOGGED_READ);
            kept_number(forward, kept, kept->request.origin.seq);
            kept->group->newly_logged++;
            logged++;
        }
        if (kept_is_numbered(kept)) {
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

/*
 * verify.c — schedules and paces the anti-entropy comparisons (verify.h), dispatches their frames,
 * and runs them from the event loop.
 */
#include "repair/anti_entropy/verify.h"

#include "base/endian.h"
#include "base/mem.h"
#include "base/timer_wakeup_coalescing.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "partition/shard.h"
#include "repair/anti_entropy/verify_internal.h"
#include "replication/consensus.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_flush.h"

enum {
    NS_PER_MS = 1000000,
    TICK_MS = 100,
    /* The number of ticks in which every partition gets one turn to be compared. */
    ROUND_TICKS = 10,
    /* The minimum interval between two complete reads of a partition's keys. */
    READ_MS = 5000,
    /* The number of keys per second that a leader reads for background comparisons. */
    VERIFY_RATE = 15000,
    /* The approximate number of keys of one partition that a single comparison reads. */
    TURN_ENTRIES = 20000,
    /* The approximate number of keys read at a time in a group of several partitions.  It is low
     * because the whole group pauses applying meanwhile. */
    WIDE_ENTRIES = 2048,
    /* This many bytes of remembered replies (sessions.h) take as long to read as one key does. */
    ANSWERS_AS_ENTRY = 1024,
};

static const uint64_t ALL_LEAVES = UINT64_MAX;

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

static void on_own_answer(void *owner, const struct verify_seen *seen)
{
    struct verify *verify = owner;
    struct slice pairs =
        slice_make((const char *)seen->pairs, seen->count * sizeof(struct repair_key));
    verify_round_answer(verify, verify_self(verify), seen, pairs);
}

struct verify *verify_new(struct shard *shard, struct log *log)
{
    struct verify *verify = mem_zalloc(sizeof(*verify));
    verify->shard = shard;
    verify->log = log;
    verify->reader =
        (struct reader){ .shard = shard, .log = log, .answer = on_own_answer, .owner = verify };
    verify->groups = mem_zalloc(shard->keyspace.count * sizeof(*verify->groups));
    verify->limiter = (struct rate_limiter){ .per_second = VERIFY_RATE };
    verify->asks = verify_asks_new();
    return verify;
}

void verify_join(struct verify *verify, struct peers *peers)
{
    verify->peers = peers;
    verify->reader.peers = peers;
    /* The ids begin with the number of this start of the node, so they differ from those of earlier
     * processes. */
    verify->last_id = verify->shard->consensus->options.start << 32;
}

void verify_free(struct verify *verify)
{
    if (verify == NULL) {
        return;
    }
    for (uint32_t i = 0; i < verify->rounds_count; i++) {
        verify_round_free(verify, verify->rounds[i]);
    }
    for (uint32_t i = 0; i < verify->outgoing_repairs_count; i++) {
        verify_repair_data_free(verify->outgoing_repairs[i]);
    }
    reader_deinit(&verify->reader);
    verify_asks_free(verify->asks);
    mem_free(verify->groups);
    mem_free(verify);
}

void verify_leave_groups(struct verify *verify)
{
    while (verify->rounds_count > 0) {
        verify_round_free(verify, verify->rounds[--verify->rounds_count]);
    }
    reader_end_all(&verify->reader);
}

uint64_t verify_self(const struct verify *verify)
{
    return verify->shard->consensus->options.node;
}

bool verify_leads(const struct verify *verify, uint32_t group)
{
    const struct replica *replica = consensus_replica(verify->shard->consensus, group);
    return !verify->shard->groups[group].is_damaged && replica_is_leader(replica) &&
           !replica->has_transfer;
}

void verify_note(struct verify *verify, const struct verify_finding *finding)
{
    verify->findings[verify->findings_count++ % VERIFY_FINDINGS_MAX] = *finding;
}

struct verify_stats verify_stats(const struct verify *verify)
{
    if (verify == NULL) {
        return (struct verify_stats){ 0 };
    }
    struct verify_stats stats = verify->stats;
    stats.keys_read = verify->reader.entries_read;
    stats.keys_fetched = verify->reader.keys_mended;
    stats.disputed = verify->shard->disputed_count;
    return stats;
}

/* ── scheduling comparisons ──────────────────────────────────────────────────────────────────── */

/* Returns true if comparing this partition also pauses other partitions, because they share a
 * replicated group. */
static bool pauses_others(const struct verify *verify, uint32_t partition)
{
    const struct replica *replica = consensus_replica(verify->shard->consensus, partition);
    return replica->width > 1 && replica->has_others;
}

/* Returns true if the limits on concurrent comparisons allow starting another round. */
static bool has_room(const struct verify *verify)
{
    uint64_t entries = 0;
    for (uint32_t i = 0; i < verify->rounds_count; i++) {
        const struct verify_round *round = verify->rounds[i];
        if (!pauses_others(verify, round->look.group)) {
            continue;
        }
        entries += kv_stats(verify->shard->keyspace.partitions[round->look.group])->keys *
                   (uint64_t)__builtin_popcountll(round->leaves) / REPAIR_CHILDREN;
    }
    return verify->rounds_count < VERIFY_ROUNDS_MAX && entries < WIDE_ENTRIES;
}

/* Returns how many of the partition's 64 Merkle leaves one comparison round may read. */
static uint32_t turn_leaves(const struct verify *verify, uint32_t partition)
{
    uint64_t keys = kv_stats(verify->shard->keyspace.partitions[partition])->keys;
    uint64_t leaves = (pauses_others(verify, partition) ? WIDE_ENTRIES : TURN_ENTRIES) /
                      (keys / REPAIR_CHILDREN + 1);
    return leaves > REPAIR_CHILDREN ? REPAIR_CHILDREN : (uint32_t)leaves + (leaves == 0);
}

/* Returns the lowest set bits of the mask `leaves`, as many as one comparison round may read. */
static uint64_t some_of(const struct verify *verify, uint32_t partition, uint64_t leaves)
{
    uint64_t some = 0;
    for (uint32_t count = turn_leaves(verify, partition); leaves != 0 && count > 0; count--) {
        some |= leaves & -leaves;
        leaves &= leaves - 1;
    }
    return some;
}

/* Starts the urgent comparisons: those of partitions that are suspected to differ, or that a client
 * or another module waits for. */
static void look_at_wanted(struct verify *verify)
{
    uint64_t now_ms = verify->shard->timer_ms;
    bool has_disputes = verify->shard->disputed_count > 0;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        struct verify_group *group = &verify->groups[i];
        bool may_be_over =
            has_disputes && consensus_replica(verify->shard->consensus, i)->has_others;
        uint64_t disputed = may_be_over ? verify->shard->groups[i].disputed : 0;
        uint64_t wanted = group->suspects | group->unseen | disputed;
        if (LIKELY(wanted == 0 && !group->is_awaited) || group->is_busy ||
            now_ms < group->retry_ms || !verify_leads(verify, i) || !has_room(verify)) {
            continue;
        }
        bool is_tree = verify_asks_want_tree(verify, i);
        /* Merkle leaves that are newly suspected or requested are compared before those on which
         * the replicas are already in dispute, because a dispute may last a long time. */
        uint64_t news = group->unseen | (group->suspects & ~disputed);
        wanted = news != 0 ? news : wanted;
        verify_round_begin(verify, i, is_tree ? ALL_LEAVES : some_of(verify, i, wanted));
    }
}

/* Starts a comparison that reads the partition's next leaves in order, and charges it to the rate
 * limit. */
static void read_leaves(struct verify *verify, uint32_t partition)
{
    const struct shard *shard = verify->shard;
    struct verify_group *group = &verify->groups[partition];
    uint64_t leaves = some_of(verify, partition, ALL_LEAVES << group->next_leaf);
    uint32_t count = (uint32_t)__builtin_popcountll(leaves);
    uint64_t cost = kv_stats(shard->keyspace.partitions[partition])->keys * count / REPAIR_CHILDREN;
    if (group->next_leaf == 0) {
        cost += sessions_memory(&shard->sessions[partition]) / ANSWERS_AS_ENTRY;
    }
    rate_limiter_take(&verify->limiter, cost + 1);
    group->next_leaf = (uint8_t)((group->next_leaf + count) % REPAIR_CHILDREN);
    group->read_ms = group->next_leaf == 0 ? shard->timer_ms + READ_MS : 0;
    verify_round_begin(verify, partition, leaves);
}

/* Returns how many partitions to visit in each tick, so that all are visited once a second. */
static uint32_t tick_partitions(const struct verify *verify)
{
    return (verify->shard->keyspace.count + ROUND_TICKS - 1) / ROUND_TICKS;
}

/* Returns true while this node has flushed entries.  Routine comparisons wait for that to end,
 * because each would pause its group until the partition is swept. */
static bool is_sweeping(const struct verify *verify)
{
    const struct keyspace *keyspace = &verify->shard->keyspace;
    bool found = false;
    for (uint32_t i = 0; i < keyspace->count && !found; i++) {
        found = kv_has_flushed(keyspace->partitions[i]);
    }
    return found;
}

/* Continues the background reading of all keys, one partition after the other, as fast as the rate
 * limit allows.  No partition is read twice while another waits. */
static void read_on(struct verify *verify)
{
    const struct shard *shard = verify->shard;
    for (uint32_t i = tick_partitions(verify); i > 0; i--) {
        uint32_t at = verify->next_read;
        const struct verify_group *group = &verify->groups[at];
        if (verify_leads(verify, at) && shard->timer_ms >= group->read_ms) {
            if (group->is_busy || !has_room(verify) ||
                !rate_limiter_allows(&verify->limiter, shard->now_sampled_ns)) {
                return;
            }
            read_leaves(verify, at);
            if (group->next_leaf != 0) {
                return;
            }
        }
        verify->next_read = at + 1 < shard->keyspace.count ? at + 1 : 0;
    }
}

/* Returns true if the partition was written since its last comparison.  In a group of several
 * partitions the compared index usually belongs to another partition's entry, so only a higher
 * index counts. */
static bool has_changed(const struct verify *verify, uint32_t partition)
{
    uint64_t applied = verify->shard->groups[partition].applied;
    uint64_t compared = verify->groups[partition].compared_index;
    return verify->shard->consensus->shift > 0 ? applied > compared : applied != compared;
}

/* For the next partitions that have been written, starts comparing only the digests that every
 * write updates, without reading keys. */
static void look_around(struct verify *verify)
{
    for (uint32_t i = tick_partitions(verify); i > 0; i--) {
        uint32_t at = verify->next_group;
        const struct verify_group *group = &verify->groups[at];
        verify->next_group = at + 1 < verify->shard->keyspace.count ? at + 1 : 0;
        if (!group->is_busy && verify_leads(verify, at) &&
            verify->rounds_count < VERIFY_ROUNDS_MAX && has_changed(verify, at)) {
            verify_round_begin(verify, at, /* leaves= */ 0);
        }
    }
}

/* Sends the suspected leaves of partitions that this node does not lead to their leaders, so that a
 * successor learns what a former leader has found. */
static void tell_suspects(struct verify *verify)
{
    const struct consensus *consensus = verify->shard->consensus;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        struct verify_group *group = &verify->groups[i];
        uint64_t leader = group->suspects != 0 ? consensus_replica(consensus, i)->leader : 0;
        if (LIKELY(leader == 0) || leader == verify_self(verify)) {
            continue;
        }
        uint64_t link = 0;
        char *to = verify_frame_begin(verify->peers, leader, PEER_FRAME_VERIFY_SUSPECT,
                                      VERIFY_SUSPECT_BYTES, &link);
        if (to != NULL) {
            store_u16(to, (uint16_t)i);
            store_u64(to + 2, group->suspects);
            peers_frame_end(verify->peers, link, VERIFY_SUSPECT_BYTES);
            group->suspects = 0;
        }
    }
}

void verify_suspect(struct verify *verify, uint32_t partition)
{
    /* If this node is not the leader, tell_suspects passes the suspicion on to the leader. */
    verify->groups[partition].suspects = ALL_LEAVES;
    verify->is_hurried = true;
}

bool verify_confirm(struct verify *verify, uint32_t partition, uint32_t members, uint64_t since_ms)
{
    struct verify_group *group = &verify->groups[partition];
    group->is_awaited = group->compared_ms < since_ms || (members & ~group->compared_members) != 0;
    verify->is_hurried |= group->is_awaited;
    return !group->is_awaited;
}

/* Marks the Merkle leaves in which a command or a snapshot has met a failed checksum as suspect, so
 * that they are compared at once. */
static void suspect_spoiled(struct verify *verify)
{
    const struct keyspace *keyspace = &verify->shard->keyspace;
    verify->seals_broken = seals_broken;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        uint64_t leaves = kv_take_corrupt_ranges(keyspace->partitions[i]);
        verify->groups[i].suspects |= leaves;
        verify->is_hurried |= leaves != 0;
    }
}

static void tell_restored(struct verify *verify)
{
    if (seals_restored > 0) {
        log_event(verify->log, LOG_WARN, "memory_restored", LOG_U64("places", seals_restored),
                  LOG_STR("meaning", "memory of this node has changed by itself; nothing is lost"));
        seals_restored = 0;
    }
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

static void rounds_step(struct verify *verify)
{
    for (uint32_t i = 0; i < verify->rounds_count;) {
        struct verify_round *round = verify->rounds[i];
        if (verify_round_step(verify, round)) {
            i++;
            continue;
        }
        struct verify_group *group = &verify->groups[round->look.group];
        /* Other awaited partitions may have been waiting for this round's slot. */
        verify->is_hurried |= group->is_awaited;
        group->is_awaited = false;
        verify->is_hurried |= (group->suspects | group->unseen) != 0 && group->retry_ms == 0;
        verify->stats.rounds++;
        verify_round_free(verify, round);
        verify->rounds[i] = verify->rounds[--verify->rounds_count];
    }
}

void verify_step(struct verify *verify)
{
    if (UNLIKELY(verify->seals_broken != seals_broken)) {
        suspect_spoiled(verify);
    }
    if (verify->reader.count > 0) {
        reader_step(&verify->reader);
    }
    if (verify->rounds_count > 0) {
        rounds_step(verify);
    }
    if (UNLIKELY(verify->outgoing_repairs_count > 0)) {
        verify_mend_send_outgoing_repairs(verify);
    }
    verify_asks_step(verify);
    uint64_t now_ms = verify->shard->now_sampled_ns / NS_PER_MS;
    if (now_ms < verify->next_ms && !verify->is_hurried) {
        return;
    }
    verify->is_hurried = false;
    look_at_wanted(verify);
    tell_suspects(verify);
    if (now_ms >= verify->next_ms) {
        verify->next_ms = grid_next(now_ms, TICK_MS);
        tell_restored(verify);
        if (!is_sweeping(verify)) {
            read_on(verify);
            look_around(verify);
        }
    }
}

bool verify_has_work(const struct verify *verify)
{
    for (uint32_t i = 0; i < verify->rounds_count; i++) {
        if (verify_mend_has_work(verify->rounds[i])) {
            return true;
        }
    }
    for (uint32_t i = 0; i < verify->outgoing_repairs_count; i++) {
        if (verify_repair_data_has_work(verify->outgoing_repairs[i])) {
            return true;
        }
    }
    return verify->is_hurried || reader_has_work(&verify->reader);
}

static void on_mend(struct verify *verify, const struct peer_event *event)
{
    struct verify_chunk piece;
    if (event->number == 0 || !verify_chunk_read(event->body, &piece)) {
        peers_close(verify->peers, event->link);
    } else if (verify_chunk_is_request(&piece)) {
        verify_mend_on_wanted(verify, event->number, &piece);
    } else {
        reader_on_mend(&verify->reader, event->number, &piece);
    }
}

bool verify_on_frame(struct verify *verify, const struct peer_event *event)
{
    struct verify_seen seen;
    struct slice pairs;
    switch (event->frame_kind) {
    case PEER_FRAME_VERIFY_LOOK:
        reader_on_look(&verify->reader, event);
        return true;
    case PEER_FRAME_VERIFY_SEEN:
        if (event->number != 0 && verify_seen_read(event->body, &seen, &pairs)) {
            verify_round_answer(verify, event->number, &seen, pairs);
        }
        return true;
    case PEER_FRAME_VERIFY_MEND:
        on_mend(verify, event);
        return true;
    case PEER_FRAME_VERIFY_ASK:
        verify_asks_on_ask(verify, event);
        return true;
    case PEER_FRAME_VERIFY_TOLD:
        verify_asks_on_told(verify, event);
        return true;
    case PEER_FRAME_VERIFY_SUSPECT:
        if (event->body.size == VERIFY_SUSPECT_BYTES &&
            load_u16(event->body.data) < verify->shard->keyspace.count) {
            verify->groups[load_u16(event->body.data)].suspects |= load_u64(event->body.data + 2);
            verify->is_hurried = true;
        }
        return true;
    default:
        return false;
    }
}

/*
 * shard.c — see shard.h.  Order of this file: life, propose (lone node, member), expiry, reads.
 *
 * Read next: shard_apply.c.
 */
#include "partition/shard.h"

#include "answer/gather.h"
#include "answer/trace.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/varint.h"
#include "command/calls.h"
#include "command/command_table.h"
#include "io/io.h"
#include "partition/spoiled.h"
#include "replication/consensus.h"
#include "storage/snapshot/snapshot.h"

static const uint64_t NS_PER_MS = 1000000;

enum {
    CLOCK_STEP_MS = 100,    /* what no slewing does between two iterations */
    EXPIRY_BATCH = 128,     /* key hashes in one EXPIRE entry */
    EXPIRY_ROUND_MAX = 2048 /* key hashes proposed in one iteration, so that none takes long */
};

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

/* Reads both clocks at one moment: a pause between the two would look like a step. */
static void clocks_read(struct io *io, uint64_t *out_ns, uint64_t *out_wall_ms)
{
    enum { TRIES = 3 };
    const uint64_t moment_ns = 10 * NS_PER_MS;
    uint64_t took_ns = UINT64_MAX;
    for (unsigned i = 0; i < TRIES && took_ns > moment_ns; i++) {
        *out_ns = io_clock_ns(io);
        *out_wall_ms = io_wall_ms(io);
        took_ns = io_clock_ns(io) - *out_ns;
    }
}

static uint64_t applied_index(const void *shard, uint32_t partition)
{
    return ((const struct shard *)shard)->groups[partition].applied;
}

void shard_init(struct shard *shard, struct io *io, uint32_t partitions, uint64_t hash_seed,
                struct meter *meter)
{
    *shard = (struct shard){ .io = io, .meter = meter };
    keyspace_init(&shard->keyspace, partitions, hash_seed);
    shard->keyspace.applied.index = applied_index;
    shard->keyspace.applied.context = shard;
    shard->groups = mem_zalloc(partitions * sizeof(*shard->groups));
    shard->sessions = mem_zalloc(partitions * sizeof(*shard->sessions));
    for (uint32_t i = 0; i < partitions; i++) {
        shard->groups[i].term = 1; /* a lone node leads every group in its first term */
        shard->groups[i].needed_sequence = UINT64_MAX;
        sessions_init(&shard->sessions[i]);
    }
    answers_init(&shard->answers, meter);
    shard->answers.tracer = tracer_new(io, meter);
    prng_init(&shard->prng, io_random(io));
    shard->stage = shard_stage_new();
    clocks_read(io, &shard->now_sampled_ns, &shard->now_ms);
    shard->timer_ms = shard->now_ms;
    shard->timer_start_ms = shard->now_ms - shard->now_sampled_ns / NS_PER_MS;
    for (uint32_t i = 0; i < partitions; i++) {
        kv_set_time(shard->keyspace.partitions[i], shard->now_ms);
    }
}

static void parts_free(struct key_parts *parts)
{
    mem_free(parts->partitions);
    mem_free(parts->ends);
    mem_free(parts->order);
    mem_free((void *)(uintptr_t)parts->argv);
}

void shard_deinit(struct shard *shard)
{
    readouts_end(&shard->keyspace.readouts);
    pending_queue_deinit(&shard->pending);
    shard_stage_free(shard->stage);
    parts_free(&shard->parts);
    mem_free(shard->part_argv);
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        sessions_deinit(&shard->sessions[i]);
    }
    mem_free(shard->sessions);
    mem_free(shard->groups);
    effects_deinit(&shard->effects);
    buffer_free(&shard->captured);
    answers_deinit(&shard->answers);
    for (uint32_t i = 0; i < shard->discarded_count; i++) {
        kv_free(shard->discarded[i]);
    }
    mem_free(shard->discarded);
    keyspace_deinit(&shard->keyspace);
}

void shard_borrow(struct shard *lane, const struct shard *whole)
{
    *lane = (struct shard){
        .io = whole->io,
        .keyspace = whole->keyspace,
        .groups = whole->groups,
        .sessions = whole->sessions,
        .stage = shard_stage_new(),
        .meter = whole->meter, /* nobody is answered: it counts nothing */
    };
    lane->keyspace.changes = (struct key_changes){ 0 }; /* recovery reports nothing */
    answers_init(&lane->answers, lane->meter);
}

void shard_give_back(struct shard *lane)
{
    ASSERT(lane->discarded_count == 0);
    shard_stage_free(lane->stage);
    answers_deinit(&lane->answers);
    buffer_free(&lane->captured);
    mem_free(lane->discarded);
}

void shard_exchange(struct shard *shard, struct shard *loaded)
{
    ASSERT(shard->keyspace.count == loaded->keyspace.count);
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        struct kv *kv = shard->keyspace.partitions[i];
        shard->keyspace.partitions[i] = loaded->keyspace.partitions[i];
        loaded->keyspace.partitions[i] = kv;
        keyspace_report_replaced(&shard->keyspace, i);
    }
    struct group *groups = shard->groups;
    struct sessions *sessions = shard->sessions;
    shard->groups = loaded->groups;
    shard->sessions = loaded->sessions;
    loaded->groups = groups;
    loaded->sessions = sessions;
    shard->damaged_count = loaded->damaged_count;
    shard_take_discarded(shard, loaded);
}

/* Keys are due by the wall clock as it is now: what was arranged by the one before starts anew. */
static void clock_stepped(struct shard *shard, int64_t step_ms)
{
    shard->clock_steps++;
    shard->clock_step_ms = step_ms;
    for (uint32_t i = 0; step_ms < 0 && i < shard->keyspace.count; i++) {
        kv_expiry_turn_back(shard->keyspace.partitions[i], shard->now_ms);
    }
}

static int64_t step_between(const struct shard *shard, uint64_t clock_ns, uint64_t wall_ms)
{
    int64_t passed_ms = (int64_t)((clock_ns - shard->now_sampled_ns) / NS_PER_MS);
    return (int64_t)(wall_ms - shard->now_ms) - passed_ms;
}

static bool is_step(int64_t ms)
{
    return ms >= CLOCK_STEP_MS || ms <= -CLOCK_STEP_MS;
}

void shard_tick(struct shard *shard)
{
    io_standby_iterate(&shard->standby);
    uint64_t clock_ns = io_clock_ns(shard->io);
    uint64_t wall_ms = io_wall_ms(shard->io);
    int64_t step_ms = step_between(shard, clock_ns, wall_ms);
    if (UNLIKELY(is_step(step_ms))) {
        clocks_read(shard->io, &clock_ns, &wall_ms);
        step_ms = step_between(shard, clock_ns, wall_ms);
    }
    shard->now_ms = wall_ms;
    shard->now_sampled_ns = clock_ns;
    shard->timer_ms = shard->timer_start_ms + clock_ns / NS_PER_MS;
    if (shard->consensus != NULL) {
        shard->consensus->wall_ms = wall_ms;
    }
    if (UNLIKELY(shard->keyspace.readouts.count > 0)) {
        readouts_expire(&shard->keyspace.readouts, wall_ms);
    }
    if (UNLIKELY(is_step(step_ms))) {
        shard->clock_steps_ms += step_ms;
        clock_stepped(shard, step_ms);
    }
}

void shard_compare_clock(struct shard *shard, uint64_t newest_ms)
{
    int64_t step_ms = (int64_t)(shard->now_ms - newest_ms);
    if (newest_ms > shard->now_ms && is_step(step_ms)) {
        clock_stepped(shard, step_ms);
    }
}

/* ── propose: a lone node ────────────────────────────────────────────────────────────────────── */

void shard_seal_origin(struct request_origin *origin, const struct command *command, uint32_t argc,
                       const struct slice *argv)
{
    if (LIKELY(origin->node == 0) || origin->boot != SESSION_CLIENT_BOOT ||
        origin->floor != origin->seq) {
        return;
    }
    uint64_t digest = hash_key(slice_from(command->name), /* seed= */ 0);
    if (command->id == COMMAND_ID_exec) {
        digest = exec_digest(argc, argv, digest);
    }
    for (uint32_t i = 1; command->id != COMMAND_ID_exec && i < argc; i++) {
        digest = hash_key(argv[i], digest);
    }
    origin->digest = digest | 1ull << 63; /* never 0 */
}

static struct entry entry_new(struct shard *shard, enum entry_kind kind)
{
    return (struct entry){
        .kind = kind,
        .cluster_version = shard->keyspace.cluster_version,
        .seed = (uint32_t)prng_next(&shard->prng),
    };
}

static void set_origin(struct entry *entry, const struct request_origin *origin)
{
    if (origin == NULL || origin->node == 0) {
        return;
    }
    entry->flags |= ENTRY_HAS_ORIGIN;
    entry->origin_node = origin->node;
    entry->origin_boot = origin->boot;
    entry->origin_seq = origin->seq;
    entry->origin_floor = origin->floor;
    if (origin->digest != 0) {
        entry->seed = client_seed(origin->node, origin->seq, origin->digest);
    }
}

/* Opens a record for an entry of the group; returns where its body goes. */
static char *lone_begin(struct shard *shard, uint32_t partition, struct entry *entry,
                        size_t body_max)
{
    struct group *group = &shard->groups[partition];
    ASSERT(shard->consensus == NULL);
    ASSERT(group->applied <= group->last_index);
    entry->index = ++group->last_index;
    entry->term = group->term;
    entry->time_ms = shard->now_ms;
    entry->group = (uint16_t)partition;
    size_t header = entry_header_size(entry);
    char *to = aof_record_begin(shard->aof, header + body_max);
    entry_header_write(entry, to);
    return to + header;
}

static void lone_end(struct shard *shard, const struct entry *entry, size_t body_size, bool more)
{
    uint64_t sequence = aof_record_end(shard->aof, entry_header_size(entry) + body_size, AOF_ENTRY,
                                       entry->group, more);
    ASSERT(sequence > shard->proposed_sequence); /* the log takes numbers for its own marks */
    shard->proposed_sequence = sequence;
    struct group *group = &shard->groups[entry->group];
    group_logged(group, sequence);
}

/* The proposer of the newest record waits for it. */
static void lone_await(struct shard *shard, const struct proposal *proposal)
{
    struct pending pending = {
        .position = shard->proposed_sequence,
        .kind = PENDING_WRITE,
        .is_partial = proposal->is_partial,
        .typed = proposal->typed,
        .asker = proposal->asker,
        .command = proposal->asked,
    };
    trace_enter(shard->answers.tracer, &proposal->asker, PART_DISK);
    pending_push(&shard->pending, &pending);
}

static void lone_command(struct shard *shard, uint32_t partition, const struct proposal *proposal,
                         bool more)
{
    struct entry entry = entry_new(shard, ENTRY_COMMAND);
    set_origin(&entry, proposal->origin);
    size_t body_max = command_encode_max(proposal->argc, proposal->argv);
    char *to = lone_begin(shard, partition, &entry, body_max);
    size_t size = command_encode(proposal->command, proposal->argc, proposal->argv, to);
    lone_end(shard, &entry, size, more);
    lone_await(shard, proposal);
}

void shard_propose_split(struct shard *shard, const struct proposal *proposal)
{
    const struct key_parts *parts =
        shard_split_keys(shard, proposal->command, proposal->argc, proposal->argv);
    struct gather *gather =
        gather_new(&proposal->asker, proposal->command, parts->count, /* order= */ NULL, 0);
    uint32_t key_step = (uint32_t)proposal->command->key_step;
    uint32_t start = 0;
    for (uint32_t i = 0; i < parts->count; start = parts->ends[i], i++) {
        bool is_last = i + 1 == parts->count;
        uint32_t size = parts->ends[i] - start;
        shard->part_argv[0] = proposal->argv[0];
        memcpy(shard->part_argv + 1, parts->argv + start, size * sizeof(struct slice));
        struct request_origin origin = *proposal->origin;
        shard_seal_origin(&origin, proposal->asked, size + 1, shard->part_argv);
        struct proposal part = {
            .command = proposal->command,
            .asked = proposal->asked,
            .argc = size + 1,
            .argv = shard->part_argv,
            .origin = &origin,
            .typed = is_last ? proposal->typed : NULL,
            .is_partial = !is_last,
            .asker = gather_part(gather, i, size / key_step),
        };
        lone_command(shard, parts->partitions[i], &part, /* more= */ !is_last);
    }
}

/* Logs the collected effects of one command as one batch. */
static void propose_effects_batch(struct shard *shard, uint32_t home,
                                  const struct request_origin *origin)
{
    struct effects *effects = &shard->effects;
    for (uint32_t i = 0; i < effects->count; i++) {
        const struct effects_part *part = &effects->parts[i];
        struct entry entry = entry_new(shard, ENTRY_EFFECT);
        if (part->partition == home) {
            set_origin(&entry, origin);
        }
        char *to = lone_begin(shard, part->partition, &entry, part->body.size);
        memcpy(to, part->body.data, part->body.size);
        lone_end(shard, &entry, part->body.size, /* more= */ i + 1 < effects->count);
    }
}

/* The partition that remembers a command over several: the first key's.  Not a watched one's: a
 * repetition may come without the WATCH of its connection. */
static uint32_t home_of(const struct shard *shard, const struct command *command, uint32_t argc,
                        const struct slice *argv)
{
    bool is_exec = command->id == COMMAND_ID_exec;
    const struct slice *key = is_exec ? NULL : command_first_key(command, argc, argv);
    struct call call;
    for (uint32_t at = 1; is_exec && key == NULL && calls_next(argc, argv, &at, &call);) {
        if (call.command != NULL && call.command->id != COMMAND_ID_watch) {
            key = command_first_key(call.command, call.argc, call.argv);
        }
    }
    return key == NULL ? 0 : keyspace_partition(&shard->keyspace, *key);
}

/* A repetition gets the same answer, unless that is too large to be kept. */
static void remember(struct shard *shard, uint32_t home)
{
    effects_answer(
        &shard->effects, home,
        sessions_answer_to_log(buffer_slice(&shard->captured), shard->keyspace.cluster_version));
}

void shard_propose_effects(struct shard *shard, const struct command *command, uint32_t argc,
                           const struct slice *argv, const struct asker *asker,
                           const struct request_origin *origin)
{
    ASSERT(!shard_is_busy(shard));
    uint32_t home = home_of(shard, command, argc, argv);
    struct entry first = { .group = (uint16_t)home };
    set_origin(&first, origin);
    if (origin->node != 0 && shard_answer_again(shard, &first, asker, command)) {
        return;
    }
    effects_reset(&shard->effects, &shard->keyspace);
    struct reply capture;
    shard->captured.size = 0;
    reply_begin_kept(&capture, &shard->captured);
    struct command_ctx ctx = {
        .command = command,
        .argv = argv,
        .argc = argc,
        .reply = &capture,
        .keyspace = &shard->keyspace,
        .now_ms = shard->now_ms,
        .seed = prng_next(&shard->prng),
        .effects = &shard->effects,
        .stats = &shard->delta,
    };
    uint64_t start_ns = io_clock_ns(shard->io);
    run_sealed(&shard->standby, &ctx);
    struct conn *conn = asker->kind == ASKER_CLIENT ? asker->client.conn : NULL;
    meter_one(shard->meter, command, argv, argc, conn, shard->now_ms,
              io_clock_ns(shard->io) - start_ns);
    reply_end(&capture);
    bool is_kept = !shard->effects.is_abandoned &&
                   (!capture.is_error || (command->flags & COMMAND_SCRIPT) != 0);
    if (origin->node != 0 && is_kept) {
        remember(shard, home);
    }
    uint64_t broken = seals_broken;
    if (is_kept && !effects_finish(&shard->effects)) {
        answer_error(&shard->answers, asker, command,
                     "ERR what it would change is too large for the log; nothing was written");
        return;
    }
    if (UNLIKELY(seals_broken != broken)) { /* damage would go into the log */
        spoiled_command(&ctx);
        is_kept = false;
    }
    if (!is_kept || shard->effects.count == 0) { /* nothing changes */
        effects_reset(&shard->effects, &shard->keyspace);
        answer_replay(&shard->answers, asker, command, buffer_slice(&shard->captured), 0);
        return;
    }
    struct buffer *answer = mem_zalloc(sizeof(*answer));
    buffer_append_slice(answer, buffer_slice(&shard->captured));
    propose_effects_batch(shard, home, origin);
    struct pending pending = {
        .position = shard->proposed_sequence,
        .kind = PENDING_EFFECTS,
        .asker = *asker,
        .command = command,
        .answer = answer,
    };
    trace_enter(shard->answers.tracer, asker, PART_DISK);
    pending_push(&shard->pending, &pending);
}

/* ── propose: a member of a cluster ──────────────────────────────────────────────────────────── */

static enum propose_result result_of(enum raft_result result)
{
    return result == RAFT_FULL ? PROPOSE_BUSY : PROPOSE_NOT_LEADER;
}

/* The proposer of the newest entry waits for it. */
static void await(struct shard *shard, struct replica *replica, const struct proposal *proposal)
{
    struct pending pending = {
        .position = replica->window_last,
        .term = replica->term,
        .until_ms = consensus_patience_ms(shard->consensus),
        .kind = PENDING_WRITE,
        .is_partial = proposal->is_partial,
        .typed = proposal->typed,
        .asker = proposal->asker,
        .command = proposal->asked,
    };
    trace_enter(shard->answers.tracer, &proposal->asker, PART_DISK);
    pending_push(&replica->pending, &pending);
}

static enum propose_result member_command(struct shard *shard, uint32_t partition,
                                          const struct proposal *proposal)
{
    struct consensus *consensus = shard->consensus;
    struct replica *replica = consensus_replica(consensus, partition);
    struct entry entry = entry_new(shard, ENTRY_COMMAND);
    set_origin(&entry, proposal->origin);
    size_t body_max = command_encode_max(proposal->argc, proposal->argv);
    enum raft_result result = RAFT_OK;
    char *to = consensus_propose_begin(consensus, replica, &entry, body_max, &result);
    if (to == NULL) {
        return result_of(result);
    }
    size_t size = command_encode(proposal->command, proposal->argc, proposal->argv, to);
    consensus_propose_end(consensus, replica, &entry, to, size);
    await(shard, replica, proposal);
    return PROPOSE_OK;
}

enum propose_result shard_propose_command(struct shard *shard, uint32_t partition,
                                          const struct proposal *proposal)
{
    if (UNLIKELY(shard->consensus != NULL)) {
        return member_command(shard, partition, proposal);
    }
    lone_command(shard, partition, proposal, /* more= */ false);
    return PROPOSE_OK;
}

/* What FLUSHALL or FLUSHDB does to a partition. */
static struct slice clear_body(struct shard *shard, uint32_t partition,
                               const struct proposal *proposal)
{
    struct flush_part flush;
    shard->captured.size = 0;
    if (proposal->command->id == COMMAND_ID_flushdb &&
        command_flush_part(proposal->argc, proposal->argv, &flush)) {
        effect_append_clear_database(&shard->captured, shard->keyspace.partitions[partition],
                                     flush.database, flush.part, flush.bits);
    } else {
        effect_append_clear(&shard->captured);
    }
    return buffer_slice(&shard->captured);
}

enum propose_result shard_propose_clear(struct shard *shard, uint32_t partition,
                                        const struct proposal *proposal)
{
    struct consensus *consensus = shard->consensus;
    struct slice body = clear_body(shard, partition, proposal);
    struct entry entry = entry_new(shard, ENTRY_EFFECT);
    set_origin(&entry, proposal->origin);
    if (consensus == NULL) {
        memcpy(lone_begin(shard, partition, &entry, body.size), body.data, body.size);
        lone_end(shard, &entry, body.size, /* more= */ false);
        lone_await(shard, proposal);
        return PROPOSE_OK;
    }
    struct replica *replica = consensus_replica(consensus, partition);
    enum raft_result result = RAFT_OK;
    char *to = consensus_propose_begin(consensus, replica, &entry, body.size, &result);
    if (to == NULL) {
        return result_of(result);
    }
    memcpy(to, body.data, body.size);
    consensus_propose_end(consensus, replica, &entry, to, body.size);
    await(shard, replica, proposal);
    return PROPOSE_OK;
}

/* ── propose: what no client waits for ───────────────────────────────────────────────────────── */

bool shard_propose_entry(struct shard *shard, uint32_t group, enum entry_kind kind,
                         struct slice body)
{
    struct entry entry = entry_new(shard, kind);
    if (shard->consensus == NULL) {
        char *to = lone_begin(shard, group, &entry, body.size);
        if (body.size > 0) {
            memcpy(to, body.data, body.size);
        }
        lone_end(shard, &entry, body.size, /* more= */ false);
        return true;
    }
    struct replica *replica = consensus_replica(shard->consensus, group);
    enum raft_result result = RAFT_OK;
    char *to = consensus_propose_begin(shard->consensus, replica, &entry, body.size, &result);
    if (to == NULL) {
        return false;
    }
    if (body.size > 0) {
        memcpy(to, body.data, body.size);
    }
    consensus_propose_end(shard->consensus, replica, &entry, to, body.size);
    return true;
}

static bool propose_expire(struct shard *shard, uint32_t partition, const uint64_t *hashes,
                           uint32_t count)
{
    char body[VARINT_BYTES_MAX + EXPIRY_BATCH * 8];
    char *to = varint_write(body, count);
    memcpy(to, hashes, count * sizeof(*hashes));
    to += count * sizeof(*hashes);
    return shard_propose_entry(shard, partition, ENTRY_EXPIRE,
                               slice_make(body, (size_t)(to - body)));
}

/* Only the leader expires; what a follower holds expires when the leader's entry comes.  On a full
 * disk keys expire as long as they may be deleted. */
bool shard_may_remove(const struct shard *shard, uint32_t partition)
{
    if (UNLIKELY(aof_is_full(shard->aof)) && aof_room_to_free(shard->aof, 0) != AOF_ROOM_READY) {
        return false;
    }
    if (shard->consensus == NULL) {
        return !shard->groups[partition].is_damaged;
    }
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    return replica_is_leader(replica) && !replica->has_transfer;
}

bool shard_propose_expiry(struct shard *shard)
{
    uint32_t proposed = 0;
    for (uint32_t p = 0; p < shard->keyspace.count; p++) {
        struct kv *kv = shard->keyspace.partitions[p];
        while (kv_expiry_next_ms(kv) <= shard->now_ms && shard_may_remove(shard, p)) {
            uint64_t hashes[EXPIRY_BATCH];
            uint32_t count = kv_expiry_collect(kv, shard->now_ms, hashes, EXPIRY_BATCH);
            if (count > 0 && !propose_expire(shard, p, hashes, count)) {
                break;
            }
            /* A look that found nothing and did not come to an end was as much work. */
            proposed += count == 0 && kv_expiry_next_ms(kv) <= shard->now_ms ? EXPIRY_BATCH : count;
            if (proposed >= EXPIRY_ROUND_MAX) {
                return true;
            }
        }
    }
    return false;
}

/* ── split ───────────────────────────────────────────────────────────────────────────────────── */

/* Of two chunks that follow each other one has more than half of what a part may have. */
enum { CHUNKS_MAX = 4 * (REQUEST_BYTES_MAX / VALUE_BYTES_MAX) };

static void parts_reserve(struct shard *shard, uint32_t argc)
{
    struct key_parts *parts = &shard->parts;
    if (parts->partitions == NULL) {
        size_t size = (shard->keyspace.count + CHUNKS_MAX) * sizeof(uint32_t);
        parts->partitions = mem_alloc(size);
        parts->ends = mem_alloc(size);
    }
    if (shard->parts_capacity < argc) {
        shard->parts_capacity = argc;
        parts->argv = mem_realloc((void *)(uintptr_t)parts->argv, argc * sizeof(struct slice));
        parts->order = mem_realloc(parts->order, argc * sizeof(uint32_t));
        shard->part_argv = mem_realloc(shard->part_argv, argc * sizeof(struct slice));
    }
}

/* What a key and its value take in an entry. */
static size_t key_group_bytes(const struct slice *args, uint32_t count)
{
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        size += VARINT_BYTES_MAX + args[i].size;
    }
    return size;
}

/* Cuts the parts that are too large. */
COLD static void parts_cut(struct key_parts *parts, uint32_t step)
{
    uint32_t whole_count = parts->count;
    uint32_t *whole = mem_alloc(2 * whole_count * sizeof(*whole));
    memcpy(whole, parts->partitions, whole_count * sizeof(*whole));
    memcpy(whole + whole_count, parts->ends, whole_count * sizeof(*whole));
    parts->count = 0;
    uint32_t at = 0;
    for (uint32_t i = 0; i < whole_count; i++) {
        size_t size = 0;
        for (; at < whole[whole_count + i]; at += step) {
            size_t group = key_group_bytes(parts->argv + at, step);
            if (size > 0 && size + group > COMMAND_BYTES_MAX) {
                parts->partitions[parts->count] = whole[i];
                parts->ends[parts->count++] = at;
                parts->has_chunks = true;
                size = 0;
            }
            size += group;
        }
        parts->partitions[parts->count] = whole[i];
        parts->ends[parts->count++] = at;
    }
    mem_free(whole);
}

const struct key_parts *shard_split_keys(struct shard *shard, const struct command *command,
                                         uint32_t argc, const struct slice *argv)
{
    ASSERT(command->first_key == 1 && command->key_step > 0);
    parts_reserve(shard, argc);
    struct key_parts *parts = &shard->parts;
    struct slice *to = (struct slice *)(uintptr_t)parts->argv;
    uint32_t step = (uint32_t)command->key_step;
    uint32_t at[PARTITIONS_MAX] = { 0 }; /* a counting sort: first sizes, then places */
    for (uint32_t i = 1; i < argc; i += step) {
        at[keyspace_partition(&shard->keyspace, argv[i])] += step;
    }
    uint32_t start = 0;
    parts->count = 0;
    for (uint32_t p = 0; p < shard->keyspace.count; p++) {
        uint32_t size = at[p];
        at[p] = start;
        start += size;
        if (size > 0) {
            parts->partitions[parts->count] = p;
            parts->ends[parts->count++] = start;
        }
    }
    ASSERT(start + 1 == argc);
    parts->keys = start / step;
    for (uint32_t i = 1; i < argc; i += step) {
        uint32_t *place = &at[keyspace_partition(&shard->keyspace, argv[i])];
        parts->order[*place / step] = (i - 1) / step;
        for (uint32_t k = 0; k < step; k++) {
            to[(*place)++] = argv[i + k];
        }
    }
    parts->has_chunks = false;
    if (UNLIKELY(command_encode_max(argc, argv) > COMMAND_BYTES_MAX)) {
        parts_cut(parts, step);
    }
    return parts;
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

void shard_read_later(struct shard *shard, struct late_request *late)
{
    ASSERT(shard_is_busy(shard));
    struct pending pending = {
        .position = shard->proposed_sequence,
        .kind = PENDING_READ,
        .asker = late->asker,
        .command = late->command,
        .read = late,
    };
    pending_push(&shard->pending, &pending);
}

void shard_read_behind(struct shard *shard, struct replica *replica, struct late_request *late)
{
    struct pending pending = {
        .position = replica->window_last,
        .term = replica->term,
        .until_ms = consensus_patience_ms(shard->consensus),
        .kind = PENDING_READ,
        .asker = late->asker,
        .command = late->command,
        .read = late,
    };
    pending_push(&replica->pending, &pending);
    consensus_touch(shard->consensus, replica);
}

void shard_run_read(struct shard *shard, const struct command *command, uint32_t argc,
                    const struct slice *argv, struct key_place place, struct reply *reply)
{
    struct read_moment moment = { shard->now_ms, prng_next(&shard->prng) };
    shard_run_read_as_of(shard, command, argc, argv, place, moment, &shard->delta, reply);
}

void shard_run_read_as_of(struct shard *shard, const struct command *command, uint32_t argc,
                          const struct slice *argv, struct key_place place,
                          struct read_moment moment, struct command_stats_delta *stats,
                          struct reply *reply)
{
    struct command_ctx *ctx = &shard->reading;
    ctx->command = command;
    ctx->argv = argv;
    ctx->argc = argc;
    ctx->reply = reply;
    ctx->keyspace = &shard->keyspace;
    ctx->is_part = place.is_known && (command->flags & COMMAND_KEYSPACE) != 0;
    ctx->partition = place.partition;
    ctx->now_ms = moment.now_ms;
    ctx->seed = moment.seed;
    ctx->first_key_hash = place.hash;
    ctx->first_key_partition = place.partition;
    ctx->has_first_key_hash = place.is_known;
    ctx->stats = stats;
    run_sealed(&shard->standby, ctx);
}

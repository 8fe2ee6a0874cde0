/*
 * by_key.c — MGET, EXISTS and TOUCH need no copies: each leader runs them for its keys.
 *
 * It is the first round of any read (fetch in coordinator.c), without a workspace's keys and with
 * one step for each node.  A step names keys of several groups only while leaders read by their
 * leases, since a leader can wait for one group's majority and no more.
 *
 * Order: the coordinator's side, a leader's.
 */
#include "request/exec/txn/coordinator.h"

#include "base/event_classes.h"
#include "base/mutant.h"
#include "base/text.h"
#include "io/io.h"
#include "network/protocol/reply_check.h"
#include "request/common/seen.h"
#include "storage/kv/kv_seal.h"

static const char one_element[] = "*1\r\n";

static bool goes_by_key(const struct command *command)
{
    return command != NULL && command->spread == SPREAD_SPLIT &&
           (command->flags & (COMMAND_READ | COMMAND_WRITE)) == COMMAND_READ &&
           command->id != COMMAND_ID_watch;
}

/* ── the coordinator's side ──────────────────────────────────────────────────────────────────── */

bool by_key_fits(const struct batch *batch)
{
    const struct command *command = batch_first(batch)->record->command;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        if (request_at(at)->record->command != command || request_at(at)->is_stopped) {
            return false;
        }
    }
    bool tells_misses = (batch->txns->shard->keyspace.event_classes & CLASS_MISS) != 0;
    return goes_by_key(command) && !tells_misses && batch->bytes <= TXN_STEP_BYTES / 2;
}

static struct part *part_for(struct workspace *workspace, uint32_t partition,
                             const struct command *command)
{
    const struct consensus *consensus = workspace->txns->shard->consensus;
    uint64_t leader =
        consensus->options.lease_reads ? consensus_replica(consensus, partition)->leader : 0;
    for (uint32_t i = 0; leader != 0 && i < workspace->parts_count; i++) {
        if (workspace->parts[i]->leader == leader) {
            return workspace->parts[i];
        }
    }
    struct part *part = workspace_part(workspace, partition);
    if (part->operations.size == 0) {
        buffer_append_varint(&part->operations, command->opcode);
    }
    part->leader = leader;
    return part;
}

static void plan(struct workspace *workspace, struct txn_request *request)
{
    const struct shard *shard = workspace->txns->shard;
    const struct request *record = request->record;
    uint64_t is_counted[PARTITIONS_MAX / 64] = { 0 };
    request->places = arena_alloc(&workspace->arena, record->argc * sizeof(struct key_asked));
    for (uint32_t i = 1; i < record->argc; i++) {
        uint32_t partition = keyspace_partition(&shard->keyspace, record->argv[i]);
        request->places[i].partition = partition;
        uint32_t group = partition >> shard->consensus->shift;
        request->groups += (is_counted[group / 64] >> group % 64 & 1) == 0;
        is_counted[group / 64] |= UINT64_C(1) << group % 64;
        prefetch(consensus_replica(shard->consensus, partition),
                 offsetof(struct replica, has_invited));
    }
    for (uint32_t i = 1; i < record->argc; i++) {
        uint32_t partition = request->places[i].partition;
        uint64_t index = known_index(workspace->txns, partition);
        struct part *part = request->places[i].part =
            part_for(workspace, partition, record->command);
        buffer_append_sized(&part->operations, record->argv[i]);
        buffer_append_varint(&part->operations, index);
        seen_note(shard->consensus, &record->asker, partition, index);
    }
}

void by_key_plan(struct workspace *workspace)
{
    const struct list *requests = &workspace->batch->requests;
    for (struct list *at = requests->next; at != requests; at = at->next) {
        plan(workspace, request_at(at));
    }
}

/* Counts it, and adds an element to the answer.  False: it is no such reply. */
static bool take_reply(struct txn_request *request, struct slice resp)
{
    size_t head = strlen(one_element);
    bool is_miss =
        slice_equal(resp, slice_from(":0\r\n")) || slice_equal(resp, slice_from("*1\r\n_\r\n"));
    *(is_miss ? &request->delta.misses : &request->delta.hits) += 1;
    if ((request->record->command->flags & COMMAND_BY_KEY) == 0) {
        return is_miss || slice_equal(resp, slice_from(":1\r\n"));
    }
    if (resp.size <= head || memcmp(resp.data, one_element, head) != 0 ||
        reply_value_size(resp) != resp.size) {
        return false;
    }
    buffer_append(&request->answer, resp.data + head, resp.size - head);
    return request->answer.size <= REPLY_VALUES_BYTES_MAX;
}

static void put_head(struct buffer *to, char kind, uint64_t number)
{
    char *at = buffer_reserve(to, TEXT_I64_BYTES_MAX + 3);
    size_t size = text_from_u64(number, at + 1);
    at[0] = kind;
    memcpy(at + 1 + size, (const char[]){ '\r', '\n' }, 2);
    to->size += size + 3;
}

static bool answer(struct txns *txns, struct txn_request *request)
{
    const struct request *record = request->record;
    bool is_array = (record->command->flags & COMMAND_BY_KEY) != 0;
    bool is_whole = true;
    request->delta = (struct command_stats_delta){ 0 };
    request->answer.size = 0;
    if (is_array) {
        put_head(&request->answer, '*', record->argc - 1);
    }
    for (uint32_t i = 1; i < record->argc; i++) {
        struct key_asked place = request->places[i];
        uint64_t applied = wire_number(&place.part->said);
        is_whole &= take_reply(request, wire_text(&place.part->said));
        if (applied > 0) {
            known_note(txns, place.partition, applied);
        }
    }
    if (!is_array) {
        put_head(&request->answer, ':', request->delta.hits);
    }
    return is_whole;
}

bool by_key_answer(struct batch *batch)
{
    bool are_whole = batch->is_confirmed;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        are_whole &= answer(batch->txns, request_at(at));
    }
    return are_whole;
}

/* ── a leader's side ─────────────────────────────────────────────────────────────────────────── */

struct asked {
    struct slice key;
    uint64_t index;
    struct key_place place;
};

static uint32_t read_keys(const struct shard *shard, struct wire *wire,
                          struct asked keys[KV_PREFETCH_MAX])
{
    struct kv_wanted wanted[KV_PREFETCH_MAX];
    uint32_t count = 0;
    for (; count < KV_PREFETCH_MAX && wire->left.size > 0; count++) {
        struct slice key = wire_text(wire);
        struct key_place place = { true, keyspace_partition(&shard->keyspace, key),
                                   keyspace_hash(&shard->keyspace, key) };
        keys[count] = (struct asked){ key, wire_number(wire), place };
        wanted[count] =
            (struct kv_wanted){ shard->keyspace.partitions[place.partition], place.hash };
        prefetch_line(wanted[count].kv);
        prefetch_line(&shard->groups[place.partition]);
        prefetch(consensus_replica(shard->consensus, place.partition),
                 offsetof(struct replica, has_invited));
    }
    kv_prefetch(wanted, count);
    return count;
}

/* The majority of the job's own group is asked afterwards, if need be. */
static bool may_read(const struct shard *shard, const struct job *job, uint32_t partition)
{
    struct replica *replica = consensus_replica(shard->consensus, partition);
    return replica_is_leader(replica) && partition_is_readable(shard, partition) &&
           (replica == job->replica || replica_may_read(replica, shard->consensus->now_ms) ||
            MUTANT(MUT_OTHERS_UNCONFIRMED));
}

static bool is_unchanged(struct participant *participant, const struct command *command,
                         const struct asked *asked)
{
    struct shard *shard = participant->shard;
    struct key_place place = asked->place;
    const struct kv *kv = shard->keyspace.partitions[place.partition];
    const struct kv_entry *entry = kv_peek(kv, asked->key, place.hash);
    bool is_long = (command->flags & COMMAND_BY_KEY) != 0 && entry != NULL &&
                   kv_entry_type(entry) == KV_STRING &&
                   participant->results.size + kv_entry_value_size(entry) > TXN_STEP_BYTES;
    return !is_long && !key_is_newer(shard, place.partition, entry, asked->index) &&
           (!kv_is_due(kv, asked->key, place.hash, shard->now_ms) || MUTANT(MUT_DUE_CONFIRMED)) &&
           (!locks_hold_key(shard, place.partition, place.hash, /* is_write= */ false) ||
            MUTANT(MUT_HIDDEN_CONFIRMED));
}

static void run_key(struct participant *participant, const struct job *job,
                    const struct command *command, const struct asked *asked)
{
    struct shard *shard = participant->shard;
    bool is_ours = may_read(shard, job, asked->place.partition);
    participant->scratch.size = 0;
    if (is_ours && asked->key.size <= KEY_FORM_BYTES_MAX &&
        is_unchanged(participant, command, asked)) {
        struct slice argv[] = { slice_from(command->name), asked->key };
        struct reply reply;
        reply_begin_kept(&reply, &participant->scratch);
        shard_run_read_as_of(shard, command, ARRAY_COUNT(argv), argv, asked->place,
                             (struct read_moment){ .now_ms = shard->now_ms }, /* stats= */ NULL,
                             &reply);
        reply_end(&reply);
    }
    uint64_t applied = is_ours ? shard_applied(shard, asked->place.partition) : 0;
    buffer_append_varint(&participant->results, applied > asked->index ? applied : 0);
    buffer_append_sized(&participant->results, buffer_slice(&participant->scratch));
}

void by_key_end(struct participant *participant, struct job *job)
{
    struct shard *shard = participant->shard;
    struct wire wire = wire_of(job->step.body);
    const struct command *command = command_by_opcode(wire_number(&wire));
    consensus_set_clock(shard->consensus, io_clock_ns(shard->io));
    participant->results.size = 0;
    while (goes_by_key(command) && wire.left.size > 0) {
        struct asked keys[KV_PREFETCH_MAX];
        uint32_t count = read_keys(shard, &wire, keys);
        for (uint32_t i = 0; i < count; i++) {
            run_key(participant, job, command, &keys[i]);
        }
    }
    if (!goes_by_key(command) || wire.has_failed) {
        (void)job_fail(participant, job, step_malformed);
    } else {
        (void)job_confirm(participant, job, STEP_DONE, buffer_slice(&participant->results));
    }
}

/*
 * deferred_read_batching.c — see deferred_read_batching.h.
 */
#include "partition/deferred_read_batching.h"

#include "command/key_prefetch.h"
#include "command/multi_exec_encoding.h"
#include "io/io.h"
#include "partition/key_locks.h"
#include "partition/memory_corruption.h"
#include "replication/consensus.h"

uint64_t late_read_time_ms(const struct shard *shard, const struct replica *replica,
                           const struct late_request *late)
{
    uint64_t time_ms = late->since_ms > replica->applied_ms ? late->since_ms : replica->applied_ms;
    return time_ms < shard->now_ms ? time_ms : shard->now_ms;
}

static struct key_place place_of(const struct keyspace *keyspace, const struct late_request *late)
{
    const struct command *command = late->command;
    if (command->first_key != 1 || late->argc < 2 ||
        (command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_KEYSPACE)) != 0 ||
        command_follows_links(command, late->argc, late->argv)) {
        return (struct key_place){ .is_known = late->is_part, .partition = late->partition };
    }
    return (struct key_place){ .is_known = true,
                               .partition = keyspace_partition(keyspace, late->argv[1]),
                               .hash = keyspace_hash(keyspace, late->argv[1]) };
}

/* Runs one deferred read, sends its reply and frees it.  Returns true if the read ran untimed, so
 * that the caller still has to count it in the statistics. */
static bool answer(struct shard *shard, const struct replica *replica, const struct late_read *read,
                   bool is_timed)
{
    struct late_request *late = read->late;
    uint32_t scope = late->is_part ? late->partition : replica->group;
    const char *error = NULL;
    if (UNLIKELY(shard->damaged_count > 0) &&
        shard_unfit_partition(shard, scope, late->command, late->argc, late->argv,
                              group_is_damaged) != UINT32_MAX) {
        error = spoiled_try_again;
    } else if (UNLIKELY(read->term != replica->applied_term) &&
               locks_block_read(shard, scope, late->command, late->argc, late->argv)) {
        error = "NOQUORUM the partition's leader changed while the read waited; it was not carried "
                "out";
    }
    if (UNLIKELY(error != NULL)) {
        answer_error(&shard->answers, &late->asker, late->command, error);
        late_request_free(late);
        return false;
    }
    struct reply *reply = answer_begin(&shard->answers, &late->asker);
    uint64_t start_ns = is_timed ? io_clock_ns(shard->io) : 0;
    struct read_moment moment = { late_read_time_ms(shard, replica, late),
                                  late->seed != 0 ? late->seed : prng_next(&shard->prng) };
    if (UNLIKELY(command_keeps_seed(late->command))) {
        answer_mark_result(&shard->answers);
    }
    current_request_begin(&shard->current, &late->asker, /* origin= */ NULL, late->argc,
                          late->argv);
    shard_run_read_as_of(shard, late->command, late->argc, late->argv, read->place, moment,
                         &shard->delta, reply);
    current_request_end(&shard->current);
    if (is_timed && !late->is_part) {
        uint64_t took_ns = io_clock_ns(shard->io) - start_ns;
        meter_one(shard->meter, late->command, late->argv, late->argc, asker_conn(&late->asker),
                  shard->now_ms, took_ns);
        answers_charge_remote(&shard->answers, &late->asker, late->command, took_ns);
    } else if (is_timed) {
        struct call call = { .command = late->command, .argc = late->argc, .argv = late->argv };
        answers_meter_part(&shard->answers, &late->asker, &call, shard->now_ms,
                           io_clock_ns(shard->io) - start_ns);
    }
    answer_end(&shard->answers, &late->asker, late->command);
    late_request_free(late);
    return !is_timed;
}

void late_read_answer(struct shard *shard, const struct replica *replica, struct late_request *late,
                      uint64_t term)
{
    struct late_read read = { late, term, place_of(&shard->keyspace, late) };
    (void)answer(shard, replica, &read, /* is_timed= */ true);
}

void late_reads_add(struct shard *shard, const struct replica *replica, struct late_reads *reads,
                    struct late_request *late, uint64_t term)
{
    /* The extra cache line covers the arguments of a short command, which follow the struct. */
    prefetch(late, sizeof(*late) + CACHE_LINE_BYTES);
    reads->items[reads->count++] = (struct late_read){ .late = late, .term = term };
    if (reads->count == PIPELINE_BATCH) {
        late_reads_answer(shard, replica, reads);
    }
}

static void keys_fetch(const struct keyspace *keyspace, struct late_reads *reads)
{
    struct fetch fetch;
    fetch_begin(&fetch);
    for (uint32_t i = 0; i < reads->count; i++) {
        const struct late_request *late = reads->items[i].late;
        struct key_place place = reads->items[i].place = place_of(keyspace, late);
        if (place.is_known && !late->is_part) {
            fetch_add(&fetch, keyspace->partitions[place.partition], place.hash, late->command,
                      late->argc, late->argv);
        }
    }
    fetch_run(&fetch);
}

void late_reads_answer(struct shard *shard, const struct replica *replica, struct late_reads *reads)
{
    if (reads->count == 0) {
        return;
    }
    uint64_t start_ns = io_clock_ns(shard->io);
    uint64_t held_ns = shard->meter->held_ns;
    keys_fetch(&shard->keyspace, reads);
    const struct command *sharing[PIPELINE_BATCH];
    uint32_t sharing_count = 0;
    for (uint32_t i = 0; i < reads->count; i++) {
        const struct command *command = reads->items[i].late->command;
        if (answer(shard, replica, &reads->items[i],
                   reads->count == 1 || meter_times_alone(shard->meter, command))) {
            sharing[sharing_count++] = command;
        }
    }
    uint64_t took_ns =
        meter_without_holds(shard->meter, held_ns, io_clock_ns(shard->io) - start_ns);
    for (uint32_t i = 0; i < sharing_count; i++) {
        meter_share(shard->meter, sharing[i], took_ns, reads->count);
    }
    reads->count = 0;
}

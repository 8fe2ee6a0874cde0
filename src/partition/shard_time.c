/*
 * shard_time.c — reads the machine's clocks once in each iteration, and derives the shard's times.
 *
 * `now_ms` is the wall clock, unless the other members overrule that (base/majority_clock.h).
 */
#include "partition/shard.h"

#include "base/features.h"
#include "io/io.h"
#include "network/peer/peers.h"
#include "replication/consensus.h"

static const uint64_t NS_PER_MS = 1000000;

enum {
    CLOCK_STEP_MS = 100, /* what no slewing does between two iterations */
    /* The time is chosen anew after this long without news, since links may have ended. */
    CHOICE_MS = 1000,
    /* Every member that is up has reported its clock this long after a start. */
    FIRST_REPORTS_MS = 3000,
};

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

static int64_t offset_of(uint64_t time_ms, uint64_t clock_ns)
{
    return (int64_t)(time_ms - clock_ns / NS_PER_MS);
}

void shard_start_time(struct shard *shard)
{
    clocks_read(shard->io, &shard->now_sampled_ns, &shard->now_ms);
    stamp_tick(&shard->clock, shard->now_ms, /* passed_ns= */ 0);
    shard->timer_ms = shard->now_ms;
    shard->timer_start_ms = shard->now_ms - shard->now_sampled_ns / NS_PER_MS;
    shard->time.exchange.own_ms = offset_of(shard->now_ms, shard->now_sampled_ns);
    shard->time.chosen.offset_ms = shard->time.exchange.own_ms;
    shard->time.logged_offset_ms = offset_of(0, shard->now_sampled_ns);
}

static bool is_step(int64_t ms)
{
    return ms >= CLOCK_STEP_MS || ms <= -CLOCK_STEP_MS;
}

static void count_step(struct shard *shard, int64_t step_ms)
{
    shard->steps.count++;
    shard->steps.last_ms = step_ms;
}

/* Keys are due by the time as it is now: what was arranged by a later one starts anew. */
static void turn_back(struct shard *shard)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        kv_expiry_turn_back(shard->keyspace.partitions[i], shard->now_ms);
    }
}

static bool has_other_clocks(const struct shard *shard)
{
    const struct consensus *consensus = shard->consensus;
    return shard->time.tolerance_ms != 0 && consensus->peers != NULL &&
           consensus->members->count > 1 &&
           feature_is_on(shard->keyspace.cluster_version, FEATURE_WALL_FRAME);
}

static void choose(struct shard *shard, uint64_t clock_ns)
{
    struct shard_time *time = &shard->time;
    int64_t offsets_ms[1 + PEER_MEMBERS_MAX];
    offsets_ms[0] = time->exchange.own_ms;
    struct clock_poll poll = {
        .offsets_ms = offsets_ms,
        .count = 1 + peers_wall_clocks(shard->consensus->peers, offsets_ms + 1),
        .members = shard->consensus->members->count,
        .tolerance_ms = time->tolerance_ms,
        .past_ms = time->logged_offset_ms,
    };
    majority_clock_choose(&time->chosen, &poll);
    if (time->chosen_ns == 0) {
        time->unsure_until_ns = clock_ns + FIRST_REPORTS_MS * NS_PER_MS;
    }
    time->chosen_ns = clock_ns;
    time->exchange.has_news = false;
}

/* Returns the offset of the time that keys go by. */
static int64_t time_follow(struct shard *shard, uint64_t clock_ns)
{
    struct shard_time *time = &shard->time;
    if (!has_other_clocks(shard)) {
        time->chosen = (struct majority_clock){ 0 };
    } else if (UNLIKELY(time->exchange.has_news || time->chosen_ns == 0 ||
                        clock_ns >= time->chosen_ns + CHOICE_MS * NS_PER_MS)) {
        choose(shard, clock_ns);
    }
    if (LIKELY(!time->chosen.is_overruled)) {
        time->chosen.offset_ms = time->exchange.own_ms;
    }
    return time->chosen.offset_ms;
}

void shard_tick(struct shard *shard)
{
    struct clock_exchange *exchange = &shard->time.exchange;
    io_standby_iterate(&shard->standby);
    uint64_t clock_ns = io_clock_ns(shard->io);
    uint64_t wall_ms = io_wall_ms(shard->io);
    if (UNLIKELY(is_step(offset_of(wall_ms, clock_ns) - exchange->own_ms))) {
        clocks_read(shard->io, &clock_ns, &wall_ms);
    }
    int64_t set_ms = offset_of(wall_ms, clock_ns) - exchange->own_ms;
    exchange->own_ms += set_ms;
    if (UNLIKELY(is_step(set_ms))) {
        count_step(shard, set_ms);
        exchange->steps++;
        exchange->has_news = true;
    }
    int64_t before_ms = shard->time.chosen.offset_ms;
    int64_t offset_ms = time_follow(shard, clock_ns);
    shard->now_ms = clock_ns / NS_PER_MS + (uint64_t)offset_ms;
    stamp_tick(&shard->clock, shard->now_ms, clock_ns - shard->now_sampled_ns);
    shard->now_sampled_ns = clock_ns;
    shard->timer_ms = shard->timer_start_ms + clock_ns / NS_PER_MS;
    shard->consensus->wall_ms = shard->now_ms;
    shard->consensus->wall_error_ms = shard_clock_error_ms(shard);
    if (UNLIKELY(shard->keyspace.readouts.count > 0)) {
        readouts_expire(&shard->keyspace.readouts, shard->now_ms);
    }
    if (UNLIKELY(is_step(offset_ms - before_ms))) {
        shard->steps.sum_ms += offset_ms - before_ms;
        if (offset_ms < before_ms) {
            turn_back(shard);
        }
    }
}

void shard_compare_clock(struct shard *shard, uint64_t newest_ms)
{
    int64_t step_ms = (int64_t)(shard->now_ms - newest_ms);
    shard->time.logged_offset_ms = offset_of(newest_ms, shard->now_sampled_ns);
    if (newest_ms > shard->now_ms && is_step(step_ms)) {
        count_step(shard, step_ms);
        turn_back(shard);
    }
}

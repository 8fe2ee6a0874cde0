/*
 * uneven_cluster.h — for tests: a cluster whose nodes have limits of their own (large_cluster.h).
 *
 * Simulated nodes share one heap, so the limit is `max-data`, which counts only keys and values.
 * The *items* are keys with values of ITEM_BYTES.  Those from `tagged_from` on share a tag.
 */
#pragma once

#include "support/large_cluster.h"

enum { ITEM_BYTES = 1000, KIB = 1024, STEP_MS = 100 };

struct sized {
    struct many *many;
    uint32_t items, tagged_from;
    uint32_t writes;
    /* So many writes have got OOM. */
    uint32_t refused;
};

static inline uint64_t limit_on(const struct machine *machine)
{
    return machine->config.max_data;
}

static inline uint64_t data_on(const struct machine *machine)
{
    return keyspace_stats(&machine->minidb->shard.keyspace).data_bytes;
}

/* A running node notices it with its next tick. */
static inline void limit_set(struct machine *machine, uint64_t bytes)
{
    machine->config.max_data = bytes;
}

/* The nodes have no zones, so that any of them may stand in for another. */
static inline struct machine *sized_add(struct sized *sized, uint64_t limit)
{
    struct machine *machine = many_prepare(sized->many);
    option(machine, "zone", "");
    option(machine, "seed",
           sized->many->count > 1 ? "10.0.0.1:8001,10.0.0.2:8001,10.0.0.3:8001" : "");
    limit_set(machine, limit);
    many_boot(sized->many, sized->many->count - 1);
    return machine;
}

static inline struct sized sized_new(uint64_t seed, uint32_t count, uint64_t limit,
                                     const char *const *options)
{
    struct sized sized = { .many = many_start(seed, 0, options), .tagged_from = UINT32_MAX };
    while (sized.many->count < count) {
        (void)sized_add(&sized, limit);
        many_wait(sized.many, 5);
    }
    many_settle(sized.many, count);
    return sized;
}

static inline void sized_replace(struct sized *sized, uint32_t at, uint64_t limit)
{
    struct machine *machine = sized->many->machines[at];
    if (!sized->many->is_down[at]) {
        many_crash(sized->many, at, /* power_loss= */ true);
    }
    sim_disk_wipe(machine->node);
    option(machine, "seed", "10.0.0.1:8001,10.0.0.2:8001,10.0.0.3:8001");
    limit_set(machine, limit);
    many_boot(sized->many, at);
}

/* Returns the oldest node that serves and is not leaving. */
static inline struct machine *sized_entry(const struct sized *sized)
{
    for (uint32_t i = 0; i < sized->many->count; i++) {
        struct machine *machine = sized->many->machines[i];
        if (sized->many->is_down[i] || !machine->minidb->is_serving) {
            continue;
        }
        const struct member *self = members_find(&cluster_on(machine)->members, number_on(machine));
        if (self != NULL && self->state == MEMBER_ACTIVE) {
            return machine;
        }
    }
    UNREACHABLE();
}

/* Unlike ASK, this lets drained nodes exit meanwhile. */
__attribute__((format(printf, 2, 3))) static inline const char *sized_ask(const struct sized *sized,
                                                                          const char *format, ...)
{
    struct machine *machine = sized_entry(sized);
    char line[2 * ITEM_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (sim_client_send(machine->client, slice_from(line)) != strlen(line)) {
        sim_client_close(machine->client);
        machine->client = sim_client_connect(machine->world, machine->node, PORT, NULL);
        many_wait(sized->many, 5);
        send_text(machine, line);
    }
    send_text(machine, "\r\n");
    machine->answer.size = 0;
    for (uint32_t ms = 0; ms < 20000 && !is_whole(&machine->answer); ms++) {
        many_wait(sized->many, 1);
        (void)sim_client_recv(machine->client, &machine->answer);
    }
    CHECK(is_whole(&machine->answer));
    return machine->answer.data;
}

static inline const char *item_tag(const struct sized *sized, uint32_t number)
{
    return number >= sized->tagged_from ? "{large}" : "";
}

static inline const char *item_write(struct sized *sized, uint32_t number)
{
    const char *answer = sized_ask(sized, "SET %sitem:%u %0*u", item_tag(sized, number), number,
                                   (int)ITEM_BYTES, number);
    sized->refused += strncmp(answer, "-OOM", 4) == 0;
    return answer;
}

/* Returns the level of the fullest running node. */
static inline uint64_t fullest_percent(const struct sized *sized)
{
    uint64_t most = 0;
    for (uint32_t i = 0; i < sized->many->count; i++) {
        const struct machine *machine = sized->many->machines[i];
        uint64_t percent = sized->many->is_down[i] ? 0 : 100 * data_on(machine) / limit_on(machine);
        most = percent > most ? percent : most;
    }
    return most;
}

static inline void fill_to(struct sized *sized, uint64_t percent)
{
    for (uint32_t i = 0; i < 100000 && fullest_percent(sized) < percent; i++) {
        CHECK(begins(item_write(sized, sized->items++), "+OK"));
    }
}

/* A client overwrites items for so long, which needs no more room. */
static inline void write_for(struct sized *sized, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += STEP_MS) {
        (void)item_write(sized, (sized->writes++ * 7919) % sized->items);
        many_wait(sized->many, STEP_MS);
    }
}

static inline void items_check(struct sized *sized)
{
    CHECK_EQ(number_of(sized_ask(sized, "DBSIZE")), sized->items);
    for (uint32_t i = 0; i < sized->items; i += 7) {
        const char *answer = sized_ask(sized, "GET %sitem:%u", item_tag(sized, i), i);
        CHECK(answer[0] == '$' && strtoul(strchr(answer, '\n') + 1, NULL, 10) == i);
    }
}

static inline struct host_moves moves_on(const struct machine *machine)
{
    struct host_moves moves = { .running = 0 };
    host_control.moves(cluster_on(machine), &moves);
    return moves;
}

/* Returns 0 for a node that is no member. */
static inline enum member_state state_of(const struct sized *sized, uint32_t at)
{
    const struct member *member = members_find(&cluster_on(sized_entry(sized))->members,
                                               number_on(sized->many->machines[at]));
    return member != NULL ? (enum member_state)member->state : 0;
}

static inline bool votes_on(const struct sized *sized, uint32_t at, uint32_t slot)
{
    const struct consensus *consensus =
        sized->many->is_down[at] ? NULL : cluster_on(sized->many->machines[at])->consensus;
    const struct replica *replica =
        consensus != NULL && slot < consensus->count ? consensus->replicas[slot] : NULL;
    return replica != NULL && !replica->is_vacant &&
           raft_self_is_voter(replica->raft, raft_config(replica->raft, &(uint64_t){ 0 }));
}

static inline uint32_t running_voters(const struct sized *sized, uint32_t slot)
{
    uint32_t running = 0;
    for (uint32_t i = 0; i < sized->many->count; i++) {
        running += votes_on(sized, i, slot);
    }
    return running;
}

/* Returns how many groups have fewer running voters than that. */
static inline uint32_t groups_short_of(const struct sized *sized, uint32_t voters)
{
    uint32_t count = 0;
    for (uint32_t slot = 0; slot + 1 < cluster_on(sized_entry(sized))->consensus->count; slot++) {
        count += running_voters(sized, slot) < voters;
    }
    return count;
}

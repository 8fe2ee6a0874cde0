/*
 * log_ahead.h — a member reads the cold values that its entries need while it syncs them.
 *
 * A group applies nothing from the first entry on whose read is under way.  Entries behind it are
 * looked at meanwhile, so it stands still for one read, however many of them need one.
 *
 * A standalone node needs none of this: all its requests come through the gate (front/cold.c).
 */
#pragma once

#include "command/command.h"

struct cold_reads;
struct replica;
struct shard;

/* Zeroed: nothing waits. */
struct log_ahead {
    struct awaited_entry {
        uint32_t partition; /* the first of its group, which may split meanwhile */
        uint32_t ticket, keys;
        uint64_t index;
    } * awaited; /* owned */
    uint32_t count, capacity;
    uint32_t keys;            /* of all of them */
    uint64_t recorded;        /* the log's, when all groups were last looked at */
    struct command_args args; /* owned scratch */
};

void log_ahead_deinit(struct log_ahead *ahead);
/* Some tickets are done: their groups go on. */
void log_ahead_sweep(struct log_ahead *ahead, struct shard *shard, const struct cold_reads *reads);
/* Returns true while the replica's entries wait for a cold value. */
bool log_ahead_holds(const struct log_ahead *ahead, const struct replica *replica);

/* These need shard->tier.  Once a turn, when its entries are appended. */
void log_ahead_look(struct shard *shard);
/* The last entry that the replica may apply now; UINT64_MAX: any. */
uint64_t log_ahead_bound(struct shard *shard, struct replica *replica);

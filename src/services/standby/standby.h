/*
 * standby.h — a cluster that only repeats the changes of another.
 *
 * Each partition of a standby has a record under a hidden key (base/database.h).  One transaction
 * writes all of them, and one removes them, so the mode is as durable and as atomic as any data.
 * The leader of a partition that has a record expires nothing, evicts nothing and refuses writes.
 *
 * The applier writes with transactions whose first call is STANDBY APPLY.  That call checks and
 * advances the record of partition 0, and the other calls treat nothing as expired.  Such a
 * transaction runs over an overlay, so the log has only its effects, and neither apply nor recovery
 * knows of the mode.
 *
 * The other partitions' positions may lag by a second.  They let each node report one.
 *
 * While a base or a large commit is there in part, the standby is *torn*, and refuses reads.  All
 * records say so, and the applier lets them say it in a transaction of its own, before the first
 * change.  The last changes mend them, and their keys stay locked until they are applied.  So any
 * record of a group tells whether its keys may be read.
 *
 * Read next: cmd_standby.c, cli/standby/cli_apply.h.
 */
#pragma once

#include "base/position.h"
#include "command/command.h"

/* The numbers stand in records. */
enum standby_state {
    STANDBY_NONE,
    STANDBY_LOADING,    /* it has a part of its base */
    STANDBY_CONSISTENT, /* it has what the source had at the position */
    STANDBY_PARTIAL,    /* it also has a part of the next commit, which no transaction can hold */
    STANDBY_STATES,
};

struct standby_record {
    enum standby_state state;
    bool is_move;      /* the applier is to promote the cluster when its user ends the move */
    uint64_t applier;  /* the only one that may write */
    uint64_t sequence; /* counts the transactions of all appliers */
    struct position position;
    uint64_t offset;  /* STANDBY_PARTIAL: how many commands of the next commit it has */
    uint64_t time_ms; /* of the position, by the source's clock */
};

enum { STANDBY_RECORD_BYTES = 50, STANDBY_ROOM_MS_MAX = 600000 };

/* STANDBY RAISE rounds a version up to a step, and adds the margin for the writes that nobody has
 * heard of.  Indexes have 48 bits, so versions stay below 2^53, which a double holds exactly. */
#define RAISE_STEP UINT64_C(1000000000)
#define RAISE_MARGIN (1000 * RAISE_STEP)
#define RAISE_VERSION_MAX (8700 * RAISE_MARGIN)

struct slice standby_record_write(const struct standby_record *record,
                                  char to[STANDBY_RECORD_BYTES]);
/* Without an entry the state is STANDBY_NONE. */
struct standby_record standby_record_read(const struct kv_entry *entry);
struct slice standby_key(const struct keyspace *keyspace, uint32_t partition,
                         char to[STANDBY_KEY_BYTES]);
/* The newest record in this node's replicas. */
struct standby_record standby_here(const struct keyspace *keyspace);

const char *standby_state_name(enum standby_state state);
/* STANDBY_NONE if there is no such name. */
enum standby_state standby_state_find(struct slice name);
uint64_t standby_lag_ms(const struct standby_record *record, uint64_t now_ms);
/* The map that STANDBY STATUS answers.  Without a keyspace it lacks `groups`.  A write passes none,
 * because replicas keep its reply, which has to be the same in those that run 0.7.0. */
void standby_reply(struct reply *reply, const struct standby_record *record,
                   const struct keyspace *keyspace, uint64_t now_ms);

/* Whether a standby answers this request with standby_read_only. */
bool standby_refuses(const struct command *command, uint32_t argc, const struct slice *argv);
/* Until its first STANDBY APPLY a cluster is what it was before, and is not torn. */
bool standby_record_is_torn(const struct standby_record *record);
bool standby_is_torn(const struct kv *kv);
/* Whether a torn standby answers this request with standby_loading. */
bool standby_withholds(const struct command *command, uint32_t argc, const struct slice *argv);
/* Both, for a request that runs in this partition's group. */
static inline bool standby_hides(const struct kv *kv, const struct command *command, uint32_t argc,
                                 const struct slice *argv)
{
    return UNLIKELY(kv_is_standby(kv)) && standby_is_torn(kv) &&
           standby_withholds(command, argc, argv);
}
/* For STANDBY APPLY.  True: the record has advanced, and nothing is answered yet. */
MUST_USE bool standby_advance(struct command_ctx *ctx);

extern const char standby_read_only[];
extern const char standby_loading[];
extern const char standby_is_none[];
extern const char standby_has_gap[];
extern const char standby_has_rival[];

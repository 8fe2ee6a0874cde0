/*
 * pipeline_flush.c — FLUSHDB where other databases have keys, too.
 *
 * A partition that holds one database is emptied in a moment.  Of several, the keys of one have to
 * be looked for, so that is done in steps of about STEP_KEYS keys, each an entry of the log for a
 * part of a partition (command_scope's argument says which: "3/8").  Few are under way at a time,
 * and others are served between them.
 *
 * The client is answered when all steps are durable.  A crash before that leaves some of the keys;
 * none comes back.  Whatever the connection sends next waits until the last step is on its way.
 */
#include "request/pipeline_internal.h"

#include "answer/gather.h"
#include "base/assert.h"
#include "base/mem.h"
#include "command/command_table.h"

#include <stdio.h>

enum {
    AT_ONCE_KEYS = 16384, /* one group deletes so many as one batch */
    STEP_KEYS = 2048,     /* looked at in a step */
    STEPS_MAX = 32,       /* under way */
    BITS_MAX = 10,        /* a partition has at most 2^10 steps */
    SCOPE_BYTES_MAX = DATABASE_MARK_BYTES + 24,
};

struct flushing {
    struct flushing *next;
    struct routed whole;
    struct gather *gather; /* frees itself with the last answer */
    uint32_t database;
    uint32_t bits; /* 2^bits steps a partition */
    uint32_t steps, asked;
};

/* In how many steps the largest partition is looked through. */
static uint32_t bits_for(const struct keyspace *keyspace)
{
    uint64_t most = 0;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        uint64_t keys = kv_stats(keyspace->partitions[i])->keys;
        most = keys > most ? keys : most;
    }
    uint32_t bits = 0;
    while (bits < BITS_MAX && most >> bits > STEP_KEYS) {
        bits++;
    }
    return bits;
}

static void ask_next(struct pipeline *pipeline, struct flushing *flushing)
{
    uint32_t at = flushing->asked++;
    uint32_t part_at = at & ((1u << flushing->bits) - 1);
    char scope[SCOPE_BYTES_MAX];
    char *text = database_mark(scope, flushing->database);
    int size = flushing->bits == 0 ? 0
                                   : snprintf(text, sizeof(scope) - DATABASE_MARK_BYTES, "%u/%u",
                                              part_at, 1u << flushing->bits);
    struct slice argv[] = { slice_from("flushdb"),
                            slice_make(scope, DATABASE_MARK_BYTES + (size_t)size) };
    struct routed part = flushing->whole;
    part.staged.argv = argv;
    part.staged.argc = ARRAY_COUNT(argv);
    part.staged.asker = gather_part(flushing->gather, at, 0);
    part.scope = at >> flushing->bits;
    part.is_partial = flushing->asked < flushing->steps;
    route_one(pipeline, &part);
}

/* False when all steps are on their way. */
static bool go_on(struct pipeline *pipeline, struct flushing *flushing)
{
    while (flushing->asked < flushing->steps) {
        uint32_t answered = flushing->steps - gather_parts_left(flushing->gather);
        if (flushing->asked - answered >= STEPS_MAX) {
            return true;
        }
        ask_next(pipeline, flushing);
    }
    return false;
}

bool flush_takes(struct pipeline *pipeline, const struct routed *whole)
{
    const struct staged *staged = &whole->staged;
    const struct shard *shard = pipeline->shard;
    if (staged->command->id != COMMAND_ID_flushdb) {
        return false;
    }
    uint32_t database = 0;
    (void)command_scope(staged->argc, staged->argv, &database);
    uint64_t keys = keyspace_database(&shard->keyspace, database).keys;
    bool is_only = keys == keyspace_stats(&shard->keyspace).keys;
    const struct replica *group = consensus_whole(shard->consensus);
    bool is_little = group != NULL          ? !group->is_vacant && (is_only || keys <= AT_ONCE_KEYS)
                     : span_is_on(pipeline) ? is_only || keys <= AT_ONCE_KEYS
                                            : is_only && database == 0;
    if (is_little) {
        return false;
    }
    struct flushing *flushing = mem_zalloc(sizeof(*flushing));
    flushing->whole = *whole;
    flushing->database = database;
    /* A partition remembers one answer to a client's number. */
    flushing->bits = flushing->whole.origin.node != 0 ? 0 : bits_for(&shard->keyspace);
    flushing->steps = shard->keyspace.count << flushing->bits;
    flushing->gather = gather_new(&flushing->whole.staged.asker, staged->command, flushing->steps,
                                  /* order= */ NULL, 0);
    flushing->next = pipeline->flushings;
    pipeline->flushings = flushing;
    return true; /* it begins with this turn's flush_resume, or the next one's */
}

void flush_resume(struct pipeline *pipeline)
{
    for (struct flushing **at = &pipeline->flushings; *at != NULL;) {
        struct flushing *flushing = *at;
        if (go_on(pipeline, flushing)) {
            at = &flushing->next;
        } else {
            *at = flushing->next;
            mem_free(flushing);
        }
    }
}

bool flush_holds(const struct pipeline *pipeline, const struct conn *conn)
{
    const struct flushing *at = pipeline->flushings;
    while (at != NULL && at->whole.staged.conn != conn) {
        at = at->next;
    }
    return at != NULL;
}

/* The node ends: steps that were never asked have no answer. */
void flush_free(struct pipeline *pipeline)
{
    while (pipeline->flushings != NULL) {
        struct flushing *flushing = pipeline->flushings;
        pipeline->flushings = flushing->next;
        while (flushing->asked < flushing->steps) {
            struct asker part = gather_part(flushing->gather, flushing->asked++, 0);
            answer_drop(&part);
        }
        mem_free(flushing);
    }
}

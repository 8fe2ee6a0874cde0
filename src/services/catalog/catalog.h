/*
 * catalog.h — the scripts and the libraries of functions that a cluster knows.
 *
 * They are kept under a few keys of partition 0, in a database that no client can select
 * (base/database.h).  So the log, snapshots, transfers, repair and transactions treat them as they
 * treat all data, and what a request finds here is what the writes before it left.  FLUSHALL and
 * eviction spare them.
 *
 * A group that does not own partition 0 cannot look there.  A call for it comes with its code
 * attached to the first argument (attached.h).
 *
 * Whatever replaces or removes code, except for an eviction, raises the revision.  By that a node
 * tells whether its copy is still good (catalog_copy.h).  A node that is about to change a library
 * *suspends* all copies, until it resumes them or its time is over.  Meanwhile the revision is odd,
 * and FCALL reads its code from here like any key.
 *
 * The cache of EVAL evicts the script that has been unused for longest.  Its order is replicated,
 * and must not change with every call.  So the cache has a clock that only new scripts advance, and
 * a use moves a script to the end of the order once in a period of that clock.
 *
 * Texts that are handed out are valid until the next change of a key.
 *
 * Read next: catalog_tables.h.
 */
#pragma once

#include "command/command.h"

struct words;

/* The body that EVALSHA means by its first argument.  False: NOSCRIPT is the caller's to say. */
MUST_USE bool catalog_script(struct command_ctx *ctx, struct slice argument,
                             char out_sha[CATALOG_SHA_DIGITS], struct slice *out_body);
/* EVAL has compiled this body, and is about to run it.  Cheap when it is known already. */
void catalog_note_script(struct command_ctx *ctx, const char sha[CATALOG_SHA_DIGITS],
                         struct slice body);
/* The script is used.  True: it was moved.  Only a write in the group of partition 0 does that;
 * request/front/script_uses.h sees to other calls. */
bool catalog_touch(struct command_ctx *ctx, struct slice sha);
/* Whether that would move it, as far as this replica knows. */
bool catalog_needs_touch(struct keyspace *keyspace, struct slice sha);
/* Grows when a script is added to a cache that is not nearly empty. */
uint64_t catalog_clock(struct keyspace *keyspace);
/* How many scripts the cluster has ever evicted. */
uint64_t catalog_evicted(struct keyspace *keyspace);

struct catalog_function {
    struct slice name;            /* as it was asked for: any case */
    struct slice code;            /* of its library, with the first line */
    char sha[CATALOG_SHA_DIGITS]; /* of that code */
};
/* The function that FCALL means by its first argument.  False: there is none. */
MUST_USE bool catalog_function(struct command_ctx *ctx, struct slice argument,
                               struct catalog_function *out);

enum catalog_kind { CATALOG_SCRIPT, CATALOG_FUNCTION };
/* Either of them, in this node's replica.  False also if its memory is damaged. */
MUST_USE bool catalog_code(struct keyspace *keyspace, enum catalog_kind kind, struct slice name,
                           struct catalog_function *out);
/* 0 until the first change at cluster version 0.4. */
uint64_t catalog_revision(const struct command_ctx *ctx);
enum { CATALOG_SUSPENDED_MS = 15000 };
static inline bool catalog_is_suspended(uint64_t revision)
{
    return (revision & 1) != 0;
}
/* Adds a call to an EXEC that raises the revision, and changes no code. */
void catalog_words_add_revise(struct words *words);

struct catalog_counts {
    uint64_t scripts, script_bytes, libraries, functions;
};
/* It needs only ctx->keyspace. */
struct catalog_counts catalog_counts(const struct command_ctx *ctx);

/* For a backup: the libraries or loaded scripts that an entry of the catalog holds, from this rank
 * on, as records of an RDB file, until `out` has `size`.  Returns the next rank. */
uint64_t catalog_put_records(const struct kv_entry *entry, uint64_t rank, size_t size,
                             struct buffer *out);

/*
 * script_uses.h — what a node tells and asks the catalog in the background.
 *
 * A write in the group of partition 0 keeps its own script cached (services/catalog/catalog.h).  A
 * read, or a call for another group, cannot.  The client's node sends one request at a time with
 *
 *   SCRIPT CACHE   for the unsaved bodies of its copy: a first one at once, and others in batches
 *   SCRIPT TOUCH   for the scripts that were used.  A node with a replica of partition 0 names only
 *                  those that a touch would move.  Any other names all, a few times a second
 *   SCRIPT RESUME  for a suspension that has lasted too long
 *
 * A node that does not count for leases yet (partition/catalog_peers.h) reads the revision first.
 */
#pragma once

#include "answer/answers.h"

struct code_search;
struct dispatch;
struct request;

/* Begins with zeros. */
struct script_uses {
    struct answer_taker taker;
    struct buffer shas; /* owned: those that are still to be touched, without separators */
    uint64_t
        quiet_until_ms;     /* the next touch waits so long, unless the cache has grown since ... */
    uint64_t clock;         /* ... its clock showed this */
    uint64_t rest_until_ms; /* the next batch of bodies, or the next attempt */
    bool has_failed;
    /* The request that is under way. */
    bool is_under_way;
    uint64_t asked_ns; /* it reads the revision; else 0 */
    uint64_t sent_ms, saves, revision;
};

/* Notes the scripts of a request that has come. */
void script_uses_note(struct dispatch *dispatch, const struct request *request,
                      const struct code_search *search);
/* Once per iteration, after apply. */
void script_uses_send(struct dispatch *dispatch);
/* In shard time; UINT64_MAX: nothing is to be sent. */
uint64_t script_uses_deadline_ms(const struct dispatch *dispatch);

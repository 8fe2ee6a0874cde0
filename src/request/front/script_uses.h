/*
 * script_uses.h — tells the catalog of the cached scripts that are used out of its sight.
 *
 * A write in the group of partition 0 keeps its own script cached (command/catalog/catalog.h).  A
 * read, or a call for another group, cannot.  The client's node collects such scripts and sends
 * SCRIPT TOUCH for them, one at a time.  No client waits for that, and a failure is not repeated:
 * the script's next use is noted again.
 *
 * A node with a replica of partition 0 names only the scripts that a touch would move.  Any other
 * names all, a few times a second.
 */
#pragma once

#include "answer/answers.h"

struct dispatch;

/* Begins with zeros. */
struct script_uses {
    struct answer_taker taker;
    struct buffer shas; /* owned: those that are still to be named, without separators */
    bool is_under_way;
    uint64_t
        quiet_until_ms;   /* the next touch waits so long, unless the cache has grown since ... */
    uint64_t clock;       /* ... its clock showed this */
    uint64_t cached_here; /* scripts that this node has sent to the cache */
};

/* `sha` is as the client wrote it. */
void script_uses_note(struct dispatch *dispatch, struct slice sha);
/* Once per iteration, after apply. */
void script_uses_send(struct dispatch *dispatch);
/* In shard time; UINT64_MAX: nothing is to be sent. */
uint64_t script_uses_deadline_ms(const struct script_uses *uses);

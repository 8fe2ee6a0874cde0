/*
 * cli_apply.h — the applier: it writes commands to a standby, exactly once and in order.
 *
 * Commands are gathered into a batch, which becomes one transaction together with the standby's
 * record.  The standby takes a batch only from the applier that claimed it last, and only as the
 * next in sequence, so a batch in doubt is simply sent again.  One batch is under way while the
 * next is gathered.
 *
 * A standby that does not sync every write can lose acknowledged batches with its power.  Its
 * record goes back with them, so it still says where to go on.  That holds only for one group: a
 * standby with several loses its position, and keeps its keys until the user allows a new base.
 *
 * A function that returns false has said why in the error buffer, and the applier is then useless,
 * unless cli_apply_retry_singly or cli_apply_find_loss succeeds.
 *
 * Read next: services/standby/standby.h.
 */
#pragma once

#include "cli/standby/cli_peer.h"
#include "services/standby/standby.h"

#include <minidb/minidb.h>

struct cli_apply {
    struct cli_peer target;
    struct standby_record record; /* as it will be after the batch */
    struct buffer calls;          /* the batch, as arguments of EXEC */
    struct buffer pairs;          /* of the SETs that follow those calls, which become one MSET */
    uint32_t calls_words, pairs_words;
    uint32_t database; /* at the end of the batch */
    bool is_under_way;
    /* The applier has failed because the standby is promoted, or has another applier. */
    bool is_promoted, is_replaced;
    /* It has failed because the standby lacks earlier batches. */
    bool has_gap;
    /* The standby had this applier before the last claim. */
    uint64_t predecessor;
    /* This is the most groups that the standby has reported.  Releases before 0.8 report none. */
    uint64_t groups_max;
    uint64_t single_until;   /* up to this stamp each commit is a batch */
    uint64_t raised_to;      /* the standby needs to hear of no lower version of the source */
    uint64_t raise_after_ms; /* since it has refused that; 0: it has not */
};

void cli_apply_init(struct cli_apply *apply, struct cli_conn *target, struct buffer *error);
void cli_apply_deinit(struct cli_apply *apply);

/* Reads apply->record from the target. */
MUST_USE bool cli_apply_status(struct cli_apply *apply);
/* Fails if the standby is promoted.  No batch is under way, which would have told. */
MUST_USE bool cli_apply_check(struct cli_apply *apply);
/* After cli_apply_status: makes the target a standby unless it is one, and fences out its
 * earlier applier. */
MUST_USE bool cli_apply_claim(struct cli_apply *apply, bool is_move);
MUST_USE bool cli_apply_promote(struct cli_apply *apply, bool is_forced);
/* Keeps the standby's versions above this one of the source. */
MUST_USE bool cli_apply_raise(struct cli_apply *apply, uint64_t version);
/* After a failure.  A full standby refuses a batch as a whole, though its first commits may make
 * room.  True: the error is cleared, and the commits after apply->record have to come again. */
MUST_USE bool cli_apply_retry_singly(struct cli_apply *apply);
/* After a failure.  Returns whether the standby has lost batches or the claim.  If so, the error is
 * cleared, apply->record is what has survived, and cli_apply_rewind has to follow. */
MUST_USE bool cli_apply_find_loss(struct cli_apply *apply);
/* Claims the standby again.  The commits after apply->record have to come again, or a base if the
 * record says loading or has lost its position. */
MUST_USE bool cli_apply_rewind(struct cli_apply *apply);
/* Whether this or an earlier applier has found that no position fits all of the standby's keys. */
bool cli_apply_has_lost_position(const struct cli_apply *apply);

/* Adds a command of a base.  The batch may end after any of these. */
MUST_USE bool cli_apply_command(struct cli_apply *apply, uint32_t database,
                                const struct slice *words, uint32_t count);
/* The same for one in RESP, of so many words. */
MUST_USE bool cli_apply_request(struct cli_apply *apply, uint32_t database, struct slice request,
                                uint32_t count);
/* Adds the commit or heartbeat that follows the position.  It stays in one batch if it can. */
MUST_USE bool cli_apply_commit(struct cli_apply *apply, const struct minidb_commit *commit);
/* Waits for the batch that is under way, and sends this one, even if only the record is new. */
MUST_USE bool cli_apply_send(struct cli_apply *apply);
/* Waits for the batch that is under way. */
MUST_USE bool cli_apply_wait(struct cli_apply *apply);

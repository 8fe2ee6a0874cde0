/*
 * cli_apply_changes.h — the applier, which writes a source cluster's commands to a standby cluster
 * exactly once and in order.
 *
 * Commands are gathered into a batch, which becomes one transaction together with the standby's
 * progress record.  The standby accepts a batch only from the applier that claimed it last, and
 * only as the next in sequence, so a batch with an unknown outcome is simply sent again.  One batch
 * is in flight while the next is gathered.
 *
 * A standby that does not sync every write can lose acknowledged batches in a power failure.  Its
 * record rolls back with them, so it still says where to resume.  That holds only for a single Raft
 * group: a standby with several groups loses its position, and keeps its keys until the user allows
 * a new full copy (a "base").
 *
 * A function that returns false has put the reason into the error buffer.  The applier is then
 * unusable, unless cli_apply_retry_singly or cli_apply_find_loss succeeds.
 *
 * Read next: services/standby/standby.h.
 */
#pragma once

#include "cli/standby/cli_retry_client.h"
#include "services/standby/standby.h"

#include <minidb/minidb.h>

struct cli_apply {
    struct cli_retry_client target;
    /* The standby's progress record, as it will be after the current batch. */
    struct standby_record record;
    /* The commands of the current batch, encoded as arguments of EXEC. */
    struct buffer calls;
    /* The keys and values of the plain SETs that follow `calls`.  They are merged into one MSET. */
    struct buffer pairs;
    uint32_t calls_words, pairs_words;
    /* The most arguments that the standby is known to accept in one request. */
    uint32_t request_words_max;
    /* The database that is selected at the end of the current batch. */
    uint32_t database;
    /* The number of databases that the standby is known to have. */
    uint32_t databases;
    /* The source's number of databases if the standby is to get it (--with-settings), or 0. */
    uint32_t source_databases;
    bool is_under_way;
    /* The reason for a failure: the standby was promoted, or another applier has claimed it. */
    bool is_promoted, is_replaced;
    /* The applier has failed because the standby lacks earlier batches. */
    bool has_gap;
    /* The id of the applier that the standby had before this applier's last claim. */
    uint64_t predecessor;
    /* The highest number of Raft groups that the standby has reported.  It stays 0 for releases
     * before 0.8. */
    uint64_t groups_max;
    /* Up to this commit timestamp, each commit is sent as a batch of its own. */
    uint64_t single_until;
    /* The standby's key versions have already been raised (STANDBY RAISE) above all source key
     * versions below this value. */
    uint64_t raised_to;
    /* The earliest time to ask the standby again to raise its key versions (STANDBY RAISE) after it
     * refused, or 0 if it never did. */
    uint64_t raise_after_ms;
};

void cli_apply_init(struct cli_apply *apply, struct cli_conn *target, struct buffer *error);
void cli_apply_deinit(struct cli_apply *apply);

/* Reads the standby's progress record into apply->record, with STANDBY STATUS. */
[[nodiscard]] bool cli_apply_status(struct cli_apply *apply);
/* Fails if the standby has been promoted.  It is for times when no batch is in flight, whose reply
 * would reveal a promotion. */
[[nodiscard]] bool cli_apply_check(struct cli_apply *apply);
/* Makes the target a standby unless it already is one, and fences out its previous applier.
 * cli_apply_status must be called first. */
[[nodiscard]] bool cli_apply_claim(struct cli_apply *apply, bool is_move);
[[nodiscard]] bool cli_apply_promote(struct cli_apply *apply, bool is_forced);
/* Makes sure that the standby's key versions stay above `version`, a key version of the source. */
[[nodiscard]] bool cli_apply_raise(struct cli_apply *apply, uint64_t version);
/* Recovers from an OOM error by switching to one commit per batch, since a full standby refuses a
 * whole batch even if its first commits would free memory.  If it returns true, the error is
 * cleared, and the caller must resend the commits after apply->record. */
[[nodiscard]] bool cli_apply_retry_singly(struct cli_apply *apply);
/* Call this after a failure.  Returns true if the standby has lost batches, or this applier's
 * registration as its only writer.  The error is then cleared, apply->record shows what has
 * survived, and the caller must call cli_apply_rewind. */
[[nodiscard]] bool cli_apply_find_loss(struct cli_apply *apply);
/* Registers this applier again as the standby's only writer, after the standby has lost data.  The
 * caller must resend the commits after the progress record apply->record, or make a new full copy
 * if that says "loading" or has lost its position. */
[[nodiscard]] bool cli_apply_rewind(struct cli_apply *apply);
/* Returns true if this or an earlier applier has found that no single stream position matches all
 * of the standby's keys. */
bool cli_apply_has_lost_position(const struct cli_apply *apply);

/* Adds a command of the initial full copy to the batch.  The batch may end after any such
 * command. */
[[nodiscard]] bool cli_apply_command(struct cli_apply *apply, uint32_t database,
                                     const struct slice *words, uint32_t count);
/* Adds a command of the initial full copy that is already encoded in RESP and has `count`
 * arguments. */
[[nodiscard]] bool cli_apply_request(struct cli_apply *apply, uint32_t database,
                                     struct slice request, uint32_t count);
/* Adds the source's next commit or heartbeat, which follows the position in apply->record, to the
 * batch.  A commit is kept in one batch if it fits. */
[[nodiscard]] bool cli_apply_commit(struct cli_apply *apply, const struct minidb_commit *commit);
/* Waits for the batch in flight, and then sends the current batch, even if it only updates the
 * progress record. */
[[nodiscard]] bool cli_apply_send(struct cli_apply *apply);
/* Waits for the standby's reply to the batch in flight, if there is one. */
[[nodiscard]] bool cli_apply_wait(struct cli_apply *apply);

/*
 * cli_standby.c — see cli_standby.h.
 */
#include "cli/standby/cli_standby.h"

#include "cli/changes/cli_changes.h"
#include "cli/changes/cli_source_guard.h"
#include "cli/cli_error_throttle.h"
#include "cli/import/cli_redis_import_state.h"
#include "cli/standby/cli_full_copy.h"
#include "cli/standby/cli_mirror_settings.h"

#include <inttypes.h>
#include <signal.h>

enum { WAIT_MS = 100, BATCH_MS = 500, CHECK_MS = 2000 };

struct follower {
    struct import *import;
    struct cli_retry_client source;
    struct cli_apply apply;
    struct cli_origin_watch watch;
    struct cli_service *service;
    /* Keeps the standby's settings and users up to date.  A migration does not use it, but copies
     * them once at its end. */
    struct cli_mirror mirror;
    /* The source's change feed has sent a heartbeat since the last call of cli_mirror_beat, which
     * copies settings and users. */
    bool is_beat_due;
    /* The last time at which the standby was confirmed not to be promoted. */
    uint64_t checked_ms;
    /* The source's change feed, owned by this struct. */
    struct minidb_feed *feed;
    /* The source no longer has the changes after the standby's position. */
    bool is_too_old;
    uint32_t source_seen;
    bool has_caught_up;
    struct cli_error_throttle throttle;
    /* The time at which the source's change stream last advanced. */
    uint64_t heard_ms;
    uint64_t changes;
};

/* ── the source's stream ─────────────────────────────────────────────────────────────────────── */

static bool too_old_fail(struct follower *follower)
{
    struct import *import = follower->import;
    if (cli_apply_has_lost_position(&follower->apply)) {
        return cli_fail(&import->error,
                        "the standby has no position, because its groups may have lost different "
                        "changes; the standby keeps its keys, and --replace copies all anew");
    }
    return cli_fail(&import->error,
                    "%s: the standby's position is too old (TOOOLD); the standby keeps its keys, "
                    "and --replace copies all anew",
                    import->from);
}

/* Returns the next commit or heartbeat of the feed.  Returns NULL on a timeout, or on a failure,
 * which sets import->error. */
static const struct minidb_commit *commit_next(struct follower *follower, struct minidb_feed *feed,
                                               int timeout_ms)
{
    struct import *import = follower->import;
    const struct minidb_commit *commit = NULL;
    enum minidb_feed_event event = minidb_feed_next(feed, timeout_ms, &commit);
    follower->is_too_old = event == MINIDB_FEED_TOO_OLD;
    if (follower->is_too_old) {
        printf("the source refuses the position: %s\n", minidb_feed_error(feed));
        (void)too_old_fail(follower);
    } else if (event == MINIDB_FEED_FAILED) {
        (void)cli_fail(&import->error, "%s", minidb_feed_error(feed));
    }
    return commit;
}

/* Replaces follower->feed with a new feed that starts at `from`, or at the present if `from` is
 * NULL, and waits for its first message.  *out_first, if given, receives that message's
 * position. */
static bool feed_start(struct follower *follower, const struct position *from,
                       struct position *out_first)
{
    struct buffer *error = &follower->import->error;
    char text[MINIDB_POSITION_SIZE] = "";
    if (from != NULL && cli_apply_has_lost_position(&follower->apply)) {
        follower->is_too_old = true;
        return too_old_fail(follower);
    }
    if (cli_retry_client_ask(&follower->source, "PING") == NULL) {
        /* The PING moves the connection to a node that is up. */
        return false;
    }
    struct minidb_feed *feed = cli_changes_open(
        &follower->source.conn, from != NULL ? position_write(*from, text).data : NULL, NULL);
    const struct minidb_commit *first = NULL;
    uint64_t end_ms = client_now_ms() + CLI_RETRY_TIMEOUT_MS;
    while (feed != NULL && first == NULL && error->size == 0 && client_now_ms() < end_ms) {
        first = commit_next(follower, feed, WAIT_MS);
    }
    minidb_feed_close(follower->feed);
    follower->feed = feed;
    follower->heard_ms = client_now_ms();
    if (first == NULL ||
        (out_first != NULL && !position_read(slice_from(first->position), out_first))) {
        const char *why = feed != NULL ? minidb_feed_error(feed) : NULL;
        return why != NULL
                   ? cli_fail(error, "%s", why)
                   : cli_fail(error,
                              "%s: timed out waiting for its changes; check that it has a majority",
                              follower->import->from);
    }
    return true;
}

static void silence_report(struct follower *follower)
{
    uint64_t now_ms = client_now_ms();
    uint64_t still_ms = now_ms - follower->heard_ms;
    const char *why =
        still_ms > CLI_STALL_MS ? cli_changes_stall_reason(follower->feed, still_ms) : NULL;
    if (why != NULL &&
        cli_error_throttle_should_print(&follower->throttle, slice_from(why), now_ms)) {
        printf("waits for the source: %s\n", why);
    } else if (why == NULL && cli_error_throttle_end(&follower->throttle)) {
        printf("follows again\n");
    }
    (void)fflush(stdout);
}

static bool versions_raise(struct follower *follower, struct cli_origin origin)
{
    return !origin.is_known || cli_apply_raise(&follower->apply, origin.version);
}

static void saved_nodes_save(struct follower *follower)
{
    cli_saved_nodes_save(&follower->service->source, &follower->source.nodes);
    cli_saved_nodes_save(&follower->service->target, &follower->apply.target.nodes);
}

/* Checks periodically whether the standby was promoted.  A refused batch would reveal that, but no
 * batches are sent while the source is down. */
static bool promotion_check(struct follower *follower, bool has_sent)
{
    if (!has_sent && client_now_ms() - follower->checked_ms < CHECK_MS) {
        return true;
    }
    follower->checked_ms = client_now_ms();
    return has_sent || cli_apply_check(&follower->apply);
}

/* Updates the standby's settings and users, after the source's change feed has been drained.  A
 * feed without an error proves that its node belongs to the source, and not to an emptied cluster
 * that would cause the standby's users to be deleted. */
static bool mirror_step(struct follower *follower)
{
    if (!follower->is_beat_due || follower->apply.record.is_move ||
        minidb_feed_error(follower->feed) != NULL) {
        return true;
    }
    follower->is_beat_due = false;
    return cli_mirror_beat(&follower->mirror, client_feed_node(follower->feed));
}

/* Applies the commits that have arrived from the source.  More arrive while the standby commits a
 * batch, so batches grow with the load. */
static bool step(struct follower *follower)
{
    struct cli_apply *apply = &follower->apply;
    uint64_t end_ms = client_now_ms() + BATCH_MS;
    bool is_current = false;
    const struct minidb_commit *commit = commit_next(follower, follower->feed, WAIT_MS);
    bool has_news = commit != NULL;
    bool is_drained = false;
    while (commit != NULL) {
        uint64_t now_ms = client_now_ms();
        follower->changes += commit->count;
        follower->heard_ms = commit->time_ms > 0 ? now_ms : follower->heard_ms;
        is_current |= commit->count == 0 && commit->time_ms > 0;
        if (!cli_apply_commit(apply, commit)) {
            return false;
        }
        commit = now_ms < end_ms ? commit_next(follower, follower->feed, 0) : NULL;
        is_drained = commit == NULL && now_ms < end_ms;
    }
    silence_report(follower);
    cli_origin_watch_step(&follower->watch, &follower->source.nodes);
    if (has_news && !(cli_apply_send(apply) && cli_apply_wait(apply) &&
                      versions_raise(follower, follower->watch.origin))) {
        /* The standby has failed, so a new full copy would not help. */
        follower->is_too_old = false;
        return false;
    }
    if (is_current) {
        cli_node_pool_renew_with(&follower->source.nodes, follower->feed);
        (void)cli_node_pool_renew(&apply->target.nodes, apply->target.conn.host,
                                  apply->target.conn.port);
        saved_nodes_save(follower);
        follower->is_beat_due = true;
    }
    if (is_current && !follower->has_caught_up) {
        follower->has_caught_up = true;
        printf("follows: all is here; %s\n",
               apply->record.is_move ? "stop the clients of the old server, then press Ctrl-C"
                                     : "the cluster is a standby until STANDBY PROMOTE");
        (void)fflush(stdout);
    }
    return follower->import->error.size == 0 && promotion_check(follower, has_news) &&
           (!is_drained || mirror_step(follower));
}

/* ── beginning ───────────────────────────────────────────────────────────────────────────────── */

static bool target_is_empty(struct follower *follower)
{
    struct import *import = follower->import;
    struct cli_retry_client *target = &follower->apply.target;
    const struct slice size = slice_from("DBSIZE");
    const struct cli_reply *reply = cli_retry_client_ask(target, "FUNCTION LIST");
    bool is_empty = cli_retry_client_check(target, reply) && reply->nodes[0].count == 0;
    if (is_empty) {
        /* An error reply counts as empty, because it comes from a cluster without search.  A user
         * without @admin has only FT._DUMP, whose reply begins with a revision. */
        reply = cli_retry_client_ask(target, "FT._LIST");
        bool is_denied = reply != NULL && slice_begins(cli_text(reply, 0), "NOPERM ");
        reply = is_denied ? cli_retry_client_ask(target, "FT._DUMP") : reply;
        is_empty = reply != NULL && reply->count <= (is_denied ? 2 : 1);
    }
    uint32_t databases = is_empty ? cli_load_databases(&import->load) : 0;
    is_empty = databases > 0;
    for (uint32_t i = 0; is_empty && i < databases; i++) {
        reply = load_ask(&import->load, i, &size, 1);
        is_empty = cli_retry_client_check(target, reply) && reply->nodes[0].integer == 0;
    }
    char name[128];
    cli_conn_name(&import->cli->conn, name, sizeof(name));
    return is_empty ||
           cli_fail(&import->error,
                    "the target %s (-h, -p) has keys, functions or indexes, and a standby "
                    "begins empty; name an empty cluster",
                    name);
}

static bool source_is_admitted(struct follower *follower, struct position *out_now)
{
    if (!feed_start(follower, NULL, out_now)) {
        return false;
    }
    if (follower->source_seen != position_source(*out_now)) {
        follower->source_seen = position_source(*out_now);
        cli_source_guard_warn_if_empty(follower->apply.record.position, *out_now,
                                       &follower->source.conn);
    }
    return cli_full_copy_admits(follower->import, &follower->apply, *out_now);
}

/* Returns true if the target can be a standby of this source.  It changes nothing on either
 * side. */
static bool is_possible(struct follower *follower)
{
    struct import *import = follower->import;
    if (!cli_apply_status(&follower->apply)) {
        return false;
    }
    if (!database_set_is_full(&import->options->databases) || import->options->skips_functions) {
        return cli_fail(&import->error, "a standby takes all databases and functions");
    }
    struct position now = { 0 };
    return (follower->apply.record.state != STANDBY_NONE ||
            (cli_service_may_begin(follower->service, &import->error) &&
             target_is_empty(follower))) &&
           source_is_admitted(follower, &now);
}

/* After the source has refused to resume its change stream where the standby stopped, returns true
 * and clears the error if the user has allowed a new full copy: with --replace for the same source,
 * or with --new-source for another. */
static bool may_begin_anew(struct follower *follower)
{
    struct import *import = follower->import;
    struct position now = { 0 };
    if (!follower->is_too_old) {
        return false;
    }
    follower->is_too_old = false;
    import->error.size = 0;
    return source_is_admitted(follower, &now) &&
           (position_source(now) != position_source(follower->apply.record.position) ||
            import->options->existing == CLI_EXISTING_REPLACE || too_old_fail(follower));
}

/* Makes this process the only one that may apply changes to the standby.  It first checks that the
 * source's change feed can resume, so that a process that cannot follow its source does not fence
 * out one that can. */
static bool claim(struct follower *follower)
{
    struct cli_apply *apply = &follower->apply;
    bool is_new = apply->record.state == STANDBY_NONE;
    if (apply->record.state > STANDBY_LOADING &&
        !feed_start(follower, &apply->record.position, NULL) && !may_begin_anew(follower)) {
        return false;
    }
    if (!cli_apply_claim(apply, !follower->import->options->is_standby)) {
        return false;
    }
    const struct cli_reply *reply = cli_retry_client_ask(&follower->source, "STANDBY STATUS");
    if (reply != NULL && cli_field_number(reply, "applier") == apply->record.applier) {
        return (!is_new || cli_apply_promote(apply, /* is_forced= */ true)) &&
               cli_fail(&follower->import->error,
                        "a cluster cannot follow itself; give the target with -h and -p");
    }
    /* Check again that the target is empty.  A client may have written since the first check, and
     * the full copy would flush that. */
    if (reply != NULL && is_new && !target_is_empty(follower)) {
        (void)cli_retry_client_ask(&apply->target, "STANDBY PROMOTE FORCE");
        return false;
    }
    return reply != NULL && cli_service_note_standby(follower->service, &follower->import->error) &&
           (apply->record.is_move || cli_mirror_begin(&follower->mirror, &follower->source));
}

/* ── following, and its end ──────────────────────────────────────────────────────────────────── */

/* Applies the source's changes, after a full copy if `needs_base` is set.  Returns true if a signal
 * has stopped it, and false on a failure. */
static bool follow(struct follower *follower, bool needs_base)
{
    struct cli_apply *apply = &follower->apply;
    char text[MINIDB_POSITION_SIZE] = "";
    follower->has_caught_up = false;
    sidecar_watch_reset(&follower->mirror.watch);
    if (needs_base &&
        !(feed_start(follower, NULL, NULL) &&
          versions_raise(follower, cli_origin_ask(&follower->source.nodes, /* is_local= */ false,
                                                  CLI_RETRY_TIMEOUT_MS)) &&
          cli_full_copy_run(follower->import, &follower->source, follower->feed, apply))) {
        return false;
    }
    bool is_good = feed_start(follower, &apply->record.position, NULL);
    if (is_good) {
        saved_nodes_save(follower);
        printf("goes on from %s\n", position_write(apply->record.position, text).data);
    }
    while (is_good && !follow_is_interrupted()) {
        is_good = step(follower) || (cli_apply_retry_singly(apply) &&
                                     feed_start(follower, &apply->record.position, NULL));
    }
    return is_good;
}

/* Handles a failure.  If the standby has merely lost its latest writes, it clears the error,
 * rewinds so that those changes are applied again, and returns true. */
static bool may_go_back(struct follower *follower)
{
    struct cli_apply *apply = &follower->apply;
    if (!cli_apply_find_loss(apply)) {
        return false;
    }
    /* Print the message before rewinding to reapply the lost changes, because it is the only trace
     * of the loss if this process dies meanwhile. */
    printf("%s: the standby has lost its latest changes\n",
           apply->record.state == STANDBY_LOADING ? "begins anew"
           : apply->groups_max > 1                ? "cannot go back"
                                                  : "goes back");
    (void)fflush(stdout);
    follower->is_too_old = false;
    cli_mirror_forget_target(&follower->mirror);
    return cli_apply_rewind(apply);
}

/* Follows the source until a signal arrives, starting from the standby's position or with a new
 * full copy.  It recovers from the failures that allow it. */
static bool follow_on(struct follower *follower)
{
    const struct standby_record *record = &follower->apply.record;
    bool is_good = follow(follower, record->state == STANDBY_LOADING);
    while (!is_good) {
        if (may_go_back(follower)) {
            is_good = follow(follower, record->state == STANDBY_LOADING);
        } else if (may_begin_anew(follower)) {
            printf("begins anew: the standby's position is too old, or of another cluster\n");
            is_good = follow(follower, /* needs_base= */ true);
        } else {
            return false;
        }
    }
    return true;
}

/* Finishes a migration: applies everything that the source has committed so far, and promotes the
 * target cluster. */
static bool move_finish(struct follower *follower)
{
    struct cli_apply *apply = &follower->apply;
    struct position end = { 0 };
    /* The feed is opened at "now" twice, because a node's first "now" may precede a commit of a
     * leader whose clock is ahead.  By its first heartbeat the node has heard from all leaders, so
     * the second "now" follows all commits. */
    bool is_good = feed_start(follower, NULL, NULL) && feed_start(follower, NULL, &end) &&
                   feed_start(follower, &apply->record.position, NULL);
    follower->has_caught_up = true;
    while (is_good && apply->record.position.stamp < end.stamp) {
        is_good =
            step(follower) &&
            (client_now_ms() - follower->heard_ms < CLI_RETRY_TIMEOUT_MS ||
             cli_fail(
                 &follower->import->error,
                 "timed out waiting for the source's last changes; check that it has a majority"));
    }
    return is_good && cli_apply_promote(apply, /* is_forced= */ false);
}

static enum cli_standby_end run(struct follower *follower)
{
    struct buffer *error = &follower->import->error;
    const struct standby_record *record = &follower->apply.record;
    if (!is_possible(follower)) {
        if (follower->import->options->is_standby || record->state != STANDBY_NONE) {
            return CLI_STANDBY_FAILED;
        }
        printf("follows key by key, and not as a standby: %.*s\n", (int)error->size, error->data);
        error->size = 0;
        return CLI_STANDBY_UNFIT;
    }
    follow_catch_interrupts();
    bool is_good = claim(follower) && follow_on(follower);
    if (is_good && record->is_move) {
        is_good = !follow_has_signal(SIGHUP)
                      ? move_finish(follower)
                      : cli_fail(error, "interrupted; the cluster stays a standby until the same "
                                        "command ends with Ctrl-C, or until STANDBY PROMOTE");
        while (!is_good && may_go_back(follower)) {
            is_good = follow_on(follower) && move_finish(follower);
        }
    }
    if (follower->apply.is_promoted && record->is_move) {
        printf("not taken: users and settings, which a move brings only after Ctrl-C\n");
    } else if (follower->apply.is_promoted) {
        cli_mirror_report(&follower->mirror);
    }
    if (!is_good) {
        follower->service->is_dismissed =
            follower->service->dir != NULL &&
            (follower->apply.is_promoted || follower->apply.is_replaced);
        return CLI_STANDBY_FAILED;
    }
    printf("followed: %" PRIu64 " changes%s\n", follower->changes,
           record->is_move ? "" : "; the cluster stays a standby");
    return record->is_move ? CLI_STANDBY_MOVED : CLI_STANDBY_STOPPED;
}

enum cli_standby_end cli_standby_run(struct import *import, struct source *source,
                                     struct cli_service *service)
{
    if (source_field(source, "minidb_version").size == 0) {
        if (!import->options->is_standby) {
            return CLI_STANDBY_UNFIT;
        }
        (void)source_fail(source, slice_from("the source of a standby has to be minidb"));
        return CLI_STANDBY_FAILED;
    }
    struct follower follower = { .import = import, .service = service };
    cli_retry_client_init(&follower.source, &source->conn, &import->error);
    cli_apply_init(&follower.apply, &import->cli->conn, &import->error);
    follower.apply.source_databases = import->load.source_databases;
    cli_origin_watch_init(&follower.watch, &follower.source.nodes);
    cli_saved_nodes_recall(&service->source, &follower.source.nodes);
    cli_saved_nodes_recall(&service->target, &follower.apply.target.nodes);
    cli_mirror_init(&follower.mirror, &source->conn, &follower.apply.target, import->options);
    enum cli_standby_end end = run(&follower);
    cli_mirror_deinit(&follower.mirror);
    cli_origin_watch_deinit(&follower.watch);
    minidb_feed_close(follower.feed);
    cli_apply_deinit(&follower.apply);
    cli_retry_client_deinit(&follower.source);
    return end;
}

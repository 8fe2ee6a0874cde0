/*
 * cli_target_changes.c — see cli_target_changes.h.
 */
#include "cli/import/cli_target_changes.h"

#include "base/database_prefix.h"
#include "cli/changes/cli_changes.h"

#include <poll.h>
#include <stdio.h>

enum { SILENCE_MS = 10000, WAIT_MS = 100 };

void target_feed_close(struct target_feed *target)
{
    minidb_feed_close(target->feed);
    target->feed = NULL;
}

static bool lose(struct target_feed *target, const char *why)
{
    (void)snprintf(target->why, sizeof(target->why), "%s", why);
    target_feed_close(target);
    return false;
}

static void change_take(const struct target_feed *target, const struct minidb_change *change)
{
    struct slice name = slice_make(change->words[0].data, change->words[0].size);
    if (change->key.data != NULL || slice_equal_nocase(name, "flushdb")) {
        target->on_change(target->context, change->database,
                          slice_make(change->key.data, change->key.size));
    } else if (!slice_equal_nocase(name, "function") && !slice_begins(name, "FT.")) {
        for (uint32_t i = 0; i < DATABASES_MAX; i++) {
            target->on_change(target->context, i, slice_make(NULL, 0));
        }
    }
}

/* Processes the next commit or heartbeat without waiting.  Returns false if none has arrived, or if
 * the feed has failed and was closed. */
static bool commit_take(struct target_feed *target)
{
    const struct minidb_commit *commit = NULL;
    (void)minidb_feed_next(target->feed, 0, &commit);
    if (minidb_feed_error(target->feed) != NULL) {
        return lose(target, minidb_feed_error(target->feed));
    }
    for (size_t i = 0; commit != NULL && i < commit->count; i++) {
        change_take(target, &commit->changes[i]);
    }
    return commit != NULL && position_read(slice_from(commit->position), &target->position);
}

static bool is_ready(const struct target_feed *target, int timeout_ms)
{
    struct minidb_wants wants;
    minidb_feed_wants(target->feed, &wants);
    return poll(&(struct pollfd){ .fd = wants.fd, .events = wants.events }, 1, timeout_ms) > 0;
}

void target_feed_take(struct target_feed *target)
{
    /* The time is limited, because other clients may write without end. */
    uint64_t end_ms = client_now_ms() + WAIT_MS;
    while (target->feed != NULL && client_now_ms() < end_ms &&
           (commit_take(target) || (target->feed != NULL && is_ready(target, 0)))) {
    }
}

/* Reopens the change feed at position `from`, or at the present if it is NULL.  Then it reads up to
 * the commit timestamp `stamp`, or up to the first heartbeat if that is 0. */
static bool read_from(struct target_feed *target, const char *from, uint64_t stamp)
{
    target_feed_close(target);
    target->feed = cli_changes_open(&target->load->large, from, NULL);
    for (uint64_t heard_ms = client_now_ms(); target->feed != NULL;) {
        struct position before = target->position;
        if (commit_take(target)) {
            if (target->position.stamp >= stamp) {
                return true;
            }
            heard_ms = target->position.stamp != before.stamp ? client_now_ms() : heard_ms;
        } else if (target->feed != NULL && !is_ready(target, WAIT_MS) &&
                   client_now_ms() - heard_ms > SILENCE_MS) {
            return lose(target, "its feed of changes has stalled");
        }
    }
    return false;
}

/* The feed is opened at "now" twice, because a node's first "now" may precede a commit of a leader
 * whose clock is ahead.  By its first heartbeat the node has heard from all leaders, so its second
 * "now" follows all commits.  Reopening also gives a heartbeat at once, for which an open feed
 * would wait up to a second. */
bool target_feed_await(struct target_feed *target)
{
    char from[MINIDB_POSITION_SIZE] = "";
    const struct slice size = slice_from("DBSIZE");
    bool was_open = target->feed != NULL;
    /* Read from the feed first, to detect whether it has been interrupted. */
    target_feed_take(target);
    if ((was_open && target->feed == NULL) || load_ask(target->load, 0, &size, 1) == NULL) {
        return false;
    }
    (void)position_write(target->position, from);
    for (uint32_t nows = 0; nows < 2; nows++) {
        if (!read_from(target, NULL, 0)) {
            return false;
        }
    }
    return !was_open || read_from(target, from, target->position.stamp);
}

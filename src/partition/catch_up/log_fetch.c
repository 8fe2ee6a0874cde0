/*
 * log_fetch.c — the follower's side of catching up from the leader's log on disk (catch_up.h).
 *
 * A fetch takes over Raft's requests for snapshots.  It either hands a request on to a snapshot
 * transfer, or finally tells Raft that no snapshot arrived.  If the replica is still behind then,
 * the leader's next offer of a snapshot begins another fetch.
 *
 * Order: ending, beginning, frames, the event loop.
 */
#include "partition/catch_up/catch_up.h"

#include "base/mem.h"
#include "io/log.h"
#include "partition/disk_tier/tier.h"

/* The minimum time between two log fetches from the same leader, also after a failure.  Groups that
 * fall behind within this time share the next fetch. */
enum { ALONE_MS = 500 };

/* ── ending ──────────────────────────────────────────────────────────────────────────────────── */

static void group_end(struct catch_up *catch_up, struct log_fetch *fetch,
                      struct snapshot_wanted *wanted, bool needs_copy)
{
    struct replica *replica = wanted->replica;
    ASSERT(replica->is_fetching && fetch->left > 0);
    wanted->replica = NULL;
    fetch->left--;
    replica->needs_copy = needs_copy;
    if (needs_copy) {
        consensus_want_snapshot(catch_up->consensus, replica, wanted->from, wanted->index);
    } else {
        (void)consensus_snapshot_done(catch_up->consensus, replica, NULL);
    }
}

/* Ends a log fetch and closes its link.  `failure` is the reason to log, or NULL if nothing went
 * wrong. */
static void fetch_end(struct catch_up *catch_up, struct log_fetch *fetch, const char *failure)
{
    struct consensus *consensus = catch_up->consensus;
    const char *from = members_id(consensus->members, fetch->route.from);
    for (uint32_t slot = 0; fetch->left > 0; slot++) {
        if (fetch->wanted[slot].replica != NULL) {
            group_end(catch_up, fetch, &fetch->wanted[slot], /* needs_copy= */ false);
        }
    }
    if (failure != NULL) {
        log_event(consensus->log, LOG_WARN, "log_not_received", LOG_SELDOM, LOG_STR("from", from),
                  LOG_STR("reason", failure));
    } else if (fetch->entry_bytes > 0) {
        log_event(consensus->log, LOG_INFO, "log_received", LOG_SELDOM, LOG_STR("from", from),
                  LOG_U64("bytes", fetch->entry_bytes));
    }
    if (fetch->link != 0) {
        peers_close(consensus->peers, fetch->link);
    }
    mem_free(fetch->wanted);
    *fetch = (struct log_fetch){ .route = fetch->route,
                                 .alone_until_ms = failure != NULL ? fetch->alone_until_ms : 0 };
    catch_up->fetches_count--;
}

void log_fetches_stop(struct catch_up *catch_up)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (catch_up->fetches[i].link != 0) {
            fetch_end(catch_up, &catch_up->fetches[i], /* failure= */ NULL);
        }
    }
}

void log_fetches_free(struct catch_up *catch_up)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        mem_free(catch_up->fetches[i].wanted);
    }
}

/* ── beginning ───────────────────────────────────────────────────────────────────────────────── */

/* The log is not fetched onto a full disk, but a snapshot may still fit there if the leader has
 * deleted keys. */
bool log_fetch_may_help(const struct catch_up *catch_up, const struct replica *replica)
{
    return catch_up_is_on(catch_up) && replica->group != GROUP_META && replica->commit_index > 0 &&
           !replica->needs_copy && !aof_is_full(catch_up->shard->aof) &&
           !tier_refuses_writes(catch_up->shard->tier) && catch_up->shard->files != FILES_DISPLACED;
}

/* Returns true if the follower has memory for more fetched entries.  Entries stay in memory until
 * they are written and applied, and values until a snapshot has saved them. */
static bool has_room(const struct catch_up *catch_up, const struct replica *replica)
{
    return !catch_up->consensus->takes_no_entries && replica->applied == replica->commit_index &&
           aof_stats(catch_up->shard->aof).pending_bytes < LOG_FETCH_PENDING_BYTES_MAX;
}

/* Returns true if fetching the leader's log has to end, because the leader has changed or
 * contradicts this replica's log.  While a replica is fetching, it can neither be elected nor
 * dropped from this node. */
static bool is_obsolete(const struct snapshot_wanted *wanted)
{
    return raft_leader(wanted->replica->raft) != wanted->from || wanted->replica->is_contradicted;
}

/* Returns a log fetch from the leader `from` that has not connected yet, creating one if needed.
 * Returns NULL if none may begin now. */
static struct log_fetch *fetch_for(struct catch_up *catch_up, uint64_t from)
{
    const struct consensus *consensus = catch_up->consensus;
    struct log_fetch *place = NULL;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct log_fetch *fetch = &catch_up->fetches[i];
        bool is_recent = consensus->now_ms < fetch->alone_until_ms;
        if (is_recent && fetch->route.from == from) {
            return fetch->link == 0 && fetch->wanted != NULL ? fetch : NULL;
        }
        place = fetch->wanted == NULL && !is_recent ? fetch : place;
    }
    if (place != NULL) {
        *place = (struct log_fetch){
            .route = { .cluster = consensus->options.cluster,
                       .from = from,
                       .to = consensus->options.node,
                       .to_incarnation = consensus->options.incarnation },
            .wanted = mem_zalloc(consensus->count * sizeof(*place->wanted)),
            .alone_until_ms = consensus->now_ms + ALONE_MS,
            .heard_ms = consensus->now_ms,
        };
        catch_up->fetches_count++;
    }
    return place;
}

static void fetch_dial(struct catch_up *catch_up, struct log_fetch *fetch)
{
    struct peers *peers = catch_up->consensus->peers;
    struct peer_member from;
    if (peers_address(peers, fetch->route.from, &from)) {
        fetch->link = peers_dial(peers, from.host, from.port, PEER_BULK, fetch->route.from);
    }
    if (fetch->link == 0) {
        fetch_end(catch_up, fetch, "the leader cannot be dialed");
    }
}

void log_fetches_begin(struct catch_up *catch_up)
{
    struct consensus *consensus = catch_up->consensus;
    for (uint32_t at = consensus->wanted_count; at-- > 0;) {
        const struct snapshot_wanted *wanted = &consensus->wanted[at];
        struct replica *replica = wanted->replica;
        if (!log_fetch_may_help(catch_up, replica)) {
            continue;
        }
        if (is_obsolete(wanted)) {
            (void)consensus_take_wanted(consensus, at);
            (void)consensus_snapshot_done(consensus, replica, NULL);
            continue;
        }
        bool is_ready = !replica->is_repairing && has_room(catch_up, replica);
        struct log_fetch *fetch = is_ready ? fetch_for(catch_up, wanted->from) : NULL;
        if (fetch != NULL) {
            fetch->wanted[replica->slot] = consensus_take_wanted(consensus, at);
            fetch->left++;
        }
    }
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (catch_up->fetches[i].link == 0 && catch_up->fetches[i].wanted != NULL) {
            fetch_dial(catch_up, &catch_up->fetches[i]);
        }
    }
}

/* ── frames: each function returns why the fetch has failed, or NULL ─────────────────────────── */

static const char malformed[] = "malformed";

static const char *ask(const struct catch_up *catch_up, struct log_fetch *fetch,
                       const struct peer_hello *hello)
{
    const struct consensus *consensus = catch_up->consensus;
    size_t size = (size_t)fetch->left * LOG_ASK_ITEM_BYTES;
    fetch->route.from_incarnation = hello->incarnation;
    fetch->route.boot = hello->boot;
    char *to = peers_frame_begin(consensus->peers, fetch->link, PEER_FRAME_LOG_ASK, size);
    if (to == NULL) {
        return "link lost";
    }
    for (uint32_t slot = 0; slot < consensus->count; slot++) {
        const struct replica *replica = fetch->wanted[slot].replica;
        if (replica != NULL) {
            store_u16(to, (uint16_t)replica->group);
            store_u64(to + 2, replica->commit_index);
            to += LOG_ASK_ITEM_BYTES;
        }
    }
    peers_frame_end(consensus->peers, fetch->link, size);
    return NULL;
}

/* Returns the Raft group's state in this fetch of the leader's log, or NULL if the group is not
 * part of the fetch or its part has already ended. */
static struct snapshot_wanted *wanted_of(const struct catch_up *catch_up,
                                         const struct log_fetch *fetch, uint32_t group)
{
    const struct replica *replica = consensus_group(catch_up->consensus, group);
    bool is_open = replica != NULL && fetch->wanted[replica->slot].replica == replica;
    return is_open ? &fetch->wanted[replica->slot] : NULL;
}

static const char *take_entries(struct catch_up *catch_up, struct log_fetch *fetch,
                                struct slice body)
{
    struct consensus *consensus = catch_up->consensus;
    const struct raft_message *message = &consensus->message->message;
    consensus_set_clock(consensus, io_clock_ns(consensus->io));
    for (size_t before = body.size; body.size > 0; before = body.size) {
        if (!raft_wire_read(&body, &fetch->route, consensus->message) ||
            message->kind != RAFT_MESSAGE_APPEND) {
            return malformed;
        }
        struct snapshot_wanted *wanted = wanted_of(catch_up, fetch, message->group);
        if (wanted == NULL) {
            continue;
        }
        if (consensus_is_its_term(consensus, wanted->replica, message->term)) {
            consensus_step(consensus, wanted->replica,
                           (struct raft_input){ .kind = RAFT_INPUT_MESSAGE, .message = message });
        }
        /* If Raft has not accepted the whole message, no later message can follow on from it, so
         * the group's fetch ends. */
        if (wanted->replica->commit_index < message->index + message->entries_count) {
            group_end(catch_up, fetch, wanted, /* needs_copy= */ false);
        } else if (message->entries_count > 0) {
            fetch->entry_bytes += before - body.size;
            catch_up->fetched_bytes += before - body.size;
        }
    }
    return NULL;
}

static const char *take_frame(struct catch_up *catch_up, struct log_fetch *fetch,
                              const struct peer_event *event)
{
    struct slice body = event->body;
    if (event->frame_kind == PEER_FRAME_LOG_ENTRIES) {
        return take_entries(catch_up, fetch, body);
    }
    if (event->frame_kind != PEER_FRAME_LOG_END || body.size != LOG_END_FRAME_BYTES) {
        return malformed;
    }
    struct snapshot_wanted *wanted = wanted_of(catch_up, fetch, load_u16(body.data));
    if (wanted != NULL) {
        group_end(catch_up, fetch, wanted, body.data[2] != 0 && !is_obsolete(wanted));
    }
    return NULL;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

bool log_fetches_on_event(struct catch_up *catch_up, const struct peer_event *event)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct log_fetch *fetch = &catch_up->fetches[i];
        if (fetch->link != event->link) {
            continue;
        }
        const char *failure = event->reason != NULL ? event->reason : "link lost";
        if (event->kind == PEER_EVENT_UP) {
            failure = ask(catch_up, fetch, event->hello);
        } else if (event->kind == PEER_EVENT_FRAME) {
            failure = take_frame(catch_up, fetch, event);
        }
        fetch->heard_ms = catch_up->consensus->now_ms;
        if (failure != NULL || fetch->left == 0) {
            fetch_end(catch_up, fetch, failure);
        }
        return true;
    }
    return false;
}

static void fetch_step(struct catch_up *catch_up, struct log_fetch *fetch)
{
    const struct consensus *consensus = catch_up->consensus;
    bool pauses = false;
    for (uint32_t slot = 0; slot < consensus->count; slot++) {
        struct snapshot_wanted *wanted = &fetch->wanted[slot];
        if (wanted->replica != NULL && is_obsolete(wanted)) {
            group_end(catch_up, fetch, wanted, /* needs_copy= */ false);
        } else if (wanted->replica != NULL && fetch->entry_bytes > 0) {
            pauses = pauses || !has_room(catch_up, wanted->replica);
        }
    }
    if (fetch->left == 0 || consensus->now_ms >= fetch->heard_ms + TRANSFER_STALL_MS) {
        fetch_end(catch_up, fetch, fetch->left > 0 ? "no progress" : NULL);
    } else if (pauses != fetch->is_paused) {
        fetch->is_paused = pauses;
        peers_pause(consensus->peers, fetch->link, pauses);
    }
}

void log_fetches_step(struct catch_up *catch_up)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (catch_up->fetches[i].link != 0) {
            fetch_step(catch_up, &catch_up->fetches[i]);
        }
    }
}

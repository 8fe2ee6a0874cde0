/*
 * snapshot_transfer.c — see snapshot_transfer.h.
 *
 * A fetch's life:  WAITING -> DIALING -> RECEIVING -> WRITING -> (raft decides) -> gone.
 * Of a delta:      ... RECEIVING (the beginning) -> COPYING -> RECEIVING -> CHECKING -> WRITING ...
 *
 * A snapshot that raft does not adopt leaves a file behind that shows a committed state of the
 * group at a lower index than the log has reached: recovery may begin there as well as anywhere.
 *
 * Order of this file: life, fetching, deltas, writing and handing over, the loop.
 */
#include "partition/snapshot/snapshot_transfer.h"

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/mem.h"
#include "io/log.h"
#include "partition/snapshot/group_aux.h"
#include "partition/snapshot/snapshot_transfer_internal.h"
#include "replication/consensus.h"
#include "replication/raft_wire.h"
#include "storage/snapshot/snapshot_block.h"

static void fetch_end(struct snapshot_transfers *transfers, struct fetch *fetch, bool is_good);
static void fetch_fail(struct snapshot_transfers *transfers, struct fetch *fetch,
                       const char *reason);

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

struct snapshot_transfers *snapshot_transfers_new(struct shard *shard, struct peers *peers,
                                                  struct consensus *consensus,
                                                  struct members *members, struct log *log,
                                                  const char *dir, uint64_t identity)
{
    struct snapshot_transfers *transfers = mem_zalloc(sizeof(*transfers));
    transfers->shard = shard;
    transfers->peers = peers;
    transfers->consensus = consensus;
    transfers->members = members;
    transfers->log = log;
    transfers->dir = dir;
    transfers->identity = identity;
    return transfers;
}

/* Waits until no operation of the writer is under way: its memory must outlive them. */
static void drain_writer(struct snapshot_transfers *transfers, struct snapshot_writer *writer)
{
    struct io *io = transfers->shard->io;
    while (snapshot_writer_is_busy(writer)) {
        io_wait(io, io_clock_ns(io) + 1000 * NS_PER_MS);
        struct io_event event;
        while (io_next(io, &event)) {
            if (event.kind == IO_EVENT_FILE && snapshot_transfers_owns(transfers, &event)) {
                snapshot_transfers_on_event(transfers, &event); /* perhaps of another fetch */
            } else if (event.kind == IO_EVENT_FILE && event.owner == transfers->shard->aof) {
                aof_on_event(transfers->shard->aof, &event);
            }
        }
    }
}

void snapshot_transfers_free(struct snapshot_transfers *transfers)
{
    if (transfers == NULL) {
        return;
    }
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch->writer != NULL) {
            drain_writer(transfers, fetch->writer);
            snapshot_writer_free(fetch->writer);
        }
        if (fetch->view != NULL) {
            kv_view_end(fetch->view);
        }
        delta_taker_free(fetch->taker);
        if (fetch->kv != NULL) {
            kv_free(fetch->kv);
        }
        sessions_deinit(&fetch->sessions);
        buffer_free(&fetch->aux);
        buffer_free(&fetch->pieces);
        buffer_free(&fetch->outline);
        if (transfers->sendings[i].link != 0) {
            sending_end(transfers, &transfers->sendings[i]);
        }
    }
    mem_free(transfers);
}

/* ── fetching ────────────────────────────────────────────────────────────────────────────────── */

static void fetch_progress(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    fetch->deadline_ns = stall_ns(transfers);
}

static struct fetch *fetch_free_place(struct snapshot_transfers *transfers)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (transfers->fetches[i].state == FETCH_FREE) {
            return &transfers->fetches[i];
        }
    }
    return NULL;
}

/* The one that waits longest; but files of the replica's former life go first.  wanted_count: none
 * can begin. */
static uint32_t wanted_next(const struct snapshot_transfers *transfers)
{
    uint32_t at = 0;
    while (at < transfers->consensus->wanted_count &&
           transfers->consensus->wanted[at].replica->is_purging) {
        at++;
    }
    return at;
}

static struct backoff *backoff_of(struct snapshot_transfers *transfers,
                                  const struct replica *replica)
{
    return &transfers->backoffs[replica->group == GROUP_META ? PARTITIONS_MAX : replica->group];
}

static void backoff_grow(struct snapshot_transfers *transfers, const struct fetch *fetch)
{
    struct backoff *backoff = backoff_of(transfers, fetch->replica);
    uint32_t pause_ms = backoff->from == fetch->from ? 2 * backoff->pause_ms : BACKOFF_FIRST_MS;
    backoff->from = fetch->from;
    backoff->pause_ms = pause_ms < BACKOFF_MAX_MS ? pause_ms : BACKOFF_MAX_MS;
    backoff->until_ns = io_clock_ns(transfers->shard->io) + backoff->pause_ms * NS_PER_MS;
}

static void fetch_begin(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    uint32_t at = wanted_next(transfers);
    struct snapshot_wanted wanted = consensus_take_wanted(transfers->consensus, at);
    const struct backoff *backoff = backoff_of(transfers, wanted.replica);
    if (backoff->from == wanted.from && io_clock_ns(transfers->shard->io) < backoff->until_ns) {
        /* Declined, not kept: the next offer may come from another leader. */
        (void)consensus_snapshot_done(transfers->consensus, wanted.replica, NULL);
        return;
    }
    struct snapshot_writer *writer = fetch->writer;
    *fetch = (struct fetch){
        .state = FETCH_DIALING,
        .replica = wanted.replica,
        .from = wanted.from,
        .wanted_index = wanted.index,
        .writer = writer,
    };
    transfers->stats.fetching++;
    fetch_progress(transfers, fetch);
    struct peer_member from;
    if (peers_address(transfers->peers, wanted.from, &from)) {
        fetch->link = peers_dial(transfers->peers, from.host, from.port, PEER_BULK, wanted.from);
    }
    if (fetch->link == 0) {
        fetch_fail(transfers, fetch, "the leader cannot be dialed");
    }
}

static struct fetch *fetch_of(struct snapshot_transfers *transfers, uint64_t link)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch->link == link && fetch->state != FETCH_FREE) {
            return fetch;
        }
    }
    return NULL;
}

/* What the partition holds here is an earlier state of what is wanted, for all we know. */
static bool may_take_delta(const struct snapshot_transfers *transfers, const struct fetch *fetch)
{
    uint32_t group = fetch->replica->group;
    uint64_t keys = kv_stats(transfers->shard->keyspace.partitions[group])->keys;
    return keys > 0 && keys <= DELTA_KEYS_MAX && fetch->replica->applied < fetch->wanted_index &&
           !transfers->shard->groups[group].is_damaged && !transfers->wants_whole[group] &&
           transfers_have_view_left(transfers, group);
}

static void fetch_ask(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    char *to = peers_frame_begin(transfers->peers, fetch->link, PEER_FRAME_SNAPSHOT_ASK, 10);
    if (to == NULL) {
        fetch_fail(transfers, fetch, "the link is full");
        return;
    }
    store_u16(to, (uint16_t)fetch->replica->group);
    store_u64(to + 2, fetch->wanted_index);
    const struct keyspace *keyspace = &transfers->shard->keyspace;
    if (fetch->replica->group != GROUP_META && may_take_delta(transfers, fetch)) {
        fetch->since = fetch->replica->applied;
        fetch->kv = kv_new(keyspace->hash_seed);
        fetch->taker =
            delta_taker_new(keyspace->partitions[fetch->replica->group], fetch->since, fetch->kv);
        peers_frame_flags(transfers->peers, fetch->link, FLAG_DELTA);
    }
    peers_frame_end(transfers->peers, fetch->link, 10);
    fetch->state = FETCH_RECEIVING;
    fetch_progress(transfers, fetch);
    log_event(transfers->log, LOG_DEBUG, "snapshot_asked", LOG_U64("group", fetch->replica->group));
}

static bool fetch_on_begin(struct snapshot_transfers *transfers, struct fetch *fetch,
                           struct slice body, uint8_t flags)
{
    uint32_t group = fetch->replica->group;
    if (fetch->has_begun || body.size < BEGIN_HEADER_BYTES || load_u16(body.data) != group) {
        return false;
    }
    fetch->has_begun = true;
    fetch->meta = (struct snapshot_meta){
        .identity = transfers->identity,
        .group = group,
        .index = load_u64(body.data + 2),
        .term = load_u64(body.data + 10),
        .time_ms = load_u64(body.data + 18),
    };
    struct slice aux = slice_make(body.data + BEGIN_HEADER_BYTES, body.size - BEGIN_HEADER_BYTES);
    if (fetch->meta.index < fetch->wanted_index || fetch->meta.index >= RAFT_WIRE_POSITION_LIMIT ||
        fetch->meta.term >= RAFT_WIRE_POSITION_LIMIT) {
        return false;
    }
    if ((flags & FLAG_DELTA) != 0 && fetch->taker == NULL) {
        return false;
    }
    if (group == GROUP_META) {
        struct slice users;
        bool is_good = meta_state_decode(aux, &fetch->members, &users);
        buffer_append_slice(&fetch->aux, users);
        fetch->config = fetch->members.config;
        return is_good && fetch->members.index == fetch->meta.index;
    }
    buffer_append_slice(&fetch->aux, aux);
    fetch->is_delta = (flags & FLAG_DELTA) != 0;
    if (fetch->is_delta) {
        fetch->state = FETCH_COPYING;
    } else if (fetch->taker != NULL) {
        delta_taker_free(fetch->taker);
        fetch->taker = NULL;
    } else {
        fetch->kv = kv_new(transfers->shard->keyspace.hash_seed);
    }
    return aux.size <= SNAPSHOT_AUX_BYTES_MAX &&
           group_aux_decode(aux, &fetch->config, &fetch->sessions) &&
           fetch->config.members_count > 0;
}

static bool fetch_on_piece(struct fetch *fetch, struct slice piece)
{
    if (!fetch->has_begun || fetch->kv == NULL ||
        fetch->pieces.size + piece.size > TRANSFER_BLOCK_BYTES_MAX) {
        return false;
    }
    buffer_append_slice(&fetch->pieces, piece);
    return true;
}

static bool fetch_on_block(struct fetch *fetch, struct slice body)
{
    if (!fetch->has_begun || fetch->kv == NULL || body.size < BLOCK_HEADER_BYTES) {
        return false;
    }
    uint32_t entries = load_u32(body.data);
    struct slice block = slice_make(body.data + BLOCK_HEADER_BYTES, body.size - BLOCK_HEADER_BYTES);
    if (UNLIKELY(fetch->pieces.size > 0)) {
        if (!fetch_on_piece(fetch, block)) {
            return false;
        }
        block = buffer_slice(&fetch->pieces);
    }
    fetch->entries += entries;
    fetch->digest = digest_add(fetch->digest, crc32c(0, block.data, block.size));
    bool is_good = snapshot_block_load(fetch->kv, block, entries);
    buffer_free(&fetch->pieces);
    return is_good;
}

/* All is there, and right. */
static void fetch_keep(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    if (fetch->kv == NULL || transfers->dir == NULL) {
        fetch->state = FETCH_ENDING; /* the members stand in the meta file; or nothing is kept */
        return;
    }
    if (fetch->writer == NULL) {
        fetch->writer = snapshot_writer_new(transfers->shard->io, transfers->dir);
    }
    fetch->meta.aux = buffer_slice(&fetch->aux);
    fetch->meta.sequence = aof_recorded(transfers->shard->aof);
    fetch->view = kv_view_begin(fetch->kv);
    snapshot_writer_begin(fetch->writer, &fetch->meta, fetch->view);
    fetch->state = FETCH_WRITING;
    log_event(transfers->log, LOG_DEBUG, "snapshot_writing",
              LOG_U64("group", fetch->replica->group));
}

static bool fetch_on_end(struct snapshot_transfers *transfers, struct fetch *fetch,
                         struct slice body)
{
    if (!fetch->has_begun || body.size != (fetch->is_delta ? END_DELTA_BYTES : END_BYTES) ||
        load_u64(body.data) != fetch->entries || load_u64(body.data + 8) != fetch->digest) {
        return false;
    }
    peers_close(transfers->peers, fetch->link);
    fetch->link = 0;
    if (fetch->is_delta) {
        fetch->contents = load_u64(body.data + END_BYTES);
        fetch->state = FETCH_CHECKING;
    } else {
        fetch_keep(transfers, fetch);
    }
    return true;
}

static void fetch_on_frame(struct snapshot_transfers *transfers, struct fetch *fetch,
                           const struct peer_event *event)
{
    bool is_good = false;
    if (fetch->state != FETCH_RECEIVING) {
        return;
    }
    transfers->stats.bytes_in += event->body.size;
    fetch->bytes += event->body.size;
    fetch_progress(transfers, fetch);
    switch (event->frame_kind) {
    case PEER_FRAME_SNAPSHOT_BEGIN:
        is_good = fetch_on_begin(transfers, fetch, event->body, event->flags);
        break;
    case PEER_FRAME_SNAPSHOT_BLOCK:
        is_good = fetch_on_block(fetch, event->body);
        break;
    case PEER_FRAME_SNAPSHOT_PIECE:
        is_good = fetch_on_piece(fetch, event->body);
        break;
    case PEER_FRAME_SNAPSHOT_GONE:
        is_good = fetch->is_delta && delta_taker_gone(fetch->taker, event->body);
        break;
    case PEER_FRAME_SNAPSHOT_END:
        is_good = fetch_on_end(transfers, fetch, event->body);
        break;
    case PEER_FRAME_SNAPSHOT_REFUSED: /* nothing is wrong: raft asks again */
        log_event(transfers->log, LOG_DEBUG, "snapshot_refused",
                  LOG_U64("group", fetch->replica->group));
        fetch_end(transfers, fetch, false);
        return;
    default:
        break;
    }
    if (!is_good) {
        fetch_fail(transfers, fetch, "malformed");
    }
}

/* ── deltas ──────────────────────────────────────────────────────────────────────────────────── */

static bool fetch_may_copy(const struct snapshot_transfers *transfers, const struct fetch *fetch)
{
    return fetch->state == FETCH_COPYING &&
           peers_queued_bytes(transfers->peers, fetch->link) <= LINK_QUEUE_BYTES;
}

static void fetch_copy(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    bool has_more = delta_taker_copy(fetch->taker, &fetch->outline);
    if (has_more && !notes_are_due(transfers, &fetch->outline, fetch->deadline_ns)) {
        return;
    }
    size_t size = OUTLINE_HEADER_BYTES + fetch->outline.size;
    char *to = peers_frame_begin(transfers->peers, fetch->link, PEER_FRAME_SNAPSHOT_OUTLINE, size);
    if (to == NULL) {
        fetch_fail(transfers, fetch, "link lost");
        return;
    }
    store_u64(to, fetch->since);
    if (fetch->outline.size > 0) {
        memcpy(to + OUTLINE_HEADER_BYTES, fetch->outline.data, fetch->outline.size);
    }
    peers_frame_flags(transfers->peers, fetch->link, has_more ? 0 : FLAG_LAST);
    peers_frame_end(transfers->peers, fetch->link, size);
    fetch->outline.size = 0;
    fetch->bytes += size;
    fetch_progress(transfers, fetch);
    if (!has_more) {
        fetch->state = FETCH_RECEIVING;
        log_event(transfers->log, LOG_DEBUG, "delta_outlined",
                  LOG_U64("group", fetch->replica->group), LOG_U64("since", fetch->since));
    }
}

static void fetch_check(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    switch (delta_taker_check(fetch->taker, fetch->contents)) {
    case DELTA_GOES_ON:
        break;
    case DELTA_SAME:
        fetch->whole_bytes = delta_taker_whole_bytes(fetch->taker);
        delta_taker_free(fetch->taker);
        fetch->taker = NULL;
        log_event(transfers->log, LOG_DEBUG, "delta_checked",
                  LOG_U64("group", fetch->replica->group));
        fetch_keep(transfers, fetch);
        break;
    case DELTA_DIFFERS:
        transfers->stats.deltas.rejected++;
        log_event(transfers->log, LOG_WARN, "delta_rejected", LOG_SELDOM,
                  LOG_U64("group", fetch->replica->group), LOG_U64("since", fetch->since),
                  LOG_STR("meaning", "keys that nobody has written since differ from the leader's: "
                                     "the whole partition is fetched"));
        fetch_end(transfers, fetch, false);
        break;
    }
}

/* One line for all that came in a row. */
static void deltas_log(struct snapshot_transfers *transfers)
{
    const struct delta_stats *now = &transfers->stats.deltas;
    struct delta_stats *logged = &transfers->logged;
    if (now->fetched == logged->fetched || transfers->stats.fetching > 0 ||
        transfers->consensus->wanted_count > 0) {
        return;
    }
    log_event(transfers->log, LOG_INFO, "deltas_received",
              LOG_U64("partitions", now->fetched - logged->fetched),
              LOG_U64("bytes", now->bytes - logged->bytes),
              LOG_U64("whole_bytes", now->whole_bytes - logged->whole_bytes));
    *logged = *now;
}

/* ── writing and handing over ────────────────────────────────────────────────────────────────── */

static void fetch_write(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    switch (snapshot_writer_state(fetch->writer)) {
    case SNAPSHOT_READY:
        snapshot_writer_step(fetch->writer, WRITE_STEP_ENTRIES);
        fetch_progress(transfers, fetch);
        break;
    case SNAPSHOT_WAITING:
        break;
    case SNAPSHOT_DONE:
        fetch->meta = snapshot_writer_take(fetch->writer);
        kv_view_end(fetch->view);
        fetch->view = NULL;
        fetch->state = FETCH_ENDING;
        log_event(transfers->log, LOG_DEBUG, "snapshot_written",
                  LOG_U64("group", fetch->replica->group));
        break;
    case SNAPSHOT_FAILED:
    case SNAPSHOT_IDLE:
        (void)snapshot_writer_take(fetch->writer);
        kv_view_end(fetch->view);
        fetch->view = NULL;
        fetch_fail(transfers, fetch, "the snapshot file cannot be written");
        break;
    }
}

static void adopt_members(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct replica *replica = fetch->replica;
    fetch->members.upgraded_to = transfers->members->upgraded_to;
    *transfers->members = fetch->members;
    if (transfers->consensus->users != NULL) {
        user_list_replace(transfers->consensus->users, buffer_slice(&fetch->aux));
    }
    replica->applied = fetch->meta.index;
    replica->applied_term = fetch->meta.term;
    replica->applied_config = fetch->config;
}

static void adopt_partition(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct group *group = &transfers->shard->groups[fetch->replica->group];
    shard_adopt(transfers->shard, fetch->replica->group, fetch->kv, &fetch->sessions, &fetch->meta,
                &fetch->config);
    fetch->kv = NULL;
    if (transfers->dir != NULL) {
        /* What lies in the log of before is void: nothing older can be rolled forward. */
        group->snapshot_index = fetch->meta.index;
        group->snapshot_index_before = 0;
        group->snapshot_sequence = aof_recorded(transfers->shard->aof);
        group->needed_sequence = UINT64_MAX;
    }
}

/* Verified, and durable: raft decides whether it becomes the state. */
static void fetch_hand_over(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct raft_snapshot snapshot = {
        .index = fetch->meta.index,
        .term = fetch->meta.term,
        .config = fetch->config,
    };
    bool is_adopted = consensus_snapshot_done(transfers->consensus, fetch->replica, &snapshot);
    if (is_adopted && fetch->replica->group == GROUP_META) {
        adopt_members(transfers, fetch);
    } else if (is_adopted) {
        adopt_partition(transfers, fetch);
    }
    log_event(transfers->log, LOG_DEBUG, "snapshot_received",
              LOG_U64("group", fetch->replica->group), LOG_U64("index", snapshot.index),
              LOG_U64("entries", fetch->entries), LOG_BOOL("adopted", is_adopted));
    backoff_of(transfers, fetch->replica)->from = 0;
    transfers->stats.fetched++;
    if (fetch->is_delta) {
        transfers->stats.deltas.fetched++;
        transfers->stats.deltas.bytes += fetch->bytes;
        transfers->stats.deltas.whole_bytes += fetch->whole_bytes;
    }
    fetch_end(transfers, fetch, true);
}

/* The place is free again; only the writer is kept. */
static void fetch_end(struct snapshot_transfers *transfers, struct fetch *fetch, bool is_good)
{
    if (fetch->link != 0) {
        peers_close(transfers->peers, fetch->link);
    }
    delta_taker_free(fetch->taker);
    if (fetch->kv != NULL) {
        shard_discard(transfers->shard, fetch->kv);
    }
    sessions_deinit(&fetch->sessions);
    buffer_free(&fetch->aux);
    buffer_free(&fetch->pieces);
    buffer_free(&fetch->outline);
    struct replica *replica = fetch->replica;
    if (replica->group != GROUP_META && (is_good || fetch->is_delta)) {
        transfers->wants_whole[replica->group] = !is_good;
    }
    *fetch = (struct fetch){ .state = FETCH_FREE, .writer = fetch->writer };
    transfers->stats.fetching--;
    if (!is_good) {
        transfers->stats.failed++;
        (void)consensus_snapshot_done(transfers->consensus, replica, NULL);
    }
    deltas_log(transfers);
}

static void fetch_fail(struct snapshot_transfers *transfers, struct fetch *fetch,
                       const char *reason)
{
    log_event(transfers->log, LOG_WARN, "snapshot_not_received", LOG_SELDOM,
              LOG_U64("group", fetch->replica->group),
              LOG_STR("from", members_id(transfers->members, fetch->from)),
              LOG_STR("reason", reason));
    backoff_grow(transfers, fetch);
    if (fetch->state == FETCH_WRITING && fetch->view != NULL) {
        drain_writer(transfers, fetch->writer);
        snapshot_writer_free(fetch->writer);
        fetch->writer = NULL;
        kv_view_end(fetch->view);
        fetch->view = NULL;
    }
    fetch_end(transfers, fetch, false);
}

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* It depends on the other side. */
static bool fetch_is_linked(const struct fetch *fetch)
{
    return fetch->state == FETCH_DIALING || fetch->state == FETCH_RECEIVING ||
           fetch->state == FETCH_COPYING;
}

void snapshot_transfers_on_peer_event(struct snapshot_transfers *transfers,
                                      const struct peer_event *event)
{
    struct fetch *fetch = fetch_of(transfers, event->link);
    struct sending *sending = sending_of(transfers, event->link);
    switch (event->kind) {
    case PEER_EVENT_UP:
        if (fetch != NULL) {
            fetch_ask(transfers, fetch);
        }
        break;
    case PEER_EVENT_DOWN:
        if (fetch != NULL && fetch_is_linked(fetch)) {
            fetch->link = 0;
            fetch_fail(transfers, fetch, event->reason != NULL ? event->reason : "link lost");
        }
        if (sending != NULL) {
            sending_end(transfers, sending);
        }
        break;
    case PEER_EVENT_FRAME:
        if (fetch != NULL) {
            fetch_on_frame(transfers, fetch, event);
        } else if (event->frame_kind == PEER_FRAME_SNAPSHOT_ASK) {
            sending_on_ask(transfers, event);
        } else if (sending != NULL && event->frame_kind == PEER_FRAME_SNAPSHOT_OUTLINE) {
            sending_on_outline(transfers, sending, event);
        }
        break;
    }
}

bool snapshot_transfers_owns(const struct snapshot_transfers *transfers,
                             const struct io_event *event)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (transfers->fetches[i].writer != NULL && event->owner == transfers->fetches[i].writer) {
            return true;
        }
    }
    return false;
}

void snapshot_transfers_on_event(struct snapshot_transfers *transfers, const struct io_event *event)
{
    (void)transfers;
    snapshot_writer_on_event(event->owner, event);
}

void snapshot_transfers_step(struct snapshot_transfers *transfers)
{
    uint64_t now_ns = io_clock_ns(transfers->shard->io);
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch_may_copy(transfers, fetch)) {
            fetch_copy(transfers, fetch);
        } else if (fetch->state == FETCH_CHECKING) {
            fetch_check(transfers, fetch);
        } else if (fetch->state == FETCH_WRITING) {
            fetch_write(transfers, fetch);
        }
        if (fetch->state == FETCH_ENDING) {
            fetch_hand_over(transfers, fetch);
        } else if (fetch_is_linked(fetch) && now_ns >= fetch->deadline_ns) {
            fetch_fail(transfers, fetch, "no progress");
        }
        struct sending *sending = &transfers->sendings[i];
        if (sending->link != 0 && now_ns >= sending->deadline_ns) {
            peers_close(transfers->peers, sending->link); /* DOWN follows */
            sending->is_ended = true;
            sending->deadline_ns = stall_ns(transfers);
        } else if (sending->link != 0) {
            sending_step(transfers, sending, now_ns);
        }
    }
    struct fetch *place = NULL;
    if (wanted_next(transfers) < transfers->consensus->wanted_count &&
        (place = fetch_free_place(transfers)) != NULL) {
        fetch_begin(transfers, place);
    }
}

bool snapshot_transfers_has_work(const struct snapshot_transfers *transfers)
{
    bool is_limited = rate_limiter_deadline_ns(&transfers->limiter) != UINT64_MAX;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch *fetch = &transfers->fetches[i];
        const struct sending *sending = &transfers->sendings[i];
        bool may_write = fetch->state == FETCH_WRITING &&
                         snapshot_writer_state(fetch->writer) != SNAPSHOT_WAITING;
        bool may_read = fetch_may_copy(transfers, fetch) || fetch->state == FETCH_CHECKING;
        bool may_send = !is_limited && sending_is_ready(transfers, sending);
        bool may_begin = fetch->state == FETCH_FREE &&
                         wanted_next(transfers) < transfers->consensus->wanted_count;
        if (may_write || may_read || may_send || may_begin || fetch->state == FETCH_ENDING) {
            return true;
        }
    }
    return false;
}

uint64_t snapshot_transfers_deadline_ns(const struct snapshot_transfers *transfers)
{
    uint64_t deadline_ns = UINT64_MAX;
    uint64_t next_ns = rate_limiter_deadline_ns(&transfers->limiter);
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch *fetch = &transfers->fetches[i];
        const struct sending *sending = &transfers->sendings[i];
        if (fetch_is_linked(fetch) && fetch->deadline_ns < deadline_ns) {
            deadline_ns = fetch->deadline_ns;
        }
        if (sending->link != 0 && sending->deadline_ns < deadline_ns) {
            deadline_ns = sending->deadline_ns;
        }
        if (sending->link != 0 && !sending->is_ended && next_ns < deadline_ns) {
            deadline_ns = next_ns;
        }
    }
    return deadline_ns;
}

struct transfer_stats snapshot_transfers_stats(const struct snapshot_transfers *transfers)
{
    return transfers->stats;
}

void snapshot_transfers_set_rate(struct snapshot_transfers *transfers, uint64_t bytes_per_second)
{
    transfers->limiter = (struct rate_limiter){ .per_second = bytes_per_second };
}

uint64_t snapshot_transfers_sent_bytes(const struct snapshot_transfers *transfers, uint32_t group,
                                       uint64_t node)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct sending *sending = &transfers->sendings[i];
        if (sending->link != 0 && sending->group == group && sending->to == node) {
            return sending->bytes;
        }
    }
    return 0;
}

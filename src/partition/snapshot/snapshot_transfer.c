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

#include "base/compare.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/mem.h"
#include "io/log.h"
#include "partition/catch_up/lagging_followers.h"
#include "partition/disk_tier/tier.h"
#include "partition/snapshot/group_aux.h"
#include "partition/snapshot/snapshot_transfer_internal.h"
#include "replication/consensus.h"
#include "replication/raft_wire.h"
#include "storage/snapshot/snapshot_block.h"

static void fetch_end(struct snapshot_transfers *transfers, struct fetch *fetch,
                      enum fetch_result result);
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
    transfers->catch_up = (struct catch_up){
        .shard = shard, .consensus = consensus, .dir = dir, .identity = identity
    };
    return transfers;
}

static void view_end(struct fetch *fetch)
{
    if (fetch->view != NULL) {
        kv_view_end(fetch->view);
        fetch->view = NULL;
    }
}

/* The memory of an operation must outlive it. */
static void await_files(struct snapshot_transfers *transfers)
{
    struct io *io = transfers->shard->io;
    struct io_event event;
    io_wait(io, io_clock_ns(io) + 1000 * NS_PER_MS);
    while (io_next(io, &event)) {
        if (event.kind == IO_EVENT_FILE && snapshot_transfers_owns(transfers, &event)) {
            snapshot_transfers_on_event(transfers, &event);
        } else if (event.kind == IO_EVENT_FILE && event.owner == transfers->shard->aof) {
            aof_on_event(transfers->shard->aof, &event);
        }
    }
}

void snapshot_transfers_free(struct snapshot_transfers *transfers)
{
    if (transfers == NULL) {
        return;
    }
    log_fetches_free(&transfers->catch_up);
    while (!log_sendings_free(&transfers->catch_up)) {
        await_files(transfers);
    }
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch->writer != NULL) {
            while (snapshot_writer_is_busy(fetch->writer)) {
                await_files(transfers);
            }
            snapshot_writer_free(fetch->writer);
        }
        view_end(fetch);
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

/* A file that was given up is being removed.  The next fetch might need the same name. */
static bool is_tidying(const struct snapshot_transfers *transfers)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch *fetch = &transfers->fetches[i];
        if (fetch->state == FETCH_FREE && fetch->writer != NULL &&
            snapshot_writer_state(fetch->writer) != SNAPSHOT_IDLE) {
            return true;
        }
    }
    return false;
}

static struct fetch *fetch_free_place(struct snapshot_transfers *transfers)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX && !is_tidying(transfers); i++) {
        if (transfers->fetches[i].state == FETCH_FREE) {
            return &transfers->fetches[i];
        }
    }
    return NULL;
}

static void fetch_begin(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    if (!jobs_next(transfers, fetch)) {
        return;
    }
    fetch->state = FETCH_DIALING;
    transfers->stats.fetching++;
    fetch_progress(transfers, fetch);
    struct peer_member from;
    if (peers_address(transfers->peers, fetch->from, &from)) {
        fetch->link = peers_dial(transfers->peers, from.host, from.port, PEER_BULK, fetch->from);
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
    uint32_t group = fetch->partition;
    uint64_t keys = kv_stats(transfers->shard->keyspace.partitions[group])->keys;
    return keys > 0 && keys <= DELTA_KEYS_MAX && transfers->shard->tier == NULL &&
           shard_applied(transfers->shard, group) <
               fetch->wanted_index + (fetch->replica->width > 1) &&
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
    store_u16(to, (uint16_t)fetch->partition);
    store_u64(to + 2, fetch->asked_index);
    const struct keyspace *keyspace = &transfers->shard->keyspace;
    if (fetch->partition != GROUP_META && may_take_delta(transfers, fetch)) {
        fetch->since = shard_applied(transfers->shard, fetch->partition);
        fetch->kv = kv_new(keyspace->hash_seed);
        fetch->taker =
            delta_taker_new(keyspace->partitions[fetch->partition], fetch->since, fetch->kv);
        peers_frame_flags(transfers->peers, fetch->link, FLAG_DELTA);
    }
    peers_frame_end(transfers->peers, fetch->link, 10);
    fetch->state = FETCH_RECEIVING;
    fetch_progress(transfers, fetch);
    log_event(transfers->log, LOG_DEBUG, "snapshot_asked", LOG_U64("group", fetch->partition));
}

static struct snapshot_writer *writer_of(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    if (fetch->writer == NULL) {
        fetch->writer = snapshot_writer_for_copies(transfers->shard->io, transfers->dir);
    }
    fetch->meta.aux = buffer_slice(&fetch->aux);
    fetch->meta.sequence = aof_recorded(transfers->shard->aof);
    return fetch->writer;
}

static bool is_fed(const struct fetch *fetch)
{
    return fetch->cold.kv != NULL;
}

static void feed_begin(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct tier *tier = transfers->shard->tier;
    fetch->allowance = (int64_t)tier_spare_bytes(tier);
    fetch->cold = cold_load_begin(fetch->kv, &fetch->allowance);
    snapshot_writer_keep_open(writer_of(transfers, fetch), &tier->files);
    snapshot_writer_begin(fetch->writer, &fetch->meta, /* view= */ NULL);
}

static void feed(struct snapshot_transfers *transfers, struct fetch *fetch, struct slice block,
                 uint32_t entries)
{
    cold_load_block(&fetch->cold, block);
    if (snapshot_writer_feed(fetch->writer, block, entries) > LINK_QUEUE_BYTES) {
        fetch->is_paused = true;
        peers_pause(transfers->peers, fetch->link, true);
    }
}

static bool fetch_on_begin(struct snapshot_transfers *transfers, struct fetch *fetch,
                           struct slice body, uint8_t flags)
{
    uint32_t group = fetch->partition;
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
        .stamp = shard_highest_stamp(transfers->shard),
    };
    struct slice aux = slice_make(body.data + BEGIN_HEADER_BYTES, body.size - BEGIN_HEADER_BYTES);
    if (fetch->meta.index < fetch->asked_index || fetch->meta.index >= RAFT_WIRE_POSITION_LIMIT ||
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

static bool is_of_other_groups(const struct snapshot_transfers *transfers,
                               const struct fetch *fetch)
{
    return fetch->partition != GROUP_META &&
           group_aux_place(buffer_slice(&fetch->aux)).layout.generation !=
               transfers->consensus->layout.generation;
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

static bool fetch_on_block(struct snapshot_transfers *transfers, struct fetch *fetch,
                           struct slice body)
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
    if (is_good && is_fed(fetch)) {
        feed(transfers, fetch, block, entries);
    }
    /* A large value that arrives has replaced its own copy, which goes as fast as it grows. */
    if (fetch->is_delta) {
        (void)kv_reclaim(fetch->kv, RECLAIM_PER_BLOCK);
    }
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
    if (is_fed(fetch)) {
        snapshot_writer_feed_end(writer_of(transfers, fetch), &fetch->meta);
    } else {
        fetch->view = kv_view_begin(fetch->kv);
        snapshot_writer_begin(writer_of(transfers, fetch), &fetch->meta, fetch->view);
    }
    fetch->state = FETCH_WRITING;
    log_event(transfers->log, LOG_DEBUG, "snapshot_writing", LOG_U64("group", fetch->partition));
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
        if (is_good && is_of_other_groups(transfers, fetch)) {
            fetch_fail(transfers, fetch, "the groups have been split or merged meanwhile");
            return;
        }
        if (is_good && fetch->meta.index < fetch->wanted_index) {
            fetch_end(transfers, fetch, jobs_keep_own(transfers, fetch) ? FETCHED : FETCH_REFUSED);
            return;
        }
        if (is_good && fetch->kv != NULL && !fetch->is_delta &&
            tier_is_on(transfers->shard->tier)) {
            feed_begin(transfers, fetch);
        }
        break;
    case PEER_FRAME_SNAPSHOT_BLOCK:
        is_good = fetch_on_block(transfers, fetch, event->body);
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
                  LOG_U64("group", fetch->partition));
        fetch_end(transfers, fetch,
                  slice_equal(event->body, slice_from(transfer_busy)) ? FETCH_BUSY : FETCH_REFUSED);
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
    slice_copy(to + OUTLINE_HEADER_BYTES, buffer_slice(&fetch->outline));
    peers_frame_flags(transfers->peers, fetch->link, has_more ? 0 : FLAG_LAST);
    peers_frame_end(transfers->peers, fetch->link, size);
    fetch->outline.size = 0;
    fetch->bytes += size;
    fetch_progress(transfers, fetch);
    if (!has_more) {
        fetch->state = FETCH_RECEIVING;
        log_event(transfers->log, LOG_DEBUG, "delta_outlined", LOG_U64("group", fetch->partition),
                  LOG_U64("since", fetch->since));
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
        log_event(transfers->log, LOG_DEBUG, "delta_checked", LOG_U64("group", fetch->partition));
        fetch_keep(transfers, fetch);
        break;
    case DELTA_DIFFERS:
        transfers->stats.deltas.rejected++;
        log_event(transfers->log, LOG_WARN, "delta_rejected", LOG_SELDOM,
                  LOG_U64("group", fetch->partition), LOG_U64("since", fetch->since),
                  LOG_STR("meaning", "keys that nobody has written since differ from the leader's: "
                                     "the whole partition is fetched"));
        fetch_end(transfers, fetch, FETCH_REFUSED);
        break;
    }
}

/* One line for all that came in a row. */
static void deltas_log(struct snapshot_transfers *transfers)
{
    const struct delta_stats *now = &transfers->stats.deltas;
    struct delta_stats *logged = &transfers->logged;
    if (now->fetched == logged->fetched || transfers->stats.fetching > 0 ||
        transfers->consensus->wanted_count > 0 || jobs_deadline_ns(transfers) != UINT64_MAX) {
        return;
    }
    log_event(transfers->log, LOG_INFO, "deltas_received",
              LOG_U64("partitions", now->fetched - logged->fetched),
              LOG_U64("bytes", now->bytes - logged->bytes),
              LOG_U64("whole_bytes", now->whole_bytes - logged->whole_bytes));
    *logged = *now;
}

/* ── writing and handing over ────────────────────────────────────────────────────────────────── */

static bool is_writing(const struct fetch *fetch)
{
    return fetch->state == FETCH_WRITING || (fetch->state == FETCH_RECEIVING && is_fed(fetch));
}

static void fetch_write(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    switch (snapshot_writer_state(fetch->writer)) {
    case SNAPSHOT_READY:
        snapshot_writer_step(fetch->writer, WRITE_STEP_ENTRIES);
        fetch_progress(transfers, fetch);
        if (fetch->is_paused) {
            fetch->is_paused = false;
            peers_pause(transfers->peers, fetch->link, false);
        }
        break;
    case SNAPSHOT_WAITING:
        break;
    case SNAPSHOT_DONE:
        if (is_fed(fetch)) {
            cold_load_end(&fetch->cold, snapshot_writer_take_file(fetch->writer));
        }
        fetch->meta = snapshot_writer_take(fetch->writer);
        view_end(fetch);
        fetch->state = FETCH_ENDING;
        log_event(transfers->log, LOG_DEBUG, "snapshot_written",
                  LOG_U64("group", fetch->partition));
        break;
    case SNAPSHOT_FAILED:
    case SNAPSHOT_IDLE:
        (void)snapshot_writer_take(fetch->writer);
        view_end(fetch);
        fetch_fail(transfers, fetch, "the snapshot file cannot be written");
        break;
    }
}

static void fetch_hand_over(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    jobs_on_fetched(transfers, fetch);
    transfers->stats.fetched++;
    if (fetch->is_delta) {
        transfers->stats.deltas.fetched++;
        transfers->stats.deltas.bytes += fetch->bytes;
        transfers->stats.deltas.whole_bytes += fetch->whole_bytes;
    }
    fetch_end(transfers, fetch, FETCHED);
}

/* The place is free again; only the writer is kept. */
static void fetch_end(struct snapshot_transfers *transfers, struct fetch *fetch,
                      enum fetch_result result)
{
    bool is_good = result == FETCHED;
    if (fetch->link != 0) {
        peers_close(transfers->peers, fetch->link);
    }
    if (fetch->state == FETCH_RECEIVING && is_fed(fetch)) {
        snapshot_writer_cancel(fetch->writer);
    }
    delta_taker_free(fetch->taker);
    if (fetch->kv != NULL) {
        discards_add(&transfers->shard->discards, fetch->kv);
    }
    sessions_deinit(&fetch->sessions);
    buffer_free(&fetch->aux);
    buffer_free(&fetch->pieces);
    buffer_free(&fetch->outline);
    struct fetch_job *job = fetch->job;
    uint32_t partition = fetch->partition;
    if (partition != GROUP_META && (is_good || fetch->is_delta)) {
        transfers->wants_whole[partition] = !is_good;
    }
    *fetch = (struct fetch){ .state = FETCH_FREE, .writer = fetch->writer };
    transfers->stats.fetching--;
    transfers->stats.failed += !is_good && result != FETCH_BUSY;
    jobs_on_ended(transfers, job, partition, result);
    deltas_log(transfers);
}

static void fetch_fail(struct snapshot_transfers *transfers, struct fetch *fetch,
                       const char *reason)
{
    log_event(transfers->log, LOG_WARN, "snapshot_not_received", LOG_SELDOM,
              LOG_U64("group", fetch->partition),
              LOG_STR("from", members_id(transfers->members, fetch->from)),
              LOG_STR("reason", reason));
    ASSERT(fetch->view == NULL); /* while it writes that, only the writer can fail */
    fetch_end(transfers, fetch, FETCH_FAILED);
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
    if (log_fetches_on_event(&transfers->catch_up, event) ||
        log_sendings_on_event(&transfers->catch_up, event)) {
        return;
    }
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
    return log_sendings_own(&transfers->catch_up, event);
}

void snapshot_transfers_on_event(struct snapshot_transfers *transfers, const struct io_event *event)
{
    if (log_sendings_own(&transfers->catch_up, event)) {
        aof_cursor_on_event(event->owner);
    } else {
        snapshot_writer_on_event(event->owner, event);
    }
}

static bool has_tidied(const struct fetch *fetch)
{
    return fetch->state == FETCH_FREE && fetch->writer != NULL &&
           snapshot_writer_state(fetch->writer) == SNAPSHOT_FAILED;
}

static void catch_up_step(struct catch_up *catch_up, bool may_begin)
{
    if (UNLIKELY(catch_up->consensus->now_ms >= catch_up->look_ms)) {
        laggards_look(catch_up);
    }
    if (UNLIKELY(catch_up->sendings_count > 0)) {
        log_sendings_step(catch_up);
    }
    if (UNLIKELY(catch_up->fetches_count > 0)) {
        log_fetches_step(catch_up);
    }
    if (UNLIKELY(catch_up->consensus->wanted_count > 0) && may_begin) {
        log_fetches_begin(catch_up);
    }
}

void snapshot_transfers_step(struct snapshot_transfers *transfers)
{
    catch_up_step(&transfers->catch_up, !transfers->is_stopping);
    uint64_t now_ns = io_clock_ns(transfers->shard->io);
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch_may_copy(transfers, fetch)) {
            fetch_copy(transfers, fetch);
        } else if (fetch->state == FETCH_CHECKING) {
            fetch_check(transfers, fetch);
        } else if (is_writing(fetch)) {
            fetch_write(transfers, fetch);
        } else if (has_tidied(fetch)) {
            (void)snapshot_writer_take(fetch->writer);
        }
        if (fetch->state == FETCH_ENDING) {
            fetch_hand_over(transfers, fetch);
        } else if (fetch_is_linked(fetch) && now_ns >= fetch->deadline_ns) {
            fetch_fail(transfers, fetch, "no progress");
        }
    }
    if (UNLIKELY(transfers->stats.sending > 0)) {
        sendings_step(transfers, now_ns);
    }
    struct fetch *place = jobs_have_work(transfers) ? fetch_free_place(transfers) : NULL;
    if (place != NULL) {
        fetch_begin(transfers, place);
    }
}

bool snapshot_transfers_stop(struct snapshot_transfers *transfers)
{
    transfers->is_stopping = true;
    log_fetches_stop(&transfers->catch_up);
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch *fetch = &transfers->fetches[i];
        if (fetch->state != FETCH_FREE && fetch->state != FETCH_WRITING &&
            fetch->partition != GROUP_META) {
            fetch_end(transfers, fetch, FETCH_REFUSED);
        }
    }
    return jobs_stop(transfers);
}

void snapshot_transfers_go_on(struct snapshot_transfers *transfers)
{
    transfers->is_stopping = false;
    transfers->layout_sequence = aof_recorded(transfers->shard->aof);
    aof_sync_recorded(transfers->shard->aof);
}

bool snapshot_transfers_has_work(const struct snapshot_transfers *transfers)
{
    bool has_jobs = jobs_have_work(transfers) && !is_tidying(transfers);
    bool is_limited = rate_limiter_deadline_ns(&transfers->limiter) != UINT64_MAX;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch *fetch = &transfers->fetches[i];
        const struct sending *sending = &transfers->sendings[i];
        bool may_write =
            has_tidied(fetch) ||
            (is_writing(fetch) && snapshot_writer_state(fetch->writer) != SNAPSHOT_WAITING);
        bool may_read = fetch_may_copy(transfers, fetch) || fetch->state == FETCH_CHECKING;
        bool may_send = !is_limited && sending_is_ready(transfers, sending);
        bool may_begin = fetch->state == FETCH_FREE && has_jobs;
        if (may_write || may_read || may_send || may_begin || fetch->state == FETCH_ENDING) {
            return true;
        }
    }
    return false;
}

uint64_t snapshot_transfers_deadline_ns(const struct snapshot_transfers *transfers)
{
    uint64_t deadline_ns = transfers->stats.fetching < TRANSFERS_MAX && !is_tidying(transfers)
                               ? jobs_deadline_ns(transfers)
                               : UINT64_MAX;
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
    return min_u64(deadline_ns, log_sendings_deadline_ns(&transfers->catch_up));
}

struct transfer_stats snapshot_transfers_stats(const struct snapshot_transfers *transfers)
{
    struct transfer_stats stats = transfers->stats;
    stats.log_bytes_in = transfers->catch_up.fetched_bytes;
    for (uint32_t i = 0; stats.fetching > 0 && i < TRANSFERS_MAX; i++) {
        const struct kv *kv = transfers->fetches[i].kv;
        stats.arriving_bytes += kv != NULL ? kv_stats(kv)->memory_bytes : 0;
    }
    return stats;
}

void snapshot_transfers_set_schedule(struct snapshot_transfers *transfers,
                                     const struct schedule *schedule)
{
    transfers->catch_up.schedule = schedule;
}

void snapshot_transfers_set_rate(struct snapshot_transfers *transfers, uint64_t bytes_per_second)
{
    transfers->limiter = (struct rate_limiter){ .per_second = bytes_per_second };
    transfers->catch_up.limiter = transfers->limiter;
}

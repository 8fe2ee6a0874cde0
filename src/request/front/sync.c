/*
 * sync.c — SYNC for `redis-cli --rdb`: all keys of the cluster as one RDB file.
 *
 *   $EOF:mark CRLF   the file   mark
 *
 * The answer is a gap (gap.h).  It is filled with one partition after the other, which this node
 * asks for as a backup would (READOUT), a piece at a time and only as quickly as the client reads.
 * All partitions are of one moment; before FEATURE_TRANSACTIONS, those of a group.  They are held
 * back until they are whole or large, so that they can be begun anew when their leader changes.
 * Later than that nothing can be taken back, and the connection is closed.
 * For `--functions-rdb` the file has one piece: the records of FUNCTION DUMP.
 *
 * Read next: command/keys/cmd_readout.c.
 */
#include "request/front/front_internal.h"

#include "base/crc64.h"
#include "base/mem.h"
#include "base/text.h"
#include "rdb/rdb_file.h"
#include "rdb/rdb_payload.h"
#include "request/exec/script_code.h"

#include <inttypes.h>
#include <stdio.h>

enum { MARK_BYTES = 40, PAUSE_MS = 200, FAILURES_MAX = 300, SLOW_FAILURE = 30 };

/* It is freed when neither the front, nor the connection, nor a request has it. */
struct sync {
    struct gap gap;
    struct answer_taker taker;
    struct sync *next;
    bool is_listed, has_gap, is_asking;
    bool is_wanted; /* the client has taken all there was */
    bool is_lost, has_no_keys;
    char mark[MARK_BYTES + 1];
    uint32_t partition, partitions;
    uint32_t first, end;    /* the partitions of the readout */
    uint64_t ticket, piece; /* ticket 0: the readout is still to be begun */
    bool asks_group;        /* the answer will be a ticket, and no piece */
    bool is_begun;          /* some of the readout was let go */
    uint32_t failures;      /* in a row */
    bool has_failed;        /* just now */
    uint64_t not_before_ms;
    struct buffer held;  /* of the readout */
    struct buffer ready; /* for the client */
    uint64_t crc;
};

static void sync_release(struct sync *sync)
{
    if (!sync->is_listed && !sync->has_gap && !sync->is_asking) {
        buffer_free(&sync->held);
        buffer_free(&sync->ready);
        mem_free(sync);
    }
}

/* ── towards the client ──────────────────────────────────────────────────────────────────────── */

static enum gap_result gap_fill(struct gap *gap, struct buffer *out)
{
    struct sync *sync = (struct sync *)gap;
    if (sync->is_lost) {
        return GAP_LOST;
    }
    sync->is_wanted = true;
    if (sync->ready.size == 0) {
        return GAP_WAITS;
    }
    struct buffer empty = *out;
    *out = sync->ready;
    sync->ready = empty;
    sync->is_wanted = false;
    return sync->partition == sync->partitions ? GAP_DONE : GAP_MORE;
}

static void gap_release(struct gap *gap)
{
    struct sync *sync = (struct sync *)gap;
    sync->has_gap = false;
    sync_release(sync);
}

static void held_let_go(struct sync *sync)
{
    sync->crc = crc64(sync->crc, sync->held.data, sync->held.size);
    buffer_append_slice(&sync->ready, buffer_slice(&sync->held));
    if (sync->partition == sync->partitions) {
        rdb_put_end(&sync->ready, sync->crc);
        buffer_append(&sync->ready, sync->mark, MARK_BYTES);
    }
    sync->held.size = 0;
    sync->is_wanted = false;
    gap_wake(&sync->gap);
}

/* ── pieces ──────────────────────────────────────────────────────────────────────────────────── */

/* The line behind a name of READOUT's map, without its first byte; *rest goes on behind it. */
static bool line_behind(struct slice *rest, const char *name, uint64_t *out_number)
{
    const char *at = memmem(rest->data, rest->size, name, strlen(name));
    const char *end = rest->data + rest->size;
    at = at != NULL ? at + strlen(name) : end;
    const char *line_end = memchr(at, '\r', (size_t)(end - at));
    if (line_end == NULL || end - line_end < 2) {
        return false;
    }
    *rest = slice_make(line_end + 2, (size_t)(end - line_end) - 2);
    return text_to_u64(slice_make(at, (size_t)(line_end - at)), out_number);
}

static void failure_take(struct sync *sync, struct slice resp)
{
    /* Who has no majority has waited for one; a partition that others read is free soon. */
    sync->failures += resp.size > 5 && memcmp(resp.data, "-BUSY", 5) == 0 ? 1 : SLOW_FAILURE;
    sync->is_lost = sync->is_begun || sync->failures > FAILURES_MAX;
    sync->has_failed = true;
    sync->partition = sync->first;
    sync->ticket = 0;
    sync->piece = 0;
    sync->held.size = 0;
    gap_wake(&sync->gap);
}

static bool group_take(struct sync *sync, struct slice resp)
{
    uint64_t first = 0;
    uint64_t count = 0;
    bool is_good = line_behind(&resp, "first\r\n:", &first) &&
                   line_behind(&resp, "count\r\n:", &count) &&
                   line_behind(&resp, "ticket\r\n:", &sync->ticket);
    sync->end = (uint32_t)(first + count);
    return is_good && sync->end > sync->partition && sync->end <= sync->partitions;
}

static bool piece_take(struct sync *sync, struct slice resp)
{
    uint64_t ticket = 0; /* of the partition's last piece */
    uint64_t size = 0;
    if (!line_behind(&resp, "ticket\r\n:", &ticket) || !line_behind(&resp, "data\r\n$", &size) ||
        size > resp.size) {
        return false;
    }
    if (sync->ticket == 0) { /* a partition by itself */
        sync->ticket = ticket;
        sync->end = sync->partition + 1;
    }
    if (sync->piece++ == 0) {
        rdb_put_database(&sync->held, 0);
    }
    buffer_append(&sync->held, resp.data, size);
    if (ticket == 0) {
        sync->piece = 0;
        sync->partition += 1;
    }
    bool is_whole = sync->partition == sync->end;
    if (is_whole || sync->is_begun || sync->held.size >= SYNC_HELD_BYTES) {
        held_let_go(sync);
        sync->is_begun = !is_whole;
    }
    if (is_whole) {
        sync->first = sync->partition;
        sync->ticket = 0;
        sync->failures = 0;
    }
    return true;
}

static bool functions_take(struct sync *sync, struct slice resp)
{
    uint64_t size = 0;
    if (!line_behind(&resp, "$", &size) || size > resp.size || size < RDB_FOOTER_BYTES) {
        return false;
    }
    buffer_append(&sync->held, resp.data, size - RDB_FOOTER_BYTES);
    sync->partition = sync->partitions;
    held_let_go(sync);
    return true;
}

static void answer_take(struct answer_taker *taker, struct slice resp)
{
    struct sync *sync = (struct sync *)(void *)((char *)taker - offsetof(struct sync, taker));
    sync->is_asking = false;
    bool (*take)(struct sync *, struct slice) = sync->has_no_keys  ? functions_take
                                                : sync->asks_group ? group_take
                                                                   : piece_take;
    if (sync->has_gap && resp.size > 0 &&
        (resp.data[0] != (sync->has_no_keys ? '$' : '%') || !take(sync, resp))) {
        failure_take(sync, resp);
    }
    sync_release(sync);
}

static void piece_ask(struct dispatch *dispatch, struct sync *sync)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    char texts[3][TEXT_I64_BYTES_MAX];
    struct slice argv[4] = { slice_from("READOUT") };
    uint64_t number = 0;
    do { /* a key that lies in the partition */
        argv[1] = slice_make(texts[0], text_from_u64(number++, texts[0]));
    } while (keyspace_partition(keyspace, argv[1]) != sync->partition);
    argv[2] = slice_make(texts[1], text_from_u64(sync->ticket, texts[1]));
    argv[3] = slice_make(texts[2], text_from_u64(sync->piece, texts[2]));
    bool has_all = feature_is_on(keyspace->cluster_version, FEATURE_TRANSACTIONS);
    sync->asks_group = sync->ticket == 0 && (has_all || keyspace_group_width(keyspace) > 1);
    if (sync->asks_group) {
        argv[2] = slice_from(has_all ? "ALL" : "GROUP");
    }
    struct request request = {
        .conn = sync->gap.conn,
        .argv = argv,
        .argc = sync->ticket != 0  ? 4
                : sync->asks_group ? 3
                                   : 2,
        .command = command_at(COMMAND_ID_readout),
        .place = { .partition = sync->partition,
                   .hash = keyspace_hash(keyspace, argv[1]),
                   .is_known = true },
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &sync->taker },
    };
    sync->is_asking = true;
    front_run(dispatch, &request);
}

/* ── for the front ───────────────────────────────────────────────────────────────────────────── */

bool sync_takes(struct dispatch *dispatch, struct request *request)
{
    if (request->conn == NULL || !conn_info(request->conn)->wants_rdb) {
        return false;
    }
    uint32_t count = 0;
    for (const struct sync *sync = dispatch->front->syncs; sync != NULL; sync = sync->next) {
        count += sync->has_gap;
    }
    if (count == SYNCS_MAX) {
        request_fail(dispatch, request, "BUSY too many RDB files are being sent");
        return true;
    }
    struct sync *sync = mem_alloc(sizeof(*sync));
    *sync = (struct sync){
        .gap = { .fill = gap_fill, .release = gap_release, .bytes = SYNC_HELD_BYTES },
        .taker = { .take = answer_take },
        .next = dispatch->front->syncs,
        .is_listed = true,
        .has_gap = true,
        .has_no_keys = conn_info(request->conn)->wants_no_keys,
        .partitions = dispatch->shard->keyspace.count,
    };
    dispatch->front->syncs = sync;
    for (size_t at = 0; at < MARK_BYTES; at += 8) {
        (void)snprintf(sync->mark + at, 9, "%08" PRIx32,
                       (uint32_t)prng_next(&dispatch->shard->prng));
    }
    buffer_printf(&sync->ready, "$EOF:%s\r\n", sync->mark);
    rdb_put_head(&sync->held, &rdb_own_dialect);
    held_let_go(sync);
    struct reply *reply = request_reply_begin(dispatch, request);
    reply_gap(reply, &sync->gap);
    request_reply_end(dispatch, request, reply);
    return true;
}

/* When it has something to do; UINT64_MAX: not by itself. */
static uint64_t due_ms(const struct sync *sync)
{
    if (!sync->has_gap || sync->has_failed) {
        return 0;
    }
    bool asks = sync->is_wanted && !sync->is_asking && !sync->is_lost;
    return asks ? sync->not_before_ms : UINT64_MAX;
}

void sync_resume(struct dispatch *dispatch)
{
    uint64_t now_ms = dispatch->shard->timer_ms;
    for (struct sync **link = &dispatch->front->syncs; *link != NULL;) {
        struct sync *sync = *link;
        if (!sync->has_gap) {
            *link = sync->next;
            sync->is_listed = false;
            sync_release(sync);
            continue;
        }
        if (sync->has_failed) {
            sync->has_failed = false;
            sync->not_before_ms = now_ms + PAUSE_MS;
        } else if (due_ms(sync) <= now_ms && sync->has_no_keys) {
            struct slice argv[] = { slice_from("function"), slice_from("dump") };
            sync->is_asking = true;
            catalog_ask(dispatch, &(struct words){ .argc = 2, .argv = argv }, &sync->taker);
        } else if (due_ms(sync) <= now_ms) {
            piece_ask(dispatch, sync);
        }
        link = &sync->next;
    }
}

uint64_t sync_deadline_ms(const struct dispatch *dispatch)
{
    uint64_t first_ms = UINT64_MAX;
    for (const struct sync *sync = dispatch->front->syncs; sync != NULL; sync = sync->next) {
        first_ms = due_ms(sync) < first_ms ? due_ms(sync) : first_ms;
    }
    return first_ms;
}

void sync_free(struct dispatch *dispatch)
{
    while (dispatch->front->syncs != NULL) {
        struct sync *sync = dispatch->front->syncs;
        dispatch->front->syncs = sync->next;
        sync->is_listed = false;
        sync_release(sync);
    }
}

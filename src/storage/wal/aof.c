/*
 * aof.c — batches: appended to, written, synced, handed back.
 *
 * Two batches take turns: one fills while the other is written or read back by the owner.  Each
 * record is sealed for the place where its batch is going to stand, right behind the batch before
 * it; only when the batch does not fit and the log rolls must its records be sealed again.
 *
 * A batch has no bound of its own: it grows while the disk stalls.  One that is too large for a
 * segment is cut between two atomic groups of records, and its rest begins the next batch.
 *
 * What is known to be durable when a batch is written (its floor) is fixed when its first record
 * is appended: everything before it, if the write in flight ends with a sync (the batch cannot be
 * written before that has succeeded), else what the last sync covered.
 *
 * Invariants
 *   - at most one batch is in flight, and none after a failure;
 *   - synced_sequence <= written_sequence <= next_sequence;
 *   - with AOF_SYNC_ALWAYS no write goes to a segment while the one before it is not synced.
 *
 * There is no pause between two writes: it saves syncs, but its wake-ups cost more.  Batches go
 * through the page cache, because O_DIRECT gains nothing and costs 5 % under pipelines.  A batch
 * waits for the sync before it, because appends take longer with two overlapping syncs.
 *
 * Read next: aof_segments.h (the files), aof_reader.c.
 */
#include "storage/wal/aof.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "io/io.h"
#include "storage/wal/aof_segments.h"
#include "storage/wal/aof_settle.h"
#include "storage/wal/sync_times_histogram.h"

#include <errno.h>

enum {
    BATCH_KEEP_BYTES = 1 << 20, /* capacity a batch keeps for the next one */
    /* Prepared space for what is appended without asking for room (hard states, expiry ...). */
    RESERVE_BYTES_MAX = 128 << 10,
    RESERVE_SHARE = 8,          /* of a segment, when that is less */
    LOW_KEPT_BYTES = 256 << 10, /* more of it, when the disk has little left */
    COPY_BYTES_MAX = 512 << 10, /* a write this small may be done on the loop's thread */
    SYNC_EVERY_MS = 1000,
    MARK_AFTER_MS = 1000,
    WATERMARK_AFTER_MS = 1000,
    STALL_RETRY_MS = 1000,
    /* A new segment is made for twice the batch, which may end with a long atomic group. */
    WRITE_BYTES_MAX = AOF_SEGMENT_BYTES_MAX / 4,
};

static const uint64_t NS_PER_MS = 1000000;

enum flight {
    FLIGHT_NONE,
    FLIGHT_WRITING,
    FLIGHT_STALLED, /* the disk is full: written again at stalled_until_ns */
    FLIGHT_DURABLE, /* being handed back */
};

struct batch {
    struct buffer bytes;
    uint64_t first_sequence;
    uint64_t end_sequence;
    uint64_t floor;  /* records below it are durable when this batch is written */
    uint64_t offset; /* in the segment, of its first byte */
    uint32_t nonce;
    bool is_open; /* the last record promised more */
    bool sync;
};

struct aof {
    struct io *io;
    bool in_memory; /* there are no files: what is flushed is durable */
    enum aof_sync sync;
    uint64_t write_bytes_max;
    volatile uint64_t *end_note;
    struct batch batches[2];
    unsigned filling; /* batches[filling] is appended to; the other one is in flight */
    enum flight flight;
    size_t taken;               /* bytes of the durable batch handed back */
    size_t body_max;            /* of the record begun */
    bool mark_is_last;          /* nothing was appended since the last mark */
    bool found_no_mark;         /* at the end of what earlier processes have written */
    struct aof_watermark noted; /* the newest one written, or on its way */
    uint64_t unnoted_since_ns;  /* UINT64_MAX: there is nothing to say */
    bool has_refused;           /* so is all else, smaller ones too, until the disk gives space */
    bool is_being_read, is_off_loop, denies_room;

    uint64_t next_sequence;
    uint64_t recorded_sequence; /* the newest record that is no mark of our own */
    uint64_t written_sequence;  /* writes of all records below it have returned */
    uint64_t synced_sequence;

    struct io_file_op write_op;
    uint64_t stalled_until_ns;

    struct io_file_op sync_op;
    bool sync_busy;
    bool sync_wanted; /* aof_sync_soon */
    /* The records below this one are synced without delay (aof_sync_recorded). */
    uint64_t urgent_sequence;
    uint64_t sync_covers;
    uint64_t sync_began_ns;

    uint64_t last_write_ns; /* submitted */
    int failure;
    bool sync_failed;
    const char *failure_what;
    uint64_t writes;
    struct sync_times times;

    struct aof_segments segments;
};

static void batch_begin(struct aof *aof, struct batch *batch);
static void batch_seal(struct batch *batch, uint32_t nonce, uint64_t offset);
static void flight_land(struct aof *aof);
static void flight_start(struct aof *aof, uint64_t now_ns);
static void write_submit(struct aof *aof, uint64_t now_ns);
static void write_done(struct aof *aof, uint64_t now_ns);
static void sync_step(struct aof *aof, uint64_t now_ns);
static void sync_done(struct aof *aof, uint64_t now_ns);
static void mark_step(struct aof *aof, uint64_t now_ns);
static void mark_append(struct aof *aof);
static void fail(struct aof *aof, int64_t result, const char *what);
static bool watermark_is_stale(const struct aof *aof);
static void watermark_note(struct aof *aof);
static void watermark_step(struct aof *aof, uint64_t now_ns);
static bool marks_skip(struct slice *left);
static bool record_take(struct slice *left, struct aof_record *out_record);
static bool flight_syncs(const struct aof *aof);
static void memory_flight(struct aof *aof);
static bool write_is_a_copy(const struct aof *aof);
static uint64_t room_wanted(const struct aof *aof, uint64_t size);

static struct batch *batch_filling(struct aof *aof)
{
    return &aof->batches[aof->filling];
}

static struct batch *batch_flying(struct aof *aof)
{
    return &aof->batches[aof->filling ^ 1u];
}

/* ── open and close ──────────────────────────────────────────────────────────────────────────── */

/* Runs the segments' steps until the log has a segment, and has taken the room that the next start
 * may need; or the disk is full. */
static void segments_drain(struct aof *aof)
{
    struct aof_segments *segments = &aof->segments;
    while (!aof_segments_are_begun(segments) && segments->failure == 0 && !segments->no_space) {
        aof_segments_step(segments, io_clock_ns(aof->io));
    }
}

int aof_open(struct io *io, const struct aof_options *options, struct aof **out_aof)
{
    ASSERT(options->next_sequence > 0 && options->next_segment > 0);
    struct aof *aof = mem_zalloc(sizeof(*aof));
    aof->io = io;
    aof->sync = options->sync;
    aof->end_note = options->end_note;
    aof->write_bytes_max =
        options->write_bytes_max != 0 ? options->write_bytes_max : WRITE_BYTES_MAX;
    aof->next_sequence = options->next_sequence;
    aof->recorded_sequence = options->next_sequence - 1;
    aof->written_sequence = options->next_sequence;
    aof->synced_sequence = options->next_sequence;
    aof->noted = (struct aof_watermark){ options->next_sequence, options->next_sequence };
    aof->unnoted_since_ns = UINT64_MAX;
    aof->mark_is_last = true; /* the new segment's header says that all before it is durable */
    aof->found_no_mark = options->lacks_mark;
    if (options->dir == NULL) {
        aof->in_memory = true;
        *out_aof = aof;
        return 0;
    }
    int result = aof_segments_init(&aof->segments, io, aof, options->dir, options->identity,
                                   options->segment_bytes);
    aof_set_sync(aof, options->sync);
    aof->segments.wanted = room_wanted(aof, 0);
    aof->segments.reserve_bytes = options->reserve_bytes;
    if (result == 0) {
        result = aof_settle(io, options->dir, options->end_offset, options->next_sequence);
    }
    if (result == 0) {
        aof_segments_look(&aof->segments);
        aof_segments_roll(&aof->segments, options->next_segment, aof->next_sequence,
                          aof->next_sequence, 0);
        aof->segments.is_synchronous = true;
        segments_drain(aof);
        aof->segments.is_synchronous = false;
        result = aof->segments.failure;
    }
    if (result < 0) {
        aof_segments_deinit(&aof->segments);
        mem_free(aof);
        return result;
    }
    *out_aof = aof;
    return 0;
}

/* Waits for the operations under way. */
static void drain_events(struct aof *aof)
{
    while (aof->flight == FLIGHT_WRITING || aof->sync_busy || aof->segments.step != AOF_STEP_NONE) {
        io_wait(aof->io, io_clock_ns(aof->io) + SYNC_EVERY_MS * NS_PER_MS);
        struct io_event event;
        while (io_next(aof->io, &event)) {
            if (event.owner == aof) {
                aof_on_event(aof, &event);
            }
        }
    }
}

/* Writes and syncs all that is left, on this thread. */
static void flush_at_close(struct aof *aof)
{
    aof->segments.is_synchronous = true;
    aof->sync = AOF_SYNC_ALWAYS;
    bool is_stuck = false;
    while (!is_stuck && aof_failure(aof) == 0 && aof->synced_sequence < aof->next_sequence) {
        uint64_t now_ns = io_clock_ns(aof->io);
        aof->taken = batch_flying(aof)->bytes.size; /* nobody is going to take them */
        aof->stalled_until_ns = 0;
        aof->segments.retry_at_ns = 0;
        aof_flush(aof, now_ns);
        is_stuck =
            aof->flight == FLIGHT_STALLED || (aof->segments.no_space && aof->segments.rolling);
    }
}

static int close_result(const struct aof *aof)
{
    if (aof_failure(aof) != 0) {
        return aof_failure(aof);
    }
    bool is_unmarked = aof->found_no_mark && aof->segments.current.number == 0;
    return aof->synced_sequence < aof->next_sequence || is_unmarked ? -ENOSPC : 0;
}

static void aof_free(struct aof *aof)
{
    buffer_free(&aof->batches[0].bytes);
    buffer_free(&aof->batches[1].bytes);
    mem_free(aof);
}

int aof_close(struct aof *aof)
{
    if (aof->in_memory) {
        aof_free(aof);
        return 0;
    }
    drain_events(aof);
    flush_at_close(aof);
    if (aof_failure(aof) == 0 && !aof->mark_is_last && close_result(aof) == 0) {
        watermark_note(aof);
        aof_segments_step(&aof->segments, io_clock_ns(aof->io));
        mark_append(aof);
        flush_at_close(aof);
    }
    int result = close_result(aof);
    aof_segments_deinit(&aof->segments);
    aof_free(aof);
    return result;
}

/* ── appending ───────────────────────────────────────────────────────────────────────────────── */

/* Where the records after the next are going to stand, if they are of a usual size. */
static void fetch_ahead(const char *record)
{
    for (uintptr_t line = 6; line < 9; line++) {
        prefetch_line((const void *)((uintptr_t)record + line * CACHE_LINE_BYTES));
    }
}

char *aof_record_begin(struct aof *aof, size_t body_max)
{
    ASSERT(body_max < AOF_SEGMENT_BYTES_MAX);
    aof->body_max = body_max;
    char *at = buffer_reserve(&batch_filling(aof)->bytes,
                              AOF_RECORD_HEADER_BYTES + body_max + AOF_ALIGN_BYTES);
    fetch_ahead(at);
    return at + AOF_RECORD_HEADER_BYTES;
}

uint64_t aof_record_end(struct aof *aof, size_t body_size, enum aof_type type, uint16_t group,
                        bool more)
{
    ASSERT(body_size <= aof->body_max);
    struct batch *batch = batch_filling(aof);
    if (batch->bytes.size == 0) {
        batch_begin(aof, batch);
    }
    char *at = batch->bytes.data + batch->bytes.size;
    uint64_t sequence = aof->next_sequence++;
    uint64_t unsynced = sequence - batch->floor;
    struct aof_frame frame = {
        .body_crc = crc32c(0, at + AOF_RECORD_HEADER_BYTES, body_size),
        .body_size = (uint32_t)body_size,
        .type = type,
        .flags = more ? AOF_FLAG_MORE : 0,
        .group = group,
        .sequence = sequence,
        .unsynced = unsynced < UINT32_MAX ? (uint32_t)unsynced : UINT32_MAX,
    };
    aof_frame_write(&frame, at);
    aof_frame_seal(at, batch->nonce, batch->offset + batch->bytes.size);
    memset(at + AOF_RECORD_HEADER_BYTES + body_size, 0, AOF_ALIGN_BYTES);
    batch->bytes.size += aof_frame_size(body_size);
    batch->is_open = more;
    batch->end_sequence = sequence + 1;
    aof->mark_is_last = type == AOF_MARK;
    aof->recorded_sequence = aof->mark_is_last ? aof->recorded_sequence : sequence;
    return sequence;
}

uint64_t aof_recorded(const struct aof *aof)
{
    return aof->recorded_sequence;
}

/* True while a write is on its way that ends with a sync. */
static bool flight_syncs(const struct aof *aof)
{
    bool is_flying = aof->flight == FLIGHT_WRITING || aof->flight == FLIGHT_STALLED;
    return is_flying && aof->batches[aof->filling ^ 1u].sync;
}

/* Where the batch will stand and what will be durable by then. */
static void batch_begin(struct aof *aof, struct batch *batch)
{
    const struct aof_segments *segments = &aof->segments;
    bool is_rolling = segments->rolling;
    batch->nonce = is_rolling ? segments->roll_header.nonce : segments->current.nonce;
    batch->offset = is_rolling ? AOF_SEGMENT_START : segments->current.used;
    batch->first_sequence = aof->next_sequence;
    batch->floor = flight_syncs(aof) ? batch->first_sequence : aof->synced_sequence;
}

/* Seals the records for another place than they were appended for. */
static void batch_seal(struct batch *batch, uint32_t nonce, uint64_t offset)
{
    if (batch->nonce == nonce && batch->offset == offset) {
        return;
    }
    batch->nonce = nonce;
    batch->offset = offset;
    for (size_t at = 0; at < batch->bytes.size;) {
        char *record = batch->bytes.data + at;
        aof_frame_seal(record, nonce, offset + at);
        at += aof_frame_size(load_u32(record + 8));
    }
}

/* The front of the filling batch that one write takes. */
struct front {
    uint64_t size;
    uint64_t end_sequence;
};

static struct front batch_front(struct aof *aof)
{
    const struct batch *batch = batch_filling(aof);
    if (LIKELY(batch->bytes.size <= aof->write_bytes_max)) {
        return (struct front){ batch->bytes.size, batch->end_sequence };
    }
    struct front front = { 0 };
    struct aof_record record;
    for (struct slice left = buffer_slice(&batch->bytes); record_take(&left, &record);) {
        uint64_t size = batch->bytes.size - left.size;
        if (size > aof->write_bytes_max && front.size > 0) {
            return front;
        }
        front = record.more ? front : (struct front){ size, record.sequence + 1 };
    }
    return (struct front){ batch->bytes.size, batch->end_sequence };
}

/* Moves what follows the front into the empty batch `rest`.  Its seals and its floor stay right. */
COLD static void batch_cut(struct batch *batch, struct front front, struct batch *rest)
{
    struct buffer bytes = rest->bytes;
    buffer_append(&bytes, batch->bytes.data + front.size, batch->bytes.size - front.size);
    *rest = *batch;
    rest->bytes = bytes;
    rest->first_sequence = front.end_sequence;
    rest->offset += front.size;
    batch->bytes.size = front.size;
    batch->end_sequence = front.end_sequence;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

/* Rolls between two batches, whether or not anything waits to be written. */
static void leave_distrusted(struct aof *aof)
{
    struct aof_segments *segments = &aof->segments;
    if (UNLIKELY(segments->current.number == segments->distrusted) && !segments->rolling &&
        aof->flight == FLIGHT_NONE && !aof_is_full(aof)) {
        aof_segments_roll(segments, segments->current.number + 1, aof->written_sequence,
                          aof->synced_sequence, batch_front(aof).size);
    }
}

void aof_flush(struct aof *aof, uint64_t now_ns)
{
    if (aof_failure(aof) != 0) {
        return;
    }
    ASSERT(!batch_filling(aof)->is_open || batch_filling(aof)->bytes.size == 0);
    if (aof->flight == FLIGHT_DURABLE) {
        flight_land(aof);
    }
    if (aof->in_memory) {
        memory_flight(aof);
        return;
    }
    leave_distrusted(aof);
    mark_step(aof, now_ns);
    sync_step(aof, now_ns);
    if (aof->flight == FLIGHT_STALLED && now_ns >= aof->stalled_until_ns) {
        write_submit(aof, now_ns);
    }
    if (aof->flight == FLIGHT_NONE && aof->failure == 0 && batch_filling(aof)->bytes.size > 0) {
        flight_start(aof, now_ns);
    }
    watermark_step(aof, now_ns);
    aof_segments_step(&aof->segments, now_ns);
}

/* The durable batch has been taken: its memory is free for the next one. */
static void flight_land(struct aof *aof)
{
    struct batch *batch = batch_flying(aof);
    struct slice left = { batch->bytes.data + aof->taken, batch->bytes.size - aof->taken };
    bool all_taken = !marks_skip(&left);
    ASSERT(all_taken);
    batch->bytes.size = 0;
    if (batch->bytes.capacity > BATCH_KEEP_BYTES &&
        batch_filling(aof)->bytes.size < BATCH_KEEP_BYTES) {
        buffer_free(&batch->bytes); /* a burst has passed */
    }
    aof->flight = FLIGHT_NONE;
}

/* Without files a batch is durable at once. */
static void memory_flight(struct aof *aof)
{
    if (batch_filling(aof)->bytes.size > 0) {
        aof->written_sequence = aof->next_sequence;
        aof->synced_sequence = aof->next_sequence;
        aof->filling ^= 1u;
        aof->taken = 0;
        aof->flight = FLIGHT_DURABLE;
    }
}

/* False while the batch must wait: for a new segment, for zeros that are being written where it is
 * going to stand, or for a sync (two at once could not tell whose pages an error was about). */
static bool flight_has_place(struct aof *aof, struct batch *batch, uint64_t size)
{
    struct aof_segments *segments = &aof->segments;
    if (!segments->rolling && !aof_segments_fit(segments, size)) {
        aof_segments_roll(segments, segments->current.number + 1, batch->first_sequence,
                          batch->floor, size);
        batch_seal(batch, segments->roll_header.nonce, AOF_SEGMENT_START);
    }
    if (segments->rolling) {
        return false;
    }
    bool waits_for_sync =
        aof->sync_busy || (segments->retired_file >= 0 && !segments->retired_is_synced);
    if (aof->sync == AOF_SYNC_ALWAYS && waits_for_sync) {
        return false;
    }
    return !aof_segments_is_zeroing(segments, size);
}

static void flight_start(struct aof *aof, uint64_t now_ns)
{
    struct batch *batch = batch_filling(aof);
    struct front front = batch_front(aof);
    if (!flight_has_place(aof, batch, front.size)) {
        return;
    }
    ASSERT(batch_flying(aof)->bytes.size == 0);
    if (UNLIKELY(front.size < batch->bytes.size)) {
        batch_cut(batch, front, batch_flying(aof));
    }
    struct aof_segment *current = &aof->segments.current;
    batch_seal(batch, current->nonce, current->used);
    uint64_t size = batch->bytes.size;
    uint64_t zeros = aof_segments_zeros_behind(&aof->segments, size);
    memset(buffer_reserve(&batch->bytes, zeros), 0, zeros);
    batch->sync = aof->sync == AOF_SYNC_ALWAYS;
    uint32_t syncs = IO_FILE_THEN_SYNC | IO_FILE_UNREAD | (aof->is_off_loop ? 0 : IO_FILE_IN_PLACE);
    aof->write_op = (struct io_file_op){
        .kind = IO_FILE_WRITE,
        .flags = batch->sync ? syncs : 0,
        .file = current->file,
        .data = batch->bytes.data,
        .size = size + zeros,
        .offset = current->used,
        .owner = aof,
    };
    current->used += size;
    aof->filling ^= 1u;
    write_submit(aof, now_ns);
}

static void write_submit(struct aof *aof, uint64_t now_ns)
{
    aof->flight = FLIGHT_WRITING;
    aof->times.write_began_ns = sync_times_clock(&aof->times, now_ns);
    aof->last_write_ns = now_ns;
    if (aof->segments.is_synchronous || write_is_a_copy(aof)) {
        (void)io_file_run(aof->io, &aof->write_op);
        write_done(aof, now_ns);
    } else {
        io_file_submit(aof->io, &aof->write_op);
    }
}

/* A small write that need not be synced, while nothing else is under way on the files, is a copy
 * into the page cache: cheaper done here than handed to another thread.  A disk that hangs holds
 * up a sync, at the latest after a second, and from then on writes go to the other threads, so
 * that it never holds up the loop. */
static bool write_is_a_copy(const struct aof *aof)
{
    return aof->write_op.flags == 0 && aof->write_op.size <= COPY_BYTES_MAX && !aof->sync_busy &&
           aof->sync == AOF_SYNC_EVERYSEC && aof->segments.step == AOF_STEP_NONE &&
           !aof->is_being_read && !aof->is_off_loop;
}

void aof_note_held(struct aof *aof, uint64_t held_ns)
{
    aof->times.held_ns = held_ns;
}

static void write_done(struct aof *aof, uint64_t now_ns)
{
    ASSERT(aof->flight == FLIGHT_WRITING);
    struct batch *batch = batch_flying(aof);
    int64_t result = aof->write_op.result;
    if (aof_error_is_full(result)) {
        aof->flight = FLIGHT_STALLED;
        aof->stalled_until_ns = now_ns + STALL_RETRY_MS * NS_PER_MS;
        return;
    }
    if (result < 0) {
        aof->flight =
            FLIGHT_NONE; /* its batch is never handed back: nothing flies after a failure */
        fail(aof, result, "writing the log");
        return;
    }
    aof->writes += 1;
    aof->segments.current.witness =
        (struct aof_witness){ aof->write_op.offset, load_u64(batch->bytes.data) };
    aof->written_sequence = batch->end_sequence;
    if (batch->sync) {
        aof->synced_sequence = batch->end_sequence;
        sync_times_add(&aof->times, aof->times.write_began_ns, now_ns);
    } else if (aof->end_note != NULL) {
        *aof->end_note = batch->end_sequence;
    }
    aof->flight = FLIGHT_DURABLE;
    aof->taken = 0;
}

/* ── syncing and marking ─────────────────────────────────────────────────────────────────────── */

static bool sync_is_due(const struct aof *aof, uint64_t now_ns)
{
    bool is_clean = aof->synced_sequence >= aof->written_sequence;
    if (is_clean || flight_syncs(aof)) {
        return false;
    }
    if (aof->sync_wanted || aof->synced_sequence < aof->urgent_sequence) {
        return true;
    }
    switch (aof->sync) {
    case AOF_SYNC_ALWAYS: /* it was another policy when that was written */
        return true;
    case AOF_SYNC_EVERYSEC:
        return now_ns >= aof->sync_began_ns + SYNC_EVERY_MS * NS_PER_MS;
    case AOF_SYNC_NO:
        return false;
    }
    UNREACHABLE();
}

static void sync_submit(struct aof *aof, int file, uint64_t covers, uint64_t now_ns)
{
    ASSERT(!aof->sync_busy && file >= 0);
    aof->sync_op = (struct io_file_op){ .kind = IO_FILE_SYNC, .file = file, .owner = aof };
    aof->sync_covers = covers;
    aof->sync_began_ns = now_ns;
    aof->times.sync_began_ns = sync_times_clock(&aof->times, now_ns);
    aof->sync_busy = true;
    if (aof->segments.is_synchronous) {
        (void)io_file_run(aof->io, &aof->sync_op);
        sync_done(aof, now_ns);
    } else {
        io_file_submit(aof->io, &aof->sync_op);
    }
}

/* Starts the sync that is due: first of the segment before the current one, then of this one. */
static void sync_step(struct aof *aof, uint64_t now_ns)
{
    struct aof_segments *segments = &aof->segments;
    if (aof->sync_busy) {
        return;
    }
    if (segments->retired_file >= 0 && !segments->retired_is_synced) {
        if (aof->synced_sequence < segments->current.first_sequence) {
            sync_submit(aof, segments->retired_file, segments->current.first_sequence, now_ns);
            return;
        }
        segments->retired_is_synced = true;
    }
    if (sync_is_due(aof, now_ns)) {
        aof->sync_wanted = false;
        sync_submit(aof, segments->current.file, aof->written_sequence, now_ns);
    }
}

static void sync_done(struct aof *aof, uint64_t now_ns)
{
    aof->sync_busy = false;
    if (aof->sync_op.result < 0) {
        fail(aof, aof->sync_op.result, "syncing the log");
        aof->sync_failed = true;
        return;
    }
    if (aof->synced_sequence < aof->sync_covers) {
        aof->synced_sequence = aof->sync_covers;
    }
    sync_times_add(&aof->times, aof->times.sync_began_ns, now_ns);
}

static bool watermark_is_stale(const struct aof *aof)
{
    return aof->noted.synced < aof->synced_sequence || aof->noted.written < aof->written_sequence;
}

static void watermark_note(struct aof *aof)
{
    aof->noted = (struct aof_watermark){ aof->synced_sequence, aof->written_sequence };
    aof->unnoted_since_ns = UINT64_MAX;
    aof_segments_note(&aof->segments, aof->noted);
}

/* The log's end proves by nothing that there was more.  What it has come to is therefore noted at
 * its beginning, a second later at most; the next sync there is covers that, too. */
static void watermark_step(struct aof *aof, uint64_t now_ns)
{
    if (!watermark_is_stale(aof)) {
        return;
    }
    if (aof->unnoted_since_ns == UINT64_MAX) {
        aof->unnoted_since_ns = now_ns;
    } else if (now_ns >= aof->unnoted_since_ns + WATERMARK_AFTER_MS * NS_PER_MS) {
        watermark_note(aof);
    }
}

static bool mark_is_wanted(const struct aof *aof)
{
    return !aof->in_memory && !aof->mark_is_last && aof->flight == FLIGHT_NONE &&
           aof->synced_sequence == aof->next_sequence && !watermark_is_stale(aof) &&
           !aof_segments_is_noting(&aof->segments);
}

/* A mark needs no watermark: nothing is lost with it. */
static void mark_append(struct aof *aof)
{
    (void)aof_record_begin(aof, 0);
    (void)aof_record_end(aof, 0, AOF_MARK, 0, false);
    aof->noted = (struct aof_watermark){ aof->next_sequence, aof->next_sequence };
}

/* The last batch proves by nothing that it had become durable until something follows it. */
static void mark_step(struct aof *aof, uint64_t now_ns)
{
    if (mark_is_wanted(aof) && now_ns >= aof->last_write_ns + MARK_AFTER_MS * NS_PER_MS) {
        mark_append(aof);
    }
}

static void fail(struct aof *aof, int64_t result, const char *what)
{
    ASSERT(result < 0);
    if (aof->failure == 0) {
        aof->failure = (int)result;
        aof->failure_what = what;
    }
}

void aof_on_event(struct aof *aof, const struct io_event *event)
{
    ASSERT(event->kind == IO_EVENT_FILE);
    uint64_t now_ns = io_clock_ns(aof->io);
    if (event->file_op == &aof->write_op) {
        write_done(aof, now_ns);
    } else if (event->file_op == &aof->sync_op) {
        sync_done(aof, now_ns);
    } else {
        ASSERT(event->file_op == &aof->segments.op);
        aof_segments_on_done(&aof->segments, now_ns);
    }
}

/* ── handing back ────────────────────────────────────────────────────────────────────────────── */

/* Moves past the log's own records; false at the end. */
static bool marks_skip(struct slice *left)
{
    while (left->size > 0 && left->data[12] == AOF_MARK) {
        size_t size = aof_frame_size(load_u32(left->data + 8));
        ASSERT(size <= left->size);
        *left = slice_make(left->data + size, left->size - size);
    }
    return left->size > 0;
}

/* Takes the record at the front of `left`. */
static bool record_take(struct slice *left, struct aof_record *out_record)
{
    if (!marks_skip(left)) {
        return false;
    }
    fetch_ahead(left->data);
    struct aof_frame frame = aof_frame_load(left->data);
    size_t size = aof_frame_size(frame.body_size);
    ASSERT(size <= left->size);
    *out_record = (struct aof_record){
        .type = frame.type,
        .more = (frame.flags & AOF_FLAG_MORE) != 0,
        .group = frame.group,
        .sequence = frame.sequence,
        .body = slice_make(left->data + AOF_RECORD_HEADER_BYTES, frame.body_size),
    };
    *left = slice_make(left->data + size, left->size - size);
    return true;
}

bool aof_durable_next(struct aof *aof, struct aof_record *out_record)
{
    if (aof->flight != FLIGHT_DURABLE || aof_failure(aof) != 0) {
        return false;
    }
    const struct batch *batch = batch_flying(aof);
    struct slice left = { batch->bytes.data + aof->taken, batch->bytes.size - aof->taken };
    bool found = record_take(&left, out_record);
    aof->taken = batch->bytes.size - left.size;
    return found;
}

uint64_t aof_durable_take(struct aof *aof)
{
    const struct batch *batch = batch_flying(aof);
    if (aof->flight != FLIGHT_DURABLE || aof_failure(aof) != 0 || aof->taken == batch->bytes.size) {
        return 0;
    }
    aof->taken = batch->bytes.size;
    return batch->end_sequence - 1;
}

/* ── state ───────────────────────────────────────────────────────────────────────────────────── */

uint64_t aof_ready_bytes(const struct aof *aof)
{
    return aof->flight == FLIGHT_NONE ? aof->batches[aof->filling].bytes.size : 0;
}

/* Prepared space that is kept for records that nobody asks for. */
static uint64_t room_kept(const struct aof *aof)
{
    uint64_t share = aof->segments.segment_bytes / RESERVE_SHARE;
    return share < RESERVE_BYTES_MAX ? share : RESERVE_BYTES_MAX;
}

/* Prepared space that another `size` bytes of records call for.  When the disk has little left,
 * what is there belongs to those that delete. */
static uint64_t room_wanted(const struct aof *aof, uint64_t size)
{
    uint64_t for_others = aof->segments.is_low ? LOW_KEPT_BYTES : 0;
    return aof->batches[aof->filling].bytes.size + size + room_kept(aof) + for_others;
}

bool aof_is_full(const struct aof *aof)
{
    return aof->flight == FLIGHT_STALLED ||
           (aof_segments_are_full(&aof->segments) &&
            (aof->has_refused || !aof_segments_has_room(&aof->segments, room_wanted(aof, 0))));
}

enum aof_room aof_room(struct aof *aof, uint64_t size)
{
    struct aof_segments *segments = &aof->segments;
    if (aof->in_memory) {
        return AOF_ROOM_READY;
    }
    if (UNLIKELY(aof_is_full(aof) || aof->denies_room)) {
        return AOF_ROOM_NONE;
    }
    segments->wanted = room_wanted(aof, size);
    bool is_ready = aof_segments_has_room(segments, segments->wanted);
    aof->has_refused = !is_ready && aof_segments_are_full(segments);
    if (LIKELY(is_ready)) {
        return AOF_ROOM_READY;
    }
    return aof->has_refused ? AOF_ROOM_NONE : AOF_ROOM_SOON;
}

enum aof_room aof_room_to_free(struct aof *aof, uint64_t size)
{
    struct aof_segments *segments = &aof->segments;
    enum aof_room room = aof_room(aof, size);
    if (LIKELY(room != AOF_ROOM_NONE) || aof->flight == FLIGHT_STALLED || aof->denies_room) {
        return room;
    }
    uint64_t wanted = aof->batches[aof->filling].bytes.size + size + room_kept(aof) / 2;
    if (aof_segments_has_room(segments, wanted)) {
        return AOF_ROOM_READY;
    }
    if (segments->no_space) {
        return AOF_ROOM_NONE;
    }
    segments->wanted = wanted;
    segments->may_dip = true;
    return AOF_ROOM_SOON;
}

void aof_deny_room(struct aof *aof, bool is_on)
{
    aof->denies_room = is_on;
}

int aof_failure(const struct aof *aof)
{
    return aof->failure != 0 ? aof->failure : aof->segments.failure;
}

bool aof_sync_has_failed(const struct aof *aof)
{
    return aof->sync_failed;
}

const char *aof_failure_what(const struct aof *aof)
{
    return aof->failure != 0 ? aof->failure_what : aof->segments.failure_what;
}

uint64_t aof_deadline_ns(const struct aof *aof)
{
    uint64_t deadline_ns = UINT64_MAX;
    bool is_dirty = aof->synced_sequence < aof->written_sequence && !aof->sync_busy;
    if (is_dirty && aof->synced_sequence < aof->urgent_sequence && !flight_syncs(aof)) {
        return 0;
    }
    if (is_dirty && aof->sync == AOF_SYNC_EVERYSEC) {
        deadline_ns = min_u64(deadline_ns, aof->sync_began_ns + SYNC_EVERY_MS * NS_PER_MS);
    }
    if (aof->flight == FLIGHT_STALLED) {
        deadline_ns = min_u64(deadline_ns, aof->stalled_until_ns);
    }
    if (aof->unnoted_since_ns != UINT64_MAX) {
        deadline_ns = min_u64(deadline_ns, aof->unnoted_since_ns + WATERMARK_AFTER_MS * NS_PER_MS);
    }
    if (aof_segments_are_full(&aof->segments)) {
        deadline_ns = min_u64(deadline_ns, aof->segments.retry_at_ns);
    }
    if (mark_is_wanted(aof)) {
        deadline_ns = min_u64(deadline_ns, aof->last_write_ns + MARK_AFTER_MS * NS_PER_MS);
    }
    return deadline_ns;
}

struct aof_stats aof_stats(const struct aof *aof)
{
    const struct aof_segments *segments = &aof->segments;
    uint64_t flying = aof->flight == FLIGHT_NONE || aof->flight == FLIGHT_DURABLE
                          ? 0
                          : aof->batches[aof->filling ^ 1u].bytes.size;
    return (struct aof_stats){
        .pending_bytes = flying + aof->batches[aof->filling].bytes.size,
        .next_sequence = aof->next_sequence,
        .written_sequence = aof->written_sequence,
        .synced_sequence = aof->synced_sequence,
        .free_bytes = segments->free_bytes,
        .disk_bytes = aof_segments_disk_bytes(segments),
        .log_bytes = segments->closed_bytes + segments->current.used,
        .writes = aof->writes,
        .syncs = aof->times.count,
        .sync_last_us = aof->times.last_us,
        .sync_max_us = aof->times.max_us,
        .segment_number = segments->current.number,
        .segment_used_bytes = segments->current.used,
    };
}

uint64_t aof_buffer_bytes(const struct aof *aof)
{
    return aof->batches[0].bytes.capacity + aof->batches[1].bytes.capacity;
}

uint64_t aof_synced(const struct aof *aof)
{
    return aof->synced_sequence;
}

void aof_set_off_loop(struct aof *aof, bool is_off_loop)
{
    aof->is_off_loop = is_off_loop;
}

void aof_set_sync(struct aof *aof, enum aof_sync sync)
{
    aof->sync = sync;
    aof->segments.is_unread = sync == AOF_SYNC_ALWAYS;
}

void aof_set_reserve(struct aof *aof, uint64_t bytes)
{
    aof->segments.reserve_bytes = bytes;
}

void aof_sync_soon(struct aof *aof)
{
    aof->sync_wanted = true;
}

void aof_sync_recorded(struct aof *aof)
{
    aof->urgent_sequence = aof->recorded_sequence + 1;
}

/* ── giving space back ───────────────────────────────────────────────────────────────────────── */

void aof_release(struct aof *aof, uint64_t sequence)
{
    if (aof->segments.release_sequence < sequence) {
        aof->segments.release_sequence = sequence;
    }
}

void aof_pin(struct aof *aof, uint64_t sequence)
{
    aof->segments.pin_sequence = sequence;
}

void aof_keep_all(struct aof *aof, bool is_on)
{
    aof->segments.keeps_all = is_on;
}

void aof_adopt_segment(struct aof *aof, uint64_t number, uint64_t first_sequence, uint64_t bytes)
{
    const struct aof_segments *segments = &aof->segments;
    uint64_t ours =
        segments->current.file >= 0 ? segments->current.number : segments->roll_header.number;
    if (number < ours) { /* an empty last segment has been replaced by ours */
        /* One whose header is lost says nothing about where those before it end. */
        first_sequence = first_sequence != 0 ? first_sequence : UINT64_MAX;
        aof_segments_add_closed(
            &aof->segments, (struct aof_closed){ number, first_sequence, bytes, .adopted = true });
    }
}

/* ── while it is read again ──────────────────────────────────────────────────────────────────── */

bool aof_extent_from(const struct aof *aof, uint64_t number, struct aof_extent *out)
{
    return aof_segments_extent_from(&aof->segments, aof->written_sequence, number, out);
}

void aof_set_being_read(struct aof *aof, bool is_being_read)
{
    aof->is_being_read = is_being_read;
}

void aof_distrust(struct aof *aof, uint64_t number)
{
    if (aof->segments.distrusted < number) {
        aof->segments.distrusted = number;
    }
}

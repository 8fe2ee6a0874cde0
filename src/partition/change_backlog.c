/*
 * change_backlog.c — see change_backlog.h.  Order: chunks, open transactions, recording, reading,
 * creating and freeing, restarts.
 */
#include "partition/change_backlog.h"

#include "base/array.h"
#include "base/list.h"
#include "base/prefetch.h"
#include "partition/shard.h"
#include "services/propagate/log_entry_to_commands.h"
#include "storage/kv/kv_checksum.h"
#include "storage/state_file.h"

enum {
    CHUNK_BYTES_MIN = 256,
    CHUNK_BYTES_MAX = 16 << 10,
    /* The limit for the buffers of the newest change records (tails) of all partitions together,
     * unless each already has the minimum size, CHUNK_BYTES_MIN. */
    TAILS_BYTES_MAX = 4 << 20,
    /* The buffers of the partitions' newest change records (tails) together may take 1/TAILS_SHARE
     * of the backlog's size limit. */
    TAILS_SHARE = 4,
    /* The buffer of a partition's newest change records counts as full when less than 1/SLACK_SHARE
     * of its usual size (chunk_bytes) is free. */
    SLACK_SHARE = 8,
};

/* A run of one partition's change records that are dropped together.  Records with the same commit
 * timestamp are never split between chunks. */
struct chunk {
    struct list in_track, by_age;
    struct track *track;
    struct buffer records;
    struct change_marks marks;
    uint64_t time_ms;
    /* True if this chunk is only a placeholder for records that are missing. */
    bool is_gap;
};

/* An open cross-group transaction, which mirrors one of the partition's prepared records
 * (db/prepared_transactions.h). */
struct open {
    struct txn_id id;
    /* A stamp (logical timestamp) that is known to be below the stamp of the transaction's commit
     * decision. */
    uint64_t before;
    bool is_decided, is_seen;
};

/* The change records of one partition.  It holds all records with a commit timestamp above `from`,
 * up to and including `through`. */
struct track {
    /* The newest records, which have not been moved into a chunk yet. */
    struct buffer tail;
    uint64_t from, through;
    /* The number of bytes of `tail`, the buffer of the newest records, that are included in
     * backlog->bytes. */
    size_t counted;
    bool is_recording;
    uint32_t open_count, open_capacity;
    /* The partition's open cross-group transactions.  The array is owned by this struct. */
    struct open *open;
    struct list chunks;
    /* Commit timestamps below this one may have been assigned twice, after a leader lost its
     * logical clock, so reads cannot start below it. */
    uint64_t floor;
    /* The time of the partition's newest record. */
    uint64_t time_ms;
    /* The commit timestamp at which the last reader of the change records stopped. */
    uint64_t read_stamp;
    /* The offset in `tail`, the buffer of the newest records, at which the last reader stopped. */
    size_t read_size;
    /* The log index and commit timestamp up to which the process before the restart had already
     * recorded changes. */
    uint64_t loaded_index, loaded_stamp;
};

struct backlog {
    struct shard *shard;
    struct propagator *propagator;
    struct change_listener listener;
    /* The chunks of all partitions, oldest first. */
    struct list chunks;
    uint64_t bytes, limit_bytes, since_ms;
    /* The node's logical clock when the saved change records were loaded after a restart, or 0 if
     * none were loaded. */
    uint64_t loaded_at;
    size_t chunk_bytes;
    /* The change records of the partition whose log entry is being applied, or NULL if that entry
     * is not being recorded. */
    struct track *current;
    /* The offset in current->tail at which the change record of the log entry being applied
     * begins. */
    size_t begun;
    /* The count of checksum failures (seals_broken) before the current log entry was applied. */
    uint64_t broken;
    /* The change records of each partition, indexed by partition number. */
    struct track tracks[];
};

/* ── chunks ──────────────────────────────────────────────────────────────────────────────────── */

static struct change_marks marks_of(const struct track *track)
{
    struct change_marks marks = { track->through, track->through };
    for (uint32_t i = 0; i < track->open_count; i++) {
        if (!track->open[i].is_decided && track->open[i].before < marks.settled) {
            marks.settled = track->open[i].before;
        }
    }
    return marks;
}

static void tail_count(struct backlog *backlog, struct track *track)
{
    backlog->bytes = backlog->bytes - track->counted + track->tail.capacity;
    track->counted = track->tail.capacity;
}

static void chunk_add(struct backlog *backlog, struct chunk contents)
{
    struct chunk *chunk = mem_alloc(sizeof(*chunk));
    *chunk = contents;
    list_push(&chunk->track->chunks, &chunk->in_track);
    list_push(&backlog->chunks, &chunk->by_age);
    backlog->bytes += sizeof(*chunk) + chunk->records.capacity;
}

/* Moves the partition's newest change records (its tail) into a new chunk.  The caller ensures that
 * no later record will have the commit timestamp track->through. */
static void tail_close(struct backlog *backlog, struct track *track)
{
    struct buffer *tail = &track->tail;
    if (tail->size == 0) {
        buffer_free(tail);
    } else {
        if (tail->capacity - tail->size > backlog->chunk_bytes / SLACK_SHARE) {
            tail->data = mem_realloc(tail->data, tail->size);
            tail->capacity = tail->size;
        }
        struct chunk chunk = {
            .track = track, .records = *tail, .marks = marks_of(track), .time_ms = track->time_ms
        };
        chunk_add(backlog, chunk);
        *tail = (struct buffer){ 0 };
    }
    track->read_size = 0;
    tail_count(backlog, track);
}

static bool tail_is_full(const struct backlog *backlog, const struct track *track)
{
    return track->tail.size >= backlog->chunk_bytes - backlog->chunk_bytes / SLACK_SHARE;
}

/* Frees a chunk, which must be the oldest chunk of its partition. */
static void chunk_drop(struct backlog *backlog, struct chunk *chunk)
{
    chunk->track->from = chunk->marks.through;
    backlog->since_ms = chunk->time_ms > backlog->since_ms ? chunk->time_ms : backlog->since_ms;
    backlog->bytes -= sizeof(*chunk) + chunk->records.capacity;
    list_remove(&chunk->in_track);
    list_remove(&chunk->by_age);
    buffer_free(&chunk->records);
    mem_free(chunk);
}

static void track_clear(struct backlog *backlog, struct track *track)
{
    tail_close(backlog, track);
    for (struct list *at = track->chunks.next, *next = NULL; at != &track->chunks; at = next) {
        next = at->next;
        chunk_drop(backlog, OWNER_OF(at, struct chunk, in_track));
    }
    track->from = track->through = track->loaded_index = track->loaded_stamp = 0;
    track->open_count = 0;
    track->is_recording = false;
}

/* Moves oversized buffers of the partitions' newest change records into chunks, so that their large
 * records can be dropped.  A buffer whose newest commit timestamp is `open_from` or later stays
 * open, because more records with that timestamp may follow. */
static void tails_close(struct backlog *backlog, uint64_t open_from)
{
    for (uint32_t i = 0; i < backlog->shard->keyspace.count; i++) {
        struct track *track = &backlog->tracks[i];
        if (track->tail.capacity > backlog->chunk_bytes && track->through < open_from) {
            tail_close(backlog, track);
        }
    }
}

static bool trim(struct backlog *backlog)
{
    for (struct list *at = backlog->chunks.next, *next = NULL;
         backlog->bytes > backlog->limit_bytes && at != &backlog->chunks; at = next) {
        next = at->next;
        chunk_drop(backlog, OWNER_OF(at, struct chunk, by_age));
    }
    return backlog->bytes <= backlog->limit_bytes;
}

/* ── open transactions ───────────────────────────────────────────────────────────────────────── */

/* Marks a transaction as seen in the partition's list of open transactions, and adds it if it is
 * missing.  Returns true if it was added. */
static bool open_see(struct track *track, struct open seen)
{
    for (uint32_t i = 0; i < track->open_count; i++) {
        struct open *open = &track->open[i];
        if (txn_id_equal(open->id, seen.id) && open->is_decided == seen.is_decided) {
            open->is_seen = true;
            return false;
        }
    }
    ARRAY_RESERVE(track->open, track->open_count, track->open_capacity, 4);
    track->open[track->open_count++] = seen;
    return true;
}

/* Flags the change record as a cross-group transaction's commit decision (RECORD_DECISION) or as a
 * participant's writes (RECORD_PART), by comparing the partition's prepared transactions with those
 * from before the log entry.  A decision, or an entry with a request ID (origin), is never a
 * participant's: it commits the deciding partition's own writes. */
static void open_follow(struct track *track, const struct kv *kv, bool has_origin,
                        struct change_record *record)
{
    struct prepared prepared;
    for (struct wire all = prepared_all(kv); prepared_next(&all, &prepared);) {
        struct open seen = { .id = prepared.id,
                             .before = record->stamp - 1,
                             .is_decided = (prepared.flags & PREPARED_DECIDED) != 0,
                             .is_seen = true };
        if (open_see(track, seen) && seen.is_decided) {
            record->flags |= RECORD_DECISION;
            record->id = seen.id;
        }
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < track->open_count; i++) {
        struct open open = track->open[i];
        if (open.is_seen) {
            open.is_seen = false;
            track->open[kept++] = open;
        } else if (!open.is_decided && !has_origin && (record->flags & RECORD_DECISION) == 0 &&
                   (record->count > 0 || record->flags != 0)) {
            record->flags |= RECORD_PART;
            record->id = open.id;
        }
    }
    track->open_count = kept;
}

/* ── recording ───────────────────────────────────────────────────────────────────────────────── */

/* Handles a partition that has reached the commit timestamp `stamp` without its log entries being
 * recorded.  After a restart that is normal, and leaves a gap.  Later the cause may be a repair, so
 * the old records are dropped as unreliable. */
static void track_skip(struct backlog *backlog, struct track *track, uint64_t stamp)
{
    if (track->loaded_stamp == 0 || stamp < track->through ||
        track->through > stamp_later(backlog->loaded_at, track->loaded_stamp)) {
        track_clear(backlog, track);
        track->from = stamp;
        return;
    }
    tail_close(backlog, track);
    chunk_add(backlog, (struct chunk){ .track = track, .marks = marks_of(track) });
    chunk_add(backlog, (struct chunk){ .track = track, .marks.through = stamp, .is_gap = true });
    track->open_count = 0;
}

/* Advances the partition's change records to the commit timestamp that its group has applied, and
 * starts recording if it has not started yet.  It must be called between two log entries of the
 * group. */
static void track_follow(struct backlog *backlog, uint32_t partition)
{
    struct track *track = &backlog->tracks[partition];
    uint64_t stamp = shard_applied_stamp(backlog->shard, partition);
    if (stamp != 0 && !track->is_recording) {
        struct change_record earlier = { .stamp = 1 };
        uint64_t broken = seals_broken;
        track_skip(backlog, track, stamp);
        open_follow(track, backlog->shard->keyspace.partitions[partition], /* has_origin= */ false,
                    &earlier);
        track->is_recording = seals_broken == broken;
    }
    track->through = stamp_later(track->through, stamp);
}

/* Returns true if the log entry was already recorded before the restart.  A cluster member may have
 * applied more entries before it stopped than its recovery knew to be committed. */
static bool is_loaded(const struct track *track, const struct entry *entry)
{
    return entry->stamp <= track->loaded_stamp && track->loaded_stamp != 0 &&
           entry->index <= track->loaded_index;
}

void backlog_miss(struct backlog *backlog, const struct entry *entry)
{
    struct track *track = &backlog->tracks[entry->group];
    if (is_loaded(track, entry)) {
        return;
    }
    if (entry->stamp == track->through && entry_is_of_keys(entry->kind)) {
        /* Only the beginning of this atomic batch was recorded, so the partition's change records
         * are unusable. */
        track_clear(backlog, track);
    }
    track->is_recording = false;
}

static void on_change(void *context, const struct key_change *change)
{
    struct backlog *backlog = context;
    if (UNLIKELY(change->kind == CHANGE_REPLACED)) {
        backlog->tracks[change->partition].is_recording = false;
    }
}

void backlog_begin(struct backlog *backlog, const struct entry *entry)
{
    struct track *track = &backlog->tracks[entry->group];
    backlog->current = NULL;
    if (UNLIKELY(!track->is_recording || is_loaded(track, entry))) {
        return;
    }
    if (UNLIKELY(entry->stamp < track->through)) {
        /* The commit timestamp has gone backwards, which means that the group's leader has lost its
         * logical clock. */
        track->floor = stamp_later(track->floor, track->through + 1);
        track_clear(backlog, track);
        return;
    }
    if (UNLIKELY(tail_is_full(backlog, track)) && entry->stamp > track->through) {
        tail_close(backlog, track);
    }
    if (UNLIKELY(track->tail.capacity == 0)) {
        track->tail.data = mem_alloc(backlog->chunk_bytes);
        track->tail.capacity = backlog->chunk_bytes;
    }
    backlog->current = track;
    backlog->begun = change_begin(&track->tail);
    backlog->broken = seals_broken;
    propagate_begin(backlog->propagator, entry, &track->tail,
                    backlog->limit_bytes < INT32_MAX ? backlog->limit_bytes : INT32_MAX);
}

/* Drops old records until the backlog is within its limit again.  Returns false if dropping all
 * other records is not enough. */
static bool make_room(struct backlog *backlog, struct track *track)
{
    if (track->tail.capacity > 2 * backlog->chunk_bytes) {
        track->tail.capacity = track->tail.size + CHANGE_HEAD_BYTES;
        track->tail.data = mem_realloc(track->tail.data, track->tail.capacity);
    }
    tail_count(backlog, track);
    if (!trim(backlog)) {
        tails_close(backlog, track->through);
    }
    return trim(backlog);
}

void backlog_end(struct backlog *backlog, const struct entry *entry)
{
    struct track *track = backlog->current;
    if (UNLIKELY(track == NULL)) {
        return;
    }
    struct propagated propagated = propagate_end(backlog->propagator);
    struct change_record record = {
        .stamp = entry->stamp,
        .time_ms = entry->time_ms,
        .count = propagated.count,
        .flags = UNLIKELY(propagated.flushed != NULL)
                     ? change_write_flushes(&track->tail, propagated.flushed)
                     : 0,
    };
    if (entry->kind == ENTRY_EFFECT) {
        open_follow(track, backlog->shard->keyspace.partitions[entry->group],
                    (entry->flags & ENTRY_HAS_ORIGIN) != 0, &record);
    }
    if (record.count == 0 && record.flags == 0) {
        track->tail.size = backlog->begun;
    } else {
        change_end(&track->tail, backlog->begun, &record);
        track->time_ms = entry->time_ms;
    }
    track->through = entry->stamp;
    prefetch(track->tail.data + track->tail.size, 2 * (size_t)CACHE_LINE_BYTES);
    if (UNLIKELY(propagated.is_lost || seals_broken != backlog->broken) ||
        (UNLIKELY(track->counted != track->tail.capacity) && !make_room(backlog, track))) {
        track_clear(backlog, track);
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* Appends the records that the read still wants to `out`, starting at offset `at`.  Returns false
 * if the size limit cut them off. */
static bool copy_records(const struct buffer *records, size_t at, struct backlog_read *left,
                         struct buffer *out)
{
    while (at < records->size && change_stamp(records->data + at) <= left->after) {
        at += change_size(records->data + at);
    }
    size_t skipped = left->skip < records->size - at ? left->skip : records->size - at;
    left->skip -= skipped;
    at += skipped;
    size_t size = records->size - at < left->bytes_max ? records->size - at : left->bytes_max;
    if (size > 0) {
        buffer_append(out, records->data + at, size);
    }
    left->bytes_max -= size;
    return at + size == records->size;
}

/* Returns true if the chunk at `at` is a placeholder for missing records.  `at` may be the end of
 * the list. */
static bool is_gap(const struct track *track, const struct list *at)
{
    return at != &track->chunks && OWNER_OF((uintptr_t)at, struct chunk, in_track)->is_gap;
}

enum backlog_status backlog_read(struct backlog *backlog, const struct backlog_read *read,
                                 struct buffer *out, struct change_marks *out_marks)
{
    struct track *track = &backlog->tracks[read->partition];
    track_follow(backlog, read->partition);
    if (!track->is_recording && read->after >= track->through) {
        return BACKLOG_NONE;
    }
    uint64_t from = stamp_later(track->from, stamp_later(track->floor, read->floor));
    uint64_t whole_from = from;
    const struct list *at = &track->chunks;
    while (at->previous != &track->chunks &&
           OWNER_OF(at->previous, struct chunk, in_track)->marks.through > read->after) {
        at = at->previous;
        const struct chunk *chunk = OWNER_OF((uintptr_t)at, struct chunk, in_track);
        whole_from = stamp_later(whole_from, chunk->is_gap ? chunk->marks.through : 0);
    }
    if (read->after < from || is_gap(track, at)) {
        *out_marks = (struct change_marks){ .through = whole_from };
        return BACKLOG_GONE;
    }
    struct backlog_read left = *read;
    for (; at != &track->chunks; at = at->next) {
        const struct chunk *chunk = OWNER_OF((uintptr_t)at, struct chunk, in_track);
        if (!copy_records(&chunk->records, 0, &left, out)) {
            return BACKLOG_CUT;
        }
        if (read->bytes_max - left.bytes_max > read->bytes_fair || is_gap(track, at->next) ||
            (read->skip > 0 && left.skip == 0)) {
            *out_marks = chunk->marks;
            return BACKLOG_MORE;
        }
    }
    size_t known = read->after >= track->read_stamp ? track->read_size : 0;
    if (!copy_records(&track->tail, known, &left, out)) {
        return BACKLOG_CUT;
    }
    track->read_stamp = track->through;
    track->read_size = track->tail.size;
    *out_marks = marks_of(track);
    return left.skip == 0 ? BACKLOG_ALL : BACKLOG_NONE;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct backlog *backlog_new(struct shard *shard)
{
    uint32_t count = shard->keyspace.count;
    struct backlog *backlog = mem_zalloc(sizeof(*backlog) + count * sizeof(struct track));
    backlog->shard = shard;
    backlog->propagator = propagator_new(&shard->keyspace);
    backlog->listener = (struct change_listener){ .on_change = on_change, .context = backlog };
    backlog->since_ms = shard->now_ms;
    changes_listen(&shard->keyspace.changes, &backlog->listener);
    list_init(&backlog->chunks);
    for (uint32_t i = 0; i < count; i++) {
        list_init(&backlog->tracks[i].chunks);
    }
    return backlog;
}

void backlog_free(struct backlog *backlog)
{
    if (backlog == NULL) {
        return;
    }
    for (uint32_t i = 0; i < backlog->shard->keyspace.count; i++) {
        track_clear(backlog, &backlog->tracks[i]);
        mem_free(backlog->tracks[i].open);
    }
    changes_unlisten(&backlog->shard->keyspace.changes, &backlog->listener);
    propagator_free(backlog->propagator);
    mem_free(backlog);
}

void backlog_tend(struct backlog *backlog, uint64_t limit_bytes)
{
    uint64_t count = backlog->shard->keyspace.count;
    uint64_t least = TAILS_SHARE * count * CHUNK_BYTES_MIN;
    backlog->limit_bytes = limit_bytes > least ? limit_bytes : least;
    backlog->chunk_bytes = CHUNK_BYTES_MAX;
    while (backlog->chunk_bytes * count > TAILS_BYTES_MAX ||
           backlog->chunk_bytes * count > backlog->limit_bytes / TAILS_SHARE) {
        backlog->chunk_bytes /= 2;
    }
    tails_close(backlog, UINT64_MAX);
    (void)trim(backlog);
    for (uint32_t i = 0; i < count; i++) {
        track_follow(backlog, i);
    }
}

uint64_t backlog_bytes(const struct backlog *backlog)
{
    return backlog->bytes;
}

uint64_t backlog_since_ms(const struct backlog *backlog)
{
    return backlog->since_ms;
}

/* ── restarts ────────────────────────────────────────────────────────────────────────────────── */

static void track_save(const struct track *track, uint64_t applied, struct state_file *state_file)
{
    state_file_put(state_file, applied > track->loaded_index ? applied : track->loaded_index);
    state_file_put(state_file, track->is_recording);
    state_file_put(state_file, track->from);
    state_file_put(state_file, track->through);
    state_file_put(state_file, track->floor);
    state_file_put(state_file, track->open_count);
    for (uint32_t i = 0; i < track->open_count; i++) {
        state_file_put(state_file, track->open[i].id.process);
        state_file_put(state_file, track->open[i].id.number);
        state_file_put(state_file, track->open[i].before);
        state_file_put(state_file, track->open[i].is_decided);
    }
}

static void track_load(struct track *track, uint64_t applied, struct state_file *state_file)
{
    track->loaded_index = state_file_take(state_file);
    track->is_recording = state_file_take(state_file) != 0 && applied <= track->loaded_index;
    track->from = state_file_take(state_file);
    track->through = track->loaded_stamp = state_file_take(state_file);
    track->floor = state_file_take(state_file);
    for (uint64_t left = state_file_take(state_file); left > 0 && state_file->error == 0; left--) {
        struct open open = { .id.process = state_file_take(state_file) };
        open.id.number = state_file_take(state_file);
        open.before = state_file_take(state_file);
        open.is_decided = state_file_take_up_to(state_file, 1) != 0;
        (void)open_see(track, open);
    }
}

void backlog_save(struct backlog *backlog, struct state_file *state_file)
{
    uint32_t count = backlog->shard->keyspace.count;
    state_file_put(state_file, backlog->since_ms);
    for (uint32_t i = 0; i < count; i++) {
        track_follow(backlog, i);
        tail_close(backlog, &backlog->tracks[i]);
        track_save(&backlog->tracks[i], shard_applied(backlog->shard, i), state_file);
        state_file_put(state_file, backlog->shard->groups[i].applied);
    }
    for (struct list *at = backlog->chunks.next; at != &backlog->chunks; at = at->next) {
        const struct chunk *chunk = OWNER_OF(at, struct chunk, by_age);
        state_file_put(state_file, (uint64_t)(chunk->track - backlog->tracks) + 1);
        state_file_put(state_file, chunk->marks.through);
        state_file_put(state_file, chunk->marks.settled);
        state_file_put(state_file, chunk->time_ms);
        state_file_put(state_file, chunk->is_gap);
        state_file_put_text(state_file, buffer_slice(&chunk->records));
    }
    state_file_put(state_file, 0);
}

bool backlog_load(struct backlog *backlog, struct state_file *state_file, uint64_t limit_bytes)
{
    uint32_t count = backlog->shard->keyspace.count;
    bool is_current = true;
    backlog_tend(backlog, limit_bytes);
    backlog->loaded_at = stamp_next(&backlog->shard->clock);
    backlog->since_ms = state_file_take(state_file);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t applied = backlog->shard->groups[i].applied;
        track_clear(backlog, &backlog->tracks[i]);
        track_load(&backlog->tracks[i], applied, state_file);
        is_current &= applied == state_file_take(state_file);
    }
    for (uint64_t place = 0; (place = state_file_take_up_to(state_file, count)) != 0;) {
        struct chunk chunk = { .track = &backlog->tracks[place - 1] };
        chunk.marks.through = state_file_take(state_file);
        chunk.marks.settled = state_file_take(state_file);
        chunk.time_ms = state_file_take(state_file);
        chunk.is_gap = state_file_take(state_file) != 0;
        chunk.records = state_file_take_text(state_file);
        chunk_add(backlog, chunk);
        (void)trim(backlog);
    }
    return is_current;
}

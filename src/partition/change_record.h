/*
 * change_record.h — the record of what one log entry has changed in one partition, in the format
 * that backlogs store and nodes send to each other.
 *
 *    0 u64 stamp    8 u64 time_ms   16 u32 size of the commands   20 u32 their count   24 u32 flags
 *   28 the commands (services/propagate/log_entry_to_commands.h)
 *      [u16 each high database that is flushed, and u16 their count; the size includes these]
 *      [u64, u64: the id of a transaction]
 *
 * The records of one atomic batch share a stamp (logical timestamp).  A transaction across groups
 * has the stamp of its DECISION record.  Its PART records are applied later, under locks that were
 * taken before the decision.
 *
 * Read next: change_backlog.h, changes/merge_partition_streams.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/database_set.h"
#include "db/prepared_transactions.h"

enum change_flag {
    /* A mask with one bit for each low database, which is set if the record's commit flushes that
     * database. */
    RECORD_FLUSHED = (1 << DATABASES_MIN) - 1,
    RECORD_FLUSHES_ALL = 1 << DATABASES_MIN,
    RECORD_DECISION = 2 << DATABASES_MIN,
    RECORD_PART = 4 << DATABASES_MIN,
    /* A list of flushed high databases follows the commands. */
    RECORD_FLUSHES_HIGH = 8 << DATABASES_MIN,
};

enum { CHANGE_HEAD_BYTES = 28, CHANGE_ID_BYTES = 16 };

struct change_record {
    uint64_t stamp, time_ms;
    uint32_t count;
    /* A combination of enum change_flag bits. */
    uint32_t flags;
    struct slice commands;
    /* The number of each high database that the commit flushes, as a u16. */
    struct slice flushed_high;
    /* The ID of the cross-group transaction, if the record has the flag RECORD_DECISION or
     * RECORD_PART. */
    struct txn_id id;
};

static inline bool change_has_id(uint32_t flags)
{
    return (flags & (RECORD_DECISION | RECORD_PART)) != 0;
}

static inline uint64_t change_stamp(const char *head)
{
    return load_u64(head);
}

static inline size_t change_size(const char *head)
{
    return CHANGE_HEAD_BYTES + (size_t)load_u32(head + 16) +
           (change_has_id(load_u32(head + 24)) ? CHANGE_ID_BYTES : 0u);
}

/* Returns true if the list of flushed high databases, if there is one, fits into the record.  All
 * change_size(head) bytes must be present. */
static inline bool change_is_sound(const char *head)
{
    uint32_t size = load_u32(head + 16);
    return (load_u32(head + 24) & RECORD_FLUSHES_HIGH) == 0 ||
           (size >= 2 && 2u * load_u16(head + CHANGE_HEAD_BYTES + size - 2) <= size - 2);
}

/* Decodes the change record at `head`, which must be whole and sound. */
static inline struct change_record change_read(const char *head)
{
    struct change_record record = {
        .stamp = change_stamp(head),
        .time_ms = load_u64(head + 8),
        .count = load_u32(head + 20),
        .flags = load_u32(head + 24),
        .commands = { head + CHANGE_HEAD_BYTES, load_u32(head + 16) },
    };
    if (change_has_id(record.flags)) {
        const char *id = record.commands.data + record.commands.size;
        record.id = (struct txn_id){ load_u64(id), load_u64(id + 8) };
    }
    if (UNLIKELY((record.flags & RECORD_FLUSHES_HIGH) != 0)) {
        const char *count = record.commands.data + record.commands.size - 2;
        size_t size = 2 * (size_t)load_u16(count);
        record.flushed_high = slice_make(count - size, size);
        record.commands.size -= size + 2;
    }
    return record;
}

/* Adds the databases that the record flushes one by one to the set. */
static inline void change_read_flushes(const struct change_record *record, struct database_set *set)
{
    for (uint32_t left = record->flags & RECORD_FLUSHED; left != 0; left &= left - 1) {
        database_set_add(set, (uint32_t)__builtin_ctz(left));
    }
    for (size_t at = 0; at < record->flushed_high.size; at += 2) {
        database_set_add(set, load_u16(record->flushed_high.data + at));
    }
}

/* Reserves the header of a new change record in the buffer, and returns its offset.  The caller
 * appends the record's commands next. */
static inline size_t change_begin(struct buffer *to)
{
    (void)buffer_reserve(to, CHANGE_HEAD_BYTES);
    to->size += CHANGE_HEAD_BYTES;
    return to->size - CHANGE_HEAD_BYTES;
}

/* Returns the flags of a record that flushes these databases.  It appends the list of the high ones
 * to the buffer, which must hold all of the record's commands. */
static inline uint32_t change_write_flushes(struct buffer *to, const struct database_set *flushed)
{
    if (database_set_is_full(flushed)) {
        return RECORD_FLUSHES_ALL;
    }
    uint32_t flags = 0;
    uint16_t count = 0;
    char bytes[2];
    for (uint32_t database = 0; database_set_next(flushed, &database); database++) {
        flags |= database < DATABASES_MIN ? 1u << database : RECORD_FLUSHES_HIGH;
        if (database >= DATABASES_MIN) {
            store_u16(bytes, (uint16_t)database);
            buffer_append(to, bytes, sizeof(bytes));
            count++;
        }
    }
    if (count > 0) {
        store_u16(bytes, count);
        buffer_append(to, bytes, sizeof(bytes));
    }
    return flags;
}

/* Finishes the change record that begins at offset `begun` by filling in its header.  The commands
 * are already in the buffer, so record->commands is not used. */
static inline void change_end(struct buffer *to, size_t begun, const struct change_record *record)
{
    char *head = to->data + begun;
    store_u64(head, record->stamp);
    store_u64(head + 8, record->time_ms);
    store_u32(head + 16, (uint32_t)(to->size - begun - CHANGE_HEAD_BYTES));
    store_u32(head + 20, record->count);
    store_u32(head + 24, record->flags);
    if (change_has_id(record->flags)) {
        char *id = buffer_reserve(to, CHANGE_ID_BYTES);
        store_u64(id, record->id.process);
        store_u64(id + 8, record->id.number);
        to->size += CHANGE_ID_BYTES;
    }
}

/* The stamps (logical timestamps) up to which a partition's change records are known to be
 * complete. */
struct change_marks {
    /* No further change record will have a commit timestamp up to this one. */
    uint64_t through;
    /* No further record of a participant's writes (RECORD_PART) will arrive for a cross-group
     * transaction that was decided up to this commit timestamp.  It is never above `through`. */
    uint64_t settled;
};

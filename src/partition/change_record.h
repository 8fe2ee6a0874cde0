/*
 * change_record.h — what one log entry has changed in one partition, as backlogs keep it and nodes
 * send it.
 *
 *    0 u64 stamp    8 u64 time_ms   16 u32 size of the commands   20 u32 their count   24 u32 flags
 *   28 the commands (services/propagate/propagate.h)   [u64, u64: the id of a transaction]
 *
 * The records of one batch share a stamp.  A transaction across groups has the stamp of its
 * DECISION.  Its PARTs are applied later, under locks that were taken before the decision.
 *
 * Read next: backlog.h, changes/merge.h.
 */
#pragma once

#include "db/prepared.h"

enum change_flag {
    RECORD_FLUSHED = (1 << DATABASES) - 1, /* a bit for each database that its commit empties */
    RECORD_FLUSHES_ALL = 1 << DATABASES,
    RECORD_DECISION = 2 << DATABASES,
    RECORD_PART = 4 << DATABASES,
};

enum { CHANGE_HEAD_BYTES = 28, CHANGE_ID_BYTES = 16 };

struct change_record {
    uint64_t stamp, time_ms;
    uint32_t count;
    uint32_t flags; /* enum change_flag */
    struct slice commands;
    struct txn_id id; /* of a DECISION or PART */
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

/* All change_size bytes are there. */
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
    return record;
}

/* Returns where the record begins.  Its commands are appended next. */
static inline size_t change_begin(struct buffer *to)
{
    (void)buffer_reserve(to, CHANGE_HEAD_BYTES);
    to->size += CHANGE_HEAD_BYTES;
    return to->size - CHANGE_HEAD_BYTES;
}

/* record->commands is not used. */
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

/* How far a partition's records go. */
struct change_marks {
    uint64_t through; /* there is no other record up to this stamp */
    uint64_t settled; /* nor will a PART come for a decision up to this one; <= through */
};

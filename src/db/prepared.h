/*
 * prepared.h — what a partition remembers of transactions across groups.
 *
 *   prepared   its keys are locked and its effects are kept, until its home has decided
 *   decided    at its home: it is committed, and not all other partitions have said that they know
 *
 * Both are records under one hidden key, and the effects are staged under others
 * (staged.h).  So they are in the log, in snapshots and in digests like any key, and go with
 * the partition through changes of leader, moves, splits and merges.
 *
 *   record   16 bytes id, varint flags, varint home, varint chunks, varint size and a list: of a
 *            prepared one the u64 hashes of its keys, ascending; of a decided one varint ranges
 *            of partitions, numbered like groups.  With PREPARED_READS then a second such list, of
 *            the keys that it has locked only for reading.  With PREPARED_INLINE then varint size,
 *            effects
 *
 * They change by the effect TRANSACTION (effect.h), whose key is the id.  Its value is a varint
 * and:
 *
 *   1 PREPARE   varint flags, varint home, the lists, varint the chunk's number, the chunk.
 *               With PREPARED_DRAFTED: how many drafts there will be, and an empty chunk
 *   2 COMMIT    applies the effects, and removes them and the record
 *   3 ABORT     only removes them
 *   4 DECIDE    the list
 *   5 FORGET    removes a decided record
 *
 * Read next: request/exec/txn/txn.h, partition/locks.h.
 */
#pragma once

#include "base/database.h"
#include "base/wire.h"
#include "storage/kv/kv_store.h"

struct staged;

struct txn_id {
    uint64_t process, number; /* of its coordinator */
};

static inline bool txn_id_equal(struct txn_id one, struct txn_id other)
{
    return one.process == other.process && one.number == other.number;
}

enum prepared_flag {
    PREPARED_WRITES = 1 << 0, /* else it has only read here, and others may read */
    PREPARED_WHOLE = 1 << 1,  /* all keys of the partition are locked */
    PREPARED_DECIDED = 1 << 2,
    PREPARED_INLINE =
        1 << 3, /* its effects are short, and stand in the record; cluster version 0.4 */
    PREPARED_DRAFTED = 1 << 4, /* its chunks are drafts, which other effects build; likewise */
    PREPARED_READS = 1 << 5,   /* it has read locks; cluster version 0.5 */
};

/* Each change of a partition's records copies all of them. */
enum { PREPARED_INLINE_BYTES_MAX = 1024 };

struct prepared {
    struct txn_id id;
    uint32_t flags; /* enum prepared_flag */
    uint32_t home;
    uint32_t chunks;
    struct slice list;
    struct slice reads;   /* with PREPARED_READS */
    struct slice effects; /* with PREPARED_INLINE */
};

/* The partition's records, for prepared_next; valid until its keys change.  If their memory is
 * damaged, they have failed. */
struct wire prepared_all(const struct kv *kv);
/* Fetches their memory for up to KV_PREFETCH_MAX partitions. */
void prepared_prefetch(const struct kv *const *partitions, uint32_t count);
bool prepared_next(struct wire *records, struct prepared *out);
bool prepared_find(const struct kv *kv, struct txn_id id, bool is_decided, struct prepared *out);

/* Appends a PREPARE, and stages record.effects from `done` on, as far as one entry takes them.
 * Returns how many of their bytes are done then. */
size_t prepared_stage(struct buffer *body, struct prepared record, size_t done,
                      uint8_t cluster_version);
/* One more effect at the end of a body. */
void prepared_append(struct buffer *body, const struct prepared *record, struct slice chunk);
void prepared_append_finish(struct buffer *body, struct txn_id id, bool is_committed);
void prepared_append_decide(struct buffer *body, struct txn_id id, struct slice partitions);
void prepared_append_forget(struct buffer *body, struct txn_id id);

/* The hashes of the keys that a body is going to write, if it begins with a COMMIT. */
struct slice prepared_keys_committed(const struct kv *kv, struct slice body);

/* For effect.c.  The effects that the value of a TRANSACTION brings; perhaps none. */
struct slice prepared_chunk(struct slice value);
/* For effect.c.  Effects that are to be applied now are put into `due`.  False, or a broken seal
 * was counted: it is not applied. */
MUST_USE bool prepared_apply(struct kv *kv, struct slice id, struct slice value, uint64_t version,
                             struct staged *due);

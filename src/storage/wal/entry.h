/*
 * entry.h — one log entry: the unit of replication, of the AOF and of apply.
 *
 * The encoded bytes are made once, by the leader; the same bytes go into its AOF, into the
 * followers' AOFs and through apply.  Layout (little-endian, docs/internals/FORMAT-DISK.md):
 *
 *    0 u64 index     8 u64 term     16 u64 time_ms     24 u8 kind   25 u8 flags   26 u16 group
 *   28 u32 seed     [32 u64 node, u64 boot, u64 seq, u64 floor: ENTRY_HAS_ORIGIN]
 *   [u64 stamp: the kind has the bit ENTRY_STAMPED]   body ...
 *
 * The upper seven bits of the flags are the cluster version (base/features.h); 0: 0.2 or before.
 *
 * time_ms is the wall clock of the leader, and may go back in a group.  seed is what apply may use
 * as randomness; of a write that its client numbered it tells the request (client_sessions.h).  The
 * origin says who wants the write and which of its writes it is, so that one sent twice runs once
 * (sessions.h); every seq of that node and boot below floor is settled: nobody will send it again.
 * floor <= seq.  A checksum travels beside these bytes (the AOF record's or the message's).
 *
 * An ENTRY_COMMANDS stands for several of ENTRY_COMMAND with one index, term and time.  Its seed is
 * their number, and its stamp that of the last.  Its body has, for each:
 *
 *    0 u16 size of the body   2 u16 partition (+ 32768: it has an origin)   4 u32 seed
 *    8 u64 stamp   [16 the origin]   body ...
 */
#pragma once

#include "base/compiler.h"
#include "base/endian.h"
#include "base/slice.h"

#include <stdint.h>

enum entry_kind {
    ENTRY_NOOP = 0,     /* no body: first entry of a term */
    ENTRY_COMMAND = 1,  /* varint opcode, varint argc, argc x (varint size, bytes): run at apply */
    ENTRY_EFFECT = 2,   /* resulting values: a list of puts and deletes (db/effect.h) */
    ENTRY_EXPIRE = 3,   /* varint count, count x u64 key hash: drop those expired at time_ms */
    ENTRY_CONFIG = 4,   /* replica set of the group */
    ENTRY_VERIFY = 5,   /* reserved: compare digests at this index */
    ENTRY_META = 6,     /* the meta group's members and settings */
    ENTRY_BATCH = 7,    /* entries of partitions, each behind its size as u32: applied together */
    ENTRY_END = 8,      /* the group is to be split or merged (replication/split_merge_records.h) */
    ENTRY_COMMANDS = 9, /* commands that a leader has logged in one turn, each for another key */
};

enum { ENTRY_HAS_ORIGIN = 1 << 0 };
enum { ENTRY_HEADER_BYTES = 32, ENTRY_ORIGIN_BYTES = 32, ENTRY_STAMP_BYTES = 8 };
enum { ENTRY_TIME_AT = 16, ENTRY_KIND_AT = 24, ENTRY_SEED_AT = 28, ENTRY_STAMPED = 128 };

struct entry {
    uint64_t index; /* 1, 2, 3 ... within the group; 48 bits */
    uint64_t term;
    uint64_t time_ms; /* wall clock of the leader */
    /* base/hybrid_clock.h.  0: none, as in a standalone node's log, in the parts of a batch, in
     * Raft's own entries, and before cluster version 0.4. */
    uint64_t stamp;
    enum entry_kind kind;
    uint8_t flags;
    uint8_t cluster_version; /* under which it was written; to the writer 0 is as good as 0.2 */
    uint16_t group;          /* the partition it is about; else the group whose log it is in */
    uint32_t seed;
    uint64_t origin_node, origin_boot, origin_seq, origin_floor; /* valid with ENTRY_HAS_ORIGIN */
    struct slice body; /* borrowed from the encoded bytes */
};

static inline size_t entry_header_size(const struct entry *entry)
{
    return ENTRY_HEADER_BYTES + ((entry->flags & ENTRY_HAS_ORIGIN) != 0 ? ENTRY_ORIGIN_BYTES : 0u) +
           (entry->stamp != 0 ? ENTRY_STAMP_BYTES : 0u);
}

static inline enum entry_kind entry_kind_of(const char *encoded)
{
    return (enum entry_kind)(encoded[ENTRY_KIND_AT] & (ENTRY_STAMPED - 1));
}

/* Writes the header (entry_header_size bytes); the body follows it. */
void entry_header_write(const struct entry *entry, char *to);
/* Decodes untrusted bytes; false when they are no entry (too short, unknown version or kind).
 * Unknown kinds are an error and never skipped. */
[[nodiscard]] bool entry_decode(struct slice bytes, struct entry *out_entry);

enum { ENTRY_PART_HEAD_BYTES = 4 };

/* Takes the bytes of the next entry off the body of an ENTRY_BATCH; false: no whole one is left. */
[[nodiscard]] bool entry_next_part(struct slice *left, struct slice *out_bytes);

enum {
    ENTRY_COMMAND_HEAD_BYTES = 16,
    ENTRY_COMMAND_HAS_ORIGIN = 1 << 15,
    /* What entry_join_begin adds at most. */
    ENTRY_JOIN_BYTES_MAX = 2 * ENTRY_COMMAND_HEAD_BYTES + ENTRY_ORIGIN_BYTES,
};

/* For how many entries it stands. */
static inline uint32_t entry_weight_of(const char *encoded)
{
    return entry_kind_of(encoded) == ENTRY_COMMANDS ? load_u32(encoded + ENTRY_SEED_AT) : 1;
}

/* Whether the command has the time and the cluster version of the encoded entry. */
bool entry_may_join(const char *encoded, const struct entry *command);
/* Adds a command to an encoded ENTRY_COMMANDS of the group, or to an ENTRY_COMMAND, which becomes
 * one.  All have stamps, and bodies below 64 KiB.  Returns where the command's body goes. */
char *entry_join_begin(char *encoded, size_t size, uint32_t group, const struct entry *command);
void entry_join_end(const struct entry *command, char *body, size_t body_size);

static inline size_t entry_command_head_size(const struct entry *command)
{
    return ENTRY_COMMAND_HEAD_BYTES +
           ((command->flags & ENTRY_HAS_ORIGIN) != 0 ? ENTRY_ORIGIN_BYTES : 0u);
}

static inline bool entry_origin_read(struct entry *entry, const char *from)
{
    entry->origin_node = load_u64(from);
    entry->origin_boot = load_u64(from + 8);
    entry->origin_seq = load_u64(from + 16);
    entry->origin_floor = load_u64(from + 24);
    return entry->origin_floor <= entry->origin_seq;
}

/* Takes the next command off the untrusted body of an ENTRY_COMMANDS; false: no whole one is left.
 */
[[nodiscard]] static ALWAYS_INLINE bool entry_next_command(struct entry *commands,
                                                           struct entry *out)
{
    struct slice left = commands->body;
    if (left.size < ENTRY_COMMAND_HEAD_BYTES) {
        return false;
    }
    size_t size = load_u16(left.data);
    uint16_t partition = load_u16(left.data + 2);
    out->index = commands->index;
    out->term = commands->term;
    out->time_ms = commands->time_ms;
    out->stamp = load_u64(left.data + 8);
    out->kind = ENTRY_COMMAND;
    out->flags = partition >= ENTRY_COMMAND_HAS_ORIGIN ? ENTRY_HAS_ORIGIN : 0;
    out->cluster_version = commands->cluster_version;
    out->group = partition % ENTRY_COMMAND_HAS_ORIGIN;
    out->seed = load_u32(left.data + 4);
    out->origin_node = out->origin_boot = out->origin_seq = out->origin_floor = 0;
    size_t head = entry_command_head_size(out);
    if (left.size < head + size ||
        (out->flags != 0 && !entry_origin_read(out, left.data + ENTRY_COMMAND_HEAD_BYTES))) {
        return false;
    }
    out->body = slice_make(left.data + head, size);
    commands->body = slice_make(left.data + head + size, left.size - head - size);
    return true;
}

/* Whether it changes the keys of the partition that it names. */
static inline bool entry_is_of_keys(enum entry_kind kind)
{
    return kind == ENTRY_COMMAND || kind == ENTRY_EFFECT || kind == ENTRY_EXPIRE;
}

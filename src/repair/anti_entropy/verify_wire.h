/*
 * verify_wire.h — what nodes say to each other when they compare their replicas, as bytes.  Pure.
 *
 * All on the RAFT channel, little-endian:
 *
 *   LOOK     u64 id, u16 group, u8 mode, u8 bits, u64 path, u64 mask, u64 salt, u64 index,
 *            u64 term, u64 disputed
 *   SEEN     u64 id, u16 group, u8 flags (1 good, 2 cut), u8 0, u32 answers, u64 root,
 *            u64 rotten, then pairs of u64
 *   MEND     u64 id, u16 group, u8 part (0 hashes, 1 entries, 2 answers, 3 end), u8 0, then: u64
 *            hashes; bytes of a block (snapshot_block.h); those of the remembered answers
 *            (sessions.h); u32 hashes, u32 entries in all, or nothing: it has failed.
 *            Part 4 goes the other way, from a leader that is to be mended: the hashes it wants.
 *            So does part 2 with nothing behind it: the leader wants the remembered answers
 *   ASK      see verify_ask.c
 *   TOLD     likewise
 *   SUSPECT  u16 group, u64 leaves: to its leader
 *
 * The path, bits and masks are of the tree (tree.h).
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "repair/merkle/judge.h"
#include "repair/merkle/tree.h"

enum { /* RAFT channel */
       PEER_FRAME_VERIFY_LOOK = 42,
       PEER_FRAME_VERIFY_SEEN,
       PEER_FRAME_VERIFY_MEND,
       PEER_FRAME_VERIFY_ASK,
       PEER_FRAME_VERIFY_TOLD,
       PEER_FRAME_VERIFY_SUSPECT,
};

enum {
    VERIFY_LOOK_BYTES = 60,
    VERIFY_SEEN_BYTES = 32, /* and the pairs */
    VERIFY_MEND_BYTES = 12, /* and what it brings */
    VERIFY_SUSPECT_BYTES = 10,
};

/* What a leader wants to know of a replica as of one index of the log. */
enum verify_mode {
    VERIFY_KEPT, /* the sums that the root's children have, as kept with every write */
    VERIFY_SUMS, /* the children in `mask` are read: {kept, read} for each; kept: the root's only */
    VERIFY_KEYS, /* every key in the node: {hash, digest} */
    VERIFY_HOLD, /* it stays at the index: something is to be mended there */
    VERIFY_MODES,
};

struct verify_look {
    uint64_t id;
    uint32_t group;
    enum verify_mode mode;
    struct repair_node node;
    uint64_t mask;
    uint64_t salt;        /* which parts of very large values are read */
    uint64_t index, term; /* of the entry that was applied last */
    uint64_t disputed;    /* struct group, as the leader has it */
    bool is_unpinned;     /* there is no other replica: it is read while writes go on; not sent */
};

struct verify_seen {
    uint64_t id;
    uint32_t group;
    bool is_good;     /* else it could not: it is behind or ahead, or has nothing */
    bool is_cut;      /* there were too many keys: look deeper */
    uint32_t entries; /* read; not sent */
    uint64_t root;    /* of the kept sums */
    uint64_t rotten;  /* leaves that were read and hold something else than was written */
    uint32_t answers; /* digest of those remembered, when the root's first child is read; else 0 */
    const struct repair_key *pairs; /* borrowed */
    uint32_t count;
};

enum verify_part {
    VERIFY_PART_HASHES,
    VERIFY_PART_ENTRIES,
    VERIFY_PART_ANSWERS,
    VERIFY_PART_END,
    VERIFY_PART_WANTED,
    VERIFY_PARTS
};

/* A frame MEND. */
struct verify_piece {
    uint64_t id; /* of the look */
    uint32_t group;
    enum verify_part part;
    struct slice body; /* borrowed */
};

/* A leader asks for entries with WANTED, and for the remembered answers with an empty ANSWERS.
 * A piece that carries answers is never empty. */
static inline bool verify_piece_is_request(const struct verify_piece *piece)
{
    return piece->part == VERIFY_PART_WANTED ||
           (piece->part == VERIFY_PART_ANSWERS && piece->body.size == 0);
}

void verify_look_write(const struct verify_look *look, char to[VERIFY_LOOK_BYTES]);
MUST_USE bool verify_look_read(struct slice body, struct verify_look *out);
/* Writes the head; the pairs follow it. */
void verify_seen_write(const struct verify_seen *seen, char to[VERIFY_SEEN_BYTES]);
/* The pairs are borrowed from `body`, which may lie anywhere: out->pairs is NULL, *out_pairs is
 * where they are. */
MUST_USE bool verify_seen_read(struct slice body, struct verify_seen *out, struct slice *out_pairs);
/* Writes VERIFY_MEND_BYTES and the body. */
void verify_piece_write(const struct verify_piece *piece, char *to);
MUST_USE bool verify_piece_read(struct slice frame, struct verify_piece *out);

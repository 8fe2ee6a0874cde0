/*
 * orphans.h — the requests of a leader's own clients that are under way when it is deposed.
 *
 * Other nodes number their writes and keep a copy, so they can simply ask the next leader.  A
 * leader saves that cost for its own clients.  It may therefore pass such a request on only when it
 * is sure that the first attempt will never be committed:
 *
 *   deposed      The requests become orphans, and go on waiting for their entries.
 *   overwritten  The entries are saved, since they are the only copies of plain commands.  They may
 *                still be committed by way of another replica (Raft, figure 8).
 *   ruled out    An entry of a later term is committed, and no earlier term can follow it.
 *
 * Meanwhile the node forwards nothing to the group, so that no request overtakes an orphan of its
 * connection.  If a successor is known but its entries do not get applied here, the node gives up:
 * the orphans then get the answer of their first attempt, which may be NOQUORUM.
 *
 * Read next: request/remote/deposed.c, which forwards those that are ruled out.
 */
#pragma once

#include "answer/pending.h"
#include "base/buffer.h"

struct consensus;
struct replica;

struct orphans {
    /* Orphans wait, or are ruled out and not yet forwarded. */
    bool hold_group;
    /* The node gives up at this time.  It is 0 while no successor is known. */
    uint64_t until_ms;
    /* The overwritten entries, as an array in order of term and index. */
    struct buffer entries;
    /* The orphans that are ruled out, as an array of struct pending. */
    struct buffer ruled_out;
};

/* The replica has stopped leading. */
void orphans_begin(struct consensus *consensus, struct replica *replica);
/* The entries from `index` on are about to be dropped. */
void orphans_save_entries(struct replica *replica, uint64_t index);
/* A committed entry of this term is about to be applied. */
void orphans_rule_out(struct replica *replica, uint64_t term);
/* Returns the encoded entry of a write that is ruled out. */
struct slice orphans_entry(const struct orphans *orphans, const struct pending *write);
/* The caller has emptied `ruled_out`.  The hold ends if no orphan is left, or the time is up. */
void orphans_review(const struct consensus *consensus, struct replica *replica);
/* The askers get no answer. */
void orphans_free(struct orphans *orphans);

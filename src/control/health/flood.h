/*
 * flood.h — brings a few bytes of each member to all others, by way of neighbours.
 *
 * Each member has one item, of which only the latest version counts; the list of members is one
 * more.  Who has a new version names it to its neighbours, and they ask for it if they lack it.  So
 * an item crosses few links, and nothing is sent while nothing changes, but for a sum of all
 * versions to one neighbour after the other.  Where sums differ, all versions are named.
 *
 * A member that hears of a later version of its own item (an earlier process wrote it) goes beyond
 * that one.  Frames of the RAFT channel, answered on the link that they came over:
 *
 *   FLOOD_SUM     u64 sum, u64 version of the list
 *   FLOOD_HAVE    (u64 origin, u64 version) ...                    origin 0: the list
 *   FLOOD_WANT    u64 origin ...
 *   FLOOD_ITEMS   (u64 origin, u64 version, u32 size, bytes) ...
 *
 * Read next: reports.h, which says what the bytes are.
 */
#pragma once

#include "base/node_index.h"
#include "base/node_set.h"
#include "meta/members.h"

struct peer_event;
struct peers;

enum {
    PEER_FRAME_FLOOD_SUM = 120,
    PEER_FRAME_FLOOD_HAVE,
    PEER_FRAME_FLOOD_WANT,
    PEER_FRAME_FLOOD_ITEMS,
};

enum { FLOOD_LIST = MEMBERS_MAX }; /* the place of the list's item */

struct flood_item {
    uint64_t origin, incarnation;
    uint64_t version; /* 0: there is none */
    uint64_t asked_version, asked_ms;
    struct buffer bytes;
};

/* Places are those in the list of members. */
struct flood {
    struct peers *peers;  /* borrowed */
    uint32_t count, self; /* self NODE_INDEX_NONE: this node is not listed */
    struct flood_item items[MEMBERS_MAX + 1];
    struct node_index index;
    struct node_set neighbours; /* the owner's to set */
    struct node_set arrived;    /* the owner's to clear */
    struct node_set untold;
    struct buffer list; /* a later one that has arrived; the owner's to take and to empty */
    uint64_t sum;
    uint64_t tell_ms, compare_ms; /* not before */
    uint32_t compare_at;
    struct buffer frame; /* scratch */
};

void flood_deinit(struct flood *flood);
/* The list has changed.  Items of members that have gone, or have another log, are dropped. */
void flood_follow(struct flood *flood, const struct members *members, uint64_t self);
/* This node's own item, or the list. */
void flood_put(struct flood *flood, uint32_t place, uint64_t version, struct slice bytes);

void flood_step(struct flood *flood, uint64_t now_ms);
uint64_t flood_deadline_ms(const struct flood *flood);
/* Compares with whoever is at the other end. */
void flood_compare(struct flood *flood, uint64_t link);
/* True: the frame was for us. */
bool flood_on_frame(struct flood *flood, const struct peer_event *event, uint64_t now_ms);

/*
 * use_reports.h — followers tell the leaders which keys their reads have used.
 *
 * A leader chooses the keys that a cache evicts, so under an LRU or LFU policy it has to know of
 * the reads that followers answer.  Each node collects them (storage/kv/key_uses.h), and sends a
 * batch to each leader at most every USE_REPORT_MS, or earlier if it fills up.
 *
 * A report is only a hint.  It is dropped if the leader is unknown or its link is behind, and
 * nobody acknowledges it.  The worst outcome is that a key is evicted too early.
 *
 * Below cluster version 0.8 there are no reports, and a cache's reads go to the leader instead.
 *
 * Read next: evict.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct peer_event;
struct shard;

/* The frame goes over the RAFT channel.  For each key it has a u64 hash, a u16 partition, and a u8
 * count of uses. */
enum { PEER_FRAME_USES = 58 };

struct use_reports {
    /* No batch is sent before this time, unless it fills up. */
    uint64_t next_ms;
    /* These count keys, each once for every batch that has it. */
    uint64_t sent, dropped;
};

/* Returns true if the node evicts by use, but could not learn of the reads of its followers. */
bool use_reports_are_lacking(const struct shard *shard);
/* A member calls this once in each iteration, after its reads have run. */
void use_reports_flush(struct use_reports *reports, struct shard *shard);
/* Returns true if the frame was a report. */
bool use_reports_on_frame(struct shard *shard, const struct peer_event *event);

/*
 * cold_load.h — a partition that may be larger than memory is loaded from the blocks of a snapshot.
 *
 * Values stay in memory while an allowance lasts.  The others leave stubs as soon as their block is
 * in.  Until cold_load_end gives the partition its file, none of them can be read.
 */
#pragma once

#include "storage/kv/kv_tier.h"

struct cold_load {
    struct kv *kv;
    _Atomic(int64_t) *allowance; /* borrowed: bytes; loads on other threads may share it */
    uint64_t kept_bytes;
    uint64_t settled_below; /* hashes */
};

/* Gives an empty kv a tier. */
struct cold_load cold_load_begin(struct kv *kv, _Atomic(int64_t) *allowance);
/* The entries of this block have gone into the kv. */
void cold_load_block(struct cold_load *load, struct slice body);
/* The file has all blocks.  Takes over the caller's reference. */
void cold_load_end(struct cold_load *load, struct kv_file *file);

/*
 * kv_unsettled.h — finds a partition's records of pops (base/database.h), and knows their ages.
 *
 * An age is a count of ticks since the record was last written.  It is this replica's own, and no
 * part of the partition's state, so no two clocks are ever compared.
 */
#pragma once

#include "base/buffer.h"
#include "storage/kv/kv_store.h"

uint64_t kv_unsettled_count(const struct kv *kv);
/* All records grow one tick older.  Appends the keys of those that have reached `age`, as long as
 * `out` has fewer than `most`; these begin at 0 again. */
void kv_unsettled_tick(struct kv *kv, uint64_t age, size_t most, struct buffer *out);

/*
 * kv_flush.h — flushes a database of any size at one moment, and removes its entries later.
 *
 * All databases of a partition share one table, so the entries of one of them can only be taken out
 * one by one.  A flush of many keys therefore leaves them in the table as *flushed entries*, which
 * no lookup, scan or count of keys shows.  kv_reclaim *sweeps* them away in the background.
 *
 * No entry is marked for that.  The database just loses its secondary table (kv_database_tables.h),
 * and keys that are written later go into a new one.  So an entry of that database is flushed if
 * the secondary table lacks it.  The old table tells the sweep where to look.  The main database
 * had none, so its sweep walks the primary table.
 *
 * Sweeping is local to a replica, and is neither logged nor saved.  The flush is one effect in the
 * log, and a snapshot has no flushed entries, so nothing is left to finish after a crash or a
 * change of leader.
 *
 * Until they are swept, flushed entries still count in kv_digests, in the tier's statistics, in
 * kv_module_types, and in all of kv_stats but `keys`, `volatile_keys` and `expire_ms_sum`.
 */
#pragma once

#include "storage/kv/kv_store.h"

/* Looks at about *budget entries, removes the flushed ones, and deducts that work from *budget.
 * Returns true if the partition has no flushed entries any more. */
bool kv_sweep(struct kv *kv, uint32_t *budget);
/* Removes all flushed entries at once. */
void kv_sweep_all(struct kv *kv);
bool kv_has_flushed(const struct kv *kv);

/* Returns kv_stats without the estimated size of the flushed entries in `key_bytes`, `value_bytes`
 * and `data_bytes`.  Memory limits go by this, so that a flush makes room at once. */
struct kv_stats kv_live_stats(const struct kv *kv);

/* Sweeps a batch of the entries that were flushed before the view began.  Returns true if none is
 * left.  Otherwise kv_view_next would first sweep all of them, and that may take long. */
bool kv_view_sweep(struct kv_view *view);

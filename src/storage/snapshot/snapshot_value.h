/*
 * snapshot_value.h — one value, taken out of a page of its snapshot file (snapshot_index.h).
 *
 * No checksum of the file covers a page by itself.  The stub checks the value (kv/kv_stub.h).
 */
#pragma once

#include "storage/kv/kv_store.h"
#include "storage/snapshot/snapshot_index.h"

/* The entry that the stub stands for, with its trees in `heap`.  `bytes` are those of `page`, and
 * untrusted.  NULL: they do not have it. */
struct kv_entry *snapshot_value_read(const struct snapshot_index *index, struct snapshot_span page,
                                     const char *bytes, const struct kv_entry *stub,
                                     struct tree_heap *heap);

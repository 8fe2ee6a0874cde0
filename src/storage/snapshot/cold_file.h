/*
 * cold_file.h — a snapshot file that is held open, so that cold values can be read from it.
 *
 * It is the kv_file of kv/kv_tier.h.  Reads pass the kernel's cache by, which would only hold a
 * second copy of what is in memory.  A read that fails, or brings something else than the stub
 * stands for, is made once more.
 *
 * The descriptor is open for as long as a partition, a view or a read needs it.  So nobody who
 * renames or deletes files has to know of it.
 *
 * Reads that block may come from any thread that owns the partition.  All else is the loop's.
 *
 * Read next: snapshot_index.h, cold_load.h.
 */
#pragma once

#include "io/io.h"
#include "storage/kv/kv_tier.h"
#include "storage/snapshot/snapshot_index.h"

struct cold_stats {
    _Atomic(uint64_t) reads, read_bytes, read_ns; /* of single values */
    _Atomic(uint64_t) blocking_reads;             /* of those: the loop has waited */
    _Atomic(uint64_t) failed_reads;               /* values that a second read has not brought */
};

/* What all files of a node share.  Begins with `io` and `hash_seed`. */
struct cold_files {
    struct io *io;
    uint64_t hash_seed;
    _Atomic(uint32_t) count;
    uint32_t busy;    /* operations under way: this struct owns their events, and outlives them */
    bool is_stopping; /* no more of them begin */
    struct cold_stats stats;
    /* A value has come into memory.  NULL until the loop runs: files are closed on the spot. */
    void (*on_load)(struct cold_files *files, uint32_t partition, uint64_t hash, uint64_t bytes);
};

/* Some pages of a file, on their way from the disk. */
struct cold_read;

struct kv_cursor {
    struct cold_read *now, *next; /* owned; either may be NULL */
};

/* What `descriptor` has to be opened with. */
enum { COLD_FILE_FLAGS = IO_FILE_RDONLY | IO_FILE_UNCACHED };

/* Takes over the descriptor, and the contents of *index.  The caller has one reference. */
struct kv_file *cold_file_new(struct cold_files *files, uint32_t partition, int descriptor,
                              struct snapshot_index *index);

/* Begins to read the page with this hash. */
struct cold_read *cold_read_begin(struct kv_file *file, uint64_t hash);
bool cold_read_is_done(const struct cold_read *read);
uint64_t cold_read_began_ns(const struct cold_read *read);
bool cold_read_is_of(const struct cold_read *read, const struct kv_file *file);
uint64_t cold_read_bytes(const struct cold_read *read); /* of its buffer */
/* Also while it is under way.  NULL is allowed. */
void cold_read_free(struct cold_read *read);

/* For events whose owner is `files`. */
void cold_files_on_event(struct cold_files *files, const struct io_event *event);

/*
 * point_in_time.h — point-in-time recovery: reconstructs the keys of a continuous backup as they
 * were at a given time.
 *
 * The commits after a base backup are replayed in this program's memory (cli_replay.h), where
 * nothing expires and nothing is evicted.  Only keys that a commit names are held; the others are
 * read straight from the base's files.  If even the changed keys do not fit, they are divided by
 * their hash into passes.  That is sound because a command of the change stream names at most one
 * key.
 *
 * The keys are delivered in parts: one for each pass, then one for each file of the base.
 */
#pragma once

#include "cli/archive/backup_metadata_files.h"
#include "cli/backup/cli_origin_cluster_info.h"
#include "cli/backup/cli_rdb_mmap_reader.h"
#include "cli/import/cli_script_catalog.h"

struct point_in_time;

struct point_in_time_facts {
    /* The directory of the base backup from which the replay starts. */
    const char *base;
    uint32_t parts;
    /* The approximate number of keys. */
    uint64_t keys;
    /* A hash that is equal for two points in time that yield the same keys, divided into the same
     * parts for point_in_time_walk. */
    uint64_t fingerprint;
    /* The latest state was requested, but a gap or a missing file makes some later changes
     * unreachable. */
    bool is_short;
    struct cli_catalog catalog;
    /* The users and settings recorded after the base backup.  If either is empty, the file saved
     * with that backup applies. */
    struct sidecars sidecars;
    /* The base backup's information about its source cluster, but with the highest key version of
     * all bases. */
    struct cli_origin origin;
};

/* Finds the point in time that the options name, verifies all files needed for it, and prints which
 * state it chose.  Returns NULL with the reason in *error.  The arguments must outlive the result,
 * and later errors go to *error too. */
struct point_in_time *point_in_time_open(const char *dir, const struct cli_move_options *options,
                                         struct buffer *error);
/* Frees `point_in_time`, which may be NULL. */
void point_in_time_free(struct point_in_time *point_in_time);
const struct point_in_time_facts *point_in_time_facts(const struct point_in_time *point_in_time);
/* Calls `fn` for each key of one part of the restored data, in the same order every time.  A part
 * is a share of the changed keys, or the unchanged keys of one file of the base backup.  Keys that
 * --match does not select may be included. */
[[nodiscard]] bool point_in_time_walk(struct point_in_time *point_in_time, uint32_t part,
                                      record_fn *fn, void *context);
/* Checks the options for a source that is not a continuous backup.  Returns false, with an error,
 * if they include --until. */
[[nodiscard]] bool point_in_time_is_not_asked(const char *path,
                                              const struct cli_move_options *options,
                                              struct buffer *error);

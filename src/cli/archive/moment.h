/*
 * moment.h — the keys of a continuous backup as they were at one time.
 *
 * The commits after a base are replayed in this program's memory (cli_replay.h), where nothing
 * expires and nothing is evicted.  Only keys that a commit names are held; the others go straight
 * from the base's files.  If even those are too many, they are divided by their hash into passes.
 * That is sound because a command of the stream names one key at most.
 *
 * The keys come in parts: one for each pass, then one for each file of the base.
 */
#pragma once

#include "cli/archive/sidecar.h"
#include "cli/backup/cli_files.h"
#include "cli/backup/cli_origin.h"
#include "cli/import/cli_catalog.h"

struct moment;

struct moment_facts {
    const char *base; /* its directory */
    uint32_t parts;
    uint64_t keys;        /* about */
    uint64_t fingerprint; /* the same for moments whose parts are the same */
    bool is_short;        /* the latest state was asked for, and later changes are out of reach */
    struct cli_catalog catalog;
    struct sidecars sidecars; /* where one is empty, the base's file holds */
    struct cli_origin origin; /* of the base, with the highest version of all bases */
};

/* Finds the moment that the options name, checks all files that it needs, and says which it is.
 * NULL: *error.  All arguments are borrowed, and later failures go to *error, too. */
struct moment *moment_open(const char *dir, const struct cli_move_options *options,
                           struct buffer *error);
void moment_free(struct moment *moment); /* NULL is allowed */
const struct moment_facts *moment_facts(const struct moment *moment);
/* In the same order each time.  Keys that --match does not select may be among them. */
MUST_USE bool moment_walk(struct moment *moment, uint32_t part, record_fn *fn, void *context);
/* For a source that is no continuous backup.  False: the options ask for a time. */
MUST_USE bool moment_is_not_asked(const char *path, const struct cli_move_options *options,
                                  struct buffer *error);

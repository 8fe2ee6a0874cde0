/*
 * cli_resume_checkpoint.h — saves how far an import has got, so that the same command can resume
 * after an interruption.
 *
 * The state is kept in the user's state directory ($XDG_STATE_HOME, else ~/.local/state), in one
 * small file for each pair of source and cluster, and is removed when the import is done.  It
 * includes a witness key that was written.  If that key is gone, the cluster was emptied meanwhile,
 * and the import starts over.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdint.h>

/* The state file has room for a witness key of this size. */
enum { RESUME_KEY_BYTES_MAX = 512 };

struct cli_resume {
    /* The path of the state file, or empty if the state cannot be saved. */
    char path[512];
    /* A hash that identifies the source's data.  If it differs from the saved hash, the import
     * starts over. */
    uint64_t source;
    /* The part of the source at which to resume: a file's index, or a server's index and a
     * database. */
    uint64_t part;
    /* The position within `part` at which to resume, such as a file offset or a SCAN cursor. */
    uint64_t position;
    uint64_t written, kept, expired, refused, module_keys;
    /* The database of `key`, the written key whose absence shows that the cluster was emptied. */
    uint32_t database;
    /* The witness key: a key that was written, and whose absence shows that the cluster was
     * emptied.  It is owned by this struct. */
    struct buffer key;
    uint64_t saved_ms;
    /* `import --follow` has told the user to switch the clients over, or may have. */
    bool was_ready;
    /* When the state that cli_resume_open has found was saved, by the wall clock. */
    uint64_t found_wall_ms;
};

/* Loads the saved state for importing `from` into `to`.  Returns true if an interrupted import of
 * the same source data was found. */
bool cli_resume_open(struct cli_resume *resume, const char *from, const char *to, uint64_t source);
void cli_resume_save(struct cli_resume *resume);
/* Deletes the state file, once the import is complete. */
void cli_resume_remove(struct cli_resume *resume);
void cli_resume_free(struct cli_resume *resume);

/*
 * cli_resume.h — where an import stopped, for the same command to go on there.
 *
 * It is kept in the user's state directory ($XDG_STATE_HOME, else ~/.local/state), one small file
 * for each pair of source and cluster, and removed when all is done.  With it stands a key that was
 * written: when that is gone, the cluster was emptied meanwhile, and all begins anew.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct cli_resume {
    char path[512];    /* "": there is no place for it */
    uint64_t source;   /* what the source is: another one begins anew */
    uint64_t part;     /* a file of several, a database */
    uint64_t position; /* in it */
    uint64_t written, kept, expired, refused, module_keys;
    uint32_t database; /* of the key */
    struct buffer key; /* one that was written; owned */
    uint64_t saved_ms;
};

/* Reads what there is about this source and cluster.  True: something was begun. */
bool cli_resume_open(struct cli_resume *resume, const char *from, const char *to, uint64_t source);
void cli_resume_save(struct cli_resume *resume);
/* All is done. */
void cli_resume_remove(struct cli_resume *resume);
void cli_resume_free(struct cli_resume *resume);

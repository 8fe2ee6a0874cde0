/*
 * scratch.h — a directory of real files for one test.
 */
#pragma once

#include "base/slice.h"
#include "test.h"

#include <ftw.h>
#include <sys/stat.h>

struct scratch {
    char dir[32];
};

static inline struct scratch scratch_new(void)
{
    struct scratch scratch = { "/tmp/minidb-archive-XXXXXX" };
    CHECK(mkdtemp(scratch.dir) != NULL);
    return scratch;
}

static inline int scratch_remove_one(const char *path, const struct stat *about, int kind,
                                     struct FTW *walk)
{
    (void)about;
    (void)kind;
    (void)walk;
    return remove(path);
}

static inline void scratch_free(const struct scratch *scratch)
{
    CHECK_EQ(nftw(scratch->dir, scratch_remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

static inline void file_put(const char *path, struct slice bytes)
{
    FILE *out = fopen(path, "we");
    CHECK(out != NULL);
    if (out != NULL) {
        CHECK(bytes.size == 0 || fwrite(bytes.data, bytes.size, 1, out) == 1);
        CHECK_EQ(fclose(out), 0);
    }
}

/*
 * cli_script_catalog.h — imports function libraries, scripts and search indexes (together, the
 * "catalog") into a cluster.
 *
 * They are collected while the source is read, and loaded after its keys.
 *
 * Read next: cli_import.h.
 */
#pragma once

#include "cli/import/cli_search_indexes.h"

/* The function libraries, scripts and search indexes to import.  A zeroed struct is valid and
 * empty. */
struct cli_catalog {
    /* The code of the source's function libraries and scripts, as lists for rdb_texts_next. */
    struct buffer libraries, scripts;
    /* The source has function libraries, but refuses to show their code. */
    bool has_untold;
    /* The definitions of the source's search indexes, in the format of cli_search_indexes.h. */
    struct buffer indexes;
    uint32_t libraries_loaded, scripts_loaded, indexes_defined;
    /* One message line for each library, script or index that could not be imported. */
    struct buffer left;
};

void cli_catalog_free(struct cli_catalog *catalog);
/* Adds a function library, replacing any library of the same name. */
void cli_catalog_add(struct cli_catalog *catalog, struct slice code);
void cli_catalog_add_all(struct cli_catalog *catalog, struct slice codes);
void cli_catalog_remove(struct cli_catalog *catalog, struct slice name);

/* Loads all libraries, scripts and indexes into the cluster, even if an earlier call has done so.
 * Returns false with the reason in load->error. */
[[nodiscard]] bool cli_catalog_write(struct cli_catalog *catalog, struct cli_load *load,
                                     const struct cli_move_options *options);
/* Prints the results of the last cli_catalog_write.  Returns true if everything was imported. */
bool cli_catalog_say(const struct cli_catalog *catalog);

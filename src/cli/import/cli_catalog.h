/*
 * cli_catalog.h — libraries of functions, scripts and indexes on their way into a cluster.
 *
 * They are collected while the source is read, and loaded behind its keys.
 *
 * Read next: cli_import.h.
 */
#pragma once

#include "cli/import/cli_indexes.h"

/* Zeroed it is empty. */
struct cli_catalog {
    struct buffer libraries, scripts; /* of the source: their code (rdb_texts_next) */
    bool has_untold;                  /* it has libraries, and does not show them */
    struct buffer indexes;            /* cli_indexes.h */
    uint32_t libraries_loaded, scripts_loaded, indexes_defined;
    struct buffer left; /* a line for what was not taken, each */
};

void cli_catalog_free(struct cli_catalog *catalog);
/* In place of the library of the same name. */
void cli_catalog_add(struct cli_catalog *catalog, struct slice code);
void cli_catalog_add_all(struct cli_catalog *catalog, struct slice codes);
void cli_catalog_remove(struct cli_catalog *catalog, struct slice name);

/* Loads all, also when it was done before.  False: load->error. */
MUST_USE bool cli_catalog_write(struct cli_catalog *catalog, struct cli_load *load,
                                const struct cli_move_options *options);
/* Says what the last cli_catalog_write did.  True: all was taken. */
bool cli_catalog_say(const struct cli_catalog *catalog);

/*
 * cli_indexes.h — the definitions of search indexes on their way into a cluster.
 *
 * A list of them is a buffer of texts (rdb_texts_next), each the packed words of an FT.CREATE or
 * an FT.ALIASADD.
 *
 * Read next: cli_catalog.h.
 */
#pragma once

#include "cli/load/cli_load.h"
#include "search/definitions.h"

struct cli_catalog;
struct source;

/* The whole command, for mem_free.  Its words point into `packed`. */
struct slice *cli_index_command(struct slice packed, uint32_t *out_count);

/* Each takes the place of the index with its name. */
void cli_indexes_add_all(struct buffer *list, struct slice others);
/* Into the order in which they can be created: aliases last. */
void cli_indexes_sort(struct buffer *list);
/* Repeats an FT.* command of the stream of changes.  False: it is none. */
bool cli_indexes_replay(struct buffer *list, uint32_t argc, const struct slice *argv);
/* Adds those of a running server to its import.  False: import->error. */
MUST_USE bool cli_indexes_read(struct source *source);
/* Creates them all, also when that was done before. */
void cli_indexes_write(struct cli_catalog *catalog, struct cli_load *load,
                       const struct cli_move_options *options);

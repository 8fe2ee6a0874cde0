/*
 * cli_search_indexes.h — imports the definitions of search indexes into a cluster.
 *
 * A list of definitions is a buffer of texts (rdb_texts_next).  Each text holds the packed
 * arguments of an FT.CREATE or an FT.ALIASADD.
 *
 * Read next: cli_script_catalog.h.
 */
#pragma once

#include "cli/bulk_load/cli_load.h"
#include "search/index_definitions.h"

struct cli_catalog;
struct source;

/* Unpacks a definition into the arguments of a full FT.CREATE or FT.ALIASADD.  The caller frees the
 * array with mem_free; the arguments point into `packed`. */
struct slice *cli_index_command(struct slice packed, uint32_t *out_count);

/* Adds the index definitions in `others` to `list`, each replacing any definition of the same
 * name. */
void cli_indexes_add_all(struct buffer *list, struct slice others);
/* Sorts the definitions into an order in which they can be created, with the aliases last. */
void cli_indexes_sort(struct buffer *list);
/* Applies an FT.* command from the change stream to the list of definitions.  Returns false if it
 * is not such a command. */
bool cli_indexes_replay(struct buffer *list, uint32_t argc, const struct slice *argv);
/* Adds the search indexes of a running source server to the definitions to be imported
 * (import->catalog).  Returns false with the reason in import->error. */
[[nodiscard]] bool cli_indexes_read(struct source *source);
/* Creates all search indexes that `catalog` has collected from the source in the cluster, even if
 * an earlier call has done so. */
void cli_indexes_write(struct cli_catalog *catalog, struct cli_load *load,
                       const struct cli_move_options *options);

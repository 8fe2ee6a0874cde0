/*
 * cli_pieces.h — the records of a partition, while the pieces of its READOUT come.
 *
 * A partition may be larger than memory.  Only the record that is not whole yet is held.
 */
#pragma once

#include "rdb/rdb_file.h"

struct cli_pieces {
    struct rdb_file file; /* has the libraries, scripts and indexes at the end */
    struct buffer bytes;  /* owned; ends with file.rest */
    size_t awaited;       /* so many are needed for the next try */
    bool has_last;
};

void cli_pieces_init(struct cli_pieces *pieces);
void cli_pieces_deinit(struct cli_pieces *pieces);
/* After an empty piece that is not the last it pauses: the server waits for its disk. */
void cli_pieces_add(struct cli_pieces *pieces, struct slice data, bool is_last);
/* END: there are no more until the next piece.  A record is valid until the next call of either. */
enum rdb_file_result cli_pieces_next(struct cli_pieces *pieces, struct rdb_record *out);

/*
 * client_commit.h — parses one commit of the stream of changes, in place.
 *
 *   +POSITION TIME_MS COUNT BYTES\r\n    then COUNT commands in RESP, of together BYTES bytes
 *
 * A commit is checked whole before any of it is handed out.  Memory grows with the bytes that are
 * there, never with an announced number.  Pure but for the heap.
 */
#pragma once

#include "base/position.h"
#include "client/cli_resp.h"

#include <minidb/minidb.h>

/* A zeroed struct is ready.  It keeps its memory from one commit to the next. */
struct client_commit {
    struct minidb_commit parsed; /* points into the input and into the arrays below */
    struct position position;
    struct buffer changes; /* of struct minidb_change */
    struct buffer words;   /* of struct minidb_text */
};

void client_commit_free(struct client_commit *commit);
/* Takes a commit from the front of *input, which moves only with CLI_PARSE_DONE.  Leaves out the
 * changes that do not match `pattern`, unless that is NULL. */
enum cli_parse client_commit_parse(struct client_commit *commit, struct slice *input,
                                   const char *pattern);

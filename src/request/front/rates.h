/*
 * rates.h — how many requests a second clients may send: each connection, each address, each
 * user, and all together.
 *
 * A request over a limit is answered with an error that says when the next one may come; nothing of
 * it was done or logged.  What manages the node (COMMAND_ADMIN) and what comes before a password is
 * free, so that a limit can be raised whatever goes on.
 *
 * Buckets of addresses lie in a table of fixed size.  When many more addresses are active than it
 * holds, those that were idle longest lose their place, and begin again with a full bucket.
 *
 * Read next: ../chaos/rate_limiter.h.
 */
#pragma once

#include "chaos/rate_limiter.h"

struct command;
struct config;
struct conn;

struct rate_source;

struct rates {
    bool is_on; /* some limit is set: else nothing here is called */
    uint32_t per_connection, per_address, per_user; /* a second; 0: no limit */
    struct rate_limiter node;
    struct rate_source *sources; /* owned; NULL: no limit for addresses or users */
    uint64_t refused;
};

/* The options have changed. */
void rates_set(struct rates *rates, const struct config *config);
void rates_deinit(struct rates *rates);

enum { RATES_ERROR_BYTES = 160 };
/* Counts a request.  False: it is over a limit, and `error` says so. */
bool rates_allow(struct rates *rates, struct conn *conn, const struct command *command,
                 uint64_t now_ns, char error[RATES_ERROR_BYTES]);
/* Whether rates_allow would return true.  It counts nothing. */
bool rates_have_room(struct rates *rates, struct conn *conn, const struct command *command,
                     uint64_t now_ns);

/*
 * client_filter.h — the filters by which CLIENT LIST and CLIENT KILL select connections.
 *
 * The filters are Valkey's.  A connection has to pass all of them.  If a filter is given twice, its
 * last value counts, except that ids accumulate.  No client is a master or a replica, or has a
 * capability.
 */
#pragma once

#include "command/command.h"

enum client_field {
    CLIENT_BY_ID,
    CLIENT_BY_TYPE,
    CLIENT_BY_ADDR,
    CLIENT_BY_LADDR,
    CLIENT_BY_IP,
    CLIENT_BY_USER,
    CLIENT_BY_NAME,
    CLIENT_BY_LIB_NAME,
    CLIENT_BY_LIB_VER,
    CLIENT_BY_DB,
    CLIENT_BY_FLAGS,
    CLIENT_BY_CAPA,
    /* The filters from here on have no negated (NOT-) form. */
    CLIENT_BY_MAXAGE,
    CLIENT_BY_IDLE,
    CLIENT_FIELDS,
};

struct client_condition {
    bool is_given;
    struct slice text;
    int64_t number;
    /* The client ids of an ID filter, allocated in the command's arena. */
    int64_t *ids;
    uint32_t ids_count;
};

struct client_filter {
    struct client_condition wanted[CLIENT_FIELDS], unwanted[CLIENT_FIELDS];
    bool skips_caller;
};

/* Parses the filters that follow the subcommand, and adds them to *filter.  Returns false after
 * replying with an error. */
[[nodiscard]] bool client_filter_parse(struct command_ctx *ctx, struct client_filter *filter);
bool client_filter_matches(const struct client_filter *filter, const struct command_ctx *ctx,
                           const struct conn *conn);

/*
 * items_commands.h — code shared by the commands of lists, sets, sorted sets and hashes.
 */
#pragma once

#include "db/notify/notify.h"

/* Runs a command such as HLEN, which replies with the number of items in the collection at
 * argv[1]. */
void items_count_run(struct command_ctx *ctx, enum kv_type type);
/* Runs a command such as HDEL, which removes the named members from a collection and replies with
 * the number removed. */
void items_remove_run(struct command_ctx *ctx, enum kv_type type, enum key_event event);

/* Parses the optional count of a command such as SPOP key [count], which defaults to 1.  Returns
 * false after replying with an error. */
[[nodiscard]] bool pop_count_read(struct command_ctx *ctx, int64_t *out);

struct mpop {
    /* The number of keys in the command, which begin at argv[2]. */
    uint32_t keys;
    bool is_last;
    uint64_t count;
};
/* Parses a command such as LMPOP numkeys key ... LEFT [COUNT count].  `first` and `last` are the
 * keywords for the two ends.  Returns false after replying with an error. */
[[nodiscard]] bool mpop_read(struct command_ctx *ctx, const char *first, const char *last,
                             struct mpop *out);

/* Finishes an edit with db_items_end, and raises the keyspace event if the collection was
 * changed. */
void items_end_write(struct command_ctx *ctx, struct slice key, struct items *items,
                     enum key_event event);
void items_end_removal(struct command_ctx *ctx, struct slice key, struct items *items,
                       enum key_event event);

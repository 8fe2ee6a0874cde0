/*
 * items_commands.h — what the commands of several collections do alike.
 */
#pragma once

#include "db/notify/notify.h"

/* HLEN key */
void items_count_run(struct command_ctx *ctx, enum kv_type type);
/* HDEL key member ... */
void items_remove_run(struct command_ctx *ctx, enum kv_type type, enum key_event event);

/* SPOP key [count]; without one it is 1.  False: the error has been written. */
MUST_USE bool pop_count_read(struct command_ctx *ctx, int64_t *out);

struct mpop {
    uint32_t keys; /* argv[2] is the first */
    bool is_last;
    uint64_t count;
};
/* Likewise LMPOP numkeys key ... LEFT [COUNT count], with these words for the two ends. */
MUST_USE bool mpop_read(struct command_ctx *ctx, const char *first, const char *last,
                        struct mpop *out);

/* db_items_end, and then the event if the collection was changed. */
void items_end_write(struct command_ctx *ctx, struct slice key, struct items *items,
                     enum key_event event);
void items_end_removal(struct command_ctx *ctx, struct slice key, struct items *items,
                       enum key_event event);

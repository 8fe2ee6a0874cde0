/*
 * notify.h — keyspace notifications: commands say what they did to a key, in Redis's words.
 *
 * An event becomes up to two messages, which go the way of all that a commit publishes.  So a
 * command that runs from the log tells each replica's subscribers, one in effects mode has its
 * events logged with its effects, and recovery tells nobody.
 *
 * A command notifies when it has written, and has no collection open.  While notifications are off
 * each call here costs one test of keyspace->event_classes.
 */
#pragma once

#include "base/event_classes.h"
#include "db/db.h"

enum key_event {
#define KEY_EVENT(ID, NAME, CLASS) NOTIFY_##ID,
#include "db/notify/key_events.def"
#undef KEY_EVENT
};

enum { NOTIFY_NO_KEY = -1 }; /* in place of an enum kv_type */

static inline bool notify_is_on(const struct command_ctx *ctx)
{
    return UNLIKELY(ctx->keyspace->event_classes != 0);
}

void notify_send(const struct command_ctx *ctx, enum key_event event, struct slice key);
void notify_send_if_gone(const struct command_ctx *ctx, struct slice key);
void notify_send_replaced(const struct command_ctx *ctx, struct slice key, int old_type,
                          enum kv_type type);
void notify_send_put(const struct command_ctx *ctx, struct slice key);

static inline void notify(const struct command_ctx *ctx, enum key_event event, struct slice key)
{
    if (notify_is_on(ctx)) {
        notify_send(ctx, event, key);
    }
}

/* For a change that may have emptied a collection: then "del" follows. */
static inline void notify_removal(const struct command_ctx *ctx, enum key_event event,
                                  struct slice key)
{
    if (notify_is_on(ctx)) {
        notify_send(ctx, event, key);
        notify_send_if_gone(ctx, key);
    }
}

/* db_delete, and "del" if there was a key. */
static inline bool notify_delete(struct command_ctx *ctx, struct slice key)
{
    bool is_deleted = db_delete(ctx, key);
    if (is_deleted) {
        notify(ctx, NOTIFY_DEL, key);
    }
    return is_deleted;
}

/* What the key holds before it is replaced, if anybody may want to know. */
static inline int notify_type(const struct command_ctx *ctx, struct slice key)
{
    const struct kv_entry *entry = notify_is_on(ctx) ? db_look_head(ctx, key) : NULL;
    return entry != NULL ? (int)kv_entry_type(entry) : NOTIFY_NO_KEY;
}

/* "overwritten" and "type_changed".  old_type: of notify_type. */
static inline void notify_replaced(const struct command_ctx *ctx, struct slice key, int old_type,
                                   enum kv_type type)
{
    if (UNLIKELY(old_type != NOTIFY_NO_KEY)) {
        notify_send_replaced(ctx, key, old_type, type);
    }
}

/* Of a key that was to be read; db_read and db_ask say so by themselves. */
static inline void notify_miss(const struct command_ctx *ctx, struct slice key)
{
    notify(ctx, NOTIFY_KEYMISS, key);
}

/* db_peek of a key that is read for another one. */
static inline const struct kv_entry *notify_peek(struct command_ctx *ctx, struct slice key)
{
    const struct kv_entry *entry = db_peek(ctx, key);
    if (entry == NULL) {
        notify_miss(ctx, key);
    }
    return entry;
}

/* As notify_type, for RENAME, COPY and RESTORE: in Redis what they replace is "new" as well. */
static inline int notify_renewing(const struct command_ctx *ctx, struct slice key)
{
    int type = notify_type(ctx, key);
    if (UNLIKELY(type != NOTIFY_NO_KEY)) {
        notify_send(ctx, NOTIFY_NEW, key);
    }
    return type;
}

/* Before a string takes the place of whatever the key holds; "set" is to follow the write. */
static inline void notify_setting(const struct command_ctx *ctx, struct slice key)
{
    notify_replaced(ctx, key, notify_type(ctx, key), KV_STRING);
}

/* db_items_end of what db_items_new has begun, with its events. */
void notify_store(struct command_ctx *ctx, enum key_event event, struct slice key,
                  struct items *items);

/* For db.c, before a key is put: "expired" for what was still stored there, and "new". */
static inline void notify_put(const struct command_ctx *ctx, struct slice key)
{
    if (notify_is_on(ctx)) {
        notify_send_put(ctx, key);
    }
}

/* The classes from now on.  Without K or E, or with nothing but them, there are none.  The listener
 * is for expiry and eviction; it lives as long as the keyspace. */
void notify_configure(struct keyspace *keyspace, struct change_listener *listener,
                      uint32_t classes);

/*
 * effect_internal.h — the effects that only an overlay writes (effect.h has their layout).
 */
#pragma once

#include "command/effect.h"

enum items_effect { ITEMS_FIRST, ITEMS_MORE, ITEMS_CHANGE, ITEMS_CHANGE_GROUPS };
enum key_effect { KEY_TAKE, KEY_PLACE };

void effect_append_messages(struct buffer *body, struct slice messages);
void effect_append_expiry(struct buffer *body, struct slice key, uint64_t expire_ms);
void effect_append_key(struct buffer *body, enum key_effect which, struct slice key);
/* Key, type, size and expiry are those of `entry`. */
void effect_append_items(struct buffer *body, enum items_effect which, const struct kv_entry *entry,
                         struct slice text);
void effect_append_ranges(struct buffer *body, const struct kv_entry *entry, struct slice ranges);

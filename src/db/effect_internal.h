/*
 * effect_internal.h — the effects that only an overlay writes (effect.h has their layout).
 */
#pragma once

#include "db/effect.h"

enum items_effect { ITEMS_FIRST, ITEMS_MORE, ITEMS_CHANGE, ITEMS_CHANGE_GROUPS };
enum key_effect { KEY_TAKE, KEY_PLACE };

void effect_append_messages(struct buffer *body, struct slice messages);
void effect_append_expiry(struct buffer *body, struct slice key, uint64_t expire_ms);
void effect_append_key(struct buffer *body, enum key_effect which, struct slice key);
/* Key, type, size and expiry are those of `entry`. */
void effect_append_items(struct buffer *body, enum items_effect which, const struct kv_entry *entry,
                         struct slice text);
void effect_append_ranges(struct buffer *body, const struct kv_entry *entry, struct slice ranges);

struct effect_draft {
    struct slice key;
    uint64_t expire_ms; /* it goes then, unless its partition is held (partition/pieces.h) */
};
/* Of the next part of a text, which is `wanted` bytes or a little more, or the rest. */
size_t effect_draft_text_size(size_t whole_size, size_t offset, size_t wanted);
/* Returns where the `size` bytes go. */
char *effect_append_draft_text(struct buffer *body, struct effect_draft draft, size_t whole_size,
                               size_t offset, size_t size);
void effect_append_draft_items(struct buffer *body, struct effect_draft draft, enum kv_type type,
                               bool is_first, struct slice text);
void effect_append_adopt(struct buffer *body, const struct kv_entry *entry, uint32_t number);
/* is_new: the change is that of an empty collection. */
void effect_append_adopt_items(struct buffer *body, const struct kv_entry *entry,
                               struct slice change, bool is_new, uint32_t first, uint32_t count);
void effect_append_adopt_messages(struct buffer *body, uint32_t number);
/* False: the body does not begin with a TRANSACTION. */
bool effects_read_transaction(struct slice body, struct slice *out_id, struct slice *out_change);
void effect_append_transaction(struct buffer *body, struct slice id, struct slice change);

/*
 * value_dispatch.c — see value_dispatch.h.
 */
#include "types/generic/value_dispatch.h"

#include "command/command.h"

const struct type_ops *type_ops_of(enum kv_type type)
{
    static const struct type_ops *const table[KV_TYPES] = {
#define TYPE(ID, id, ...) [KV_##ID] = &id##_type_ops,
#include "storage/types.def"
#undef TYPE
    };
    return table[type];
}

const char *encoding_name(const struct keyspace *keyspace, const struct kv_entry *entry)
{
    const struct type_ops *ops = type_ops_of(kv_entry_type(entry));
    return ops->encoding != NULL ? ops->encoding(entry, &keyspace->encodings) : "raw";
}

static enum rdb_result read_value(struct rdb_reader *reader, struct rdb_form form,
                                  struct items *items)
{
    uint64_t id = 0;
    bool is_module = form.number == RDB_FORM_MODULE;
    bool is_read = (!is_module || rdb_take_length(&reader->rest, &id)) &&
                   type_ops_of(form.type)->rdb_read(reader, form, items) &&
                   (!is_module || rdb_take_tag(reader, RDB_TAG_END));
    return rdb_result_of(reader, is_read);
}

enum rdb_result rdb_take_items(struct rdb_reader *reader, struct rdb_form form, struct items *items)
{
    if (items != NULL || type_is_collection(form.type)) {
        return read_value(reader, form, items);
    }
    /* A value that is not a plain collection can only be checked for consistency by building it. */
    struct rdb_loaded loaded;
    enum rdb_result result = rdb_load(&loaded, reader, form);
    rdb_unload(&loaded);
    return result;
}

enum rdb_result rdb_load(struct rdb_loaded *loaded, struct rdb_reader *reader, struct rdb_form form)
{
    loaded->memory_bytes = 0;
    loaded->heap = (struct tree_heap){ .memory_bytes = &loaded->memory_bytes };
    items_init(&loaded->items, form.type, &loaded->heap);
    return read_value(reader, form, &loaded->items);
}

void rdb_unload(struct rdb_loaded *loaded)
{
    items_drop(&loaded->items);
    while (tree_reclaim(&loaded->heap, UINT32_MAX)) {
    }
}

enum rdb_result rdb_check(struct rdb_reader *reader, uint64_t *out_text_bytes)
{
    struct rdb_form form;
    struct buffer room = { 0 };
    struct slice text = { 0 };
    enum rdb_result result = rdb_take_form(reader, &form);
    if (result == RDB_OK) {
        result = form.type == KV_STRING ? rdb_take_text(reader, &room, &text)
                                        : rdb_take_items(reader, form, NULL);
    }
    buffer_free(&room);
    *out_text_bytes = result == RDB_OK ? text.size : 0;
    return result;
}

enum rdb_result rdb_restore(struct command_ctx *ctx, struct slice key, uint64_t expire_ms,
                            struct rdb_reader *reader, struct rdb_form form)
{
    if (form.type == KV_STRING) {
        struct buffer room = { 0 };
        struct slice text;
        enum rdb_result result = rdb_take_text(reader, &room, &text);
        if (result == RDB_OK) {
            db_put(ctx, key, text, expire_ms);
        }
        buffer_free(&room);
        return result;
    }
    struct items items;
    db_items_new(ctx, key, form.type, &items);
    items.expire_ms = expire_ms;
    enum rdb_result result = read_value(reader, form, &items);
    items.is_changed = result == RDB_OK;
    db_items_end(ctx, key, &items);
    return result;
}

void rdb_put_form(struct buffer *out, const struct items *items, const struct rdb_dialect *dialect)
{
    const struct type_ops *ops = type_ops_of(items->type);
    unsigned char form = ops->rdb_form != NULL ? ops->rdb_form(items, dialect) : RDB_FORM_MODULE;
    buffer_append_byte(out, (char)form);
}

uint64_t rdb_put_part(struct buffer *out, const struct items *items, uint64_t cursor, size_t bytes,
                      const struct rdb_dialect *dialect)
{
    const struct type_ops *ops = type_ops_of(items->type);
    cursor = ops->rdb_write(out, items, cursor, bytes, dialect);
    if (cursor == 0 && ops->rdb_form == NULL) {
        rdb_put_length(out, RDB_TAG_END);
    }
    return cursor;
}

void rdb_put_items_for(struct buffer *out, const struct items *items,
                       const struct rdb_dialect *dialect)
{
    uint64_t cursor = 0;
    rdb_put_form(out, items, dialect);
    do {
        cursor = rdb_put_part(out, items, cursor, SIZE_MAX, dialect);
    } while (cursor != 0);
}

void rdb_put_items(struct buffer *out, const struct items *items)
{
    rdb_put_items_for(out, items, &rdb_own_dialect);
}

void rdb_put_entry(struct buffer *out, const struct kv_entry *entry, uint64_t now_ms)
{
    struct kv_scratch scratch;
    struct items items;
    if (kv_entry_type(entry) == KV_STRING) {
        rdb_put_text(out, kv_entry_value(entry, &scratch));
        return;
    }
    items_of(&items, entry);
    items.now_ms = now_ms;
    items.name = database_bare(kv_entry_key(entry));
    rdb_put_items(out, &items);
}

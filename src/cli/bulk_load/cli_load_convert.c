/*
 * cli_load_convert.c — converts values to the RDB encodings that a given version of Redis or Valkey
 * can read.
 *
 * Read next: rdb/rdb_dialect.h.
 */
#include "cli/bulk_load/cli_load.h"

#include <stdio.h>

/* Every server can read the RDB value types up to this number. */
enum { FORM_PLAIN_MAX = 4 };

enum load_conversion load_convert(const struct rdb_dialect *dialect, struct rdb_record *record,
                                  struct buffer *room)
{
    struct rdb_form form;
    if (load_unfit(record) != NULL || load_form(record, &form) != RDB_OK) {
        return LOAD_UNREADABLE;
    }
    if (record->form <= FORM_PLAIN_MAX) {
        return LOAD_FITS;
    }
    if (!rdb_dialect_supports(dialect, form)) {
        return LOAD_NO_SUCH_TYPE;
    }
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    struct rdb_loaded loaded;
    struct items *items = &loaded.items;
    bool is_read = rdb_load(&loaded, &reader, form) == RDB_OK;
    bool expires = is_read && items_first_expiry(items) != KV_NO_EXPIRY;
    enum load_conversion result = is_read ? LOAD_EXPIRED : LOAD_UNREADABLE;
    /* Drop the fields that have expired, because they would reappear if the target cannot store
     * their expiry times. */
    items->now_ms = cli_wall_ms();
    items->name = record->key;
    if (is_read && (!expires || items_count(items) > 0)) {
        result = expires && dialect->fields == RDB_FIELDS_NONE ? LOAD_WITHOUT_EXPIRIES : LOAD_FITS;
        room->size = 0;
        rdb_put_items_for(room, items, dialect);
        record->form = (unsigned char)room->data[0];
        record->value = slice_make(room->data + 1, room->size - 1);
    }
    rdb_unload(&loaded);
    return result;
}

/* Returns the RDB dialect of the server that sent this INFO text.  redis_version is tried last,
 * because minidb and Valkey report one too. */
static const struct rdb_dialect *dialect_in(struct slice info)
{
    static const char *const names[] = { "minidb", "valkey", "redis" };
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        char text[64];
        (void)snprintf(text, sizeof(text), "%s_version", names[i]);
        struct slice version = cli_info_field(info, text);
        if (version.size > 0) {
            (void)snprintf(text, sizeof(text), "%s-%.*s", names[i], (int)version.size,
                           version.data);
            return rdb_dialect_of(slice_from(text));
        }
    }
    return NULL;
}

enum load_conversion load_convert_for_target(struct cli_load *load, struct rdb_record *record)
{
    if (record->form > FORM_PLAIN_MAX && !load->knows_dialect) {
        const struct slice args[] = { slice_from("INFO"), slice_from("server") };
        const struct cli_reply *reply = load_ask(load, 0, args, ARRAY_COUNT(args));
        load->knows_dialect = true;
        load->dialect = reply != NULL ? dialect_in(cli_text(reply, 0)) : NULL;
    }
    return load->dialect != NULL ? load_convert(load->dialect, record, &load->converted)
                                 : LOAD_FITS;
}

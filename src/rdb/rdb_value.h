/*
 * rdb_value.h — values as RDB files and DUMP payloads hold them: a byte that says what comes, then
 * the value.  (In a file the key stands between.)
 *
 *   strings, and elements one by one    all versions; we write these: every Redis reads them
 *   ziplists, intsets, zipmaps          up to 6.2; lists of ziplists since 3.2
 *   listpacks, lists of them            since 7.0, sets since 7.2
 *
 *   hashes some of whose fields expire  Redis 7.4, whose form we write, and Valkey 9
 *   streams                             5.0 to 8.8 (rdb_stream.h); we write those of 7.0
 *
 * Nobody has to vouch for the bytes.  What is read depends on them alone: members that come twice
 * count once, with what was said last.  A collection without members is refused, but for a stream.
 *
 * Read next: rdb_string.h, rdb_packed.h.
 */
#pragma once

#include "rdb/rdb_dialect.h"
#include "rdb/rdb_string.h"
#include "storage/values/items.h"

enum rdb_result {
    RDB_OK,
    RDB_MALFORMED,
    RDB_TOO_LARGE,   /* more than reader->bytes_left, or than one item may have */
    RDB_UNSUPPORTED, /* rdb_form_lack */
};

/* Each item takes its bytes and this much out of reader->bytes_left: a million small ones take
 * seconds. */
enum { RDB_ITEM_BYTES = 64 };

/* What the first byte says. */
struct rdb_form {
    unsigned char number;
    enum kv_type type;
};
/* Since Redis 8.6 this byte and what modules keep about the key may stand before it. */
enum { RDB_KEY_METADATA = 0xf3 };
bool rdb_form_is_module(unsigned char number);
/* Why there is no place for such a value; NULL: there is, or the form is not known at all. */
const char *rdb_form_lack(unsigned char number);
MUST_USE enum rdb_result rdb_take_form(struct rdb_reader *reader, struct rdb_form *out);
/* A string; points into `reader->rest` or into `room`, which may grow. */
MUST_USE enum rdb_result rdb_take_text(struct rdb_reader *reader, struct buffer *room,
                                       struct slice *out);
/* Any other.  `items`: of the form's type, without any; NULL: it is only checked.  After an error
 * there are some. */
MUST_USE enum rdb_result rdb_take_items(struct rdb_reader *reader, struct rdb_form form,
                                        struct items *items);

/* The same, item after item in the order of the bytes, for whoever does not keep them. */
typedef void rdb_visit_fn(void *context, const struct item *item);
MUST_USE enum rdb_result rdb_visit_items(struct rdb_reader *reader, struct rdb_form form,
                                         rdb_visit_fn *visit, void *context);

void rdb_put_text(struct buffer *out, struct slice text);
/* The same up to the bytes themselves. */
void rdb_put_text_head(struct buffer *out, size_t size);
void rdb_put_items(struct buffer *out, const struct items *items);
/* Fields lose their expiries in a dialect that has none.  One without streams is given none. */
void rdb_put_items_for(struct buffer *out, const struct items *items,
                       const struct rdb_dialect *dialect);
/* In parts, as a file has them: the first byte; behind the key, how many there are; then the items
 * from `rank` on, until `out` has grown by so many bytes.  Returns the rank where to go on. */
void rdb_put_form(struct buffer *out, enum kv_type type);
void rdb_put_expiring_form(struct buffer *out); /* of a hash some of whose fields expire */
void rdb_put_count(struct buffer *out, const struct items *items);
uint64_t rdb_put_part(struct buffer *out, const struct items *items, uint64_t rank, size_t bytes);

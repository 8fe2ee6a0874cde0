/*
 * rdb_value.h — values as RDB files and DUMP payloads hold them: a byte that says what comes, then
 * the value.  (In a file the key stands between.)
 *
 *   strings, and elements one by one    all versions; we write these: every Redis reads them
 *   ziplists, intsets, zipmaps          up to 6.2; lists of ziplists since 3.2
 *   listpacks, lists of them            since 7.0, sets since 7.2
 *
 *   hashes some of whose fields expire  Redis 7.4, whose form we write, and Valkey 9
 *   streams                             5.0 to 8.8; we write those of 7.0
 *
 * Nobody has to vouch for the bytes.  What is read depends on them alone: members that come twice
 * count once, with what was said last.  A collection without members is refused, but for a stream.
 *
 * Read next: forms.def, rdb_module.h, types/generic/values.h.
 */
#pragma once

#include "rdb/rdb_module.h"
#include "rdb/rdb_packed.h"

enum rdb_result {
    RDB_OK,
    RDB_MALFORMED,
    RDB_TOO_LARGE,   /* more than reader->bytes_left, or than one item may have */
    RDB_UNSUPPORTED, /* rdb_form_lack */
};

/* Each item takes its bytes and this much out of reader->bytes_left: a million small ones take
 * seconds. */
enum { RDB_ITEM_BYTES = 64 };
/* Takes them.  False: there are not so many, or is_too_large was set before. */
MUST_USE bool rdb_spend(struct rdb_reader *reader, uint64_t bytes);
enum rdb_result rdb_result_of(const struct rdb_reader *reader, bool is_read);

/* How the items of a value follow each other. */
enum rdb_layout {
    LAYOUT_UNKNOWN,
    LAYOUT_TEXT,      /* a string */
    LAYOUT_PLAIN,     /* a count, and each by itself */
    LAYOUT_PLAIN_F64, /* the same, and scores are no text */
    LAYOUT_PACKED,    /* all in one string */
    LAYOUT_NODES,     /* a count, and as many packed strings */
    LAYOUT_NODES_2,   /* the same, and each says whether it is one, or a large element */
    LAYOUT_STREAM,    /* stream_type.c */
    /* Hashes whose fields expire: */
    LAYOUT_FIELDS,        /* the first expiry, a count; before each field its own, less that */
    LAYOUT_FIELDS_PACKED, /* the first expiry, and all in one string, each with its own behind it */
    LAYOUT_FIELDS_VALKEY, /* a count, and each field with its expiry behind it, or -1 */
};

/* What the first byte says, and the id of a module. */
struct rdb_form {
    unsigned char number;
    enum kv_type type;
    enum rdb_module module;
    enum rdb_layout layout;
    enum rdb_packing packing;
    enum rdb_stream_form stream;
    const char *shape;
};
enum {
    RDB_FORM_STRING = 0,
    RDB_FORM_HASH = 4,
    RDB_FORM_MODULE = 7,
    RDB_FORM_FIELDS_VALKEY = 22,
    RDB_FORM_FIELDS_REDIS = 24,
    RDB_FORM_ARRAY = 28,
    RDB_KEY_METADATA = 0xf3, /* since Redis 8.6: what modules keep about the key, then the form */
};
const char *rdb_form_shape(unsigned number);     /* NULL: it is not known */
const char *rdb_form_lack(unsigned char number); /* why it is RDB_UNSUPPORTED */
/* Whether that server can have such a value, perhaps in another form. */
bool rdb_dialect_holds(const struct rdb_dialect *dialect, struct rdb_form form);
/* `value`: the other bytes. */
bool rdb_is_of_unknown_module(unsigned char number, struct slice value);
MUST_USE enum rdb_result rdb_form_of(unsigned char number, struct slice value,
                                     struct rdb_form *out);
MUST_USE enum rdb_result rdb_take_form(struct rdb_reader *reader, struct rdb_form *out);
/* A string; points into `reader->rest` or into `room`, which may grow. */
MUST_USE enum rdb_result rdb_take_text(struct rdb_reader *reader, struct buffer *room,
                                       struct slice *out);

void rdb_put_text(struct buffer *out, struct slice text);
/* The same up to the bytes themselves. */
void rdb_put_text_head(struct buffer *out, size_t size);

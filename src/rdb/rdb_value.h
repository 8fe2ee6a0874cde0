/*
 * rdb_value.h — the encoding of values in RDB files and DUMP payloads: a type byte (the *form*),
 * then the value.  In a file, the key comes between the two.
 *
 *   strings, and elements one by one    all versions; we write these, as every Redis reads them
 *   ziplists, intsets, zipmaps          up to 6.2; lists of ziplists since 3.2
 *   listpacks, lists of them            since 7.0, sets since 7.2
 *
 *   hashes with fields that expire      Redis 7.4, whose form we write, and Valkey 9
 *   streams                             5.0 to 8.8; we write those of 7.0
 *
 * The bytes are not trusted, and the result of reading depends on them alone.  A duplicate member
 * counts once, and its last occurrence wins.  An empty collection is refused, unless it is a
 * stream.
 *
 * Read next: forms.def, rdb_module.h, types/generic/value_dispatch.h.
 */
#pragma once

#include "rdb/rdb_module.h"
#include "rdb/rdb_packed_collections.h"

enum rdb_result {
    RDB_OK,
    RDB_MALFORMED,
    /* The value needs more than reader->bytes_left, or one of its items exceeds the size limit. */
    RDB_TOO_LARGE,
    /* The value is of a type that we do not support.  rdb_form_lack gives the message. */
    RDB_UNSUPPORTED,
};

/* Each item is charged this many bytes of reader->bytes_left on top of its own size, because even
 * small items cost time: a million take seconds. */
enum { RDB_ITEM_BYTES = 64 };
/* Charges `bytes` to the reader's size budget.  Returns false if the budget is too small, or if
 * is_too_large was already set. */
[[nodiscard]] bool rdb_spend(struct rdb_reader *reader, uint64_t bytes);
enum rdb_result rdb_result_of(const struct rdb_reader *reader, bool is_read);

/* The ways in which the items of a value are arranged in RDB. */
enum rdb_layout {
    LAYOUT_UNKNOWN,
    LAYOUT_TEXT, /* a single string */
    /* The value is a count, followed by each item separately. */
    LAYOUT_PLAIN,
    /* The value is a count, followed by each member with its score as a binary double. */
    LAYOUT_PLAIN_F64,
    /* All items are packed into one string, such as a listpack. */
    LAYOUT_PACKED,
    /* The value is a count, followed by that many packed strings (quicklist nodes). */
    LAYOUT_NODES,
    /* The value is a count, followed by that many quicklist nodes.  Each node says whether it is a
     * packed string or one large element. */
    LAYOUT_NODES_2,
    /* The value is a stream, whose layout stream_type.c describes. */
    LAYOUT_STREAM,
    /* A hash whose fields expire: the earliest expiry time, a count, and the fields, each preceded
     * by its expiry relative to the earliest. */
    LAYOUT_FIELDS,
    /* A hash whose fields expire: the earliest expiry time, and one packed string in which each
     * field is followed by its own. */
    LAYOUT_FIELDS_PACKED,
    /* Valkey's hash whose fields expire: a count, and the fields, each followed by its expiry time
     * or -1. */
    LAYOUT_FIELDS_VALKEY,
};

/* Describes a value's RDB encoding, as determined by its type byte and, for a module's value, the
 * module id. */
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
    /* Since Redis 8.6, this byte introduces the metadata that modules keep about a key.  The
     * value's type byte follows that metadata. */
    RDB_KEY_METADATA = 0xf3,
};
/* Returns the format string (rdb_skip_value.h) of the RDB type `number`, or NULL if the type is
 * unknown. */
const char *rdb_form_shape(unsigned number);
/* Returns the message that explains why a value with this type byte is RDB_UNSUPPORTED. */
const char *rdb_form_lack(unsigned char number);
/* Returns true if a server of this dialect can store a value of this kind, possibly in another
 * encoding. */
bool rdb_dialect_supports(const struct rdb_dialect *dialect, struct rdb_form form);
/* Returns true if the value belongs to a module that we do not support.  `value` holds the bytes
 * after the type byte `number`. */
bool rdb_is_of_unknown_module(unsigned char number, struct slice value);
[[nodiscard]] enum rdb_result rdb_form_of(unsigned char number, struct slice value,
                                          struct rdb_form *out);
[[nodiscard]] enum rdb_result rdb_take_form(struct rdb_reader *reader, struct rdb_form *out);
/* Reads a string value.  The result points into `reader->rest` or into the scratch buffer `room`,
 * which may grow. */
[[nodiscard]] enum rdb_result rdb_take_text(struct rdb_reader *reader, struct buffer *room,
                                            struct slice *out);

void rdb_put_text(struct buffer *out, struct slice text);
/* Writes the type byte and length of a string value.  The caller appends the `size` bytes of the
 * string. */
void rdb_put_text_head(struct buffer *out, size_t size);

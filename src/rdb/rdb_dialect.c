/*
 * rdb_dialect.c — see rdb_dialect.h.
 */
#include "rdb/rdb_dialect.h"

#include "base/text.h"

const struct rdb_dialect rdb_own_dialect = { "REDIS0006", RDB_STREAM_7_0, RDB_FIELDS_REDIS, false };

/* Each row holds from its version on; the newest first. */
static const struct {
    const char *name;
    uint64_t major, minor;
    struct rdb_dialect dialect;
} servers[] = {
    { "redis", 8, 8, { "REDIS0012", RDB_STREAM_7_0, RDB_FIELDS_REDIS, true } },
    { "redis", 7, 4, { "REDIS0012", RDB_STREAM_7_0, RDB_FIELDS_REDIS, false } },
    { "redis", 7, 0, { "REDIS0010", RDB_STREAM_7_0, RDB_FIELDS_NONE, false } },
    { "redis", 5, 0, { "REDIS0009", RDB_STREAM_5_0, RDB_FIELDS_NONE, false } },
    { "redis", 2, 6, { "REDIS0006", RDB_STREAM_NONE, RDB_FIELDS_NONE, false } },
    { "valkey", 9, 1, { "VALKEY080", RDB_STREAM_7_0, RDB_FIELDS_VALKEY, true } },
    { "valkey", 9, 0, { "VALKEY080", RDB_STREAM_7_0, RDB_FIELDS_VALKEY, false } },
    { "valkey", 7, 2, { "REDIS0010", RDB_STREAM_7_0, RDB_FIELDS_NONE, false } },
};

/* What stands before the mark, or all. */
static struct slice take_until(struct slice *rest, char mark)
{
    const char *end = rest->size > 0 ? memchr(rest->data, mark, rest->size) : NULL;
    struct slice word = { rest->data, end != NULL ? (size_t)(end - rest->data) : rest->size };
    size_t taken = word.size + (end != NULL);
    *rest = slice_make(rest->data + taken, rest->size - taken);
    return word;
}

const struct rdb_dialect *rdb_dialect_of(struct slice server)
{
    uint64_t major = 0;
    uint64_t minor = 0;
    uint64_t patch = 0;
    struct slice name = take_until(&server, '-');
    if (!text_to_u64(take_until(&server, '.'), &major) ||
        !text_to_u64(take_until(&server, '.'), &minor) ||
        (server.size > 0 && !text_to_u64(server, &patch))) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_COUNT(servers); i++) {
        if (slice_equal_nocase(name, servers[i].name) &&
            (major != servers[i].major ? major > servers[i].major : minor >= servers[i].minor)) {
            return &servers[i].dialect;
        }
    }
    return NULL;
}

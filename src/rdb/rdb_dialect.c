/*
 * rdb_dialect.c — see rdb_dialect.h.
 */
#include "rdb/rdb_dialect.h"

#include "base/text.h"

const struct rdb_dialect rdb_own_dialect = {
    "REDIS0006", RDB_STREAM_7_0, RDB_FIELDS_REDIS, false, true, .modules = RDB_REDIS | RDB_VALKEY
};

#define SERVER(NAME, major, minor, ...)                                                            \
    {                                                                                              \
        #NAME, major, minor, { __VA_ARGS__, .modules = 0 },                                        \
        {                                                                                          \
            __VA_ARGS__, .modules = RDB_##NAME                                                     \
        }                                                                                          \
    }

/* The RDB dialects of the known servers, newest first.  Each row applies from its version on. */
static const struct {
    const char *name;
    uint64_t major, minor;
    struct rdb_dialect plain, with_modules;
} servers[] = {
    SERVER(REDIS, 8, 8, "REDIS0012", RDB_STREAM_7_0, RDB_FIELDS_REDIS, true, false),
    SERVER(REDIS, 7, 4, "REDIS0012", RDB_STREAM_7_0, RDB_FIELDS_REDIS, false, false),
    SERVER(REDIS, 7, 0, "REDIS0010", RDB_STREAM_7_0, RDB_FIELDS_NONE, false, false),
    SERVER(REDIS, 5, 0, "REDIS0009", RDB_STREAM_5_0, RDB_FIELDS_NONE, false, false),
    SERVER(REDIS, 2, 6, "REDIS0006", RDB_STREAM_NONE, RDB_FIELDS_NONE, false, false),
    SERVER(VALKEY, 9, 1, "VALKEY080", RDB_STREAM_7_0, RDB_FIELDS_VALKEY, true, true),
    SERVER(VALKEY, 9, 0, "VALKEY080", RDB_STREAM_7_0, RDB_FIELDS_VALKEY, false, true),
    SERVER(VALKEY, 7, 2, "REDIS0010", RDB_STREAM_7_0, RDB_FIELDS_NONE, false, true),
};

/* Consumes and returns the text before the first `mark`, or all the text if it has no `mark`. */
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
    struct slice suffix = server;
    server = take_until(&suffix, '+');
    struct slice name = take_until(&server, '-');
    bool has_modules = slice_equal_nocase(suffix, "modules");
    if ((suffix.size > 0 && !has_modules) || !text_to_u64(take_until(&server, '.'), &major) ||
        !text_to_u64(take_until(&server, '.'), &minor) ||
        (server.size > 0 && !text_to_u64(server, &patch))) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_COUNT(servers); i++) {
        if (slice_equal_nocase(name, servers[i].name) &&
            (major != servers[i].major ? major > servers[i].major : minor >= servers[i].minor)) {
            return has_modules ? &servers[i].with_modules : &servers[i].plain;
        }
    }
    return NULL;
}

/* ── libraries ───────────────────────────────────────────────────────────────────────────────── */

static bool is_of_name(char byte)
{
    return byte == '_' || (byte >= '0' && byte <= '9') ||
           (text_lower(byte) >= 'a' && text_lower(byte) <= 'z');
}

/* Returns the length of the Lua long bracket, such as "[==[", that begins at `at`, or 0 if none
 * begins there. */
static size_t bracket_size(struct slice code, size_t at, char bracket)
{
    if (at >= code.size || code.data[at] != bracket) {
        return 0;
    }
    size_t end = at + 1;
    while (end < code.size && code.data[end] == '=') {
        end++;
    }
    return end < code.size && code.data[end] == bracket ? end + 1 - at : 0;
}

/* Returns the length of the Lua comment, string, name or single byte that begins `code`.  For
 * malformed code the result may exceed code.size. */
static size_t token_size(struct slice code, bool is_comment)
{
    char first = code.data[0];
    size_t at = is_comment ? 2 : 1;
    size_t bracket = bracket_size(code, is_comment ? 2 : 0, '[');
    if (bracket > 0) {
        while (at < code.size && bracket_size(code, at, ']') != bracket) {
            at++;
        }
        return at + bracket;
    }
    if (is_comment || first == '"' || first == '\'') {
        while (at < code.size && code.data[at] != (is_comment ? '\n' : first)) {
            at += !is_comment && code.data[at] == '\\' ? 2 : 1;
        }
        return at + 1;
    }
    while (at < code.size &&
           (first == '.' ? code.data[at] == '.' : is_of_name(first) && is_of_name(code.data[at]))) {
        at++;
    }
    return at;
}

/* Consumes and returns the next Lua token, skipping white space and comments.  Returns an empty
 * slice at the end. */
static struct slice token_take(struct slice *code)
{
    while (code->size > 0) {
        bool is_comment = code->size > 1 && memcmp(code->data, "--", 2) == 0;
        size_t size = token_size(*code, is_comment);
        struct slice token = { code->data, size < code->size ? size : code->size };
        *code = slice_make(code->data + token.size, code->size - token.size);
        if (!is_comment && (unsigned char)token.data[0] > ' ') {
            return token;
        }
    }
    return *code;
}

static bool is(struct slice token, const char *text)
{
    return slice_equal(token, slice_from(text));
}

/* Scans the Lua code for reads of the global `server`.  A mention that is not clearly a read is
 * assumed to declare a local variable for its block. */
bool rdb_dialect_can_run(const struct rdb_dialect *dialect, struct slice library)
{
    /* The nesting depth of Lua blocks at the current token. */
    int64_t depth = 0;
    /* The depth of the block that declares a local named `server`, or INT64_MAX if no such local is
     * in scope. */
    int64_t local_depth = INT64_MAX;
    /* True while the scan is in the list of names after `local`. */
    bool is_declaring = false;
    /* True while the scan is in the header of a `for` loop, whose names belong to the loop's
     * block. */
    bool is_in_head = false;
    struct slice before = take_until(&library, '\n');
    for (struct slice token = token_take(&library); !dialect->has_server_table && token.size > 0;) {
        struct slice after = token_take(&library);
        depth += is(token, "function") + is(token, "for") + (is(token, "do") && !is_in_head) +
                 is(token, "if") - is(token, "end");
        is_in_head = is(token, "for") || (is_in_head && !is(token, "do"));
        local_depth = depth < local_depth ? INT64_MAX : local_depth;
        is_declaring = is(before, "local") || (is_declaring && (is(before, ",") || is(token, ",")));
        bool is_field = is(before, ".") || is(before, ":") ||
                        (is(after, "=") && !is_declaring && !is(before, "for"));
        if (is(token, "server") && !is_field && local_depth == INT64_MAX) {
            struct slice rest = library;
            if (is(before, "=") || is(after, ".") || is(after, "[") ||
                (is(after, "=") && is(token_take(&rest), "server"))) {
                return false;
            }
            local_depth = depth - is(before, "function");
        }
        before = token;
        token = after;
    }
    return true;
}

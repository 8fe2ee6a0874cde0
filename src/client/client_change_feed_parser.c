/*
 * client_change_feed_parser.c — see client_change_feed_parser.h.
 */
#include "client/client_change_feed_parser.h"

#include "base/database_prefix.h"
#include "base/text.h"

enum {
    /* A number with at most this many digits cannot overflow 64 bits. */
    DIGITS_MAX = 18,
    HEADER_BYTES_MAX = 1 + POSITION_TEXT_BYTES + 3 * (1 + DIGITS_MAX) + 2,
};

static_assert(MINIDB_POSITION_SIZE == POSITION_TEXT_BYTES + 1, "a position and its NUL");

void client_commit_free(struct client_commit *commit)
{
    buffer_free(&commit->changes);
    buffer_free(&commit->words);
}

static inline struct slice take(struct slice *input, size_t size)
{
    struct slice front = slice_make(input->data, size);
    *input = slice_make(input->data + size, input->size - size);
    return front;
}

static inline bool take_line_end(struct slice *input)
{
    return input->size >= 2 && memcmp(take(input, 2).data, "\r\n", 2) == 0;
}

/* Consumes the byte `mark` and the decimal number after it.  Returns false if either is missing. */
static inline bool take_number(struct slice *input, char mark, uint64_t *out)
{
    const char *text = input->data;
    size_t at = 1;
    uint64_t number = 0;
    for (; at < input->size && at <= DIGITS_MAX && text[at] >= '0' && text[at] <= '9'; at++) {
        number = number * 10 + (uint64_t)(text[at] - '0');
    }
    *out = number;
    return at > 1 && take(input, at).data[0] == mark;
}

/* Parses one RESP command and appends its arguments to `words`.  Returns their count, or 0 if the
 * command is malformed. */
static size_t take_command(struct slice *input, struct buffer *words)
{
    uint64_t count = 0;
    if (!take_number(input, '*', &count) || !take_line_end(input)) {
        return 0;
    }
    for (uint64_t i = 0; i < count; i++) {
        uint64_t size = 0;
        if (!take_number(input, '$', &size) || !take_line_end(input) || size > input->size) {
            return 0;
        }
        struct minidb_text word = { take(input, size).data, size };
        if (!take_line_end(input)) {
            return 0;
        }
        buffer_append(words, &word, sizeof(word));
    }
    return count;
}

static inline struct slice word_at(const struct minidb_change *change, size_t index)
{
    return index < change->count ? slice_make(change->words[index].data, change->words[index].size)
                                 : slice_make(NULL, 0);
}

static inline bool is_named(const struct minidb_change *change, const char *name)
{
    return slice_equal(slice_from(name), slice_make(change->words->data, change->words->size));
}

static bool is_flush(const struct minidb_change *change)
{
    return is_named(change, "FLUSHALL") || is_named(change, "FLUSHDB");
}

static struct minidb_text key_of(const struct minidb_change *change)
{
    size_t index = is_named(change, "XGROUP") ? 2 : 1;
    bool has_key = index < change->count && !is_flush(change) && !is_named(change, "FUNCTION") &&
                   !slice_begins(slice_make(change->words[0].data, change->words[0].size), "FT.");
    return has_key ? change->words[index] : (struct minidb_text){ NULL, 0 };
}

/* Returns true if the change's key matches `pattern`, or if it is a flush.  A match that is too
 * costly to decide counts, since an extra change is better than a missing one. */
static bool matches(const struct minidb_change *change, const char *pattern)
{
    struct slice key = slice_make(change->key.data, change->key.size);
    return key.data != NULL ? text_glob_match(slice_from(pattern), key, false) != TEXT_DIFFERS
                            : is_flush(change);
}

static bool changes_parse(struct client_commit *commit, struct slice body, uint64_t count,
                          const char *pattern)
{
    uint64_t database = 0;
    commit->changes.size = commit->words.size = 0;
    for (uint64_t i = 0; i < count; i++) {
        size_t first = commit->words.size;
        struct minidb_change change = { .database = (unsigned)database,
                                        .count = take_command(&body, &commit->words) };
        if (change.count == 0) {
            return false;
        }
        change.words = (const void *)(commit->words.data + first);
        change.key = key_of(&change);
        bool selects = is_named(&change, "SELECT");
        if (selects && (change.count != 2 || !text_to_u64(word_at(&change, 1), &database) ||
                        database >= DATABASES_MAX)) {
            return false;
        }
        if (selects || (pattern != NULL && !matches(&change, pattern))) {
            commit->words.size = first;
        } else {
            buffer_append(&commit->changes, &change, sizeof(change));
        }
    }

    /* The pointers to the arguments are set only now, because their array may have moved while it
     * grew. */
    struct minidb_change *changes = (void *)commit->changes.data;
    const struct minidb_text *words = (const void *)commit->words.data;
    commit->parsed.changes = changes;
    commit->parsed.count = commit->changes.size / sizeof(*changes);
    for (size_t i = 0; i < commit->parsed.count; i++) {
        changes[i].words = words;
        words += changes[i].count;
    }
    return body.size == 0 && database == 0;
}

enum cli_parse client_commit_parse(struct client_commit *commit, struct slice *input,
                                   const char *pattern)
{
    struct slice rest = *input;
    if (rest.size == 0 ||
        (rest.size < HEADER_BYTES_MAX && memchr(rest.data, '\n', rest.size) == NULL)) {
        return CLI_PARSE_MORE;
    }
    uint64_t time_ms = 0;
    uint64_t count = 0;
    uint64_t size = 0;
    if (rest.size <= POSITION_TEXT_BYTES || take(&rest, 1).data[0] != '+' ||
        !position_read(take(&rest, POSITION_TEXT_BYTES), &commit->position) ||
        !take_number(&rest, ' ', &time_ms) || !take_number(&rest, ' ', &count) ||
        !take_number(&rest, ' ', &size) || !take_line_end(&rest)) {
        return CLI_PARSE_BAD;
    }
    if (rest.size < size) {
        return CLI_PARSE_MORE;
    }
    struct slice body = take(&rest, size);
    if (!changes_parse(commit, body, count, pattern)) {
        return CLI_PARSE_BAD;
    }
    memcpy(commit->parsed.position, input->data + 1, POSITION_TEXT_BYTES);
    commit->parsed.time_ms = (long long)time_ms;
    commit->parsed.raw = (struct minidb_text){ body.data, body.size };
    commit->parsed.raw_count = count;
    *input = rest;
    return CLI_PARSE_DONE;
}

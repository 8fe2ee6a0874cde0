/*
 * series_arguments.c — see series_arguments.h.
 */
#include "types/timeseries/series_arguments.h"

#include "base/text.h"

const char series_bad_arity[] = "ERR wrong number of arguments";

bool series_option(struct series_words words, const char *name, struct series_words *out)
{
    size_t size = strlen(name);
    for (uint32_t at = 0; at < words.count; at++) {
        if (words.argv[at].size == size && slice_equal_nocase(words.argv[at], name)) {
            *out = series_words_from(words, at + 1);
            return true;
        }
    }
    return false;
}

/* ── numbers ─────────────────────────────────────────────────────────────────────────────────── */

bool series_time_read(struct slice word, uint64_t *out)
{
    int64_t time = 0;
    bool is_time = text_to_i64(word, &time) && time >= 0;
    *out = (uint64_t)time;
    return is_time;
}

/* Skips the next character if it is `one` or `other`. */
static bool sign_take(struct slice word, size_t *at, char one, char other)
{
    bool is_there = *at < word.size && (word.data[*at] == one || word.data[*at] == other);
    *at += is_there;
    return is_there;
}

/* Appends the next digits to *number, which may wrap.  Returns how many there were. */
static size_t digits_take(struct slice word, size_t *at, uint64_t *number)
{
    size_t begin = *at;
    for (; *at < word.size && word.data[*at] >= '0' && word.data[*at] <= '9'; *at += 1) {
        *number = *number * 10 + (uint64_t)(word.data[*at] - '0');
    }
    return *at - begin;
}

bool series_value_read(struct slice word, double *out)
{
    /* A double holds so many digits exactly, so that one division rounds correctly. */
    enum { EXACT_DIGITS = 15 };
    size_t at = 0, places = 0;
    uint64_t number = 0;
    bool is_negative = sign_take(word, &at, '-', '-');
    size_t digits = digits_take(word, &at, &number);
    if (digits == 0) {
        *out = NAN;
        return slice_equal_nocase(word, "nan") || slice_equal_nocase(word, "-nan") ||
               slice_equal_nocase(word, "+nan");
    }
    if ((digits > 1 && word.data[is_negative] == '0') ||
        (sign_take(word, &at, '.', '.') && (places = digits_take(word, &at, &number)) == 0)) {
        return false;
    }
    if (at == word.size && digits + places <= EXACT_DIGITS) {
        double power = is_negative ? -1 : 1;
        while (places-- > 0) {
            power *= 10;
        }
        *out = (double)number / power;
        return true;
    }
    if (sign_take(word, &at, 'e', 'E')) {
        (void)sign_take(word, &at, '-', '+');
        if (digits_take(word, &at, &number) == 0) {
            return false;
        }
    }
    return at == word.size && text_to_double_loose(word, out) && isfinite(*out);
}

const char *series_bounds_read(const struct slice words[2], uint64_t *out_from, uint64_t *out_to)
{
    *out_from = 0;
    *out_to = SERIES_TIME_MAX;
    if (!slice_equal(words[0], slice_from("-")) && !series_time_read(words[0], out_from)) {
        return "ERR TSDB: wrong fromTimestamp";
    }
    if (!slice_equal(words[1], slice_from("+")) && !series_time_read(words[1], out_to)) {
        return "ERR TSDB: wrong toTimestamp";
    }
    return NULL;
}

/* ── options ─────────────────────────────────────────────────────────────────────────────────── */

const char *series_policy_name(enum series_policy policy)
{
    static const char *const names[] = { "", "block", "last", "first", "min", "max", "sum" };
    return names[policy];
}

const char *series_policy_read(struct series_words words, const char *name,
                               enum series_policy *policy)
{
    if (!series_option(words, name, &words)) {
        return NULL;
    }
    if (words.count == 0) {
        return "ERR TSDB: Couldn't parse DUPLICATE_POLICY";
    }
    for (enum series_policy known = SERIES_BLOCK; known <= SERIES_KEEP_SUM; known++) {
        if (slice_equal_nocase(words.argv[0], series_policy_name(known))) {
            *policy = known;
            return NULL;
        }
    }
    return "ERR TSDB: Unknown DUPLICATE_POLICY";
}

static const char *labels_read(struct series_words words, struct series_options *options)
{
    options->has_labels = series_option(words, "labels", &words);
    for (uint32_t at = 0; options->has_labels && at + 1 < words.count; at += 2) {
        if (!series_label_append(&options->labels,
                                 (struct series_label){ words.argv[at], words.argv[at + 1] })) {
            return "ERR TSDB: Couldn't parse LABELS";
        }
        if (options->labels.size > SERIES_LABELS_BYTES_MAX) {
            return "ERR TSDB: the labels exceed the maximum allowed size";
        }
    }
    return NULL;
}

static const char *retention_read(struct series_words words, struct series_options *options)
{
    int64_t number = 0;
    if (!series_option(words, "retention", &words)) {
        return NULL;
    }
    if (words.count == 0 || !text_to_i64(words.argv[0], &number)) {
        return "ERR TSDB: Couldn't parse RETENTION";
    }
    options->settings.retention_ms = (uint64_t)number;
    return number < 0 ? "TSDB: Couldn't parse RETENTION" : NULL;
}

static const char *chunk_size_read(struct series_words words, struct series_options *options)
{
    int64_t size = 0;
    if (!series_option(words, "chunk_size", &words)) {
        return NULL;
    }
    if (words.count == 0 || !text_to_i64(words.argv[0], &size)) {
        return "ERR TSDB: Couldn't parse CHUNK_SIZE";
    }
    options->settings.chunk_size = (uint64_t)size;
    return size < SERIES_CHUNK_SIZE_MIN || size > SERIES_CHUNK_SIZE_MAX || size % 8 != 0
               ? "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
               : NULL;
}

/* Older clients name the encoding without the word ENCODING. */
static const char *encoding_read(struct series_words words, struct series_options *options)
{
    struct series_words rest;
    bool *is_uncompressed = &options->settings.is_uncompressed;
    if (!series_option(words, "encoding", &rest)) {
        *is_uncompressed = series_option(words, "uncompressed", &rest) &&
                           !series_option(words, "compressed", &rest);
        return NULL;
    }
    if (rest.count == 0) {
        return series_bad_arity;
    }
    *is_uncompressed = slice_equal_nocase(rest.argv[0], "uncompressed");
    return *is_uncompressed || slice_equal_nocase(rest.argv[0], "compressed")
               ? NULL
               : "ERR TSDB: unknown ENCODING parameter";
}

static const char *ignore_read(struct series_words words, struct series_options *options)
{
    int64_t time = 0;
    double *difference = &options->settings.ignored_difference;
    if (!series_option(words, "ignore", &words)) {
        return NULL;
    }
    if (words.count < 2 || !text_to_i64(words.argv[0], &time) ||
        !text_to_double(words.argv[1], difference)) {
        return "ERR TSDB: Couldn't parse IGNORE";
    }
    options->settings.ignored_ms = (uint64_t)time;
    return time < 0 || *difference < 0 ? "ERR TSDB: IGNORE arguments cannot be negative" : NULL;
}

const char *series_options_read(struct series_words words, struct series_options *options)
{
    const char *error = labels_read(words, options);
    error = error != NULL ? error : retention_read(words, options);
    error = error != NULL ? error : chunk_size_read(words, options);
    error = error != NULL ? error : encoding_read(words, options);
    if (error == NULL) {
        error = series_policy_read(words, "duplicate_policy", &options->settings.policy);
    }
    return error != NULL ? error : ignore_read(words, options);
}

/*
 * series_arguments.h — reads the arguments that the commands of time series share.
 *
 * As in Redis, options are searched for by name, and the first occurrence counts.  Client libraries
 * rely on that: they send some options after LABELS.  Unlike in Redis, a key is never taken for an
 * option.
 *
 * Functions that return a text return NULL, or else the error.
 */
#pragma once

#include "storage/series/series.h"

/* The arguments of a command from some position on. */
struct series_words {
    const struct slice *argv;
    uint32_t count;
};

static inline struct series_words series_words_from(struct series_words words, uint32_t at)
{
    at = at < words.count ? at : words.count;
    return (struct series_words){ words.argv + at, words.count - at };
}

/* Finds the first argument that is `name`, and returns true with the arguments after it. */
[[nodiscard]] bool series_option(struct series_words words, const char *name,
                                 struct series_words *out);

/* This error is recognised by its address, and stands for that of a wrong number of arguments. */
extern const char series_bad_arity[];

/* Reads an integer that is not negative. */
[[nodiscard]] bool series_time_read(struct slice word, uint64_t *out);
/* Reads a sample's value, which is a finite number in JSON's syntax, or NaN. */
[[nodiscard]] bool series_value_read(struct slice word, double *out);
/* Reads the two ends of a range, which may be - and +. */
const char *series_bounds_read(const struct slice words[2], uint64_t *out_from, uint64_t *out_to);

/* Returns the name in lower case. */
const char *series_policy_name(enum series_policy policy);
/* Reads the duplicate policy after the option `name` into *policy, if that option is given. */
const char *series_policy_read(struct series_words words, const char *name,
                               enum series_policy *policy);

struct series_options {
    struct series_settings settings;
    /* True if LABELS was given, even without any. */
    bool has_labels;
    /* The encoded labels.  The caller frees them with series_options_free, also after an error. */
    struct buffer labels;
};

/* Reads the options of TS.CREATE.  Settings that are not given stay as they are in `options`. */
const char *series_options_read(struct series_words words, struct series_options *options);

static inline void series_options_free(struct series_options *options)
{
    buffer_free(&options->labels);
}

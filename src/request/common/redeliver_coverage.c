/*
 * redeliver_coverage.c — see redeliver_coverage.h.
 */
#include "request/common/redeliver_coverage.h"

#include "base/text.h"

#include <string.h>

/* Consumes the next word of a space-separated list.  Returns false if there is none. */
static bool word_next(const char **at, struct slice *out_word)
{
    *at += strspn(*at, " ");
    *out_word = slice_make(*at, strcspn(*at, " "));
    *at += out_word->size;
    return out_word->size > 0;
}

static bool is_none(struct slice word)
{
    return slice_equal(word, slice_from("none"));
}

size_t coverage_priority_size(struct slice bare)
{
    enum { SUFFIX_BYTES = 3 };
    if (bare.size <= SUFFIX_BYTES) {
        return 0;
    }
    const char *suffix = bare.data + bare.size - SUFFIX_BYTES;
    bool is_priority =
        suffix[0] == 0x06 && suffix[1] == 0x16 && suffix[2] >= '0' && suffix[2] <= '9';
    return is_priority ? SUFFIX_BYTES : 0;
}

/* Returns true for a queue of Sidekiq, Resque or Huey. */
static bool is_unclaimed_queue(struct slice bare)
{
    return slice_begins(bare, "queue:") || slice_begins(bare, "resque:queue:") ||
           slice_begins(bare, "huey.redis.");
}

static bool is_celery_queue(struct slice bare)
{
    return slice_equal(slice_make(bare.data, bare.size - coverage_priority_size(bare)),
                       slice_from("celery"));
}

/* A pattern that is too expensive to evaluate counts as a match, since redelivery loses nothing. */
struct coverage coverage_of(const char *patterns, struct slice bare, bool is_list)
{
    struct coverage coverage = { .may_be_claimed = !is_unclaimed_queue(bare) };
    bool has_default = is_list;
    for (struct slice word; word_next(&patterns, &word);) {
        if (is_none(word)) {
            has_default = false;
        } else if (text_glob_match(word, bare, /* ignore_case= */ false) != TEXT_DIFFERS) {
            coverage.source = COVERED_BY_PATTERN;
            coverage.heeds_subscription = true;
            return coverage;
        }
    }
    coverage.heeds_subscription = is_celery_queue(bare);
    if (has_default && (!coverage.may_be_claimed || coverage.heeds_subscription ||
                        slice_begins(bare, "rq:queue:"))) {
        coverage.source = COVERED_BY_DEFAULT;
    }
    return coverage;
}

bool coverage_has_patterns(const char *patterns)
{
    for (struct slice word; word_next(&patterns, &word);) {
        if (!is_none(word)) {
            return true;
        }
    }
    return false;
}

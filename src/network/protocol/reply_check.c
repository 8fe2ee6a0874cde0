/*
 * reply_check.c — see reply_check.h.
 *
 * A walk from value to value, with a stack of what is missing in each open aggregate.
 */
#include "network/protocol/reply_check.h"

#include "base/compiler.h"
#include "base/limits.h"
#include "base/text.h"

/* A walk over one value with all that is in it. */
struct value_walk {
    const char *at, *end;
    uint32_t depth;
    uint32_t gaps;
    uint64_t left[REPLY_DEPTH_MAX]; /* values missing in each open aggregate */
    char kind[REPLY_DEPTH_MAX];     /* of those: * ~ % > | ? */
};

static bool value_aggregate(struct value_walk *walk, char kind, int64_t count);
static void value_done(struct value_walk *walk);

/* Takes a line and its end; the line holds no other control characters that could break one. */
static bool value_line(struct value_walk *walk, struct slice *out)
{
    const char *begin = walk->at;
    const char *stop = begin; /* Most lines have a few bytes, for which memchr is too slow. */
    while (stop < walk->end &&
           (*stop > '\r' || (*stop != '\r' && *stop != '\n' && *stop != '\0'))) {
        stop++;
    }
    if (walk->end - stop < 2 || stop[0] != '\r' || stop[1] != '\n') {
        return false;
    }
    *out = slice_make(begin, (size_t)(stop - begin));
    walk->at = stop + 2;
    return true;
}

static bool value_bulk(struct value_walk *walk, char kind, struct slice line)
{
    int64_t size = 0;
    if (kind == '$' && slice_equal(line, slice_from("-1"))) {
        return true;
    }
    size_t have = (size_t)(walk->end - walk->at);
    if (!text_to_i64(line, &size) || size < (kind == '=' ? 4 : 0) || have < 2 ||
        (uint64_t)size > have - 2 || memcmp(walk->at + size, "\r\n", 2) != 0) {
        return false;
    }
    walk->at += size + 2;
    return true;
}

/* Takes a value, of an aggregate only its head. */
static bool value_take(struct value_walk *walk)
{
    if (walk->at == walk->end) {
        return false;
    }
    char kind = *walk->at++;
    char around = walk->depth > 0 ? walk->kind[walk->depth - 1] : '\0';
    bool is_name = around == '|' && walk->left[walk->depth - 1] % 2 == 0;
    bool is_key = is_name || (around == '%' && walk->left[walk->depth - 1] % 2 == 0);
    struct slice line;
    int64_t number = 0;
    if (!value_line(walk, &line) || (is_name && (kind != '$' || line.data[0] == '-'))) {
        return false;
    }
    switch (kind) {
    case '-':
        return line.size > 0 && !is_key;
    case '+':
    case ',':
    case '(':
        return true;
    case ':':
        return text_to_i64(line, &number);
    case '&':
        return !is_key && around != '>' && text_to_i64(line, &number) && number >= 0 &&
               memchr(walk->kind, '?', walk->depth) == NULL && ++walk->gaps <= REPLY_GAPS_MAX;
    case '_':
        return line.size == 0;
    case '#':
        return line.size == 1 && (line.data[0] == 't' || line.data[0] == 'f');
    case '$':
    case '=':
        return value_bulk(walk, kind, line);
    case '*':
    case '%':
    case '~':
    case '>':
    case '|':
    case '?':
        return !is_key && around != '>' && text_to_i64(line, &number) &&
               value_aggregate(walk, kind, number);
    default:
        return false;
    }
}

/* Opens an aggregate.  One level is left for an array around it. */
static bool value_aggregate(struct value_walk *walk, char kind, int64_t count)
{
    if (count == -1 && kind == '*') {
        return true; /* RESP2's null */
    }
    if (count < 0 || count > walk->end - walk->at || (kind == '?' && count != 2)) {
        return false;
    }
    if (count > 0) {
        if (walk->depth + (kind == '>') >= REPLY_DEPTH_MAX - 1) { /* pairs are arrays, too */
            return false;
        }
        /* One more: value_done counts the aggregate's head, too. */
        walk->left[walk->depth] =
            (uint64_t)count * (kind == '*' || kind == '~' || kind == '?' ? 1 : 2) + 1;
        walk->kind[walk->depth++] = kind;
    }
    return true;
}

static void value_done(struct value_walk *walk)
{
    while (walk->depth > 0 && --walk->left[walk->depth - 1] == 0) {
        walk->depth--;
    }
}

/* It is not inlined, so that plain values do not pay for its stack. */
__attribute__((noinline)) static size_t walk_size(struct slice resp, uint32_t *out_gaps)
{
    struct value_walk walk; /* its stack is not cleared: that would take longer than most walks */
    walk.at = resp.data;
    walk.end = resp.data + resp.size;
    walk.depth = walk.gaps = 0;
    do {
        if (!value_take(&walk)) {
            return 0;
        }
        value_done(&walk);
    } while (walk.depth > 0);
    *out_gaps = walk.gaps;
    return (size_t)(walk.at - resp.data);
}

size_t reply_value_size_gaps(struct slice resp, uint32_t *out_gaps)
{
    size_t size = reply_plain_size(resp);
    *out_gaps = 0;
    return LIKELY(size > 0) ? size : walk_size(resp, out_gaps);
}

size_t reply_value_size(struct slice resp)
{
    uint32_t gaps = 0;
    size_t size = reply_value_size_gaps(resp, &gaps);
    return gaps == 0 ? size : 0;
}

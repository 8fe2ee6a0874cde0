/*
 * client_read_retry_safety.c — see client_read_retry_safety.h.
 */
#include "client/client_read_retry_safety.h"

#include "base/buffer.h"
#include "base/text.h"

#include <stdlib.h>

/* These lists classify commands by name.  Each name has a space on both sides. */
static const char reads_of_keys[] =
    " bf.card bf.debug bf.exists bf.info bf.mexists bf.scandump bitcount bitfield_ro bitpos digest"
    " cf.count cf.debug cf.exists cf.info cf.mexists cf.scandump"
    " cms.info cms.query"
    " ts._peek ts.get ts.info ts.range ts.revrange"
    " topk.count topk.info topk.list topk.query"
    " dump exists expiretime geodist geohash geopos georadius_ro georadiusbymember_ro geosearch get"
    " getbit getrange getv hexists hexpiretime hget hgetall hkeys hlen hmget hpexpiretime hpttl"
    " hrandfield hscan hstrlen httl hvals json.arrindex json.arrlen json.debug json.get json.mget"
    " json.objkeys json.objlen json.resp json.strlen json.type lcs lindex llen lpos lrange memory"
    " mget object pexpiretime pfcount pttl scard sdiff sinter sintercard sismember smembers"
    " smismember srandmember sscan strlen substr sunion touch ttl type xinfo xlen xpending xrange"
    " xread xrevrange zcard zcount zdiff zinter zintercard zlexcount zmscore zrandmember zrange"
    " tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.info tdigest.max tdigest.min"
    " tdigest.quantile tdigest.rank tdigest.revrank tdigest.trimmed_mean"
    " zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan"
    " zscore zunion ";
static const char reads_of_any[] = " dbsize eval_ro evalsha_ro fcall_ro ft._dump ft._list"
                                   " ft.aggregate ft.cursor ft.info ft.search ft.tagvals keys"
                                   " randomkey readout scan sort_ro ts.mget ts.mrange"
                                   " ts.mrevrange ts.queryindex ";
static const char reads_unless_stored[] = " georadius georadiusbymember sort ";
static const char no_writes[] = " echo info ping publish spublish time watch ";
static const char writes_of_any[] =
    " eval evalsha fcall flushall flushdb ft.drop ft.dropindex swapdb ";

static bool is_listed(const char *list, struct slice name)
{
    for (const char *at = list + 1, *end = NULL; (end = strchr(at, ' ')) != NULL; at = end + 1) {
        size_t same = 0;
        while (same < name.size && at + same < end &&
               (name.data[same] | 0x20) == (at[same] | 0x20)) {
            same++;
        }
        if (same == name.size && at + same == end) {
            return true;
        }
    }
    return false;
}

bool client_may_be_read(struct slice name)
{
    return is_listed(reads_of_keys, name) || is_listed(reads_of_any, name) ||
           is_listed(reads_unless_stored, name);
}

/* ── a request's effect ──────────────────────────────────────────────────────────────────────── */

/* Consumes the next bulk string of `wire`, and returns false at the end.  Nothing is validated,
 * since the library has encoded these bytes itself. */
static bool word_next(struct slice *wire, struct slice *out)
{
    if (wire->size == 0) {
        return false;
    }
    char *end = NULL;
    size_t size = strtoul(wire->data + 1, &end, 10);
    *out = slice_make(end + 2, size);
    size_t used = (size_t)(end - wire->data) + 2 + size + 2;
    *wire = slice_make(wire->data + used, wire->size - used);
    return true;
}

struct effect {
    bool writes, is_of_any_key, moves_cursor;
};

static void call_add(struct effect *effect, struct slice name, struct slice *wire, uint64_t words)
{
    bool stores = false;
    struct slice word;
    for (uint64_t i = 1; i < words && word_next(wire, &word); i++) {
        stores |= slice_equal_nocase(word, "store") || slice_equal_nocase(word, "storedist");
    }
    effect->writes |= (!client_may_be_read(name) && !is_listed(no_writes, name)) ||
                      (stores && is_listed(reads_unless_stored, name));
    effect->moves_cursor |= slice_equal_nocase(name, "ft.cursor");
    effect->is_of_any_key |= is_listed(reads_of_any, name) || is_listed(writes_of_any, name) ||
                             slice_equal_nocase(name, "sort");
}

/* Classifies a request by what it reads and writes.  An EXEC carries its commands as arguments,
 * each preceded by its argument count. */
static struct effect effect_of(const struct client_sent *request)
{
    struct effect effect = { 0 };
    struct slice wire = request->wire;
    struct slice name = { 0 }, number;
    if (word_next(&wire, &name) && !slice_equal_nocase(name, "exec")) {
        call_add(&effect, name, &wire, UINT64_MAX);
    }
    for (uint64_t words = 0;
         word_next(&wire, &number) && text_to_u64(number, &words) && word_next(&wire, &name);) {
        call_add(&effect, name, &wire, words);
    }
    effect.writes &= !request->is_read;
    return effect;
}

/* ── which reads a later write concerns ──────────────────────────────────────────────────────── */

struct argument {
    struct slice word;
    size_t request;
};

static int word_compare(struct slice a, struct slice b)
{
    return a.size != b.size ? (a.size > b.size) - (a.size < b.size)
                            : memcmp(a.data, b.data, a.size);
}

static int argument_compare(const void *one, const void *other)
{
    const struct argument *a = one;
    const struct argument *b = other;
    int order = word_compare(a->word, b->word);
    return order != 0 ? order : (a->request > b->request) - (a->request < b->request);
}

/* A bsearch comparator that matches a read's argument with the same argument of any later write. */
static int later_compare(const void *of_read, const void *of_write)
{
    const struct argument *read = of_read;
    const struct argument *write = of_write;
    int order = word_compare(read->word, write->word);
    return order != 0 ? order : write->request < read->request;
}

static struct slice arguments_of(const struct client_sent *request)
{
    struct slice wire = request->wire;
    struct slice name;
    (void)word_next(&wire, &name);
    return wire;
}

void client_resend_check(struct client_sent *requests, size_t count)
{
    struct buffer written = { 0 };
    size_t writes_end = 0, writes_of_any_end = 0;
    for (struct argument at = { 0 }; at.request < count; at.request++) {
        struct effect effect = effect_of(&requests[at.request]);
        struct slice wire = arguments_of(&requests[at.request]);
        requests[at.request].must_not_resend = effect.moves_cursor;
        writes_end = effect.writes ? at.request + 1 : writes_end;
        writes_of_any_end =
            effect.writes && effect.is_of_any_key ? at.request + 1 : writes_of_any_end;
        while (effect.writes && word_next(&wire, &at.word)) {
            buffer_append(&written, &at, sizeof(at));
        }
    }
    size_t words = written.size / sizeof(struct argument);
    if (words > 0) {
        qsort(written.data, words, sizeof(struct argument), argument_compare);
    }
    for (struct argument at = { 0 }; at.request < writes_end; at.request++) {
        struct effect effect = effect_of(&requests[at.request]);
        struct slice wire = arguments_of(&requests[at.request]);
        bool is_lost = effect.is_of_any_key || at.request < writes_of_any_end;
        while (!effect.writes && !is_lost && words > 0 && word_next(&wire, &at.word)) {
            is_lost = bsearch(&at, written.data, words, sizeof(at), later_compare) != NULL;
        }
        requests[at.request].must_not_resend |= !effect.writes && is_lost;
    }
    buffer_free(&written);
}

/*
 * command_key_specs.c — see command_key_specs.h.
 *
 * The flag and tip names are Redis's.  For most commands, the use of keys follows from the
 * command's flags.  The tables here list the exceptions by name.
 *
 * Read next: cmd_command.c.
 */
#include "services/acl/command_key_specs.h"

#include "base/compiler.h"
#include "services/acl/user.h"

#include <stdio.h>
#include <string.h>

enum { WORDS_MAX = 4 };

/* Returns true if `name` occurs in a space-delimited list such as " get set ". */
static bool is_listed(const char *names, const char *name)
{
    size_t size = strlen(name);
    for (const char *at = names; (at = strstr(at + 1, name)) != NULL;) {
        if (at[-1] == ' ' && at[size] == ' ') {
            return true;
        }
    }
    return false;
}

static void words_reply(struct reply *reply, const char *const words[WORDS_MAX])
{
    uint32_t count = 0;
    while (count < WORDS_MAX && words[count] != NULL) {
        count++;
    }
    reply_set(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_status(reply, words[i]);
    }
}

/* ── keys ────────────────────────────────────────────────────────────────────────────────────── */

struct key_use {
    const char *names;
    const char *first[WORDS_MAX];
    /* The flags of all keys after the first, if they differ from those of the first key. */
    const char *second[WORDS_MAX];
};

static const struct key_use key_uses[] = {
    { .names = " exists touch type strlen watch object|encoding object|freq object|idletime "
               "object|refcount memory|usage hlen hstrlen hexists sismember scard llen ",
      .first = { "RO" } },
    { .names = " set setv bitfield ", .first = { "RW", "access", "update", "variable_flags" } },
    { .names = " getset getex incr decr incrby decrby incrbyfloat hincrby hincrbyfloat setbit ",
      .first = { "RW", "access", "update" } },
    { .names = " getdel hgetdel delex delifeq spop lpop rpop lmpop blpop brpop blmpop ",
      .first = { "RW", "access", "delete" } },
    { .names = " append pfadd hsetnx sadd lpush rpush lpushx rpushx linsert ",
      .first = { "RW", "insert" } },
    { .names = " hdel srem lrem ltrim ", .first = { "RW", "delete" } },
    { .names = " setnx msetnx ", .first = { "OW", "insert" } },
    { .names = " setex psetex mset msetex restore ", .first = { "OW", "update" } },
    { .names = " del unlink ", .first = { "RM", "delete" } },
    { .names = " copy ", .first = { "RO", "access" }, .second = { "OW", "update" } },
    { .names = " eval evalsha fcall ", .first = { "RW", "access", "update" } },
    { .names = " pfcount ", .first = { "RW", "access" } },
    { .names = " pfmerge ", .first = { "RW", "access", "insert" }, .second = { "RO", "access" } },
    { .names = " sinterstore ", .first = { "RW", "update" }, .second = { "RO", "access" } },
    { .names = " sunionstore sdiffstore bitop ",
      .first = { "OW", "update" },
      .second = { "RO", "access" } },
    { .names = " smove lmove rpoplpush blmove brpoplpush ",
      .first = { "RW", "access", "delete" },
      .second = { "RW", "insert" } },
    { .names = " spublish ssubscribe sunsubscribe ", .first = { "not_key" } },
    { .names = " zcard ", .first = { "RO" } },
    { .names = " zincrby move increx hgetex ", .first = { "RW", "access", "update" } },
    { .names = " zrem zremrangebyrank zremrangebyscore zremrangebylex ",
      .first = { "RW", "delete" } },
    { .names = " zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop ",
      .first = { "RW", "access", "delete" } },
    { .names = " zunionstore zinterstore zdiffstore zrangestore geosearchstore ",
      .first = { "OW", "update" },
      .second = { "RO", "access" } },
    { .names = " sort sort_ro georadius georadiusbymember ",
      .first = { "RO", "access" },
      .second = { "OW", "update" } },
    { .names = " xlen ", .first = { "RO" } },
    { .names = " xreadgroup ", .first = { "RO", "access" } },
    { .names = " xdel xdelex xtrim xautoclaim xgroup|delconsumer xgroup|destroy ",
      .first = { "RW", "delete" } },
    { .names = " xackdel ", .first = { "RW", "update", "delete" } },
    { .names = " xgroup|create xgroup|createconsumer ", .first = { "RW", "insert" } },
    { .names = " json.numincrby json.nummultby json.numpowby json.toggle json.arrpop ",
      .first = { "RW", "access", "update" } },
    { .names = " cms.incrby ", .first = { "RW", "access", "update" } },
    { .names = " cms.merge ", .first = { "RW", "update" }, .second = { "RO", "access" } },
    { .names = " topk.add topk.incrby ", .first = { "RW", "access", "update" } },
    { .names = " rename ", .first = { "RW", "access", "delete" }, .second = { "OW", "update" } },
    { .names = " tdigest.merge ",
      .first = { "RW", "access", "update" },
      .second = { "RO", "access" } },
    { .names = " renamenx ", .first = { "RW", "access", "delete" }, .second = { "OW", "insert" } },
};

static const struct key_use *key_use_of(const struct command_view *view)
{
    static const struct key_use read = { .first = { "RO", "access" } };
    static const struct key_use write = { .first = { "RW", "update" } };
    for (uint32_t i = 0; i < ARRAY_COUNT(key_uses); i++) {
        if (is_listed(key_uses[i].names, view->name)) {
            return &key_uses[i];
        }
    }
    return (view->flags & COMMAND_WRITE) != 0 ? &write : &read;
}

/* Returns how a SET with these arguments uses its key.  SET reads the key only if it returns or
 * compares the old value. */
static const struct key_use *set_use_of(const struct slice *argv, uint32_t argc)
{
    static const struct key_use reads = { .first = { "RW", "access", "update" } };
    static const struct key_use writes = { .first = { "OW", "update" } };
    for (uint32_t i = 3; i < argc; i++) {
        bool compares =
            slice_equal_nocase(argv[i], "ifeq") || slice_equal_nocase(argv[i], "ifne") ||
            slice_equal_nocase(argv[i], "ifdeq") || slice_equal_nocase(argv[i], "ifdne");
        if (compares || slice_equal_nocase(argv[i], "get")) {
            return &reads;
        }
    }
    return &writes;
}

/* Returns how a BITFIELD with these arguments uses its key.  It is read-only if all its operations
 * are GET. */
static const struct key_use *bitfield_use_of(const struct slice *argv, uint32_t argc)
{
    static const struct key_use reads = { .first = { "RO", "access" } };
    static const struct key_use writes = { .first = { "RW", "access", "update" } };
    uint32_t at = 2;
    while (at < argc &&
           (slice_equal_nocase(argv[at], "get") || slice_equal_nocase(argv[at], "overflow"))) {
        at += argv[at].size == strlen("get") ? 3 : 2;
    }
    return at < argc ? &writes : &reads;
}

/* Returns the flags of the command's nth key.  If `argv` is NULL, the flags cover all possible
 * arguments. */
static const char *const *key_words_of(const struct command_view *view, uint32_t nth,
                                       const struct slice *argv, uint32_t argc)
{
    const struct key_use *use =
        argv != NULL && strcmp(view->name, "set") == 0        ? set_use_of(argv, argc)
        : argv != NULL && strcmp(view->name, "bitfield") == 0 ? bitfield_use_of(argv, argc)
                                                              : key_use_of(view);
    return nth >= 1 && use->second[0] != NULL ? use->second : use->first;
}

void command_key_flags_reply(struct reply *reply, const struct command_view *view, uint32_t nth,
                             const struct slice *argv, uint32_t argc)
{
    words_reply(reply, key_words_of(view, nth, argv, argc));
}

uint8_t command_key_needs(const struct command *command, uint32_t nth, const struct slice *argv,
                          uint32_t argc)
{
    if (argc == 3 && command->id == COMMAND_ID_set) {
        return ACL_KEY_WRITE;
    }
    struct command_view view = command_view_of(command);
    const char *const *words = key_words_of(&view, nth, argv, argc);
    uint8_t needs = 0;
    for (uint32_t i = 1; i < WORDS_MAX && words[i] != NULL; i++) {
        needs |= strcmp(words[i], "access") == 0           ? ACL_KEY_READ
                 : strcmp(words[i], "variable_flags") != 0 ? ACL_KEY_WRITE
                                                           : 0;
    }
    return needs;
}

/* Writes the start of a "begin_search" or "find_keys" map.  The caller then writes the `fields`
 * fields of its spec. */
static void key_search_begin(struct reply *reply, const char *name, const char *type,
                             uint32_t fields)
{
    reply_text(reply, name);
    reply_map(reply, 2);
    reply_field_text(reply, "type", type);
    reply_text(reply, "spec");
    reply_map(reply, fields);
}

/* Writes the start of a key specification: its flags, and the argument index at which the search
 * for keys begins. */
static void key_spec_begin(struct reply *reply, const char *const flags[WORDS_MAX], uint32_t index,
                           const char *type)
{
    reply_map(reply, 3);
    reply_text(reply, "flags");
    words_reply(reply, flags);
    key_search_begin(reply, "begin_search", "index", 1);
    reply_field_integer(reply, "index", index);
    key_search_begin(reply, "find_keys", type, 3);
}

/* Writes a key specification for every `step`th argument from `first` to `last`.  `last` is
 * relative to `first`, or counts from the end if it is negative. */
static void range_spec_reply(struct reply *reply, const char *const flags[WORDS_MAX], int first,
                             int last, int step)
{
    key_spec_begin(reply, flags, (uint32_t)first, "range");
    reply_text(reply, "lastkey");
    reply_integer(reply, last);
    reply_field_integer(reply, "keystep", (uint64_t)step);
    reply_field_integer(reply, "limit", 0);
}

/* Writes a key specification for keys whose number is given by argument `at`. */
static void count_spec_reply(struct reply *reply, const char *const flags[WORDS_MAX], uint32_t at,
                             uint32_t step)
{
    key_spec_begin(reply, flags, at, "keynum");
    reply_field_integer(reply, "keynumidx", 0);
    reply_field_integer(reply, "firstkey", 1);
    reply_field_integer(reply, "keystep", step);
}

/* Writes a key specification for keys that follow a keyword, which is searched for from argument
 * `from` on.  There are `last` + 1 keys.  A negative `last` counts from the end, and 1/`limit` of
 * those arguments are keys. */
static void word_spec_reply(struct reply *reply, const char *const flags[WORDS_MAX],
                            const char *word, uint32_t from, int last, uint32_t limit)
{
    reply_map(reply, 3);
    reply_text(reply, "flags");
    words_reply(reply, flags);
    key_search_begin(reply, "begin_search", "keyword", 2);
    reply_field_text(reply, "keyword", word);
    reply_field_integer(reply, "startfrom", from);
    key_search_begin(reply, "find_keys", "range", 3);
    reply_text(reply, "lastkey");
    reply_integer(reply, last);
    reply_field_integer(reply, "keystep", 1);
    reply_field_integer(reply, "limit", limit);
}

/* Writes a key specification for keys whose positions a client cannot work out. */
static void unknown_spec_reply(struct reply *reply, const char *const flags[WORDS_MAX],
                               const char *notes)
{
    reply_map(reply, 4);
    reply_field_text(reply, "notes", notes);
    reply_text(reply, "flags");
    words_reply(reply, flags);
    key_search_begin(reply, "begin_search", "unknown", 0);
    key_search_begin(reply, "find_keys", "unknown", 0);
}

/* Writes the key specifications of the SORT and GEORADIUS commands, whose destination key is
 * optional (store_option_key_lookup.h). */
static void stored_specs_reply(struct reply *reply, const struct command_view *view)
{
    const struct key_use *use = key_use_of(view);
    bool is_sort = strncmp(view->name, "sort", 4) == 0;
    bool can_store = (view->flags & COMMAND_WRITE) != 0;
    reply_set(reply, can_store ? 3 : 2);
    range_spec_reply(reply, use->first, 1, 0, 1);
    if (is_sort) {
        unknown_spec_reply(reply, use->first, "BY and GET: keys are made of the elements");
    } else {
        word_spec_reply(reply, use->second, "STORE", (uint32_t)-view->arity, 0, 0);
        word_spec_reply(reply, use->second, "STOREDIST", (uint32_t)-view->arity, 0, 0);
    }
    if (is_sort && can_store) {
        unknown_spec_reply(reply, use->second, "STORE: it may stand anywhere among the options");
    }
}

void command_key_specs_reply(struct reply *reply, const struct command_view *view)
{
    if (is_listed(" sort sort_ro georadius georadiusbymember ", view->name)) {
        stored_specs_reply(reply, view);
        return;
    }
    const struct key_use *use = key_use_of(view);
    if (is_listed(" xread xreadgroup ", view->name)) {
        reply_set(reply, 1);
        word_spec_reply(reply, use->first, "STREAMS", strcmp(view->name, "xread") == 0 ? 1 : 4, -1,
                        2);
        return;
    }
    bool is_counted = (view->flags & COMMAND_MOVABLE_KEYS) != 0;
    bool has_second = use->second[0] != NULL;
    /* Scripts and blocking commands have their key count in argument 2. */
    bool is_second = (view->flags & (COMMAND_SCRIPT | COMMAND_BLOCKING)) != 0;
    int first = view->first_key;
    int last = view->last_key;
    reply_set(reply, (uint32_t)(first != 0) + (is_counted || has_second));
    if (first != 0) {
        int rest = last < 0 ? last : last - first;
        range_spec_reply(reply, use->first, first, has_second ? 0 : rest, view->key_step);
    }
    if (is_counted) {
        count_spec_reply(reply, has_second ? use->second : use->first,
                         is_second ? 2 : (uint32_t)last + 1,
                         strcmp(view->name, "msetex") == 0 ? 2 : 1);
    } else if (has_second) {
        range_spec_reply(reply, use->second, first + 1, last < 0 ? last : 0, view->key_step);
    }
}

/* ── command tips ────────────────────────────────────────────────────────────────────────────── */

void command_tips_reply(struct reply *reply, const struct command_view *view)
{
    static const struct {
        const char *names;
        const char *tips[WORDS_MAX];
    } table[] = {
        { " client|info client|list cluster|bumpepoch cluster|count-failure-reports "
          "cluster|getkeysinslot cluster|info cluster|links cluster|nodes cluster|replicas "
          "cluster|shards cluster|slaves cluster|slots dump lastsave object|encoding object|freq "
          "object|idletime object|refcount pttl time ttl hrandfield hscan spop srandmember sscan "
          "zrandmember zscan xadd xtrim xpending xclaim xautoclaim xinfo|consumers ",
          { "nondeterministic_output" } },
        { " command command|docs command|info command|list module|list hgetall hkeys hvals "
          "smembers sinter sunion sdiff ",
          { "nondeterministic_output_order" } },
        { " script|load script|flush ",
          { "request_policy:all_nodes", "response_policy:all_succeeded" } },
        { " script|exists ", { "request_policy:all_shards", "response_policy:agg_logical_and" } },
        { " function|load function|delete function|flush function|restore ",
          { "request_policy:all_shards", "response_policy:all_succeeded" } },
        { " function|stats ",
          { "nondeterministic_output", "request_policy:all_shards", "response_policy:special" } },
        { " script|kill function|kill ",
          { "request_policy:all_shards", "response_policy:one_succeeded" } },
        { " function|list ", { "nondeterministic_output_order" } },
        { " mget ", { "request_policy:multi_shard" } },
        { " del unlink exists touch ",
          { "request_policy:multi_shard", "response_policy:agg_sum" } },
        { " mset msetex ", { "request_policy:multi_shard", "response_policy:all_succeeded" } },
        { " msetnx ", { "request_policy:multi_shard", "response_policy:agg_min" } },
        { " dbsize ", { "request_policy:all_shards", "response_policy:agg_sum" } },
        { " wait ", { "request_policy:all_shards", "response_policy:agg_min" } },
        { " flushall flushdb memory|purge ping ",
          { "request_policy:all_shards", "response_policy:all_succeeded" } },
        { " keys ", { "request_policy:all_shards", "nondeterministic_output_order" } },
        { " randomkey ", { "request_policy:all_shards", "nondeterministic_output" } },
        { " scan ", { "nondeterministic_output", "request_policy:special" } },
        { " info memory|doctor memory|malloc-stats memory|stats ",
          { "nondeterministic_output", "request_policy:all_shards", "response_policy:special" } },
        { " latency|doctor latency|graph latency|histogram latency|history latency|latest ",
          { "nondeterministic_output", "request_policy:all_nodes", "response_policy:special" } },
        { " config|set latency|reset slowlog|reset ",
          { "request_policy:all_nodes", "response_policy:all_succeeded" } },
        { " slowlog|get ", { "request_policy:all_nodes", "nondeterministic_output" } },
        { " slowlog|len ",
          { "request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output" } },
    };
    static const char *const none[WORDS_MAX] = { NULL };
    const char *const *tips = none;
    for (uint32_t i = 0; i < ARRAY_COUNT(table); i++) {
        if (is_listed(table[i].names, view->name)) {
            tips = table[i].tips;
        }
    }
    words_reply(reply, tips);
}

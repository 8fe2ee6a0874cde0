/*
 * query.c — calls as a request on the wire, and its replies as the replies of those calls.
 */
#include "workload/workload.h"

#include "base/assert.h"

/* The arguments are calls, each behind the number of its words. */
#define RUN_CALLS                                                                                  \
    "local replies, at = {}, 1 "                                                                   \
    "while at <= #ARGV do "                                                                        \
    "  local last = at + ARGV[at] "                                                                \
    "  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last)) "                           \
    "  at = last + 1 "                                                                             \
    "end "                                                                                         \
    "return replies"

const char query_script[] = RUN_CALLS;
const char query_library[] =
    "#!lua name=workload\n"
    "local function run(KEYS, ARGV) " RUN_CALLS " end "
    "redis.register_function('run', run) "
    "redis.register_function{function_name='read', callback=run, flags={'no-writes'}}";

enum { STEPS_MAX = 6 };

/* MIX_BURSTS: of names that lie far apart. */
static void burst_make(struct round *round, struct query *out)
{
    const struct plan *plan = &round->life->plan;
    out->count = 1;
    const char *name = plan->names[round->count % BURST_KEYS * 3];
    bool has_reads = round->life->rounds % 2 == 1; /* then the pipeline reads, and another writes */
    if (out->client == 0 && has_reads && round->count % 3 != 2) {
        step_make(round, out->steps, "get %s", name);
    } else if (out->client == 0) {
        step_make(round, out->steps, "set %s %u", name, round->count);
    } else if (out->client == 1 && has_reads) {
        step_make(round, out->steps, "mset %s %u %s %u %s %u", plan->names[0], round->count,
                  plan->names[3], round->count, plan->names[9], round->count);
    } else {
        step_make(round, out->steps, "mget %s %s %s %s %s", plan->names[0], plan->names[3],
                  plan->names[6], plan->names[9], plan->names[12]);
    }
}

static void deadlines_make(struct round *round, struct query *out)
{
    const struct life *life = round->life;
    out->form = FORM_MULTI;
    /* One value is too large to travel with its lock. */
    step_make(round, &out->steps[out->count++], "setrange %s 20000 x", life->plan.names[0]);
    for (uint32_t i = 0; i < life->plan.names_count; i++) {
        step_make(round, &out->steps[out->count++], "setnx %s 1", life->plan.names[i]);
        step_make(round, &out->steps[out->count++], "pexpire %s %u", life->plan.names[i], TICK_MS);
    }
}

static void probe_make(struct round *round, struct step *out)
{
    static const char *const commands[] = { "exists", "pttl", "type", "persist" };
    const struct plan *plan = &round->life->plan;
    struct prng *prng = &round->life->prng;
    uint32_t name = (uint32_t)prng_below(prng, plan->names_count);
    if (prng_chance(prng, 1, 3)) {
        step_make(round, out, "getrange %s 0 1", plan->names[0]);
    } else {
        step_make(round, out, "%s %s", commands[prng_below(prng, 13) / 4], plan->names[name]);
    }
}

/* Appends a command on a set of names, which gives each of them a new value if `has_values`. */
static void hot_make(struct round *round, struct step *out, const char *command, uint32_t names,
                     bool has_values)
{
    struct buffer line = { 0 };
    for (; names != 0; names &= names - 1) {
        buffer_printf(&line, " %s", round->life->plan.names[__builtin_ctz(names)]);
        if (has_values) {
            buffer_printf(&line, " %u", round->life->serial);
        }
    }
    step_make(round, out, "%s%.*s", command, (int)line.size, line.data);
    buffer_free(&line);
}

static void stock_make(struct round *round, struct query *out)
{
    out->count = 1;
    hot_make(round, out->steps, "mset", round->life->hot_names, /* has_values= */ true);
}

static uint32_t hot_name_draw(struct life *life)
{
    uint32_t names = life->hot_names;
    for (uint64_t n = prng_below(&life->prng, (uint64_t)__builtin_popcount(names)); n > 0; n--) {
        names &= names - 1;
    }
    return names & -names;
}

/* MIX_CHURN: a full node refuses the commands with values, and carries out the others. */
static void churn_make(struct round *round, struct step *out)
{
    static const struct {
        const char *command;
        bool has_values, has_two_keys;
    } calls[] = {
        { "set", true, false }, { "set", true, false },     { "append", true, false },
        { "mset", true, true }, { "del", false, false },    { "del", false, false },
        { "del", false, true }, { "getdel", false, false }, { "get", false, false },
    };
    uint64_t at = prng_below(&round->life->prng, ARRAY_COUNT(calls));
    uint32_t names = hot_name_draw(round->life);
    names |= calls[at].has_two_keys ? hot_name_draw(round->life) : 0;
    hot_make(round, out, calls[at].command, names, calls[at].has_values);
}

static void watch_make(struct round *round, struct query *out)
{
    out->count = 1;
    hot_make(round, out->steps, "mget", round->life->hot_names, /* has_values= */ false);
}

static void random_draw(struct round *round, struct query *out)
{
    static const enum form forms[] = { FORM_NUMBERED, FORM_MULTI, FORM_MULTI,   FORM_WATCHED,
                                       FORM_EVAL,     FORM_EVAL,  FORM_EVALSHA, FORM_FCALL };
    struct prng *prng = &round->life->prng;
    const struct plan *plan = &round->life->plan;
    out->form = round->mix != MIX_PROBES && prng_chance(prng, 3, 5)
                    ? FORM_ALONE
                    : forms[prng_below(prng, ARRAY_COUNT(forms))];
    if (round->mix == MIX_TURNS) {
        out->form = round->count % 2 == 0 ? FORM_EVALSHA : FORM_ALONE;
    }
    out->count = out->form < FORM_MULTI || round->mix == MIX_TURNS
                     ? 1
                     : 1 + (uint32_t)prng_below(prng, round->mix == MIX_CHURN ? 2 : STEPS_MAX - 1);
    out->is_queued = query_is_script(out) && round->mix != MIX_TURNS && prng_chance(prng, 1, 5);
    uint32_t first = out->form == FORM_WATCHED;
    out->count += first;
    for (uint32_t i = first; i < out->count; i++) {
        if (round->mix == MIX_PROBES) {
            probe_make(round, &out->steps[i]);
        } else if (round->mix == MIX_CHURN) {
            churn_make(round, &out->steps[i]);
        } else {
            step_draw(round, out->form, &out->steps[i]);
        }
        out->declared |= out->steps[i].names;
    }
    if (out->form == FORM_WATCHED) {
        uint32_t name = out->declared != 0 && prng_chance(prng, 2, 3)
                            ? (uint32_t)__builtin_ctz(out->declared)
                            : (uint32_t)prng_below(prng, plan->names_count);
        step_make_read(round, &out->steps[0], slice_from(plan_type(plan, name)), plan->names[name]);
    }
    if (round->mix != MIX_TURNS && prng_chance(prng, 2, 3)) {
        out->declared &= prng_chance(prng, 1, 3) ? 0 : (uint32_t)prng_next(prng);
    }
    /* A long pipeline is judged without a search, so no independent request may pass a script. */
    if (round->mix == MIX_LONG && (out->declared & plan->independent) == 0) {
        out->declared |= plan->independent & -plan->independent;
    }
}

void query_draw(struct round *round, struct query *out)
{
    size_t most = round->mix == MIX_DEADLINES ? 1 + 2 * NAMES_MAX : STEPS_MAX;
    out->steps = arena_alloc(&round->arena, most * sizeof(out->steps[0]));
    (round->mix == MIX_BURSTS                                 ? burst_make
     : round->mix == MIX_DEADLINES                            ? deadlines_make
     : round->mix == MIX_STOCK                                ? stock_make
     : round->mix == MIX_CHURN && client_watches(out->client) ? watch_make
                                                              : random_draw)(round, out);
}

/* ── on the wire ─────────────────────────────────────────────────────────────────────────────── */

/* A command whose number of words is not known yet. */
struct command_text {
    struct buffer bytes;
    uint32_t count;
};

static void put(struct command_text *text, struct slice word)
{
    buffer_printf(&text->bytes, "$%zu\r\n", word.size);
    buffer_append_slice(&text->bytes, word);
    buffer_append_text(&text->bytes, "\r\n");
    text->count++;
}

static void put_all(struct command_text *text, uint32_t argc, const struct slice *argv)
{
    for (uint32_t i = 0; i < argc; i++) {
        put(text, argv[i]);
    }
}

static void put_number(struct command_text *text, uint32_t number)
{
    char digits[16];
    put(text, slice_make(digits, (size_t)snprintf(digits, sizeof(digits), "%u", number)));
}

static void finish(struct command_text *text, struct buffer *out)
{
    buffer_printf(out, "*%u\r\n", text->count);
    buffer_append_slice(out, buffer_slice(&text->bytes));
    buffer_free(&text->bytes);
}

void words_encode(uint32_t argc, const struct slice *argv, struct buffer *out)
{
    struct command_text text = { 0 };
    put_all(&text, argc, argv);
    finish(&text, out);
}

/* return {redis.pcall(ARGV[2], ARGV[3]), ...}: the arguments are the same as RUN_CALLS takes.
 * Some writes are statements, which a transaction across groups may defer. */
static void put_body(struct command_text *text, const struct query *query)
{
    struct buffer body = { 0 };
    buffer_append_text(&body, "return {");
    for (uint32_t i = 0, at = 1; i < query->count; i++) {
        const struct step *step = &query->steps[i];
        bool is_unheard =
            i > 0 && step->serial % 2 == 0 &&
            step_is_among(step, " set append incr del pexpire persist lpush rpush lpop "
                                "lset ltrim lrem sadd srem hset hdel zadd zrem xadd ");
        buffer_append_text(&body, is_unheard ? "(function() " : "");
        at++;
        for (uint32_t word = 0; word < query->steps[i].argc; word++) {
            buffer_printf(&body, word == 0 ? "redis.pcall(ARGV[%u]" : ", ARGV[%u]", at++);
        }
        buffer_append_text(&body, is_unheard ? ") return {err = 'UNHEARD reply'} end)(), " : "), ");
    }
    buffer_printf(&body, "} -- %u", query->steps[0].serial);
    put(text, buffer_slice(&body));
    buffer_free(&body);
}

bool query_may_join(const struct query *query)
{
    return query->form < FORM_MULTI && step_is(&query->steps[0], "xreadgroup") &&
           step_has_word(&query->steps[0], "BLOCK");
}

bool query_writes(const struct query *query)
{
    bool writes = false;
    for (uint32_t i = 0; i < query->count; i++) {
        writes |= (query->steps[i].command->flags & COMMAND_WRITE) != 0;
    }
    return writes;
}

static void put_script(struct command_text *text, struct life *life, struct query *query)
{
    static const char *const commands[][2] = { { "EVAL", "EVAL_RO" },
                                               { "EVALSHA", "EVALSHA_RO" },
                                               { "FCALL", "FCALL_RO" } };
    query->is_read_only = !query_writes(query) && prng_chance(&life->prng, 1, 2);
    put(text, slice_from(commands[query->form - FORM_EVAL][query->is_read_only]));
    if (query->form == FORM_EVAL) {
        put_body(text, query);
    } else {
        put(text, slice_from(query->form == FORM_EVALSHA ? life->script_sha
                             : query->is_read_only       ? "read"
                                                         : "run"));
    }
    put_number(text, (uint32_t)__builtin_popcount(query->declared));
    for (uint32_t i = 0; i < life->plan.names_count; i++) {
        if ((query->declared >> i & 1) != 0) {
            put(text, slice_from(life->plan.names[i]));
        }
    }
    for (uint32_t i = 0; i < query->count; i++) {
        put_number(text, query->steps[i].argc);
        put_all(text, query->steps[i].argc, query->steps[i].argv);
    }
}

static void encode_transaction(struct query *query, uint32_t *database, struct buffer *out)
{
    uint32_t first = query->form == FORM_WATCHED;
    const struct step *steps = query->steps;
    if (query->form == FORM_WATCHED) {
        words_encode(2, (struct slice[]){ slice_from("WATCH"), steps[0].argv[1] }, out);
        words_encode(steps[0].argc, steps[0].argv, out);
    }
    buffer_append_text(out, "MULTI\r\n");
    for (uint32_t i = first; i < query->count; i++) {
        words_encode(steps[i].argc, steps[i].argv, out);
        *database = step_is(&steps[i], "select") ? UINT32_MAX : *database;
    }
    buffer_append_text(out, "EXEC\r\n");
    query->replies += first + query->count + 1;
}

void query_encode(struct round *round, struct query *query, uint32_t *database, struct buffer *out)
{
    query->replies = 1;
    if (*database != query->database) {
        buffer_printf(out, "SELECT %u\r\n", round->life->plan.databases[query->database]);
        *database = query->database;
        query->replies++;
    }
    if (query->form == FORM_MULTI || query->form == FORM_WATCHED) {
        encode_transaction(query, database, out);
        return;
    }
    struct command_text text = { 0 };
    if (query->form == FORM_NUMBERED) {
        put(&text, slice_from("ONCE"));
        put_number(&text, query->steps[0].serial); /* as the client's name */
        put_number(&text, 1);
    }
    if (query_is_script(query)) {
        put_script(&text, round->life, query);
    } else {
        put_all(&text, query->steps[0].argc, query->steps[0].argv);
    }
    buffer_append_text(out, query->is_queued ? "MULTI\r\n" : "");
    finish(&text, out);
    buffer_append_text(out, query->is_queued ? "EXEC\r\n" : "");
    query->replies += query->is_queued ? 2 : 0;
}

/* ── replies ─────────────────────────────────────────────────────────────────────────────────── */

const char *value_cluster_error(const struct value *value)
{
    static const char *const words[] = { "UNKNOWN",     "NOQUORUM", "TRYAGAIN",
                                         "CLUSTERDOWN", "OOM ",     "MISCONF " };
    for (uint32_t i = 0; i < ARRAY_COUNT(words); i++) {
        if (value_is_error(value, words[i])) {
            return words[i];
        }
    }
    return NULL;
}

enum limit value_limit(const struct value *value)
{
    return value_is_error(value, "OOM ")       ? LIMIT_MEMORY
           : value_is_error(value, "MISCONF ") ? LIMIT_DISK
                                               : LIMITS;
}

void query_answer(struct query *query, uint32_t nth, const struct value *reply)
{
    uint32_t first = query->form == FORM_WATCHED;
    reply = query->is_queued && reply->count == 1 ? &reply->items[0] : reply;
    for (uint32_t i = 0; i <= reply->count && query->error.type == 0; i++) {
        const struct value *part = i < reply->count ? &reply->items[i] : reply;
        query->error = value_cluster_error(part) != NULL ? *part : query->error;
    }
    if (nth + 1 < query->replies) {
        if (first == 1 && nth + query->count + 2 == query->replies) {
            query->steps[0].reply = *reply;
        }
        return;
    }
    query->reply = *reply;
    if (value_is_error(reply, "UNKNOWN")) {
        query->fate = FATE_IN_DOUBT;
    } else if (query->form < FORM_MULTI) {
        query->fate = value_cluster_error(reply) != NULL ? FATE_REFUSED : FATE_DONE;
        query->steps[0].reply = *reply;
    } else if (reply->type == '*' && reply->count + first == query->count) {
        query->fate = FATE_DONE;
        for (uint32_t i = 0; i < reply->count; i++) {
            query->steps[first + i].reply = reply->items[i];
        }
    } else {
        query->fate = FATE_REFUSED;
    }
}

void step_print(const struct step *step, struct buffer *out)
{
    for (uint32_t i = 0; i < step->argc; i++) {
        buffer_append_byte(out, ' ');
        text_print(step->argv[i], out);
    }
    buffer_append_text(out, " -> ");
    value_print(&step->reply, out);
}

void query_print(const struct query *query)
{
    static const char *const forms[FORMS] = { "alone", "ONCE",    "MULTI", "WATCH",
                                              "EVAL",  "EVALSHA", "FCALL" };
    struct buffer line = { 0 };
    buffer_printf(&line,
                  "  client %u at node %u, db %u, %s, declared %x, sent %" PRIu64
                  " answered %" PRIu64 ", at %" PRIu64 " to %" PRIu64 " s ",
                  query->client, query->node + 1, query->database, forms[query->form],
                  query->declared, query->sent, query->answered, query->sent_ms / 1000 % 1000,
                  query->answered_ms / 1000 % 1000);
    if (query->fate != FATE_DONE) {
        value_print(&query->reply, &line);
    }
    for (uint32_t i = 0; i < query->count; i++) {
        buffer_append_text(&line, "\n     ");
        step_print(&query->steps[i], &line);
    }
    printf("%.*s\n", (int)line.size, line.data);
    buffer_free(&line);
}

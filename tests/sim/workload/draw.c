/*
 * draw.c — a random call of any row of the command table that reads or writes.
 *
 * The row's syntax line gives the shape of the call, and the name of each argument gives its value.
 * An argument with an unknown name is a small number.  A run fails if some row never succeeds, so a
 * new row that needs more than that shows itself.
 */
#include "services/table.h"
#include "workload/workload.h"

#include "base/assert.h"
#include "base/text.h"
#include "services/admin/command_syntax.h"

#include <stdarg.h>

enum { WORDS_MAX = 64, WORD_BYTES_MAX = 256 };

struct drawing {
    struct round *round;
    struct life *life;
    struct prng *prng;
    struct step *step;
    struct syntax syntax;
    uint32_t repeats; /* of everything that can be repeated, so that counts and lists agree */
    bool is_by_name;  /* the bounds of a sorted set's range */
};

static bool is_listed(const char *list, struct slice name)
{
    for (const char *at = list; name.size > 0 && (at = strchr(at, ' ')) != NULL;) {
        at++;
        if (*at == name.data[0] && strncmp(at, name.data, name.size) == 0 && at[name.size] == ' ') {
            return true;
        }
    }
    return false;
}

bool step_is_among(const struct step *step, const char *names)
{
    return is_listed(names, slice_from(step->command->full_name));
}

bool step_has_word(const struct step *step, const char *word)
{
    bool has = false;
    for (uint32_t i = 1; i < step->argc; i++) {
        has |= slice_equal(step->argv[i], slice_from(word));
    }
    return has;
}

/* Without a destination these commands are reads (docs/applications/DIFFERENCES.md). */
uint32_t step_flags(const struct step *step)
{
    bool is_read = step_is_among(step, " sort georadius georadiusbymember ") &&
                   !step_has_word(step, "STORE") && !step_has_word(step, "STOREDIST");
    return is_read ? COMMAND_READ : step->command->flags;
}

bool step_is_of_catalog(const struct step *step)
{
    return strcmp(row_group(step->command), "scripting") == 0;
}

/* ── words ───────────────────────────────────────────────────────────────────────────────────── */

static void add(struct round *round, struct step *step, struct slice word, size_t padding)
{
    if (step->argc == 0) {
        step->argv = arena_alloc(&round->arena, WORDS_MAX * sizeof(step->argv[0]));
        step->serial = ++round->life->serial;
    }
    ASSERT(step->argc < WORDS_MAX);
    char *copy = arena_alloc(&round->arena, word.size + padding + 1);
    memcpy(copy, word.data, word.size);
    memset(copy + word.size, '.', padding);
    step->argv[step->argc++] = slice_make(copy, word.size + padding);
}

__attribute__((format(printf, 2, 3))) static void say(struct drawing *drawing, const char *format,
                                                      ...)
{
    char word[WORD_BYTES_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(word, sizeof(word), format, args);
    va_end(args);
    add(drawing->round, drawing->step, slice_from(word), 0);
}

static int below(struct drawing *drawing, uint32_t bound)
{
    return (int)prng_below(drawing->prng, bound);
}

/* `choices` are separated by spaces. */
static void say_one_of(struct drawing *drawing, const char *choices)
{
    uint32_t count = 1;
    for (const char *at = choices; *at != '\0'; at++) {
        count += *at == ' ';
    }
    for (int skipped = below(drawing, count); skipped > 0; skipped--) {
        choices += strcspn(choices, " ") + 1;
    }
    say(drawing, "%.*s", (int)strcspn(choices, " "), choices);
}

static void say_database(struct drawing *drawing)
{
    say(drawing, "%u", drawing->life->plan.databases[below(drawing, DATABASES_USED)]);
}

static bool is_of(const struct drawing *drawing, const char *group)
{
    return strcmp(row_group(drawing->step->command), group) == 0;
}

/* ── arguments ───────────────────────────────────────────────────────────────────────────────── */

/* Mostly one of the command's type, or else of a type that the round is about. */
static const char *name_draw(struct drawing *drawing)
{
    const struct plan *plan = &drawing->life->plan;
    const char *focus = drawing->round->focus[below(drawing, 2)];
    uint32_t first = (uint32_t)below(drawing, plan->names_count) & ~1u;
    bool is_typed = false;
    for (uint32_t i = 0, strays = below(drawing, 16) == 0; !strays && i < plan->names_count;
         i += 2) {
        if (is_of(drawing, plan->types[i]) || (!is_typed && strcmp(plan->types[i], focus) == 0)) {
            is_typed = is_of(drawing, plan->types[i]);
            first = i;
        }
    }
    return plan->names[first + (uint32_t)below(drawing, 2)];
}

static void say_key(struct drawing *drawing)
{
    say(drawing, "%s", name_draw(drawing));
}

/* Few, so that commands meet what others have written: numbers, letters, and padded letters. */
static void say_element(struct drawing *drawing)
{
    static const char letters[] = "012abc";
    int which = below(drawing, step_is(drawing->step, "bitfield") ? 3 : 6);
    add(drawing->round, drawing->step, slice_make(&letters[which], 1),
        which >= 4 ? drawing->life->plan.padding_bytes : 0);
}

static void say_value(struct drawing *drawing)
{
    if (step_is(drawing->step, "setbit")) {
        say_one_of(drawing, "0 1 1");
    } else if (step_is_among(drawing->step, " json.numincrby json.nummultby json.numpowby ")) {
        say_one_of(drawing, "1 2 -1 0.5");
    } else if (step_is(drawing->step, "json.strappend")) {
        say_one_of(drawing, "\"a\" \"some\\nmore\\ntext\"");
    } else if (is_of(drawing, "timeseries")) {
        say_one_of(drawing, "1 2 -0.5 20.25 0.3333333333333333 1e308 nan");
    } else if (is_of(drawing, "json")) {
        say_one_of(drawing, "1 [2,\"b\",true] {\"a\":null,\"c\":{\"a\":3}} "
                            "{\"a\":[1,false,\"text\",[2,3],{\"b\":0.5}],\"b\":\"a_longer_text\"}");
    } else if (is_of(drawing, "tdigest")) {
        say_one_of(drawing, "1 2 3 -7 0.1 1e300");
    } else {
        say_element(drawing);
    }
}

static uint64_t moment_ms(struct drawing *drawing, int first, uint32_t count)
{
    return drawing->life->wall_ms + (uint64_t)((int64_t)(first + below(drawing, count)) * TICK_MS);
}

static void say_moment_ms(struct drawing *drawing)
{
    say(drawing, "%" PRIu64, moment_ms(drawing, 0, 5));
}

static void say_moment_s(struct drawing *drawing)
{
    say(drawing, "%" PRIu64, moment_ms(drawing, 0, 5) / 1000);
}

/* The ids that `*` has generated lately are like these. */
static void say_id(struct drawing *drawing)
{
    if (step_is(drawing->step, "xreadgroup") && below(drawing, 4) > 0) {
        say(drawing, ">");
    } else if (step_is_among(drawing->step, " xread xreadgroup xgroup|create xgroup|setid ") &&
               below(drawing, 2) > 0) {
        say(drawing, "0");
    } else {
        uint64_t ms = moment_ms(drawing, -1, 2);
        say(drawing, "%" PRIu64 "-%d", ms, below(drawing, 3));
    }
}

static void say_bound(struct drawing *drawing, bool is_lower)
{
    /* Among different scores, a tree and a packed set find different members by name. */
    bool is_tree = drawing->life->plan.thresholds.packed_items < NAMES_MAX;
    if (is_of(drawing, "stream") && below(drawing, 4) == 0) {
        say_id(drawing);
    } else if (is_of(drawing, "stream") || (drawing->is_by_name && is_tree)) {
        say(drawing, is_lower ? "-" : "+");
    } else if (drawing->is_by_name) {
        say_one_of(drawing, is_lower ? "- - [1 (2" : "+ + [a (b");
    } else {
        say_one_of(drawing, is_lower ? "0 0 0 1 2 -2" : "-1 -1 1 2 4 9");
    }
}

static void say_lower(struct drawing *drawing)
{
    say_bound(drawing, /* is_lower= */ true);
}

static void say_upper(struct drawing *drawing)
{
    say_bound(drawing, /* is_lower= */ false);
}

static void say_repeats(struct drawing *drawing)
{
    say(drawing, "%u", drawing->repeats);
}

static void say_pattern(struct drawing *drawing)
{
    const char *name = name_draw(drawing);
    if (below(drawing, 2) == 0) {
        say(drawing, "%.*s*", (int)strlen(name) - 1, name);
    } else {
        say_one_of(drawing, step_is_among(drawing->step, " sort sort_ro ") ? "# hash*->a" : "* *0");
    }
}

static void say_payload(struct drawing *drawing)
{
    struct life *life = drawing->life;
    struct slice payload =
        step_is_of_catalog(drawing->step)
            ? buffer_slice(&life->libraries)
            : model_dump(life->model, name_draw(drawing), &drawing->round->arena);
    add(drawing->round, drawing->step, payload.size > 0 ? payload : slice_from("damaged"), 0);
}

static void say_message(struct drawing *drawing)
{
    if (is_of(drawing, "pubsub")) {
        say(drawing, "%u", drawing->step->serial);
    } else {
        say_element(drawing);
    }
}

static void say_sha(struct drawing *drawing)
{
    say(drawing, "%s", drawing->life->script_sha);
}

static void say_script(struct drawing *drawing)
{
    say(drawing, "return %d", below(drawing, 3));
}

static void say_library(struct drawing *drawing)
{
    say(drawing, "#!lua name=other\nredis.register_function('other', function() return %d end)",
        below(drawing, 3));
}

static const struct argument {
    const char *names;
    const char *choices; /* or: */
    void (*say)(struct drawing *drawing);
} arguments[] = {
    { " key key1 key2 newkey source destination destkey sourcekey dst src ", .say = say_key },
    { " element item data pivot member member1 member2 field ifeq-value ifne-value ",
      .say = say_element },
    { " value ", .say = say_value },
    { " numkeys numfields numids num-vertices ", .say = say_repeats },
    { " start min ", .say = say_lower },
    { " stop end max ", .say = say_upper },
    { " id last-id lastid max-deleted-id ", .say = say_id },
    { " unix-time-milliseconds ", .say = say_moment_ms },
    { " unix-time-seconds ", .say = say_moment_s },
    { " pattern ", .say = say_pattern },
    { " serialized-value ", .say = say_payload },
    { " message ", .say = say_message },
    { " sha1 ", .say = say_sha },
    { " script ", .say = say_script },
    { " function-code ", .say = say_library },
    { " library-name function ", .choices = "other" },
    { " seconds ", .choices = "1 1 2 3 100" },
    { " milliseconds ms ", .choices = "1000 1000 2000 3000" },
    { " ttl min-idle-time ", .choices = "0 0 0 1000" },
    { " timeout ", .choices = "0.002 0.01 0.04" },
    { " db destination-db index1 index2 ", .say = say_database },
    { " group ", .choices = "readers readers readers others" },
    { " consumer ", .choices = "one two" },
    { " channel shardchannel ", .choices = "channel0 channel1" },
    { " longitude ", .choices = "13.1 13.6 15.2" },
    { " latitude ", .choices = "37.5 38.1 38.9" },
    { " radius width height ", .choices = "1 120 500000" },
    { " encoding ", .choices = "u8 i5 u1" },
    { " offset ", .choices = "0 0 1 2 7 40" },
    { " error error_rate ", .choices = "0.2 0.001" },
    { " capacity ", .choices = "1 1 2 3000" },
    { " probability ", .choices = "0.3 0.3 0.3 0.01" },
    { " topk ", .choices = "1 2 3 100" },
    { " decay ", .choices = "0.9 0.9 0.5 1" },
    { " iterator ", .choices = "0 1 2 5" },
    { " path ", .choices = "$ $ $ . $.a .a $.b $..* $..* $.a[1:3] $..[?@>1]" },
    { " timestamp ", .choices = "0 1 2 3 5 8 13 21 34 55 89" },
    { " from-timestamp ", .choices = "- - 2 8" },
    { " to-timestamp ", .choices = "3 21 99 99" },
    { " retention ", .choices = "0 0 10 50" },
    { " chunk-size ", .choices = "48 4096" },
    { " aggregators ", .choices = "avg twa min,last,countnan std.s" },
    { " aggregator ", .choices = "sum twa last max" },
    { " align-timestamp ", .choices = "0 1" },
    { " bucket-timestamp ", .choices = "start mid end" },
    { " compression ", .choices = "1 1 2 100" },
    { " quantile low-quantile ", .choices = "0 0.25 0.5" },
    { " high-quantile ", .choices = "0.5 0.9 1" },
    { " subcommand ", .choices = "memory" },
    { " bit ", .choices = "0 1" },
    { " cursor ", .choices = "0" },
    { " type ", .choices = "string hash zset" },
    { " version ", .choices = "0 999999999" }, /* a missing key's, and no key's */
    { " ifdeq-digest ifdne-digest ", .choices = "0123456789abcdef" },
    { " index increment decrement score ", .choices = "0 1 2 3 -1" },
};

static void say_argument(struct drawing *drawing, const struct syntax_node *node)
{
    struct argument argument = { .choices = "1 1 2 3 5 0" };
    for (uint32_t i = 0; i < ARRAY_COUNT(arguments); i++) {
        argument = is_listed(arguments[i].names, node->name) ? arguments[i] : argument;
    }
    if (slice_equal(node->token, slice_from("BLOCK"))) {
        say_one_of(drawing, "2 10 40");
    } else if (step_is(drawing->step, "select")) {
        say_database(drawing);
    } else if (slice_equal(node->name, slice_from("capacity")) &&
               (step_is(drawing->step, "cf.reserve") || step_is(drawing->step, "cf.insert") ||
                step_is(drawing->step, "cf.insertnx"))) {
        say_one_of(drawing, "4 4 10 3000");
    } else if (step_is(drawing->step, "cms.initbydim") && argument.say == NULL) {
        say_one_of(drawing, slice_equal(node->name, slice_from("width")) ? "10 10 2000" : "2");
    } else if (step_is(drawing->step, "topk.reserve") && is_listed(" width ", node->name)) {
        say_one_of(drawing, "1 2 2000");
    } else if (argument.say != NULL) {
        argument.say(drawing);
    } else {
        say_one_of(drawing, argument.choices);
    }
}

/* ── calls ───────────────────────────────────────────────────────────────────────────────────── */

/* GET pattern [GET pattern ...], but STREAMS key [key ...] */
static bool repeats_token(const struct syntax_node *node)
{
    const char *bracket = strchr(node->token.data, '[');
    return bracket != NULL && strncmp(bracket + 1, node->token.data, node->token.size) == 0;
}

static void say_node(struct drawing *drawing, int16_t at)
{
    const struct syntax_node *node = &drawing->syntax.nodes[at];
    bool is_by_name = slice_equal(node->token, slice_from("BYLEX"));
    if (node->is_optional && below(drawing, 3) > (node->is_multiple ? 1 : 0)) {
        return;
    }
    uint32_t times = node->is_multiple ? drawing->repeats : is_by_name ? drawing->is_by_name : 1;
    for (uint32_t time = 0; time < times; time++) {
        if (node->token.size > 0 && (time == 0 || repeats_token(node))) {
            add(drawing->round, drawing->step, node->token, 0);
        }
        if (node->kind == SYNTAX_ARGUMENT) {
            say_argument(drawing, node);
        }
        int chosen =
            node->kind == SYNTAX_ONEOF ? below(drawing, syntax_children(&drawing->syntax, at)) : -1;
        int nth = 0;
        for (int16_t child = node->first_child; child >= 0;
             child = drawing->syntax.nodes[child].next, nth++) {
            if (chosen < 0 || chosen == nth) {
                say_node(drawing, child);
            }
        }
    }
}

static void step_finish(const struct round *round, struct step *step)
{
    const struct plan *plan = &round->life->plan;
    step->command = step->command != NULL ? step->command : command_resolve(step->argc, step->argv);
    bool has_links = command_follows_links(step->command, step->argc, step->argv);
    step->links = has_links ? (uint32_t)((UINT64_C(1) << plan->names_count) - 1) : 0;
    for (struct key_walk walk = { 0 };
         command_key_next(step->command, step->argc, step->argv, &walk);) {
        for (uint32_t i = 0; i < plan->names_count; i++) {
            step->names |= (uint32_t)slice_equal(step->argv[walk.at], slice_from(plan->names[i]))
                           << i;
        }
    }
}

bool row_is_drawn(const struct command *command)
{
    struct slice name = slice_from(command->full_name);
    /* Scripts and transactions are forms of requests.  The model has no indexes.  The others are no
     * commands of users. */
    bool is_apart =
        (command->flags & COMMAND_SCRIPT) != 0 ||
        strcmp(command_container(command)->group, "search") == 0 ||
        is_listed(" exec watch readout redeliver script|cache script|touch script|revision "
                  "script|suspend script|resume ts._step ts._peek ts.queryindex ts.mget ts.mrange "
                  "ts.mrevrange ",
                  name) ||
        strcmp(command_container(command)->name, "standby") == 0 ||
        command_subcommand_at(command, 0) != NULL;
    return is_listed(" echo select time ", name) ||
           (!is_apart && (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0);
}

/* Calls whose effect the manual leaves open here, or the model cannot know. */
static bool is_out_of_place(const struct round *round, enum form form, const struct step *step)
{
    bool is_script = form >= FORM_EVAL;
    bool may_fail = !round_is_healthy(round) || form == FORM_WATCHED;
    /* No promise needs this, but the kept seeds that kill mutants rely on these draws. */
    bool flushes_alone =
        round->life->plan.thresholds.flush_keys < NAMES_MAX && round->life->seed % 7 != 0;
    bool is_plain = step->command->first_key == 1 && step->command->last_key == 1 &&
                    (step->command->flags & COMMAND_MOVABLE_KEYS) == 0;
    return (round->mix == MIX_TURNS && !is_plain) ||
           (is_script && (step->command->flags & COMMAND_NOSCRIPT) != 0) ||
           (is_script && step_is(step, "setv")) || (!is_script && step_is(step, "time")) ||
           (form < FORM_MULTI && step_is(step, "select")) ||
           (form == FORM_NUMBERED && step_is(step, "echo")) ||
           (form != FORM_ALONE && step_is_of_catalog(step)) ||
           (may_fail && step_is_among(step, " select spop ")) ||
           (form == FORM_ALONE && step_is(step, "flushdb") && flushes_alone &&
            (round->clients > 1 || !round_keeps_leaders(round)));
}

/* In 1000.  What adds data comes more often than what removes it, or keys would be empty. */
static uint32_t chance_of(const struct round *round, const struct step *step)
{
    const struct command *command = step->command;
    bool is_focus = strcmp(row_group(command), round->focus[0]) == 0 ||
                    strcmp(row_group(command), round->focus[1]) == 0;
    if (step_is_among(step, " flushall flushdb swapdb script|flush function|flush ")) {
        return 40;
    }
    if (step_is_among(step, " publish spublish time xadd xgroup|create xreadgroup ")) {
        return is_focus ? 1000 : 200;
    }
    uint32_t chance = is_focus ? 250 : strcmp(row_group(command), "generic") == 0 ? 80 : 20;
    return (command->flags & COMMAND_DENYOOM) != 0 ? 3 * chance : chance;
}

static const struct command *row_draw(struct round *round, enum form form)
{
    struct prng *prng = &round->life->prng;
    const struct plan *plan = &round->life->plan;
    struct step step = { 0 };
    do {
        step.command = command_at(plan->rows[prng_below(prng, plan->rows_count)]);
    } while (!prng_chance(prng, chance_of(round, &step), 1000) || !row_is_drawn(step.command) ||
             is_out_of_place(round, form, &step));
    return step.command;
}

static void step_try(struct round *round, const struct command *row, struct step *out)
{
    struct life *life = round->life;
    *out = (struct step){ .command = row };
    struct drawing drawing = { .round = round, .life = life, .prng = &life->prng, .step = out };
    drawing.repeats = 1 + (uint32_t)below(&drawing, 3);
    drawing.is_by_name =
        strstr(out->command->name, "lex") != NULL ||
        (strstr(out->command->arguments, "BYLEX") != NULL && below(&drawing, 4) == 0);
    if (out->command->parent != NULL) {
        say(&drawing, "%s", out->command->parent->name);
    }
    say(&drawing, "%s", out->command->name);
    syntax_parse(&drawing.syntax, out->command->arguments);
    say_node(&drawing, 0);
}

/* A script's GET has Redis's arity.  A long pipeline is judged without a search.  SORT leaves
 * members of equal weight in the order of their set, which only a whole reply can hide. */
static bool is_in_form(const struct round *round, enum form form, const struct step *step)
{
    struct step copy = *step;
    bool has_ties = step_is_among(step, " sort sort_ro ") && step_has_word(step, "BY") &&
                    (step_has_word(step, "#") || step_has_word(step, "ALPHA"));
    return command_arity_ok(step->command, step->argc) &&
           !(has_ties && (step_has_word(step, "LIMIT") || step_has_word(step, "STORE"))) &&
           !(form >= FORM_EVAL && step_is(step, "get") && step->argc > 2) &&
           !(round_is_long(round) &&
             query_may_join(&(struct query){ .form = form, .steps = &copy }));
}

void step_draw(struct round *round, enum form form, struct step *out)
{
    do {
        step_try(round, row_draw(round, form), out);
    } while (!is_in_form(round, form, out));
    step_finish(round, out);
}

void step_draw_row(struct round *round, const struct command *row, struct step *out)
{
    do {
        step_try(round, row, out);
    } while (!is_in_form(round, FORM_ALONE, out));
    step_finish(round, out);
}

void step_make(struct round *round, struct step *out, const char *format, ...)
{
    char line[WORD_BYTES_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    *out = (struct step){ 0 };
    for (const char *at = line; *at != '\0'; at += *at == ' ') {
        size_t size = strcspn(at, " ");
        add(round, out, slice_make(at, size), 0);
        at += size;
    }
    ASSERT(out->argv != NULL);
    step_finish(round, out);
}

void step_pad(struct round *round, struct step *step, uint32_t count)
{
    step->argc -= count;
    for (uint32_t i = 0; i < count; i++) {
        add(round, step, step->argv[step->argc], round->life->plan.padding_bytes);
    }
}

void step_make_read(struct round *round, struct step *out, struct slice type, const char *key)
{
    static const struct {
        const char *type, *command, *rest;
    } reads[] = {
        { "string", "get", "" },
        { "list", "lrange", " 0 -1" },
        { "hash", "hgetall", "" },
        { "set", "smembers", "" },
        { "stream", "xrange", " - +" },
        { "TSDB-TYPE", "ts.range", " - +" },
        { "zset", "zrange", " 0 -1 WITHSCORES" },
        { "MBbloom--", "bf.scandump", " 1" },
        { "MBbloomCF", "cf.scandump", " 1" },
        { "CMSk-TYPE", "cms.query", " 0 1 2 a" },
        { "TopK-TYPE", "topk.list", " WITHCOUNT" },
        { "ReJSON-RL", "json.get", "" },
        { "TDIS-TYPE", "tdigest.byrank", " 0 1 2 3 5 8 13" },
    };
    uint32_t at = 0;
    while (!slice_equal(type, slice_from(reads[at].type))) {
        at++;
        ASSERT(at < ARRAY_COUNT(reads)); /* a new type needs a row */
    }
    step_make(round, out, "%s %s%s", reads[at].command, key, reads[at].rest);
}

/*
 * independent.c — lives with the setting `independent`, and what the manual lets such keys give up.
 *
 * Two lives in eleven have it, and with SIM_INDEPENDENT=1 all of them do.
 */
#include "workload/workload.h"

#include "base/hash.h"

#include <stdlib.h>

/* The readers of MIX_BURSTS include this name, and so see one point in time. */
enum { ORDERED_NAME = 12 };

/* A generator of its own leaves the other draws of a seed as they are. */
void independent_draw(struct plan *plan, uint64_t seed)
{
    if (plan->nodes == 1 || (seed % 11 < 9 && getenv("SIM_INDEPENDENT") == NULL)) {
        return;
    }
    struct prng prng;
    prng_init(&prng, ~seed);
    uint32_t eighths = 4 + (uint32_t)prng_below(&prng, 5);
    for (uint32_t name = 0; name < plan->names_count; name++) {
        plan->independent |= (uint32_t)(name != ORDERED_NAME && prng_chance(&prng, eighths, 8))
                             << name;
    }
}

void independent_declare(struct life *life)
{
    struct buffer patterns = { 0 };
    for (uint32_t names = life->plan.independent; names != 0; names &= names - 1) {
        buffer_printf(&patterns, "%s ", life->plan.names[__builtin_ctz(names)]);
    }
    if (patterns.size > 0) {
        buffer_append_byte(&patterns, '\0');
        nodes_ask(
            life->nodes,
            (const char *[]){ "CONFIG", "SET", "CLUSTER", "independent", patterns.data, NULL },
            NULL);
        nodes_wait(life->nodes, 500);
    }
    buffer_free(&patterns);
}

/* ── order ───────────────────────────────────────────────────────────────────────────────────── */

static uint32_t names_declared(const struct query *query)
{
    uint32_t names = 0;
    for (uint32_t i = 0; i < query->count; i++) {
        names |= query->steps[i].names;
    }
    return query_is_script(query) ? query->declared : names;
}

/* The names that the request has certainly used; all of them if it has flushed or published. */
static uint32_t names_used(const struct query *query)
{
    uint32_t names = 0;
    for (const struct step *step = query->steps; step < query->steps + query->count; step++) {
        bool is_wide = step_is_among(step, " flushall flushdb publish spublish ");
        names |= step->reply.type == '-' ? 0 : is_wide ? UINT32_MAX : step->names;
    }
    return names;
}

static bool declares_only_independent(const struct round *round, const struct query *query)
{
    uint32_t names = names_declared(query);
    return names != 0 && (names & ~round->life->plan.independent) == 0 &&
           !round_has_one_group(round) && query->form != FORM_NUMBERED &&
           query->form != FORM_WATCHED;
}

bool independent_may_pass(const struct round *round, const struct query *earlier,
                          const struct query *later)
{
    if (!declares_only_independent(round, later) ||
        (names_used(later) & ~round->life->plan.independent) != 0) {
        return false;
    }
    uint32_t names = names_declared(earlier);
    for (uint32_t i = 0; !query_is_script(earlier) && i < earlier->count; i++) {
        names |= step_is_among(&earlier->steps[i], " flushall flushdb swapdb ") ? UINT32_MAX : 0;
    }
    return (names & names_used(later)) == 0;
}

static bool span_groups(const struct round *round, uint32_t names)
{
    const struct life *life = round->life;
    uint32_t groups = life->groups > round->groups_before ? life->groups : round->groups_before;
    uint32_t set = 0;
    for (; names != 0; names &= names - 1) {
        set |= 1u << hash_slot(slice_from(life->plan.names[__builtin_ctz(names)])) * groups /
                         SLOTS_COUNT;
    }
    return (set & (set - 1)) != 0;
}

bool independent_has_strayed(const struct round *round, const struct query *query)
{
    if (!query_is_script(query) || !declares_only_independent(round, query) ||
        !value_is_error(&query->error, "TRYAGAIN the script needs more")) {
        return false;
    }
    uint32_t names = query->declared;
    bool has_cause = false;
    for (const struct step *step = query->steps; step < query->steps + query->count; step++) {
        names |= step->names;
        has_cause |= (step->command->flags & COMMAND_PUBSUB) != 0 ||
                     !command_names_its_keys(step->command, step->argc, step->argv);
    }
    for (uint32_t i = 0; query->form == FORM_FCALL && i < round->count; i++) {
        has_cause |=
            step_is_of_catalog(round->queries[i].steps) && query_writes(&round->queries[i]);
    }
    return has_cause || (names & ~round->life->plan.independent) != 0 || span_groups(round, names);
}

/* ── parts ───────────────────────────────────────────────────────────────────────────────────── */

static uint32_t parts_of(const struct round *round, const struct query *query)
{
    const struct step *step = query->steps;
    bool is_split = query->form == FORM_ALONE && declares_only_independent(round, query) &&
                    step_is_among(step, " mget mset del unlink exists touch ") &&
                    span_groups(round, step->names);
    return is_split ? (step->argc - 1) / (step_is(step, "mset") ? 2 : 1) : 1;
}

/* A sum tells the reply of each part only if it counts all keys or none. */
static struct value reply_of_part(struct round *round, struct value whole, uint32_t nth,
                                  uint32_t parts)
{
    if (whole.type == '*' && whole.count == parts) {
        whole.items += nth;
        whole.count = 1;
    } else if (whole.type == ':' && !value_is(&whole, "0")) {
        bool is_all = whole.text.size == 1 && (uint32_t)(whole.text.data[0] - '0') == parts;
        (void)value_parse(slice_from(is_all ? ":1\r\n" : "-UNHEARD part\r\n"), &round->arena,
                          &whole);
    }
    return whole;
}

static struct step *part_make(struct round *round, const struct step *whole, uint32_t nth,
                              uint32_t parts)
{
    size_t words = (size_t)whole->command->key_step;
    const struct slice *key = &whole->argv[1 + nth * words];
    struct step *part = arena_alloc(&round->arena, sizeof(*part));
    step_make(round, part, "%s %.*s%s", whole->command->name, (int)key->size, key->data,
              words > 1 ? " value" : "");
    part->argv[words] = key[words - 1];
    part->reply = reply_of_part(round, whole->reply, nth, parts);
    return part;
}

void independent_split(struct round *round)
{
    if (round->life->plan.independent == 0 || round_is_long(round)) {
        return;
    }
    size_t count = 0;
    const struct query *sent = round->queries;
    const struct query *end = sent + round->count;
    for (const struct query *query = sent; query < end; query++) {
        count += parts_of(round, query);
    }
    round->queries = arena_alloc(&round->arena, count * sizeof(*sent));
    round->count = 0;
    for (const struct query *query = sent; query < end; query++) {
        for (uint32_t nth = 0, parts = parts_of(round, query); nth < parts; nth++) {
            struct query *part = &round->queries[round->count++];
            *part = *query;
            part->steps = parts > 1 ? part_make(round, query->steps, nth, parts) : query->steps;
        }
    }
}

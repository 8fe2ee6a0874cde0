/*
 * judge.c — the search for an order of a round's requests in which the model gives the cluster's
 * replies, and ends in its state.
 *
 * The order has to respect real time, and each connection's order where the manual promises it.  A
 * request runs at one time of the wall clock between its sending and its reply.  One in doubt runs
 * once or never.  The search goes depth first, in the order of the replies, and remembers the
 * states that led nowhere (Wing and Gong's algorithm, with Lowe's cache).
 */
#include "workload/workload.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>

enum {
    TRIES_MAX = 450000,
    SEEN_SLOTS = 1 << 19,
    STEPS_BOUND = 1000 /* more than a request has steps */
};

/* Promises that a search leaves out, to tell which one a round has broken. */
enum waiver { WAIVES_NOTHING, WAIVES_TIME, WAIVES_ORDER };

struct search {
    struct round *round;
    struct model *model;
    enum waiver waiver;
    uint32_t count;
    struct query **queries; /* that may have run, in the order of their replies */
    bool *is_placed;
    uint64_t placed_hash;
    uint64_t *seen; /* owned: a set of hashes */
    uint32_t tries;
    uint32_t deepest; /* the longest order that was found, and what kept it from going on */
    struct buffer obstacle;
};

/* ── order ───────────────────────────────────────────────────────────────────────────────────── */

/* The set of groups that a request has certainly used, if there are so many. */
static uint32_t groups_of(const struct plan *plan, const struct query *query, uint32_t groups)
{
    uint32_t set = 0;
    for (uint32_t i = query->form == FORM_WATCHED; i < query->count; i++) {
        const struct step *step = &query->steps[i];
        if (step_is_among(step, " flushall flushdb swapdb ")) {
            return UINT32_MAX >> (32 - groups);
        }
        bool has_run = step->reply.type != '-' || value_is_error(&step->reply, "WRONGTYPE");
        for (uint32_t name = 0; has_run && name < plan->names_count; name++) {
            if ((step->names >> name & 1) != 0) {
                set |= 1u << hash_slot(slice_from(plan->names[name])) * groups / SLOTS_COUNT;
            }
        }
    }
    return set;
}

static bool spans(uint32_t groups)
{
    return (groups & (groups - 1)) != 0;
}

static bool has_level(const struct query *query)
{
    const struct step *step = &query->steps[0];
    return query->form < FORM_MULTI && step_is_among(step, " get getv ") && step->argc > 2;
}

static bool is_promised_among(const struct round *round, bool orders_pipelines,
                              const struct query *earlier, const struct query *later,
                              uint32_t groups)
{
    const struct plan *plan = &round->life->plan;
    uint32_t first = groups_of(plan, earlier, groups);
    uint32_t second = groups_of(plan, later, groups);
    return groups == 1 || (first & second) != 0 || spans(first) || spans(second) ||
           (orders_pipelines && first != 0 && second != 0 && !has_level(earlier) &&
            !has_level(later));
}

static bool runs_as_read(const struct query *query)
{
    bool is_single = query->form == FORM_ALONE || query->form == FORM_NUMBERED;
    return !query_writes(query) || (is_single && (step_flags(query->steps) & COMMAND_WRITE) == 0);
}

/* Whether the later request reads or changes a key that the earlier one reads. */
static bool have_key_in_common(const struct query *earlier, const struct query *later)
{
    uint32_t read = 0;
    uint32_t used = 0;
    for (uint32_t i = earlier->form == FORM_WATCHED; i < earlier->count; i++) {
        const struct step *step = &earlier->steps[i];
        read |= step_is_among(step, " dbsize keys ") ? UINT32_MAX : step->names;
    }
    bool is_write = !runs_as_read(later);
    for (uint32_t i = 0; i < later->count; i++) {
        const struct step *step = &later->steps[i];
        uint32_t names =
            step_is_among(step, " flushall flushdb swapdb ") ? UINT32_MAX : step->names;
        bool is_in_database = earlier->database == later->database ||
                              step_is_among(step, " flushall swapdb move copy ");
        bool counts = (is_write && (step->command->flags & COMMAND_WRITE) != 0) ||
                      (!has_level(earlier) && !has_level(later));
        used |= counts && is_in_database ? names : 0;
    }
    return (read & used) != 0;
}

bool order_is_promised(const struct round *round, bool orders_pipelines,
                       const struct query *earlier, const struct query *later)
{
    /* A read that meets a change of leader is sent again, and may be newer than other keys. */
    if (earlier->client != later->client || earlier >= later || earlier->fate != FATE_DONE ||
        independent_may_pass(round, earlier, later) ||
        (!round_keeps_leaders(round) && runs_as_read(earlier) &&
         !have_key_in_common(earlier, later))) {
        return false;
    }
    return is_promised_among(round, orders_pipelines, earlier, later, round->groups_before) &&
           is_promised_among(round, orders_pipelines, earlier, later, round->life->groups);
}

static bool may_go_next(const struct search *search, const struct query *query)
{
    bool orders_pipelines = search->round->life->plan.orders_pipelines;
    for (uint32_t i = 0; i < search->count; i++) {
        const struct query *other = search->queries[i];
        if (!search->is_placed[i] &&
            (other->answered < query->sent ||
             (search->waiver != WAIVES_ORDER &&
              order_is_promised(search->round, orders_pipelines, other, query)))) {
            return false;
        }
    }
    return true;
}

/* ── the search ──────────────────────────────────────────────────────────────────────────────── */

static bool agrees(struct search *search, const struct query *query, uint32_t late,
                   uint32_t refused, uint32_t depth)
{
    uint32_t done = model_run(search->model, search->round, query, late, refused);
    if (done < query->count &&
        (depth * STEPS_BOUND + done > search->deepest || search->obstacle.size == 0)) {
        const struct step *step = &query->steps[done];
        struct buffer *out = &search->obstacle;
        search->deepest = depth * STEPS_BOUND + done;
        out->size = 0;
        buffer_printf(out, "after %u of %u requests, in the one sent %" PRIu64 ",", depth,
                      search->count, query->sent);
        step_print(step, out);
        buffer_append_text(out, ", but the model answers ");
        value_print(model_reply(search->model), out);
    }
    search->tries++;
    return done == query->count;
}

/* False: it was there already. */
static bool remember(struct search *search, uint64_t state)
{
    uint64_t hash = hash_bytes(&state, sizeof(state), search->placed_hash) | 1;
    uint32_t at = (uint32_t)(hash >> 1) % SEEN_SLOTS;
    while (search->seen[at] != 0 && search->seen[at] != hash) {
        at = (at + 1) % SEEN_SLOTS;
    }
    bool is_new = search->seen[at] == 0;
    search->seen[at] = hash;
    return is_new;
}

static bool extend(struct search *search, uint32_t depth);

static bool place(struct search *search, uint32_t at, uint32_t depth)
{
    uint64_t hash = hash_bytes(&at, sizeof(at), 0);
    search->is_placed[at] = true;
    search->placed_hash ^= hash;
    bool is_found = extend(search, depth + 1);
    search->placed_hash ^= hash;
    search->is_placed[at] = false;
    return is_found;
}

/* Returns the steps of a script that may have got OOM without anybody hearing of it. */
static uint32_t unheard_refusals(const struct round *round, const struct query *query)
{
    uint32_t steps = 0;
    for (uint32_t i = 0;
         round_has_limit(round, LIMIT_MEMORY) && query_is_script(query) && i < query->count; i++) {
        const struct step *step = &query->steps[i];
        bool is_unheard = query->fate != FATE_DONE || value_is_error(&step->reply, "UNHEARD");
        steps |= (uint32_t)(is_unheard && (step_flags(step) & COMMAND_DENYOOM) != 0) << i;
    }
    return steps;
}

/* A script that has begun to write is refused nothing more, so its refused calls come first.  True:
 * the order could be completed with such calls left out. */
static bool place_in_part(struct search *search, uint32_t at, uint32_t depth)
{
    const struct query *query = search->queries[at];
    uint32_t refused = 0;
    for (uint32_t left = unheard_refusals(search->round, query); left != 0; left &= left - 1) {
        refused |= left & -left;
        if (agrees(search, query, /* late= */ 0, refused, depth) && place(search, at, depth)) {
            return true;
        }
        model_restore(search->model, depth);
    }
    return false;
}

/* True: the order so far can be completed, and the model is in its last state. */
static bool extend(struct search *search, uint32_t depth)
{
    struct model *model = search->model;
    uint64_t state = model_hash(model);
    if (search->tries >= TRIES_MAX || !remember(search, state)) {
        return false;
    }
    bool is_complete = true;
    for (uint32_t i = 0; i < search->count; i++) {
        is_complete &= search->is_placed[i] || search->queries[i]->fate != FATE_DONE;
    }
    if (is_complete &&
        agrees(search, &search->round->audit, /* late= */ 0, /* refused= */ 0, depth)) {
        return true;
    }
    model_save(model, depth);
    for (uint32_t i = 0; i < search->count; i++) {
        const struct query *query = search->queries[i];
        if (search->is_placed[i] || !may_go_next(search, query)) {
            continue;
        }
        uint32_t all = query->sent_ms < query->answered_ms ? (1u << query->count) - 1 : 0;
        for (uint32_t late = 0; late <= all; late++) {
            if (late != 0 && late != all && search->waiver != WAIVES_TIME) {
                continue;
            }
            bool does_agree = agrees(search, query, late, /* refused= */ 0, depth);
            bool is_same = model_hash(model) == state;
            if (does_agree && (!is_same || query->fate == FATE_DONE) && place(search, i, depth)) {
                return true;
            }
            /* A read that agrees now would gain nothing from a later place. */
            if (does_agree && !query_writes(query) && query->fate == FATE_DONE) {
                return false;
            }
            if (model_hash(model) != state) {
                model_restore(model, depth);
            }
        }
        if (place_in_part(search, i, depth)) {
            return true;
        }
    }
    return false;
}

static int reply_compare(const void *one, const void *other)
{
    const struct query *a = *(struct query *const *)one;
    const struct query *b = *(struct query *const *)other;
    return a->answered != b->answered ? (a->answered > b->answered) - (a->answered < b->answered)
                                      : (a > b) - (a < b);
}

static bool search_run(struct search *search, enum waiver waiver)
{
    search->waiver = waiver;
    search->tries = 0;
    mem_free(search->seen);
    search->seen = mem_zalloc(SEEN_SLOTS * sizeof(search->seen[0]));
    return extend(search, 0);
}

/* A single client of a healthy cluster has one order: what it may swap touches other keys. */
static bool replay(struct search *search)
{
    for (uint32_t i = 0; i < search->count; i++) {
        if (!agrees(search, search->queries[i], /* late= */ 0, /* refused= */ 0, i)) {
            return false;
        }
    }
    return agrees(search, &search->round->audit, /* late= */ 0, /* refused= */ 0, search->count);
}

/* ── a round ─────────────────────────────────────────────────────────────────────────────────── */

static bool round_has(const struct round *round, const char *commands, uint32_t names,
                      const struct query *except)
{
    bool has = false;
    for (const struct query *query = round->queries; query < round->queries + round->count;
         query++) {
        for (uint32_t i = 0; query != except && i < query->count; i++) {
            const struct step *step = &query->steps[i];
            has |= step_is_among(step, commands) ||
                   ((step->names & names) != 0 && (step->command->flags & COMMAND_WRITE) != 0);
        }
    }
    return has;
}

/* Whether the request is one command that names all the keys that it uses. */
static bool is_plain_command(const struct query *query)
{
    const struct step *step = &query->steps[0];
    return query->form <= FORM_NUMBERED && step->names != 0 && step->links == 0 &&
           (step->command->flags & (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) == 0 &&
           !step_is_among(step, " move copy sort sort_ro ");
}

static bool has_sudden_failure(const struct round *round)
{
    return round_has_failure(round) && round->event != EVENT_STOP && round->event != EVENT_DRAIN;
}

static size_t text_bytes(const struct value *value)
{
    size_t bytes = value->text.size;
    for (uint32_t i = 0; i < value->count; i++) {
        bytes += text_bytes(&value->items[i]);
    }
    return bytes;
}

/* The model, as the round began, answers this read with ERR, or with half of what may be kept. */
static bool is_mistaken_or_long(const struct round *round, const struct query *read)
{
    (void)model_run(round->life->model, round, read, /* late= */ 0, /* refused= */ 0);
    const struct value *reply = model_reply(round->life->model);
    return value_is_error(reply, "ERR") || text_bytes(reply) > LOGGED_ANSWER_BYTES_MAX / 2;
}

/* Whether the request is a script or a SORT that uses keys which it does not declare. */
static bool has_hidden_keys(const struct query *query)
{
    for (const struct step *step = query->steps; step < query->steps + query->count; step++) {
        uint32_t effect = command_effect(step->command, step->argc, step->argv);
        bool is_unnamed = (effect & (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) != 0 ||
                          step_is_among(step, " move copy sort sort_ro ");
        if (query_is_script(query) ? is_unnamed || (step->names & ~query->declared) != 0
                                   : step->links != 0 || step_is_among(step, " sort sort_ro ")) {
            return true;
        }
    }
    return false;
}

/* A later write of the connection may have overwritten what a lost answer said, and that answer is
 * of a kind that is not logged (docs/internals/PIPELINES.md): it is long, it is an ERR, or one
 * of the two requests has hidden keys. */
static bool is_overwritten(const struct round *round, const struct query *read)
{
    if (!has_sudden_failure(round) ||
        !value_is_error(&read->error, "UNKNOWN the answer to the read was lost")) {
        return false;
    }
    bool is_logged = !has_hidden_keys(read) && !is_mistaken_or_long(round, read);
    for (const struct query *later = read + 1;
         later < round->queries + round->count && later->client == read->client; later++) {
        if (query_writes(later) &&
            (!is_logged || (query_is_script(later) && has_hidden_keys(later))) &&
            (!is_plain_command(read) || !is_plain_command(later) ||
             (read->steps[0].names & later->steps[0].names) != 0)) {
            round->life->totals->reads_overwritten++;
            return true;
        }
    }
    return false;
}

/* The failed node had the rest of a long reply.  No node holds such a reply whole, since it may
 * have any size, and no protocol can take back its beginning.  A node that stops waits for it. */
static bool is_cut_short(const struct round *round, const struct query *query)
{
    return query->error.type == 0 && has_sudden_failure(round) &&
           round->is_cut_short[query->client];
}

/* A script or transaction may count as a write although none of its calls is one. */
static bool may_write(const struct query *query)
{
    return query_writes(query) || query->form >= FORM_MULTI;
}

/* A write that is sent again may meet a full leader, or may have been overtaken while it was
 * refused.  In the first case its node does not know what has become of the earlier sending. */
static bool is_refused_repetition(const struct round *round, const struct query *query)
{
    return round->limits != 0 && !round_keeps_leaders(round) && may_write(query) &&
           (value_is_error(&query->error, "UNKNOWN a retry of the write was refused") ||
            query_is_overtaken(query));
}

/* A function that may write is refused before it runs (docs/edge-cases/SCRIPTS.md). */
static bool needs_memory(const struct query *query)
{
    bool needs = query->form == FORM_FCALL && !query->is_read_only;
    for (uint32_t i = 0; i < query->count; i++) {
        needs |= (step_flags(&query->steps[i]) & COMMAND_DENYOOM) != 0;
    }
    return needs;
}

/* A command that only deletes uses the disk's reserve (docs/edge-cases/DISK.md). */
static bool needs_disk(const struct round *round, const struct query *query)
{
    if (query->form <= FORM_NUMBERED && (query->steps[0].command->flags & COMMAND_FREES) != 0) {
        return round->has_lost_reserve;
    }
    return !runs_as_read(query) || (query_is_script(query) && !query->is_read_only);
}

/* False: the value is an OOM or a MISCONF that the request should not have got. */
static bool fits_limits(const struct round *round, const struct query *query,
                        const struct value *value)
{
    enum limit limit = value_limit(value);
    return limit == LIMITS ||
           (round_has_limit(round, limit) &&
            (limit == LIMIT_MEMORY ? needs_memory(query) : needs_disk(round, query)));
}

/* A request that did not run has a reason that the manual names. */
static bool has_reason(const struct round *round, const struct query *query)
{
    if (!fits_limits(round, query, &query->error) || !fits_limits(round, query, &query->reply)) {
        return false;
    }
    if (value_limit(&query->error) != LIMITS) {
        return true;
    }
    if (query->error.type != 0 || query->reply.type == 0) {
        bool is_at_all = has_level(query) && step_has_word(&query->steps[0], "ALL");
        return round_may_hurt(round, query->node) || is_overwritten(round, query) ||
               is_cut_short(round, query) || independent_has_strayed(round, query) ||
               is_refused_repetition(round, query) || (is_at_all && round_has_failure(round));
    }
    if (query->form == FORM_WATCHED && query->reply.type == '_') {
        /* Of a missing key or a stream, a replica knows nothing from before its start or copy. */
        const struct step *read = &query->steps[0];
        bool needs_history =
            step_is(read, "xrange") || (read->reply.type != '$' && read->reply.count == 0);
        return round->event == EVENT_TICK || (needs_history && round->life->has_new_replicas) ||
               round_has(round, " flushall flushdb swapdb ", query->steps[0].names, query);
    }
    if (query_is_script(query) && (value_is_error(&query->reply, "NOSCRIPT") ||
                                   value_is_error(&query->reply, "Function not found"))) {
        /* A node that is cut off from partition 0 asks for the script until it times out. */
        uint64_t took_ms = (query->answered_ns - query->sent_ns) / 1000000;
        return (round->event >= EVENT_CUT && round_may_hurt(round, query->node) &&
                round->groups_before > 1 && query->form == FORM_EVALSHA &&
                took_ms >= round->life->plan.request_timeout_ms) ||
               round_has(round, " script|flush function|flush function|restore ", 0, NULL);
    }
    return query->fate == FATE_DONE;
}

static bool all_have_reasons(struct round *round)
{
    for (const struct query *query = round->queries; query < round->queries + round->count;
         query++) {
        if (!has_reason(round, query)) {
            struct buffer text = { 0 };
            value_print(query->error.type != 0 ? &query->error : &query->reply, &text);
            life_fail(round->life,
                      round_is_healthy(round) ? "I43 a healthy cluster serves"
                                              : "I58 a failure is only a pause",
                      "%.*s", (int)text.size, text.data);
            query_print(query);
            buffer_free(&text);
            return false;
        }
    }
    return true;
}

static bool is_found_without(struct search *search, enum waiver waiver)
{
    model_restore(search->model, 0);
    return !round_is_long(search->round) && search_run(search, waiver);
}

/* Says which promise a round without an order has broken. */
static void blame(struct search *search)
{
    struct round *round = search->round;
    struct life *life = round->life;
    struct buffer obstacle = search->obstacle;
    search->obstacle = (struct buffer){ 0 };
    const char *invariant = "I42 replies are those of one keyspace";
    if (round->event == EVENT_TICK && is_found_without(search, WAIVES_TIME)) {
        invariant = "I47 time stands still within a request";
    } else if (is_found_without(search, WAIVES_ORDER)) {
        invariant = "I44 a connection keeps its order";
    }
    life_fail(life, invariant, "%.*s", (int)obstacle.size, obstacle.data);
    buffer_free(&obstacle);
}

/* For each stream of a waiting XREADGROUP, a request in doubt that creates the consumer.  The run
 * that creates it in one stream sets its seen-time in the others, as a read of no history does. */
static void joins_add(struct search *search, const struct query *query)
{
    const struct step *step = &query->steps[0];
    struct round *round = search->round;
    for (uint32_t names = step->names; names != 0; names &= names - 1) {
        struct query *join = arena_alloc(&round->arena, sizeof(*join));
        *join = *query;
        join->client = CLIENTS_MAX;
        join->fate = FATE_IN_DOUBT;
        join->answered = UINT64_MAX;
        join->steps = arena_alloc(&round->arena, sizeof(*step));
        const char *stream = round->life->plan.names[__builtin_ctz(names)];
        struct slice group = step->argv[2], consumer = step->argv[3];
        if (__builtin_popcount(step->names) == 1) {
            step_make(round, join->steps, "xgroup createconsumer %s %.*s %.*s", stream,
                      (int)group.size, group.data, (int)consumer.size, consumer.data);
        } else {
            step_make(round, join->steps, "xreadgroup GROUP %.*s %.*s STREAMS %s %" PRIu64,
                      (int)group.size, group.data, (int)consumer.size, consumer.data, stream,
                      UINT64_MAX);
        }
        search->queries[search->count++] = join;
    }
}

bool judge_round(struct round *round)
{
    if (!all_have_reasons(round)) {
        return false;
    }
    independent_split(round);
    size_t most = 4 * (size_t)round->count;
    struct search search = {
        .round = round,
        .model = round->life->model,
        .queries = arena_alloc(&round->arena, most * sizeof(struct query *)),
        .is_placed = memset(arena_alloc(&round->arena, most), 0, most),
    };
    for (uint32_t i = 0; i < round->count; i++) {
        if (round->queries[i].fate == FATE_DONE ||
            (round->queries[i].fate == FATE_IN_DOUBT && query_writes(&round->queries[i]))) {
            search.queries[search.count++] = &round->queries[i];
        }
        if (round->queries[i].sent != 0 && query_may_join(&round->queries[i])) {
            joins_add(&search, &round->queries[i]);
        }
    }
    qsort(search.queries, search.count, sizeof(struct query *), reply_compare);
    bool is_found = round_is_long(round) ? replay(&search) : search_run(&search, WAIVES_NOTHING);
    if (!is_found && search.tries < TRIES_MAX) {
        blame(&search);
    } else if (!is_found) {
        round->life->totals->rounds_given_up++;
        printf("seed %" PRIu64 ": the search gives up in round %u\n", round->life->seed,
               round->life->rounds);
    }
    buffer_free(&search.obstacle);
    mem_free(search.seen);
    return is_found;
}

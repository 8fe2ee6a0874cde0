/*
 * observer.c — a client that subscribes and caches, and reads all keys after each round.
 *
 * Its reads are the round's last request, so the judge finds an order only if it ends in the
 * cluster's state.  While the observer stays connected it has to get each published message once,
 * in the order that the publisher was promised, and an invalidation for each key that has changed.
 */
#include "workload/workload.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

enum {
    AUDIT_STEPS_MAX = DATABASES_USED * (2 + 5 * NAMES_MAX),
    MESSAGES_MAX = 4096,
    PATIENCE_MS = 1000,
};

enum kind { KIND_CHANNEL, KIND_PATTERN, KIND_SHARD, KINDS };

struct observer {
    struct connection connection;
    bool is_subscribed[KINDS][CHANNELS];
    bool has_cache;             /* it has read all keys on this connection */
    uint64_t cached[NAMES_MAX]; /* a hash of what it has read under each name */
    uint32_t invalidated;       /* a set of names, since those reads began */
    uint32_t dropped;           /* the same of the reads before */
    uint32_t messages_count;
    uint32_t messages[MESSAGES_MAX]; /* serials of the calls that published them */
};

struct observer *observer_new(void)
{
    return mem_zalloc(sizeof(struct observer));
}

void observer_free(struct observer *observer)
{
    connection_close(&observer->connection);
    mem_free(observer);
}

uint32_t observer_subscriptions(const struct observer *observer, const struct step *step)
{
    uint32_t channel = (uint32_t)(step->argv[1].data[step->argv[1].size - 1] - '0');
    if (step_is(step, "spublish")) {
        return observer->is_subscribed[KIND_SHARD][channel];
    }
    return (uint32_t)observer->is_subscribed[KIND_CHANNEL][channel] +
           observer->is_subscribed[KIND_PATTERN][channel];
}

/* ── its connection ──────────────────────────────────────────────────────────────────────────── */

/* False: it is no message and no invalidation. */
static bool note_push(struct life *life, const struct value *push)
{
    struct observer *observer = life->observer;
    if (push->type != '>') {
        return false;
    }
    if (life->is_traced) {
        struct buffer line = { 0 };
        value_print(push, &line);
        printf("  the observer gets %.*s\n", (int)line.size, line.data);
        buffer_free(&line);
    }
    const struct value *last = &push->items[push->count - 1];
    uint64_t serial = 0;
    if (value_is(&push->items[0], "invalidate")) {
        for (uint32_t name = 0; name < life->plan.names_count; name++) {
            bool is_named = last->type == '_';
            for (uint32_t i = 0; i < last->count; i++) {
                is_named |= value_is(&last->items[i], life->plan.names[name]);
            }
            observer->invalidated |= (uint32_t)is_named << name;
        }
        return true;
    }
    if (last->type != '$' || !text_to_u64(last->text, &serial)) {
        return false;
    }
    ASSERT(observer->messages_count < MESSAGES_MAX);
    observer->messages[observer->messages_count++] = (uint32_t)serial;
    return true;
}

static void await_reply(struct round *round, struct value *out)
{
    struct life *life = round->life;
    do {
        if (!connection_await(life->nodes, &life->observer->connection, &round->arena, out)) {
            *out = (struct value){ .type = '-', .text = slice_from("CLUSTERDOWN or no reply") };
        }
    } while (note_push(life, out));
    if (value_cluster_error(out) != NULL) {
        life_fail(life, "I43 a healthy cluster serves", "the observer gets %.*s",
                  (int)out->text.size, out->text.data);
    }
}

static void ask(struct round *round, const char *line)
{
    struct value reply;
    buffer_printf(&round->life->observer->connection.out, "%s\r\n", line);
    await_reply(round, &reply);
    if (reply.type == '-') {
        life_fail(round->life, "I43 a healthy cluster serves", "%s: %.*s", line,
                  (int)reply.text.size, reply.text.data);
    }
}

static void reconnect(struct round *round)
{
    struct life *life = round->life;
    struct observer *observer = life->observer;
    connection_close(&observer->connection);
    memset(observer, 0, sizeof(*observer));
    connection_open(life->nodes, &observer->connection,
                    (uint32_t)prng_below(&life->prng, nodes_count(life->nodes)));
    ask(round, "HELLO 3");
    ask(round, prng_chance(&life->prng, 1, 3) ? "CLIENT TRACKING ON BCAST" : "CLIENT TRACKING ON");
}

void observer_prepare(struct round *round)
{
    static const char *const prefixes[KINDS] = { "", "P", "S" };
    struct life *life = round->life;
    struct observer *observer = life->observer;
    if (connection_is_broken(&observer->connection)) {
        reconnect(round);
    }
    uint32_t kind = (uint32_t)prng_below(&life->prng, KINDS);
    uint32_t channel = (uint32_t)prng_below(&life->prng, CHANNELS);
    bool subscribes = prng_chance(&life->prng, 3, 4);
    char line[64];
    (void)snprintf(line, sizeof(line), "%s%sSUBSCRIBE chan%s%u", prefixes[kind],
                   subscribes ? "" : "UN", kind == KIND_PATTERN ? "*" : "nel", channel);
    ask(round, line);
    observer->is_subscribed[kind][channel] = subscribes;
    nodes_wait(life->nodes, subscribes ? 0 : 20); /* other nodes learn of an end a little later */
}

/* ── all keys ────────────────────────────────────────────────────────────────────────────────── */

/* Sends the steps of the audit from `first` on, and takes their replies. */
static void audit_ask(struct round *round, uint32_t first)
{
    struct query *audit = &round->audit;
    for (uint32_t i = first; i < audit->count; i++) {
        words_encode(audit->steps[i].argc, audit->steps[i].argv,
                     &round->life->observer->connection.out);
    }
    for (uint32_t i = first; i < audit->count && !round->life->has_failed; i++) {
        await_reply(round, &audit->steps[i].reply);
    }
}

static struct step *audit_add(struct round *round)
{
    ASSERT(round->audit.count < AUDIT_STEPS_MAX);
    return &round->audit.steps[round->audit.count++];
}

/* What of a key its TYPE and elements do not show. */
static void audit_details(struct round *round, const struct value *type, const char *key)
{
    step_make(round, audit_add(round), "pexpiretime %s", key);
    if (value_is(type, "stream")) {
        step_make(round, audit_add(round), "xinfo stream %s FULL COUNT 0", key);
    } else if (value_is(type, "MBbloom--")) {
        step_make(round, audit_add(round), "bf.debug %s", key);
        step_make(round, audit_add(round), "bf.info %s", key);
    } else if (value_is(type, "MBbloomCF")) {
        step_make(round, audit_add(round), "cf.debug %s", key);
    } else if (value_is(type, "CMSk-TYPE")) {
        step_make(round, audit_add(round), "cms.info %s", key);
    } else if (value_is(type, "TSDB-TYPE")) {
        step_make(round, audit_add(round), "ts.info %s", key);
        step_make(round, audit_add(round), "dump %s", key);
    } else if (value_is(type, "TopK-TYPE")) {
        step_make(round, audit_add(round), "topk.count %s 0 1 2 a", key);
    } else if (value_is(type, "TDIS-TYPE")) {
        step_make(round, audit_add(round), "tdigest.info %s", key);
    } else if (value_is(type, "hash")) {
        struct step *step = audit_add(round);
        step_make(round, step, "hpexpiretime %s FIELDS 6 0 1 2 a b c", key);
        step_pad(round, step, 2);
    }
}

static void audit_database(struct round *round, uint32_t database, uint64_t *hashes)
{
    const struct plan *plan = &round->life->plan;
    struct query *audit = &round->audit;
    uint32_t first = audit->count;
    step_make(round, audit_add(round), "select %u", plan->databases[database]);
    step_make(round, audit_add(round), "keys *");
    const struct step *types = &audit->steps[audit->count];
    for (uint32_t name = 0; name < plan->names_count; name++) {
        step_make(round, audit_add(round), "type %s", plan->names[name]);
    }
    audit_ask(round, first);
    uint32_t second = audit->count;
    for (uint32_t name = 0; name < plan->names_count && !round->life->has_failed; name++) {
        if (!value_is(&types[name].reply, "none")) {
            step_make_read(round, audit_add(round), types[name].reply.text, plan->names[name]);
            audit_details(round, &types[name].reply, plan->names[name]);
        }
    }
    audit_ask(round, second);
    for (uint32_t i = first; i < audit->count; i++) {
        const struct step *step = &audit->steps[i];
        /* A stream's groups invalidate nothing, and nor does the other end of a series' rule. */
        if (step->names != 0 && !step_is_among(step, " xinfo|stream ts.info ")) {
            hashes[__builtin_ctz(step->names)] +=
                (2 * database + 1) * value_hash_unordered(&step->reply, 1);
        }
    }
}

/* ── what it was told ────────────────────────────────────────────────────────────────────────── */

/* Returns how often the message came, and where it stood first. */
static uint32_t arrivals(const struct observer *observer, uint32_t serial, uint32_t *out_at)
{
    uint32_t count = 0;
    for (uint32_t i = observer->messages_count; i > 0; i--) {
        if (observer->messages[i - 1] == serial) {
            *out_at = i - 1;
            count++;
        }
    }
    return count;
}

/* After a cut, messages of different groups may come from any holder (PUBSUB.md). */
static bool messages_keep_order(const struct round *round, const struct query *earlier,
                                const struct query *later)
{
    bool has_cut =
        round->event == EVENT_CUT || round->event == EVENT_DEAF || round->event == EVENT_RESET;
    return earlier == later ||
           ((!has_cut || round_has_one_group(round)) &&
            order_is_promised(round, round->life->plan.orders_pipelines, earlier, later));
}

/* The first call whose message came too often, too seldom or too early; NULL: none. */
static const struct step *message_amiss(const struct round *round)
{
    const struct observer *observer = round->life->observer;
    const struct query *before = NULL; /* the last one whose message has come */
    uint32_t before_at = 0;
    for (const struct query *query = round->queries; query < round->queries + round->count;
         query++) {
        for (const struct step *step = query->steps; step < query->steps + query->count; step++) {
            if (!step_is_among(step, " publish spublish ")) {
                continue;
            }
            uint32_t at = 0;
            uint32_t count = arrivals(observer, step->serial, &at);
            uint32_t due = observer_subscriptions(observer, step);
            bool may_miss = query->fate != FATE_DONE || connection_is_broken(&observer->connection);
            bool is_early = count > 0 && before != NULL && at < before_at &&
                            messages_keep_order(round, before, query);
            if (is_early || (count > 0 && query->fate == FATE_REFUSED) ||
                (may_miss ? count > due : count != due)) {
                return step;
            }
            before = count > 0 ? query : before;
            before_at = count > 0 ? at : before_at;
        }
    }
    return NULL;
}

static uint32_t stale_names(const struct life *life, const uint64_t *hashes)
{
    const struct observer *observer = life->observer;
    uint32_t changed = 0;
    for (uint32_t name = 0; observer->has_cache && name < life->plan.names_count; name++) {
        changed |= (uint32_t)(hashes[name] != observer->cached[name]) << name;
    }
    return changed & ~(observer->dropped | observer->invalidated);
}

/* Takes what comes, until nothing is amiss any more. */
static void await_messages(struct round *round)
{
    struct life *life = round->life;
    uint64_t until_ns = nodes_now_ns(life->nodes) + PATIENCE_MS * NS_PER_MILLISECOND;
    do {
        for (struct value push;
             connection_take(&life->observer->connection, &round->arena, &push);) {
            (void)note_push(life, &push);
        }
    } while (message_amiss(round) != NULL && nodes_step(life->nodes, until_ns));
}

void observer_audit(struct round *round)
{
    struct life *life = round->life;
    struct observer *observer = life->observer;
    if (!round_is_healthy(round)) { /* has its node ended the connection? */
        struct value reply;
        buffer_append_text(&observer->connection.out, "PING\r\n");
        while (connection_await(life->nodes, &observer->connection, &round->arena, &reply) &&
               note_push(life, &reply)) {
        }
    }
    await_messages(round);
    const struct step *amiss = message_amiss(round);
    if (amiss != NULL) {
        life_fail(life, "I48 messages arrive once and in order", "message %u", amiss->serial);
    }
    observer->messages_count = 0;
    if (connection_is_broken(&observer->connection) &&
        round_may_hurt(round, observer->connection.node)) {
        reconnect(round);
    }
    round->audit = (struct query){
        .form = FORM_ALONE,
        .client = CLIENTS_MAX,
        .is_resp3 = true,
        .steps = arena_alloc(&round->arena, AUDIT_STEPS_MAX * sizeof(struct step)),
        .fate = FATE_DONE,
        .sent_ms = life->wall_ms,
        .answered_ms = life->wall_ms,
    };
    ask(round, prng_chance(&life->prng, 1, 4) ? "CONSISTENCY ALL" : "CONSISTENCY STRONG");
    /* An invalidation that comes during the reads may be for a key that was just read again. */
    observer->dropped = observer->invalidated;
    observer->invalidated = 0;
    uint64_t hashes[NAMES_MAX] = { 0 };
    for (uint32_t database = 0; database < DATABASES_USED && !life->has_failed; database++) {
        audit_database(round, database, hashes);
    }
    uint64_t until_ns = nodes_now_ns(life->nodes) + PATIENCE_MS * NS_PER_MILLISECOND;
    while (!life->has_failed && stale_names(life, hashes) != 0) {
        struct value push;
        if (connection_take(&observer->connection, &round->arena, &push)) {
            (void)note_push(life, &push);
        } else if (!nodes_step(life->nodes, until_ns)) {
            life_fail(life, "I49 caches are invalidated", "%s has changed in silence",
                      life->plan.names[__builtin_ctz(stale_names(life, hashes))]);
        }
    }
    memcpy(observer->cached, hashes, sizeof(hashes));
    observer->has_cache = true;
}

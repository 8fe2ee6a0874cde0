/*
 * sim_search.c — I55: a search at any node sees every write that was acknowledged before it.
 *
 * Clients write and delete hashes and JSON documents: singly, in pipelines and in transactions.  A
 * search follows in the same pipeline, or from another client as soon as the writes are answered.
 * For each key, what it shows or leaves out has to be explained by a write that no other had
 * replaced when the search began.  The existence of an index is judged in the same way.
 *
 * A write without an answer may take effect at any later time, and so explains much.  Its key is
 * then left alone, and a new one takes its place.
 */
#include "sim_search.h"

#include "base/compare.h"
#include "base/mem.h"
#include "sim_query_audit.h"

#include <stdlib.h>

enum {
    CLIENTS = 4,
    PLACES = 18, /* keys in use */
    KINDS = 6,   /* by a key's number: odd ones are JSON, and the last two expire */
    INDEXES = 4, /* odd ones are ON JSON */
    LASTING = 2, /* the first of them, which nobody drops */
    SUBJECTS = SIM_SEARCH_KEYS + INDEXES,
    BATCH_MAX = 4,
    PAUSE_MS = 80,
    POLL_US = 300,
    SCAN_MS = 100,
    LIFETIME_MS_MAX = 1500,
    ROUNDING_MS = 2,
    PATIENCE_MS = 8000,
};

static const char invariant[] = "I55 searches see acknowledged writes";

const struct sim_query sim_queries[SIM_SEARCH_QUERIES] = {
    { "*", 1, false },       { "@n:[0 +inf]", 1, false }, { "@t:{t0}", 3, false },
    { "-@t:{t0}", 3, true }, { "w0 run", 2, false },      { "run=>[KNN 200 @v $v]", 1, false },
};

/* The tick orders what happens at one time. */
struct moment {
    uint64_t tick, ns;
};

struct write {
    uint32_t subject;  /* a key, or SIM_SEARCH_KEYS + an index */
    uint32_t previous; /* of that subject; write 0 is the absence of all */
    bool is_present, is_seen;
    uint32_t lifetime_ms; /* 0: for ever */
    enum op_fate fate;
    struct moment invoked, returned;
};

struct client {
    struct sim_connected connection;
    struct moment invoked;
    uint32_t first, count; /* the writes that wait for their replies */
    bool is_transaction;
    const struct sim_query *query; /* that follows them; NULL: none */
    uint32_t index;
    bool is_aggregate;
};

struct sim_search {
    struct sim *sim;
    struct prng prng; /* of its own: other draws stay what they are without it */
    uint64_t tick, next_ns, write_ns, scan_ns;
    struct client clients[CLIENTS];
    struct write *writes; /* owned */
    uint32_t count;
    uint32_t latest[SUBJECTS];
    uint32_t keys[PLACES];
    bool is_at_rest;
    struct sim_audit *audit; /* owned; NULL: none */
};

bool sim_search_is_drawn(uint64_t seed)
{
    return getenv("SIM_SEARCH") != NULL || seed % 11 == 3 || seed % 11 == 4 || seed % 11 == 10;
}

struct sim_search *sim_search_new(struct sim *sim)
{
    struct sim_search *search = mem_alloc(sizeof(*search));
    *search = (struct sim_search){ .sim = sim, .count = 1, .audit = sim_audit_new(sim) };
    prng_init(&search->prng, sim->seed ^ UINT64_C(0x736561726368));
    search->writes = mem_zalloc(sizeof(*search->writes));
    search->writes[0].fate = OP_ANSWERED;
    for (uint32_t i = 0; i < PLACES; i++) {
        search->keys[i] = i;
    }
    return search;
}

uint64_t sim_search_next_ns(const struct sim_search *search)
{
    return min_u64(search->next_ns, sim_audit_next_ns(search->audit));
}

static uint32_t draw(struct sim_search *search, uint32_t bound)
{
    return (uint32_t)prng_below(&search->prng, bound);
}

static struct moment moment_now(struct sim_search *search)
{
    return (struct moment){ ++search->tick, sim_now(search->sim) };
}

/* ── judging ─────────────────────────────────────────────────────────────────────────────────── */

static bool has_expiry(uint32_t subject)
{
    return subject < SIM_SEARCH_KEYS && subject % KINDS >= KINDS - 2;
}

static bool clocks_differ(const struct sim_search *search)
{
    return search->sim->faults_done[FAULT_CLOCK_STEP] > 0;
}

/* Whether the write, if it was the last one, lets the search show the key or leave it out. */
static bool allows(const struct sim_search *search, const struct client *client, uint32_t number,
                   bool is_shown)
{
    const struct write *write = &search->writes[number];
    bool matches = write->is_present &&
                   (write->subject >= SIM_SEARCH_KEYS || sim_query_matches(client->query, number));
    if (!matches || write->lifetime_ms == 0) {
        return matches == is_shown;
    }
    if (clocks_differ(search)) {
        return true;
    }
    uint64_t lifetime_ns = write->lifetime_ms * SIM_MS;
    uint64_t slack_ns = ROUNDING_MS * SIM_MS;
    return is_shown ? write->fate != OP_ANSWERED ||
                          client->invoked.ns <= write->returned.ns + lifetime_ns + slack_ns
                    : sim_now(search->sim) + slack_ns >= write->invoked.ns + lifetime_ns;
}

static void say_writes(const struct sim_search *search, uint32_t subject)
{
    static const char *const fates[] = { "pending", "answered", "refused", "unknown" };
    for (uint32_t at = search->latest[subject]; at != 0; at = search->writes[at].previous) {
        const struct write *write = &search->writes[at];
        sim_say(search->sim, "write %u %s, lifetime %u ms: asked at %.4f, %s at %.4f", at,
                write->is_present ? "stores" : "deletes", write->lifetime_ms,
                (double)write->invoked.ns / 1e9, fates[write->fate],
                (double)write->returned.ns / 1e9);
    }
}

/* `shown`: the number of a write; 0: none; UINT32_MAX: any. */
static void judge(struct sim_search *search, const struct client *client, uint32_t subject,
                  uint32_t shown)
{
    uint32_t known = 0; /* the newest that was acknowledged before, or in the same pipeline */
    for (uint32_t at = search->latest[subject];; at = search->writes[at].previous) {
        const struct write *write = &search->writes[at];
        bool is_answered = write->fate == OP_ANSWERED;
        bool is_replaced = is_answered && write->returned.tick < search->writes[known].invoked.tick;
        if (write->fate != OP_REFUSED && !is_replaced &&
            (shown == 0 || shown == UINT32_MAX || shown == at) &&
            allows(search, client, at, shown != 0)) {
            return;
        }
        if (at == 0) {
            break;
        }
        /* DEL leaves a key that has expired by its clock, and a slower clock still shows that. */
        bool may_be_void = !write->is_present && has_expiry(subject) && clocks_differ(search);
        if (known == 0 && is_answered && !may_be_void &&
            (write->returned.tick < client->invoked.tick ||
             write->invoked.tick == client->invoked.tick)) {
            known = at;
        }
    }
    say_writes(search, subject);
    sim_fail(search->sim, invariant,
             "node%u, asked at %.3f s for '%s' in i%u, shows write %d of %s %u; write %u was "
             "acknowledged at %.3f s",
             client->connection.to->number + 1, (double)client->invoked.ns / 1e9,
             client->query->text, client->index, (int)shown,
             subject < SIM_SEARCH_KEYS ? "key" : "index", subject % SIM_SEARCH_KEYS, known,
             (double)search->writes[known].returned.ns / 1e9);
}

static bool take(struct slice *in, struct sim_reply *out)
{
    size_t size = sim_wire_resp_read(*in, out);
    if (size > 0) {
        *in = slice_make(in->data + size, in->size - size);
    }
    return size > 0;
}

/* `in` follows the head of the reply.  False: it is malformed. */
static bool judge_hits(struct sim_search *search, const struct client *client, struct slice in)
{
    uint32_t shown[SIM_SEARCH_KEYS] = { 0 };
    struct sim_reply total, reply;
    uint64_t key = UINT64_MAX;
    int64_t hits = 0;
    (void)take(&in, &total);
    while (take(&in, &reply)) {
        if (slice_begins(reply.text, "{s")) {
            key = strtoull(reply.text.data + 2, NULL, 10);
        } else if (slice_equal(reply.text, slice_from("n")) && take(&in, &reply)) {
            uint64_t number = strtoull(reply.text.data, NULL, 10);
            if (number >= search->count || search->writes[number].subject != key ||
                key >= SIM_SEARCH_KEYS || key % 2 != client->index % 2 || shown[key] != 0) {
                return false;
            }
            shown[key] = (uint32_t)number;
            search->writes[number].is_seen = true;
            hits++;
        }
    }
    judge(search, client, SIM_SEARCH_KEYS + client->index, UINT32_MAX);
    for (uint32_t i = client->index % 2; i < SIM_SEARCH_KEYS; i += 2) {
        judge(search, client, i, shown[i]);
    }
    search->sim->searches += !search->is_at_rest;
    return client->is_aggregate || total.number == hits;
}

static bool is_of_fault(const struct sim_search *search, struct slice error)
{
    static const char *const words[] = { "UNKNOWN", "NOQUORUM", "CLUSTERDOWN", "TRYAGAIN",
                                         "LOADING" };
    bool is_known = false;
    for (size_t i = 0; i < ARRAY_COUNT(words); i++) {
        is_known |= slice_begins(error, words[i]);
    }
    return is_known && !search->is_at_rest;
}

/* That refuses writes, and no search.  A disk that fails the snapshots of a tier counts as full,
 * also to a leader that lacks a majority without it (docs/runbooks/FULL-DISK.md). */
static bool is_of_full_disk(const struct sim_search *search, struct slice error)
{
    const struct sim *sim = search->sim;
    bool is_unsaved =
        sim->tiering.is_on && (sim->plan.bad_disk != UINT32_MAX || sim->has_snapshot_failed);
    return slice_begins(error, "MISCONF") && (sim->plan.machine.full_ppm > 0 || is_unsaved) &&
           !search->is_at_rest;
}

static void end_writes(struct sim_search *search, struct client *client, uint32_t count,
                       enum op_fate fate)
{
    for (; count > 0; count--, client->first++, client->count--) {
        struct write *write = &search->writes[client->first];
        write->fate = fate;
        write->returned = moment_now(search);
        if (fate == OP_REFUSED && write->is_seen) {
            sim_fail(search->sim, invariant, "write %u was found, and is refused", client->first);
        }
        uint32_t *key = &search->keys[write->subject % PLACES];
        if (fate == OP_UNKNOWN && *key == write->subject && *key + PLACES < SIM_SEARCH_KEYS) {
            *key += PLACES;
        }
    }
}

/* False: no request may get this reply. */
static bool judge_reply(struct sim_search *search, struct client *client, struct slice in)
{
    struct sim_reply head;
    (void)take(&in, &head);
    bool is_error = head.kind == REPLY_ERROR;
    if (client->count > 0) {
        bool is_so = !is_error || slice_begins(head.text, "Index already exists") ||
                     slice_begins(head.text, "Unknown index name");
        enum op_fate failed = slice_begins(head.text, "UNKNOWN") ? OP_UNKNOWN : OP_REFUSED;
        end_writes(search, client, client->is_transaction ? client->count : 1,
                   is_so ? OP_ANSWERED : failed);
        return is_so || is_of_fault(search, head.text) || is_of_full_disk(search, head.text);
    }
    bool is_good = true;
    if (is_error && memmem(head.text.data, head.text.size, "no such index", 13) != NULL) {
        judge(search, client, SIM_SEARCH_KEYS + client->index, 0);
    } else {
        is_good = is_error ? is_of_fault(search, head.text)
                           : head.kind == REPLY_ARRAY && judge_hits(search, client, in);
    }
    client->query = NULL;
    return is_good;
}

/* ── connections ─────────────────────────────────────────────────────────────────────────────── */

static bool is_waiting(const struct client *client)
{
    return client->count > 0 || client->query != NULL;
}

static void take_replies(struct sim_search *search, struct client *client)
{
    struct buffer *in = &client->connection.in;
    while (is_waiting(client)) {
        struct slice rest = buffer_slice(in);
        for (int64_t left = 1; left > 0; left--) {
            struct sim_reply reply;
            if (!take(&rest, &reply)) {
                return;
            }
            left += reply.kind == REPLY_ARRAY ? reply.number : 0;
        }
        struct slice whole = slice_make(in->data, in->size - rest.size);
        if (!judge_reply(search, client, whole)) {
            sim_fail(search->sim, invariant, "node%u answers '%.*s'",
                     client->connection.to->number + 1, (int)whole.size, whole.data);
        }
        memmove(in->data, rest.data, rest.size);
        in->size = rest.size;
    }
}

static void hang_up(struct sim_search *search, struct client *client)
{
    end_writes(search, client, client->count, OP_UNKNOWN);
    if (client->connection.socket != NULL) {
        sim_client_close(client->connection.socket);
    }
    buffer_free(&client->connection.in);
    buffer_free(&client->connection.out);
    *client = (struct client){ 0 };
}

void sim_search_close(struct sim_search *search)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        hang_up(search, &search->clients[i]);
    }
    sim_audit_close(search->audit);
}

void sim_search_free(struct sim_search *search)
{
    if (search != NULL) {
        sim_search_close(search);
        sim_audit_free(search->audit);
        mem_free(search->writes);
        mem_free(search);
    }
}

/* A client without a connection dials this machine. */
static void begin(struct sim_search *search, struct client *client, uint32_t machine)
{
    struct sim *sim = search->sim;
    struct sim_connected *connection = &client->connection;
    if (connection->socket == NULL) {
        *connection =
            (struct sim_connected){ .sim = sim, .is_asking = true, .to = &sim->machines[machine] };
        connection->socket =
            sim_client_connect(sim->world, connection->to->machine, SIM_PORT, connection);
    }
    client->invoked = moment_now(search);
    client->first = search->count;
    client->is_transaction = false;
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static struct write *add_write(struct sim_search *search, struct client *client, uint32_t subject,
                               bool is_present)
{
    uint32_t number = search->count++;
    search->writes = mem_realloc(search->writes, search->count * sizeof(*search->writes));
    search->writes[number] = (struct write){ .subject = subject,
                                             .previous = search->latest[subject],
                                             .is_present = is_present,
                                             .invoked = client->invoked };
    search->latest[subject] = number;
    client->count++;
    return &search->writes[number];
}

static void ask_definition(struct sim_search *search, struct client *client, uint32_t index,
                           bool creates)
{
    const char *path = index % 2 == 1 ? "$." : "";
    (void)add_write(search, client, SIM_SEARCH_KEYS + index, creates);
    if (!creates) {
        buffer_printf(&client->connection.out, "FT.DROPINDEX i%u\r\n", index);
        return;
    }
    buffer_printf(&client->connection.out,
                  "FT.CREATE i%u ON %s PREFIX 1 {s SCHEMA %sn AS n NUMERIC %st AS t TAG %sw AS w "
                  "TEXT %sv AS v VECTOR %s 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2\r\n",
                  index, index % 2 == 1 ? "JSON" : "HASH", path, path, path, path,
                  index % 3 == 0 ? "FLAT" : "HNSW");
}

/* In the form of EXEC with arguments, each command follows the count of its words. */
static void ask_write(struct sim_search *search, struct client *client, uint32_t key)
{
    struct buffer *out = &client->connection.out;
    uint32_t n = search->count;
    struct write *write = add_write(search, client, key, draw(search, 5) != 0);
    bool expires = write->is_present && has_expiry(key);
    bool counts = client->is_transaction || expires;
    buffer_append_text(out, expires && !client->is_transaction ? "EXEC" : "");
    if (!write->is_present) {
        buffer_printf(out, "%sDEL {s%u}", counts ? " 2 " : "", key);
    } else if (key % 2 == 1) {
        buffer_printf(out,
                      "%sJSON.SET {s%u} $ '{\"n\":%u,\"t\":\"t%u\",\"w\":\"w%u runs\",\"v\":[%u]}'",
                      counts ? " 4 " : "", key, n, n % 3, n % 2, n);
    } else {
        buffer_printf(out, "%sHSET {s%u} n %u t t%u w w%u,running v %03uA", counts ? " 10 " : "",
                      key, n, n % 3, n % 2, n % 1000);
    }
    if (expires) {
        write->lifetime_ms = 1 + draw(search, LIFETIME_MS_MAX);
        buffer_printf(out, " 3 PEXPIRE {s%u} %u", key, write->lifetime_ms);
    }
    buffer_append_text(out, client->is_transaction ? "" : "\r\n");
}

static void ask_query(struct sim_search *search, struct client *client, uint32_t index)
{
    client->index = index;
    client->query = &sim_queries[draw(search, SIM_SEARCH_QUERIES)];
    client->is_aggregate = draw(search, 4) == 0;
    buffer_printf(&client->connection.out,
                  "FT.%s i%u '%s' %s LIMIT 0 200 PARAMS 2 v 000A DIALECT 2\r\n",
                  client->is_aggregate ? "AGGREGATE" : "SEARCH", index, client->query->text,
                  client->is_aggregate ? "LOAD 2 @__key @n" : "RETURN 1 n");
}

static void ask_writes(struct sim_search *search, struct client *client)
{
    uint32_t index = draw(search, INDEXES);
    const struct write *last = &search->writes[search->latest[SIM_SEARCH_KEYS + index]];
    bool exists = last->is_present && last->fate == OP_ANSWERED;
    bool defines = draw(search, exists ? 15 : 3) == 0;
    if (defines && exists && index < LASTING && search->count % 2 == 0) {
        (void)add_write(search, client, SIM_SEARCH_KEYS + index, /* is_present= */ true);
        buffer_printf(&client->connection.out, "FT.ALTER i%u SCHEMA ADD x%u TAG\r\n", index,
                      search->count);
    } else if (defines) {
        ask_definition(search, client, index, !exists || index < LASTING);
    } else {
        uint32_t place = draw(search, PLACES);
        client->is_transaction = draw(search, 3) == 0;
        buffer_append_text(&client->connection.out, client->is_transaction ? "EXEC" : "");
        for (uint32_t left = 1 + draw(search, BATCH_MAX); left > 0; left--) {
            ask_write(search, client, search->keys[(place + left) % PLACES]);
        }
        buffer_append_text(&client->connection.out, client->is_transaction ? "\r\n" : "");
    }
    if (draw(search, 3) == 0) {
        ask_query(search, client, index);
    }
}

/* Returns whether its writes have just been answered. */
static bool poll_client(struct sim_search *search, struct client *client)
{
    if (client->connection.socket == NULL) {
        return false;
    }
    bool was_writing = client->count > 0;
    take_replies(search, client);
    bool has_written = was_writing && client->count == 0;
    enum sim_client_state state = sim_client_state(client->connection.socket);
    if (state == SIM_CLIENT_ENDED || state == SIM_CLIENT_BROKEN ||
        sim_now(search->sim) > client->invoked.ns + PATIENCE_MS * SIM_MS ||
        (has_written && draw(search, 20) == 0)) {
        hang_up(search, client);
    }
    return has_written;
}

/* Some client that is idle, with a request begun; NULL: none. */
static struct client *begin_any(struct sim_search *search)
{
    uint32_t first = draw(search, CLIENTS);
    uint32_t machine = draw(search, search->sim->count);
    bool may_dial =
        (search->sim->core >> machine & 1) != 0 && search->sim->machines[machine].is_serving;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        struct client *client = &search->clients[(first + i) % CLIENTS];
        if (!is_waiting(client) && (may_dial || client->connection.socket != NULL)) {
            begin(search, client, machine);
            return client;
        }
    }
    return NULL;
}

void sim_search_step(struct sim_search *search)
{
    struct sim *sim = search->sim;
    uint64_t now_ns = sim_now(sim);
    struct client *client = NULL;
    sim_audit_step(search->audit);
    if (now_ns < search->next_ns) {
        return;
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (poll_client(search, &search->clients[i]) && (client = begin_any(search)) != NULL) {
            ask_query(search, client, draw(search, INDEXES));
            sim_client_turn(&client->connection);
        }
    }
    if (now_ns >= search->write_ns) {
        search->write_ns = now_ns + (1 + draw(search, PAUSE_MS)) * SIM_MS;
        if ((client = begin_any(search)) != NULL) {
            ask_writes(search, client);
            sim_client_turn(&client->connection);
        }
    }
    if (now_ns >= search->scan_ns) {
        search->scan_ns = now_ns + SCAN_MS * SIM_MS;
        check_indexes(&sim->machines[draw(search, sim->count)], /* is_at_rest= */ false);
    }
    /* A search has to follow an acknowledgement closely, while replicas still lack the write. */
    search->next_ns = search->write_ns;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        client = &search->clients[i];
        uint64_t poll_ns = now_ns + POLL_US * SIM_MS / 1000 + (now_ns - client->invoked.ns) / 16;
        if (client->count > 0 && poll_ns < search->next_ns) {
            search->next_ns = poll_ns;
        }
    }
}

void sim_search_check(struct sim_search *search, sim_run_fn *run)
{
    struct sim *sim = search->sim;
    struct client *client = &search->clients[0];
    search->is_at_rest = true;
    for (uint32_t i = 0; i < sim->count * INDEXES && sim->invariant == NULL; i++) {
        if ((sim->core >> i / INDEXES & 1) == 0) {
            continue;
        }
        begin(search, client, i / INDEXES);
        ask_query(search, client, i % INDEXES);
        while (sim->invariant == NULL && is_waiting(client)) {
            (void)run(sim, sim_now(sim) + 5 * SIM_MS, NULL);
            take_replies(search, client);
            if (sim_now(sim) > client->invoked.ns + PATIENCE_MS * SIM_MS) {
                sim_fail(sim, "I29 every request ends", "a search gets no answer");
            }
        }
        hang_up(search, client);
    }
    for (uint32_t i = 0; i < sim->count; i++) {
        check_indexes(&sim->machines[i], /* is_at_rest= */ (sim->core >> i & 1) != 0);
    }
}

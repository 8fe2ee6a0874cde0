/*
 * sim_query_audit.c — see sim_query_audit.h.
 *
 * A *set* has four places, each with a hash and a time series, and lies in one group.  Transaction
 * number n stores n in two neighbouring places of a set, which follow from n, and hides the other
 * two from all queries.  So whatever became of each transaction, a query has to show of each set
 * either nothing, or exactly the two places of one number.
 *
 * Clients work in short bursts, in which transactions commit while queries are paused.
 */
#include "sim_query_audit.h"

#include "base/large_value_thresholds.h"
#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    SETS = 3,
    PLACES = 4,
    /* The first WRITERS clients write, and the others query. */
    CLIENTS = 6,
    WRITERS = 3,
    BURST_MS = 25,
    PAUSE_MS = 600,
    POLL_US = 700,
    PATIENCE_MS = 8000,
};

static_assert(SIM_AUDIT_KEYS == 2 * SETS * PLACES);

static const char invariant[] = "I66 queries see whole transactions";

/* A query is judged by the keys that it shows, and by the number that follows each, if one does.
 * Without keys it is judged by its total. */
static const char *const queries[] = {
    "FT.AGGREGATE q @t:{on} LOAD 2 @__key @n",
    "FT.SEARCH q @t:{on} SORTBY n RETURN 1 n LIMIT 0 99",
    "FT.SEARCH q @t:{on} NOCONTENT LIMIT 0 99",
    "FT.SEARCH q @t:{on} LIMIT 0 0",
    "TS.MGET FILTER q=on",
    "TS.MRANGE - + FILTER q=on",
    "TS.QUERYINDEX q=on",
};

struct client {
    struct sim_connected connection;
    bool is_waiting;
    /* The query whose reply is awaited, or NULL for a write. */
    const char *query;
    uint64_t since_ns;
};

struct sim_audit {
    struct sim *sim;
    /* Its own generator leaves the other draws of the life as they are. */
    struct prng prng;
    uint64_t next_ns, burst_end_ns;
    uint32_t transactions, usual_slice_bytes;
    bool lacks_index;
    struct client clients[CLIENTS];
};

static uint32_t draw(struct sim_audit *audit, uint32_t bound)
{
    return (uint32_t)prng_below(&audit->prng, bound);
}

struct sim_audit *sim_audit_new(struct sim *sim)
{
    if (sim->seed % 11 != 4 && getenv("SIM_AUDIT") == NULL) {
        return NULL;
    }
    struct sim_audit *audit = mem_alloc(sizeof(*audit));
    *audit = (struct sim_audit){ .sim = sim,
                                 .usual_slice_bytes = thresholds.search_slice_bytes,
                                 .lacks_index = true };
    prng_init(&audit->prng, sim->seed ^ UINT64_C(0x6175646974));
    thresholds.search_slice_bytes = 128u << draw(audit, 4);
    return audit;
}

static void hang_up(struct client *client)
{
    if (client->connection.socket != NULL) {
        sim_client_close(client->connection.socket);
    }
    buffer_free(&client->connection.in);
    buffer_free(&client->connection.out);
    *client = (struct client){ 0 };
}

void sim_audit_close(struct sim_audit *audit)
{
    for (uint32_t i = 0; audit != NULL && i < CLIENTS; i++) {
        hang_up(&audit->clients[i]);
    }
}

void sim_audit_free(struct sim_audit *audit)
{
    if (audit != NULL) {
        sim_audit_close(audit);
        thresholds.search_slice_bytes = audit->usual_slice_bytes;
        mem_free(audit);
    }
}

uint64_t sim_audit_next_ns(const struct sim_audit *audit)
{
    return audit != NULL ? audit->next_ns : UINT64_MAX;
}

/* Returns a bit for each place in which the transaction stores its number. */
static uint32_t places_of(uint32_t number)
{
    return 1u << number % PLACES | 1u << (number + 1) % PLACES;
}

/* ── judging ─────────────────────────────────────────────────────────────────────────────────── */

/* What a reply shows of one set.  The number is 0 if it shows none. */
struct shown {
    uint32_t places, number;
    bool is_torn;
};

static bool is_whole(const struct shown *shown)
{
    bool fits = shown->places == 0;
    for (uint32_t i = 0; i < PLACES; i++) {
        fits |= shown->places == places_of(shown->number != 0 ? shown->number : i);
    }
    return fits && !shown->is_torn;
}

static uint32_t number_in(struct slice text)
{
    char digits[24] = "";
    slice_copy(digits, slice_make(text.data, text.size < sizeof(digits) ? text.size : 0));
    return (uint32_t)strtod(digits, NULL);
}

/* Returns true if a whole reply shows no part of a transaction without the rest. */
static bool judge(struct slice in, const char *query)
{
    struct shown sets[SETS] = { 0 }, *set = NULL;
    struct sim_reply reply;
    int64_t total = -1;
    for (size_t size = 0; (size = sim_wire_resp_read(in, &reply)) > 0;
         in = slice_make(in.data + size, in.size - size)) {
        bool is_text = reply.kind == REPLY_TEXT || reply.kind == REPLY_SIMPLE;
        uint32_t number = is_text ? number_in(reply.text) : 0;
        if (is_text && slice_begins(reply.text, "{q")) {
            uint32_t place = 1u << (reply.text.data[reply.text.size - 1] - '0');
            set = &sets[reply.text.data[2] - '0'];
            set->is_torn |= (set->places & place) != 0;
            set->places |= place;
        } else if (number != 0 && set != NULL) {
            set->is_torn |= set->number != 0 && set->number != number;
            set->number = number;
        } else if (reply.kind == REPLY_NUMBER && total < 0) {
            total = reply.number;
        }
    }
    bool is_good = strncmp(query, "FT.SEARCH", strlen("FT.SEARCH")) != 0 || total % 2 == 0;
    for (uint32_t i = 0; i < SETS; i++) {
        is_good &= is_whole(&sets[i]);
    }
    return is_good;
}

static void take_reply(struct sim_audit *audit, struct client *client)
{
    struct slice in = buffer_slice(&client->connection.in), rest = in;
    struct sim_reply head, reply;
    for (int64_t left = 1; left > 0; left--) {
        size_t size = rest.size > 0 ? sim_wire_resp_read(rest, &reply) : 0;
        if (size == 0) {
            return;
        }
        rest = slice_make(rest.data + size, rest.size - size);
        left += reply.kind == REPLY_ARRAY ? reply.number : 0;
    }
    (void)sim_wire_resp_read(in, &head);
    bool is_error = head.kind == REPLY_ERROR;
    if (is_error ? slice_begins(head.text, "ERR") || slice_begins(head.text, "EXECABORT")
                 : client->query != NULL && !judge(in, client->query)) {
        sim_fail(audit->sim, invariant, "node%u answers %s with '%.*s'",
                 client->connection.to->number + 1,
                 client->query != NULL ? client->query : "a write", (int)in.size, in.data);
    }
    audit->lacks_index |= is_error && slice_begins(head.text, "q: no such index");
    audit->sim->searches += client->query != NULL && !is_error;
    client->connection.in.size = 0;
    client->is_waiting = false;
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

/* The places of a set lie in several partitions if the cluster always has one group. */
static void ask_transaction(struct sim_audit *audit, struct buffer *out)
{
    const struct sim_plan *plan = &audit->sim->plan;
    bool spreads = plan->groups == 1 && plan->weights[FAULT_REGROUP] == 0;
    uint32_t set = draw(audit, SETS), number = ++audit->transactions;
    buffer_append_text(out, "EXEC");
    for (uint32_t place = 0; place < PLACES; place++) {
        char hash[48], series[48];
        (void)snprintf(hash, sizeof(hash), "{q%u%u}h%u", set, spreads ? place : 0, place);
        (void)snprintf(series, sizeof(series), "{q%u%u}s%u", set, spreads ? place : 0, place);
        bool is_shown = (places_of(number) >> place & 1) != 0;
        const char *tag = is_shown ? "on" : "off";
        if (!is_shown && draw(audit, 2) == 0) {
            buffer_printf(out, " 3 DEL %s %s", hash, series);
        } else {
            buffer_printf(out, " 6 HSET %s t %s n %u 6 TS.ADD %s 1 %u ON_DUPLICATE LAST", hash, tag,
                          number, series, number);
            buffer_printf(out, " 5 TS.ALTER %s LABELS q %s", series, tag);
        }
    }
}

static void ask(struct sim_audit *audit, struct client *client)
{
    struct sim *sim = audit->sim;
    struct sim_connected *connection = &client->connection;
    if (connection->socket == NULL) {
        uint32_t to = draw(audit, sim->count);
        if ((sim->core >> to & 1) == 0 || !sim->machines[to].is_serving) {
            return;
        }
        *connection =
            (struct sim_connected){ .sim = sim, .is_asking = true, .to = &sim->machines[to] };
        connection->socket =
            sim_client_connect(sim->world, connection->to->machine, SIM_PORT, connection);
    }
    client->is_waiting = true;
    client->since_ns = sim_now(sim);
    client->query = NULL;
    if (client < audit->clients + WRITERS) {
        ask_transaction(audit, &connection->out);
    } else if (audit->lacks_index) {
        buffer_append_text(&connection->out, "FT.CREATE q PREFIX 1 {q SCHEMA t TAG n NUMERIC");
        audit->lacks_index = false;
    } else {
        client->query = queries[draw(audit, ARRAY_COUNT(queries))];
        buffer_append_text(&connection->out, client->query);
    }
    buffer_append_text(&connection->out, "\r\n");
    sim_client_turn(connection);
}

void sim_audit_step(struct sim_audit *audit)
{
    if (audit == NULL || sim_now(audit->sim) < audit->next_ns) {
        return;
    }
    uint64_t now_ns = sim_now(audit->sim);
    if (audit->burst_end_ns == 0) {
        audit->burst_end_ns = now_ns + BURST_MS * SIM_MS;
    }
    for (struct client *client = audit->clients; client < audit->clients + CLIENTS; client++) {
        if (client->is_waiting) {
            take_reply(audit, client);
        }
        if (client->connection.socket != NULL) {
            enum sim_client_state state = sim_client_state(client->connection.socket);
            if (state == SIM_CLIENT_ENDED || state == SIM_CLIENT_BROKEN ||
                (client->is_waiting ? now_ns > client->since_ns + PATIENCE_MS * SIM_MS
                                    : draw(audit, 100) == 0)) {
                hang_up(client);
            }
        }
        if (!client->is_waiting) {
            ask(audit, client);
        }
    }
    audit->next_ns = now_ns + (1 + draw(audit, POLL_US)) * SIM_MS / 1000;
    if (now_ns >= audit->burst_end_ns) {
        audit->burst_end_ns = 0;
        audit->next_ns += draw(audit, PAUSE_MS) * SIM_MS;
    }
}

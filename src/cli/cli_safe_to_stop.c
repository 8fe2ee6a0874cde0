/*
 * cli_safe_to_stop.c — see cli_safe_to_stop.h.
 */
#include "cli/cli_safe_to_stop.h"

#include "cli/cli_node_pool.h"
#include "cli/import/cli_command_args.h"
#include "services/admin/safe_to_stop.h"

#include <stdio.h>
#include <stdlib.h>

enum { PAUSE_MS = 500, EXIT_INDEXING = 3 };

enum answer {
    ANSWER_YES,
    /* Only search indexes that are not ready yet prevent the stop. */
    ANSWER_INDEXING,
    ANSWER_NO,
    /* The answer stays no until an operator changes the cluster. */
    ANSWER_NEVER,
    /* The queried node is unavailable, perhaps only briefly. */
    ANSWER_NONE,
    /* The request was refused for a reason that waiting will not fix. */
    ANSWER_REFUSED,
};

static enum answer failure(const struct cli_conn *conn, struct buffer *out)
{
    bool is_refused = conn->link.fd >= 0 ? !cli_error_is_transient(slice_from(conn->error))
                                         : strstr(conn->error, "WRONGPASS") != NULL;
    buffer_printf(out, "minidb-cli: %s\n", conn->error);
    return is_refused ? ANSWER_REFUSED : ANSWER_NONE;
}

/* Writes "id address id address ..." for the members in a NODES reply that have not left the
 * cluster.  Returns false if the reply does not list `node`. */
static bool members_list(const struct cli_reply *reply, const char *node, struct buffer *out)
{
    bool is_known = node == NULL;
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        struct slice id = cli_field(reply, at, "id");
        struct slice address = cli_field(reply, at, "address");
        bool is_meant = node != NULL && slice_equal(id, slice_from(node));
        is_known |= is_meant;
        if (is_meant || !slice_equal_nocase(cli_field(reply, at, "membership"), "LEFT")) {
            buffer_printf(out, "%.*s %.*s ", (int)id.size, id.data, (int)address.size,
                          address.data);
        }
    }
    return is_known && out->size > 0;
}

/* Returns true for an "ERR" reply, which is how an older release answers CLUSTER REPORT. */
static bool is_unknown_command(const struct cli_reply *reply, uint32_t at)
{
    return reply->nodes[at].kind == CLI_ERROR && reply->nodes[at].size > 4 &&
           memcmp(cli_text(reply, at).data, "ERR ", 4) == 0;
}

static bool reports_collect(struct cli_conn *conn, struct slice members, struct stop_facts *facts)
{
    const struct cli_reply *reply = &conn->link.parser.reply;
    bool has_all = cli_ask(conn, "CLUSTER REPORT ON ALL", CLI_MAP);
    if (!has_all && (conn->link.fd < 0 || !is_unknown_command(reply, 0))) {
        return false;
    }
    while (members.size > 0) {
        struct slice id = cli_word_next(&members);
        struct slice address = cli_word_next(&members);
        struct buffer report = { 0 };
        char name[CLIENT_HOST_BYTES_MAX];
        (void)snprintf(name, sizeof(name), "%.*s", (int)id.size, id.data);
        uint32_t at = has_all ? cli_map_find(reply, 0, name) : 0;
        if (is_unknown_command(reply, at)) {
            cli_report_fetch(conn, id, address, &report);
        } else if (reply->nodes[at].kind == CLI_BULK) {
            buffer_append_slice(&report, cli_text(reply, at));
        }
        stop_facts_add(facts, id, buffer_slice(&report));
        buffer_free(&report);
    }
    return true;
}

typedef bool stop_rule_fn(const struct stop_facts *facts, struct slice node, struct buffer *why);

static bool rule_allows(stop_rule_fn *rule, const struct stop_facts *facts, struct slice members,
                        const char *node, struct buffer *out)
{
    while (members.size > 0) {
        struct slice id = cli_word_next(&members);
        (void)cli_word_next(&members);
        buffer_printf(out, "%.*s must not stop: ", (int)id.size, id.data);
        if ((node == NULL || slice_equal(id, slice_from(node))) && !rule(facts, id, out)) {
            return false;
        }
        out->size = 0;
    }
    return true;
}

static enum answer judge(const struct stop_facts *facts, struct slice members, const char *node,
                         struct buffer *out)
{
    if (!rule_allows(stop_is_safe, facts, members, node, out)) {
        return ANSWER_NO;
    }
    bool spares_searches = rule_allows(stop_spares_searches, facts, members, node, out);
    stop_notes_write(facts, out);
    if (!spares_searches) {
        return ANSWER_INDEXING;
    }
    buffer_printf(out, "%s may stop\n", node != NULL ? node : "any one node");
    return ANSWER_YES;
}

/* Counts the members in a NODES reply.  Returns 0 if one is draining, and gives up its votes. */
static uint32_t lasting_members(const struct cli_reply *reply)
{
    uint32_t count = 0;
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        struct slice membership = cli_field(reply, at, "membership");
        if (slice_equal_nocase(membership, "DRAINING")) {
            return 0;
        }
        count += !slice_equal_nocase(membership, "LEFT");
    }
    return count;
}

/* Returns true, and appends the remedy, if no group will get a third replica by itself. */
static bool is_for_ever(struct cli_conn *conn, uint32_t members, struct buffer *out)
{
    if (members < STOP_VOTERS_MIN) {
        buffer_printf(out, "waiting does not help with %s: add %s, or accept the outage\n",
                      members == 1 ? "one node" : "two nodes",
                      members == 1 ? "two more" : "a third");
        return true;
    }
    /* A user who may not read the setting goes on waiting. */
    if (!cli_ask(conn, "CONFIG GET CLUSTER replication-factor", CLI_MAP) ||
        !cli_word_is_one_of(cli_field(&conn->link.parser.reply, 0, "replication-factor"), "1 2")) {
        return false;
    }
    buffer_append_text(out, "waiting does not help with this replication-factor: raise it to 3, "
                            "or accept the outage\n");
    return true;
}

static enum answer look(struct cli_conn *conn, const char *node, struct buffer *out)
{
    if (!cli_ask(conn, "NODES", CLI_ARRAY)) {
        return failure(conn, out);
    }
    uint32_t lasting = lasting_members(&conn->link.parser.reply);
    struct buffer members = { 0 };
    struct stop_facts *facts = stop_facts_new();
    enum answer answer = ANSWER_REFUSED;
    if (!members_list(&conn->link.parser.reply, node, &members)) {
        buffer_printf(out, "minidb-cli: NODES shows no member %s; give an id that it lists\n",
                      node != NULL ? node : "at all");
    } else if (!reports_collect(conn, buffer_slice(&members), facts)) {
        answer = failure(conn, out);
    } else {
        answer = judge(facts, buffer_slice(&members), node, out);
    }
    if (answer == ANSWER_NO && lasting > 0 &&
        stop_lacks_replicas(facts, slice_from(node != NULL ? node : "")) &&
        is_for_ever(conn, lasting, out)) {
        answer = ANSWER_NEVER;
    }
    stop_facts_free(facts);
    buffer_free(&members);
    return answer;
}

int cli_stop_run(struct cli *cli, const struct cli_stop_options *options, const char *node)
{
    uint64_t end_ms = options->timeout_ms > 0 ? client_now_ms() + options->timeout_ms : UINT64_MAX;
    struct buffer said = { 0 };
    cli->conn.wants_resp3 = true;
    for (;;) {
        struct buffer text = { 0 };
        enum answer answer = look(&cli->conn, node, &text);
        if (!slice_equal(buffer_slice(&text), buffer_slice(&said))) {
            FILE *to = answer <= ANSWER_NEVER ? stdout : stderr;
            (void)fwrite(text.data, 1, text.size, to);
            (void)fflush(to);
        }
        buffer_free(&said);
        said = text;
        /* With a timeout, the caller may be about to add the missing node. */
        bool is_in_vain = answer == ANSWER_NEVER && options->timeout_ms == 0;
        if (answer == ANSWER_YES || is_in_vain || answer == ANSWER_REFUSED || !options->waits ||
            client_now_ms() >= end_ms) {
            buffer_free(&said);
            return answer == ANSWER_YES        ? EXIT_SUCCESS
                   : answer == ANSWER_INDEXING ? EXIT_INDEXING
                                               : EXIT_FAILURE;
        }
        cli_sleep_ms(PAUSE_MS);
    }
}

/*
 * collect_facts.c — see collect_facts.h.
 *
 * Options are requested by name, because `CONFIG GET *` would send the passwords and the cluster's
 * secret over links that may not be encrypted.
 */
#include "cli/doctor/collect_facts.h"

#include "base/compiler.h"
#include "cli/cli_safe_to_stop.h"
#include "cli/doctor/support_report.h"

/* The timeout for each reply.  It is long because a hung member delays each ON ALL command by the
 * queried node's request-timeout. */
enum { ANSWER_MS = 60000 };

/* The part of a reply that concerns one node, and the place to store its facts. */
struct part {
    const struct cli_reply *reply;
    uint32_t at;
    struct arena *arena;
    /* The lists of named facts (sheets) that are filled from this reply. */
    struct doctor_sheet *sheets;
};

static void pairs_take(struct part part)
{
    const struct cli_node *nodes = part.reply->nodes;
    for (uint32_t i = 0, at = part.at + 1; i < nodes[part.at].count / 2; i++) {
        uint32_t value = nodes[at].end;
        doctor_fact_add(part.arena, part.sheets, cli_text(part.reply, at),
                        cli_text(part.reply, value));
        at = nodes[value].end;
    }
}

static void info_take(struct part part)
{
    for (struct slice line, rest = cli_text(part.reply, part.at); cli_line_next(&rest, &line);) {
        const char *colon = memchr(line.data, ':', line.size);
        if (colon != NULL) {
            size_t size = (size_t)(colon - line.data);
            line.size -= line.data[line.size - 1] == '\r';
            doctor_fact_add(part.arena, part.sheets, slice_make(line.data, size),
                            slice_make(colon + 1, line.size - size - 1));
        }
    }
}

static void report_take(struct part part)
{
    for (struct slice line, rest = cli_text(part.reply, part.at); cli_line_next(&rest, &line);) {
        struct slice kind = cli_word_next(&line);
        struct slice name = cli_word_next(&line);
        if (slice_equal_nocase(kind, "option")) {
            doctor_fact_add(part.arena, part.sheets, name, line);
        }
    }
}

/* Stores the key prefixes whose requests span Raft groups (a CLUSTER SPANNING reply) by their
 * suggested setting.  An unknown suggestion from a later release is not treated as the setting
 * `independent`, which gives up an ordering guarantee. */
static void spanning_take(struct part part)
{
    const struct cli_reply *reply = part.reply;
    for (uint32_t at = part.at + 1; at < reply->nodes[part.at].end; at = reply->nodes[at].end) {
        struct slice setting = cli_field(reply, at, "setting");
        enum doctor_source source = slice_equal_nocase(setting, "independent") ? FROM_INDEPENDENT
                                    : slice_equal_nocase(setting, "together")  ? FROM_TOGETHER
                                                                               : FROM_TAG;
        doctor_fact_add(part.arena, &part.sheets[source - FROM_INDEPENDENT],
                        cli_field(reply, at, "prefix"), cli_field(reply, at, "requests"));
    }
}

static void users_take(struct part part)
{
    const struct cli_reply *reply = part.reply;
    for (uint32_t at = part.at + 1; at < reply->nodes[part.at].end; at = reply->nodes[at].end) {
        struct slice rules = cli_text(reply, at);
        if (slice_equal(cli_word_next(&rules), slice_from("user"))) {
            struct slice name = cli_word_next(&rules);
            doctor_fact_add(part.arena, part.sheets, name, rules);
        }
    }
}

static const struct question {
    const char *command;
    /* The reply to `command` fills a node's lists of facts with the indexes `first` to `last`. */
    enum doctor_source first, last;
    void (*take)(struct part part);
} questions[] = {
    { "INFO everything checkup ON ALL", FROM_INFO, FROM_INFO, info_take },
    { "CONFIG GET seed announce-host redeliver unixsocket " DOCTOR_PUBLIC_OPTIONS " ON ALL",
      FROM_OPTIONS, FROM_OPTIONS, pairs_take },
    { "CLUSTER REPORT ON ALL", FROM_ALIKE, FROM_ALIKE, report_take },
    { "CLUSTER SPANNING ON ALL", FROM_INDEPENDENT, FROM_TAG, spanning_take },
    { "CONFIG GET CLUSTER *", FROM_SETTINGS, FROM_SETTINGS, pairs_take },
    { "ACL LIST", FROM_USERS, FROM_USERS, users_take },
};

/* Returns the index of node `id`'s value in a reply to ON ALL, or 0 if it has none.  The match is
 * case-sensitive, because node ids may differ only in case. */
static uint32_t part_find(const struct cli_reply *reply, const char *id)
{
    for (uint32_t i = 0, at = 1; i < reply->nodes[0].count / 2; i++) {
        if (slice_equal(cli_text(reply, at), slice_from(id))) {
            return reply->nodes[at].end;
        }
        at = reply->nodes[reply->nodes[at].end].end;
    }
    return 0;
}

/* Stores one node's facts from the reply to `question`.  Returns NULL, or the reason why the reply
 * has nothing for that node. */
static const char *answer_take(const struct question *question, const struct cli_reply *reply,
                               struct arena *arena, struct doctor_node *node)
{
    bool is_shared = question->first >= FROM_SETTINGS;
    uint32_t at = is_shared ? 0 : part_find(reply, node->id);
    struct slice text = cli_text(reply, at);
    if (reply->nodes[at].kind == CLI_ERROR) {
        node->is_silent |= at != 0 && !slice_begins(text, "ERR ") && !slice_begins(text, "NOPERM ");
        bool is_lost = slice_begins(text, "UNKNOWN ") || slice_begins(text, "NOQUORUM ");
        return at != 0 && is_lost ? "the node does not answer" : doctor_text_copy(arena, text);
    }
    if (at == 0 && !is_shared) {
        return "the reply to ON ALL leaves this node out";
    }
    question->take((struct part){ reply, at, arena, &node->sheets[question->first] });
    return NULL;
}

static void ask(struct cli_conn *conn, const struct question *question, struct doctor_facts *facts)
{
    uint64_t began_ms = client_now_ms();
    buffer_printf(&conn->output, "%s\r\n", question->command);
    bool is_answered = cli_conn_answer_within(conn, ANSWER_MS) == 0;
    if (question->first == FROM_INFO) {
        facts->info_ms = client_now_ms() - began_ms;
    }
    for (struct doctor_node *node = facts->first; node != NULL; node = node->next) {
        if (question->first >= FROM_SETTINGS && node != facts->first) {
            node->sheets[question->first] = facts->first->sheets[question->first];
            continue;
        }
        const char *error =
            is_answered ? answer_take(question, &conn->link.parser.reply, &facts->arena, node)
                        : doctor_text_copy(&facts->arena, slice_from(conn->error));
        for (uint32_t source = question->first; source <= question->last; source++) {
            node->sheets[source].error = error;
        }
    }
}

bool doctor_collect(struct cli_conn *conn, struct doctor_facts *facts)
{
    const struct cli_reply *reply = &conn->link.parser.reply;
    conn->wants_resp3 = true;
    conn->greeting_ms = conn->connect_ms;
    if (!cli_ask(conn, "NODES", CLI_ARRAY)) {
        return false;
    }
    for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
        if (!slice_equal_nocase(cli_field(reply, at, "membership"), "LEFT")) {
            struct doctor_node *node = doctor_node_add(facts, cli_field(reply, at, "id"));
            pairs_take((struct part){ reply, at, &facts->arena, &node->sheets[FROM_MEMBER] });
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(questions); i++) {
        ask(conn, &questions[i], facts);
    }
    return facts->nodes_count > 0;
}

/*
 * checks.c — the checks of `minidb-cli doctor`: one function for each, and their table at the end.
 *
 * A fix that gives up a guarantee is offered only as advice, never as a command to send.  Each
 * check is also listed in docs/operations/DOCTOR.md, and has a case in doctor_test.c.
 */
#include "base/compiler.h"
#include "base/key_patterns.h"
#include "base/text.h"
#include "cli/doctor/check_runner.h"

#include <math.h>

#define FIND(...) checker_find(checker, (struct doctor_finding_texts){ .seen = __VA_ARGS__ })
#define SAY(...) checker_format(checker, __VA_ARGS__)
#define AT_RESTART(line) "Put `" line "` into the configuration, and restart one node at a time."

enum {
    HOUR_S = 3600,
    DAY_S = 24 * HOUR_S,
    CERTIFICATE_DAYS_MIN = 21,
    /* The maximum age of the last backup.  It exceeds 24 hours because a daily backup may be a
     * little late. */
    BACKUP_HOURS_MAX = 26,
    CLOCKS_APART_MS_MAX = 1000,
    /* The least number of recent requests for the "split" check, which reports that many requests
     * span Raft groups.  The counts are halved every minute, so this is about fifty requests a
     * second. */
    SPANNING_REQUESTS_MIN = 5000,
    SPANNING_PERCENT_MIN = 20,
    PREFIXES_BYTES_MAX = 200,
};

static bool option_is(struct checker *checker, const struct doctor_node *node, const char *name,
                      const char *value)
{
    return strcmp(checker_text(checker, node, FROM_OPTIONS, name), value) == 0;
}

static double info(struct checker *checker, const struct doctor_node *node, const char *name)
{
    return checker_number(checker, node, FROM_INFO, name);
}

/* Returns `text` quoted and escaped as one argument for the shell of minidb-cli. */
static const char *quoted(struct checker *checker, const char *text)
{
    struct buffer escaped = { 0 };
    for (const char *at = text; *at != '\0'; at++) {
        buffer_printf(&escaped, "%s%c", *at == '"' || *at == '\\' ? "\\" : "", *at);
    }
    buffer_append_byte(&escaped, '\0');
    const char *whole = SAY("\"%s\"", escaped.data);
    buffer_free(&escaped);
    return whole;
}

/* ── machines ────────────────────────────────────────────────────────────────────────────────── */

static void node_down(struct checker *checker, const struct doctor_node *node)
{
    if (node->is_silent) {
        FIND("The node does not answer.",
             .advice = "Start it with `systemctl start minidb`, check its network, or replace it.");
    } else if (info(checker, node, "ready") == 0) {
        FIND(SAY("The node is not ready: %s.",
                 checker_text(checker, node, FROM_INFO, "not_ready_reason")),
             .advice = "Stop no other node. `MIGRATE STATUS` and its log show what it waits for.");
    }
}

/* Releases before 0.9.0 lack the facts of this check and the next. */
static void files_lost(struct checker *checker, const struct doctor_node *node)
{
    const char *reason =
        doctor_fact_find(checker_sheet(checker, node, FROM_INFO), "files_lost_reason");
    if (reason != NULL && reason[0] != '\0') {
        FIND(SAY("The node has lost files, and refuses writes: %s.", reason),
             .advice = "Do not restart it. Run `minidb-cli backup DIR`. Then put its directory "
                       "back, make a deleted one again, or remove that cause, and wait until it "
                       "has saved its data.");
    }
}

static void second_cluster(struct checker *checker, const struct doctor_node *node)
{
    const char *flag =
        doctor_fact_find(checker_sheet(checker, node, FROM_INFO), "raft_second_cluster");
    if (flag != NULL && strcmp(flag, "0") != 0) {
        FIND("The node is alone, and another cluster expects a member at its address.",
             .advice = "Its log names that cluster under `second_cluster`. If it belongs there, "
                       "stop its clients, run `minidb-cli backup DIR`, and start it with an empty "
                       "directory and `--seed`. Otherwise send `CLUSTER FORGET NAME` to that "
                       "cluster.");
    }
}

static void damage(struct checker *checker, const struct doctor_node *node)
{
    if (info(checker, node, "files_damaged") > 0 || info(checker, node, "partitions_damaged") > 0 ||
        info(checker, node, "partitions_disputed") > 0) {
        FIND("Files or partitions are damaged, or replicas differ.",
             .advice = "Run `minidb-cli backup DIR`, and read the node's log before a restart.");
    }
}

static void room(struct checker *checker, const struct doctor_node *node)
{
    double replicas = info(checker, node, "replicas_without_room");
    if (info(checker, node, "nodes_too_small") > 0) {
        FIND("A member is too small for its share, and gets no data.",
             .advice = "Its log says `node_too_small`, and by how much to raise its limit.");
    } else if (replicas > 0) {
        FIND(SAY("Partitions lack %.0f replicas, for which no node has room.", replicas),
             .advice = "Raise the limits by what `MIGRATE STATUS` says, or add a node.");
    }
}

/* Returns the advice for a cluster of two, of which `node` answers.  CLUSTER RECOVER is named only
 * where it is due, because a second one, at the other node, splits the history. */
static const char *pair_advice(struct checker *checker, const struct doctor_node *node)
{
    const struct doctor_node *other = node->next != NULL ? node->next : checker->facts->first;
    if (!other->is_silent) {
        return "Start a third node with `minidb --node-id NAME --seed HOST:CLUSTER-PORT`.";
    }
    if (info(checker, node, "ready") != 0) {
        return SAY("%s serves alone. Start %s, which then catches up, or remove it with `CLUSTER "
                   "FORGET %s`. Never send it `CLUSTER RECOVER`, since it lacks the latest writes.",
                   node->id, other->id, other->id);
    }
    return SAY("Start %s. If it is lost for good, and has not gone on without %s, send `CLUSTER "
               "RECOVER %s` to %s. Then add a third node.",
               other->id, node->id, other->id, node->id);
}

static void few_nodes(struct checker *checker, const struct doctor_node *node)
{
    double wanted = checker->facts->nodes_count < 3
                        ? 3
                        : checker_number(checker, node, FROM_SETTINGS, "replication-factor");
    if (checker->facts->nodes_count == 2) {
        FIND(SAY("The cluster has 2 of the %.0f nodes that it needs, so the stop of one can stop "
                 "it.",
                 wanted),
             .advice = pair_advice(checker, node));
    } else if (checker->facts->nodes_count < wanted) {
        FIND(SAY("The cluster has %u of the %.0f nodes that it needs.", checker->facts->nodes_count,
                 wanted),
             .advice = "Start more nodes with `minidb --node-id NAME --seed HOST:CLUSTER-PORT`.");
    }
}

static void few_replicas(struct checker *checker, const struct doctor_node *node)
{
    if (checker->facts->nodes_count >= 3 &&
        checker_number(checker, node, FROM_SETTINGS, "replication-factor") < 3) {
        FIND("Each partition has fewer than three replicas.",
             .command = "CONFIG SET CLUSTER replication-factor 3",
             .advice = "The nodes first need memory and disk for the further replicas.");
    }
}

static void zones(struct checker *checker, const struct doctor_node *node)
{
    struct doctor_sheet named = { 0 };
    uint32_t count = 0;
    uint32_t unnamed = 0;
    for (node = checker->facts->first; node != NULL; node = node->next) {
        const char *zone = checker_text(checker, node, FROM_MEMBER, "zone");
        if (zone[0] == '\0') {
            unnamed++;
        } else if (doctor_fact_find(&named, zone) == NULL) {
            doctor_fact_add(&checker->verdict->arena, &named, slice_from(zone), slice_from(""));
            count++;
        }
    }
    if (checker->facts->nodes_count >= 3 && (count < 3 || unnamed > 0)) {
        FIND(unnamed > 0  ? "Not every node names its zone."
             : count == 1 ? "All nodes are in one zone."
                          : "The nodes are in only two zones.",
             .advice = "Use three racks or data centers. " AT_RESTART("zone NAME"));
    }
}

/* Returns true if the node has the options that minidb-member gives: no configuration file, and an
 * id that is the first part of its announced host name. */
static bool looks_like_container(const struct doctor_node *node)
{
    const char *file = doctor_fact_find(&node->sheets[FROM_INFO], "config_file");
    const char *host = doctor_fact_find(&node->sheets[FROM_OPTIONS], "announce-host");
    return file != NULL && file[0] == '\0' && host != NULL &&
           slice_equal(slice_make(host, strcspn(host, ".")), slice_from(node->id));
}

/* Returns true if the node seems to be the first one of the Helm chart or the Compose file.
 * minidb-member gives that node no seed, and asks the other first nodes before it lets an empty one
 * begin a cluster.  No node knows who has started it, so the options have to tell: all other such
 * containers have a list of several seeds that begins with this node. */
static bool is_first_container(const struct checker *checker, const struct doctor_node *node)
{
    if (!looks_like_container(node)) {
        return false;
    }
    const char *host = doctor_fact_find(&node->sheets[FROM_OPTIONS], "announce-host");
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        const char *seeds = doctor_fact_find(&at->sheets[FROM_OPTIONS], "seed");
        if (at != node && seeds != NULL && looks_like_container(at) &&
            (strchr(seeds, ',') == NULL ||
             !slice_equal(slice_make(seeds, strcspn(seeds, ":")), slice_from(host)))) {
            return false;
        }
    }
    return true;
}

static void seed(struct checker *checker, const struct doctor_node *node)
{
    if (!option_is(checker, node, "seed", "")) {
        return;
    }
    if (is_first_container(checker, node)) {
        checker_assume(
            checker,
            SAY("%s has no seed, so it must be started by minidb-member, as in the Helm chart.",
                node->id));
    } else {
        FIND("The node was started without a seed.",
             .advice = "Name other members. " AT_RESTART("seed HOST:CLUSTER-PORT"));
    }
}

static void clocks(struct checker *checker, const struct doctor_node *node)
{
    const struct doctor_node *early = node;
    const struct doctor_node *late = node;
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        double time_us = info(checker, at, "server_time_usec");
        early = time_us < info(checker, early, "server_time_usec") ? at : early;
        late = time_us > info(checker, late, "server_time_usec") ? at : late;
    }
    double apart_ms =
        (info(checker, late, "server_time_usec") - info(checker, early, "server_time_usec")) / 1000;
    if (apart_ms > (double)checker->facts->info_ms + (double)CLOCKS_APART_MS_MAX) {
        FIND(SAY("The clock of %s is %.1f s ahead of that of %s.", late->id, apart_ms / 1000,
                 early->id),
             .advice = "Run `timedatectl set-ntp true` on each machine.");
    }
}

static void leases(struct checker *checker, const struct doctor_node *node)
{
    if ((option_is(checker, node, "strong-reads", "lease") ||
         option_is(checker, node, "strong-reads", "local")) &&
        info(checker, node, "maybe_virtual_machine") != 0) {
        FIND("The node reads by lease on what may be a virtual machine.",
             .advice = AT_RESTART("strong-reads readindex"), .cause = "strong-reads");
    }
}

/* ── disks and backups ───────────────────────────────────────────────────────────────────────── */

static void durability(struct checker *checker, const struct doctor_node *node)
{
    if (option_is(checker, node, "appendonly", "no")) {
        FIND("The node keeps nothing on disk.",
             .advice = "Take a backup, restart with `appendonly yes`, and restore the backup.");
    } else if (!option_is(checker, node, "appendfsync", "always")) {
        FIND(SAY("appendfsync is %s.", checker_text(checker, node, FROM_OPTIONS, "appendfsync")),
             .option = "appendfsync always", .cause = "appendfsync");
    }
}

/* Returns true if the node has only the limit that it gives itself on a bare machine.  Releases
 * before 0.9.0 have none, and lack the fact. */
static bool has_machine_limit(struct checker *checker, const struct doctor_node *node)
{
    const char *limit =
        doctor_fact_find(checker_sheet(checker, node, FROM_INFO), "maxmemory_machine");
    return limit != NULL && strcmp(limit, "0") != 0;
}

/* Checks that the disk can hold a full node, or without a chosen limit its data.  The space of the
 * node's own files counts as available, and its two generations of snapshots are estimated. */
static void disk(struct checker *checker, const struct doctor_node *node)
{
    if (option_is(checker, node, "appendonly", "no")) {
        return;
    }
    double data = info(checker, node, "data_in_memory") + info(checker, node, "data_on_disk_only");
    double memory =
        has_machine_limit(checker, node) ? 0 : info(checker, node, "maxmemory_effective");
    double max_data = info(checker, node, "max_data");
    double log = checker_number(checker, node, FROM_OPTIONS, "snapshot-log-size");
    double segment = checker_number(checker, node, FROM_OPTIONS, "aof-segment-size");
    double needed = max_data > 0 ? 3 * (max_data + fmin(memory, max_data) + log)
                                 : 2 * (fmax(memory, data) + log) + 4 * segment;
    double room =
        info(checker, node, "disk_free_bytes") + info(checker, node, "aof_disk_bytes") + 2 * data;
    if (room < needed) {
        FIND(SAY("The disk has room for %.1f GB, and a full node needs %.1f GB.", room / 1e9,
                 needed / 1e9),
             .advice = SAY("Enlarge the disk, or lower the limit with `CONFIG SET %s SIZE ON ALL`.",
                           max_data > 0 ? "max-data" : "maxmemory"));
    }
}

/* Checks for a recent backup.  Only one node is told of a backup, so one node's report suffices.  A
 * recently restarted node may have forgotten a backup, which makes the check inconclusive. */
static void backup(struct checker *checker, const struct doctor_node *node)
{
    for (node = checker->facts->first; node != NULL; node = node->next) {
        struct checker of_node = *checker;
        of_node.lack = NULL;
        double age_s = info(&of_node, node, "backup_age_seconds");
        if (of_node.lack == NULL && age_s >= 0 && age_s <= BACKUP_HOURS_MAX * HOUR_S) {
            checker->lack = NULL;
            return;
        }
        if (info(&of_node, node, "uptime_in_seconds") < BACKUP_HOURS_MAX * HOUR_S &&
            of_node.lack == NULL) {
            of_node.lack = SAY("no node knows of a recent one, but %s has run for less than %d "
                               "hours, and a restart makes it forget",
                               node->id, BACKUP_HOURS_MAX);
        }
        if (node->is_silent) {
            of_node.lack = SAY("no node knows of a recent one, unless %s does", node->id);
        }
        checker->lack = checker->lack != NULL ? checker->lack : of_node.lack;
    }
    FIND(SAY("No node knows of a backup in the last %d hours.", BACKUP_HOURS_MAX),
         .advice = "Run `minidb-cli backup --follow DIR` on another machine, best as the service "
                   "minidb-backup.");
}

/* ── security ────────────────────────────────────────────────────────────────────────────────── */

static void secret(struct checker *checker, const struct doctor_node *node)
{
    const char *kind = checker_text(checker, node, FROM_INFO, "cluster_secret");
    if (strcmp(kind, "none") == 0) {
        FIND("There is no cluster-secret.",
             .advice = "Stop all nodes, give all the same `cluster-secret`, made with "
                       "`openssl rand -hex 32`, and start them.");
    } else if (strcmp(kind, "short") == 0) {
        FIND("The cluster-secret is short.",
             .advice = "Change it in the manual's three steps, beginning with "
                       "`CONFIG SET cluster-secret-also NEW` on each node.");
    }
}

static void include(struct checker *checker, const struct doctor_node *node)
{
    const char *file = checker_text(checker, node, FROM_INFO, "config_file");
    const char *names =
        file[0] != '\0' ? checker_text(checker, node, FROM_INFO, "secrets_overriding_include") : "";
    if (names[0] != '\0') {
        FIND(SAY("%s overrides an included file with its own %s.", file, names),
             .advice = "Put the current values into the included file, delete their lines from the "
                       "main one, and send `CONFIG REWRITE ON ALL`.");
    }
}

static bool takes_only_tls(struct checker *checker, const struct doctor_node *node)
{
    return !option_is(checker, node, "tls-port", "0") && option_is(checker, node, "port", "0");
}

static bool has_only_socket(struct checker *checker, const struct doctor_node *node)
{
    return option_is(checker, node, "port", "0") && option_is(checker, node, "tls-port", "0") &&
           !option_is(checker, node, "unixsocket", "") &&
           option_is(checker, node, "slot-port", "0") &&
           option_is(checker, node, "replica-port", "0");
}

static void tls_clients(struct checker *checker, const struct doctor_node *node)
{
    if (!takes_only_tls(checker, node) && !has_only_socket(checker, node)) {
        FIND("Clients can connect without TLS.",
             .advice = "Run `minidb-cli certificates DIR NAME...`, restart with a `tls-port`, and "
                       "once all clients use TLS, with `port 0`.");
    }
}

static void tls_nodes(struct checker *checker, const struct doctor_node *node)
{
    if (option_is(checker, node, "tls-cluster", "optional")) {
        FIND("The node still accepts plain links.", .option = "tls-cluster yes",
             .advice = "All nodes need their certificates first. If all have `port 0` and no "
                       "`tls-cluster`, `CLUSTER UPGRADE` does this.",
             .cause = "tls-cluster");
    } else if (option_is(checker, node, "tls-cluster", "no") &&
               option_is(checker, node, "tls-replication", "no")) {
        FIND("Links between nodes are not encrypted.",
             .advice = "Give each node its certificates. " AT_RESTART("tls-cluster optional"),
             .cause = "tls-cluster");
    }
}

static void certificate(struct checker *checker, const struct doctor_node *node)
{
    static const struct {
        const char *field, *option, *advice;
    } kinds[] = {
#define RENEW                                                                                      \
    "Run `minidb-cli certificates --renew DIR NAME...`, copy the files, and run "                  \
    "`systemctl reload minidb`."
        { "tls_server_cert_expires_in_seconds", "tls-cert-file", RENEW },
        { "tls_client_cert_expires_in_seconds", "tls-client-cert-file", RENEW },
        { "tls_ca_cert_expires_in_seconds", "tls-ca-cert-file",
          "Run `minidb-cli certificates NEW-DIR NAME...`, and replace the authority in steps." },
    };
    if (info(checker, node, "tls_reload_failed") != 0) {
        FIND("The node has refused its new TLS files, and would not start with them.",
             .advice = "Correct the file that its log names, and run `systemctl reload minidb`.");
    }
    for (size_t i = 0; i < ARRAY_COUNT(kinds); i++) {
        bool has_one = doctor_fact_find(&node->sheets[FROM_INFO], kinds[i].field) != NULL;
        double days = has_one ? info(checker, node, kinds[i].field) / (double)DAY_S
                              : (double)CERTIFICATE_DAYS_MIN;
        if (days < (double)CERTIFICATE_DAYS_MIN) {
            FIND(SAY("The certificate in %s %s.", kinds[i].option,
                     days > 0 ? SAY("expires in %.1f days", days) : "has expired"),
                 .advice = kinds[i].advice);
        }
    }
}

static void password(struct checker *checker, const struct doctor_node *node)
{
    if (takes_only_tls(checker, node) && option_is(checker, node, "tls-auth-clients", "yes")) {
        return;
    }
    for (const struct doctor_fact *user = checker_sheet(checker, node, FROM_USERS)->first;
         user != NULL; user = user->next) {
        /* Below cluster version 0.9, whether `default` needs a password depends on each node's own
         * requirepass, so INFO is consulted instead of the ACL rules. */
        bool is_open =
            strcmp(user->name, "default") == 0
                ? info(checker, node, "login_required") == 0
                : doctor_is_listed(user->value, "on") && doctor_is_listed(user->value, "nopass");
        if (is_open) {
            FIND(SAY("The user %s needs no password.", user->name),
                 .advice = SAY("Give its clients one, and send `ACL SETUSER %s >PASSWORD`.",
                               quoted(checker, user->name)));
        }
    }
}

/* Returns true if the ACL rules allow a category that includes FLUSHALL or SHUTDOWN, and no later
 * -@dangerous revokes it. */
static bool is_dangerous(const char *rules)
{
    static const char *const wide[] = { "+@all",   "+@dangerous", "+@admin",
                                        "+@write", "+@keyspace",  "+@slow" };
    for (const char *at; (at = strstr(rules, " -@dangerous")) != NULL;) {
        rules = at + 1;
    }
    for (size_t i = 0; i < ARRAY_COUNT(wide); i++) {
        if (doctor_is_listed(rules, wide[i])) {
            return true;
        }
    }
    return false;
}

static void users(struct checker *checker, const struct doctor_node *node)
{
    for (const struct doctor_fact *user = checker_sheet(checker, node, FROM_USERS)->first;
         user != NULL; user = user->next) {
        const char *rules = user->value;
        bool writes = text_glob(slice_from("*[ (W]~*"), slice_from(rules), false);
        if (writes && doctor_is_listed(rules, "on") && !is_dangerous(rules)) {
            return;
        }
    }
    FIND("Every user that may write keys has dangerous commands too.",
         .advice = "Give each application a user, with "
                   "`ACL SETUSER NAME on >PASSWORD ~PREFIX* +@all -@dangerous`.");
}

static void chaos(struct checker *checker, const struct doctor_node *node)
{
    if (option_is(checker, node, "chaos", "yes")) {
        FIND("Fault injection is on.", .advice = AT_RESTART("chaos no"), .cause = "chaos");
    }
}

/* ── limits ──────────────────────────────────────────────────────────────────────────────────── */

/* Checks that a safe limit is in force.  The machine's does not suit a cache, since it evicts
 * nothing.  The suggested limit suits the smallest machine, so that all nodes can use it. */
static void maxmemory(struct checker *checker, const struct doctor_node *node)
{
    double machine = info(checker, node, "total_system_memory");
    bool is_unset = info(checker, node, "maxmemory_effective") == 0 ||
                    (has_machine_limit(checker, node) &&
                     !option_is(checker, node, "maxmemory-policy", "noeviction"));
    if (!is_unset && info(checker, node, "maxmemory") <= 0.8 * machine) {
        return;
    }
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        machine = fmin(machine, info(checker, at, "total_system_memory"));
    }
    const char *seen = is_unset ? "maxmemory is not set."
                                : "maxmemory is above four fifths of the machine's memory.";
    if (info(checker, node, "maxmemory_used") < 0.4 * machine) {
        FIND(seen, .cause = "maxmemory",
             .option = SAY("maxmemory %.0fmb", machine / 2 / (1 << 20)));
    } else {
        FIND(seen, .cause = "maxmemory",
             .advice = "The data would hardly fit a safe limit. Add memory or nodes, and then "
                       "send `CONFIG SET maxmemory SIZE ON ALL`.");
    }
}

/* Checks that the node could also take all clients of the busiest other node, because with Sentinel
 * all clients of a failed node move to the same node. */
static void maxclients(struct checker *checker, const struct doctor_node *node)
{
    double others = 0;
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        others = at != node ? fmax(others, info(checker, at, "connected_clients")) : others;
    }
    double needed = info(checker, node, "connected_clients") + others;
    if (needed > info(checker, node, "maxclients")) {
        FIND("The clients of the busiest other node do not fit beside the node's own.",
             .option = SAY("maxclients %.0f", ceil(needed * 1.5 / 100) * 100));
    }
}

/* ── the load ────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if any node has run BRPOP, BLPOP or BLMPOP, in which the workers of Celery, RQ,
 * Sidekiq and Huey wait for jobs. */
static bool has_workers(struct checker *checker)
{
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        const struct doctor_sheet *sheet = checker_sheet(checker, at, FROM_INFO);
        if (doctor_fact_find(sheet, "cmdstat_brpop") != NULL ||
            doctor_fact_find(sheet, "cmdstat_blpop") != NULL ||
            doctor_fact_find(sheet, "cmdstat_blmpop") != NULL) {
            return true;
        }
    }
    return false;
}

/* Returns the patterns of the lists without redelivery that the clients of any node have waited
 * for: each once, and at most `room` bytes.  Returns NULL if there is no such list. */
static const char *uncovered_patterns(struct checker *checker, size_t room)
{
    const char *all = "";
    bool has_any = false;
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        const char *count = "lists_without_redeliver";
        if (doctor_fact_find(checker_sheet(checker, at, FROM_INFO), count) == NULL &&
            !has_workers(checker)) {
            continue;
        }
        has_any |= checker_number(checker, at, FROM_INFO, count) > 0;
        const char *rest = checker_text(checker, at, FROM_INFO, "lists_without_redeliver_patterns");
        while (*(rest += strspn(rest, " ")) != '\0') {
            const char *pattern = SAY("%.*s", (int)strcspn(rest, " "), rest);
            rest += strlen(pattern);
            if (!doctor_is_listed(all, pattern) && strlen(all) + 1 + strlen(pattern) <= room) {
                all = SAY("%s%s%s", all, all[0] != '\0' ? " " : "", pattern);
            }
        }
    }
    return has_any ? all : NULL;
}

/* The line is only advice, because a list that clients wait for may hold tokens instead of jobs. */
static void uncovered_lists(struct checker *checker, const char *patterns, bool is_alone)
{
    size_t size = strlen(patterns);
    const char *more = uncovered_patterns(
        checker, size < REDELIVER_PATTERNS_BYTES_MAX ? REDELIVER_PATTERNS_BYTES_MAX - size : 0);
    if (more == NULL) {
        return;
    }
    if (more[0] == '\0') {
        FIND("Clients wait for lists that redeliver does not cover.",
             .advice = "To see their names, run doctor as a user who may read all keys. If you do, "
                       "redeliver has no room for them, so shorten its patterns.");
        return;
    }
    FIND(SAY("Clients wait for lists that redeliver does not cover: %s", more),
         .advice =
             SAY("If they hold jobs, send `CONFIG SET %sredeliver %s`%s. Leave out any list of "
                 "tokens, such as a semaphore, since an element may be handed out twice.",
                 is_alone ? "" : "CLUSTER ",
                 quoted(checker, SAY("%s%s%s", patterns, size > 0 ? " " : "", more)),
                 is_alone ? " and `CONFIG REWRITE`" : ""));
}

/* Checks that `redeliver`, the patterns of queues whose undelivered pops are put back, is valid,
 * and covers the lists that workers wait for.  Reading the node's option suffices, because it
 * mirrors the cluster-wide setting. */
static void redeliver(struct checker *checker, const struct doctor_node *node)
{
    bool is_alone = checker->facts->nodes_count == 1;
    const char *patterns = checker_text(checker, node, FROM_OPTIONS, "redeliver");
    const char *problem = key_patterns_trouble(slice_from(patterns));
    if (problem != NULL) {
        FIND(SAY("redeliver is %s, but %s.", quoted(checker, patterns), problem),
             .advice = SAY("Correct it, as in `CONFIG SET %s" REDELIVER_EXAMPLE "`, and in the "
                           "configuration if it stands there.",
                           is_alone ? "" : "CLUSTER "));
    } else {
        uncovered_lists(checker, patterns, is_alone);
    }
}

static void eviction(struct checker *checker, const struct doctor_node *node)
{
    const char *policy = checker_text(checker, node, FROM_OPTIONS, "maxmemory-policy");
    if (slice_begins(slice_from(policy), "allkeys-") && has_workers(checker)) {
        FIND(
            SAY("Clients take jobs with blocking pops, and maxmemory-policy is %s.", policy),
            .cause = "maxmemory-policy",
            .advice = SAY(
                "Give all keys of the cache an expiry, or a full node will refuse writes. Then "
                "send `CONFIG SET maxmemory-policy volatile%s ON ALL` and `CONFIG REWRITE ON ALL`.",
                policy + strlen("allkeys")));
    }
}

/* Adds the key prefixes that the nodes report under `source` to *list.  Returns the number of
 * requests for the prefixes that were already in the list. */
static double prefixes_add(struct checker *checker, enum doctor_source source, const char **list)
{
    const char *before = *list;
    double covered = 0;
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        for (const struct doctor_fact *prefix = checker_sheet(checker, at, source)->first;
             prefix != NULL; prefix = prefix->next) {
            if (doctor_is_listed(before, prefix->name)) {
                covered += checker_number(checker, at, source, prefix->name);
            } else if (!doctor_is_listed(*list, prefix->name) &&
                       strlen(*list) < strlen(before) + PREFIXES_BYTES_MAX) {
                *list = SAY("%s%s%s", *list, **list != '\0' ? " " : "", prefix->name);
            }
        }
    }
    return covered;
}

static void split(struct checker *checker, const struct doctor_node *node)
{
    if (checker->facts->nodes_count == 1 ||
        strcmp(checker_text(checker, node, FROM_SETTINGS, "groups"), "1") == 0) {
        return;
    }
    const char *setting = checker_text(checker, node, FROM_SETTINGS, "independent");
    const char *independent = setting;
    const char *together = "";
    const char *tag = "";
    double requests = 0;
    /* Subtract the requests of key prefixes that the setting `independent` already exempts from
     * ordering across keys, because their old samples take minutes to decay. */
    double spanning = -prefixes_add(checker, FROM_INDEPENDENT, &independent);
    (void)prefixes_add(checker, FROM_TOGETHER, &together);
    (void)prefixes_add(checker, FROM_TAG, &tag);
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        requests += info(checker, at, "recent_requests");
        spanning += info(checker, at, "recent_requests_spanning");
    }
    if (requests < (double)SPANNING_REQUESTS_MIN ||
        100 * spanning < (double)SPANNING_PERCENT_MIN * requests) {
        return;
    }
    const char *advice =
        "If the data will always fit one node, send `CONFIG SET CLUSTER groups 1`.";
    if (tag[0] != '\0') {
        advice = SAY("No setting suits %s: give the keys that are used together one {tag}. %s",
                     quoted(checker, tag), advice);
    }
    if (together[0] != '\0') {
        advice = SAY("Give related keys a {tag}, or move to a new cluster whose `--together` has "
                     "families for %s. %s",
                     quoted(checker, together), advice);
    }
    if (independent != setting) {
        advice = SAY("If these keys need their order only key by key, as in a cache, send "
                     "`CONFIG SET CLUSTER independent %s`. %s",
                     quoted(checker, independent), advice);
    }
    FIND(SAY("%.0f %% of recent requests %s.", 100 * spanning / requests,
             info(checker, node, "groups") > 1 ? "span groups" : "would span groups after a split"),
         .advice = advice);
}

/* ── maintenance ─────────────────────────────────────────────────────────────────────────────── */

/* Returns the value that most nodes have for an option, by the Boyer-Moore majority vote.  Without
 * a majority, it still returns the same value on every call. */
static const char *usual_value(const struct checker *checker, const char *name)
{
    const char *usual = "";
    int lead = 0;
    for (const struct doctor_node *at = checker->facts->first; at != NULL; at = at->next) {
        const char *value = doctor_fact_find(&at->sheets[FROM_ALIKE], name);
        if (value != NULL) {
            usual = lead == 0 ? value : usual;
            lead += strcmp(value, usual) == 0 ? 1 : -1;
        }
    }
    return usual;
}

/* Returns advice for adopting the majority's value of an option.  The majority may be wrong, so it
 * never recommends a value that drops a protection. */
static const char *advice_to_adopt(struct checker *checker, const char *name, const char *value)
{
    static const char fixed[] =
        "strong-reads heartbeat-ms election-timeout-ms enable-debug-command chaos databases";
    static const char risky[] =
        "appendfsync=everysec appendfsync=no strong-reads=lease strong-reads=local chaos=yes "
        "maxmemory=0 tls-cluster=no tls-cluster=optional tls-auth-clients=no "
        "tls-auth-clients=optional enable-debug-command=yes auto-upgrade=yes";
    if (strcmp(name, "rename-command") == 0) {
        return "Give all nodes the same `rename-command` lines, and restart those that change "
               "(docs/operations/SECURITY.md).";
    }
    if (doctor_is_listed(risky, SAY("%s=%s", name, value)) ||
        (strcmp(name, "maxmemory-policy") == 0 && strcmp(value, "noeviction") != 0)) {
        return "Choose one value for all nodes. The latter gives up a protection.";
    }
    value = quoted(checker, value);
    return doctor_is_listed(fixed, name)
               ? SAY("If the latter is right, restart with `%s %s`.", name, value)
               : SAY("If the latter is right, send `CONFIG SET %s %s ON ALL` and "
                     "`CONFIG REWRITE ON ALL`.",
                     name, value);
}

/* Returns true if an earlier finding already asks to change an option on one side of a difference:
 * on `node`, or on a node that has the `usual` value. */
static bool is_difference_reported(const struct checker *checker, const struct doctor_node *node,
                                   const char *name, const char *usual)
{
    for (const struct doctor_node *at = checker->facts->first; at != NULL; at = at->next) {
        const char *value = doctor_fact_find(&at->sheets[FROM_ALIKE], name);
        if ((at == node || (value != NULL && strcmp(value, usual) == 0)) &&
            checker_has_faulted(checker, at, name)) {
            return true;
        }
    }
    return false;
}

static void options_differ(struct checker *checker, const struct doctor_node *node)
{
    for (const struct doctor_fact *option = checker_sheet(checker, node, FROM_ALIKE)->first;
         option != NULL; option = option->next) {
        const char *usual = usual_value(checker, option->name);
        if (strcmp(option->value, usual) != 0 &&
            !is_difference_reported(checker, node, option->name, usual)) {
            FIND(SAY("%s is %s, but %s elsewhere.", option->name, quoted(checker, option->value),
                     quoted(checker, usual)),
                 .advice = advice_to_adopt(checker, option->name, usual));
        }
    }
}

/* Returns a warning to append to the advice if CLUSTER UPGRADE will give the second of two nodes
 * its vote, and else an empty text. */
static const char *second_vote_warning(const struct checker *checker,
                                       const struct doctor_node *node)
{
    const char *version = doctor_fact_find(&node->sheets[FROM_INFO], "minidb_cluster_version");
    const char *factor = doctor_fact_find(&node->sheets[FROM_SETTINGS], "replication-factor");
    bool both_vote = version != NULL && strverscmp(version, "0.9") >= 0;
    return checker->facts->nodes_count != 2 || both_vote ||
                   (factor != NULL && strcmp(factor, "1") == 0)
               ? ""
               : " Add a third node before that command: after it both of two nodes vote, so the "
                 "stop of either stops the cluster.";
}

/* Checks for an unfinished upgrade.  All nodes are consulted, because a node of an older release
 * sees nothing left to do. */
static void upgrade(struct checker *checker, const struct doctor_node *node)
{
    const char *release = checker_text(checker, node, FROM_INFO, "minidb_version");
    static const char same_logins[] = "the same users and passwords";
    const char *step = "none";
    for (const struct doctor_node *at = NULL; (at = checker_next(checker, at)) != NULL;) {
        const char *other = checker_text(checker, at, FROM_INFO, "minidb_version");
        if (strcmp(other, release) != 0) {
            FIND(SAY("%s runs %s, and %s runs %s.", node->id, release, at->id, other),
                 .advice =
                     SAY("Upgrade the older nodes one at a time, and send `CLUSTER UPGRADE`.%s",
                         second_vote_warning(checker, node)));
            return;
        }
        /* Only the cluster's leader knows whose logins differ. */
        const char *own = checker_text(checker, at, FROM_INFO, "minidb_upgrade");
        step = strcmp(step, "none") == 0 || strstr(own, same_logins) != NULL ? own : step;
    }
    if (strcmp(step, "none") != 0) {
        FIND(SAY("The nodes run %s, but the cluster version is %s.", release,
                 checker_text(checker, node, FROM_INFO, "minidb_cluster_version")),
             .advice =
                 strstr(step, same_logins) != NULL
                     ? SAY("The nodes' logins differ: %s.%s", step,
                           second_vote_warning(checker, node))
                     : SAY("When all members run and you need no way back, %s.%s",
                           strstr(step, "certificates") != NULL ? step : "send `CLUSTER UPGRADE`",
                           second_vote_warning(checker, node)));
    }
}

static void metrics(struct checker *checker, const struct doctor_node *node)
{
    if (option_is(checker, node, "metrics-port", "0")) {
        FIND("The node serves no metrics.", .advice = AT_RESTART("metrics-port 9121"));
    }
}

const struct doctor_check doctor_checks[] = {
    { "node-down", OF_NODE, node_down, "docs/operations/TROUBLESHOOTING.md#symptoms",
      "One more failure can cost the majority." },
    { "files-lost", OF_NODE, files_lost, "docs/operations/DISK.md#files-that-vanish",
      "Its memory may be the only copy of the data." },
    { "second-cluster", OF_NODE, second_cluster,
      "docs/operations/CLUSTER.md#a-first-node-without-its-disk",
      "Its clients do not see that cluster's data, and their writes do not reach it." },
    { "damage", OF_NODE, damage, "docs/operations/RECOVERY.md#damage",
      "Keys can be unavailable, or be lost with the next failure." },
    { "room", OF_CLUSTER, room, "docs/operations/CLUSTER.md#room-for-moves",
      "The cluster can survive fewer failures than it seems to." },
    { "few-nodes", OF_CLUSTER, few_nodes, "docs/operations/CLUSTER.md#add-a-node",
      "It survives fewer failures than it should: with one or two nodes, none." },
    { "few-replicas", OF_CLUSTER, few_replicas, "docs/start/SIZING.md",
      "The loss of one node stops partitions, and can lose their data." },
    { "zones", OF_CLUSTER, zones, "docs/start/PRODUCTION.md",
      "The failure of one rack or data center can take a majority with it." },
    { "seed", OF_MEMBER, seed, "docs/start/PRODUCTION.md#start-them",
      "Without its disk the node cannot rejoin, and may found a second cluster." },
    { "clocks", OF_CLUSTER, clocks, "docs/operations/MONITORING.md#the-clock",
      "Once most clocks are wrong, keys and locks expire early or late." },
    { "leases", OF_MEMBER, leases, "docs/start/PRODUCTION.md#leases",
      "A machine that was paused or migrated can answer stale reads." },
    { "durability", OF_NODE, durability, "docs/operations/DISK.md",
      "A power failure can lose acknowledged writes." },
    { "disk", OF_NODE, disk, "docs/operations/DISK.md#disk-space",
      "Writes stop when the disk is full, before the data has reached its limit." },
    { "backup", OF_CLUSTER, backup, "docs/operations/BACKUP.md#continuous-backup",
      "A mistaken command reaches every replica, and cannot be undone." },
    { "secret", OF_MEMBER, secret, "docs/operations/SECURITY.md",
      "A stranger who reaches the cluster port may pass for a member." },
    { "include", OF_NODE, include, "docs/operations/SECURITY.md#secrets-in-an-included-file",
      "A restart can bring back a retired password or secret." },
    { "tls-clients", OF_NODE, tls_clients,
      "docs/operations/TLS.md#from-plain-to-tls-without-downtime",
      "Passwords and data can be read on the network." },
    { "tls-nodes", OF_MEMBER, tls_nodes,
      "docs/operations/TLS.md#from-plain-to-tls-without-downtime",
      "Every write can be read on the network." },
    { "certificate", OF_NODE, certificate, "docs/operations/TLS.md#replace-certificates",
      "Without a valid certificate, neither clients nor nodes can connect." },
    { "password", OF_NODE, password, "docs/operations/USERS.md#the-default-user",
      "Anybody who reaches the port has that user's rights." },
    { "users", OF_CLUSTER, users, "docs/start/PRODUCTION.md#add-a-user",
      "A bug or a leak in one application can flush or stop the cluster." },
    { "chaos", OF_NODE, chaos, "docs/operations/FAULTS.md",
      "One command can crash the node, or cut it off." },
    { "maxmemory", OF_NODE, maxmemory, "docs/operations/MEMORY.md#set-a-limit",
      "As the data grows, the kernel kills its replicas together, or a cache refuses writes." },
    { "maxclients", OF_MEMBER, maxclients, "docs/operations/ADMIN.md#a-node-at-maxclients",
      "After a failover, clients are refused." },
    { "redeliver", OF_NODE, redeliver, "docs/applications/QUEUES.md#redeliver",
      "A crash loses the jobs that are on their way from these lists to workers." },
    { "eviction", OF_NODE, eviction, "docs/operations/MEMORY.md",
      "A full node can evict a whole queue." },
    { "split", OF_CLUSTER, split,
      "docs/applications/TRANSACTIONS.md#find-the-requests-that-span-groups",
      "Requests across groups can be several times slower." },
    { "options-differ", OF_MEMBER, options_differ, "docs/operations/ADMIN.md",
      "An answer, a guarantee or a protection depends on the node that a client meets." },
    { "upgrade", OF_CLUSTER, upgrade, "docs/operations/UPGRADE.md#upgrade",
      "Until an upgrade is finished, its new commands and some of its corrections are off." },
    { "metrics", OF_NODE, metrics, "docs/operations/MONITORING.md",
      "No alert tells of a failure until a second one stops the cluster." },
    { .name = NULL },
};

/*
 * verify_faults.c — schedules and injects the faults of `minidb-cli verify` (verify.h).
 *
 * The nodes inject the faults themselves (FAULT), for a given duration, so nothing has to be undone
 * even if this program is killed.  There is one fault at a time, with a pause after each.
 */
#include "base/compiler.h"
#include "cli/verify/verify.h"

#include <stdio.h>

enum {
    FIRST_MS = 1000,
    /* A fault lasts at least LASTS_MS, plus a random time of up to LASTS_MORE_MS. */
    LASTS_MS = 1000,
    LASTS_MORE_MS = 3000,
    PAUSE_MS = 1000,
    PAUSE_MORE_MS = 1500,
    WORDS_MAX = 16,
};

static const struct {
    const char *name;
    const char *command;
    /* Whether the command is a FAULT, which is sent with "FOR duration ON node" and needs --chaos
     * yes. */
    bool is_chaos;
} kinds[] = {
    { "partition", "FAULT PARTITION ALL", true },
    { "deaf", "FAULT PARTITION ALL IN", true },
    { "mute", "FAULT PARTITION ALL OUT", true },
    { "delay", "FAULT DELAY 30 40", true },
    { "drop", "FAULT DROP 20", true },
    { "disk", "FAULT DISK DELAY 200", true },
    { "clock", "FAULT CLOCK 30000", true },
    { "failover", "FAILOVER", false },
};

bool verify_faults_parse(struct verify *verify)
{
    const char *at = verify->options.faults;
    if (strcmp(at, "auto") == 0 || strcmp(at, "none") == 0) {
        return true;
    }
    while (*at != '\0') {
        size_t size = strcspn(at, ",");
        uint32_t found = 0;
        for (uint32_t i = 0; i < ARRAY_COUNT(kinds); i++) {
            bool is_it = strlen(kinds[i].name) == size && memcmp(kinds[i].name, at, size) == 0;
            found |= is_it ? 1U << i : 0;
        }
        if (found == 0) {
            return false;
        }
        verify->kinds |= found;
        at += size + (at[size] == ',');
    }
    return verify->kinds != 0;
}

static const char *field_of(const struct minidb_reply *map, const char *name)
{
    for (size_t i = 0; i + 1 < map->size; i += 2) {
        if (strcmp(map->items[i].text, name) == 0) {
            return map->items[i + 1].text;
        }
    }
    return "";
}

static void take_members(struct verify *verify, const struct minidb_reply *nodes)
{
    size_t count = nodes->type == MINIDB_ARRAY ? nodes->size : 0;
    for (size_t i = 0; i < count && verify->members_count < VERIFY_MEMBERS_MAX; i++) {
        const struct minidb_reply *node = &nodes->items[i];
        if (node->type != MINIDB_MAP || node->size < 2) {
            continue;
        }
        struct verify_member *member = &verify->members[verify->members_count++];
        const char *address = field_of(node, "address");
        /* The first field of a row of NODES is the node's id. */
        (void)snprintf(member->id, sizeof(member->id), "%s", node->items[1].text);
        if (count > 1 && client_nodes_believes(&verify->master->nodes, slice_from(address))) {
            member->db = verify_open(verify, address);
        }
        if (member->db != NULL) {
            member->db->is_pinned = true;
        }
    }
}

/* Returns the client through which FAULT commands for `member` are sent: its direct connection if
 * that works, or else the general one. */
static struct minidb *way_to(const struct verify *verify, const struct verify_member *member)
{
    return member == NULL || member->db == NULL || member->is_far ? verify->master : member->db;
}

void verify_faults_begin(struct verify *verify)
{
    const struct minidb_reply *reply = NULL;
    bool is_auto = strcmp(verify->options.faults, "auto") == 0;
    verify->is_redis = minidb_ask(verify->master, &reply, "NODES") != MINIDB_DONE;
    if (verify->is_redis) {
        (void)snprintf(verify->no_faults, sizeof(verify->no_faults), "the server is not minidb");
        memset(verify->options.levels, 0, sizeof(verify->options.levels));
        /* Redis has no consistency levels, so all its reads are checked as STRONG. */
        verify->options.levels[MINIDB_STRONG] = true;
        verify->kinds = 0;
        return;
    }
    take_members(verify, reply);
    bool has_chaos = minidb_ask(verify->master, &reply, "FAULT LIST") == MINIDB_DONE;
    if (!has_chaos) {
        (void)snprintf(verify->no_faults, sizeof(verify->no_faults), "%.120s", reply->text);
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(kinds); i++) {
        verify->kinds |= is_auto && has_chaos && kinds[i].is_chaos ? 1U << i : 0;
        verify->kinds &= kinds[i].is_chaos && !has_chaos ? ~(1U << i) : ~0U;
    }
    verify->has_faults = verify->kinds != 0 && verify->members_count > 0;
    prng_init(&verify->schedule, ~verify->options.seed);
    verify->next_fault_us = FIRST_MS * 1000;
}

static void fault_answered(void *context, enum minidb_outcome outcome,
                           const struct minidb_reply *reply)
{
    struct verify_fault *fault = context;
    struct verify_member *member = fault->member;
    if (member != NULL) {
        /* The fault's duration starts when the node receives the command, which is no later than
         * now. */
        uint64_t until_us = verify_now_us(fault->verify) + fault->lasts_us;
        member->harmed_until_us =
            until_us > member->harmed_until_us ? until_us : member->harmed_until_us;
        member->is_far = member->db != NULL && minidb_connections(member->db) == 0;
    }
    if (outcome == MINIDB_NOT_DONE) {
        fault->end_us = fault->begin_us;
        (void)snprintf(fault->node, sizeof(fault->node), "refused: %.50s", reply->text);
    }
}

/* Sends a command that is given as space-separated arguments.  If `fault` is not NULL, the reply is
 * recorded in it. */
static void order(struct minidb *db, struct slice command, struct verify_fault *fault)
{
    struct minidb_text words[WORDS_MAX];
    size_t count = 0;
    for (size_t at = 0; at < command.size && count < WORDS_MAX; count++) {
        const char *space = memchr(command.data + at, ' ', command.size - at);
        size_t end = space != NULL ? (size_t)(space - command.data) : command.size;
        words[count] = (struct minidb_text){ command.data + at, end - at };
        at = end + 1;
    }
    struct minidb_request request = {
        .words = words,
        .count = count,
        .way = MINIDB_ASK,
        .done = fault != NULL ? fault_answered : NULL,
        .context = fault,
    };
    minidb_send_request(db, &request);
}

static uint32_t choose_kind(struct verify *verify)
{
    for (;;) {
        uint32_t kind = (uint32_t)prng_below(&verify->schedule, ARRAY_COUNT(kinds));
        if ((verify->kinds >> kind & 1) != 0) {
            return kind;
        }
    }
}

uint64_t verify_faults_step(struct verify *verify)
{
    uint64_t now_us = verify_now_us(verify);
    if (!verify->has_faults || verify->phase != VERIFY_LOADING ||
        verify->faults_count == VERIFY_FAULTS_MAX) {
        return UINT64_MAX;
    }
    if (now_us < verify->next_fault_us) {
        return verify->next_fault_us;
    }
    uint32_t kind = choose_kind(verify);
    uint64_t lasts_ms = LASTS_MS + prng_below(&verify->schedule, LASTS_MORE_MS);
    uint64_t member = prng_below(&verify->schedule, verify->members_count);
    bool is_chaos = kinds[kind].is_chaos;
    struct verify_fault *fault = &verify->faults[verify->faults_count++];
    *fault = (struct verify_fault){ .verify = verify,
                                    .lasts_us = lasts_ms * 1000,
                                    .name = kinds[kind].name,
                                    .begin_us = now_us,
                                    .end_us = now_us + (is_chaos ? lasts_ms * 1000 : 0) };
    if (is_chaos) {
        fault->member = &verify->members[member];
        memcpy(fault->node, fault->member->id, sizeof(fault->node));
    } else {
        (void)snprintf(fault->node, sizeof(fault->node), "%.60s", minidb_node(verify->master));
    }
    struct buffer command = { 0 };
    buffer_append_text(&command, kinds[kind].command);
    if (is_chaos) {
        buffer_printf(&command, " FOR %llums ON %s", (unsigned long long)lasts_ms, fault->node);
    }
    order(way_to(verify, fault->member), buffer_slice(&command), fault);
    buffer_free(&command);
    uint64_t pause_ms = PAUSE_MS + prng_below(&verify->schedule, PAUSE_MORE_MS);
    verify->next_fault_us = fault->end_us + pause_ms * 1000;
    return verify->next_fault_us;
}

void verify_faults_end(struct verify *verify)
{
    uint64_t now_us = verify_now_us(verify);
    for (uint32_t i = 0; i < verify->faults_count; i++) {
        struct verify_fault *fault = &verify->faults[i];
        fault->end_us = fault->end_us < now_us ? fault->end_us : now_us;
    }
    bool is_master_busy = minidb_pending(verify->master) > 0;
    for (uint32_t i = 0; i < verify->members_count; i++) {
        const struct verify_member *member = &verify->members[i];
        struct minidb *db = way_to(verify, member);
        bool is_ordered = db == verify->master ? is_master_busy : minidb_pending(db) > 0;
        if (is_ordered || member->harmed_until_us > now_us) {
            char command[sizeof(member->id) + 16];
            (void)snprintf(command, sizeof(command), "FAULT CLEAR ON %s", member->id);
            order(db, slice_from(command), NULL);
        }
    }
}

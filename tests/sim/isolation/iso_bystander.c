/*
 * iso_bystander.c — well-behaved clients, which use only the groups that the fault spares.
 *
 * A bystander sends a batch, which is one step or a pipeline of several, reads the replies, and
 * pauses.  Nobody else changes its keys, so it knows every reply when it sends the request.
 */
#include "base/assert.h"
#include "base/limits.h"
#include "isolation/iso.h"

#define INCREMENT "return(redis.call('INCR',KEYS[1]))"

enum {
    PIPELINE_STEPS_MAX = 6,
    /* Sets of keys have a bit for each tag's counter, and then one for its stored keys. */
    BOTH_COUNTERS = 3,
    STORED_SHIFT = 2,
    PAUSE_MS_MAX = 200,
    FAILOVER_MS = 1500, /* more, for a group whose leader has the fault */
    STALLED_MS = 1500,
    TELLING_MS = 3, /* from the answer to a transaction until all its groups have logged the end */
    LAST_BATCH_WITHIN_MS = 30000,
};

static const char LIBRARY[] =
    "#!lua name=counting\n"
    "redis.register_function('increment', function(KEYS) " INCREMENT " end)";

/* The value of every stored key is ISO_STORED_BYTES of filler. */
static void stored_reply(struct buffer *out)
{
    struct buffer command = { 0 };
    iso_encode(&command, NULL, NULL, "#%d", ISO_STORED_BYTES);
    buffer_append(out, command.data + strlen("*1\r\n"), command.size - strlen("*1\r\n"));
    buffer_free(&command);
}

/* Half of the keys have an expiry, so that the volatile policies have something to evict. */
void iso_bystanders_store(struct iso *iso)
{
    struct buffer commands = { 0 };
    iso_encode(&commands, NULL, NULL, "SCRIPT LOAD " INCREMENT);
    buffer_printf(&commands, "*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$%zu\r\n%s\r\n",
                  strlen(LIBRARY), LIBRARY);
    for (uint32_t i = 0; i < ISO_TAGS * ISO_STORED_KEYS; i++) {
        uint32_t key = i % ISO_STORED_KEYS;
        iso_encode(&commands, iso->tags[i / ISO_STORED_KEYS].name, NULL, "SET @1stored%u #%d%s",
                   key, ISO_STORED_BYTES, key % 2 == 0 ? " EX 3600" : "");
    }
    iso_operate(iso, 0, &commands, 2 + ISO_TAGS * ISO_STORED_KEYS);
    if (iso->failed == 0) {
        memcpy(iso->script_sha, commands.data + strlen("$40\r\n"), sizeof(iso->script_sha) - 1);
    }
    buffer_free(&commands);
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static struct buffer *expect(struct iso_bystander *bystander)
{
    ASSERT(bystander->replies_due < ISO_REPLIES_MAX);
    bystander->reads[bystander->replies_due] = bystander->overwritten[bystander->replies_due] = 0;
    struct buffer *expected = &bystander->expected[bystander->replies_due++];
    expected->size = 0;
    return expected;
}

static void counter_reply(struct buffer *out, uint64_t value)
{
    char digits[24];
    int size = snprintf(digits, sizeof(digits), "%" PRIu64, value);
    if (value == 0) {
        buffer_append_text(out, "$-1\r\n");
    } else {
        buffer_printf(out, "$%d\r\n%s\r\n", size, digits);
    }
}

/* Of GET or MGET for this set of counters. */
static void read_reply(struct buffer *out, uint32_t read, const uint64_t values[2])
{
    buffer_append_text(out, read == BOTH_COUNTERS ? "*2\r\n" : "");
    for (uint32_t i = 0; i < 2; i++) {
        if (iso_has(read, i)) {
            counter_reply(out, values[i]);
        }
    }
}

static void expect_read(struct iso_bystander *bystander, uint32_t read)
{
    read_reply(expect(bystander), read, bystander->counters);
    bystander->reads[bystander->replies_due - 1] = read;
}

static void note_write(struct iso_bystander *bystander, uint32_t written)
{
    for (uint32_t i = 0; i < bystander->replies_due; i++) {
        bystander->overwritten[i] |= written;
    }
}

static void two_keys_add(struct iso *iso, struct iso_bystander *bystander, enum iso_step step)
{
    const char *first = iso->tags[bystander->tags[0]].name;
    const char *second = iso->tags[bystander->tags[1]].name;
    uint32_t name = bystander->name;
    uint64_t *counters = bystander->counters;
    bystander->used |= 1u << bystander->tags[0] | 1u << bystander->tags[1];
    if (step == ISO_MGET) {
        iso_encode(&bystander->conn.out, first, second, "MGET @1c%u.0 @2c%u.1", name, name);
        expect_read(bystander, BOTH_COUNTERS);
        return;
    }
    iso_encode(&bystander->conn.out, first, second, "MULTI ; INCR @1c%u.0 ; INCR @2c%u.1 ; EXEC",
               name, name);
    buffer_append_text(expect(bystander), "+OK\r\n");
    buffer_append_text(expect(bystander), "+QUEUED\r\n");
    buffer_append_text(expect(bystander), "+QUEUED\r\n");
    note_write(bystander, BOTH_COUNTERS);
    counters[0] += 1;
    counters[1] += 1;
    buffer_printf(expect(bystander), "*2\r\n:%" PRIu64 "\r\n:%" PRIu64 "\r\n", counters[0],
                  counters[1]);
}

static void one_key_add(struct iso *iso, struct iso_bystander *bystander, enum iso_step step)
{
    uint32_t which = iso_draw(iso, 2);
    uint32_t tag = step == ISO_SHARED_KEY ? iso->near_tag : bystander->tags[which];
    const char *name = iso->tags[tag].name;
    uint64_t *counter = &bystander->counters[which];
    struct buffer *out = &bystander->conn.out;
    char key[32];
    (void)snprintf(key, sizeof(key), "@1c%u.%u", bystander->name, which);
    bystander->used |= 1u << tag;
    if (step == ISO_GET_STORED) {
        iso_encode(out, name, NULL, "GET @1stored%u", iso_draw(iso, ISO_STORED_KEYS));
        stored_reply(expect(bystander));
        bystander->reads[bystander->replies_due - 1] = 1u << which << STORED_SHIFT;
    } else if (step == ISO_SHARED_KEY) {
        iso_encode(out, name, NULL, "INCRBY @1shared 0");
        buffer_append_text(expect(bystander), ":0\r\n");
    } else if (step == ISO_SET) {
        note_write(bystander, 1u << which);
        *counter = 1 + iso_draw(iso, 1000);
        iso_encode(out, name, NULL, "SET %s %" PRIu64, key, *counter);
        buffer_append_text(expect(bystander), "+OK\r\n");
    } else if (step == ISO_GET) {
        iso_encode(out, name, NULL, "GET %s", key);
        expect_read(bystander, 1u << which);
    } else {
        if (step == ISO_EVALSHA) {
            iso_encode(out, name, NULL, "EVALSHA %s 1 %s", iso->script_sha, key);
        } else {
            const char *call = step == ISO_INCR   ? "INCR"
                               : step == ISO_EVAL ? "EVAL " INCREMENT " 1"
                                                  : "FCALL increment 1";
            iso_encode(out, name, NULL, "%s %s", call, key);
        }
        note_write(bystander, 1u << which);
        *counter += 1;
        buffer_printf(expect(bystander), ":%" PRIu64 "\r\n", *counter);
    }
}

static void batch_begin(struct iso *iso, struct iso_bystander *bystander, uint32_t step_count)
{
    bystander->sent_ns = iso_now_ns(iso);
    bystander->step_count = step_count;
    bystander->steps = bystander->used = 0;
    bystander->replies_due = bystander->replies_seen = 0;
    bystander->conn.wake_ns = UINT64_MAX;
}

static void step_add(struct iso *iso, struct iso_bystander *bystander, enum iso_step step)
{
    bystander->steps |= 1u << step;
    if (step == ISO_TIME) {
        iso_encode(&bystander->conn.out, NULL, NULL, "TIME");
        buffer_append_text(expect(bystander), "*2\r\n$");
    } else if (step == ISO_MGET || step == ISO_MULTI) {
        two_keys_add(iso, bystander, step);
    } else {
        one_key_add(iso, bystander, step);
    }
}

static void batch_draw(struct iso *iso, struct iso_bystander *bystander)
{
    uint32_t steps = iso->plan.steps;
    steps &= iso_spares_tag(iso, iso->near_tag) ? UINT32_MAX : ~(1u << ISO_SHARED_KEY);
    batch_begin(iso, bystander,
                iso_draw(iso, 2) == 0 ? 1 : 2 + iso_draw(iso, PIPELINE_STEPS_MAX - 1));
    for (uint32_t i = 0; i < bystander->step_count; i++) {
        step_add(iso, bystander, (enum iso_step)iso_draw_among(iso, steps));
    }
}

/* ── replies ─────────────────────────────────────────────────────────────────────────────────── */

static bool contains(struct slice reply, const char *text)
{
    return memmem(reply.data, reply.size, text, strlen(text)) != NULL;
}

static bool begins(struct slice reply, const char *text)
{
    return reply.size >= strlen(text) && memcmp(reply.data, text, strlen(text)) == 0;
}

/* Takes the next line off the reply, and with the length of a string also the string.  No value of
 * a bystander has a line break. */
static struct slice element_take(struct slice *reply)
{
    size_t size = 0;
    uint32_t lines = begins(*reply, "$") && !begins(*reply, "$-1\r\n") ? 2 : 1;
    while (lines > 0 && size < reply->size) {
        lines -= reply->data[size++] == '\n';
    }
    struct slice element = slice_make(reply->data, size);
    *reply = slice_make(reply->data + size, reply->size - size);
    return element;
}

/* True if every error in the reply is one by which a cluster says that it could not serve. */
static bool is_unavailable(struct slice reply)
{
    while (reply.size > 0) {
        struct slice element = element_take(&reply);
        if (begins(element, "-") && !begins(element, "-UNKNOWN ") &&
            !begins(element, "-NOQUORUM ") && !begins(element, "-TRYAGAIN ")) {
            return false;
        }
    }
    return true;
}

/* True if the reply differs only as lost keys make it: a value is nil, or a counter begins anew. */
static bool shows_lost_keys(struct slice reply, struct slice expected)
{
    while (reply.size > 0 || expected.size > 0) {
        struct slice got = element_take(&reply), due = element_take(&expected);
        bool is_nil = begins(got, "$-1\r\n") && begins(due, "$");
        bool is_anew = begins(got, ":1\r\n") && begins(due, ":") && !begins(due, ":0\r\n");
        if (!is_nil && !is_anew && !slice_equal(got, due)) {
            return false;
        }
    }
    return true;
}

static enum iso_symptom symptom_of(struct iso *iso, struct slice reply, struct slice expected)
{
    if (reply.data[0] == '-' || contains(reply, "\n-")) {
        /* A write that meets OOM when it is repeated at a new leader is answered UNKNOWN. */
        iso->has_seen_oom = iso->has_seen_oom || contains(reply, "OOM");
        bool is_oom = contains(reply, "OOM") ||
                      (iso->has_seen_oom && contains(reply, "a retry of the write"));
        return is_oom ? ISO_OOM : is_unavailable(reply) ? ISO_UNAVAILABLE : ISO_ERROR;
    }
    /* In a container a node sets itself a maxmemory. */
    bool evicts =
        iso->plan.limits != ISO_CLIENT_LIMITS && strcmp(iso->plan.policy, "noeviction") != 0;
    return evicts && shows_lost_keys(reply, expected) ? ISO_EVICTED : ISO_WRONG;
}

static bool reply_is(struct slice reply, const struct buffer *expected)
{
    return reply.size >= expected->size && memcmp(reply.data, expected->data, expected->size) == 0;
}

/* A read whose leader fails may have no answer if a later request of its pipeline has changed its
 * keys (docs/applications/CONSISTENCY.md). */
static bool has_lost_its_place(const struct iso *iso, const struct iso_bystander *bystander,
                               struct slice reply)
{
    uint32_t read = bystander->reads[bystander->replies_seen - 1];
    bool meets_fault = false;
    for (uint32_t i = 0; i < 2; i++) {
        meets_fault |= iso_has(read | read >> STORED_SHIFT, i) &&
                       iso_has(iso->faulty, iso->tags[bystander->tags[i]].leader);
    }
    return meets_fault && (read & bystander->overwritten[bystander->replies_seen - 1]) != 0 &&
           begins(reply, "-UNKNOWN the answer to the read was lost");
}

/* Its transaction may have shared a commit with the culprits', which their group has decided.  If
 * that group loses its majority before another has logged the outcome, the keys there stay locked
 * (docs/applications/TRANSACTIONS.md).  That costs one batch, since the next takes new counters. */
static bool may_have_stuck_locks(const struct iso *iso, const struct iso_bystander *bystander)
{
    bool meets_fault = false;
    for (uint32_t i = 0; i < 2; i++) {
        uint32_t tag = bystander->tags[i];
        meets_fault |= iso_has(bystander->used, tag) && iso_has(iso->faulty, iso->tags[tag].leader);
    }
    return meets_fault && bystander->conn.node == iso->culprit_node &&
           bystander->committed_ns + TELLING_MS * ISO_MS >= iso->interrupted_ns &&
           bystander->committed_ns <= iso->interrupted_ns + TELLING_MS * ISO_MS;
}

/* Its transaction was under way at the culprits' node when their group lost its majority.  If it
 * has shared their commit, its outcome is as unknown as theirs. */
static bool may_share_their_doubt(const struct iso *iso, const struct iso_bystander *bystander)
{
    return bystander->conn.node == iso->culprit_node && iso_has(bystander->steps, ISO_MULTI) &&
           bystander->sent_ns <= iso->interrupted_ns;
}

static bool may_fail_with_them(const struct iso *iso, const struct iso_bystander *bystander)
{
    return iso->interrupted_ns != 0 &&
           (may_share_their_doubt(iso, bystander) || may_have_stuck_locks(iso, bystander));
}

/* After an error the values of the counters are unknown, but further errors still count. */
static void reply_judge(struct iso *iso, struct iso_bystander *bystander, struct slice reply)
{
    const struct buffer *expected = &bystander->expected[bystander->replies_seen++];
    if (reply_is(reply, expected) || has_lost_its_place(iso, bystander, reply)) {
        return;
    }
    enum iso_symptom symptom = symptom_of(iso, reply, buffer_slice(expected));
    bool follows_error =
        bystander->is_in_doubt &&
        (symptom == ISO_EVICTED || symptom == ISO_WRONG || contains(reply, "-EXECABORT"));
    if (!follows_error && !(symptom == ISO_UNAVAILABLE && may_fail_with_them(iso, bystander))) {
        iso_report(iso, (struct iso_finding){ symptom, bystander->conn.node, bystander },
                   "reply %u is %.*s instead of %.*s", bystander->replies_seen,
                   reply.size < 120 ? (int)reply.size : 120, reply.data,
                   expected->size < 24 ? (int)expected->size : 24, expected->data);
    }
    bystander->is_in_doubt = true;
}

/* A leader whose disk is slow but has not stalled stays, and each step may need a cold value.  Only
 * a test can leave a node no room for values.  They then leave again while a request waits for its
 * turn, and are read anew. */
static uint64_t slow_reads_ms(const struct iso *iso, const struct iso_bystander *bystander)
{
    if (!iso->tiering.is_on || iso->plan.trouble->fault != ISO_SLOW_DISK ||
        iso->plan.disk_delay_ms >= STALLED_MS) {
        return 0;
    }
    bool has_room = iso->tiering.nodes[__builtin_ctz(iso->faulty)].room_max > 0;
    uint64_t reads = bystander->step_count + (has_room ? 0u : COLD_RUNS_MAX);
    return reads * iso->plan.disk_delay_ms;
}

static uint64_t patience_ms(const struct iso *iso, const struct iso_bystander *bystander)
{
    uint64_t reads_ms = slow_reads_ms(iso, bystander);
    for (uint32_t tag = 0; tag < ISO_TAGS; tag++) {
        if (iso_has(bystander->used, tag) && iso_has(iso->faulty, iso->tags[tag].leader)) {
            return ISO_ANSWER_WITHIN_MS + (reads_ms > FAILOVER_MS ? reads_ms : FAILOVER_MS);
        }
    }
    return ISO_ANSWER_WITHIN_MS;
}

static void batch_end(struct iso *iso, struct iso_bystander *bystander)
{
    uint64_t waited_ns = iso_now_ns(iso) - bystander->sent_ns;
    bool was_locked_out = bystander->is_in_doubt && may_fail_with_them(iso, bystander);
    if (waited_ns > patience_ms(iso, bystander) * ISO_MS && !was_locked_out) {
        iso_report(iso, (struct iso_finding){ ISO_SLOW, bystander->conn.node, bystander },
                   "%u of %u replies took %" PRIu64 " ms", bystander->replies_seen,
                   bystander->replies_due, waited_ns / ISO_MS);
    }
    iso->batches += 1;
    iso->longest_wait_ns = waited_ns > iso->longest_wait_ns ? waited_ns : iso->longest_wait_ns;
    if (bystander->is_in_doubt) { /* a write in doubt may still happen, so it takes new keys */
        bystander->name = iso->names_used++;
        bystander->counters[0] = bystander->counters[1] = 0;
        bystander->committed_ns = 0;
        bystander->is_in_doubt = false;
    } else if (iso_has(bystander->steps, ISO_MULTI)) {
        bystander->committed_ns = iso_now_ns(iso);
    }
    bystander->replies_due = bystander->replies_seen = 0;
    bystander->conn.wake_ns =
        iso->is_ending ? UINT64_MAX : iso_now_ns(iso) + (1 + iso_draw(iso, PAUSE_MS_MAX)) * ISO_MS;
}

static void bystander_turn(struct iso *iso, struct iso_conn *conn)
{
    struct iso_bystander *bystander = (struct iso_bystander *)conn;
    if (conn->wake_ns <= iso_now_ns(iso)) {
        batch_draw(iso, bystander);
    }
    (void)iso_conn_flush(conn);
    (void)sim_client_recv(conn->client, &conn->in);
    for (size_t size; bystander->replies_due > 0 && (size = iso_reply_size(&conn->in, 0)) > 0;) {
        reply_judge(iso, bystander, slice_make(conn->in.data, size));
        buffer_consume(&conn->in, size);
        if (bystander->replies_seen == bystander->replies_due) {
            batch_end(iso, bystander);
        }
    }
    if (iso_conn_has_ended(conn)) {
        iso_report(iso, (struct iso_finding){ ISO_CLOSED, conn->node, bystander }, "by the node");
        bystander->replies_due = 0;
        iso_conn_close(conn);
    }
}

/* ── their lives ─────────────────────────────────────────────────────────────────────────────── */

/* ISO_TAGS if the fault spares none. */
static uint32_t tag_draw(struct iso *iso)
{
    uint32_t first = iso_draw(iso, 3) == 0 ? iso->near_tag : iso_draw(iso, ISO_TAGS);
    for (uint32_t i = 0; i < ISO_TAGS; i++) {
        if (iso_spares_tag(iso, (first + i) % ISO_TAGS)) {
            return (first + i) % ISO_TAGS;
        }
    }
    return ISO_TAGS;
}

void iso_bystanders_start(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->plan.nodes * ISO_BYSTANDERS_PER_NODE; i++) {
        uint32_t node = i % iso->plan.nodes;
        if (!iso_spares_node(iso, node) || tag_draw(iso) == ISO_TAGS) {
            continue;
        }
        struct iso_bystander *bystander = &iso->bystanders[iso->bystander_count++];
        bystander->tags[0] = tag_draw(iso);
        bystander->tags[1] = tag_draw(iso);
        bystander->name = iso->names_used++;
        iso_conn_open(iso, &bystander->conn, node);
        bystander->conn.on_turn = bystander_turn;
        bystander->conn.wake_ns = iso_now_ns(iso) + (1 + iso_draw(iso, PAUSE_MS_MAX)) * ISO_MS;
    }
}

static void batches_await(struct iso *iso)
{
    for (uint32_t i = 0, waited_ms = 0; i < iso->bystander_count; i++) {
        struct iso_bystander *bystander = &iso->bystanders[i];
        for (; bystander->replies_due > 0 && waited_ms < LAST_BATCH_WITHIN_MS; waited_ms += 10) {
            iso_run(iso, 10);
        }
        if (bystander->replies_due > 0) {
            iso_report(iso, (struct iso_finding){ ISO_DEADLOCK, bystander->conn.node, bystander },
                       "a bystander has no reply long after the trouble");
            bystander->replies_due = 0;
            iso_conn_close(&bystander->conn);
        }
    }
}

/* In the last round each bystander reads its counters, and in each round before it the stored keys
 * of one tag. */
static void last_batch(struct iso *iso, uint32_t number, uint32_t tag)
{
    struct iso_bystander *bystander = &iso->bystanders[number];
    if (bystander->conn.client == NULL || (tag < ISO_TAGS && !iso_spares_tag(iso, tag))) {
        return;
    }
    batch_begin(iso, bystander, tag < ISO_TAGS ? ISO_STORED_KEYS : 1);
    if (tag >= ISO_TAGS) {
        step_add(iso, bystander, ISO_MGET);
    }
    for (uint32_t key = 0; tag < ISO_TAGS && key < ISO_STORED_KEYS; key++) {
        iso_encode(&bystander->conn.out, iso->tags[tag].name, NULL, "GET @1stored%u", key);
        stored_reply(expect(bystander));
        bystander->steps = 1u << ISO_GET_STORED;
        bystander->used = 1u << tag;
    }
    (void)iso_conn_flush(&bystander->conn);
}

void iso_bystanders_finish(struct iso *iso)
{
    iso->is_ending = true;
    for (uint32_t i = 0; i < iso->bystander_count; i++) {
        iso->bystanders[i].conn.wake_ns = UINT64_MAX;
    }
    batches_await(iso);
    uint32_t count = iso->bystander_count;
    for (uint32_t first = 0; count > 0 && first < ISO_TAGS + count; first += count) {
        for (uint32_t i = 0; i < count; i++) {
            last_batch(iso, i, first + i);
        }
        batches_await(iso);
    }
}

void iso_bystanders_free(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->bystander_count; i++) {
        iso_conn_close(&iso->bystanders[i].conn);
        for (uint32_t reply = 0; reply < ISO_REPLIES_MAX; reply++) {
            buffer_free(&iso->bystanders[i].expected[reply]);
        }
    }
}

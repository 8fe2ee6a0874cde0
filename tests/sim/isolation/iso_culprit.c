/*
 * iso_culprit.c — the clients that make the trouble: they flood, stall, or do not read.
 *
 * A culprit may get errors, and the node may close it with a line in the log.  One that reads its
 * replies, however late, has to get them all unless it is closed.
 */
#include "isolation/iso.h"

#define LAST_WORD "that-was-all"

enum {
    CHUNK_BYTES = 64 << 10,
    LIST_ELEMENTS = 100,
    LONG_LIST_ELEMENTS = 5000, /* the reply to so many is streamed */
    LONG_LIST_ELEMENT_BYTES = 400,
    SLOW_READ_EVERY_MS = 100,
    FINISH_WITHIN_MS = 20000,
};

static bool mentions(const struct iso_trouble *trouble, const char *key)
{
    return (trouble->opening != NULL && strstr(trouble->opening, key) != NULL) ||
           (trouble->repeated != NULL && strstr(trouble->repeated, key) != NULL);
}

void iso_culprits_store(struct iso *iso)
{
    const struct iso_plan *plan = &iso->plan;
    const char *near = iso->tags[iso->near_tag].name;
    struct buffer commands = { 0 };
    uint32_t count = 0;
    if (mentions(plan->trouble, "@1large")) {
        iso_encode(&commands, near, NULL, "SET @1large #%u", plan->large_bytes);
        count = 1;
    }
    for (; mentions(plan->trouble, "@1list") && count < LIST_ELEMENTS; count++) {
        iso_encode(&commands, near, NULL, "RPUSH @1list #%u", plan->large_bytes / LIST_ELEMENTS);
    }
    for (; mentions(plan->trouble, "@1long") && count < LONG_LIST_ELEMENTS; count++) {
        iso_encode(&commands, near, NULL, "RPUSH @1long #%d", LONG_LIST_ELEMENT_BYTES);
    }
    if (count > 0) {
        iso_operate(iso, iso->tags[iso->near_tag].leader, &commands, count);
    }
    buffer_free(&commands);
}

/* The first connection of a subscriber's trouble publishes, and reads as it should. */
static bool is_publisher(const struct iso *iso, const struct iso_culprit *culprit)
{
    return iso->plan.trouble->kind == ISO_SUBSCRIBER && culprit == &iso->culprits[0];
}

static enum iso_reading reading_of(const struct iso *iso, const struct iso_culprit *culprit)
{
    return is_publisher(iso, culprit) ? ISO_READS : iso->plan.reading;
}

static void send_more(const struct iso *iso, struct iso_culprit *culprit)
{
    struct iso_conn *conn = &culprit->conn;
    while (iso_conn_flush(conn)) {
        if (culprit->times_left == 0) {
            culprit->has_sent_all = true;
            return;
        }
        if (iso->plan.is_paced && culprit->paced_bytes >= ISO_MIB) {
            return;
        }
        for (; culprit->times_left > 0 && conn->out.size < CHUNK_BYTES; culprit->times_left--) {
            culprit->paced_bytes += culprit->repeated.size;
            buffer_append_slice(&conn->out, buffer_slice(&culprit->repeated));
        }
        if (culprit->times_left == 0 && iso->plan.trouble->is_cut_short) {
            conn->out.size -= 1;
        } else if (culprit->times_left == 0) {
            iso_encode(&conn->out, NULL, NULL, "ECHO " LAST_WORD);
        }
    }
}

/* Keeps only as much of the replies as it takes to recognize the last one. */
static void read_more(struct iso_culprit *culprit)
{
    static const char last[] = LAST_WORD "\r\n";
    struct buffer *in = &culprit->conn.in;
    (void)sim_client_recv(culprit->conn.client, in);
    if (in->size >= strlen(last)) {
        buffer_consume(in, in->size - strlen(last));
        culprit->has_all_replies = memcmp(in->data, last, strlen(last)) == 0;
    }
}

static void culprit_turn(struct iso *iso, struct iso_conn *conn)
{
    struct iso_culprit *culprit = (struct iso_culprit *)conn;
    enum iso_reading reading = reading_of(iso, culprit);
    bool is_due = conn->wake_ns <= iso_now_ns(iso);
    culprit->paced_bytes = is_due ? 0 : culprit->paced_bytes;
    send_more(iso, culprit);
    if (is_due) {
        conn->wake_ns = iso_now_ns(iso) + SLOW_READ_EVERY_MS * ISO_MS;
    }
    if (reading == ISO_READS || is_due ||
        (reading == ISO_READS_AFTER_SENDING && culprit->has_sent_all)) {
        read_more(culprit);
    }
    if (iso_conn_has_ended(conn)) {
        culprit->was_closed = true;
        iso_conn_close(conn);
    }
}

static uint32_t times_of(const struct iso_plan *plan, const struct iso_culprit *culprit)
{
    const struct iso_trouble *trouble = plan->trouble;
    if (trouble->times != 0) {
        return trouble->times;
    }
    bool has_large_replies = trouble->kind == ISO_LARGE_READS || trouble->kind == ISO_LARGE_ANSWERS;
    size_t each_bytes = has_large_replies ? plan->large_bytes : culprit->repeated.size;
    uint32_t senders = trouble->kind == ISO_SUBSCRIBER ? 1 : plan->connections;
    return (uint32_t)(plan->volume_bytes / each_bytes / senders);
}

static void culprit_add(struct iso *iso)
{
    const struct iso_trouble *trouble = iso->plan.trouble;
    const char *near = iso->tags[iso->near_tag].name;
    const char *far = iso->tags[iso->far_tag].name;
    uint32_t number = iso->culprit_count++;
    struct iso_culprit *culprit = &iso->culprits[number];
    struct iso_conn *conn = &culprit->conn;
    bool publishes = is_publisher(iso, culprit);
    iso_conn_open(iso, conn, publishes ? iso_draw(iso, iso->plan.nodes) : iso->culprit_node);
    conn->on_turn = culprit_turn;
    if (reading_of(iso, culprit) == ISO_READS_SLOWLY || (publishes && iso->plan.is_paced)) {
        conn->wake_ns = iso_now_ns(iso) + SLOW_READ_EVERY_MS * ISO_MS;
    }
    if (trouble->opening != NULL && !publishes) {
        iso_encode(&conn->out, near, far, "%s", trouble->opening);
    }
    if (trouble->kind == ISO_SUBSCRIBER && !publishes) {
        return;
    }
    struct buffer *repeated = &culprit->repeated;
    bool is_rival = trouble->rival != NULL && number % 2 == 1;
    iso_encode(repeated, near, far, "%s", is_rival ? trouble->rival : trouble->repeated);
    for (char *mark; (mark = memchr(repeated->data, '?', repeated->size)) != NULL;) {
        *mark = (char)('a' + number - is_rival);
    }
    culprit->times_left = times_of(&iso->plan, culprit);
    iso->culprit_bytes += (uint64_t)culprit->times_left * repeated->size;
}

void iso_culprits_start(struct iso *iso)
{
    uint32_t count = iso->plan.connections + (iso->plan.trouble->kind == ISO_SUBSCRIBER);
    while (iso->culprit_count < count) {
        culprit_add(iso);
    }
}

static void culprit_judge(struct iso *iso, struct iso_culprit *culprit)
{
    const struct iso_plan *plan = &iso->plan;
    struct iso_finding finding = { .node = culprit->conn.node };
    enum iso_reading reading = reading_of(iso, culprit);
    bool is_owed_all = plan->trouble->fault == ISO_NO_FAULT &&
                       (reading == ISO_READS || reading == ISO_READS_AFTER_SENDING);
    for (uint32_t waited_ms = 0; is_owed_all && !culprit->has_all_replies && !culprit->was_closed;
         waited_ms += 100) {
        if (waited_ms == FINISH_WITHIN_MS) {
            finding.symptom = ISO_DEADLOCK;
            iso_report(iso, finding, "a culprit has %s its requests, and waits for replies",
                       culprit->has_sent_all ? "sent" : "not been able to send");
            break;
        }
        iso_run(iso, 100);
    }
    if (culprit->was_closed && iso->nodes[finding.node].overruns == 0) {
        finding.symptom = ISO_UNLOGGED;
        iso_report(iso, finding, "there is no event client_overrun");
    }
    bool has_limit = plan->limits != ISO_MAXMEMORY_ALONE && plan->limits != ISO_CONTAINER;
    if (plan->trouble->kind == ISO_SUBSCRIBER && !is_publisher(iso, culprit) && has_limit &&
        iso->nodes[finding.node].overruns < plan->connections) {
        finding.symptom = ISO_NOT_CLOSED;
        iso_report(iso, finding, "%u MiB were published", plan->volume_bytes / ISO_MIB);
    }
}

void iso_culprits_finish(struct iso *iso)
{
    for (uint32_t i = 0; i < iso->culprit_count; i++) {
        culprit_judge(iso, &iso->culprits[i]);
    }
    for (uint32_t i = 0; i < iso->culprit_count; i++) {
        iso_conn_close(&iso->culprits[i].conn);
        buffer_free(&iso->culprits[i].repeated);
    }
}

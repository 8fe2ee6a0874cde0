/*
 * client_change_feed.c — the client side of the change feed (minidb/minidb.h).
 *
 *   AWAY ──> CONNECTING ──> AUTH ──> NODES ──> STREAMING
 *
 * A broken or silent connection leads back to AWAY, and the next node is asked for the commits
 * after the last complete one.  The socket is read only when the input holds no complete commit, so
 * a slow consumer buffers at most one commit.
 */
#include "client/client_change_feed.h"

#include "base/compiler.h"
#include "base/mem.h"
#include "base/trim_bom_and_newlines.h"
#include "client/client.h"
#include "client/client_change_feed_parser.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

enum {
    CONNECT_MS = 3000,
    /* The feed leaves a node that is silent for this long.  A healthy node sends something every
     * second. */
    SILENCE_MS = 10000,
    HEARTBEAT_MS = 1000,
    /* An input buffer that a large commit has grown beyond this size is freed once it is
     * consumed. */
    KEPT_BYTES_MAX = 4 << 20,
};

enum feed_state { FEED_AWAY, FEED_CONNECTING, FEED_AUTH, FEED_NODES, FEED_STREAMING, FEED_ENDED };

struct minidb_feed {
    /* The credentials and the key pattern, each owned by this struct, or NULL if not given. */
    char *user, *password, *pattern;
    /* The callback that rereads the password before each login, or NULL if the password never
     * changes. */
    client_password_renew *renew;
    const char *password_file;
    /* The password without its file's byte order mark, to be tried if AUTH fails, or NULL. */
    const char *second_try;
    struct client_nodes nodes;
    struct client_link link;
    struct buffer output;
    enum feed_state state;
    /* The event that minidb_feed_next returns once the state is FEED_ENDED. */
    enum minidb_feed_event end;
    struct client_commit commit;
    bool has_position;
    /* The position of the last commit or heartbeat, from which the feed resumes. */
    struct position position;
    /* The cached time, which is read once per socket operation and not for each commit. */
    uint64_t now_ms;
    /* While disconnected, the time of the next dial.  Otherwise, the time at which a silent node is
     * given up. */
    uint64_t due_ms;
    /* The last time at which the consumer was given a commit or a heartbeat. */
    uint64_t event_ms;
    char error[CLIENT_HOST_BYTES_MAX + 448];
};

struct minidb_feed *minidb_feed_open(const struct minidb *db, const char *from, const char *pattern)
{
    struct position position = { 0 };
    if (from != NULL && !position_read(slice_from(from), &position)) {
        return NULL;
    }
    struct minidb_feed *feed = mem_zalloc(sizeof(*feed));
    feed->user = client_text_copy(db->user);
    feed->password = client_text_copy(db->password);
    feed->pattern = client_text_copy(pattern);
    feed->has_position = from != NULL;
    feed->position = position;
    client_nodes_copy(&feed->nodes, &db->nodes);
    client_link_init(&feed->link);
    feed->link.tls = db->link.tls;
    return feed;
}

void minidb_feed_close(struct minidb_feed *feed)
{
    if (feed == NULL) {
        return;
    }
    client_link_free(&feed->link);
    client_nodes_free(&feed->nodes);
    client_commit_free(&feed->commit);
    buffer_free(&feed->output);
    mem_free(feed->user);
    mem_free(feed->password);
    mem_free(feed->pattern);
    mem_free(feed);
}

const char *minidb_feed_error(const struct minidb_feed *feed)
{
    return feed->error[0] != '\0' ? feed->error : NULL;
}

void client_feed_renew_password(struct minidb_feed *feed, client_password_renew *renew,
                                const char *file)
{
    feed->renew = renew;
    feed->password_file = file;
}

void client_feed_learn(struct minidb_feed *feed, const struct client_nodes *newer)
{
    client_nodes_learn_from(&feed->nodes, newer);
}

const struct client_node *client_feed_node(const struct minidb_feed *feed)
{
    return &feed->nodes.list[feed->nodes.at];
}

/* ── failures ────────────────────────────────────────────────────────────────────────────────── */

static void leave(struct minidb_feed *feed, struct slice why)
{
    const struct client_node *node = client_feed_node(feed);
    char name[CLIENT_HOST_BYTES_MAX + 16];
    int size = (int)(why.size < 400 ? why.size : 400);
    client_node_name(node->host, node->port, name, sizeof(name));
    (void)snprintf(feed->error, sizeof(feed->error), "%s: %.*s", name, size, why.data);
    client_link_close(&feed->link);
    client_nodes_failed(&feed->nodes, feed->now_ms);
    feed->output.size = 0;
    feed->state = FEED_AWAY;
    feed->due_ms = 0;
}

static void end(struct minidb_feed *feed, enum minidb_feed_event event, struct slice why)
{
    leave(feed, why);
    feed->state = FEED_ENDED;
    feed->end = event;
}

static void refused(struct minidb_feed *feed, struct slice error)
{
    static const char *const transient[] = {
        "TRYAGAIN ",    "BUSY ",      "LOADING ", "NOQUORUM ",
        "CLUSTERDOWN ", "RATELIMIT ", "OOM ",     "ERR max number of clients",
    };
    for (size_t i = 0; i < ARRAY_COUNT(transient); i++) {
        if (slice_begins(error, transient[i])) {
            leave(feed, error);
            return;
        }
    }
    end(feed, slice_begins(error, "TOOOLD") ? MINIDB_FEED_TOO_OLD : MINIDB_FEED_FAILED, error);
}

/* ── the protocol ────────────────────────────────────────────────────────────────────────────── */

static void ask_login(struct minidb_feed *feed, const char *password)
{
    struct slice words[3] = { slice_from("AUTH") };
    uint32_t count = 1;
    if (feed->user != NULL) {
        words[count++] = slice_from(feed->user);
    }
    words[count++] = slice_from(password);
    cli_request(&feed->output, words, count);
}

/* Advances the feed to its next state, and queues that state's request: AUTH, NODES or CHANGES. */
static void ask_next(struct minidb_feed *feed)
{
    char position[POSITION_TEXT_BYTES];
    struct slice words[2];
    uint32_t count = 0;
    if (feed->state == FEED_CONNECTING && feed->password != NULL) {
        feed->state = FEED_AUTH;
        if (feed->renew != NULL) {
            feed->renew(feed->password_file, &feed->password);
        }
        feed->second_try = feed->password_file != NULL ? password_as_shown(feed->password) : NULL;
        ask_login(feed, feed->password);
        return;
    }
    if (feed->state != FEED_NODES) {
        feed->state = FEED_NODES;
        words[count++] = slice_from("NODES");
    } else {
        feed->state = FEED_STREAMING;
        words[count++] = slice_from("CHANGES");
        if (feed->has_position) {
            words[count++] = position_write(feed->position, position);
        }
    }
    cli_request(&feed->output, words, count);
}

/* Handles the reply to AUTH or NODES.  If the user may not list the nodes, the feed uses only those
 * it was given. */
static void reply_take(struct minidb_feed *feed)
{
    const struct cli_reply *reply = &feed->link.parser.reply;
    enum cli_parse parsed = client_link_next(&feed->link);
    if (parsed == CLI_PARSE_BAD) {
        end(feed, MINIDB_FEED_FAILED, slice_from(feed->link.error));
    }
    if (parsed != CLI_PARSE_DONE) {
        return;
    }
    if (reply->nodes[0].kind != CLI_ERROR) {
        client_nodes_learn_all(&feed->nodes, reply);
    } else if (feed->state == FEED_AUTH && feed->second_try != NULL) {
        ask_login(feed, feed->second_try);
        feed->second_try = NULL;
        return;
    } else if (feed->state == FEED_AUTH ||
               !(slice_begins(cli_text(reply, 0), "NOPERM ") ||
                 slice_begins(cli_text(reply, 0), "ERR unknown command"))) {
        refused(feed, cli_text(reply, 0));
        return;
    }
    ask_next(feed);
}

static bool is_in_order(const struct minidb_feed *feed)
{
    struct position next = feed->commit.position;
    bool is_heartbeat = feed->commit.parsed.raw_count == 0;
    if (!feed->has_position) {
        return is_heartbeat;
    }
    return next.history == feed->position.history &&
           (next.stamp > feed->position.stamp ||
            (is_heartbeat && next.stamp == feed->position.stamp));
}

/* Parses the next commit or heartbeat from the input.  Returns false if no complete one is there,
 * or after an error. */
static bool commit_take(struct minidb_feed *feed)
{
    struct client_link *link = &feed->link;
    struct slice rest =
        slice_make(link->input.data + link->input_at, link->input.size - link->input_at);
    if (slice_begins(rest, "-") && rest.size < CLI_LINE_BYTES_MAX) {
        const char *line_end = memchr(rest.data, '\r', rest.size);
        if (line_end != NULL) {
            refused(feed, slice_make(rest.data + 1, (size_t)(line_end - rest.data) - 1));
        }
        return false;
    }
    enum cli_parse parsed = client_commit_parse(&feed->commit, &rest, feed->pattern);
    if (parsed == CLI_PARSE_MORE) {
        return false;
    }
    if (parsed == CLI_PARSE_BAD || !is_in_order(feed)) {
        end(feed, MINIDB_FEED_FAILED,
            slice_from(parsed == CLI_PARSE_BAD ? "the stream of changes is malformed"
                                               : "the stream of changes is out of order"));
        return false;
    }
    if (feed->commit.position.stamp > feed->position.stamp) {
        client_nodes_served(&feed->nodes);
    }
    link->input_at = link->input.size - rest.size;
    feed->position = feed->commit.position;
    feed->has_position = true;
    feed->error[0] = '\0';
    return true;
}

/* Finds the consumer's next event in the input, and returns true if there is one.  A lagging stream
 * has no heartbeats, so a filtered-out commit occasionally serves as one. */
static bool event_take(struct minidb_feed *feed)
{
    struct minidb_commit *commit = &feed->commit.parsed;
    while (feed->state == FEED_STREAMING && commit_take(feed)) {
        if (commit->count == 0 && commit->raw_count > 0) {
            if (feed->now_ms < feed->event_ms + HEARTBEAT_MS) {
                continue;
            }
            commit->time_ms = 0;
            commit->raw.size = commit->raw_count = 0;
        }
        feed->event_ms = feed->now_ms;
        return true;
    }
    return false;
}

/* ── the socket ──────────────────────────────────────────────────────────────────────────────── */

static void dial(struct minidb_feed *feed)
{
    const struct client_node *node = client_nodes_next(&feed->nodes, feed->now_ms, &feed->due_ms);
    if (node == NULL) {
        return;
    }
    if (client_link_open(&feed->link, node->host, node->port)) {
        feed->state = FEED_CONNECTING;
        /* The clock is read again, because the DNS lookup may have taken long. */
        feed->due_ms = client_now_ms() + CONNECT_MS;
    } else {
        leave(feed, slice_from(feed->link.error));
    }
}

static void connect_step(struct minidb_feed *feed)
{
    enum client_link_state state = client_link_connected(&feed->link);
    if (state == CLIENT_LINK_NOT_YET && feed->now_ms >= feed->due_ms) {
        state = client_link_try_next(&feed->link, ETIMEDOUT) ? state : CLIENT_LINK_FAILED;
        feed->due_ms = feed->now_ms + CONNECT_MS;
    }
    if (state == CLIENT_LINK_UP) {
        ask_next(feed);
    } else if (state == CLIENT_LINK_FAILED) {
        leave(feed, slice_from(feed->link.error));
    }
}

/* Frees the memory that a large commit has needed, once all input is consumed. */
static void shrink(struct minidb_feed *feed)
{
    struct client_link *link = &feed->link;
    if (link->input.capacity > KEPT_BYTES_MAX && link->input_at == link->input.size) {
        client_commit_free(&feed->commit);
        buffer_free(&link->input);
        buffer_grow(&link->input, 1);
        link->input_at = 0;
    }
}

/* Sends or receives once on the feed's socket.  Returns false if no bytes were transferred. */
static bool transfer(struct minidb_feed *feed)
{
    shrink(feed);
    bool sends = feed->output.size > 0;
    int64_t size = sends ? client_link_send(&feed->link, buffer_slice(&feed->output))
                         : client_link_receive(&feed->link);
    if (size < 0 || (size == 0 && feed->now_ms >= feed->due_ms)) {
        leave(feed, slice_from(size < 0 ? feed->link.error : "no answer"));
    }
    if (size <= 0) {
        return false;
    }
    feed->due_ms = feed->now_ms + SILENCE_MS;
    if (sends) {
        buffer_consume(&feed->output, (size_t)size);
    } else if (feed->state != FEED_STREAMING) {
        reply_take(feed);
    }
    return true;
}

/* Advances the feed's connection without blocking.  Returns false if the caller has to wait before
 * the next step. */
static bool step(struct minidb_feed *feed)
{
    feed->now_ms = client_now_ms();
    if (feed->state == FEED_AWAY) {
        dial(feed);
    }
    if (feed->state == FEED_CONNECTING) {
        connect_step(feed);
    }
    return feed->state != FEED_AWAY && feed->state != FEED_CONNECTING && transfer(feed);
}

void minidb_feed_wants(const struct minidb_feed *feed, struct minidb_wants *out)
{
    uint64_t now_ms = client_now_ms();
    *out = (struct minidb_wants){
        .fd = feed->link.fd,
        .events = (short)(feed->state == FEED_CONNECTING ? client_link_awaits(&feed->link)
                          : feed->output.size > 0        ? POLLOUT
                                                         : POLLIN),
        .timeout_ms = feed->due_ms > now_ms ? (int)(feed->due_ms - now_ms) : 0,
    };
}

/* Waits for the feed's socket or timer, for at most `at_most_ms`.  Returns false if a signal has
 * interrupted the wait. */
static bool await(const struct minidb_feed *feed, uint64_t at_most_ms)
{
    struct minidb_wants wants;
    minidb_feed_wants(feed, &wants);
    struct pollfd ready = { .fd = wants.fd, .events = wants.events };
    bool is_sooner = at_most_ms < (uint64_t)wants.timeout_ms;
    return poll(&ready, 1, is_sooner ? (int)at_most_ms : wants.timeout_ms) >= 0;
}

enum minidb_feed_event minidb_feed_next(struct minidb_feed *feed, int timeout_ms,
                                        const struct minidb_commit **commit)
{
    uint64_t end_ms = UINT64_MAX;
    bool must_wait = false;
    *commit = NULL;
    while (!event_take(feed)) {
        if (feed->state == FEED_ENDED) {
            return feed->end;
        }
        if (feed->now_ms >= end_ms || (must_wait && !await(feed, end_ms - feed->now_ms))) {
            return MINIDB_FEED_TIMEOUT;
        }
        must_wait = !step(feed);
        if (end_ms == UINT64_MAX && timeout_ms >= 0) {
            end_ms = feed->now_ms + (uint64_t)timeout_ms;
        }
    }
    *commit = &feed->commit.parsed;
    return feed->commit.parsed.count > 0 ? MINIDB_FEED_COMMIT : MINIDB_FEED_HEARTBEAT;
}

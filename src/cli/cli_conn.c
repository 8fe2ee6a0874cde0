/*
 * cli_conn.c — see cli_conn.h.
 */
#include "cli/cli_conn.h"

#include "base/mem.h"
#include "base/text.h"
#include "base/trim_bom_and_newlines.h"
#include "cli/cli_secret.h"
#include "cli/shell/cli_line.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

void cli_conn_init(struct cli_conn *conn)
{
    *conn = (struct cli_conn){
        .cancel_fd = -1, .wants_resp3 = true, .connect_ms = CLI_CONNECT_MS, .greeting_ms = -1
    };
    client_link_init(&conn->link);
    cli_conn_target(conn, slice_from("127.0.0.1"), CLIENT_PORT_DEFAULT);
}

void cli_conn_init_like(struct cli_conn *conn, const struct cli_conn *other)
{
    cli_conn_init(conn);
    cli_conn_target(conn, slice_from(other->host), other->port);
    cli_conn_login(conn, other->user, other->password);
    conn->password_file = other->password_file;
    conn->wants_resp3 = other->wants_resp3;
    conn->link.tls = other->link.tls;
    conn->cancel_fd = other->cancel_fd;
    conn->connect_ms = other->connect_ms;
    conn->greeting_ms = other->greeting_ms;
}

static void queued_login_drop(struct cli_conn *conn)
{
    mem_free(conn->queued_login.user);
    mem_free(conn->queued_login.password);
    conn->queued_login = (struct cli_queued_login){ .call = 0 };
}

void cli_conn_deinit(struct cli_conn *conn)
{
    client_link_free(&conn->link);
    mem_free(conn->host);
    mem_free(conn->user);
    mem_free(conn->password);
    queued_login_drop(conn);
    buffer_free(&conn->output);
}

void cli_conn_target(struct cli_conn *conn, struct slice host, uint16_t port)
{
    char *copy = mem_alloc(host.size + 1);
    memcpy(copy, host.data, host.size);
    copy[host.size] = '\0';
    mem_free(conn->host);
    conn->host = copy;
    conn->port = port;
}

void cli_conn_login(struct cli_conn *conn, const char *user, const char *password)
{
    mem_free(conn->user);
    mem_free(conn->password);
    conn->user = client_text_copy(user);
    conn->password = client_text_copy(password);
    conn->password_file = NULL;
}

static void word_keep(char **to, const struct slice *word)
{
    mem_free(*to);
    *to = word != NULL ? mem_zalloc(word->size + 1) : NULL;
    if (word != NULL && word->size > 0) {
        memcpy(*to, word->data, word->size);
    }
}

/* Replaces the two if the command is a login. */
static bool login_read(const struct slice *args, uint32_t count, char **user, char **password)
{
    uint32_t at = slice_equal_nocase(args[0], "auth") && count <= 3 ? count - 1 : 0;
    for (uint32_t i = 2; slice_equal_nocase(args[0], "hello") && i + 2 < count; i += 2) {
        if (slice_equal_nocase(args[i], "auth")) {
            at = ++i + 1;
        }
    }
    if (at > 0) {
        word_keep(user, at > 1 ? &args[at - 1] : NULL);
        word_keep(password, &args[at]);
    }
    return at > 0;
}

void cli_conn_take_login(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    if (login_read(args, count, &conn->user, &conn->password)) {
        conn->password_file = NULL;
    } else if (slice_equal_nocase(args[0], "reset")) {
        cli_conn_login(conn, NULL, NULL);
    }
}

void cli_conn_name(const struct cli_conn *conn, char *out, size_t size)
{
    client_node_name(conn->host, conn->port, out, size);
}

void cli_conn_close(struct cli_conn *conn)
{
    client_link_close(&conn->link);
    conn->is_resp3 = false;
    conn->output.size = 0;
}

/* Closes and explains.  Returns `error`. */
static int broken(struct cli_conn *conn, int error, const char *why)
{
    char name[128];
    cli_conn_name(conn, name, sizeof(name));
    (void)snprintf(conn->error, sizeof(conn->error), "%s: %s", name, why);
    cli_conn_close(conn);
    return error;
}

/* Waits until the socket is ready; 0, -ETIMEDOUT, or -EINTR for Ctrl-C. */
static int socket_wait(struct cli_conn *conn, short events, int timeout_ms)
{
    struct pollfd fds[2] = { { .fd = conn->link.fd, .events = events },
                             { .fd = conn->cancel_fd, .events = POLLIN } };
    int ready = -1;
    do {
        ready = poll(fds, 2, timeout_ms);
    } while (ready < 0 && errno == EINTR);
    if (ready < 0) {
        return -errno;
    }
    if (conn->cancel_fd >= 0 && fds[1].revents != 0) {
        return -EINTR;
    }
    return ready == 0 ? -ETIMEDOUT : 0;
}

/* ── opening ─────────────────────────────────────────────────────────────────────────────────── */

static int connect_wait(struct cli_conn *conn)
{
    struct client_link *link = &conn->link;
    bool is_trying = client_link_open(link, conn->host, conn->port);
    while (is_trying) {
        int result = socket_wait(conn, client_link_awaits(link), conn->connect_ms);
        if (result == -EINTR) {
            return broken(conn, result, strerror(EINTR));
        }
        if (result < 0) {
            is_trying = client_link_try_next(link, -result);
            continue;
        }
        enum client_link_state state = client_link_connected(link);
        if (state == CLIENT_LINK_UP) {
            return 0;
        }
        is_trying = state == CLIENT_LINK_NOT_YET;
    }
    return broken(conn, -EHOSTUNREACH, link->error);
}

static int greet(struct cli_conn *conn, const char *password)
{
    struct client_greeting greeting = { 0 };
    struct client_greeting_words words = {
        .user = conn->user,
        .password = password,
        .database = conn->database,
        .stays_resp2 = !conn->wants_resp3,
        .takes_any = true,
    };
    client_greet_begin(&greeting, &words);
    buffer_free(&conn->output);
    conn->output = greeting.wire; /* the connection's now */
    for (bool goes_on = greeting.count > 0; goes_on;) {
        int result = cli_conn_answer_within(conn, conn->greeting_ms);
        if (result < 0) {
            return result;
        }
        goes_on = client_greet_take(&greeting, &conn->link.parser.reply, NULL);
    }
    conn->is_resp3 = greeting.is_resp3;
    int error = greeting.is_hopeless ? -EACCES : -ECONNREFUSED;
    return greeting.refusal[0] != '\0' ? broken(conn, error, greeting.refusal) : 0;
}

/* A password file's byte order mark is left out if the server refuses the password with it. */
static int log_in(struct cli_conn *conn)
{
    cli_secret_renew(conn->password_file, &conn->password);
    int result = greet(conn, conn->password);
    const char *shown = password_as_shown(conn->password);
    if (result != -EACCES || conn->password_file == NULL || shown == NULL) {
        return result;
    }
    result = connect_wait(conn);
    result = result < 0 ? result : greet(conn, shown);
    if (result == 0) {
        memmove(conn->password, shown, strlen(shown) + 1);
    }
    return result;
}

/* Whether the reply to EXEC says that the queued login has succeeded. */
static bool queued_login_holds(const struct cli_conn *conn)
{
    const struct cli_node *nodes = conn->link.parser.reply.nodes;
    const struct cli_queued_login *login = &conn->queued_login;
    if (login->password == NULL || nodes[0].kind != CLI_ARRAY || login->call >= nodes[0].count) {
        return false;
    }
    uint32_t at = 1;
    for (uint32_t call = 0; call < login->call; call++) {
        at = nodes[at].end;
    }
    return nodes[at].kind == CLI_STATUS;
}

/* Notes who the connection is, and its consistency level, after a command without an error. */
static void login_follow(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    struct cli_queued_login *login = &conn->queued_login;
    if (conn->is_in_multi &&
        slice_equal(cli_text(&conn->link.parser.reply, 0), slice_from("QUEUED"))) {
        if (login_read(args, count, &login->user, &login->password)) {
            login->call = conn->calls;
        }
        conn->calls++;
    } else if (slice_equal_nocase(args[0], "multi")) {
        conn->calls = 0;
        queued_login_drop(conn);
    } else if (slice_equal_nocase(args[0], "exec")) {
        if (conn->is_in_multi && queued_login_holds(conn)) {
            cli_conn_login(conn, login->user, login->password);
        }
    } else if (count == 2 && slice_equal_nocase(args[0], "consistency")) {
        (void)snprintf(conn->level, sizeof(conn->level), "%.*s", (int)args[1].size, args[1].data);
    } else {
        cli_conn_take_login(conn, args, count);
    }
}

/* Notes what the command and its reply have changed about the connection. */
static void state_follow(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    const struct cli_node *node = &conn->link.parser.reply.nodes[0];
    struct slice text = cli_text(&conn->link.parser.reply, 0);
    uint64_t database = 0;
    if (node->kind != CLI_ERROR) {
        login_follow(conn, args, count);
    }
    if (count == 2 && slice_equal_nocase(args[0], "select") && node->kind == CLI_STATUS &&
        text_to_u64(args[1], &database)) {
        bool is_queued = slice_equal(text, slice_from("QUEUED"));
        conn->queued = is_queued ? (uint32_t)database + 1 : conn->queued;
        conn->database = is_queued ? conn->database : (uint32_t)database;
    } else if (slice_equal_nocase(args[0], "exec")) {
        bool has_run = node->kind == CLI_ARRAY && conn->queued > 0;
        conn->database = has_run ? conn->queued - 1 : conn->database;
        conn->queued = 0;
    } else if (slice_equal_nocase(args[0], "discard")) {
        conn->queued = 0;
    } else if (slice_equal_nocase(args[0], "reset")) {
        conn->queued = 0;
        conn->database = 0;
        conn->level[0] = '\0';
    }
    bool is_ok = node->kind == CLI_STATUS;
    bool ends = slice_equal_nocase(args[0], "exec") || slice_equal_nocase(args[0], "discard");
    if (slice_equal_nocase(args[0], "reset") || (ends && conn->is_in_multi) ||
        (slice_equal_nocase(args[0], "unwatch") && !conn->is_in_multi)) {
        conn->is_in_multi = conn->is_watching = false;
    }
    conn->is_in_multi |= is_ok && slice_equal_nocase(args[0], "multi");
    conn->is_watching |= is_ok && slice_equal_nocase(args[0], "watch");
}

int cli_conn_open(struct cli_conn *conn)
{
    cli_conn_close(conn);
    conn->queued = 0;
    conn->is_in_multi = conn->is_watching = false;
    int result = connect_wait(conn);
    result = result < 0 ? result : log_in(conn);
    struct slice level[] = { slice_from("CONSISTENCY"), slice_from(conn->level) };
    return result == 0 && level[1].size > 0 ? cli_conn_command(conn, level, 2) : result;
}

/* ── sending and receiving ───────────────────────────────────────────────────────────────────── */

int64_t cli_conn_flush(struct cli_conn *conn)
{
    if (conn->output.size == 0) {
        return 0;
    }
    int64_t sent = client_link_send(&conn->link, buffer_slice(&conn->output));
    if (sent < 0) {
        return broken(conn, -ECONNRESET, conn->link.error);
    }
    buffer_consume(&conn->output, (size_t)sent);
    return sent;
}

int64_t cli_conn_receive(struct cli_conn *conn)
{
    int64_t size = client_link_receive(&conn->link);
    return size < 0 ? broken(conn, -ECONNRESET, conn->link.error) : size;
}

enum cli_parse cli_conn_next(struct cli_conn *conn)
{
    enum cli_parse result = client_link_next(&conn->link);
    if (result == CLI_PARSE_BAD) {
        (void)broken(conn, -EPROTO, conn->link.error);
    }
    return result;
}

static int output_send(struct cli_conn *conn)
{
    struct slice left = buffer_slice(&conn->output); /* not moved up: it may be half a gigabyte */
    while (left.size > 0) {
        int result = socket_wait(conn, POLLOUT, -1);
        if (result < 0) {
            return broken(conn, result, result == -EINTR ? "cancelled" : strerror(-result));
        }
        int64_t sent = client_link_send(&conn->link, left);
        if (sent < 0) {
            return broken(conn, -ECONNRESET, conn->link.error);
        }
        left = slice_make(left.data + sent, left.size - (size_t)sent);
    }
    conn->output.size = 0;
    return 0;
}

static int reply_receive(struct cli_conn *conn, int timeout_ms)
{
    for (;;) {
        enum cli_parse parsed = cli_conn_next(conn);
        if (parsed != CLI_PARSE_MORE) {
            return parsed == CLI_PARSE_DONE ? 0 : -EPROTO;
        }
        int result = socket_wait(conn, POLLIN, timeout_ms);
        if (result < 0) {
            return broken(conn, result, result == -EINTR ? "cancelled" : strerror(-result));
        }
        if (cli_conn_receive(conn) < 0) {
            return -ECONNRESET;
        }
    }
}

int cli_conn_command(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    if (conn->link.fd < 0) {
        return -ENOTCONN;
    }
    conn->link.takes_pushes = cli_is_stream(args, count);
    cli_request(&conn->output, args, count);
    return cli_conn_answer(conn);
}

int cli_conn_answer_within(struct cli_conn *conn, int timeout_ms)
{
    int result = conn->link.fd < 0 ? -ENOTCONN : output_send(conn);
    return result < 0 ? result : reply_receive(conn, timeout_ms);
}

int cli_conn_push(struct cli_conn *conn)
{
    return reply_receive(conn, -1);
}

int cli_conn_answer(struct cli_conn *conn)
{
    return cli_conn_answer_within(conn, -1);
}

/* ── redirects ───────────────────────────────────────────────────────────────────────────────── */

bool cli_port_parse(const char *text, uint16_t *out)
{
    uint64_t port = 0;
    bool is_good = text_to_u64(slice_from(text), &port) && port > 0 && port <= UINT16_MAX;
    *out = is_good ? (uint16_t)port : *out;
    return is_good;
}

bool cli_address_split(struct slice text, struct slice *out_host, uint16_t *out_port)
{
    size_t colon = text.size;
    while (colon > 0 && text.data[colon - 1] != ':' && text.data[colon - 1] != ']') {
        colon--;
    }
    struct slice host = text;
    if (colon > 0 && text.data[colon - 1] == ':') {
        uint64_t port = 0;
        if (!text_to_u64(slice_make(text.data + colon, text.size - colon), &port) || port == 0 ||
            port > UINT16_MAX) {
            return false;
        }
        *out_port = (uint16_t)port;
        host.size = colon - 1;
    }
    bool has_brackets = host.size > 2 && host.data[0] == '[' && host.data[host.size - 1] == ']';
    *out_host = has_brackets ? slice_make(host.data + 1, host.size - 2) : host;
    return true;
}

/* Where the last reply, "MOVED slot host:port" or "ASK ...", says to go becomes the target. */
static bool redirect_take(struct cli_conn *conn, bool *out_is_ask)
{
    const struct cli_reply *reply = &conn->link.parser.reply;
    struct slice text = cli_text(reply, 0);
    if (reply->nodes[0].kind != CLI_ERROR) {
        return false;
    }
    *out_is_ask = text_glob(slice_from("ASK * *:*"), text, false);
    if (!*out_is_ask && !text_glob(slice_from("MOVED * *:*"), text, false)) {
        return false;
    }
    const char *address = (const char *)memrchr(text.data, ' ', text.size) + 1;
    struct slice host = { NULL, 0 };
    uint16_t port = conn->port;
    if (!cli_address_split(slice_make(address, (size_t)(text.data + text.size - address)), &host,
                           &port) ||
        port == 0) {
        return false;
    }
    const char *same_host = conn->port != 0 ? conn->host : "127.0.0.1";
    cli_conn_target(conn, host.size > 0 ? host : slice_from(same_host), port);
    return true;
}

int cli_conn_send(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    bool may_go = conn->follows_redirects && !conn->is_in_multi && !conn->is_watching;
    bool is_ask = false;
    int result = cli_conn_command(conn, args, count);
    for (uint32_t hop = 0;
         may_go && result == 0 && hop < CLI_REDIRECTS_MAX && redirect_take(conn, &is_ask); hop++) {
        struct slice asking = slice_from("ASKING");
        result = cli_conn_open(conn);
        result = result == 0 && is_ask ? cli_conn_command(conn, &asking, 1) : result;
        result = result == 0 ? cli_conn_command(conn, args, count) : result;
    }
    if (result == 0) {
        state_follow(conn, args, count);
    }
    return result;
}

int64_t cli_field_or(const struct cli_reply *reply, uint32_t map, const char *name, int64_t missing)
{
    const struct cli_node *node = &reply->nodes[cli_map_find(reply, map, name)];
    bool is_number =
        node != reply->nodes && (node->kind == CLI_INTEGER || node->kind == CLI_BOOLEAN);
    return is_number ? node->integer : missing;
}

struct slice cli_info_field(struct slice info, const char *name)
{
    size_t size = strlen(name);
    for (struct slice line; cli_line_next(&info, &line);) {
        if (line.size > size && line.data[size] == ':' && memcmp(line.data, name, size) == 0) {
            line.size -= line.data[line.size - 1] == '\r';
            return slice_make(line.data + size + 1, line.size - size - 1);
        }
    }
    return slice_from("");
}

/*
 * cli_conn.h — the client library's link and greeting, for a program that waits for one server.
 *
 * struct minidb changes nodes and repeats requests.  A person's commands go to the node that they
 * named, once and as they are, MULTI and SELECT too.  A connection that broke can be opened
 * again.  While waiting, a readable `cancel_fd` (Ctrl-C) ends the wait with -EINTR; the connection
 * is closed then, because the reply to come would answer the wrong command.
 */
#pragma once

#include "client/client.h"

#include <stdint.h>

enum { CLI_CONNECT_MS = 5000, CLI_REDIRECTS_MAX = 16 };

struct cli_conn {
    char *host; /* owned */
    /* With port 0, `host` is the path of a Unix socket. */
    uint16_t port;
    char *user, *password;     /* owned; NULL: none */
    const char *password_file; /* borrowed, and read for each login; NULL: none */
    uint32_t database;         /* selected, and again whenever the connection is opened */
    uint32_t queued; /* what a SELECT behind MULTI will make of it, plus one; 0: there is none */
    uint32_t calls;  /* commands that were queued since MULTI */
    struct cli_queued_login {
        char *user, *password; /* owned; password NULL: there is none */
        uint32_t call;         /* its place in the reply to EXEC */
    } queued_login;
    char level[8]; /* of CONSISTENCY, set again whenever the connection is opened; "": none */
    bool is_in_multi, is_watching; /* the server holds a transaction of this connection */
    bool follows_redirects;        /* cli_conn_send goes where MOVED and ASK say */
    int connect_ms, greeting_ms;   /* how long to wait for either; -1: without limit */
    bool wants_resp3;
    bool is_resp3;
    int cancel_fd; /* borrowed; -1: none */
    struct client_link link;
    struct buffer output;
    char error[536]; /* why the last call failed, for people */
};

void cli_conn_init(struct cli_conn *conn);
void cli_conn_deinit(struct cli_conn *conn);
/* Where to connect to from now on. */
void cli_conn_target(struct cli_conn *conn, struct slice host, uint16_t port);
/* Who to be there; both are copied, and may be NULL. */
void cli_conn_login(struct cli_conn *conn, const char *user, const char *password);
/* If the command is AUTH, HELLO with AUTH, or RESET, that is the login from now on. */
void cli_conn_take_login(struct cli_conn *conn, const struct slice *args, uint32_t count);
/* Instead of cli_conn_init: the server, TLS, login and protocol of another one. */
void cli_conn_init_like(struct cli_conn *conn, const struct cli_conn *other);
/* Connects (closing what was open), authenticates, negotiates.  < 0: conn->error says why. */
[[nodiscard]] int cli_conn_open(struct cli_conn *conn);
void cli_conn_close(struct cli_conn *conn);
/* Sends one command and waits for its reply, which is conn->link.parser.reply until the next call.
 * < 0: the connection is closed; -EINTR: by Ctrl-C. */
[[nodiscard]] int cli_conn_command(struct cli_conn *conn, const struct slice *args, uint32_t count);
/* The same for a request that stands in conn->output. */
[[nodiscard]] int cli_conn_answer(struct cli_conn *conn);
[[nodiscard]] int cli_conn_answer_within(struct cli_conn *conn, int timeout_ms);
/* Waits for whatever the server sends next, as cli_conn_command does. */
[[nodiscard]] int cli_conn_push(struct cli_conn *conn);
/* Takes the next reply out of what has been received.  MORE: receive first. */
enum cli_parse cli_conn_next(struct cli_conn *conn);
/* Receives once what is there, without waiting: bytes, 0 when there is nothing, < 0 (and closed)
 * when the connection has ended. */
int64_t cli_conn_receive(struct cli_conn *conn);
/* Sends what the socket takes of conn->output, without waiting.  < 0: closed. */
int64_t cli_conn_flush(struct cli_conn *conn);
/* cli_conn_command for a command that a person gave: it follows SELECT, logins and CONSISTENCY,
 * and redirects if asked to.  A transaction is never redirected: the other node would run its
 * commands one by one. */
[[nodiscard]] int cli_conn_send(struct cli_conn *conn, const struct slice *args, uint32_t count);
/* Reads a port from 1 to 65535.  If the text is none, *out stays as it is. */
[[nodiscard]] bool cli_port_parse(const char *text, uint16_t *out);
/* Splits "host", "host:port" or "[::1]:port".  The host may be empty; without a port, *out_port
 * stays as it is. */
[[nodiscard]] bool cli_address_split(struct slice text, struct slice *out_host, uint16_t *out_port);
/* "127.0.0.1:7001", "[::1]:7001" or a path. */
void cli_conn_name(const struct cli_conn *conn, char *out, size_t size);

/* A number in a map, or `missing`; a value in the text of INFO, or an empty one. */
int64_t cli_field_or(const struct cli_reply *reply, uint32_t map, const char *name,
                     int64_t missing);
struct slice cli_info_field(struct slice info, const char *name);

/*
 * cli_login.h — parses a server's address and credentials from a redis:// URL, and reads a password
 * from the keyboard.
 */
#pragma once

#include "base/buffer.h"

#include <stdint.h>

/* The parts of a URL of the form redis[s]://[[user]:password@]host[:port][/database]. */
struct cli_url {
    /* The host name or address, owned by this struct. */
    char *host;
    /* The credentials, owned by this struct.  Each is NULL if the URL does not give it. */
    char *user, *password;
    uint16_t port;
    uint32_t database;
    /* Which parts the URL names.  The others have their defaults. */
    bool has_host, has_port, has_database;
    bool is_tls;
};

/* Parses a URL.  Returns NULL on success, or an error message that never quotes the URL, which may
 * hold a password.  `out` must be zeroed or the result of an earlier call, and must be freed even
 * after an error. */
[[nodiscard]] const char *cli_url_parse(const char *text, struct cli_url *out);
void cli_url_free(struct cli_url *url);

/* Reads a password as exactly one line of standard input; on a terminal it prompts and turns off
 * the echo.  Returns a string that the caller frees, or NULL if the line is empty, too long or
 * cancelled by Ctrl-C. */
char *cli_password_ask(void);

/*
 * cli_login.h — where to connect and as whom: from a URL, or from the keyboard.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

/* redis[s]://[[user]:password@]host[:port][/database] */
struct cli_url {
    char *host;            /* owned */
    char *user, *password; /* owned; NULL: none */
    uint16_t port;
    uint32_t database;
    bool has_database, is_tls;
};

/* NULL, or what is wrong with it; the text never quotes the URL, which may hold a password.  `out`
 * is zeroed or of an earlier call, and has to be freed either way. */
MUST_USE const char *cli_url_parse(const char *text, struct cli_url *out);
void cli_url_free(struct cli_url *url);

/* Reads one line of standard input and nothing behind it; on a terminal with a prompt and without
 * echo.  Owned by the caller; NULL: there was none, or Ctrl-C. */
char *cli_password_ask(void);

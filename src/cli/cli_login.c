/*
 * cli_login.c — see cli_login.h.
 */
#include "cli/cli_login.h"

#include "base/database_prefix.h"
#include "base/mem.h"
#include "base/text.h"
#include "cli/cli_conn.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

enum {
    /* A URL without a port means Redis's default port, as it does in every client library. */
    URL_PORT_DEFAULT = 6379,
    PASSWORD_BYTES_MAX = 4096,
};

/* Returns a new copy of the text with its %XX escapes decoded, or NULL if an escape is incomplete
 * or encodes a NUL byte. */
static char *decoded(const char *text, const char *end)
{
    char *copy = mem_zalloc((size_t)(end - text) + 1);
    for (char *to = copy; text < end; to++, text++) {
        *to = *text;
        if (*text == '%') {
            bool is_hex = end - text > 2 && isxdigit((unsigned char)text[1]) != 0 &&
                          isxdigit((unsigned char)text[2]) != 0;
            *to = is_hex ? (char)strtol((char[]){ text[1], text[2], '\0' }, NULL, 16) : '\0';
            text += is_hex ? 2 : 0;
        }
        if (*to == '\0') {
            mem_free(copy);
            return NULL;
        }
    }
    return copy;
}

/* Parses the "[user:]password" part of a URL.  Returns false if it has an invalid %XX escape. */
static bool login_parse(const char *text, const char *end, struct cli_url *out)
{
    const char *colon = memchr(text, ':', (size_t)(end - text));
    bool has_user = colon != NULL && colon > text;
    out->user = has_user ? decoded(text, colon) : NULL;
    out->password = decoded(colon != NULL ? colon + 1 : text, end);
    return out->password != NULL && (!has_user || out->user != NULL);
}

const char *cli_url_parse(const char *text, struct cli_url *out)
{
    cli_url_free(out);
    const char *rest = strstr(text, "://");
    struct slice scheme = slice_make(text, rest != NULL ? (size_t)(rest - text) : 0);
    out->is_tls = slice_equal_nocase(scheme, "rediss") || slice_equal_nocase(scheme, "valkeys");
    if (rest == NULL || (!out->is_tls && !slice_equal_nocase(scheme, "redis") &&
                         !slice_equal_nocase(scheme, "valkey"))) {
        return "it has to begin with redis://, rediss://, valkey:// or valkeys://";
    }
    rest += strlen("://");
    const char *at = strrchr(rest, '@');
    if (at != NULL && !login_parse(rest, at, out)) {
        return "a % in the user or password is not followed by two hexadecimal digits";
    }
    rest = at != NULL ? at + 1 : rest;
    struct slice address = slice_make(rest, strcspn(rest, "/"));
    struct slice host = { NULL, 0 };
    if (!cli_address_split(address, &host, &out->port)) {
        return "the host or the port is not valid";
    }
    out->has_host = host.size > 0;
    out->has_port = out->port != 0;
    out->port = out->has_port ? out->port : URL_PORT_DEFAULT;
    out->host =
        host.size > 0 ? decoded(host.data, host.data + host.size) : client_text_copy("127.0.0.1");
    const char *path = rest + address.size;
    uint64_t database = 0;
    out->has_database = path[0] == '/' && path[1] != '\0';
    if (out->has_database &&
        (!text_to_u64(slice_from(path + 1), &database) || database >= DATABASES_MAX)) {
        return "the path has to be a database from 0 to 4095";
    }
    out->database = (uint32_t)database;
    return out->host != NULL ? NULL : "the host is not valid";
}

void cli_url_free(struct cli_url *url)
{
    mem_free(url->host);
    mem_free(url->user);
    mem_free(url->password);
    *url = (struct cli_url){ .host = NULL };
}

char *cli_password_ask(void)
{
    struct termios before;
    bool is_terminal = tcgetattr(STDIN_FILENO, &before) == 0;
    if (is_terminal) {
        /* Make Ctrl-C end the line instead of the process, so that the terminal's echo is always
         * restored. */
        struct termios silent = before;
        silent.c_lflag &= ~(tcflag_t)(ECHO | ISIG);
        silent.c_cc[VEOL] = before.c_cc[VINTR];
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &silent);
        (void)fputs("Password: ", stderr);
    }
    char line[PASSWORD_BYTES_MAX + 1] = "";
    size_t size = 0;
    char byte = '\0';
    bool is_cancelled = false;
    while (!is_cancelled && read(STDIN_FILENO, &byte, 1) == 1 && byte != '\n') {
        is_cancelled =
            size == PASSWORD_BYTES_MAX || (is_terminal && (cc_t)byte == before.c_cc[VINTR]);
        line[size] = is_cancelled ? '\0' : byte;
        size++;
    }
    if (is_terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &before);
        (void)fputs("\n", stderr);
    }
    return is_cancelled || size == 0 ? NULL : client_text_copy(line);
}

/*
 * carry.h — brings a source's settings and users to another cluster, and names what stays behind.
 *
 * The source's side is text, as in a backup's files: lines of ACL LIST, and lines "name value".
 * A pass compares it with the target, and writes only what differs, so passes may be repeated.
 * Each finding is printed once.  Rules are never printed, since they hold hashes of passwords.
 *
 * Read next: cli/archive/sidecar.h (a restore), cli/standby/cli_mirror.h (a standby).
 */
#pragma once

#include "base/compiler.h"
#include "cli/import/cli_key_set.h"
#include "client/cli_resp.h"

/* These options count as settings.  A standalone node has `redeliver` only as an option. */
#define CARRY_OPTIONS "notify-keyspace-events redeliver together"

/* Returns the server's reply, which may be an error, or NULL if the server is lost. */
typedef const struct cli_reply *carry_ask_fn(void *context, const struct slice *args,
                                             uint32_t count);

struct carry_server {
    carry_ask_fn *ask;
    void *context;
};

enum carry_purpose {
    /* The target becomes what the source was. */
    CARRY_RESTORE,
    /* The target keeps its own `groups` and `replication-factor`. */
    CARRY_STANDBY,
    /* The target also keeps its own patterns of keys, since it may have other applications. */
    CARRY_IMPORT,
};

struct carry {
    struct carry_server target;
    enum carry_purpose purpose;
    /* The operator has asked for these.  The others are only named. */
    bool with_settings, with_users;
    /* Nothing is written any more, so every difference is named. */
    bool is_over;
    /* So many changes that were asked for have been refused. */
    uint32_t refusals;
    /* The lines that have been printed. */
    struct key_set said;
    /* The lines of users that have been written.  The target may list them in other words. */
    struct key_set written;
    /* A pass has run out of time before it had written all users. */
    bool has_more;
};

struct cli_load;

/* The target is the cluster into which `load` writes. */
struct carry_server carry_server_of(struct cli_load *load);
void carry_free(struct carry *carry);
/* Prints a line, unless it has been printed before. */
void carry_say(struct carry *carry, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* A report names the first users of a kind, and counts all. */
struct carry_names {
    struct buffer text;
    uint32_t count;
};

void carry_names_add(struct carry_names *names, struct slice name);
/* Prints the names, if there are any, and frees them. */
void carry_names_say(struct carry *carry, struct carry_names *names, const char *verdict,
                     const char *why);

/* Sends a short command whose words have spaces between them. */
const struct cli_reply *carry_ask(struct carry_server server, const char *command);

static inline bool carry_is_refusal(const struct cli_reply *reply)
{
    return reply != NULL && reply->nodes[0].kind == CLI_ERROR;
}

/* Appends the lines of a reply to CONFIG GET, or to ACL LIST.  A setting keeps its first value. */
void carry_settings_add(struct buffer *text, const struct cli_reply *reply);
void carry_users_add(struct buffer *text, const struct cli_reply *reply);

/* The functions below return false if the server is lost. */

/* If the server refuses, `text` stays empty, and *out_why is its error until the next request. */
MUST_USE bool carry_settings_read(struct carry_server server, struct buffer *text,
                                  struct slice *out_why);
MUST_USE bool carry_users_read(struct carry_server server, struct buffer *text,
                               struct slice *out_why);

MUST_USE bool carry_settings(struct carry *carry, struct slice theirs);
/* Writes nothing, and names only what carry_settings would not try to write. */
MUST_USE bool carry_settings_preview(struct carry *carry, struct slice theirs);

/* Also deletes the users that the source had `earlier`, and no longer has.  It neither changes the
 * user that is logged in nor opens a closed `default`.  After `until_ms`, by client_now_ms, it
 * begins no further write. */
MUST_USE bool carry_users(struct carry *carry, struct slice theirs, struct slice earlier,
                          uint64_t until_ms);
/* Gives a user exactly the rules of its line.  A refusal is named and counted. */
MUST_USE bool carry_user_write(struct carry *carry, struct slice line);
/* Returns the name in a line of ACL LIST. */
struct slice carry_user_name(struct slice line);

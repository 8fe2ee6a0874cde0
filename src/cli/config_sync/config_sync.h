/*
 * config_sync.h — copies a source's settings and ACL users to another cluster, and reports those
 * that are not copied.
 *
 * The source's state is given as text, as in a backup's files: lines of ACL LIST, and lines of the
 * form "name value".  A pass compares it with the target and writes only the differences, so passes
 * may be repeated.  Each message is printed once.  ACL rules are never printed, since they hold
 * password hashes.
 *
 * Read next: cli/archive/backup_metadata_files.h (a restore), cli/standby/cli_mirror_settings.h (a
 * standby).
 */
#pragma once

#include "cli/import/cli_key_hash_set.h"
#include "client/cli_resp.h"

/* The node options that are copied along with the cluster-wide settings.  `redeliver` (the queues
 * whose undelivered pops are put back) is among them because a standalone node has it only as a
 * node option. */
#define CONFIG_SYNC_OPTIONS "notify-keyspace-events redeliver together"

/* Sends a command to a server.  Returns the reply, which may be an error, or NULL if the connection
 * is lost for good. */
typedef const struct cli_reply *config_sync_ask_fn(void *context, const struct slice *args,
                                                   uint32_t count);

struct config_sync_server {
    config_sync_ask_fn *ask;
    void *context;
};

enum config_sync_purpose {
    /* For a restore, the target takes over all settings of the source. */
    CONFIG_SYNC_RESTORE,
    /* A standby keeps its own `groups` and `replication-factor`. */
    CONFIG_SYNC_STANDBY,
    /* The target of an import keeps its own `groups`, `replication-factor` and key patterns, since
     * it may serve other applications too. */
    CONFIG_SYNC_IMPORT,
};

struct config_sync {
    struct config_sync_server target;
    enum config_sync_purpose purpose;
    /* Whether the operator has asked to copy settings and users.  If not, the differences are only
     * reported. */
    bool with_settings, with_users;
    /* Copying has ended, so the remaining differences are reported and not written. */
    bool is_over;
    /* The number of requested changes that the target has refused. */
    uint32_t refusals;
    /* The messages that have been printed, so that none is repeated. */
    struct key_set said;
    /* The ACL lines that have been written to the target.  They are remembered because the target
     * may list the same rules differently. */
    struct key_set written;
    /* The last call of config_sync_users ran out of time before it had written all users. */
    bool has_more;
};

struct cli_load;

/* Returns a config_sync_server that sends its commands to the cluster into which `load` writes. */
struct config_sync_server config_sync_server_of(struct cli_load *load);
void config_sync_free(struct config_sync *config_sync);
/* Prints a line, unless it has been printed before. */
void config_sync_say(struct config_sync *config_sync, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* A list of user names for a report.  It shows the first few names and counts all of them. */
struct config_sync_names {
    struct buffer text;
    uint32_t count;
};

void config_sync_names_add(struct config_sync_names *names, struct slice name);
/* Prints the list of user names with `verdict` and `why`, unless it is empty, and frees the
 * list. */
void config_sync_names_say(struct config_sync *config_sync, struct config_sync_names *names,
                           const char *verdict, const char *why);

/* Sends a short command, given as space-separated arguments.  Returns the reply, or NULL if the
 * connection is lost. */
const struct cli_reply *config_sync_ask(struct config_sync_server server, const char *command);

static inline bool config_sync_is_refusal(const struct cli_reply *reply)
{
    return reply != NULL && reply->nodes[0].kind == CLI_ERROR;
}

/* These append a reply to CONFIG GET or ACL LIST to `text`, one line per setting or user.  A
 * setting that is already in `text` keeps its value. */
void config_sync_settings_add(struct buffer *text, const struct cli_reply *reply);
void config_sync_users_add(struct buffer *text, const struct cli_reply *reply);
/* Returns the number of databases that these settings give a target. */
uint32_t config_sync_settings_databases(struct slice text);

/* The functions below return false if the connection to the server is lost. */

/* These read the server's settings or users into `text`.  If the server refuses, `text` stays empty
 * and *out_why is its error, valid until the next request. */
[[nodiscard]] bool config_sync_settings_read(struct config_sync_server server, struct buffer *text,
                                             struct slice *out_why);
[[nodiscard]] bool config_sync_users_read(struct config_sync_server server, struct buffer *text,
                                          struct slice *out_why);

[[nodiscard]] bool config_sync_settings(struct config_sync *config_sync, struct slice theirs);
/* Reports the settings that config_sync_settings would skip, without writing anything. */
[[nodiscard]] bool config_sync_settings_preview(struct config_sync *config_sync,
                                                struct slice theirs);

/* Copies the users in `theirs` to the target, and deletes those that the source had in `earlier`
 * but no longer has.  It never changes the logged-in user or removes the password of `default`.  It
 * starts no further write after `until_ms`, by client_now_ms. */
[[nodiscard]] bool config_sync_users(struct config_sync *config_sync, struct slice theirs,
                                     struct slice earlier, uint64_t until_ms);
/* Gives a user on the target exactly the rules in its ACL LIST line.  A refusal is printed and
 * counted in config_sync->refusals, and so is a line that describes no user. */
[[nodiscard]] bool config_sync_user_write(struct config_sync *config_sync, struct slice line);
/* Returns the user name in a line of ACL LIST.  It is empty if the line describes something else,
 * such as a role of Valkey. */
struct slice config_sync_user_name(struct slice line);
/* Names a line that describes no user.  It counts as a refusal if users were asked for. */
void config_sync_line_refuse(struct config_sync *config_sync, struct slice line);

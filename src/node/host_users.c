/*
 * host_users.c — where a node's users come from (command/acl/acl.h).
 *
 * Until a command changes a user, each node has those of its own options: `aclfile`, or
 * the `user` lines.  From then on they are the cluster's (meta/user_list.h), and the options count
 * only for ACL LOAD.
 */
#include "command/acl/acl.h"
#include "command/push/push.h"
#include "config/config.h"
#include "config/config_tls.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "node/node.h"
#include "replication/consensus.h"

#include <errno.h>
#include <stdio.h>

static bool has_own_users(const struct config *config)
{
    return config->aclfile[0] != '\0' || config->user_lines.size > 0;
}

static bool own_users_read(const struct config *config, const struct acl *acl,
                           struct acl_users *out, struct buffer *error)
{
    if (config->aclfile[0] != '\0' && config->user_lines.size > 0) {
        buffer_append_text(error, "users stand in `user` lines or in aclfile, not in both");
        return false;
    }
    struct acl_reading reading = acl_reading_of(acl, /* is_stored= */ false);
    if (config->aclfile[0] == '\0') {
        return acl_users_read(out, &reading, buffer_slice(&config->user_lines), "user lines",
                              error);
    }
    struct buffer text = { 0 };
    int status = config_text_read(config->aclfile, &text);
    if (status < 0) {
        buffer_printf(error, "%s: %s", config->aclfile, strerror(-status));
    }
    bool is_read =
        status == 0 && acl_users_read(out, &reading, buffer_slice(&text), config->aclfile, error);
    buffer_free(&text);
    return is_read;
}

/* ── following the cluster ───────────────────────────────────────────────────────────────────── */

void host_users_follow(struct node *node)
{
    struct slice text = buffer_slice(&node->cluster.users);
    node->users_epoch = node->cluster.members.epoch;
    if (text.size == 0 || slice_equal(text, buffer_slice(&node->users_followed))) {
        return;
    }
    struct acl_reading reading = acl_reading_of(node->acl, /* is_stored= */ true);
    struct acl_users users;
    struct buffer error = { 0 };
    user_list_replace(&node->users_followed, text);
    if (node->config->acl_rescue) {
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", "with acl-rescue the cluster's users do not count here"));
        return;
    }
    if (acl_users_read(&users, &reading, text, "users", &error)) {
        log_event(node->log, LOG_INFO, "users_loaded", LOG_U64("users", users.count));
        acl_adopt(&node->host, &users);
    } else {
        log_event(node->log, LOG_ERROR, "users_unreadable",
                  LOG_SLICE("reason", buffer_slice(&error)),
                  LOG_STR("meaning", "the users from before stay in force"));
    }
    buffer_free(&error);
}

/* ── the start ───────────────────────────────────────────────────────────────────────────────── */

bool node_users_are_readable(const struct config *config, struct buffer *error)
{
    struct acl *acl = acl_new();
    struct acl_users users = { .count = 0 };
    bool is_read = own_users_read(config, acl, &users, error);
    acl_users_free(&users);
    acl_free(acl);
    return is_read;
}

int node_users_read(struct node *node, char *error, size_t error_size)
{
    struct buffer why = { 0 };
    node->acl = acl_new();
    node->acl->has_all_channels = node->config->acl_pubsub_default != 0;
    struct acl_users users = { .count = 0 };
    if (own_users_read(node->config, node->acl, &users, &why)) {
        acl_users_free(&node->acl->users);
        node->acl->users = users;
        node->acl->default_user = acl_users_find(&users, slice_from("default"));
        return 0;
    }
    (void)snprintf(error, error_size, "%.*s", (int)why.size, why.data);
    buffer_free(&why);
    return -EINVAL;
}

/* Without requirepass, users or certificates have to keep strangers from the clients' ports, and
 * cluster-secret or certificates from the other.  Returns what is open, or NULL. */
static const char *open_door(const struct node *node, const struct config *config,
                             const struct acl_user *user)
{
    bool is_local = true;
    for (uint32_t i = 0; i < config->host.count; i++) {
        is_local &= config_is_loopback(config->host.items[i]);
    }
    if (is_local || config->insecure || config->requirepass[0] != '\0') {
        return NULL;
    }
    if (user->is_on && user->needs_no_password && !config_demands_certificates(config)) {
        return "other machines can reach this node, and the user `default` would need no password: "
               "give it one, switch it off, or set insecure yes";
    }
    bool has_port = config_wants_cluster(config) || node->cluster.meta.is_clustered;
    return has_port && config->cluster_secret[0] == '\0' && config_cluster_tls(config) != IO_TLS_YES
               ? "other machines could join this cluster: set cluster-secret, requirepass or "
                 "tls-cluster yes"
               : NULL;
}

bool node_is_guarded(const struct node *node, const struct config *config,
                     const struct acl_users *users, struct buffer *error)
{
    const char *door = open_door(node, config, acl_users_find(users, slice_from("default")));
    buffer_append_text(error, door != NULL ? door : "");
    return door == NULL;
}

int node_users_check(struct node *node, char *error, size_t error_size)
{
    struct acl_reading reading = acl_reading_of(node->acl, /* is_stored= */ true);
    struct slice stored =
        node->config->acl_rescue ? slice_from("") : buffer_slice(&node->cluster.users);
    struct acl_users users = { .count = 0 };
    struct buffer text = { 0 };
    if (stored.size > 0 && !acl_users_read(&users, &reading, stored, "stored users", &text)) {
        (void)snprintf(error, error_size, "%.*s", (int)text.size, text.data);
        buffer_free(&text);
        return -EINVAL;
    }
    acl_users_write(&node->acl->users, &text);
    if (stored.size > 0 && has_own_users(node->config) &&
        !slice_equal(stored, buffer_slice(&text))) {
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", "the users of the data directory count, and not those of "
                                     "aclfile or the `user` lines: ACL LOAD takes these"));
    }
    text.size = 0;
    bool is_guarded =
        node_is_guarded(node, node->config, stored.size > 0 ? &users : &node->acl->users, &text);
    if (!is_guarded) {
        (void)snprintf(error, error_size, "%.*s", (int)text.size, text.data);
    }
    acl_users_free(&users);
    buffer_free(&text);
    return is_guarded ? 0 : -EINVAL;
}

/* ── for ACL ─────────────────────────────────────────────────────────────────────────────────── */

static void host_users_get(struct host *host, struct buffer *out)
{
    struct node *node = host->node;
    if (node->cluster.users.size > 0) {
        buffer_append_slice(out, buffer_slice(&node->cluster.users));
    } else {
        acl_users_write(&host->acl->users, out);
    }
}

static enum host_change host_users_set(struct host *host, struct slice text, struct buffer *error)
{
    struct node *node = host->node;
    struct cluster *cluster = &node->cluster;
    struct acl_reading reading = acl_reading_of(node->acl, /* is_stored= */ true);
    struct acl_users users;
    bool is_good = acl_users_read(&users, &reading, text, "users", error) &&
                   node_is_guarded(node, node->config, &users, error);
    acl_users_free(&users);
    if (!is_good) {
        return HOST_CHANGE_REFUSED;
    }
    if (!cluster->consensus->is_lone) {
        struct buffer body = { 0 };
        user_list_change_encode(text, &body);
        bool is_proposed =
            shard_propose_entry(cluster->shard, GROUP_META, ENTRY_META, buffer_slice(&body));
        buffer_free(&body);
        return is_proposed ? HOST_CHANGE_OK : HOST_CHANGE_BUSY;
    }
    user_list_replace(&cluster->users, text);
    int status = cluster->data_dir != NULL ? cluster_meta_write(cluster) : 0;
    if (status < 0) {
        user_list_replace(&cluster->users, buffer_slice(&node->users_followed));
        data_dir_set_users(cluster->data_dir, buffer_slice(&cluster->users));
        buffer_printf(error, "the meta files cannot be written: %s", strerror(-status));
        return HOST_CHANGE_REFUSED;
    }
    host_users_follow(node);
    return HOST_CHANGE_DONE;
}

static const char no_file[] =
    "This instance is not configured to use an ACL file. Users that ACL SETUSER makes are kept in "
    "the data directory without one.";

static bool host_users_load(struct host *host, struct acl_users *out, struct buffer *error)
{
    const struct node *node = host->node;
    if (!has_own_users(node->config)) {
        buffer_append_text(error, no_file);
        return false;
    }
    if (!own_users_read(node->config, node->acl, out, error)) {
        return false;
    }
    bool is_guarded = node_is_guarded(node, node->config, out, error);
    if (!is_guarded) {
        acl_users_free(out);
    }
    return is_guarded;
}

static bool host_users_save(struct host *host, struct buffer *error)
{
    const char *path = ((const struct node *)host->node)->config->aclfile;
    if (path[0] == '\0') {
        buffer_append_text(error, no_file);
        return false;
    }
    struct buffer text = { 0 };
    acl_users_write(&host->acl->users, &text);
    int status = config_text_replace(path, buffer_slice(&text));
    if (status < 0) {
        buffer_printf(error, "%s cannot be written: %s", path, strerror(-status));
    }
    buffer_free(&text);
    return status == 0;
}

static uint64_t host_random(struct host *host)
{
    return io_random(((struct node *)host->node)->io);
}

/* A start cannot know whether its options or the stored rules are newer. */
static void warn_of_passwords(struct node *node)
{
    if (node->config->requirepass[0] == '\0') {
        return;
    }
    const struct acl_words *rules = &node->acl->default_user->passwords;
    char hash[ACL_HASH_DIGITS];
    acl_password_hash(slice_from(node->config->requirepass), hash);
    struct slice option = slice_make(hash, sizeof(hash));
    uint32_t same = acl_words_find(rules, option) != NULL;
    if (rules->count > same) {
        bool is_revoked = same == 0 && acl_words_find(&node->acl->users.revoked, option) != NULL;
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", is_revoked ? "ACL SETUSER has replaced the password in "
                                                  "requirepass, and it lets no client in"
                                                : "the user `default` has other passwords beside "
                                                  "requirepass: CONFIG SET requirepass ends them"));
    }
}

void host_users_init(struct node *node)
{
    struct host *host = &node->host;
    host->acl = node->acl;
    node->dispatch.push->acl = node->acl;
    host->users_get = host_users_get;
    host->users_set = host_users_set;
    host->users_load = host_users_load;
    host->users_save = host_users_save;
    host->random = host_random;
    node->acl->takes_certificates = node->config->tls_auth_clients_user != 0;
    node->acl->denials.length_max = node->config->acllog_max_len;
    acl_follow_options(host);
    host_users_follow(node);
    warn_of_passwords(node);
}

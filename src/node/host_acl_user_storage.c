/*
 * host_acl_user_storage.c — loads and stores a node's ACL users (services/acl/acl.h).
 *
 * Until a command changes a user, each node has the users of its own options: `aclfile`, or the
 * `user` lines.  From then on the users are the cluster's (meta/user_list.h), and the options count
 * only for ACL LOAD, and at a start after they were edited (acl_users_file.h).
 */
#include "config/config.h"
#include "config/config_tls.h"
#include "config/config_unix_socket.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "node/node.h"
#include "replication/consensus.h"
#include "services/acl/acl.h"
#include "services/push/push.h"

#include <errno.h>
#include <stdio.h>

static bool has_own_users(const struct config *config)
{
    return config->aclfile[0] != '\0' || config->user_lines.size > 0;
}

/* Appends the contents of the ACL file, or else the configuration's `user` lines, to `out`.
 * Returns false, with a message in `error`, on failure. */
static bool own_source_read(const struct config *config, struct buffer *out, struct buffer *error)
{
    if (config->aclfile[0] == '\0') {
        buffer_append_slice(out, buffer_slice(&config->user_lines));
        return true;
    }
    if (config->user_lines.size > 0) {
        buffer_append_text(error, "define users either in `user` lines or in aclfile, not in both");
        return false;
    }
    int status = config_text_read(config->aclfile, out);
    if (status < 0) {
        buffer_printf(error, "%s: %s", config->aclfile, strerror(-status));
    }
    return status == 0;
}

/* Parses an ACL file or `user` lines into `out`, and appends the users' stored form to `out_text`.
 * Returns false if they are invalid or too large. */
static bool own_users_parse(const struct config *config, const struct acl *acl, struct slice source,
                            struct acl_users *out, struct buffer *out_text, struct buffer *error)
{
    struct acl_reading reading = acl_reading_of(acl, /* is_stored= */ false);
    const char *name = config->aclfile[0] != '\0' ? config->aclfile : "user lines";
    struct acl_users parsed;
    if (!acl_users_read(&parsed, &reading, source, name, error)) {
        return false;
    }
    acl_users_write(&parsed, out_text);
    bool fits = acl_users_fit(&parsed, out_text->size, error);
    /* The users are parsed again from their stored form, because only such users can be shared with
     * the next version of the user list. */
    bool is_read =
        fits && acl_users_read_stored(out, &acl->table, buffer_slice(out_text), &acl->users, error);
    out->omits_default = parsed.omits_default;
    acl_users_free(&parsed);
    return is_read;
}

/* Reads and parses this node's ACL file or `user` lines.  It blocks, so only a starting node may
 * call it. */
static bool own_users_read(const struct config *config, const struct acl *acl,
                           struct acl_users *out, struct buffer *out_text, struct buffer *error)
{
    struct buffer source = { 0 };
    bool is_read = own_source_read(config, &source, error) &&
                   own_users_parse(config, acl, buffer_slice(&source), out, out_text, error);
    buffer_free(&source);
    return is_read;
}

static bool stored_users_read(const struct node *node, struct slice text, struct acl_users *out,
                              struct buffer *error)
{
    return acl_users_read_stored(out, &node->acl->table, text, &node->acl->users, error);
}

/* ── following the cluster ───────────────────────────────────────────────────────────────────── */

void host_users_follow(struct node *node)
{
    struct slice text = buffer_slice(&node->cluster.users);
    node->users_epoch = node->cluster.members.epoch;
    if (text.size == 0 || slice_equal(text, buffer_slice(&node->users_followed))) {
        return;
    }
    struct acl_users users;
    struct buffer error = { 0 };
    user_list_replace(&node->users_followed, text);
    if (node->config->acl_rescue) {
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", "with acl-rescue the cluster's users do not count here"));
        return;
    }
    if (stored_users_read(node, text, &users, &error)) {
        log_event(node->log, LOG_INFO, "users_loaded", LOG_U64("users", users.count));
        acl_adopt(&node->host, &users);
        users_file_follow(node);
    } else {
        log_event(node->log, LOG_ERROR, "users_unreadable",
                  LOG_SLICE("reason", buffer_slice(&error)),
                  LOG_STR("meaning", "the users from before stay in force"));
    }
    buffer_free(&error);
}

/* ── startup ─────────────────────────────────────────────────────────────────────────────────── */

bool node_users_are_readable(const struct config *config, struct buffer *error)
{
    struct acl *acl = acl_new();
    struct acl_users users = { .count = 0 };
    struct buffer text = { 0 };
    bool is_read = own_users_read(config, acl, &users, &text, error);
    buffer_free(&text);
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
    if (own_users_read(node->config, node->acl, &users, &node->users_file.text, &why)) {
        bool counts = has_own_users(node->config) && !node->config->acl_rescue;
        node->users_file.state = counts ? USERS_FILE_READ : USERS_FILE_SETTLED;
        node->users_file.omits_default = users.omits_default;
        acl_users_free(&node->acl->users);
        node->acl->users = users;
        node->acl->default_user = acl_users_find(&users, slice_from("default"));
        return 0;
    }
    (void)snprintf(error, error_size, "%.*s", (int)why.size, why.data);
    buffer_free(&why);
    return -EINVAL;
}

/* Returns a message if other machines could connect without authentication, or NULL.  Without
 * requirepass, users or certificates must protect the client ports, and cluster-secret or
 * certificates the cluster port. */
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
    if (user->is_on && user->needs_no_password && config_has_tcp_clients(config) &&
        !config_demands_certificates(config)) {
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
    struct slice stored =
        node->config->acl_rescue ? slice_from("") : buffer_slice(&node->cluster.users);
    struct acl_users users = { .count = 0 };
    struct buffer text = { 0 };
    if (stored.size > 0 && !stored_users_read(node, stored, &users, &text)) {
        (void)snprintf(error, error_size, "%.*s", (int)text.size, text.data);
        buffer_free(&text);
        return -EINVAL;
    }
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

static bool host_users_get(struct host *host, struct acl_users *out, struct buffer *error)
{
    const struct node *node = host->node;
    if (node->cluster.users.size > 0) {
        return stored_users_read(node, buffer_slice(&node->cluster.users), out, error);
    }
    struct buffer text = { 0 };
    acl_users_write(&host->acl->users, &text);
    bool is_read = stored_users_read(node, buffer_slice(&text), out, error);
    buffer_free(&text);
    return is_read;
}

static bool takes_many_users(const struct node *node)
{
    return feature_is_on(node->shard.keyspace.cluster_version, FEATURE_MANY_USERS);
}

/* Appends the text that is to replace the cluster's user list to `out`.  Returns false, with a
 * message in `error`, if the users cannot be stored. */
static bool text_make(const struct node *node, const struct acl_users *users, struct buffer *out,
                      struct buffer *error)
{
    acl_users_write(users, out);
    if (!acl_users_fit(users, out->size, error)) {
        return false;
    }
    if (takes_many_users(node)) {
        user_list_revise(buffer_slice(&node->cluster.users), out);
    } else if (out->size > USERS_0_3_BYTES_MAX) {
        buffer_printf(error,
                      "the rules of all users together would take more than %d bytes, which needs "
                      "cluster version 0.4: see CLUSTER UPGRADE",
                      USERS_0_3_BYTES_MAX);
        return false;
    }
    struct acl_users again;
    bool reads_back = stored_users_read(node, buffer_slice(out), &again, error);
    acl_users_free(&again);
    return reads_back;
}

static enum host_change text_store(struct node *node, struct slice text, struct buffer *error)
{
    struct cluster *cluster = &node->cluster;
    if (!cluster->consensus->is_lone) {
        struct buffer body = { 0 };
        struct slice base = takes_many_users(node) ? buffer_slice(&cluster->users) : slice_from("");
        user_list_change_encode(base, text, &body);
        bool is_proposed =
            shard_propose_entry(cluster->shard, GROUP_META, ENTRY_META, buffer_slice(&body));
        buffer_free(&body);
        return is_proposed ? HOST_CHANGE_OK : HOST_CHANGE_BUSY;
    }
    user_list_replace(&cluster->users, text);
    int status = cluster->data_dir != NULL ? meta_file_write(cluster) : 0;
    if (status < 0) {
        user_list_replace(&cluster->users, buffer_slice(&node->users_followed));
        data_dir_set_users(cluster->data_dir, buffer_slice(&cluster->users));
        buffer_printf(error, "the meta files cannot be written: %s", strerror(-status));
        return HOST_CHANGE_REFUSED;
    }
    host_users_follow(node);
    return HOST_CHANGE_DONE;
}

static enum host_change host_users_set(struct host *host, const struct acl_users *users,
                                       struct buffer *error)
{
    struct node *node = host->node;
    struct buffer text = { 0 };
    enum host_change change = HOST_CHANGE_REFUSED;
    if (node_is_guarded(node, node->config, users, error) && text_make(node, users, &text, error)) {
        change = text_store(node, buffer_slice(&text), error);
    }
    buffer_free(&text);
    return change;
}

static const char no_file[] =
    "This instance is not configured to use an ACL file. Users that ACL SETUSER makes are kept in "
    "the data directory without one.";

static bool file_read(struct file_job *job)
{
    return own_source_read(&job->config, &job->text, &job->error);
}

static int host_users_load(struct host *host, struct acl_users *out, struct buffer *error)
{
    struct node *node = host->node;
    if (!has_own_users(node->config)) {
        buffer_append_text(error, no_file);
        return -ENOENT;
    }
    struct file_job *job = file_job_await(node, file_read, node->config, slice_from(""));
    if (job == NULL) {
        return HOST_AWAITS_FILES;
    }
    struct buffer text = { 0 };
    *out = (struct acl_users){ .count = 0 };
    bool is_good =
        job->is_good &&
        own_users_parse(node->config, node->acl, buffer_slice(&job->text), out, &text, error) &&
        node_is_guarded(node, node->config, out, error);
    (void)file_job_end(job, error);
    if (is_good) {
        users_file_await(node, buffer_slice(&text));
    } else {
        acl_users_free(out);
    }
    buffer_free(&text);
    return is_good ? 0 : -EINVAL;
}

static bool file_write(struct file_job *job)
{
    const char *path = job->config.aclfile;
    int status = config_text_replace(path, buffer_slice(&job->text));
    if (status < 0) {
        buffer_printf(&job->error, "%s cannot be written: %s", path, strerror(-status));
    }
    return status == 0;
}

static int host_users_save(struct host *host, struct buffer *error)
{
    struct node *node = host->node;
    if (node->config->aclfile[0] == '\0') {
        buffer_append_text(error, no_file);
        return -ENOENT;
    }
    struct buffer text = { 0 };
    acl_users_write(&host->acl->users, &text);
    struct file_job *job = file_job_await(node, file_write, node->config, buffer_slice(&text));
    buffer_free(&text);
    if (job == NULL) {
        return HOST_AWAITS_FILES;
    }
    if (job->is_good) {
        users_file_mark(node, buffer_slice(&job->text));
    }
    return file_job_end(job, error);
}

static bool host_users_is_marked(struct host *host)
{
    return users_file_is_marked(host->node);
}

static uint64_t host_random(struct host *host)
{
    return io_random(((struct node *)host->node)->io);
}

/* Logs a warning if the user `default` has passwords other than requirepass.  A starting node
 * cannot know whether its options or the stored rules are newer. */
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

const struct host_users host_users = {
    .get = host_users_get,
    .set = host_users_set,
    .yield_to = users_file_may_replace,
    .load = host_users_load,
    .save = host_users_save,
    .is_marked = host_users_is_marked,
    .random = host_random,
};

void host_users_init(struct node *node)
{
    node->dispatch.push->acl = node->acl;
    host_users_follow(node);
    warn_of_passwords(node);
}

/*
 * node_tls.c — see node_tls.h.
 */
#include "node/node_tls.h"

#include "config/config_tls.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "node/node.h"
#include "node/node_disk_tier.h"
#include "services/acl/acl.h"
#include "tls/tls_context.h"

static uint64_t fingerprint_of(const struct io_tls_policy *policy)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < IO_ROLES; i++) {
        const struct io_tls_rule *rule = &policy->rules[i];
        sum += rule->accepting != NULL ? rule->accepting->fingerprint : 0;
        sum += rule->dialing != NULL ? rule->dialing->fingerprint : 0;
    }
    return sum;
}

/* Fails the job if the node's links depend on certificates, and the new ones would no longer serve
 * for them. */
static void links_protect(const struct node *node, struct file_job *job)
{
    const struct cluster *cluster = &node->cluster;
    const char *before = io_tls_policy(io_tls_find(node->io))->rules[IO_ROLE_NODE].flaw;
    const char *flaw = job->policy.rules[IO_ROLE_NODE].flaw;
    bool depends = cluster->meta.requires_tls || config_cluster_tls(&job->config) != IO_TLS_NO;
    if (job->is_good && cluster->meta.is_clustered && depends && flaw[0] != '\0' &&
        before[0] == '\0') {
        buffer_printf(&job->error, "the certificates would no longer serve between nodes: %s",
                      flaw);
        job->is_good = false;
    }
}

/* Installs the certificates that the job has loaded, ends the job, and returns whether it
 * succeeded.  An automatic reload is logged only if it changes something. */
static bool files_take(struct node *node, struct file_job *job, bool is_asked_for,
                       struct buffer *error)
{
    struct io_tls *tls = io_tls_find(node->io);
    links_protect(node, job);
    if (job->is_good) {
        if (is_asked_for || node->tls_reload.has_failed ||
            fingerprint_of(&job->policy) != fingerprint_of(io_tls_policy(tls))) {
            link_tls_retry(&node->cluster);
            log_event(node->log, LOG_INFO, "tls_reloaded",
                      LOG_STR("certificate", job->config.tls_cert_file));
        }
        io_tls_set_policy(tls, &job->policy);
        memset(&job->policy, 0, sizeof(job->policy));
        node->tls_reload.has_failed = false;
    }
    return file_job_end(job, error) == 0;
}

static bool read_for_command(struct file_job *job)
{
    return config_tls_load(&job->config, &job->policy, &job->error);
}

/* Loads the certificates for a reload.  Jobs are identified by their function, so a separate
 * function keeps a reload from taking a command's result. */
static bool read_for_reload(struct file_job *job)
{
    return read_for_command(job);
}

/* ── reloading ───────────────────────────────────────────────────────────────────────────────── */

void node_tls_step(struct node *node)
{
    struct tls_reload *reload = &node->tls_reload;
    struct file_job *job =
        reload->is_due ? file_job_await(node, read_for_reload, node->config, slice_from("")) : NULL;
    if (job == NULL) {
        return;
    }
    struct buffer error = { 0 };
    if (!files_take(node, job, reload->is_asked_for, &error)) {
        reload->has_failed = true;
        log_event(node->log, LOG_ERROR, "tls_reload_failed",
                  LOG_SLICE("reason", buffer_slice(&error)),
                  LOG_STR("meaning", "the certificates of before stay in use"));
    }
    link_tls_apply(&node->cluster);
    buffer_free(&error);
    reload->is_due = reload->is_due_again;
    reload->is_due_again = false;
    reload->is_asked_for &= reload->is_due;
}

static void want_reload(struct node *node, bool is_asked_for)
{
    struct tls_reload *reload = &node->tls_reload;
    if (io_tls_find(node->io) != NULL) {
        reload->is_due_again = reload->is_due;
        reload->is_due = true;
        reload->is_asked_for |= is_asked_for;
        node_tls_step(node);
    }
}

void node_tls_reload(struct node *node)
{
    want_reload(node, /* is_asked_for= */ true);
}

void node_tls_tick(struct node *node, uint64_t now_ns)
{
    uint64_t interval_ns = node->config->tls_auto_reload_interval * UINT64_C(1000000000);
    uint64_t *began_ns = &node->tls_reload.interval_began_ns;
    if (interval_ns == 0 || *began_ns == 0) {
        *began_ns = now_ns;
    } else if (now_ns - *began_ns >= interval_ns) {
        *began_ns = now_ns;
        want_reload(node, /* is_asked_for= */ false);
    }
    link_tls_step(&node->cluster);
}

/* ── CONFIG SET ──────────────────────────────────────────────────────────────────────────────── */

/* Finds the next link to or from a member that is up without TLS.  Returns false if there is
 * none. */
static bool plain_link_next(const struct node *node, uint32_t *at, struct peer_link_info *out)
{
    while (node->cluster.peers != NULL && peers_link_next(node->cluster.peers, at, out)) {
        if (out->is_up && !out->is_encrypted && out->number != 0) {
            return true;
        }
    }
    return false;
}

struct change {
    struct node *node;
    bool awaits_files;
};

static bool change_is_guarded(void *owner, const struct config *config, struct buffer *error)
{
    const struct node *node = ((const struct change *)owner)->node;
    return node_is_guarded(node, config, &node->acl->users, error) &&
           node_tier_allows(node, config, error);
}

/* Checks a CONFIG SET of tls- options, and installs the new certificates.  No other validation
 * follows, so a change that passes takes effect. */
static bool change_take(void *owner, const struct config *config, struct buffer *error)
{
    struct change *change = owner;
    struct node *node = change->node;
    struct peer_link_info link;
    uint32_t at = 0;
    if (!change_is_guarded(change, config, error)) {
        return false;
    }
    if (io_tls_find(node->io) == NULL) {
        if (config_has_tls(config)) {
            buffer_append_text(error, "this node was started without TLS: restart it with these "
                                      "options");
        }
        return !config_has_tls(config);
    }
    if (config_cluster_tls(config) == IO_TLS_YES && plain_link_next(node, &at, &link)) {
        buffer_printf(error,
                      "%s is linked without TLS, and would be cut off: set tls-cluster optional on "
                      "all nodes first",
                      link.node);
        return false;
    }
    struct file_job *job = file_job_await(node, read_for_command, config, slice_from(""));
    change->awaits_files = job == NULL;
    return job != NULL && files_take(node, job, /* is_asked_for= */ true, error);
}

int node_tls_config_set(struct node *node, const struct slice *pairs, uint32_t count,
                        struct config_changes *out_changes, struct buffer *error)
{
    bool is_about_tls = false;
    for (uint32_t i = 0; i < count; i++) {
        int id = config_option_find(pairs[2 * (size_t)i]);
        is_about_tls |= id >= 0 && strncmp(config_option_at((enum config_id)id)->name, "tls-",
                                           strlen("tls-")) == 0;
    }
    struct change change = { .node = node };
    int status =
        config_set_if(node->config, pairs, count, is_about_tls ? change_take : change_is_guarded,
                      &change, out_changes, error);
    link_tls_apply(&node->cluster);
    return change.awaits_files ? HOST_AWAITS_FILES : status;
}

void node_tls_facts(const struct node *node, struct host_facts *out)
{
    const struct io_tls *tls = io_tls_find(node->io);
    struct peer_link_info link;
    for (uint32_t at = 0; plain_link_next(node, &at, &link);) {
        out->tls.plain_links++;
    }
    if (tls == NULL) {
        return;
    }
    const struct io_tls_rule *rules = io_tls_policy(tls)->rules;
    const struct tls_context *dialing = rules[IO_ROLE_NODE].dialing;
    const struct tls_context *own = rules[IO_ROLE_CLIENT].accepting;
    own = own != NULL ? own : rules[IO_ROLE_NODE].accepting;
    if (own != NULL) {
        out->tls.expiry_s[HOST_CERTIFICATE_SERVER] = own->expiry_s;
        out->tls.expiry_s[HOST_CERTIFICATE_AUTHORITY] = own->authority_expiry_s;
    }
    if (dialing != NULL && rules[IO_ROLE_NODE].mode != IO_TLS_NO &&
        node->config->tls_client_cert_file[0] != '\0') {
        out->tls.expiry_s[HOST_CERTIFICATE_CLIENT] = dialing->expiry_s;
    }
    out->tls.port = node->config->tls_port;
    out->tls.connections = io_tls_stats(tls)->connections;
    out->tls.handshakes = io_tls_stats(tls)->handshakes;
    out->tls.handshakes_failed = io_tls_stats(tls)->handshakes_failed;
    out->tls.has_reload_failed = node->tls_reload.has_failed;
}

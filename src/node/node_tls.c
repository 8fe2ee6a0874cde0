/*
 * node_tls.c — see node_tls.h.
 */
#include "node/node_tls.h"

#include "config/config_tls.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "node/node.h"
#include "node/node_tier.h"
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

/* What nobody has asked for is logged only if it changes something. */
static bool files_load(struct node *node, const struct config *config, bool is_asked_for,
                       struct buffer *error)
{
    struct io_tls *tls = io_tls_find(node->io);
    struct io_tls_policy policy;
    if (!config_tls_load(config, &policy, error)) {
        return false;
    }
    if (is_asked_for || node->has_tls_reload_failed ||
        fingerprint_of(&policy) != fingerprint_of(io_tls_policy(tls))) {
        log_event(node->log, LOG_INFO, "tls_reloaded",
                  LOG_STR("certificate", config->tls_cert_file));
    }
    io_tls_set_policy(tls, &policy);
    node->has_tls_reload_failed = false;
    return true;
}

static void reload(struct node *node, bool is_asked_for)
{
    struct buffer error = { 0 };
    if (io_tls_find(node->io) != NULL && !files_load(node, node->config, is_asked_for, &error)) {
        node->has_tls_reload_failed = true;
        log_event(node->log, LOG_ERROR, "tls_reload_failed",
                  LOG_SLICE("reason", buffer_slice(&error)),
                  LOG_STR("meaning", "the certificates of before stay in use"));
    }
    buffer_free(&error);
}

void node_tls_reload(struct node *node)
{
    reload(node, /* is_asked_for= */ true);
}

void node_tls_tick(struct node *node, uint64_t now_ns)
{
    uint64_t interval_ns = node->config->tls_auto_reload_interval * UINT64_C(1000000000);
    if (interval_ns == 0 || node->tls_interval_began_ns == 0) {
        node->tls_interval_began_ns = now_ns;
    } else if (now_ns - node->tls_interval_began_ns >= interval_ns) {
        node->tls_interval_began_ns = now_ns;
        reload(node, /* is_asked_for= */ false);
    }
}

/* The next link to or from a member that is up without TLS. */
static bool plain_link_next(const struct node *node, uint32_t *at, struct peer_link_info *out)
{
    while (node->cluster.peers != NULL && peers_link_next(node->cluster.peers, at, out)) {
        if (out->is_up && !out->is_encrypted && out->number != 0) {
            return true;
        }
    }
    return false;
}

static bool change_is_guarded(void *owner, const struct config *config, struct buffer *error)
{
    const struct node *node = owner;
    return node_is_guarded(node, config, &node->acl->users, error) &&
           node_tier_allows(node, config, error);
}

/* The last check of a CONFIG SET: what passes it is in force. */
static bool change_take(void *owner, const struct config *config, struct buffer *error)
{
    struct node *node = owner;
    struct peer_link_info link;
    uint32_t at = 0;
    if (!change_is_guarded(node, config, error)) {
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
    return files_load(node, config, /* is_asked_for= */ true, error);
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
    enum io_tls_mode before = config_cluster_tls(node->config);
    int status =
        config_set_if(node->config, pairs, count, is_about_tls ? change_take : change_is_guarded,
                      node, out_changes, error);
    enum io_tls_mode now = config_cluster_tls(node->config);
    if (now != before && now != IO_TLS_NO && node->cluster.peers != NULL) {
        peers_close_plain(node->cluster.peers);
    }
    return status;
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
    if (dialing != NULL && node->config->tls_client_cert_file[0] != '\0') {
        out->tls.expiry_s[HOST_CERTIFICATE_CLIENT] = dialing->expiry_s;
    }
    out->tls.port = node->config->tls_port;
    out->tls.connections = io_tls_stats(tls)->connections;
    out->tls.handshakes = io_tls_stats(tls)->handshakes;
    out->tls.handshakes_failed = io_tls_stats(tls)->handshakes_failed;
    out->tls.has_reload_failed = node->has_tls_reload_failed;
}

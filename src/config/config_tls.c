/*
 * config_tls.c — see config_tls.h.
 */
#include "config/config_tls.h"

#include "tls/tls_context.h"

#include <stdio.h>

/* The errors for peers that connect without TLS, each in the protocol of its port. */
static const char *const refusals[IO_ROLES] = {
    [IO_ROLE_CLIENT] = "-ERR this port speaks TLS only\r\n",
    [IO_ROLE_CLIENT_TLS] = "-ERR this port speaks TLS only\r\n",
    [IO_ROLE_MONITOR] = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 26\r\n"
                        "\r\nthis port speaks TLS only\n",
    [IO_ROLE_NODE] = "{\"success\":false,\"error\":\"this node speaks TLS only (tls-cluster yes)\","
                     "\"code\":\"TLS\"}\n",
};

/* These texts are for nodes that speak only TLS although no option says so. */
static const char refusal_unasked[] =
    "{\"success\":false,\"error\":\"this node speaks TLS only, because of port 0: give the dialing "
    "node certificates and tls-cluster yes\",\"code\":\"TLS\"}\n";
static const char refusal_unfit[] =
    "{\"success\":false,\"error\":\"this node speaks TLS only, because of port 0, and its "
    "certificates do not serve between nodes: give it others, or tls-cluster no\","
    "\"code\":\"TLS\"}\n";
static const char unspoken_unasked[] =
    "the other side does not speak TLS on this port, which port 0 asks of nodes too: see its log, "
    "or allow plain links with tls-cluster optional or no";

bool config_has_tls(const struct config *config)
{
    return config->tls_port != 0 || config_cluster_tls(config) != IO_TLS_NO;
}

bool config_has_plain_port(const struct config *config)
{
    return config->port != 0 || (config->tls_port == 0 && config->unixsocket[0] == '\0');
}

uint16_t config_client_port(const struct config *config)
{
    return config_has_plain_port(config) ? config->port : config->tls_port;
}

static bool is_written_out(const struct config *config)
{
    return config->source[CONFIG_ID_tls_cluster] != SOURCE_DEFAULT;
}

enum io_tls_mode config_cluster_tls(const struct config *config)
{
    enum io_tls_mode mode =
        is_written_out(config) ? (enum io_tls_mode)config->tls_cluster : IO_TLS_NO;
    return mode == IO_TLS_NO && config->tls_replication ? IO_TLS_YES : mode;
}

bool config_leaves_cluster_tls_open(const struct config *config)
{
    return config->tls_port != 0 && !is_written_out(config) && !config->tls_replication;
}

bool config_implies_cluster_tls(const struct config *config)
{
    return config_leaves_cluster_tls_open(config) && !config_has_plain_port(config);
}

void config_show_cluster_tls(struct config *config, enum io_tls_mode mode)
{
    if (!is_written_out(config)) {
        config->tls_cluster = config_leaves_cluster_tls_open(config) ? mode : IO_TLS_NO;
    }
}

bool config_demands_certificates(const struct config *config)
{
    return config->port == 0 && config->tls_port != 0 && config->tls_auth_clients == TLS_VERIFY_YES;
}

/* ── consistency checks ──────────────────────────────────────────────────────────────────────── */

static const char no_authority[] = "tls-ca-cert-file: is needed to verify other nodes";

static bool has_authority(const struct config *config)
{
    return config->tls_ca_cert_file[0] != '\0' || config->tls_ca_cert_dir[0] != '\0';
}

static const char *conflict(const struct config *config)
{
    uint16_t port = config->tls_port;
    if (port != 0 && (port == config->port || port == config->slot_port ||
                      port == config->metrics_port || port == config_cluster_port(config))) {
        return "tls-port: must differ from port, slot-port, metrics-port and cluster-port; port 0 "
               "closes the plain port";
    }
    if (config->tls_cert_file[0] == '\0' || config->tls_key_file[0] == '\0') {
        return "tls-cert-file and tls-key-file: TLS needs both; 'minidb-cli certificates' makes "
               "them";
    }
    if ((config->tls_client_cert_file[0] == '\0') != (config->tls_client_key_file[0] == '\0')) {
        return "tls-client-cert-file and tls-client-key-file: set both, or neither";
    }
    if (!has_authority(config) && config_cluster_tls(config) != IO_TLS_NO) {
        return no_authority;
    }
    if (!has_authority(config) && config->tls_auth_clients != TLS_VERIFY_NO) {
        return "tls-ca-cert-file: is needed to verify clients, unless tls-auth-clients is no";
    }
    return NULL;
}

bool config_tls_ok(const struct config *config, struct buffer *error)
{
    const char *text = config_has_tls(config) ? conflict(config) : NULL;
    if (text != NULL) {
        buffer_append_text(error, text);
    }
    return text == NULL;
}

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

static struct tls_settings server_settings(const struct config *config, enum tls_verify verify)
{
    return (struct tls_settings){
        .is_server = true,
        .cert_file = config->tls_cert_file,
        .key_file = config->tls_key_file,
        .key_password = config->tls_key_file_pass,
        .ca_file = config->tls_ca_cert_file,
        .ca_dir = config->tls_ca_cert_dir,
        .verify = verify,
        .protocols = config->tls_protocols,
        .ciphers = config->tls_ciphers,
        .ciphersuites = config->tls_ciphersuites,
        .dh_params_file = config->tls_dh_params_file,
        .prefers_server_ciphers = config->tls_prefer_server_ciphers,
        .caches_sessions = config->tls_session_caching,
        .session_cache_size = config->tls_session_cache_size,
        .session_timeout_s = config->tls_session_cache_timeout,
    };
}

/* Loads the TLS rules for the client ports and metrics-port.  metrics-port needs no password, so it
 * needs no client certificate either. */
static bool clients_load(const struct config *config, struct io_tls_rule *rules,
                         struct buffer *error)
{
    static const enum io_role roles[] = { IO_ROLE_CLIENT_TLS, IO_ROLE_CLIENT, IO_ROLE_MONITOR };
    for (size_t i = 0; i < ARRAY_COUNT(roles); i++) {
        struct io_tls_rule *rule = &rules[roles[i]];
        struct tls_settings settings = server_settings(
            config, roles[i] == IO_ROLE_MONITOR ? TLS_VERIFY_NO
                                                : (enum tls_verify)config->tls_auth_clients);
        bool takes_plain = roles[i] != IO_ROLE_CLIENT_TLS && config_has_plain_port(config);
        rule->mode = takes_plain ? IO_TLS_OPTIONAL : IO_TLS_YES;
        rule->refusal = refusals[roles[i]];
        rule->accepting = tls_context_new(&settings, error);
        if (rule->accepting == NULL) {
            return false;
        }
    }
    return true;
}

/* Loads the TLS contexts for the cluster port, which must not admit a client's certificate from the
 * same authority.  If nodes dial with separate client certificates, or certificates list no key
 * usages, only tls-cluster-name tells nodes from clients. */
static bool contexts_load(const struct config *config, struct io_tls_rule *rule,
                          struct buffer *error)
{
    bool has_second = config->tls_client_cert_file[0] != '\0';
    struct tls_settings settings = server_settings(config, TLS_VERIFY_YES);
    settings.caches_sessions = false;
    settings.usage = has_second                            ? TLS_USAGE_CLIENT
                     : config->tls_cluster_name[0] != '\0' ? TLS_USAGE_SERVER
                                                           : TLS_USAGE_NAMES_SERVER;
    (void)snprintf(rule->name, sizeof(rule->name), "%s", config->tls_cluster_name);
    rule->accepting = tls_context_new(&settings, error);
    settings.is_server = false;
    settings.usage = TLS_USAGE_CLIENT;
    if (has_second) {
        settings.cert_file = config->tls_client_cert_file;
        settings.key_file = config->tls_client_key_file;
        settings.key_password = config->tls_client_key_file_pass;
    }
    rule->dialing = rule->accepting != NULL ? tls_context_new(&settings, error) : NULL;
    return rule->dialing != NULL;
}

/* Returns the file of a certificate that other nodes would refuse, and notes the reason as the
 * rule's flaw.  Returns NULL if they would accept both. */
static const char *flaw_find(const struct config *config, struct io_tls_rule *rule)
{
    CLEANUP(buffer_free) struct buffer why = { 0 };
    const char *shared = rule->name[0] != '\0' ? rule->name : NULL;
    const char *name = shared != NULL ? shared : config_announce_host(config);
    const char *file = NULL;
    if (!tls_context_is_trusted(rule->accepting, name, &why)) {
        file = config->tls_cert_file;
    } else if (!tls_context_is_trusted(rule->dialing, shared, &why)) {
        bool has_second = config->tls_client_cert_file[0] != '\0';
        file = has_second ? config->tls_client_cert_file : config->tls_cert_file;
    }
    if (file != NULL) {
        (void)snprintf(rule->flaw, sizeof(rule->flaw), "%.*s", (int)why.size, why.data);
    }
    return file;
}

/* Loads the rule for the cluster port where the options ask for TLS. */
static bool nodes_load(const struct config *config, struct io_tls_rule *rule, struct buffer *error)
{
    rule->mode = config_cluster_tls(config);
    rule->refusal = refusals[IO_ROLE_NODE];
    if (!contexts_load(config, rule, error)) {
        return false;
    }
    const char *file = flaw_find(config, rule);
    if (file != NULL && config_wants_cluster(config)) {
        buffer_printf(error, "%s: other nodes would refuse it: %s", file, rule->flaw);
        return false;
    }
    return true;
}

/* Loads the rule for the cluster port where the options leave TLS open.  That never fails: the rule
 * has either its contexts or a flaw.  Its mode holds until the node has read its meta file. */
static void nodes_try(const struct config *config, struct io_tls_rule *rule)
{
    CLEANUP(buffer_free) struct buffer why = { 0 };
    if (!has_authority(config)) {
        (void)snprintf(rule->flaw, sizeof(rule->flaw), "%s", no_authority);
    } else if (!contexts_load(config, rule, &why)) {
        (void)snprintf(rule->flaw, sizeof(rule->flaw), "%.*s", (int)why.size, why.data);
    } else {
        (void)flaw_find(config, rule);
    }
    bool is_fit = rule->flaw[0] == '\0';
    if (!is_fit) {
        tls_context_release(rule->accepting);
        tls_context_release(rule->dialing);
        rule->accepting = rule->dialing = NULL;
    }
    rule->mode = is_fit && config_implies_cluster_tls(config) ? IO_TLS_OPTIONAL : IO_TLS_NO;
    rule->refusal = is_fit ? refusal_unasked : refusal_unfit;
    rule->unspoken = unspoken_unasked;
}

bool config_tls_load(const struct config *config, struct io_tls_policy *out_policy,
                     struct buffer *error)
{
    memset(out_policy, 0, sizeof(*out_policy));
    bool is_good = (config->tls_port == 0 || clients_load(config, out_policy->rules, error)) &&
                   (config_cluster_tls(config) == IO_TLS_NO ||
                    nodes_load(config, &out_policy->rules[IO_ROLE_NODE], error));
    if (!is_good) {
        io_tls_policy_release(out_policy);
    } else if (config_leaves_cluster_tls_open(config)) {
        nodes_try(config, &out_policy->rules[IO_ROLE_NODE]);
    }
    return is_good;
}

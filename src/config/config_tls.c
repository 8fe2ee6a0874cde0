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

enum io_tls_mode config_cluster_tls(const struct config *config)
{
    bool is_by_replication = config->tls_cluster == IO_TLS_NO && config->tls_replication;
    return is_by_replication ? IO_TLS_YES : (enum io_tls_mode)config->tls_cluster;
}

bool config_demands_certificates(const struct config *config)
{
    return config->port == 0 && config->tls_port != 0 && config->tls_auth_clients == TLS_VERIFY_YES;
}

/* ── consistency checks ──────────────────────────────────────────────────────────────────────── */

static const char *conflict(const struct config *config)
{
    uint16_t port = config->tls_port;
    bool has_authority = config->tls_ca_cert_file[0] != '\0' || config->tls_ca_cert_dir[0] != '\0';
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
    if (!has_authority && config_cluster_tls(config) != IO_TLS_NO) {
        return "tls-ca-cert-file: is needed to verify other nodes";
    }
    if (!has_authority && config->tls_auth_clients != TLS_VERIFY_NO) {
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

/* Returns true if other nodes would accept this node's certificate, so that a bad one is reported
 * when it is loaded. */
static bool would_be_taken(const struct tls_context *context, const char *file, const char *name,
                           struct buffer *error)
{
    size_t before = error->size;
    buffer_printf(error, "%s: other nodes would refuse it: ", file);
    bool is_good = tls_context_is_trusted(context, name, error);
    error->size = is_good ? before : error->size;
    return is_good;
}

/* Loads the TLS rule for the cluster port, which must not admit a client's certificate from the
 * same authority.  If nodes dial with separate client certificates, or certificates list no key
 * usages, only tls-cluster-name tells nodes from clients. */
static bool nodes_load(const struct config *config, struct io_tls_rule *rule, struct buffer *error)
{
    bool has_second = config->tls_client_cert_file[0] != '\0';
    struct tls_settings settings = server_settings(config, TLS_VERIFY_YES);
    settings.caches_sessions = false;
    settings.usage = has_second                            ? TLS_USAGE_CLIENT
                     : config->tls_cluster_name[0] != '\0' ? TLS_USAGE_SERVER
                                                           : TLS_USAGE_NAMES_SERVER;
    rule->mode = config_cluster_tls(config);
    rule->refusal = refusals[IO_ROLE_NODE];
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
    if (rule->dialing == NULL || !config_wants_cluster(config)) {
        return rule->dialing != NULL;
    }
    const char *shared = rule->name[0] != '\0' ? rule->name : NULL;
    return would_be_taken(rule->accepting, config->tls_cert_file,
                          shared != NULL ? shared : config_announce_host(config), error) &&
           would_be_taken(rule->dialing, settings.cert_file, shared, error);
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
    }
    return is_good;
}

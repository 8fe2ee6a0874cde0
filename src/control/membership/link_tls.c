/*
 * link_tls.c — see link_tls.h.  Order: the mode, requiring TLS for good, the upgrade.
 */
#include "control/membership/link_tls.h"

#include "base/crc32c.h"
#include "base/features.h"
#include "config/config_tls.h"
#include "control/cluster.h"
#include "io/log.h"
#include "network/peer/peers.h"

#include <stdio.h>

static bool is_other(const struct cluster *cluster, const struct member *member)
{
    return member->state != MEMBER_LEFT && strcmp(member->id, cluster->meta.node_id) != 0;
}

/* A member's list is empty until its data is loaded. */
static bool is_alone(const struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        if (is_other(cluster, &cluster->members.items[i])) {
            return false;
        }
    }
    return !cluster->meta.is_clustered || cluster->members.count > 0;
}

static bool is_upgraded(const struct cluster *cluster)
{
    return feature_is_on(cluster->meta.cluster_version, FEATURE_REQUIRED_TLS);
}

/* ── the mode ────────────────────────────────────────────────────────────────────────────────── */

static enum io_tls_mode mode_of(const struct cluster *cluster, bool is_fit)
{
    const struct config *config = cluster->config;
    if (!config_leaves_cluster_tls_open(config)) {
        return config_cluster_tls(config);
    }
    if (cluster->meta.requires_tls) {
        return IO_TLS_YES;
    }
    if (!config_implies_cluster_tls(config)) {
        return IO_TLS_NO;
    }
    if (!cluster_has_id(cluster) || (is_alone(cluster) && is_upgraded(cluster))) {
        return IO_TLS_YES;
    }
    return is_fit ? IO_TLS_OPTIONAL : IO_TLS_NO;
}

/* Copies a reason that goes to other nodes, or comes from one, as a line of printable ASCII. */
static void trouble_copy(char out[PEER_TLS_TROUBLE_BYTES], const char *text)
{
    (void)snprintf(out, PEER_TLS_TROUBLE_BYTES, "%s", text);
    for (char *at = out; *at != '\0'; at++) {
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    }
}

static void trouble_log(const struct cluster *cluster)
{
    bool has_others = !cluster_has_id(cluster) || !is_alone(cluster);
    log_event(cluster->log, has_others ? LOG_WARN : LOG_INFO, "tls_unfit",
              LOG_STR("reason", cluster->tls.trouble),
              LOG_STR("meaning", "to link nodes, give them certificates that serve between nodes, "
                                 "or set tls-cluster no on all of them"));
}

/* Tells the other nodes what this one speaks, if that has changed. */
static void state_tell(struct cluster *cluster, const char *flaw)
{
    struct link_tls *own = &cluster->tls;
    const char *failure = cluster->peers != NULL ? peers_tls_failure(cluster->peers) : "";
    char trouble[PEER_TLS_TROUBLE_BYTES];
    trouble_copy(trouble, flaw[0] != '\0' ? flaw : failure);
    enum peer_tls state = trouble[0] != '\0'             ? PEER_TLS_UNFIT
                          : own->mode == IO_TLS_YES      ? PEER_TLS_REQUIRED
                          : own->mode == IO_TLS_OPTIONAL ? PEER_TLS_OFFERED
                                                         : PEER_TLS_NONE;
    if (state != own->state || strcmp(trouble, own->trouble) != 0) {
        own->state = state;
        memcpy(own->trouble, trouble, sizeof(trouble));
        cluster_say_hello(cluster);
        if (state == PEER_TLS_UNFIT) {
            trouble_log(cluster);
        }
    }
}

void link_tls_apply(struct cluster *cluster)
{
    struct io_tls *tls = io_tls_find(cluster->io);
    if (tls == NULL) {
        return;
    }
    struct config *config = cluster->config;
    const char *flaw = io_tls_policy(tls)->rules[IO_ROLE_NODE].flaw;
    enum io_tls_mode mode = mode_of(cluster, /* is_fit= */ flaw[0] == '\0');
    bool is_open = config_leaves_cluster_tls_open(config);
    bool minds_flaw = is_open && (mode != IO_TLS_NO || config_implies_cluster_tls(config));
    flaw = minds_flaw ? flaw : "";
    uint32_t sum = crc32c(0, flaw, strlen(flaw));
    io_tls_set_mode(tls, IO_ROLE_NODE, mode);
    config_show_cluster_tls(config, mode);
    if (cluster->peers != NULL) {
        peers_allow_tls_fallback(cluster->peers, is_open && mode == IO_TLS_OPTIONAL);
        /* Only a new greeting carries a new reason to the others. */
        if ((mode != cluster->tls.mode && mode != IO_TLS_NO) ||
            (sum != cluster->tls.flaw && sum != 0)) {
            peers_close_plain(cluster->peers);
        }
    }
    cluster->tls.mode = (uint8_t)mode;
    cluster->tls.flaw = sum;
    state_tell(cluster, flaw);
}

void link_tls_retry(struct cluster *cluster)
{
    if (cluster->peers != NULL && peers_tls_failure(cluster->peers)[0] != '\0') {
        peers_close_plain(cluster->peers);
    }
}

/* ── requiring TLS for good ──────────────────────────────────────────────────────────────────── */

/* Returns true if no member depends on plain links.  Among many members, links exist only while
 * they are asked for, so a member that is known to depend on them spares the links to the rest. */
static bool all_speak_tls(const struct cluster *cluster)
{
    struct peers *peers = cluster->peers;
    uint64_t plain = 0;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        const struct peer_hello *hello =
            peers_hello(peers, peers_linked(peers, member->number, PEER_RAFT));
        if (hello == NULL || !is_other(cluster, member)) {
            continue;
        }
        if (hello->tls == PEER_TLS_REQUIRED) {
            return true;
        }
        plain = hello->tls != PEER_TLS_OFFERED ? member->number : plain;
    }
    if (plain != 0) {
        (void)peers_link(peers, plain, PEER_RAFT);
        return false;
    }
    bool are_all_heard = true;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (is_other(cluster, member)) {
            are_all_heard &= peers_link(peers, member->number, PEER_RAFT) != 0;
        }
    }
    return are_all_heard;
}

static bool is_to_require(const struct cluster *cluster)
{
    const struct config *config = cluster->config;
    if (!cluster->meta.is_clustered) {
        return false;
    }
    if (cluster->meta.requires_tls) {
        return config_leaves_cluster_tls_open(config) || config_cluster_tls(config) == IO_TLS_YES;
    }
    return config_implies_cluster_tls(config) && is_upgraded(cluster) &&
           cluster->tls.state != PEER_TLS_UNFIT && all_speak_tls(cluster);
}

void link_tls_step(struct cluster *cluster)
{
    link_tls_apply(cluster);
    if (cluster->meta.is_outside || is_to_require(cluster) == cluster->meta.requires_tls) {
        return;
    }
    cluster->meta.requires_tls = !cluster->meta.requires_tls;
    int status = meta_file_write(cluster);
    /* A failure is logged, and the next write of the meta file makes up for it. */
    (void)status;
    if (cluster->meta.requires_tls) {
        log_event(cluster->log, LOG_INFO, "tls_required",
                  LOG_STR("meaning", "all members speak TLS, so plain links are refused"));
    }
    link_tls_apply(cluster);
}

void link_tls_on_founding(struct cluster *cluster)
{
    cluster->meta.requires_tls =
        config_implies_cluster_tls(cluster->config) && cluster->tls.mode == IO_TLS_YES;
}

void link_tls_on_welcome(struct cluster *cluster, const struct peer_hello *seed)
{
    cluster->meta.requires_tls |= config_implies_cluster_tls(cluster->config) &&
                                  seed->tls == PEER_TLS_REQUIRED &&
                                  feature_is_on(seed->cluster_version, FEATURE_REQUIRED_TLS);
}

/* ── the upgrade ─────────────────────────────────────────────────────────────────────────────── */

/* A member that is meant to have plain links keeps them open at all members, whatever their
 * certificates are.  Members that are not heard hold the upgrade anyway. */
bool link_tls_holds_upgrade(const struct cluster *cluster, struct buffer *advice)
{
    CLEANUP(buffer_free) struct buffer unfit = { 0 };
    char reason[PEER_TLS_TROUBLE_BYTES] = "";
    const char *whose = NULL;
    if (cluster->tls.state == PEER_TLS_NONE || is_alone(cluster)) {
        return false;
    }
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        const struct peer_hello *hello =
            peers_hello(cluster->peers, peers_linked(cluster->peers, member->number, PEER_RAFT));
        bool is_self = strcmp(member->id, cluster->meta.node_id) == 0;
        if (member->state == MEMBER_LEFT || (hello == NULL && !is_self)) {
            continue;
        }
        uint16_t state = is_self ? cluster->tls.state : hello->tls;
        if (state == PEER_TLS_NONE) {
            return false;
        }
        if (state == PEER_TLS_UNFIT) {
            buffer_printf(&unfit, "%s%s", unfit.size > 0 ? ", " : "", member->id);
        }
        if (state == PEER_TLS_UNFIT && reason[0] == '\0') {
            trouble_copy(reason, is_self ? cluster->tls.trouble : hello->tls_trouble);
            whose = member->id;
        }
    }
    if (whose != NULL) {
        buffer_printf(advice,
                      "give %.*s certificates that serve between nodes (%s: %s), or set "
                      "tls-cluster no on all nodes, ",
                      (int)unfit.size, unfit.data, whose,
                      reason[0] != '\0' ? reason : "see tls_unfit in its log");
    }
    return whose != NULL;
}

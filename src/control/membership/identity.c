/*
 * identity.c — see identity.h.
 */
#include "control/membership/identity.h"

#include "base/assert.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/membership/join_wire.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "network/peer/peers.h"
#include "partition/recovery/recovery.h"
#include "replication/consensus.h"

#include <errno.h>
#include <stdio.h>

enum {
    ASK_AROUND_MS = 1000, /* a member that is there has said HELLO by then */
    COPY_LOG_MS = 60000,  /* a copy says so often whom it waits for */
};

/* The log is a copy, or went back: what it promises from now on it promises under
 * another incarnation, which the others have to admit.  False: it votes alone, and there is nobody
 * to ask.  *out_status < 0: the disk failed. */
static bool cluster_renounce(struct cluster *cluster, const char *reason, int *out_status)
{
    struct data_dir_meta *meta = &cluster->meta;
    struct members members;
    *out_status = 0;
    bool votes_alone = !meta->is_clustered ||
                       !members_decode(&members, slice_make(meta->members, meta->members_size)) ||
                       raft_config_is_alone(&members.config, members_number(meta->node_id));
    log_event(
        cluster->log, votes_alone && !meta->is_clustered ? LOG_INFO : LOG_WARN, "log_renounced",
        LOG_STR("reason", reason),
        LOG_STR("meaning",
                votes_alone
                    ? "nobody else votes: it goes on with what it has, unless a member knows better"
                    : "it neither votes nor counts until a majority of the "
                      "others has admitted it"));
    if (votes_alone) {
        return false;
    }
    cluster->config->data_moved = false; /* it was said of the directory as it was found */
    meta->incarnation = io_random(cluster->io) | 1;
    meta->is_outside = true;
    *out_status = data_dir_write(cluster->data_dir, meta);
    return true;
}

/* A copy that has waited in vain is the original after all.  It has promised nothing meanwhile. */
static void take_incarnation_back(struct data_dir_meta *meta)
{
    struct members members;
    if (!meta->is_outside ||
        !members_decode(&members, slice_make(meta->members, meta->members_size))) {
        return;
    }
    const struct member *self = members_find(&members, members_number(meta->node_id));
    if (self != NULL) {
        meta->incarnation = self->incarnation;
        meta->is_outside = false;
    }
}

int cluster_look_at_copy(struct cluster *cluster, char *error, size_t error_size)
{
    struct data_dir_meta *meta = &cluster->meta;
    const char *path = cluster->config->data_dir;
    struct members members;
    int status = 0;
    if (cluster->config->data_moved) {
        log_event(cluster->log, LOG_WARN, "data_moved",
                  LOG_STR("meaning", "a copy of this directory is taken for the original: start "
                                     "without the option from now on"));
        take_incarnation_back(meta);
        return 0;
    }
    if (!data_dir_is_copied(cluster->data_dir)) {
        return 0;
    }
    /* With fewer than three replicas the others are no majority of any partition that it holds. */
    if (meta->is_clustered && !meta->is_outside &&
        members_decode(&members, slice_make(meta->members, meta->members_size)) &&
        members.count >= MEMBERS_SAFE &&
        members.settings.values[SETTING_REPLICATION_FACTOR] < MEMBERS_SAFE) {
        (void)snprintf(error, error_size,
                       "%s is a copy, and with replication-factor %u its partitions cannot do "
                       "without the original. If that is gone for good and has not run since, "
                       "start with --data-moved yes",
                       path, (unsigned)members.settings.values[SETTING_REPLICATION_FACTOR]);
        return -EINVAL;
    }
    if (!cluster_renounce(cluster, "this data directory is a copy", &status)) {
        meta->stays_copy = meta->is_clustered;
    } else if (status < 0) {
        (void)snprintf(error, error_size, "%s: cannot write: %s", path, strerror(-status));
    }
    return status;
}

/* While this node alone decides who belongs, nobody can know a later list than its log has.  It
 * cannot renounce then: it has elected itself already, in terms that others have used. */
void cluster_look_at_epoch(struct cluster *cluster, uint64_t epoch)
{
    const struct replica *replica = consensus_replica(cluster->consensus, GROUP_META);
    uint64_t known = cluster->members.epoch;
    uint64_t at = 0;
    if (LIKELY(epoch <= known) || raft_is_suspect(replica->raft) || cluster->meta.is_outside ||
        !raft_config_is_alone(raft_config(replica->raft, &at), cluster->consensus->options.node)) {
        return;
    }
    for (at = replica->applied + 1; at <= raft_last_index(replica->raft); at++) {
        uint64_t term = 0;
        uint8_t kind = 0;
        known += !raft_entry_at(replica->raft, at, &term, &kind) || kind != ENTRY_NOOP;
    }
    if (epoch > known && !cluster->has_given_way) {
        log_event(cluster->log, LOG_ERROR, "data_outdated",
                  LOG_STR("meaning",
                          "this data directory is from a time when the node alone "
                          "voted, and the cluster has changed since. Keep it. If other "
                          "nodes vote now, start with an empty one and --seed; if none "
                          "does, start the node that has most with --force-new-cluster"));
        cluster->has_given_way = true;
    }
}

void cluster_look_at_force(struct cluster *cluster)
{
    struct data_dir_meta *meta = &cluster->meta;
    bool is_told = cluster->config->force_new_cluster;
    if (is_told && (meta->has_refounded || !meta->is_clustered)) {
        log_event(cluster->log, LOG_WARN, "force_new_cluster_ignored",
                  LOG_STR("reason",
                          meta->has_refounded
                              ? "an earlier start has had it; it acts again after one without it"
                              : "this node is no member of a cluster"));
    }
    cluster->refounds = is_told && meta->is_clustered && !meta->has_refounded;
    /* An option that was ignored must not strike at a later start, when the node is a member. */
    meta->has_refounded = is_told && !cluster->refounds;
    if (cluster->refounds) { /* until that is done it is a stranger to the old one */
        meta->incarnation = io_random(cluster->io) | 1;
        meta->is_outside = true;
    }
}

int cluster_refound(struct cluster *cluster)
{
    struct data_dir_meta *meta = &cluster->meta;
    struct members before = cluster->members;
    struct member self;
    cluster_self(cluster, &self);
    members_found(&cluster->members, &self);
    cluster->members.epoch = before.epoch + 1;
    cluster->members.settings = before.settings;
    cluster->members.was_on_demand = before.was_on_demand;
    cluster->members.layout = before.layout;
    cluster->members.attempt.number = before.attempt.number;
    cluster->members.upgraded_to = before.upgraded_to;
    cluster->members.index = before.index;
    cluster->members.term = before.term;
    for (size_t i = 0; i < sizeof(meta->cluster_id); i += sizeof(uint64_t)) {
        uint64_t random = io_random(cluster->io) | 1;
        memcpy(meta->cluster_id + i, &random, sizeof(random));
    }
    meta->refounded_sequence = aof_stats(cluster->shard->aof).next_sequence;
    meta->has_refounded = true;
    meta->is_outside = false;
    log_event(cluster->log, LOG_WARN, "cluster_refounded", LOG_U64("members_before", before.count),
              LOG_STR("meaning", "this node's data is a new cluster's; the old one is another"));
    return meta_file_write(cluster);
}

int cluster_admitted(struct cluster *cluster, const struct join_welcome *welcome)
{
    ASSERT(cluster->meta.is_outside);
    struct members before = cluster->members;
    cluster->members = welcome->members;
    cluster->members.upgraded_to = welcome->cluster_version;
    cluster->meta.is_outside = false;
    int status = -EIO;
    if (upgrade_follow(cluster)) {
        /* The latest users; they may stay, as they are newer than either list of members. */
        user_list_replace(&cluster->users, welcome->users);
        status = meta_file_write(cluster);
    }
    if (status < 0) {
        cluster->members = before;
        cluster->meta.is_outside = true;
        return status;
    }
    log_event(cluster->log, LOG_INFO, "admitted", LOG_U64("members", cluster->members.count));
    cluster->begins_again = true;
    return 0;
}

/* It votes alone, and a member that learns has seen more of its log than is here.  Or that member
 * has gone on without it, by CLUSTER RECOVER, which then must not be sent again. */
static void give_way_to_other(struct cluster *cluster, const char *verdict)
{
    const char *meaning =
        strstr(verdict, PEER_REPLACED_TEXT) != NULL
            ? "this node alone votes, but another one has given it up and gone on without it, so "
              "each may have acknowledged writes that the other lacks. Move this data directory "
              "aside, and start with an empty one and --seed. RECOVERY.md says how to get keys "
              "back from it"
            : "this node alone votes, and another one has writes that this data directory lacks. "
              "To keep them, send CLUSTER RECOVER with this node's name to the other one; to drop "
              "them, start with --data-moved yes";
    if (!cluster->has_given_way) {
        log_event(cluster->log, LOG_ERROR, "data_outdated", LOG_STR("meaning", meaning));
    }
    cluster->has_given_way = true;
}

/* Damage shortens a log, too, and only the replicas that it has hit are suspect.  A copy is behind
 * in all of them, damaged or not. */
static bool may_be_damage(const struct cluster *cluster)
{
    return !cluster->meta.stays_copy && !recovery_is_settled(cluster->consensus);
}

void cluster_hear_verdict(struct cluster *cluster)
{
    const char *text = "";
    int status = 0;
    switch (peers_verdict(cluster->peers, &text)) {
    case PEER_VERDICT_NONE:
        break;
    case PEER_VERDICT_REMOVED:
        cluster_leave_check(cluster);
        break;
    case PEER_VERDICT_TWIN:
        /* Otherwise the other one came later, and is told so. */
        if (cluster->meta.is_outside || !cluster_has_asked_around(cluster)) {
            cluster_give_way(cluster, text);
        }
        break;
    case PEER_VERDICT_BACK:
        if (cluster->begins_again || cluster->log_began == PEER_SYNCED_MAX) {
            break;
        }
        cluster->begins_again = cluster_renounce(cluster, text, &status);
        if (status < 0) {
            log_event(cluster->log, LOG_ERROR, "meta_write_failed", LOG_ERRNO("error", status));
            cluster->has_given_way = true;
        } else if (!cluster->begins_again && !cluster->has_asked_around &&
                   !cluster->config->data_moved && !may_be_damage(cluster)) {
            give_way_to_other(cluster, text);
        } else if (!cluster->begins_again) { /* the others have more than we want to know */
            cluster->log_began = PEER_SYNCED_MAX;
            cluster_say_hello(cluster);
        }
        break;
    }
}

void cluster_begin_asking(struct cluster *cluster)
{
    cluster->ask_until_ms = cluster->consensus->now_ms + ASK_AROUND_MS;
}

/* The first member that may still have something to say; NULL: none. */
static const struct member *unheard_member(const struct cluster *cluster)
{
    bool is_over = cluster->consensus->now_ms >= cluster->ask_until_ms;
    uint32_t at = 0;
    for (uint64_t number = 0; (number = peers_needed_next(cluster->peers, &at)) != 0;) {
        const struct member *member = members_find(&cluster->members, number);
        if (member == NULL) {
            continue;
        }
        const char *trouble = peers_trouble(cluster->peers, member->number, PEER_RAFT);
        bool is_given_up = !cluster->meta.stays_copy && (trouble[0] != '\0' || is_over);
        bool is_heard = peers_linked(cluster->peers, member->number, PEER_RAFT) != 0 || is_given_up;
        if (!is_heard || peers_is_contested(trouble) || peers_lacks_key(trouble)) {
            return member; /* contested: however long it takes, or two of us might count */
        }
    }
    return NULL;
}

bool cluster_has_asked_around(struct cluster *cluster)
{
    if (LIKELY(cluster->has_asked_around) || cluster->has_given_way) {
        return cluster->has_asked_around;
    }
    const struct member *unheard = unheard_member(cluster);
    if (unheard != NULL) {
        if (cluster->meta.stays_copy && cluster->consensus->now_ms >= cluster->ask_until_ms) {
            cluster->ask_until_ms = cluster->consensus->now_ms + COPY_LOG_MS;
            log_event(cluster->log, LOG_ERROR, "copy_waits", LOG_STR("no_answer_from", unheard->id),
                      LOG_STR("meaning",
                              "this data directory is a copy of a node that votes alone: it takes "
                              "no writes until every member has answered. If the copy is the "
                              "latest there is, start it once with --data-moved yes"));
        }
        return false;
    }
    cluster->has_asked_around = true;
    if (cluster->meta.stays_copy) {
        cluster->meta.stays_copy = false;
        meta_file_write_soon(cluster);
    }
    return true;
}

bool cluster_is_second(const struct cluster *cluster)
{
    const uint64_t alert_ns = UINT64_C(60000000000);
    return cluster->foreigner_ns != 0 && cluster->members.count == 1 &&
           io_clock_ns(cluster->io) < cluster->foreigner_ns + alert_ns;
}

void cluster_hear_foreigner(struct cluster *cluster)
{
    struct peer_hello self;
    cluster_hello(cluster, &self);
    const struct peer_hello *other = peers_foreigner(cluster->peers);
    if (other == NULL || cluster->members.count != 1) {
        return;
    }
    if (!cluster_is_second(cluster)) {
        log_event(cluster->log, LOG_ERROR, "second_cluster", LOG_STR("cluster", self.cluster),
                  LOG_STR("other_cluster", other->cluster), LOG_STR("node", other->node),
                  LOG_STR("host", other->host), LOG_U64("port", other->cluster_port),
                  LOG_STR("meaning", "another cluster expects one of its members at this address, "
                                     "and has neither this node's data nor its writes"));
    }
    cluster->foreigner_ns = io_clock_ns(cluster->io);
}

void cluster_give_way(struct cluster *cluster, const char *reason)
{
    if (!cluster->has_given_way) {
        log_event(cluster->log, LOG_ERROR, "name_taken", LOG_STR("reason", reason));
    }
    cluster->has_given_way = true;
}

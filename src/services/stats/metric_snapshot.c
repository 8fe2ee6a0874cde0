/*
 * metric_snapshot.c — see metric_snapshot.h.
 */
#include "services/stats/metric_snapshot.h"

enum reading_part { KEYS, STANDBY, MOVES, MEMBERS, SHARE, CATALOG, ROLE };

void reading_begin(struct reading *now, struct host *host, struct command_ctx *ctx,
                   enum facts_wanted wanted)
{
    *now = (struct reading){ .host = host, .ctx = ctx, .server = server_stats(host->server) };
    host->facts(host, wanted, &now->facts);
    now->taken = (wanted & FACTS_MEMORY) != 0 ? 1U << KEYS : 0;
}

void reading_end(struct reading *now)
{
    buffer_free(&now->text);
}

static bool must_take(struct reading *now, enum reading_part part)
{
    bool is_missing = (now->taken & 1U << part) == 0;
    now->taken |= 1U << part;
    return is_missing;
}

const struct kv_stats *reading_keys(struct reading *now)
{
    if (must_take(now, KEYS)) {
        now->facts.keys = keyspace_stats(now->host->keyspace);
    }
    return &now->facts.keys;
}

const struct standby_record *reading_standby(struct reading *now)
{
    if (must_take(now, STANDBY)) {
        now->standby = standby_here(now->host->keyspace);
    }
    return &now->standby;
}

const struct host_moves *reading_moves(struct reading *now)
{
    if (must_take(now, MOVES)) {
        now->host->control->moves(now->host->cluster, &now->moves);
    }
    return &now->moves;
}

struct reading_pause reading_pause(const struct reading *now)
{
    struct host *host = now->host;
    bool writes_only = false;
    uint64_t left_ms = host->pause_left_ms != NULL ? host->pause_left_ms(host, &writes_only) : 0;
    return (struct reading_pause){ left_ms, left_ms == 0 ? "none" : writes_only ? "write" : "all" };
}

const struct reading_members *reading_members(struct reading *now)
{
    if (must_take(now, MEMBERS)) {
        for (uint32_t i = 0; i < host_member_count(now->host); i++) {
            struct host_member member = host_member(now->host, i);
            now->members.alive += strcmp(member.state, "ALIVE") == 0;
            now->members.suspect += strcmp(member.state, "SUSPECT") == 0;
            now->members.dead += strcmp(member.state, "DEAD") == 0;
            now->members.left += strcmp(member.state, "LEFT") == 0;
            if (member.is_self) {
                now->members.self = member;
                now->members.self_at = i;
            }
        }
    }
    return &now->members;
}

const struct reading_share *reading_share(struct reading *now)
{
    if (must_take(now, SHARE)) {
        const struct keyspace *keyspace = now->host->keyspace;
        int32_t self_at = (int32_t)reading_members(now)->self_at;
        uint32_t width = keyspace->count / (now->facts.groups > 0 ? now->facts.groups : 1);
        for (uint32_t first = 0; first < keyspace->count; first += width) {
            bool is_led = host_partition(now->host, first).leader == self_at;
            for (uint32_t at = first; at < first + width; at++) {
                uint64_t keys = kv_client_keys(keyspace->partitions[at]);
                now->share.keys_held += keys;
                now->share.keys_led += is_led ? keys : 0;
            }
        }
    }
    return &now->share;
}

const struct catalog_counts *reading_catalog(struct reading *now)
{
    if (must_take(now, CATALOG)) {
        now->catalog = catalog_counts(now->ctx);
    }
    return &now->catalog;
}

const struct reading_role *reading_role(struct reading *now)
{
    if (must_take(now, ROLE)) {
        struct reading_role *role = &now->role;
        role->is_replica = roles_is_replica(now->ctx, &role->master);
        role->followers = role->is_replica ? 0 : roles_replica_count(now->host, now->facts.groups);
    }
    return &now->role;
}

/*
 * labelled_metrics.c — see labelled_metrics.h.
 */
#include "services/stats/labelled_metrics.h"

#include "base/error_codes.h"
#include "services/acl/acl.h"
#include "services/stats/command_group_stats.h"

#include <inttypes.h>

static void sample(struct buffer *out, const char *name, const char *label, const char *value,
                   uint64_t number)
{
    buffer_printf(out, "minidb_%s{%s=\"%s\"} %" PRIu64 "\n", name, label, value, number);
}

/* The histogram buckets that are exported.  Bucket i ends at 2^i nanoseconds, so they range from
 * one microsecond to seventeen seconds. */
enum { BUCKET_FIRST = 10, BUCKET_LAST = 34 };

static void histogram(struct buffer *out, const char *name, const char *label, const char *value,
                      const struct command_stats *stats)
{
    uint64_t below = 0;
    for (uint32_t i = 0; i <= BUCKET_LAST; i++) {
        below += stats->histogram[i];
        if (i >= BUCKET_FIRST) {
            buffer_printf(out, "minidb_%s_bucket{%s=\"%s\",le=\"%.9g\"} %" PRIu64 "\n", name, label,
                          value, (double)(1ull << i) / 1e9, below);
        }
    }
    buffer_printf(out, "minidb_%s_bucket{%s=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", name, label, value,
                  stats->calls);
    buffer_printf(out, "minidb_%s_sum{%s=\"%s\"} %.9f\n", name, label, value,
                  (double)stats->nanoseconds / 1e9);
    buffer_printf(out, "minidb_%s_count{%s=\"%s\"} %" PRIu64 "\n", name, label, value,
                  stats->calls);
}

void series_of_build(struct reading *now, const char *name, struct buffer *out)
{
    buffer_printf(out, "minidb_%s{node=\"%s\",version=\"%s\",revision=\"%s\"} 1\n", name,
                  now->facts.node_id, now->facts.version, now->facts.git_revision);
}

void series_of_cluster_version(struct reading *now, const char *name, struct buffer *out)
{
    sample(out, name, "version", version_name(now->host->keyspace->cluster_version).text, 1);
}

void series_of_node_versions(struct reading *now, const char *name, struct buffer *out)
{
    for (uint32_t i = 0; i < host_member_count(now->host); i++) {
        struct host_member member = host_member(now->host, i);
        buffer_printf(out, "minidb_%s{member=\"%s\",version=\"%.*s\"} 1\n", name, member.id,
                      (int)strcspn(member.version, "\"\\\n"), member.version);
    }
}

void series_of_denials(struct reading *now, const char *name, struct buffer *out)
{
    const uint64_t *denied = now->host->acl->denials.counts;
    sample(out, name, "reason", "command", denied[ACL_DENIED_COMMAND]);
    sample(out, name, "reason", "key", denied[ACL_DENIED_KEY] + denied[ACL_DENIED_OTHER_KEYS]);
    sample(out, name, "reason", "channel", denied[ACL_DENIED_CHANNEL]);
    sample(out, name, "reason", "database", denied[ACL_DENIED_DATABASE]);
}

void series_of_cpu(struct reading *now, const char *name, struct buffer *out)
{
    buffer_printf(out, "minidb_%s{mode=\"user\"} %.6f\nminidb_%s{mode=\"system\"} %.6f\n", name,
                  (double)now->facts.cpu_user_us / 1e6, name,
                  (double)now->facts.cpu_system_us / 1e6);
}

void series_of_calls(struct reading *now, const char *name, struct buffer *out)
{
    const struct command_stats *all = now->host->meter->commands;
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            sample(out, name, "command", command_at(id)->full_name, all[id].calls);
        }
    }
}

void series_of_failures(struct reading *now, const char *name, struct buffer *out)
{
    const struct command_stats *all = now->host->meter->commands;
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            sample(out, name, "command", command_at(id)->full_name, all[id].failed);
        }
    }
}

void series_of_errors(struct reading *now, const char *name, struct buffer *out)
{
    const struct error_stats *stats = &now->host->meter->errors;
    uint64_t other = stats->other;
    for (uint32_t i = 0; i < stats->count; i++) {
        if (error_code_is_known(stats->words[i].word)) {
            sample(out, name, "code", stats->words[i].word, stats->words[i].count);
        } else {
            other += stats->words[i].count;
        }
    }
    sample(out, name, "code", "other", other);
}

void series_of_durations(struct reading *now, const char *name, struct buffer *out)
{
    struct family families[FAMILIES_MAX];
    uint32_t count = command_groups_sum(now->host->meter->commands, families);
    for (uint32_t i = 0; i < count; i++) {
        histogram(out, name, "family", families[i].name, &families[i].sum);
    }
}

void series_of_requests(struct reading *now, const char *name, struct buffer *out)
{
    histogram(out, name, "kind", "read", &now->host->samples->reads);
    histogram(out, name, "kind", "write", &now->host->samples->writes);
}

void series_of_request_parts(struct reading *now, const char *name, struct buffer *out)
{
    for (enum request_part part = 0; part < REQUEST_PARTS; part++) {
        histogram(out, name, "part", request_part_name(part), &now->host->samples->parts[part]);
    }
}

void series_of_contended_keys(struct reading *now, const char *name, struct buffer *out)
{
    struct contended_shown keys[CONTENDED_KEYS];
    uint32_t count = now->facts.metrics_name_keys ? txn_stats_contended(&now->facts.txn, keys) : 0;
    for (uint32_t i = 0; i < count; i++) {
        sample(out, name, "key", keys[i].name, keys[i].waits);
    }
}

void series_of_members(struct reading *now, const char *name, struct buffer *out)
{
    sample(out, name, "state", "alive", reading_members(now)->alive);
    sample(out, name, "state", "suspect", reading_members(now)->suspect);
    sample(out, name, "state", "dead", reading_members(now)->dead);
    sample(out, name, "state", "left", reading_members(now)->left);
}

void series_of_certificates(struct reading *now, const char *name, struct buffer *out)
{
    static const char *const names[HOST_CERTIFICATES] = { "server", "client", "authority" };
    const double day_s = 86400;
    for (uint32_t i = 0; i < HOST_CERTIFICATES; i++) {
        int64_t left_s = now->facts.tls.expiry_s[i] - (int64_t)(now->facts.now_ms / 1000);
        if (now->facts.tls.expiry_s[i] != 0) {
            buffer_printf(out, "minidb_%s{certificate=\"%s\"} %.3f\n", name, names[i],
                          (double)left_s / day_s);
        }
    }
}

void series_of_partitions(struct reading *now, const char *name, struct buffer *out)
{
    sample(out, name, "role", "held", reading_members(now)->self.partitions_held);
    sample(out, name, "role", "led", reading_members(now)->self.partitions_led);
}

void series_of_moves(struct reading *now, const char *name, struct buffer *out)
{
    sample(out, name, "state", "running", reading_moves(now)->running);
    sample(out, name, "state", "waiting", reading_moves(now)->waiting);
}

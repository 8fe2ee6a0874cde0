/*
 * support_report.c — see support_report.h.
 */
#include "cli/doctor/support_report.h"

#include "base/error_codes.h"
#include "base/text.h"
#include "base/version.h"
#include "cli/doctor/output.h"

static bool is_figure(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789.-%")] == '\0';
}

static bool has_name(const struct doctor_fact *fact, const char *pattern)
{
    return text_glob(slice_from(pattern), slice_from(fact->name), /* ignore_case= */ false);
}

/* Returns true if an INFO field is safe to include in the report.  Error statistics are limited to
 * the server's own codes, because a script can choose its error code. */
static bool info_is_public(const struct doctor_fact *fact)
{
    if (has_name(fact, "errorstat_*")) {
        return error_code_is_known(fact->name + strlen("errorstat_"));
    }
    return (is_figure(fact->value) &&
            !doctor_is_listed("master_host config_file lists_without_redeliver_patterns",
                              fact->name)) ||
           has_name(fact, "cmdstat_*") || has_name(fact, "latency_percentiles_usec_*") ||
           has_name(fact, "db[0-9]*") ||
           doctor_is_listed(
               "minidb_version minidb_cluster_version minidb_upgrade redis_git_sha1 os "
               "gcc_version mem_allocator process_supervised not_ready_reason "
               "rdb_last_bgsave_status aof_last_write_status paused_actions "
               "raft_replicas_stuck raft_no_majority_since standby_state cluster_secret",
               fact->name);
}

/* Appends a sheet of facts to the report.  For a fact whose name is not in `listed`, it shows only
 * whether a value is set. */
static void sheet_write(const struct doctor_sheet *sheet, const char *listed, struct buffer *out)
{
    for (const struct doctor_fact *fact = sheet->first; fact != NULL; fact = fact->next) {
        bool is_shown = fact->value[0] == '\0' || doctor_is_listed(listed, fact->name);
        buffer_printf(out, "%s: %s\n", fact->name, is_shown ? fact->value : "(set)");
    }
}

/* Appends only the titles of findings to the report, because their texts may name key prefixes and
 * users. */
static void entries_write(const char *title, const struct doctor_entry *entry, struct buffer *out)
{
    buffer_printf(out, "\n# %s\n", title);
    for (; entry != NULL; entry = entry->next) {
        doctor_title_write(entry, out);
        buffer_append_byte(out, '\n');
    }
}

void doctor_report_write(const struct doctor_facts *facts, const struct doctor_verdict *verdict,
                         struct buffer *out)
{
    buffer_append_text(out, "Report of minidb-cli " MINIDB_VERSION " doctor\n");
    entries_write("Findings", verdict->findings, out);
    entries_write("Not checked", verdict->unchecked, out);
    buffer_append_text(out, "\n# Settings\n");
    sheet_write(&facts->first->sheets[FROM_SETTINGS],
                "replication-factor groups down-replace-after", out);
    for (const struct doctor_node *node = facts->first; node != NULL; node = node->next) {
        buffer_printf(out, "\n# Node %s\n", node->id);
        sheet_write(&node->sheets[FROM_MEMBER],
                    "id cluster_port role state membership weight partitions_led partitions_held "
                    "maxmemory_percent replicas_stuck no_majority_since disk faults version "
                    "cluster_version uptime_seconds self relayed_by behind_bytes not_gaining",
                    out);
        buffer_printf(out, "\n# Options of %s\n", node->id);
        sheet_write(&node->sheets[FROM_OPTIONS], DOCTOR_PUBLIC_OPTIONS, out);
        buffer_printf(out, "\n# Figures of %s\n", node->id);
        for (const struct doctor_fact *at = node->sheets[FROM_INFO].first; at != NULL;
             at = at->next) {
            if (info_is_public(at)) {
                buffer_printf(out, "%s: %s\n", at->name, at->value);
            }
        }
    }
}

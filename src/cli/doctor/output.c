/*
 * output.c — see output.h.
 */
#include "cli/doctor/output.h"

#include "base/compiler.h"
#include "cli/shell/cli_line.h"
#include "cli/shell/cli_print.h"

/* The items of the production checklist that cannot be checked by querying nodes. */
static const char by_hand[] =
    "Machines share no host, disk or power supply, and their disks honour fdatasync.\n"
    "A firewall guards the ports, and the authority's key is on no node.\n"
    "Clients use their own users, know several nodes, and handle UNKNOWN.\n"
    "The patterns of together cover your job queues.\n"
    "Celery's nodes have close-on-timeout, and a shared cluster has rate limits.\n"
    "Volumes are encrypted, and logs are collected.\n"
    "Backups are copied off site, and a restore and a failover were rehearsed.\n"
    "Alerts reach somebody, and a standby runs if a region may be lost.\n";

/* Appends all that the operator has to check, one sentence per line. */
static void by_hand_write(const struct doctor_verdict *verdict, struct buffer *out)
{
    for (const struct doctor_fact *at = verdict->assumptions.first; at != NULL; at = at->next) {
        buffer_printf(out, "%s\n", at->name);
    }
    buffer_append_text(out, by_hand);
}

static void option_write(const char *option, const char *target, bool has_file, struct buffer *out)
{
    buffer_printf(out, "CONFIG SET %s ON %s\n", option, target);
    if (has_file) {
        buffer_printf(out, "CONFIG REWRITE ON %s\n", target);
    }
}

/* Appends the commands that fix a finding, one per line.  Returns true if their effect survives a
 * restart. */
static bool commands_write(const struct doctor_verdict *verdict, const struct doctor_entry *entry,
                           struct buffer *out)
{
    const char *option = entry->words.option;
    if (option == NULL) {
        if (entry->words.command != NULL) {
            buffer_printf(out, "%s\n", entry->words.command);
        }
        return true;
    }
    bool is_for_all = entry->nodes_count == verdict->nodes_count;
    bool have_files = true;
    for (const struct doctor_fact *node = entry->nodes.first; node != NULL; node = node->next) {
        have_files &= node->value[0] != '\0';
        if (!is_for_all) {
            option_write(option, node->name, node->value[0] != '\0', out);
        }
    }
    if (is_for_all) {
        option_write(option, "ALL", have_files, out);
    }
    return have_files;
}

static void fix_write(const struct doctor_verdict *verdict, const struct doctor_entry *entry,
                      struct buffer *commands, struct buffer *advice)
{
    buffer_append_text(advice, entry->words.advice != NULL ? entry->words.advice : "");
    if (!commands_write(verdict, entry, commands)) {
        buffer_printf(advice, "%sAlso set the option for the next start.",
                      advice->size > 0 ? " " : "");
    }
}

/* ── text ────────────────────────────────────────────────────────────────────────────────────── */

static void nodes_write(const struct doctor_entry *entry, struct buffer *out)
{
    for (const struct doctor_fact *node = entry->nodes.first; node != NULL; node = node->next) {
        buffer_printf(out, "%s%s", node == entry->nodes.first ? " on " : ", ", node->name);
    }
}

void doctor_title_write(const struct doctor_entry *entry, struct buffer *out)
{
    buffer_append_text(out, entry->check->name);
    nodes_write(entry, out);
}

static const char *cause_of(const struct doctor_entry *entry)
{
    return entry->words.cause != NULL ? entry->words.cause : entry->words.seen;
}

/* Returns true if two checks could not run on the same nodes for the same cause. */
static bool share_cause(const struct doctor_entry *one, const struct doctor_entry *other)
{
    for (const struct doctor_fact *node = one->nodes.first; node != NULL; node = node->next) {
        if (doctor_fact_find(&other->nodes, node->name) == NULL) {
            return false;
        }
    }
    return one->nodes_count == other->nodes_count && strcmp(cause_of(one), cause_of(other)) == 0;
}

/* Appends the checks that could not run, with one line for all that share a cause.  Otherwise a
 * single dead node would push the findings off the screen. */
static void unchecked_write(const struct doctor_entry *entries, struct buffer *out)
{
    buffer_append_text(out, "Not checked:\n");
    for (const struct doctor_entry *entry = entries; entry != NULL; entry = entry->next) {
        const struct doctor_entry *first = entries;
        while (first != entry && !share_cause(first, entry)) {
            first = first->next;
        }
        if (first != entry) {
            continue;
        }
        const char *reason = entry->words.seen;
        buffer_printf(out, "  %s", entry->check->name);
        for (const struct doctor_entry *at = entry->next; at != NULL; at = at->next) {
            if (share_cause(entry, at)) {
                buffer_printf(out, ", %s", at->check->name);
                reason = cause_of(entry);
            }
        }
        nodes_write(entry, out);
        buffer_printf(out, ": %s\n", reason);
    }
    buffer_append_byte(out, '\n');
}

static void lines_write(const char *label, struct slice lines, struct buffer *out)
{
    for (struct slice line; cli_line_next(&lines, &line);) {
        buffer_printf(out, "  %s%.*s\n", label, (int)line.size, line.data);
    }
}

void doctor_text_write(const struct doctor_verdict *verdict, struct buffer *out)
{
    uint32_t count = 0;
    for (const struct doctor_entry *at = verdict->findings; at != NULL; at = at->next, count++) {
        struct buffer commands = { 0 };
        struct buffer advice = { 0 };
        fix_write(verdict, at, &commands, &advice);
        doctor_title_write(at, out);
        buffer_printf(out, ": %s\n  risk: %s\n", at->words.seen, at->check->risk);
        lines_write("send: ", buffer_slice(&commands), out);
        if (advice.size > 0) {
            buffer_printf(out, "  %s: %.*s\n", commands.size > 0 ? "note" : "mend",
                          (int)advice.size, advice.data);
        }
        buffer_printf(out, "  read: %s\n\n", at->check->page);
        buffer_free(&commands);
        buffer_free(&advice);
    }
    if (verdict->unchecked != NULL) {
        unchecked_write(verdict->unchecked, out);
    }
    buffer_append_text(out, "Check by hand:\n");
    struct buffer sentences = { 0 };
    by_hand_write(verdict, &sentences);
    lines_write("", buffer_slice(&sentences), out);
    buffer_free(&sentences);
    buffer_printf(out, "\n%u finding%s on %u node%s%s.\n", count, count == 1 ? "" : "s",
                  verdict->nodes_count, verdict->nodes_count == 1 ? "" : "s",
                  verdict->unchecked != NULL ? ", but not all checks could run" : "");
}

/* ── JSON ────────────────────────────────────────────────────────────────────────────────────── */

static void json_field(const char *name, struct slice text, struct buffer *out)
{
    buffer_printf(out, ",\"%s\":", name);
    cli_print_json_text(out, text);
}

static void json_lines(const char *name, struct slice lines, struct buffer *out)
{
    buffer_printf(out, ",\"%s\":[", name);
    for (struct slice line; cli_line_next(&lines, &line);) {
        cli_print_json_text(out, line);
        buffer_append_text(out, lines.size > 0 ? "," : "");
    }
    buffer_append_byte(out, ']');
}

static void json_begin(const struct doctor_entry *entry, struct buffer *out)
{
    buffer_printf(out, "{\"check\":\"%s\",\"nodes\":[", entry->check->name);
    for (const struct doctor_fact *node = entry->nodes.first; node != NULL; node = node->next) {
        cli_print_json_text(out, slice_from(node->name));
        buffer_append_text(out, node->next != NULL ? "," : "");
    }
    buffer_append_byte(out, ']');
}

void doctor_json_write(const struct doctor_verdict *verdict, struct buffer *out)
{
    buffer_append_text(out, "{\"findings\":[");
    for (const struct doctor_entry *at = verdict->findings; at != NULL; at = at->next) {
        struct buffer commands = { 0 };
        struct buffer advice = { 0 };
        fix_write(verdict, at, &commands, &advice);
        json_begin(at, out);
        json_field("seen", slice_from(at->words.seen), out);
        json_field("risk", slice_from(at->check->risk), out);
        json_lines("commands", buffer_slice(&commands), out);
        json_field("advice", advice.size > 0 ? buffer_slice(&advice) : slice_from(""), out);
        json_field("page", slice_from(at->check->page), out);
        buffer_append_text(out, at->next != NULL ? "}," : "}");
        buffer_free(&commands);
        buffer_free(&advice);
    }
    buffer_append_text(out, "],\"unchecked\":[");
    for (const struct doctor_entry *at = verdict->unchecked; at != NULL; at = at->next) {
        json_begin(at, out);
        json_field("reason", slice_from(at->words.seen), out);
        buffer_append_text(out, at->next != NULL ? "}," : "}");
    }
    buffer_append_byte(out, ']');
    struct buffer sentences = { 0 };
    by_hand_write(verdict, &sentences);
    json_lines("by_hand", buffer_slice(&sentences), out);
    buffer_free(&sentences);
    buffer_append_text(out, "}\n");
}

/*
 * login_files.c — see login_files.h.  Order: the reading, the edit, settling, sending, commands.
 */
#include "node/login_files.h"

#include "base/list.h"
#include "base/text.h"
#include "base/wire_reader.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "node/node.h"
#include "request/exec/admin/admin.h"
#include "services/acl/default_user_passwords.h"
#include "services/acl/login_edit.h"
#include "services/acl/login_history.h"
#include "services/table.h"

enum { RETRY_MS = 500, REFUSED_RETRY_MS = 10000, NAMES_BYTES_MAX = 256 };

static struct slice part_of(const struct acl_lines *lines, enum acl_part part)
{
    return buffer_slice(&lines->parts[part]);
}

static struct slice list_of(const struct node *node)
{
    return buffer_slice(&node->cluster.users);
}

static struct slice default_line(const struct login_files *files)
{
    return acl_lines_with(part_of(&files->lines, ACL_PART_USERS), "user default ");
}

static bool is_silent(const struct login_files *files, enum acl_part part)
{
    return part == ACL_PART_USERS ? files->are_users_silent
                                  : files->lines.parts[part].size == 0 &&
                                        !acl_line_has(default_line(files), slice_from(" #"));
}

static void options_read(struct login_files *files, const struct config *config)
{
    struct buffer *lines = &files->lines.parts[ACL_PART_OPTIONS];
    lines->size = 0;
    for (enum acl_option option = 0; option < ACL_OPTIONS; option++) {
        if (config->start_passwords[option].text[0] != '\0') {
            acl_option_line_write(option, slice_from(config->start_passwords[option].text), lines);
        }
    }
}

void login_files_free(struct login_files *files)
{
    acl_lines_free(&files->lines);
    acl_lines_free(&files->changes);
    acl_lines_free(&files->reading.digests);
    buffer_free(&files->load.lines);
}

/* ── the reading ─────────────────────────────────────────────────────────────────────────────── */

static bool reading_decode(struct slice bytes, struct login_reading *out)
{
    struct wire wire = wire_of(bytes);
    out->is_of_aclfile = wire_number(&wire) != 0;
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        out->since[part] = wire_below(&wire, UINT32_MAX);
        buffer_append_slice(&out->digests.parts[part], wire_text(&wire));
    }
    return !wire.has_failed;
}

/* Gives the reading to the meta file.  A node that does not serve yet is about to write that file
 * anyway.  A reading that its doubts make too large is left out, and the one before stays. */
static void reading_store(struct node *node)
{
    struct cluster *cluster = &node->cluster;
    const struct login_reading *reading = &node->login_files.reading;
    CLEANUP(buffer_free) struct buffer bytes = { 0 };
    buffer_append_varint(&bytes, reading->is_of_aclfile);
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        buffer_append_varint(&bytes, reading->since[part]);
        buffer_append_sized(&bytes, part_of(&reading->digests, part));
    }
    if (cluster->data_dir == NULL || bytes.size > USERS_READING_BYTES_MAX ||
        slice_equal(buffer_slice(&bytes), buffer_slice(&cluster->login_reading))) {
        return;
    }
    user_list_replace(&cluster->login_reading, buffer_slice(&bytes));
    if (!node->is_serving) {
        meta_file_set_users(cluster);
    } else if (feature_is_on(cluster->meta.cluster_version, FEATURE_CLUSTER_LOGINS)) {
        meta_file_write_soon(cluster);
        node->login_files.mark_serial = cluster->meta_file.stamped.serial;
    }
}

static void digest_append(struct slice line, struct buffer *out)
{
    char digits[TEXT_I64_BYTES_MAX];
    buffer_append_slice(out, acl_line_head(line));
    buffer_append_byte(out, ' ');
    acl_line_append(out, slice_make(digits, text_from_u64(acl_line_digest(line), digits)));
}

/* Makes one part of the reading that of the files, at this revision or a later one. */
static void reading_renew(struct node *node, enum acl_part part, uint32_t since)
{
    struct login_files *files = &node->login_files;
    struct login_reading *reading = &files->reading;
    if (is_silent(files, part)) {
        return;
    }
    reading->digests.parts[part].size = 0;
    for (struct slice rest = part_of(&files->lines, part), line; acl_line_next(&rest, &line);) {
        digest_append(line, &reading->digests.parts[part]);
    }
    reading->since[part] = since > reading->since[part] ? since : reading->since[part];
    if (part == ACL_PART_USERS) {
        reading->is_of_aclfile = node->config->aclfile[0] != '\0';
    }
    buffer_free(&files->changes.parts[part]);
}

bool login_files_is_marked(const struct node *node)
{
    return meta_file_has_tried(&node->cluster.meta_file, node->login_files.mark_serial);
}

/* ── the edit ────────────────────────────────────────────────────────────────────────────────── */

/* Finds the changes of one part, and puts their lines in doubt. */
static void changes_find(struct login_files *files, enum acl_part part)
{
    struct slice digests = part_of(&files->reading.digests, part);
    struct slice lines = part_of(&files->lines, part);
    struct buffer renewed = { 0 };
    CLEANUP(buffer_free) struct buffer digest = { 0 };
    for (struct acl_line_pair pair; acl_line_pair_next(&digests, &lines, &pair);) {
        digest.size = 0;
        digest_append(pair.after, &digest);
        if (pair.after.size > 0 &&
            slice_equal(pair.before, slice_make(digest.data, digest.size - 1))) {
            acl_line_append(&renewed, pair.before);
        } else {
            acl_line_append(&files->changes.parts[part],
                            pair.after.size > 0 ? pair.after : pair.head);
            buffer_append_slice(&renewed, pair.head);
            buffer_append_text(&renewed, " ?\n");
        }
    }
    buffer_free(&files->reading.digests.parts[part]);
    files->reading.digests.parts[part] = renewed;
}

/* Compares the files with the reading, unless that is the first one. */
static void files_compare(struct node *node)
{
    struct login_files *files = &node->login_files;
    bool is_first = files->state == LOGIN_FILES_FIRST;
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        files->changes.parts[part].size = 0;
        if (is_first) {
            reading_renew(node, part, 0);
        } else if (!is_silent(files, part)) {
            changes_find(files, part);
        }
    }
    files->state = is_first ? LOGIN_FILES_FIRST : LOGIN_FILES_EDITED;
    reading_store(node);
}

void login_files_start(struct node *node, const struct slice *users)
{
    struct login_files *files = &node->login_files;
    const struct config *config = node->config;
    bool has_reading = reading_decode(buffer_slice(&node->cluster.login_reading), &files->reading);
    if (users != NULL) {
        buffer_append_slice(&files->lines.parts[ACL_PART_USERS], *users);
    }
    options_read(files, config);
    files->are_users_silent = users == NULL || (users->size == 0 && config->aclfile[0] == '\0' &&
                                                files->reading.is_of_aclfile);
    files->state = has_reading ? LOGIN_FILES_SETTLED : LOGIN_FILES_FIRST;
    if (!has_reading || !config->acl_rescue) {
        files_compare(node);
    }
}

struct acl_edit login_files_whole(const struct login_files *files)
{
    struct slice users = part_of(&files->lines, ACL_PART_USERS);
    struct slice options = part_of(&files->lines, ACL_PART_OPTIONS);
    return (struct acl_edit){
        .kind = ACL_EDIT_FILES,
        .lines = { users, options },
        .file_digest = acl_line_digest(users),
        .own_default = default_line(files),
        .own_options = options,
    };
}

bool login_files_edit(const struct login_files *files, struct acl_edit *out)
{
    if (files->state != LOGIN_FILES_EDITED) {
        return false;
    }
    *out = login_files_whole(files);
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        out->lines[part] = part_of(&files->changes, part);
        out->since[part] = files->reading.since[part];
    }
    return true;
}

/* ── settling ────────────────────────────────────────────────────────────────────────────────── */

static void name_append(struct buffer *names, struct slice head)
{
    const char *name = (const char *)memchr(head.data, ' ', head.size) + 1;
    if (names->size < NAMES_BYTES_MAX) {
        buffer_printf(names, "%s%.*s", names->size > 0 ? ", " : "",
                      (int)(head.data + head.size - name), name);
    }
}

/* Appends the names in one part for which the cluster does not have what the files say. */
static void differences_name(const struct login_files *files, struct slice list, enum acl_part part,
                             struct buffer *names)
{
    bool has_options = files->lines.parts[ACL_PART_OPTIONS].size > 0;
    struct slice stored = acl_lines_part(list, part);
    struct slice lines = part_of(&files->lines, part);
    struct slice changes = part_of(&files->changes, part);
    struct acl_line_pair pair;
    for (struct slice rest = stored; acl_line_pair_next(&rest, &lines, &pair);) {
        /* Commands may add users.  requirepass takes `nopass` out of the stored line. */
        bool may_differ = (part == ACL_PART_USERS && pair.after.size == 0) ||
                          (has_options && acl_line_is_default(pair.head) &&
                           acl_line_has(pair.after, slice_from(" nopass ")));
        if (!may_differ && !slice_equal(pair.before, pair.after)) {
            name_append(names, pair.head);
        }
    }
    while (part == ACL_PART_USERS && acl_line_pair_next(&stored, &changes, &pair)) {
        if (pair.before.size > 0 && acl_line_is_removal(pair.after)) {
            name_append(names, pair.head);
        }
    }
}

static void differences_log(struct node *node)
{
    const struct login_files *files = &node->login_files;
    CLEANUP(buffer_free) struct buffer names = { 0 };
    if (files->are_users_silent && files->reading.digests.parts[ACL_PART_USERS].size > 0) {
        log_event(node->log, LOG_WARN, "users_differ",
                  LOG_STR("meaning", "the file with this node's users is missing or empty, so the "
                                     "cluster keeps them: ACL DELUSER removes one"));
    }
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        differences_name(files, list_of(node), part, &names);
    }
    if (names.size > 0) {
        log_event(node->log, LOG_WARN, "users_differ", LOG_SLICE("names", buffer_slice(&names)),
                  LOG_STR("meaning", "the cluster's logins count, and not these of this node's "
                                     "files and options: ACL LOAD or CONFIG SET changes them"));
    }
}

static bool has_news(const struct node *node)
{
    struct acl_edit edit;
    CLEANUP(acl_lines_free) struct acl_lines news = { 0 };
    if (login_files_edit(&node->login_files, &edit)) {
        acl_edit_news(&edit, list_of(node), &news);
    }
    return !acl_lines_are_empty(&news);
}

/* The reading gets the last revision that brought one of its lines, and not the present one.
 * So a node that goes through the others' edits late also recognises the next of them. */
static void settle(struct node *node)
{
    struct login_files *files = &node->login_files;
    if (!files->has_compared) {
        files->has_compared = true;
        differences_log(node);
    }
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        struct acl_history history;
        acl_history_read(&history, list_of(node), part);
        uint32_t of_lines = acl_history_find_lines(&history, part_of(&files->lines, part));
        uint32_t of_changes = acl_history_find_lines(&history, part_of(&files->changes, part));
        reading_renew(node, part, of_lines > of_changes ? of_lines : of_changes);
    }
    files->state = LOGIN_FILES_SETTLED;
    reading_store(node);
}

static void load_follow(struct node *node)
{
    struct login_files *files = &node->login_files;
    struct slice users = buffer_slice(&files->load.lines);
    struct acl_history history;
    acl_history_read(&history, list_of(node), ACL_PART_USERS);
    if (acl_history_find(&history, acl_line_digest(users)) > files->load.revision) {
        login_files_take(node, users);
    }
}

void login_files_follow(struct node *node)
{
    struct login_files *files = &node->login_files;
    if (!node->are_users_complete) {
        return;
    }
    if (files->load.is_awaited) {
        load_follow(node);
    }
    if (has_news(node)) {
        files->has_news = true;
    } else if (files->state != LOGIN_FILES_SETTLED) {
        settle(node);
    }
}

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

/* Only the cluster's users show whether the edit has arrived, so any answer leads to a retry. */
static void take_answer(struct answer_taker *taker, struct slice resp)
{
    static const char refusal[] = "-ERR ";
    struct node *node = OWNER_OF(taker, struct node, login_files.taker);
    size_t size = strlen(refusal);
    bool is_refused = resp.size > size + 2 && slice_begins(resp, refusal);
    node->login_files.send_ms = node->shard.timer_ms + (is_refused ? REFUSED_RETRY_MS : RETRY_MS);
    if (is_refused) {
        log_event(node->log, LOG_WARN, "users_differ", LOG_SELDOM,
                  LOG_SLICE("reason", slice_make(resp.data + size, resp.size - size - 2)),
                  LOG_STR("meaning", "the cluster refuses the edit of this node's files, which "
                                     "holds only here"));
    }
}

static void edit_send(struct node *node, const struct acl_edit *edit)
{
    struct login_files *files = &node->login_files;
    CLEANUP(buffer_free) struct buffer bytes = { 0 };
    acl_edit_encode(edit, &bytes);
    struct slice argv[] = { slice_from("acl"), slice_from("load"), slice_from(ACL_EDIT_WORD),
                            buffer_slice(&bytes) };
    struct request request = {
        .command = command_resolve(ARRAY_COUNT(argv), argv),
        .argv = argv,
        .argc = ARRAY_COUNT(argv),
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &files->taker },
    };
    files->taker.take = take_answer;
    files->send_ms = UINT64_MAX;
    admin_run(&node->dispatch, &request);
}

void login_files_step(struct node *node)
{
    struct login_files *files = &node->login_files;
    struct acl_edit edit;
    if (LIKELY(files->state == LOGIN_FILES_SETTLED)) {
        if (UNLIKELY(files->has_news) && login_files_is_marked(node)) {
            files->has_news = false;
            host_users_note_loaded(node);
        }
    } else if (node->are_users_complete && node->shard.timer_ms >= files->send_ms &&
               !node->cluster.is_stopping) {
        login_files_follow(node);
        if (login_files_edit(files, &edit)) {
            edit_send(node, &edit);
        }
    }
}

/* ── commands ────────────────────────────────────────────────────────────────────────────────── */

void login_files_load(struct node *node, struct slice users, struct buffer *out)
{
    struct login_files *files = &node->login_files;
    struct acl_edit edit = { .kind = ACL_EDIT_LOAD,
                             .lines[ACL_PART_USERS] = users,
                             .own_options = part_of(&files->lines, ACL_PART_OPTIONS) };
    acl_edit_encode(&edit, out);
    user_list_replace(&files->load.lines, users);
    files->load.revision = user_list_revision(list_of(node));
    files->load.is_awaited = !node->config->acl_rescue;
}

void login_files_take(struct node *node, struct slice users)
{
    struct login_files *files = &node->login_files;
    if (node->config->acl_rescue) {
        return;
    }
    user_list_replace(&files->lines.parts[ACL_PART_USERS], users);
    files->are_users_silent = false;
    files->load.is_awaited = false;
    buffer_free(&files->load.lines);
    reading_renew(node, ACL_PART_USERS, user_list_revision(list_of(node)));
    if (files->state == LOGIN_FILES_SETTLED) {
        reading_store(node);
    } else {
        files_compare(node);
    }
}

void login_files_rewritten(struct node *node)
{
    struct login_files *files = &node->login_files;
    CLEANUP(buffer_free) struct buffer before = { 0 };
    buffer_append_slice(&before, part_of(&files->lines, ACL_PART_OPTIONS));
    options_read(files, node->config);
    if (!node->config->acl_rescue &&
        !slice_equal(buffer_slice(&before), part_of(&files->lines, ACL_PART_OPTIONS))) {
        files_compare(node);
        login_files_follow(node);
    }
}

/*
 * permission_check.c — see permission_check.h.
 */
#include "services/acl/permission_check.h"

#include "base/text.h"
#include "command/store_option_key_lookup.h"
#include "services/acl/command_key_specs.h"
#include "services/common/admin_args.h"
#include "services/table.h"

/* Returns the command under the name that the client sent, which is what ACL rules match.  It can
 * differ from call->command: SORT without STORE runs as SORT_RO. */
static const struct command *command_named(const struct call *call)
{
    const struct command *command = call->command;
    bool may_differ = (command->flags & COMMAND_READ) != 0 && command->parent == NULL &&
                      call->argv[0].size + strlen("_ro") == strlen(command->name);
    const struct command *named = UNLIKELY(may_differ) ? command_lookup(call->argv[0]) : NULL;
    return named != NULL ? named : command;
}

/* Returns true if every user may run the command.  That includes CLIENT MAINT_NOTIFICATIONS, which
 * client libraries send by default and rules written for Redis do not mention. */
static bool needs_no_right(const struct command *command)
{
    return (command->flags & COMMAND_NOAUTH) != 0 ||
           command->run == client_maint_notifications_command;
}

static bool command_is_allowed(const struct acl_selector *selector, const struct command *command,
                               const struct call *call)
{
    uint32_t id = command->id;
    if (LIKELY(acl_selector_allows(selector, id)) || needs_no_right(command)) {
        return true;
    }
    for (uint32_t i = 0; call->argc > 1 && i < selector->first_args.count; i++) {
        const struct acl_word *word = &selector->first_args.items[i];
        if (word->number == id && slice_equal_nocase(database_bare(call->argv[1]), word->text)) {
            return true;
        }
    }
    return false;
}

/* Returns true if `key` matches the pattern; the caller has already compared up to eight leading
 * bytes.  "prefix*" takes a fast path, and a glob that cannot be decided does not match. */
static bool pattern_matches(const struct acl_word *pattern, struct slice key)
{
    if (key.size < pattern->literal ||
        (pattern->literal > 8 && memcmp(key.data, pattern->text, pattern->literal) != 0)) {
        return false;
    }
    bool is_prefix =
        pattern->literal + 1 == pattern->size && pattern->text[pattern->literal] == '*';
    return LIKELY(is_prefix) || text_glob(acl_word_text(pattern), key, /* ignore_case= */ false);
}

static inline bool key_is_allowed(const struct acl_selector *selector, struct slice key,
                                  uint32_t needs)
{
    uint64_t head = acl_head_of(key);
    const struct acl_word *pattern = selector->keys.items;
    for (uint32_t left = selector->keys.count; left > 0; left--, pattern++) {
        if ((head & pattern->head_mask) == pattern->head && (pattern->number & needs) == needs &&
            pattern_matches(pattern, key)) {
            return true;
        }
    }
    return false;
}

static bool may_read_all(const struct acl_selector *selector)
{
    for (uint32_t i = 0; i < selector->keys.count; i++) {
        const struct acl_word *pattern = &selector->keys.items[i];
        if ((pattern->number & ACL_KEY_READ) != 0 && strcmp(pattern->text, "*") == 0) {
            return true;
        }
    }
    return false;
}

static bool has_database(const struct acl_selector *selector, uint32_t database)
{
    return selector->databases == NULL ||
           (database == ACL_ANY_DATABASE ? !database_set_is_empty(selector->databases)
                                         : database_set_has(selector->databases, database));
}

bool acl_may_read(const struct acl_user *user, struct slice key, uint32_t database)
{
    for (uint32_t i = 0; i < user->selectors_count; i++) {
        const struct acl_selector *selector = &user->selectors[i];
        if (has_database(selector, database) &&
            (selector->all_keys || key_is_allowed(selector, key, ACL_KEY_READ))) {
            return true;
        }
    }
    return false;
}

static bool prefix_is_allowed(const struct acl_selector *selector, struct slice prefix,
                              uint32_t needs)
{
    for (uint32_t i = 0; i < selector->keys.count; i++) {
        const struct acl_word *pattern = &selector->keys.items[i];
        if ((pattern->number & needs) == needs && pattern->literal + 1 == pattern->size &&
            pattern->text[pattern->literal] == '*' && pattern->literal <= prefix.size &&
            memcmp(prefix.data, pattern->text, pattern->literal) == 0) {
            return true;
        }
    }
    return selector->all_keys;
}

bool acl_allows_prefixes(const struct acl_user *user, const struct call *call,
                         const struct slice *prefixes, uint32_t count, uint32_t needs)
{
    for (uint32_t i = 0; i < user->selectors_count; i++) {
        const struct acl_selector *selector = &user->selectors[i];
        bool allows =
            has_database(selector, 0) && command_is_allowed(selector, call->command, call);
        for (uint32_t j = 0; allows && j < count; j++) {
            allows = prefix_is_allowed(selector, prefixes[j], needs);
        }
        if (allows) {
            return true;
        }
    }
    return false;
}

/* Returns true if, in each of the databases, the user has read access through exactly this
 * pattern or through `allkeys`.  NULL means all databases. */
static bool has_read_pattern(const struct acl_user *user, struct slice text,
                             const struct database_set *databases)
{
    struct database_set lacking;
    database_set_fill(&lacking);
    lacking = databases != NULL ? *databases : lacking;
    for (uint32_t i = 0; i < user->selectors_count; i++) {
        const struct acl_word *pattern = acl_words_find(&user->selectors[i].keys, text);
        if (user->selectors[i].all_keys ||
            (pattern != NULL && (pattern->number & ACL_KEY_READ) != 0)) {
            if (user->selectors[i].databases == NULL) {
                return true;
            }
            database_set_remove_all(&lacking, user->selectors[i].databases);
        }
    }
    return database_set_is_empty(&lacking);
}

bool acl_may_read_all(const struct acl_user *user)
{
    return has_read_pattern(user, slice_from("*"), /* databases= */ NULL);
}

bool acl_reads_as_much(const struct acl_user *user, const struct acl_user *other)
{
    for (uint32_t i = 0; i < other->selectors_count; i++) {
        const struct database_set *databases = other->selectors[i].databases;
        if (has_read_pattern(user, slice_from("*"), databases)) {
            continue;
        }
        if (other->selectors[i].all_keys) {
            return false;
        }
        const struct acl_words *keys = &other->selectors[i].keys;
        for (uint32_t j = 0; j < keys->count; j++) {
            if ((keys->items[j].number & ACL_KEY_READ) != 0 &&
                !has_read_pattern(user, acl_word_text(&keys->items[j]), databases)) {
                return false;
            }
        }
    }
    return true;
}

static bool reads_other_keys(const struct call *call)
{
    const struct command *command = call->command;
    return command->id == COMMAND_ID_readout || command->id == COMMAND_ID_readcopy ||
           command->id == COMMAND_ID_sync || command->id == COMMAND_ID_psync ||
           command->id == COMMAND_ID_changes ||
           ((command->flags & COMMAND_MOVABLE_KEYS) != 0 &&
            sort_reach(command, call->argc, call->argv) != SORT_NAMED_KEYS);
}

static bool key_next(const struct call *call, bool is_inner, struct key_walk *walk)
{
    return is_inner ? call_key_next(call, walk)
                    : call->command->id != COMMAND_ID_exec &&
                          command_key_next(call->command, call->argc, call->argv, walk);
}

/* Returns the first database number among the arguments that the selector does not allow, or NULL.
 * An invalid number is left for the command to refuse.  Only SELECT is sure to be judged by this
 * node's count of databases; the others may run on a node that knows a higher one. */
static const struct slice *denied_argument(const struct acl_table *table,
                                           const struct acl_selector *selector,
                                           const struct call *call)
{
    uint32_t id = call->command->id;
    uint32_t end = id == COMMAND_ID_select ? table->databases : DATABASES_MAX;
    uint32_t first = id == COMMAND_ID_select || id == COMMAND_ID_swapdb ? 1
                     : id == COMMAND_ID_move                            ? 2
                     : id == COMMAND_ID_copy                            ? 4
                                                                        : call->argc;
    for (uint32_t i = first; i < call->argc; i++) {
        int64_t number = 0;
        if (text_to_i64(call->argv[i], &number) && number >= 0 && number < end &&
            !has_database(selector, (uint32_t)number)) {
            return &call->argv[i];
        }
    }
    return NULL;
}

/* Returns true if the selector, which is limited to some databases, allows the databases that the
 * call runs in. */
static bool runs_in_allowed_database(const struct acl_table *table,
                                     const struct acl_selector *selector, const struct call *call,
                                     bool is_inner)
{
    uint32_t id = call->command->id;
    if (id == COMMAND_ID_flushall || id == COMMAND_ID_readout || id == COMMAND_ID_readcopy ||
        id == COMMAND_ID_sync || id == COMMAND_ID_psync || id == COMMAND_ID_changes ||
        command_container(call->command)->id == COMMAND_ID_debug) {
        /* These commands reach all databases. */
        return database_set_covers(selector->databases, table->databases);
    }
    if (id == COMMAND_ID_swapdb || (call->command->flags & COMMAND_PUBSUB) != 0) {
        return true;
    }
    if ((call->command->flags & (COMMAND_KEYSPACE | COMMAND_SCRIPT)) != 0 ||
        call->command->run == ts_query_command) {
        uint32_t database = 0;
        (void)command_scope(call->argc, call->argv, &database);
        return has_database(selector, database);
    }
    for (struct key_walk walk = { 0 }; key_next(call, is_inner, &walk);) {
        if (!has_database(selector, database_of(call->argv[walk.at]))) {
            return false;
        }
    }
    /* Commands such as FUNCTION LOAD do the same in every database, so any allowed database will
     * do. */
    return has_database(selector, ACL_ANY_DATABASE) || !table->is_about_data[id];
}

static bool channel_is_allowed(const struct acl_selector *selector, struct slice name,
                               bool is_pattern)
{
    for (uint32_t i = 0; i < selector->channels.count; i++) {
        struct slice rule = acl_word_text(&selector->channels.items[i]);
        if (is_pattern ? slice_equal(rule, name)
                       : text_glob(rule, name, /* ignore_case= */ false)) {
            return true;
        }
    }
    return selector->all_channels;
}

/* Checks the channels of a pub/sub command.  Returns UINT32_MAX if all are allowed, else the number
 * allowed before the denial.  Unsubscribing is always allowed. */
static uint32_t channels_check(const struct acl_selector *selector, const struct call *call,
                               struct acl_denial *out)
{
    const struct command *command = call->command;
    uint32_t end = command->run == publish_command ? 2 : 1;
    end = command->run == subscribe_command ? call->argc : end;
    for (uint32_t i = 1; i < end && i < call->argc; i++) {
        if (!channel_is_allowed(selector, call->argv[i], command->id == COMMAND_ID_psubscribe)) {
            *out = (struct acl_denial){ .reason = ACL_DENIED_CHANNEL, .object = call->argv[i] };
            return i - 1;
        }
    }
    return UINT32_MAX;
}

/* Checks the call against one selector.  Returns UINT32_MAX if it is allowed; otherwise fills *out,
 * and returns how many keys were allowed before the denial. */
static uint32_t selector_check(const struct acl_table *table, const struct acl_selector *selector,
                               const struct call *call, bool is_inner, struct acl_denial *out)
{
    const struct command *command = call->command;
    const struct command *named = command_named(call);
    if (UNLIKELY(selector->databases != NULL)) {
        const struct slice *argument = denied_argument(table, selector, call);
        if (argument != NULL || !runs_in_allowed_database(table, selector, call, is_inner)) {
            *out = (struct acl_denial){ .reason = ACL_DENIED_DATABASE,
                                        .object = argument != NULL ? *argument
                                                                   : slice_from(named->full_name) };
            return 0;
        }
    }
    if (!command_is_allowed(selector, named, call)) {
        *out = (struct acl_denial){ .reason = ACL_DENIED_COMMAND,
                                    .object = slice_from(named->full_name) };
        return 0;
    }
    if (UNLIKELY((command->flags & COMMAND_PUBSUB) != 0)) {
        return channels_check(selector, call, out);
    }
    if (selector->all_keys) {
        return UINT32_MAX;
    }
    uint32_t needs = command_key_needs_vary(command)
                         ? command_key_needs(command, 0, call->argv, call->argc)
                         : table->first_key[command->id];
    uint32_t count = 0;
    for (struct key_walk walk = { 0 }; key_next(call, is_inner, &walk); count++) {
        struct slice key = database_bare(call->argv[walk.at]);
        if (!key_is_allowed(selector, key, needs)) {
            *out = (struct acl_denial){ .reason = ACL_DENIED_KEY, .object = key };
            return count;
        }
        needs = table->other_keys[command->id];
    }
    if (UNLIKELY(reads_other_keys(call)) && !may_read_all(selector)) {
        *out = (struct acl_denial){ .reason = ACL_DENIED_OTHER_KEYS,
                                    .object = slice_from(named->full_name) };
        return count;
    }
    return UINT32_MAX;
}

bool acl_allows_fast(const struct acl_table *table, const struct acl_user *user,
                     const struct command *command, uint32_t argc, const struct slice *argv)
{
    const struct acl_selector *root = &user->selectors[0];
    uint32_t id = command->id;
    if (!table->is_plain[id] || !acl_selector_allows(root, id)) {
        return false;
    }
    if (UNLIKELY(root->databases != NULL) &&
        (id == COMMAND_ID_move || !has_database(root, database_of(argv[1])))) {
        return false;
    }
    uint32_t needs = id == COMMAND_ID_set && argc == 3 ? ACL_KEY_WRITE : table->first_key[id];
    return root->all_keys || key_is_allowed(root, database_bare(argv[1]), needs);
}

bool acl_allows(const struct acl_table *table, const struct acl_user *user, const struct call *call,
                bool is_inner, struct acl_denial *out_denial)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < user->selectors_count; i++) {
        struct acl_denial denial;
        uint32_t count = selector_check(table, &user->selectors[i], call, is_inner, &denial);
        if (count == UINT32_MAX) {
            return true;
        }
        if (i == 0 || denial.reason > out_denial->reason ||
            (denial.reason == out_denial->reason && count > most)) {
            *out_denial = denial;
            most = count;
        }
    }
    return false;
}

void acl_denial_write(const struct acl_denial *denial, const struct acl_user *user, bool names_key,
                      struct buffer *out)
{
    const char *what = denial->reason == ACL_DENIED_CHANNEL ? "channel" : "key";
    if (denial->reason == ACL_DENIED_COMMAND) {
        buffer_printf(out, "User %s has no permissions to run the '%.*s' command", user->name,
                      ADMIN_QUOTED(denial->object));
    } else if (denial->reason == ACL_DENIED_OTHER_KEYS) {
        buffer_printf(out,
                      "User %s has no permissions to read all keys, which this '%.*s' may look at",
                      user->name, ADMIN_QUOTED(denial->object));
    } else if (denial->reason == ACL_DENIED_DATABASE && names_key) {
        buffer_printf(out, "User %s has no permissions to access database %.*s", user->name,
                      ADMIN_QUOTED(denial->object));
    } else if (denial->reason == ACL_DENIED_DATABASE) {
        buffer_append_text(out, "No permissions to access database");
    } else if (names_key) {
        buffer_printf(out, "User %s has no permissions to access the '%.*s' %s", user->name,
                      ADMIN_QUOTED(denial->object), what);
    } else {
        buffer_printf(out, "No permissions to access a %s", what);
    }
}

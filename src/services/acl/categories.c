/*
 * categories.c — ACL categories out of flags and groups.
 *
 * Read next: cmd_acl.c, cmd_command.c.
 */
#include "services/acl/categories.h"

#include "base/assert.h"
#include "services/acl/command_names.h"
#include "services/table.h"
#include "storage/values/value_ops.h"

#include <stdio.h>

enum {
    ACL_KEYSPACE,
    ACL_READ,
    ACL_WRITE,
    ACL_SET,
    ACL_SORTEDSET,
    ACL_LIST,
    ACL_HASH,
    ACL_STRING,
    ACL_BITMAP,
    ACL_HYPERLOGLOG,
    ACL_GEO,
    ACL_STREAM,
    ACL_PUBSUB,
    ACL_ADMIN,
    ACL_FAST,
    ACL_SLOW,
    ACL_BLOCKING,
    ACL_DANGEROUS,
    ACL_CONNECTION,
    ACL_TRANSACTION,
    ACL_SCRIPTING,
    ACL_SEARCH,
    ACL_MODULES, /* one for each such type */
    ACL_COUNT = ACL_MODULES + KV_TYPES - KV_FIRST_MODULE,
};

/* In the order of the enum. */
static const char *const acl_names[ACL_MODULES] = {
    "keyspace", "read",        "write",      "set",         "sortedset", "list",   "hash", "string",
    "bitmap",   "hyperloglog", "geo",        "stream",      "pubsub",    "admin",  "fast", "slow",
    "blocking", "dangerous",   "connection", "transaction", "scripting", "search",
};

struct command_view command_view_of(const struct command *command)
{
    struct command_view view = {
        .name = command->full_name,
        .group = command_container(command)->group,
        .flags = command->flags,
        .arity = command->arity,
        .first_key = command->first_key,
        .last_key = command->last_key,
        .key_step = command->key_step,
        .is_container = command->run == subcommand_command,
    };
    if ((command->flags & COMMAND_TRANSACTION) != 0) { /* what EXEC does, its commands say */
        view.flags &= ~(uint32_t)(COMMAND_READ | COMMAND_WRITE | COMMAND_MOVABLE_KEYS);
    }
    if ((command->flags & (COMMAND_PUBSUB | COMMAND_SCRIPT)) != 0) { /* it changes no key itself */
        view.flags &= ~(uint32_t)COMMAND_WRITE;
    }
    if (command->id == COMMAND_ID_spublish || command->id == COMMAND_ID_ssubscribe ||
        command->id == COMMAND_ID_sunsubscribe) { /* clients route by shard channels as by keys */
        view.first_key = view.key_step = 1;
        view.last_key = command->id == COMMAND_ID_spublish ? 1 : -1;
    }
    if (command->parent != NULL && (command->flags & COMMAND_OTHER_KEYS) != 0) {
        /* To clients the catalog is no data, and only libraries are written. */
        bool is_library = command->parent->id == COMMAND_ID_function;
        view.flags &= ~(uint32_t)(COMMAND_READ | (is_library ? 0 : COMMAND_WRITE));
    }
    return view;
}

bool command_walk_next(struct command_walk *walk, struct command_view *out)
{
    while (walk->id < command_rows() && command_names_hide(walk->names, command_at(walk->id))) {
        walk->id++;
    }
    if (walk->id == command_rows()) {
        return false;
    }
    *out = command_view_of(command_at(walk->id++));
    return true;
}

uint32_t acl_category_count(void)
{
    return ACL_COUNT;
}

const char *acl_category_name(uint32_t category)
{
    ASSERT(category < ACL_COUNT);
    return category < ACL_MODULES ? acl_names[category]
                                  : type_rows[category - ACL_MODULES + KV_FIRST_MODULE].id;
}

bool acl_category_find(struct slice name, uint32_t *out_category)
{
    for (uint32_t i = 0; i < ACL_COUNT; i++) {
        if (slice_equal_nocase(name, acl_category_name(i))) {
            *out_category = i;
            return true;
        }
    }
    return false;
}

/* Where Redis knows better than flags and group. */
static const struct {
    const char *names;
    uint32_t also, not;
} by_name[] = {
    { " lolwut ", 1u << ACL_READ, 0 },
    { " eval_ro evalsha_ro fcall_ro ", 0, 1u << ACL_READ },
    { " keys flushall flushdb restore info role swapdb client|kill client|list ",
      1u << ACL_DANGEROUS, 0 },
    /* They only show something, so their rows let them stand in a transaction. */
    { " cluster|count-failure-reports cluster|replicas cluster|slaves ",
      1u << ACL_ADMIN | 1u << ACL_DANGEROUS, 0 },
    { " migrate ", 1u << ACL_KEYSPACE | 1u << ACL_WRITE | 1u << ACL_DANGEROUS, 0 },
    /* Of Redis's modules, only RediSearch has commands in these two categories. */
    { " ft.drop ft.dropindex ft.tagvals ", 1u << ACL_DANGEROUS, 0 },
    { " ft._list ", 1u << ACL_ADMIN, 0 },
    /* minidb's own, which show keys of any name, or what INFO shows */
    { " readout stats verify merkle|root merkle|tree merkle|diff ", 1u << ACL_DANGEROUS, 0 },
    /* They reach the links of a time series as RESTORE does, past the rights on other commands. */
    { " ts._step ts._peek ", 1u << ACL_DANGEROUS, 0 },
    { " verify merkle|root merkle|tree merkle|diff ", 1u << ACL_ADMIN, 1u << ACL_BLOCKING },
    { " standby|apply standby|begin standby|claim standby|promote standby|raise "
      "standby|room standby|status ",
      1u << ACL_ADMIN | 1u << ACL_DANGEROUS, 0 },
    { " memory|purge ", 0, 1u << ACL_BLOCKING },
    { " dbsize flushall flushdb swapdb ", 1u << ACL_KEYSPACE, 0 },
    { " sort sort_ro ", 1u << ACL_SET | 1u << ACL_SORTEDSET | 1u << ACL_LIST | 1u << ACL_DANGEROUS,
      1u << ACL_KEYSPACE },
    { " wait waitaof readonly readwrite asking command command|count command|docs "
      "command|getkeys command|getkeysandflags command|help command|info command|list ",
      1u << ACL_CONNECTION, 1u << ACL_KEYSPACE },
};

uint32_t acl_categories_of(const struct command_view *view)
{
    static const struct {
        uint32_t flag, category;
    } by_flag[] = {
        { COMMAND_READ, ACL_READ },     { COMMAND_WRITE, ACL_WRITE },
        { COMMAND_ADMIN, ACL_ADMIN },   { COMMAND_ADMIN, ACL_DANGEROUS },
        { COMMAND_PUBSUB, ACL_PUBSUB }, { COMMAND_BLOCKING, ACL_BLOCKING },
    };
    static const struct {
        const char *group;
        uint32_t category;
    } by_group[] = {
        { "generic", ACL_KEYSPACE },
        { "sorted-set", ACL_SORTEDSET },
        { "transactions", ACL_TRANSACTION },
    };
    uint32_t mask = (view->flags & COMMAND_FAST) != 0 ? 1u << ACL_FAST : 1u << ACL_SLOW;
    if (view->is_container) {
        return mask; /* what it may do, its subcommands say */
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(by_flag); i++) {
        mask |= (view->flags & by_flag[i].flag) != 0 ? 1u << by_flag[i].category : 0;
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(by_group); i++) {
        mask |= strcmp(view->group, by_group[i].group) == 0 ? 1u << by_group[i].category : 0;
    }
    uint32_t named = 0; /* other groups are called as their category, but @pubsub goes by flag */
    if (acl_category_find(slice_from(view->group), &named) && named != ACL_PUBSUB) {
        mask |= 1u << named;
    }
    if ((mask & 1u << ACL_ADMIN) != 0) { /* SAVE waits, but +@blocking must not allow it */
        mask &= ~(1u << ACL_BLOCKING);
    }
    char padded[48];
    (void)snprintf(padded, sizeof(padded), " %s ", view->name);
    for (uint32_t i = 0; i < ARRAY_COUNT(by_name); i++) {
        if (strstr(by_name[i].names, padded) != NULL) {
            mask = (mask | by_name[i].also) & ~by_name[i].not;
        }
    }
    return mask;
}

bool acl_categories_have_data(uint32_t categories)
{
    return (categories & (1u << ACL_KEYSPACE | 1u << ACL_READ | 1u << ACL_WRITE)) != 0;
}

void acl_categories_reply(struct reply *reply, uint32_t categories)
{
    reply_set(reply, (uint32_t)__builtin_popcount(categories));
    for (uint32_t i = 0; i < ACL_COUNT; i++) {
        if ((categories >> i & 1) != 0) {
            char text[24];
            (void)snprintf(text, sizeof(text), "@%s", acl_category_name(i));
            reply_status(reply, text);
        }
    }
}

/*
 * categories.h — commands and subcommands seen alike, and the ACL categories they belong to.
 *
 * Categories are not stored: they follow from a command's flags and group, with a list of the
 * dangerous ones that do not show it.
 */
#pragma once

#include "command/command.h"

/* A row as COMMAND shows it. */
struct command_view {
    const char *name; /* "get", "config|get" */
    const char *group;
    uint32_t flags;
    int16_t arity, first_key, last_key, key_step;
    bool is_container;
};

struct command_view command_view_of(const struct command *command);

struct command_names;

/* This walks over all rows that `names`, which may be NULL, does not hide.  It begins at id 0. */
struct command_walk {
    const struct command_names *names;
    uint32_t id;
};
bool command_walk_next(struct command_walk *walk, struct command_view *out);

/* Categories are numbers below acl_category_count, sets of them are bit masks. */
uint32_t acl_category_count(void);
const char *acl_category_name(uint32_t category);
bool acl_category_find(struct slice name, uint32_t *out_category);
uint32_t acl_categories_of(const struct command_view *view);
/* Whether @keyspace, @read or @write is among them. */
bool acl_categories_have_data(uint32_t categories);
/* A set of "@read", "@fast" ... */
void acl_categories_reply(struct reply *reply, uint32_t categories);

/*
 * node_command_names.c — reads the configuration's `rename-command` lines, and lets the node's
 * connections translate by them (services/acl/command_names.h).
 */
#include "base/wire_reader.h"
#include "network/server/server.h"
#include "node/node.h"
#include "services/acl/command_names.h"

#include <errno.h>
#include <stdio.h>

/* Sets *out to the names, or to NULL if the configuration changes none.  Returns false, with a line
 * in `error` for each wrong one, if some cannot be followed. */
static bool names_read(const struct config *config, struct command_names **out,
                       struct buffer *error)
{
    CLEANUP(buffer_free) struct buffer why = { 0 };
    struct wire lines = wire_of(buffer_slice(&config->renamings));
    *out = lines.left.size > 0 ? command_names_new() : NULL;
    while (lines.left.size > 0) {
        struct slice place = wire_text(&lines);
        struct slice name = wire_text(&lines);
        struct slice new_name = wire_text(&lines);
        why.size = 0;
        if (!command_names_change(*out, name, new_name, &why)) {
            buffer_printf(error, "%s%.*s: %.*s", error->size > 0 ? "\n" : "", (int)place.size,
                          place.data, (int)why.size, why.data);
        }
    }
    return error->size == 0;
}

bool node_command_names_are_valid(const struct config *config, struct buffer *error)
{
    struct command_names *names = NULL;
    bool is_valid = names_read(config, &names, error);
    command_names_free(names);
    return is_valid;
}

int node_command_names_read(struct node *node, char *error, size_t error_size)
{
    CLEANUP(buffer_free) struct buffer why = { 0 };
    if (names_read(node->config, &node->command_names, &why)) {
        return 0;
    }
    const char *end = memchr(why.data, '\n', why.size);
    size_t size = end != NULL ? (size_t)(end - why.data) : why.size;
    (void)snprintf(error, error_size, "%.*s", (int)size, why.data);
    return -EINVAL;
}

static void translate(const void *names, struct arena *arena, struct parsed_request *request)
{
    command_names_translate(names, arena, request->argc, request->argv);
}

struct name_translator node_name_translator(const struct node *node)
{
    return (struct name_translator){ .run = node->command_names != NULL ? translate : NULL,
                                     .names = node->command_names };
}

/*
 * cli_target_databases.c — see cli_target_databases.h.
 */
#include "cli/bulk_load/cli_target_databases.h"

#include "base/limits.h"
#include "cli/cli_backup_import_options.h"

#include <stdio.h>

enum { COMMAND_BYTES = 64 };

/* A server checks a user's rights only for databases that exist, so NOPERM counts as found. */
uint32_t target_databases_count(struct config_sync_server target)
{
    uint32_t least = DATABASES_MIN;
    uint32_t most = DATABASES_MAX;
    for (uint32_t tried = least; least < most; tried = (least + most) / 2) {
        char command[COMMAND_BYTES];
        (void)snprintf(command, sizeof(command), "SELECT %u", tried);
        const struct cli_reply *reply = config_sync_ask(target, command);
        if (reply == NULL) {
            return 0;
        }
        bool exists = !config_sync_is_refusal(reply) || slice_begins(cli_text(reply, 0), "NOPERM");
        least = exists ? tried + 1 : least;
        most = exists ? most : tried;
    }
    return least == DATABASES_MIN || config_sync_ask(target, "SELECT 0") != NULL ? least : 0;
}

/* The count never falls, so a target that is to get the source's must not pass it on the way. */
static uint32_t count_for(uint32_t database, uint32_t source_count)
{
    if (source_count > 0) {
        return database < source_count ? source_count : database + 1;
    }
    uint32_t count = 2 * DATABASES_MIN;
    while (count <= database) {
        count *= 2;
    }
    return count;
}

uint32_t target_databases_reach(struct config_sync_server target, uint32_t database,
                                uint32_t source_count, struct buffer *error)
{
    uint32_t count = target_databases_count(target);
    if (count == 0 || database < count) {
        return count;
    }
    uint32_t wanted = count_for(database, source_count);
    char command[COMMAND_BYTES];
    (void)snprintf(command, sizeof(command), "CONFIG SET CLUSTER databases %u", wanted);
    const struct cli_reply *reply = config_sync_ask(target, command);
    if (config_sync_is_refusal(reply)) {
        struct slice why = cli_text(reply, 0);
        (void)cli_fail(error,
                       "the source uses database %u, but the target has only %u databases, and "
                       "refuses %s: %.*s",
                       database, count, command, (int)why.size, why.data);
    }
    if (reply == NULL || config_sync_is_refusal(reply)) {
        return 0;
    }
    printf("the target now has %u databases, because the source uses database %u\n", wanted,
           database);
    (void)fflush(stdout);
    return wanted;
}

/*
 * admin.c — what the admin and connection commands share.
 */
#include "services/admin/admin.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/text.h"

#include <inttypes.h>
#include <stdio.h>

enum reserve_claim admin_reserve_claim(const struct command *command)
{
    /* A pool or a load balancer that gets PONG would take the connection for usable. */
    uint32_t id = command->id;
    if ((command->flags & (COMMAND_READ | COMMAND_WRITE | COMMAND_PUBSUB | COMMAND_TRANSACTION)) !=
            0 ||
        id == COMMAND_ID_ping || id == COMMAND_ID_echo || id == COMMAND_ID_sync ||
        id == COMMAND_ID_psync) {
        return RESERVE_NONE;
    }
    /* Applications send these two to find their master. */
    bool discovers = id == COMMAND_ID_role || command_container(command)->id == COMMAND_ID_sentinel;
    return (command->flags & COMMAND_ADMIN) != 0 && !discovers ? RESERVE_ADMIN : RESERVE_NEUTRAL;
}

/* Appends the value of the named option, as CONFIG GET shows it. */
static void option_write(struct host *host, const char *option, struct buffer *out)
{
    const char *name = NULL;
    for (uint32_t i = 0; (name = host->options.name(i)) != NULL; i++) {
        if (strcmp(name, option) == 0) {
            host->options.get(host->options.config, i, out);
        }
    }
}

uint64_t admin_option_number(struct host *host, const char *option)
{
    struct buffer value = { 0 };
    uint64_t number = 0;
    option_write(host, option, &value);
    bool is_number = text_to_u64(buffer_slice(&value), &number);
    buffer_free(&value);
    return is_number ? number : 0;
}

bool admin_has_log(struct host *host)
{
    struct buffer value = { 0 };
    option_write(host, "appendonly", &value);
    bool has_log = !slice_equal_nocase(buffer_slice(&value), "no");
    buffer_free(&value);
    return has_log;
}

uint64_t admin_synced_sequence(const struct host_facts *facts)
{
    uint64_t synced = facts->aof_synced_sequence == 0 ? 0 : facts->aof_synced_sequence - 1;
    return synced < facts->aof_sequence ? synced : facts->aof_sequence;
}

const char *consistency_name(enum consistency level)
{
    switch (level) {
    case CONSISTENCY_ANY:
        return "ANY";
    case CONSISTENCY_QUORUM:
        return "QUORUM";
    case CONSISTENCY_ALL:
        return "ALL";
    case CONSISTENCY_STRONG:
    case CONSISTENCY_DEFAULT:
        return "STRONG";
    }
    UNREACHABLE();
}

void admin_human_bytes(uint64_t bytes, char out[32])
{
    static const char units[] = "BKMGTPE";
    uint32_t unit = 0;
    double value = (double)bytes;
    while (value >= 1024 && unit < sizeof(units) - 2) {
        value /= 1024;
        unit++;
    }
    size_t size = unit == 0 ? text_from_u64(bytes, out) : text_from_hundredths(value, out);
    out[size] = units[unit];
    out[size + 1] = '\0';
}

void admin_reply_sync(struct reply *reply, bool synced)
{
    reply_array(reply, 2);
    reply_integer(reply, synced ? 1 : 0);
    reply_integer(reply, 0);
}

/*
 * forward_expiry.c — requests that are given up, and what their clients are told (forward.h).
 */
#include "request/forward/forward_internal.h"

#include "base/mutant.h"
#include "sharding/group_number.h"

#include <stdio.h>

void kept_fail(struct forward *forward, struct kept *kept, const char *message)
{
    struct asker asker = kept->asker;
    const struct command *command = kept->command;
    forward_settle(forward, kept);
    answer_error(forward->answers, &asker, command, message);
}

void kept_abandon(struct forward *forward, struct kept *kept)
{
    bool is_doubtful = kept->is_write && kept->doubts > 0;
    forward->stats.abandoned++;
    kept_fail(forward, kept,
              is_doubtful ? "UNKNOWN the client had gone before the write was acknowledged; it may "
                            "or may not take effect"
                          : "NOQUORUM the client had gone before the request could be carried out; "
                            "it was not");
}

static void kept_expire(struct forward *forward, struct kept *kept)
{
    char where[40] = "the meta group";
    if (kept->group->number != GROUP_META) {
        (void)snprintf(where, sizeof(where), "partition %s", group_name(kept->scope).text);
    }
    char message[160];
    if (kept->is_write && kept->doubts > 0 && !MUTANT(MUT_DOUBT_IS_DEFINITE)) {
        (void)snprintf(message, sizeof(message),
                       "UNKNOWN the leader of %s did not answer in time; the write may or may not "
                       "take effect",
                       where);
    } else {
        bool is_ours = kept->group->route == forward->routes[0];
        (void)snprintf(message, sizeof(message),
                       is_ours ? "NOQUORUM %s took no more writes in time; the request was not "
                                 "carried out"
                               : "NOQUORUM no leader for %s could be reached in time; the request "
                                 "was not carried out",
                       where);
    }
    forward->stats.expired++;
    kept_fail(forward, kept, message);
}

void kept_expire_due(struct forward *forward)
{
    uint64_t later_ms = 0;
    for (struct kept *due = NULL; (due = forward_first_due(forward, &later_ms)) != NULL;) {
        kept_expire(forward, due);
    }
}

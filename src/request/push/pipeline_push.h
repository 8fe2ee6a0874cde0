/*
 * pipeline_push.h — where requests meet subscribers, tracking and MONITOR.
 *
 * PUBLISH and what changes subscriptions wait for all that their connection sent before, but for
 * one PUBLISH behind another, and what follows a PUBLISH waits for it.  While nobody in the cluster
 * subscribes, other commands pay one test.
 */
#pragma once

#include "command/push/push.h"
#include "request/pipeline_internal.h"

static inline bool push_concerns(const struct pipeline *pipeline, const struct staged *staged)
{
    return UNLIKELY(pipeline->push->is_in_use) ||
           (staged->command != NULL &&
            UNLIKELY((staged->command->flags &
                      (COMMAND_PUBSUB | COMMAND_CONNECTION | COMMAND_ADMIN)) != 0));
}

bool push_holds_back(const struct pipeline *pipeline, const struct staged *staged);
/* True: the request is to be given back, and comes again when it may run. */
static inline bool push_must_wait(const struct pipeline *pipeline, const struct staged *staged)
{
    return push_concerns(pipeline, staged) && push_holds_back(pipeline, staged);
}

bool push_sees(struct pipeline *pipeline, struct staged *staged);
/* Before a request that was checked runs.  True: it is answered, or will be. */
static inline bool push_takes(struct pipeline *pipeline, struct staged *staged)
{
    return push_concerns(pipeline, staged) && push_sees(pipeline, staged);
}

/*
 * sidecar_watch.h — users and settings between two bases.  The stream of changes lacks them, so the
 * follower asks for them, and a heartbeat carries them when they have changed (increment.h).
 *
 * It asks the node that sends the heartbeats, which is in touch with all leaders.  A heartbeat gets
 * what was asked at an earlier one, so a change is dated a second or two late, and never early.
 */
#pragma once

#include "cli/archive/sidecar.h"
#include "cli/cli_trouble.h"

struct sidecar_watch {
    struct cli_conn conn;
    struct sidecars answers; /* as far as they have come */
    struct sidecars recorded;
    uint32_t awaited;     /* a bit for each question that is on its way */
    uint32_t refused;     /* likewise, by its last answer */
    uint32_t retry_beats; /* until those are asked again */
    bool was_lost;        /* the last questions got no answer */
    bool is_spoiled;      /* an answer was an error that passes */
    uint32_t rest_beats;  /* until the next questions, or until those are given up */
    /* These questions, a bit for each, are not asked again after a refusal. */
    uint32_t optional;
    struct cli_trouble trouble;
};

void sidecar_watch_init(struct sidecar_watch *watch, const struct cli_conn *like);
void sidecar_watch_deinit(struct sidecar_watch *watch);
/* At first both are needed.  The watch neither insists on what is not, nor warns of it. */
void sidecar_watch_need(struct sidecar_watch *watch, bool needs_users, bool needs_settings);
/* What was recorded no longer counts, and what was refused is asked again. */
void sidecar_watch_reset(struct sidecar_watch *watch);
/* For each heartbeat of `node` that has not waited in a socket.  Appends what it is to carry. */
void sidecar_watch_beat(struct sidecar_watch *watch, const struct client_node *node,
                        struct buffer *notes);
/* Takes what a heartbeat has carried.  False: it is malformed. */
MUST_USE bool sidecar_notes_take(struct sidecars *sidecars, struct slice notes);

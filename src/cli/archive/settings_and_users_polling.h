/*
 * settings_and_users_polling.h — tracks changes of users and settings between base backups.  The
 * change stream lacks them, so the backup polls for them, and stores changed texts with a heartbeat
 * record (increment_format.h).
 *
 * It polls the node that sends the heartbeats, which is in touch with all leaders.  A heartbeat
 * gets the replies to requests sent at an earlier heartbeat, so a change is dated a second or two
 * late, and never early.
 */
#pragma once

#include "cli/archive/backup_metadata_files.h"
#include "cli/cli_error_throttle.h"

struct sidecar_watch {
    struct cli_conn conn;
    /* The users and settings that have arrived so far in the current poll of the server. */
    struct sidecars answers;
    struct sidecars recorded;
    /* A bit mask of the polling requests (ACL LIST and two CONFIG GETs) whose replies are
     * outstanding. */
    uint32_t awaited;
    /* A bit mask of the polling requests (ACL LIST and two CONFIG GETs) that the server refused the
     * last time. */
    uint32_t refused;
    /* The number of heartbeats until refused requests are sent again. */
    uint32_t retry_beats;
    /* The last poll for users and settings got no reply. */
    bool was_lost;
    /* A reply in the current poll for users and settings was a transient error, so the poll's
     * results are discarded. */
    bool has_transient_error;
    /* The number of the change stream's heartbeats until the next poll for users and settings, or
     * until an unanswered poll times out. */
    uint32_t wait_beats;
    /* A bit mask of the polling requests (ACL LIST and two CONFIG GETs) that are not retried after
     * a refusal. */
    uint32_t optional;
    struct cli_error_throttle throttle;
};

void sidecar_watch_init(struct sidecar_watch *watch, const struct cli_conn *like);
void sidecar_watch_deinit(struct sidecar_watch *watch);
/* Says whether users and settings are needed; by default both are.  If the server refuses to list a
 * kind that is not needed, it is not polled for again and causes no warning. */
void sidecar_watch_need(struct sidecar_watch *watch, bool needs_users, bool needs_settings);
/* Forgets which users and settings were recorded, so that they are recorded afresh, and retries
 * refused requests. */
void sidecar_watch_reset(struct sidecar_watch *watch);
/* Advances the polling, and appends changed users or settings to `notes`, the texts to be stored
 * with the heartbeat's record.  Call it for each fresh heartbeat of the change stream from `node`,
 * but not for one that was queued in the socket. */
void sidecar_watch_beat(struct sidecar_watch *watch, const struct client_node *node,
                        struct buffer *notes);
/* Updates `sidecars` with the users and settings in `notes`, the texts stored with a heartbeat
 * record of the backup.  Returns false if they are malformed. */
[[nodiscard]] bool sidecar_notes_take(struct sidecars *sidecars, struct slice notes);

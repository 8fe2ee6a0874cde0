/*
 * cli_mirror.h — the applier keeps a standby's settings and users like those of its source, or
 * names what differs.
 *
 * The stream of changes has neither, so the applier asks the source for them.  It keeps the last
 * answers, because the source is usually gone when the standby is promoted.
 *
 * A function that returns false has lost a server, and has said why in the peer's error.
 *
 * Read next: cli/carry/carry.h, cli/archive/sidecar_watch.h.
 */
#pragma once

#include "cli/archive/sidecar_watch.h"
#include "cli/standby/cli_peer.h"

struct cli_mirror {
    struct carry carry;
    struct sidecar_watch watch;
    /* The borrowed --state-dir keeps the next two fields through restarts.  It may be NULL. */
    const char *dir;
    /* The source has last told these.  A text is empty if it never has. */
    struct sidecars theirs;
    /* These lines name the users that the source has had since the last complete pass. */
    struct buffer earlier;
    /* The next passes are due at these times, by client_now_ms. */
    uint64_t settings_ms, users_ms;
};

/* `source` gives the login, and need not be open. */
void cli_mirror_init(struct cli_mirror *mirror, const struct cli_conn *source,
                     struct cli_peer *target, const struct cli_move_options *options);
void cli_mirror_deinit(struct cli_mirror *mirror);
/* Reads a source that has been admitted, and makes the first pass. */
MUST_USE bool cli_mirror_begin(struct cli_mirror *mirror, struct cli_peer *source);
/* Goes on after a fresh heartbeat of `node`.  The standby has just taken a batch of this applier,
 * so it is not promoted, and no other batch is under way. */
MUST_USE bool cli_mirror_beat(struct cli_mirror *mirror, const struct client_node *node);
/* The standby may have lost what was written, so the next beat compares everything again. */
void cli_mirror_forget_target(struct cli_mirror *mirror);
/* Names what a promoted standby lacks, and writes nothing. */
void cli_mirror_report(struct cli_mirror *mirror);

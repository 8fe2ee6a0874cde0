/*
 * cli_standby.h — `import --follow` from minidb: the cluster is a standby of the source.
 *
 * All progress is in the standby's record, so any machine can go on.  Without --standby the import
 * is a move, which Ctrl-C finishes by promoting the cluster.  Nothing else here promotes it.
 *
 * Read next: cli_base.h, cli_apply.h, cli_mirror.h.
 */
#pragma once

#include "cli/import/cli_source.h"
#include "cli/standby/cli_service.h"

enum cli_standby_end {
    CLI_STANDBY_UNFIT,   /* nothing was done: the import has to follow key by key */
    CLI_STANDBY_FAILED,  /* import->error */
    CLI_STANDBY_STOPPED, /* by a signal; the cluster stays a standby */
    CLI_STANDBY_MOVED,   /* the cluster has all changes, and is promoted */
};

enum cli_standby_end cli_standby_run(struct import *import, struct source *source,
                                     struct cli_service *service);

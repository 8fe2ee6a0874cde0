/*
 * receipt.h — how a node learns that a backup exists.
 *
 * Reading all keys proves nothing: replicas and standbys do that too, and a backup may fail later.
 * So a backup that is on disk gives a connection this name.  Unlike a new command, that works with
 * every release, and with the rights that users for backups already have.  It counts only from a
 * user who may read all keys, and the node forgets it when it restarts.
 */
#pragma once

#define BACKUP_RECEIPT "minidb-backup-is-complete"

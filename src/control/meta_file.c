/*
 * meta_file.c — see meta_file.h.  Order: the contents, writing, the steps that wait for the file.
 */
#include "control/meta_file.h"

#include "base/assert.h"
#include "config/config.h"
#include "control/cluster.h"
#include "io/log.h"
#include "partition/recovery/recovery.h"
#include "partition/snapshot/snapshots.h"
#include "replication/consensus.h"

#include <errno.h>

enum { RETRY_MS = 1000 };

static const uint64_t STAMP_VOID = UINT64_MAX;

static_assert((int)MEMBERS_BYTES_MAX <= (int)DATA_DIR_MEMBERS_BYTES_MAX,
              "the meta file takes a full list");

/* ── the contents ────────────────────────────────────────────────────────────────────────────── */

static struct list_mark mark_of(const struct meta_file *file, const struct members *members)
{
    return (struct list_mark){ members->index, members->epoch, file->stamped.serial + 1 };
}

void meta_file_start(struct cluster *cluster)
{
    const struct data_dir_meta *meta = &cluster->meta;
    struct members stored;
    bool has_list = meta->is_clustered &&
                    members_decode(&stored, slice_make(meta->members, meta->members_size));
    struct meta_file *file = &cluster->meta_file;
    file->stamped = file->written = mark_of(file, has_list ? &stored : &cluster->members);
}

/* Returns true if writes that were acknowledged under a weaker `appendfsync` may still be unsynced,
 * as just after a change to `always`. */
static bool has_lax_writes(const struct cluster *cluster)
{
    if (!cluster->meta.was_lax || cluster->role == NULL) {
        return false;
    }
    struct aof_stats log = aof_stats(cluster->shard->aof);
    return log.synced_sequence < log.written_sequence;
}

void meta_file_set_users(struct cluster *cluster)
{
    /* A reading that is not stored must not count as a change, which has both copies written. */
    bool has_reading = feature_is_on(cluster->meta.cluster_version, FEATURE_CLUSTER_LOGINS);
    data_dir_set_users(cluster->data_dir, buffer_slice(&cluster->users),
                       has_reading ? buffer_slice(&cluster->login_reading) : slice_from(""));
}

/* Copies the node's current members, users and log state into cluster->meta, ready to be
 * written. */
static void stamp(struct cluster *cluster)
{
    cluster_keep_promises(cluster);
    if (cluster->meta.is_clustered) {
        struct buffer bytes = { 0 };
        members_encode(&cluster->members, &bytes);
        ASSERT(bytes.size <= sizeof(cluster->meta.members));
        memcpy(cluster->meta.members, bytes.data, bytes.size);
        cluster->meta.members_size = (uint32_t)bytes.size;
        buffer_free(&bytes);
        cluster->meta.databases = (uint16_t)cluster->members.settings.values[SETTING_DATABASES];
    }
    meta_file_set_users(cluster);
    bool is_newcomer = cluster->role == NULL;
    bool is_settled = is_newcomer || (recovery_is_settled(cluster->consensus) &&
                                      !aof_sync_has_failed(cluster->shard->aof));
    recovery_stamp(cluster->io, is_settled,
                   has_lax_writes(cluster) ? AOF_SYNC_NO : cluster->config->appendfsync,
                   &cluster->meta);
    cluster->meta_file.stamped = mark_of(&cluster->meta_file, &cluster->members);
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void note_writing(const struct cluster *cluster)
{
    log_event(cluster->log, LOG_DEBUG, "meta_writing",
              LOG_U64("epoch", cluster->meta_file.stamped.epoch));
}

static void note_failed(const struct cluster *cluster, int error)
{
    log_event(cluster->log, LOG_ERROR, "meta_write_failed", LOG_SELDOM, LOG_ERRNO("error", error));
}

static void note_written(struct cluster *cluster, struct list_mark list)
{
    struct meta_file *file = &cluster->meta_file;
    log_event(cluster->log, LOG_DEBUG, "meta_written", LOG_U64("epoch", list.epoch));
    file->written = list;
    file->retry_ms = 0;
    if (cluster->snapshots != NULL) {
        snapshots_members_written(cluster->snapshots, list.index);
    }
    if (file->delays_lax_sync && !file->is_due) {
        file->delays_lax_sync = false;
        aof_set_sync(cluster->shard->aof, cluster->config->appendfsync);
    }
}

int meta_file_write(struct cluster *cluster)
{
    struct meta_file *file = &cluster->meta_file;
    stamp(cluster);
    note_writing(cluster);
    int status = data_dir_write(cluster->data_dir, &cluster->meta);
    if (status < 0) {
        note_failed(cluster, status);
        /* The caller undoes its change, so the worker thread must not write the contents that were
         * just prepared. */
        file->stamped.index = STAMP_VOID;
        return status;
    }
    file->is_due = false;
    note_written(cluster, file->stamped);
    return 0;
}

void meta_file_tick(struct cluster *cluster)
{
    struct meta_file *file = &cluster->meta_file;
    if (!file->is_due || data_dir_is_busy(cluster->data_dir) ||
        cluster->shard->timer_ms < file->retry_ms) {
        return;
    }
    if (file->stamped.index == STAMP_VOID) {
        stamp(cluster);
    }
    file->is_due = false;
    file->writing = file->stamped;
    note_writing(cluster);
    data_dir_write_begin(cluster->data_dir, &cluster->meta);
}

void meta_file_write_soon(struct cluster *cluster)
{
    stamp(cluster);
    cluster->meta_file.is_due = true;
    meta_file_tick(cluster);
}

bool meta_file_take_event(struct cluster *cluster, const struct io_event *event)
{
    struct meta_file *file = &cluster->meta_file;
    if (!data_dir_owns(cluster->data_dir, event)) {
        return false;
    }
    int status = data_dir_on_event(cluster->data_dir);
    if (status == 0) {
        note_written(cluster, file->writing);
    } else if (status == -ECANCELED) {
        /* A blocking write superseded this background write but may have failed, so the file is
         * written again. */
        file->is_due = true;
    } else if (status != -EINPROGRESS) {
        note_failed(cluster, status);
        file->is_due = true;
        file->retry_ms = cluster->shard->timer_ms + RETRY_MS;
    }
    meta_file_tick(cluster);
    return true;
}

/* ── the steps that wait for the file ────────────────────────────────────────────────────────── */

void meta_file_follow(struct cluster *cluster)
{
    struct meta_file *file = &cluster->meta_file;
    if (UNLIKELY(cluster->members.index != file->stamped.index)) {
        meta_file_write_soon(cluster);
    }
    /* A disk that is too full for the meta file must not block the log, whose space is
     * preallocated. */
    if (file->written.index >= file->log_awaits_index || file->retry_ms != 0) {
        file->log_awaits_index = 0;
    }
}

void meta_file_precede_log(struct cluster *cluster)
{
    cluster->meta_file.log_awaits_index = cluster->members.index;
    meta_file_follow(cluster);
}

void meta_file_follow_sync(struct cluster *cluster)
{
    struct meta_file *file = &cluster->meta_file;
    enum aof_sync sync = cluster->config->appendfsync;
    if (cluster->meta.is_clustered && sync != AOF_SYNC_ALWAYS && !cluster->meta.was_lax) {
        file->delays_lax_sync = true;
        meta_file_write_soon(cluster);
    }
    aof_set_sync(cluster->shard->aof, file->delays_lax_sync ? AOF_SYNC_ALWAYS : sync);
}

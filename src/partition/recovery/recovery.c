/*
 * recovery.c — see recovery.h.
 *
 * Damage accounting: entries of a group have consecutive indexes, so a group that lost records
 * shows a gap as soon as a later record of it is read.  Lost records whose group nobody can name
 * and that no gap explains may have belonged to any group that has no later record: those are
 * suspect too.
 */
#include "partition/recovery/recovery_internal.h"

#include "base/compare.h"
#include "base/mem.h"
#include "io/io.h"
#include "io/log.h"
#include "partition/snapshot/group_aux.h"
#include "partition/snapshot/snapshots.h"
#include "storage/wal/aof_format.h"
#include "storage/wal/aof_reader.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

enum { LOOK_RECORDS = 16384 }; /* between two looks at how far it is */

static int load_snapshots(struct recovery *recovery);
static int replay_log(struct recovery *recovery);
static void judge_noted_end(struct recovery *recovery);
static int find_end(struct recovery *recovery);
static int judge_front(struct recovery *recovery);
static int open_log(struct recovery *recovery);
static void suspect_unexplained(struct recovery *recovery);
static void set_aside_rejected(struct recovery *recovery);
static void propose_after_damage(struct recovery *recovery);
static int begin_member(struct recovery *recovery);
static int finish_member(struct recovery *recovery);

struct recovery *recovery_begin(struct io *io, struct log *log,
                                const struct recovery_options *options, struct shard *shard,
                                struct recovery_result *out_result, char *error, size_t error_size)
{
    *out_result = (struct recovery_result){ 0 };
    struct recovery *recovery = mem_alloc(sizeof(*recovery));
    *recovery = (struct recovery){
        .io = io,
        .log = log,
        .options = options,
        .shard = shard,
        .result = out_result,
        .last_seen = mem_zalloc(shard->keyspace.count * sizeof(uint64_t)),
        .is_baseless = mem_zalloc(shard->keyspace.count * sizeof(bool)),
        .error_size = error_size,
        .is_clustered = options->meta->is_clustered,
        .start_ns = io_clock_ns(io),
    };
    recovery->error = error;
    keyspace_set_families(&shard->keyspace, &options->meta->families);
    shard->replay = (struct replay){
        .end = shard->keyspace.count,
        .share_bytes = options->memory_limit != 0 ? options->memory_limit : UINT64_MAX,
    };
    return recovery;
}

/* The files, by as many threads as the options say. */
static int load_files(struct recovery *recovery)
{
    if (recovery->options->threads > 1) {
        recovery->lanes = recovery_lanes_new(recovery, recovery->options->threads);
    }
    int status = load_snapshots(recovery);
    if (status == 0 && recovery->is_clustered) {
        recovery_member_loaded(&recovery->member);
    }
    if (status == 0) {
        status = replay_log(recovery);
    }
    recovery_lanes_free(recovery->lanes);
    recovery->lanes = NULL;
    return status;
}

int recovery_load(struct recovery *recovery)
{
    int status = recovery->is_clustered ? begin_member(recovery) : 0;
    if (status == 0) {
        status = load_files(recovery);
    }
    if (status == 0) {
        judge_noted_end(recovery);
        status = find_end(recovery);
    }
    if (status == 0 && recovery->is_clustered) {
        status = finish_member(recovery);
    } else if (status == 0) {
        status = judge_front(recovery);
        suspect_unexplained(recovery);
    }
    return status;
}

int recovery_open(struct recovery *recovery, struct shard *shard)
{
    recovery->shard = shard;
    set_aside_rejected(recovery);
    int status = open_log(recovery);
    if (status == 0 && recovery->options->salvage && !recovery->is_clustered) {
        propose_after_damage(recovery);
    }
    return status;
}

void recovery_end(struct recovery *recovery)
{
    recovery_member_deinit(&recovery->member);
    if (recovery->reader != NULL) {
        aof_reader_close(recovery->reader);
    }
    mem_free(recovery->last_seen);
    mem_free(recovery->is_baseless);
    mem_free(recovery->rejected);
    buffer_free(&recovery->aux);
    recovery->result->took_ms = (io_clock_ns(recovery->io) - recovery->start_ns) / 1000000;
    mem_free(recovery);
}

int recovery_run(struct io *io, struct log *log, const struct recovery_options *options,
                 struct shard *shard, struct recovery_result *out_result, char *error,
                 size_t error_size)
{
    struct recovery *recovery =
        recovery_begin(io, log, options, shard, out_result, error, error_size);
    int status = recovery_load(recovery);
    if (status == 0) {
        status = recovery_open(recovery, shard);
    }
    if (status < 0) {
        recovery_logs_drop(out_result);
    }
    recovery_end(recovery);
    return status;
}

static int fail(struct recovery *recovery, int status, const char *what)
{
    (void)snprintf(recovery->error, recovery->error_size, "%s: %s", what, strerror(-status));
    return status;
}

/* What the lanes have found becomes ours. */
static int gather(struct recovery *recovery)
{
    return recovery->lanes != NULL ? recovery_lanes_gather(recovery->lanes) : 0;
}

/* ── snapshots ───────────────────────────────────────────────────────────────────────────────── */

static void damage_group(struct recovery *recovery, uint32_t number)
{
    struct group *group = &recovery->shard->groups[number];
    if (recovery->options->salvage || group->is_damaged) {
        return;
    }
    group->is_damaged = true;
    recovery->shard->damaged_count++;
}

static void group_take_snapshot(struct group *group, const struct snapshot_meta *meta)
{
    group->term = meta->term;
    group->last_index = meta->index;
    group->applied = meta->index;
    group->time_ms = meta->time_ms;
    group->snapshot_index = meta->index;
}

/* The snapshot is good: it is where the group stands. */
static bool take_candidate(struct recovery *recovery, const struct snapshot_file *file,
                           const struct snapshot_meta *meta)
{
    struct raft_config config;
    struct shard *shard = recovery->shard;
    if (!group_aux_decode(buffer_slice(&recovery->aux), &config, &shard->sessions[file->group])) {
        recovery->has_foreign = true;
        (void)snprintf(recovery->error, recovery->error_size,
                       "the snapshot of partition %u at %llu holds what this version cannot read",
                       file->group, (unsigned long long)file->index);
        return false;
    }
    group_take_snapshot(&shard->groups[file->group], meta);
    stamp_hear(&shard->clock, meta->stamp);
    if (recovery->is_clustered) {
        struct group_place place = group_aux_place(buffer_slice(&recovery->aux));
        recovery_member_base(&recovery->member, meta, &config, &place);
    }
    if (snapshot_covers(meta) > recovery->covered_sequence) {
        recovery->covered_sequence = snapshot_covers(meta);
    }
    recovery->result->snapshots++;
    recovery_progress_add(recovery->options->progress, recovery->file_bytes);
    recovery->result->snapshot_keys += meta->keys;
    return true;
}

/* Loads one candidate into the group's empty partition; true when it was good. */
static bool load_candidate(struct recovery *recovery, const struct snapshot_file *file)
{
    struct keyspace *keyspace = &recovery->shard->keyspace;
    struct snapshot_meta meta;
    struct snapshot_report report;
    enum snapshot_check check = snapshot_load_tiered(
        recovery->io, recovery->options->dir, file, recovery->options->meta->identity,
        keyspace->partitions[file->group], recovery->options->tier, &recovery->aux, &meta, &report);
    if (check == SNAPSHOT_GOOD) {
        recovery->file_bytes = report.offset;
        return take_candidate(recovery, file, &meta);
    }
    recovery->has_foreign |= check == SNAPSHOT_FOREIGN || check == SNAPSHOT_TOO_NEW;
    recovery->result->snapshots_rejected++;
    log_event(recovery->log, LOG_ERROR, "snapshot_rejected", LOG_STR("file", report.file),
              LOG_U64("group", file->group), LOG_U64("offset", report.offset),
              LOG_STR("detail", report.detail));
    if (recovery->has_foreign) {
        (void)snprintf(recovery->error, recovery->error_size, "%s: %s", report.file, report.detail);
    }
    kv_free(keyspace->partitions[file->group]);
    keyspace->partitions[file->group] = kv_new(keyspace->hash_seed);
    keyspace_report_replaced(keyspace, file->group);
    if (check == SNAPSHOT_DAMAGED) {
        uint32_t count = ++recovery->rejected_count;
        recovery->rejected = mem_realloc(recovery->rejected, count * sizeof(struct rejected));
        struct rejected *rejected = &recovery->rejected[count - 1];
        rejected->group = file->group;
        (void)snprintf(rejected->file, sizeof(rejected->file), "%s", report.file);
    }
    return false;
}

/* Renames a damaged file, so that it never counts as a generation; people may want to look. */
static void set_aside(struct recovery *recovery, const char *file)
{
    char from[PATH_MAX];
    char to[PATH_MAX];
    (void)snprintf(from, sizeof(from), "%s/%s", recovery->options->dir, file);
    (void)snprintf(to, sizeof(to), "%s/%s.damaged", recovery->options->dir, file);
    struct io_file_op op = { .kind = IO_FILE_RENAME, .path = from, .path_to = to };
    if (io_file_run(recovery->io, &op) == 0) {
        op = (struct io_file_op){ .kind = IO_FILE_SYNC_DIR, .path = recovery->options->dir };
        (void)io_file_run(recovery->io, &op);
    }
}

static bool is_suspect_replica(const struct recovery *recovery, uint32_t partition)
{
    uint32_t width = recovery->shard->keyspace.count / (recovery->result->logs_count - 1);
    return recovery->result->logs[partition / width].boot.is_suspect;
}

/* The files of a group that is not served stay: they show the damage to the next start. */
static void set_aside_rejected(struct recovery *recovery)
{
    for (uint32_t i = 0; i < recovery->rejected_count; i++) {
        const struct rejected *rejected = &recovery->rejected[i];
        bool is_evidence =
            recovery->shard->groups[rejected->group].is_damaged ||
            (recovery->is_clustered && is_suspect_replica(recovery, rejected->group));
        if (!is_evidence) {
            set_aside(recovery, rejected->file);
        }
    }
}

void recovery_load_group(struct recovery *recovery, const struct snapshot_file *files,
                         uint32_t count)
{
    struct shard *shard = recovery->shard;
    uint32_t number = files[0].group;
    bool is_loaded = number >= shard->keyspace.count;
    if (recovery->is_clustered) {
        recovery_member_claim(&recovery->member, number, files[0].index);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!is_loaded) {
            is_loaded = load_candidate(recovery, &files[i]);
        } else if (number < shard->keyspace.count &&
                   shard->groups[number].snapshot_index_before == 0) {
            shard->groups[number].snapshot_index_before = files[i].index;
        }
    }
    if (!is_loaded) {
        recovery->is_baseless[number] = true;
    }
}

/* Files are sorted by group, newest first. */
static int load_snapshots(struct recovery *recovery)
{
    struct snapshot_file *files = NULL;
    int64_t count = snapshot_list(recovery->io, recovery->options->dir, /* clean= */ true, &files);
    if (count < 0) {
        return fail(recovery, (int)count, "cannot list snapshots");
    }
    uint32_t own = 0;
    for (int64_t i = 0; i < count && !recovery->has_foreign; i += own) {
        for (own = 1; i + own < count && files[i + own].group == files[i].group; own++) {
        }
        if (recovery->lanes != NULL && files[i].group < recovery->shard->keyspace.count) {
            recovery_lanes_load(recovery->lanes, &files[i], own);
        } else {
            recovery_load_group(recovery, &files[i], own);
        }
    }
    int status = gather(recovery);
    mem_free(files);
    return recovery->has_foreign ? -EINVAL : status;
}

/* ── log ─────────────────────────────────────────────────────────────────────────────────────── */

static void report_damage(struct recovery *recovery)
{
    const struct aof_damage *damage = aof_reader_damage(recovery->reader);
    recovery->result->damages++;
    log_event(recovery->log, LOG_ERROR, "log_damaged", LOG_STR("file", damage->file),
              LOG_U64("offset", damage->offset), LOG_U64("first_sequence", damage->first_sequence),
              LOG_U64("last_sequence", damage->last_sequence),
              damage->group < 0 ? LOG_I64("group", -1) : LOG_GROUP((uint32_t)damage->group));
    if (damage->kind == AOF_DAMAGE_IDENTITY || damage->kind == AOF_DAMAGE_FORMAT) {
        recovery->has_foreign = true;
        (void)snprintf(recovery->error, recovery->error_size, "%s: %s", damage->file,
                       damage->kind == AOF_DAMAGE_IDENTITY
                           ? "belongs to another data directory"
                           : "was written by a later version of minidb");
        return;
    }
    if (damage->kind == AOF_DAMAGE_CUT) {
        recovery->cut_records = damage->last_sequence - damage->first_sequence + 1;
    }
    if (damage->last_sequence >= damage->first_sequence) {
        recovery->unexplained += damage->last_sequence - damage->first_sequence + 1;
        if (recovery->is_clustered) {
            recovery_member_lost(&recovery->member, damage->group, damage->last_sequence);
        }
        if (damage->last_sequence > recovery->last_damage) {
            recovery->last_damage = damage->last_sequence;
        }
    } else {
        recovery->unexplained += 1; /* how many is not known */
        recovery->last_damage = damage->first_sequence;
        if (recovery->is_clustered) {
            recovery_member_lost(&recovery->member, /* group= */ -1, damage->first_sequence);
        }
    }
}

/* An entry that does not follow the group's last one: records between were lost. */
static void report_gap(struct recovery *recovery, const struct entry *entry)
{
    struct group *group = &recovery->shard->groups[entry->group];
    uint64_t lost = entry->index - group->last_index - 1;
    recovery->unexplained -= lost < recovery->unexplained ? lost : recovery->unexplained;
    log_event(recovery->log, LOG_ERROR, "partition_damaged", LOG_U64("group", entry->group),
              LOG_U64("lost_from_index", group->last_index + 1),
              LOG_U64("lost_to_index", entry->index - 1),
              LOG_STR("served", recovery->options->salvage ? "with what is left" : "no"));
    damage_group(recovery, entry->group);
}

static int refuse_record(struct recovery *recovery, const struct aof_record *record,
                         const char *what, int kind)
{
    char file[AOF_NAME_BYTES_MAX];
    aof_name(record->segment, ".log", file);
    (void)snprintf(recovery->error, recovery->error_size,
                   "%s: offset %llu: %s %d, group %s, that this version cannot apply", file,
                   (unsigned long long)record->offset, what, kind, group_name(record->group).text);
    return -EINVAL;
}

static int replay_member_record(struct recovery *recovery, const struct aof_record *record)
{
    if (!recovery_member_record(&recovery->member, record)) {
        return refuse_record(recovery, record, "a record of type", (int)record->type);
    }
    recovery->result->newest_ms = recovery->member.newest_ms;
    return 0;
}

static int replay_lone_record(struct recovery *recovery, const struct aof_record *record)
{
    struct shard *shard = recovery->shard;
    struct entry entry;
    if (record->type != AOF_ENTRY) {
        return 0; /* written by a cluster member; means nothing to a lone node */
    }
    if (!entry_decode(record->body, &entry) || entry.group != record->group ||
        entry.group >= shard->keyspace.count) {
        return refuse_record(recovery, record, "a record of type", (int)record->type);
    }
    struct group *group = &shard->groups[entry.group];
    recovery->last_seen[entry.group] = record->sequence;
    recovery->result->newest_ms = entry.time_ms;
    if (group->needed_sequence == UINT64_MAX && entry.index > group->snapshot_index_before) {
        group->needed_sequence = record->sequence;
    }
    if (entry.index <= group->last_index) {
        group->snapshot_sequence = record->sequence;
        recovery->result->skipped++;
        return 0;
    }
    if (entry.index != group->last_index + 1) {
        report_gap(recovery, &entry);
    }
    if (group->is_damaged) {
        group->last_index = entry.index; /* counted, so that each gap is reported once */
        return 0;
    }
    if (!replay_apply(shard, &entry)) {
        return refuse_record(recovery, record, "an entry of kind", (int)entry.kind);
    }
    recovery->result->records++;
    return 0;
}

int recovery_replay(struct recovery *recovery, const struct aof_record *record)
{
    if (record->type == AOF_ENTRY) {
        recovery->newest_sequence = record->sequence;
    }
    return recovery->is_clustered ? replay_member_record(recovery, record)
                                  : replay_lone_record(recovery, record);
}

/* Lanes can take what is about one partition, as long as nothing is known that is about all. */
static bool is_for_lanes(const struct recovery *recovery, const struct aof_record *record)
{
    bool is_of_several = record->group >= GROUP_WIDE && record->type == AOF_LOG_RESET;
    return recovery->lanes != NULL && record->group != GROUP_META && !is_of_several &&
           group_exists(record->group, recovery->shard->keyspace.count) &&
           record->type != AOF_LOG_BEGIN && recovery->result->damages == 0 &&
           recovery->member.refounded_sequence == 0;
}

/* The log of a wide group is followed here, and the lanes apply what is committed. */
static int take_record(struct recovery *recovery, const struct aof_record *record)
{
    bool is_shared = is_for_lanes(recovery, record);
    if (is_shared && record->group < GROUP_WIDE) {
        recovery_lanes_replay(recovery->lanes, record);
        return 0;
    }
    int status = is_shared ? 0 : gather(recovery);
    recovery->member.lanes = is_shared ? recovery->lanes : NULL;
    status = status < 0 ? status : recovery_replay(recovery, record);
    recovery->member.lanes = NULL;
    return status;
}

static int take_damage(struct recovery *recovery)
{
    int status = gather(recovery);
    if (status == 0) {
        report_damage(recovery);
    }
    return recovery->has_foreign ? -EINVAL : status;
}

/* Now and then: how far this is, and whether it makes sense to go on. */
static int look_around(struct recovery *recovery)
{
    uint64_t done = 0, total = 0;
    aof_reader_progress(recovery->reader, &done, &total);
    recovery_progress_add(recovery->options->progress, done - recovery->log_done);
    recovery->log_done = done;
    return recovery->lanes != NULL && recovery_lanes_failed(recovery->lanes) ? gather(recovery) : 0;
}

/* These stand in the meta file in place of a boot id, and no machine has a boot of such a name.
 * The first says that the machine has hidden its id, and the others that writes may be lost.  An
 * empty name tells of a failed sync. */
static const char BOOT_HIDDEN[] = "hidden";
static const char BOOT_LOST_CACHE[] = "lost-cache";
static const char BOOT_LOST_POWER[] = "lost-power";

bool recovery_has_kept_power(struct io *io, const struct data_dir_meta *meta, bool has_note)
{
    const char *then = meta->machine_boot;
    char now[IO_MACHINE_BOOT_BYTES];
    io_machine_boot(io, now);
    if (now[0] != '\0' && strcmp(then, BOOT_HIDDEN) != 0) {
        return data_dir_kept_power(io, meta);
    }
    /* A node that has just joined has no note, and has never written the log. */
    bool is_same_boot = has_note || meta->boots == 0;
    return is_same_boot && then[0] != '\0' && strcmp(then, BOOT_LOST_CACHE) != 0 &&
           strcmp(then, BOOT_LOST_POWER) != 0;
}

static int replay_log(struct recovery *recovery)
{
    int status = aof_reader_open(recovery->io, recovery->options->dir,
                                 recovery->options->meta->identity, &recovery->reader);
    if (status < 0) {
        return fail(recovery, status, "cannot read the log");
    }
    recovery->result->has_kept_power =
        recovery_has_kept_power(recovery->io, recovery->options->meta, recovery->options->has_note);
    if (recovery->result->has_kept_power) {
        aof_reader_trust_written(recovery->reader);
    }
    struct aof_record record;
    for (uint64_t i = 1;; i++) {
        status = i % LOOK_RECORDS == 0 ? look_around(recovery) : 0;
        if (status < 0) {
            return status;
        }
        switch (aof_reader_next(recovery->reader, &record)) {
        case AOF_READ_RECORD:
            status = take_record(recovery, &record);
            break;
        case AOF_READ_DAMAGE:
            status = take_damage(recovery);
            break;
        case AOF_READ_ERROR:
            return fail(recovery, aof_reader_error(recovery->reader), "cannot read the log");
        case AOF_READ_END:
            return gather(recovery);
        }
        if (status < 0) {
            return status;
        }
    }
}

/* A longer log is no surprise, since the process may have died before it noted its last write. */
static void judge_noted_end(struct recovery *recovery)
{
    uint64_t end = aof_reader_end(recovery->reader)->next_sequence;
    uint64_t noted_end = recovery->options->noted_end;
    if (end < noted_end) {
        recovery->result->has_lost_cache = true;
        log_event(recovery->log, LOG_ERROR, "log_tail_lost", LOG_U64("first_sequence", end),
                  LOG_U64("lost_records", noted_end - end),
                  LOG_STR("meaning", "the log lacks its last writes although the machine has not "
                                     "rebooted, as when a volume is detached by force. That counts "
                                     "as a power loss"));
    }
}

/* Something was lost behind the log's last record, nobody knows how much.  One sequence number is
 * left out for it, so that the next start sees a gap. */
static void leave_gap(struct recovery *recovery)
{
    /* A loss before the beginning of a new cluster would be forgiven, and this one may not be. */
    recovery->next_sequence =
        max_u64(recovery->next_sequence, recovery->options->meta->refounded_sequence);
    uint64_t lost = recovery->next_sequence++;
    recovery->has_left_gap = true;
    recovery->unexplained += 1;
    recovery->last_damage = lost;
    if (recovery->is_clustered) {
        recovery_member_lost(&recovery->member, /* group= */ -1, lost);
    }
}

/* The end of the newest file is not there: no partition can be sure of its newest entries.  Who has
 * nobody to ask starts only when told to go on with what is left. */
static int judge_cut(struct recovery *recovery)
{
    const struct aof_end *end = aof_reader_end(recovery->reader);
    uint64_t records = recovery->cut_records;
    if (records == 0 && recovery->options->meta->clean && !end->is_marked) {
        /* A clean stop leaves a mark, and this log ends without. */
        recovery->result->damages++;
        log_event(recovery->log, LOG_ERROR, "log_damaged", LOG_STR("file", end->file),
                  LOG_U64("offset", end->offset), LOG_U64("first_sequence", end->next_sequence),
                  LOG_STR("detail", "the end that a clean stop leaves is missing"));
        leave_gap(recovery);
        records = 1;
    }
    bool has_peers = recovery->is_clustered && recovery->member.members.count > 1;
    if (records == 0 || has_peers || recovery->options->salvage) {
        return 0;
    }
    (void)snprintf(
        recovery->error, recovery->error_size,
        "%s: the end of %s is missing, and with it at least %llu records that had been "
        "acknowledged: put the file back, or go on with what is there: --recover salvage",
        recovery->options->dir, end->file, (unsigned long long)records);
    return -EINVAL;
}

/* A member's log goes on behind every record that its other files speak of. */
static void go_behind_snapshots(struct recovery *recovery)
{
    uint64_t newest = recovery->member.clustered_sequence;
    for (uint32_t i = 0; i < recovery->shard->keyspace.count; i++) {
        newest = max_u64(newest, recovery->member.bases[i].sequence);
    }
    recovery->next_sequence = max_u64(recovery->next_sequence, newest + 1);
}

/* Snapshots from behind the log's end would pass for the new cluster's, and keep their voters.
 * A gap costs the entries without a commit hint, so other damage gets none. */
static void leave_gap_to_snapshots(struct recovery *recovery)
{
    if (recovery_member_has_base_from(&recovery->member, recovery->next_sequence)) {
        recovery->result->damages++;
        log_event(recovery->log, LOG_ERROR, "log_damaged",
                  LOG_U64("first_sequence", recovery->next_sequence),
                  LOG_STR("detail", "the log ends before the snapshots"));
        go_behind_snapshots(recovery);
        leave_gap(recovery);
    }
}

/* A member without any log gets everything from the other voters; the next start sees that its
 * log begins late.  Not one that has begun a new cluster: its snapshots may say that it votes
 * alone. */
static bool begin_without_log(struct recovery *recovery)
{
    const struct recovery_member *member = &recovery->member;
    const struct raft_config *config = &member->members.config;
    bool is_one_of_two =
        raft_config_is_voter(config, member->self) && !raft_config_is_alone(config, member->self);
    bool has_peers = member->members.count >= MEMBERS_SAFE || is_one_of_two;
    if (!recovery->is_clustered || !has_peers || recovery->options->refounds ||
        recovery->options->meta->refounded_sequence != 0) {
        return false;
    }
    go_behind_snapshots(recovery);
    return true;
}

/* Files missing at the log's end leave no gap, but the meta file names the newest. */
static int find_end(struct recovery *recovery)
{
    const struct aof_end *end = aof_reader_end(recovery->reader);
    uint64_t newest = recovery->options->meta->aof_segment;
    recovery->next_sequence = end->next_sequence;
    recovery->next_segment = end->next_segment;
    if (!aof_end_is_missing(end, newest)) {
        int status = judge_cut(recovery);
        if (status == 0 && recovery->options->refounds) {
            leave_gap_to_snapshots(recovery);
        }
        return status;
    }
    recovery->result->damages++;
    log_event(recovery->log, LOG_ERROR, "log_damaged", LOG_U64("newest_segment", newest),
              LOG_U64("last_segment", end->segment), LOG_U64("first_sequence", end->next_sequence),
              LOG_STR("detail", "the log's newest file is missing"));
    if (end->segment == 0 && !recovery->options->salvage && !begin_without_log(recovery)) {
        /* A new log would have nothing before the gap that shows it. */
        (void)snprintf(recovery->error, recovery->error_size,
                       "%s: all of the log is missing (its newest file was number %llu); see "
                       "--recover salvage",
                       recovery->options->dir, (unsigned long long)newest);
        return -EINVAL;
    }
    if (recovery->options->refounds) { /* Else they would pass for the new cluster's snapshots. */
        go_behind_snapshots(recovery);
    }
    leave_gap(recovery);
    recovery->next_segment = newest + 1;
    return 0;
}

/* Files missing at the front leave no gap in a partition that was not written since.  The node does
 * not start: snapshots of other partitions would hide the loss from the next start.  Where other
 * damage was found, that may be the reason, and has its own rules. */
static int judge_front(struct recovery *recovery)
{
    struct recovery_result *result = recovery->result;
    if (result->damages > 0 || result->snapshots_rejected > 0 ||
        !aof_front_is_missing(recovery->reader, recovery->covered_sequence)) {
        return 0;
    }
    result->damages++;
    recovery->unexplained += 1;
    recovery->last_damage = recovery->covered_sequence + 1;
    log_event(recovery->log, LOG_ERROR, "log_damaged",
              LOG_U64("first_sequence", recovery->last_damage),
              LOG_STR("detail", "records are missing between the snapshots and the log"));
    if (recovery->options->salvage) {
        return 0;
    }
    (void)snprintf(recovery->error, recovery->error_size,
                   "%s: the oldest files of the log are missing, or the snapshots: put them back, "
                   "or go on with what is there: --recover salvage",
                   recovery->options->dir);
    return -EINVAL;
}

/* Lost records that no gap explains: any group without a later record may have lost its newest.
 * And a group whose snapshots are all bad has nothing without its log. */
static bool is_suspect(const struct recovery *recovery, uint32_t number)
{
    uint64_t last_seen = recovery->last_seen[number];
    return (recovery->unexplained > 0 && last_seen < recovery->last_damage) ||
           (recovery->is_baseless[number] && last_seen == 0);
}

static void suspect_unexplained(struct recovery *recovery)
{
    struct shard *shard = recovery->shard;
    uint32_t suspects = 0;
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        if (is_suspect(recovery, i)) {
            damage_group(recovery, i);
            suspects++;
        }
    }
    if (suspects > 0) {
        log_event(recovery->log, LOG_ERROR, "partitions_suspect",
                  LOG_U64("lost_records", recovery->unexplained), LOG_U64("partitions", suspects),
                  LOG_STR("served", recovery->options->salvage ? "with what is left" : "no"));
    }
}

/* ── a member of a cluster ───────────────────────────────────────────────────────────────────── */

static int begin_member(struct recovery *recovery)
{
    if (recovery_member_init(&recovery->member, recovery->shard, recovery->log,
                             recovery->options->meta)) {
        buffer_append_slice(&recovery->member.users, recovery->options->users);
        return 0;
    }
    (void)snprintf(recovery->error, recovery->error_size,
                   "%s: the members in meta-a and meta-b cannot be read", recovery->options->dir);
    return -EINVAL;
}

/* True when a power loss may have taken what this node had acknowledged. */
static bool has_lost_power(struct recovery *recovery)
{
    const struct data_dir_meta *meta = recovery->options->meta;
    bool was_lax = meta->was_lax || recovery->options->sync != AOF_SYNC_ALWAYS;
    return recovery->result->has_lost_cache ||
           (was_lax && !meta->clean && !recovery->result->has_kept_power);
}

/* Files are numbered from 1.  What a node gave up while it was alone is no loss. */
static bool log_begins_late(const struct aof_reader *reader, const struct data_dir_meta *meta)
{
    uint64_t number = 0, first = 0, bytes = 0;
    if (aof_reader_segments(reader) > 0) {
        aof_reader_segment(reader, 0, &number, &first, &bytes);
    }
    return number > 1 && first > meta->clustered_sequence;
}

static int finish_member(struct recovery *recovery)
{
    const struct data_dir_meta *meta = recovery->options->meta;
    struct recovery_result *result = recovery->result;
    struct recovery_verdict verdict = {
        .salvage = recovery->options->salvage,
        .has_lost_power = has_lost_power(recovery),
        .refounds = recovery->options->refounds,
        .begins_late = log_begins_late(recovery->reader, meta),
        .self = members_number(meta->node_id),
        .next_sequence = recovery->next_sequence,
    };
    result->records = recovery->member.applied;
    result->skipped = recovery->member.skipped;
    result->layout = recovery->member.layout;
    result->logs_count = recovery_member_replicas(&recovery->member);
    result->logs = mem_zalloc(result->logs_count * sizeof(*result->logs));
    result->suspects = recovery_member_finish(&recovery->member, &verdict, result->logs);
    if (verdict.refounds && result->suspects > 0) {
        (void)snprintf(recovery->error, recovery->error_size,
                       "%s: %u of %u groups are missing or incomplete on this node: a new cluster "
                       "would lose them (see --recover salvage)",
                       recovery->options->dir, result->suspects, result->logs_count);
        return -EINVAL;
    }
    result->members = recovery->member.members;
    result->users = recovery->member.users;
    recovery->member.users = (struct buffer){ 0 };
    result->clustered_sequence = meta->clustered_sequence < recovery->next_sequence
                                     ? meta->clustered_sequence
                                     : recovery->next_sequence;
    if (result->suspects > 0) {
        log_event(
            recovery->log, LOG_WARN, "replicas_suspect", LOG_U64("groups", result->suspects),
            LOG_U64("lost_records", recovery->unexplained),
            LOG_BOOL("power_loss", verdict.has_lost_power),
            LOG_STR("meaning", "they follow, and vote again when a leader has completed them"));
    }
    return 0;
}

void recovery_logs_drop(struct recovery_result *result)
{
    for (uint32_t i = 0; i < result->logs_count; i++) {
        for (uint32_t j = 0; j < result->logs[i].entries_count; j++) {
            mem_free((char *)(uintptr_t)result->logs[i].entries[j].data);
        }
    }
    recovery_logs_free(result);
}

bool recovery_is_settled(const struct consensus *consensus)
{
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        if (raft_is_suspect(replica->raft) && !replica->is_vacated &&
            !(replica_is_bystander(replica) && /* no leader cures it, and the log knows */
              aof_stats(consensus->aof).synced_sequence > replica->hard_state_sequence)) {
            return false;
        }
    }
    return true;
}

void recovery_stamp(struct io *io, bool is_settled, enum aof_sync sync, struct data_dir_meta *meta)
{
    bool is_lax = sync != AOF_SYNC_ALWAYS;
    if (is_settled) {
        io_machine_boot(io, meta->machine_boot);
        if (meta->machine_boot[0] == '\0') {
            memcpy(meta->machine_boot, BOOT_HIDDEN, sizeof(BOOT_HIDDEN));
        }
        meta->was_lax = is_lax;
    } else {
        meta->was_lax |= is_lax;
    }
}

/* A power loss needs its mark too, since the next start would take this process's note for a proof
 * that there was none. */
void recovery_stamp_loss(const struct recovery_result *result, struct data_dir_meta *meta)
{
    bool is_lost = result->has_lost_cache || (!result->has_kept_power && !meta->clean);
    meta->was_lax |= result->has_lost_cache;
    if (is_lost && meta->machine_boot[0] != '\0') {
        (void)snprintf(meta->machine_boot, sizeof(meta->machine_boot), "%s",
                       result->has_lost_cache ? BOOT_LOST_CACHE : BOOT_LOST_POWER);
    }
}

void recovery_logs_free(struct recovery_result *result)
{
    for (uint32_t i = 0; i < result->logs_count; i++) {
        mem_free(result->logs[i].entries);
        log_map_reset(&result->logs[i].boot.map, 0, 0);
    }
    mem_free(result->logs);
    result->logs = NULL;
    result->logs_count = 0;
}

/* ── the log goes on ─────────────────────────────────────────────────────────────────────────── */

/* Whoever salvages takes what is left for all there is: an empty entry behind the damage says so to
 * the next start. */
static void propose_after_damage(struct recovery *recovery)
{
    for (uint32_t i = 0; i < recovery->shard->keyspace.count; i++) {
        if (is_suspect(recovery, i)) {
            shard_propose_entry(recovery->shard, i, ENTRY_NOOP, (struct slice){ 0 });
        }
    }
}

/* Where the log stands in relation to each group's snapshots. */
static void place_groups(struct shard *shard, uint64_t next_sequence)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        struct group *group = &shard->groups[i];
        group->applied = group->last_index;
        if (group->snapshot_sequence == 0) {
            /* No record that the snapshot holds is left in the log. */
            group->snapshot_sequence = group->needed_sequence != UINT64_MAX
                                           ? group->needed_sequence - 1
                                           : next_sequence - 1;
        }
    }
}

static int open_log(struct recovery *recovery)
{
    const struct aof_end *end = aof_reader_end(recovery->reader);
    struct shard *shard = recovery->shard;
    if (end->torn) {
        recovery->result->is_torn = true;
        int kept = aof_reader_keep_torn(recovery->reader);
        log_event(recovery->log, LOG_WARN, "log_tail_torn", LOG_STR("file", end->file),
                  LOG_U64("offset", end->offset), LOG_U64("bytes", end->torn_bytes),
                  LOG_BOOL("kept_copy", kept == 0));
    }
    struct aof_options options = {
        .dir = recovery->options->dir,
        .segment_bytes = recovery->options->segment_bytes,
        .sync = recovery->options->sync,
        .identity = recovery->options->meta->identity,
        .next_sequence = recovery->next_sequence,
        .next_segment = recovery->next_segment,
        .end_offset = end->offset,
        .lacks_mark = !end->is_marked,
        .reserve_bytes = schedule_reserve_bytes(shard),
        .end_note = recovery->options->end_note,
    };
    int status = aof_open(recovery->io, &options, &shard->aof);
    if (status < 0) {
        return fail(recovery, status, "cannot open the log for writing");
    }
    if (recovery->has_left_gap && aof_stats(shard->aof).segment_number == 0) {
        return fail(recovery, -ENOSPC, "the log has lost its end, and cannot record that");
    }
    for (uint32_t i = 0; i < aof_reader_segments(recovery->reader); i++) {
        uint64_t number = 0, first = 0, bytes = 0;
        aof_reader_segment(recovery->reader, i, &number, &first, &bytes);
        aof_adopt_segment(shard->aof, number, first, bytes);
    }
    recovery->result->next_segment = recovery->next_segment;
    struct replica *whole = shard->first->replicas[0];
    whole->window_last = whole->commit_index = whole->applied = recovery->next_sequence - 1;
    if (!recovery->is_clustered) {
        place_groups(shard, recovery->next_sequence);
    }
    return 0;
}

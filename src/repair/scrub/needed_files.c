/*
 * needed_files.c — see needed_files.h.  Order: what is needed, selecting, judging.
 */
#include "repair/scrub/needed_files.h"

#include "base/mem.h"
#include "partition/snapshot/snapshots.h"
#include "replication/consensus.h"
#include "storage/data_dir.h"
#include "storage/wal/aof_format.h"

#include <errno.h>

enum { SEGMENT_SLOTS = 256, SNAPSHOT_SLOTS_FIRST = DATA_DIR_COPIES + SEGMENT_SLOTS };

static_assert((int)FILE_CHECK_NAME_BYTES <= (int)IO_INSPECTED_NAME_BYTES, "a name fits");
static_assert((int)DATA_DIR_HEAD_BYTES <= (int)IO_INSPECTED_HEAD_BYTES, "a head is read whole");

struct known_file {
    /* The generation of the meta file, the number of the segment, or the index of the snapshot. */
    uint64_t number;
    uint64_t version;
};

static const struct shard *shard_of(const struct needed_files *needed)
{
    return needed->mend->snapshots->shard;
}

void needed_files_init(struct needed_files *needed, const struct scrub_mend *mend)
{
    *needed = (struct needed_files){ .mend = mend };
    size_t slots = SNAPSHOT_SLOTS_FIRST + shard_of(needed)->keyspace.count * SNAPSHOT_GENERATIONS;
    needed->known = mem_zalloc(slots * sizeof(*needed->known));
}

void needed_files_unselect(struct needed_files *needed)
{
    mem_free(needed->files);
    mem_free(needed->items);
    needed->files = NULL;
    needed->items = NULL;
    needed->count = needed->capacity = 0;
}

void needed_files_deinit(struct needed_files *needed)
{
    needed_files_unselect(needed);
    mem_free(needed->known);
}

/* ── what is needed ──────────────────────────────────────────────────────────────────────────── */

static bool has_snapshot(const struct shard *shard, const struct file_check_file *file)
{
    const struct group *group = &shard->groups[file->group];
    const struct replica *replica = consensus_replica(shard->consensus, file->group);
    return !replica->is_vacated && !replica->is_purging &&
           (file->number == group->snapshot_index || file->number == group->snapshot_index_before);
}

static bool has_segment(const struct shard *shard, const struct file_check_file *file)
{
    struct aof_extent extent;
    return aof_extent_from(shard->aof, file->number, &extent) && extent.number == file->number &&
           (!extent.is_released || extent.is_pinned);
}

bool needed_files_have(const struct needed_files *needed, const struct file_check_file *file)
{
    if (scrub_mend_has(needed->mend, file)) {
        return false;
    }
    switch (file->kind) {
    case FILE_CHECK_META:
        return file->generation != 0 &&
               file->generation ==
                   data_dir_copy_generation(needed->mend->data_dir, (unsigned)file->number);
    case FILE_CHECK_LOG:
        return has_segment(shard_of(needed), file);
    case FILE_CHECK_SNAPSHOT:
        return has_snapshot(shard_of(needed), file);
    }
    UNREACHABLE();
}

bool needed_snapshot_is_superseded(const struct needed_files *needed,
                                   const struct file_check_file *file, struct slice names)
{
    const struct group *group = &shard_of(needed)->groups[file->group];
    uint32_t seen = 0;
    bool has_later = false;
    for (size_t at = 0; at < names.size; at += strlen(names.data + at) + 1) {
        struct snapshot_file listed;
        bool is_temporary = false;
        if (snapshot_name_parse(names.data + at, &listed, &is_temporary) && !is_temporary &&
            listed.group == file->group) {
            seen++;
            has_later |= listed.index >= file->number;
        }
    }
    return has_later && seen >= (group->snapshot_index_before != 0 ? 2u : 1u);
}

/* ── selecting ───────────────────────────────────────────────────────────────────────────────── */

static uint64_t number_of(const struct file_check_file *file)
{
    return file->kind == FILE_CHECK_META ? file->generation : file->number;
}

/* Returns 0 if the file has not been seen yet. */
static uint64_t known_version(const struct needed_files *needed, const struct needed_file *file)
{
    const struct known_file *known = &needed->known[file->slot];
    return known->number == number_of(&file->file) ? known->version : 0;
}

static struct io_inspected *add(struct needed_files *needed, const struct needed_file *file)
{
    if (needed->count + 2 > needed->capacity) {
        needed->capacity = 2 * needed->capacity + 16;
        needed->files = mem_realloc(needed->files, needed->capacity * sizeof(*needed->files));
        needed->items = mem_realloc(needed->items, needed->capacity * sizeof(*needed->items));
    }
    needed->files[needed->count] = *file;
    struct io_inspected *item = &needed->items[needed->count++];
    *item = (struct io_inspected){ .file = -1, .version = known_version(needed, file) };
    file_check_name(&file->file, item->name);
    return item;
}

static bool is_due(struct needed_files *needed, const struct needed_file *file, bool takes_all)
{
    needed->total++;
    return (takes_all || file->is_open || known_version(needed, file) == 0 ||
            file->slot % FILE_WATCH_TURNS == needed->turn % FILE_WATCH_TURNS) &&
           needed_files_have(needed, &file->file);
}

static void select_segment(struct needed_files *needed, const struct aof_extent *extent,
                           bool takes_all)
{
    struct needed_file file = {
        .file = { .kind = FILE_CHECK_LOG,
                  .number = extent->number,
                  .first = extent->first,
                  .end = extent->end },
        .slot = DATA_DIR_COPIES + (uint32_t)(extent->number % SEGMENT_SLOTS),
        .bytes = extent->bytes,
        .witnesses = { extent->witness },
        .is_open = extent->file >= 0,
        .lacks_header = extent->first == UINT64_MAX,
    };
    if (extent->number == needed->open_number) {
        file.witnesses[1] = needed->open_witness;
    }
    if (file.is_open) {
        needed->open_number = extent->number;
        needed->open_witness = extent->witness;
    }
    if (is_due(needed, &file, takes_all)) {
        struct io_inspected *item = add(needed, &file);
        item->file = extent->file;
        for (unsigned i = 0; i < IO_INSPECTED_WORDS; i++) {
            item->words[i].offset = (int64_t)file.witnesses[i].offset;
        }
    }
}

static void select_snapshots(struct needed_files *needed, uint32_t partition, bool takes_all)
{
    const struct group *group = &shard_of(needed)->groups[partition];
    const uint64_t indexes[SNAPSHOT_GENERATIONS] = { group->snapshot_index,
                                                     group->snapshot_index_before };
    for (uint32_t i = 0; i < SNAPSHOT_GENERATIONS; i++) {
        struct needed_file file = {
            .file = { .kind = FILE_CHECK_SNAPSHOT, .group = partition, .number = indexes[i] },
            .slot = SNAPSHOT_SLOTS_FIRST + partition * SNAPSHOT_GENERATIONS + i,
        };
        if (indexes[i] != 0 && is_due(needed, &file, takes_all)) {
            add(needed, &file)->words[0].offset = -SNAPSHOT_SIZE_FROM_END;
        }
    }
}

void needed_files_select(struct needed_files *needed, bool takes_all)
{
    const struct shard *shard = shard_of(needed);
    takes_all |= needed->total <= FILE_WATCH_FEW_FILES;
    needed->total = 0;
    needed->turn++;
    for (unsigned i = 0; i < DATA_DIR_COPIES; i++) {
        struct needed_file file = {
            .file = { .kind = FILE_CHECK_META,
                      .number = i,
                      .generation = data_dir_copy_generation(needed->mend->data_dir, i) },
            .slot = i,
        };
        (void)add(needed, &file);
    }
    struct aof_extent extent;
    for (uint64_t next = 0; aof_extent_from(shard->aof, next, &extent); next = extent.number + 1) {
        select_segment(needed, &extent, takes_all);
    }
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        select_snapshots(needed, i, takes_all);
    }
}

/* ── judging: each function returns what is wrong, or NULL ───────────────────────────────────── */

static const char cut_short[] = "the file is cut short";
static const char replaced[] = "the file has been emptied or replaced";

static const char *judge_meta(const struct needed_file *file, const struct io_inspected *item)
{
    struct data_dir_head head;
    if (!data_dir_head_read(item->head, &head) || head.generation < file->file.generation) {
        return replaced;
    }
    return head.size != item->size ? "the file has the wrong size" : NULL;
}

static const char *judge_snapshot(const struct needed_file *file, const struct io_inspected *item,
                                  uint64_t identity)
{
    struct snapshot_file name = { file->file.group, file->file.number };
    struct snapshot_decoder decoder;
    struct slice body;
    uint32_t entries = 0;
    snapshot_decoder_init(&decoder, &name, identity, UINT64_MAX);
    if (snapshot_decode(&decoder, slice_make(item->head, sizeof(item->head)), &body, &entries) !=
        SNAPSHOT_ITEM_HEADER) {
        return replaced;
    }
    return item->words[0].value != (uint64_t)item->size ? "the file has the wrong size" : NULL;
}

static const char *judge_segment(const struct needed_file *file, const struct io_inspected *item,
                                 uint64_t identity)
{
    struct aof_header header;
    if ((uint64_t)item->size < file->bytes) {
        return cut_short;
    }
    if (!file->lacks_header &&
        (aof_header_read(slice_make(item->head, sizeof(item->head)), &header) != AOF_HEADER_GOOD ||
         header.identity != identity || header.number != file->file.number)) {
        return replaced;
    }
    for (unsigned i = 0; i < IO_INSPECTED_WORDS; i++) {
        if (file->witnesses[i].offset != 0 && file->witnesses[i].value != item->words[i].value) {
            return "records that were written are not there";
        }
    }
    return NULL;
}

static const char *judge_contents(const struct needed_file *file, const struct io_inspected *item,
                                  uint64_t identity)
{
    switch (file->file.kind) {
    case FILE_CHECK_META:
        return judge_meta(file, item);
    case FILE_CHECK_LOG:
        return judge_segment(file, item, identity);
    case FILE_CHECK_SNAPSHOT:
        return judge_snapshot(file, item, identity);
    }
    UNREACHABLE();
}

enum needed_verdict needed_files_judge(struct needed_files *needed, uint32_t i,
                                       const char **out_detail)
{
    const struct needed_file *file = &needed->files[i];
    const struct io_inspected *item = &needed->items[i];
    if (!needed_files_have(needed, &file->file)) {
        return NEEDED_FINE;
    }
    if (item->size < 0 || !item->is_read) {
        *out_detail = "the file is missing";
        return item->size == -ENOENT ? NEEDED_MISSING : NEEDED_FINE;
    }
    /* Once the log has moved on, the descriptor that was compared may have been another file's. */
    bool is_orphaned = file->is_open && !item->is_held &&
                       aof_stats(shard_of(needed)->aof).segment_number == file->file.number;
    *out_detail =
        is_orphaned ? replaced : judge_contents(file, item, needed->mend->snapshots->identity);
    if (*out_detail != NULL) {
        return NEEDED_DAMAGED;
    }
    if (file->is_open) {
        return NEEDED_FINE;
    }
    struct data_dir_head head;
    if (file->file.kind == FILE_CHECK_META && data_dir_head_read(item->head, &head) &&
        head.generation != file->file.generation) {
        return NEEDED_FINE; /* The node is just replacing it. */
    }
    bool was_known = known_version(needed, file) != 0;
    needed->known[file->slot] = (struct known_file){ number_of(&file->file), item->version };
    return was_known ? NEEDED_CHANGED : NEEDED_FINE;
}

/* Returns true if the node has made this file since the last inspection of its own directory. */
static bool is_fresh(const struct needed_files *needed, uint32_t i)
{
    const struct needed_file *file = &needed->files[i];
    const struct io_inspected *item = &needed->items[i];
    if (file->is_open) {
        return item->is_held;
    }
    if (file->file.kind != FILE_CHECK_META) {
        return known_version(needed, file) == 0;
    }
    /* Beside a second meta file, the node may have written over one of a backup. */
    static_assert(DATA_DIR_COPIES == 2, "the meta files are the first two of a selection");
    return known_version(needed, file) == 0 && file->file.generation != 0 &&
           judge_meta(file, item) == NULL && needed->items[1 - i].size == -ENOENT;
}

bool needed_files_are_found(const struct needed_files *needed)
{
    for (uint32_t i = 0; i < needed->count; i++) {
        if (needed->items[i].size > 0 && !is_fresh(needed, i)) {
            return true;
        }
    }
    return false;
}

bool needed_files_are_foreign(const struct needed_files *needed)
{
    for (unsigned i = 0; i < DATA_DIR_COPIES; i++) {
        struct data_dir_head head;
        if (data_dir_head_read(needed->items[i].head, &head) &&
            head.identity != needed->mend->snapshots->identity) {
            return true;
        }
    }
    return false;
}

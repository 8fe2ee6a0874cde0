/*
 * sim_rot.c — files of one machine go bad: a bit flips, a sector is zeros or another's, a file
 * vanishes.
 *
 * The machine must report it when it reads the file, take no part in votes of the groups that may
 * have lost something, and get everything back from its peers.  What may go bad is what a majority
 * of intact copies can make good, and what can be told from a crash or a compaction
 * (RECOVERY.md, Damage): not the end of the log, not the whole of its oldest file, and one
 * of the two meta files at most.
 *
 * Under a node that runs on anything may go bad, and on all machines at once: the scrub mends it.
 * The exception is a value that has left memory, whose snapshot is its node's only copy.  So with
 * values on disk, one replica of each partition in the core keeps its snapshots.
 */
#include "sim.h"

#include "node/check.h"
#include "sim_probe.h"
#include "storage/snapshot/snapshot_format.h"
#include "storage/wal/aof_format.h"

#include <stdio.h>

enum { FILES_MAX = 256, TAIL_BYTES = 16384, RUNNING_HARMS_MAX = 6 };

enum rot { ROT_FLIP, ROT_ZERO, ROT_MISDIRECTED, ROT_VANISHED, ROT_KINDS };

static bool begins(const char *name, const char *word)
{
    return strncmp(name, word, strlen(word)) == 0;
}

/* How much of the file may go bad: not what may still be written, or was last. */
static size_t cold_bytes(const char *name, bool is_newest_log, struct slice bytes)
{
    size_t size = bytes.size;
    if (begins(name, "snap-") || begins(name, "meta-")) {
        return strstr(name, ".tmp") == NULL ? size : 0;
    }
    while (size > 0 && bytes.data[size - 1] == 0) {
        size -= 1;
    }
    if (!begins(name, "aof-0") || (is_newest_log && size < 2 * TAIL_BYTES)) {
        return 0;
    }
    return is_newest_log ? size - TAIL_BYTES : size;
}

/* Where the records begin of which neither a later record nor a watermark says yet that they are
 * durable: those of the last write, which after a stall may be longer than TAIL_BYTES. */
static size_t unconfirmed_offset(struct slice log)
{
    struct aof_header header;
    if (aof_header_read(log, &header) != AOF_HEADER_GOOD) {
        return log.size;
    }
    uint64_t durable = aof_watermark_read(log, header.nonce).synced;
    size_t offset = log.size;
    for (size_t at = log.size / AOF_ALIGN_BYTES * AOF_ALIGN_BYTES; at >= AOF_SEGMENT_START;
         at -= AOF_ALIGN_BYTES) {
        struct aof_frame frame;
        if (aof_frame_read(slice_make(log.data + at, log.size - at), header.nonce, at, &frame)) {
            durable = aof_frame_floor(&frame) > durable ? aof_frame_floor(&frame) : durable;
            offset = frame.sequence >= durable ? at : offset;
        }
    }
    return offset;
}

/* The name of one file of the data directory; NULL: none. */
static const char *file_draw(struct sim *sim, struct sim_machine *machine, struct buffer *names,
                             bool *out_newest_log, bool *out_oldest_log)
{
    const char *files[FILES_MAX];
    uint32_t count = 0;
    const char *newest = "";
    const char *oldest = NULL;
    (void)sim_disk_list(machine->machine, "/data", SIM_DISK_CACHE, names);
    for (size_t at = 0; at < names->size; at += strlen(names->data + at) + 1) {
        const char *name = names->data + at;
        newest = begins(name, "aof-0") ? name : newest;
        oldest = oldest == NULL && begins(name, "aof-0") ? name : oldest;
        if (count < FILES_MAX) {
            files[count++] = name;
        }
    }
    const char *name = count > 0 ? files[prng_below(&sim->prng, count)] : NULL;
    if (sim->plan.rots_newest_log && oldest != NULL && prng_chance(&sim->prng, 1, 2)) {
        name = newest;
    }
    *out_newest_log = name == newest;
    *out_oldest_log = name == oldest;
    return name;
}

/* Both meta files are never bad at once: that a node may not survive (R3). */
static bool may_rot(struct sim_machine *machine, const char *name)
{
    bool is_meta = begins(name, "meta-");
    bool may = !is_meta || !machine->is_meta_bad;
    machine->is_meta_bad |= is_meta;
    return may;
}

static void change(struct sim *sim, char *bytes, size_t size, size_t cold, enum rot how)
{
    size_t at = prng_below(&sim->prng, cold);
    size_t sector = at / SIM_SECTOR_BYTES * SIM_SECTOR_BYTES;
    size_t from = prng_below(&sim->prng, cold) / SIM_SECTOR_BYTES * SIM_SECTOR_BYTES;
    size_t count = size - (sector > from ? sector : from);
    count = count < SIM_SECTOR_BYTES ? count : SIM_SECTOR_BYTES;
    switch (how) {
    case ROT_FLIP:
        bytes[at] ^= (char)(1 << prng_below(&sim->prng, 8));
        break;
    case ROT_ZERO:
        memset(bytes + sector, 0, count);
        break;
    case ROT_MISDIRECTED:
        memmove(bytes + sector, bytes + from, count);
        break;
    case ROT_VANISHED:
    case ROT_KINDS:
        break;
    }
}

void sim_rot(struct sim *sim)
{
    if (sim->phase != PHASE_SAFETY || sim->plan.bad_disk >= sim->count) {
        return;
    }
    struct sim_machine *machine = &sim->machines[sim->plan.bad_disk];
    enum rot how = (enum rot)prng_below(&sim->prng, ROT_KINDS);
    struct buffer names = { 0 };
    struct buffer file = { 0 };
    bool is_newest_log = false;
    bool is_oldest_log = false;
    char path[512];
    const char *name = file_draw(sim, machine, &names, &is_newest_log, &is_oldest_log);
    if (name != NULL) {
        (void)snprintf(path, sizeof(path), "/data/%s", name);
        (void)sim_disk_read(machine->machine, path, SIM_DISK_CACHE, &file);
        size_t cold = cold_bytes(name, is_newest_log, buffer_slice(&file));
        bool vanishes = how == ROT_VANISHED && !is_newest_log && !is_oldest_log;
        if (cold > 0 && may_rot(machine, name)) {
            sim_say(sim, "%s: %s goes bad (%d)", sim_node_name(machine->machine), name, (int)how);
            machine->damages += 1;
            size_t spared = is_newest_log ? unconfirmed_offset(buffer_slice(&file)) : file.size;
            change(sim, file.data, spared, cold < spared ? cold : spared, how);
            sim_disk_overwrite(machine->machine, path, buffer_slice(&file));
            if (vanishes) {
                (void)sim_disk_remove(machine->machine, path);
            }
            if (machine->has_node && prng_chance(&sim->prng, 1, 2)) {
                sim_machine_crash(machine, /* power_loss= */ false); /* a start reads files */
            }
        }
    }
    buffer_free(&names);
    buffer_free(&file);
}

/* ── under a node that runs on ───────────────────────────────────────────────────────────────── */

/* One of the files that begin so; NULL: there is none. */
static const char *file_of_kind(struct sim *sim, const struct buffer *names, const char *kind)
{
    const char *drawn = NULL;
    uint32_t count = 0;
    for (size_t at = 0; at < names->size; at += strlen(names->data + at) + 1) {
        if (begins(names->data + at, kind) && prng_below(&sim->prng, ++count) == 0) {
            drawn = names->data + at;
        }
    }
    return drawn;
}

/* Bytes change on the platter alone, so the node's cache knows nothing of it. */
static void harm(struct sim_machine *machine, const char *name)
{
    struct sim *sim = machine->sim;
    struct buffer file = { 0 };
    char path[512];
    (void)snprintf(path, sizeof(path), "/data/%s", name);
    (void)sim_disk_read(machine->machine, path, SIM_DISK_PLATTER, &file);
    size_t cold = cold_bytes(name, /* is_newest_log= */ false, buffer_slice(&file));
    enum rot how = (enum rot)prng_below(&sim->prng, ROT_KINDS);
    sim_say(sim, "%s: %s goes bad (%d)", sim_node_name(machine->machine), name, (int)how);
    if (cold > 0 && how != ROT_VANISHED) {
        change(sim, file.data, file.size, cold, how);
        (void)sim_disk_decay(machine->machine, path, 0, slice_make(file.data, cold));
    } else if (cold > 0 && prng_chance(&sim->prng, 1, 2)) {
        (void)sim_disk_cut(machine->machine, path, prng_below(&sim->prng, cold));
    } else if (cold > 0) {
        (void)sim_disk_remove(machine->machine, path);
    }
    buffer_free(&file);
}

/* True if the machine is a voter of the partition that the rest of the core can reach. */
static bool can_supply(const struct sim_machine *machine, uint32_t partition)
{
    struct probe probe;
    if ((machine->sim->core >> machine->number & 1) == 0 || !machine->is_serving ||
        !probe_group(machine, partition, &probe) || probe.raft == NULL || probe.is_vacated) {
        return false;
    }
    const struct raft_config *config = probe_config(&probe);
    return config != NULL && raft_config_is_voter(config, probe_number(machine));
}

/* Returns false for a snapshot that may hold the core's last good copy of a value.  Any other
 * snapshot counts as bad from here on. */
static bool may_harm(struct sim_machine *machine, const char *name)
{
    struct sim *sim = machine->sim;
    struct snapshot_file file;
    bool is_temporary = false;
    if (!sim->tiering.is_on || !snapshot_name_parse(name, &file, &is_temporary)) {
        return true;
    }
    for (uint32_t i = 0; i < sim->count; i++) {
        const struct sim_machine *other = &sim->machines[i];
        if (other != machine && (other->bad_snapshots >> file.group & 1) == 0 &&
            can_supply(other, file.group)) {
            machine->bad_snapshots |= 1u << file.group;
            return true;
        }
    }
    return false;
}

void sim_rot_running(struct sim_machine *machine)
{
    static const char *const kinds[] = { "aof-0", "snap-", "snap-", "meta-" };
    struct sim *sim = machine->sim;
    struct buffer names = { 0 };
    (void)sim_disk_list(machine->machine, "/data", SIM_DISK_CACHE, &names);
    for (uint64_t left = 1 + prng_below(&sim->prng, RUNNING_HARMS_MAX); left > 0; left--) {
        const char *name =
            file_of_kind(sim, &names, kinds[prng_below(&sim->prng, ARRAY_COUNT(kinds))]);
        if (name != NULL && may_harm(machine, name)) {
            harm(machine, name);
        }
    }
    buffer_free(&names);
}

void sim_rot_check(struct sim_machine *machine)
{
    struct buffer report = { 0 };
    /* An old generation that was deleted before anybody read it is not to come back. */
    struct io_file_op sync = { .kind = IO_FILE_SYNC_DIR, .path = "/data" };
    (void)io_file_run(machine->io, &sync);
    sim_machine_crash(machine, /* power_loss= */ machine->sim->plan.sync == AOF_SYNC_ALWAYS);
    struct io *io = sim_node_boot(machine->machine);
    if (check_run(io, "/data", /* records= */ false, /* json= */ false, &report) != CHECK_CLEAN) {
        sim_say(machine->sim, "%.*s", (int)report.size, report.data);
        sim_fail(machine->sim, "I37 bad files are mended", "the files of %s do not verify",
                 sim_node_name(machine->machine));
    }
    sim_node_crash(machine->machine, /* power_loss= */ false);
    io_free(io);
    buffer_free(&report);
}

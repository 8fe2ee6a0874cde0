/*
 * versions.c — I40: no node holds an entry of a later cluster version than its meta file names.
 *
 * Else the release before would open the directory, and meet what it cannot read.
 */
#include "checks.h"

#include "storage/wal/entry.h"

void check_versions_group(const struct sim_machine *machine, uint32_t group,
                          const struct probe *probe)
{
    struct slice bytes;
    struct entry entry;
    if (!probe_entry(machine, group, probe->last, &bytes) || !entry_decode(bytes, &entry)) {
        return;
    }
    uint8_t written = data_dir_cluster_version(machine->node->cluster.data_dir);
    if (entry.cluster_version > written) {
        sim_fail(machine->sim, "I40 the meta file names the version first",
                 "node%u has an entry of version %u in group %u, and a meta file of version %u",
                 machine->number + 1, entry.cluster_version, group, written);
    }
}

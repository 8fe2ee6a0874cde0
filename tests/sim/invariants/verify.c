/*
 * verify.c — I20: as long as memory keeps what was written, nobody finds a difference, and no
 * partition is disputed.  As long as a disk does, the scrub finds nothing.
 *
 * What is found when it does not, cluster_sim.c judges: then all replicas have to be equal again.
 */
#include "repair/anti_entropy/verify.h"
#include "checks.h"

#include <inttypes.h>

void check_verify_turn(const struct sim_machine *machine)
{
    struct sim *sim = machine->sim;
    struct verify_stats stats = verify_stats(machine->node->cluster.verify);
    if (!sim->had_bad_memory && (stats.keys_wrong > 0 || stats.disputed > 0)) {
        sim_fail(sim, "I20 nothing is found where nothing is",
                 "%s: %" PRIu64 " keys of replicas differ, %u partitions are disputed",
                 sim_node_name(machine->machine), stats.keys_wrong, stats.disputed);
    }
    if (machine->node->scrub.found > 0 && !sim->are_files_bad &&
        machine->number != sim->plan.bad_disk) {
        sim_fail(sim, "I20 nothing is found where nothing is", "%s finds a file damaged",
                 sim_node_name(machine->machine));
    }
    if (machine->node->shard.files == FILES_DISPLACED) {
        sim_fail(sim, "I20 nothing is found where nothing is", "%s: %s",
                 sim_node_name(machine->machine), machine->node->lost_files.watch.displaced);
    }
}

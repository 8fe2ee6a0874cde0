/*
 * deltas.c — I38: as long as memory keeps what was written, no delta is rejected.
 *
 * A rejected delta harms nobody, since the whole partition comes next: so nothing else would show a
 * write that leaves its key's version as it was.  That an accepted one is right, digests.c sees.
 */
#include "checks.h"

#include <string.h>

void check_deltas_event(const struct sim_machine *machine, const char *event)
{
    struct sim *sim = machine->sim;
    sim->deltas += strcmp(event, "delta_checked") == 0;
    if (!sim->had_bad_memory && strcmp(event, "delta_rejected") == 0) {
        sim_fail(sim, "I38 deltas fit", "%s has rejected one", sim_node_name(machine->machine));
    }
}

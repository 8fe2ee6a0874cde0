/*
 * levels.c — I36: reads at QUORUM and ALL compare replicas.  Whatever happens to a node here, what
 * is in its memory is what its log says: so they never find a difference.
 */
#include "checks.h"

#include "request/exec/read/quorum.h"

#include <inttypes.h>

void check_levels_turn(const struct sim_machine *machine)
{
    const struct quorum *quorum = machine->node->cluster.quorum;
    if (quorum == NULL) {
        return;
    }
    struct quorum_stats stats = quorum_stats(quorum);
    if (stats.contradictions > 0) {
        sim_fail(machine->sim, "I36 replicas agree",
                 "node%u found %" PRIu64 " reads for which replicas contradict each other",
                 machine->number + 1, stats.contradictions);
    }
}

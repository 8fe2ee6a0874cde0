/*
 * sim_rollback.c — a disk becomes an earlier state of itself, or is there twice.
 *
 * Somebody keeps what lies on the disk of a running machine, and later puts it back: file by file,
 * as from a backup, or as a whole volume, so that nothing on the disk tells that it is old.  What
 * the machine has acknowledged meanwhile is gone there; the others must not lose it.
 *
 * Or a running machine is cloned, with its name, at another address.  The clone must end by itself,
 * and nobody else notice.
 *
 * What can be known (CONSISTENCY.md) bounds what is tried: every other member is up and is
 * heard, so that somebody remembers, and nothing else fails until the machine has been told.
 */
#include "base/mem.h"
#include "invariants/checks.h"
#include "network/peer/peers.h"
#include "sim.h"

#include <errno.h>
#include <stdio.h>

enum { QUIET_S = 4 };

static bool is_inside(const struct sim_machine *machine)
{
    return machine->is_serving && machine->node->is_serving &&
           machine->node->cluster.role == &member_role && !machine->node->cluster.meta.is_outside;
}

static bool all_are_there(const struct sim *sim)
{
    for (uint32_t i = 0; i < sim->count; i++) {
        if (sim->machines[i].standing != STANDING_MEMBER || !is_inside(&sim->machines[i])) {
            return false;
        }
    }
    return true;
}

static void keep(struct sim *sim, struct sim_machine *machine)
{
    char name[32];
    (void)snprintf(name, sizeof(name), "shelf%u", machine->number + 1);
    if (machine->shelf == NULL) {
        machine->shelf = sim_node_new(sim->shelves, name);
    }
    sim_say(sim, "the disk of %s is kept", sim_node_name(machine->machine));
    sim_disk_copy(machine->shelf, machine->machine, /* is_volume= */ true);
}

static void put_back(struct sim *sim, struct sim_machine *machine)
{
    bool is_volume = prng_chance(&sim->prng, 1, 2);
    sim_say(sim, "the disk of %s goes back (%s)", sim_node_name(machine->machine),
            is_volume ? "volume" : "files");
    sim_machine_crash(machine, /* power_loss= */ false);
    sim_disk_copy(machine->machine, machine->shelf, is_volume);
    checks_on_wipe(machine);
    machine->went_back = true;
    machine->restart_ns = sim_now(sim);
    sim_net_heal(sim->world);
    sim_crashes_end(sim);
    sim->next_fault_ns = sim_now(sim) + QUIET_S * SIM_S;
}

/* ── a machine that is there twice ───────────────────────────────────────────────────────────── */

static void clone_drop(struct sim_machine *clone)
{
    if (sim_node_is_up(clone->machine)) {
        sim_node_crash(clone->machine, /* power_loss= */ false);
    }
    if (clone->has_node) {
        node_deinit(clone->node);
        io_free(clone->io);
    }
    clone->has_node = false;
}

/* Its disk fails now and then, like a member's, and it is then started again.  On a disk that has
 * no room for its meta file it ends at once, before any other node has heard of it. */
static void clone_start(struct sim *sim)
{
    struct sim_machine *clone = sim->clone;
    char error[512] = "";
    for (uint32_t failed = 0;; failed++) {
        clone->io = sim_node_boot(clone->machine);
        clone->has_node = true;
        int status =
            node_start(clone->node, &clone->config, clone->io, clone->log, error, sizeof(error));
        if (status >= 0) {
            break;
        }
        if (sim->plan.machine.full_ppm > 0 && strstr(error, ": cannot write: ") != NULL &&
            strstr(error, strerror(ENOSPC)) != NULL) {
            sim_say(sim, "the clone does not start: %s", error);
            clone_drop(clone);
            return;
        }
        if (failed == STARTS_FAILED_MAX || strstr(error, strerror(EIO)) == NULL) {
            sim_fail(sim, "a clone ends by itself", "it does not start: %s", error);
            break;
        }
        clone_drop(clone);
    }
    io_wake(clone->io);
}

/* One machine more would shift the addresses of those that join. */
static bool may_clone(const struct sim *sim)
{
    return sim->clone == NULL && sim->plan.members_max == sim->plan.nodes;
}

/* Else its clone rightly takes its place, and it is the one that ends. */
static bool is_heard(const struct sim *sim, const struct sim_machine *machine)
{
    bool is = sim_now(sim) >= machine->paused_until_ns;
    for (uint32_t i = 0; i < sim->count; i++) {
        const struct sim_machine *other = &sim->machines[i];
        struct membership_view view;
        is &= other == machine ||
              (peers_link(other->node->cluster.peers, probe_number(machine), PEER_RAFT) != 0 &&
               probe_gossip(other, machine->number, &view) && view.state == MEMBERSHIP_ALIVE);
    }
    return is;
}

static void clone_make(struct sim *sim, const struct sim_machine *of)
{
    char text[32];
    struct sim_machine *clone = mem_zalloc(sizeof(*clone));
    bool is_volume = prng_chance(&sim->prng, 1, 2);
    sim_say(sim, "%s is cloned (%s)", sim_node_name(of->machine), is_volume ? "volume" : "files");
    clone->sim = sim;
    clone->machine = sim_node_new(sim->world, "clone");
    clone->node = mem_zalloc(sizeof(*clone->node));
    (void)snprintf(text, sizeof(text), "10.0.0.%u", sim->count + 1);
    sim_machine_configure(sim, clone, sim_node_name(of->machine), text);
    sim_disk_copy(clone->machine, of->machine, is_volume);
    sim->clone = clone;
    sim_net_heal(sim->world);
    sim_crashes_end(sim);
    sim->next_fault_ns = sim_now(sim) + QUIET_S * SIM_S;
    sim->cloned = of;
    sim->clone_quiet_until_ns = sim->next_fault_ns;
    clone_start(sim);
}

bool sim_clone_overstays(const struct sim *sim)
{
    return sim->clone != NULL && sim->clone->has_node && !sim->has_cut_cloned;
}

void sim_clone_turn(struct sim *sim)
{
    struct sim_machine *clone = sim->clone;
    int status = node_run_once(clone->node);
    bool begins_again = status == 0 && clone->node->cluster.begins_again;
    if (status > 0) {
        return;
    }
    if (!begins_again && !clone->node->cluster.has_given_way) {
        sim_fail(sim, "a clone ends by itself", "for another reason: status %d", status);
    }
    clone_drop(clone);
    if (begins_again) {
        clone_start(sim);
    }
}

void sim_clone_free(struct sim *sim)
{
    struct sim_machine *clone = sim->clone;
    if (clone != NULL) {
        clone_drop(clone);
        config_deinit(&clone->config);
        mem_free(clone->node);
        mem_free(clone);
    }
}

/* ── what goes wrong next ────────────────────────────────────────────────────────────────────── */

void sim_back(struct sim *sim)
{
    struct sim_machine *machine = &sim->machines[prng_below(&sim->prng, sim->count)];
    if (sim->phase != PHASE_SAFETY || !all_are_there(sim) || !sim_members_are_whole(sim)) {
        return;
    }
    if (may_clone(sim) && prng_chance(&sim->prng, 1, 3)) {
        if (is_heard(sim, machine)) {
            clone_make(sim, machine);
        }
    } else if (machine->shelf == NULL || prng_chance(&sim->prng, 1, 3)) {
        keep(sim, machine);
    } else {
        put_back(sim, machine);
    }
}

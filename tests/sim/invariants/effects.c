/*
 * effects.c — I11 and I13, by the numbers that values carry: an acknowledged write is in the
 * committed chain; a write that was refused is in it never; every value that a read shows, at any
 * level, is committed; ANY reads of one connection see what it wrote, and do not go back.  I39: the
 * writes of a connection take effect in their order, wherever CONSISTENCY.md promises that.
 *
 * (That an unanswered write takes effect at most once, and a repeated one of a session exactly
 * once, is for the linearizability of appends and counters to show: I9, I12.)
 */
#include "checks.h"

static bool is_replicated(const struct sim *sim)
{
    return sim->plan.nodes > 1;
}

static bool writes_value(const struct sim_op *op)
{
    return op->kind == LIN_SET || op->kind == LIN_SETNX || op->kind == LIN_GETSET ||
           op->kind == LIN_APPEND;
}

/* The number behind '#' at `at`; UINT32_MAX: none. */
static uint32_t number_at(struct slice text, size_t at)
{
    uint32_t number = 0;
    for (size_t i = at + 1; i < at + 9; i++) {
        if (i >= text.size || text.data[i] < '0' || text.data[i] > '9') {
            return UINT32_MAX;
        }
        number = number * 10 + (uint32_t)(text.data[i] - '0');
    }
    return number;
}

/* Reads of the connection never go back, whatever else it asks. */
static bool is_in_order(const struct sim *sim, const struct sim_op *op)
{
    return op->level == CONSISTENCY_ANY || sim->clients[op->client].is_mixed;
}

/* Within one turn, only entries of one group have an order. */
static bool is_before(const struct check_chain *chain, uint32_t number, uint32_t other_number)
{
    const struct check_place *one = check_chain_find(chain, number);
    const struct check_place *other = check_chain_find(chain, other_number);
    return one->turn != other->turn
               ? one->turn < other->turn
               : one->group == other->group &&
                     (one->index != other->index ? one->index < other->index
                                                 : one->command < other->command);
}

/* Its connection sent a script, or a request for a pair of keys, while it was under way. */
static bool may_be_guest(const struct sim *sim, const struct sim_op *op)
{
    const struct sim_op *end = sim->history.ops + sim->history.count;
    for (const struct sim_op *later = op + 1; later < end && later->invoked < op->returned;
         later++) {
        if (later->client == op->client &&
            (sim->history.keys[later->key].is_spread || sim_op_is_script(sim, later))) {
            return true;
        }
    }
    return false;
}

/* Its connection had a read of a pair under way with it, whose shadow runs over an overlay. */
static bool may_be_guest_of_shadow(const struct sim *sim, const struct sim_op *op)
{
    for (uint32_t i = sim->history.count; i-- > 0;) {
        const struct sim_op *read = &sim->history.ops[i];
        if (read->client == op->client && !sim_op_is_write(read) &&
            sim->history.keys[read->key].is_pair && read->invoked < op->returned &&
            op->invoked < read->returned) {
            return true;
        }
    }
    return false;
}

/* A script orders the requests after it, until its connection has nothing under way. */
static bool follows_script(const struct sim *sim, const struct sim_op *op)
{
    const struct sim_op *next = op;
    for (uint32_t i = op->number; i-- > 0;) {
        const struct sim_op *earlier = &sim->history.ops[i];
        if (earlier->client == op->client && next->invoked < earlier->returned) {
            if (sim_op_is_script(sim, earlier)) {
                return true;
            }
            next = earlier;
        }
    }
    return false;
}

/* Another request of its connection was under way with it: in an ordered pipeline, or an earlier
 * one that may span groups, which a transaction follows into its batch. */
static bool may_be_batched(const struct sim *sim, const struct sim_op *op)
{
    const struct sim_key *keys = sim->history.keys;
    bool is_ordered = sim->plan.orders_pipelines || follows_script(sim, op);
    for (uint32_t i = sim->history.count; i-- > 0;) {
        const struct sim_op *other = &sim->history.ops[i];
        bool may_follow = other < op && keys[other->key].is_spread && keys[op->key].is_pair;
        if ((is_ordered || may_follow) && other != op && other->client == op->client &&
            other->invoked < op->returned && op->invoked < other->returned) {
            return true;
        }
    }
    return false;
}

/* Transactions over several partitions of one group share an overlay with their guests, as the
 * requests of ordered pipelines do in a batch, and only a key's last value is logged.  So the chain
 * may lack such a write, but only if another one of its
 * key was under way at the same time. */
static bool may_be_overwritten(const struct sim *sim, const struct sim_op *op)
{
    const struct sim_key *key = &sim->history.keys[op->key];
    bool may_share = key->is_spread || sim_op_is_script(sim, op) || may_be_guest(sim, op) ||
                     may_be_guest_of_shadow(sim, op) || may_be_batched(sim, op);
    for (uint32_t i = key->first_op; may_share && i != UINT32_MAX;
         i = sim->history.ops[i].next_of_key) {
        const struct sim_op *other = &sim->history.ops[i];
        if (other != op && sim_op_is_write(other) && other->fate != OP_REFUSED &&
            other->invoked < op->returned && op->invoked < other->returned) {
            return true;
        }
    }
    return false;
}

/* `newest`: the latest write that the operation has made, or was shown, of its key. */
static void check_any(struct sim *sim, const struct check_chain *chain, const struct sim_op *op,
                      uint32_t newest)
{
    uint32_t *seen = &sim->clients[op->client].any_seen[sim->history.keys[op->key].number];
    if (*seen == 0 || sim->history.ops[*seen - 1].key != op->key ||
        !is_before(chain, newest, *seen - 1)) {
        *seen = newest + 1;
    } else if (op->kind == LIN_GET) {
        sim_fail(sim, "I13 ANY does not go back",
                 "#%08u shows #%08u, this connection wrote or saw the later #%08u", op->number,
                 newest, *seen - 1);
    }
}

static uint32_t partition_of(const struct sim *sim, const char *name)
{
    return families_place(&sim->plan.families, slice_from(name)) / (16384 / SIM_PARTITIONS);
}

static uint32_t key_partition(const struct sim *sim, const struct sim_op *op)
{
    return partition_of(sim, sim->history.keys[op->key].name);
}

/* Its keys lay in two groups when it was sent, and still when it took effect. */
static bool is_across(const struct sim *sim, const struct check_chain *chain,
                      const struct sim_op *op)
{
    const struct sim_key *key = &sim->history.keys[op->key];
    uint32_t width = check_chain_find(chain, op->number)->width;
    width = op->group_width > width ? op->group_width : width;
    return key->is_spread &&
           key_partition(sim, op) / width != partition_of(sim, sim_twin_of(key).name) / width;
}

/* Their keys lay in one group when each was sent, and still when the later one took effect. */
static bool share_group(const struct sim *sim, const struct check_chain *chain,
                        const struct sim_op *earlier, const struct sim_op *op)
{
    uint32_t width = check_chain_find(chain, op->number)->width;
    width = op->group_width < width ? op->group_width : width;
    width = earlier->group_width < width ? earlier->group_width : width;
    return key_partition(sim, earlier) / width == key_partition(sim, op) / width;
}

/* written: the number of an earlier write of its connection plus one, or 0. */
static void check_after(struct sim *sim, const struct check_chain *chain, const struct sim_op *op,
                        uint32_t written)
{
    if (written == 0 || !is_before(chain, op->number, written - 1)) {
        return;
    }
    const struct sim_op *earlier = &sim->history.ops[written - 1];
    const char *why = NULL;
    if (share_group(sim, chain, earlier, op)) {
        why = "they are of one group";
    } else if (is_across(sim, chain, earlier) || is_across(sim, chain, op)) {
        why = "one of them is across groups";
    } else if (earlier->is_ordered && op->is_ordered) {
        why = "pipelines are ordered";
    }
    if (why != NULL) {
        sim_fail(sim, "I39 writes keep their order", "#%08u took effect before #%08u, though %s",
                 op->number, earlier->number, why);
    }
}

static void check_order(struct sim *sim, const struct check_chain *chain, const struct sim_op *op)
{
    struct sim_connected *client = &sim->clients[op->client];
    for (uint32_t partition = 0; partition < SIM_PARTITIONS; partition++) {
        check_after(sim, chain, op, client->written[partition]);
    }
    check_after(sim, chain, op, client->written_across);
    client->written[key_partition(sim, op)] = op->number + 1;
    if (is_across(sim, chain, op)) {
        client->written_across = op->number + 1;
    }
}

static void check_shown(struct sim *sim, const struct check_chain *chain, const struct sim_op *op)
{
    uint32_t newest = UINT32_MAX;
    for (size_t at = 0; at < op->text.size; at++) {
        uint32_t number = op->text.data[at] == '#' ? number_at(op->text, at) : UINT32_MAX;
        if (number == UINT32_MAX) {
            continue;
        }
        if (check_chain_find(chain, number) != NULL) {
            newest = newest == UINT32_MAX || is_before(chain, newest, number) ? number : newest;
        } else if (number >= sim->history.count ||
                   !may_be_overwritten(sim, &sim->history.ops[number])) {
            sim_fail(sim, "I13 reads show what is committed", "#%08u shows #%08u, not committed",
                     op->number, number);
        }
    }
    if (is_in_order(sim, op) && op->kind == LIN_GET && newest != UINT32_MAX) {
        check_any(sim, chain, op, newest);
    }
}

void check_effects_answer(struct sim *sim, const struct check_chain *chain, const struct sim_op *op)
{
    if (!is_replicated(sim) || op->fate != OP_ANSWERED) {
        return;
    }
    bool has_effect = writes_value(op) && !(op->kind == LIN_SETNX && op->answer == LIN_NIL);
    bool is_logged = has_effect && check_chain_find(chain, op->number) != NULL;
    if (has_effect && !is_logged && !may_be_overwritten(sim, op)) {
        sim_fail(sim, "I10 acknowledged is committed", "#%08u was acknowledged, not committed",
                 op->number);
    }
    if (is_logged && op->attempts == 1) { /* else it began on another connection */
        check_order(sim, chain, op);
    }
    if (is_logged && is_in_order(sim, op)) {
        check_any(sim, chain, op, op->number);
    }
    if (op->answer == LIN_TEXT) {
        check_shown(sim, chain, op);
    }
}

void check_effects_end(struct sim *sim, const struct check_chain *chain)
{
    for (uint32_t i = 0; i < sim->history.count && is_replicated(sim); i++) {
        const struct sim_op *op = &sim->history.ops[i];
        if (op->fate == OP_REFUSED && check_chain_find(chain, i) != NULL) {
            sim_fail(sim, "I11 refused is never done", "#%08u was refused, and is committed", i);
        }
    }
}

/*
 * node_capacity_check.c — see node_capacity_check.h.
 */
#include "sharding/node_capacity_check.h"

#include "base/compare.h"
#include "base/limits.h"

enum {
    /* Two nodes count as equally large if their limits differ by less than 1/EQUAL_PART, as the
     * memory of machines of one type does. */
    EQUAL_PART = 64,
    /* The same data may take up to 1/SAME_DATA_PART more space on another node, or a little
     * later. */
    SAME_DATA_PART = 32,
};

static uint64_t scale(uint64_t bytes, uint64_t times, uint64_t divisor)
{
    unsigned __int128 scaled = (unsigned __int128)bytes * times / divisor;
    return scaled < UINT64_MAX ? (uint64_t)scaled : UINT64_MAX;
}

static uint32_t percent_at(enum fit_stage stage)
{
    return stage == FIT_LEFT_OUT ? FIT_RETURN_PERCENT : FIT_PERCENT;
}

/* Returns the node's capacity for a resource.  The disk limit assumes two generations of snapshot
 * files, but only one is sure to exist, so the other is subtracted. */
static uint64_t size_of(const struct fit_node *node, enum resource r)
{
    uint64_t limit = node->limit.bytes[r];
    return r == RESOURCE_DISK ? limit - min_u64(limit, node->held.bytes[r] / 2) : limit;
}

static uint64_t borne_by(const struct fit_node *holder, enum resource r)
{
    return holder->held.bytes[r] + holder->held.bytes[r] / SAME_DATA_PART;
}

/* Returns true if the node in question is at least as large as `holder`.  If its weight gives it a
 * larger share of the data, it has to be larger in proportion. */
static bool is_as_large(const struct fit_question *question, const struct fit_node *holder,
                        enum resource r)
{
    uint64_t own = question->node.limit.bytes[r];
    uint64_t other = size_of(holder, r) - size_of(holder, r) / EQUAL_PART;
    return holder->limit.bytes[r] != 0 && own >= other &&
           (scale(own, holder->weight, question->node.weight) >= other ||
            question->share.bytes[r] <= borne_by(holder, r));
}

static void resource_judge(const struct fit_question *question, enum resource r, struct fit *fit)
{
    const struct fit_node *node = &question->node;
    uint64_t limit = node->limit.bytes[r];
    uint64_t fixed = node->fixed.bytes[r];
    uint64_t ceiling = scale(limit, percent_at(question->stage), 100);
    uint64_t passing = scale(limit, FIT_PASSING_PERCENT, 100);
    bool share_fits = fixed + question->share.bytes[r] <= ceiling;
    ceiling = share_fits ? passing : ceiling;
    fit->matches_all[r] = question->holders_count > 0;
    for (uint32_t i = 0; i < question->holders_count; i++) {
        const struct fit_node *holder = &question->holders[i];
        if (!is_as_large(question, holder, r)) {
            fit->matches_all[r] = false;
            continue;
        }
        fit->matches_one[r] = true;
        if (question->stage != FIT_SERVING) {
            ceiling = max_u64(max_u64(ceiling, passing), fixed + borne_by(holder, r));
        }
    }
    bool may_go_on = question->stage == FIT_EMPTY && question->has_begun &&
                     fixed + question->share.bytes[r] <= scale(limit, FIT_BEGUN_PERCENT, 100);
    fit->is_too_small |= question->stage <= FIT_EMPTY && question->holders_count > 0 &&
                         !share_fits && !may_go_on && !fit->matches_one[r];
    bool evicts = question->may_evict && node->is_cache && r != RESOURCE_DISK;
    fit->ceiling.bytes[r] = evicts ? UINT64_MAX : ceiling;
}

struct fit fit_judge(const struct fit_question *question)
{
    struct fit fit = { .node = question->node };
    for (enum resource r = 0; r < RESOURCES; r++) {
        fit.ceiling.bytes[r] = UINT64_MAX;
        if (question->node.limit.bytes[r] != 0) {
            resource_judge(question, r, &fit);
        }
    }
    return fit;
}

static bool resource_takes(const struct fit *fit, enum resource r, uint64_t bytes,
                           enum fit_claim claim)
{
    uint64_t ceiling = fit->ceiling.bytes[r];
    uint64_t limit = fit->node.limit.bytes[r];
    if (claim == FIT_SUBSTITUTE) {
        ceiling = limit != 0 ? scale(limit, FIT_PERCENT, 100) : ceiling;
    } else if (claim != FIT_NEW_COPY) {
        ceiling = max_u64(ceiling, scale(limit, FIT_BEGUN_PERCENT, 100));
    }
    return fit->node.fixed.bytes[r] + bytes <= ceiling;
}

bool fit_takes(const struct fit *fit, const struct footprint *after, enum fit_claim claim)
{
    bool takes = !fit->is_too_small;
    for (enum resource r = 0; r < RESOURCES; r++) {
        takes &= (claim == FIT_REPLACEMENT && fit->matches_all[r]) ||
                 resource_takes(fit, r, after->bytes[r], claim);
    }
    return takes;
}

struct footprint fit_lack(const struct fit *fit, const struct footprint *after,
                          enum fit_stage stage)
{
    struct footprint lack = { { 0 } };
    for (enum resource r = 0; r < RESOURCES; r++) {
        uint64_t limit = fit->node.limit.bytes[r];
        uint64_t used = fit->node.fixed.bytes[r] + after->bytes[r];
        bool is_short = fit->is_too_small ? !fit->matches_one[r] : used > fit->ceiling.bytes[r];
        uint64_t needed = scale(used + 1, 100, percent_at(stage)) + 1;
        lack.bytes[r] = limit != 0 && is_short ? needed - min_u64(needed, limit) : 0;
    }
    return lack;
}

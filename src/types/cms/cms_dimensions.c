/*
 * cms_dimensions.c — see cms_dimensions.h.
 */
#include "types/cms/cms_dimensions.h"

#include "base/logarithm.h"
#include "types/cms/commands.h"
#include "types/common/module_arguments.h"

/* Rounds a number up.  One that exceeds 63 bits gives 0, which is no valid dimension. */
static int64_t round_up(double number)
{
    if (number >= 0x1p63) {
        return 0;
    }
    int64_t whole = (int64_t)number;
    return whole + ((double)whole < number);
}

/* Returns the number of rows, each of which halves the probability of a large error.  Redis divides
 * decimal logarithms in single precision, which decides the result at powers of two. */
static int64_t depth_for(double probability)
{
    const double ln_10 = 0x1.26bb1bbb55516p+1;
    float narrow = (float)probability;
    if (narrow == 0) {
        return 0;
    }
    return round_up((double)((float)(minus_ln((double)narrow) / ln_10) / 0x1.344136p-2f));
}

const char *cms_dimensions_read(const struct call *call, struct cms *out)
{
    int64_t width = 0, depth = 0;
    double error = 0, probability = 0;
    if (call->command->opcode == OPCODE_cms_initbydim) {
        if (!argument_within(call->argv[2], 1, INT64_MAX, &width)) {
            return "CMS: invalid width";
        }
        if (!argument_within(call->argv[3], 1, INT64_MAX, &depth)) {
            return "CMS: invalid depth";
        }
    } else if (!argument_fraction(call->argv[2], &error)) {
        return "CMS: invalid overestimation value";
    } else if (!argument_fraction(call->argv[3], &probability)) {
        return "CMS: invalid prob value";
    } else {
        width = round_up(2 / error);
        depth = depth_for(probability);
    }
    *out = (struct cms){ .width = (uint64_t)width, .depth = (uint64_t)depth };
    uint64_t counters = sketch_product(out->width, out->depth);
    return counters == 0 || counters > INT64_MAX ? "CMS: invalid init arguments" : NULL;
}

/*
 * topk_dimensions.c — see topk_dimensions.h.
 */
#include "types/topk/topk_dimensions.h"

#include "types/common/module_arguments.h"

static bool size_read(struct slice text, uint64_t *out)
{
    int64_t size = 0;
    bool is_good = argument_within(text, 1, UINT32_MAX, &size);
    *out = (uint64_t)size;
    return is_good;
}

const char *topk_dimensions_read(const struct call *call, struct topk *out)
{
    *out = (struct topk){ .width = 8, .depth = 7, .decay = 0.9 };
    if (!size_read(call->argv[2], &out->k)) {
        return "TopK: invalid k";
    }
    if (call->argc != TOPK_RESERVE_LONG) {
        return NULL;
    }
    if (!size_read(call->argv[3], &out->width)) {
        return "TopK: invalid width";
    }
    if (!size_read(call->argv[4], &out->depth)) {
        return "TopK: invalid depth";
    }
    return text_to_double(call->argv[5], &out->decay) && out->decay > 0 && out->decay <= 1
               ? NULL
               : "TopK: invalid decay value. must be '<= 1' & '> 0'";
}

/*
 * bloom_request_parser.c — see bloom_request_parser.h.
 *
 * The defaults are part of the log's format, because BF.ADD is logged without them.
 */
#include "types/bloom/bloom_request_parser.h"

#include "base/text.h"
#include "types/bloom/commands.h"
#include "types/common/module_arguments.h"

enum { DEFAULT_CAPACITY = 100, DEFAULT_EXPANSION = 2, RESERVE_ARGS_MAX = 7 };
static const double DEFAULT_RATE = 0.01;
/* The highest false-positive rate of a filter.  Redis lowers higher rates to this value. */
static const double RATE_MAX = 0.25;

const char bloom_wrong_arity[] = "arity";

/* Parses the EXPANSION and NONSCALING options of BF.RESERVE, ignoring unknown arguments as Redis
 * does.  Returns an error message or NULL. */
static const char *read_reserve_options(const struct call *call, struct bloom_rules *rules)
{
    uint32_t value_at = 0;
    for (uint32_t at = call->argc - 1; at >= 4; at--) {
        value_at = slice_equal_nocase(call->argv[at], "expansion") ? at + 1 : value_at;
        rules->options |= slice_equal_nocase(call->argv[at], "nonscaling") ? BLOOM_NONSCALING : 0;
    }
    int64_t expansion = 0;
    if (value_at == 0 || value_at == call->argc) {
        return value_at == 0 ? NULL : "ERR no expansion";
    }
    if (!text_to_i64(call->argv[value_at], &expansion)) {
        return "ERR bad expansion";
    }
    if (expansion != 0 && (rules->options & BLOOM_NONSCALING) != 0) {
        return "Nonscaling filters cannot expand";
    }
    rules->expansion = (uint32_t)expansion;
    return expansion < 0 || expansion > BLOOM_EXPANSION_MAX
               ? "ERR expansion must be in the range [0, 32768]"
               : NULL;
}

static const char *read_reserve(const struct call *call, struct bloom_request *request)
{
    int64_t capacity = 0;
    if (call->argc > RESERVE_ARGS_MAX) {
        return bloom_wrong_arity;
    }
    if (!text_to_double(call->argv[2], &request->rate)) {
        return "ERR bad error rate";
    }
    if (request->rate <= 0 || request->rate >= 1) {
        return "ERR error rate must be in the range (0.000000, 1.000000)";
    }
    if (!text_to_i64(call->argv[3], &capacity)) {
        return "ERR bad capacity";
    }
    if (capacity < 1 || capacity > BLOOM_CAPACITY_MAX) {
        return "ERR capacity must be in the range [1, 1073741824]";
    }
    request->capacity = (uint64_t)capacity;
    request->first_item = call->argc;
    return read_reserve_options(call, &request->rules);
}

/* Parses one BF.INSERT option that takes a value.  SEED and TIGHTENING are accepted because Valkey
 * uses them to replicate and log a new filter. */
static const char *read_insert_option(const struct call *call, uint32_t at,
                                      struct bloom_request *request)
{
    struct bloom_rules *rules = &request->rules;
    struct slice name = call->argv[at];
    struct slice value = at + 1 < call->argc ? call->argv[at + 1] : slice_from("");
    const char *error = NULL;
    int64_t number = 0;
    if (slice_equal_nocase(name, "error")) {
        error = argument_fraction(value, &request->rate) ? NULL : "Bad error rate";
    } else if (slice_equal_nocase(name, "capacity")) {
        error = argument_within(value, 1, BLOOM_CAPACITY_MAX, &number) ? NULL : "Bad capacity";
        request->capacity = (uint64_t)number;
    } else if (slice_equal_nocase(name, "expansion")) {
        error = argument_within(value, 0, BLOOM_EXPANSION_MAX, &number) ? NULL : "Bad expansion";
        rules->expansion = (uint32_t)number;
    } else if (slice_equal_nocase(name, "tightening")) {
        error = argument_fraction(value, &rules->tightening) ? NULL : "ERR bad tightening ratio";
        rules->options |= BLOOM_VALKEY;
    } else if (!slice_equal_nocase(name, "seed")) {
        return "Unknown argument received";
    } else if (value.size == sizeof(rules->seed)) {
        memcpy(rules->seed, value.data, value.size);
        rules->options |= BLOOM_VALKEY;
    } else {
        error = "ERR invalid seed";
    }
    return at + 1 < call->argc ? error : bloom_wrong_arity;
}

static const char *read_insert(const struct call *call, struct bloom_request *request)
{
    uint32_t at = 2;
    for (; at < call->argc && !slice_equal_nocase(call->argv[at], "items"); at++) {
        const char *error = NULL;
        if (slice_equal_nocase(call->argv[at], "nocreate")) {
            request->may_create = false;
        } else if (slice_equal_nocase(call->argv[at], "nonscaling")) {
            request->rules.options |= BLOOM_NONSCALING;
        } else if ((error = read_insert_option(call, at++, request)) != NULL) {
            return error;
        }
    }
    request->first_item = at < call->argc ? at + 1 : at;
    bool needs_items = (request->rules.options & BLOOM_VALKEY) == 0;
    return needs_items && request->first_item == call->argc ? bloom_wrong_arity : NULL;
}

const char *bloom_request_read(const struct call *call, struct bloom_request *out)
{
    *out = (struct bloom_request){
        .rules = { BLOOM_WIDE, DEFAULT_EXPANSION, .tightening = BLOOM_TIGHTENING },
        .capacity = DEFAULT_CAPACITY,
        .rate = DEFAULT_RATE,
        .may_create = true,
        .first_item = 2,
    };
    const char *error = call->command->opcode == OPCODE_bf_reserve  ? read_reserve(call, out)
                        : call->command->opcode == OPCODE_bf_insert ? read_insert(call, out)
                                                                    : NULL;
    struct bloom_rules *rules = &out->rules;
    rules->options |= rules->expansion == 0 ? BLOOM_NONSCALING : 0;
    if ((rules->options & BLOOM_VALKEY) != 0) {
        /* Without this flag, Valkey would load the filter only if it had Valkey's own fixed
         * seed. */
        rules->options |= BLOOM_RANDOM_SEED;
        rules->expansion = (rules->options & BLOOM_NONSCALING) != 0 ? 0 : rules->expansion;
    } else {
        rules->options |= BLOOM_UNROUNDED;
        out->rate = out->rate < RATE_MAX ? out->rate : RATE_MAX;
    }
    return error;
}

/*
 * bloom_request.h — the arguments of BF.RESERVE, BF.ADD, BF.MADD and BF.INSERT.
 */
#pragma once

#include "command/calls.h"
#include "storage/values/bloom_shape.h"

struct bloom_request {
    /* For a filter that does not exist yet. */
    struct bloom_rules rules;
    uint64_t capacity;
    double rate;
    bool may_create;

    uint32_t first_item; /* in argv; argc: there are none */
};

/* Stands for the error about the number of arguments. */
extern const char bloom_wrong_arity[];

/* Returns the error in Redis's words, or NULL. */
const char *bloom_request_read(const struct call *call, struct bloom_request *out);

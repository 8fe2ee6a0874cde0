/*
 * refusal.h — which errors settle an idempotent request (ONCE), and which only refuse one sending.
 *
 * A command's or script's own error is remembered like any other answer, so a copy of the request
 * that arrives later fails in the same way.  A refusal comes from the state of a node, and clients
 * repeat the request with the same number.  So it is not remembered, and says nothing about other
 * copies.  Nodes and the client library have to agree on the difference.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <string.h>

/* `error` is the text after the '-'. */
static inline bool error_is_refusal(struct slice error)
{
    static const char *const beginnings[] = {
        "BUSY ",
        "CLUSTERDOWN ",
        "CROSSSLOT ",
        "LOADING ",
        "MASTERDOWN ",
        "MISCONF ",
        "NOQUORUM ",
        "NOSCRIPT ",
        "OOM ",
        "RATELIMIT ",
        "READONLY ",
        "TRYAGAIN ",
        "UNKNOWN ",
        "ERR Function not found",
        "ERR clients block on too many keys",
        "ERR the client disconnected",
        "ERR the commands of the transaction are too large",
        "ERR the pop names too many keys",
        "ERR too many popped elements",
    };
    static const char *const phrases[] = {
        "Nothing was written",
        "nothing was written",
        "needs cluster version",
        "runs another version",
    };
    bool is = false;
    for (size_t i = 0; !is && i < ARRAY_COUNT(beginnings); i++) {
        is = slice_begins(error, beginnings[i]);
    }
    for (size_t i = 0; !is && i < ARRAY_COUNT(phrases); i++) {
        is = memmem(error.data, error.size, phrases[i], strlen(phrases[i])) != NULL;
    }
    return is;
}

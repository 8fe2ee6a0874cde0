/*
 * error_codes.h — the words with which the server's own error replies begin.
 *
 * Any other first word may be a user's data: a script chooses its own, and some errors begin with
 * an argument.  So only these are shown where no login is needed, or in a report that is shared.
 */
#pragma once

#include "base/compiler.h"

#include <string.h>

static inline bool error_code_is_known(const char *word)
{
    static const char *const codes[] = {
        "BUSY",      "BUSYGROUP",  "BUSYKEY",   "CLUSTERDOWN",  "CROSSSLOT", "ERR",
        "EXECABORT", "INVALIDOBJ", "LOADING",   "MASTERDOWN",   "MISCONF",   "MOVED",
        "NOAUTH",    "NOCOPY",     "NOGROUP",   "NOMASTERLINK", "NOPERM",    "NOPROTO",
        "NOQUORUM",  "NOREADOUT",  "NOSCRIPT",  "NOTBUSY",      "OOM",       "RATELIMIT",
        "READONLY",  "SEQUSED",    "TIMEOUT",   "TOOOLD",       "TRYAGAIN",  "UNBLOCKED",
        "UNKNOWN",   "WITHCOUNT",  "WRONGPASS", "WRONGTYPE",
    };
    for (size_t i = 0; i < ARRAY_COUNT(codes); i++) {
        if (strcmp(word, codes[i]) == 0) {
            return true;
        }
    }
    return false;
}

/*
 * shebang.h — the first line of a script or a library: "#!lua flags=no-writes", "#!lua name=x".
 *
 * Pure.  Errors are as in engine.h.
 */
#pragma once

#include "services/script/engine.h"

struct shebang {
    bool is_there;
    uint32_t flags;    /* of a script: enum script_flag */
    struct slice name; /* of a library */
    struct slice code; /* from the end of that line on, so that lines keep their numbers */
};

MUST_USE bool shebang_of_script(struct slice body, struct shebang *out, struct buffer *error);
MUST_USE bool shebang_of_library(struct slice code, struct shebang *out, struct buffer *error);

/* 0: there is no such flag. */
uint32_t shebang_flag(struct slice name);
/* Of a library or a function. */
bool shebang_is_name(struct slice name);
#define SHEBANG_NAME_RULE                                                                          \
    "names can only contain letters, numbers, or underscores(_) and must be at least one "         \
    "character long"

/*
 * shebang.h — parses the first line of a script or a library, such as "#!lua flags=no-writes" or
 * "#!lua name=x".
 *
 * The functions have no side effects.  Errors are appended to `error` as complete reply texts, as
 * in engine.h.
 */
#pragma once

#include "services/script/engine.h"

struct shebang {
    bool is_there;
    /* For a script, its declared flags, as bits of enum script_flag. */
    uint32_t flags;
    /* For a library, its name. */
    struct slice name;
    /* The code from the newline that ends the shebang line on, so that lines keep their numbers. */
    struct slice code;
};

[[nodiscard]] bool shebang_of_script(struct slice body, struct shebang *out, struct buffer *error);
[[nodiscard]] bool shebang_of_library(struct slice code, struct shebang *out, struct buffer *error);

/* Returns the script flag with this name, or 0 if there is none. */
uint32_t shebang_flag(struct slice name);
/* Returns true if `name` is a valid name for a library or a function. */
bool shebang_is_name(struct slice name);
#define SHEBANG_NAME_RULE                                                                          \
    "names can only contain letters, numbers, or underscores(_) and must be at least one "         \
    "character long"

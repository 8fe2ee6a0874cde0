/*
 * libraries.c — libraries of functions as commands (types.h).
 */
#include "services/propagate/types.h"

static bool has_same(const struct items *libraries, const struct item *library)
{
    struct item found;
    return items_find(libraries, library->member, &found) &&
           slice_equal(found.value, library->value);
}

static void emit_function(struct emitter *emitter, const char *subcommand)
{
    emit_keyless(emitter, "FUNCTION");
    emit_text(emitter, subcommand);
}

void propagate_libraries(struct emitter *emitter, const struct kv_entry *before,
                         const struct kv_entry *after)
{
    if (after == NULL) {
        if (before != NULL) {
            emit_function(emitter, "FLUSH");
        }
        return;
    }
    struct items was;
    struct items now;
    struct items_walk walk;
    struct item library;
    struct item successor;
    items_init(&was, KV_HASH, /* heap= */ NULL);
    if (before != NULL) {
        items_of(&was, before);
    }
    items_of(&now, after);
    uint64_t loads = 0;
    for (items_walk_begin(&walk, &now, 0); items_next(&walk, &library);) {
        loads += !has_same(&was, &library);
    }
    /* A function may have moved between two libraries, and must never be in both. */
    for (items_walk_begin(&walk, &was, 0); items_next(&walk, &library);) {
        if (loads > 1 ? !has_same(&now, &library) : !items_find(&now, library.member, &successor)) {
            emit_function(emitter, "DELETE");
            emit_word(emitter, library.member);
        }
    }
    for (items_walk_begin(&walk, &now, 0); items_next(&walk, &library);) {
        if (!has_same(&was, &library)) {
            emit_function(emitter, "LOAD");
            emit_text(emitter, "REPLACE");
            emit_word(emitter, library.value);
        }
    }
}

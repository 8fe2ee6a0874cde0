/*
 * index_catalog.c — see index_catalog.h.
 */
#include "services/search/index_catalog.h"

#include "services/catalog/catalog_tables.h"

bool index_catalog_find(const struct command_ctx *ctx, struct slice name,
                        struct index_definition *out)
{
    struct slice value;
    if (!catalog_find(ctx, CATALOG_INDEXES, name, &value)) {
        return false;
    }
    *out = index_definition_of(value);
    return true;
}

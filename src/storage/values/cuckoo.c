/*
 * cuckoo.c — PLACEHOLDER.
 */
#include "storage/values/btree_backed_type_helpers.h"

static bool check_row(bool is_ranked, const struct tree_item *row)
{
    return is_ranked && row == NULL;
}

const struct value_ops cuckoo_value_ops = { ROWS_VALUE_OPS(check_row) };

/*
 * fuzz_groups.c — what logs say of groups, made of anything: a layout, the beginning of a log, an
 * entry.  What is read is written back byte for byte, and a batch that is let in consists of whole
 * parts for the partitions of its group.
 */
#include "base/assert.h"
#include "meta/layout.h"
#include "replication/group.h"
#include "replication/log_begin.h"
#include "sharding/group_number.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* As apply walks through it. */
static void batch_check(struct slice left, uint32_t number)
{
    struct slice part;
    while (entry_next_part(&left, &part)) {
        struct entry entry;
        ASSERT(entry_decode(part, &entry));
        ASSERT(entry_is_of_keys(entry.kind) && group_owns(number, entry.group));
    }
    ASSERT(left.size == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice bytes = slice_make(data, size);
    char again[LOG_BEGIN_BYTES_MAX];
    struct layout layout;
    struct log_begin begin;
    struct entry entry;
    if (size == LAYOUT_BYTES && layout_read(bytes.data, &layout)) {
        ASSERT(PARTITIONS_MIN % layout_groups(&layout, PARTITIONS_MIN) == 0);
        layout_write(&layout, again);
        ASSERT(slice_equal(slice_make(again, LAYOUT_BYTES), bytes));
    }
    if (log_begin_read(bytes, &begin)) {
        ASSERT(slice_equal(slice_make(again, log_begin_write(&begin, again)), bytes));
    }
    if (entry_decode(bytes, &entry) && entry_belongs(&entry, entry.group) &&
        entry.kind == ENTRY_BATCH) {
        batch_check(entry.body, entry.group);
    }
    return 0;
}

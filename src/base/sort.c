/*
 * sort.c — see sort.h.  sort_first keeps the lowest items seen so far in a max-heap at the front of
 * the array.
 */
#include "base/sort.h"

#include "base/endian.h"

#include <stdlib.h>

struct heap {
    char *items;
    size_t count, size;
    sort_compare_fn *compare;
    void *context;
};

static char *item_at(const struct heap *heap, size_t at)
{
    return heap->items + at * heap->size;
}

/* Swaps two items if the item at `low` is greater than the item at `high`.  Returns whether it
 * swapped them. */
static bool put_in_order(const struct heap *heap, size_t low, size_t high)
{
    char *a = item_at(heap, low);
    char *b = item_at(heap, high);
    if (heap->compare(a, b, heap->context) <= 0) {
        return false;
    }
    size_t i = 0;
    for (; i + sizeof(uint64_t) <= heap->size; i += sizeof(uint64_t)) {
        uint64_t word = load_u64(a + i);
        store_u64(a + i, load_u64(b + i));
        store_u64(b + i, word);
    }
    for (; i < heap->size; i++) {
        char byte = a[i];
        a[i] = b[i];
        b[i] = byte;
    }
    return true;
}

static void sift_down(const struct heap *heap, size_t at)
{
    for (size_t child = 2 * at + 1; child < heap->count; child = 2 * at + 1) {
        if (child + 1 < heap->count &&
            heap->compare(item_at(heap, child), item_at(heap, child + 1), heap->context) < 0) {
            child++;
        }
        if (!put_in_order(heap, child, at)) {
            return;
        }
        at = child;
    }
}

void sort_first(void *items, size_t count, size_t size, size_t wanted, sort_compare_fn *compare,
                void *context)
{
    enum { FEW_OF = 16 };
    struct heap heap = { items, wanted, size, compare, context };
    if (count == 0 || wanted == 0) {
        return;
    }
    if (wanted > count / FEW_OF) {
        qsort_r(items, count, size, compare, context);
        return;
    }
    for (size_t at = wanted / 2; at > 0; at--) {
        sift_down(&heap, at - 1);
    }
    /* If the input seems to be descending, it is scanned backwards, because otherwise every item
     * would pass through the heap. */
    bool is_back = compare(item_at(&heap, wanted), item_at(&heap, count - 1), context) > 0;
    for (size_t i = wanted; i < count; i++) {
        if (put_in_order(&heap, 0, is_back ? count - 1 - (i - wanted) : i)) {
            sift_down(&heap, 0);
        }
    }
    qsort_r(items, wanted, size, compare, context);
}

/* ── numbers ─────────────────────────────────────────────────────────────────────────────────── */

enum { RADIX = 256, INSERTED_MAX = 80 };

static void insertion_sort(uint64_t *numbers, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        uint64_t number = numbers[i];
        size_t at = i;
        for (; at > 0 && numbers[at - 1] > number; at--) {
            numbers[at] = numbers[at - 1];
        }
        numbers[at] = number;
    }
}

/* Sorts the numbers into buckets by the byte at `shift`, and then each bucket recursively by the
 * lower bytes. */
static void radix_sort(uint64_t *numbers, size_t count, int shift, struct pace *pace)
{
    if (count <= INSERTED_MAX || shift < 0) {
        insertion_sort(numbers, count);
        (void)pace_spend(pace, count * sizeof(*numbers));
        return;
    }
    size_t ends[RADIX] = { 0 };
    size_t next[RADIX];
    for (size_t i = 0; i < count; i++) {
        ends[(uint8_t)(numbers[i] >> shift)]++;
    }
    for (size_t bucket = 0, sum = 0; bucket < RADIX; bucket++) {
        next[bucket] = sum;
        sum = ends[bucket] += sum;
    }
    for (size_t bucket = 0, begin = 0; bucket < RADIX; begin = ends[bucket++]) {
        while (next[bucket] < ends[bucket]) {
            uint64_t *from = &numbers[next[bucket]];
            uint64_t number = *from;
            uint64_t *to = &numbers[next[(uint8_t)(number >> shift)]++];
            *from = *to;
            *to = number;
            (void)pace_spend(pace, 2);
        }
        radix_sort(numbers + begin, ends[bucket] - begin, shift - 8, pace);
    }
}

void sort_numbers(uint64_t *numbers, size_t count, struct pace *pace)
{
    radix_sort(numbers, count, 56, pace);
}

/*
 * sort_test.c — sort_first against qsort_r.
 */
#include "test.h"

#include "base/prng.h"
#include "base/sort.h"

#include <stdlib.h>

enum { COUNT_MAX = 2000 };

static int compare(const void *a, const void *b, void *comparisons)
{
    *(uint64_t *)comparisons += 1;
    return (*(const int *)a > *(const int *)b) - (*(const int *)a < *(const int *)b);
}

TEST(the_first_come_to_their_places_and_none_is_lost)
{
    struct prng prng;
    int items[COUNT_MAX];
    int sorted[COUNT_MAX];
    uint64_t comparisons = 0;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 500; round++) {
        size_t count = prng_below(&prng, COUNT_MAX);
        size_t wanted = prng_below(&prng, round % 4 == 0 ? 2 * COUNT_MAX : 40);
        for (size_t i = 0; i < count; i++) {
            items[i] = round % 5 == 0 ? -(int)i : (int)prng_below(&prng, 1000);
            sorted[i] = items[i];
        }
        qsort_r(sorted, count, sizeof(int), compare, &comparisons);
        sort_first(items, count, sizeof(int), wanted, compare, &comparisons);
        CHECK(memcmp(items, sorted, (wanted < count ? wanted : count) * sizeof(int)) == 0);
        qsort_r(items, count, sizeof(int), compare, &comparisons);
        CHECK(memcmp(items, sorted, count * sizeof(int)) == 0);
    }
}

TEST(a_few_of_many_take_about_one_comparison_an_item)
{
    struct prng prng;
    int items[COUNT_MAX];
    uint64_t comparisons = 0;
    prng_init(&prng, 2);
    for (size_t i = 0; i < COUNT_MAX; i++) {
        items[i] = (int)prng_below(&prng, 1000000);
    }
    sort_first(items, COUNT_MAX, sizeof(int), 10, compare, &comparisons);
    CHECK(comparisons < COUNT_MAX * 3 / 2);
    for (int step = -1; step <= 1; step += 2) {
        for (int i = 0; i < COUNT_MAX; i++) {
            items[i] = step * i;
        }
        comparisons = 0;
        sort_first(items, COUNT_MAX, sizeof(int), 10, compare, &comparisons);
        CHECK(comparisons < COUNT_MAX * 3 / 2);
    }
}

TEST(wide_items_move_whole)
{
    enum { WIDTH = 5 }; /* two words and a half */
    static int items[COUNT_MAX][WIDTH];
    static int sorted[COUNT_MAX][WIDTH];
    uint64_t comparisons = 0;
    for (int i = 0; i < COUNT_MAX * WIDTH; i++) {
        items[i / WIDTH][i % WIDTH] = sorted[i / WIDTH][i % WIDTH] = i * 7919 % 10007;
    }
    qsort_r(sorted, COUNT_MAX, sizeof(items[0]), compare, &comparisons);
    sort_first(items, COUNT_MAX, sizeof(items[0]), 50, compare, &comparisons);
    CHECK(memcmp(items, sorted, 50 * sizeof(items[0])) == 0);
}

TEST_MAIN

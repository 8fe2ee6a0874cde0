/*
 * scan_request_test.c — places say where they stand, and what SCAN is asked.  (Its error texts:
 * tests/spec/commands/keys.txt.)
 */
#include "types/common/scan_request.h"

#include "base/prng.h"
#include "test.h"

TEST(places_say_where_they_stand)
{
    struct prng prng;
    prng_init(&prng, 1);
    CHECK_EQ(scan_place_make(0, 0), 0);
    for (unsigned i = 0; i < 100000; i++) {
        uint32_t partition = (uint32_t)prng_below(&prng, PARTITIONS_MAX);
        uint64_t position = prng_next(&prng) >> (64 - KV_POSITION_BITS) << (64 - KV_POSITION_BITS);
        uint64_t place = scan_place_make(partition, position);
        CHECK(place < 1ull << 53);
        CHECK_EQ(scan_place_partition(place), partition);
        CHECK_EQ(scan_place_position(place), position);
    }
}

TEST(places_ascend_with_the_place)
{
    CHECK(scan_place_make(3, UINT64_MAX) < scan_place_make(4, 0));
    CHECK(scan_place_make(4, 0) < scan_place_make(4, 1ull << 63));
}

TEST(places_that_were_never_given_out)
{
    CHECK_EQ(scan_place_partition(UINT64_MAX), PARTITIONS_MAX);
    CHECK_EQ(scan_place_partition(1ull << 53), PARTITIONS_MAX);
    CHECK_EQ(scan_place_partition(12345), 0);
}

TEST(requests)
{
    struct slice argv[] = { slice_from("scan"), slice_from("7"),     slice_from("COUNT"),
                            slice_from("5"),    slice_from("match"), slice_from("a*"),
                            slice_from("TYPE"), slice_from("List") };
    struct scan_request request;
    CHECK(scan_request_read(2, argv, &request) == NULL);
    CHECK_EQ(request.cursor, 7);
    CHECK_EQ(request.count, 10);
    CHECK(!request.has_pattern && request.type.data == NULL);
    CHECK(scan_request_read(8, argv, &request) == NULL);
    CHECK_EQ(request.count, 5);
    CHECK(request.has_pattern && slice_equal(request.type, slice_from("List")));
    CHECK(slice_equal(request.pattern, slice_from("a*")));
    argv[5] = slice_from("*");
    CHECK(scan_request_read(8, argv, &request) == NULL);
    CHECK(!request.has_pattern);
    CHECK(scan_request_read(7, argv, &request) != NULL);
}

TEST(requests_for_items)
{
    struct slice argv[] = { slice_from("hscan"), slice_from("key"), slice_from("7"),
                            slice_from("count"), slice_from("5"),   slice_from("type"),
                            slice_from("list") };
    struct scan_request request;
    CHECK(scan_items_request_read(5, argv, NULL, &request) == NULL);
    CHECK_EQ(request.cursor, 7);
    CHECK_EQ(request.count, 5);
    CHECK(scan_items_request_read(7, argv, NULL, &request) != NULL);
    argv[2] = slice_from("x");
    CHECK(scan_items_request_read(7, argv, NULL, &request) == scan_bad_cursor);
}

TEST_MAIN

/*
 * message_horizons_test.c — which subscriptions get the messages of a commit.
 */
#include "pubsub/message_horizons.h"

#include "base/limits.h"
#include "test.h"

enum { NEWEST = 1000000 };

TEST(the_lowest_bound_that_covers_a_commit_counts)
{
    struct horizons horizons = { 0 };
    horizons_limit(&horizons, 30, 5, /* delivered= */ 0);
    horizons_limit(&horizons, 10, 2, /* delivered= */ 0);
    horizons_limit(&horizons, 20, 7, /* delivered= */ 0);
    CHECK_EQ(horizons_take(&horizons, 10, NEWEST), 2);
    CHECK_EQ(horizons_take(&horizons, 11, NEWEST), 5);
    CHECK_EQ(horizons_take(&horizons, 31, NEWEST), NEWEST);
    horizons_clear(&horizons);
}

TEST(a_subscription_that_has_got_a_message_gets_all_later_ones)
{
    struct horizons horizons = { 0 };
    horizons_limit(&horizons, 10, 5, /* delivered= */ 0);
    CHECK_EQ(horizons_take(&horizons, 10, NEWEST), 5);
    horizons_limit(&horizons, 20, 3, /* delivered= */ 10);
    CHECK_EQ(horizons_take(&horizons, 20, NEWEST), 5);
    horizons_clear(&horizons);
}

TEST(too_many_bounds_lose_no_message_and_end_with_their_commits)
{
    struct horizons horizons = { 0 };
    uint64_t last = RELAY_HORIZONS_MAX + 1;
    for (uint64_t i = 1; i <= last; i++) {
        horizons_limit(&horizons, i, i, /* delivered= */ 0);
    }
    CHECK_EQ(horizons_take(&horizons, last - 1, NEWEST), last - 1);
    CHECK_EQ(horizons_take(&horizons, last, NEWEST), NEWEST);
    horizons_limit(&horizons, last, last, /* delivered= */ last);
    CHECK_EQ(horizons.bounds.size, 0);
    horizons_clear(&horizons);
}

TEST_MAIN

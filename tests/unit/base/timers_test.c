/*
 * timers_test.c — the heap of timers against looking at all of them.
 */
#include "test.h"

#include "base/prng.h"
#include "base/timers.h"

enum { COUNT = 300, STEPS = 50000 };

TEST(the_earliest_timer_is_due_first)
{
    static struct timer all[COUNT];
    static uint64_t model[COUNT]; /* 0: not set */
    struct timers timers = { 0 };
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t step = 0; step < STEPS; step++) {
        uint64_t at = prng_next(&prng) % COUNT;
        uint64_t time_ms = 1 + prng_next(&prng) % 1000;
        if (step % 4 == 0) {
            timers_cancel(&timers, &all[at]);
            model[at] = 0;
        } else {
            timers_set(&timers, &all[at], time_ms);
            model[at] = time_ms;
        }
        uint64_t earliest_ms = UINT64_MAX;
        for (uint32_t i = 0; i < COUNT; i++) {
            earliest_ms = model[i] != 0 && model[i] < earliest_ms ? model[i] : earliest_ms;
        }
        CHECK(timers_deadline_ms(&timers) == earliest_ms);
        struct timer *due = timers_take_due(&timers, time_ms / 4);
        CHECK((due != NULL) == (earliest_ms <= time_ms / 4));
        if (due != NULL) {
            CHECK(model[due - all] == earliest_ms);
            model[due - all] = 0;
        }
    }
    timers_deinit(&timers);
}

TEST_MAIN

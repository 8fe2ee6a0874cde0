/*
 * compiler_test.c — what the source relies on, and C leaves to the compiler and its flags.
 */
#include "base/compiler.h"

#include "test.h"

#include <string.h>

struct tagged {
    int kind;
    union {
        char small;
        uint64_t large[8];
    };
};

[[gnu::noinline]] static void initialize(struct tagged *tagged, char small)
{
    *tagged = (struct tagged){ .kind = 1, .small = small };
}

TEST(an_initializer_clears_the_rest_of_a_union)
{
    struct tagged tagged;
    memset(&tagged, 0xff, sizeof(tagged));
    initialize(&tagged, 0);
    for (size_t i = 0; i < ARRAY_COUNT(tagged.large); i++) {
        CHECK_EQ(tagged.large[i], 0);
    }
}

TEST(char_is_signed)
{
    CHECK((char)0x80 < 0);
}

TEST_MAIN

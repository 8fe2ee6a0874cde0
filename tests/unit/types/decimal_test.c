/*
 * decimal_test.c — INCRBYFLOAT's sums against a model of their own.
 */
#include "test.h"

#include "base/endian.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/prng.h"
#include "types/common/decimal.h"

#include <math.h>

/* The sum as text, or "nan" / "inf" for the errors. */
static const char *add(const char *a, const char *b, char out[DECIMAL_BYTES_MAX + 1])
{
    size_t size = 0;
    switch (decimal_add(slice_from(a), slice_from(b), out, &size)) {
    case DECIMAL_OK:
        out[size] = '\0';
        return out;
    case DECIMAL_NOT_A_NUMBER:
        return "nan";
    case DECIMAL_NOT_FINITE:
        return "inf";
    }
    return "";
}

TEST(sums_of_every_notation)
{
    static const char *const cases[][3] = {
        { "0.1", "0.2", "0.3" },
        { "3", "1.1", "4.1" },
        { "1", "-1.1", "-0.1" },
        { "-0.5", "0.5", "0" },
        { "-0", "0", "0" },
        { "1e3", "1E-3", "1000.001" },
        { "+5", ".5", "5.5" },
        { "5.", "-.5", "4.5" },
        { "00012", "1", "13" },
        { "1e20", "1", "100000000000000000001" },
        { "-1e20", "-1", "-100000000000000000001" },
        { "1e300", "1e300", NULL },
        { "0.00000000000000001", "0", "0.00000000000000001" },
        { "0.000000000000000005", "0", "0.00000000000000001" },
        { "0.000000000000000004999999", "0", "0" },
        { "1.123456789012345678901234567890123456789012345", "0", "1.12345678901234568" },
        { "1e-99", "1", "1" },
        { "1e-5000", "1", "nan" },
        { "0x10", "1", "17" },
        { "", "1", "nan" },
        { "1", "", "nan" },
        { ".", "1", "nan" },
        { "-", "1", "nan" },
        { "e5", "1", "nan" },
        { "1e", "1", "nan" },
        { "1e+", "1", "nan" },
        { "1.2.3", "1", "nan" },
        { " 1", "1", "nan" },
        { "1 ", "1", "nan" },
        { "nan", "1", "nan" },
        { "inf", "1", "inf" },
        { "inf", "-inf", "inf" },
        { "1e308", "1e308", "inf" },
    };
    char out[DECIMAL_BYTES_MAX + 1];
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const char *sum = add(cases[i][0], cases[i][1], out);
        if (cases[i][2] != NULL && strcmp(sum, cases[i][2]) != 0) {
            printf("%s + %s = %s, not %s\n", cases[i][0], cases[i][1], sum, cases[i][2]);
            CHECK(false);
        }
    }
}

/* Random decimals of up to 9 places, whose sum long integers tell exactly. */
TEST(sums_match_scaled_integers)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 100000; round++) {
        const int64_t scale = 1000000000;
        int64_t a = (int64_t)prng_below(&prng, (uint64_t)scale * 1000) - scale * 500;
        int64_t b = (int64_t)prng_below(&prng, (uint64_t)scale * 1000) - scale * 500;
        char text_a[64], text_b[64], expected[64], out[DECIMAL_BYTES_MAX + 1];
        const int64_t values[] = { a, b, a + b };
        char *const texts[] = { text_a, text_b, expected };
        for (int i = 0; i < 3; i++) {
            uint64_t size = (uint64_t)(values[i] < 0 ? -values[i] : values[i]);
            (void)snprintf(texts[i], 64, "%s%" PRIu64 ".%09" PRIu64, values[i] < 0 ? "-" : "",
                           size / (uint64_t)scale, size % (uint64_t)scale);
        }
        size_t end = strlen(expected);
        while (expected[end - 1] == '0') {
            expected[--end] = '\0';
        }
        if (expected[end - 1] == '.') {
            expected[end - 1] = '\0';
        }
        CHECK(strcmp(add(text_a, text_b, out), expected) == 0);
    }
}

TEST(random_text_is_bounded)
{
    static const char alphabet[] = "0123456789.eE+-xinfa ";
    struct prng prng;
    prng_init(&prng, 2);
    uint32_t sums = 0;
    for (int round = 0; round < 300000; round++) {
        char text[24], out[DECIMAL_BYTES_MAX + 1];
        size_t size = prng_below(&prng, sizeof(text));
        for (size_t i = 0; i < size; i++) {
            text[i] = alphabet[prng_below(&prng, sizeof(alphabet) - 1)];
        }
        text[size] = '\0';
        const char *sum = add(text, "1", out);
        sums += sum == out;
        CHECK(strlen(sum) < DECIMAL_BYTES_MAX);
        char *end = NULL;
        double value = strtod(text, &end);
        bool is_number = size > 0 && *end == '\0' && text[0] != ' ' && value == value;
        if (sum == out) {
            CHECK(is_number || value == 0); /* tiny ones underflow in strtod only */
        }
    }
    CHECK(sums > 10000);
}

TEST(places_are_those_of_printf)
{
    struct prng prng;
    prng_init(&prng, 3);
    for (int round = 0; round < 300000; round++) {
        char out[DECIMAL_BYTES_MAX], expected[DECIMAL_BYTES_MAX];
        int places = 1 + (int)prng_below(&prng, 17);
        /* Few bits make ties, and all ones make carries. */
        int bits = 1 + (int)prng_below(&prng, 53);
        uint64_t mantissa = (round % 7 == 0 ? UINT64_MAX : prng_next(&prng)) >> (64 - bits);
        int exponent = round % 3 == 0 ? -places - 1 : (int)prng_below(&prng, 140) - 75 - bits;
        double value = ldexp((double)mantissa, exponent) * (round % 2 == 0 ? 1 : -1);
        int size = snprintf(expected, sizeof(expected), "%.*f", places, value);
        CHECK_EQ(decimal_with_places(value, places, out), size);
        CHECK(memcmp(out, expected, (size_t)size) == 0);
    }
}

TEST_MAIN

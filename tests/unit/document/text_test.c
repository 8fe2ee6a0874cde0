/*
 * text_test.c — texts, numbers, CBOR and regular expressions, against jansson and the C library.
 */
#include "test.h"

#include "base/prng.h"
#include "document/cbor.h"
#include "document/json_text_scanner.h"
#include "document/number.h"
#include "document/page_split.h"
#include "document/parse.h"
#include "document/regex.h"

#include <jansson.h>
#include <math.h>
#include <regex.h>

#define PICK(prng, array) ((array)[prng_below(prng, ARRAY_COUNT(array))])

static void check_canonical(const char *input, const char *expected)
{
    CLEANUP(doc_parsed_free) struct doc_parsed parsed;
    if (!doc_parse(slice_from(input), NULL, &parsed) ||
        !slice_equal(parsed.text, slice_from(expected))) {
        test_fail(__FILE__, __LINE__, input);
    }
}

TEST(each_value_has_one_spelling)
{
    check_canonical(" [ 1 ,\t{ } ,\r\n[ ] ] ", "[1,{},[]]");
    check_canonical("\"\\u0041\\/\\u001F\\u000a\\ud83d\\uDED2\\u0022\"", "\"A/\\u001f\\n🛒\\\"\"");
    check_canonical("[-0,1e2,1.50,0.00001,0.000001,1e15,1e16,0e999,1e-999,5e-324]",
                    "[-0.0,100.0,1.5,0.00001,1e-6,1000000000000000.0,1e16,0.0,0.0,5e-324]");
    check_canonical("[18446744073709551615,18446744073709551616,-9223372036854775808]",
                    "[18446744073709551615,1.8446744073709552e19,-9223372036854775808]");
    check_canonical("{\"b\":1,\"a\":{\"x\":1,\"x\":2}, \"\\u0062\":[3]}",
                    "{\"b\":[3],\"a\":{\"x\":2}}");
}

TEST(random_texts_are_read_as_jansson_reads_them)
{
    static const char *const tokens[] = {
        "[",         "]",        "{",       "}", ",",    ":",  " ",    "\"",  "\"a\":",
        "{\"a\":1,", "\"b\":2}", "0",       "1", "-",    ".",  "e",    "5.0", "\\",
        "\\n",       "\\ud800",  "\\udc00", "é", "\xc3", "\n", "null", "tru", "\"long enough\""
    };
    const size_t flags = JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL;
    struct prng prng;
    unsigned accepted = 0;
    prng_init(&prng, 1);
    for (unsigned round = 0; round < test_rounds(100000); round++) {
        CLEANUP(buffer_free) struct buffer text = { 0 };
        CLEANUP(doc_parsed_free) struct doc_parsed parsed;
        for (uint64_t i = 1 + prng_below(&prng, 6); i > 0; i--) {
            buffer_append_text(&text, PICK(&prng, tokens));
        }
        json_auto_t *expected = json_loadb(text.data, text.size, flags, NULL);
        CHECK_EQ(doc_parse(buffer_slice(&text), NULL, &parsed), expected != NULL);
        if (parsed.error == NULL) {
            json_auto_t *got = json_loadb(parsed.text.data, parsed.text.size,
                                          flags | JSON_REJECT_DUPLICATES, NULL);
            CHECK(json_equal(got, expected));
            accepted++;
        }
    }
    CHECK(accepted > test_rounds(2000));
}

TEST(duplicates_are_found_among_many_members)
{
    CLEANUP(buffer_free) struct buffer input = { 0 };
    CLEANUP(buffer_free) struct buffer expected = { 0 };
    for (int i = 0; i < 5000; i++) {
        buffer_printf(&input, "%c\"%d\":0", i == 0 ? '{' : ',', i);
        buffer_printf(&expected, "%c\"%d\":%d", i == 0 ? '{' : ',', i, i == 77);
    }
    buffer_printf(&input, ",\"77\":1}%c", 0);
    buffer_printf(&expected, "}%c", 0);
    check_canonical(input.data, expected.data);
}

/* ── numbers ─────────────────────────────────────────────────────────────────────────────────── */

static double random_double(struct prng *prng)
{
    int range = prng_chance(prng, 1, 8) ? 1000 : 60;
    double value = ldexp((double)(prng_next(prng) >> 11),
                         (int)prng_below(prng, 2 * (uint64_t)range) - range - 53);
    return prng_chance(prng, 1, 2) ? -value : value;
}

TEST(doubles_get_the_digits_that_the_c_library_finds)
{
    struct prng prng;
    struct doc_number last = { 1, "0" };
    prng_init(&prng, 2);
    for (unsigned round = 0; round < test_rounds(60000); round++) {
        char text[64];
        struct doc_number expected = { 0 };
        (void)snprintf(text, sizeof(text), "%.*e", 12 + (int)prng_below(&prng, 9),
                       random_double(&prng));
        double value = strtod(text, NULL);
        double other = strtod(last.text, NULL);
        CHECK(doc_number_of_double(value, &expected) && strtod(expected.text, NULL) == value);
        check_canonical(text, expected.text);
        check_canonical(expected.text, expected.text);
        CHECK_EQ(doc_number_compare(doc_number_text(&expected), doc_number_text(&last)) < 0,
                 value < other);
        last = expected;
    }
}

TEST(numbers_compare_by_value_in_any_layout)
{
    static const struct {
        const char *text;
        int rank;
    } numbers[] = {
        { "-10", 0 },
        { "-9.5", 1 },
        { "-0.0", 2 },
        { "0", 2 },
        { "0.0", 2 },
        { "1e-6", 3 },
        { "0.05", 4 },
        { "0.5", 5 },
        { "5", 6 },
        { "5.0", 6 },
        { "5.01", 7 },
        { "5.1", 8 },
        { "9.99", 9 },
        { "10", 10 },
        { "50", 11 },
        { "9007199254740992.0", 12 },
        { "9007199254740993", 13 },
        { "15000000000000000", 14 },
        { "1.5e16", 14 },
        { "9999999999999999999", 15 },
        { "18446744073709551614", 16 },
        { "18446744073709551615", 17 },
        { "1e20", 18 },
    };
    for (size_t a = 0; a < ARRAY_COUNT(numbers); a++) {
        for (size_t b = 0; b < ARRAY_COUNT(numbers); b++) {
            int order =
                doc_number_compare(slice_from(numbers[a].text), slice_from(numbers[b].text));
            CHECK_EQ(order < 0, numbers[a].rank < numbers[b].rank);
            CHECK_EQ(order > 0, numbers[a].rank > numbers[b].rank);
        }
    }
}

/* The size of the string or container that begins the text. */
static size_t skip_bytewise(const char *text, size_t size)
{
    bool is_in_string = false;
    bool is_escaped = false;
    int depth = 0;
    for (size_t i = 0; i < size; i++) {
        is_in_string ^= text[i] == '"' && !is_escaped;
        is_escaped = text[i] == '\\' && !is_escaped;
        depth +=
            is_in_string ? 0 : (strchr("[{", text[i]) != NULL) - (strchr("]}", text[i]) != NULL);
        if (depth == 0 && !is_in_string) {
            return i + 1;
        }
    }
    return size;
}

TEST(values_end_where_a_reader_of_single_bytes_finds_it)
{
    static const char *const alphabets[] = { "\"\\[]{}a", "\"\\\\\\\\\\\\\\\\]", "[[{]}",
                                             "\"]{aaaaaaaaa;\xfb\xdd" };
    struct prng prng;
    prng_init(&prng, 4);
    for (unsigned round = 0; round < test_rounds(40000); round++) {
        const char *alphabet = PICK(&prng, alphabets);
        size_t size = 1 + prng_below(&prng, 80);
        char *text = malloc(size); /* exact, so that a sanitizer sees a read past the end */
        text[0] = "\"[{"[round % 3];
        for (size_t i = 1; i < size; i++) {
            text[i] = alphabet[prng_below(&prng, strlen(alphabet))];
        }
        CHECK_EQ((size_t)(doc_skip_value(text, text + size) - text), skip_bytewise(text, size));
        free(text);
    }
}

TEST(powers_are_within_one_step_of_libm)
{
    struct prng prng;
    prng_init(&prng, 3);
    for (unsigned round = 0; round < test_rounds(3000); round++) {
        double base = random_double(&prng);
        double exponent = (double)prng_below(&prng, 160) / 4 - 20;
        double expected = pow(base, exponent);
        struct doc_number numbers[3] = { 0 };
        CHECK(doc_number_of_double(base, &numbers[0]) &&
              doc_number_of_double(exponent, &numbers[1]));
        const char *error = doc_number_compute(DOC_POWER, doc_number_text(&numbers[0]),
                                               doc_number_text(&numbers[1]), &numbers[2]);
        CHECK_EQ(error == NULL, isfinite(expected));
        CHECK(error != NULL || nextafter(strtod(numbers[2].text, NULL), expected) == expected);
    }
}

/* ── CBOR ────────────────────────────────────────────────────────────────────────────────────── */

TEST(cbor_becomes_json)
{
    static const char *const cases[][2] = {
        { "a2 61 22 f5 61 62 9f f4 f6 ff", "{\"\\\"\":true,\"b\":[false,null]}" },
        { "83 18 64 39 01 00 1b ff ff ff ff ff ff ff ff", "[100,-257,18446744073709551615]" },
        { "83 f9 c1 00 fa 3e 80 00 00 fb 3f b9 99 99 99 99 99 9a", "[-2.5,0.25,0.1]" },
        { "82 d8 40 41 ff d8 4d 44 fe ff 00 01", "[[255],[-2,256]]" },
        { "82 d8 54 42 00 02 da 00 01 00 00 42 c0 bf", "[[0.0000305],[-1.5]]" },
        { "f9 7c 00", NULL },       /* infinity */
        { "d8 41 42 00 01", NULL }, /* big-endian */
        { "d8 45 41 00", NULL },    /* half an element */
        { "01 01", NULL },
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        CLEANUP(buffer_free) struct buffer cbor = { 0 };
        CLEANUP(buffer_free) struct buffer json = { 0 };
        for (size_t at = 0; at < strlen(cases[i][0]); at += 3) {
            buffer_append_byte(&cbor, (char)strtol(cases[i][0] + at, NULL, 16));
        }
        CHECK_EQ(doc_cbor_to_json(buffer_slice(&cbor), SIZE_MAX, false, &json),
                 cases[i][1] != NULL);
        CHECK(cases[i][1] == NULL || slice_equal(buffer_slice(&json), slice_from(cases[i][1])));
        json.size = 0;
        CHECK(!doc_cbor_to_json(buffer_slice(&cbor), 2, false, &json));
        while (cases[i][1] != NULL && cbor.size-- > 0) {
            CHECK(!doc_cbor_to_json(buffer_slice(&cbor), SIZE_MAX, false, &json));
        }
    }
}

/* ── regular expressions ─────────────────────────────────────────────────────────────────────── */

static void random_pattern(struct prng *prng, int depth, struct buffer *out)
{
    static const char *const atoms[] = {
        "a", "b", "B", ".", "[a-b]", "[^a]", "[1-]", "\\w", "\\W"
    };
    static const char *const quantifiers[] = { "", "", "", "*", "+", "?", "{2}", "{0,2}", "{2,}" };
    for (uint64_t left = 1 + prng_below(prng, 3); left > 0; left--) {
        if (depth > 0 && prng_chance(prng, 1, 4)) {
            buffer_append_byte(out, '(');
            random_pattern(prng, depth - 1, out);
            buffer_append_byte(out, ')');
        } else {
            buffer_append_text(out, PICK(prng, atoms));
        }
        buffer_append_text(out, PICK(prng, quantifiers));
        buffer_append(out, "|", left > 1 && prng_chance(prng, 1, 3));
    }
}

TEST(patterns_match_as_posix_has_it)
{
    struct prng prng;
    prng_init(&prng, 4);
    for (unsigned round = 0; round < test_rounds(1000); round++) {
        CLEANUP(buffer_free) struct buffer pattern = { 0 };
        struct doc doc = doc_of_text(slice_from("0"));
        bool folds = prng_chance(&prng, 1, 3);
        regex_t posix;
        buffer_printf(&pattern, "(?%c)%s", folds ? 'i' : 's', round % 4 == 0 ? "^" : "");
        random_pattern(&prng, 1, &pattern);
        buffer_printf(&pattern, "%s%c", round % 3 == 0 ? "$" : "", 0);
        CHECK_EQ(regcomp(&posix, pattern.data + 4, REG_EXTENDED | (folds ? REG_ICASE : 0)), 0);
        struct doc_regex regex = doc_regex_compile(&doc, slice_from(pattern.data));
        for (int i = 0; i < 20; i++) {
            char text[8] = "";
            regmatch_t longest;
            for (int at = 0; at < i % 7; at++) {
                text[at] = "aabAB1-"[prng_below(&prng, 7)];
            }
            bool is_found = regexec(&posix, text, 1, &longest, 0) == 0;
            CHECK_EQ(doc_regex_match(&doc, &regex, slice_from(text), false), is_found);
            CHECK_EQ(doc_regex_match(&doc, &regex, slice_from(text), true),
                     is_found && longest.rm_eo - longest.rm_so == i % 7);
        }
        doc_regex_free(&regex);
        regfree(&posix);
    }
}

/* ── slices ──────────────────────────────────────────────────────────────────────────────────── */

struct counting_pace {
    struct pace pace;
    unsigned pauses, cancel_at;
};

static void count_pause(struct pace *pace)
{
    struct counting_pace *counting = (struct counting_pace *)pace;
    pace->is_cancelled = ++counting->pauses == counting->cancel_at;
}

TEST(a_long_text_pauses_and_can_be_cancelled_at_each_pause)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    buffer_printf(&text, "{\"s\":\"%*s\"", PACE_SLICE_BYTES, "");
    while (text.size < 3 * PACE_SLICE_BYTES) {
        buffer_printf(&text, ",\"%zu\": [\"some more text\"]", text.size);
    }
    buffer_append_byte(&text, '}');
    struct counting_pace counting = { 0 };
    do {
        CLEANUP(doc_parsed_free) struct doc_parsed parsed;
        uint64_t bytes = 0;
        struct tree_heap heap = { .memory_bytes = &bytes };
        struct doc doc = doc_of_text(slice_from("0"));
        counting = (struct counting_pace){ .pace.pause = count_pause,
                                           .cancel_at = counting.cancel_at + 1 };
        doc.heap = &heap;
        doc.pace = &counting.pace;
        if (doc_parse(buffer_slice(&text), doc.pace, &parsed)) {
            CHECK(counting.pauses >= 2);
            doc_set(&doc, parsed.text);
        }
        doc_free(&doc);
        CHECK(!tree_reclaim(&heap, UINT32_MAX) && bytes == 0);
    } while (counting.pace.is_cancelled);
    CHECK(counting.pauses >= 6);
}

TEST_MAIN

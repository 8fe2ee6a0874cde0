/*
 * key_colocation_rules_test.c — the rules of `together`: their text, and where they put keys.
 */
#include "base/compiler.h"
#include "base/key_colocation_rules.h"

#include "base/buffer.h"
#include "base/database_prefix.h"
#include "base/hash.h"
#include "base/prng.h"
#include "test.h"

static struct families parsed(const char *text)
{
    struct families families = { 0 };
    CHECK(families_parse(slice_from(text), &families) == NULL);
    return families;
}

static bool is_refused(struct slice text)
{
    struct families families;
    return families_parse(text, &families) != NULL;
}

TEST(keys_lie_with_the_first_name_that_matches)
{
    static const struct {
        const char *key, *first_name;
    } rows[] = {
        { "bull:", "bull:" },       { "bull:mail:1", "bull:" },
        { "bull", NULL },           { "Bull:1", NULL },
        { "queues", "queue:" },     { "queues2", NULL },
        { "queue:a", "queue:" },    { "", NULL },
        { "c\x06 x", "bull:mail" }, { "bull:{mail}:1", NULL },
        { "{bull}:mail", NULL },    { "x{bull:1}", "bull:" },
        { "bull:{}", "bull:" },     { "bull:{", "bull:" },
    };
    struct families families = parsed("bull:* queue:*,queues bull:mail*,c\\x06\\x20*");
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const char *name = rows[i].first_name;
        struct slice key = slice_from(rows[i].key);
        int place = name == NULL
                        ? hash_slot(key)
                        : (hash_crc16(name, strlen(name)) & 0x3e00) | (hash_slot(key) & 0x1ff);
        char room[64];
        CHECK_EQ(families_place(&families, key), place);
        CHECK_EQ(families_place(&families, database_key(room, 3, key)), place);
    }
}

TEST(hidden_keys_are_in_no_family)
{
    struct families families = parsed("q*,06S,\\x00*");
    char room[CATALOG_KEY_BYTES];
    CHECK_EQ(families_place(&families, database_catalog_key(room, 0)), 0);
    for (uint32_t slot = 0; slot < HASH_SLOTS; slot++) {
        struct slice key = database_standby_key(room, hash_slot_tag(slot));
        CHECK_EQ(families_place(&families, key), hash_slot(key));
    }
}

TEST(a_name_that_cannot_match_is_found)
{
    static const struct {
        const char *text;
        uint32_t position;
    } rows[] = { { "a* z,ab*", 3 }, { "a a", 2 },    { "a* a", 2 },
                 { "a a*", 0 },     { "ab* a*", 0 }, { "a*,ab", 0 } };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct families families = parsed(rows[i].text);
        CHECK_EQ(families_find_shadowed(&families), rows[i].position);
    }
}

TEST(malformed_rules_are_refused)
{
    static const char *const texts[] = { "*",    "a,",  ",a",  "a,,b", "a, b", "*a",    "a*b",
                                         "a**",  "a?",  "[a]", "{a}*", "a\\",  "a\\x0", "a\\xg0",
                                         "a\tb", "a\n", "1*",  "a,42", "\\x31" };
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        CHECK(is_refused(slice_from(texts[i])));
    }
    CHECK_EQ(parsed("1:*").count, 1);
    CHECK_EQ(parsed("  ").count, 0);
}

TEST(rules_are_bounded)
{
    static const struct {
        const char *piece;
        uint32_t most;
    } rows[] = { { "a ", FAMILY_NAMES_MAX },
                 { "a", FAMILIES_TEXT_BYTES_MAX },
                 { "\x01", FAMILIES_TEXT_BYTES_MAX / 4 } };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct buffer text = { 0 };
        for (uint32_t count = 1; count <= rows[i].most + 2; count++) {
            buffer_append_text(&text, rows[i].piece);
            CHECK_EQ(is_refused(buffer_slice(&text)), count > rows[i].most);
        }
        buffer_free(&text);
    }
}

TEST(rules_have_one_spelling)
{
    static const char *const pieces[] = { "a", "b", " ", ",", "*", "\\x2A", "\\x00", "\xff", "\\" };
    CHECK(strcmp(parsed(" \\x61\x06*,b   \\x2C ").text, "a\\x06*,b \\x2c") == 0);
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 5000; round++) {
        struct buffer text = { 0 };
        struct families first;
        for (uint32_t i = 0; i <= round % 8; i++) {
            buffer_append_text(&text, pieces[prng_below(&prng, ARRAY_COUNT(pieces))]);
        }
        if (families_parse(buffer_slice(&text), &first) == NULL) {
            struct families again = parsed(first.text);
            CHECK(memcmp(first.bytes, again.bytes, sizeof(first.bytes)) == 0);
            CHECK(memcmp(first.names, again.names, sizeof(first.names)) == 0);
            CHECK(families_satisfy(&again, buffer_slice(&text)));
        }
        buffer_free(&text);
    }
}

TEST_MAIN

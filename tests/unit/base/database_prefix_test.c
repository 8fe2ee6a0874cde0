/*
 * database_prefix_test.c — the form of a key: one for each key of each database, and the slot of
 * the bare.
 */
#include "base/database_prefix.h"

#include "base/compiler.h"
#include "base/hash.h"
#include "base/prng.h"
#include "test.h"

enum { KEY_ROOM = 64 };

static uint32_t random_database(struct prng *prng)
{
    static const uint32_t numbers[] = { 0, 0, 1, 15, 16, '{', 255, 256, 257, 4095 };
    return numbers[prng_below(prng, ARRAY_COUNT(numbers))];
}

/* Often one that looks as if it had a mark. */
static struct slice random_key(struct prng *prng, char *room)
{
    size_t size = 0;
    while (size + DATABASE_PREFIX_BYTES_MAX < KEY_ROOM / 2 && prng_below(prng, 2) == 0) {
        struct slice prefix = database_prefix(room + size, random_database(prng));
        char *changed = room + size + prng_below(prng, prefix.size);
        *changed = (char)(*changed ^ (prng_below(prng, 4) == 0) << prng_below(prng, 8));
        size += prefix.size;
    }
    for (uint64_t more = prng_below(prng, 4); more > 0; more--) {
        room[size++] = "a{\x80\x01"[prng_below(prng, 4)];
    }
    return slice_make(room, size);
}

TEST(each_key_of_each_database_has_one_form)
{
    struct prng prng;
    prng_init(&prng, 7);
    for (unsigned i = 0; i < 200000; i++) {
        char rooms[2][KEY_ROOM];
        char forms[2][KEY_ROOM + DATABASE_PREFIX_BYTES_MAX];
        struct slice bare[2];
        struct slice form[2];
        uint32_t databases[2];
        for (unsigned k = 0; k < 2; k++) {
            bare[k] = random_key(&prng, rooms[k]);
            databases[k] = random_database(&prng);
            form[k] = database_key(forms[k], databases[k], bare[k]);
            CHECK_EQ(database_of(form[k]), databases[k]);
            CHECK(slice_equal(database_bare(form[k]), bare[k]));
            char other[KEY_ROOM + DATABASE_PREFIX_BYTES_MAX];
            CHECK_EQ(hash_slot(form[k]), hash_slot(database_key(other, 0, bare[k])));
        }
        bool is_same = databases[0] == databases[1] && slice_equal(bare[0], bare[1]);
        CHECK(slice_equal(form[0], form[1]) == is_same);
    }
}

TEST(keys_of_database_0_stay_as_they_are)
{
    char room[KEY_ROOM];
    struct slice keys[] = { slice_from(""), slice_from("k"), slice_from("a longer key"),
                            slice_make("\xff\xc4\x57\x92\xcb\xb6\x88", 7),
                            slice_make("\xff\xc4\x57\x92\xcb\xb6\x88\x10", 8) };
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        CHECK(database_key(room, 0, keys[i]).data == keys[i].data);
    }
    /* These bytes stand in logs and snapshots. */
    CHECK(slice_equal(database_key(room, 3, slice_from("k")),
                      slice_make("\xff\xc4\x57\x92\xcb\xb6\x88\x03k", 9)));
    CHECK(slice_equal(database_key(room, 1, slice_from("")),
                      slice_make("\xff\xc4\x57\x92\xcb\xb6\x88\x01", 8)));
    CHECK(slice_equal(database_key(room, 16, slice_from("k")),
                      slice_make("\xff\xc4\x57\x92\xcb\xb6\x88\x00\x80\x10k", 11)));
    CHECK(slice_equal(database_key(room, 4095, slice_from("")),
                      slice_make("\xff\xc4\x57\x92\xcb\xb6\x88\x00\x8f\xff", 10)));
}

TEST(no_database_is_taken_for_the_catalog)
{
    char room[KEY_ROOM];
    char hidden[CATALOG_KEY_BYTES];
    struct slice catalog = database_catalog_key(hidden, 3);
    CHECK_EQ(database_of(catalog), DATABASE_CATALOG);
    for (uint32_t database = 0; database < DATABASES_MAX; database++) {
        struct slice keys[] = { slice_from(""), catalog, database_bare(catalog) };
        for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
            struct slice form = database_key(room, database, keys[i]);
            CHECK(!database_is_catalog(form) && database_of(form) == database);
        }
        database_unsettled_write(room, database);
        CHECK_EQ(database_unsettled_read(room), database);
        CHECK((room[UNSETTLED_DATABASE_AT] == 'j') == (database < 256));
    }
}

TEST_MAIN

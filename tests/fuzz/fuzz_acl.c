/*
 * fuzz_acl.c — any text as an ACL file: it is taken whole or refused with a reason, and what is
 * written of the users reads back as users who may do the same.
 */
#include "base/assert.h"
#include "services/acl/acl.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool allows(const struct acl_table *table, const struct acl_user *user, const char *name,
                   struct slice key)
{
    struct slice argv[] = { slice_from(name), key, key };
    struct call call = { .command = command_lookup(argv[0]), .argc = 3, .argv = argv };
    struct acl_denial denial;
    return acl_allows(table, user, &call, /* is_inner= */ false, &denial);
}

static void check_equal(const struct acl_table *table, const struct acl_user *a,
                        const struct acl_user *b)
{
    static const char *const names[] = { "mget", "append", "rename" };
    static const char *const keys[] = { "", "a", "a:1", "*" };
    ASSERT(a->is_on == b->is_on && a->needs_no_password == b->needs_no_password);
    ASSERT(a->passwords.count == b->passwords.count && a->selectors_count == b->selectors_count);
    for (uint32_t i = 0; i < a->selectors_count; i++) {
        const struct database_set *one = a->selectors[i].databases;
        const struct database_set *other = b->selectors[i].databases;
        ASSERT(one == NULL || other == NULL ? one == other : memcmp(one, other, sizeof(*one)) == 0);
        for (uint32_t id = 0; id < ACL_ROWS; id++) {
            ASSERT(acl_selector_allows(&a->selectors[i], id) ==
                   acl_selector_allows(&b->selectors[i], id));
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        for (size_t k = 0; k < ARRAY_COUNT(keys); k++) {
            ASSERT(allows(table, a, names[i], slice_from(keys[k])) ==
                   allows(table, b, names[i], slice_from(keys[k])));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct acl_table table;
    static bool has_table;
    if (!has_table) {
        acl_table_init(&table);
        has_table = true;
    }
    struct acl_reading reading = { .table = &table, .has_all_channels = size % 2 != 0 };
    struct acl_users users;
    struct buffer error = { 0 };
    bool is_read = acl_users_read(&users, &reading, slice_make(data, size), "file", &error);
    ASSERT(is_read == (error.size == 0));
    if (is_read) {
        struct buffer text = { 0 };
        struct buffer text_again = { 0 };
        struct acl_users again;
        acl_users_write(&users, &text);
        reading.is_stored = true;
        reading.has_all_channels = !reading.has_all_channels; /* as on another node */
        bool reads_back = acl_users_read(&again, &reading, buffer_slice(&text), "file", &error);
        ASSERT(reads_back && again.count == users.count);
        for (uint32_t i = 0; i < users.count; i++) {
            check_equal(&table, users.items[i], again.items[i]);
        }
        acl_users_write(&again, &text_again);
        ASSERT(slice_equal(buffer_slice(&text), buffer_slice(&text_again)));
        acl_users_free(&again);
        acl_users_free(&users);
        buffer_free(&text);
        buffer_free(&text_again);
    }
    buffer_free(&error);
    return 0;
}

/*
 * unanswered_read_table.c — see unanswered_read_table.h.
 */
#include "request/exec/forward/unanswered_read_table.h"

#include "base/mem.h"
#include "request/common/common.h"
#include "request/exec/forward/forward_internal.h"

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

/* These three functions build the lookup value `what` for a key, a group, or a group's unhashed
 * reads.  Its two lowest bits tell the kinds apart. */
static uint64_t what_of_key(uint64_t hash)
{
    return hash | 1;
}

static uint64_t what_of_group(uint32_t group)
{
    return (uint64_t)group << 2;
}

static uint64_t what_of_unhashed(uint32_t group)
{
    return what_of_group(group) | 2;
}

static struct read_link **bucket_of(struct read_table *table, uint64_t connection, uint64_t what)
{
    return &table->buckets[(what / 2 + connection / 16) % READ_BUCKETS];
}

static void link_add(struct read_table *table, struct read_link *link, struct kept *read,
                     uint64_t what)
{
    struct read_link **bucket = bucket_of(table, read->connection, what);
    *link = (struct read_link){ .next = *bucket, .back = bucket, .read = read, .what = what };
    if (*bucket != NULL) {
        (*bucket)->back = &link->next;
    }
    *bucket = link;
}

static void link_remove(struct read_link *link)
{
    ASSERT(*link->back == link);
    *link->back = link->next;
    if (link->next != NULL) {
        link->next->back = link->back;
    }
    link->back = NULL;
}

/* Returns the first chain node from `link` on that matches the connection and `what`, or NULL. */
static struct read_link *link_find(struct read_link *link, uint64_t connection, uint64_t what)
{
    while (link != NULL && (link->what != what || link->read->connection != connection)) {
        link = link->next;
    }
    return link;
}

static struct read_link *link_first(struct read_table *table, uint64_t connection, uint64_t what)
{
    return link_find(*bucket_of(table, connection, what), connection, what);
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

void read_table_add(struct read_table *table, struct kept *read)
{
    uint32_t group = read->group->number;
    ASSERT(!read_is_in_table(&read->links));
    link_add(table, &read->links.by_group, read, what_of_group(group));
    link_add(table, &read->links.by_key, read,
             read->has_key_hash ? what_of_key(read->request.place.hash) : what_of_unhashed(group));
    table->count++;
    table->unhashed += !read->has_key_hash;
}

void read_table_remove(struct read_table *table, struct kept *read)
{
    struct read_links *links = &read->links;
    link_remove(&links->by_group);
    if (links->by_key.back != NULL) {
        link_remove(&links->by_key);
        table->unhashed -= !read->has_key_hash;
    } else {
        for (uint32_t i = 0; i < links->keys_count; i++) {
            link_remove(&links->by_keys[i]);
        }
        mem_free(links->by_keys);
        links->by_keys = NULL;
    }
    table->count--;
}

static void keys_hash(struct read_table *table, const struct keyspace *keyspace, struct kept *kept)
{
    struct read_links *links = &kept->links;
    const struct request *read = &kept->request;
    link_remove(&links->by_key);
    table->unhashed--;
    links->by_keys = mem_alloc(read->argc * sizeof(*links->by_keys));
    links->keys_count = 0;
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        ASSERT(links->keys_count < read->argc);
        link_add(table, &links->by_keys[links->keys_count++], kept,
                 what_of_key(keyspace_hash(keyspace, read->argv[walk.at])));
    }
}

bool read_table_prepare(struct read_table *table, const struct keyspace *keyspace,
                        uint64_t connection, uint32_t group)
{
    uint64_t what = what_of_unhashed(group);
    struct read_link *link = table->unhashed > 0 ? link_first(table, connection, what) : NULL;
    while (link != NULL) {
        struct kept *read = link->read;
        link = link_find(link->next, connection, what);
        keys_hash(table, keyspace, read);
    }
    return *bucket_of(table, connection, what_of_group(group)) != NULL;
}

bool read_table_has_key(struct read_table *table, uint64_t connection, uint64_t hash)
{
    return link_first(table, connection, what_of_key(hash)) != NULL;
}

bool read_table_has_wide(struct read_table *table, uint64_t connection, uint64_t hash)
{
    struct read_link *link = link_first(table, connection, what_of_key(hash));
    while (link != NULL && link->read->has_key_hash) {
        link = link_find(link->next, connection, link->what);
    }
    return link != NULL;
}

/* Removes all of the connection's reads that match `what`, and returns the oldest.  No read may
 * have two chain nodes that match. */
static struct kept *take(struct read_table *table, uint64_t connection, uint64_t what)
{
    struct kept *oldest = NULL;
    for (struct read_link *link = link_first(table, connection, what); link != NULL;
         link = link_find(link->next, connection, what)) {
        link->read->links.next_taken = oldest;
        oldest = link->read;
    }
    for (struct kept *read = oldest; read != NULL; read = read->links.next_taken) {
        read_table_remove(table, read);
    }
    return oldest;
}

struct kept *read_table_take_key(struct read_table *table, uint64_t connection, uint64_t hash)
{
    return take(table, connection, what_of_key(hash));
}

struct kept *read_table_take_all(struct read_table *table, uint64_t connection, uint32_t group)
{
    return take(table, connection, what_of_group(group));
}

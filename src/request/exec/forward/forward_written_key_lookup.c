/*
 * forward_written_key_lookup.c — an index of the keys that forwarded writes may have changed.
 *
 * It answers one question: which later writes of a read's connection affect the read's keys?  A
 * write adds a `struct change` for each key, even for a key that it only reads: an earlier read of
 * that key must not show a newer state than the write has seen.  Keys are identified by hash, so a
 * collision can only make a harmless write seem to affect a read.
 *
 * A request may use keys that it does not name, and then affects its whole group.  It affects no
 * other group: a request that needs their keys runs across groups, in its connection's order.  Nor
 * could requests of two groups be compared here.  Some wait in a leader's queue first, so only
 * those of one group arrive in their connection's order.
 *
 * Read next: forward_read_retries.c and forward_resent_read_order.c, which query the index.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/compare.h"
#include "base/hash.h"
#include "base/mem.h"
#include "db/changed_keys.h"
#include "partition/key_locks.h"
#include "request/common/common.h"
#include "sharding/group_id_encoding.h"

#include <stdlib.h>

enum { SETTLED_SLACK_BYTES = 64 << 10 };

enum concern {
    CONCERN_KEY,
    /* The key is read by a shadow, which is a logged copy of an earlier read. */
    CONCERN_SHADOW,
    /* Every write adds an entry of this kind, which matches the reads that do not name their
     * keys. */
    CONCERN_SOME_KEY,
    CONCERN_ANY_KEY,
};

/* CONCERN_SOME_KEY and CONCERN_ANY_KEY are indexed twice: with the write's group number in place of
 * a key, and with this value, which means any group. */
enum { REACH_WHATEVER = GROUP_META + 1 };

struct change {
    /* A hash of the write's connection, the kind of entry (enum concern) and the key. */
    uint64_t what;
    /* The write's arrival number, and the earliest attempt that may have carried it out.  Sorting
     * lowers not_before to the minimum over later writes of the same key. */
    uint64_t arrival, not_before;
};

static uint64_t what_of(const struct kept *kept, enum concern kind, uint64_t key_hash)
{
    uint32_t words[] = { kind, (uint32_t)key_hash };
    return hash_bytes(words, sizeof(words), /* seed= */ kept->connection);
}

static bool has_unnamed_keys(const struct request *request)
{
    uint32_t flags = COMMAND_KEYSPACE | COMMAND_OTHER_KEYS | COMMAND_SCRIPT;
    struct access access = { .command = request->command,
                             .argc = request->argc,
                             .argv = request->argv };
    return (command_effect(request->command, request->argc, request->argv) & flags) != 0 ||
           access_has_unnamed_keys(&access);
}

bool write_may_change_any_key(const struct request *write)
{
    if (LIKELY(has_one_key(write->command))) {
        return write->command->id == COMMAND_ID_move;
    }
    if (!has_unnamed_keys(write)) {
        return false;
    }
    struct call call;
    for (uint32_t at = 0; request_call_next(write, &at, &call);) {
        struct request one = { .command = call.command, .argc = call.argc, .argv = call.argv };
        if (call.command != NULL && (call.command->flags & COMMAND_SCRIPT) == 0 &&
            has_unnamed_keys(&one)) {
            return true;
        }
    }
    uint32_t keys = 0;
    for (struct key_walk walk = { 0 };
         command_key_next(write->command, write->argc, write->argv, &walk);) {
        keys++;
    }
    return write->origin.node != 0 || keys > CHANGED_KEYS_MAX;
}

/* ── entering writes ─────────────────────────────────────────────────────────────────────────── */

static void change_add(struct buffer *changes, const struct kept *write, enum concern kind,
                       uint64_t key_hash)
{
    struct change change = { what_of(write, kind, key_hash), write->arrival, write->not_before };
    buffer_append(changes, &change, sizeof(change));
}

static void reach_add(struct buffer *changes, const struct kept *write, enum concern kind)
{
    change_add(changes, write, kind, REACH_WHATEVER);
    change_add(changes, write, kind, write->group->number);
}

static void unnamed_keys_add(struct buffer *changes, const struct kept *write)
{
    const struct changed_keys *keys = write->changed;
    if (keys == NULL || keys->size == 0) {
        reach_add(changes, write, CONCERN_ANY_KEY);
        return;
    }
    for (size_t at = CHANGED_KEYS_HEAD_BYTES; at < keys->size; at += CHANGED_KEY_BYTES) {
        change_add(changes, write, CONCERN_KEY, load_u32(keys->bytes + at));
    }
}

void write_index_add(const struct forward *forward, struct write_index *index,
                     const struct kept *kept)
{
    if (kept->connection == 0 || kept->doubts == 0 ||
        (kept->request.kind == REQUEST_SHADOW && kept->partner == NULL) ||
        (kept->request.command->flags & COMMAND_PUBSUB) != 0) {
        return;
    }
    const struct request *write = &kept->request;
    reach_add(&index->changes, kept, CONCERN_SOME_KEY);
    if (!kind_is_logged_read(write->kind) && has_unnamed_keys(write)) {
        unnamed_keys_add(&index->changes, kept);
    }
    for (struct key_walk walk = { 0 };
         command_key_next(write->command, write->argc, write->argv, &walk);) {
        change_add(&index->changes, kept,
                   write->kind == REQUEST_SHADOW ? CONCERN_SHADOW : CONCERN_KEY,
                   keyspace_hash(&forward->dispatch->shard->keyspace, write->argv[walk.at]));
    }
}

void write_index_deinit(struct write_index *index)
{
    buffer_free(&index->changes);
    *index = (struct write_index){ 0 };
}

/* ── writes that are settled ─────────────────────────────────────────────────────────────────── */

/* Removes from the index the completed writes that no unanswered read precedes. */
static void settled_trim(struct forward *forward)
{
    if (forward->is_regrouping) {
        /* While the groups split or merge, some unanswered reads are in neither of the lists
         * searched below, so the oldest read cannot be found. */
        return;
    }
    uint64_t oldest = UINT64_MAX;
    for (struct list *at = forward->ages.next; at != &forward->ages && oldest == UINT64_MAX;
         at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_age);
        oldest = request_runs_once(&kept->request) ? oldest : kept->arrival;
    }
    for (struct list *at = forward->held.next; at != &forward->held; at = at->next) {
        oldest = min_u64(oldest, OWNER_OF(at, struct kept, in_age)->arrival);
    }
    struct change *changes = (void *)forward->settled.changes.data;
    size_t count = 0;
    for (size_t i = 0; i < forward->settled.changes.size / sizeof(*changes); i++) {
        changes[count] = changes[i];
        count += changes[i].arrival > oldest;
    }
    forward->settled_trimmed = forward->settled.changes.size = count * sizeof(*changes);
    if (count == 0) {
        write_index_deinit(&forward->settled);
    }
}

void write_index_keep_settled(struct forward *forward, const struct kept *write)
{
    write_index_add(forward, &forward->settled, write);
    if (forward->settled.changes.size > 2 * forward->settled_trimmed + SETTLED_SLACK_BYTES) {
        settled_trim(forward);
    }
}

void write_index_add_settled(struct forward *forward, struct write_index *index)
{
    if (forward->settled.changes.size > 0) {
        settled_trim(forward);
        buffer_append_slice(&index->changes, buffer_slice(&forward->settled.changes));
    }
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

static int change_compare(const void *one, const void *other)
{
    const struct change *a = one;
    const struct change *b = other;
    return a->what != b->what ? (a->what > b->what) - (a->what < b->what)
                              : (a->arrival > b->arrival) - (a->arrival < b->arrival);
}

void write_index_sort(struct write_index *index)
{
    struct change *changes = (void *)index->changes.data;
    size_t count = index->changes.size / sizeof(*changes);
    if (count == 0) {
        return;
    }
    qsort(changes, count, sizeof(*changes), change_compare);
    for (size_t i = count - 1; i > 0; i--) {
        if (changes[i - 1].what == changes[i].what) {
            changes[i - 1].not_before = min_u64(changes[i - 1].not_before, changes[i].not_before);
        }
    }
}

/* Lowers the minimums in *later to cover the writes of this kind and key that arrived after the
 * read. */
static void later_lower(const struct write_index *index, const struct kept *read, enum concern kind,
                        uint64_t key_hash, struct later_writes *later)
{
    const struct change *changes = (const void *)index->changes.data;
    const struct change wanted = { what_of(read, kind, key_hash), read->arrival, 0 };
    size_t count = index->changes.size / sizeof(wanted);
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (change_compare(&changes[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == count || changes[low].what != wanted.what) {
        return;
    }
    later->not_before = min_u64(later->not_before, changes[low].not_before);
    if (kind != CONCERN_SHADOW) {
        later->real.not_before = min_u64(later->real.not_before, changes[low].not_before);
        later->real.arrival = min_u64(later->real.arrival, changes[low].arrival);
    }
}

/* Lowers the minimums in *later to cover the writes that may affect the read's whole group.  If the
 * groups have changed since the read arrived, the writes of all groups count. */
static void later_lower_in_group(const struct forward *forward, const struct write_index *index,
                                 const struct kept *read, enum concern kind,
                                 struct later_writes *later)
{
    if (read->arrival <= forward->regrouped_after) {
        later_lower(index, read, kind, REACH_WHATEVER, later);
    } else {
        later_lower(index, read, kind, read->group->number, later);
    }
}

static void later_lower_by_key(const struct write_index *index, const struct kept *read,
                               uint64_t key_hash, struct later_writes *later)
{
    later_lower(index, read, CONCERN_KEY, key_hash, later);
    later_lower(index, read, CONCERN_SHADOW, key_hash, later);
}

struct later_writes write_index_after(const struct forward *forward, struct write_index *index,
                                      const struct kept *kept)
{
    struct later_writes later = { UINT64_MAX, { UINT64_MAX, UINT64_MAX } };
    struct later_writes of_all_keys = later;
    later_lower(index, kept, CONCERN_SOME_KEY, REACH_WHATEVER, &of_all_keys);
    if (of_all_keys.not_before == UINT64_MAX) {
        return later;
    }
    const struct request *read = &kept->request;
    const struct changed_keys *hidden = kept->changed;
    if ((hidden == NULL || hidden->size == 0) && has_unnamed_keys(read)) {
        later_lower_in_group(forward, index, kept, CONCERN_SOME_KEY, &later);
        return later;
    }
    later_lower_in_group(forward, index, kept, CONCERN_ANY_KEY, &later);
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        uint64_t hash = keyspace_hash(&forward->dispatch->shard->keyspace, read->argv[walk.at]);
        later_lower_by_key(index, kept, hash, &later);
    }
    for (size_t at = CHANGED_KEYS_HEAD_BYTES; hidden != NULL && at < hidden->size;
         at += CHANGED_KEY_BYTES) {
        later_lower_by_key(index, kept, load_u32(hidden->bytes + at), &later);
    }
    return later;
}

/*
 * cli_source_target_comparison.c — see cli_source_target_comparison.h.
 */
#include "cli/import/cli_source_target_comparison.h"

#include "base/database_prefix.h"
#include "base/mem.h"
#include "cli/import/cli_target_changes.h"

#include <stdio.h>

enum {
    /* A changed key waits this long before it is compared.  By then the cluster has reported the
     * import's own write, so the key is compared only once. */
    REST_MS = 100,
    /* The cluster's change feed is given up after this many interruptions, because each costs a
     * comparison of all keys. */
    LOSSES_MAX = 4,
};

/* The state of the comparison for one database. */
struct ledger {
    /* The keys that the sources had when they were last compared: those without an expiry, and
     * those with one. */
    struct key_set lasting, expiring;
    /* The source keys that the cluster cannot hold, and that were therefore not imported. */
    struct key_set unfit;
    /* The keys that only the target cluster has, and that it may keep. */
    struct key_set foreign;
    /* The keys that have changed since the last call of comparison_step. */
    struct key_list fresh;
    /* The keys that changed before the last call of comparison_step, and are compared next unless
     * they have changed again. */
    struct key_list ripe;
    /* The keys that differed when they were last compared. */
    struct key_list differing;
};

struct comparison {
    struct redis *redis;
    struct target_feed target;
    struct ledger ledgers[DATABASES_MAX];
    /* The number of ledgers up to the last one that was used. */
    uint32_t used;
    /* The databases that need a full comparison. */
    struct database_set stale;
    uint32_t losses;
    /* The cluster's change feed is unavailable, so all keys are compared at the end. */
    bool is_blind;
    bool is_final;
    uint64_t stepped_ms;
};

/* ── queries ─────────────────────────────────────────────────────────────────────────────────── */

static void ledger_free(struct ledger *ledger)
{
    key_set_free(&ledger->lasting);
    key_set_free(&ledger->expiring);
    key_set_free(&ledger->unfit);
    key_set_free(&ledger->foreign);
    key_list_free(&ledger->fresh);
    key_list_free(&ledger->ripe);
    key_list_free(&ledger->differing);
}

static void ledger_forget(struct ledger *ledger, struct slice key)
{
    key_set_remove(&ledger->lasting, 0, key);
    key_set_remove(&ledger->expiring, 0, key);
    key_set_remove(&ledger->unfit, 0, key);
    key_set_remove(&ledger->foreign, 0, key);
    key_list_remove(&ledger->differing, key);
}

static bool has_ledger(const struct comparison *comparison, uint32_t database)
{
    return comparison != NULL && database < DATABASES_MAX &&
           import_wants(&comparison->redis->import, database) &&
           !database_set_has(&comparison->stale, database);
}

/* Returns the comparison state of a database, or NULL if it is not imported or is waiting for a
 * full comparison. */
static struct ledger *ledger_of(struct comparison *comparison, uint32_t database)
{
    if (!has_ledger(comparison, database)) {
        return NULL;
    }
    comparison->used = database < comparison->used ? comparison->used : database + 1;
    return &comparison->ledgers[database];
}

void comparison_mark_changed(struct comparison *comparison, uint32_t database, struct slice key)
{
    struct ledger *ledger = ledger_of(comparison, database);
    if (ledger != NULL) {
        key_list_add(&ledger->fresh, key);
    }
}

static void mark_stale(struct comparison *comparison, uint32_t database)
{
    if (!has_ledger(comparison, database)) {
        return;
    }
    database_set_add(&comparison->stale, database);
    if (database < comparison->used) {
        ledger_free(&comparison->ledgers[database]);
    }
}

void comparison_mark_stale(struct comparison *comparison, const struct database_set *databases)
{
    for (uint32_t i = 0; database_set_next(databases, &i); i++) {
        mark_stale(comparison, i);
    }
}

void comparison_meet(struct comparison *comparison, const struct rdb_record *record)
{
    struct ledger *ledger = ledger_of(comparison, record->database);
    if (ledger == NULL) {
        return;
    }
    /* Forget the key's earlier state, because SCAN may return a key twice. */
    ledger_forget(ledger, record->key);
    (void)key_set_add(record->expire_ms == 0 ? &ledger->lasting : &ledger->expiring, 0,
                      record->key);
    if (load_unfit(record) != NULL) {
        (void)key_set_add(&ledger->unfit, 0, record->key);
    }
}

void comparison_meet_foreign(struct comparison *comparison, uint32_t database, struct slice key)
{
    struct ledger *ledger = ledger_of(comparison, database);
    if (ledger != NULL) {
        (void)key_set_add(&ledger->foreign, 0, key);
    }
}

static bool mismatch_take(void *context, uint32_t database, struct slice key, bool is_surplus)
{
    struct comparison *comparison = context;
    struct ledger *ledger = ledger_of(comparison, database);
    if (is_surplus && redis_is_foreign(comparison->redis, database, key)) {
        comparison_meet_foreign(comparison, database, key);
        return true;
    }
    if (ledger != NULL && !comparison->is_final) {
        key_list_add(&ledger->differing, key);
    }
    return !comparison->is_final;
}

bool comparison_is_stale(const struct comparison *comparison)
{
    return comparison != NULL && !comparison->is_blind &&
           !database_set_is_empty(&comparison->stale);
}

uint64_t comparison_backlog(const struct comparison *comparison)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; comparison != NULL && i < comparison->used; i++) {
        keys += comparison->ledgers[i].fresh.set.count + comparison->ledgers[i].ripe.set.count;
    }
    return keys;
}

/* ── the cluster's changes ───────────────────────────────────────────────────────────────────── */

static void change_take(void *context, uint32_t database, struct slice key)
{
    if (key.data != NULL) {
        comparison_mark_changed(context, database, key);
    } else {
        mark_stale(context, database);
    }
}

static void feed_lost(struct comparison *comparison, bool is_for_good)
{
    comparison_mark_stale(comparison, &comparison->redis->import.options->databases);
    comparison->is_blind = is_for_good || ++comparison->losses == LOSSES_MAX;
    printf("the cluster's changes are not known (%s): all keys are compared %s\n",
           comparison->target.why,
           comparison->is_blind ? "after Ctrl-C, which makes the pause longer" : "again");
    (void)fflush(stdout);
}

void comparison_listen(struct comparison *comparison)
{
    if (comparison == NULL || comparison->target.feed == NULL) {
        return;
    }
    target_feed_take(&comparison->target);
    if (comparison->target.feed == NULL) {
        feed_lost(comparison, /* is_for_good= */ false);
    }
}

/* Waits until the cluster's change feed has caught up, reopening it if necessary.  Afterwards the
 * feed is open, or is_blind is set. */
static bool feed_await(struct comparison *comparison)
{
    while (!comparison->is_blind) {
        bool was_open = comparison->target.feed != NULL;
        if (target_feed_await(&comparison->target)) {
            break;
        }
        if (comparison->redis->import.error.size > 0) {
            return false;
        }
        feed_lost(comparison, /* is_for_good= */ !was_open && comparison->losses == 0);
    }
    return true;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

void comparison_begin(struct redis *redis)
{
    struct comparison *comparison = redis->comparison = mem_zalloc(sizeof(*comparison));
    struct cli_load *load = &redis->import.load;
    comparison->redis = redis;
    comparison->target =
        (struct target_feed){ .load = load, .on_change = change_take, .context = comparison };
    load->on_mismatch = mismatch_take;
    load->context = comparison;
    comparison_mark_stale(comparison, &comparison->redis->import.options->databases);
}

void comparison_free(struct comparison *comparison)
{
    if (comparison == NULL) {
        return;
    }
    comparison->redis->import.load.on_mismatch = NULL;
    target_feed_close(&comparison->target);
    for (uint32_t i = 0; i < comparison->used; i++) {
        ledger_free(&comparison->ledgers[i]);
    }
    mem_free(comparison);
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

static bool stale_compare(struct comparison *comparison)
{
    struct database_set stale = comparison->stale;
    database_set_clear(&comparison->stale);
    return database_set_is_empty(&stale) || redis_compare(comparison->redis, &stale);
}

/* Compares a database's changed keys that have not changed again since the last call, or all
 * changed keys if `is_all` is set. */
static bool doubts_compare(struct comparison *comparison, uint32_t database, bool is_all)
{
    struct ledger *ledger = &comparison->ledgers[database];
    struct key_list due = { 0 };
    struct slice key;
    for (struct slice rest = buffer_slice(&ledger->ripe.keys);
         key_list_next(&ledger->ripe, &rest, &key);) {
        if (!key_set_has(&ledger->fresh.set, 0, key)) {
            key_list_add(&due, key);
        }
    }
    key_list_free(&ledger->ripe);
    if (is_all) {
        key_list_move(&due, &ledger->fresh);
    } else {
        ledger->ripe = ledger->fresh;
        ledger->fresh = (struct key_list){ 0 };
    }
    for (struct slice rest = buffer_slice(&due.keys); key_list_next(&due, &rest, &key);) {
        ledger_forget(ledger, key);
    }
    bool is_good = redis_keys_compare(comparison->redis, database, buffer_slice(&due.keys));
    key_list_free(&due);
    return is_good;
}

static bool all_doubts_compare(struct comparison *comparison, bool is_all)
{
    bool is_good = true;
    for (uint32_t i = 0; is_good && i < comparison->used; i++) {
        is_good = doubts_compare(comparison, i, is_all);
    }
    return is_good && cli_load_finish(&comparison->redis->import.load);
}

bool comparison_step(struct comparison *comparison)
{
    if (comparison_is_stale(comparison) && !feed_await(comparison)) {
        return false;
    }
    if (comparison_is_stale(comparison)) {
        return stale_compare(comparison);
    }
    if (comparison == NULL || client_now_ms() - comparison->stepped_ms < REST_MS) {
        return true;
    }
    comparison->stepped_ms = client_now_ms();
    return all_doubts_compare(comparison, /* is_all= */ false);
}

bool comparison_catch_up(struct comparison *comparison)
{
    bool is_good = feed_await(comparison);
    /* The import writes nothing from here on, so the cluster's change feed is no longer needed. */
    target_feed_close(&comparison->target);
    return is_good && all_doubts_compare(comparison, /* is_all= */ true) &&
           stale_compare(comparison);
}

/* Returns true if the sources' number of keys matches the keys that were seen.  This detects
 * unreported changes, such as by a script that is not replicated.  Keys with an expiry may vanish
 * at any time, so they are not counted. */
static bool is_count_right(const struct comparison *comparison, uint32_t database)
{
    const struct ledger *ledger = &comparison->ledgers[database];
    const struct sources *sources = &comparison->redis->sources;
    uint64_t count = 0;
    uint64_t unsure = 0;
    struct slice key;
    for (uint32_t i = 0; i < sources->count; i++) {
        count += source_lasting_keys(&sources->all[i], database);
    }
    for (struct slice rest = buffer_slice(&ledger->fresh.keys);
         key_list_next(&ledger->fresh, &rest, &key);) {
        unsure += !key_set_has(&ledger->expiring, 0, key);
    }
    return count <= ledger->lasting.count + unsure && ledger->lasting.count <= count + unsure;
}

bool comparison_finish(struct comparison *comparison)
{
    struct import *import = &comparison->redis->import;
    for (uint32_t i = 0; !comparison->is_blind && i < DATABASES_MAX; i++) {
        if (has_ledger(comparison, i) && !is_count_right(comparison, i)) {
            printf("database %u has keys that were not told of: it is compared again\n", i);
            mark_stale(comparison, i);
        }
    }
    if (!stale_compare(comparison)) {
        return false;
    }
    import->load.equal = 0;
    for (uint32_t i = 0; i < comparison->used; i++) {
        struct ledger *ledger = &comparison->ledgers[i];
        struct slice key;
        key_list_move(&ledger->fresh, &ledger->differing);
        for (struct slice rest = buffer_slice(&ledger->fresh.keys);
             key_list_next(&ledger->fresh, &rest, &key);) {
            ledger_forget(ledger, key);
        }
        import->load.equal += ledger->lasting.count + ledger->expiring.count - ledger->unfit.count;
    }
    comparison->is_final = true;
    bool is_good = all_doubts_compare(comparison, /* is_all= */ true);
    for (uint32_t i = 0; i < comparison->used; i++) {
        import->foreign += comparison->ledgers[i].foreign.count;
    }
    return is_good;
}

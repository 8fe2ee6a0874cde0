/*
 * cli_comparison.c — see cli_comparison.h.
 */
#include "cli/import/cli_comparison.h"

#include "base/database.h"
#include "base/mem.h"
#include "cli/import/cli_target_feed.h"

#include <stdio.h>

enum {
    REST_MS = 100,  /* by then the cluster has told of a copy, so the key is compared only once */
    LOSSES_MAX = 4, /* of the cluster's feed: each costs a comparison of all keys */
};

/* What is known of one database. */
struct ledger {
    /* The keys of the sources, as of their last comparison: without an expiry, and with one. */
    struct key_set lasting, expiring;
    struct key_set unfit;      /* those of them that were not taken */
    struct key_set foreign;    /* the cluster's own keys, which may stay */
    struct key_list fresh;     /* in doubt since the last step */
    struct key_list ripe;      /* since the step before */
    struct key_list differing; /* at their last comparison */
};

struct comparison {
    struct redis *redis; /* borrowed */
    struct target_feed target;
    struct ledger ledgers[DATABASES];
    uint32_t stale; /* databases, a bit for each */
    uint32_t losses;
    bool is_blind; /* the cluster's changes are not told, so all is compared at the end */
    bool is_final;
    uint64_t stepped_ms;
};

/* ── what is known ───────────────────────────────────────────────────────────────────────────── */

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

/* NULL: nothing is kept of this database now. */
static struct ledger *ledger_of(struct comparison *comparison, uint32_t database)
{
    bool is_kept = comparison != NULL && database < DATABASES &&
                   import_wants(&comparison->redis->import, database) &&
                   !cli_move_wants(comparison->stale, database);
    return is_kept ? &comparison->ledgers[database] : NULL;
}

void comparison_doubt(struct comparison *comparison, uint32_t database, struct slice key)
{
    struct ledger *ledger = ledger_of(comparison, database);
    if (ledger != NULL) {
        key_list_add(&ledger->fresh, key);
    }
}

void comparison_doubt_all(struct comparison *comparison, uint32_t databases)
{
    for (uint32_t i = 0; i < DATABASES; i++) {
        if (cli_move_wants(databases, i) && ledger_of(comparison, i) != NULL) {
            ledger_free(&comparison->ledgers[i]);
            comparison->stale |= 1u << i;
        }
    }
}

void comparison_meet(struct comparison *comparison, const struct rdb_record *record)
{
    struct ledger *ledger = ledger_of(comparison, record->database);
    if (ledger == NULL) {
        return;
    }
    ledger_forget(ledger, record->key); /* a scan may name it twice */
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
    return comparison != NULL && !comparison->is_blind && comparison->stale != 0;
}

uint64_t comparison_backlog(const struct comparison *comparison)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; comparison != NULL && i < DATABASES; i++) {
        keys += comparison->ledgers[i].fresh.set.count + comparison->ledgers[i].ripe.set.count;
    }
    return keys;
}

/* ── the cluster's changes ───────────────────────────────────────────────────────────────────── */

static void change_take(void *context, uint32_t database, struct slice key)
{
    if (key.data != NULL) {
        comparison_doubt(context, database, key);
    } else if (database < DATABASES) {
        comparison_doubt_all(context, 1u << database);
    }
}

static void feed_lost(struct comparison *comparison, bool is_for_good)
{
    comparison_doubt_all(comparison, UINT32_MAX);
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

/* Afterwards the feed is open, or the comparison is blind. */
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

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

void comparison_begin(struct redis *redis)
{
    struct comparison *comparison = redis->comparison = mem_zalloc(sizeof(*comparison));
    struct cli_load *load = &redis->import.load;
    comparison->redis = redis;
    comparison->target =
        (struct target_feed){ .load = load, .on_change = change_take, .context = comparison };
    load->on_mismatch = mismatch_take;
    load->context = comparison;
    comparison_doubt_all(comparison, UINT32_MAX);
}

void comparison_free(struct comparison *comparison)
{
    if (comparison == NULL) {
        return;
    }
    comparison->redis->import.load.on_mismatch = NULL;
    target_feed_close(&comparison->target);
    for (uint32_t i = 0; i < DATABASES; i++) {
        ledger_free(&comparison->ledgers[i]);
    }
    mem_free(comparison);
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

static bool stale_compare(struct comparison *comparison)
{
    uint32_t stale = comparison->stale;
    comparison->stale = 0;
    return stale == 0 || redis_compare(comparison->redis, stale);
}

/* The ripe keys that have not changed again, or with `is_all` all in doubt. */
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
    for (uint32_t i = 0; is_good && i < DATABASES; i++) {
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
    target_feed_close(&comparison->target); /* nothing is written from here on */
    return is_good && all_doubts_compare(comparison, /* is_all= */ true) &&
           stale_compare(comparison);
}

/* A source may gain or lose keys without telling, as by a script that is not replicated.  That
 * shows in their number.  Keys with an expiry go at any time, so they are not counted. */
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
    for (uint32_t i = 0; !comparison->is_blind && i < DATABASES; i++) {
        if (ledger_of(comparison, i) != NULL && !is_count_right(comparison, i)) {
            printf("database %u has keys that were not told of: it is compared again\n", i);
            comparison_doubt_all(comparison, 1u << i);
        }
    }
    if (!stale_compare(comparison)) {
        return false;
    }
    import->load.equal = 0;
    for (uint32_t i = 0; i < DATABASES; i++) {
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
    for (uint32_t i = 0; i < DATABASES; i++) {
        import->foreign += comparison->ledgers[i].foreign.count;
    }
    return is_good;
}

/*
 * catalog.c — calls of scripts that cannot reach the catalog from where they run.
 *
 * The catalog belongs to the group of partition 0 (command/catalog/catalog.h).  A write in that
 * group looks there, and caches its script there, by itself.  For other requests the client's node
 * does it first, with one transaction of its own:
 *
 *   EVAL in another group, EVAL_RO anywhere   SCRIPT CACHE
 *   EVALSHA in another group                  SCRIPT SHOW: the body is attached to the call
 *   FCALL in another group                    FUNCTION SHOW: likewise its library
 *
 * Meanwhile the connection's later requests wait.  A script never changes, so one that this node's
 * own replica has needs no such step; nor, for a second, does one that the catalog has just shown.
 * The catalog hears of such uses later (script_uses.h).
 */
#include "request/front/front_internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/seal.h"
#include "command/calls.h"
#include "command/catalog/catalog.h"
#include "command/script/engine.h"
#include "network/protocol/reply_check.h"
#include "request/exec/read/seen.h"
#include "request/exec/replies.h"
#include "request/exec/script_code.h"

/* A request that waits for the catalog's answer. */
struct lookup {
    struct answer_taker taker;
    struct lookup *next;
    struct dispatch *dispatch;
    struct request *request; /* owned */
    uint32_t shift;          /* of the groups when it began */
    bool is_far;
    bool needs_code; /* else it runs whatever the answer is */
    struct buffer answer;
};

enum { RECENT_SCRIPTS = 64, RECENT_MS = 1000, RECENT_BYTES_MAX = 256 << 10 };

struct recent_script {
    char sha[CATALOG_SHA_DIGITS];
    struct buffer body;
    uint64_t until_ms;
};

/* ── scripts that were seen lately ───────────────────────────────────────────────────────────── */

static struct recent_script *recent_place(struct dispatch *dispatch, const char *sha)
{
    if (dispatch->front->recent_scripts == NULL) {
        dispatch->front->recent_scripts = mem_zalloc(RECENT_SCRIPTS * sizeof(struct recent_script));
    }
    return &dispatch->front
                ->recent_scripts[hash_bytes(sha, CATALOG_SHA_DIGITS, 0) % RECENT_SCRIPTS];
}

static void recent_note(struct dispatch *dispatch, struct slice body)
{
    char sha[CATALOG_SHA_DIGITS];
    if (body.size <= RECENT_BYTES_MAX) {
        script_sha(body, sha);
        struct recent_script *recent = recent_place(dispatch, sha);
        memcpy(recent->sha, sha, sizeof(sha));
        recent->body.size = 0;
        buffer_append_slice(&recent->body, body);
        recent->until_ms = dispatch->shard->timer_ms + RECENT_MS;
    }
}

static bool recent_find(struct dispatch *dispatch, struct slice sha, struct slice *out_body)
{
    const struct recent_script *recent =
        sha.size == CATALOG_SHA_DIGITS ? recent_place(dispatch, sha.data) : NULL;
    if (recent == NULL || dispatch->shard->timer_ms >= recent->until_ms ||
        memcmp(recent->sha, sha.data, sha.size) != 0) {
        return false;
    }
    *out_body = buffer_slice(&recent->body);
    return true;
}

static void recent_forget(struct dispatch *dispatch)
{
    for (uint32_t i = 0; dispatch->front->recent_scripts != NULL && i < RECENT_SCRIPTS; i++) {
        buffer_free(&dispatch->front->recent_scripts[i].body);
    }
    mem_free(dispatch->front->recent_scripts);
    dispatch->front->recent_scripts = NULL;
}

/* ── running with the answer ─────────────────────────────────────────────────────────────────── */

/* Takes one value off an answer; false: it is no text. */
static bool text_take(struct slice *rest, struct slice *out)
{
    if (rest->size == 0) {
        return false;
    }
    struct slice value = slice_make(rest->data, reply_value_size(*rest));
    *rest = slice_make(rest->data + value.size, rest->size - value.size);
    const char *line_end = memchr(value.data, '\n', value.size);
    size_t head = line_end != NULL ? (size_t)(line_end + 1 - value.data) : value.size;
    if (value.size < head + 2 || value.data[0] != '$') {
        return false;
    }
    *out = slice_make(value.data + head, value.size - head - 2);
    return true;
}

/* `values`: one for each call that needs something. */
static void attach_all(struct arena *arena, struct request *request, struct slice values)
{
    struct slice *argv = arena_alloc(arena, request->argc * sizeof(*argv));
    struct call call;
    memcpy(argv, request->argv, request->argc * sizeof(*argv));
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, /* is_far= */ true);
        struct slice code;
        bool is_text = need != NEED_NOTHING && text_take(&values, &code);
        if (need == NEED_SCRIPT || need == NEED_LIBRARY) {
            argv[call.argv + 1 - request->argv] =
                script_attached(arena, &call, need, is_text ? &code : NULL);
        }
    }
    request->argv = argv;
    request->wire_bytes = command_encode_max(request->argc, argv);
}

static void note_all(struct dispatch *dispatch, const struct request *request, bool is_far,
                     struct slice values)
{
    struct call call;
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, is_far);
        struct slice text;
        if (need != NEED_NOTHING && text_take(&values, &text) && need != NEED_LIBRARY) {
            recent_note(dispatch, need == NEED_CACHE ? call.argv[1] : text);
        }
    }
}

static void lookup_free(struct lookup *lookup)
{
    request_free(lookup->request);
    buffer_free(&lookup->answer);
    mem_free(lookup);
}

static void lookup_finish(struct dispatch *dispatch, struct lookup *lookup)
{
    struct request *request = lookup->request;
    struct slice answer = buffer_slice(&lookup->answer);
    conn_info(request->conn)->lookups--;
    conn_wake(request->conn);
    if (lookup->needs_code && answer.data[0] != '*') {
        request_note_rejected(dispatch, request);
        request_replay(dispatch, request, answer);
        return;
    }
    const char *first = (const char *)memchr(answer.data, '\n', answer.size) + 1;
    struct slice values = slice_make(first, answer.size - (size_t)(first - answer.data));
    if (answer.data[0] == '*') {
        note_all(dispatch, request, lookup->is_far, values);
    }
    if (lookup->needs_code) {
        attach_all(&dispatch->arena, request, values);
    }
    front_run(dispatch, request);
    arena_reset(&dispatch->arena);
}

/* After a split, what its connection sent before it may be parked, and must not be overtaken. */
static bool may_finish(const struct lookup *lookup)
{
    return lookup->shift == lookup->dispatch->shard->consensus->shift ||
           asker_has_its_turn(&lookup->request->asker);
}

bool catalog_has_work(const struct dispatch *dispatch)
{
    const struct lookup *lookup = dispatch->front->lookups;
    while (lookup != NULL && !may_finish(lookup)) {
        lookup = lookup->next;
    }
    return lookup != NULL && dispatch->holds == 0;
}

void catalog_resume(struct dispatch *dispatch)
{
    while (catalog_has_work(dispatch)) {
        struct lookup **at = &dispatch->front->lookups;
        while (!may_finish(*at)) {
            at = &(*at)->next;
        }
        struct lookup *lookup = *at;
        *at = lookup->next;
        lookup_finish(dispatch, lookup);
        lookup_free(lookup);
        backpressure_check(dispatch);
    }
}

static void lookup_drop(struct lookup *lookup)
{
    answer_drop(&lookup->request->asker);
    lookup_free(lookup);
}

void catalog_free(struct dispatch *dispatch)
{
    recent_forget(dispatch);
    buffer_free(&dispatch->front->script_uses.shas);
    while (dispatch->front->lookups != NULL) {
        struct lookup *lookup = dispatch->front->lookups;
        dispatch->front->lookups = lookup->next;
        lookup_drop(lookup);
    }
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

static void answer_take(struct answer_taker *taker, struct slice resp)
{
    struct lookup *lookup = (struct lookup *)taker;
    if (resp.size == 0) {
        lookup_drop(lookup);
        return;
    }
    buffer_append_slice(&lookup->answer, resp);
    lookup->next = lookup->dispatch->front->lookups;
    lookup->dispatch->front->lookups = lookup;
}

static struct lookup *lookup_new(struct dispatch *dispatch, struct request *request)
{
    struct lookup *lookup = mem_alloc(sizeof(*lookup));
    (void)request_defer(dispatch, request);
    *lookup = (struct lookup){
        .taker = { .take = answer_take },
        .dispatch = dispatch,
        .request = request_copy(request),
        .shift = dispatch->shard->consensus->shift,
    };
    conn_info(request->conn)->lookups++;
    return lookup;
}

struct asker catalog_put_off(struct dispatch *dispatch, struct request *request)
{
    return (struct asker){ .kind = ASKER_TAKER, .taker = &lookup_new(dispatch, request)->taker };
}

static void lookup_begin(struct dispatch *dispatch, struct request *request, bool is_far)
{
    struct lookup *lookup = lookup_new(dispatch, request);
    lookup->is_far = is_far;
    bool needs_library = false;
    struct words words;
    struct call call;
    words_begin(&words, &dispatch->arena, "exec");
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, is_far);
        if (need != NEED_NOTHING) {
            words_add_number(&words, 3);
            words_add(&words, slice_from(need == NEED_LIBRARY ? "function" : "script"));
            words_add(&words, slice_from(need == NEED_CACHE ? "cache" : "show"));
            words_add(&words, call.argv[1]);
            lookup->needs_code |= need != NEED_CACHE;
            needs_library |= need == NEED_LIBRARY;
            dispatch->front->script_uses.cached_here += need == NEED_CACHE;
        }
    }
    /* In a transaction with earlier requests it would lock and fetch all scripts. */
    bool is_unordered = !needs_library && !MUTANT(MUT_LOOKUP_FETCHES_CATALOG) &&
                        (!conn_awaits(request->conn, conn_info(request->conn)->cataloging) ||
                         MUTANT(MUT_LOOKUP_PASSES_LOAD));
    struct request question = {
        .conn = request->conn,
        .is_unordered = is_unordered,
        .command = command_at(COMMAND_ID_exec),
        .argc = words.argc,
        .argv = words.argv,
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &lookup->taker },
        .wire_bytes = command_encode_max(words.argc, words.argv),
    };
    front_run(dispatch, &question);
}

/* Writes what the catalog would answer.  False: this node's replica cannot tell. */
static bool answer_here(struct dispatch *dispatch, const struct request *request, bool is_far,
                        struct buffer *values)
{
    struct shard *shard = dispatch->shard;
    struct replica *replica = consensus_replica(shard->consensus, 0);
    if (!replica->is_vacant && shard_lacks_partition(shard, replica)) {
        return false;
    }
    /* A request in the catalog's group may find its script evicted by one that is under way. One
     * for another group takes the code along, and SCRIPT FLUSH is a barrier. */
    bool is_current = (is_far ? seen_is_applied : seen_may_read)(replica, request->conn);
    /* A replica that is behind may lack a flush, so the script must also have been shown lately. */
    bool trusts_recent =
        replica->is_vacant || (is_far && !conn_info(request->conn)->has_flushed_scripts);
    struct command_ctx ctx = { .keyspace = &shard->keyspace };
    struct call call;
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, is_far);
        if (need == NEED_NOTHING) {
            continue;
        }
        char digits[CATALOG_SHA_DIGITS];
        char sha[CATALOG_SHA_DIGITS];
        struct slice name = call.argv[1];
        struct slice body = { 0 };
        uint64_t broken = seals_broken;
        if (need == NEED_CACHE) {
            script_sha(call.argv[1], digits);
            name = slice_make(digits, sizeof(digits));
        }
        bool is_found = need != NEED_LIBRARY &&
                        (is_current || (trusts_recent && recent_find(dispatch, name, &body))) &&
                        (replica->is_vacant || catalog_script(&ctx, name, sha, &body));
        if (!is_found || seals_broken != broken || values->size > VALUE_BYTES_MAX) {
            return false;
        }
        if (need == NEED_CACHE) {
            script_uses_note(dispatch, name);
        }
        struct reply reply;
        reply_begin_kept(&reply, values);
        reply_bulk(&reply, need == NEED_SCRIPT ? body : name);
        reply_end(&reply);
    }
    return true;
}

bool catalog_takes_any(struct dispatch *dispatch, struct request *request)
{
    bool has_scripts = false;
    struct call call;
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, /* is_far= */ true);
        has_scripts |= need != NEED_NOTHING;
        if (need > NEED_CACHE && catalog_is_attached(call.argv[1])) { /* only nodes attach code */
            request_reject(dispatch, request, "ERR no script or function has such a name");
            return true;
        }
        if (call.command != NULL && call.command->run == script_flush_command) {
            recent_forget(dispatch);
            conn_info(request->conn)->has_flushed_scripts = true;
            (void)request_defer(dispatch, request);
            /* Or the next ones would find what it is to remove. */
            conn_await_answers(request->conn);
        }
    }
    if (catalog_is_addressed(request)) {
        conn_info(request->conn)->cataloging = conn_tickets(request->conn) + 1;
    }
    if (!has_scripts ||
        !feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_KEPT_SCRIPTS)) {
        return false;
    }
    bool is_far = catalog_is_far(dispatch, request);
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        if (script_need_of(&call, /* is_far= */ true) == NEED_SCRIPT &&
            (is_far || call.command->id == COMMAND_ID_evalsha_ro)) {
            script_uses_note(dispatch, call.argv[1]);
        }
    }
    if (!is_far && dispatch->pause_until_ms != 0) {
        return false; /* a read goes on while writes are paused */
    }
    bool has_needs = false;
    for (uint32_t at = 0; !has_needs && request_call_next(request, &at, &call);) {
        has_needs = script_need_of(&call, is_far) != NEED_NOTHING;
    }
    if (LIKELY(!has_needs)) {
        return false;
    }
    struct buffer values = { 0 };
    bool is_known = answer_here(dispatch, request, is_far, &values);
    if (!is_known) {
        lookup_begin(dispatch, request, is_far);
    } else if (is_far) {
        attach_all(&dispatch->arena, request, buffer_slice(&values));
    }
    buffer_free(&values);
    return !is_known;
}

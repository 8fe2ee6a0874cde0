/*
 * pipeline_catalog.c — calls of scripts that cannot reach the catalog from where they run.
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
#include "request/pipeline_internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/seal.h"
#include "base/text.h"
#include "command/calls.h"
#include "command/catalog/catalog.h"
#include "command/script/engine.h"
#include "network/protocol/reply_check.h"

/* A request that waits for the catalog's answer. */
struct lookup {
    struct answer_taker taker;
    struct lookup *next;
    struct pipeline *pipeline;
    struct conn *conn;
    struct late_request *late; /* owned */
    uint32_t shift;            /* of the groups when it began */
    bool by_slots, is_far;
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

static struct recent_script *recent_place(struct pipeline *pipeline, const char *sha)
{
    if (pipeline->recent_scripts == NULL) {
        pipeline->recent_scripts = mem_zalloc(RECENT_SCRIPTS * sizeof(struct recent_script));
    }
    return &pipeline->recent_scripts[hash_bytes(sha, CATALOG_SHA_DIGITS, 0) % RECENT_SCRIPTS];
}

static void recent_note(struct pipeline *pipeline, struct slice body)
{
    char sha[CATALOG_SHA_DIGITS];
    if (body.size <= RECENT_BYTES_MAX) {
        script_sha(body, sha);
        struct recent_script *recent = recent_place(pipeline, sha);
        memcpy(recent->sha, sha, sizeof(sha));
        recent->body.size = 0;
        buffer_append_slice(&recent->body, body);
        recent->until_ms = pipeline->shard->timer_ms + RECENT_MS;
    }
}

static bool recent_find(struct pipeline *pipeline, struct slice sha, struct slice *out_body)
{
    const struct recent_script *recent =
        sha.size == CATALOG_SHA_DIGITS ? recent_place(pipeline, sha.data) : NULL;
    if (recent == NULL || pipeline->shard->timer_ms >= recent->until_ms ||
        memcmp(recent->sha, sha.data, sha.size) != 0) {
        return false;
    }
    *out_body = buffer_slice(&recent->body);
    return true;
}

static void recent_forget(struct pipeline *pipeline)
{
    for (uint32_t i = 0; pipeline->recent_scripts != NULL && i < RECENT_SCRIPTS; i++) {
        buffer_free(&pipeline->recent_scripts[i].body);
    }
    mem_free(pipeline->recent_scripts);
    pipeline->recent_scripts = NULL;
}

/* ── the calls of a request ──────────────────────────────────────────────────────────────────── */

enum need { NEED_NOTHING, NEED_CACHE, NEED_SCRIPT, NEED_LIBRARY };

static enum need need_of(const struct call *call, bool is_far)
{
    uint32_t id = call->command != NULL && call->argc > 1 ? call->command->id : COMMAND_ID_exec;
    if (id == COMMAND_ID_eval_ro || (is_far && id == COMMAND_ID_eval)) {
        return call->argv[1].size <= SCRIPT_CACHED_BYTES_MAX ? NEED_CACHE : NEED_NOTHING;
    }
    return !is_far                                                   ? NEED_NOTHING
           : id == COMMAND_ID_evalsha || id == COMMAND_ID_evalsha_ro ? NEED_SCRIPT
           : id == COMMAND_ID_fcall || id == COMMAND_ID_fcall_ro     ? NEED_LIBRARY
                                                                     : NEED_NOTHING;
}

/* The request itself, or each call of its transaction; *at is 0 to begin. */
static bool call_next(const struct staged *staged, uint32_t *at, struct call *out)
{
    bool is_first = *at == 0;
    *at += is_first;
    if (staged->command->id == COMMAND_ID_exec) {
        return calls_next(staged->argc, staged->argv, at, out);
    }
    *out = (struct call){ .command = staged->command, .argc = staged->argc, .argv = staged->argv };
    return is_first;
}

static bool changes_catalog(const struct staged *staged)
{
    struct call call;
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        uint32_t id = call.command != NULL ? command_container(call.command)->id : COMMAND_ID_exec;
        if (id == COMMAND_ID_script || id == COMMAND_ID_function) {
            return true;
        }
    }
    return false;
}

static bool is_far_away(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct shard *shard = pipeline->shard;
    if (consensus_whole(shard->consensus) == NULL && span_is_on(pipeline) &&
        !changes_catalog(staged)) {
        return true; /* at a coordinator the catalog would be a key that all have to lock */
    }
    const struct slice *key = consensus_whole(shard->consensus) != NULL
                                  ? NULL
                                  : command_first_key(staged->command, staged->argc, staged->argv);
    return key != NULL &&
           consensus_replica(shard->consensus, keyspace_partition(&shard->keyspace, *key)) !=
               consensus_replica(shard->consensus, 0);
}

/* ── running with the answer ─────────────────────────────────────────────────────────────────── */

/* Takes one value off an answer; false: it is no text. */
static bool text_take(struct slice *rest, struct slice *out)
{
    struct slice value = slice_make(rest->data, reply_value_size(*rest));
    *rest = slice_make(rest->data + value.size, rest->size - value.size);
    const char *line_end = value.size > 0 ? memchr(value.data, '\n', value.size) : NULL;
    size_t head = line_end != NULL ? (size_t)(line_end + 1 - value.data) : value.size;
    if (value.size < head + 2 || value.data[0] != '$') {
        return false;
    }
    *out = slice_make(value.data + head, value.size - head - 2);
    return true;
}

static struct slice attached(struct arena *arena, const struct call *call, enum need need,
                             const struct slice *code)
{
    char sha[CATALOG_SHA_DIGITS] = { 0 };
    struct slice argument = call->argv[1];
    if (code != NULL && need == NEED_LIBRARY) {
        script_sha(*code, sha);
    }
    for (size_t i = 0; code != NULL && need == NEED_SCRIPT && i < argument.size && i < sizeof(sha);
         i++) {
        sha[i] = text_lower(argument.data[i]);
    }
    return catalog_attach(arena, argument, sha, code != NULL ? *code : slice_from(""));
}

/* `values`: one for each call that needs something. */
static void attach_all(struct arena *arena, struct staged *staged, struct slice values)
{
    struct slice *argv = arena_alloc(arena, staged->argc * sizeof(*argv));
    struct call call;
    memcpy(argv, staged->argv, staged->argc * sizeof(*argv));
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        enum need need = need_of(&call, /* is_far= */ true);
        struct slice code;
        bool is_text = need != NEED_NOTHING && text_take(&values, &code);
        if (need == NEED_SCRIPT || need == NEED_LIBRARY) {
            argv[call.argv + 1 - staged->argv] =
                attached(arena, &call, need, is_text ? &code : NULL);
        }
    }
    staged->argv = argv;
    staged->wire_bytes = command_encode_max(staged->argc, argv);
}

static void note_all(struct pipeline *pipeline, const struct staged *staged, bool is_far,
                     struct slice values)
{
    struct call call;
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        enum need need = need_of(&call, is_far);
        struct slice text;
        if (need != NEED_NOTHING && text_take(&values, &text) && need != NEED_LIBRARY) {
            recent_note(pipeline, need == NEED_CACHE ? call.argv[1] : text);
        }
    }
}

static void lookup_free(struct lookup *lookup)
{
    late_request_free(lookup->late);
    buffer_free(&lookup->answer);
    mem_free(lookup);
}

static void lookup_finish(struct pipeline *pipeline, struct lookup *lookup)
{
    const struct late_request *late = lookup->late;
    struct slice answer = buffer_slice(&lookup->answer);
    struct staged staged = {
        .conn = lookup->conn,
        .command = late->command,
        .argc = late->argc,
        .argv = late->argv,
        .consistency = late->consistency,
        .origin_node = late->origin_node,
        .origin_seq = late->origin_seq,
        .by_slots = lookup->by_slots,
        .has_asker = true,
        .asker = late->asker,
        .wire_bytes = command_encode_max(late->argc, late->argv),
        .spool = late->spool,
    };
    conn_info(lookup->conn)->selecting--;
    if (lookup->needs_code && answer.data[0] != '*') {
        pipeline_note_rejected(pipeline, &staged);
        struct reply *reply = pipeline_answer_begin(pipeline, &staged);
        reply_replay(reply, answer);
        pipeline_answer_end(pipeline, &staged, reply);
        return;
    }
    const char *first = (const char *)memchr(answer.data, '\n', answer.size) + 1;
    struct slice values = slice_make(first, answer.size - (size_t)(first - answer.data));
    if (answer.data[0] == '*' && consensus_replica(pipeline->shard->consensus, 0)->is_vacant) {
        note_all(pipeline, &staged, lookup->is_far, values);
    }
    if (lookup->needs_code) {
        attach_all(&pipeline->arena, &staged, values);
    }
    pipeline_run(pipeline, &staged);
    arena_reset(&pipeline->arena);
}

/* After a split, what its connection sent before it may be parked, and must not be overtaken. */
static bool may_finish(const struct lookup *lookup)
{
    return lookup->shift == lookup->pipeline->shard->consensus->shift ||
           asker_has_its_turn(&lookup->late->asker);
}

bool catalog_has_work(const struct pipeline *pipeline)
{
    const struct lookup *lookup = pipeline->lookups;
    while (lookup != NULL && !may_finish(lookup)) {
        lookup = lookup->next;
    }
    return lookup != NULL && (pipeline->holds & ~(uint32_t)HOLD_KEPT) == 0;
}

void catalog_resume(struct pipeline *pipeline)
{
    while (catalog_has_work(pipeline)) {
        struct lookup **at = &pipeline->lookups;
        while (!may_finish(*at)) {
            at = &(*at)->next;
        }
        struct lookup *lookup = *at;
        *at = lookup->next;
        lookup_finish(pipeline, lookup);
        lookup_free(lookup);
    }
}

static void lookup_drop(struct lookup *lookup)
{
    answer_drop(&lookup->late->asker);
    lookup_free(lookup);
}

void catalog_free(struct pipeline *pipeline)
{
    recent_forget(pipeline);
    buffer_free(&pipeline->script_uses.shas);
    while (pipeline->lookups != NULL) {
        struct lookup *lookup = pipeline->lookups;
        pipeline->lookups = lookup->next;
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
    lookup->next = lookup->pipeline->lookups;
    lookup->pipeline->lookups = lookup;
}

static struct lookup *lookup_new(struct pipeline *pipeline, struct staged *staged)
{
    struct lookup *lookup = mem_alloc(sizeof(*lookup));
    *lookup = (struct lookup){
        .taker = { .take = answer_take },
        .pipeline = pipeline,
        .conn = staged->conn,
        .late = pipeline_late(pipeline, staged),
        .shift = pipeline->shard->consensus->shift,
        .by_slots = staged->by_slots,
    };
    lookup->late->consistency = (uint8_t)staged->consistency;
    lookup->late->origin_node = staged->origin_node;
    lookup->late->origin_seq = staged->origin_seq;
    conn_info(staged->conn)->selecting++;
    return lookup;
}

struct asker catalog_put_off(struct pipeline *pipeline, struct staged *staged)
{
    return (struct asker){ .kind = ASKER_TAKER, .taker = &lookup_new(pipeline, staged)->taker };
}

static void lookup_begin(struct pipeline *pipeline, struct staged *staged, bool is_far)
{
    struct lookup *lookup = lookup_new(pipeline, staged);
    lookup->is_far = is_far;
    struct words words;
    struct call call;
    words_begin(&words, &pipeline->arena, "exec");
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        enum need need = need_of(&call, is_far);
        if (need != NEED_NOTHING) {
            words_add_number(&words, 3);
            words_add(&words, slice_from(need == NEED_LIBRARY ? "function" : "script"));
            words_add(&words, slice_from(need == NEED_CACHE ? "cache" : "show"));
            words_add(&words, call.argv[1]);
            lookup->needs_code |= need != NEED_CACHE;
            pipeline->script_uses.cached_here += need == NEED_CACHE;
        }
    }
    struct staged question = {
        .conn = staged->conn,
        .command = command_at(COMMAND_ID_exec),
        .argc = words.argc,
        .argv = words.argv,
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &lookup->taker },
        .wire_bytes = command_encode_max(words.argc, words.argv),
    };
    pipeline_run(pipeline, &question);
}

/* Writes what the catalog would answer.  False: this node's replica cannot tell. */
static bool answer_here(struct pipeline *pipeline, const struct staged *staged, bool is_far,
                        struct buffer *values)
{
    struct shard *shard = pipeline->shard;
    struct replica *replica = consensus_replica(shard->consensus, 0);
    if (!replica->is_vacant && !route_may_read_replica(pipeline, replica, staged->conn)) {
        return false;
    }
    struct command_ctx ctx = { .keyspace = &shard->keyspace };
    struct call call;
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        enum need need = need_of(&call, is_far);
        if (need == NEED_NOTHING) {
            continue;
        }
        char digits[CATALOG_SHA_DIGITS];
        char sha[CATALOG_SHA_DIGITS];
        struct slice name = call.argv[1];
        struct slice body;
        uint64_t broken = seals_broken;
        if (need == NEED_CACHE) {
            script_sha(call.argv[1], digits);
            name = slice_make(digits, sizeof(digits));
        }
        bool is_found =
            need != NEED_LIBRARY && (replica->is_vacant ? recent_find(pipeline, name, &body)
                                                        : catalog_script(&ctx, name, sha, &body));
        if (!is_found || seals_broken != broken || values->size > VALUE_BYTES_MAX) {
            return false;
        }
        if (need == NEED_CACHE) {
            script_uses_note(pipeline, name);
        }
        struct reply reply;
        reply_begin_kept(&reply, values);
        reply_bulk(&reply, need == NEED_SCRIPT ? body : name);
        reply_end(&reply);
    }
    return true;
}

bool catalog_is_missed(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct replica *replica = consensus_replica(pipeline->shard->consensus, 0);
    bool is_missed = false;
    struct call call;
    for (uint32_t at = 0; !is_missed && call_next(staged, &at, &call);) {
        is_missed =
            need_of(&call, /* is_far= */ true) > NEED_CACHE && !catalog_is_attached(call.argv[1]);
    }
    return is_missed && is_far_away(pipeline, staged) && !replica->is_vacant &&
           !shard_lacks_partition(pipeline->shard, replica);
}

void catalog_attach_own(struct pipeline *pipeline, struct staged *staged)
{
    struct command_ctx ctx = { .keyspace = &pipeline->shard->keyspace };
    struct slice *argv = arena_alloc(&pipeline->arena, staged->argc * sizeof(*argv));
    uint64_t broken = seals_broken;
    struct call call;
    memcpy(argv, staged->argv, staged->argc * sizeof(*argv));
    size_t added = 0; /* many calls may each name a long script */
    for (uint32_t at = 0; added <= VALUE_BYTES_MAX && call_next(staged, &at, &call);) {
        enum need need = need_of(&call, /* is_far= */ true);
        struct catalog_function found;
        if (need > NEED_CACHE && !catalog_is_attached(call.argv[1])) {
            bool is_there = need == NEED_LIBRARY
                                ? catalog_function(&ctx, call.argv[1], &found)
                                : catalog_script(&ctx, call.argv[1], found.sha, &found.code);
            argv[call.argv + 1 - staged->argv] =
                attached(&pipeline->arena, &call, need, is_there ? &found.code : NULL);
            added += is_there ? found.code.size : 0;
        }
    }
    bool fits = command_encode_max(staged->argc, argv) <= VALUE_BYTES_MAX;
    staged->argv = fits && seals_broken == broken ? argv : staged->argv;
}

bool catalog_takes_any(struct pipeline *pipeline, struct staged *staged)
{
    bool has_scripts = false;
    struct call call;
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        enum need need = need_of(&call, /* is_far= */ true);
        has_scripts |= need != NEED_NOTHING;
        if (need > NEED_CACHE && catalog_is_attached(call.argv[1])) { /* only nodes attach code */
            pipeline_note_rejected(pipeline, staged);
            pipeline_answer_error(pipeline, staged, "ERR no script or function has such a name");
            return true;
        }
        if (call.command != NULL && call.command->run == script_flush_command) {
            recent_forget(pipeline);
            (void)pipeline_asker(staged);
            /* Or the next ones would find what it is to remove. */
            pipeline_await_answers(pipeline, staged->conn);
        }
    }
    if (!has_scripts ||
        !feature_is_on(pipeline->shard->keyspace.cluster_version, FEATURE_KEPT_SCRIPTS)) {
        return false;
    }
    bool is_far = is_far_away(pipeline, staged);
    for (uint32_t at = 0; call_next(staged, &at, &call);) {
        if (need_of(&call, /* is_far= */ true) == NEED_SCRIPT &&
            (is_far || call.command->id == COMMAND_ID_evalsha_ro)) {
            script_uses_note(pipeline, call.argv[1]);
        }
    }
    if (!is_far && pipeline->pause_until_ms != 0) {
        return false; /* a read goes on while writes are paused */
    }
    bool has_needs = false;
    for (uint32_t at = 0; !has_needs && call_next(staged, &at, &call);) {
        has_needs = need_of(&call, is_far) != NEED_NOTHING;
    }
    if (LIKELY(!has_needs)) {
        return false;
    }
    struct buffer values = { 0 };
    bool is_known = answer_here(pipeline, staged, is_far, &values);
    if (!is_known) {
        lookup_begin(pipeline, staged, is_far);
    } else if (is_far) {
        attach_all(&pipeline->arena, staged, buffer_slice(&values));
    }
    buffer_free(&values);
    return !is_known;
}

/*
 * script_uses.c — see script_uses.h.
 */
#include "request/front/script_uses.h"

#include "base/list.h"
#include "command/calls.h"
#include "command/catalog/catalog.h"
#include "request/exec/sources.h"
#include "request/front/front_internal.h"

enum { QUIET_MS = 250 }; /* after a touch that has moved nothing */

static bool has_catalog(const struct dispatch *dispatch)
{
    return !consensus_replica(dispatch->shard->consensus, 0)->is_vacant;
}

static bool is_full(const struct script_uses *uses)
{
    return uses->shas.size >= (size_t)SCRIPTS_CACHED_MAX * CATALOG_SHA_DIGITS;
}

void script_uses_note(struct dispatch *dispatch, struct slice sha)
{
    struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct script_uses *uses = &dispatch->front->script_uses;
    if (sha.size != CATALOG_SHA_DIGITS || is_full(uses) ||
        !feature_is_on(keyspace->cluster_version, FEATURE_SCRIPT_USES) ||
        (has_catalog(dispatch) && !catalog_needs_touch(keyspace, sha))) {
        return;
    }
    for (size_t at = 0; at < uses->shas.size; at += CATALOG_SHA_DIGITS) {
        if (memcmp(uses->shas.data + at, sha.data, CATALOG_SHA_DIGITS) == 0) {
            return;
        }
    }
    buffer_append_slice(&uses->shas, sha);
}

static void answer_take(struct answer_taker *taker, struct slice resp)
{
    struct script_uses *uses = OWNER_OF(taker, struct script_uses, taker);
    uses->is_under_way = false;
    if (resp.size > 1 && resp.data[0] == ':' && resp.data[1] != '0') {
        uses->quiet_until_ms = 0;
    }
}

static void touch_send(struct dispatch *dispatch, struct script_uses *uses)
{
    struct words words;
    words_begin(&words, &dispatch->arena, "script");
    words_add(&words, slice_from("touch"));
    for (size_t at = 0; at < uses->shas.size; at += CATALOG_SHA_DIGITS) {
        words_add(&words, slice_make(uses->shas.data + at, CATALOG_SHA_DIGITS));
    }
    struct request request = {
        .command = command_resolve(words.argc, words.argv),
        .argc = words.argc,
        .argv = words.argv,
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &uses->taker },
        .wire_bytes = command_encode_max(words.argc, words.argv),
        .scope = consensus_replica(dispatch->shard->consensus, 0)->group,
        .is_write = true,
        .source = SOURCE_NODE,
    };
    if (request_may_begin(dispatch, &request) && write_refusal_here(dispatch, &request) == NULL) {
        uses->taker.take = answer_take;
        uses->is_under_way = true;
        if (dispatch->forward != NULL) { /* forwarding, also to itself, needs no connection */
            route_not_now(dispatch, &request);
        } else {
            route_one(dispatch, &request);
        }
    }
    uses->shas.size = 0;
    arena_reset(&dispatch->arena);
}

void script_uses_send(struct dispatch *dispatch)
{
    struct shard *shard = dispatch->shard;
    struct script_uses *uses = &dispatch->front->script_uses;
    if (LIKELY(uses->shas.size == 0) || uses->is_under_way) {
        return;
    }
    uint64_t clock = has_catalog(dispatch) ? catalog_clock(&shard->keyspace) : uses->cached_here;
    if (shard->timer_ms >= uses->quiet_until_ms || clock != uses->clock) {
        uses->clock = clock;
        uses->quiet_until_ms = shard->timer_ms + QUIET_MS;
        touch_send(dispatch, uses);
    }
}

uint64_t script_uses_deadline_ms(const struct script_uses *uses)
{
    return uses->shas.size == 0 || uses->is_under_way ? UINT64_MAX : uses->quiet_until_ms;
}

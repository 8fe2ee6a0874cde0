/*
 * headroom.c — see headroom.h.
 */
#include "cli/archive/headroom.h"

#include "base/hash.h"
#include "services/standby/standby.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    KEY_COST_BYTES = 128,
    COLLECTION_FACTOR = 4, /* bytes in memory for one in a file, about */
    RESERVE_PART = 16,     /* of the limit stays free */
    RENEW_MS = STANDBY_ROOM_MS_MAX / 10,
    CREDIT_PART = 4, /* of the rest is spent at a time */
};

static uint64_t number_of(struct slice info, const char *name)
{
    uint64_t number = 0;
    return text_to_u64(cli_info_field(info, name), &number) ? number : 0;
}

/* The fields of INFO for the limit at which a node evicts or refuses writes. */
struct limit_fields {
    const char *option, *effective, *used;
};

static struct limit_fields fields_of(struct slice info)
{
    return number_of(info, "max_data") != 0
               ? (struct limit_fields){ "max_data", "max_data_effective", "max_data_used" }
               : (struct limit_fields){ "maxmemory", "maxmemory_effective", "maxmemory_used" };
}

/* UINT64_MAX: the node does not evict, or does not tell. */
static uint64_t room_of(struct slice info, bool may_fill)
{
    uint64_t limit = number_of(info, fields_of(info).effective);
    uint64_t used = 0;
    if (slice_equal_nocase(cli_info_field(info, "maxmemory_policy"), "noeviction") || limit == 0 ||
        !text_to_u64(cli_info_field(info, fields_of(info).used), &used)) {
        return UINT64_MAX;
    }
    limit -= may_fill ? 0 : limit / RESERVE_PART;
    return limit > used ? limit - used : 0;
}

/* A text for each node, after its name if there are several.  A node leaves out a section that it
 * does not know.  NULL: load->error. */
static const struct cli_reply *info_ask(struct cli_load *load, const char *section)
{
    const struct slice args[] = { slice_from("INFO"), slice_from(section), slice_from("tier"),
                                  slice_from("ON"), slice_from("ALL") };
    const struct cli_reply *reply = load_ask(load, 0, args, 5);
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        reply = load_ask(load, 0, args, 3);
    }
    return reply;
}

static bool room_ask(struct headroom *headroom, struct cli_load *load, uint64_t *out)
{
    const struct cli_reply *reply = info_ask(load, "memory");
    *out = UINT64_MAX;
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        uint64_t room = room_of(cli_text(reply, i), headroom->may_fill);
        *out = room < *out ? room : *out;
    }
    return reply != NULL;
}

/* What a collection takes in memory, found by building it. */
static uint64_t collection_bytes(const struct rdb_record *record)
{
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    struct rdb_form form;
    struct rdb_loaded loaded;
    if (load_form(record, &form) != RDB_OK) {
        return 0;
    }
    uint64_t bytes = rdb_load(&loaded, &reader, form) == RDB_OK ? loaded.memory_bytes : 0;
    rdb_unload(&loaded);
    return bytes != 0 ? bytes : record->value.size;
}

bool headroom_take(struct headroom *headroom, struct cli_load *load,
                   const struct rdb_record *record)
{
    uint64_t cost = KEY_COST_BYTES + record->key.size +
                    record->value.size * (record->form == 0 ? 1 : COLLECTION_FACTOR);
    uint64_t room = 0;
    if (cost <= headroom->credit_bytes) {
        headroom->credit_bytes -= cost;
        return true;
    }
    if (!cli_load_finish(load) || !room_ask(headroom, load, &room)) {
        return false;
    }
    if (cost > room && record->form != 0 && !headroom->may_fill) {
        cost = KEY_COST_BYTES + record->key.size + collection_bytes(record);
    }
    uint64_t least = record->key.size + (record->form == 0 ? record->value.size : 0);
    if ((headroom->may_fill ? least : cost) > room) {
        return headroom_report(headroom, load) &&
               cli_fail(load->error, "the cluster is about to evict keys: raise its maxmemory or "
                                     "max-data, or add --allow-eviction");
    }
    headroom->credit_bytes = room > cost ? (room - cost) / CREDIT_PART : 0;
    return true;
}

/* ── room above maxmemory ────────────────────────────────────────────────────────────────────── */

static bool room_send(struct cli_load *load, uint64_t ms)
{
    char text[TEXT_I64_BYTES_MAX];
    const struct slice args[] = { slice_from("STANDBY"), slice_from("ROOM"),
                                  slice_make(text, text_from_u64(ms, text)) };
    const struct cli_reply *reply = load_ask(load, 0, args, ARRAY_COUNT(args));
    return reply != NULL && reply->nodes[0].kind != CLI_ERROR;
}

/* Without room that is lent, as far as INFO tells; 0: none. */
static uint64_t limit_of(struct slice info)
{
    uint64_t option = number_of(info, fields_of(info).option);
    uint64_t effective = number_of(info, fields_of(info).effective);
    return option != 0 && option < effective ? option : effective;
}

void headroom_borrow(struct headroom *headroom, struct cli_load *load, uint64_t fitted_bytes)
{
    const struct cli_reply *reply = info_ask(load, "memory");
    bool has_limit = false;
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        uint64_t limit = limit_of(cli_text(reply, i));
        bool evicts = room_of(cli_text(reply, i), /* may_fill= */ true) != UINT64_MAX;
        if (evicts && (fitted_bytes == 0 || limit < fitted_bytes)) {
            return;
        }
        has_limit |= limit != 0;
    }
    if (has_limit && room_send(load, STANDBY_ROOM_MS_MAX)) {
        headroom->borrowed_ms = client_now_ms();
        headroom->may_fill = true;
    }
}

void headroom_renew(struct headroom *headroom, struct cli_load *load)
{
    if (headroom->borrowed_ms != 0 && client_now_ms() - headroom->borrowed_ms > RENEW_MS) {
        headroom->borrowed_ms = client_now_ms();
        (void)room_send(load, STANDBY_ROOM_MS_MAX);
    }
}

void headroom_return(struct headroom *headroom, struct cli_load *load)
{
    const struct cli_reply *reply = headroom->borrowed_ms != 0 ? info_ask(load, "memory") : NULL;
    uint64_t excess = 0;
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        uint64_t limit = limit_of(cli_text(reply, i));
        uint64_t used = number_of(cli_text(reply, i), fields_of(cli_text(reply, i)).used);
        excess = limit != 0 && used > limit + excess ? used - limit : excess;
    }
    if (reply != NULL && room_send(load, 0) && excess > 0) {
        printf("full: a node is %.1f MB above its limit, and now evicts or refuses writes\n",
               (double)excess / 1e6);
    }
}

/* ── what is evicted all the same ────────────────────────────────────────────────────────────── */

struct evictions {
    uint64_t node; /* the hash of its name */
    uint64_t keys;
};

/* False: that part of the reply is no node's text. */
static bool evictions_read(const struct cli_reply *reply, uint32_t at, struct evictions *out)
{
    out->node = at > 0 ? hash_key(cli_text(reply, at - 1), 0) : 0;
    return text_to_u64(cli_info_field(cli_text(reply, at), "evicted_keys"), &out->keys);
}

bool headroom_begin(struct headroom *headroom, struct cli_load *load)
{
    const struct cli_reply *reply = info_ask(load, "stats");
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        (void)fprintf(
            stderr,
            "minidb-cli: without INFO, the restore cannot tell whether the cluster evicts: %.*s\n",
            (int)cli_text(reply, 0).size, cli_text(reply, 0).data);
    }
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        struct evictions now;
        if (evictions_read(reply, i, &now)) {
            buffer_append(&headroom->before, &now, sizeof(now));
        }
    }
    return reply != NULL;
}

/* A node that has restarted counts from 0.  One that did not answer at first is left out. */
static uint64_t evictions_since(const struct headroom *headroom, struct evictions now)
{
    struct evictions then;
    for (size_t at = 0; at < headroom->before.size; at += sizeof(then)) {
        memcpy(&then, headroom->before.data + at, sizeof(then));
        if (then.node == now.node) {
            return now.keys >= then.keys ? now.keys - then.keys : now.keys;
        }
    }
    return 0;
}

bool headroom_report(struct headroom *headroom, struct cli_load *load)
{
    const struct cli_reply *reply = info_ask(load, "stats");
    uint64_t keys = 0;
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        struct evictions now;
        keys += evictions_read(reply, i, &now) ? evictions_since(headroom, now) : 0;
    }
    if (keys > 0) {
        printf("evicted: %" PRIu64 " keys during the restore, which may be restored ones; a higher "
               "limit keeps them\n",
               keys);
    }
    return reply != NULL;
}

void headroom_free(struct headroom *headroom)
{
    buffer_free(&headroom->before);
}

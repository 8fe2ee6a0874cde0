/*
 * headroom.c — see headroom.h.
 */
#include "cli/archive/headroom.h"

#include <stdio.h>

enum {
    KEY_COST_BYTES = 128,
    COLLECTION_FACTOR = 4, /* bytes in memory for one in a file, about */
    RESERVE_PART = 16,     /* of the limit stays free */
    CREDIT_PART = 4,       /* of the rest is spent at a time */
};

static struct slice field_of(struct slice info, const char *name)
{
    const char *at = memmem(info.data, info.size, name, strlen(name));
    const char *end = at != NULL ? memchr(at, '\r', info.size - (size_t)(at - info.data)) : NULL;
    return end != NULL ? slice_make(at + strlen(name), (size_t)(end - at) - strlen(name))
                       : slice_from("");
}

/* UINT64_MAX: the node does not evict, or does not tell. */
static uint64_t room_of(struct slice info, bool may_fill)
{
    uint64_t limit = 0;
    uint64_t used = 0;
    if (slice_equal_nocase(field_of(info, "\nmaxmemory_policy:"), "noeviction") ||
        !text_to_u64(field_of(info, "\nmaxmemory_effective:"), &limit) || limit == 0 ||
        !text_to_u64(field_of(info, "\nmaxmemory_used:"), &used)) {
        return UINT64_MAX;
    }
    limit -= may_fill ? 0 : limit / RESERVE_PART;
    return limit > used ? limit - used : 0;
}

static bool room_ask(struct cli_load *load, bool may_fill, uint64_t *out)
{
    const struct slice args[] = { slice_from("INFO"), slice_from("memory"), slice_from("ON"),
                                  slice_from("ALL") };
    const struct cli_reply *reply = load_ask(load, 0, args, 4);
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        reply = load_ask(load, 0, args, 2);
    }
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        (void)fprintf(
            stderr,
            "minidb-cli: without INFO, the restore cannot stop before the cluster evicts: %.*s\n",
            (int)cli_text(reply, 0).size, cli_text(reply, 0).data);
    }
    *out = UINT64_MAX;
    for (uint32_t i = 0; reply != NULL && i < reply->count; i++) {
        uint64_t room = room_of(cli_text(reply, i), may_fill);
        *out = room < *out ? room : *out;
    }
    return reply != NULL;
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
    if (!cli_load_finish(load) || !room_ask(load, headroom->may_fill, &room)) {
        return false;
    }
    uint64_t least = record->key.size + (record->form == 0 ? record->value.size : 0);
    if ((headroom->may_fill ? least : cost) > room) {
        return cli_fail(load->error, "the cluster is about to evict keys: raise its maxmemory, or "
                                     "add --allow-eviction");
    }
    headroom->credit_bytes = room > cost ? (room - cost) / CREDIT_PART : 0;
    return true;
}

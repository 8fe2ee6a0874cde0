/*
 * cmd_sentinel.c — SENTINEL: every node answers as one, so that clients find another node when
 * theirs has died.
 *
 * Any node takes writes, so "master" only says where they are quickest: at the leader of the first
 * partition.  While there is none, or it is out of reach, a node names itself; there requests wait
 * for the election.  A node that is without a majority or cut off from a leader does not name
 * itself: it names nobody, and clients ask the next one.  All other members are both replicas and
 * sentinels.
 *
 * Nodes do not know each other's ports for TLS.  So a client that has come by another port than the
 * announced one is told of this node alone, with the port that it came by.
 *
 * Read next: node/sentinel.h (+switch-master).
 */
#include "base/text.h"
#include "command/admin/admin.h"

#include <stdio.h>

/* The cluster as one client is told of it. */
struct view {
    uint32_t count;
    struct host_member members[HOST_REPLICAS_MAX];
    uint32_t self, master;
    bool is_down; /* the master would be this node, which cannot serve */
    uint64_t term;
};

static bool is_wildcard(const char *host)
{
    return host[0] == '\0' || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

/* Makes this node's address one that the client can use; false: it has come by another port. */
static bool address_fit(struct host_member *self, const struct conn_info *info)
{
    const char *local = info->local_address;
    const char *colon = strrchr(local, ':');
    uint64_t port = self->port;
    if (colon == NULL || !text_to_u64(slice_from(colon + 1), &port)) {
        return true;
    }
    if (is_wildcard(self->host)) {
        int brackets = local[0] == '[';
        (void)snprintf(self->host, sizeof(self->host), "%.*s", (int)(colon - local) - 2 * brackets,
                       local + brackets);
    }
    bool is_announced = port == self->port;
    self->port = (uint32_t)port;
    return is_announced;
}

static void view_take(const struct command_ctx *ctx, struct view *view)
{
    struct host *host = ctx->host;
    struct host_partition first;
    host->partition(host, 0, &first);
    *view = (struct view){ .master = UINT32_MAX, .term = first.term };
    uint32_t count = host->member_count(host);
    for (uint32_t at = 0; at < count && view->count < HOST_REPLICAS_MAX; at++) {
        struct host_member *member = &view->members[view->count];
        host->member(host, at, member);
        view->self = member->is_self ? view->count : view->self;
        if ((int32_t)at == first.leader && member->is_linked) {
            view->master = view->count;
        }
        /* Of a large cluster some are named, and two places are kept: for self and the master. */
        bool has_room = count <= HOST_REPLICAS_MAX || view->count + 2 < HOST_REPLICAS_MAX;
        view->count += member->is_self || view->master == view->count ||
                       (has_room && strcmp(member->state, "LEFT") != 0);
    }
    struct host_member *self = &view->members[view->self];
    view->is_down = view->master == UINT32_MAX && self->no_majority_since[0] != '\0';
    view->master = view->master == UINT32_MAX ? view->self : view->master;
    if (!address_fit(self, conn_info(ctx->conn))) {
        view->members[0] = *self;
        view->count = 1;
        view->self = view->master = 0;
    }
    view->is_down |= view->members[view->master].is_cut_off;
}

static bool is_ours(const struct command_ctx *ctx)
{
    return slice_equal(ctx->argv[2], slice_from(ctx->host->sentinel_master_name));
}

/* False when the error has been written. */
static bool view_of_named(struct command_ctx *ctx, struct view *view)
{
    if (!is_ours(ctx)) {
        reply_error(ctx->reply, "ERR No such master with that name");
        return false;
    }
    view_take(ctx, view);
    return true;
}

static uint32_t majority_of(const struct view *view)
{
    return view->count / 2 + 1;
}

/* ── instances ───────────────────────────────────────────────────────────────────────────────── */

/* Sentinel writes its numbers as text. */
static void field_number(struct reply *reply, const char *name, uint64_t value)
{
    char text[TEXT_I64_BYTES_MAX];
    reply_text(reply, name);
    reply_bulk(reply, slice_make(text, text_from_u64(value, text)));
}

/* The fields that all kinds have; `more` follow. */
static void instance_begin(struct reply *reply, const struct host_member *member, const char *name,
                           const char *flags, uint32_t more)
{
    char id[ADMIN_SLOT_ID_BYTES];
    admin_slot_id(member->number, id);
    reply_map(reply, 5 + more);
    reply_field_text(reply, "name", name != NULL ? name : id);
    reply_field_text(reply, "ip", member->host);
    field_number(reply, "port", member->port);
    reply_field_text(reply, "runid", id);
    reply_field_text(reply, "flags", flags);
}

static void reply_master(struct command_ctx *ctx, const struct view *view)
{
    struct reply *reply = ctx->reply;
    instance_begin(reply, &view->members[view->master], ctx->host->sentinel_master_name,
                   view->is_down ? "s_down,o_down,master" : "master", 5);
    reply_field_text(reply, "role-reported", "master");
    field_number(reply, "config-epoch", view->term);
    field_number(reply, "num-slaves", view->count - 1);
    field_number(reply, "num-other-sentinels", view->count - 1);
    field_number(reply, "quorum", majority_of(view));
}

void sentinel_masters_command(struct command_ctx *ctx)
{
    struct view view;
    view_take(ctx, &view);
    reply_array(ctx->reply, 1);
    reply_master(ctx, &view);
}

void sentinel_master_command(struct command_ctx *ctx)
{
    struct view view;
    if (view_of_named(ctx, &view)) {
        reply_master(ctx, &view);
    }
}

void sentinel_address_command(struct command_ctx *ctx)
{
    struct view view;
    view_take(ctx, &view);
    if (!is_ours(ctx) || view.is_down) {
        reply_null_array(ctx->reply);
        return;
    }
    const struct host_member *master = &view.members[view.master];
    char port[TEXT_I64_BYTES_MAX];
    reply_array(ctx->reply, 2);
    reply_text(ctx->reply, master->host);
    reply_bulk(ctx->reply, slice_make(port, text_from_u64(master->port, port)));
}

void sentinel_replicas_command(struct command_ctx *ctx)
{
    struct view view;
    if (!view_of_named(ctx, &view)) {
        return;
    }
    struct reply *reply = ctx->reply;
    const struct host_member *master = &view.members[view.master];
    reply_array(reply, view.count - 1);
    for (uint32_t i = 0; i < view.count; i++) {
        const struct host_member *member = &view.members[i];
        if (i != view.master) {
            instance_begin(reply, member, member->address,
                           member->is_linked ? "slave" : "s_down,slave,disconnected", 4);
            reply_field_text(reply, "role-reported", "slave");
            reply_field_text(reply, "master-link-status", member->is_linked ? "ok" : "err");
            reply_field_text(reply, "master-host", master->host);
            field_number(reply, "master-port", master->port);
        }
    }
}

void sentinel_sentinels_command(struct command_ctx *ctx)
{
    struct view view;
    if (!view_of_named(ctx, &view)) {
        return;
    }
    reply_array(ctx->reply, view.count - 1);
    for (uint32_t i = 0; i < view.count; i++) {
        const struct host_member *member = &view.members[i];
        if (i != view.self) {
            instance_begin(ctx->reply, member, NULL,
                           member->is_linked ? "sentinel" : "s_down,sentinel,disconnected", 0);
        }
    }
}

void sentinel_myid_command(struct command_ctx *ctx)
{
    struct view view;
    char id[ADMIN_SLOT_ID_BYTES];
    view_take(ctx, &view);
    admin_slot_id(view.members[view.self].number, id);
    reply_text(ctx->reply, id);
}

void sentinel_ckquorum_command(struct command_ctx *ctx)
{
    struct view view;
    if (!view_of_named(ctx, &view)) {
        return;
    }
    uint32_t usable = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        usable += view.members[i].is_linked;
    }
    if (usable < majority_of(&view)) {
        reply_errorf(ctx->reply, "NOQUORUM %u usable Sentinels, and a majority is %u", usable,
                     majority_of(&view));
        return;
    }
    char text[64];
    (void)snprintf(text, sizeof(text), "OK %u usable Sentinels, which are a majority", usable);
    reply_status(ctx->reply, text);
}

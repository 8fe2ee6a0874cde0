/*
 * client_info_format.c — see client_info_format.h.
 */
#include "services/acl/client_info_format.h"

#include "network/server/transaction.h"
#include "services/acl/user.h"
#include "services/common/subscription_topics.h"

#include <inttypes.h>

bool admin_client_text_ok(struct slice text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '!' || text.data[i] > '~') {
            return false;
        }
    }
    return true;
}

bool admin_client_name_check(struct command_ctx *ctx, struct slice name)
{
    if (!admin_client_text_ok(name)) {
        return args_refuse(
            ctx, "ERR Client names cannot contain spaces, newlines or special characters.");
    }
    if (name.size > CLIENT_NAME_BYTES_MAX) {
        reply_errorf(ctx->reply, "ERR Client names cannot be longer than %d bytes.",
                     (int)CLIENT_NAME_BYTES_MAX);
        return false;
    }
    return true;
}

void admin_client_name_set(struct conn_info *info, struct slice name)
{
    info->settings.name.size = 0;
    buffer_append_slice(&info->settings.name, name);
}

bool admin_client_uses(const struct conn_info *info, const char *library)
{
    /* Only the start of the library name is compared, because frameworks append their own names to
     * it. */
    struct slice name = slice_from(library);
    return info->settings.lib_name.size >= name.size &&
           memcmp(info->settings.lib_name.data, name.data, name.size) == 0;
}

static uint32_t subscriptions_of(const struct conn_info *info, enum topic_kind kind)
{
    return info->subscriber != NULL ? info->subscriber->counts[kind] : 0;
}

static void append_push_flags(struct buffer *out, const struct subscriber *subscriber)
{
    if (subscriber != NULL) {
        buffer_append_text(out, subscriber->counts[TOPIC_MONITOR] > 0 ? "O" : "");
        buffer_append_text(out, subscriber_has_channels(subscriber) ? "P" : "");
        buffer_append_text(out, tracking_is_on(subscriber) ? "t" : "");
        buffer_append_text(out, (subscriber->tracking & TRACKING_BROKEN) != 0 ? "R" : "");
        buffer_append_text(out, (subscriber->tracking & TRACKING_BCAST) != 0 ? "B" : "");
    }
}

void admin_client_flags(struct buffer *out, const struct conn_info *info)
{
    size_t flags_at = out->size;
    append_push_flags(out, info->subscriber);
    buffer_append_text(out, info->handshake.is_replica ? "S" : "");
    buffer_append_text(out, info->is_blocked ? "b" : "");
    buffer_append_text(out, info->port_kind == PORT_UNIX ? "U" : "");
    buffer_append_text(out, info->settings.read_only ? "r" : "");
    buffer_append_text(out, transaction_is_open(info) ? "x" : "");
    buffer_append_text(out, info->settings.no_evict ? "e" : "");
    buffer_append_text(out, info->settings.no_touch ? "T" : "");
    if (out->size == flags_at) {
        buffer_append_byte(out, 'N');
    }
}

/* Appends `text` only if it is printable.  Names are checked when they are set; this second check
 * guarantees one line for each client. */
static void append_clean(struct buffer *out, struct slice text)
{
    if (admin_client_text_ok(text)) {
        buffer_append_slice(out, text);
    }
}

void admin_client_describe(struct buffer *out, struct conn *conn, uint64_t now_ms)
{
    const struct conn_info *info = conn_info(conn);
    struct conn_bytes bytes = conn_bytes(conn);
    uint64_t age_s = now_ms > info->created_ms ? (now_ms - info->created_ms) / 1000 : 0;
    uint64_t idle_s = now_ms > info->active_ms ? (now_ms - info->active_ms) / 1000 : 0;
    buffer_printf(out, "id=%" PRIu64 " addr=%s laddr=%s fd=%d name=", info->id, info->address,
                  info->local_address, info->descriptor);
    append_clean(out, buffer_slice(&info->settings.name));
    buffer_printf(out, " age=%" PRIu64 " idle=%" PRIu64 " flags=", age_s, idle_s);
    admin_client_flags(out, info);
    bool is_pending = bytes.output > 0;
    const struct transaction *transaction = info->transaction;
    bool is_open = transaction_is_open(info);
    buffer_printf(
        out, " db=%u sub=%u psub=%u ssub=%u multi=%d qbuf=%u qbuf-free=0 argv-mem=%u",
        info->settings.database,
        subscriptions_of(info, TOPIC_CHANNEL) + subscriptions_of(info, TOPIC_SENTINEL_CHANNEL),
        subscriptions_of(info, TOPIC_PATTERN) + subscriptions_of(info, TOPIC_SENTINEL_PATTERN),
        subscriptions_of(info, TOPIC_SHARD_CHANNEL), is_open ? (int)transaction->calls : -1,
        bytes.input, bytes.waiting);
    buffer_printf(out, " multi-mem=%zu rbs=0 rbp=0 obl=0 oll=%u omem=%u tot-mem=%" PRIu64,
                  transaction == NULL ? 0 : transaction->queue.capacity, info->owed, bytes.output,
                  (uint64_t)bytes.input + bytes.output + bytes.waiting);
    buffer_printf(out, " events=%s cmd=%s user=%s redir=%" PRId64 " resp=%d lib-name=",
                  is_pending ? "rw" : "r", info->last_command == NULL ? "NULL" : info->last_command,
                  info->login.user != NULL ? info->login.user->name : "default",
                  tracking_redirect_id(info->subscriber), info->protocol == PROTOCOL_RESP3 ? 3 : 2);
    append_clean(out, buffer_slice(&info->settings.lib_name));
    buffer_append_text(out, " lib-ver=");
    append_clean(out, buffer_slice(&info->settings.lib_version));
    buffer_printf(out, " tot-net-in=%" PRIu64 " tot-net-out=%" PRIu64 " tot-cmds=%" PRIu64 "\n",
                  info->bytes_in, info->bytes_out, conn_requests_begun(conn));
}

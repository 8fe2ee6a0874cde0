/*
 * snapshot_transfer_send.c — the end of a transfer that is asked for a group, and sends it.
 */
#include "base/crc32c.h"
#include "base/endian.h"
#include "io/log.h"
#include "partition/group_aux.h"
#include "partition/snapshot_transfer_internal.h"
#include "replication/consensus.h"
#include "storage/snapshot_block.h"

struct sending *sending_of(struct snapshot_transfers *transfers, uint64_t link)
{
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        if (transfers->sendings[i].link == link) {
            return &transfers->sendings[i];
        }
    }
    return NULL;
}

void sending_end(struct snapshot_transfers *transfers, struct sending *sending)
{
    buffer_free(&sending->block);
    if (sending->view != NULL) {
        kv_view_end(sending->view);
    }
    *sending = (struct sending){ 0 };
    transfers->stats.sending--;
}

static void refuse(struct snapshot_transfers *transfers, uint64_t link, const char *reason)
{
    size_t size = strlen(reason);
    char *to = peers_frame_begin(transfers->peers, link, PEER_FRAME_SNAPSHOT_REFUSED, size);
    if (to != NULL) {
        memcpy(to, reason, size);
        peers_frame_end(transfers->peers, link, size);
    }
    peers_close_after_flush(transfers->peers, link);
}

/* The group's views are few: one is for this node's own snapshot and one for a backup, the others
 * are for peers. */
static bool has_view_left(const struct snapshot_transfers *transfers, uint32_t group)
{
    uint32_t open = 2;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        open += transfers->sendings[i].link != 0 && transfers->sendings[i].group == group;
    }
    return open < KV_VIEWS_MAX;
}

static void write_aux(const struct snapshot_transfers *transfers, const struct replica *replica,
                      struct buffer *out)
{
    if (replica->group == GROUP_META) {
        members_encode(transfers->members, out);
    } else {
        group_aux_encode(&replica->applied_config, &transfers->shard->sessions[replica->group],
                         out);
    }
}

static void sending_begin(struct snapshot_transfers *transfers, uint64_t link, uint64_t to_node,
                          struct replica *replica)
{
    struct buffer aux = { 0 };
    struct sending *sending = sending_of(transfers, /* a free one: */ 0);
    write_aux(transfers, replica, &aux);
    char *to = peers_frame_begin(transfers->peers, link, PEER_FRAME_SNAPSHOT_BEGIN,
                                 BEGIN_HEADER_BYTES + aux.size);
    if (to == NULL) {
        buffer_free(&aux);
        peers_close(transfers->peers, link);
        return;
    }
    store_u16(to, (uint16_t)replica->group);
    store_u64(to + 2, replica->applied);
    store_u64(to + 10, replica->applied_term);
    store_u64(to + 18,
              replica->group != GROUP_META ? transfers->shard->groups[replica->group].time_ms : 0);
    memcpy(to + BEGIN_HEADER_BYTES, aux.data, aux.size);
    peers_frame_end(transfers->peers, link, BEGIN_HEADER_BYTES + aux.size);
    buffer_free(&aux);
    *sending = (struct sending){
        .link = link,
        .to = to_node,
        .group = replica->group,
        .deadline_ns = stall_ns(transfers),
    };
    transfers->stats.sending++;
    log_event(transfers->log, LOG_DEBUG, "snapshot_sending", LOG_U64("group", replica->group));
    if (replica->group != GROUP_META) {
        sending->view = kv_view_begin(transfers->shard->keyspace.partitions[replica->group]);
    }
}

/* What it has applied may be incomplete. */
static bool is_damaged(const struct snapshot_transfers *transfers, const struct replica *replica)
{
    return replica->group != GROUP_META && transfers->shard->groups[replica->group].is_damaged;
}

void sending_on_ask(struct snapshot_transfers *transfers, const struct peer_event *event)
{
    struct replica *replica = NULL;
    if (event->body.size == 10) {
        replica = consensus_replica(transfers->consensus, load_u16(event->body.data));
    }
    if (replica == NULL || sending_of(transfers, event->link) != NULL) {
        peers_close(transfers->peers, event->link);
    } else if (replica->applied < load_u64(event->body.data + 2) ||
               is_damaged(transfers, replica)) {
        refuse(transfers, event->link, "this replica is behind as well");
    } else if (sending_of(transfers, /* a free one: */ 0) == NULL ||
               !has_view_left(transfers, replica->group)) {
        refuse(transfers, event->link, "too many transfers are under way");
    } else {
        sending_begin(transfers, event->link, event->number, replica);
    }
}

static void send_end(struct snapshot_transfers *transfers, struct sending *sending)
{
    char *to = peers_frame_begin(transfers->peers, sending->link, PEER_FRAME_SNAPSHOT_END, 16);
    if (to == NULL) {
        return; /* again in the next step */
    }
    store_u64(to, sending->entries);
    store_u64(to + 8, sending->digest);
    peers_frame_end(transfers->peers, sending->link, 16);
    sending->is_ended = true;
    transfers->stats.sent++;
    log_event(transfers->log, LOG_DEBUG, "snapshot_sent", LOG_U64("group", sending->group));
}

/* Sends so much more of the block; the last frame says how many entries it holds.  False: the link
 * takes nothing. */
static bool block_send(struct snapshot_transfers *transfers, struct sending *sending,
                       struct slice block, size_t size)
{
    bool is_last = sending->block_at + size == block.size;
    size_t head = is_last ? BLOCK_HEADER_BYTES : 0;
    char *to = peers_frame_begin(transfers->peers, sending->link,
                                 is_last ? PEER_FRAME_SNAPSHOT_BLOCK : PEER_FRAME_SNAPSHOT_PIECE,
                                 head + size);
    if (to == NULL) {
        return false;
    }
    if (is_last) {
        store_u32(to, sending->block_entries);
    }
    memcpy(to + head, block.data + sending->block_at, size);
    peers_frame_end(transfers->peers, sending->link, head + size);
    sending->block_at += size;
    sending->deadline_ns = stall_ns(transfers);
    sending->bytes += size;
    transfers->stats.bytes_out += size;
    rate_limiter_take(&transfers->limiter, size);
    return true;
}

/* More of a block that is larger than a frame. */
static void piece_step(struct snapshot_transfers *transfers, struct sending *sending)
{
    size_t left = sending->block.size - sending->block_at;
    struct slice block = buffer_slice(&sending->block);
    if (!block_send(transfers, sending, block, left < PIECE_BYTES ? left : PIECE_BYTES)) {
        peers_close(transfers->peers, sending->link); /* DOWN follows */
        sending->is_ended = true;
    } else if (sending->block_at == sending->block.size) {
        buffer_free(&sending->block);
    }
}

/* Sends a block, or the end. */
void sending_step(struct snapshot_transfers *transfers, struct sending *sending, uint64_t now_ns)
{
    if (sending->is_ended || !rate_limiter_allows(&transfers->limiter, now_ns) ||
        peers_queued_bytes(transfers->peers, sending->link) > LINK_QUEUE_BYTES) {
        return;
    }
    if (UNLIKELY(sending->block.size > 0)) {
        piece_step(transfers, sending);
        return;
    }
    if (sending->view == NULL) {
        send_end(transfers, sending);
        return;
    }
    struct buffer block = { 0 };
    uint32_t entries = 0;
    bool has_more =
        snapshot_block_fill(sending->view, BLOCK_ENTRIES, SNAPSHOT_BLOCK_BYTES, &block, &entries);
    sending->entries += entries;
    sending->block_entries = entries;
    sending->block_at = 0;
    if (entries > 0) {
        sending->digest = digest_add(sending->digest, crc32c(0, block.data, block.size));
    }
    if (UNLIKELY(block.size > BLOCK_WHOLE_BYTES_MAX)) {
        sending->block = block; /* piece by piece from now on */
        block = (struct buffer){ 0 };
    } else if (entries > 0 && !block_send(transfers, sending, buffer_slice(&block), block.size)) {
        peers_close(transfers->peers, sending->link); /* DOWN follows */
        sending->is_ended = true;
    }
    buffer_free(&block);
    if (!has_more) {
        kv_view_end(sending->view);
        sending->view = NULL;
    }
}

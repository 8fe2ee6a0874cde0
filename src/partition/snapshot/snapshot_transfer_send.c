/*
 * snapshot_transfer_send.c — the sending side of a snapshot transfer, which streams a partition to
 * the node that has asked for it.
 */
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/memory_checksum.h"
#include "io/log.h"
#include "partition/catch_up/lagging_followers.h"
#include "partition/snapshot/group_aux.h"
#include "partition/snapshot/snapshot_transfer_internal.h"
#include "replication/consensus.h"
#include "storage/kv/logical_size.h"
#include "storage/snapshot/snapshot_block.h"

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
    buffer_free(&sending->gone);
    delta_giver_free(sending->giver);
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
    (void)peers_frame_send(transfers->peers, link, PEER_FRAME_SNAPSHOT_REFUSED,
                           slice_make(reason, size));
    peers_close_after_flush(transfers->peers, link);
}

/* Returns true if another transfer may open a point-in-time view of the partition.  Such views are
 * limited: one is reserved for this node's own snapshot, some for backups, and the rest are for
 * peers. */
bool transfers_have_view_left(const struct snapshot_transfers *transfers, uint32_t group)
{
    uint32_t open = 1 + READOUTS_SHARING_MAX;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        open += transfers->sendings[i].link != 0 && transfers->sendings[i].group == group;
        const struct fetch *fetch = &transfers->fetches[i];
        open += fetch->taker != NULL && fetch->partition == group;
    }
    return open < KV_VIEWS_MAX;
}

static void write_aux(const struct snapshot_transfers *transfers, const struct replica *replica,
                      uint32_t partition, struct buffer *out)
{
    if (partition == GROUP_META) {
        const struct buffer *users = transfers->consensus->users;
        meta_state_encode(transfers->members, users != NULL ? buffer_slice(users) : slice_from(""),
                          out);
    } else {
        struct group_place place = { transfers->consensus->layout, replica->applied_end };
        group_aux_encode_place(&place, out);
        group_aux_encode(&replica->applied_config, &transfers->shard->sessions[partition], out);
    }
}

/* Records that the node `to` is still fetching the partition's group, and has received `bytes` more
 * of it. */
static void copy_goes_on(struct snapshot_transfers *transfers, uint32_t partition, uint64_t to,
                         uint64_t bytes)
{
    struct replica *replica = consensus_replica(transfers->consensus, partition);
    if (replica == NULL) {
        return;
    }
    progress_add(transfers, replica->group, to, bytes);
    laggard_has_copied(&transfers->catch_up, replica, to,
                       snapshot_transfers_sent_bytes(transfers, replica->group, to));
}

static void sending_begin(struct snapshot_transfers *transfers, const struct peer_event *ask,
                          struct replica *replica, uint32_t partition)
{
    const struct keyspace *keyspace = &transfers->shard->keyspace;
    uint64_t link = ask->link;
    bool is_delta = (ask->flags & FLAG_DELTA) != 0 && partition != GROUP_META &&
                    kv_stats(keyspace->partitions[partition])->keys > 0;
    struct buffer aux = { 0 };
    struct sending *sending = sending_of(transfers, /* link 0 marks a free slot: */ 0);
    write_aux(transfers, replica, partition, &aux);
    char *to = peers_frame_begin(transfers->peers, link, PEER_FRAME_SNAPSHOT_BEGIN,
                                 BEGIN_HEADER_BYTES + aux.size);
    if (to == NULL) {
        buffer_free(&aux);
        peers_close(transfers->peers, link);
        return;
    }
    store_u16(to, (uint16_t)partition);
    store_u64(to + 2, replica->applied);
    store_u64(to + 10, replica->applied_term);
    store_u64(to + 18, partition != GROUP_META ? transfers->shard->groups[partition].time_ms : 0);
    memcpy(to + BEGIN_HEADER_BYTES, aux.data, aux.size);
    peers_frame_flags(transfers->peers, link, is_delta ? FLAG_DELTA : 0);
    peers_frame_end(transfers->peers, link, BEGIN_HEADER_BYTES + aux.size);
    buffer_free(&aux);
    uint64_t asked_index = load_u64(ask->body.data + 2);
    progress_note_ask(transfers, replica, ask->number, partition, asked_index);
    *sending = (struct sending){
        .link = link,
        .to = ask->number,
        .group = partition,
        .deadline_ns = stall_ns(transfers),
        .giver = is_delta ? delta_giver_new(keyspace->hash_seed) : NULL,
        .awaits_outline = is_delta,
    };
    transfers->stats.sending++;
    laggard_gets_partition(&transfers->catch_up, replica, ask->number, asked_index);
    log_event(transfers->log, LOG_DEBUG, "snapshot_sending", LOG_U64("group", partition));
    if (partition != GROUP_META) {
        sending->view = kv_view_begin(keyspace->partitions[partition]);
    }
}

/* Returns true if the partition cannot be sent, because it is damaged or is not at the log index
 * that its group has applied. */
static bool is_damaged(const struct snapshot_transfers *transfers, uint32_t partition)
{
    const struct shard *shard = transfers->shard;
    return partition != GROUP_META && (shard->groups[partition].is_damaged ||
                                       shard_applied(shard, partition) !=
                                           consensus_replica(shard->consensus, partition)->applied);
}

/* Returns true if the partition's replicas differ and no majority agrees.  It is not sent then,
 * because a copy would make this replica's version the majority, right or wrong. */
static bool is_disputed(const struct snapshot_transfers *transfers, uint32_t partition)
{
    return partition != GROUP_META && transfers->shard->groups[partition].disputed != 0;
}

/* Tells Raft that the log is committed up to the partition's snapshot.  A partition that is ahead
 * of its group can be sent only when the group has caught up with it. */
static void catch_up(struct snapshot_transfers *transfers, struct replica *replica,
                     uint32_t partition)
{
    if (partition != GROUP_META && !replica_is_whole(replica)) {
        const struct group *group = &transfers->shard->groups[partition];
        consensus_step(transfers->consensus, replica,
                       (struct raft_input){ .kind = RAFT_INPUT_COMMITTED,
                                            .committed = { group->base_index, group->base_term } });
    }
}

void sending_on_ask(struct snapshot_transfers *transfers, const struct peer_event *event)
{
    uint32_t partition = event->body.size == 10 ? load_u16(event->body.data) : GROUP_WIDE;
    bool is_one = partition < transfers->shard->keyspace.count || partition == GROUP_META;
    struct replica *replica = is_one ? consensus_replica(transfers->consensus, partition) : NULL;
    if (replica == NULL || sending_of(transfers, event->link) != NULL) {
        peers_close(transfers->peers, event->link);
    } else if (replica->applied < load_u64(event->body.data + 2) ||
               is_damaged(transfers, partition)) {
        refuse(transfers, event->link, "this replica is behind as well");
        catch_up(transfers, replica, partition);
    } else if (is_disputed(transfers, partition)) {
        refuse(transfers, event->link, "the replicas differ and no majority agrees: see VERIFY");
    } else if (sending_of(transfers, /* link 0 marks a free slot: */ 0) == NULL ||
               !transfers_have_view_left(transfers, partition)) {
        refuse(transfers, event->link, transfer_busy);
        copy_goes_on(transfers, partition, event->number, /* bytes= */ 0);
    } else {
        sending_begin(transfers, event, replica, partition);
    }
}

static void sending_break(struct snapshot_transfers *transfers, struct sending *sending)
{
    /* The sending is freed later, when the link's DOWN event arrives. */
    peers_close(transfers->peers, sending->link);
    sending->is_ended = true;
}

void sending_on_outline(struct snapshot_transfers *transfers, struct sending *sending,
                        const struct peer_event *event)
{
    struct slice body = event->body;
    if (!sending->awaits_outline || body.size < OUTLINE_HEADER_BYTES ||
        !delta_giver_outline(
            sending->giver, load_u64(body.data),
            slice_make(body.data + OUTLINE_HEADER_BYTES, body.size - OUTLINE_HEADER_BYTES))) {
        sending_break(transfers, sending);
        return;
    }
    sending->awaits_outline = (event->flags & FLAG_LAST) == 0;
    sending->deadline_ns = stall_ns(transfers);
}

static void send_end(struct snapshot_transfers *transfers, struct sending *sending)
{
    size_t size = sending->giver != NULL ? END_DELTA_BYTES : END_BYTES;
    char *to = peers_frame_begin(transfers->peers, sending->link, PEER_FRAME_SNAPSHOT_END, size);
    if (to == NULL) {
        /* The transfer's final frame cannot be queued now, so the next step tries again. */
        return;
    }
    store_u64(to, sending->entries);
    store_u64(to + 8, sending->digest);
    if (sending->giver != NULL) {
        store_u64(to + END_BYTES, delta_giver_digest(sending->giver));
        transfers->stats.deltas.sent++;
    }
    peers_frame_end(transfers->peers, sending->link, size);
    sending->is_ended = true;
    transfers->stats.sent++;
    if (sending->group != GROUP_META) {
        copy_goes_on(transfers, sending->group, sending->to,
                     kv_whole_bytes(transfers->shard->keyspace.partitions[sending->group]));
    }
    log_event(transfers->log, LOG_DEBUG, "snapshot_sent", LOG_U64("group", sending->group));
}

static void sending_count(struct snapshot_transfers *transfers, struct sending *sending,
                          size_t size)
{
    copy_goes_on(transfers, sending->group, sending->to, /* bytes= */ 0);
    sending->deadline_ns = stall_ns(transfers);
    sending->bytes += size;
    transfers->stats.bytes_out += size;
    rate_limiter_take(&transfers->limiter, size);
}

/* Sends the current snapshot block, or the next chunk of a large one.  The block's last frame says
 * how many entries it holds. */
static void block_send(struct snapshot_transfers *transfers, struct sending *sending)
{
    size_t left = sending->block.size - sending->block_at;
    bool is_last = left <= PIECE_BYTES;
    size_t size = is_last ? left : PIECE_BYTES;
    size_t head = is_last ? BLOCK_HEADER_BYTES : 0;
    char *to = peers_frame_begin(transfers->peers, sending->link,
                                 is_last ? PEER_FRAME_SNAPSHOT_BLOCK : PEER_FRAME_SNAPSHOT_PIECE,
                                 head + size);
    if (to == NULL) {
        sending_break(transfers, sending);
        return;
    }
    memcpy(to + head, sending->block.data + sending->block_at, size);
    sending->block_at += size;
    if (is_last) {
        store_u32(to, sending->block_entries);
        buffer_free(&sending->block);
        sending->block_at = 0;
        sending->block_entries = 0;
    }
    peers_frame_end(transfers->peers, sending->link, head + size);
    sending_count(transfers, sending, size);
}

static void gone_send(struct snapshot_transfers *transfers, struct sending *sending)
{
    size_t size = sending->gone.size;
    char *to = peers_frame_begin(transfers->peers, sending->link, PEER_FRAME_SNAPSHOT_GONE, size);
    if (to == NULL) {
        sending_break(transfers, sending);
        return;
    }
    if (size > 0) {
        memcpy(to, sending->gone.data, size);
    }
    peers_frame_end(transfers->peers, sending->link, size);
    sending->gone.size = 0;
    sending_count(transfers, sending, size);
}

/* Reads more of the partition's keys into the current block.  Returns false if all keys have been
 * read. */
static bool block_fill(struct snapshot_transfers *transfers, struct sending *sending)
{
    if (sending->giver == NULL) {
        return snapshot_block_fill(sending->view, BLOCK_ENTRIES, SNAPSHOT_BLOCK_BYTES,
                                   &sending->block, &sending->block_entries);
    }
    bool has_more = delta_giver_step(sending->giver, sending->view, &sending->block,
                                     &sending->block_entries, &sending->gone);
    if (has_more ? notes_are_due(transfers, &sending->gone, sending->deadline_ns)
                 : sending->gone.size > 0) {
        gone_send(transfers, sending);
    }
    return has_more;
}

bool sending_is_ready(const struct snapshot_transfers *transfers, const struct sending *sending)
{
    return sending->link != 0 && !sending->is_ended && !sending->awaits_outline &&
           peers_queued_bytes(transfers->peers, sending->link) <= LINK_QUEUE_BYTES &&
           (sending->view == NULL || sending->block_at > 0 || kv_view_is_ready(sending->view));
}

/* Reads more keys of the snapshot, and sends the block if it is full.  After the last block it
 * sends the END frame. */
static void sending_step(struct snapshot_transfers *transfers, struct sending *sending,
                         uint64_t now_ns)
{
    if (sending->is_ended || !rate_limiter_allows(&transfers->limiter, now_ns) ||
        !sending_is_ready(transfers, sending)) {
        return;
    }
    if (UNLIKELY(sending->block_at > 0)) {
        block_send(transfers, sending);
        return;
    }
    if (sending->view == NULL) {
        send_end(transfers, sending);
        return;
    }
    uint64_t broken = seals_broken;
    bool has_more = block_fill(transfers, sending);
    if (UNLIKELY(seals_broken != broken)) {
        /* The transfer is aborted on corrupt memory, because two wrong replicas would be a
         * majority. */
        sending_break(transfers, sending);
        return;
    }
    struct slice block = buffer_slice(&sending->block);
    bool is_full = sending->block_entries >= BLOCK_ENTRIES || block.size >= SNAPSHOT_BLOCK_BYTES;
    if (is_full || (!has_more && block.size > 0)) {
        sending->entries += sending->block_entries;
        sending->digest = digest_add(sending->digest, crc32c(0, block.data, block.size));
        block_send(transfers, sending);
    }
    if (!has_more) {
        kv_view_end(sending->view);
        sending->view = NULL;
    }
}

/* The transfers take turns at the rate limiter.  One that always went first would starve the
 * others, which would be given up as stalled. */
void sendings_step(struct snapshot_transfers *transfers, uint64_t now_ns)
{
    uint32_t first = transfers->sending_turn;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        uint32_t at = (first + i) % TRANSFERS_MAX;
        struct sending *sending = &transfers->sendings[at];
        uint64_t bytes = sending->bytes;
        if (sending->link != 0 && now_ns >= sending->deadline_ns) {
            sending_break(transfers, sending);
            sending->deadline_ns = stall_ns(transfers);
        } else if (sending->link != 0) {
            sending_step(transfers, sending, now_ns);
        }
        transfers->sending_turn = sending->bytes != bytes ? at + 1 : transfers->sending_turn;
    }
}

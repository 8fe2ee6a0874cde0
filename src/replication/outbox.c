/*
 * outbox.c — see outbox.h.
 */
#include "replication/outbox.h"

#include "network/peer/peers.h"
#include "replication/raft_wire.h"
#include "replication/replica.h"

enum { FRAME_BYTES = 1 << 20 }; /* larger outboxes leave at once */

/* NULL: more members than there can be, all with messages. */
static struct outbox *outbox_of(struct outboxes *outboxes, uint64_t node)
{
    for (uint32_t i = 0; i < outboxes->count; i++) {
        if (outboxes->items[i].node == node) {
            return &outboxes->items[i];
        }
    }
    uint32_t at = outboxes->count;
    if (at == MEMBERS_MAX) { /* members come and go */
        for (at = 0; at < MEMBERS_MAX && outboxes->items[at].bytes.size > 0;) {
            at++;
        }
    } else {
        outboxes->count++;
    }
    if (at == MEMBERS_MAX) {
        return NULL;
    }
    outboxes->items[at].node = node;
    return &outboxes->items[at];
}

static void outbox_send(struct outboxes *outboxes, struct outbox *outbox)
{
    struct peers *peers = outboxes->peers;
    uint64_t link = peers_link(peers, outbox->node, PEER_RAFT);
    char *to =
        link == 0 ? NULL : peers_frame_begin(peers, link, PEER_FRAME_RAFT, outbox->bytes.size);
    if (to != NULL) {
        memcpy(to, outbox->bytes.data, outbox->bytes.size);
        peers_frame_end(peers, link, outbox->bytes.size);
    }
    outbox->bytes.size = 0;
    if (outbox->bytes.capacity > FRAME_BYTES) {
        buffer_free(&outbox->bytes);
    }
}

void outboxes_post(struct outboxes *outboxes, const struct replica *replica,
                   const struct raft_message *message)
{
    struct outbox *outbox = outbox_of(outboxes, message->to);
    if (outbox == NULL) {
        return;
    }
    size_t size = RAFT_WIRE_HEAD_BYTES_MAX;
    for (uint32_t i = 0; i < message->entries_count; i++) {
        size +=
            RAFT_WIRE_ENTRY_HEAD_BYTES + replica_window_at(replica, message->index + 1 + i)->size;
    }
    if (outbox->bytes.size > 0 && outbox->bytes.size + size > FRAME_BYTES) {
        outbox_send(outboxes, outbox);
    }
    char *to = buffer_reserve(&outbox->bytes, size);
    char *end = to + raft_wire_head_write(message, to);
    for (uint32_t i = 0; i < message->entries_count; i++) {
        end += raft_wire_entry_write(replica_bytes(replica, message->index + 1 + i), end);
    }
    outbox->bytes.size += (size_t)(end - to);
}

void outboxes_send(struct outboxes *outboxes)
{
    for (uint32_t i = 0; i < outboxes->count; i++) {
        if (outboxes->items[i].bytes.size > 0) {
            outbox_send(outboxes, &outboxes->items[i]);
        }
    }
}

void outboxes_deinit(struct outboxes *outboxes)
{
    for (uint32_t i = 0; i < outboxes->count; i++) {
        buffer_free(&outboxes->items[i].bytes);
    }
}

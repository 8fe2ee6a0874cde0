/*
 * read_leases.c — see read_leases.h.
 */
#include "replication/read_leases.h"

#include "io/io.h"
#include "io/log.h"
#include "replication/consensus.h"

void read_leases_follow(struct consensus *consensus, bool is_willing)
{
    bool allowed = consensus->allows_leases;
    consensus->allows_leases =
        is_willing && !consensus->keeps_reads && !consensus->takes_no_entries;
    if (allowed && !consensus->allows_leases) {
        read_leases_return(consensus);
    }
}

/* Each message is sent in a frame of its own, because the keepalive thread may not use the event
 * loop's outboxes. */
void read_leases_return(struct consensus *consensus)
{
    struct peers *peers = consensus->peers;
    if (peers_is_framing(peers)) {
        return;
    }
    bool has_sent = false;
    for (uint32_t i = 0; i < consensus->count; i++) {
        struct raft_message message;
        if (!raft_lease_return(consensus->replicas[i]->raft, &message)) {
            continue;
        }
        uint64_t link = peers_link(peers, message.to, PEER_RAFT);
        char *to = link == 0
                       ? NULL
                       : peers_frame_begin(peers, link, PEER_FRAME_RAFT, RAFT_WIRE_HEAD_BYTES_MAX);
        if (to != NULL) {
            peers_frame_end(peers, link, raft_wire_head_write(&message, to));
            has_sent = true;
        }
    }
    if (has_sent) {
        peers_flush(peers);
    }
}

uint64_t read_leases_turn_ms(const struct consensus *consensus)
{
    uint64_t wall_ms = io_wall_ms(consensus->io) - (uint64_t)consensus->wall_error_ms;
    return wall_ms > consensus->wall_ms ? wall_ms - consensus->wall_ms : 0;
}

void read_leases_note_step(struct consensus *consensus, struct replica *replica)
{
    const struct raft_output *output = consensus->output;
    if (output->is_lease_taken) {
        const struct raft_message *grant = &consensus->message->message;
        replica->granted.leader_ms = grant->sent_ms != 0 ? grant->sent_ms + grant->commit : 0;
        replica->granted.own_ms = consensus->wall_ms;
    }
    if (UNLIKELY(output->barred_node != 0)) {
        log_event(
            consensus->log, LOG_INFO, "read_lease_barred", LOG_SELDOM, LOG_GROUP(replica->group),
            LOG_STR("node", members_id(consensus->members, output->barred_node)),
            LOG_STR("meaning", "it has delayed a write, and asks for a read index for a while"));
    }
}

/* The lease is not used if the local wall clock has jumped back or forward, because it then says
 * nothing about the leader's clock until the next grant.  Nor is it used if the leader sent no
 * time, which means that it wants the reads itself (consensus.keeps_reads). */
bool read_lease_holds(const struct consensus *consensus, const struct replica *replica,
                      struct leader_time *out_time)
{
    struct raft_read_lease lease = raft_read_lease(replica->raft);
    if (consensus->now_ms >= lease.until_ms || replica->granted.leader_ms == 0 ||
        replica->read_ms == 0) {
        return false;
    }
    uint64_t most_ms = raft_outlast_ms(replica->raft, consensus->now_ms - lease.asked_ms);
    uint64_t passed_ms = consensus->wall_ms - replica->granted.own_ms;
    if (consensus->wall_ms < replica->granted.own_ms || passed_ms > most_ms) {
        return false;
    }
    uint64_t granted_ms = replica->granted.leader_ms;
    *out_time = (struct leader_time){ granted_ms + passed_ms, granted_ms + most_ms };
    return true;
}

/* A new read id that no request waits for makes Raft ask for the next lease.  So a replica that
 * serves no reads holds no lease. */
void read_lease_use(const struct consensus *consensus, struct replica *replica)
{
    struct raft_read_lease lease = raft_read_lease(replica->raft);
    bool is_asking = replica->next_read_id > replica->confirmed_read_id;
    if (!is_asking && 2 * consensus->now_ms >= lease.asked_ms + lease.until_ms) {
        replica->lease_read_id = ++replica->next_read_id;
    }
}

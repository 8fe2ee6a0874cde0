/*
 * verify_mend.c — a wrong replica gets the right entries for exactly the keys that differ.
 *
 * Both stand at the same index of the log when that happens: the patient halts there, and this node
 * takes the entries as they are there, and goes on at once.  What comes later in the log finds the
 * same on both.
 */
#include "partition/verify_internal.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/seal.h"
#include "network/peers.h"
#include "partition/shard.h"
#include "storage/snapshot_block.h"

enum {
    PIECE_BYTES = 1 << 20, /* of one frame; and so much may wait on the link */
    PROGRESS_MS = 1000,    /* without any: the patient has gone on */
};

static void patient_free(struct verify_mending *mending)
{
    snapshot_pick_free(mending->pick);
    buffer_free(&mending->hashes);
    buffer_free(&mending->block);
    mending->pick = NULL;
    mending->block_at = 0;
    mending->entries = 0;
    mending->has_hashes = false;
    mending->is_ended = false;
}

void verify_mend_free(struct verify_mending *mending)
{
    patient_free(mending);
    mem_free(mending->findings);
    mending->findings = NULL;
}

bool verify_mend_next(struct verify *verify, struct verify_round *round)
{
    struct verify_mending *mending = &round->mending;
    patient_free(mending);
    if (mending->left == 0) {
        if (mending->mended > 0) { /* snapshots written meanwhile may hold what was wrong */
            (void)shard_propose_entry(verify->shard, round->look.group, ENTRY_NOOP,
                                      (struct slice){ 0 });
            verify->groups[round->look.group].retry_ms = 0; /* once more, to be sure */
        }
        return false;
    }
    mending->patient = (uint32_t)__builtin_ctz(mending->left);
    mending->left &= mending->left - 1;
    for (uint32_t i = 0; i < mending->findings_count; i++) {
        const struct repair_finding *finding = &mending->findings[i];
        if ((finding->wrong >> mending->patient & 1) != 0) {
            buffer_append(&mending->hashes, &finding->hash, sizeof(finding->hash));
        }
    }
    uint32_t voters = 1u << mending->patient;
    for (uint32_t i = 0; i < round->voters_count; i++) {
        voters |= (round->voters[i].node == verify_self(verify) ? 1u : 0u) << i;
    }
    round->look.mode = VERIFY_HOLD;
    round->look.node = repair_child(REPAIR_ROOT, round->leaf);
    round->look.mask = 0;
    verify_round_ask(verify, round, voters);
    return true;
}

/* This node has come to the index: what the patient is to get stays as it is now. */
static void pick(struct verify *verify, struct verify_round *round)
{
    struct verify_mending *mending = &round->mending;
    const struct kv *kv = verify->shard->keyspace.partitions[round->look.group];
    mending->pick = snapshot_pick_new();
    for (size_t at = 0; at < mending->hashes.size; at += sizeof(uint64_t)) {
        snapshot_pick_add(mending->pick, kv, load_u64(mending->hashes.data + at));
    }
    if (mending->is_of_answers) {
        sessions_encode(&verify->shard->sessions[round->look.group], &mending->block);
    }
    reader_end(&verify->reader, round->look.group, round->look.id);
}

/* False: the link takes nothing now. */
static bool send_part(struct verify *verify, struct verify_round *round, enum verify_part part,
                      struct slice body)
{
    uint64_t link = 0;
    uint64_t node = round->voters[round->mending.patient].node;
    char *to = verify_frame_begin(verify->peers, node, PEER_FRAME_VERIFY_MEND,
                                  VERIFY_MEND_BYTES + body.size, &link);
    if (to == NULL) {
        return false;
    }
    store_u64(to, round->look.id);
    store_u16(to + 8, (uint16_t)round->look.group);
    to[10] = (char)part;
    to[11] = 0;
    if (body.size > 0) {
        memcpy(to + VERIFY_MEND_BYTES, body.data, body.size);
    }
    peers_frame_end(verify->peers, link, VERIFY_MEND_BYTES + body.size);
    round->until_ms = verify->shard->timer_ms + PROGRESS_MS;
    return true;
}

static void send_end(struct verify *verify, struct verify_round *round)
{
    struct verify_mending *mending = &round->mending;
    struct verify_voter *patient = &round->voters[mending->patient];
    char totals[8];
    store_u32(totals, (uint32_t)(mending->hashes.size / sizeof(uint64_t)));
    store_u32(totals + 4, mending->entries);
    mending->is_ended = send_part(verify, round, VERIFY_PART_END, slice_make(totals, 8));
    patient->has_answered = !mending->is_ended; /* it will say whether it has worked */
}

/* A piece of what is on its way, or the end. */
static void send_more(struct verify *verify, struct verify_round *round)
{
    struct verify_mending *mending = &round->mending;
    uint64_t link = peers_link(verify->peers, round->voters[mending->patient].node, PEER_RAFT);
    if (peers_queued_bytes(verify->peers, link) > PIECE_BYTES) {
        return;
    }
    if (!mending->has_hashes) {
        mending->has_hashes =
            send_part(verify, round, VERIFY_PART_HASHES, buffer_slice(&mending->hashes));
        return;
    }
    if (mending->block_at == mending->block.size) {
        mending->block.size = 0;
        mending->block_at = 0;
        uint64_t broken = seals_broken;
        bool has_more =
            snapshot_pick_fill(mending->pick, PIECE_BYTES, &mending->block, &mending->entries);
        if (UNLIKELY(seals_broken != broken) && !MUTANT(MUT_MEND_SENDS_DAMAGE)) {
            round->until_ms = 0; /* the patient would seal it anew */
            return;
        }
        if (!has_more && mending->block.size == 0) {
            send_end(verify, round);
            return;
        }
    }
    size_t left = mending->block.size - mending->block_at;
    struct slice piece = slice_make(mending->block.data + mending->block_at,
                                    left < PIECE_BYTES ? left : PIECE_BYTES);
    enum verify_part part = mending->is_of_answers ? VERIFY_PART_ANSWERS : VERIFY_PART_ENTRIES;
    if (send_part(verify, round, part, piece)) {
        mending->block_at += piece.size;
    }
}

bool verify_mend_has_work(const struct verify *verify, const struct verify_round *round)
{
    const struct verify_mending *mending = &round->mending;
    if (LIKELY(mending->pick == NULL) || mending->is_ended ||
        !round->voters[mending->patient].has_answered) {
        return false;
    }
    uint64_t link = peers_link(verify->peers, round->voters[mending->patient].node, PEER_RAFT);
    return peers_queued_bytes(verify->peers, link) <= PIECE_BYTES;
}

static const struct verify_voter *self_of(const struct verify *verify,
                                          const struct verify_round *round)
{
    uint32_t at = 0;
    while (round->voters[at].node != verify_self(verify)) {
        at++;
        ASSERT(at < round->voters_count);
    }
    return &round->voters[at];
}

bool verify_mend_step(struct verify *verify, struct verify_round *round)
{
    struct verify_mending *mending = &round->mending;
    const struct verify_voter *patient = &round->voters[mending->patient];
    const struct verify_voter *self = self_of(verify, round);
    bool is_lost = !patient->is_asked || (patient->has_answered && !patient->seen.is_good) ||
                   (self->has_answered && !self->seen.is_good);
    if (is_lost || verify->shard->timer_ms >= round->until_ms) {
        return verify_mend_next(verify, round); /* the leaf is still suspected: again, later */
    }
    if (mending->pick == NULL && (self->has_answered || MUTANT(MUT_MEND_EARLY))) {
        pick(verify, round);
    }
    if (mending->pick == NULL || !patient->has_answered) {
        return true;
    }
    if (mending->is_ended) {
        uint64_t keys = mending->hashes.size / sizeof(uint64_t);
        mending->mended++;
        verify->stats.keys_mended += keys;
        verify->groups[round->look.group].keys_mended += keys;
        return verify_mend_next(verify, round);
    }
    send_more(verify, round);
    return true;
}

/*
 * wait_replicas.c — see wait_replicas.h.
 *
 * Order: life, waits (who asked us), watches (what we tell), frames.
 */
#include "replication/wait_replicas.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/mem.h"
#include "meta/members.h"
#include "network/peer/peers.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "replication/replica.h"

enum {
    WAITS_MAX = 65,         /* of our clients at a time */
    SHARED = WAITS_MAX - 1, /* the wait that counts for all clients that have found no other */
    WATCHES_MAX = 256,      /* of all nodes: each 8 bytes a group */
    WATCH_MS = 1000,        /* a watch ends unless it is asked for again ... */
    ASK_AGAIN_MS = 250,     /* ... which those do who still wait */
    ASK_BYTES = 12,
    TELL_HEAD_BYTES = 12,
    TELL_BYTES_MAX = TELL_HEAD_BYTES + (PARTITIONS_MAX + 8) / 8,
};

/* What a node has told of a wait. */
struct told {
    uint64_t node; /* 0: free */
    uint32_t count;
};

/* One client that waits. */
struct ack_wait {
    uint64_t id; /* 0: free */
    uint64_t ask_again_ms;
    struct told told[MEMBERS_MAX];
    uint8_t *covered; /* owned bitmap: groups that somebody vouches for */
};

/* What a node, perhaps this one, wants to know of the groups we lead. */
struct ack_watch {
    uint64_t asker; /* 0: free */
    uint64_t id;
    uint64_t until_ms;
    uint32_t told;     /* the count last told; UINT32_MAX: none yet */
    uint64_t *targets; /* owned; by slot: the last index when it asked; 0: not led */
};

struct wait_replicas {
    struct consensus *consensus; /* borrowed, as the next three */
    struct peers *peers;
    const struct members *members;
    const struct leader_hints *hints;
    struct ack_wait waits[WAITS_MAX];
    struct ack_watch watches[WATCHES_MAX];
    uint32_t waits_count, watches_count;
    uint32_t sharing, queued; /* such clients: that came before the shared wait began, and after */
    uint64_t last_id;
    uint64_t stepped_ms;
};

static void ask(struct wait_replicas *acks, struct ack_wait *wait);
static void ask_all(struct wait_replicas *acks, uint64_t id, uint32_t for_ms);
static void watch_begin(struct wait_replicas *acks, uint64_t asker, uint64_t id, uint32_t for_ms);
static void watch_step(struct wait_replicas *acks, struct ack_watch *watch);
static void watch_tell(struct wait_replicas *acks, const struct ack_watch *watch);
static void tell(struct wait_replicas *acks, uint64_t from, struct slice body);

struct wait_replicas *wait_replicas_new(struct consensus *consensus, struct peers *peers,
                                        const struct members *members,
                                        const struct leader_hints *hints)
{
    struct wait_replicas *acks = mem_zalloc(sizeof(*acks));
    acks->consensus = consensus;
    acks->peers = peers;
    acks->members = members;
    acks->hints = hints;
    acks->last_id = consensus->options.boot << 32;
    return acks;
}

static void watch_free(struct wait_replicas *acks, struct ack_watch *watch)
{
    mem_free(watch->targets);
    *watch = (struct ack_watch){ .asker = 0 };
    acks->watches_count--;
}

static void wait_free(struct wait_replicas *acks, struct ack_wait *wait)
{
    mem_free(wait->covered);
    *wait = (struct ack_wait){ .id = 0 };
    acks->waits_count--;
}

void wait_replicas_free(struct wait_replicas *acks)
{
    for (uint32_t i = 0; acks != NULL && i < WATCHES_MAX; i++) {
        mem_free(acks->watches[i].targets);
    }
    for (uint32_t i = 0; acks != NULL && i < WAITS_MAX; i++) {
        mem_free(acks->waits[i].covered);
    }
    mem_free(acks);
}

void wait_replicas_regroup(struct wait_replicas *acks)
{
    for (uint32_t i = 0; i < WATCHES_MAX; i++) {
        if (acks->watches[i].asker != 0) {
            watch_free(acks, &acks->watches[i]);
        }
    }
    for (uint32_t i = 0; i < WAITS_MAX; i++) {
        if (acks->waits[i].id != 0) {
            memset(acks->waits[i].covered, 0, PARTITIONS_MAX / 8 + 1);
        }
    }
}

static uint32_t bitmap_bytes(struct wait_replicas *acks)
{
    return (acks->consensus->count + 7) / 8;
}

/* ── waits ───────────────────────────────────────────────────────────────────────────────────── */

static struct ack_wait *wait_find(struct wait_replicas *acks, uint64_t id)
{
    for (uint32_t i = 0; id != 0 && acks != NULL && i < WAITS_MAX; i++) {
        if (acks->waits[i].id == id) {
            return &acks->waits[i];
        }
    }
    return NULL;
}

static uint64_t wait_begin(struct wait_replicas *acks, struct ack_wait *wait)
{
    *wait =
        (struct ack_wait){ .id = ++acks->last_id, .covered = mem_zalloc(PARTITIONS_MAX / 8 + 1) };
    acks->waits_count++;
    ask(acks, wait);
    return wait->id;
}

static void wait_end(struct wait_replicas *acks, struct ack_wait *wait)
{
    ask_all(acks, wait->id, /* for_ms= */ 0);
    wait_free(acks, wait);
}

/* A wait that begins later vouches for earlier clients, too. */
static void shared_renew(struct wait_replicas *acks)
{
    if (acks->waits[SHARED].id != 0) {
        wait_end(acks, &acks->waits[SHARED]);
    }
    acks->sharing += acks->queued;
    acks->queued = 0;
    if (acks->sharing > 0) {
        (void)wait_begin(acks, &acks->waits[SHARED]);
    }
}

uint64_t wait_replicas_begin(struct wait_replicas *acks)
{
    for (uint32_t i = 0; acks != NULL && i < SHARED; i++) {
        if (acks->waits[i].id == 0) {
            return wait_begin(acks, &acks->waits[i]);
        }
    }
    if (acks == NULL || acks->sharing + acks->queued == SHARED_WAITS_MAX) {
        return 0;
    }
    uint64_t id = ++acks->last_id;
    acks->queued++;
    if (acks->sharing == 0) {
        shared_renew(acks);
    }
    return id;
}

void wait_replicas_end(struct wait_replicas *acks, uint64_t id)
{
    if (id == 0) {
        return;
    }
    struct ack_wait *wait = wait_find(acks, id);
    if (wait != NULL) {
        wait_end(acks, wait);
    } else if (id > acks->waits[SHARED].id) {
        acks->queued--;
    } else if (--acks->sharing == 0) {
        shared_renew(acks);
    }
}

/* Asks everybody, ourselves as well.  Again: what was noted stays, for some more seconds. */
static void ask(struct wait_replicas *acks, struct ack_wait *wait)
{
    uint64_t self = acks->consensus->options.node;
    wait->ask_again_ms = acks->consensus->now_ms + ASK_AGAIN_MS;
    watch_begin(acks, self, wait->id, WATCH_MS);
    ask_all(acks, wait->id, WATCH_MS);
}

static void ask_all(struct wait_replicas *acks, uint64_t id, uint32_t for_ms)
{
    char body[ASK_BYTES];
    store_u64(body, id);
    store_u32(body + 8, for_ms);
    for (uint32_t i = 0; i < acks->members->count; i++) {
        uint64_t link = peers_link(acks->peers, acks->members->items[i].number, PEER_RAFT);
        (void)peers_frame_send(acks->peers, link, PEER_FRAME_ACKS_ASK, slice_make(body, ASK_BYTES));
    }
}

/* Followers that hold a write of the group because it was acknowledged.  Of a group that this node
 * does not hold: as its leader says. */
static uint32_t followers_of_majority(struct wait_replicas *acks, const struct replica *replica)
{
    uint64_t at = 0;
    uint32_t voters = 0;
    const struct leader_hint *hint = leader_hints_of(acks->hints, replica->group);
    bool is_told = replica->is_vacant && hint != NULL;
    const struct raft_config *config = is_told ? &hint->members : raft_config(replica->raft, &at);
    for (uint32_t i = 0; i < config->members_count; i++) {
        voters += (config->members[i].roles & RAFT_VOTER) != 0;
    }
    return voters / 2;
}

uint32_t wait_replicas_count(struct wait_replicas *acks, uint64_t id)
{
    const struct ack_wait *wait = wait_find(acks, id);
    uint32_t least = UINT32_MAX;
    if (acks == NULL) {
        return 0;
    }
    if (wait == NULL && id != 0 && id < acks->waits[SHARED].id) {
        wait = &acks->waits[SHARED];
    }
    struct consensus *consensus = acks->consensus;
    for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) { /* not the meta group */
        bool is_covered = wait != NULL && (wait->covered[slot / 8] >> (slot % 8) & 1) != 0;
        uint32_t sure =
            is_covered ? UINT32_MAX : followers_of_majority(acks, consensus->replicas[slot]);
        least = sure < least ? sure : least;
    }
    for (uint32_t i = 0; wait != NULL && i < MEMBERS_MAX; i++) {
        bool has_told = wait->told[i].node != 0;
        least = has_told && wait->told[i].count < least ? wait->told[i].count : least;
    }
    return least == UINT32_MAX ? 0 : least;
}

static void tell(struct wait_replicas *acks, uint64_t from, struct slice body)
{
    struct ack_wait *wait = body.size == TELL_HEAD_BYTES + bitmap_bytes(acks)
                                ? wait_find(acks, load_u64(body.data))
                                : NULL;
    struct told *place = NULL;
    for (uint32_t i = 0; wait != NULL && i < MEMBERS_MAX; i++) {
        bool is_free = wait->told[i].node == 0 && place == NULL;
        place = wait->told[i].node == from || is_free ? &wait->told[i] : place;
    }
    if (place == NULL) {
        return; /* answered already */
    }
    *place = (struct told){ from, load_u32(body.data + 8) };
    for (uint32_t i = 0; i < bitmap_bytes(acks); i++) {
        wait->covered[i] |= (uint8_t)body.data[TELL_HEAD_BYTES + i];
    }
}

/* ── watches ─────────────────────────────────────────────────────────────────────────────────── */

/* Notes where the groups stand that we lead, if we did not lead them before.  Who leads without a
 * lease may have been replaced: somebody else knows then. */
static void watch_note(struct consensus *consensus, struct ack_watch *watch)
{
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        const struct raft *raft = consensus->replicas[i]->raft;
        if (watch->targets[i] == 0 && raft_lease_holds(raft, consensus->now_ms)) {
            watch->targets[i] = raft_last_index(raft);
        }
    }
}

static void watch_begin(struct wait_replicas *acks, uint64_t asker, uint64_t id, uint32_t for_ms)
{
    struct consensus *consensus = acks->consensus;
    struct ack_watch *free_watch = NULL;
    uint64_t until_ms = consensus->now_ms + (for_ms < WATCH_MS ? for_ms : WATCH_MS);
    for (uint32_t i = 0; i < WATCHES_MAX; i++) {
        struct ack_watch *watch = &acks->watches[i];
        if (watch->asker == asker && watch->id == id) {
            watch->until_ms = until_ms;
            watch->told = UINT32_MAX; /* what was told may have been lost */
            watch_note(consensus, watch);
            watch_step(acks, watch);
            return;
        }
        free_watch = watch->asker == 0 && free_watch == NULL ? watch : free_watch;
    }
    if (free_watch == NULL || for_ms == 0) {
        return; /* the asker knows what the majorities say */
    }
    *free_watch = (struct ack_watch){
        .asker = asker,
        .id = id,
        .until_ms = until_ms,
        .told = UINT32_MAX,
        .targets = mem_zalloc(consensus->count * sizeof(uint64_t)),
    };
    acks->watches_count++;
    consensus_hurry(consensus);
    watch_note(consensus, free_watch);
    watch_step(acks, free_watch);
}

/* How many followers hold the group up to `target`. */
static uint32_t holders_of(struct wait_replicas *acks, const struct replica *replica,
                           uint64_t target)
{
    uint64_t at = 0;
    uint32_t holders = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    if (!replica_is_leader(replica)) {
        return followers_of_majority(acks, replica);
    }
    for (uint32_t i = 0; i < config->members_count; i++) {
        struct raft_peer_view view;
        holders += config->members[i].node != acks->consensus->options.node &&
                   raft_peer(replica->raft, config->members[i].node, &view) && view.match >= target;
    }
    uint32_t sure = followers_of_majority(acks, replica);
    return holders > sure ? holders : sure;
}

static void watch_tell(struct wait_replicas *acks, const struct ack_watch *watch)
{
    char body[TELL_BYTES_MAX] = { 0 };
    size_t size = TELL_HEAD_BYTES + bitmap_bytes(acks);
    ASSERT(size <= sizeof(body));
    store_u64(body, watch->id);
    store_u32(body + 8, watch->told);
    for (uint32_t i = 0; i < acks->consensus->count; i++) {
        unsigned bit = watch->targets[i] != 0 ? 1u << (i % 8) : 0;
        body[TELL_HEAD_BYTES + i / 8] = (char)((unsigned char)body[TELL_HEAD_BYTES + i / 8] | bit);
    }
    if (watch->asker == acks->consensus->options.node) {
        tell(acks, watch->asker, slice_make(body, size));
        return;
    }
    uint64_t link = peers_link(acks->peers, watch->asker, PEER_RAFT);
    (void)peers_frame_send(acks->peers, link, PEER_FRAME_ACKS_TELL, slice_make(body, size));
}

static void watch_step(struct wait_replicas *acks, struct ack_watch *watch)
{
    struct consensus *consensus = acks->consensus;
    uint32_t least = UINT32_MAX - 1; /* leads nothing: stands in nobody's way */
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        if (watch->targets[i] != 0) {
            uint32_t holders = holders_of(acks, consensus->replicas[i], watch->targets[i]);
            least = holders < least ? holders : least;
        }
    }
    if (least != watch->told) {
        watch->told = least;
        watch_tell(acks, watch);
    }
}

/* ── the loop, and frames ────────────────────────────────────────────────────────────────────── */

void wait_replicas_step(struct wait_replicas *acks)
{
    uint64_t now_ms = acks->consensus->now_ms;
    if (LIKELY(acks->watches_count + acks->waits_count == 0) || now_ms == acks->stepped_ms) {
        return;
    }
    acks->stepped_ms = now_ms;
    if (acks->queued > 0 && now_ms >= acks->waits[SHARED].ask_again_ms) {
        shared_renew(acks); /* one client may wait for more replicas than there are */
    }
    for (uint32_t i = 0; acks->waits_count > 0 && i < WAITS_MAX; i++) {
        if (acks->waits[i].id != 0 && now_ms >= acks->waits[i].ask_again_ms) {
            ask(acks, &acks->waits[i]);
        }
    }
    for (uint32_t i = 0; i < WATCHES_MAX; i++) {
        struct ack_watch *watch = &acks->watches[i];
        bool is_own = watch->asker == acks->consensus->options.node;
        if (watch->asker == 0) {
            continue;
        }
        if (now_ms >= watch->until_ms || (is_own && wait_find(acks, watch->id) == NULL)) {
            watch_free(acks, watch);
        } else {
            watch_step(acks, watch);
        }
    }
}

bool wait_replicas_on_frame(struct wait_replicas *acks, const struct peer_event *event)
{
    if (event->frame_kind == PEER_FRAME_ACKS_ASK) {
        if (event->body.size == ASK_BYTES && event->number != 0) {
            watch_begin(acks, event->number, load_u64(event->body.data),
                        load_u32(event->body.data + 8));
        }
        return true;
    }
    if (event->frame_kind == PEER_FRAME_ACKS_TELL) {
        tell(acks, event->number, event->body);
        return true;
    }
    return false;
}

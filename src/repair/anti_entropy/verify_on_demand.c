/*
 * verify_on_demand.c — comparisons of replicas on demand, for the commands VERIFY, REPAIR and
 * MERKLE.
 *
 * The node that gets the command need not lead anything.  It asks all members every ASK_AGAIN_MS,
 * until each partition has been reported by its leader or the client gives up.
 *
 *   ASK      u64 id, u16 partition (0xffff: all), u16 flags (1: is_for_asker), u64 trusted
 *   TOLD     u64 id, u64 keys, u64 wrong, u64 repaired, u32 disputed, u16 findings, u16 trees,
 *            u64 index, a bit for each partition that is reported; then findings and trees
 *   finding  u32 partition, u32 keys, u64 node, u8 outcome, u8 key size, 64 bytes of the key
 *   tree     u64 node, 64 u64
 *
 * A leader reports each partition once: when all of its keys have been read since the request, and
 * nothing is left to repair.
 */
#include "repair/anti_entropy/verify_internal.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/limits.h"
#include "base/mem.h"
#include "network/peer/peers.h"
#include "network/protocol/reply.h"
#include "partition/shard.h"
#include "replication/consensus.h"

enum {
    /* The maximum number of comparison requests that this node's clients may have in progress. */
    WAITS_MAX = 16,
    /* The maximum number of comparison requests, from all nodes together, that this node serves at
     * a time. */
    SERVED_MAX = 64,
    ASK_AGAIN_MS = 250,
    /* A served request is dropped if the requesting node has not repeated it for this long. */
    SERVED_MS = 5000,
    ASK_BYTES = 20,
    ASK_FOR_ASKER = 1,
    /* The size of the fixed header of a leader's report on a requested comparison (TOLD).  The
     * bitmap of reported partitions, the differences found and the Merkle trees follow it. */
    TOLD_BYTES = 48,
    FINDING_BYTES = 18 + VERIFY_KEY_BYTES,
    TREE_BYTES = 8 + VERIFY_LEAVES * 8,
    BITS_BYTES = PARTITIONS_MAX / 8,
    PARTITION_ALL = 0xffff,
};

/* A comparison that one of this node's clients has requested and waits for. */
struct wait {
    /* The request's id, or 0 if this slot is free. */
    uint64_t id;
    struct verify_request request;
    uint64_t ask_again_ms;
    /* The last time at which any partition that is still unreported had a reachable leader. */
    uint64_t served_ms;
    /* A bitmap of the partitions that their leaders have reported. */
    uint8_t covered[BITS_BYTES];
    /* The results merged from the leaders' reports so far, owned by this struct. */
    struct verify_report *report;
};

/* A request from some node, possibly this one, to compare partitions that this node leads. */
struct served {
    /* The node that sent the request, or 0 if it is this node. */
    uint64_t asker;
    /* The request's id, or 0 if this slot is free. */
    uint64_t id;
    uint64_t until_ms;
    struct verify_request request;
    uint64_t findings_before;
    /* The counts of wrong and of repaired keys in the requested partitions at the start, or at the
     * last report. */
    uint64_t wrong_before, mended_before;
    uint8_t running[BITS_BYTES], told[BITS_BYTES];
    /* The log index at which `trees` were read.  Trees are collected only if a single partition was
     * requested. */
    uint64_t index;
    /* An owned array with the Merkle leaves of each replica, or NULL if none were collected. */
    struct verify_tree *trees;
    uint32_t trees_count;
};

struct verify_asks {
    struct wait waits[WAITS_MAX];
    struct served served[SERVED_MAX];
    uint32_t waits_count, served_count;
};

static bool has_bit(const uint8_t *bits, uint32_t at)
{
    return (bits[at / 8] >> (at % 8) & 1) != 0;
}

static void set_bit(uint8_t *bits, uint32_t at)
{
    bits[at / 8] = (uint8_t)(bits[at / 8] | 1u << (at % 8));
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct verify_asks *verify_asks_new(void)
{
    return mem_zalloc(sizeof(struct verify_asks));
}

static void served_free(struct verify_asks *asks, struct served *served)
{
    mem_free(served->trees);
    *served = (struct served){ .id = 0 };
    asks->served_count--;
}

void verify_asks_free(struct verify_asks *asks)
{
    for (uint32_t i = 0; i < WAITS_MAX; i++) {
        mem_free(asks->waits[i].report);
    }
    for (uint32_t i = 0; i < SERVED_MAX; i++) {
        mem_free(asks->served[i].trees);
    }
    mem_free(asks);
}

/* ── the answering node ──────────────────────────────────────────────────────────────────────── */

static bool is_meant(const struct served *served, uint32_t partition)
{
    return served->request.partition == VERIFY_ALL || served->request.partition == partition;
}

/* Schedules a complete read of the requested partitions that this node leads and has not reported
 * yet. */
static void served_begin(struct verify *verify, struct served *served)
{
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        struct verify_group *group = &verify->groups[i];
        if (!is_meant(served, i) || !verify_leads(verify, i) || has_bit(served->told, i) ||
            has_bit(served->running, i)) {
            continue;
        }
        set_bit(served->running, i);
        group->unseen = UINT64_MAX;
        group->retry_ms = 0;
    }
    verify->is_hurried = true;
}

static void count(const struct verify *verify, const struct served *served, uint64_t *wrong,
                  uint64_t *mended)
{
    *wrong = 0;
    *mended = 0;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        *wrong += is_meant(served, i) ? verify->groups[i].keys_wrong : 0;
        *mended += is_meant(served, i) ? verify->groups[i].keys_mended : 0;
    }
}

static void on_ask(struct verify *verify, uint64_t asker, uint64_t id,
                   const struct verify_request *request)
{
    struct verify_asks *asks = verify->asks;
    struct served *place = NULL;
    for (uint32_t i = 0; i < SERVED_MAX; i++) {
        struct served *served = &asks->served[i];
        if (served->id == id && served->asker == asker) {
            place = served;
            break;
        }
        place = served->id == 0 && place == NULL ? served : place;
    }
    if (place == NULL) {
        /* All slots are in use.  The request is dropped, and its node will repeat it. */
        return;
    }
    if (place->id == 0) {
        *place = (struct served){
            .asker = asker, .id = id, .request = *request, .findings_before = verify->findings_count
        };
        count(verify, place, &place->wrong_before, &place->mended_before);
        asks->served_count++;
    }
    place->until_ms = verify->shard->timer_ms + SERVED_MS;
    served_begin(verify, place);
}

void verify_asks_on_ask(struct verify *verify, const struct peer_event *event)
{
    if (event->body.size != ASK_BYTES || event->number == 0 || load_u64(event->body.data) == 0) {
        return;
    }
    uint32_t partition = load_u16(event->body.data + 8);
    struct verify_request request = {
        .partition = partition == PARTITION_ALL ? VERIFY_ALL : partition,
        .trusted = load_u64(event->body.data + 12),
        .is_for_asker = (load_u16(event->body.data + 10) & ASK_FOR_ASKER) != 0,
    };
    on_ask(verify, event->number, load_u64(event->body.data), &request);
}

uint64_t verify_asks_trusted(const struct verify *verify, uint32_t partition)
{
    for (uint32_t i = 0; i < SERVED_MAX; i++) {
        const struct served *served = &verify->asks->served[i];
        if (has_bit(served->running, partition) && served->request.trusted != 0) {
            return served->request.trusted;
        }
    }
    return 0;
}

bool verify_asks_need(const struct verify *verify, uint32_t partition, uint64_t node)
{
    const struct verify_asks *asks = verify->asks;
    uint64_t asker = node == verify_self(verify) ? 0 : node;
    for (uint32_t i = 0; asks->served_count > 0 && i < SERVED_MAX; i++) {
        const struct served *served = &asks->served[i];
        if (served->request.is_for_asker && served->asker == asker &&
            has_bit(served->running, partition)) {
            return true;
        }
    }
    return false;
}

bool verify_asks_want_tree(const struct verify *verify, uint32_t partition)
{
    const struct verify_asks *asks = verify->asks;
    for (uint32_t i = 0; asks->served_count > 0 && i < SERVED_MAX; i++) {
        const struct served *served = &asks->served[i];
        if (served->id != 0 && served->request.partition == partition && served->trees == NULL &&
            !served->request.is_for_asker) {
            return true;
        }
    }
    return false;
}

void verify_asks_note_tree(struct verify *verify, const struct verify_round *round)
{
    struct verify_asks *asks = verify->asks;
    for (uint32_t i = 0; i < SERVED_MAX; i++) {
        struct served *served = &asks->served[i];
        if (served->id == 0 || served->request.partition != round->look.group ||
            served->trees != NULL) {
            continue;
        }
        served->trees = mem_zalloc(VERIFY_REPLICAS_MAX * sizeof(*served->trees));
        served->index = round->look.index;
        for (uint32_t v = 0; v < round->members_count; v++) {
            const struct verify_member *member = &round->members[v];
            if (member->has_answered && member->seen.count == VERIFY_LEAVES) {
                struct verify_tree *tree = &served->trees[served->trees_count++];
                tree->node = member->node;
                for (uint32_t leaf = 0; leaf < VERIFY_LEAVES; leaf++) {
                    tree->leaves[leaf] = member->pairs[leaf].digest;
                }
            }
        }
    }
}

/* ── reports ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if the partition's comparison is finished: every key was read, and all possible
 * repairs are done. */
static bool is_through(const struct verify *verify, uint32_t partition)
{
    const struct verify_group *group = &verify->groups[partition];
    uint64_t disputed = verify->shard->groups[partition].disputed;
    return !group->is_busy && group->unseen == 0 && (group->suspects & ~disputed) == 0;
}

static void report_make(struct verify *verify, struct served *served, struct verify_report *report)
{
    uint64_t wrong = 0;
    uint64_t mended = 0;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        if (has_bit(served->running, i)) {
            report->keys += kv_stats(verify->shard->keyspace.partitions[i])->keys;
            report->disputed += verify->shard->groups[i].disputed != 0;
        }
    }
    count(verify, served, &wrong, &mended);
    report->wrong = wrong - served->wrong_before;
    report->mended = mended - served->mended_before;
    served->wrong_before = wrong;
    served->mended_before = mended;
    uint64_t first = served->findings_before;
    first = verify->findings_count > first + VERIFY_FINDINGS_MAX
                ? verify->findings_count - VERIFY_FINDINGS_MAX
                : first;
    for (uint64_t at = first; at < verify->findings_count; at++) {
        const struct verify_finding *finding = &verify->findings[at % VERIFY_FINDINGS_MAX];
        if (has_bit(served->running, finding->partition)) {
            report->findings[report->findings_count++] = *finding;
        }
    }
    report->index = served->index;
    report->trees_count = served->trees_count;
    if (served->trees_count > 0) {
        memcpy(report->trees, served->trees, served->trees_count * sizeof(*served->trees));
    }
}

static void finding_write(const struct verify_finding *finding, struct buffer *out)
{
    char *to = buffer_reserve(out, FINDING_BYTES);
    store_u32(to, finding->partition);
    store_u32(to + 4, finding->keys);
    store_u64(to + 8, finding->node);
    to[16] = (char)finding->outcome;
    to[17] = (char)finding->key_size;
    memcpy(to + 18, finding->key, VERIFY_KEY_BYTES);
    out->size += FINDING_BYTES;
}

static void report_write(const struct verify_report *report, uint64_t id, const uint8_t *bits,
                         struct buffer *out)
{
    char *to = buffer_reserve(out, TOLD_BYTES);
    store_u64(to, id);
    store_u64(to + 8, report->keys);
    store_u64(to + 16, report->wrong);
    store_u64(to + 24, report->mended);
    store_u32(to + 32, report->disputed);
    store_u16(to + 36, (uint16_t)report->findings_count);
    store_u16(to + 38, (uint16_t)report->trees_count);
    store_u64(to + 40, report->index);
    out->size += TOLD_BYTES;
    buffer_append(out, bits, BITS_BYTES);
    for (uint32_t i = 0; i < report->findings_count; i++) {
        finding_write(&report->findings[i], out);
    }
    buffer_append(out, report->trees, report->trees_count * sizeof(*report->trees));
}

static_assert(sizeof(struct verify_tree) == TREE_BYTES, "trees travel as they lie in memory");

static bool finding_read(const char *from, struct verify_finding *out)
{
    *out = (struct verify_finding){
        .partition = load_u32(from),
        .keys = load_u32(from + 4),
        .node = load_u64(from + 8),
        .outcome = from[16] == VERIFY_REPAIRED ? VERIFY_REPAIRED : VERIFY_DISPUTED,
        .key_size = (unsigned char)from[17],
    };
    memcpy(out->key, from + 18, VERIFY_KEY_BYTES);
    return out->key_size <= VERIFY_KEY_BYTES;
}

/* Decodes a leader's report from the body of a TOLD frame.  Returns false if it is malformed. */
static bool report_read(struct slice body, struct verify_report *out)
{
    if (body.size < TOLD_BYTES + BITS_BYTES) {
        return false;
    }
    const char *at = body.data;
    uint32_t findings = load_u16(at + 36);
    uint32_t trees = load_u16(at + 38);
    size_t size =
        TOLD_BYTES + BITS_BYTES + findings * (size_t)FINDING_BYTES + trees * (size_t)TREE_BYTES;
    if (findings > VERIFY_FINDINGS_MAX || trees > VERIFY_REPLICAS_MAX || body.size != size) {
        return false;
    }
    *out = (struct verify_report){
        .keys = load_u64(at + 8),
        .wrong = load_u64(at + 16),
        .mended = load_u64(at + 24),
        .disputed = load_u32(at + 32),
        .findings_count = findings,
        .trees_count = trees,
        .index = load_u64(at + 40),
    };
    at += TOLD_BYTES + BITS_BYTES;
    bool is_good = true;
    for (uint32_t i = 0; i < findings; i++, at += FINDING_BYTES) {
        is_good = finding_read(at, &out->findings[i]) && is_good;
    }
    memcpy(out->trees, at, trees * sizeof(*out->trees));
    return is_good;
}

/* ── the requesting node ─────────────────────────────────────────────────────────────────────── */

static struct wait *wait_find(const struct verify *verify, uint64_t id)
{
    for (uint32_t i = 0; id != 0 && i < WAITS_MAX; i++) {
        if (verify->asks->waits[i].id == id) {
            return &verify->asks->waits[i];
        }
    }
    return NULL;
}

static void merge(struct verify *verify, uint64_t id, const uint8_t *bits,
                  const struct verify_report *told)
{
    struct wait *wait = wait_find(verify, id);
    if (wait == NULL) {
        return;
    }
    struct verify_report *report = wait->report;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        if (has_bit(bits, i) && !has_bit(wait->covered, i)) {
            set_bit(wait->covered, i);
            report->partitions++;
        }
    }
    report->keys += told->keys;
    report->wrong += told->wrong;
    report->mended += told->mended;
    report->disputed += told->disputed;
    for (uint32_t i = 0; i < told->findings_count && report->findings_count < VERIFY_FINDINGS_MAX;
         i++) {
        report->findings[report->findings_count++] = told->findings[i];
    }
    if (told->trees_count > 0) {
        report->index = told->index;
        report->trees_count = told->trees_count;
        memcpy(report->trees, told->trees, sizeof(report->trees));
    }
}

void verify_asks_on_told(struct verify *verify, const struct peer_event *event)
{
    struct verify_report *told = mem_alloc(sizeof(*told));
    if (event->number != 0 && report_read(event->body, told)) {
        merge(verify, load_u64(event->body.data), (const uint8_t *)event->body.data + TOLD_BYTES,
              told);
    }
    mem_free(told);
}

static bool has_leader_in_reach(const struct verify *verify, const struct wait *wait)
{
    const struct consensus *consensus = verify->shard->consensus;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        if (has_bit(wait->covered, i) ||
            (wait->request.partition != VERIFY_ALL && wait->request.partition != i)) {
            continue;
        }
        if (verify_leads(verify, i) ||
            consensus_link(consensus, consensus_replica(consensus, i)->leader, PEER_RAFT) != 0) {
            return true;
        }
    }
    return false;
}

static void ask_everybody(struct verify *verify, struct wait *wait)
{
    const struct consensus *consensus = verify->shard->consensus;
    wait->ask_again_ms = verify->shard->timer_ms + ASK_AGAIN_MS;
    if (wait->served_ms == 0 || has_leader_in_reach(verify, wait)) {
        wait->served_ms = verify->shard->timer_ms;
    }
    on_ask(verify, /* asker= */ 0, wait->id, &wait->request);
    for (uint32_t i = 0; i < consensus->members->count; i++) {
        uint64_t node = consensus->members->items[i].number;
        uint64_t link = 0;
        char *to =
            node != verify_self(verify)
                ? verify_frame_begin(verify->peers, node, PEER_FRAME_VERIFY_ASK, ASK_BYTES, &link)
                : NULL;
        if (to != NULL) {
            store_u64(to, wait->id);
            store_u16(to + 8, wait->request.partition == VERIFY_ALL
                                  ? PARTITION_ALL
                                  : (uint16_t)wait->request.partition);
            store_u16(to + 10, wait->request.is_for_asker ? ASK_FOR_ASKER : 0);
            store_u64(to + 12, wait->request.trusted);
            peers_frame_end(verify->peers, link, ASK_BYTES);
        }
    }
}

uint64_t verify_ask(struct verify *verify, const struct verify_request *request)
{
    struct verify_asks *asks = verify->asks;
    for (uint32_t i = 0; i < WAITS_MAX; i++) {
        struct wait *wait = &asks->waits[i];
        if (wait->id == 0) {
            *wait = (struct wait){ .id = ++verify->last_id,
                                   .request = *request,
                                   .report = mem_zalloc(sizeof(struct verify_report)) };
            asks->waits_count++;
            ask_everybody(verify, wait);
            return wait->id;
        }
    }
    return 0;
}

static uint32_t wanted_of(const struct verify *verify, const struct wait *wait)
{
    return wait->request.partition == VERIFY_ALL ? verify->shard->keyspace.count : 1;
}

bool verify_ask_is_done(const struct verify *verify, uint64_t id)
{
    const struct wait *wait = wait_find(verify, id);
    return wait == NULL || wait->report->partitions >= wanted_of(verify, wait);
}

uint64_t verify_ask_unserved_ms(const struct verify *verify, uint64_t id)
{
    const struct wait *wait = wait_find(verify, id);
    uint64_t looked_ms = wait != NULL ? wait->ask_again_ms - ASK_AGAIN_MS : 0;
    return wait != NULL ? looked_ms - wait->served_ms : 0;
}

void verify_ask_answer(struct verify *verify, uint64_t id, struct host *host, struct reply *reply)
{
    struct wait *wait = wait_find(verify, id);
    if (wait == NULL) {
        reply_error(reply, "BUSY too many replica checks are running; retry later");
        return;
    }
    wait->report->missing = wanted_of(verify, wait) - wait->report->partitions;
    verify_reply(reply, host, &wait->request, wait->report);
    (void)verify_ask_end(verify, id);
}

uint32_t verify_ask_end(struct verify *verify, uint64_t id)
{
    struct wait *wait = wait_find(verify, id);
    ASSERT(wait != NULL);
    uint32_t missing = wanted_of(verify, wait) - wait->report->partitions;
    mem_free(wait->report);
    *wait = (struct wait){ .id = 0 };
    verify->asks->waits_count--;
    return missing;
}

/* ── the periodic step ───────────────────────────────────────────────────────────────────────── */

/* Reports the requested partitions once all of them are finished, because each report has a fixed
 * cost.  A partition that this node no longer leads is left to the new leader. */
static void served_step(struct verify *verify, struct served *served)
{
    bool has_any = false;
    for (uint32_t i = 0; i < verify->shard->keyspace.count; i++) {
        if (!has_bit(served->running, i)) {
            continue;
        }
        if (!verify_leads(verify, i)) {
            served->running[i / 8] = (uint8_t)(served->running[i / 8] & ~(1u << (i % 8)));
        } else if (!is_through(verify, i)) {
            return;
        }
        has_any = has_any || has_bit(served->running, i);
    }
    if (!has_any) {
        return;
    }
    struct verify_report *report = mem_zalloc(sizeof(*report));
    report_make(verify, served, report);
    bool is_told = served->asker == 0;
    if (is_told) {
        merge(verify, served->id, served->running, report);
    } else {
        struct buffer body = { 0 };
        uint64_t link = 0;
        report_write(report, served->id, served->running, &body);
        char *to = verify_frame_begin(verify->peers, served->asker, PEER_FRAME_VERIFY_TOLD,
                                      body.size, &link);
        if (to != NULL) {
            memcpy(to, body.data, body.size);
            peers_frame_end(verify->peers, link, body.size);
            is_told = true;
        }
        buffer_free(&body);
    }
    mem_free(report);
    for (uint32_t i = 0; is_told && i < BITS_BYTES; i++) {
        served->told[i] |= served->running[i];
        served->running[i] = 0;
    }
}

void verify_asks_step(struct verify *verify)
{
    struct verify_asks *asks = verify->asks;
    if (LIKELY(asks->waits_count + asks->served_count == 0)) {
        return;
    }
    uint64_t now_ms = verify->shard->timer_ms;
    for (uint32_t i = 0; i < WAITS_MAX; i++) {
        if (asks->waits[i].id != 0 && now_ms >= asks->waits[i].ask_again_ms) {
            ask_everybody(verify, &asks->waits[i]);
        }
    }
    for (uint32_t i = 0; i < SERVED_MAX; i++) {
        if (asks->served[i].id != 0 && now_ms >= asks->served[i].until_ms) {
            served_free(asks, &asks->served[i]);
        } else if (asks->served[i].id != 0) {
            served_step(verify, &asks->served[i]);
        }
    }
}

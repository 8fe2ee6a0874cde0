/*
 * snapshot_transfer_jobs.c — decides which partition's snapshot is fetched next and from which
 * node, and installs what arrives.
 *
 * A *job* is everything that one replica needs from one node.  The job of a single-partition group,
 * or of the meta group, is one fetch.  The job of a group with several partitions continues when a
 * fetch fails, and waits for a sender that is busy with other nodes, because starting over would
 * waste all that has arrived.
 *
 * Order: beginning, the next fetch, what has arrived, ending.
 */
#include "partition/snapshot/snapshot_transfer_internal.h"

#include "base/assert.h"
#include "io/log.h"
#include "meta/user_list.h"
#include "partition/snapshot/group_aux.h"
#include "replication/fail_pending_requests.h"
#include "replication/split_merge_replicas.h"

enum {
    /* The pause after a failed fetch, which is multiplied by the number of consecutive failures. */
    PAUSE_MS = 20,
    /* Fetching a replica's snapshots from a node is given up after this many consecutive
     * failures. */
    FAILURES_MAX = 12,
    /* The pause between two requests to a sender that is busy. */
    BUSY_MS = 100,
    /* The pause before another member is asked for damaged partitions. */
    REPAIR_MS = 250,
};

static uint64_t now_ns(const struct snapshot_transfers *transfers)
{
    return io_clock_ns(transfers->shard->io);
}

static struct backoff *backoff_of(struct snapshot_transfers *transfers,
                                  const struct replica *replica)
{
    return &transfers->backoffs[replica->group == GROUP_META ? PARTITIONS_MAX : replica->first];
}

/* ── beginning ───────────────────────────────────────────────────────────────────────────────── */

/* Returns the index of a free job slot, or TRANSFERS_MAX if there is none. */
static uint32_t job_free_place(const struct snapshot_transfers *transfers)
{
    uint32_t at = 0;
    while (at < TRANSFERS_MAX && transfers->jobs[at].replica != NULL) {
        at++;
    }
    return at;
}

/* Returns true if the newest split or merge is synced to the log.  A snapshot file names its
 * layout, and recovery follows the newest one that it finds.  If the file got ahead of the log, the
 * node would start among the new groups without the records that hand its partitions to them. */
static bool is_layout_durable(const struct snapshot_transfers *transfers)
{
    return aof_synced(transfers->shard->aof) > transfers->layout_sequence;
}

static bool may_begin(const struct snapshot_transfers *transfers, const struct replica *replica)
{
    return !replica->is_purging && !replica->is_repairing &&
           (replica->group == GROUP_META ||
            (!transfers->is_stopping && is_layout_durable(transfers)));
}

/* Returns the index of the oldest snapshot request that can begin, or wanted_count if none can.
 * The request for a group that this node had dropped waits until its old files are deleted. */
static uint32_t wanted_next(const struct snapshot_transfers *transfers)
{
    const struct consensus *consensus = transfers->consensus;
    uint32_t at = 0;
    while (at < consensus->wanted_count &&
           (!may_begin(transfers, consensus->wanted[at].replica) ||
            log_fetch_may_help(&transfers->catch_up, consensus->wanted[at].replica))) {
        at++;
    }
    return at;
}

static void job_begin(struct snapshot_transfers *transfers, struct fetch_job *job,
                      const struct snapshot_wanted *wanted, bool is_repair)
{
    struct replica *replica = wanted->replica;
    *job = (struct fetch_job){
        .replica = replica,
        .is_repair = is_repair,
        .from = wanted->from,
        .wanted_index = wanted->index,
        .left = replica->group == GROUP_META,
    };
    for (uint32_t p = replica->first; p < replica->first + replica->width; p++) {
        transfers->is_due[p] = !is_repair || transfers->shard->groups[p].is_damaged;
        job->left += transfers->is_due[p];
    }
    replica->is_repairing = is_repair;
}

static void wanted_begin(struct snapshot_transfers *transfers, struct fetch_job *job, uint32_t at)
{
    struct snapshot_wanted wanted = consensus_take_wanted(transfers->consensus, at);
    const struct backoff *backoff = backoff_of(transfers, wanted.replica);
    wanted.replica->needs_copy = false;
    if (backoff->from == wanted.from && now_ns(transfers) < backoff->until_ns) {
        /* During the back-off, Raft's request to fetch a snapshot is declined, not queued, because
         * the next offer of a snapshot may come from another leader. */
        (void)consensus_snapshot_done(transfers->consensus, wanted.replica, NULL);
    } else {
        job_begin(transfers, job, &wanted, /* is_repair= */ false);
    }
}

/* Returns another reachable member of the replica's group, chosen round-robin, or 0 if there is
 * none. */
static uint64_t member_to_ask(struct snapshot_transfers *transfers, const struct replica *replica)
{
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    for (uint32_t i = 0; i < config->members_count; i++) {
        uint64_t node = config->members[++transfers->repair_turn % config->members_count].node;
        if (peers_link(transfers->peers, node, PEER_RAFT) != 0) {
            return node;
        }
    }
    return 0;
}

static void repair_begin(struct snapshot_transfers *transfers, struct fetch_job *job)
{
    const struct shard *shard = transfers->shard;
    uint32_t first = (uint32_t)prng_next(&transfers->shard->prng);
    transfers->repair_ns = now_ns(transfers) + REPAIR_MS * NS_PER_MS;
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        uint32_t partition = (first + i) % shard->keyspace.count;
        struct replica *replica = shard->consensus->replicas[partition >> shard->consensus->shift];
        struct snapshot_wanted wanted = { replica, 0, 0 };
        if (shard->groups[partition].is_damaged && may_begin(transfers, wanted.replica) &&
            !wanted.replica->is_fetching &&
            (wanted.from = member_to_ask(transfers, wanted.replica)) != 0) {
            job_begin(transfers, job, &wanted, /* is_repair= */ true);
            /* The repair of other groups may begin at once. */
            transfers->repair_ns = 0;
            return;
        }
    }
}

/* ── the next fetch ──────────────────────────────────────────────────────────────────────────── */

static bool has_due(const struct fetch_job *job)
{
    return job->replica != NULL && job->left > 0;
}

uint64_t jobs_deadline_ns(const struct snapshot_transfers *transfers)
{
    bool may_repair =
        UNLIKELY(transfers->shard->damaged_count > 0) && job_free_place(transfers) < TRANSFERS_MAX;
    uint64_t deadline_ns = may_repair ? transfers->repair_ns : UINT64_MAX;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        const struct fetch_job *job = &transfers->jobs[i];
        if (has_due(job) && job->pause_until_ns < deadline_ns) {
            deadline_ns = job->pause_until_ns;
        }
    }
    return deadline_ns;
}

bool jobs_have_work(const struct snapshot_transfers *transfers)
{
    uint64_t deadline_ns = jobs_deadline_ns(transfers);
    return (UNLIKELY(deadline_ns != UINT64_MAX) && deadline_ns <= now_ns(transfers)) ||
           (UNLIKELY(wanted_next(transfers) < transfers->consensus->wanted_count) &&
            job_free_place(transfers) < TRANSFERS_MAX);
}

static void job_take(struct snapshot_transfers *transfers, struct fetch_job *job,
                     struct fetch *fetch)
{
    struct replica *replica = job->replica;
    uint32_t partition = replica->group == GROUP_META ? GROUP_META : replica->first;
    uint64_t wanted = job->wanted_index;
    if (partition != GROUP_META) {
        while (!transfers->is_due[partition]) {
            partition++;
        }
        const struct group *group = &transfers->shard->groups[partition];
        uint64_t has = group->is_damaged ? group->missed_index : group->base_index;
        wanted = has > wanted && (job->is_repair || replica->width > 1) ? has : wanted;
        transfers->is_due[partition] = false;
    }
    job->left--;
    job->running++;
    *fetch = (struct fetch){ .job = job,
                             .partition = partition,
                             .replica = replica,
                             .from = job->from,
                             .asked_index = job->is_repair ? wanted : job->wanted_index,
                             .wanted_index = wanted,
                             .writer = fetch->writer };
}

bool jobs_next(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    uint32_t place = job_free_place(transfers);
    uint32_t wanted = wanted_next(transfers);
    if (place < TRANSFERS_MAX && wanted < transfers->consensus->wanted_count) {
        wanted_begin(transfers, &transfers->jobs[place], wanted);
    } else if (place < TRANSFERS_MAX && transfers->shard->damaged_count > 0 &&
               now_ns(transfers) >= transfers->repair_ns) {
        repair_begin(transfers, &transfers->jobs[place]);
    }
    struct fetch_job *next = NULL;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch_job *job = &transfers->jobs[i];
        if (has_due(job) && job->pause_until_ns <= now_ns(transfers) &&
            (next == NULL || job->running < next->running)) {
            next = job;
        }
    }
    if (next != NULL) {
        job_take(transfers, next, fetch);
    }
    return next != NULL;
}

/* ── received snapshots ──────────────────────────────────────────────────────────────────────── */

static void adopt_members(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    fetch->members.upgraded_to = transfers->members->upgraded_to;
    *transfers->members = fetch->members;
    if (transfers->consensus->users != NULL) {
        user_list_replace(transfers->consensus->users, buffer_slice(&fetch->aux));
    }
}

static void adopt_partition(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct group *group = &transfers->shard->groups[fetch->partition];
    shard_adopt(transfers->shard, fetch->partition, fetch->kv, &fetch->sessions, &fetch->meta);
    fetch->kv = NULL;
    if (transfers->dir != NULL) {
        group->snapshot_index = fetch->meta.index;
        group->snapshot_index_before = 0;
    }
}

/* Offers Raft the oldest of the snapshots fetched for the replica as the new start of its log.
 * Returns true if Raft has adopted it. */
static bool job_hand_over(struct snapshot_transfers *transfers, const struct fetch_job *job)
{
    struct replica *replica = job->replica;
    if (!consensus_snapshot_done(transfers->consensus, replica, &job->oldest)) {
        return false;
    }
    replica->applied = job->oldest.index;
    replica->applied_term = job->oldest.term;
    replica->applied_config = job->oldest.config;
    regroup_note_end(transfers->consensus, replica, &job->end);
    /* The group's earlier records in the AOF are obsolete now, because no older snapshot can be
     * rolled forward any more. */
    uint64_t sequence = aof_recorded(transfers->shard->aof);
    for (uint32_t i = 0; i < replica->width && transfers->dir != NULL; i++) {
        struct group *group = &transfers->shard->groups[replica->first + i];
        group->snapshot_sequence = sequence;
        group->needed_sequence = replica->width > 1 ? sequence + 1 : UINT64_MAX;
    }
    return true;
}

/* Returns true if the fetched snapshot is recent enough to replace the partition while its group's
 * log stays as it is. */
static bool may_go_ahead(const struct snapshot_transfers *transfers, const struct fetch *fetch)
{
    const struct group *group = &transfers->shard->groups[fetch->partition];
    return fetch->meta.index >= (group->is_damaged ? group->missed_index : fetch->replica->applied);
}

static void job_note_position(struct fetch_job *job, const struct fetch *fetch)
{
    if (job->oldest.index == 0 || fetch->meta.index < job->oldest.index) {
        job->oldest = (struct raft_snapshot){ fetch->meta.index, fetch->meta.term, fetch->config };
        job->end = group_aux_place(buffer_slice(&fetch->aux)).end;
    }
}

bool jobs_keep_own(struct snapshot_transfers *transfers, const struct fetch *fetch)
{
    ASSERT(!fetch->job->is_repair && fetch->replica->width > 1);
    const struct group *group = &transfers->shard->groups[fetch->partition];
    bool is_durable = transfers->dir == NULL || group->snapshot_index >= group->base_index;
    bool is_same_history = group->base_term >= fetch->meta.term;
    if (!group->is_damaged && !(is_durable && is_same_history)) {
        return false;
    }
    job_note_position(fetch->job, fetch);
    refuse_all(transfers->consensus, fetch->replica);
    return true;
}

void jobs_on_fetched(struct snapshot_transfers *transfers, struct fetch *fetch)
{
    struct fetch_job *job = fetch->job;
    bool is_adopted = false;
    job_note_position(job, fetch);
    if (job->is_repair || fetch->replica->width > 1) {
        is_adopted = may_go_ahead(transfers, fetch);
        if (is_adopted && !job->is_repair) {
            refuse_all(transfers->consensus, fetch->replica);
        }
    } else {
        is_adopted = job_hand_over(transfers, job);
    }
    if (is_adopted) {
        (fetch->partition == GROUP_META ? adopt_members : adopt_partition)(transfers, fetch);
    }
    if (is_adopted && job->is_repair) {
        log_event(transfers->log, LOG_INFO, "partition_repaired",
                  LOG_U64("partition", fetch->partition));
    }
    log_event(transfers->log, LOG_DEBUG, "snapshot_received", LOG_U64("group", fetch->partition),
              LOG_U64("index", fetch->meta.index), LOG_U64("entries", fetch->entries),
              LOG_BOOL("adopted", is_adopted));
}

/* ── ending ──────────────────────────────────────────────────────────────────────────────────── */

static void job_end(struct snapshot_transfers *transfers, struct fetch_job *job)
{
    struct replica *replica = job->replica;
    bool is_good = job->failures == 0;
    if (job->is_repair) {
        replica->is_repairing = false;
        transfers->repair_ns = now_ns(transfers) + (is_good ? 0 : REPAIR_MS * NS_PER_MS);
        consensus_touch(transfers->consensus, replica);
    } else if (!is_good) {
        (void)consensus_snapshot_done(transfers->consensus, replica, NULL);
    } else if (replica->width > 1) {
        (void)job_hand_over(transfers, job);
    }
    job->replica = NULL;
}

static void job_give_up(struct fetch_job *job)
{
    job->left = 0;
    job->failures = FAILURES_MAX;
}

static void backoff_grow(struct snapshot_transfers *transfers, const struct fetch_job *job)
{
    struct backoff *backoff = backoff_of(transfers, job->replica);
    uint32_t pause_ms = backoff->from == job->from ? 2 * backoff->pause_ms : BACKOFF_FIRST_MS;
    backoff->from = job->from;
    backoff->pause_ms = pause_ms < BACKOFF_MAX_MS ? pause_ms : BACKOFF_MAX_MS;
    backoff->until_ns = now_ns(transfers) + backoff->pause_ms * NS_PER_MS;
}

static void job_repeat(struct snapshot_transfers *transfers, struct fetch_job *job,
                       uint32_t partition, uint64_t after_ms)
{
    transfers->is_due[partition] = true;
    job->left++;
    job->pause_until_ns = now_ns(transfers) + after_ms * NS_PER_MS;
}

/* Returns true if the job of fetching a replica's snapshots should wait for a busy sender.  A job
 * that has fetched nothing yet rather leaves its slot to another job.  It also stops waiting if
 * there is a new leader, which may be idle and need this replica. */
static bool waits_for_sender(const struct fetch_job *job)
{
    uint64_t leader = job->replica->leader;
    return !job->is_repair && (job->oldest.index != 0 || job->running > 0) &&
           (leader == job->from || leader == 0);
}

void jobs_on_ended(struct snapshot_transfers *transfers, struct fetch_job *job, uint32_t partition,
                   enum fetch_result result)
{
    const struct replica *replica = job->replica;
    bool is_refused = result == FETCH_BUSY || result == FETCH_REFUSED;
    job->running--;
    if (job->failures == FAILURES_MAX) {
        /* Fetching this replica's snapshots has been given up, and only the other running fetches
         * still have to end. */
    } else if (result == FETCHED) {
        job->failures = 0;
        /* The sender has a free slot again, so the next fetch need not wait. */
        job->pause_until_ns = 0;
        backoff_of(transfers, replica)->from = 0;
    } else if (result == FETCH_BUSY && waits_for_sender(job)) {
        job->failures = 0;
        job_repeat(transfers, job, partition, BUSY_MS);
    } else if (++job->failures < FAILURES_MAX && replica->width > 1 && !job->is_repair &&
               (is_refused || replica->leader == job->from)) {
        job_repeat(transfers, job, partition, (uint64_t)job->failures * PAUSE_MS);
    } else if (job->is_repair && job->left > 0) {
        /* The repair continues, because the sender may still have the next damaged partition. */
        job->failures = 1;
    } else {
        job_give_up(job);
        if (!is_refused) {
            backoff_grow(transfers, job);
        }
    }
    if (job->left == 0 && job->running == 0) {
        job_end(transfers, job);
    }
}

bool jobs_stop(struct snapshot_transfers *transfers)
{
    bool are_over = true;
    for (uint32_t i = 0; i < TRANSFERS_MAX; i++) {
        struct fetch_job *job = &transfers->jobs[i];
        if (job->replica == NULL || job->replica->group == GROUP_META) {
            continue;
        }
        job_give_up(job);
        if (job->running == 0) {
            job_end(transfers, job);
        }
        are_over = are_over && job->replica == NULL;
    }
    return are_over;
}

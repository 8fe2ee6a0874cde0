/*
 * faults.h — the set of faults that are currently injected on this node.  The FAULT command changes
 * it (services/admin/cmd_fault_injection.c), and the I/O backend applies it (io/io_chaos.h).
 *
 * Faults affect the traffic between nodes, and this node's disk, wall clock and process, but never
 * client connections.  Each fault expires by itself.
 *
 * This module does no I/O: the time and the random seed are passed in.  A new fault replaces an
 * earlier one of the same kind and for the same node.
 */
#pragma once

#include "base/limits.h"
#include "base/prng.h"
#include "base/slice.h"

#include <stdint.h>

enum fault_kind {
    /* Traffic from this node to other nodes is delayed. */
    FAULT_DELAY,
    /* Some of the traffic from this node to other nodes is lost. */
    FAULT_DROP,
    /* A network partition blocks the traffic between this node and another. */
    FAULT_PARTITION,
    /* File operations complete late. */
    FAULT_DISK_DELAY,
    /* File operations fail with an I/O error. */
    FAULT_DISK_ERROR,
    /* File operations that need disk space fail. */
    FAULT_DISK_FULL,
    /* The node's wall clock is shifted. */
    FAULT_CLOCK,
    /* A request that has a given argument crashes the process. */
    FAULT_CRASH,
};

/* The maximum size of the argument that triggers FAULT_CRASH, including its NUL. */
enum { FAULT_WORD_BYTES = 48 };

enum fault_way { FAULT_IN = 1 << 0, FAULT_OUT = 1 << 1 };

struct fault {
    enum fault_kind kind;
    /* For FAULT_PARTITION, the number of the node that is cut off, or 0 for all nodes. */
    uint64_t node;
    /* For FAULT_PARTITION, the blocked directions, as a bit set of enum fault_way. */
    uint32_t ways;
    /* For FAULT_DELAY and FAULT_DISK_DELAY, the added latency. */
    uint32_t delay_ms;
    /* For FAULT_DELAY, the maximum random latency that is added to `delay_ms`. */
    uint32_t jitter_ms;
    /* For FAULT_DROP, the percentage of packets that are lost. */
    uint32_t percent;
    /* For FAULT_CLOCK, the offset that is added to the wall clock. */
    int64_t clock_ms;
    /* For FAULT_CRASH, the request argument that triggers the crash. */
    char word[FAULT_WORD_BYTES];
    /* The times at which the fault began and expires, on the monotonic clock. */
    uint64_t since_ns, until_ns;
};

struct faults {
    /* True if the faults are suspended: they stay in the list, but have no effect. */
    bool is_disabled;
    uint32_t count;
    struct fault items[FAULTS_MAX];
    /* The time that was last passed to faults_step. */
    uint64_t now_ns;
    /* The number of keys in which a bit was flipped on purpose.  That happens at once, so it has no
     * entry in `items`. */
    uint64_t corrupted;
    /* A counter that grows whenever a fault is added, removed or changed. */
    uint64_t changes;
    struct prng prng;
};

void faults_init(struct faults *faults, uint64_t seed);
/* Injects a fault for `duration_ns` from now.  Returns false if there are already too many
 * faults. */
[[nodiscard]] bool faults_add(struct faults *faults, const struct fault *fault,
                              uint64_t duration_ns);
/* Ends the injected network partition from `node`, or all partitions if `node` is 0.  Returns the
 * number of faults removed. */
uint32_t faults_heal(struct faults *faults, uint64_t node);
uint32_t faults_clear(struct faults *faults);
void faults_disable(struct faults *faults, bool is_disabled);
/* Advances the fault plan's time, and removes the faults that have expired. */
void faults_step(struct faults *faults, uint64_t now_ns);
/* Returns the time at which the next fault expires, or UINT64_MAX if there is none. */
uint64_t faults_deadline_ns(const struct faults *faults);
/* Returns the number of faults in effect, which is 0 while they are disabled. */
static inline uint32_t faults_active(const struct faults *faults)
{
    return faults->is_disabled ? 0 : faults->count;
}

/* ── queries from the I/O layer ──────────────────────────────────────────────────────────────── */

/* Returns true if an injected partition blocks traffic to (FAULT_OUT) or from (FAULT_IN) the
 * node. */
bool faults_cuts(const struct faults *faults, uint64_t node, enum fault_way way);
/* Returns the injected delay for bytes that are sent now over TCP.  Packet loss counts as a delay,
 * since TCP retransmits after 200 ms and then twice as long each time. */
uint64_t faults_stream_delay_ns(struct faults *faults);
/* Returns false if a UDP packet sent now is to be dropped, and stores its injected delay in
 * `*out_delay_ns`. */
[[nodiscard]] bool faults_packet_passes(struct faults *faults, uint64_t *out_delay_ns);

struct faults_disk {
    uint64_t delay_ns;
    bool fails, is_full;
};
struct faults_disk faults_disk(const struct faults *faults);
int64_t faults_clock_ms(const struct faults *faults);
/* Returns true if a request with this argument has to crash the process
 * (partition/current_request.h). */
bool faults_crash_on(const struct faults *faults, struct slice argument);

/*
 * faults.h — what goes wrong on purpose on this node: a pure plan.  The node's io asks it and obeys
 * (io/io_chaos.h); FAULT changes it (services/admin/cmd_fault.c).
 *
 * Faults concern what nodes say to each other, and this node's disk, wall clock and process; never
 * its clients' connections.  Each ends by itself.
 *
 * Time and seed are passed in.  A fault of the same kind, about the same node, takes the place of
 * the one before.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"
#include "base/prng.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

enum fault_kind {
    FAULT_DELAY,      /* what this node sends to others is late */
    FAULT_DROP,       /* ... or lost on its way */
    FAULT_PARTITION,  /* nothing passes between this node and another */
    FAULT_DISK_DELAY, /* file operations end late */
    FAULT_DISK_ERROR, /* they fail */
    FAULT_DISK_FULL,  /* those that need space do */
    FAULT_CLOCK,      /* the wall clock is wrong */
    FAULT_CRASH,      /* a request with a certain argument ends the process */
};

enum { FAULT_WORD_BYTES = 48 }; /* with the zero at its end */

enum fault_way { FAULT_IN = 1 << 0, FAULT_OUT = 1 << 1 };

struct fault {
    enum fault_kind kind;
    uint64_t node;               /* PARTITION: number of the other one; 0: all */
    uint32_t ways;               /* PARTITION: enum fault_way, a set */
    uint32_t delay_ms;           /* DELAY, DISK_DELAY */
    uint32_t jitter_ms;          /* DELAY: up to so much more */
    uint32_t percent;            /* DROP */
    int64_t clock_ms;            /* CLOCK: ahead by so much */
    char word[FAULT_WORD_BYTES]; /* CRASH: that argument */
    uint64_t since_ns, until_ns; /* of the monotonic clock */
};

struct faults {
    bool is_disabled; /* they stay, and have no effect */
    uint32_t count;
    struct fault items[FAULTS_MAX];
    uint64_t now_ns;    /* as faults_step was told */
    uint64_t corrupted; /* keys in which a bit was flipped: done at once, and over */
    uint64_t changes;   /* grows whenever one comes, goes or changes */
    struct prng prng;
};

void faults_init(struct faults *faults, uint64_t seed);
/* For so long from now on.  False: there are too many. */
MUST_USE bool faults_add(struct faults *faults, const struct fault *fault, uint64_t duration_ns);
/* Ends partitions from the node; 0: all.  Returns how many. */
uint32_t faults_heal(struct faults *faults, uint64_t node);
uint32_t faults_clear(struct faults *faults);
void faults_disable(struct faults *faults, bool is_disabled);
/* Drops those that are over. */
void faults_step(struct faults *faults, uint64_t now_ns);
/* When the next one is over; UINT64_MAX: there is none. */
uint64_t faults_deadline_ns(const struct faults *faults);
/* So many are in force. */
static inline uint32_t faults_active(const struct faults *faults)
{
    return faults->is_disabled ? 0 : faults->count;
}

/* ── what I/O asks ───────────────────────────────────────────────────────────────────────────── */

/* Nothing passes to (FAULT_OUT) or from (FAULT_IN) the node. */
bool faults_cuts(const struct faults *faults, uint64_t node, enum fault_way way);
/* How late bytes of a connection arrive that are sent now.  TCP repeats what is lost, first after
 * 200 ms, then after twice as much each time: a loss is a delay there, for all that follows too. */
uint64_t faults_stream_delay_ns(struct faults *faults);
/* The same for a packet; false: it is lost. */
MUST_USE bool faults_packet_passes(struct faults *faults, uint64_t *out_delay_ns);

struct faults_disk {
    uint64_t delay_ns;
    bool fails, is_full;
};
struct faults_disk faults_disk(const struct faults *faults);
int64_t faults_clock_ms(const struct faults *faults);
/* True when a request with this argument is to end the process (partition/current.h). */
bool faults_crash_on(const struct faults *faults, struct slice argument);

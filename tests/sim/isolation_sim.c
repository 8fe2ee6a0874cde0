/*
 * isolation_sim.c — one client's trouble, or one fault, stays where it is.
 *
 * A seed draws a cluster of one, two, three or five whole nodes, their limits, and one trouble
 * (isolation/iso_plan.c): clients that flood, stall or never read; a cut link, a group without
 * majority or a slow disk; or clients that run into such a fault.  Bystanders at all nodes use the
 * groups that the fault spares, before, during and after the trouble.
 *
 * Invariants (the numbers continue those of cluster_sim.c)
 *   I45  a bystander gets the right reply within a second, and no error; it keeps its connection
 *        and its keys.  Where the fault is at its group's leader, a failover may take longer.
 *   I46  at every moment, a node's memory is within what its limits promise (iso_nodes.c); a client
 *        that is closed for a limit has a line in the log
 *   I29  a client that sends its whole pipeline before it reads is answered or closed
 *
 * All nodes share one process.  So this program defines the functions of base/mem.h and
 * io/linux/io_usage.h itself, and the linker leaves out the product's.  An allocation is charged to
 * the node whose turn it is, and each node sees only its own bytes: maxmemory works as it does in a
 * process of its own, and alike with every allocator and under the sanitizers.  A function
 * that is new in these headers has to be added here, or the linker reports the others as doubled.
 *
 * usage: isolation_sim [first seed] [count] [--trace] [--strict]
 * --strict fails for the known failures (known_failures.def) too.  A run of STANDARD_LIVES or more
 * from seed 1 has to meet each of them.  Any run of that length fails if its bystanders did too
 * little.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "consumer/consumer.h"
#include "io/linux/io_usage.h"
#include "isolation/iso.h"
#include "support/crash_report.h"

#include <stdlib.h>

enum {
    STANDARD_LIVES = 78,
    FAILURES_MAX = 5,
    BATCHES_PER_LIFE_MIN = 250, /* on average over a long run; about 400 are usual */
};

enum { KEPT_WITH_CONSUMERS = 10000 }; /* from this seed on */

/* A standard run also has these lives, whose troubles and places are rare among its own. */
static const uint64_t kept_seeds[] = {
    111, 121, 127, 132, 138,  179,  190,  199,  236,   260,
    276, 277, 433, 459, 1333, 1347, 1708, 2278, 10018, 124101117
};

/* ── the heap ────────────────────────────────────────────────────────────────────────────────── */

/* Precedes every allocation. */
struct header {
    struct iso_account *account; /* NULL: nobody's */
    uint64_t size : 48;
    uint64_t offset : 16; /* of the allocation in the C library's block */
};

static const uint64_t MACHINE_BYTES = UINT64_C(8) << 30;

static struct iso_account *charged; /* the allocator's functions have no parameter for it */

struct iso_account *iso_charge(struct iso_account *account)
{
    struct iso_account *before = charged;
    charged = account;
    return before;
}

/* The size classes are jemalloc's: four for each doubling, at least 16 bytes apart. */
size_t mem_good_size(size_t size)
{
    size_t step = size <= 128 ? 16 : (size_t)1 << (61 - __builtin_clzll(size - 1));
    return size <= 8 ? 8 : (size + step - 1) & ~(step - 1);
}

static void *enter(char *block, size_t offset, size_t size, struct iso_account *account)
{
    ASSERT(block != NULL && size > 0);
    struct header *header = (struct header *)(block + offset) - 1;
    *header = (struct header){ account, size & 0xffffffffffff, (uint16_t)offset };
    if (account != NULL) {
        account->bytes += mem_good_size(size);
        account->total_bytes += mem_good_size(size);
        account->peak_bytes =
            account->bytes > account->peak_bytes ? account->bytes : account->peak_bytes;
    }
    return block + offset;
}

static struct header leave(void *memory)
{
    struct header header = ((struct header *)memory)[-1];
    if (header.account != NULL) {
        header.account->bytes -= mem_good_size(header.size);
    }
    return header;
}

void *mem_alloc(size_t size)
{
    return enter(malloc(sizeof(struct header) + size), sizeof(struct header), size, charged);
}

void *mem_zalloc(size_t size)
{
    return enter(calloc(1, sizeof(struct header) + size), sizeof(struct header), size, charged);
}

void *mem_zalloc_aligned(size_t alignment, size_t size)
{
    size_t offset = alignment > sizeof(struct header) ? alignment : sizeof(struct header);
    size_t rounded = (size + offset - 1) / offset * offset;
    ASSERT(offset <= UINT16_MAX);
    return memset(enter(aligned_alloc(offset, offset + rounded), offset, rounded, charged), 0,
                  rounded);
}

void *mem_realloc(void *memory, size_t size)
{
    if (memory == NULL) {
        return mem_alloc(size);
    }
    struct header old = leave(memory);
    size_t offset = old.offset;
    return enter(realloc((char *)memory - offset, offset + size), offset, size, old.account);
}

char *mem_string(struct slice text)
{
    char *copy = mem_zalloc(text.size + 1);
    slice_copy(copy, text);
    return copy;
}

void mem_free(void *memory)
{
    if (memory != NULL) {
        free((char *)memory - leave(memory).offset);
    }
}

void mem_free_sized(void *memory, size_t size)
{
    (void)size;
    mem_free(memory);
}

size_t mem_allocated_bytes(void)
{
    return charged != NULL ? charged->bytes : 0;
}

const uint64_t *mem_thread_counter(void)
{
    return &charged->total_bytes;
}

/* This heap has no pages, so it has no fragmentation and nothing to give back. */
/* clang-format off */
size_t mem_active_bytes(void) { return mem_allocated_bytes(); }
size_t mem_resident_bytes(void) { return mem_allocated_bytes(); }
size_t mem_retained_bytes(void) { return 0; }
bool mem_is_sparse(const void *memory) { (void)memory; return false; }
void *mem_copy_densely(const void *memory, size_t size)
{
    return memcpy(mem_alloc(size), memory, size);
}
void *mem_move(void *memory, size_t size) { return mem_realloc(memory, size); }
void mem_stats_refresh(void) {}
void mem_release(void) {}
void mem_release_begin(void) {}
unsigned mem_arena(void) { return 0; }
void mem_arena_use(unsigned arena) { (void)arena; }
const char *mem_allocator_name(void) { return "simulated"; }
void io_huge_pages_allow(bool allow) { (void)allow; }
void io_os_name(char *out, size_t size) { (void)snprintf(out, size, "simulated"); }
struct io_cpu_times io_cpu_times_read(void) { return (struct io_cpu_times){ 0 }; }
/* clang-format on */

void io_usage_read(struct io_usage *out_usage)
{
    *out_usage = (struct io_usage){ .resident_bytes = mem_allocated_bytes(),
                                    .system_memory_bytes = MACHINE_BYTES };
}

uint64_t io_addresses_left(void)
{
    return UINT64_MAX;
}

struct io_headroom io_headroom_read(void)
{
    return (struct io_headroom){ MACHINE_BYTES - mem_allocated_bytes(), UINT64_MAX };
}

/* ── a life ──────────────────────────────────────────────────────────────────────────────────── */

static void trouble_begin(struct iso *iso)
{
    const struct iso_trouble *trouble = iso->plan.trouble;
    if (trouble->kind == ISO_TRANSACTION && trouble->fault == ISO_NO_MAJORITY) {
        iso_culprits_start(iso); /* the fault has to meet their commits */
        iso_run(iso, 5 + iso_draw(iso, 20));
        iso->interrupted_ns = iso_now_ns(iso);
        iso_fault_set(iso, true);
        return;
    }
    iso_fault_set(iso, true);
    if (trouble->fault != ISO_NO_FAULT) {
        iso_run(iso, iso_draw(iso, 2000));
    }
    iso_culprits_start(iso);
}

static void trace_summary(const struct iso *iso)
{
    printf("%" PRIu64 " batches, the slowest in %" PRIu64 " ms; MiB before and at most:",
           iso->batches, iso->longest_wait_ns / ISO_MS);
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        printf(" %" PRIu64 "/%" PRIu64, iso->nodes[i].rest_bytes / ISO_MIB,
               iso->nodes[i].account.peak_bytes / ISO_MIB);
    }
    printf("\n");
}

static void consumer_check(struct iso *iso, struct consumer *consumer)
{
    const struct consumer_report *report = consumer_report(consumer);
    bool is_whole = true; /* killed nodes stay down, and their group has no majority */
    for (uint32_t i = 0; i < iso->plan.nodes; i++) {
        is_whole &= sim_node_is_up(iso->nodes[i].machine);
    }
    for (consumer_audit(consumer); is_whole && consumer_is_auditing(consumer);) {
        iso_run(iso, 50);
    }
    if (report->invariant != NULL) {
        iso_report(iso, (struct iso_finding){ .symptom = ISO_CONSUMER }, "%s: %s",
                   report->invariant, report->detail);
    }
}

/* They stay the lives they were. */
static bool is_kept(uint64_t seed)
{
    bool found = false;
    for (size_t i = 0; i < ARRAY_COUNT(kept_seeds); i++) {
        found |= kept_seeds[i] == seed;
    }
    return found;
}

/* NULL: this life has none. */
static struct consumer *consumer_draw(struct iso *iso)
{
    bool has_one = consumer_is_drawn(iso->seed + 4); /* spares the seeds that kill mutants */
    if (!has_one || (is_kept(iso->seed) && iso->seed < KEPT_WITH_CONSUMERS)) {
        return NULL;
    }
    struct consumer_options options = { .stalls = true,
                                        .is_passive = true,
                                        .is_traced = iso->is_traced };
    struct consumer *consumer = consumer_new(iso->world, iso->seed, options);
    consumer_check(iso, consumer);
    return consumer;
}

static void live(struct iso *iso)
{
    if (!iso_nodes_start(iso)) {
        return;
    }
    iso_plan_place(iso);
    if (iso->is_traced) {
        iso_plan_print(iso);
    }
    struct consumer *consumer = consumer_draw(iso);
    iso_bystanders_store(iso);
    iso_culprits_store(iso);
    iso_bystanders_start(iso);
    iso_run(iso, 300);
    iso_nodes_bound(iso);
    trouble_begin(iso);
    iso_run(iso, iso->plan.trouble_ms);
    iso_culprits_finish(iso);
    iso_fault_set(iso, false);
    iso_run(iso, 1000 + (iso->plan.trouble->fault == ISO_SLOW_DISK ? iso->plan.disk_delay_ms : 0));
    iso_bystanders_finish(iso);
    if (consumer != NULL) {
        consumer_check(iso, consumer);
        consumer_free(consumer);
    }
    if (iso->is_traced) {
        trace_summary(iso);
    }
}

/* The counts of one run, over all its lives. */
struct totals {
    struct known known;
    uint64_t batches;
    struct tiering_counts tiering;
};

/* A life, and the hash of everything that happened in it. */
struct fingerprint {
    uint64_t seed, hash;
};

/* Lua's heap differs by a few bytes from run to run, and nodes tell each other how much memory they
 * have left. So only a life without scripts is the same to the bit. */
static bool is_repeatable(const struct iso_plan *plan)
{
    const char *repeated = plan->trouble->repeated;
    return (plan->steps & ISO_SCRIPTS) == 0 && (repeated == NULL || !strstr(repeated, "EVAL"));
}

/* Sets *out if the life is repeatable. */
static bool life_passes(uint64_t seed, bool is_traced, struct totals *totals,
                        struct fingerprint *out)
{
    crash_report_seed(seed);
    struct iso *iso = mem_zalloc(sizeof(*iso));
    struct sim_options options = sim_options_calm();
    options.bandwidth_bytes_per_s = 100000000;
    options.segment_bytes_max = 64 << 10;
    iso->seed = seed;
    iso->is_traced = is_traced;
    iso->known = &totals->known;
    iso->world = sim_world_new(seed, &options);
    prng_init(&iso->prng, seed);
    iso_plan_draw(iso);
    if (tiering_is_drawn(seed) && !is_kept(seed)) {
        struct tiering_options sizes = { .room_bytes = 64 << 10,
                                         .unsaved_bytes = 64 << 10,
                                         .has_own_heaps = true };
        tiering_begin(&iso->tiering, seed, sizes);
    }
    live(iso);
    tiering_counts_add(&totals->tiering, &iso->tiering.counts);
    totals->batches += iso->batches;

    bool has_passed = iso->failed == 0;
    if (!has_passed) {
        printf("  repeat: isolation_sim %" PRIu64 " 1 --trace\n", seed);
    }
    (void)fflush(stdout);
    if (is_repeatable(&iso->plan)) {
        *out = (struct fingerprint){ seed, sim_trace_hash(iso->world) };
    }
    iso_bystanders_free(iso);
    iso_nodes_free(iso);
    sim_world_free(iso->world);
    mem_free(iso);
    return has_passed;
}

int main(int argc, char **argv)
{
    uint64_t numbers[2] = { 1, STANDARD_LIVES };
    struct totals totals = { 0 };
    bool is_traced = false;
    for (int i = 1, given = 0; i < argc; i++) {
        if (strcmp(argv[i], "--trace") == 0) {
            is_traced = true;
        } else if (strcmp(argv[i], "--strict") == 0) {
            totals.known.is_strict = true;
        } else if (given < 2 && argv[i][0] >= '0' && argv[i][0] <= '9') {
            numbers[given++] = strtoull(argv[i], NULL, 10);
        } else {
            printf("usage: isolation_sim [first seed] [count] [--trace] [--strict]\n");
            return 2;
        }
    }
    uint64_t first = numbers[0], count = numbers[1];
    uint64_t passed = 0, failed = 0;
    struct fingerprint last = { 0 }, again = { 0 };
    while (passed + failed < count && (failed < FAILURES_MAX || totals.known.is_strict)) {
        bool has_passed = life_passes(first + passed + failed, is_traced, &totals, &last);
        *(has_passed ? &passed : &failed) += 1;
    }
    bool is_standard = first == 1 && passed + failed >= STANDARD_LIVES;
    for (size_t i = 0; is_standard && i < ARRAY_COUNT(kept_seeds); i++) {
        if (kept_seeds[i] > count) {
            *(life_passes(kept_seeds[i], is_traced, &totals, &again) ? &passed : &failed) += 1;
        }
    }
    uint64_t lives = passed + failed;
    if (lives >= STANDARD_LIVES && totals.batches < lives * BATCHES_PER_LIFE_MIN) {
        printf("FAIL the bystanders finished only %" PRIu64 " batches in %" PRIu64 " lives\n",
               totals.batches, lives);
        failed += 1;
    }
    struct totals uncounted = { 0 };
    if (failed == 0 && count > 1 && last.seed != 0 &&
        (!life_passes(last.seed, /* is_traced= */ false, &uncounted, &again) ||
         again.hash != last.hash)) {
        printf("FAIL seed %" PRIu64 " gave two different runs\n", last.seed);
        failed += 1;
    }
    failed += !tiering_report(&totals.tiering);
    failed += known_report(&totals.known, "ISOLATION_", is_standard);
    printf("isolation_sim: %" PRIu64 " passed, %" PRIu64 " failed\n", passed, failed);
    return failed > 0;
}

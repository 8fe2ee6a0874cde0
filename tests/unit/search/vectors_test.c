/*
 * vectors_test.c — scans and the graph against brute force, through changes, pauses and churn.
 */
#include "test.h"

#include "base/mem.h"
#include "base/prng.h"
#include "search/vector/vectors.h"

#include <math.h>

enum { DIMENSIONS = 8, IDS = 5000, VALUES_MAX = 3, CLUSTERS = 20, K = 10 };

/* The numbers are small integers, so that distances are exact and ties are common. */
struct document {
    float values[VALUES_MAX][DIMENSIONS];
    uint32_t count;
    bool is_accepted;
};

struct world {
    struct pace pace;
    struct prng prng;
    struct vectors *vectors;
    enum vectors_metric metric;
    uint32_t ids;
    uint32_t spread; /* of a cluster */
    uint32_t asked;  /* calls of the filter */
    uint32_t pauses;
    bool is_working;
    struct document documents[IDS];
};

static uint32_t below(struct world *world, uint32_t bound)
{
    return (uint32_t)prng_below(&world->prng, bound);
}

static struct world *world_new(uint64_t seed, enum vectors_metric metric, uint32_t m, uint32_t ids)
{
    struct world *world = mem_zalloc(sizeof(*world));
    prng_init(&world->prng, seed);
    world->metric = metric;
    world->ids = ids;
    world->spread = 100;
    world->vectors = vectors_new(&(struct vectors_options){ .metric = metric,
                                                            .dimensions = DIMENSIONS,
                                                            .has_graph = m > 0,
                                                            .m = m,
                                                            .ef_construction = 5 * m,
                                                            .seed = seed });
    return world;
}

static void world_free(struct world *world)
{
    while (!vectors_free_step(world->vectors)) {
    }
    mem_free(world);
}

static void random_vector(struct world *world, uint32_t cluster, float *out)
{
    struct prng centre;
    prng_init(&centre, cluster % CLUSTERS);
    for (size_t i = 0; i < DIMENSIONS; i++) {
        out[i] = (float)(prng_below(&centre, 300) + below(world, world->spread)) - 200;
    }
}

static void drop(struct world *world, uint32_t id)
{
    vectors_remove(world->vectors, id);
    world->documents[id] = (struct document){ 0 };
}

static void add(struct world *world, uint32_t id, const float *vector)
{
    struct document *document = &world->documents[id];
    memmove(document->values[document->count++], vector, sizeof(document->values[0]));
    document->is_accepted = true;
    vectors_add(world->vectors, id, vector);
}

static void put(struct world *world, uint32_t id)
{
    float vector[DIMENSIONS];
    random_vector(world, id, vector);
    drop(world, id);
    add(world, id, vector);
}

static void settle(struct world *world)
{
    while (vectors_has_work(world->vectors)) {
        CHECK(vectors_work(world->vectors, NULL));
    }
}

static void fill(struct world *world)
{
    for (uint32_t id = 0; id < world->ids; id++) {
        put(world, id);
    }
    settle(world);
}

static bool accepts(void *context, uint32_t id)
{
    struct world *world = context;
    world->asked++;
    return world->documents[id].is_accepted;
}

static bool is_higher(void *context, uint32_t a, uint32_t b)
{
    (void)context;
    return a > b;
}

static int compare_hits(const void *left, const void *right)
{
    const struct vectors_hit *a = left;
    const struct vectors_hit *b = right;
    return a->distance != b->distance ? (a->distance < b->distance ? -1 : 1)
                                      : (int)b->id - (int)a->id;
}

static double true_distance(const struct world *world, uint32_t id, const float *a)
{
    double nearest = INFINITY;
    for (uint32_t value = 0; value < world->documents[id].count; value++) {
        const float *b = world->documents[id].values[value];
        double sum = world->metric == VECTORS_IP;
        for (size_t i = 0; i < DIMENSIONS; i++) {
            sum += world->metric == VECTORS_IP ? -a[i] * b[i] : (a[i] - b[i]) * (a[i] - b[i]);
        }
        if (world->metric == VECTORS_COSINE) { /* it rounds; see distance_test.c */
            sum = vectors_distance_between(world->vectors, a, b);
        }
        nearest = fmin(nearest, sum);
    }
    return nearest;
}

static uint32_t brute_force(const struct world *world, const struct vectors_query *query,
                            struct vectors_hit *out)
{
    uint32_t count = 0;
    for (uint32_t id = 0; id < world->ids; id++) {
        if (!world->documents[id].is_accepted) {
            continue;
        }
        struct vectors_hit hit = { true_distance(world, id, query->vector), id };
        if (!query->is_range || hit.distance <= query->radius) {
            uint32_t at = count;
            for (; at > 0 && compare_hits(&hit, &out[at - 1]) < 0; at--) {
                out[at] = out[at - 1];
            }
            out[at] = hit;
            count += count < query->k;
        }
    }
    return count;
}

/* Checks what holds for approximate answers too, and returns the recall. */
static double search(struct world *world, struct vectors_query query, struct pace *pace)
{
    query.accepts = accepts;
    query.is_before = is_higher;
    query.context = world;
    struct vectors_hit expected[IDS];
    uint32_t count = brute_force(world, &query, expected);
    struct vectors_hits hits;
    if (!vectors_search(world->vectors, &query, pace, &hits)) {
        CHECK(pace != NULL && pace->is_cancelled && hits.items == NULL);
        return 1;
    }
    CHECK(query.is_range ? hits.count <= count : hits.count == count);
    uint32_t right = 0;
    for (uint32_t i = 0; i < hits.count; i++) {
        struct vectors_hit hit = hits.items[i];
        double alone;
        CHECK(world->documents[hit.id].is_accepted);
        CHECK(hit.distance == true_distance(world, hit.id, query.vector));
        CHECK(vectors_distance(world->vectors, hit.id, query.vector, &alone) &&
              alone == hit.distance);
        CHECK(!query.is_range || hit.distance <= query.radius);
        CHECK(i == 0 || compare_hits(&hits.items[i - 1], &hit) < 0);
        right += count > 0 && compare_hits(&hit, &expected[count - 1]) <= 0;
    }
    mem_free(hits.items);
    return count == 0 ? 1 : (double)right / count;
}

static void check_recall(struct world *world, struct vectors_query query, double least)
{
    enum { QUERIES = 2 * CLUSTERS };
    float vector[DIMENSIONS];
    double recall = 0;
    query.vector = vector;
    world->asked = 0;
    for (uint32_t i = 0; i < QUERIES; i++) {
        random_vector(world, i, vector);
        recall += search(world, query, NULL);
    }
    world->asked /= QUERIES;
    CHECK(recall / (double)QUERIES >= least);
}

static void check_graph(struct world *world)
{
    check_recall(world, (struct vectors_query){ .k = K, .ef = 16 }, 0.96);
    CHECK(world->asked < 150); /* so no scan gave that recall */
}

/* Leaves alone the documents that a paused search accepts. */
static void change(struct world *world)
{
    uint32_t id = below(world, world->ids);
    struct document *document = &world->documents[id];
    if (document->is_accepted) {
        return;
    }
    struct document twin = world->documents[below(world, 2) == 0 ? id : below(world, 4)];
    drop(world, id);
    if (below(world, 3) > 0) {
        put(world, id);
    }
    while (twin.count > 0 && document->count < (world->ids % 2 == 0 ? 1 : VALUES_MAX) &&
           below(world, 2) == 0) {
        add(world, id, twin.values[0]);
    }
    document->is_accepted = false;
}

static void change_in_pause(struct pace *pace)
{
    struct world *world = (struct world *)pace;
    world->pauses++;
    for (uint32_t left = below(world, below(world, 20) == 0 ? 150 : 4); left > 0; left--) {
        change(world);
        if (!world->is_working) {
            vectors_work(world->vectors, NULL);
        }
    }
    pace->spent_bytes = PACE_SLICE_BYTES - below(world, 1500);
    pace->is_cancelled = below(world, 100) == 0;
}

static struct pace *restless(struct world *world, bool is_working)
{
    world->is_working = is_working;
    world->pace = (struct pace){ .pause = change_in_pause,
                                 .spent_bytes = PACE_SLICE_BYTES - below(world, 500) };
    return &world->pace;
}

static void random_search(struct world *world, bool has_graph)
{
    float vector[DIMENSIONS];
    uint32_t candidates[IDS];
    random_vector(world, below(world, CLUSTERS), vector);
    struct vectors_query query = { .vector = vector };
    query.k = below(world, below(world, 8) == 0 ? 300 : 8);
    query.is_exact = below(world, 2) == 0;
    query.candidates = below(world, 2) == 0 ? candidates : NULL;
    if (below(world, 4) == 0) {
        query.is_range = true;
        query.k = UINT32_MAX;
        query.radius = true_distance(world, below(world, world->ids), vector);
    }
    uint32_t percent = below(world, below(world, 4) == 0 ? 5 : 90);
    for (uint32_t id = 0; id < world->ids; id++) {
        struct document *document = &world->documents[id];
        document->is_accepted = document->count > 0 && below(world, 100) < percent;
        if (document->is_accepted || below(world, 20) == 0) {
            candidates[query.candidate_count++] = id;
        }
    }
    double recall = search(world, query, restless(world, false));
    CHECK(recall == 1 || (has_graph && !query.is_exact));
}

TEST(answers_hold_through_changes_in_pauses)
{
    for (uint32_t seed = 0; seed < test_rounds(12); seed++) {
        uint32_t m = seed % 4;
        struct world *world = world_new(seed, seed % 3, m, 330 + seed / 4 % 2);
        world->spread = seed % 5 == 0 ? 2 : 100;
        for (uint32_t round = 0; round < 120; round++) {
            change_in_pause(restless(world, true));
            vectors_work(world->vectors, restless(world, true));
            random_search(world, m > 0);
        }
        CHECK(world->pauses > 300);
        world_free(world);
    }
}

TEST(a_scan_covers_several_pages)
{
    struct world *world = world_new(1, VECTORS_L2, 0, IDS);
    fill(world);
    check_recall(world, (struct vectors_query){ .k = K }, 1);
    world_free(world);
}

TEST(the_graph_serves_every_metric)
{
    for (enum vectors_metric metric = VECTORS_L2; metric <= VECTORS_COSINE; metric++) {
        struct world *world = world_new(2, metric, 8, 1000);
        fill(world);
        check_graph(world);
        world_free(world);
    }
}

TEST(a_vector_is_found_before_it_is_linked)
{
    struct world *world = world_new(6, VECTORS_L2, 4, 300);
    fill(world);
    for (uint32_t id = 0; id < 20; id++) {
        put(world, id);
        struct vectors_query query = { .vector = world->documents[id].values[0], .k = 1 };
        CHECK(search(world, query, NULL) == 1);
    }
    CHECK_EQ(vectors_backlog(world->vectors), 20);
    world_free(world);
}

TEST(a_vector_that_is_nearest_to_all_hides_none)
{
    enum { COUNT = 300, WIDE = 128 };
    static float values[COUNT][WIDE]; /* the first stays zero */
    struct prng prng;
    prng_init(&prng, 7);
    struct vectors *vectors = vectors_new(&(struct vectors_options){ .metric = VECTORS_L2,
                                                                     .dimensions = WIDE,
                                                                     .has_graph = true,
                                                                     .m = 6,
                                                                     .ef_construction = 30 });
    for (uint32_t id = 0; id < COUNT; id++) {
        for (size_t i = 0; id > 0 && i < WIDE; i++) {
            values[id][i] = prng_chance(&prng, 1, 2) ? 1 : -1;
        }
        vectors_add(vectors, id, values[id]);
        CHECK(vectors_work(vectors, NULL));
    }
    uint32_t found = 0;
    for (uint32_t id = 0; id < COUNT; id++) {
        struct vectors_hits hits;
        CHECK(vectors_search(vectors,
                             &(struct vectors_query){ .vector = values[id], .k = 1, .ef = 12 },
                             NULL, &hits));
        found += hits.items[0].id == id;
        mem_free(hits.items);
    }
    CHECK(found > COUNT * 3 / 4);
    CHECK(vectors_free_step(vectors));
}

TEST(churn_keeps_recall_and_memory)
{
    struct world *world = world_new(3, VECTORS_L2, 6, 800);
    fill(world);
    size_t bytes = vectors_bytes(world->vectors);
    for (uint32_t i = 0; i < 4 * world->ids; i++) {
        put(world, i % world->ids);
        settle(world);
    }
    check_graph(world);
    CHECK(vectors_bytes(world->vectors) < bytes + bytes / 6);
    for (uint32_t id = 0; id < world->ids; id++) {
        drop(world, id);
    }
    settle(world);
    CHECK(vectors_bytes(world->vectors) < bytes - (size_t)world->ids * 80);
    fill(world);
    check_graph(world);
    world_free(world);
}

TEST(ranges_filters_and_a_mass_deletion_keep_recall)
{
    struct world *world = world_new(4, VECTORS_L2, 6, IDS);
    fill(world);
    check_recall(
        world, (struct vectors_query){ .k = UINT32_MAX, .is_range = true, .radius = 12000 }, 0.95);
    CHECK(world->asked < IDS / 10);
    for (uint32_t id = 0; id < IDS; id++) {
        world->documents[id].is_accepted = id % 11 == 0;
    }
    check_recall(world, (struct vectors_query){ .k = K }, 0.95);
    CHECK(world->asked < IDS / 5);
    for (uint32_t id = 0; id < IDS; id++) {
        if (!world->documents[id].is_accepted) {
            drop(world, id);
        }
    }
    settle(world);
    check_graph(world);

    const uint32_t few[] = { 0, 1, 11, 22 };
    for (uint32_t id = 23; id < IDS; id++) {
        world->documents[id].is_accepted = false;
    }
    check_recall(world, (struct vectors_query){ .k = 3 }, 1);
    check_recall(world, (struct vectors_query){ .k = 3, .candidates = few, .candidate_count = 4 },
                 1);
    CHECK(world->asked <= 4);
    world_free(world);
}

TEST(equal_vectors_leave_the_graph_alone)
{
    struct world *world = world_new(5, VECTORS_COSINE, 6, 600);
    fill(world);
    for (uint32_t id = 0; id < 600; id++) {
        add(world, 600 + id, world->documents[id].values[0]);
        add(world, 1200 + id, world->documents[600].values[0]);
        drop(world, id);
    }
    world->ids = 1800;
    CHECK(!vectors_has_work(world->vectors));
    check_graph(world);
    CHECK(search(world, (struct vectors_query){ .vector = world->documents[600].values[0], .k = K },
                 NULL) == 1);
    world_free(world);
}

TEST_MAIN

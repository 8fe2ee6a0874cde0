/*
 * index_model_test.c — random queries against brute force, while the index changes in their pauses
 * and they run in the pauses of its writes.
 */
#include "base/compare.h"
#include "base/defrag_step_interface.h"
#include "base/list.h"
#include "index_model.h"
#include "search/index/compile_query.h"

enum { KEY_BYTES = 32, OPEN_RUNS = 3 };

struct world {
    struct fixture fixture;
    struct prng prng;
    struct model_document *documents;
    uint32_t key_count;
    uint32_t patience; /* the most work between two pauses */
    uint32_t open_runs;
    uint32_t written_key;
    struct model_document written; /* what that key is becoming */
    struct pace write_pace;
    uint64_t hits, pauses;
};

/* A run, and the documents as they were when it began. */
struct trial {
    struct world *world;
    struct pace pace;
    uint32_t writes_left;
    struct model_query model;
    struct index_partitions partitions;
    struct index_search search;
    struct index_run *run;
    struct model_document documents[];
};

/* Half of the keys differ only after the eight bytes that a slot has of them. */
static struct slice key_of(uint32_t key, char out[KEY_BYTES])
{
    int size = snprintf(out, KEY_BYTES, key % 2 == 0 ? "k:%u" : "k:%012u", key);
    return slice_make(out, (size_t)size);
}

static uint32_t key_number(struct slice key)
{
    char text[KEY_BYTES] = { 0 };
    slice_copy(text, key);
    return (uint32_t)strtoul(text + 2, NULL, 10);
}

static void open_record(struct world *world, struct model_document *document,
                        struct search_record *out)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    print_document(&text, document);
    fixture_json(&world->fixture, buffer_slice(&text), document->expire_ms, out);
    document->version = out->version;
}

static void write_key(struct world *world, uint32_t key, struct pace *pace)
{
    char room[KEY_BYTES];
    struct model_document *next = &world->written;
    uint32_t choice = draw(&world->prng, 8);
    world->written_key = key;
    *next = draw_document(&world->prng);
    next->serial = world->fixture.version;
    if (choice == 0 && world->documents[key].exists) { /* the same values again */
        uint64_t expire_ms = next->expire_ms;
        *next = world->documents[key];
        next->expire_ms = expire_ms;
    }
    if (choice == 1) {
        next->exists = false;
        index_remove(world->fixture.index, key_of(key, room), pace);
    } else {
        CLEANUP(record_close) struct search_record record;
        open_record(world, next, &record);
        index_put(world->fixture.index, key_of(key, room), key % FIXTURE_PARTITIONS, &record, pace);
    }
    world->documents[key] = *next;
}

static void pause_soon(struct world *world, struct pace *pace)
{
    pace->spent_bytes =
        PACE_SLICE_BYTES - draw(&world->prng, 1 + draw(&world->prng, world->patience));
}

static void write_in_pause(struct pace *pace)
{
    struct trial *trial = OWNER_OF(pace, struct trial, pace);
    struct world *world = trial->world;
    world->pauses += 1;
    if (trial->writes_left > 0) {
        trial->writes_left -= 1;
        write_key(world, draw(&world->prng, world->key_count), NULL);
        fixture_settle(&world->fixture);
        pause_soon(world, pace);
    }
}

static bool is_indexed(const struct model_document *document)
{
    return document->exists && !document->is_unfit;
}

static bool is_alive(const struct trial *trial, const struct model_document *document)
{
    return is_indexed(document) &&
           (document->expire_ms == KV_NO_EXPIRY || document->expire_ms > trial->search.now_ms);
}

static void check_figures(struct trial *trial)
{
    struct search_index *index = trial->world->fixture.index;
    const struct index_partitions *partitions = trial->search.partitions;
    uint64_t alive = 0;
    uint64_t failures = 0;
    for (uint32_t key = 0; key < trial->world->key_count; key++) {
        const struct model_document *document = &trial->documents[key];
        if (index_partitions_has(partitions, key % FIXTURE_PARTITIONS)) {
            alive += is_alive(trial, document);
            failures += document->exists && document->is_unfit;
        }
    }
    CHECK_EQ(index_count(index, trial->search.as_of, partitions, trial->search.now_ms, NULL),
             alive);
    CHECK(trial->search.as_of != NULL || index_info(index, partitions).failures == failures);
    if (trial->world->open_runs == 0) {
        uint64_t statistics[ARRAY_COUNT(trial->model.statistics)] = { 0 };
        fixture_settle(&trial->world->fixture);
        CHECK_EQ(index_statistics_count(&trial->model.query), trial->model.statistic_count);
        CHECK(index_statistics(index, &trial->model.query, partitions, NULL, statistics));
        CHECK(memcmp(statistics, trial->model.statistics, sizeof(statistics)) == 0);
    }
}

static struct trial *begin_trial(struct world *world, bool may_write)
{
    struct prng *prng = &world->prng;
    size_t size = world->key_count * sizeof(*world->documents);
    struct trial *trial = mem_alloc(sizeof(*trial) + size);
    *trial =
        (struct trial){ world, { .pause = write_in_pause }, .writes_left = may_write ? 12 : 0 };
    memcpy(trial->documents, world->documents, size);
    draw_query(&trial->model, world->fixture.schema, prng);
    trial->partitions.bits[0] = draw(prng, 1 << FIXTURE_PARTITIONS);
    struct index_search *search = &trial->search;
    search->query = &trial->model.query;
    search->partitions = draw(prng, 3) == 0 ? &trial->partitions : NULL;
    search->now_ms = NOW_MS - 1 + draw(prng, 3);
    search->order = draw(prng, INDEX_BY_FIELD + 1);
    search->sort_field = &world->fixture.schema->fields[FIELD_TAG + draw(prng, 2)];
    search->is_descending = draw(prng, 2);
    search->wants_scores = true;
    search->expected = draw(prng, 4) * world->key_count / 8;
    search->statistics = trial->model.statistics;
    search->pace = &trial->pace;
    for (uint32_t key = 0; key < world->key_count; key++) {
        if (index_partitions_has(search->partitions, key % FIXTURE_PARTITIONS) &&
            is_indexed(&world->documents[key])) {
            add_statistics(&trial->model, &world->documents[key]);
        }
    }
    if (may_write) {
        check_figures(trial);
    }
    struct search_error error;
    world->open_runs += 1;
    struct index_view *pin = NULL;
    if (may_write && draw(prng, 2) == 0) { /* the run begins some writes later */
        search->as_of = pin = index_pin(world->fixture.index, search->now_ms);
        for (uint32_t i = 0; i < 4; i++) {
            write_in_pause(&trial->pace);
        }
        check_figures(trial);
    }
    pause_soon(world, &trial->pace);
    trial->run = index_run_begin(world->fixture.index, search, &error);
    index_unpin(pin);
    ASSERT(trial->run != NULL);
    return trial;
}

static bool should_match(const struct trial *trial, const struct model_document *document)
{
    const struct search_query *query = &trial->model.query;
    return is_alive(trial, document) &&
           (query->knn == NULL || document->counts[FIELD_VECTOR] > 0) &&
           judge(&trial->model, query->root, document).matches;
}

static void check_hit(const struct trial *trial, const struct model_document *document,
                      const struct index_hit *hit)
{
    const struct search_query *query = &trial->model.query;
    CHECK(should_match(trial, document));
    CHECK(fabs(hit->score - judge(&trial->model, query->root, document).score) < 1e-9);
    CHECK(hit->version >= document->version);
    for (uint32_t i = 0; i < query->vector_count; i++) {
        double distance = model_distance(query->vectors[i], document);
        bool is_shown = query->vectors[i] == query->knn || distance <= query->vectors[i]->radius;
        CHECK(is_shown ? hit->distances[i] == distance : isnan(hit->distances[i]));
    }
    uint32_t field = trial->search.sort_field->number;
    uint32_t first = document->values[field][0];
    CHECK_EQ(hit->has_sort_value,
             trial->search.order == INDEX_BY_FIELD && document->counts[field] > 0);
    if (hit->has_sort_value) {
        CHECK(field == FIELD_TAG ? slice_equal(hit->sort_text, slice_from(word_text(first)))
                                 : hit->sort_number == number_of(first));
    }
}

static bool is_in_order(const struct index_search *search, const struct index_hit *a,
                        const struct index_hit *b)
{
    const struct query_vector *knn = search->query->knn;
    double order = 0;
    int direction = 1;
    if (knn != NULL) {
        order = a->distances[knn->number] - b->distances[knn->number];
    } else if (search->order == INDEX_UNORDERED) {
        return true;
    } else if (search->order == INDEX_BY_SCORE) {
        order = b->score - a->score;
    } else if (a->has_sort_value != b->has_sort_value) {
        return a->has_sort_value;
    } else if (search->order == INDEX_BY_FIELD) {
        order = a->sort_number - b->sort_number + slice_compare(a->sort_text, b->sort_text);
        direction = search->is_descending ? -1 : 1;
    }
    return (order != 0 ? order : slice_compare(a->key, b->key)) * direction < 0;
}

static void finish_trial(struct trial *trial)
{
    struct world *world = trial->world;
    const struct index_search *search = &trial->search;
    uint64_t expected = 0;
    for (uint32_t key = 0; key < world->key_count; key++) {
        trial->documents[key].exists &=
            index_partitions_has(search->partitions, key % FIXTURE_PARTITIONS);
        expected += should_match(trial, &trial->documents[key]);
    }
    uint64_t total =
        search->query->knn != NULL ? min_u64(expected, search->query->knn->k) : expected;
    CHECK(search->order == INDEX_UNORDERED || index_run_total(trial->run) == total);
    uint64_t count = 0;
    for (struct index_hit hit, last = { 0 }; index_run_next(trial->run, &hit); last = hit) {
        uint32_t key = key_number(hit.key);
        check_hit(trial, &trial->documents[key], &hit);
        CHECK_EQ(hit.partition, key % FIXTURE_PARTITIONS);
        CHECK(count == 0 || is_in_order(search, &last, &hit));
        trial->documents[key].exists = false; /* it must not come again */
        count++;
    }
    CHECK_EQ(count, expected);
    CHECK_EQ(index_run_total(trial->run), total);
    index_run_end(trial->run);
    world->hits += count;
    world->open_runs -= 1;
    mem_free(trial);
}

/* Runs probe only in indexes that are too large for this test. */
static void check_probes(struct world *world)
{
    struct model_query model;
    struct search_error error;
    CLEANUP(index_view_close) struct index_view view;
    CLEANUP(compiled_free) struct compiled compiled;
    draw_query(&model, world->fixture.schema, &world->prng);
    index_view_open(&view, world->fixture.index, NULL, NULL, 0, NULL);
    compiled_init(&compiled);
    struct matcher *root = compile_query(&compiled, &view, &model.query, NULL, &error);
    for (uint32_t i = 0; i < 10 && matcher_probe_cost(root) < PACE_SLICE_BYTES; i++) {
        uint32_t id = draw(&world->prng, view.id_end);
        if (index_sees(&view, id)) {
            uint32_t key =
                key_number(document_part(index_slot(view.index, id)->document, DOCUMENT_KEY));
            CHECK_EQ(matcher_probe(root, &view, id),
                     judge(&model, model.query.root, &world->documents[key]).matches);
        }
    }
}

/* 0: a query does not find the key. */
static uint64_t indexed_version(struct world *world, uint32_t key)
{
    struct search_query all = { .root = &(struct query_node){ .kind = QUERY_ALL } };
    struct search_error error;
    struct index_run *run =
        index_run_begin(world->fixture.index, &(struct index_search){ .query = &all }, &error);
    uint64_t version = 0;
    for (struct index_hit hit; index_run_next(run, &hit);) {
        version = key_number(hit.key) == key ? hit.version : version;
    }
    index_run_end(run);
    return version;
}

/* The key has its old value or its new one, and never goes back. */
static void query_in_pause(struct pace *pace)
{
    struct world *world = OWNER_OF(pace, struct world, write_pace);
    struct model_document *document = &world->documents[world->written_key];
    uint64_t version = indexed_version(world, world->written_key);
    if (version == (is_indexed(&world->written) ? world->written.version : 0)) {
        *document = world->written;
    }
    CHECK_EQ(version, is_indexed(document) ? document->version : 0);
    finish_trial(begin_trial(world, /* may_write= */ false));
}

static void drop_partition(struct world *world, uint32_t partition)
{
    for (uint32_t key = partition; key < world->key_count; key += FIXTURE_PARTITIONS) {
        CHECK(!world->documents[key].exists ||
              index_remove_any(world->fixture.index, partition, NULL));
        world->documents[key].exists = false;
    }
    CHECK(!index_remove_any(world->fixture.index, partition, NULL));
}

static void live(uint64_t seed, uint32_t key_count, uint32_t rounds)
{
    struct world world = {
        .fixture = fixture_new(MODEL_DEFINITION),
        .documents = mem_zalloc(key_count * sizeof(*world.documents)),
        .key_count = key_count,
        .patience = 1000 + 8 * key_count,
        .write_pace.pause = query_in_pause,
    };
    prng_init(&world.prng, seed);
    for (uint32_t key = 0; key < key_count; key++) {
        write_key(&world, key, NULL);
    }
    struct trial *open[OPEN_RUNS] = { 0 };
    for (uint32_t round = 0; round < rounds + OPEN_RUNS; round++) {
        struct trial **trial =
            &open[round < rounds ? draw(&world.prng, OPEN_RUNS) : round - rounds];
        if (*trial != NULL) {
            finish_trial(*trial);
            *trial = NULL;
        } else if (round < rounds) {
            *trial = begin_trial(&world, /* may_write= */ true);
        }
        world.write_pace.spent_bytes = PACE_SLICE_BYTES - draw(&world.prng, 24000);
        write_key(&world, draw(&world.prng, key_count), &world.write_pace);
        check_probes(&world);
        if (round % 100 == 99) {
            drop_partition(&world, draw(&world.prng, FIXTURE_PARTITIONS));
        }
    }
    CHECK(world.hits > rounds * key_count / 20 && world.pauses > rounds);
    for (uint32_t partition = 0; partition < FIXTURE_PARTITIONS; partition++) {
        drop_partition(&world, partition);
    }
    fixture_settle(&world.fixture);
    struct index_info info = index_info(world.fixture.index, NULL);
    CHECK_EQ(info.documents + info.failures + info.terms + info.postings, 0);
    fixture_free(&world.fixture);
    mem_free(world.documents);
}

TEST(few_keys_whose_terms_come_and_go)
{
    for (uint32_t seed = 0; seed < test_rounds(6); seed++) {
        live(seed, 4u << seed % 6, 600);
    }
}

TEST(enough_keys_for_blocks_and_trees)
{
    for (uint32_t seed = 0; seed < test_rounds(1); seed++) {
        live(seed, 2500, 200);
    }
}

/* A whole pass in small steps.  Returns how many blocks have moved. */
static uint64_t defragment(struct world *world)
{
    struct mover mover = { 0 };
    do {
        mover.seen_max = mover.seen + 1 + draw(&world->prng, 8);
    } while (!index_defrag(world->fixture.index, &mover));
    return mover.moved;
}

TEST(blocks_move_when_most_documents_are_gone_but_not_under_a_run)
{
    enum { KEY_COUNT = 2500 };
    struct world world = {
        .fixture = fixture_new(MODEL_DEFINITION),
        .documents = mem_zalloc(KEY_COUNT * sizeof(*world.documents)),
        .key_count = KEY_COUNT,
        .patience = 1000 + 8 * KEY_COUNT,
    };
    prng_init(&world.prng, 1);
    for (uint32_t key = 0; key < KEY_COUNT; key++) {
        write_key(&world, key, NULL);
    }
    for (uint32_t partition = 1; partition < FIXTURE_PARTITIONS; partition++) {
        drop_partition(&world, partition);
    }
    struct trial *trial = begin_trial(&world, /* may_write= */ false);
    CHECK_EQ(defragment(&world), 0);
    finish_trial(trial);
    uint64_t bytes = index_bytes(world.fixture.index);
    CHECK(defragment(&world) > KEY_COUNT / FIXTURE_PARTITIONS / 2 ||
          strncmp(mem_allocator_name(), "jemalloc", 8) != 0);
    CHECK_EQ(index_bytes(world.fixture.index), bytes);
    for (uint32_t round = 0; round < 100; round++) {
        finish_trial(begin_trial(&world, /* may_write= */ true));
        write_key(&world, draw(&world.prng, KEY_COUNT), NULL);
        (void)defragment(&world);
    }
    fixture_free(&world.fixture);
    mem_free(world.documents);
}

static void cancel(struct pace *pace)
{
    pace->is_cancelled = true;
}

/* The sanitizers and the index's count of bytes find what is left behind. */
TEST(runs_and_writes_can_be_cancelled_anywhere)
{
    uint32_t cancelled = 0;
    for (uint32_t seed = 0; seed < test_rounds(100); seed++) {
        struct model_document documents[20] = { 0 };
        struct world world = { fixture_new(MODEL_DEFINITION), .documents = documents,
                               .patience = 8000 };
        prng_init(&world.prng, seed);
        for (uint32_t key = 0; key < ARRAY_COUNT(documents); key++) {
            struct model_query model;
            struct search_error error;
            struct pace pace = { .pause = cancel };
            write_key(&world, key, NULL);
            draw_query(&model, world.fixture.schema, &world.prng);
            pause_soon(&world, &pace);
            struct index_search search = { &model.query, .order = key % 3, .expected = 2,
                                           .pace = &pace };
            struct index_run *run = index_run_begin(world.fixture.index, &search, &error);
            CHECK_EQ(run == NULL, pace.is_cancelled);
            for (struct index_hit hit; run != NULL && index_run_next(run, &hit);) {
                CHECK(!pace.is_cancelled);
            }
            index_run_end(run);
            cancelled += pace.is_cancelled;
        }
        struct pace pace = { .pause = cancel };
        pause_soon(&world, &pace);
        write_key(&world, 0, &pace);
        fixture_free(&world.fixture);
    }
    CHECK(cancelled > test_rounds(400));
}

TEST_MAIN

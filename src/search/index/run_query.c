/*
 * run_query.c — see run_query.h.
 *
 * A sorted run finds its hits in batches.  Each batch takes one pass over the matches, and keeps
 * the best matches that sort after the last hit already returned.
 */
#include "search/index/run_query.h"

#include "base/compare.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/sort.h"
#include "search/index/compile_query.h"
#include "search/index/range_clauses.h"
#include "storage/values/items_large_value.h"

#include <math.h>

/* The costs of a run's operations, in the units of pace_spend. */
enum { COMPARISON_COST = 4, DOCUMENT_COST = 32 };
/* A sorted query finds its hits in batches, with one pass over the matches each.  This is the
 * minimum size of every batch except the first. */
enum { BATCH_MIN = 16 };

/* The filter of a KNN query counts as *broad* if at least a fifth of a random sample of documents
 * passes it. */
enum { BROAD_DOCUMENTS_MIN = 8192, BROAD_SAMPLES = 40, BROAD_SHARE = 5, PROBE_COST_MAX = 1024 };

/* The rank of a document that has no value in the sort field, so that it sorts last. */
#define RANK_LAST UINT64_MAX

struct ranked {
    /* The match's sort key as a number, lowest first.  For a text it covers only the first
     * bytes. */
    uint64_t rank;
    uint32_t id;
    double score;
};

struct index_run {
    struct index_search search;
    struct index_view view;
    struct matcher *root;
    double average_length;
    bool sorts_text;
    uint64_t total;

    struct ranked *batch;
    uint32_t wanted, count, taken;
    bool is_last_batch;
    /* The last hit of the previous batches.  Its id is 0 during the first batch. */
    struct ranked last;

    /* The documents that pass the filter of a KNN query.  The set is not allocated if documents are
     * tested one by one instead. */
    struct id_set filter;
    /* The ids in `filter`, as an array. */
    uint32_t *candidates;
    uint32_t candidate_count;
    uint64_t probe_cost;
    /* The result of the latest KNN search.  Its last items correspond to the hits of the current
     * batch. */
    struct vectors_hits nearest;

    /* The arena for the run's matchers.  It must be the last member, because index_run_begin does
     * not zero it. */
    struct compiled compiled;
};

/* ── the order ───────────────────────────────────────────────────────────────────────────────── */

static struct slice sort_value(const struct index_run *run, uint32_t id)
{
    return document_values(index_slot(run->view.index, id)->document,
                           run->search.sort_field->number);
}

static uint64_t rank_by_field(const struct index_run *run, uint32_t id)
{
    struct slice value = sort_value(run, id);
    (void)pace_spend(run->view.pace, DOCUMENT_COST + run->search.sort_field->number);
    if (value.data == NULL) {
        return RANK_LAST;
    }
    uint64_t rank =
        run->sorts_text ? terms_abbreviate(value) : items_large_order(document_number(value.data));
    return min_u64(run->search.is_descending ? ~rank : rank, RANK_LAST - 1);
}

static inline bool is_key_before(const struct search_index *index, uint32_t one, uint32_t other,
                                 struct pace *pace)
{
    const struct index_slot *a = index_slot(index, one);
    const struct index_slot *b = index_slot(index, other);
    if (a->key_order != b->key_order) {
        return a->key_order < b->key_order;
    }
    struct slice key = document_part(a->document, DOCUMENT_KEY);
    (void)pace_spend(pace, DOCUMENT_COST + key.size / 32);
    return slice_compare(key, document_part(b->document, DOCUMENT_KEY)) < 0;
}

static bool wins_tie(const struct index_run *run, const struct ranked *a, const struct ranked *b)
{
    if (run->search.is_descending) {
        const struct ranked *first = a;
        a = b;
        b = first;
    }
    if (run->sorts_text && a->rank != RANK_LAST) {
        struct slice text = sort_value(run, a->id);
        int order = slice_compare(text, sort_value(run, b->id));
        (void)pace_spend(run->view.pace, DOCUMENT_COST + text.size / 32);
        if (order != 0) {
            return order < 0;
        }
    }
    return is_key_before(run->view.index, a->id, b->id, run->view.pace);
}

static inline bool is_before(const struct index_run *run, const struct ranked *a,
                             const struct ranked *b)
{
    return a->rank != b->rank ? a->rank < b->rank : wins_tie(run, a, b);
}

static inline bool is_new(const struct index_run *run, const struct ranked *match)
{
    return run->last.id == 0 || is_before(run, &run->last, match);
}

static inline double score_match(struct index_run *run)
{
    return matcher_score(run->root, &run->view, run->search.query->is_tfidf, run->average_length);
}

/* Returns the current match with its score and its sort rank. */
static inline struct ranked rank_match(struct index_run *run)
{
    struct ranked match = { .id = run->root->id };
    if (run->root->has_score) {
        match.score = score_match(run);
    }
    if (run->search.order == INDEX_BY_FIELD) {
        match.rank = rank_by_field(run, match.id);
    } else if (run->search.order == INDEX_BY_SCORE && run->root->has_score) {
        /* A score is never negative, so its bit pattern sorts like its value. */
        match.rank = ~load_u64(&match.score);
    } else {
        match.rank = index_slot(run->view.index, match.id)->key_order;
    }
    return match;
}

/* ── the best matches, in a heap with the worst on top ───────────────────────────────────────── */

static void push(struct index_run *run, struct ranked match)
{
    uint32_t at = run->count++;
    for (; at > 0 && is_before(run, &run->batch[(at - 1) / 2], &match); at = (at - 1) / 2) {
        run->batch[at] = run->batch[(at - 1) / 2];
        (void)pace_spend(run->view.pace, COMPARISON_COST);
    }
    run->batch[at] = match;
}

static void replace_top(struct index_run *run, uint32_t count, struct ranked match)
{
    struct ranked *heap = run->batch;
    uint32_t at = 0;
    for (uint32_t child = 1; child < count; at = child, child = 2 * at + 1) {
        child += child + 1 < count && is_before(run, &heap[child], &heap[child + 1]);
        if (!is_before(run, &match, &heap[child])) {
            break;
        }
        heap[at] = heap[child];
        (void)pace_spend(run->view.pace, (size_t)2 * COMPARISON_COST);
    }
    heap[at] = match;
}

static inline void offer(struct index_run *run, struct ranked match)
{
    if (run->count < run->wanted) {
        push(run, match);
    } else if (is_before(run, &match, &run->batch[0])) {
        replace_top(run, run->count, match);
    }
}

static void offer_matches(struct index_run *run)
{
    uint64_t returned = 0;
    run->count = 0;
    for (run->total = 0; matcher_next(run->root, &run->view) != POSTING_END; run->total++) {
        if (run->wanted > 0) {
            struct ranked match = rank_match(run);
            if (is_new(run, &match)) {
                offer(run, match);
            } else {
                returned += 1;
            }
        }
    }
    run->is_last_batch = returned + run->count == run->total;
}

/* Fills the batch from one end of a numeric sort field's tree, which is valid only if all documents
 * match.  Returns false if the sort is not numeric, or too few documents have a value. */
static bool offer_extremes(struct index_run *run)
{
    const struct index_search *search = &run->search;
    if (search->order != INDEX_BY_FIELD || run->sorts_text) {
        return false;
    }
    struct search_index *index = run->view.index;
    const struct tree *tree = &index->fields[search->sort_field->number].sorted;
    CLEANUP(index_walk_end) struct index_walk walk = { &index->heap, .shared = tree_share(tree) };
    tree_walk_begin(&walk.walk, &walk.shared, search->is_descending ? tree_count(tree) - 1 : 0);
    struct tree_item item;
    while ((search->is_descending ? tree_previous : tree_next)(&walk.walk, &item) &&
           pace_spend(search->pace, DOCUMENT_COST)) {
        struct ranked match = { search->is_descending ? ~item.order : item.order,
                                .id = load_u32(item.key.data) };
        if (run->count == run->wanted && match.rank > run->batch[0].rank) {
            break;
        }
        /* A document is sorted by its first number only, so tree items for its other numbers are
         * skipped. */
        if (index_sees(&run->view, match.id) && rank_by_field(run, match.id) == match.rank &&
            is_new(run, &match)) {
            offer(run, match);
        }
    }
    return run->count == run->wanted;
}

static bool matches_all(const struct search_query *query)
{
    return query->root->kind == QUERY_ALL && query->keys == NULL;
}

static void find_best(struct index_run *run)
{
    if (!matches_all(run->search.query) || (run->wanted > 0 && !offer_extremes(run))) {
        offer_matches(run);
    }
    for (uint32_t count = run->count; count > 1 && pace_spend(run->view.pace, 0); count--) {
        struct ranked worst = run->batch[0];
        replace_top(run, count - 1, run->batch[count - 1]);
        run->batch[count - 1] = worst;
    }
}

/* ── KNN ─────────────────────────────────────────────────────────────────────────────────────── */

static void gather_filter(struct index_run *run)
{
    uint32_t id_end = run->view.id_end;
    uint64_t most = min_u64(run->root->most, id_end);
    run->filter =
        id_set_of(compiled_alloc(&run->compiled, id_set_bytes(most, id_end)), most, id_end);
    run->candidates = compiled_alloc(&run->compiled, most * sizeof(uint32_t));
    while (run->candidate_count < most && matcher_next(run->root, &run->view) != POSTING_END) {
        run->candidates[run->candidate_count++] = run->root->id;
        id_set_add(&run->filter, run->root->id);
    }
}

static bool passes_filter(void *context, uint32_t id)
{
    const struct index_run *run = context;
    if (run->filter.words != NULL) {
        return id_set_has(&run->filter, id);
    }
    if (run->view.pace != NULL) {
        /* This callback must not yield, so it only records the cost.  The vector search yields
         * later. */
        run->view.pace->spent_bytes += run->probe_cost;
    }
    return index_sees(&run->view, id) && matcher_probe(run->root, &run->view, id);
}

/* Returns true if many documents pass the KNN filter.  Then testing each document that the graph
 * search visits is cheaper than collecting all matches first. */
static bool has_broad_filter(struct index_run *run)
{
    const struct query_vector *knn = run->search.query->knn;
    if (run->root->kind == MATCHER_ALL) {
        return true;
    }
    run->probe_cost = matcher_probe_cost(run->root);
    if (!knn->field->vector.is_hnsw || knn->is_exact || run->root->most < BROAD_DOCUMENTS_MIN ||
        run->probe_cost > PROBE_COST_MAX) {
        return false;
    }
    struct prng prng;
    prng_init(&prng, 0);
    uint32_t passed = 0;
    for (uint32_t i = 0; i < BROAD_SAMPLES; i++) {
        passed += passes_filter(run, (uint32_t)prng_below(&prng, run->view.id_end));
    }
    return passed * BROAD_SHARE >= BROAD_SAMPLES;
}

static bool breaks_tie(void *context, uint32_t one, uint32_t other)
{
    const struct index_run *run = context;
    return is_key_before(run->view.index, one, other, /* pace= */ NULL);
}

/* Computes the text scores of a batch of KNN hits.  Matchers only move forwards by id, so the hits
 * are visited in order of id. */
static void score_batch(struct index_run *run)
{
    uint64_t *places = mem_alloc((run->count + (size_t)1) * sizeof(*places));
    for (uint32_t i = 0; i < run->count; i++) {
        places[i] = (uint64_t)run->batch[i].id << 32 | i;
    }
    sort_numbers(places, run->count, run->view.pace);
    for (uint32_t i = 0; i < run->count && pace_spend(run->view.pace, DOCUMENT_COST); i++) {
        struct ranked *hit = &run->batch[(uint32_t)places[i]];
        if (matcher_visit(run->root, &run->view, hit->id)) {
            hit->score = score_match(run);
        }
    }
    mem_free(places);
}

static void find_nearest(struct index_run *run)
{
    const struct query_vector *knn = run->search.query->knn;
    struct vectors_query query = {
        .vector = knn->blob.data,
        .k = run->wanted,
        .is_exact = knn->is_exact,
        .ef = knn->ef_runtime,
        .accepts = passes_filter,
        .is_before = breaks_tie,
        .context = run,
        .candidates = run->candidates,
        .candidate_count = run->candidate_count,
    };
    struct vectors_hits *hits = &run->nearest;
    mem_free(hits->items);
    *hits = (struct vectors_hits){ 0 };
    if (query.k > 0) {
        struct vectors *vectors = run->view.index->fields[knn->field->number].vectors;
        vectors_search(vectors, &query, run->view.pace, hits);
    }
    for (uint32_t i = 0; i < hits->count && pace_spend(run->view.pace, COMPARISON_COST); i++) {
        struct ranked hit = { items_large_order(hits->items[i].distance), .id = hits->items[i].id };
        if (is_new(run, &hit)) {
            run->batch[run->count++] = hit;
        }
    }
    run->total = min_u64(hits->count, knn->k);
    run->is_last_batch = hits->count < query.k || query.k >= run->root->most;
    if (run->root->has_score) {
        score_batch(run);
    }
}

/* ── the cursor ──────────────────────────────────────────────────────────────────────────────── */

static void find_batch(struct index_run *run, uint64_t wanted)
{
    if (run->count > 0) {
        run->last = run->batch[run->count - 1];
    }
    run->wanted = (uint32_t)min_u64(wanted, min_u64(run->root->most, run->view.id_end));
    run->batch = compiled_alloc(&run->compiled, run->wanted * sizeof(*run->batch));
    run->count = 0;
    run->taken = 0;
    matcher_rewind(run->root);
    if (run->search.query->knn != NULL) {
        find_nearest(run);
    } else {
        find_best(run);
    }
}

static void prepare_scores(struct index_run *run)
{
    struct index_search *search = &run->search;
    const struct search_query *query = search->query;
    bool is_by_score = search->order == INDEX_BY_SCORE && query->knn == NULL;
    if (!query->has_words || !(search->wants_scores || is_by_score)) {
        search->statistics = NULL;
        return;
    }
    if (search->statistics == NULL) {
        uint64_t *own =
            compiled_alloc(&run->compiled, index_statistics_count(query) * sizeof(*own));
        index_statistics(run->view.index, query, search->partitions, search->pace, own);
        search->statistics = own;
    }
    run->average_length = (double)max_u64(search->statistics[STATISTIC_WORDS], 1) /
                          (double)max_u64(search->statistics[STATISTIC_DOCUMENTS], 1);
}

/* Compiles the query and, unless it is unordered, finds the first batch of hits.  Returns false and
 * sets the error on failure. */
static bool start(struct index_run *run, struct search_error *error)
{
    const struct index_search *search = &run->search;
    const struct search_query *query = search->query;
    bool is_ordered = search->order != INDEX_UNORDERED;
    struct matcher *keys = NULL;
    if (query->keys != NULL) {
        keys = compile_keys(&run->compiled, &run->view, query);
    } else if (is_ordered && query->knn == NULL && matches_all(query)) {
        run->total = index_count(run->view.index, &run->view, search->partitions, search->now_ms,
                                 search->pace);
    }
    prepare_scores(run);
    run->root = compile_query(&run->compiled, &run->view, query, search->statistics, error);
    if (run->root == NULL) {
        return false;
    }
    if (keys != NULL) {
        run->root = compile_both(&run->compiled, &run->view, run->root, keys);
    }
    bool probes = query->knn != NULL && has_broad_filter(run);
    compile_plan(&run->compiled, &run->view, run->root, probes ? query->knn->k : run->view.id_end);
    if (query->knn != NULL) {
        if (!probes) {
            gather_filter(run);
        }
        find_batch(run, query->knn->k);
    } else if (is_ordered) {
        find_batch(run, search->expected);
    }
    return pace_spend(search->pace, 0) || search_fail(error, "The query was cancelled");
}

struct index_run *index_run_begin(struct search_index *index, const struct index_search *search,
                                  struct search_error *error)
{
    struct index_run *run = mem_alloc(sizeof(*run));
    memset(run, 0, offsetof(struct index_run, compiled));
    compiled_init(&run->compiled);
    run->search = *search;
    bool is_by_field = search->order == INDEX_BY_FIELD && search->query->knn == NULL;
    run->search.is_descending &= is_by_field;
    run->sorts_text = is_by_field && search->sort_field->type != SEARCH_NUMERIC;
    index_view_open(&run->view, index, search->as_of, search->partitions, search->now_ms,
                    search->pace);
    if (!start(run, error)) {
        index_run_end(run);
        return NULL;
    }
    return run;
}

static void describe(struct index_run *run, struct ranked match, struct index_hit *out)
{
    const struct search_query *query = run->search.query;
    const struct index_slot *slot = index_slot(run->view.index, match.id);
    *out = (struct index_hit){
        .key = document_part(slot->document, DOCUMENT_KEY),
        .partition = slot->partition,
        .version = slot->document->version,
        .score = match.score,
    };
    for (uint32_t i = 0; i < query->vector_count; i++) {
        if (query->vectors[i] == query->knn) {
            uint32_t at = run->nearest.count - run->count + run->taken - 1;
            out->distances[i] = run->nearest.items[at].distance;
        } else {
            double distance = ranges_distance(&run->view, query->vectors[i], match.id);
            out->distances[i] = distance <= query->vectors[i]->radius ? distance : NAN;
        }
    }
    if (run->search.order == INDEX_BY_FIELD) {
        struct slice value = sort_value(run, match.id);
        out->has_sort_value = value.data != NULL;
        if (run->search.sort_field->type != SEARCH_NUMERIC) {
            out->sort_text = value;
        } else if (value.data != NULL) {
            out->sort_number = document_number(value.data);
        }
    }
}

bool index_run_next(struct index_run *run, struct index_hit *out)
{
    if (run->search.order == INDEX_UNORDERED && run->search.query->knn == NULL) {
        if (matcher_next(run->root, &run->view) == POSTING_END) {
            return false;
        }
        run->total += 1;
        describe(run, rank_match(run), out);
        return pace_spend(run->view.pace, DOCUMENT_COST);
    }
    while (run->taken == run->count) {
        if (run->is_last_batch || !pace_spend(run->view.pace, 0)) {
            return false;
        }
        find_batch(run, max_u64(2 * (uint64_t)run->wanted, BATCH_MIN));
    }
    describe(run, run->batch[run->taken++], out);
    return pace_spend(run->view.pace, DOCUMENT_COST);
}

uint64_t index_run_total(const struct index_run *run)
{
    return run->total;
}

uint64_t index_run_bytes(const struct index_run *run)
{
    return sizeof(*run) + run->compiled.bytes + run->nearest.count * sizeof(struct vectors_hit);
}

void index_run_end(struct index_run *run)
{
    if (run == NULL) {
        return;
    }
    index_view_close(&run->view);
    mem_free(run->nearest.items);
    compiled_free(&run->compiled);
    mem_free(run);
}

/* ── tags ────────────────────────────────────────────────────────────────────────────────────── */

/* Each tag is checked for a visible document, because a term may remain only for an older query, or
 * only for other partitions. */
void index_tags(struct search_index *index, const struct index_search *search,
                const struct search_field *field, index_tag_fn *report, void *context)
{
    struct slice empty = slice_from("");
    CLEANUP(index_view_close) struct index_view view;
    index_view_open(&view, index, search->as_of, search->partitions, search->now_ms, search->pace);
    CLEANUP(index_walk_end) struct index_walk walk;
    index_walk_begin(&walk, index, &index->terms.sorted, terms_order(field->number, empty), empty);
    struct tree_item item;
    while (tree_next(&walk.walk, &item) && item.order < terms_order(field->number + 1, empty) &&
           pace_spend(search->pace, DOCUMENT_COST)) {
        struct matcher term = { .kind = MATCHER_TERM, .term.id = load_u32(item.value.data) };
        if (matcher_next(&term, &view) != POSTING_END && !report(context, item.key)) {
            break;
        }
    }
}

/*
 * tree_test.c — trees against a dumb model: an array of items for each.
 *
 * random_run mixes every function on several trees that share nodes; what was shared is compared
 * with the model's copy later.  Items are pairs of texts from a sorted table, so that the model
 * compares numbers.  The smaller tests pin down what the header promises about memory.
 */
#include "storage/btree/tree.h"

#include "base/mem.h"
#include "base/prng.h"
#include "test.h"

enum { TEXTS = 1024, TREES = 6, ITEMS_MAX = 6000 };

/* ── texts: ascending, all different ─────────────────────────────────────────────────────────── */

struct texts {
    struct slice all[TEXTS];
};

/* The text of this number begins with it, in two bytes; the first one is empty. */
static void texts_init(struct texts *texts, struct prng *prng, uint32_t common_size,
                       uint32_t greatest)
{
    for (uint32_t i = 0; i < TEXTS; i++) {
        uint32_t size = 2 + (uint32_t)prng_below(prng, common_size);
        if (prng_chance(prng, 1, 20)) {
            size = 2 + (uint32_t)prng_below(prng, greatest < 6000 ? greatest : 6000);
        } else if (prng_chance(prng, 1, 200)) {
            size = greatest;
        }
        size = i == 0 ? 0 : size;
        char *text = mem_alloc(size + 1);
        memset(text, (char)('a' + i % 26), size + 1);
        if (size > 0) {
            text[0] = (char)(i >> 8);
            text[1] = (char)i;
        }
        texts->all[i] = slice_make(text, size);
    }
}

static void texts_deinit(struct texts *texts)
{
    for (uint32_t i = 0; i < TEXTS; i++) {
        mem_free_sized((void *)(uintptr_t)texts->all[i].data, texts->all[i].size + 1);
    }
}

/* ── the model ───────────────────────────────────────────────────────────────────────────────── */

struct entry {
    uint64_t order;
    uint32_t key; /* numbers of texts */
    uint32_t value;
};

struct model {
    struct tree tree;
    struct entry *entries;
    uint32_t count;
};

struct run {
    struct texts texts;
    struct prng prng;
    struct tree_heap heap;
    uint64_t memory_bytes;
    enum tree_kind kind;
    uint32_t orders; /* how many different ones */
    bool has_values;
    uint32_t near; /* many changes happen around this rank */
    struct model models[TREES];
};

static int entry_compare(const struct entry *a, uint64_t order, uint32_t key)
{
    if (a->order != order) {
        return a->order < order ? -1 : 1;
    }
    return (a->key > key) - (a->key < key);
}

static uint32_t model_rank(const struct model *model, uint64_t order, uint32_t key)
{
    uint32_t rank = 0;
    while (rank < model->count && entry_compare(&model->entries[rank], order, key) < 0) {
        rank += 1;
    }
    return rank;
}

static void model_insert(struct model *model, uint32_t rank, struct entry entry)
{
    struct entry *at = model->entries + rank;
    memmove(at + 1, at, (model->count - rank) * sizeof(entry));
    *at = entry;
    model->count += 1;
}

static void model_remove(struct model *model, uint32_t rank, uint32_t count)
{
    struct entry *at = model->entries + rank;
    memmove(at, at + count, (model->count - rank - count) * sizeof(*at));
    model->count -= count;
}

static struct tree_item item_of(const struct run *run, struct entry entry)
{
    return (struct tree_item){ entry.order, run->texts.all[entry.key],
                               run->texts.all[entry.value] };
}

static bool item_is(const struct run *run, const struct tree_item *item, struct entry entry)
{
    struct tree_item wanted = item_of(run, entry);
    return item->order == wanted.order && slice_equal(item->key, wanted.key) &&
           slice_equal(item->value, wanted.value);
}

static void check_model(const struct run *run, const struct model *model)
{
    tree_verify(&model->tree);
    CHECK_EQ(tree_count(&model->tree), model->count);
    struct tree_walk walk;
    struct tree_item item;
    uint64_t bytes = 0;
    uint32_t wrong = 0;
    tree_walk_begin(&walk, &model->tree, 0);
    for (uint32_t i = 0; i < model->count; i++) {
        if (!tree_next(&walk, &item) || !item_is(run, &item, model->entries[i])) {
            wrong += 1;
            continue;
        }
        bytes += item.key.size + item.value.size;
    }
    CHECK_EQ(wrong, 0);
    CHECK(!tree_next(&walk, &item));
    CHECK_EQ(tree_bytes(&model->tree), bytes);
}

/* ── random operations ───────────────────────────────────────────────────────────────────────── */

static uint32_t random_rank(struct run *run, uint32_t bound)
{
    switch (prng_below(&run->prng, 8)) {
    case 0:
        return 0;
    case 1:
        return bound - 1;
    case 2:
        run->near = (uint32_t)prng_below(&run->prng, bound);
        return run->near;
    case 3:
    case 4:
    case 5:
        return run->near < bound ? run->near : bound - 1;
    default:
        return (uint32_t)prng_below(&run->prng, bound);
    }
}

static struct entry random_entry(struct run *run)
{
    uint32_t key = (uint32_t)prng_below(&run->prng, TEXTS);
    uint32_t value = run->has_values ? (uint32_t)prng_below(&run->prng, TEXTS) : 0;
    uint64_t order = run->kind == TREE_LIST ? 0 : prng_below(&run->prng, run->orders);
    return (struct entry){ order << order % 40, key, value }; /* far from evenly spread */
}

static void step_put(struct run *run, struct model *model)
{
    struct entry entry = random_entry(run);
    struct tree_item item = item_of(run, entry);
    if (run->kind == TREE_LIST) {
        uint32_t rank = random_rank(run, model->count + 1);
        tree_insert(&run->heap, &model->tree, rank, item.key);
        model_insert(model, rank, entry);
        return;
    }
    uint32_t rank = model_rank(model, entry.order, entry.key);
    bool is_there =
        rank < model->count && entry_compare(&model->entries[rank], entry.order, entry.key) == 0;
    CHECK_EQ(tree_put(&run->heap, &model->tree, &item), !is_there);
    if (is_there) {
        model->entries[rank] = entry;
    } else {
        model_insert(model, rank, entry);
    }
}

static void step_change(struct run *run, struct model *model)
{
    uint32_t rank = random_rank(run, model->count);
    struct entry *entry = &model->entries[rank];
    struct entry other = random_entry(run);
    if (run->kind == TREE_LIST) {
        *entry = other;
        tree_replace(&run->heap, &model->tree, rank, run->texts.all[other.key]);
        return;
    }
    entry->value = other.value;
    struct tree_item item = item_of(run, *entry);
    CHECK(!tree_put(&run->heap, &model->tree, &item));
}

static void step_remove(struct run *run, struct model *model)
{
    uint32_t rank = random_rank(run, model->count);
    uint32_t count = 1;
    if (prng_chance(&run->prng, 1, 50)) {
        count += (uint32_t)prng_below(&run->prng, model->count - rank);
    }
    struct entry entry = model->entries[rank];
    if (count == 1 && run->kind == TREE_SORTED) {
        struct slice key = run->texts.all[entry.key];
        CHECK(tree_delete(&run->heap, &model->tree, entry.order, key));
        CHECK(!tree_delete(&run->heap, &model->tree, entry.order, key));
    } else {
        tree_remove(&run->heap, &model->tree, rank, count);
    }
    model_remove(model, rank, count);
}

static void step_share(struct run *run, struct model *model)
{
    struct model *other = &run->models[prng_below(&run->prng, TREES)];
    if (other == model) {
        return;
    }
    check_model(run, other);
    tree_free(&run->heap, &other->tree);
    CHECK_EQ(tree_count(&other->tree), 0);
    other->tree = tree_share(&model->tree);
    other->count = model->count;
    memcpy(other->entries, model->entries, model->count * sizeof(*model->entries));
}

static void step_read(struct run *run, const struct model *model)
{
    struct tree_item item;
    CHECK(!tree_at(&model->tree, model->count, &item));
    if (run->kind == TREE_SORTED) {
        struct entry entry = random_entry(run);
        struct slice key = run->texts.all[entry.key];
        uint32_t rank = model_rank(model, entry.order, entry.key);
        bool is_there = rank < model->count &&
                        entry_compare(&model->entries[rank], entry.order, entry.key) == 0;
        CHECK_EQ(tree_rank(&model->tree, entry.order, key), rank);
        CHECK_EQ(tree_find(&model->tree, entry.order, key, &item), is_there);
        CHECK(!is_there || item_is(run, &item, model->entries[rank]));
    }
    if (model->count > 0) {
        uint32_t rank = random_rank(run, model->count);
        CHECK(tree_at(&model->tree, rank, &item));
        CHECK(item_is(run, &item, model->entries[rank]));
    }
}

static void run_step(struct run *run, bool is_growing)
{
    struct model *model = &run->models[prng_below(&run->prng, TREES)];
    uint64_t dice = prng_below(&run->prng, 100);
    step_read(run, model);
    if (dice < 2) {
        step_share(run, model);
    } else if (model->count < ITEMS_MAX && (model->count == 0 || dice < (is_growing ? 70 : 30))) {
        step_put(run, model);
    } else if (dice < 80) {
        step_remove(run, model);
    } else {
        step_change(run, model);
    }
    (void)tree_reclaim(&run->heap, (uint32_t)prng_below(&run->prng, 3));
}

struct options {
    enum tree_kind kind;
    uint32_t orders;
    bool has_values;
    uint32_t common_size;
    uint32_t greatest;
    uint32_t steps;
};

static void random_run(const struct options *options, uint64_t seed)
{
    struct run *run = mem_zalloc(sizeof(*run));
    prng_init(&run->prng, seed);
    texts_init(&run->texts, &run->prng, options->common_size, options->greatest);
    run->heap.memory_bytes = &run->memory_bytes;
    run->kind = options->kind;
    run->orders = options->orders;
    run->has_values = options->has_values;
    for (uint32_t i = 0; i < TREES; i++) {
        run->models[i].tree.kind = options->kind;
        run->models[i].entries = mem_zalloc(ITEMS_MAX * sizeof(struct entry));
    }
    for (uint32_t step = 0; step < options->steps; step++) {
        run_step(run, step / (options->steps / 4) % 2 == 0);
    }
    for (uint32_t i = 0; i < TREES; i++) {
        check_model(run, &run->models[i]);
        CHECK(tree_memory(&run->models[i].tree) <= run->memory_bytes);
    }
    for (uint32_t i = 0; i < TREES; i++) {
        tree_free(&run->heap, &run->models[i].tree);
        mem_free(run->models[i].entries);
    }
    while (tree_reclaim(&run->heap, 1)) {
    }
    CHECK_EQ(run->memory_bytes, 0);
    texts_deinit(&run->texts);
    mem_free(run);
}

TEST(list_of_short_texts)
{
    struct options options = { TREE_LIST, 1, false, 12, 300, 60000 };
    random_run(&options, 1);
}

TEST(list_of_long_texts)
{
    struct options options = { TREE_LIST, 1, false, 3000, 1 << 20, 20000 };
    random_run(&options, 2);
}

TEST(sorted_by_hash)
{
    struct options options = { TREE_SORTED, 1 << 20, true, 40, 5000, 40000 };
    random_run(&options, 3);
}

TEST(sorted_by_few_orders)
{
    struct options options = { TREE_SORTED, 5, false, 300, 4000, 40000 };
    random_run(&options, 4);
}

TEST(sorted_with_long_texts)
{
    struct options options = { TREE_SORTED, 100, true, 2000, 1 << 20, 15000 };
    random_run(&options, 5);
}

/* ── single promises ─────────────────────────────────────────────────────────────────────────── */

struct heap {
    struct tree_heap heap;
    uint64_t memory_bytes;
};

static void heap_init(struct heap *heap)
{
    *heap = (struct heap){ .heap = { .memory_bytes = &heap->memory_bytes } };
}

static void heap_deinit(struct heap *heap, struct tree *tree)
{
    tree_free(&heap->heap, tree);
    while (tree_reclaim(&heap->heap, 100)) {
    }
    CHECK_EQ(heap->memory_bytes, 0);
}

static struct slice number_text(char *out, uint64_t number)
{
    return slice_make(out, (size_t)sprintf(out, "%" PRIu64, number));
}

/* A list of the numbers up to `count`, in sequence. */
static struct tree list_of_numbers(struct heap *heap, uint32_t count, bool is_backward)
{
    struct tree tree = { .kind = TREE_LIST };
    for (uint32_t i = 0; i < count; i++) {
        char text[24];
        uint32_t number = is_backward ? count - 1 - i : i;
        tree_insert(&heap->heap, &tree, is_backward ? 0 : i, number_text(text, number));
    }
    return tree;
}

static bool item_is_number(const struct tree_item *item, uint64_t number)
{
    char text[24];
    return slice_equal(item->key, number_text(text, number));
}

TEST(walks_from_every_rank)
{
    enum { COUNT = 60000, STEPS = 3 };
    struct heap heap;
    heap_init(&heap);
    struct tree tree = list_of_numbers(&heap, COUNT, false);
    uint32_t wrong = 0;
    for (uint32_t rank = 0; rank < COUNT; rank++) {
        struct tree_walk forward;
        struct tree_walk backward;
        struct tree_item item;
        tree_walk_begin(&forward, &tree, rank);
        tree_walk_begin(&backward, &tree, rank);
        for (uint32_t i = 0; i < STEPS; i++) {
            bool is_there = tree_next(&forward, &item);
            wrong +=
                is_there != (rank + i < COUNT) || (is_there && !item_is_number(&item, rank + i));
            is_there = tree_previous(&backward, &item);
            wrong += is_there != (rank >= i) || (is_there && !item_is_number(&item, rank - i));
        }
    }
    CHECK_EQ(wrong, 0);
    struct tree_walk walk;
    struct tree_item item;
    tree_walk_begin(&walk, &tree, COUNT - 1);
    for (uint32_t i = COUNT; i-- > 0;) {
        wrong += !tree_previous(&walk, &item) || !item_is_number(&item, i);
    }
    CHECK_EQ(wrong, 0);
    CHECK(!tree_previous(&walk, &item));
    heap_deinit(&heap, &tree);
}

TEST(sequences_leave_full_nodes)
{
    enum { COUNT = 200000 };
    for (uint32_t is_backward = 0; is_backward < 2; is_backward++) {
        struct heap heap;
        heap_init(&heap);
        struct tree tree = list_of_numbers(&heap, COUNT, is_backward);
        tree_verify(&tree);
        CHECK(tree_memory(&tree) < (tree_bytes(&tree) + COUNT) * 103 / 100 + COUNT / 10);
        CHECK_EQ(tree_memory(&tree), heap.memory_bytes);
        heap_deinit(&heap, &tree);

        tree = (struct tree){ .kind = TREE_SORTED };
        for (uint64_t i = 0; i < COUNT; i++) {
            char text[24];
            uint64_t order = is_backward ? COUNT - i : i;
            struct tree_item item = { .order = order, .key = number_text(text, 1000000 + i) };
            CHECK(tree_put(&heap.heap, &tree, &item));
        }
        tree_verify(&tree);
        CHECK(tree_memory(&tree) < (tree_bytes(&tree) + COUNT * 9) * 103 / 100);
        heap_deinit(&heap, &tree);
    }
}

TEST(a_change_copies_no_large_neighbours)
{
    enum { LARGE = 1 << 20, COUNT = 200 };
    struct heap heap;
    heap_init(&heap);
    struct tree tree = { .kind = TREE_LIST };
    char *large = mem_zalloc(LARGE);
    for (uint32_t i = 0; i < COUNT; i++) {
        tree_insert(&heap.heap, &tree, i / 2, slice_make(large, i % 2 == 0 ? LARGE : 10));
    }
    struct tree share = tree_share(&tree);
    uint64_t memory = heap.memory_bytes;
    for (uint32_t i = 0; i < COUNT; i++) {
        tree_insert(&heap.heap, &tree, (uint64_t)i * 2, slice_from("between"));
    }
    CHECK(heap.memory_bytes < memory + LARGE / 10);
    tree_verify(&tree);
    tree_verify(&share);
    CHECK_EQ(tree_count(&share), COUNT);
    CHECK_EQ(tree_count(&tree), 2 * COUNT);
    mem_free(large);
    tree_free(&heap.heap, &share);
    heap_deinit(&heap, &tree);
}

/* What a removal copies and what it frees at once are both a few nodes. */
TEST(a_range_goes_in_steps)
{
    enum { COUNT = 500000, FEW = 64 << 10 };
    struct heap heap;
    heap_init(&heap);
    struct tree tree = list_of_numbers(&heap, COUNT, false);
    struct tree share = tree_share(&tree);
    uint64_t memory = heap.memory_bytes;
    tree_remove(&heap.heap, &tree, 1000, COUNT - 2000);
    CHECK(heap.memory_bytes < memory + FEW);
    CHECK(tree_memory(&tree) < FEW);
    CHECK_EQ(tree_count(&tree), 2000);
    struct tree_item item;
    CHECK(tree_at(&tree, 1000, &item) && item_is_number(&item, COUNT - 1000));
    CHECK(tree_at(&share, 1000, &item) && item_is_number(&item, 1000));

    tree_free(&heap.heap, &share);
    while (heap.memory_bytes > tree_memory(&tree)) {
        uint64_t before = heap.memory_bytes;
        bool is_more = tree_reclaim(&heap.heap, 10);
        CHECK(heap.memory_bytes < before && heap.memory_bytes + FEW > before);
        CHECK_EQ(is_more, heap.memory_bytes > tree_memory(&tree));
    }
    tree_verify(&tree);
    heap_deinit(&heap, &tree);
}

TEST(empty_items_take_only_their_seals)
{
    enum { COUNT = 100000 };
    struct heap heap;
    heap_init(&heap);
    struct tree tree = { .kind = TREE_LIST };
    for (uint32_t i = 0; i < COUNT; i++) {
        tree_insert(&heap.heap, &tree, i / 3, slice_make(NULL, 0));
    }
    tree_verify(&tree);
    CHECK_EQ(tree_count(&tree), COUNT);
    CHECK_EQ(tree_bytes(&tree), 0);
    CHECK(tree_memory(&tree) < COUNT + COUNT / 2);
    tree_remove(&heap.heap, &tree, 10, COUNT - 20);
    CHECK_EQ(tree_count(&tree), 20);
    heap_deinit(&heap, &tree);
}

TEST_MAIN

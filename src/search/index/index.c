/*
 * index.c — adds, replaces and frees the documents of a search index; see index.h.
 */
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "search/index/inverted_index_update.h"

enum {
    /* The fixed cost of a write, in the units of pace_spend. */
    WRITE_COST = 128,
    FREED_PER_STEP = 1024,
    /* The largest number of obsolete documents that one write examines in search of one to free. */
    ENDED_PER_WRITE = 64,
    RECLAIMED_NODES = 16,
    /* A scratch buffer of up to this capacity is kept for the next write; a larger one is freed. */
    SCRATCH_KEPT_BYTES = 16 << 10,
};

static size_t common_prefix_bytes(const struct search_schema *schema)
{
    struct slice common = schema->prefixes[0];
    for (uint32_t i = 1; i < schema->prefix_count; i++) {
        struct slice other = schema->prefixes[i];
        size_t size = 0;
        while (size < common.size && size < other.size && common.data[size] == other.data[size]) {
            size += 1;
        }
        common.size = size;
    }
    return common.size;
}

static struct vectors *new_vectors(const struct search_vector_options *options, uint64_t seed)
{
    static const enum vectors_metric metrics[] = {
        [SEARCH_L2] = VECTORS_L2,
        [SEARCH_IP] = VECTORS_IP,
        [SEARCH_COSINE] = VECTORS_COSINE,
    };
    return vectors_new(&(struct vectors_options){
        .type = options->type,
        .metric = metrics[options->metric],
        .dimensions = options->dimensions,
        .has_graph = options->is_hnsw,
        .m = options->m,
        .ef_construction = options->ef_construction,
        .seed = seed,
    });
}

static uint32_t take_id(struct search_index *index)
{
    uint32_t id = index->first_unused;
    if (id != 0) {
        index->first_unused = index_slot(index, id)->next_unused;
        return id;
    }
    struct index_slot *slot = paged_array_push(&index->bytes, &index->slots, sizeof(*slot));
    slot->born = GENERATION_NEVER;
    return index->slots.count - 1;
}

struct search_index *index_new(const struct search_schema *schema, uint32_t partition_count,
                               uint64_t seed)
{
    struct search_index *index = mem_alloc(sizeof(*index));
    *index = (struct search_index){
        .schema = schema,
        .heap.memory_bytes = &index->bytes,
        .common_prefix_bytes = common_prefix_bytes(schema),
        .partition_count = partition_count,
        .expiring.kind = TREE_SORTED,
        .going_stale.kind = TREE_SORTED,
    };
    list_init(&index->ended);
    list_init(&index->views);
    terms_init(&index->terms, schema, &index->heap, partition_count, seed);
    /* Document id 0 is reserved to mean "none". */
    (void)take_id(index);
    index->partitions =
        tracked_resize(&index->bytes, NULL, 0, partition_count * sizeof(*index->partitions));
    for (uint32_t i = 0; i < partition_count; i++) {
        index->partitions[i].counts = (struct index_counts){ 0 };
        list_init(&index->partitions[i].documents);
    }
    index->fields =
        tracked_resize(&index->bytes, NULL, 0, schema->field_count * sizeof(*index->fields));
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct search_field *field = &schema->fields[i];
        index->fields[i] = (struct index_field){ .sorted.kind = TREE_SORTED };
        if (field->type == SEARCH_VECTOR && !field->is_unindexed) {
            index->fields[i].vectors = new_vectors(&field->vector, seed + i);
        }
    }
    return index;
}

/* ── freeing ─────────────────────────────────────────────────────────────────────────────────── */

static void clear_buffer(struct buffer *buffer, size_t kept_bytes)
{
    buffer->size = 0;
    if (buffer->capacity > kept_bytes) {
        buffer_free(buffer);
    }
}

static void clear_scratch(struct index_scratch *scratch, size_t kept_bytes)
{
    clear_buffer(&scratch->input, kept_bytes);
    clear_buffer(&scratch->word, kept_bytes);
    for (uint32_t i = 0; i < DOCUMENT_PARTS; i++) {
        clear_buffer(&scratch->parts[i], kept_bytes);
    }
    scratch->length = 0;
    scratch->top_frequency = 0;
}

static void free_document(struct search_index *index, struct index_document *document)
{
    tracked_free(&index->bytes, document, sizeof(*document) + document->ends[DOCUMENT_PARTS - 1]);
}

static bool free_last_slot(struct search_index *index)
{
    if (index->slots.count == 0) {
        return false;
    }
    struct index_slot *slot = index_slot(index, index->slots.count - 1);
    if (slot->document != NULL) {
        chains_remove(&index->bytes, &index->keys, &slot->document->link);
        free_document(index, slot->document);
    }
    paged_array_pop(&index->bytes, &index->slots, sizeof(*slot));
    return true;
}

bool index_free_step(struct search_index *index)
{
    ASSERT(list_is_empty(&index->views));
    uint32_t field_count = index->schema->field_count;
    for (struct index_field *field = index->fields; field < index->fields + field_count; field++) {
        tree_free(&index->heap, &field->sorted);
        if (field->vectors != NULL) {
            field->vectors = vectors_free_step(field->vectors) ? NULL : field->vectors;
            return false;
        }
    }
    tree_free(&index->heap, &index->expiring);
    tree_free(&index->heap, &index->going_stale);
    uint32_t freed = 0;
    while (free_last_slot(index) || terms_free_step(&index->terms) ||
           tree_reclaim(&index->heap, 1)) {
        if (++freed == FREED_PER_STEP) {
            return false;
        }
    }
    tracked_free(&index->bytes, index->fields, field_count * sizeof(*index->fields));
    tracked_free(&index->bytes, index->partitions,
                 index->partition_count * sizeof(*index->partitions));
    ASSERT(index->bytes == 0);
    clear_scratch(&index->scratch, 0);
    buffer_free(&index->failure);
    buffer_free(&index->failure_key);
    mem_free(index);
    return true;
}

/* ── documents ───────────────────────────────────────────────────────────────────────────────── */

static uint32_t hash_of(const struct search_index *index, struct slice key)
{
    return (uint32_t)hash_key(key, index->terms.seed);
}

struct index_document *index_find(const struct search_index *index, struct slice key,
                                  uint64_t generation)
{
    uint32_t hash = hash_of(index, key);
    for (struct chain_link *at = chains_find(&index->keys, hash); at != NULL; at = at->next) {
        struct index_document *document = (struct index_document *)at;
        if (at->hash == hash && document->ended > generation &&
            (generation == index->generation || index_slot(index, at->id)->born <= generation) &&
            slice_equal(document_part(document, DOCUMENT_KEY), key)) {
            return document;
        }
    }
    return NULL;
}

static bool is_fit(const struct search_index *index, const struct index_document *document)
{
    return index_slot(index, document->link.id)->born != GENERATION_NEVER;
}

static void reschedule(struct search_index *index, struct tree *tree, uint32_t id, uint64_t from_ms,
                       uint64_t to_ms)
{
    struct slice key = slice_make(&id, sizeof(id));
    if (from_ms != to_ms && from_ms != KV_NO_EXPIRY) {
        tree_delete(&index->heap, tree, from_ms, key);
    }
    if (from_ms != to_ms && to_ms != KV_NO_EXPIRY) {
        struct slice partition = slice_make(&index_slot(index, id)->partition, sizeof(uint16_t));
        tree_put(&index->heap, tree, &(struct tree_item){ to_ms, key, partition });
    }
}

static void follow_record(struct search_index *index, struct index_document *document,
                          const struct search_record *record)
{
    uint32_t id = document->link.id;
    uint64_t expire_ms = is_fit(index, document) ? record->expire_ms : KV_NO_EXPIRY;
    reschedule(index, &index->expiring, id, document->expire_ms, expire_ms);
    reschedule(index, &index->going_stale, id, document->stale_ms, record->stale_ms);
    document->version = record->version;
    document->expire_ms = expire_ms;
    document->stale_ms = record->stale_ms;
}

/* Returns true if the document would appear in an open view, or vanish from it, if its expiry time
 * were changed in place. */
static bool is_expiry_visible(const struct search_index *index,
                              const struct index_document *document, uint64_t expire_ms)
{
    if (document->expire_ms == expire_ms) {
        return false;
    }
    for (const struct list *at = index->views.next; at != &index->views; at = at->next) {
        uint64_t now_ms = OWNER_OF((uintptr_t)at, struct index_view, node)->now_ms;
        if ((expire_ms != KV_NO_EXPIRY && expire_ms <= now_ms) ||
            (document->expire_ms != KV_NO_EXPIRY && document->expire_ms <= now_ms)) {
            return true;
        }
    }
    return false;
}

static void count_document(struct search_index *index, const struct index_slot *slot, int change)
{
    struct index_counts *counts = &index->partitions[slot->partition].counts;
    if (slot->born == GENERATION_NEVER) {
        counts->failures += slot->is_excluded ? 0 : (uint64_t)change;
        return;
    }
    ASSERT(!slot->is_excluded);
    ASSERT(change > 0 || (counts->documents > 0 && counts->words >= slot->length));
    index->documents += (uint64_t)change;
    counts->documents += (uint64_t)change;
    counts->words += (uint64_t)change * slot->length;
}

/* Frees a replaced or deleted document, and returns true.  If a query's snapshot (view) can still
 * see it, moves it to that snapshot's list instead, and returns false. */
static bool remove_document(struct search_index *index, struct index_document *document,
                            struct pace *pace)
{
    uint32_t id = document->link.id;
    list_remove(&document->node);
    for (struct list *at = index->views.next; at != &index->views; at = at->next) {
        struct index_view *view = OWNER_OF(at, struct index_view, node);
        if (view->generation >= index_slot(index, id)->born && view->generation < document->ended) {
            list_push(&view->ended, &document->node);
            return false;
        }
    }
    chains_remove(&index->bytes, &index->keys, &document->link);
    if (is_fit(index, document)) {
        invert_remove(index, document, pace);
    }
    *index_slot(index, id) =
        (struct index_slot){ .born = GENERATION_NEVER, .next_unused = index->first_unused };
    index->first_unused = id;
    free_document(index, document);
    return true;
}

/* Hides the document from the index's current version (generation) on, and frees it if no query's
 * snapshot can see it.  The function yields only after the document is hidden. */
static void end_document(struct search_index *index, struct index_document *document,
                         struct pace *pace)
{
    uint32_t id = document->link.id;
    struct index_slot *slot = index_slot(index, id);
    slot->has_ended = true;
    document->ended = index->generation;
    count_document(index, slot, -1);
    reschedule(index, &index->expiring, id, document->expire_ms, KV_NO_EXPIRY);
    reschedule(index, &index->going_stale, id, document->stale_ms, KV_NO_EXPIRY);
    remove_document(index, document, pace);
}

static struct index_document *assemble(struct search_index *index, struct slice key, uint32_t id,
                                       struct pace *pace)
{
    struct index_scratch *scratch = &index->scratch;
    struct index_document head = {
        .link = { .hash = hash_of(index, key), .id = id },
        .ended = GENERATION_NEVER,
        .digest = scratch->digest,
        .top_frequency = scratch->top_frequency,
    };
    buffer_append_slice(&scratch->parts[DOCUMENT_KEY], key);
    uint32_t size = 0;
    for (uint32_t i = 0; i < DOCUMENT_PARTS; i++) {
        size += (uint32_t)scratch->parts[i].size;
        head.ends[i] = size;
    }
    struct index_document *document = tracked_resize(&index->bytes, NULL, 0, sizeof(head) + size);
    *document = head;
    char *to = document->bytes;
    for (uint32_t i = 0; i < DOCUMENT_PARTS; i++) {
        to = paced_copy(to, buffer_slice(&scratch->parts[i]), pace);
    }
    return document;
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

static void begin_write(struct search_index *index)
{
    ASSERT(!index->is_writing);
    index->is_writing = true;
}

/* Finishes a write.  Each write frees as much garbage as it can create, so that none accumulates
 * even if index_work never runs. */
static void end_write(struct search_index *index, struct pace *pace)
{
    for (uint32_t i = 0; i < ENDED_PER_WRITE && !list_is_empty(&index->ended); i++) {
        if (remove_document(index, OWNER_OF(index->ended.next, struct index_document, node),
                            pace)) {
            break;
        }
        (void)pace_spend(pace, WRITE_COST);
    }
    (void)tree_reclaim(&index->heap, RECLAIMED_NODES);
    clear_scratch(&index->scratch, SCRATCH_KEPT_BYTES);
    index->is_writing = false;
    (void)pace_spend(pace, WRITE_COST);
}

static void note_failure(struct search_index *index, struct slice key,
                         const struct search_field *unfit)
{
    static const char *const expected[] = {
        [SEARCH_TAG] = "a string or a boolean",
        [SEARCH_TEXT] = "a string",
        [SEARCH_NUMERIC] = "a number",
        [SEARCH_GEO] = "a longitude and a latitude",
        [SEARCH_VECTOR] = "a finite vector of the field's type and dimensions",
    };
    index->failure.size = 0;
    index->failure_key.size = 0;
    buffer_append_slice(&index->failure_key, key);
    if (unfit == NULL) {
        buffer_append_text(&index->failure, "The index has too many documents on this node");
    } else {
        buffer_printf(&index->failure, "The value of field `%.*s` is not %s, or is too large",
                      SEARCH_QUOTE(unfit->name), expected[unfit->type]);
    }
}

void index_put(struct search_index *index, struct slice key, uint32_t partition,
               struct search_record *record, struct pace *pace)
{
    size_t skipped = index->common_prefix_bytes;
    ASSERT(partition < index->partition_count && key.size >= skipped);
    if (record->is_excluded && record->stale_ms == KV_NO_EXPIRY) {
        index_remove(index, key, pace);
        return;
    }
    begin_write(index);
    const struct search_field *unfit =
        record->is_excluded ? NULL : invert_read(index, record, pace);
    bool is_wanted = unfit == NULL && !record->is_excluded;
    struct index_document *old = index_find(index, key, index->generation);
    if (is_wanted && old != NULL && is_fit(index, old) && old->digest == index->scratch.digest &&
        !is_expiry_visible(index, old, record->expire_ms)) {
        follow_record(index, old, record);
        end_write(index, pace);
        return;
    }
    uint32_t id = take_id(index);
    bool fits = is_wanted && id <= SEARCH_DOCUMENTS_MAX;
    if (fits) {
        index_slot(index, id)->partition = (uint16_t)partition;
        invert_add(index, id, pace);
    } else if (!record->is_excluded) {
        note_failure(index, key, unfit);
    }
    struct index_document *document = assemble(index, key, id, pace);

    /* Nothing may yield from here until the old document is hidden, so that every query's snapshot
     * sees exactly one document for the key. */
    index->generation += 1;
    *index_slot(index, id) = (struct index_slot){
        .document = document,
        .born = fits ? index->generation : GENERATION_NEVER,
        .key_order = terms_abbreviate(slice_make(document->bytes + skipped, key.size - skipped)),
        .length = index->scratch.length,
        .partition = (uint16_t)partition,
        .is_excluded = record->is_excluded,
    };
    count_document(index, index_slot(index, id), 1);
    follow_record(index, document, record);
    chains_add(&index->bytes, &index->keys, &document->link);
    list_push(&index->partitions[partition].documents, &document->node);
    if (old != NULL) {
        end_document(index, old, pace);
    }
    end_write(index, pace);
}

void index_remove(struct search_index *index, struct slice key, struct pace *pace)
{
    begin_write(index);
    struct index_document *document = index_find(index, key, index->generation);
    if (document != NULL) {
        index->generation += 1;
        end_document(index, document, pace);
    }
    end_write(index, pace);
}

bool index_remove_any(struct search_index *index, uint32_t partition, struct pace *pace)
{
    const struct list *documents = &index->partitions[partition].documents;
    if (list_is_empty(documents)) {
        return false;
    }
    const struct index_document *last = OWNER_OF(documents->previous, struct index_document, node);
    index_remove(index, document_part(last, DOCUMENT_KEY), pace);
    return true;
}

static bool has_vector_work(const struct index_field *field)
{
    return field->vectors != NULL && vectors_has_work(field->vectors);
}

bool index_has_work(const struct search_index *index)
{
    for (uint32_t i = 0; i < index->schema->field_count; i++) {
        if (has_vector_work(&index->fields[i])) {
            return true;
        }
    }
    return !list_is_empty(&index->ended) || tree_heap_has_trash(&index->heap);
}

void index_work(struct search_index *index, struct pace *pace)
{
    begin_write(index);
    for (uint32_t i = 0; i < index->schema->field_count && list_is_empty(&index->ended); i++) {
        index->worked_field = (index->worked_field + 1) % index->schema->field_count;
        if (has_vector_work(&index->fields[index->worked_field])) {
            (void)vectors_work(index->fields[index->worked_field].vectors, pace);
            break;
        }
    }
    end_write(index, pace);
}

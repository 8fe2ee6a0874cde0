/*
 * internal_layout_and_views.c — opens and closes views (snapshots) of a search index, and computes
 * its counts; see internal_layout_and_views.h and index.h.
 */
#include "search/index/internal_layout_and_views.h"

#include "base/compare.h"
#include "base/mem.h"

void index_view_open(struct index_view *view, struct search_index *index,
                     const struct index_view *as_of, const struct index_partitions *partitions,
                     uint64_t now_ms, struct pace *pace)
{
    struct tree_item first;
    *view = (struct index_view){
        .index = index,
        .partitions = partitions,
        .pace = pace,
        .generation = as_of != NULL ? as_of->generation : index->generation,
        .now_ms = now_ms,
        .id_end = (uint32_t)min_u64(index->slots.count, POSTING_END),
        .has_expired = tree_at(&index->expiring, 0, &first) && first.order <= now_ms,
    };
    list_init(&view->ended);
    list_push(&index->views, &view->node);
}

void index_view_close(struct index_view *view)
{
    /* Move the replaced or deleted documents that were kept for this snapshot (view) to the index's
     * list: splice the two circular lists, and then unlink the view's list head. */
    struct list *all = &view->index->ended;
    struct list *last = view->ended.previous;
    view->ended.previous = all->previous;
    all->previous->next = &view->ended;
    all->previous = last;
    last->next = all;
    list_remove(&view->ended);
    list_remove(&view->node);
}

struct index_view *index_pin(struct search_index *index, uint64_t now_ms)
{
    struct index_view *pin = mem_alloc(sizeof(*pin));
    index_view_open(pin, index, /* as_of= */ NULL, /* partitions= */ NULL, now_ms,
                    /* pace= */ NULL);
    return pin;
}

void index_unpin(struct index_view *pin)
{
    if (pin != NULL) {
        index_view_close(pin);
        mem_free(pin);
    }
}

void index_walk_begin(struct index_walk *walk, struct search_index *index, const struct tree *tree,
                      uint64_t order, struct slice key)
{
    walk->heap = &index->heap;
    walk->shared = tree_share(tree);
    tree_walk_begin(&walk->walk, &walk->shared, tree_rank(tree, order, key));
}

void index_walk_end(struct index_walk *walk)
{
    tree_free(walk->heap, &walk->shared);
}

bool index_find_stale(const struct search_index *index, uint64_t now_ms, struct slice *out_key,
                      uint32_t *out_partition)
{
    struct tree_item first;
    if (!tree_at(&index->going_stale, 0, &first) || first.order > now_ms) {
        return false;
    }
    const struct index_slot *slot = index_slot(index, load_u32(first.key.data));
    *out_key = document_part(slot->document, DOCUMENT_KEY);
    *out_partition = slot->partition;
    return true;
}

struct index_counts index_counts(const struct search_index *index,
                                 const struct index_partitions *partitions)
{
    struct index_counts sum = { 0 };
    for (uint32_t i = 0; i < index->partition_count; i++) {
        if (index_partitions_has(partitions, i)) {
            sum.documents += index->partitions[i].counts.documents;
            sum.failures += index->partitions[i].counts.failures;
            sum.words += index->partitions[i].counts.words;
        }
    }
    return sum;
}

static uint64_t count_visible(const struct index_view *view)
{
    uint64_t count = 0;
    for (uint32_t id = 1; id < view->id_end && pace_spend(view->pace, 1); id++) {
        count += index_sees(view, id);
    }
    return count;
}

uint64_t index_count(struct search_index *index, const struct index_view *as_of,
                     const struct index_partitions *partitions, uint64_t now_ms, struct pace *pace)
{
    if (as_of != NULL && as_of->generation != index->generation) {
        /* `as_of` keeps the documents, so this copy need not be opened. */
        struct index_view view = *as_of;
        view.partitions = partitions;
        view.now_ms = now_ms;
        view.pace = pace;
        return count_visible(&view);
    }
    uint64_t count = index_counts(index, partitions).documents;
    CLEANUP(index_walk_end) struct index_walk walk;
    index_walk_begin(&walk, index, &index->expiring, 0, slice_from(""));
    struct tree_item item;
    while (tree_next(&walk.walk, &item) && item.order <= now_ms && pace_spend(pace, 8)) {
        count -= index_partitions_has(partitions, load_u16(item.value.data));
    }
    return count;
}

uint64_t index_bytes(const struct search_index *index)
{
    uint64_t bytes = index->bytes;
    for (uint32_t i = 0; i < index->schema->field_count; i++) {
        bytes += index->fields[i].vectors != NULL ? vectors_bytes(index->fields[i].vectors) : 0;
    }
    return bytes;
}

struct index_info index_info(const struct search_index *index,
                             const struct index_partitions *partitions)
{
    struct index_counts counts = index_counts(index, partitions);
    struct index_info info = {
        .documents = counts.documents,
        .failures = counts.failures,
        .terms = tree_count(&index->terms.sorted),
        .postings = index->terms.postings,
        .bytes = index_bytes(index),
        .failure = buffer_slice(&index->failure),
        .failure_key = buffer_slice(&index->failure_key),
    };
    info.vector_bytes = info.bytes - index->bytes;
    for (uint32_t i = 0; i < index->schema->field_count; i++) {
        const struct vectors *vectors = index->fields[i].vectors;
        info.vector_backlog += vectors != NULL ? vectors_backlog(vectors) : 0;
    }
    return info;
}

/*
 * score_statistics.c — computes the document and word counts that BM25 and TFIDF scores need; see
 * run_query.h.
 *
 * The counts include expired documents until those are removed.  The counts stored in a stem also
 * include obsolete documents that only a paused query can still see.
 */
#include "search/index/compile_query.h"
#include "search/index/run_query.h"
#include "search/index/word_tokenizer.h"

/* The cost of looking up one word, in the units of pace_spend. */
enum { WORD_COST = 256 };

struct tally {
    struct index_view view;
    /* True if the requested partitions contain all documents of the index. */
    bool is_whole;
    struct buffer word;
    uint64_t *next;
};

static uint32_t count_words(const struct query_node *clause)
{
    uint32_t count = clause->kind == QUERY_WORD;
    for (const struct query_node *at = clause->children; at != NULL; at = at->next) {
        count += count_words(at);
    }
    return count;
}

uint32_t index_statistics_count(const struct search_query *query)
{
    return STATISTIC_STEMS + count_words(query->root);
}

static uint64_t count_documents(struct tally *tally, const struct query_term *word)
{
    struct search_index *index = tally->view.index;
    if (word->match != QUERY_WHOLE || word->text.size > SEARCH_TERM_BYTES_MAX ||
        !pace_spend(tally->view.pace, WORD_COST + index->partition_count / 4)) {
        return 0;
    }
    tally->word.size = 0;
    words_fold(word->text, tally->view.pace, &tally->word);
    const struct stem *stem =
        terms_find_stem(&index->terms, buffer_slice(&tally->word), index->schema->language);
    if (stem == NULL || tally->is_whole) {
        return stem != NULL ? stem->documents : 0;
    }
    uint64_t count = 0;
    if (stem->by_partition != NULL) {
        for (uint32_t i = 0; i < index->partition_count; i++) {
            count += index_partitions_has(tally->view.partitions, i) ? stem->by_partition[i] : 0;
        }
        return count;
    }
    CLEANUP(compiled_free) struct compiled compiled;
    compiled_init(&compiled);
    struct matcher *matcher = compile_stem(&compiled, &tally->view, stem);
    while (matcher_next(matcher, &tally->view) != POSTING_END) {
        count += 1;
    }
    return count;
}

static void tally_words(struct tally *tally, const struct query_node *clause)
{
    if (clause->kind == QUERY_WORD) {
        *tally->next++ = count_documents(tally, &clause->term);
    }
    for (const struct query_node *at = clause->children; at != NULL; at = at->next) {
        tally_words(tally, at);
    }
}

bool index_statistics(struct search_index *index, const struct search_query *query,
                      const struct index_partitions *partitions, struct pace *pace, uint64_t *out)
{
    struct index_counts counts = index_counts(index, partitions);
    struct tally tally = {
        .is_whole = counts.documents == index->documents,
        .next = out + STATISTIC_STEMS,
    };
    out[STATISTIC_DOCUMENTS] = counts.documents;
    out[STATISTIC_WORDS] = counts.words;
    index_view_open(&tally.view, index, /* as_of= */ NULL, partitions, /* now_ms= */ 0, pace);
    tally_words(&tally, query->root);
    index_view_close(&tally.view);
    buffer_free(&tally.word);
    return pace_spend(pace, 0);
}

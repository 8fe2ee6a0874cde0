/*
 * compile_query.c — see compile_query.h.
 *
 * A clause that has only stop words compiles to NULL, and its parent ignores it.  No pointer to a
 * term is held while the compiler yields to the event loop.
 */
#include "search/index/compile_query.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/sort.h"
#include "search/index/range_clauses.h"
#include "search/index/word_tokenizer.h"

#include <math.h>

enum {
    /* The costs of compiling a clause and of examining a term, in the units of pace_spend. */
    CLAUSE_COST = 256,
    TERM_COST = 24,
    /* The number of ids that can be read from a field's tree in the time it takes to test one
     * document. */
    GATHERED_PER_TEST = 2,
    /* The memory limit for collected ids.  Beyond it, ranges are tested document by document, which
     * takes no memory. */
    GATHERED_BYTES_MAX = 64 << 20,
    /* Testing more vectors than this one by one takes longer than searching the HNSW graph. */
    VECTORS_TESTED_MAX = 2048,
};

struct compiler {
    struct compiled *compiled;
    const struct index_view *view;
    const char *language;
    const uint64_t *statistics;
    /* The number of query words compiled so far. */
    uint32_t words;
    /* The number of index terms that the query has expanded to so far. */
    uint32_t expansions;
    /* The number of negations that enclose the matcher being planned. */
    uint32_t negations;
    bool is_tfidf;
    bool is_too_long;
    struct buffer folded;
};

void compiled_init(struct compiled *compiled)
{
    compiled->arena = (struct arena){ .at = compiled->room, .left = sizeof(compiled->room) };
    compiled->bytes = 0;
}

void compiled_free(struct compiled *compiled)
{
    arena_free(&compiled->arena);
}

void *compiled_alloc(struct compiled *compiled, size_t size)
{
    compiled->bytes += size;
    return arena_alloc(&compiled->arena, size);
}

static bool goes_on(struct compiler *compiler, size_t cost)
{
    return pace_spend(compiler->view->pace, cost) && !compiler->is_too_long &&
           compiler->expansions <= SEARCH_EXPANSIONS_MAX;
}

static struct matcher *new_matcher(struct compiler *compiler, enum matcher_kind kind)
{
    struct matcher *matcher = compiled_alloc(compiler->compiled, sizeof(*matcher));
    *matcher = (struct matcher){
        .kind = kind,
        .most = kind == MATCHER_OR ? 0 : compiler->view->id_end,
        .weight = 1,
    };
    return matcher;
}

static void adopt(struct compiler *compiler, struct matcher *parent, struct matcher *child)
{
    size_t count = parent->child_count++;
    if ((count & (count - 1)) == 0) {
        /* The array's capacity is a power of two, so it is full whenever the count is 0 or a power
         * of two. */
        struct slice old = slice_make(parent->children, count * sizeof(struct matcher *));
        parent->children =
            compiled_alloc(compiler->compiled, max_u64(2 * old.size, sizeof(void *)));
        slice_copy(parent->children, old);
    }
    parent->children[count] = child;
    parent->has_score |= child->has_score && parent->kind != MATCHER_NOT;
    if (parent->kind == MATCHER_OR) {
        parent->most += child->most;
    } else if (parent->kind == MATCHER_AND) {
        parent->most = min_u64(parent->most, child->most);
    }
}

/* Returns the only child of an AND or OR matcher, or the matcher itself if it does not have exactly
 * one. */
static struct matcher *simplify(struct matcher *matcher)
{
    return matcher->child_count == 1 ? matcher->children[0] : matcher;
}

/* ── words and tags ──────────────────────────────────────────────────────────────────────────── */

static void adopt_term(struct compiler *compiler, struct matcher *any, const struct term *term)
{
    if (term == NULL) {
        return;
    }
    struct matcher *matcher = new_matcher(compiler, MATCHER_TERM);
    matcher->most = term->postings.count;
    matcher->term.id = term->link.id;
    if (term->stem != NULL && compiler->statistics != NULL) {
        matcher->has_score = true;
        matcher->term.weight = compiler->view->index->schema->fields[term->field].weight;
    }
    compiler->expansions += 1;
    adopt(compiler, any, matcher);
}

/* Returns the clause's text, case-folded unless it is a case-sensitive tag.  The result is valid
 * until the next call. */
static struct slice normalize(struct compiler *compiler, const struct query_node *clause)
{
    struct slice text = clause->term.text;
    if (clause->kind == QUERY_WORD || !clause->field->is_case_sensitive) {
        compiler->folded.size = 0;
        words_fold(text, compiler->view->pace, &compiler->folded);
        text = buffer_slice(&compiler->folded);
    }
    compiler->is_too_long |= text.size > SEARCH_TERM_BYTES_MAX;
    return compiler->is_too_long ? slice_from("") : text;
}

static bool fits_pattern(const struct query_term *pattern, struct slice part, struct slice text)
{
    if (pattern->match == QUERY_FUZZY) {
        return text.size > 0 && words_are_near(part, text, pattern->edits);
    }
    if (text.size < part.size) {
        return false;
    }
    if (pattern->match == QUERY_INFIX) {
        return memmem(text.data, text.size, part.data, part.size) != NULL;
    }
    size_t offset = pattern->match == QUERY_SUFFIX ? text.size - part.size : 0;
    return slice_equal(slice_make(text.data + offset, part.size), part);
}

/* Adds a child to `any` for each term of the field that matches the pattern.  Suffix, infix and
 * fuzzy patterns have to read the field's whole vocabulary. */
static void expand(struct compiler *compiler, struct matcher *any, uint32_t field,
                   const struct query_term *pattern, struct slice text)
{
    struct search_index *index = compiler->view->index;
    if (pattern->match == QUERY_WHOLE) {
        adopt_term(compiler, any, terms_find(&index->terms, field, text));
        return;
    }
    struct slice from = pattern->match == QUERY_PREFIX ? text : slice_from("");
    uint64_t end = terms_order(field + 1, slice_from(""));
    unsigned edits = pattern->match == QUERY_FUZZY ? pattern->edits : 0;
    CLEANUP(index_walk_end) struct index_walk walk;
    index_walk_begin(&walk, index, &index->terms.sorted, terms_order(field, from), from);
    struct tree_item item;
    while (tree_next(&walk.walk, &item) && item.order < end &&
           goes_on(compiler, (TERM_COST + item.key.size) << edits)) {
        if (fits_pattern(pattern, text, item.key)) {
            adopt_term(compiler, any, terms_at(&index->terms, load_u32(item.value.data)));
        } else if (pattern->match == QUERY_PREFIX) {
            break;
        }
    }
}

static bool is_in_scope(const struct query_scope *scope, const struct search_field *field)
{
    for (uint32_t i = 0; i < scope->count; i++) {
        if (scope->fields[i] == field->number) {
            return true;
        }
    }
    return scope->count == 0 && field->type == SEARCH_TEXT;
}

static void add_other_forms(struct compiler *compiler, struct matcher *any,
                            const struct query_scope *scope, struct slice word)
{
    struct search_index *index = compiler->view->index;
    const struct stem *stem = terms_find_stem(&index->terms, word, compiler->language);
    size_t cost = 0;
    for (const struct term *at = stem != NULL ? stem->terms : NULL;
         at != NULL && compiler->expansions <= SEARCH_EXPANSIONS_MAX; at = at->sibling) {
        const struct search_field *field = &index->schema->fields[at->field];
        if (!field->is_unstemmed && is_in_scope(scope, field) &&
            !slice_equal(slice_make(at->text, at->size), word)) {
            adopt_term(compiler, any, at);
        }
        cost += TERM_COST + scope->count / 4;
    }
    (void)goes_on(compiler, cost);
}

static double idf_of(const struct compiler *compiler, uint32_t word)
{
    uint64_t all = compiler->statistics[STATISTIC_DOCUMENTS];
    uint64_t with = min_u64(compiler->statistics[STATISTIC_STEMS + word], all);
    if (compiler->is_tfidf) {
        /* The logarithm is rounded down because Redis does so. */
        return floor(log2(1 + ((double)all + 1) / (double)max_u64(with, 1)));
    }
    return log1p(((double)(all - with) + 0.5) / ((double)with + 0.5));
}

static struct matcher *compile_word(struct compiler *compiler, const struct query_node *clause,
                                    const struct query_scope *scope)
{
    const struct search_index *index = compiler->view->index;
    uint32_t number = compiler->words++;
    struct slice word = normalize(compiler, clause);
    bool is_whole = clause->term.match == QUERY_WHOLE;
    if (is_whole && terms_find(&index->terms, TERMS_STOP_WORDS, word) != NULL) {
        return NULL;
    }
    struct matcher *any = new_matcher(compiler, MATCHER_OR);
    size_t cost = TERM_COST + (scope->count + word.size) / 4;
    for (uint32_t i = 0; i < index->schema->field_count && goes_on(compiler, cost); i++) {
        if (is_in_scope(scope, &index->schema->fields[i])) {
            expand(compiler, any, i, &clause->term, word);
        }
    }
    if (is_whole && !clause->term.is_verbatim && word.size > 0) {
        add_other_forms(compiler, any, scope, word);
    }
    any = simplify(any);
    if (compiler->statistics != NULL) {
        /* A pattern gets an IDF of 1, because each node of the cluster expands it to different
         * words. */
        any->idf = is_whole ? idf_of(compiler, number) : 1;
    }
    return any;
}

/* Adds the phrase to `all` as a sequence of this field's term ids.  Does nothing if the field lacks
 * one of the words. */
static void spell_phrase(struct compiler *compiler, const struct query_node *clause, uint32_t field,
                         struct matcher *all)
{
    const struct terms *terms = &compiler->view->index->terms;
    CLEANUP(buffer_free) struct buffer ids = { 0 };
    for (const struct query_node *at = clause->children; at != NULL && goes_on(compiler, TERM_COST);
         at = at->next) {
        struct slice word = normalize(compiler, at);
        const struct term *term = terms_find(terms, field, word);
        if (term != NULL) {
            buffer_append_varint(&ids, term->link.id);
        } else if (terms_find(terms, TERMS_STOP_WORDS, word) == NULL) {
            return;
        }
    }
    struct matcher_phrase *phrase = compiled_alloc(compiler->compiled, sizeof(*phrase) + ids.size);
    slice_copy(phrase + 1, buffer_slice(&ids));
    *phrase = (struct matcher_phrase){ all->phrases, slice_make(phrase + 1, ids.size) };
    all->phrases = phrase;
}

static struct matcher *compile_phrase(struct compiler *compiler, const struct query_node *clause)
{
    const struct search_schema *schema = compiler->view->index->schema;
    struct matcher *all = new_matcher(compiler, MATCHER_AND);
    for (const struct query_node *at = clause->children; at != NULL; at = at->next) {
        struct matcher *word = compile_word(compiler, at, &clause->scope);
        if (word != NULL) {
            adopt(compiler, all, word);
        }
    }
    if (all->child_count < 2) {
        return all->child_count == 0 ? NULL : simplify(all);
    }
    for (uint32_t i = 0; i < schema->field_count; i++) {
        if (is_in_scope(&clause->scope, &schema->fields[i])) {
            spell_phrase(compiler, clause, i, all);
        }
    }
    all->needs_test = true;
    return all->phrases != NULL ? all : new_matcher(compiler, MATCHER_OR);
}

struct matcher *compile_stem(struct compiled *compiled, const struct index_view *view,
                             const struct stem *stem)
{
    struct compiler compiler = { .compiled = compiled, .view = view };
    struct matcher *any = new_matcher(&compiler, MATCHER_OR);
    for (const struct term *term = stem->terms;
         term != NULL && compiler.expansions < SEARCH_EXPANSIONS_MAX; term = term->sibling) {
        adopt_term(&compiler, any, term);
    }
    return simplify(any);
}

/* ── the tree ────────────────────────────────────────────────────────────────────────────────── */

static struct matcher *compile(struct compiler *compiler, const struct query_node *clause);

/* Compiles the clause's operands as children of `parent`.  Client libraries nest filters in pairs,
 * as in ((a|b)|c), so such a chain is flattened into one matcher. */
static void adopt_operands(struct compiler *compiler, const struct query_node *clause,
                           struct matcher *parent)
{
    bool is_associative = clause->kind == QUERY_AND || clause->kind == QUERY_OR;
    for (const struct query_node *at = clause->children; at != NULL; at = at->next) {
        if (is_associative && at->kind == clause->kind && at->weight == 1) {
            adopt_operands(compiler, at, parent);
            continue;
        }
        struct matcher *child = compile(compiler, at);
        if (child != NULL) {
            adopt(compiler, parent, child);
        }
    }
}

static struct matcher *compile_operator(struct compiler *compiler, const struct query_node *clause,
                                        enum matcher_kind kind)
{
    struct matcher *matcher = new_matcher(compiler, kind);
    adopt_operands(compiler, clause, matcher);
    matcher->needs_test = kind == MATCHER_NOT;
    return matcher->child_count > 0 ? matcher : NULL;
}

static struct matcher *compile_unweighted(struct compiler *compiler,
                                          const struct query_node *clause)
{
    const struct terms *terms = &compiler->view->index->terms;
    struct matcher *matcher = NULL;
    switch (clause->kind) {
    case QUERY_ALL:
        return new_matcher(compiler, MATCHER_ALL);
    case QUERY_NONE:
        return new_matcher(compiler, MATCHER_OR);
    case QUERY_AND:
        return compile_operator(compiler, clause, MATCHER_AND);
    case QUERY_OR:
        return compile_operator(compiler, clause, MATCHER_OR);
    case QUERY_NOT:
        return compile_operator(compiler, clause, MATCHER_NOT);
    case QUERY_OPTIONAL:
        return compile_operator(compiler, clause, MATCHER_ALL);
    case QUERY_WORD:
        return compile_word(compiler, clause, &clause->scope);
    case QUERY_PHRASE:
        return compile_phrase(compiler, clause);
    case QUERY_TAG:
        matcher = new_matcher(compiler, MATCHER_OR);
        expand(compiler, matcher, clause->field->number, &clause->term,
               normalize(compiler, clause));
        return simplify(matcher);
    case QUERY_MISSING:
        matcher = new_matcher(compiler, MATCHER_OR);
        adopt_term(compiler, matcher,
                   terms_find(terms, TERMS_MISSING + clause->field->number, slice_from("")));
        return simplify(matcher);
    case QUERY_NUMERIC:
    case QUERY_GEO:
    case QUERY_VECTOR_RANGE:
        matcher = new_matcher(compiler, MATCHER_RANGE);
        matcher->range.clause = clause;
        matcher->most = ranges_count(compiler->view, clause);
        matcher->needs_test = true;
        return matcher;
    }
    UNREACHABLE();
}

static struct matcher *compile(struct compiler *compiler, const struct query_node *clause)
{
    struct matcher *matcher =
        goes_on(compiler, CLAUSE_COST) ? compile_unweighted(compiler, clause) : NULL;
    if (matcher != NULL) {
        matcher->weight *= clause->weight;
    }
    return matcher;
}

/* ── planning ────────────────────────────────────────────────────────────────────────────────── */

static void plan_range(struct compiler *compiler, struct matcher *matcher, uint64_t candidates)
{
    const struct index_view *view = compiler->view;
    const struct query_node *clause = matcher->range.clause;
    size_t bytes = id_set_bytes(matcher->most, view->id_end);
    bool is_cheaper = matcher->most <= GATHERED_PER_TEST * candidates;
    if (clause->kind == QUERY_VECTOR_RANGE && clause->vector->field->vector.is_hnsw) {
        /* The graph search is approximate.  Under a negation, a vector that it misses would become
         * a false match. */
        is_cheaper = candidates > VECTORS_TESTED_MAX && compiler->negations == 0;
    }
    if (is_cheaper && compiler->compiled->bytes + bytes <= GATHERED_BYTES_MAX) {
        struct id_set *ids = &matcher->range.ids;
        *ids = id_set_of(compiled_alloc(compiler->compiled, bytes), matcher->most, view->id_end);
        (void)goes_on(compiler, bytes / 8);
        ranges_gather(view, clause, ids);
        id_set_sort(ids, view->pace);
        matcher->needs_test = clause->kind == QUERY_GEO;
    }
}

static int compare_rarity(const void *one, const void *other, void *pace)
{
    (void)pace_spend(pace, 4);
    return compare_u64(&(*(struct matcher *const *)one)->most,
                       &(*(struct matcher *const *)other)->most);
}

/* Chooses how to evaluate a matcher and its children.  `candidates` is an upper bound on the
 * documents that pass the rest of the query. */
static void plan(struct compiler *compiler, struct matcher *matcher, uint64_t candidates)
{
    if (matcher->kind == MATCHER_RANGE) {
        plan_range(compiler, matcher, candidates);
    } else if (matcher->kind == MATCHER_AND) {
        sort_first(matcher->children, matcher->child_count, sizeof(struct matcher *),
                   matcher->child_count, compare_rarity, compiler->view->pace);
    }
    for (uint32_t i = 0; i < matcher->child_count && goes_on(compiler, 4); i++) {
        matcher->children[i]->prefetches = matcher->prefetches && matcher->kind == MATCHER_OR;
        compiler->negations += matcher->kind == MATCHER_NOT;
        plan(compiler, matcher->children[i], candidates);
        compiler->negations -= matcher->kind == MATCHER_NOT;
        matcher->needs_test |= matcher->children[i]->needs_test && matcher->kind != MATCHER_ALL;
        candidates = matcher->kind == MATCHER_AND ? min_u64(candidates, matcher->most) : candidates;
    }
}

struct matcher *compile_query(struct compiled *compiled, const struct index_view *view,
                              const struct search_query *query, const uint64_t *statistics,
                              struct search_error *error)
{
    struct compiler compiler = { compiled, view, query->language, .statistics = statistics,
                                 .is_tfidf = query->is_tfidf };
    struct matcher *root = compile(&compiler, query->root);
    buffer_free(&compiler.folded);
    if (compiler.is_too_long) {
        search_error_set(error, "A word or tag of the query is longer than %d bytes",
                         SEARCH_TERM_BYTES_MAX);
        return NULL;
    }
    if (compiler.expansions > SEARCH_EXPANSIONS_MAX) {
        search_error_set(error, "The query expands to more than %d terms; use longer patterns",
                         SEARCH_EXPANSIONS_MAX);
        return NULL;
    }
    return root != NULL ? root : new_matcher(&compiler, MATCHER_OR);
}

struct matcher *compile_keys(struct compiled *compiled, const struct index_view *view,
                             const struct search_query *query)
{
    struct compiler compiler = { .compiled = compiled, .view = view };
    struct matcher *matcher = new_matcher(&compiler, MATCHER_KEYS);
    struct id_set *ids = &matcher->range.ids;
    matcher->most = query->key_count;
    *ids = id_set_of(compiled_alloc(compiled, id_set_bytes(matcher->most, view->id_end)),
                     matcher->most, view->id_end);
    for (uint32_t i = 0; i < query->key_count; i++) {
        const struct index_document *document =
            index_find(view->index, query->keys[i], view->generation);
        if (document != NULL) {
            id_set_add(ids, document->link.id);
        }
    }
    (void)goes_on(&compiler, (size_t)query->key_count * TERM_COST);
    id_set_sort(ids, view->pace);
    return matcher;
}

struct matcher *compile_both(struct compiled *compiled, const struct index_view *view,
                             struct matcher *one, struct matcher *other)
{
    struct compiler compiler = { .compiled = compiled, .view = view };
    struct matcher *both = new_matcher(&compiler, MATCHER_AND);
    adopt(&compiler, both, one);
    adopt(&compiler, both, other);
    return both;
}

void compile_plan(struct compiled *compiled, const struct index_view *view, struct matcher *root,
                  uint64_t candidates)
{
    struct compiler compiler = { .compiled = compiled, .view = view };
    root->prefetches = true;
    plan(&compiler, root, candidates);
}

/*
 * index_model.h — random documents and queries, and what brute force says of them.
 */
#pragma once

#include "base/geo.h"
#include "base/prng.h"
#include "index_fixture.h"

#include <math.h>

static const char MODEL_DEFINITION[] =
    "i ON JSON PREFIX 1 k: SCHEMA $.a AS a TEXT WEIGHT 2.3 $.b AS b TEXT NOSTEM "
    "$.t AS t TAG SORTABLE INDEXMISSING $.n[*] AS n NUMERIC $.g AS g GEO "
    "$.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 $.serial AS serial NUMERIC";

enum { FIELD_A, FIELD_B, FIELD_TAG, FIELD_NUMBER, FIELD_GEO, FIELD_VECTOR, FIELDS };
enum { VALUES_MAX = 48, WORD_BYTES = 24, RARE_WORDS = 400 };
enum { STOP_WORD = 9, BREAK = 10, COMMON_WORDS }; /* a break begins the next string of an array */

/* Every value is a small number, which stands for a word, a tag, a position or a vector. */
struct model_document {
    bool exists, is_unfit;
    uint64_t serial, version, expire_ms;
    uint8_t counts[FIELDS];
    uint16_t values[FIELDS][VALUES_MAX];
};

static inline uint32_t draw(struct prng *prng, uint32_t bound)
{
    return (uint32_t)prng_below(prng, bound);
}

static inline const char *word_text(uint32_t word)
{
    static char texts[COMMON_WORDS + RARE_WORDS][WORD_BYTES] = {
        "run",       "runs",       "running", "cat", "cats",  "cart",
        "connected", "connection", "rune",    "the", "break",
    };
    if (texts[word][0] == '\0') {
        (void)snprintf(texts[word], WORD_BYTES, "w%u", word);
    }
    return texts[word];
}

static inline uint32_t word_stem(uint32_t word)
{
    static const uint32_t stems[] = { 0, 0, 0, 3, 3, 5, 6, 6 };
    return word < ARRAY_COUNT(stems) ? stems[word] : word;
}

static inline uint16_t draw_word(struct prng *prng)
{
    return (uint16_t)(draw(prng, 5) > 0 ? draw(prng, COMMON_WORDS)
                                        : COMMON_WORDS + draw(prng, RARE_WORDS));
}

static inline double number_of(uint32_t value)
{
    return (value - 32.0) / 2;
}

/* Around the date line, and up to the edge of the map. */
static inline struct geo_point point_of(uint32_t value)
{
    static const double longitudes[] = { -180, -179.5, -90, 0, 0.25, 178, 179.75, 180 };
    static const double latitudes[] = { -85, -1, 0, 0.125, 45, 46, 84, 85, 89 };
    return (struct geo_point){ longitudes[value % 8], latitudes[value / 8] };
}

static inline struct model_document draw_document(struct prng *prng)
{
    struct model_document document = { .exists = true, .is_unfit = draw(prng, 30) == 0 };
    document.expire_ms = draw(prng, 8) == 0 ? NOW_MS + draw(prng, 3) : KV_NO_EXPIRY;
    for (uint32_t field = 0; field < FIELDS; field++) {
        bool repeats = field <= FIELD_B && draw(prng, 12) == 0;
        document.counts[field] =
            (uint8_t)(repeats ? VALUES_MAX : draw(prng, field <= FIELD_B ? 7 : 3));
        for (uint32_t i = 0; i < document.counts[field]; i++) {
            document.values[field][i] = (uint16_t)(repeats              ? 2 + draw(prng, 3)
                                                   : field <= FIELD_TAG ? draw_word(prng)
                                                                        : draw(prng, 64));
        }
    }
    return document;
}

static inline void print_value(struct buffer *out, uint32_t field, uint32_t value)
{
    if (field <= FIELD_B) {
        buffer_append_text(out, value == BREAK ? "\",\"" : word_text(value));
    } else if (field == FIELD_TAG) {
        buffer_printf(out, "\"%c%s\"", word_text(value)[0] - 'a' + 'A', word_text(value) + 1);
    } else if (field == FIELD_NUMBER) {
        buffer_printf(out, "%g", number_of(value));
    } else if (field == FIELD_GEO) {
        buffer_printf(out, "\"%g,%g\"", point_of(value).longitude, point_of(value).latitude);
    } else {
        buffer_printf(out, "[%u,%u]", value % 8, value / 8);
    }
}

static inline void print_document(struct buffer *out, const struct model_document *document)
{
    buffer_append_byte(out, '{');
    for (uint32_t field = 0; field < FIELDS; field++) {
        const char *quote = field <= FIELD_B ? "\"" : "";
        for (uint32_t i = 0; i < document->counts[field]; i++) {
            if (i == 0) {
                buffer_printf(out, "\"%c\":[%s", "abtngv"[field], quote);
            }
            print_value(out, field, document->values[field][i]);
            if (i + 1 == document->counts[field]) {
                buffer_printf(out, "%s]", quote);
            }
            buffer_append_byte(out, ',');
        }
    }
    buffer_printf(out, "\"serial\":[%" PRIu64 "%s]}", document->serial,
                  document->is_unfit ? ",true" : "");
}

/* ── queries ─────────────────────────────────────────────────────────────────────────────────── */

struct model_clause {
    struct query_node node;
    uint32_t word, statistic;
};

struct model_query {
    struct search_query query;
    struct model_clause clauses[128];
    struct query_vector vectors[SEARCH_QUERY_VECTORS_MAX];
    float blobs[SEARCH_QUERY_VECTORS_MAX][2];
    uint64_t statistics[128];
    uint32_t statistic_count;
    const struct search_schema *schema;
    struct prng *prng;
};

static inline struct query_vector *draw_vector(struct model_query *model)
{
    uint32_t at = model->query.vector_count++;
    model->blobs[at][0] = (float)draw(model->prng, 8);
    model->blobs[at][1] = (float)draw(model->prng, 8);
    model->vectors[at] = (struct query_vector){
        .field = &model->schema->fields[FIELD_VECTOR],
        .blob = slice_make(model->blobs[at], sizeof(model->blobs[at])),
        .number = at,
        .k = 1 + draw(model->prng, 20),
    };
    model->vectors[at].radius = draw(model->prng, 20);
    return model->query.vectors[at] = &model->vectors[at];
}

static inline void draw_term(struct model_query *model, struct model_clause *clause, bool is_plain)
{
    struct query_term *term = &clause->node.term;
    bool is_word = clause->node.kind == QUERY_WORD;
    clause->word = draw_word(model->prng);
    clause->statistic = is_word ? model->statistic_count++ : 0;
    model->query.has_words |= is_word;
    term->text = slice_from(word_text(clause->word));
    term->is_verbatim = is_plain || draw(model->prng, 4) == 0;
    if (!is_plain && draw(model->prng, 3) == 0) {
        term->match = QUERY_PREFIX + draw(model->prng, is_word ? 4 : 3);
        term->edits = (uint8_t)(1 + draw(model->prng, 3));
        uint32_t skipped = term->match != QUERY_PREFIX && draw(model->prng, 2) == 0;
        term->text.data += skipped;
        term->text.size -= skipped + draw(model->prng, 2);
    }
}

static inline void draw_leaf(struct model_query *model, struct query_node *node)
{
    struct prng *prng = model->prng;
    node->field = &model->schema->fields[FIELD_TAG];
    if (node->kind == QUERY_NUMERIC) {
        uint32_t from = draw(prng, 64);
        node->field = &model->schema->fields[FIELD_NUMBER];
        node->range.min = draw(prng, 5) == 0 ? -INFINITY : number_of(from);
        node->range.max = draw(prng, 5) == 0 ? INFINITY : number_of(from + draw(prng, 12)) - 1;
        node->range.excludes_min = draw(prng, 2);
        node->range.excludes_max = draw(prng, 2);
    } else if (node->kind == QUERY_GEO) {
        struct geo_point centre = point_of(draw(prng, 72));
        node->field = &model->schema->fields[FIELD_GEO];
        node->circle =
            (struct query_circle){ centre.longitude, centre.latitude, 8000 << draw(prng, 13) };
    } else if (node->kind == QUERY_VECTOR_RANGE) {
        node->field = &model->schema->fields[FIELD_VECTOR];
        node->vector = draw_vector(model);
    }
}

static inline struct query_node *draw_clause(struct model_query *model, uint32_t depth,
                                             const struct query_node *phrase)
{
    static const enum query_kind operators[] = { QUERY_AND, QUERY_AND, QUERY_OR,
                                                 QUERY_OR,  QUERY_NOT, QUERY_OPTIONAL };
    static const enum query_kind leaves[] = {
        QUERY_ALL,     QUERY_NONE,    QUERY_WORD,   QUERY_WORD,    QUERY_WORD,
        QUERY_WORD,    QUERY_PHRASE,  QUERY_PHRASE, QUERY_TAG,     QUERY_TAG,
        QUERY_NUMERIC, QUERY_NUMERIC, QUERY_GEO,    QUERY_MISSING, QUERY_VECTOR_RANGE,
    };
    static const uint16_t scopes[] = { FIELD_A, FIELD_B };
    struct prng *prng = model->prng;
    struct model_clause *clause = &model->clauses[model->query.node_count++];
    struct query_node *node = &clause->node;
    uint32_t leaf_kinds = (uint32_t)ARRAY_COUNT(leaves) - (model->query.vector_count > 2);
    node->kind = phrase != NULL              ? QUERY_WORD
                 : draw(prng, depth + 1) > 0 ? operators[draw(prng, ARRAY_COUNT(operators))]
                                             : leaves[draw(prng, leaf_kinds)];
    node->weight = phrase == NULL && draw(prng, 6) == 0 ? 0.7 : 1;
    node->scope.fields = &scopes[draw(prng, 2)];
    node->scope.count = draw(prng, 2);
    node->scope = phrase != NULL ? phrase->scope : node->scope;
    draw_leaf(model, node);
    if (node->kind == QUERY_WORD || node->kind == QUERY_TAG) {
        draw_term(model, clause, phrase != NULL);
    }
    bool has_many = node->kind == QUERY_AND || node->kind == QUERY_OR || node->kind == QUERY_PHRASE;
    node->child_count = has_many ? 2 + (draw(prng, 3) == 0)
                                 : node->kind == QUERY_NOT || node->kind == QUERY_OPTIONAL;
    struct query_node **link = &node->children;
    for (uint32_t i = 0; i < node->child_count; i++, link = &(*link)->next) {
        *link = draw_clause(model, depth - 1, node->kind == QUERY_PHRASE ? node : NULL);
    }
    return node;
}

static inline void draw_query(struct model_query *model, const struct search_schema *schema,
                              struct prng *prng)
{
    *model = (struct model_query){ .statistic_count = 2, .schema = schema, .prng = prng };
    model->query.language = schema->language;
    if (draw(prng, 10) == 0) { /* `*` has shortcuts */
        model->clauses[0].node = (struct query_node){ QUERY_ALL, .field = schema->fields };
        model->query.root = &model->clauses[0].node;
    } else {
        model->query.root = draw_clause(model, 3, NULL);
    }
    model->query.knn = draw(prng, 6) == 0 ? draw_vector(model) : NULL;
}

/* ── brute force ─────────────────────────────────────────────────────────────────────────────── */

static inline size_t levenshtein(struct slice a, const char *b)
{
    size_t table[WORD_BYTES][WORD_BYTES];
    size_t size = strlen(b);
    size_t best = 0;
    for (size_t i = 0; i <= a.size; i++) {
        for (size_t j = 0; j <= size; j++) {
            best = i + j;
            if (i > 0 && j > 0) {
                best = table[i - 1][j - 1] + (a.data[i - 1] != b[j - 1]);
                best = table[i - 1][j] < best ? table[i - 1][j] + 1 : best;
                best = table[i][j - 1] < best ? table[i][j - 1] + 1 : best;
            }
            table[i][j] = best;
        }
    }
    return best;
}

static inline bool term_fits(const struct model_clause *clause, uint32_t field, uint32_t word)
{
    const struct query_term *term = &clause->node.term;
    if (term->match == QUERY_WHOLE) {
        bool stems = field == FIELD_A && !term->is_verbatim;
        return stems ? word_stem(word) == word_stem(clause->word) : word == clause->word;
    }
    const char *text = word_text(word);
    if (term->match == QUERY_FUZZY) {
        return levenshtein(term->text, text) <= term->edits;
    }
    for (const char *at = text; *at != '\0'; at++) {
        if (strncmp(at, term->text.data, term->text.size) == 0 &&
            (term->match != QUERY_PREFIX || at == text) &&
            (term->match != QUERY_SUFFIX || at[term->text.size] == '\0')) {
            return true;
        }
    }
    return false;
}

static inline bool is_in_scope(const struct query_node *node, uint32_t field)
{
    return node->scope.count == 0 || node->scope.fields[0] == field;
}

/* With the stem; UINT32_MAX: all. */
static inline uint32_t count_words(const struct model_document *document, uint32_t stem)
{
    uint32_t count = 0;
    for (uint32_t field = FIELD_A; field <= FIELD_B; field++) {
        for (uint32_t i = 0; i < document->counts[field]; i++) {
            uint32_t word = document->values[field][i];
            count += word != STOP_WORD && word != BREAK &&
                     (stem == UINT32_MAX || stem == word_stem(word));
        }
    }
    return count;
}

static inline void add_statistics(struct model_query *model, const struct model_document *document)
{
    model->statistics[0] += 1;
    model->statistics[1] += count_words(document, UINT32_MAX);
    for (uint32_t i = 0; i < model->query.node_count; i++) {
        const struct model_clause *clause = &model->clauses[i];
        if (clause->node.kind == QUERY_WORD && clause->node.term.match == QUERY_WHOLE) {
            model->statistics[clause->statistic] +=
                count_words(document, word_stem(clause->word)) > 0;
        }
    }
}

struct verdict {
    bool is_dropped; /* it has only stop words */
    bool matches;
    double score;
};

static inline struct verdict judge_word(const struct model_query *model,
                                        const struct model_clause *clause,
                                        const struct model_document *document)
{
    bool is_whole = clause->node.term.match == QUERY_WHOLE;
    double f = 0;
    for (uint32_t field = FIELD_A; field <= FIELD_B; field++) {
        for (uint32_t i = 0; is_in_scope(&clause->node, field) && i < document->counts[field];
             i++) {
            uint32_t word = document->values[field][i];
            if (word != STOP_WORD && word != BREAK && term_fits(clause, field, word)) {
                f += field == FIELD_A ? 2.3 : 1;
            }
        }
    }
    if (f == 0) {
        return (struct verdict){ .is_dropped = is_whole && clause->word == STOP_WORD };
    }
    double all = (double)model->statistics[0];
    double with = (double)model->statistics[clause->statistic];
    double idf = is_whole ? log(1 + (all - with + 0.5) / (with + 0.5)) : 1;
    double average = fmax((double)model->statistics[1], 1) / fmax(all, 1);
    double length = count_words(document, UINT32_MAX) / average;
    return (struct verdict){ false, true, idf * f * 2.2 / (f + 1.2 * (0.25 + 0.75 * length)) };
}

static inline bool begins_with(const uint16_t *at, const uint16_t *end,
                               const struct query_node *words)
{
    for (; words != NULL; words = words->next) {
        uint32_t word = ((const struct model_clause *)words)->word;
        while (at < end && *at == STOP_WORD) {
            at++;
        }
        if (word != STOP_WORD && (at == end || *at++ != word)) {
            return false;
        }
    }
    return true;
}

static inline bool has_phrase(const struct query_node *node, const struct model_document *document)
{
    for (uint32_t field = FIELD_A; field <= FIELD_B; field++) {
        const uint16_t *end = document->values[field] + document->counts[field];
        for (const uint16_t *at = document->values[field]; at < end; at++) {
            if (is_in_scope(node, field) && begins_with(at, end, node->children)) {
                return true;
            }
        }
    }
    return false;
}

/* Infinite without a vector. */
static inline double model_distance(const struct query_vector *vector,
                                    const struct model_document *document)
{
    const float *from = (const void *)vector->blob.data;
    double least = INFINITY;
    for (uint32_t i = 0; i < document->counts[FIELD_VECTOR]; i++) {
        double x = (double)from[0] - (document->values[FIELD_VECTOR][i] & 7);
        double y = (double)from[1] - (document->values[FIELD_VECTOR][i] >> 3);
        least = fmin(least, x * x + y * y);
    }
    return least;
}

static inline bool value_fits(const struct query_node *node, uint32_t value)
{
    if (node->kind == QUERY_GEO) {
        struct geo_point centre = { node->circle.longitude, node->circle.latitude };
        return geo_distance(centre, point_of(value)) <= node->circle.radius_m;
    }
    if (node->kind == QUERY_NUMERIC) {
        return number_of(value) >= node->range.min + 0.1 * node->range.excludes_min &&
               number_of(value) <= node->range.max - 0.1 * node->range.excludes_max;
    }
    return node->kind == QUERY_TAG &&
           term_fits((const struct model_clause *)node, FIELD_TAG, value);
}

static inline bool leaf_fits(const struct query_node *node, const struct model_document *document)
{
    uint32_t field = node->field->number;
    if (node->kind == QUERY_VECTOR_RANGE) {
        return model_distance(node->vector, document) <= node->vector->radius;
    }
    bool fits =
        node->kind == QUERY_ALL || (node->kind == QUERY_MISSING && document->counts[field] == 0);
    for (uint32_t i = 0; i < document->counts[field]; i++) {
        fits |= value_fits(node, document->values[field][i]);
    }
    return fits;
}

static inline struct verdict judge(const struct model_query *model, const struct query_node *node,
                                   const struct model_document *document)
{
    struct verdict verdict = { .is_dropped = node->children != NULL };
    bool all_match = true;
    for (const struct query_node *at = node->children; at != NULL; at = at->next) {
        struct verdict child = judge(model, at, document);
        verdict.is_dropped &= child.is_dropped;
        verdict.matches |= child.matches;
        verdict.score += child.score;
        all_match &= child.matches || child.is_dropped;
    }
    if (node->kind == QUERY_WORD) {
        verdict = judge_word(model, (const struct model_clause *)node, document);
    } else if (node->children == NULL) {
        verdict.matches = leaf_fits(node, document);
    } else if (node->kind == QUERY_AND || node->kind == QUERY_PHRASE) {
        verdict.matches = all_match && (node->kind == QUERY_AND || has_phrase(node, document));
    } else if (node->kind != QUERY_OR) {
        verdict.matches = node->kind == QUERY_OPTIONAL || !verdict.matches;
    }
    verdict.matches &= !verdict.is_dropped;
    verdict.score *= verdict.matches ? node->weight : 0;
    return verdict;
}

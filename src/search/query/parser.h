/*
 * parser.h — what the files of the query parser share.
 *
 * After the first error every token is TOKEN_END, so the descent unwinds by itself, and no function
 * returns NULL for a node.
 *
 * Read next: lexer.c, query.c (operators, words and tags), clauses.c (what stands in brackets).
 */
#pragma once

#include "search/query/query.h"

/* Punctuation that means something is a token whose kind is its character. */
enum {
    TOKEN_END = 0,
    TOKEN_WORD = 256,
    TOKEN_NUMBER,
    TOKEN_QUOTED,
    TOKEN_PARAM,      /* $name */
    TOKEN_FIELD,      /* @name */
    TOKEN_ATTRIBUTES, /* =>{ */
    TOKEN_KNN,        /* =>[ */
};

struct query_token {
    int kind;
    enum query_match match; /* by the stars around it */
    struct slice text;      /* without stars, quotes or sigil; still escaped */
    size_t offset;
};

struct query_parser {
    const struct search_schema *schema;
    const struct query_options *options;
    struct arena *arena;
    struct search_query *query;
    struct search_error *error;
    struct slice text;
    size_t at; /* behind `token` */
    struct query_token token;
    size_t bound_bytes; /* of the parameters used so far, except vectors */
    uint32_t depth, token_count;
    bool has_failed;
};

/* ── lexer.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns the current token, and reads the next. */
struct query_token query_advance(struct query_parser *parser);
bool query_take(struct query_parser *parser, int kind);
bool query_take_keyword(struct query_parser *parser, const char *keyword);
void query_expect(struct query_parser *parser, char kind);
/* Consumes `symbol` if it follows the current token, which stays. */
bool query_skip_symbol(struct query_parser *parser, const char *symbol);
/* Where the word that begins at `at` ends; `at` if none does. */
size_t query_word_end(struct slice text, size_t at);
/* Likewise a number, and the text in the quotes of which one stands at `begin`. */
size_t query_number_end(struct slice text, size_t begin);
size_t query_quoted_end(struct slice text, size_t begin);
struct slice query_unescape(struct arena *arena, struct slice text);
bool query_is_value(const struct query_token *token);
/* Takes a word, number, quoted text or parameter, and returns what it stands for. */
struct slice query_take_value(struct query_parser *parser);
struct slice query_take_param(struct query_parser *parser);
void query_fail(struct query_parser *parser, const struct query_token *token, const char *format,
                ...) __attribute__((format(printf, 3, 4)));
struct query_node *query_node_new(struct query_parser *parser, enum query_kind kind);
/* NULL: it has failed, or the clause matches nothing. */
const struct search_field *query_field(struct query_parser *parser, const struct query_token *name,
                                       enum search_type type);
int query_param_compare(const void *a, const void *b);
/* NULL: none has that name. */
const struct query_param *query_param_find(const struct query_options *options, struct slice name);

/* Whether dialect 1 would meet a KNN clause in the text, and so refuse it. */
bool query_has_knn(const struct search_schema *schema, struct slice text);

/* ── clauses.c ───────────────────────────────────────────────────────────────────────────────── */

/* These begin behind the opening bracket or brace. */
struct query_node *query_parse_brackets(struct query_parser *parser,
                                        const struct query_token *name);
void query_parse_knn(struct query_parser *parser);
void query_parse_attributes(struct query_parser *parser, struct query_node *node);
/* At a field: @n >= 5 and the like.  NULL: no such operator follows. */
struct query_node *query_parse_comparison(struct query_parser *parser);
/* Of m, km, mi or ft; 0: it is none of them. */
double query_unit_metres(struct slice unit);

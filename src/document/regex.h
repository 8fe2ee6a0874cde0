/*
 * regex.h — regular expressions for filters, without backtracking.
 *
 * A pattern becomes an automaton, and all its states advance together (Thompson, 1968).  So a match
 * costs at most states times characters, and is counted in the document's steps.  No library gives
 * that count, and replicas have to agree on it.
 *
 * The syntax is RFC 9485's, with ^ $ \A \z \b \B, \d \s \w and their opposites (ASCII only), \xHH,
 * \uHHHH, (?:...), lazy quantifiers, and the flags (?i), (?s) and (?m).  Case is folded in ASCII,
 * Latin-1, Greek and Cyrillic.  \p, POSIX classes, lookaround and backreferences fail the document.
 */
#pragma once

#include "document/document.h"

/* Zeroed, or after an invalid pattern, it matches nothing. */
struct doc_regex {
    struct buffer states, ranges;
    uint32_t *scratch;   /* owned */
    uint32_t generation; /* marks the states that were reached at the current character */
};

/* Pattern and text are UTF-8. */
struct doc_regex doc_regex_compile(struct doc *doc, struct slice pattern);
/* is_whole: all of the text has to match, and not just a part. */
bool doc_regex_match(struct doc *doc, struct doc_regex *regex, struct slice text, bool is_whole);
void doc_regex_free(struct doc_regex *regex);

/*
 * parse.h — turns untrusted JSON (RFC 8259) into canonical text (document.h).
 *
 * Of members with the same name, the first keeps its position and gets the last one's value.
 */
#pragma once

#include "base/buffer.h"
#include "base/pace.h"
#include "document/number.h"

struct doc_parsed {
    struct slice text;       /* the input itself if that was canonical, or else `rewritten` */
    uint32_t depth;          /* of nested containers; 0 for a scalar */
    const char *error;       /* NULL: there is none */
    uint32_t line, column;   /* of the offending byte, from 1 */
    struct buffer rewritten; /* owned */
};

/* doc_parsed_free must follow, also after false.  `pace` may be NULL. */
MUST_USE bool doc_parse(struct slice input, struct pace *pace, struct doc_parsed *out);
/* The same, but arrays that hold only numbers get floats of this width (doc_number_narrow). */
MUST_USE bool doc_parse_narrow(struct slice input, enum doc_width width, struct pace *pace,
                               struct doc_parsed *out);
void doc_parsed_free(struct doc_parsed *parsed);

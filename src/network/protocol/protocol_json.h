/*
 * protocol_json.h — the JSON protocol: one object a line.
 *
 *   {"type":"CLIENT","command":"SET user:1 Alice"}            split like a shell line
 *   {"type":"CLIENT","args":["SET","user:2","two words"]}     exact; a number is its text
 *   {"type":"CLIENT","multi":[["SET","a","1"],["INCR","a"]]}  a transaction: becomes one EXEC
 *   optional: "id" (any scalar, echoed), "client" + "seq", "consistency", "if_version"
 *   type CLUSTER is the same
 *
 * Decoding is jansson's, bounded by limits.h.  A malformed line is PARSE_ERROR (the next line can
 * be found).  One over the size limit is skipped to its end, and is PARSE_ERROR then; before AUTH
 * it is PARSE_FATAL.  An argument {"base64":"..."} is decoded, so that what a reply showed can be
 * sent back.  A byte order mark at the beginning of a line, as some editors write it, is no part of
 * it.
 */
#pragma once

#include "base/arena.h"
#include "network/protocol/protocol.h"

struct json_parser {
    size_t scanned;   /* bytes already searched for the newline */
    bool is_skipping; /* the rest of a line that is too long */
    /* This owned text says what is wrong and where, after PARSE_ERROR and PARSE_FATAL. */
    char *error;
    /* The parser translates names itself, because "if_version" depends on them.  This is borrowed,
     * and may be NULL. */
    const struct name_translator *translator;
};

void json_parser_init(struct json_parser *parser);
void json_parser_deinit(struct json_parser *parser);
/* Parses one line from the start of `input`; as resp_parse.  Everything in the request lies in the
 * arena.  After PARSE_ERROR the request holds the "id" if that could be read. */
enum parse_result json_parse(struct json_parser *parser, struct slice input,
                             const struct parse_limits *limits, struct arena *arena,
                             struct parsed_request *out_request, size_t *out_consumed);

/*
 * protocol_json.c — parsing JSON requests.
 *
 * A line is found, its nesting is measured without recursion, and only then jansson sees it.  It
 * would make 1.1 of 1.10 and nothing of 12345678901234567890, so in its copy of the line each
 * number is replaced by the place where it stands: a number is always the text that was sent.
 * jansson also takes 140 instructions for each byte of a string.  So a long string is decoded here,
 * stands in that copy as a negative number, and is put into the document afterwards.
 *
 * The document lives for one call: what the request needs is copied into the arena.  A member
 * nobody knows is an error: a misspelled "consistency" must not silently weaken a read.
 *
 * Read next: protocol_json.h, conn.c.
 */
#include "network/protocol/protocol_json.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/json_string.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/text.h"
#include "network/protocol/protocol_resp.h"

#include <jansson.h>
#include <stdio.h>

enum { LONG_STRING_BYTES = 24, SHOWN_NAME_BYTES = 40 };

/* What is being decoded, and into what. */
struct json_decoding {
    struct json_parser *parser;
    const struct parse_limits *limits;
    struct arena *arena;
    struct parsed_request *request;
    struct slice line;
    json_t *root;
    /* The long strings of the line, decoded, or NULL if it has none.  The number -n stands for the
     * n-th of them. */
    json_t *long_strings;
};

static enum parse_result parse_line(struct json_decoding *decoding, struct slice line);
static bool decode_request(struct json_decoding *decoding);

void json_parser_init(struct json_parser *parser)
{
    *parser = (struct json_parser){ 0 };
}

void json_parser_deinit(struct json_parser *parser)
{
    mem_free(parser->error);
    json_parser_init(parser);
}

PRINTF(2, 3) static bool json_fail(struct json_parser *parser, const char *format, ...)
{
    enum { ERROR_BYTES = 160 };
    parser->error = mem_realloc(parser->error, ERROR_BYTES);
    int size = snprintf(parser->error, ERROR_BYTES, "Protocol error: ");
    va_list args;
    va_start(args, format);
    (void)vsnprintf(parser->error + size, ERROR_BYTES - (size_t)size, format, args);
    va_end(args);
    return false;
}

enum parse_result json_parse(struct json_parser *parser, struct slice input,
                             const struct parse_limits *limits, struct arena *arena,
                             struct parsed_request *out_request, size_t *out_consumed)
{
    ASSERT(parser->scanned <= input.size);
    if (input.size == 0) {
        return PARSE_MORE;
    }
    const char *newline = memchr(input.data + parser->scanned, '\n', input.size - parser->scanned);
    size_t size = newline != NULL ? (size_t)(newline - input.data) : input.size;
    size_t limit = limits->bytes_max < JSON_BYTES_MAX ? limits->bytes_max : JSON_BYTES_MAX;
    if (size > limit && !parser->is_skipping) {
        (void)json_fail(parser, "a line has more than %zu bytes", limit);
        if (!limits->may_skip) {
            return PARSE_FATAL;
        }
        parser->is_skipping = true;
    }
    if (newline == NULL && !parser->is_skipping) {
        parser->scanned = input.size;
        return PARSE_MORE;
    }
    parser->scanned = 0;
    *out_consumed = newline != NULL ? size + 1 : size;
    *out_request = (struct parsed_request){ .wire_bytes = size + 1 };
    if (parser->is_skipping) {
        parser->is_skipping = newline == NULL;
        return newline == NULL ? PARSE_SKIP : PARSE_ERROR;
    }
    struct json_decoding decoding = {
        .parser = parser, .limits = limits, .arena = arena, .request = out_request
    };
    return parse_line(&decoding, (struct slice){ input.data, size });
}

/* ── a line ──────────────────────────────────────────────────────────────────────────────────── */

static size_t blanks_in_front(struct slice text)
{
    size_t at = 0;
    while (at < text.size &&
           (text.data[at] == ' ' || text.data[at] == '\t' || text.data[at] == '\r')) {
        at++;
    }
    return at;
}

/* Where the string that begins at `at` ends. */
static size_t string_end(struct slice line, size_t at)
{
    const char *end = line.data + line.size;
    const char *next = line.data + at + 1;
    while ((next = text_find_special(next, end, 0, '"', '\\')) < end && *next != '"') {
        next += end - next > 1 ? 2 : 1;
    }
    return (size_t)(next - line.data);
}

static bool is_member_name(struct slice line, size_t closing_quote)
{
    struct slice rest = slice_make(line.data + closing_quote + 1, line.size - closing_quote - 1);
    size_t blanks = blanks_in_front(rest);
    return blanks < rest.size && rest.data[blanks] == ':';
}

/* Returns false if the string between these quotes is left to jansson, because it is short, is the
 * name of a member, or is malformed. */
static bool long_string_take(struct json_decoding *decoding, struct slice line, size_t opening,
                             size_t closing)
{
    struct slice body = slice_make(line.data + opening + 1, closing - opening - 1);
    if (body.size < LONG_STRING_BYTES || closing == line.size || is_member_name(line, closing)) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer text = { 0 };
    if (!json_string_decode(body, &text)) {
        return false;
    }
    decoding->long_strings = decoding->long_strings != NULL ? decoding->long_strings : json_array();
    return json_array_append_new(decoding->long_strings,
                                 json_stringn_nocheck(text.data, text.size)) == 0;
}

/* Returns the value with its long strings in their places.  The caller gets a reference. */
static json_t *long_strings_restore(const json_t *strings, json_t *value)
{
    if (json_is_real(value) && json_real_value(value) < 0) {
        return json_incref(json_array_get(strings, (size_t)-json_real_value(value) - 1));
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        (void)json_array_set_new(value, i, long_strings_restore(strings, json_array_get(value, i)));
    }
    for (void *at = json_object_iter(value); at != NULL; at = json_object_iter_next(value, at)) {
        (void)json_object_iter_set_new(value, at,
                                       long_strings_restore(strings, json_object_iter_value(at)));
    }
    return json_incref(value);
}

/* Everything from `at` that a number can be made of. */
static struct slice number_at(struct slice line, size_t at)
{
    size_t end = at;
    while (end < line.size && line.data[end] != '\0' &&
           strchr("0123456789+-.eE", line.data[end]) != NULL) {
        end++;
    }
    return slice_make(line.data + at, end - at);
}

static bool take_digits(const char **at, const char *end)
{
    const char *begin = *at;
    while (*at < end && **at >= '0' && **at <= '9') {
        (*at)++;
    }
    return *at > begin;
}

/* As JSON has it. */
static bool is_number(struct slice text)
{
    const char *at = text.data;
    const char *end = at + text.size;
    at += *at == '-' ? 1 : 0;
    bool has_zero = at < end && *at == '0';
    at += has_zero ? 1 : 0;
    bool ok = has_zero || take_digits(&at, end);
    if (at < end && *at == '.') {
        at++;
        ok &= take_digits(&at, end);
    }
    if (at < end && (*at == 'e' || *at == 'E')) {
        at++;
        at += at < end && (*at == '+' || *at == '-') ? 1 : 0;
        ok &= take_digits(&at, end);
    }
    return ok && at == end;
}

/* Copies the line, with its numbers and long strings replaced.  False where the nesting becomes
 * deeper than JSON_DEPTH_MAX: an error. */
static bool replace_values(struct json_decoding *decoding, struct slice line, struct buffer *out)
{
    unsigned depth = 0;
    size_t copied = 0;
    for (size_t i = 0; i < line.size; i++) {
        char c = line.data[i];
        if (c == '"') {
            size_t closing = string_end(line, i);
            if (long_string_take(decoding, line, i, closing)) {
                /* The spaces keep the number apart from whatever a malformed line has there. */
                buffer_append(out, line.data + copied, i - copied);
                buffer_append_text(out, " -");
                out->size += text_from_u64(json_array_size(decoding->long_strings),
                                           buffer_reserve(out, TEXT_I64_BYTES_MAX));
                buffer_append_byte(out, ' ');
                copied = closing + 1;
            }
            i = closing;
        } else if (c == '{' || c == '[') {
            if (++depth > JSON_DEPTH_MAX) {
                return json_fail(decoding->parser, "JSON nested deeper than %d levels at byte %zu",
                                 JSON_DEPTH_MAX, i + 1);
            }
        } else if ((c == '}' || c == ']') && depth > 0) {
            depth--;
        } else if (c == '-' || (c >= '0' && c <= '9')) {
            struct slice number = number_at(line, i);
            if (is_number(number)) { /* else jansson says what is wrong */
                buffer_append(out, line.data + copied, i - copied);
                out->size += text_from_u64(i, buffer_reserve(out, TEXT_I64_BYTES_MAX));
                copied = i + number.size;
            }
            i += number.size - 1;
        }
    }
    buffer_append(out, line.data + copied, line.size - copied);
    return true;
}

static json_t *load(struct slice text, json_error_t *out_error)
{
    size_t flags =
        JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL;
    return json_loadb(text.data, text.size, flags, out_error);
}

static enum parse_result parse_line(struct json_decoding *decoding, struct slice line)
{
    static const char byte_order_mark[] = { '\xef', '\xbb', '\xbf' };
    if (line.size >= sizeof(byte_order_mark) &&
        memcmp(line.data, byte_order_mark, sizeof(byte_order_mark)) == 0) {
        line = slice_make(line.data + sizeof(byte_order_mark), line.size - sizeof(byte_order_mark));
    }
    if (blanks_in_front(line) == line.size) {
        return PARSE_SKIP;
    }
    CLEANUP(buffer_free) struct buffer replaced = { 0 };
    json_error_t error;
    bool is_shallow = replace_values(decoding, line, &replaced);
    json_t *root = is_shallow ? load(buffer_slice(&replaced), &error) : NULL;
    decoding->line = line;
    decoding->root = root;
    if (root != NULL && decoding->long_strings != NULL) {
        decoding->root = long_strings_restore(decoding->long_strings, root);
        json_decref(root);
    }
    json_decref(decoding->long_strings);
    if (!is_shallow) {
        return PARSE_ERROR;
    }
    if (decoding->root == NULL) {
        json_decref(load(line, &error)); /* says it in the words of the client */
        (void)json_fail(decoding->parser, "invalid JSON at byte %d: %s", error.position,
                        error.text);
        return PARSE_ERROR;
    }
    bool ok = decode_request(decoding);
    json_decref(decoding->root);
    return ok ? PARSE_REQUEST : PARSE_ERROR;
}

/* ── members ─────────────────────────────────────────────────────────────────────────────────── */

static struct slice to_arena(struct arena *arena, const char *data, size_t size)
{
    char *copy = arena_alloc(arena, size > 0 ? size : 1);
    memcpy(copy, data, size);
    return (struct slice){ copy, size };
}

static struct slice string_to_arena(struct arena *arena, const json_t *string)
{
    return to_arena(arena, json_string_value(string), json_string_length(string));
}

/* A number as it was sent. */
static struct slice number_text(const struct json_decoding *decoding, const json_t *number)
{
    return number_at(decoding->line, (size_t)json_real_value(number));
}

static bool decode_id(struct json_decoding *decoding, const json_t *id)
{
    if (json_is_real(id)) {
        struct slice number = number_text(decoding, id);
        decoding->request->id = to_arena(decoding->arena, number.data, number.size);
        return true;
    }
    if (json_is_object(id) || json_is_array(id)) {
        return json_fail(decoding->parser, "\"id\" must be a string, a number, a boolean or null");
    }
    size_t size = json_dumpb(id, NULL, 0, JSON_ENCODE_ANY | JSON_COMPACT);
    if (size == 0) {
        return json_fail(decoding->parser, "\"id\" cannot be echoed");
    }
    char *text = arena_alloc(decoding->arena, size);
    (void)json_dumpb(id, text, size, JSON_ENCODE_ANY | JSON_COMPACT);
    decoding->request->id = (struct slice){ text, size };
    return true;
}

static bool decode_type(struct json_decoding *decoding, const json_t *type)
{
    struct slice text = slice_make(json_string_value(type), json_string_length(type));
    if (!json_is_string(type) ||
        (!slice_equal_nocase(text, "CLIENT") && !slice_equal_nocase(text, "CLUSTER"))) {
        return json_fail(decoding->parser, "\"type\" must be \"CLIENT\" or \"CLUSTER\"");
    }
    return true;
}

static bool decode_client(struct json_decoding *decoding, const json_t *client)
{
    if (!json_is_string(client) || json_string_length(client) == 0) {
        return json_fail(decoding->parser, "\"client\" must be a string that is not empty");
    }
    decoding->request->client = string_to_arena(decoding->arena, client);
    return true;
}

static bool decode_seq(struct json_decoding *decoding, const json_t *seq)
{
    int64_t number = 0;
    if (!json_is_real(seq) || !text_to_i64(number_text(decoding, seq), &number) || number <= 0) {
        return json_fail(decoding->parser, "\"seq\" must be an integer greater than 0");
    }
    decoding->request->seq = (uint64_t)number;
    return true;
}

static bool decode_consistency(struct json_decoding *decoding, const json_t *level)
{
    static const struct {
        const char *name;
        enum consistency level;
    } levels[] = {
        { "ANY", CONSISTENCY_ANY },
        { "QUORUM", CONSISTENCY_QUORUM },
        { "ALL", CONSISTENCY_ALL },
        { "STRONG", CONSISTENCY_STRONG },
    };
    struct slice text = slice_make(json_string_value(level), json_string_length(level));
    for (size_t i = 0; json_is_string(level) && i < ARRAY_COUNT(levels); i++) {
        if (slice_equal_nocase(text, levels[i].name)) {
            decoding->request->consistency = levels[i].level;
            return true;
        }
    }
    return json_fail(decoding->parser, "\"consistency\" must be ANY, QUORUM, ALL or STRONG");
}

static bool decode_db(struct json_decoding *decoding, const json_t *db)
{
    int64_t number = 0;
    if (!json_is_real(db) || !text_to_i64(number_text(decoding, db), &number) || number < 0 ||
        number >= decoding->limits->databases) {
        return json_fail(decoding->parser, "\"db\" must be an integer from 0 to %u",
                         decoding->limits->databases - 1);
    }
    decoding->request->in_database = (uint32_t)number + 1;
    return true;
}

static bool args_count_ok(struct json_decoding *decoding, uint64_t count)
{
    if (count == 0) {
        return json_fail(decoding->parser, "the command is empty");
    }
    if (count > decoding->limits->args_max) {
        return json_fail(decoding->parser, "more than %u arguments", decoding->limits->args_max);
    }
    decoding->request->argc = (uint32_t)count;
    return true;
}

/* Completes a request whose words have all been decoded.  Returns true. */
static bool words_end(struct json_decoding *decoding)
{
    if (decoding->parser->translator != NULL) {
        names_translate(decoding->parser->translator, decoding->arena, decoding->request);
    }
    return true;
}

static bool decode_command(struct json_decoding *decoding, const json_t *command)
{
    if (!json_is_string(command)) {
        return json_fail(decoding->parser, "\"command\" must be a string");
    }
    struct slice line = slice_make(json_string_value(command), json_string_length(command));
    int64_t count = resp_split_line_arena(line, decoding->arena, &decoding->request->argv);
    if (count < 0) {
        return json_fail(decoding->parser, "unbalanced quotes in \"command\"");
    }
    return args_count_ok(decoding, (uint64_t)count) && words_end(decoding);
}

/* ── arguments ───────────────────────────────────────────────────────────────────────────────── */

static int base64_value(char c)
{
    if (c >= 'A' && c <= 'Z') {
        return c - 'A';
    }
    if (c >= 'a' && c <= 'z') {
        return c - 'a' + 26;
    }
    if (c >= '0' && c <= '9') {
        return c - '0' + 52;
    }
    return c == '+' ? 62 : c == '/' ? 63 : -1;
}

/* Strict: whole groups of four, '=' only at the end, unused bits zero. */
static bool base64_decode(struct slice text, struct arena *arena, struct slice *out)
{
    char *begin = arena_alloc(arena, text.size / 4 * 3 + 1);
    char *to = begin;
    size_t padding = 0;
    while (padding < 2 && padding < text.size && text.data[text.size - 1 - padding] == '=') {
        padding++;
    }
    uint32_t bits = 0;
    for (size_t i = 0; i < text.size; i++) {
        bool is_padding = i + padding >= text.size;
        int value = is_padding ? 0 : base64_value(text.data[i]);
        if (value < 0) {
            return false;
        }
        bits = bits << 6 | (uint32_t)value;
        if (i % 4 == 3) {
            *to++ = (char)(bits >> 16);
            *to++ = (char)(bits >> 8);
            *to++ = (char)bits;
        }
    }
    uint32_t unused = padding == 2 ? 0xffff : padding == 1 ? 0xff : 0;
    if (text.size % 4 != 0 || (bits & unused) != 0) {
        return false;
    }
    *out = (struct slice){ begin, (size_t)(to - begin) - padding };
    return true;
}

static bool decode_base64(struct json_decoding *decoding, const json_t *object, struct slice *out)
{
    const json_t *text = json_object_get(object, "base64");
    return json_is_string(text) && json_object_size(object) == 1 &&
           base64_decode(slice_make(json_string_value(text), json_string_length(text)),
                         decoding->arena, out);
}

static int dump_to_buffer(const char *bytes, size_t size, void *out)
{
    buffer_append(out, bytes, size);
    return 0;
}

/* {"json":value} stands for the value's text.  Its numbers are put back as they were sent. */
static bool decode_document(struct json_decoding *decoding, const json_t *object, struct slice *out)
{
    CLEANUP(buffer_free) struct buffer dumped = { 0 };
    CLEANUP(buffer_free) struct buffer text = { 0 };
    const json_t *value = json_object_get(object, "json");
    if (value == NULL || json_object_size(object) != 1 ||
        json_dump_callback(value, dump_to_buffer, &dumped, JSON_ENCODE_ANY | JSON_COMPACT) != 0) {
        return false;
    }
    for (size_t at = 0, size = 0; at < dumped.size; at += size) {
        char c = dumped.data[at];
        double place = 0;
        size = c == '"'               ? string_end(buffer_slice(&dumped), at) + 1 - at
               : c >= '0' && c <= '9' ? number_at(buffer_slice(&dumped), at).size
                                      : 1;
        struct slice token = slice_make(dumped.data + at, size);
        bool is_place = c >= '0' && c <= '9' && text_to_double(token, &place);
        buffer_append_slice(&text, is_place ? number_at(decoding->line, (size_t)place) : token);
    }
    *out = text.size > 0 ? to_arena(decoding->arena, text.data, text.size) : slice_from("");
    return true;
}

static bool decode_arg(struct json_decoding *decoding, const json_t *arg, struct slice *out)
{
    struct slice number;
    switch (json_typeof(arg)) {
    case JSON_STRING:
        *out = string_to_arena(decoding->arena, arg);
        return true;
    case JSON_REAL:
        number = number_text(decoding, arg);
        *out = to_arena(decoding->arena, number.data, number.size);
        return true;
    case JSON_OBJECT:
        return decode_base64(decoding, arg, out) || decode_document(decoding, arg, out);
    case JSON_INTEGER: /* load makes none */
    case JSON_ARRAY:
    case JSON_TRUE:
    case JSON_FALSE:
    case JSON_NULL:
        return false;
    }
    return false;
}

/* `member`: for the error text. */
static bool decode_words(struct json_decoding *decoding, const json_t *words, const char *member,
                         struct slice *out)
{
    for (size_t i = 0; i < json_array_size(words); i++) {
        if (!decode_arg(decoding, json_array_get(words, i), &out[i])) {
            return json_fail(decoding->parser,
                             "%s[%zu] must be a string, a number or {\"base64\":\"...\"}", member,
                             i);
        }
    }
    return true;
}

static bool decode_args(struct json_decoding *decoding, const json_t *args)
{
    if (!json_is_array(args)) {
        return json_fail(decoding->parser, "\"args\" must be an array");
    }
    size_t count = json_array_size(args);
    if (!args_count_ok(decoding, count)) {
        return false;
    }
    struct slice *argv = arena_alloc(decoding->arena, count * sizeof(argv[0]));
    decoding->request->argv = argv;
    return decode_words(decoding, args, "\"args\"", argv) && words_end(decoding);
}

/* EXEC, then of each command the number of its words and the words. */
static bool decode_multi(struct json_decoding *decoding, const json_t *commands)
{
    size_t count = 1;
    for (size_t i = 0; i < json_array_size(commands); i++) {
        const json_t *command = json_array_get(commands, i);
        if (json_array_size(command) == 0) { /* or no array */
            return json_fail(decoding->parser, "\"multi\"[%zu] must be an array of arguments", i);
        }
        count += 1 + json_array_size(command);
    }
    if (count == 1) {
        return json_fail(decoding->parser, "\"multi\" must be an array of commands");
    }
    if (!args_count_ok(decoding, count)) {
        return false;
    }
    struct slice *argv = arena_alloc(decoding->arena, count * sizeof(argv[0]));
    decoding->request->argv = argv;
    *argv++ = slice_from("EXEC");
    for (size_t i = 0; i < json_array_size(commands); i++) {
        const json_t *command = json_array_get(commands, i);
        char text[TEXT_I64_BYTES_MAX];
        size_t words = json_array_size(command);
        *argv++ = to_arena(decoding->arena, text, text_from_u64(words, text));
        if (!decode_words(decoding, command, "a command of \"multi\": ", argv)) {
            return false;
        }
        argv += words;
    }
    return words_end(decoding);
}

/* "if_version": the command with IFVERSION and the number behind it.  Only for those that know it:
 * others would take the two for something else.  DEL of one key becomes DELEX. */
static bool decode_if_version(struct json_decoding *decoding, const json_t *version)
{
    struct parsed_request *request = decoding->request;
    int64_t number = 0;
    if (!json_is_real(version) || !text_to_i64(number_text(decoding, version), &number) ||
        number < 0) {
        return json_fail(decoding->parser, "\"if_version\" must be an integer, 0 or greater");
    }
    if (request->argc == 0) {
        return true; /* has no command: an error of its own */
    }
    static const char *const known[] = { "set", "setv", "delex", "del" };
    size_t at = 0;
    while (at < ARRAY_COUNT(known) && !slice_equal_nocase(request->argv[0], known[at])) {
        at++;
    }
    bool is_del = at + 1 == ARRAY_COUNT(known);
    if (at == ARRAY_COUNT(known) || (is_del && request->argc != 2)) {
        return json_fail(decoding->parser,
                         "\"if_version\" goes with SET, SETV, DELEX, and DEL of one key");
    }
    struct slice *argv = arena_alloc(decoding->arena, (request->argc + 2) * sizeof(argv[0]));
    memcpy(argv, request->argv, request->argc * sizeof(argv[0]));
    argv[0] = is_del ? slice_from("DELEX") : argv[0];
    struct slice text = number_text(decoding, version);
    argv[request->argc] = slice_from("IFVERSION");
    argv[request->argc + 1] = to_arena(decoding->arena, text.data, text.size);
    request->argv = argv;
    request->argc += 2;
    return true;
}

/* ── the object ──────────────────────────────────────────────────────────────────────────────── */

typedef bool json_member_fn(struct json_decoding *decoding, const json_t *value);

/* In the order in which they are decoded: with the id first, other errors can carry it. */
static const struct {
    const char *name;
    json_member_fn *decode;
} json_members[] = {
    { "id", decode_id },
    { "type", decode_type },
    { "client", decode_client },
    { "seq", decode_seq },
    { "args", decode_args },
    { "multi", decode_multi },
    { "command", decode_command },
    { "if_version", decode_if_version },
    { "consistency", decode_consistency },
    { "db", decode_db },
};

/* The name of a member that is in no table row, or NULL. */
static const char *find_unknown(json_t *root)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(root, name, value)
    {
        size_t row = 0;
        while (row < ARRAY_COUNT(json_members) && strcmp(name, json_members[row].name) != 0) {
            row++;
        }
        if (row == ARRAY_COUNT(json_members)) {
            return name;
        }
    }
    return NULL;
}

static bool decode_request(struct json_decoding *decoding)
{
    json_t *root = decoding->root;
    if (!json_is_object(root)) {
        return json_fail(decoding->parser, "a request must be a JSON object");
    }
    for (size_t i = 0; i < ARRAY_COUNT(json_members); i++) {
        const json_t *value = json_object_get(root, json_members[i].name);
        if (value != NULL && !json_members[i].decode(decoding, value)) {
            return false;
        }
    }
    const char *unknown = find_unknown(root);
    if (unknown != NULL) {
        int shown = (int)strnlen(unknown, SHOWN_NAME_BYTES);
        while ((unknown[shown] & 0xc0) == 0x80) {
            shown--; /* The cut must not split a character. */
        }
        return json_fail(decoding->parser, "unknown member \"%.*s\"", shown, unknown);
    }
    int forms = (json_object_get(root, "command") != NULL) +
                (json_object_get(root, "args") != NULL) + (json_object_get(root, "multi") != NULL);
    if (forms != 1) {
        return json_fail(decoding->parser, "needs either \"command\" or \"args\"");
    }
    if ((decoding->request->client.size > 0) != (decoding->request->seq > 0)) {
        return json_fail(decoding->parser, "\"client\" and \"seq\" go together");
    }
    return true;
}

/*
 * fuzz_search_index.c — requests on an index whose schema and documents are fuzzed, too.
 *
 * The first line is the definition.  Each further line begins with a byte that says what it is:
 * `?` FT.SEARCH, `!` FT.AGGREGATE, `#` FT.TAGVALS, `.` background work; any other is a key,
 * followed by its value.  A malformed value deletes the key.  At the end, removing all keys must
 * leave the index empty.
 */
#include "unit/search/request_rig.h"

#include "document/parse.h"
#include "network/protocol/reply_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct slice take_line(struct slice *rest)
{
    const char *end = memchr(rest->data, '\n', rest->size);
    struct slice line = { rest->data, end != NULL ? (size_t)(end - rest->data) : rest->size };
    size_t taken = line.size + (end != NULL);
    *rest = slice_make(rest->data + taken, rest->size - taken);
    return line;
}

static void put(struct rig *rig, const char *key, struct slice text)
{
    if (!search_schema_covers(rig->schema, slice_from(key))) {
        return;
    }
    if (rig->schema->is_json) {
        CLEANUP(doc_parsed_free) struct doc_parsed parsed;
        rig_put_bytes(rig, key, doc_parse(text, NULL, &parsed) ? parsed.text : (struct slice){ 0 });
    } else {
        rig_split(text, &rig->words);
        rig_put_bytes(rig, key, rig->words.count >= 2 ? text : (struct slice){ 0 });
    }
}

static void ask(struct rig *rig, enum search_command command, struct slice line)
{
    struct search_request *request = rig_parse(rig, command, line);
    struct buffer answers[2] = { 0 };
    bool is_exact = request != NULL && command != SEARCH_COMMAND_AGGREGATE;
    for (uint32_t i = 0; is_exact && i < request->query.vector_count; i++) {
        is_exact = !request->query.vectors[i]->field->vector.is_hnsw;
    }
    for (uint32_t i = 0; i < 2; i++) {
        struct reply reply;
        reply_begin_kept(&reply, &answers[i]);
        rig_answer(rig, request, i == 0 ? 1 : 3, &reply);
        ASSERT(reply_value_size(buffer_slice(&answers[i])) == answers[i].size);
        is_exact &= !reply.is_error;
    }
    ASSERT(!is_exact || slice_equal(buffer_slice(&answers[0]), buffer_slice(&answers[1])));
    buffer_free(&answers[0]);
    buffer_free(&answers[1]);
    search_request_free(request);
}

static void run_line(struct rig *rig, char kind, struct slice text)
{
    if (kind == '?' || kind == '!') {
        ask(rig, kind == '?' ? SEARCH_COMMAND_SEARCH : SEARCH_COMMAND_AGGREGATE, text);
    } else if (kind == '#') {
        ask(rig, SEARCH_COMMAND_TAGVALS, text);
    } else if (kind == '.') {
        while (index_has_work(rig->index)) {
            index_work(rig->index, NULL);
        }
    } else {
        put(rig, (char[]){ 'k', kind, '\0' }, text);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rig_words words;
    char definition[2048] = { 0 };
    if (size == 0 || size >= sizeof(definition)) {
        return 0;
    }
    struct slice rest = slice_make(data, size);
    slice_copy(definition, take_line(&rest));
    rig_split(slice_from(definition), &words);
    struct search_error error;
    struct search_schema *schema = search_schema_parse(words.at, words.count, &error);
    if (schema == NULL) {
        return 0;
    }
    search_schema_free(schema);
    struct rig *rig = rig_new(definition);
    while (rest.size > 0) {
        struct slice line = take_line(&rest);
        if (line.size > 0) {
            run_line(rig, line.data[0], slice_make(line.data + 1, line.size - 1));
        }
    }
    for (uint32_t i = 0; i < RIG_PARTITIONS; i++) {
        while (index_remove_any(rig->index, i, NULL)) {
        }
    }
    struct index_info info = index_info(rig->index, NULL);
    ASSERT(info.documents == 0 && info.failures == 0 && info.terms == 0 && info.postings == 0);
    rig_free(rig);
    return 0;
}

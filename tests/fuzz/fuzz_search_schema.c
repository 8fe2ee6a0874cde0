/*
 * fuzz_search_schema.c — the bytes as the words of FT.CREATE, and as a packed definition.
 */
#include "unit/search/request_rig.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_and_free(struct search_schema *schema)
{
    if (schema == NULL) {
        return;
    }
    for (uint32_t i = 0; i < schema->field_count; i++) {
        ASSERT(search_schema_field(schema, schema->fields[i].name) == &schema->fields[i]);
    }
    for (uint32_t i = 0; i < schema->stop_word_count; i++) {
        ASSERT(search_schema_is_stop_word(schema, schema->stop_words[i]));
    }
    ASSERT(search_schema_covers(schema, schema->prefixes[schema->prefix_count - 1]));
    for (int is_resp3 = 0; is_resp3 < 2; is_resp3++) {
        CLEANUP(buffer_free) struct buffer out = { 0 };
        struct reply reply;
        reply_begin(&reply, is_resp3 ? PROTOCOL_RESP3 : PROTOCOL_RESP2, &out, slice_from(""));
        reply_map(&reply, SEARCH_SCHEMA_INFO_PAIRS);
        search_schema_describe(schema, is_resp3, &reply);
        reply_end(&reply);
    }
    search_schema_free(schema);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct rig_words words;
    struct search_error error;
    rig_split(slice_make(data, size), &words);
    check_and_free(search_schema_parse(words.at, words.count, &error));
    check_and_free(search_schema_unpack(slice_make(data, size), &error));
    return 0;
}

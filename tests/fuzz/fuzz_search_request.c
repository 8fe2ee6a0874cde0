/*
 * fuzz_search_request.c — queries, options, expressions and partials, on a small index.
 *
 * The first byte chooses the command and the type of keys, and the rest of the line is the request.
 * All but aggregates answer the same from one partial as from three.  The bytes after the line
 * damage a partial, in pairs of an offset and a mask; merging it may give any well-formed reply.
 * The same holds for the pages of a cursor, which have to add up to the aggregate's answer.
 */
#include "unit/search/request_rig.h"

#include "network/protocol/reply_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void compare_answers(struct rig *rig, const struct search_request *request)
{
    CLEANUP(buffer_free) struct buffer whole = { 0 };
    CLEANUP(buffer_free) struct buffer merged = { 0 };
    struct reply reply;
    reply_begin_kept(&reply, &whole);
    rig_answer(rig, request, 1, &reply);
    ASSERT(reply_value_size(buffer_slice(&whole)) == whole.size);
    reply_begin_kept(&reply, &merged);
    rig_answer(rig, request, 3, &reply);
    /* An aggregate's sums and lists depend on the order of its rows. */
    ASSERT(request->command == SEARCH_COMMAND_AGGREGATE ||
           slice_equal(buffer_slice(&whole), buffer_slice(&merged)));
}

static void merge_damaged(struct rig *rig, const struct search_request *request,
                          const uint8_t *damage, size_t size)
{
    CLEANUP(buffer_free) struct buffer partial = { 0 };
    CLEANUP(buffer_free) struct buffer out = { 0 };
    if (!rig_partial(rig, request, 0, 1, &partial) || partial.size == 0) {
        return;
    }
    for (size_t i = 0, at = 0; i + 1 < size; i += 2) {
        at = (at + damage[i]) % partial.size;
        partial.data[at] = (char)(partial.data[at] ^ damage[i + 1]);
    }
    struct slice partials[] = { buffer_slice(&partial), buffer_slice(&partial) };
    struct reply reply;
    reply_begin(&reply, PROTOCOL_JSON, &out, slice_from("1"));
    rig_merge(rig, request, partials, size % 2 == 0 ? 1 : 2, &reply);
}

/* A reply in RESP2 without its first lines, and perhaps its last. */
static struct slice rows_of(const struct buffer *reply, uint32_t head_lines, bool has_cursor)
{
    const char *first = reply->data, *end = reply->data + reply->size;
    for (; head_lines > 0; head_lines--) {
        first = (const char *)memchr(first, '\n', (size_t)(end - first)) + 1;
    }
    end = has_cursor ? memrchr(first, ':', (size_t)(end - first)) : end;
    return slice_make(first, (size_t)(end - first));
}

static void read_pages(struct rig *rig, const struct search_request *request, const uint8_t *damage,
                       size_t size)
{
    CLEANUP(buffer_free) struct buffer partial = { 0 }, page = { 0 }, out = { 0 };
    CLEANUP(buffer_free) struct buffer paged = { 0 };
    struct search_rows rows = { 0 };
    struct reply reply;
    bool is_whole = rig_partial(rig, request, 0, 1, &partial);
    struct slice only = buffer_slice(&partial);
    is_whole = is_whole && search_merge_rows(request, &only, 1, &rig->budget, &rows);
    for (size_t at = 0; is_whole && at < rows.bytes.size;) {
        page.size = out.size = 0;
        search_rows_page(&rows, 7, request->cursor_rows, &at, &page);
        reply_begin_bare(&reply, PROTOCOL_RESP2, &out);
        is_whole = search_rows_reply(buffer_slice(&page), &rig->budget, &reply);
        buffer_append_slice(&paged, is_whole ? rows_of(&out, 3, true) : slice_from(""));
        for (size_t i = 0; i + 1 < size; i += 2) {
            page.data[damage[i] % page.size] ^= (char)damage[i + 1];
        }
        reply_begin(&reply, PROTOCOL_JSON, &out, slice_from("1"));
        if (search_rows_reply(buffer_slice(&page), &rig->budget, &reply)) {
            reply_end(&reply);
        }
    }
    buffer_free(&rows.bytes);
    out.size = 0;
    reply_begin_bare(&reply, PROTOCOL_RESP2, &out);
    if (is_whole && search_merge(request, &only, 1, &rig->budget, &reply)) {
        ASSERT(slice_equal(rows_of(&out, 2, false), buffer_slice(&paged)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 3 || size > 2048) {
        return 0;
    }
    struct rig *rig = rig_of_fruit((data[0] & 2) != 0);
    const uint8_t *newline = memchr(data + 2, '\n', size - 2);
    size_t end = newline != NULL ? (size_t)(newline - data) : size;
    enum search_command command = data[0] == 't'     ? SEARCH_COMMAND_TAGVALS
                                  : data[0] % 2 == 0 ? SEARCH_COMMAND_SEARCH
                                                     : SEARCH_COMMAND_AGGREGATE;
    struct search_request *request = rig_parse(rig, command, slice_make(data + 2, end - 2));
    ASSERT((request == NULL) == (rig->budget.error.text[0] != '\0'));
    if (request != NULL) {
        compare_answers(rig, request);
        if (request->cursor_rows != 0) {
            read_pages(rig, request, data + end, size - end);
        }
        if (newline != NULL) {
            merge_damaged(rig, request, newline + 1, size - end - 1);
        }
    }
    search_request_free(request);
    rig_free(rig);
    return 0;
}

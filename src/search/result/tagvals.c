/*
 * tagvals.c — see tagvals.h.
 */
#include "search/result/tagvals.h"

#include "base/compare.h"
#include "base/mem.h"
#include "base/wire_reader.h"
#include "search/index/run_query.h"
#include "search/result/work_budget.h"

struct tag_list {
    struct search_work *work;
    struct buffer *bytes;
    uint32_t count;
};

static bool append_tag(void *context, struct slice tag)
{
    struct tag_list *list = context;
    size_t before = list->bytes->size;
    (void)paced_reserve(list->bytes, VARINT_BYTES_MAX + tag.size, list->work->budget->pace);
    buffer_append_sized(list->bytes, tag);
    list->count++;
    search_hold(list->work, list->bytes->size - before);
    return search_spend(list->work, tag.size);
}

bool search_tags_partial(const struct search_request *request, const struct search_source *source,
                         struct search_budget *budget, struct buffer *out)
{
    struct search_work work = search_work_begin(budget);
    struct index_search search = { .partitions = source->partitions,
                                   .now_ms = source->now_ms,
                                   .pace = budget->pace,
                                   .as_of = source->as_of };
    size_t start = out->size;
    index_tags(source->index, &search, request->query.root->field, append_tag,
               &(struct tag_list){ .work = &work, .bytes = out });
    if (!search_work_end(&work)) {
        out->size = start;
        return false;
    }
    return true;
}

/* The unread part of one node's sorted list of tags. */
struct input {
    /* The next tag of the list.  Its data is NULL at the end of the list. */
    struct slice tag;
    struct wire rest;
};

static void advance(struct search_work *work, struct input *input)
{
    input->tag = input->rest.left.size > 0 ? wire_text(&input->rest) : (struct slice){ 0 };
    if (input->rest.has_failed) {
        search_work_fail(work, "ERR a node sent a damaged search result");
    }
}

static void unite(const struct slice *partials, uint32_t count, struct tag_list *out)
{
    struct input *inputs = mem_zalloc((count + 1) * sizeof(*inputs));
    for (uint32_t i = 0; i < count; i++) {
        inputs[i].rest = wire_of(partials[i]);
        advance(out->work, &inputs[i]);
    }
    for (;;) {
        struct slice least = { 0 };
        for (const struct input *at = inputs; at < inputs + count; at++) {
            if (at->tag.data != NULL && search_spend(out->work, at->tag.size) &&
                (least.data == NULL || slice_compare(at->tag, least) < 0)) {
                least = at->tag;
            }
        }
        if (least.data == NULL || !append_tag(out, least)) {
            break;
        }
        for (struct input *at = inputs; at < inputs + count; at++) {
            if (at->tag.data != NULL && slice_equal(at->tag, least)) {
                advance(out->work, at);
            }
        }
    }
    mem_free(inputs);
}

static void write_tags(const struct tag_list *list, struct reply *reply)
{
    struct wire wire = wire_of(buffer_slice(list->bytes));
    reply_set(reply, list->count);
    search_hold(list->work, reply_size(reply));
    for (size_t written = 0; wire.left.size > 0 && search_spend(list->work, written);) {
        size_t before = reply_size(reply);
        if (before > PACED_CHUNK_BYTES && !reply->is_sink) {
            /* A large reply's buffer is grown here, where the copy can yield, rather than by one
             * long copy in reply.c. */
            (void)paced_reserve(reply->out, SEARCH_TERM_BYTES_MAX + PACED_CHUNK_BYTES,
                                list->work->budget->pace);
        }
        reply_bulk(reply, wire_text(&wire));
        written = reply_size(reply) - before;
        search_hold(list->work, written);
    }
}

bool search_tags_merge(const struct slice *partials, uint32_t count, struct search_budget *budget,
                       struct reply *reply)
{
    struct search_work work = search_work_begin(budget);
    CLEANUP(buffer_free) struct buffer bytes = { 0 };
    struct tag_list list = { .work = &work, .bytes = &bytes };
    unite(partials, count, &list);
    if (!work.has_failed) {
        write_tags(&list, reply);
    }
    search_release(&work, bytes.size);
    if (!search_work_end(&work)) {
        reply_retract(reply);
        return false;
    }
    return true;
}

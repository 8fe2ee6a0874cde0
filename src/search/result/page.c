/*
 * page.c — the replies of FT.SEARCH and FT.AGGREGATE.
 *
 * RESP2 has one array: the total, and then for each row its key, score, sort key and content, as
 * far as they are asked for.  RESP3 has a map, with a map for each row under `results`.
 */
#include "search/result/page.h"

#include "base/database.h"

enum { NUMBER_COST_BYTES = 256 }; /* of printing one */

struct writer {
    struct search_work *work;
    const struct search_page *page;
    const struct search_plan *plan;
    struct reply *reply;
    bool is_resp3;
    size_t held_bytes;
};

/* Pays for what was written since the last call.  False: the work has failed. */
static bool may_continue(struct writer *writer)
{
    size_t written = reply_size(writer->reply) - writer->held_bytes;
    writer->held_bytes += written;
    search_hold(writer->work, written);
    return search_spend(writer->work, written);
}

static void write_text(struct writer *writer, struct cell cell)
{
    char room[TEXT_DOUBLE_BYTES_MAX];
    if (reply_size(writer->reply) + cell.bytes.size > ROOM_PIECE_BYTES && !writer->reply->is_sink) {
        /* A large reply grows here, in slices, rather than by one long copy in reply.c. */
        (void)room_reserve(writer->reply->out, cell.bytes.size + ROOM_PIECE_BYTES,
                           writer->work->budget->pace);
    }
    reply_bulk(writer->reply, cell_to_text(cell, room));
    if (cell.kind == CELL_NUMBER) {
        (void)search_spend(writer->work, NUMBER_COST_BYTES);
    }
}

static void write_elements(struct writer *writer, struct slice elements, uint32_t count)
{
    struct wire wire = wire_of(elements);
    for (uint32_t i = 0; i < count && may_continue(writer); i++) {
        write_text(writer, cell_read(&wire));
    }
}

static void write_cell(struct writer *writer, struct cell cell)
{
    if (cell.kind == CELL_LIST) {
        reply_array(writer->reply, cell.count);
        write_elements(writer, cell.bytes, cell.count);
    } else if (cell_is_absent(cell)) {
        reply_null(writer->reply);
    } else {
        write_text(writer, cell);
    }
}

static uint32_t count_pairs(const struct plan_column *column, const struct cell *cell)
{
    return column->source == PLAN_HASH ? cell->count / 2
                                       : column->is_shown && cell->kind != CELL_MISSING;
}

static void write_content(struct writer *writer, const struct cell *row)
{
    const struct plan_stage *stage = writer->page->sorter->stage;
    const struct plan_column *columns = writer->plan->columns;
    uint32_t pairs = 0;
    for (uint32_t i = stage->first; i < stage->end; i++) {
        pairs += count_pairs(&columns[i], &row[i]);
    }
    reply_map(writer->reply, pairs);
    for (uint32_t i = stage->first; i < stage->end && may_continue(writer); i++) {
        pairs = count_pairs(&columns[i], &row[i]);
        if (columns[i].source == PLAN_HASH) {
            write_elements(writer, row[i].bytes, 2 * pairs);
        } else if (pairs > 0) {
            reply_bulk(writer->reply, columns[i].name);
            write_cell(writer, row[i]);
        }
    }
}

static void write_sort_key(struct writer *writer, struct cell cell)
{
    struct buffer *text = search_temporary(writer->work);
    if (cell.kind == CELL_NUMBER) {
        buffer_printf(text, "#%.17g", cell.number);
    } else {
        buffer_append_byte(text, '$');
        search_append(writer->work, text, cell.bytes);
    }
    write_cell(writer, cell_is_absent(cell) ? cell : cell_text(buffer_slice(text)));
}

static bool shows_keys(const struct writer *writer)
{
    return writer->page->request->command == SEARCH_COMMAND_SEARCH;
}

static uint32_t count_parts(const struct writer *writer)
{
    const struct search_plan *plan = writer->plan;
    return (uint32_t)(shows_keys(writer) + (plan->score_column != 0) +
                      (plan->sort_key_column != 0) + plan->shows_content);
}

static void write_label(struct writer *writer, const char *label)
{
    if (writer->is_resp3) {
        reply_text(writer->reply, label);
    }
}

static void write_empty_member(struct writer *writer, const char *label)
{
    if (writer->is_resp3 && !writer->work->has_failed) {
        reply_text(writer->reply, label);
        reply_array(writer->reply, 0);
    }
}

static void write_row(struct writer *writer, const struct cell *row)
{
    const struct search_plan *plan = writer->plan;
    if (writer->is_resp3) {
        reply_map(writer->reply, count_parts(writer) + 1);
    }
    if (shows_keys(writer)) {
        write_label(writer, "id");
        write_text(writer, cell_text(database_bare(row[0].bytes)));
    }
    if (plan->score_column != 0) {
        write_label(writer, "score");
        reply_double(writer->reply, row[plan->score_column].number);
        (void)search_spend(writer->work, NUMBER_COST_BYTES);
    }
    if (plan->sort_key_column != 0) {
        write_label(writer, "sortkey");
        write_sort_key(writer, row[plan->sort_key_column]);
    }
    if (plan->shows_content) {
        write_label(writer, "extra_attributes");
        write_content(writer, row);
    }
    write_empty_member(writer, "values");
}

static void write_shape(struct writer *writer)
{
    const struct search_page *page = writer->page;
    struct reply *reply = writer->reply;
    if (writer->is_resp3) {
        reply_map(reply, 5);
        write_empty_member(writer, "attributes");
        reply_field_text(reply, "format", "STRING");
        reply_field_integer(reply, "total_results", page->total);
        reply_text(reply, "results");
        reply_array(reply, page->end - page->first);
    } else {
        reply_array(reply, 1 + (page->end - page->first) * count_parts(writer));
        reply_integer(reply, (int64_t)page->total);
    }
    for (uint32_t rank = page->first; rank < page->end && may_continue(writer); rank++) {
        sorter_read(page->sorter, rank, page->row);
        write_row(writer, page->row);
    }
    write_empty_member(writer, "warning");
}

void search_page_write(const struct search_page *page, struct reply *reply)
{
    struct writer writer = { page->sorter->work, page, page->request->plan, .reply = reply };
    struct reply_shapes shapes = reply_either(reply);
    if (shapes.has_resp2) {
        write_shape(&writer);
    }
    if (shapes.has_resp3 && may_continue(&writer)) {
        writer.is_resp3 = true;
        write_shape(&writer);
    }
    (void)may_continue(&writer);
}

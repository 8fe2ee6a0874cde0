/*
 * cmd_info.c — INFO: the figures of figures.def, in sections of "name:value" lines.
 */
#include "base/assert.h"
#include "base/text.h"
#include "services/admin/target_node_clause.h"
#include "services/stats/figures.h"
#include "services/stats/info.h"

enum { SECTIONS_MAX = 32, SECTION_BYTES = 1024 };

/* These are the sections that a request asks for, and the facts that they need. */
struct selection {
    const struct figure_section *sections[SECTIONS_MAX];
    uint32_t count;
    enum facts_wanted facts;
};

/* The word ends with a NUL.  Its size spares most of the comparisons. */
static ALWAYS_INLINE bool is_named(const struct command_ctx *ctx, struct slice word)
{
    for (uint32_t i = 1; i < ctx->argc; i++) {
        if (ctx->argv[i].size == word.size && args_is(ctx, i, word.data)) {
            return true;
        }
    }
    return false;
}

/* Only sections with all the `required` flags are considered. */
static struct selection selection_of(const struct command_ctx *ctx, uint32_t required)
{
    bool is_sentinel = conn_port_kind(ctx->conn) == PORT_SENTINEL;
    required |= is_sentinel ? INFO_SENTINEL : 0;
    uint32_t forbidden = is_sentinel ? 0 : INFO_NO_OTHER_PORT;
    uint32_t sets = ctx->argc == 1 || is_named(ctx, slice_from("default")) ? INFO_DEFAULT : 0;
    sets |= is_named(ctx, slice_from("all")) ? INFO_ALL : 0;
    sets |= is_named(ctx, slice_from("everything")) ? INFO_EVERYTHING : 0;
    struct selection selection = { .count = 0 };
    for (const struct figure_section *one = figure_sections; one->figures != NULL; one++) {
        if ((one->flags & (required | forbidden)) == required &&
            ((one->flags & sets) != 0 || is_named(ctx, one->title))) {
            ASSERT(selection.count < SECTIONS_MAX);
            selection.sections[selection.count++] = one;
            selection.facts |= one->facts;
        }
    }
    return selection;
}

static void line_write(const struct figure *row, struct figure_value value, struct buffer *out)
{
    struct slice name = row->info_name;
    char *to = buffer_reserve(out, name.size + 1 + TEXT_HUNDREDTHS_BYTES_MAX);
    slice_copy(to, name);
    to[name.size] = ':';
    out->size += name.size + 1;
    if (value.type == FIGURE_UNSIGNED) {
        out->size += text_from_u64(value.natural, out->data + out->size);
    } else if (value.type == FIGURE_SIGNED) {
        out->size += text_from_i64(value.integer, out->data + out->size);
    } else if (value.type == FIGURE_REAL) {
        out->size += text_from_hundredths(value.real, out->data + out->size);
        buffer_append_text(out, row->unit == UNIT_PERCENT ? "%" : "");
    } else {
        buffer_append_text(out, value.text);
    }
    buffer_append(out, "\r\n", 2);
    if (row->unit == UNIT_HUMAN_BYTES) {
        char human[32];
        admin_human_bytes(value.natural, human);
        buffer_append_slice(out, name);
        buffer_append_slice(out, slice_from("_human:"));
        buffer_append_text(out, human);
        buffer_append(out, "\r\n", 2);
    }
}

static void section_write(const struct figure_section *section, struct reading *now,
                          struct buffer *out)
{
    buffer_append_text(out, out->size > 0 ? "\r\n# " : "# ");
    buffer_append_slice(out, section->title);
    buffer_append(out, "\r\n", 2);
    for (const struct figure *row = section->figures; row->meaning != NULL; row++) {
        if (row->info_name.size > 0) {
            struct figure_value value = row->value(now);
            if (value.type != FIGURE_ABSENT) {
                line_write(row, value, out);
            }
        } else if (row->lines != NULL) {
            row->lines(now, out);
        }
    }
}

/* INFO [section ...] */
void info_command(struct command_ctx *ctx)
{
    if (ctx->caller != NULL) {
        ctx->conn = NULL; /* With ON, the caller's own node answers like the others. */
    }
    struct selection selection = selection_of(ctx, /* required= */ 0);
    struct buffer text = { 0 };
    buffer_grow(&text, (size_t)selection.count * SECTION_BYTES);
    struct reading now;
    reading_begin(&now, ctx->host, ctx, selection.facts);
    for (uint32_t i = 0; i < selection.count; i++) {
        section_write(selection.sections[i], &now, &text);
    }
    reading_end(&now);
    reply_verbatim_buffer(ctx->reply, &text);
}

bool info_waits(struct host *host, struct conn *conn, uint32_t argc, const struct slice *argv)
{
    struct command_ctx ctx = { .conn = conn, .argc = argc, .argv = argv };
    return conn_is_authenticated(conn) && selection_of(&ctx, INFO_CENSUS).count > 0 &&
           !on_is_named(command_at(COMMAND_ID_info), argc, argv) &&
           host->view->census_awaits(host->cluster, conn);
}

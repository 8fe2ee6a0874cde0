/*
 * json_argument.c — see json_argument.h.
 */
#include "types/json/json_argument.h"

#include "base/mem.h"
#include "db/preparsed.h"
#include "document/cut.h"
#include "document/path.h"
#include "types/json/commands.h"
#include "types/json/json_preparse.h"

enum { COPIED_ROWS = 256 }; /* more than a leaf holds */

struct preparsed_json {
    struct preparsed preparsed;
    struct doc_parsed parsed;
    struct doc doc; /* without pages unless the argument is a whole document */
    struct tree_heap heap;
    uint64_t heap_bytes;
};

static void release(struct preparsed *preparsed)
{
    struct preparsed_json *json = (struct preparsed_json *)preparsed;
    doc_parsed_free(&json->parsed);
    doc_free(&json->doc);
    while (tree_reclaim(&json->heap, UINT32_MAX)) {
    }
    mem_free(json);
}

struct preparsed *json_preparse(const struct command *command, const struct slice *argv,
                                uint32_t at, struct pace *pace)
{
    struct preparsed_json *json = mem_zalloc(sizeof(*json));
    json->preparsed.release = release;
    json->heap.memory_bytes = &json->heap_bytes;
    json->doc = doc_of_text((struct slice){ 0 });
    json->doc.heap = &json->heap;
    json->doc.pace = pace;
    bool is_document =
        (command->opcode == OPCODE_json_set || command->opcode == OPCODE_json_mset) &&
        doc_path_is_root(argv[at - 1]);
    if (doc_parse(argv[at], pace, &json->parsed) && is_document) {
        doc_set(&json->doc, json->parsed.text);
    }
    return &json->preparsed;
}

bool json_argument(struct command_ctx *ctx, uint32_t at, struct doc_parsed *out)
{
    const struct preparsed_json *json = (const struct preparsed_json *)preparsed_find(ctx, at);
    if (json != NULL) {
        *out = json->parsed;
        out->rewritten = (struct buffer){ 0 };
    }
    if (json != NULL ? out->error == NULL : doc_parse(ctx->argv[at], /* pace= */ NULL, out)) {
        return true;
    }
    reply_errorf(ctx->reply, "ERR %s at line %u column %u", out->error, out->line, out->column);
    return false;
}

/* Nodes cannot be shared with a heap that ends before the copy does. */
static void copy_rows(const struct tree *from, struct tree_heap *heap, struct tree *to)
{
    struct tree_item rows[COPIED_ROWS];
    struct tree_walk walk;
    tree_walk_begin(&walk, from, 0);
    for (uint32_t count = COPIED_ROWS; count == COPIED_ROWS;) {
        for (count = 0; count < COPIED_ROWS && tree_next(&walk, &rows[count]); count++) {
        }
        for (uint32_t done = 0; done < count;) {
            done += tree_append(heap, to, rows + done, count - done);
        }
    }
}

void json_argument_set(const struct command_ctx *ctx, uint32_t at, const struct doc_parsed *parsed,
                       struct doc *doc)
{
    const struct preparsed_json *json = (const struct preparsed_json *)preparsed_find(ctx, at);
    if (json == NULL || json->doc.pages.root == NULL || json->doc.error != NULL) {
        doc_set(doc, parsed->text);
        return;
    }
    doc_free(doc);
    doc->packed = (struct slice){ 0 };
    copy_rows(&json->doc.pages, doc->heap, &doc->pages);
    copy_rows(&json->doc.names, doc->heap, &doc->names);
}

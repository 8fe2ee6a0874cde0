/*
 * json_argument.c — see json_argument.h.
 */
#include "types/json/json_argument.h"

#include "base/assert.h"
#include "base/mem.h"
#include "db/preparsed.h"
#include "document/cut.h"
#include "document/path.h"
#include "types/json/commands.h"
#include "types/json/json_preparse.h"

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
    ASSERT(json->heap_bytes == 0);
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
    doc->pages = tree_share(&json->doc.pages);
    doc->names = tree_share(&json->doc.names);
    /* The nodes end with the request.  Its overlay and drafts end before, unless they are kept. */
    ctx->effects->is_overlay_kept = false;
}

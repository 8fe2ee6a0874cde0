/*
 * cli_search_indexes.c — see cli_search_indexes.h.
 */
#include "cli/import/cli_search_indexes.h"

#include "base/array.h"
#include "base/text.h"
#include "base/wire_reader.h"
#include "cli/import/cli_source_servers.h"
#include "search/query/schema.h"

#include <stdio.h>

/* ── lists ───────────────────────────────────────────────────────────────────────────────────── */

static bool is_alias(struct slice packed)
{
    return index_alias_target(packed).size > 0;
}

struct slice *cli_index_command(struct slice packed, uint32_t *out_count)
{
    uint32_t count = 1;
    uint32_t capacity = 1;
    struct slice *words = mem_alloc(sizeof(*words));
    words[0] = slice_from(is_alias(packed) ? "FT.ALIASADD" : "FT.CREATE");
    for (struct wire wire = wire_of(packed); wire.left.size > 0 && !wire.has_failed;) {
        ARRAY_RESERVE(words, count, capacity, 1);
        words[count++] = wire_text(&wire);
    }
    *out_count = count;
    return words;
}

static void index_forget(struct buffer *list, struct slice name)
{
    struct buffer others = { 0 };
    struct slice packed;
    for (struct slice rest = buffer_slice(list); rdb_texts_next(&rest, &packed);) {
        if (!slice_equal(index_definition_name(packed), name)) {
            rdb_texts_add(&others, packed);
        }
    }
    buffer_free(list);
    *list = others;
}

static bool index_copy(const struct buffer *list, struct slice name, struct buffer *out)
{
    for (struct slice rest = buffer_slice(list), packed; rdb_texts_next(&rest, &packed);) {
        if (slice_equal(index_definition_name(packed), name)) {
            buffer_append_slice(out, packed);
            return true;
        }
    }
    return false;
}

static void index_note(struct buffer *list, struct slice packed)
{
    index_forget(list, index_definition_name(packed));
    rdb_texts_add(list, packed);
}

void cli_indexes_add_all(struct buffer *list, struct slice others)
{
    for (struct slice packed; rdb_texts_next(&others, &packed);) {
        index_note(list, packed);
    }
}

void cli_indexes_sort(struct buffer *list)
{
    struct buffer indexes = { 0 };
    CLEANUP(buffer_free) struct buffer aliases = { 0 };
    for (struct slice rest = buffer_slice(list), packed; rdb_texts_next(&rest, &packed);) {
        rdb_texts_add(is_alias(packed) ? &aliases : &indexes, packed);
    }
    buffer_append_slice(&indexes, buffer_slice(&aliases));
    buffer_free(list);
    *list = indexes;
}

/* Dropping an index need not remove its aliases here, because the change stream has a separate
 * command for each of them. */
bool cli_indexes_replay(struct buffer *list, uint32_t argc, const struct slice *argv)
{
    if (argc == 2 && (slice_equal_nocase(argv[0], "ft.dropindex") ||
                      slice_equal_nocase(argv[0], "ft.aliasdel"))) {
        index_forget(list, argv[1]);
        return true;
    }
    bool alters = argc > 4 && slice_equal_nocase(argv[0], "ft.alter");
    if (!alters && (argc < 2 || (!slice_equal_nocase(argv[0], "ft.create") &&
                                 !slice_equal_nocase(argv[0], "ft.aliasupdate")))) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer packed = { 0 };
    if (alters && !index_copy(list, argv[1], &packed)) {
        /* The index may be unknown, because the later passes of a restore keep no list of
         * indexes. */
        return true;
    }
    for (uint32_t i = alters ? 4 : 1; i < argc; i++) {
        buffer_append_sized(&packed, argv[i]);
    }
    index_note(list, buffer_slice(&packed));
    return true;
}

/* ── from FT.INFO ────────────────────────────────────────────────────────────────────────────── */

/* The functions below turn a reply to FT.INFO into arguments of FT.CREATE.  They pass on unknown
 * options, so that the cluster refuses those by name. */

static void word_add(struct buffer *packed, const char *word)
{
    buffer_append_sized(packed, slice_from(word));
}

static void number_add(struct buffer *packed, uint32_t number)
{
    char digits[TEXT_I64_BYTES_MAX];
    buffer_append_sized(packed, slice_make(digits, text_from_u64(number, digits)));
}

/* Appends the elements of the array at index `node` of the reply, preceded by `option` and their
 * count unless `option` is NULL.  It does nothing if `node` is 0. */
static void array_add(struct buffer *packed, const char *option, const struct cli_reply *info,
                      uint32_t node)
{
    if (node != 0 && option != NULL) {
        word_add(packed, option);
        number_add(packed, info->nodes[node].count);
    }
    for (uint32_t at = node + 1; node != 0 && at < info->nodes[node].end; at++) {
        buffer_append_sized(packed, cli_text(info, at));
    }
}

static void options_add(struct buffer *packed, const struct cli_reply *info)
{
    static const struct {
        const char *field, *option, *unset;
    } options[] = {
        { "key_type", "ON", "" },
        { "default_language", "LANGUAGE", "" },
        { "default_score", "SCORE", "1" },
        { "filter", "FILTER", "" },
        { "language_field", "LANGUAGE_FIELD", "__language" },
        { "score_field", "SCORE_FIELD", "__score" },
        { "payload_field", "PAYLOAD_FIELD", "__payload" },
    };
    uint32_t definition = cli_map_find(info, 0, "index_definition");
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        struct slice value = cli_field(info, definition, options[i].field);
        if (value.size > 0 && !slice_equal(value, slice_from(options[i].unset))) {
            word_add(packed, options[i].option);
            buffer_append_sized(packed, value);
        }
    }
    array_add(packed, "PREFIX", info, cli_map_find(info, definition, "prefixes"));
    array_add(packed, "STOPWORDS", info, cli_map_find(info, 0, "stopwords_list"));
    array_add(packed, NULL, info, cli_map_find(info, 0, "index_options"));
}

/* Converts one attribute of FT.INFO into a SCHEMA field of FT.CREATE.  After the identifier, name
 * and type, a vector's options come as pairs, and other options almost as in FT.CREATE. */
static void attribute_add(struct buffer *packed, const struct cli_reply *info, uint32_t node)
{
    enum { HEAD_NODES = 7 };
    uint32_t at = node + HEAD_NODES;
    uint32_t end = info->nodes[node].end;
    buffer_append_sized(packed, cli_field(info, node, "identifier"));
    word_add(packed, "AS");
    buffer_append_sized(packed, cli_field(info, node, "attribute"));
    buffer_append_sized(packed, cli_field(info, node, "type"));
    if (at + 1 < end && slice_equal_nocase(cli_text(info, at), "algorithm")) {
        uint32_t flags = cli_map_find(info, node, "flags");
        buffer_append_sized(packed, cli_text(info, at + 1));
        at += 2;
        number_add(packed, ((flags > at ? flags - 1 : end) - at) / 2 * 2);
    }
    for (; at < end; at++) {
        struct slice word = cli_text(info, at);
        if (slice_equal_nocase(word, "flags") ||
            (slice_equal_nocase(word, "separator") && at + 1 < end &&
             cli_text(info, at + 1).size == 0)) {
            at++;
        } else {
            buffer_append_sized(packed,
                                slice_equal_nocase(word, "data_type") ? slice_from("TYPE") : word);
        }
    }
}

/* Rebuilds the definition of an index from FT.INFO.  If the server does not describe the index,
 * only its name is recorded. */
static bool info_read(struct source *source, struct slice name)
{
    const struct slice args[] = { slice_from("FT.INFO"), name };
    const struct cli_reply *info = source_try_args(source, args, ARRAY_COUNT(args));
    if (info == NULL) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer packed = { 0 };
    uint32_t attributes = cli_map_find(info, 0, "attributes");
    buffer_append_sized(&packed, name);
    if (attributes != 0) {
        options_add(&packed, info);
        word_add(&packed, "SCHEMA");
        for (uint32_t at = attributes + 1; at < info->nodes[attributes].end;
             at = info->nodes[at].end) {
            attribute_add(&packed, info, at);
        }
    }
    index_note(&source->import->catalog.indexes, buffer_slice(&packed));
    return true;
}

static void name_forget(struct buffer *names, struct slice name)
{
    struct buffer others = { 0 };
    for (struct slice rest = buffer_slice(names), other; rdb_texts_next(&rest, &other);) {
        if (!slice_equal(other, name)) {
            rdb_texts_add(&others, other);
        }
    }
    buffer_free(names);
    *names = others;
}

/* The index of the first definition in a reply to FT._DUMP, after the array's header and the
 * revision. */
enum { DUMP_FIRST_NODE = 2 };

bool cli_indexes_read(struct source *source)
{
    const struct cli_reply *reply = source_try(source, "FT._LIST");
    CLEANUP(buffer_free) struct buffer names = { 0 };
    for (uint32_t at = 1; reply != NULL && at < reply->count; at++) {
        rdb_texts_add(&names, cli_text(reply, at));
    }
    /* FT._LIST is in @admin, but FT._DUMP is not. */
    bool is_denied = reply != NULL && slice_begins(cli_text(reply, 0), "NOPERM ");
    reply = names.size > 0 || is_denied ? source_try(source, "FT._DUMP") : reply;
    if (is_denied && reply != NULL && reply->nodes[0].kind != CLI_ARRAY) {
        printf("not taken: search indexes, which the source does not list (FT._LIST)\n");
    }
    for (uint32_t at = DUMP_FIRST_NODE;
         reply != NULL && reply->nodes[0].kind == CLI_ARRAY && at < reply->count; at++) {
        struct slice packed = index_definition_of(cli_text(reply, at)).packed;
        index_note(&source->import->catalog.indexes, packed);
        name_forget(&names, index_definition_name(packed));
    }
    /* Use FT.INFO for the indexes that FT._DUMP did not return: all of them on a server other than
     * minidb, or else those that the user may not query. */
    bool is_good = reply != NULL;
    struct slice name;
    for (struct slice rest = buffer_slice(&names); is_good && rdb_texts_next(&rest, &name);) {
        is_good = info_read(source, name);
    }
    return is_good;
}

/* ── into the cluster ────────────────────────────────────────────────────────────────────────── */

/* Appends the definitions of the indexes that the target cluster already has to `list`. */
static void present_read(struct cli_load *load, struct buffer *list)
{
    struct slice dump = slice_from("FT._DUMP");
    const struct cli_reply *reply = load_ask(load, 0, &dump, 1);
    for (uint32_t at = DUMP_FIRST_NODE; reply != NULL && at < reply->count; at++) {
        rdb_texts_add(list, index_definition_of(cli_text(reply, at)).packed);
    }
}

/* Creates an index or alias in the cluster.  Returns the error message, which is empty on
 * success. */
static struct slice create(struct cli_load *load, struct slice packed, bool moves_alias)
{
    uint32_t count = 0;
    struct slice *words = cli_index_command(packed, &count);
    words[0] = moves_alias ? slice_from("FT.ALIASUPDATE") : words[0];
    const struct cli_reply *reply = count > 2 ? load_ask(load, 0, words, count) : NULL;
    mem_free(words);
    if (count <= 2) {
        return slice_from("the source does not show its schema");
    }
    return reply != NULL && reply->nodes[0].kind == CLI_ERROR ? cli_text(reply, 0) : slice_from("");
}

/* Recreates the aliases in `present` that pointed to a replaced index, so that they point to
 * `successor`.  Returns the error message, which is empty on success. */
static struct slice aliases_restore(struct cli_load *load, struct slice present,
                                    struct slice successor, struct search_error *error)
{
    struct slice name = index_definition_name(successor);
    struct slice why = slice_from("");
    for (struct slice old; rdb_texts_next(&present, &old);) {
        if (!slice_equal(index_alias_target(old), name)) {
            continue;
        }
        CLEANUP(buffer_free) struct buffer alias = { 0 };
        buffer_append_sized(&alias, index_definition_name(old));
        buffer_append_sized(&alias, is_alias(successor) ? index_alias_target(successor) : name);
        struct slice refusal = create(load, buffer_slice(&alias), /* moves_alias= */ true);
        if (refusal.size > 0) {
            char shown[LOAD_SAMPLE_BYTES * 4];
            load_show_key(index_definition_name(old), shown);
            (void)search_fail(error, "it is defined, but the cluster has lost its alias %s: %.*s",
                              shown, (int)refusal.size, refusal.data);
            why = slice_from(error->text);
        }
    }
    return why;
}

/* Creates an index or alias, replacing an existing one if the options allow it, but never with a
 * definition that would be refused.  Returns the error message, which is empty on success. */
static struct slice index_write(struct cli_load *load, struct slice packed,
                                struct search_error *error)
{
    struct slice why = create(load, packed, /* moves_alias= */ false);
    if (!slice_begins(why, "Index already exists") && !slice_begins(why, "Alias already exists") &&
        !slice_begins(why, "Alias conflicts")) {
        return why;
    }
    CLEANUP(buffer_free) struct buffer present = { 0 };
    CLEANUP(buffer_free) struct buffer found = { 0 };
    present_read(load, &present);
    struct slice theirs = index_copy(&present, index_definition_name(packed), &found)
                              ? buffer_slice(&found)
                              : slice_from("");
    if (load->existing == CLI_EXISTING_KEEP || slice_equal(theirs, packed)) {
        return slice_from("");
    }
    if (load->existing != CLI_EXISTING_REPLACE && !load->is_mirror) {
        return slice_from("the cluster defines it differently; use --replace or --keep");
    }
    if (is_alias(packed) && is_alias(theirs)) {
        return create(load, packed, /* moves_alias= */ true);
    }
    if (!is_alias(packed)) {
        struct search_schema *schema = search_schema_unpack(packed, error);
        if (schema == NULL) {
            return slice_from(error->text);
        }
        search_schema_free(schema);
    }
    const struct slice drop[] = { slice_from(is_alias(theirs) ? "FT.ALIASDEL" : "FT.DROPINDEX"),
                                  index_definition_name(packed) };
    if (load_ask(load, 0, drop, ARRAY_COUNT(drop)) == NULL) {
        return slice_from("");
    }
    why = create(load, packed, /* moves_alias= */ false);
    return why.size > 0 ? why : aliases_restore(load, buffer_slice(&present), packed, error);
}

void cli_indexes_write(struct cli_catalog *catalog, struct cli_load *load,
                       const struct cli_move_options *options)
{
    struct search_error error;
    struct slice packed;
    cli_indexes_sort(&catalog->indexes);
    struct slice rest = buffer_slice(&catalog->indexes);
    catalog->indexes_defined = 0;
    while (cli_move_wants(&options->databases, 0) && load->error->size == 0 &&
           rdb_texts_next(&rest, &packed)) {
        struct slice why = index_write(load, packed, &error);
        size_t before = catalog->left.size;
        char name[LOAD_SAMPLE_BYTES * 4];
        if (why.size == 0) {
            catalog->indexes_defined += !is_alias(packed);
            continue;
        }
        load_show_key(index_definition_name(packed), name);
        buffer_printf(&catalog->left, "not taken: the search %s %s: %.*s\n",
                      is_alias(packed) ? "alias" : "index", name, (int)why.size, why.data);
        if (options->skips_modules) {
            /* With --skip-module-data the index is reported, but does not make the import fail. */
            (void)fwrite(catalog->left.data + before, 1, catalog->left.size - before, stdout);
            catalog->left.size = before;
        }
    }
}

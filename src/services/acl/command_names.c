/*
 * command_names.c — see command_names.h.
 */
#include "services/acl/command_names.h"

#include "base/hmac.h"
#include "base/mem.h"
#include "base/text.h"
#include "services/acl/user.h"
#include "services/common/admin_args.h"
#include "services/table.h"

#include <inttypes.h>

enum naming { NAMING_REAL, NAMING_NEW, NAMING_HIDDEN };

struct new_name {
    const struct command *command;
    /* This owned text is the name in lower case. */
    struct buffer text;
};

struct command_names {
    /* This has an enum naming for each command's id. */
    uint8_t naming[COMMANDS_COUNT];
    /* These are the names of the commands with NAMING_NEW, in no order. */
    struct new_name new_names[COMMANDS_COUNT];
    uint32_t new_count;
    struct buffer cached_tables[2];
};

struct command_names *command_names_new(void)
{
    return mem_zalloc(sizeof(struct command_names));
}

void command_names_free(struct command_names *names)
{
    if (names == NULL) {
        return;
    }
    for (uint32_t i = 0; i < names->new_count; i++) {
        buffer_free(&names->new_names[i].text);
    }
    buffer_free(&names->cached_tables[0]);
    buffer_free(&names->cached_tables[1]);
    mem_free(names);
}

/* ── lookup ──────────────────────────────────────────────────────────────────────────────────── */

static bool is_spelled(const struct buffer *lower, struct slice word)
{
    if (lower->size != word.size) {
        return false;
    }
    /* The loop does not end at a difference, so its time tells nothing about a secret name. */
    bool differs = false;
    for (size_t i = 0; i < word.size; i++) {
        differs |= lower->data[i] != text_lower(word.data[i]);
    }
    return !differs;
}

static const struct command *find_by_new_name(const struct command_names *names, struct slice word)
{
    for (uint32_t i = 0; i < names->new_count; i++) {
        if (is_spelled(&names->new_names[i].text, word)) {
            return names->new_names[i].command;
        }
    }
    return NULL;
}

static bool has_real_name(const struct command_names *names, const struct command *command)
{
    return names->naming[command_container(command)->id] == NAMING_REAL;
}

/* Returns the command that clients call by this word, or NULL. */
static const struct command *find(const struct command_names *names, struct slice word)
{
    const struct command *real = command_lookup(word);
    return real != NULL && has_real_name(names, real) ? real : find_by_new_name(names, word);
}

/* Returns the index of a renamed command in `new_names`. */
static uint32_t new_name_at(const struct command_names *names, const struct command *command)
{
    uint32_t at = 0;
    while (names->new_names[at].command != command) {
        at++;
    }
    return at;
}

bool command_names_hide(const struct command_names *names, const struct command *command)
{
    return names != NULL && names->naming[command_container(command)->id] == NAMING_HIDDEN;
}

struct buffer *command_names_cached_table(struct command_names *names, bool is_resp3)
{
    return &names->cached_tables[is_resp3];
}

/* ── the configuration ───────────────────────────────────────────────────────────────────────── */

/* Handles a line whose first name is that of no command.  A file of Redis may name a command that
 * minidb lacks.  Any other name is refused, since a misspelling would leave a command open.  That
 * includes the dotted names of modules, which Redis refuses in such a line too. */
static bool excuse_unknown(struct slice name, struct buffer *error)
{
    if (name.size > 0 && memchr(name.data, '|', name.size) != NULL) {
        buffer_append_text(error, "a subcommand keeps its name; deny it in the users' rules");
    } else if (command_lookup(name) != NULL) {
        buffer_printf(error, "an earlier line has taken the name '%.*s' away", ADMIN_QUOTED(name));
    } else if (name.size > 0 && name.data[0] != '@' && memchr(name.data, '.', name.size) == NULL &&
               acl_name_is_absent(name)) {
        return true;
    } else {
        buffer_printf(error, "there is no command '%.*s'", ADMIN_QUOTED(name));
    }
    return false;
}

bool command_names_change(struct command_names *names, struct slice name, struct slice new_name,
                          struct buffer *error)
{
    const struct command *command = find(names, name);
    if (command == NULL) {
        return excuse_unknown(name, error);
    }
    const struct command *holder = find(names, new_name);
    if (holder != NULL && holder != command) {
        buffer_printf(error, "the new name already belongs to the command '%s'", holder->name);
        return false;
    }
    if (names->naming[command->id] == NAMING_NEW) {
        struct new_name *old = &names->new_names[new_name_at(names, command)];
        buffer_free(&old->text);
        *old = names->new_names[--names->new_count];
    }
    names->naming[command->id] = new_name.size == 0                    ? NAMING_HIDDEN
                                 : command_lookup(new_name) == command ? NAMING_REAL
                                                                       : NAMING_NEW;
    if (names->naming[command->id] == NAMING_NEW) {
        struct new_name *added = &names->new_names[names->new_count++];
        *added = (struct new_name){ .command = command };
        for (size_t i = 0; i < new_name.size; i++) {
            buffer_append_byte(&added->text, text_lower(new_name.data[i]));
        }
    }
    return true;
}

/* Appends the real names of all commands with this naming, behind `verb` if there are any. */
static void list_write(const struct command_names *names, enum naming naming, const char *verb,
                       struct buffer *out)
{
    for (uint32_t id = 0; names != NULL && id < COMMANDS_COUNT; id++) {
        if (names->naming[id] == naming) {
            buffer_printf(out, "%s %s", verb, command_at(id)->name);
            verb = "";
        }
    }
}

static uint32_t new_names_hash(const struct command_names *names, uint64_t key)
{
    struct buffer all = { 0 };
    for (uint32_t id = 0; id < COMMANDS_COUNT; id++) {
        if (names->naming[id] == NAMING_NEW) {
            uint32_t at = new_name_at(names, command_at(id));
            buffer_append_sized(&all, buffer_slice(&names->new_names[at].text));
        }
    }
    char secret[sizeof(key)];
    uint8_t code[HMAC_BYTES];
    store_u64(secret, key);
    struct hmac *hmac =
        hmac_new(slice_make(secret, sizeof(secret)), slice_from("minidb command names 1"));
    hmac_make(hmac, (struct slice[]){ buffer_slice(&all) }, 1, code);
    hmac_free(hmac);
    buffer_free(&all);
    return load_u32(code);
}

void command_names_describe(const struct command_names *names, uint64_t key, struct buffer *out)
{
    size_t start = out->size;
    list_write(names, NAMING_HIDDEN, "hides", out);
    if (names != NULL && names->new_count > 0) {
        list_write(names, NAMING_NEW, out->size > start ? ", renames" : "renames", out);
        buffer_printf(out, " (%08" PRIx32 ")", new_names_hash(names, key));
    }
    buffer_append_text(out, out->size > start ? "" : "none");
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

struct translation {
    const struct command_names *names;
    struct arena *arena;
    /* This counts the requests that wrap the present one. */
    uint32_t depth;
};

static void request_translate(struct translation translation, uint32_t argc, struct slice *argv);

/* Makes a command's name unknown by adding a zero byte to it.  The text of an error ends at that
 * byte, so each caller reports the name as it does any unknown one. */
static void make_unknown(struct arena *arena, struct slice *word)
{
    char *copy = arena_alloc(arena, word->size + 1);
    slice_copy(copy, *word);
    copy[word->size] = '\0';
    *word = slice_make(copy, word->size + 1);
}

/* Translates one name, and returns its command or NULL. */
static const struct command *name_translate(struct translation translation, struct slice *word)
{
    const struct command *real = command_lookup(*word);
    if (LIKELY(real != NULL && has_real_name(translation.names, real))) {
        return real;
    }
    const struct command *renamed = find_by_new_name(translation.names, *word);
    if (renamed != NULL) {
        *word = slice_from(renamed->name);
    } else if (real != NULL) {
        make_unknown(translation.arena, word);
    }
    return renamed;
}

/* Translates an argument of COMMAND INFO and the like, which may have the form "config|get". */
static void full_name_translate(struct translation translation, struct slice *word)
{
    const char *bar = word->size > 0 ? memchr(word->data, '|', word->size) : NULL;
    if (name_translate(translation, word) != NULL || bar == NULL) {
        return;
    }
    struct slice first = slice_make(word->data, (size_t)(bar - word->data));
    struct slice second = slice_make(bar + 1, word->size - first.size - 1);
    const struct command *real = command_lookup(first);
    const struct command *container = find(translation.names, first);
    if (container == real) {
        return;
    }
    const struct command *row =
        container != NULL ? command_subcommand_lookup(container, second) : NULL;
    if (row != NULL) {
        *word = slice_from(row->full_name);
    } else {
        *word = container != NULL ? slice_from(container->name) : first;
        make_unknown(translation.arena, word);
    }
}

static bool is_change(const struct command *command)
{
    return command != NULL &&
           ((command->flags & COMMAND_WRITE) != 0 || command->id == COMMAND_ID_select);
}

/* Translates the calls of an EXEC (command/multi_exec_encoding.h).  Behind STANDBY APPLY they are
 * the changes of another cluster, which have real names. */
static void calls_translate(struct translation translation, uint32_t argc, struct slice *argv)
{
    bool are_copied = false;
    struct call call;
    for (uint32_t at = 1, number = 0; calls_next(argc, argv, &at, &call); number++) {
        struct slice *words = &argv[at - call.argc];
        if (are_copied && is_change(call.command)) {
            continue;
        }
        bool is_opcode = call.command != NULL && words[0].data[0] == '\0';
        if (is_opcode && !has_real_name(translation.names, call.command)) {
            make_unknown(translation.arena, &words[0]);
            continue;
        }
        if (is_opcode) {
            words[0] = slice_from(command_container(call.command)->name);
        }
        request_translate(translation, call.argc, words);
        const struct command *first = number == 0 ? command_resolve(call.argc, words) : NULL;
        are_copied |= first != NULL && first->run == standby_apply_command;
    }
}

/* Translates the arguments of the subcommands that ask about other commands. */
static void question_translate(struct translation translation, const struct command *container,
                               uint32_t argc, struct slice *argv)
{
    static const struct {
        const char *name;
        /* The arguments from here on are a request, or else a list of names. */
        uint32_t at;
        bool is_request;
    } questions[] = {
        { "acl|dryrun", 3, true },
        { "command|getkeys", 2, true },
        { "command|getkeysandflags", 2, true },
        { "command|docs", 2, false },
        { "command|info", 2, false },
        { "latency|histogram", 2, false },
    };
    const struct command *row = argc > 2 ? command_subcommand_lookup(container, argv[1]) : NULL;
    for (size_t i = 0; row != NULL && i < ARRAY_COUNT(questions); i++) {
        if (strcmp(row->full_name, questions[i].name) != 0) {
            continue;
        }
        if (questions[i].is_request) {
            request_translate(translation, argc - questions[i].at, argv + questions[i].at);
            return;
        }
        uint32_t on_at = (row->flags & COMMAND_FOR_NODES) != 0 ? command_on_at(row, argc, argv) : 0;
        for (uint32_t at = questions[i].at; at < (on_at != 0 ? on_at : argc); at++) {
            full_name_translate(translation, &argv[at]);
        }
    }
}

static void request_translate(struct translation translation, uint32_t argc, struct slice *argv)
{
    const struct command *command = argc > 0 ? name_translate(translation, &argv[0]) : NULL;
    if (command == NULL || ++translation.depth > COMMAND_NESTING_MAX) {
        return;
    }
    uint32_t id = command->id;
    if (id == COMMAND_ID_exec) {
        calls_translate(translation, argc, argv);
    } else if (id == COMMAND_ID_once && command_arity_ok(command, argc)) {
        /* The wrapped command's name is the last word that ONCE requires. */
        uint32_t at = (uint32_t)-command->arity - 1;
        request_translate(translation, argc - at, argv + at);
    } else if (id == COMMAND_ID_acl || id == COMMAND_ID_command || id == COMMAND_ID_latency) {
        question_translate(translation, command, argc, argv);
    }
}

void command_names_translate(const struct command_names *names, struct arena *arena, uint32_t argc,
                             struct slice *argv)
{
    request_translate((struct translation){ .names = names, .arena = arena }, argc, argv);
}

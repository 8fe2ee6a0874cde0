/*
 * script_dictionary.c — see script_dictionary.h.
 */
#include "wire/script_dictionary.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/shared_buffer.h"
#include "base/wire_reader.h"
#include "services/catalog/inline_script_encoding.h"
#include "services/table.h"

enum { MARK_BYTES = 2, NOT_KEPT = DICTIONARY_TEXTS_MAX };

void dictionary_clear(struct dictionary *dictionary)
{
    for (uint32_t i = 0; i < DICTIONARY_TEXTS_MAX; i++) {
        spool_drop(dictionary->texts[i]);
    }
    *dictionary = (struct dictionary){ .generation = dictionary->generation + 1 };
}

static void text_put(struct dictionary *dictionary, uint32_t number, struct slice text)
{
    ASSERT(number < DICTIONARY_TEXTS_MAX && dictionary->texts[number] == NULL);
    char *copy = memcpy(mem_alloc(text.size), text.data, text.size);
    dictionary->texts[number] =
        spool_new(&(struct buffer){ .data = copy, .size = text.size, .capacity = text.size });
    dictionary->count++;
    dictionary->bytes += text.size;
}

/* Returns a stored script text for use as an argument of the forwarded command `call`.  A copy of
 * the call shares its first text by reference, so only further texts count towards its size. */
static struct slice text_lend(struct spool *text, struct forward_wire_call *call)
{
    call->spool = call->spool != NULL ? call->spool : text;
    call->bytes += call->spool != text ? text->bytes.size : 0;
    return buffer_slice(&text->bytes);
}

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns the text's number in the dictionary, adding it if necessary.  Texts begin with their
 * SHA-1, so most comparisons end early.  Only revisions of one function differ late, and the newest
 * is tried first. */
static uint32_t number_of(struct dictionary *dictionary, size_t limit_bytes, struct slice text)
{
    for (uint32_t i = dictionary->count; i-- > 0;) {
        if (slice_equal(buffer_slice(&dictionary->texts[i]->bytes), text)) {
            return i;
        }
    }
    if (dictionary->count == DICTIONARY_TEXTS_MAX || dictionary->bytes + text.size > limit_bytes) {
        dictionary_clear(dictionary);
    }
    text_put(dictionary, dictionary->count, text);
    return dictionary->count - 1;
}

static bool has_code(const struct call *call, size_t limit_bytes)
{
    return call->command != NULL && call->argc > 1 &&
           (call->command->run == evalsha_command || call->command->run == fcall_command) &&
           call->argv[1].size >= DICTIONARY_TEXT_BYTES_MIN &&
           call->argv[1].size <= limit_bytes / 2 && catalog_is_attached(call->argv[1]);
}

/* Returns the index of the next argument of an EVALSHA or FCALL to which the script's code was
 * attached for forwarding, or 0 if there is none.  Start with *at set to 1. */
static uint32_t code_next(const struct call *whole, size_t limit_bytes, uint32_t *at)
{
    if (whole->command->id != COMMAND_ID_exec) {
        return (*at)++ == 1 && has_code(whole, limit_bytes) ? 1 : 0;
    }
    for (struct call call; calls_next(whole->argc, whole->argv, at, &call);) {
        if (has_code(&call, limit_bytes)) {
            return (uint32_t)(call.argv + 1 - whole->argv);
        }
    }
    return 0;
}

struct references *references_take(struct dictionary *dictionary, size_t limit_bytes,
                                   const struct command *command, uint32_t argc,
                                   const struct slice *argv, struct slice **out_argv)
{
    ASSERT(limit_bytes <= DICTIONARY_BYTES_MAX);
    /* This upper bound for the number of arguments with attached script code needs no command
     * lookups, so most transactions are spared those. */
    uint32_t most = 0;
    for (uint32_t i = 1; i < argc; i++) {
        most += argv[i].size >= DICTIONARY_TEXT_BYTES_MIN && catalog_is_attached(argv[i]);
    }
    const struct call whole = { .command = command, .argc = argc, .argv = argv };
    uint32_t at = 1;
    uint32_t argument = most > 0 ? code_next(&whole, limit_bytes, &at) : 0;
    if (argument == 0) {
        return NULL;
    }
    struct references *taken = mem_alloc(sizeof(*taken) + most * sizeof(struct reference));
    *taken = (struct references){ .wire_bytes = MARK_BYTES + 2 * VARINT_BYTES_MAX };
    *out_argv = memcpy(mem_alloc(argc * sizeof(*argv)), argv, argc * sizeof(*argv));
    for (; argument != 0; argument = code_next(&whole, limit_bytes, &at)) {
        uint32_t number = number_of(dictionary, limit_bytes, argv[argument]);
        taken->items[taken->count++] =
            (struct reference){ argument, number, spool_share(dictionary->texts[number]) };
        taken->wire_bytes += 3 * (size_t)VARINT_BYTES_MAX + argv[argument].size;
        (*out_argv)[argument].size = 0;
    }
    return taken;
}

void references_free(struct references *references)
{
    for (uint32_t i = 0; i < references->count; i++) {
        spool_drop(references->items[i].text);
    }
    mem_free(references);
}

struct spool *references_restore(const struct references *references, struct slice *argv,
                                 size_t *bytes)
{
    struct forward_wire_call call = { .bytes = *bytes };
    for (uint32_t i = 0; i < references->count; i++) {
        argv[references->items[i].argument] = text_lend(references->items[i].text, &call);
    }
    *bytes = call.bytes;
    return call.spool;
}

/* Writes the call with the arguments empty that the references have, and returns its end. */
static char *rest_write(const struct call *call, const struct references *references, char *to)
{
    size_t bytes = call->argc * sizeof(struct slice);
    struct slice *rest = memcpy(mem_alloc(bytes), call->argv, bytes);
    for (uint32_t i = 0; i < references->count; i++) {
        rest[references->items[i].argument].size = 0;
    }
    forward_wire_call_write(call->command, call->argc, rest, to);
    to += forward_wire_call_size(call->command, call->argc, rest);
    mem_free(rest);
    return to;
}

size_t dictionary_call_write(const struct dictionary *dictionary, struct dictionary_sent *sent,
                             const struct call *call, const struct references *references, char *to)
{
    if (sent->generation != dictionary->generation) {
        *sent = (struct dictionary_sent){ .generation = dictionary->generation };
    }
    memset(to, 0, MARK_BYTES);
    char *at = varint_write(rest_write(call, references, to + MARK_BYTES), dictionary->generation);
    at = varint_write(at, references->count);
    for (uint32_t i = 0; i < references->count; i++) {
        const struct reference *item = &references->items[i];
        bool is_current = dictionary->texts[item->number] == item->text;
        size_t size = is_current && sent->has[item->number] ? 0 : item->text->bytes.size;
        sent->has[item->number] |= is_current;
        at = varint_write(at, item->argument);
        at = varint_write(at, is_current ? item->number : NOT_KEPT);
        at = varint_write(at, size);
        memcpy(at, item->text->bytes.data, size);
        at += size;
    }
    return (size_t)(at - to);
}

/* ── receiving ───────────────────────────────────────────────────────────────────────────────── */

/* Decodes one script text, or a reference to a known text, and returns the text.  Returns an empty
 * slice if the input is malformed. */
static struct slice text_read(struct dictionary *dictionary, struct wire *wire,
                              struct forward_wire_call *call)
{
    uint32_t number = wire_below(wire, NOT_KEPT + 1);
    struct slice text = wire_text(wire);
    if (number == NOT_KEPT) {
        call->bytes += text.size;
        return text;
    }
    if (wire->has_failed || (text.size > 0) != (dictionary->texts[number] == NULL) ||
        dictionary->bytes + text.size > DICTIONARY_BYTES_MAX) {
        return slice_from("");
    }
    if (text.size > 0) {
        text_put(dictionary, number, text);
    }
    return text_lend(dictionary->texts[number], call);
}

bool dictionary_call_read(struct dictionary *dictionary, struct slice *left,
                          struct command_args *args, struct forward_wire_call *out)
{
    struct wire wire = wire_of(*left);
    (void)wire_bytes(&wire, MARK_BYTES);
    if (!forward_wire_call_read(&wire.left, args, out)) {
        return false;
    }
    uint64_t generation = wire_number(&wire);
    if (generation != dictionary->generation) {
        dictionary_clear(dictionary);
        dictionary->generation = generation;
    }
    size_t bytes = 0;
    for (uint32_t count = wire_below(&wire, out->argc); count > 0; count--) {
        struct slice *argument = &args->argv[wire_below(&wire, out->argc)];
        struct slice text = text_read(dictionary, &wire, out);
        bytes += text.size;
        if (text.size == 0 || argument->size > 0 || bytes > DICTIONARY_CALL_BYTES_MAX) {
            return false;
        }
        *argument = text;
    }
    *left = wire.left;
    return !wire.has_failed;
}

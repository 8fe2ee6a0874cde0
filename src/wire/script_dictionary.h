/*
 * script_dictionary.h — sends the code of a script over a link only once, however many forwarded
 * calls have it attached.
 *
 * A node numbers the arguments with attached code (services/catalog/inline_script_encoding.h) that
 * it forwards.  These texts are its *dictionary*.  The first call that needs a text on a link
 * carries it, and the receiver keeps it for that link.  Later calls carry only the number.  A link
 * loses nothing and keeps its order, so the receiver has every text that is referred to, and never
 * has to ask.
 *
 * Texts are compared byte by byte, so a request arrives exactly as it was.  The dictionary knows
 * nothing of SCRIPT FLUSH, revisions, leaders or groups.  When it is full it is emptied, and begins
 * its next *generation*.  Each receiver follows with the next call.
 *
 *   in the place of a call (forward_wire.h):
 *     u8 0, u8 0, the call with those arguments empty, varint generation, varint count,
 *     and for each  varint argument, varint number, varint size and text (size 0: the link has it)
 *
 * A text with the number DICTIONARY_TEXTS_MAX is not kept.  The reader accepts untrusted bytes.
 */
#pragma once

#include "base/limits.h"
#include "wire/forward_wire.h"

struct call;

/* A numbered set of script texts that forwarded calls refer to.  A zeroed struct is an empty
 * dictionary. */
struct dictionary {
    uint64_t generation;
    uint32_t count;
    size_t bytes;
    /* Counted references to the script texts, indexed by number.  A receiver has NULL for the texts
     * that it has not been sent. */
    struct spool *texts[DICTIONARY_TEXTS_MAX];
};

void dictionary_clear(struct dictionary *dictionary);

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

/* Records which of the numbered script texts (struct dictionary) were already sent over one
 * connection to another node.  A zeroed struct means none. */
struct dictionary_sent {
    uint64_t generation;
    bool has[DICTIONARY_TEXTS_MAX];
};

/* The script texts that were taken out of one call's arguments.  They stay valid after the
 * dictionary has been cleared. */
struct references {
    uint32_t count;
    /* The most bytes that these references add to the encoded call. */
    size_t wire_bytes;
    struct reference {
        uint32_t argument, number;
        /* A counted reference to the script's text. */
        struct spool *text;
    } items[];
};

/* Moves the script code attached to a forwarded command into `dictionary`, the numbered texts that
 * are sent only once per connection, which holds at most `limit_bytes`.  Returns NULL if there is
 * no such code.  Otherwise *out_argv has the remaining arguments, and the caller frees it. */
struct references *references_take(struct dictionary *dictionary, size_t limit_bytes,
                                   const struct command *command, uint32_t argc,
                                   const struct slice *argv, struct slice **out_argv);
void references_free(struct references *references);
/* Lets the arguments that references_take has emptied point to their texts.  Returns the spool in
 * which the first text lies, and adds the sizes of the others to *bytes. */
struct spool *references_restore(const struct references *references, struct slice *argv,
                                 size_t *bytes);

/* Encodes a call whose texts the references have, and returns its size.  That is at most the size
 * of the call without them, plus references->wire_bytes.  The bytes must then be sent, because the
 * texts are marked as sent on this connection. */
size_t dictionary_call_write(const struct dictionary *dictionary, struct dictionary_sent *sent,
                             const struct call *call, const struct references *references,
                             char *to);

/* ── receiving ───────────────────────────────────────────────────────────────────────────────── */

static inline bool dictionary_call_is_next(struct slice left)
{
    return left.size > 1 && left.data[0] == 0 && left.data[1] == 0;
}
/* Decodes a call with dictionary references, like forward_wire_call_read.  Every such call of a
 * link must be read, even if it is then refused.  The arguments also point into the dictionary,
 * until the next call is read. */
[[nodiscard]] bool dictionary_call_read(struct dictionary *dictionary, struct slice *left,
                                        struct command_args *args, struct forward_wire_call *out);

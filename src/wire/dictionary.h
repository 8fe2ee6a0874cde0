/*
 * dictionary.h — the code of scripts crosses a link once, however many calls have it attached.
 *
 * A node numbers the arguments with attached code (services/catalog/attached.h) that it forwards:
 * that is its *dictionary*.  The first call that needs one on a link carries its text, and the
 * receiver keeps that for the link.  Later calls carry the number.  A link loses nothing and keeps
 * its order, so the receiver has every text that is referred to, and never has to ask.
 *
 * Texts are compared byte by byte, so a request arrives exactly as it was.  The dictionary knows
 * nothing of SCRIPT FLUSH, revisions, leaders or groups.  When it is full it is emptied, and begins
 * its next *generation*; each receiver follows with the next call.
 *
 *   in the place of a call (forward_wire.h), from cluster version 0.5 on:
 *     u8 0, u8 0, the call with those arguments empty, varint generation, varint count,
 *     and for each  varint argument, varint number, varint size and text (size 0: the link has it)
 *
 * A text with the number DICTIONARY_TEXTS_MAX is not kept.  The reader takes untrusted bytes.
 */
#pragma once

#include "base/limits.h"
#include "wire/forward_wire.h"

/* Zeroed, it is empty. */
struct dictionary {
    uint64_t generation;
    uint32_t count;
    size_t bytes;
    struct spool *texts[DICTIONARY_TEXTS_MAX]; /* shares; a receiver's has gaps */
};

void dictionary_clear(struct dictionary *dictionary);

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

/* What a link has carried.  Zeroed, that is nothing. */
struct dictionary_sent {
    uint64_t generation;
    bool has[DICTIONARY_TEXTS_MAX];
};

/* The arguments that were taken out of a call.  They outlast their generation. */
struct references {
    uint32_t count;
    size_t wire_bytes; /* that they add to the call, at most */
    struct reference {
        uint32_t argument, number;
        struct spool *text; /* a share */
    } items[];
};

/* Takes attached code out of a call and into the dictionary, which holds at most `limit_bytes`.
 * NULL: nothing was taken.  Otherwise *out_argv has what remains, and the caller frees it. */
struct references *references_take(struct dictionary *dictionary, size_t limit_bytes,
                                   const struct command *command, uint32_t argc,
                                   const struct slice *argv, struct slice **out_argv);
void references_free(struct references *references);
/* Puts them back into the call, which was read into `args`. */
void references_restore(const struct references *references, struct command_args *args,
                        struct forward_wire_call *call);

/* As forward_wire_request_write, with up to references->wire_bytes more.  They must be sent. */
size_t dictionary_request_write(const struct dictionary *dictionary, struct dictionary_sent *sent,
                                const struct forward_wire_request *request, struct slice call,
                                const struct references *references, char *to);

/* ── receiving ───────────────────────────────────────────────────────────────────────────────── */

static inline bool dictionary_call_is_next(struct slice left)
{
    return left.size > 1 && left.data[0] == 0 && left.data[1] == 0;
}
/* As forward_wire_call_read, for every such call of a link, even one that is then refused.  The
 * arguments also borrow from the link's dictionary, until the next call is read. */
MUST_USE bool dictionary_call_read(struct dictionary *dictionary, struct slice *left,
                                   struct command_args *args, struct forward_wire_call *out);

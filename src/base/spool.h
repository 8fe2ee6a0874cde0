/*
 * spool.h — the bytes of a request that is too large to be copied, shared by all who keep it.
 *
 * Copying half a gigabyte would stop the loop.  So the buffer in which such a request has arrived
 * is handed on, and its arguments stay where they are.  The code that many forwarded calls have in
 * common is shared in the same way (wire/dictionary.h).
 */
#pragma once

#include "base/buffer.h"

struct spool {
    uint32_t refs;
    struct buffer bytes; /* owned */
};

/* Takes over the buffer's memory, and leaves it empty.  With one reference, the caller's. */
struct spool *spool_new(struct buffer *bytes);
/* NULL is allowed in all of these. */
struct spool *spool_share(struct spool *spool);
void spool_drop(struct spool *spool);

static inline bool spool_holds(const struct spool *spool, struct slice text)
{
    return spool != NULL && (uintptr_t)text.data - (uintptr_t)spool->bytes.data < spool->bytes.size;
}

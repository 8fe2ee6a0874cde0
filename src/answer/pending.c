/*
 * pending.c — see pending.h.
 *
 * The ring doubles when it is full and never shrinks: what may be under way is bounded elsewhere.
 */
#include "answer/pending.h"

#include "base/assert.h"
#include "base/mem.h"

enum {
    PENDING_FIRST = 16, /* slots of a ring at first: there is one for every group */
    SPARE_BYTES = 256,
    SPARES_MAX = 1024,
};

/* ── late requests ───────────────────────────────────────────────────────────────────────────── */

struct late_request *late_request_new(const struct asker *asker, const struct command *command,
                                      uint32_t argc, const struct slice *argv)
{
    return late_request_share(asker, command, argc, argv, /* spool= */ NULL);
}

size_t argv_copy_size(uint32_t argc, const struct slice *argv, const struct spool *spool)
{
    size_t bytes = argc * sizeof(struct slice);
    for (uint32_t i = 0; i < argc; i++) {
        bytes += spool_holds(spool, argv[i]) ? 0 : argv[i].size;
    }
    return bytes;
}

struct slice *argv_copy(void *room, uint32_t argc, const struct slice *argv,
                        const struct spool *spool)
{
    struct slice *copy = room;
    char *to = (char *)(copy + argc);
    for (uint32_t i = 0; i < argc; i++) {
        if (spool_holds(spool, argv[i])) {
            copy[i] = argv[i];
            continue;
        }
        copy[i] = slice_make(to, argv[i].size);
        slice_copy(to, argv[i]);
        to += argv[i].size;
    }
    return copy;
}

static size_t late_bytes(uint32_t argc, const struct slice *argv, const struct spool *spool)
{
    return sizeof(struct late_request) + argv_copy_size(argc, argv, spool);
}

static struct late_request *late_fill(struct late_request *late, const struct asker *asker,
                                      const struct command *command, uint32_t argc,
                                      const struct slice *argv, struct spool *spool)
{
    *late = (struct late_request){ .asker = *asker, .command = command, .argc = argc };
    late->argv = argv_copy(late + 1, argc, argv, spool);
    late->spool = spool_share(spool);
    return late;
}

struct late_request *late_request_share(const struct asker *asker, const struct command *command,
                                        uint32_t argc, const struct slice *argv,
                                        struct spool *spool)
{
    return late_fill(mem_alloc(late_bytes(argc, argv, spool)), asker, command, argc, argv, spool);
}

void late_request_free(struct late_request *late)
{
    spool_drop(late != NULL ? late->spool : NULL);
    mem_free(late);
}

struct late_request *late_spares_take(struct late_spares *spares, const struct asker *asker,
                                      const struct command *command, uint32_t argc,
                                      const struct slice *argv)
{
    if (late_bytes(argc, argv, /* spool= */ NULL) > SPARE_BYTES) {
        return late_request_new(asker, command, argc, argv);
    }
    struct late_request *late = spares->first;
    if (late != NULL) {
        spares->first = late->next;
        spares->count--;
    } else {
        late = mem_alloc(SPARE_BYTES);
    }
    late_fill(late, asker, command, argc, argv, /* spool= */ NULL)->is_spare = true;
    return late;
}

void late_spares_give(struct late_spares *spares, struct late_request *late)
{
    if (!late->is_spare || spares->count == SPARES_MAX) {
        late_request_free(late);
        return;
    }
    late->next = spares->first;
    spares->first = late;
    spares->count++;
}

void late_spares_free(struct late_spares *spares)
{
    for (; spares->count > 0; spares->count--) {
        struct late_request *late = spares->first;
        spares->first = late->next;
        late_request_free(late);
    }
}

/* ── the queue ───────────────────────────────────────────────────────────────────────────────── */

void pending_grow(struct pending_queue *queue)
{
    uint32_t capacity = queue->capacity == 0 ? PENDING_FIRST : queue->capacity * 2;
    ASSERT(capacity > queue->capacity);
    struct pending *items = mem_alloc(capacity * sizeof(*items));
    for (uint64_t at = queue->head; at != queue->tail; at++) {
        items[at & (capacity - 1)] = *pending_at(queue, at);
    }
    mem_free(queue->items);
    queue->items = items;
    queue->capacity = capacity;
}

uint64_t pending_queue_bytes(const struct pending_queue *queue)
{
    uint64_t bytes = 0;
    for (uint64_t at = queue->head; at != queue->tail; at++) {
        const struct pending *pending = pending_at(queue, at);
        if (pending->kind == PENDING_READ && pending->read != NULL) {
            bytes += late_bytes(pending->read->argc, pending->read->argv, /* spool= */ NULL);
        } else if (pending->kind == PENDING_EFFECTS || pending->kind == PENDING_ANSWER) {
            bytes += pending->answer->capacity;
        }
        if (pending->sent != NULL) {
            bytes += late_bytes(pending->sent->argc, pending->sent->argv, /* spool= */ NULL);
        }
    }
    return bytes;
}

void pending_free(const struct pending *pending)
{
    if (pending->sent != NULL) {
        late_request_free(pending->sent);
    }
    switch (pending->kind) {
    case PENDING_READ:
        late_request_free(pending->read);
        break;
    case PENDING_EFFECTS:
    case PENDING_ANSWER:
        buffer_free(pending->answer);
        mem_free(pending->answer);
        break;
    case PENDING_WRITE:
        mem_free(pending->typed);
        break;
    }
}

void pending_queue_deinit(struct pending_queue *queue)
{
    for (uint64_t at = queue->head; at != queue->tail; at++) {
        const struct pending *pending = pending_at(queue, at);
        answer_drop(pending->kind == PENDING_READ ? &pending->read->asker : &pending->asker);
        pending_free(pending);
    }
    mem_free(queue->items);
    *queue = (struct pending_queue){ 0 };
}

/*
 * readouts.c — see readouts.h.
 */
#include "storage/snapshot/readouts.h"

#include "base/assert.h"
#include "storage/kv/kv_store.h"

#include <stddef.h>

/* Whoever reads it has asked for nothing for so long that he may be gone. */
static bool is_idle(const struct readout *readout, uint64_t now_ms, uint64_t ms)
{
    /* A clock that was set back looks like a long time, too. */
    return now_ms - readout->used_ms > ms;
}

/* A place for the partition; NULL: others are being read, or this one is. */
static struct readout *place_for(struct readouts *readouts, uint32_t partition, uint64_t now_ms)
{
    struct readout *place = NULL;
    for (uint32_t i = 0; i < READOUTS_MAX; i++) {
        struct readout *readout = &readouts->all[i];
        bool is_free = readout->view == NULL || is_idle(readout, now_ms, READOUT_LEFT_MS);
        if (readout->view != NULL && readout->partition == partition) {
            return is_free ? readout : NULL;
        }
        place = is_free && (place == NULL || readout->view == NULL) ? readout : place;
    }
    return place;
}

struct readout *readout_begin(struct readouts *readouts, struct kv *kv, uint32_t partition,
                              uint64_t ticket, uint64_t now_ms)
{
    struct readout *place = place_for(readouts, partition, now_ms);
    if (place == NULL) {
        return NULL;
    }
    if (place->view != NULL) {
        readout_end(readouts, place);
    }
    *place = (struct readout){
        .view = kv_view_begin(kv),
        .ticket = ticket != 0 ? ticket : 1,
        .used_ms = now_ms,
        .partition = partition,
    };
    readouts->count += 1;
    return place;
}

struct readout *readout_find(struct readouts *readouts, uint64_t ticket, uint64_t piece)
{
    for (uint32_t i = 0; i < READOUTS_MAX; i++) {
        struct readout *readout = &readouts->all[i];
        if (readout->view != NULL && readout->ticket == ticket) {
            return readout->piece == piece ? readout : NULL;
        }
    }
    return NULL;
}

void readout_end(struct readouts *readouts, struct readout *readout)
{
    ASSERT(readout->view != NULL);
    kv_view_end(readout->view);
    *readout = (struct readout){ 0 };
    readouts->count -= 1;
}

void readouts_expire(struct readouts *readouts, uint64_t now_ms)
{
    for (uint32_t i = 0; i < READOUTS_MAX && readouts->count > 0; i++) {
        struct readout *readout = &readouts->all[i];
        if (readout->view != NULL && (is_idle(readout, now_ms, READOUT_IDLE_MS) ||
                                      kv_view_kept_bytes(readout->view) > READOUT_KEPT_BYTES_MAX)) {
            readout_end(readouts, readout);
        }
    }
}

void readouts_end(struct readouts *readouts)
{
    for (uint32_t i = 0; i < READOUTS_MAX; i++) {
        if (readouts->all[i].view != NULL) {
            readout_end(readouts, &readouts->all[i]);
        }
    }
}

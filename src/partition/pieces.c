/*
 * pieces.c — see pieces.h.
 */
#include "partition/pieces.h"

#include "base/assert.h"
#include "base/mem.h"

enum {
    WHOLE_BYTES_MAX = 6 << 20, /* of one append, beside the heads of its records */
    STEP_BYTES = 4 << 20,      /* and one piece more */
    SMALL_BODY_BYTES = 128,    /* stays as it is, also in all partitions at once */
    STEP_RECORDS_MAX = 1024,
};

struct pieces {
    struct shard *shard;
    struct change_listener listener;
    uint32_t first, width; /* the group's partitions */
    bool is_void;
    uint32_t at; /* the part that is being logged, and how many of its pieces have been */
    uint32_t logged;
    uint32_t count;
    struct effects_part *parts; /* owned; behind its last piece a body is what applies them */
    uint32_t *counts;           /* owned: of each part's pieces */
};

bool pieces_are_needed(const struct effects *effects, size_t answers_bytes)
{
    size_t bytes = answers_bytes;
    for (uint32_t i = 0; i < effects->count; i++) {
        bytes += effects->parts[i].body.size;
    }
    return bytes > WHOLE_BYTES_MAX &&
           feature_is_on(effects->keyspace->cluster_version, FEATURE_SMALL_EFFECTS);
}

static void on_change(void *context, const struct key_change *change)
{
    struct pieces *pieces = context;
    pieces->is_void |= change->partition - pieces->first < pieces->width;
}

static void hold(const struct pieces *pieces, bool is_held)
{
    for (uint32_t i = 0; i < pieces->width; i++) {
        pieces->shard->groups[pieces->first + i].has_pieces = is_held;
    }
}

struct pieces *pieces_begin(struct shard *shard, struct effects *effects)
{
    struct pieces *pieces = mem_alloc(sizeof(*pieces));
    *pieces = (struct pieces){
        .shard = shard,
        .listener = { .on_change = on_change, .context = pieces },
        .first = effects->range.first,
        .width = effects->range.count != 0 ? effects->range.count : shard->keyspace.count,
        .count = effects->count,
        .parts = mem_alloc(effects->count * sizeof(effects->parts[0])),
        .counts = mem_zalloc(effects->count * sizeof(uint32_t)),
    };
    for (uint32_t i = 0; i < effects->count; i++) {
        pieces->parts[i] = effects->parts[i];
        effects->parts[i].body = (struct buffer){ 0 };
        size_t size = pieces->parts[i].body.size;
        if (size > SMALL_BODY_BYTES) {
            pieces->counts[i] = (uint32_t)((size + EFFECTS_PIECE_BYTES - 1) / EFFECTS_PIECE_BYTES);
        }
    }
    changes_listen(&shard->keyspace.changes, &pieces->listener);
    hold(pieces, /* is_held= */ true);
    return pieces;
}

void pieces_end(struct pieces *pieces)
{
    hold(pieces, /* is_held= */ false);
    changes_unlisten(&pieces->shard->keyspace.changes, &pieces->listener);
    for (uint32_t i = 0; i < pieces->count; i++) {
        buffer_free(&pieces->parts[i].body);
    }
    mem_free(pieces->parts);
    mem_free(pieces->counts);
    mem_free(pieces);
}

/* Appends the next piece to `bodies`; false: there are no more. */
static bool piece_take(struct pieces *pieces, struct buffer *bodies, uint32_t *out_partition)
{
    while (pieces->at < pieces->count && pieces->logged == pieces->counts[pieces->at]) {
        pieces->at += 1;
        pieces->logged = 0;
    }
    if (pieces->at == pieces->count) {
        return false;
    }
    struct buffer *body = &pieces->parts[pieces->at].body;
    size_t offset = (size_t)pieces->logged * EFFECTS_PIECE_BYTES;
    size_t left = body->size - offset;
    struct slice piece =
        slice_make(body->data + offset, left < EFFECTS_PIECE_BYTES ? left : EFFECTS_PIECE_BYTES);
    effect_append_piece(bodies, pieces->logged++, piece, pieces->shard->now_ms);
    if (piece.size == left) {
        buffer_free(body);
        effect_append_pieces(body, pieces->logged);
    }
    *out_partition = pieces->parts[pieces->at].partition;
    return true;
}

/* A replica that lacks one could not go on. */
static bool are_all_there(const struct pieces *pieces)
{
    for (uint32_t i = 0; i < pieces->count; i++) {
        const struct kv *kv = pieces->shard->keyspace.partitions[pieces->parts[i].partition];
        for (uint32_t number = 0; number < pieces->counts[i]; number++) {
            char room[PIECE_KEY_BYTES];
            struct slice key = database_piece_key(room, number);
            if (kv_peek(kv, key, kv_hash(kv, key)) == NULL) {
                return false;
            }
        }
    }
    return true;
}

enum pieces_state pieces_step(struct pieces *pieces, struct replica *replica)
{
    if (pieces->is_void || aof_is_full(pieces->shard->aof)) {
        return PIECES_VOID;
    }
    struct effect_record *records = mem_alloc(STEP_RECORDS_MAX * sizeof(*records));
    struct buffer bodies = { 0 };
    uint32_t count = 0;
    uint32_t partition = 0;
    for (size_t before = 0;
         count < STEP_RECORDS_MAX && before < STEP_BYTES && piece_take(pieces, &bodies, &partition);
         before = bodies.size) {
        records[count++] =
            (struct effect_record){ partition, NULL, { NULL, bodies.size - before } };
    }
    for (size_t i = 0, at = 0; i < count; at += records[i++].body.size) {
        records[i].body.data = bodies.data + at;
    }
    bool is_good = count > 0
                       ? shard_propose_effects(pieces->shard, replica, records, count) == PROPOSE_OK
                       : are_all_there(pieces);
    buffer_free(&bodies);
    mem_free(records);
    return !is_good ? PIECES_VOID : count > 0 ? PIECES_GO_ON : PIECES_APPLIED;
}

uint32_t pieces_parts(const struct pieces *pieces, const struct effects_part **out)
{
    ASSERT(pieces->at == pieces->count);
    *out = pieces->parts;
    return pieces->count;
}

/*
 * store.h — the inside of struct vectors: a vertex for each distinct vector, and who owns it.
 *
 * Vertices and references are numbered from 1, and 0 is none.  A pause may free a vertex
 * or reuse its number, so only numbers are kept across one.
 *
 * Lists and owners fill a gap with their last item.  Whoever reads them from the end therefore
 * misses nothing in a pause, but may see an item twice.
 */
#pragma once

#include "base/prng.h"
#include "search/room.h"
#include "search/vector/space.h"

struct vertex_owner {
    uint32_t id;
    uint32_t reference;
};

struct vertex {
    void *numbers; /* NULL: the vertex is free */
    double scale;
    uint32_t *links; /* for each level a count and its vertices; NULL outside the graph */
    union {
        struct vertex_owner owner;   /* while owner_shift is 0 */
        struct vertex_owner *owners; /* room for 1 << owner_shift */
    };
    uint32_t owner_count; /* 0: a tombstone, which searches still pass through */
    uint32_t position;    /* in its list */
    uint32_t next;        /* in its bucket, or among the free */
    uint32_t hash;
    uint8_t owner_shift;
    uint8_t level;
    bool is_linked; /* which list has it */
    bool is_marked; /* a tombstone that the current sweep will free */
};

struct vertex_list {
    struct room_array items;
    uint32_t count;
};

enum vectors_sweep {
    VECTORS_SWEEP_NONE,
    VECTORS_SWEEP_MARK,
    VECTORS_SWEEP_REPAIR,
    VECTORS_SWEEP_FREE
};

struct vectors {
    struct vectors_options options;
    struct space space;
    uint64_t bytes;

    struct room_array vertices;
    uint32_t last_vertex, free_vertex;
    struct vertex_list unlinked, linked;
    struct room_array buckets; /* linear hashing, with last_vertex buckets */

    struct room_array references;       /* from an id to each of its vertices */
    struct room_array first_references; /* by id */
    uint32_t last_reference, free_reference;
    uint32_t reference_count, id_count;

    struct prng prng;
    uint32_t entry; /* of the graph: a vertex of the highest level */
    uint32_t tombstones;
    enum vectors_sweep sweep;
    uint32_t sweep_left;  /* positions in `linked` */
    uint32_t sweep_entry; /* the highest vertex so far that stays */
    uint32_t sweeps;      /* how many have reached VECTORS_SWEEP_FREE */
};

static inline struct vertex *vertex_at(const struct vectors *vectors, uint32_t number)
{
    return room_at(&vectors->vertices, number, sizeof(struct vertex));
}

static inline uint32_t vertex_list_at(const struct vertex_list *list, uint32_t position)
{
    return *room_u32(&list->items, position);
}

static inline struct space_point vertex_point(const struct vertex *vertex)
{
    return (struct space_point){ vertex->numbers, vertex->scale };
}

static inline struct vertex_owner *vertex_owners(struct vertex *vertex)
{
    return vertex->owner_shift == 0 ? &vertex->owner : vertex->owners;
}

static inline uint32_t vertex_links_max(const struct vectors *vectors, uint32_t level)
{
    return level == 0 ? 2 * vectors->options.m : vectors->options.m;
}

/* Where a level begins in `links`. */
static inline size_t vertex_links_offset(const struct vectors *vectors, size_t level)
{
    return level == 0 ? 0 : vectors->options.m + level * (1 + vectors->options.m);
}

/* Gives it empty links.  From then on it outlasts its owners, as a tombstone. */
void vertex_begin_links(struct vectors *vectors, uint32_t number, uint8_t level);
/* Undoes that, before any link leads to it. */
void vertex_cancel_links(struct vectors *vectors, uint32_t number);
void vertex_set_linked(struct vectors *vectors, uint32_t number);
/* It has no owner, and no link leads to it. */
void vertex_free(struct vectors *vectors, uint32_t number);

/* One of the id's vertices, or 0. */
uint32_t vertex_of_id(const struct vectors *vectors, uint32_t id);
/* The distance to the nearest vector of the id.  Returns how many it has. */
uint32_t vectors_nearest_of_id(const struct vectors *vectors, uint32_t id, struct space_point point,
                               double *out);

/*
 * beam.h — the beam search of HNSW (Malkov and Yashunin, 2018), a level at a time from the top.
 */
#pragma once

#include "search/vector/ranking.h"
#include "search/vector/store.h"

/* Numbers below a bound. */
struct visited {
    uint64_t *words;
    size_t bound;
};

static inline struct visited visited_make(size_t bound)
{
    return (struct visited){ mem_zalloc((bound / 64 + 1) * sizeof(uint64_t)), bound };
}

/* False: it was there, or is beyond the bound, and so newer than the search. */
static inline bool visited_add(struct visited *visited, uint32_t number)
{
    if (UNLIKELY(number >= visited->bound)) {
        return false;
    }
    uint64_t word = visited->words[number / 64];
    visited->words[number / 64] = word | UINT64_C(1) << number % 64;
    return (word >> number % 64 & 1) == 0;
}

static inline void visited_free(struct visited *visited)
{
    mem_free(visited->words);
}

struct beam {
    const struct vectors *vectors;
    struct space_point point;
    struct pace *pace;
    struct ranking nearest;  /* a heap: the result of the last level */
    struct ranking frontier; /* a heap by negated distance: vertices with links to follow */
    struct ranking above;    /* all that were measured on higher levels */
    struct visited visited;
    uint32_t ef;

    /* The caller may set these between levels. */
    int64_t distances_left;
    double reach; /* vertices within it are followed even if ef others are nearer */
    /* Is shown the vertices that get into the beam, and says which count towards ef.  May pause. */
    bool (*counts)(void *context, struct vectors_hit vertex);
    void *context;
};

/* Begins at the entry, which must exist, and searches the levels above `level`. */
struct beam beam_descend(const struct vectors *vectors, struct space_point point, uint32_t level,
                         struct pace *pace);
/* False: cancelled, or no distances are left. */
bool beam_search(struct beam *beam, uint32_t level, uint32_t ef);
void beam_free(struct beam *beam);

/* Fills in the distances of these vertices; a freed one is infinitely far.  False: cancelled. */
bool beam_measure(const struct vectors *vectors, struct space_point point,
                  struct vectors_hit *batch, uint32_t count, struct pace *pace);

/*
 * slices.c — see slices.h.
 */
#include "command/types/slices.h"

#include "base/hash.h"
#include "base/mem.h"

/* By a table of their places, twice as long as they are. */
void slices_once_each(struct slices *slices, uint64_t seed)
{
    uint64_t slots = 4;
    while (slots < 2 * slices->count) {
        slots *= 2;
    }
    uint64_t *places = mem_zalloc(slots * sizeof(*places)); /* plus one; 0: free */
    uint64_t kept = 0;
    for (uint64_t i = 0; i < slices->count; i++) {
        struct slice word = slices->at[i];
        uint64_t slot = hash_key(word, seed) & (slots - 1);
        while (places[slot] != 0 && !slice_equal(slices->at[places[slot] - 1], word)) {
            slot = (slot + 1) & (slots - 1);
        }
        if (places[slot] == 0) {
            slices->at[kept++] = word;
            places[slot] = kept;
        }
    }
    slices->count = kept;
    mem_free(places);
}

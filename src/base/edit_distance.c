/*
 * edit_distance.c — see edit_distance.h.  It is computed row by row.
 */
#include "base/edit_distance.h"

#include "base/assert.h"
#include "base/text.h"

uint32_t edit_distance(struct slice a, struct slice b)
{
    ASSERT(b.size <= EDIT_DISTANCE_BYTES_MAX);
    uint32_t row[EDIT_DISTANCE_BYTES_MAX + 1];
    for (uint32_t j = 0; j <= b.size; j++) {
        row[j] = j;
    }
    for (uint32_t i = 1; i <= a.size; i++) {
        uint32_t diagonal = row[0];
        row[0] = i;
        for (uint32_t j = 1; j <= b.size; j++) {
            bool same = text_lower(a.data[i - 1]) == text_lower(b.data[j - 1]);
            uint32_t best = diagonal + (same ? 0 : 1);
            best = row[j] + 1 < best ? row[j] + 1 : best;
            best = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
            diagonal = row[j];
            row[j] = best;
        }
    }
    return row[b.size];
}

/*
 * drafts.h — what a large change logs part by part: its large values, and its effects.
 *
 * In the place of a large value, effects_finish keeps a copy-on-write share of it here, and writes
 * an ADOPT (db/effect.h).  The parts are ordinary effects on a hidden key, the value's draft,
 * so each replica builds the value as they are committed.  ADOPT then gives it its name in constant
 * time.  The keyspace may change meanwhile.  The long text of an element is drafted like a string,
 * and ADOPT_ITEMS makes it part of its collection.
 *
 * Read next: partition/pieces.h.
 */
#pragma once

#include "db/effect.h"

struct drafts;

/* What logging and applying take for a value, or a part of it, in bytes of a string. */
static inline uint64_t drafts_cost(uint64_t bytes, uint64_t items)
{
    return bytes + 512 * items;
}

/* For effects_finish: the number of the draft for a long string or a large collection. */
uint32_t drafts_add(struct effects *effects, uint32_t partition, const struct kv_entry *entry);
/* The same for the long text of an item. */
uint32_t drafts_add_text(struct effects *effects, uint32_t partition, struct kv_block *text);
/* Behind the last one: takes from the overlay what has to outlive it. */
void drafts_detach(struct effects *effects);
/* After effects_finish: the part's body becomes a draft (db/staged.h), and a PIECES takes its
 * place. */
void drafts_add_body(struct effects *effects, struct effects_part *part);
void drafts_free(struct drafts *drafts); /* NULL is allowed */

bool drafts_are_logged(const struct drafts *drafts);
/* Appends the next parts of one draft, for about `budget`; returns their cost. */
uint64_t drafts_write(struct drafts *drafts, uint64_t budget, uint64_t now_ms, struct buffer *body,
                      uint32_t *out_partition);
/* Whether the partitions hold all of them in full. */
bool drafts_are_applied(const struct drafts *drafts, const struct keyspace *keyspace);

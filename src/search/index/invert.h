/*
 * invert.h — enters the values of a record into the structures of an index, and takes them out.
 *
 * A record is read whole first, so that an unfit or unchanged one touches nothing.
 */
#pragma once

#include "search/index/contents.h"

/* Fills the draft's input and digest.  Returns the field that is unfit, or NULL. */
const struct search_field *invert_read(struct search_index *index, struct search_record *record,
                                       struct pace *pace);
/* Enters that input under the id, whose slot has its partition.  Fills the draft's length, and its
 * parts except the key. */
void invert_add(struct search_index *index, uint32_t id, struct pace *pace);
void invert_remove(struct search_index *index, const struct index_document *document,
                   struct pace *pace);

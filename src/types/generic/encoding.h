/*
 * encoding.h — what OBJECT ENCODING answers.
 *
 * minidb keeps small and large collections in its own two ways (items.h).  Programs know
 * Redis's names, so they are told what Redis would use for these contents, with the limits of its
 * settings (hash-max-listpack-entries ...), which have no other effect here.
 */
#pragma once

#include "storage/kv/keyspace.h"

const char *encoding_name(const struct keyspace *keyspace, const struct kv_entry *entry);
/* What TYPE says of it. */
const char *type_name(enum kv_type type);

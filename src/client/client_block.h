/*
 * client_block.h — how long a request asks its node to wait: BLPOP, XREAD BLOCK and the like.
 *
 * Pure.
 */
#pragma once

#include "minidb/minidb.h"

#include <stdint.h>

/* 0: it does not wait, or its node is going to refuse it.  UINT64_MAX: for ever. */
uint64_t client_block_ms(const struct minidb_request *request);

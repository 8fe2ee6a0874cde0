/*
 * bits.h — bits of a string, for cmd_bitmap.c and cmd_bitfield.c.
 *
 * Bit 0 is the highest of the first byte.  Behind the end all are 0.
 */
#pragma once

#include "base/compiler.h"
#include "command/command.h"

bool bits_get(struct slice text, uint64_t at);

/* argv[at] as the place of a bit that a value may have; with a width "#3" is the third field behind
 * the first.  False when the error has been written. */
MUST_USE bool bits_read_offset(struct command_ctx *ctx, uint32_t at, uint32_t width, uint64_t *out);
/* db_overwrite of the command's key, which holds `text`; it is not written if it stays the same. */
void bits_write(struct command_ctx *ctx, struct slice text, size_t offset, struct slice part);

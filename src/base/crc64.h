/*
 * crc64.h — the CRC-64 of RDB files and DUMP payloads: Jones's polynomial, reflected.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Continues `crc` (0 to begin) over the bytes.  crc64(crc64(0, a), b) == crc64(0, ab). */
uint64_t crc64(uint64_t crc, const void *data, size_t size);
/* The same without the processor's help: what some processors run, and what tests compare with. */
uint64_t crc64_portable(uint64_t crc, const void *data, size_t size);

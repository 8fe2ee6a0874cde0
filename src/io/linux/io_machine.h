/*
 * io_machine.h — what Linux says of the machine.
 *
 * Private to src/io.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Writes at most IO_MACHINE_BOOT_BYTES, NUL included; see io_machine_boot. */
void io_machine_read_boot(char *out);
bool io_machine_is_virtual(void);
/* That the process may run on: at least 1. */
uint32_t io_machine_processors(void);

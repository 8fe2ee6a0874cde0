/*
 * io_stack.h — the call stack of a thread that crashes, as addresses that addr2line takes.
 *
 * There are two ways to find the calls.  Frame pointers can be followed safely in any state, but
 * libraries keep none, so calls near a library are missed.  The C library's unwinder finds all
 * calls, but it needs glibc and libgcc_s, and crashes on a damaged stack.  Neither uses the heap.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { IO_STACK_FRAMES_MAX = 64 };

struct io_stack {
    /* No signal came, so the first frame is a return address like the others. */
    bool begins_at_return;
    uint32_t count;
    /* The first is where the thread stands, and the others are return addresses. */
    uintptr_t frames[IO_STACK_FRAMES_MAX];
};

/* Loads the unwinder, which a signal handler cannot do. */
void io_stack_prepare(void);
/* Follows frame pointers from a signal handler's third argument, or with NULL from the caller. */
void io_stack_walk(const void *context, struct io_stack *out);
/* Replaces a walked stack by the unwinder's, if that finds its first frame.  It may crash, and has
 * then changed nothing. */
void io_stack_unwind(struct io_stack *stack);
/* Writes as many frames as fit: "0x1a2b" lies in the program's file, "libc.so.6+0x1a2b" in a
 * library's, and "?" in neither. */
void io_stack_write(const struct io_stack *stack, char *out, size_t size);

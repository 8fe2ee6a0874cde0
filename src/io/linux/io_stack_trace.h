/*
 * io_stack_trace.h — captures the stack trace of a crashing thread, as addresses for addr2line.
 *
 * There are two methods.  Following frame pointers is safe in any state, but libraries have none,
 * so calls near a library are missed.  The C library's unwinder finds all calls, but it needs glibc
 * and libgcc_s, and crashes on a corrupt stack.  Neither method uses the heap.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { IO_STACK_FRAMES_MAX = 64 };

struct io_stack {
    /* True if the trace was not taken in a signal handler, so even its first frame is a return
     * address. */
    bool begins_at_return;
    uint32_t count;
    /* The code addresses of the stack trace: first the interrupted instruction, then the return
     * addresses. */
    uintptr_t frames[IO_STACK_FRAMES_MAX];
};

/* Loads the stack unwinder in advance, because a signal handler cannot load it safely. */
void io_stack_prepare(void);
/* Captures a stack trace by following frame pointers.  `context` is a signal handler's third
 * argument, or NULL to start at the caller. */
void io_stack_walk(const void *context, struct io_stack *out);
/* Replaces a trace from io_stack_walk with the C library unwinder's, if that contains the same
 * first frame.  If the unwinder crashes, `stack` is still unchanged. */
void io_stack_unwind(struct io_stack *stack);
/* Formats as many frames as fit into `out`: "0x1a2b" for an address in the executable,
 * "libc.so.6+0x1a2b" for one in a library, and "?" otherwise. */
void io_stack_write(const struct io_stack *stack, char *out, size_t size);

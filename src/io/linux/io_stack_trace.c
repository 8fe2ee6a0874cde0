/*
 * io_stack_trace.c — see io_stack_trace.h.
 */
#include "io/linux/io_stack_trace.h"

#include <inttypes.h>
#include <link.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

#ifdef __GLIBC__
#include <execinfo.h>
#else
#define backtrace(frames, count) ((void)(frames), 0)
#endif

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

struct place {
    /* The code address.  It is a memory address at first, and becomes relative to its ELF file once
     * that is found. */
    uintptr_t address;
    /* The number of ELF files that dl_iterate_phdr has already visited.  The executable is visited
     * first. */
    uint32_t files_before;
    /* The name of the library with code at the address, "" for the executable, or NULL if there is
     * no such file. */
    const char *file;
};

static int file_visit(struct dl_phdr_info *file, size_t size, void *context)
{
    (void)size;
    struct place *place = context;
    for (size_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &file->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X) != 0 &&
            place->address - file->dlpi_addr - segment->p_vaddr < segment->p_memsz) {
            const char *slash = strrchr(file->dlpi_name, '/');
            const char *name = slash != NULL ? slash + 1 : file->dlpi_name;
            place->file = place->files_before > 0 ? name : "";
            place->address -= file->dlpi_addr;
            return 1;
        }
    }
    place->files_before++;
    return 0;
}

static struct place place_of(uintptr_t address)
{
    struct place place = { .address = address };
    (void)dl_iterate_phdr(file_visit, &place);
    return place;
}

/* Return addresses are printed minus one, since they may point at the source line after the call.
 * A value that is not a code address is hidden, because it may be user data. */
void io_stack_write(const struct io_stack *stack, char *out, size_t size)
{
    size_t used = 0;
    for (uint32_t i = 0; i < stack->count; i++) {
        struct place place = place_of(stack->frames[i] - (i > 0 || stack->begins_at_return));
        int length = place.file == NULL
                         ? snprintf(out + used, size - used, "? ")
                         : snprintf(out + used, size - used, "%s%s0x%" PRIxPTR " ", place.file,
                                    place.file[0] != '\0' ? "+" : "", place.address);
        if ((size_t)length >= size - used) {
            break;
        }
        used += (size_t)length;
    }
    out[used > 0 ? used - 1 : 0] = '\0';
}

/* ── frame pointers ──────────────────────────────────────────────────────────────────────────── */

/* Reads the machine word at `address`, or returns 0 if the address is invalid.  The word is copied
 * through a pipe, so a bad address causes an error instead of a fault. */
static uintptr_t word_at(const int ends[2], uintptr_t address)
{
    uintptr_t word = 0;
    bool is_read = address % sizeof(word) == 0 &&
                   syscall(SYS_write, ends[1], address, sizeof(word)) > 0 &&
                   read(ends[0], &word, sizeof(word)) > 0;
    return is_read ? word : 0;
}

static void frame_add(struct io_stack *stack, uintptr_t address)
{
#ifdef __aarch64__
    /* The upper bits may hold an ARM pointer authentication code. */
    address &= (UINT64_C(1) << 48) - 1;
#endif
    stack->frames[stack->count++] = address;
}

/* Adds the address at which the signal occurred to the trace, and returns the frame pointer.  After
 * a call through a bad pointer it also adds the caller, which no frame records yet. */
static uintptr_t signal_add(struct io_stack *stack, const mcontext_t *machine, const int ends[2])
{
#if defined(__x86_64__)
    uintptr_t at = (uintptr_t)machine->gregs[REG_RIP];
    uintptr_t frame = (uintptr_t)machine->gregs[REG_RBP];
    uintptr_t caller = word_at(ends, (uintptr_t)machine->gregs[REG_RSP]);
#elif defined(__aarch64__)
    uintptr_t at = machine->pc, frame = machine->regs[29], caller = machine->regs[30];
    (void)ends;
#else
    uintptr_t at = 0, frame = 0, caller = 0;
    (void)machine;
    (void)ends;
#endif
    frame_add(stack, at);
    if (place_of(at).file == NULL) {
        frame_add(stack, caller);
    }
    return frame;
}

__attribute__((noinline)) void io_stack_walk(const void *context, struct io_stack *out)
{
    const ucontext_t *interrupted = context;
    int ends[2] = { -1, -1 };
    bool has_pipe = pipe(ends) == 0;
    out->count = 0;
    out->begins_at_return = interrupted == NULL;
    /* Without a signal context, the caller's own frame is skipped, because the unwinder reports it
     * at another address. */
    uintptr_t frame = interrupted != NULL ? signal_add(out, &interrupted->uc_mcontext, ends)
                                          : word_at(ends, (uintptr_t)__builtin_frame_address(0));
    while (frame != 0 && out->count < IO_STACK_FRAMES_MAX) {
        uintptr_t outer = word_at(ends, frame);
        uintptr_t caller = word_at(ends, frame + sizeof(frame));
        if (caller != 0) {
            frame_add(out, caller);
        }
        frame = outer > frame ? outer : 0;
    }
    if (has_pipe) {
        (void)close(ends[0]);
        (void)close(ends[1]);
    }
}

/* ── the unwinder ────────────────────────────────────────────────────────────────────────────── */

void io_stack_prepare(void)
{
    void *frame = NULL;
    (void)backtrace(&frame, 1);
}

void io_stack_unwind(struct io_stack *stack)
{
    void *frames[IO_STACK_FRAMES_MAX] = { 0 };
    int count = backtrace(frames, IO_STACK_FRAMES_MAX);
    int first = 0;
    while (first < count && stack->count > 0 && (uintptr_t)frames[first] != stack->frames[0]) {
        first++;
    }
    if (count - first > 1) {
        stack->count = 0;
        for (int i = first; i < count; i++) {
            frame_add(stack, (uintptr_t)frames[i]);
        }
    }
}

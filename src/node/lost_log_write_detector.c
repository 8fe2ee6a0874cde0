/*
 * lost_log_write_detector.c — see lost_log_write_detector.h.
 */
#include "node/lost_log_write_detector.h"

#include "io/io_crash_surviving_memory.h"
#include "io/log.h"
#include "node/node.h"
#include "partition/recovery/recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

/* The two 64-bit values in the shared-memory file: the writer's boot count (data_dir_meta.boots),
 * and the sequence number after the last log record. */
enum { WORD_START, WORD_END };

static void failure_log(const struct node *node, int status, const char *reason)
{
    bool is_harmless = node->config->appendfsync == AOF_SYNC_ALWAYS;
    log_event(node->log, is_harmless ? LOG_INFO : LOG_WARN, "log_note_failed",
              LOG_ERRNO("error", status), LOG_STR("reason", reason),
              LOG_STR("meaning", "unless appendfsync is always, a volume that loses its cache "
                                 "without a reboot may go unnoticed"));
}

static int note_open(struct io *io, struct data_dir *dir, const struct data_dir_meta *meta,
                     struct io_note **out_note)
{
    char name[IO_NOTE_NAME_BYTES];
    (void)snprintf(name, sizeof(name), "%016" PRIx64 "-%016" PRIx64, meta->identity,
                   data_dir_birth(dir));
    return io_note_open(io, name, out_note);
}

static bool note_is_valid(const struct io_note *note, const struct data_dir_meta *meta)
{
    uint64_t start = note->words[WORD_START];
    return start != 0 && start == meta->boots;
}

bool log_note_has_kept_power(struct io *io, struct data_dir *dir, const struct data_dir_meta *meta)
{
    bool without_note = recovery_has_kept_power(io, meta, /* has_note= */ false);
    bool with_note = recovery_has_kept_power(io, meta, /* has_note= */ true);
    struct io_note *note = NULL;
    if (with_note == without_note || note_open(io, dir, meta, &note) < 0) {
        return without_note;
    }
    bool is_valid = note_is_valid(note, meta);
    io_note_close(io, note, /* is_kept= */ note->words[WORD_START] != 0);
    return is_valid;
}

void log_note_open(struct node *node)
{
    int status = note_open(node->io, node->cluster.data_dir, &node->cluster.meta, &node->log_note);
    if (status < 0) {
        failure_log(node, status, "$RUNTIME_DIRECTORY, or else /dev/shm, is no usable tmpfs");
    } else if (node->log_note->is_copy) {
        failure_log(node, -EBUSY, "another process holds the note, so this one only reads it");
    }
}

void log_note_lend(const struct node *node, struct recovery_options *options)
{
    if (node->log_note != NULL) {
        volatile uint64_t *words = node->log_note->words;
        options->has_note = note_is_valid(node->log_note, &node->cluster.meta);
        options->noted_end = options->has_note ? words[WORD_END] : 0;
        options->end_note = &words[WORD_END];
    }
}

/* The old log end is cleared first, so that a kill between the two stores cannot attribute it to
 * the new process. */
void log_note_renew(const struct node *node)
{
    if (node->log_note != NULL) {
        node->log_note->words[WORD_END] = 0;
        node->log_note->words[WORD_START] = node->cluster.meta.boots;
    }
}

void log_note_close(struct node *node, bool is_clean)
{
    if (node->log_note != NULL) {
        io_note_close(node->io, node->log_note, /* is_kept= */ !is_clean);
        node->log_note = NULL;
    }
}

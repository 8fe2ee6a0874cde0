/*
 * journal.h — priorities for systemd's journal, which takes them from a prefix such as "<3>" on
 * each line, and removes it.  Output that goes anywhere else gets no prefix.
 */
#pragma once

#include "io/log.h"

bool journal_reads(int fd);
const char *journal_prefix(enum log_level level);
/* If the journal reads `stderr`, its lines that begin with "minidb:" or "minidb-cli:" become
 * errors, and the others warnings.  A program calls this first. */
void journal_rank_stderr(void);

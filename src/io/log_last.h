/*
 * log_last.h — log_last_words with any fields, for the report of a crash.
 */
#pragma once

#include "io/log.h"

/* `fields` ends with LOG_END. */
void log_last_line(struct log *log, const char *event, const struct log_field *fields);

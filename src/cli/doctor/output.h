/*
 * output.h — the doctor's verdict as text for people, and as one line of JSON.
 */
#pragma once

#include "cli/doctor/exam.h"

void doctor_text_write(const struct doctor_verdict *verdict, struct buffer *out);
void doctor_json_write(const struct doctor_verdict *verdict, struct buffer *out);
/* Writes "check on n1, n2". */
void doctor_title_write(const struct doctor_entry *entry, struct buffer *out);

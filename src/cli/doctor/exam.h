/*
 * exam.h — runs the checks over the facts.  It is pure.
 *
 * A check reads facts through its exam, and need not ask whether they are there.  Once it has read
 * one that is missing, what it finds is dropped, and it is listed as not checked.  So a missing
 * fact makes neither a finding nor a pass.
 */
#pragma once

#include "base/buffer.h"
#include "cli/doctor/facts.h"

struct exam;

enum doctor_scope {
    /* The check runs once. */
    OF_CLUSTER,
    /* It runs for each node. */
    OF_NODE,
    /* It runs for each node, if there are several. */
    OF_MEMBER,
};

struct doctor_check {
    const char *name;
    enum doctor_scope scope;
    void (*run)(struct exam *exam, const struct doctor_node *node);
    /* This is a page of the manual, and a sentence on what can go wrong. */
    const char *page, *risk;
};

/* The table in checks.c ends with a row that has no name. */
extern const struct doctor_check doctor_checks[];

/* All but `seen` may be NULL. */
struct doctor_words {
    const char *seen;
    /* The mend is a name and a value for CONFIG SET on the nodes, or a command for any node. */
    const char *option, *command;
    /* This says what a person has to do or decide. */
    const char *advice;
};

/* Nodes of which a check says the same share one entry. */
struct doctor_entry {
    const struct doctor_check *check;
    struct doctor_words words;
    /* The names are the nodes' ids, and the values their configuration files. */
    struct doctor_sheet nodes;
    uint32_t nodes_count;
    struct doctor_entry *next;
};

/* A zeroed verdict is empty.  It borrows from the facts, and its own memory is in the arena. */
struct doctor_verdict {
    struct arena arena;
    uint32_t nodes_count;
    /* Of what was not checked, `seen` gives the reason. */
    struct doctor_entry *findings, *unchecked;
};

/* `skipped` has names of checks, with spaces between them. */
void doctor_judge(const struct doctor_facts *facts, const char *skipped,
                  struct doctor_verdict *verdict);

/* ── for checks ──────────────────────────────────────────────────────────────────────────────── */

struct exam {
    const struct doctor_facts *facts;
    struct doctor_verdict *verdict;
    const struct doctor_check *check;
    const struct doctor_node *node;
    /* This tells of the first missing fact that the check has read, or is NULL. */
    const char *lack;
};

/* What is missing reads as an empty sheet, an empty text, or 0. */
const struct doctor_sheet *exam_sheet(struct exam *exam, const struct doctor_node *node,
                                      enum doctor_source source);
const char *exam_text(struct exam *exam, const struct doctor_node *node, enum doctor_source source,
                      const char *name);
/* A double cannot overflow, whatever a limit is set to. */
double exam_number(struct exam *exam, const struct doctor_node *node, enum doctor_source source,
                   const char *name);
/* Returns the next node that has answered, or after NULL the first. */
const struct doctor_node *exam_next(const struct exam *exam, const struct doctor_node *node);
/* The text lives as long as the verdict. */
const char *exam_format(struct exam *exam, const char *format, ...)
    __attribute__((format(printf, 2, 3), nonnull(2), returns_nonnull));
void exam_find(struct exam *exam, struct doctor_words words);

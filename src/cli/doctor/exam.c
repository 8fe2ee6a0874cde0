/*
 * exam.c — see exam.h.
 */
#include "cli/doctor/exam.h"

#include "base/assert.h"
#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>

static bool is_same(const char *one, const char *other)
{
    return one == NULL || other == NULL ? one == other : strcmp(one, other) == 0;
}

static bool says_the_same(const struct doctor_words *one, const struct doctor_words *other)
{
    return is_same(one->seen, other->seen) && is_same(one->option, other->option) &&
           is_same(one->command, other->command) && is_same(one->advice, other->advice);
}

static void entry_add(struct exam *exam, struct doctor_entry **at, struct doctor_words words)
{
    struct arena *arena = &exam->verdict->arena;
    while (*at != NULL && !((*at)->check == exam->check && says_the_same(&(*at)->words, &words))) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        *at = arena_alloc(arena, sizeof(**at));
        **at = (struct doctor_entry){ .check = exam->check, .words = words };
    }
    if (exam->check->scope != OF_CLUSTER) {
        const char *file = doctor_fact_find(&exam->node->sheets[FROM_INFO], "config_file");
        doctor_fact_add(arena, &(*at)->nodes, slice_from(exam->node->id),
                        slice_from(file != NULL ? file : ""));
        (*at)->nodes_count++;
    }
}

static void check_run(struct exam exam, const struct doctor_node *node)
{
    exam.node = node;
    exam.check->run(&exam, node);
    if (exam.lack != NULL) {
        entry_add(&exam, &exam.verdict->unchecked, (struct doctor_words){ .seen = exam.lack });
    }
}

void doctor_judge(const struct doctor_facts *facts, const char *skipped,
                  struct doctor_verdict *verdict)
{
    ASSERT(facts->first != NULL);
    verdict->nodes_count = facts->nodes_count;
    for (const struct doctor_check *check = doctor_checks; check->name != NULL; check++) {
        struct exam exam = { .facts = facts, .verdict = verdict, .check = check };
        if (doctor_is_listed(skipped, check->name)) {
            continue;
        }
        if (check->scope == OF_CLUSTER) {
            const struct doctor_node *any = exam_next(&exam, NULL);
            check_run(exam, any != NULL ? any : facts->first);
        } else if (check->scope == OF_NODE || facts->nodes_count > 1) {
            for (const struct doctor_node *node = facts->first; node != NULL; node = node->next) {
                check_run(exam, node);
            }
        }
    }
}

const struct doctor_sheet *exam_sheet(struct exam *exam, const struct doctor_node *node,
                                      enum doctor_source source)
{
    exam->lack = exam->lack != NULL ? exam->lack : node->sheets[source].error;
    return &node->sheets[source];
}

const char *exam_text(struct exam *exam, const struct doctor_node *node, enum doctor_source source,
                      const char *name)
{
    const char *value = doctor_fact_find(exam_sheet(exam, node, source), name);
    if (value == NULL && exam->lack == NULL) {
        exam->lack = exam_format(exam, "a node does not tell %s; its release may be older", name);
    }
    return value != NULL ? value : "";
}

double exam_number(struct exam *exam, const struct doctor_node *node, enum doctor_source source,
                   const char *name)
{
    double number = 0;
    if (!text_to_double(slice_from(exam_text(exam, node, source, name)), &number) &&
        exam->lack == NULL) {
        exam->lack = exam_format(exam, "%s is not a number", name);
    }
    return number;
}

const struct doctor_node *exam_next(const struct exam *exam, const struct doctor_node *node)
{
    node = node != NULL ? node->next : exam->facts->first;
    while (node != NULL && node->is_silent) {
        node = node->next;
    }
    return node;
}

const char *exam_format(struct exam *exam, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    size_t size = (size_t)vsnprintf(NULL, 0, format, args) + 1;
    va_end(args);
    char *text = arena_alloc(&exam->verdict->arena, size);
    va_start(args, format);
    (void)vsnprintf(text, size, format, args);
    va_end(args);
    return text;
}

void exam_find(struct exam *exam, struct doctor_words words)
{
    if (exam->lack == NULL) {
        entry_add(exam, &exam->verdict->findings, words);
    }
}

/*
 * facts.h — what the doctor has learned of a cluster, as sheets of names and values.
 */
#pragma once

#include "base/arena.h"
#include "base/slice.h"

#include <stdint.h>

enum doctor_source {
    /* Each node has its own sheet of these: its row of NODES, INFO and CONFIG GET. */
    FROM_MEMBER,
    FROM_INFO,
    FROM_OPTIONS,
    /* These are the lines `option` of its CLUSTER REPORT. */
    FROM_ALIKE,
    /* These are the requests by prefix in its CLUSTER SPANNING, for each kind of advice. */
    FROM_INDEPENDENT,
    FROM_TOGETHER,
    FROM_TAG,
    /* All nodes share the sheets of CONFIG GET CLUSTER, and of ACL LIST by user. */
    FROM_SETTINGS,
    FROM_USERS,
    DOCTOR_SOURCES,
};

struct doctor_fact {
    const char *name, *value;
    struct doctor_fact *next;
};

struct doctor_sheet {
    struct doctor_fact *first, *last;
    /* This says why the sheet could not be had, or is NULL. */
    const char *error;
};

struct doctor_node {
    const char *id;
    /* The node is a member, but the one that was asked got no answer from it. */
    bool is_silent;
    struct doctor_sheet sheets[DOCTOR_SOURCES];
    struct doctor_node *next;
};

/* Zeroed facts are empty.  All their memory is in the arena. */
struct doctor_facts {
    struct arena arena;
    struct doctor_node *first, *last;
    uint32_t nodes_count;
    /* All nodes have read their clocks for INFO within this time. */
    uint64_t info_ms;
};

/* The copy has no control characters, so that it is safe to print. */
const char *doctor_text_copy(struct arena *arena, struct slice text);
struct doctor_node *doctor_node_add(struct doctor_facts *facts, struct slice id);
void doctor_fact_add(struct arena *arena, struct doctor_sheet *sheet, struct slice name,
                     struct slice value);
/* Returns NULL if the sheet has no such fact. */
const char *doctor_fact_find(const struct doctor_sheet *sheet, const char *name);
/* Whether the word is in a list with spaces between its words. */
bool doctor_is_listed(const char *list, const char *word);

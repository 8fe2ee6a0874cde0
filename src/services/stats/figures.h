/*
 * figures.h — the table of figures (figures.def), as its four views use it.
 *
 * A view takes a reading of the node, and formats the rows that have a name for it.  Nothing is
 * counted for the views, so they cost nothing between two questions.
 *
 * Read next: figures.def, then a view: cmd_info.c, cmd_stats.c, metrics.c or status.c.
 */
#pragma once

#include "services/stats/reading.h"

enum figure_kind { FIGURE_GAUGE, FIGURE_COUNTER, FIGURE_HISTOGRAM };

/* The metrics convert to seconds, ratios and cores.  The other views show a value as it is. */
enum figure_unit {
    UNIT_NUMBER,
    UNIT_TEXT,
    /* The value is 1 or 0, which STATS shows as a boolean. */
    UNIT_FLAG,
    UNIT_BYTES,
    /* INFO adds a line for people, such as "name_human:1.50K". */
    UNIT_HUMAN_BYTES,
    UNIT_SECONDS,
    UNIT_MILLISECONDS,
    UNIT_MICROSECONDS,
    UNIT_PERCENT,
    UNIT_MILLICORES,
    FIGURE_UNITS,
};

struct figure_value {
    enum { FIGURE_ABSENT, FIGURE_UNSIGNED, FIGURE_SIGNED, FIGURE_REAL, FIGURE_TEXT } type;
    union {
        uint64_t natural;
        int64_t integer;
        double real;
        /* The text is valid until the next figure is read. */
        const char *text;
    };
};

/* These views have an order of their own.  INFO follows the sections. */
enum figure_view { VIEW_METRICS, VIEW_STATS, VIEW_PAGE, FIGURE_VIEWS };

struct figure {
    struct slice info_name;
    struct {
        const char *name;
        uint32_t position;
    } in[FIGURE_VIEWS];
    enum figure_kind kind;
    enum figure_unit unit;
    const char *meaning;
    /* A row has exactly one of these functions. */
    struct figure_value (*value)(struct reading *now);
    void (*lines)(struct reading *now, struct buffer *out);
    void (*series)(struct reading *now, const char *name, struct buffer *out);
};

enum info_flags {
    /* These say which arguments of INFO select the section, besides its title. */
    INFO_BY_NAME = 0,
    INFO_DEFAULT = 1 << 0,
    INFO_ALL = 1 << 1,
    INFO_EVERYTHING = 1 << 2,
    INFO_EXTRA = INFO_ALL | INFO_EVERYTHING,
    INFO_ALWAYS = INFO_DEFAULT | INFO_EXTRA,
    /* The Sentinel port has the section, and perhaps no other port has it. */
    INFO_SENTINEL = 1 << 3,
    INFO_NO_OTHER_PORT = 1 << 4,
    /* The section first waits for the other nodes to count their keys. */
    INFO_CENSUS = 1 << 5,
};

struct figure_section {
    struct slice title;
    enum info_flags flags;
    enum facts_wanted facts;
    /* A row without a meaning ends the array. */
    const struct figure *figures;
};

/* A section without figures ends the array. */
extern const struct figure_section figure_sections[];

enum { VIEW_FIGURES_MAX = 512 };

struct figure_list {
    const struct figure *items[VIEW_FIGURES_MAX];
    uint32_t count;
};

/* Lists a view's figures in its order.  The prefix "memory." selects the fields of that inner map,
 * and "" the figures that lie in none. */
void figures_list(enum figure_view view, const char *prefix, struct figure_list *out);
/* Replies these figures as a map, to which the caller then adds `more` pairs. */
void figures_reply(struct reading *now, enum figure_view view, const char *prefix, uint32_t more,
                   struct reply *reply);

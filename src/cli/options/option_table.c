/*
 * option_table.c — the table of options, and a function for each kind of value (option_table.h).
 */
#include "cli/options/option_table.h"

#include "base/duration.h"
#include "base/mem.h"
#include "cli/archive/cli_time_format.h"
#include "rdb/rdb_dialect.h"

#include <stdio.h>

/* Each kind is a function of the type of option_row.read, and most need no row. */
#define READER(function)                                                                           \
    static const char *function([[maybe_unused]] const struct option_row *row,                     \
                                [[maybe_unused]] const char *text, void *field)

READER(flag_read)
{
    *(bool *)field = row->least != 0;
    return NULL;
}

READER(choice_read)
{
    *(unsigned *)field = (unsigned)row->least;
    return NULL;
}

READER(text_read)
{
    *(const char **)field = text;
    return strlen(text) >= row->least ? NULL : "it is empty";
}

READER(list_read)
{
    cli_word_list_add(field, text);
    return text[0] != '\0' ? NULL : "it is empty";
}

READER(password_read)
{
    mem_free(*(char **)field);
    *(char **)field = client_text_copy(text);
    return NULL;
}

/* The caller adds the range to the message. */
READER(number_read)
{
    uint64_t *number = field;
    bool is_good = text_to_u64(slice_from(text), number);
    return is_good && *number >= row->least && *number <= row->most ? NULL : "it takes a number";
}

/* Reads seconds in any form that redis-cli takes, or a duration with its unit. */
READER(time_read)
{
    uint64_t us = 0;
    double seconds = -1;
    if (duration_parse(slice_from(text), DURATION_S, DURATION_US, &us)) {
        seconds = (double)us / 1e6;
    } else if (!text_to_double(slice_from(text), &seconds)) {
        seconds = -1;
    }
    if (!(seconds >= 0 && seconds < 1e6)) {
        return "it takes seconds, or a time such as 500ms or 2h, of up to 11 days";
    }
    *(uint32_t *)field = (uint32_t)(seconds * 1000 + 0.999);
    return NULL;
}

READER(help_read)
{
    /* The shell's completion asks for --help=commands. */
    *(enum cli_request *)field = text == NULL ? CLI_REQUEST_HELP : CLI_REQUEST_COMMANDS;
    return text == NULL || strcmp(text, "commands") == 0 ? NULL : "it takes only \"commands\"";
}

READER(host_read)
{
    struct slice *host = field;
    *host = client_host_bare(slice_from(text));
    return host->size > 0 ? NULL : "it is empty";
}

READER(port_read)
{
    return cli_port_parse(text, field) ? NULL : "it takes a number from 1 to 65535";
}

READER(socket_read)
{
    return client_node_of_socket(slice_from(text), field) ? NULL
                                                          : "it takes a path of at most 107 bytes";
}

READER(url_read)
{
    return cli_url_parse(text, field);
}

READER(repeat_read)
{
    uint64_t *times = field;
    *times = UINT64_MAX;
    bool is_good = strcmp(text, "-1") == 0 || (text_to_u64(slice_from(text), times) && *times > 0);
    return is_good ? NULL : "it takes a number above 0, or -1";
}

/* A unit is required, because a bare 7 that was meant as days would delete nearly everything. */
READER(retain_read)
{
    uint64_t *ms = field;
    bool is_good = duration_parse(slice_from(text), DURATION_S, DURATION_MS, ms) &&
                   text[strlen(text) - 1] > '9' && *ms >= 1000;
    return is_good ? NULL : "it takes 1s or more, with a unit, such as 7d or 36h";
}

READER(metrics_read)
{
    struct cli_move_options *move = field;
    move->metrics_host = (struct slice){ .size = 0 };
    move->metrics_port = 0;
    bool is_good = cli_port_parse(text, &move->metrics_port) ||
                   cli_address_split(slice_from(text), &move->metrics_host, &move->metrics_port);
    return is_good && move->metrics_port != 0 ? NULL : "it takes PORT or HOST:PORT";
}

READER(source_read)
{
    return position_source_read(slice_from(text), field)
               ? NULL
               : "it takes the 8 hexadecimal digits that name a source";
}

READER(server_read)
{
    *(const char **)field = text;
    return rdb_dialect_of(slice_from(text)) != NULL
               ? NULL
               : "it takes a server and its version, such as redis-7.0";
}

READER(until_read)
{
    struct cli_move_options *move = field;
    struct position position;
    move->until = text;
    if (position_read(slice_from(text), &position)) {
        move->until_position = position;
        return NULL;
    }
    return cli_time_parse(text, cli_wall_ms(), &move->until_ms);
}

READER(memory_read)
{
    uint64_t *bytes = field;
    bool is_good = text_to_bytes(slice_from(text), bytes) && *bytes >= 1024;
    return is_good ? NULL : "it takes a size, such as 4gb";
}

READER(databases_read)
{
    database_set_clear(field);
    for (;; text++) {
        uint64_t number = 0;
        size_t size = strcspn(text, ",");
        if (!text_to_u64(slice_make(text, size), &number) || number >= DATABASES_MAX) {
            return "it takes numbers of databases, such as 0,3";
        }
        database_set_add(field, number);
        text += size;
        if (*text == '\0') {
            return NULL;
        }
    }
}

READER(duration_read)
{
    uint64_t *seconds = field;
    bool is_good = duration_parse(slice_from(text), DURATION_S, DURATION_S, seconds) &&
                   *seconds >= 1 && *seconds <= VERIFY_SECONDS_MAX;
    return is_good ? NULL : "it takes whole seconds, from 1s to 1d";
}

READER(levels_read)
{
    return verify_levels_parse(field, text) ? NULL : "it takes a list of any, quorum, strong, all";
}

/* The kinds of values in options.def.  A field of another type than its kind's does not compile. */
// NOLINTBEGIN(bugprone-macro-parentheses): a type cannot stand in them
#define READ(function, type, member)                                                               \
    .read = (function),                                                                            \
    .offset = _Generic((struct cli_options){}.member, type: offsetof(struct cli_options, member))
// NOLINTEND(bugprone-macro-parentheses)
#define NOTHING .read = NULL
#define FLAG(member) READ(flag_read, bool, member), .least = true
#define UNFLAG(member) READ(flag_read, bool, member), .least = false
#define CHOICE(type, member, value) READ(choice_read, type, member), .least = (value)
#define TEXT(member) READ(text_read, const char *, member)
/* A text that must not be empty. */
#define NAME(member) TEXT(member), .least = 1
#define LIST(member) READ(list_read, struct cli_word_list, member)
#define PASSWORD(member) READ(password_read, char *, member)
#define NUMBER(member, from, to) READ(number_read, uint64_t, member), .least = (from), .most = (to)
#define TIME(member) READ(time_read, uint32_t, member)

const struct option_row option_rows[OPTIONS] = {
#define OPTION(id, its_letter, its_name, its_hint, value, its_tools, its_help, ...)                \
    [OPTION_##id] = { .letter = (its_letter),                                                      \
                      .name = (its_name),                                                          \
                      .hint = (its_hint),                                                          \
                      value,                                                                       \
                      .tools = (its_tools),                                                        \
                      .help = (its_help),                                                          \
                      __VA_ARGS__ },
#include "cli/options/options.def"
#undef OPTION
};

enum option_id option_find(const char *word)
{
    if (word[0] != '-' || word[1] == '\0') {
        return OPTION_NONE;
    }
    struct slice name = slice_make(word + 2, strcspn(word + 2, "="));
    for (enum option_id id = OPTION_NONE + 1; id < OPTIONS; id++) {
        const struct option_row *row = &option_rows[id];
        if (word[1] == '-' ? row->name != NULL && slice_equal(name, slice_from(row->name))
                           : word[1] == row->letter && word[2] == '\0') {
            return id;
        }
    }
    return OPTION_NONE;
}

struct option_name option_name(enum option_id id)
{
    const struct option_row *row = &option_rows[id];
    struct option_name name = { { '-', row->letter } };
    if (row->letter == 0) {
        (void)snprintf(name.text, sizeof(name.text), "--%s", row->name);
    }
    return name;
}

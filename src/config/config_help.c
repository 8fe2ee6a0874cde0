/*
 * config_help.c — renders the table of options as text: for --help, for OPTIONS.md and for
 * minidb.conf.
 *
 * The manual page and the shell completions are generated from --help (dist/).
 */
#include "config/config.h"

enum { HELP_WIDTH = 100 };

static const char help_margin[] = "                              ";
enum { HELP_COLUMN = sizeof(help_margin) - 1 };

/* Returns true if the option is documented.  Constants that only CONFIG GET reports, ignored
 * options and those of later versions are not. */
static bool is_shown(const struct config_option *option)
{
    return option->kind != CONFIG_CONSTANT &&
           (option->flags & (CONFIG_LATER | CONFIG_IGNORED)) == 0;
}

/* Appends `text`, wrapped at HELP_WIDTH, and starts each further line with `margin`.  `column` is
 * the current output column. */
static void wrapped_append(struct buffer *out, size_t column, const char *margin, const char *text)
{
    for (bool is_first = true; *text != '\0'; is_first = false) {
        size_t word = strcspn(text, " ");
        if (!is_first && column + 1 + word > HELP_WIDTH) {
            buffer_printf(out, "\n%s", margin);
            column = strlen(margin);
        } else if (!is_first) {
            buffer_append_byte(out, ' ');
            column++;
        }
        buffer_append(out, text, word);
        column += word;
        text += word + (text[word] == ' ' ? 1 : 0);
    }
    buffer_append_byte(out, '\n');
}

/* Returns true if an option has too many possible values to list in its synopsis.  Its help text
 * names them instead. */
static bool are_many(const struct config_word *words)
{
    enum { FEW = 5 };
    uint32_t count = 0;
    while (words[count].text != NULL) {
        count++;
    }
    return count > FEW;
}

/* Appends the option's possible values, such as "always|everysec|no" or "yes|no", or else its
 * placeholder. */
static void values_append(struct buffer *out, const struct config_option *option)
{
    if (option->kind == CONFIG_YESNO) {
        buffer_append_text(out, "yes|no");
    } else if (option->words == NULL || are_many(option->words)) {
        buffer_append_text(out, option->hint);
        return;
    }
    /* A word whose value has already appeared is an alias, and is not listed. */
    for (const struct config_word *word = option->words; word != NULL && word->text != NULL;
         word++) {
        const struct config_word *first = option->words;
        while (first->value != word->value) {
            first++;
        }
        if (first == word) {
            buffer_printf(out, "%s%s", word == option->words ? "" : "|", word->text);
        }
    }
}

static void help_row(struct buffer *out, const struct config_option *option)
{
    size_t start = out->size;
    buffer_printf(out, "  --%s ", option->name);
    values_append(out, option);
    size_t column = out->size - start;
    if (column + 2 > HELP_COLUMN) {
        buffer_append_byte(out, '\n');
        column = 0;
    }
    buffer_printf(out, "%*s", (int)(HELP_COLUMN - column), "");
    struct buffer text = { 0 };
    buffer_append_text(&text, option->help);
    if (option->initial[0] != '\0') {
        buffer_printf(&text, " [%s]", option->initial);
    }
    buffer_append_byte(&text, '\0');
    wrapped_append(out, HELP_COLUMN, help_margin, text.data);
    buffer_free(&text);
}

void config_help(struct buffer *out)
{
    buffer_append_text(
        out, "usage: minidb [minidb.conf] [--option value]...\n\n"
             "Every option is also a line of the file (port 7001) and a variable of the "
             "environment\n"
             "(MINIDB_PORT=7001).  A flag wins over the environment, that over the file, that over "
             "the\ndefault, which stands in brackets.\n\n"
             "  --config path               the file (or MINIDB_CONFIG)\n"
             "  --check-config              check all options and exit\n"
             "  --check DIR                 verify a data directory no node is using, and exit\n"
             "  --help, -h                  this text\n"
             "  --version, -v               version and what was built in\n");
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        const struct config_option *option = config_option_at(id);
        if (!is_shown(option)) {
            continue;
        }
        const char *title = config_group_title(id);
        if (title != NULL) {
            buffer_printf(out, "\n%s:\n", title);
        }
        help_row(out, option);
    }
    buffer_append_text(out, "\nSizes: 1024, 64kb, 8mb, 1gb (1024s); 64k, 8m, 1g (1000s).\n");
}

static void markdown_append(struct buffer *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (*text == '|' || *text == '<') {
            buffer_append_byte(out, '\\');
        }
        buffer_append_byte(out, *text);
    }
}

/* Returns a note for the options whose default changes when the node joins a cluster
 * (control/loop/lifecycle.c), and otherwise "". */
static const char *member_default(const struct config_option *option)
{
    if (option == config_option_at(CONFIG_ID_strong_reads)) {
        return "; in a cluster on virtual machines `readindex`";
    }
    return "";
}

static void docs_row(struct buffer *out, const struct config_option *option)
{
    struct buffer values = { 0 };
    values_append(&values, option);
    buffer_append_byte(&values, '\0');
    buffer_printf(out, "| `%s` | ", option->name);
    markdown_append(out, values.data);
    buffer_free(&values);
    buffer_printf(out, option->initial[0] != '\0' ? " | `%s`%s | %s | " : " | %s%s | %s | ",
                  option->initial, member_default(option),
                  (option->flags & CONFIG_MUTABLE) != 0 ? "yes" : "");
    markdown_append(out, option->help);
    buffer_append_text(out, " |\n");
}

void config_docs(struct buffer *out)
{
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        const struct config_option *option = config_option_at(id);
        if (!is_shown(option)) {
            continue;
        }
        const char *title = config_group_title(id);
        if (title != NULL) {
            buffer_printf(out,
                          "%s**%s**\n\n| option | values | default | CONFIG SET | meaning |\n"
                          "|---|---|---|---|---|\n",
                          out->size > 0 ? "\n" : "", title);
        }
        docs_row(out, option);
    }
}

static void commented_option(struct buffer *out, const struct config_option *option)
{
    struct buffer text = { 0 };
    buffer_printf(&text, "%s (", option->help);
    values_append(&text, option);
    buffer_append_text(&text, (option->flags & CONFIG_MUTABLE) != 0 ? "; CONFIG SET)" : ")");
    buffer_append_byte(&text, '\0');
    buffer_append_text(out, "\n# ");
    wrapped_append(out, 2, "# ", text.data);
    buffer_free(&text);
    buffer_printf(out, "#%s %s\n", option->name,
                  option->initial[0] != '\0' ? option->initial : "\"\"");
}

void config_commented(struct buffer *out)
{
    buffer_append_text(out,
                       "# The configuration of a minidb node.  Each option stands here with its "
                       "default: take the '#'\n"
                       "# away to change it.  Sizes may be 64kb, 8mb, 1gb.  `minidb --check-config "
                       "FILE` checks the file.\n"
                       "# What `CONFIG SET` can change while the node runs is marked so.\n");
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        const struct config_option *option = config_option_at(id);
        const char *title = is_shown(option) ? config_group_title(id) : NULL;
        if (title != NULL) {
            buffer_printf(out, "\n\n# --- %s ---\n", title);
        }
        if (is_shown(option)) {
            commented_option(out, option);
        }
    }
}

/*
 * event_loop.c — a program with a loop of its own: commands come from standard input, one a line,
 * and answers are printed as they arrive.  Nothing in it ever waits but poll.
 *
 *     cc event_loop.c $(pkg-config --cflags --libs libminidb) -o event_loop
 *     printf 'SET a 1\nINCR a\n' | ./event_loop "127.0.0.1:7001"
 */
#include <minidb/minidb.h>

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { LINE_BYTES = 4096, WORDS = 64 };

static void answered(void *context, enum minidb_outcome outcome, const struct minidb_reply *reply)
{
    static const char *const outcomes[] = { "done", "not done", "unknown" };
    (void)context;
    printf("%s: %s\n", outcomes[outcome], reply->type == MINIDB_NULL ? "nothing" : reply->text);
    fflush(stdout);
}

/* The words of a line are the words of a command. */
static void send_line(struct minidb *db, const char *line, size_t size)
{
    struct minidb_text words[WORDS];
    struct minidb_request request = { .words = words, .done = answered };
    for (size_t at = 0; at < size && request.count < WORDS;) {
        size_t end = at;
        while (end < size && line[end] != ' ') {
            end++;
        }
        if (end > at) {
            words[request.count++] = (struct minidb_text){ line + at, end - at };
        }
        at = end + 1;
    }
    if (request.count > 0) {
        minidb_send_request(db, &request);
    }
}

/* Sends the whole lines, and keeps the rest; returns how much that is. */
static size_t send_lines(struct minidb *db, char *text, size_t size)
{
    char *newline = NULL;
    while ((newline = memchr(text, '\n', size)) != NULL) {
        size_t line = (size_t)(newline - text);
        send_line(db, text, line);
        size -= line + 1;
        memmove(text, newline + 1, size);
    }
    return size;
}

int main(int argc, char **argv)
{
    struct minidb *db =
        argc == 2 ? minidb_open(&(struct minidb_options){ .nodes = argv[1] }) : NULL;
    char text[LINE_BYTES];
    size_t kept = 0;
    if (db == NULL) {
        fprintf(stderr, "usage: event_loop NODES\n");
        return 2;
    }
    for (int has_input = 1; has_input || minidb_pending(db) > 0;) {
        struct minidb_wants wants;
        minidb_wants(db, &wants);
        struct pollfd fds[2] = { { .fd = wants.fd, .events = wants.events },
                                 { .fd = has_input ? STDIN_FILENO : -1, .events = POLLIN } };
        poll(fds, 2, wants.timeout_ms);
        if (fds[1].revents != 0) {
            ssize_t size = read(STDIN_FILENO, text + kept, sizeof(text) - kept);
            has_input = size > 0;
            kept = send_lines(db, text, kept + (has_input ? (size_t)size : 0));
        }
        minidb_step(db);
    }
    minidb_close(db);
    return 0;
}

/*
 * iso_conn.c — a client's connection, the commands that it sends, and where its replies end.
 */
#include "base/assert.h"
#include "isolation/iso.h"

#include <stdarg.h>
#include <stdlib.h>

enum { TEXT_BYTES_MAX = 512 };

void iso_conn_open(struct iso *iso, struct iso_conn *conn, uint32_t node)
{
    conn->node = node;
    conn->wake_ns = UINT64_MAX;
    conn->client = sim_client_connect(iso->world, iso->nodes[node].machine, ISO_PORT, conn);
}

void iso_conn_close(struct iso_conn *conn)
{
    if (conn->client != NULL) {
        sim_client_close(conn->client);
    }
    buffer_free(&conn->in);
    buffer_free(&conn->out);
    *conn = (struct iso_conn){ .node = conn->node, .wake_ns = UINT64_MAX };
}

bool iso_conn_flush(struct iso_conn *conn)
{
    if (conn->sent < conn->out.size) {
        struct slice rest = slice_make(conn->out.data + conn->sent, conn->out.size - conn->sent);
        conn->sent += sim_client_send(conn->client, rest);
    }
    if (conn->sent < conn->out.size) {
        return false;
    }
    conn->sent = 0;
    conn->out.size = 0;
    return true;
}

bool iso_conn_has_ended(const struct iso_conn *conn)
{
    enum sim_client_state state = sim_client_state(conn->client);
    return state == SIM_CLIENT_ENDED || state == SIM_CLIENT_BROKEN;
}

static void word_encode(struct buffer *out, const char *word, const char *const tags[2])
{
    if (word[0] == '#') {
        size_t size = strtoul(word + 1, NULL, 10);
        buffer_printf(out, "$%zu\r\n", size);
        memset(buffer_reserve(out, size), 'x', size);
        out->size += size;
        buffer_append_text(out, "\r\n");
        return;
    }
    const char *tag = word[0] == '@' ? tags[word[1] - '1'] : "";
    const char *rest = word[0] == '@' ? word + 2 : word;
    buffer_printf(out, "$%zu\r\n%s%s\r\n", strlen(tag) + strlen(rest), tag, rest);
}

void iso_encode(struct buffer *out, const char *first_tag, const char *second_tag,
                const char *format, ...)
{
    char text[TEXT_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ASSERT(size > 0 && size < TEXT_BYTES_MAX);

    const char *const tags[2] = { first_tag, second_tag };
    struct buffer words = { 0 };
    uint32_t count = 0;
    for (char *rest = text, *word = text; word != NULL;) {
        word = strsep(&rest, " ");
        if (word != NULL && strcmp(word, ";") != 0) {
            word_encode(&words, word, tags);
            count += 1;
        } else {
            buffer_printf(out, "*%u\r\n", count);
            buffer_append_slice(out, buffer_slice(&words));
            words.size = 0;
            count = 0;
        }
    }
    buffer_free(&words);
}

size_t iso_reply_size(const struct buffer *in, size_t offset)
{
    size_t at = offset;
    for (int64_t values = 1; values > 0; values--) {
        const char *end = at < in->size ? memchr(in->data + at, '\n', in->size - at) : NULL;
        if (end == NULL) {
            return 0;
        }
        char type = in->data[at];
        int64_t count = type == '$' || type == '*' ? strtoll(in->data + at + 1, NULL, 10) : -1;
        at = (size_t)(end + 1 - in->data);
        if (count >= 0 && type == '$') {
            at += (size_t)count + 2;
        } else if (count >= 0) {
            values += count;
        }
    }
    return at <= in->size ? at - offset : 0;
}

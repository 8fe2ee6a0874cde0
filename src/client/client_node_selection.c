/*
 * client_node_selection.c — see client_node_selection.h.
 */
#include "client/client_node_selection.h"

#include "base/compiler.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/text.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* Writes a path with escapes for the bytes that would split it in a list of addresses. */
static void path_write(const char *path, char *out, size_t size)
{
    size_t at = 0;
    out[0] = '\0';
    for (; *path != '\0' && at < size; path++) {
        unsigned char byte = (unsigned char)*path;
        bool is_plain = byte > ' ' && byte != ',' && byte != '%';
        at += (size_t)snprintf(out + at, size - at, is_plain ? "%c" : "%%%02X", byte);
    }
}

static bool path_parse(struct slice text, struct client_node *out)
{
    *out = (struct client_node){ .port = 0 };
    for (size_t at = 0, size = 0; at < text.size; at++, size++) {
        char byte = text.data[at];
        if (byte == '%') {
            if (text.size - at < 3 || isxdigit((unsigned char)text.data[at + 1]) == 0 ||
                isxdigit((unsigned char)text.data[at + 2]) == 0) {
                return false;
            }
            byte = (char)strtol((char[]){ text.data[at + 1], text.data[at + 2], '\0' }, NULL, 16);
            at += 2;
        }
        if (byte == '\0' || size == UNIX_SOCKET_PATH_BYTES_MAX) {
            return false;
        }
        out->host[size] = byte;
    }
    return true;
}

bool client_address_is_path(struct slice text)
{
    return slice_begins(text, "/") || slice_begins(text, "./");
}

bool client_node_of_socket(struct slice file, struct client_node *out)
{
    *out = (struct client_node){ .port = 0 };
    int size = snprintf(out->host, sizeof(out->host), "%s%.*s",
                        client_address_is_path(file) ? "" : "./", (int)file.size, file.data);
    return file.size > 0 && size <= UNIX_SOCKET_PATH_BYTES_MAX;
}

void client_node_name(const char *host, uint16_t port, char *out, size_t size)
{
    if (port == 0) {
        path_write(host, out, size);
        return;
    }
    bool is_v6 = strchr(host, ':') != NULL;
    (void)snprintf(out, size, is_v6 ? "[%s]:%u" : "%s:%u", host, (unsigned)port);
}

bool client_node_parse(struct slice text, uint16_t port, struct client_node *out)
{
    if (client_address_is_path(text)) {
        return path_parse(text, out);
    }
    const char *colon = text.size > 0 ? memrchr(text.data, ':', text.size) : NULL;
    struct slice host = text;
    uint64_t number = port;
    bool is_bracketed = text.size > 0 && text.data[0] == '[';
    bool has_port = colon != NULL && (!is_bracketed || colon[-1] == ']') &&
                    (is_bracketed || memchr(text.data, ':', text.size) == colon);
    if (has_port) {
        /* Only a bracketed host or one without colons can have a port, since a bare IPv6 address
         * contains colons itself. */
        host.size = (size_t)(colon - text.data);
        struct slice digits = slice_make(colon + 1, text.size - host.size - 1);
        if (!text_to_u64(digits, &number) || number > UINT16_MAX) {
            return false;
        }
    }
    if (is_bracketed && client_host_bare(host).size == host.size) {
        return false;
    }
    host = client_host_bare(host);
    if (number == 0 || host.size == 0 || host.size >= CLIENT_HOST_BYTES_MAX) {
        return false;
    }
    *out = (struct client_node){ .port = (uint16_t)number };
    memcpy(out->host, host.data, host.size);
    return true;
}

static bool is_known(const struct client_nodes *nodes, const struct client_node *node)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        const struct client_node *known = &nodes->list[i];
        if (known->port == node->port && strcmp(known->host, node->host) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds a node to the list, unless it is already known or the list is full. */
static void node_add(struct client_nodes *nodes, const struct client_node *node)
{
    if (is_known(nodes, node)) {
        return;
    }
    if (nodes->list == NULL) {
        nodes->list = mem_alloc(CLIENT_NODES_MAX * sizeof(*nodes->list));
    }
    if (nodes->count < CLIENT_NODES_MAX) {
        nodes->list[nodes->count++] = *node;
    }
}

bool client_nodes_give(struct client_nodes *nodes, struct slice text)
{
    size_t at = 0;
    while (at < text.size) {
        size_t end = at;
        while (end < text.size && text.data[end] != ' ' && text.data[end] != ',') {
            end++;
        }
        struct client_node node;
        if (end > at) {
            if (!client_node_parse(slice_make(text.data + at, end - at), CLIENT_PORT_DEFAULT,
                                   &node)) {
                return false;
            }
            node.is_given = true;
            node_add(nodes, &node);
        }
        at = end + 1;
    }
    return nodes->count > 0;
}

void client_nodes_copy(struct client_nodes *to, const struct client_nodes *from)
{
    *to = (struct client_nodes){ .at = from->at };
    for (uint32_t i = 0; i < from->count; i++) {
        node_add(to, &from->list[i]);
    }
}

void client_nodes_free(struct client_nodes *nodes)
{
    mem_free(nodes->list);
    *nodes = (struct client_nodes){ 0 };
}

/* Forgets the nodes that were learned from the cluster, except those in `except` and the node in
 * use. */
static void learned_forget(struct client_nodes *nodes, const struct client_nodes *except)
{
    uint32_t kept = 0;
    uint32_t at = 0;
    for (uint32_t i = 0; i < nodes->count; i++) {
        if (nodes->list[i].is_given || i == nodes->at || is_known(except, &nodes->list[i])) {
            at = i == nodes->at ? kept : at;
            nodes->list[kept++] = nodes->list[i];
        }
    }
    nodes->count = kept;
    nodes->at = at;
}

/* Returns true for a Unix socket, and for a loopback or wildcard address, which a node reports if
 * it listens locally or on all interfaces. */
static bool means_here(const struct client_node *node)
{
    static const char *const names[] = { "localhost", "0.0.0.0", "::", "::1" };
    bool is_here = node->port == 0 || strncmp(node->host, "127.", 4) == 0;
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        is_here |= strcmp(node->host, names[i]) == 0;
    }
    return is_here;
}

static bool named_parse(const struct client_nodes *nodes, struct slice address,
                        struct client_node *out)
{
    return client_node_parse(address, CLIENT_PORT_DEFAULT, out) && out->port != 0 &&
           (!means_here(out) || means_here(&nodes->list[nodes->at]));
}

bool client_nodes_believes(const struct client_nodes *nodes, struct slice address)
{
    struct client_node node;
    return named_parse(nodes, address, &node);
}

void client_nodes_learn(struct client_nodes *nodes, struct slice address)
{
    struct client_node node;
    if (named_parse(nodes, address, &node)) {
        node_add(nodes, &node);
    }
}

/* Nodes that are not alive are learned too, after the live ones, because they may be back when the
 * list is next needed. */
void client_nodes_learn_all(struct client_nodes *nodes, const struct cli_reply *reply)
{
    if (reply->nodes[0].kind != CLI_ARRAY || reply->nodes[0].count < 2) {
        /* There is nothing to learn: Redis has no NODES command, and a standalone node lists only
         * itself. */
        return;
    }
    learned_forget(nodes, &(struct client_nodes){ 0 });
    for (int round = 0; round < 2; round++) {
        for (uint32_t at = 1; at < reply->nodes[0].end; at = reply->nodes[at].end) {
            uint32_t address = cli_map_find(reply, at, "address");
            uint32_t state = cli_map_find(reply, at, "state");
            bool is_alive = state != 0 && slice_equal_nocase(cli_text(reply, state), "alive");
            if (address != 0 && (is_alive || round == 1)) {
                client_nodes_learn(nodes, cli_text(reply, address));
            }
        }
    }
}

void client_nodes_learn_from(struct client_nodes *nodes, const struct client_nodes *newer)
{
    learned_forget(nodes, newer);
    for (uint32_t i = 0; i < newer->count; i++) {
        struct client_node node = newer->list[i];
        node.is_given = false;
        node_add(nodes, &node);
    }
}

struct client_node *client_nodes_next(struct client_nodes *nodes, uint64_t now_ms,
                                      uint64_t *out_ready_ms)
{
    *out_ready_ms = UINT64_MAX;
    for (uint32_t i = 1; i <= nodes->count; i++) {
        uint32_t at = (nodes->at + i) % nodes->count;
        struct client_node *node = &nodes->list[at];
        if (node->ready_ms <= now_ms) {
            nodes->at = at;
            return node;
        }
        *out_ready_ms = node->ready_ms < *out_ready_ms ? node->ready_ms : *out_ready_ms;
    }
    return NULL;
}

void client_nodes_failed(struct client_nodes *nodes, uint64_t now_ms)
{
    struct client_node *node = &nodes->list[nodes->at];
    uint32_t backoff_ms = node->backoff_ms == 0 ? CLIENT_BACKOFF_MS : node->backoff_ms * 2;
    node->backoff_ms = backoff_ms < CLIENT_BACKOFF_MS_MAX ? backoff_ms : CLIENT_BACKOFF_MS_MAX;
    node->ready_ms = now_ms + node->backoff_ms;
}

void client_nodes_served(struct client_nodes *nodes)
{
    nodes->list[nodes->at].backoff_ms = 0;
}

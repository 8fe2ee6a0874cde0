/*
 * node_selection_test.c — the paths of Unix sockets among a client's addresses.
 */
#include "base/compiler.h"
#include "client/client_node_selection.h"
#include "test.h"

TEST(a_path_with_any_byte_survives_a_list_of_addresses)
{
    for (int byte = 1; byte < 256; byte++) {
        const char path[] = { '/', (char)byte, '2', '0', ':', '1', '\0' };
        char name[CLIENT_HOST_BYTES_MAX];
        struct client_nodes nodes = { 0 };
        client_node_name(path, /* port= */ 0, name, sizeof(name));
        CHECK(client_nodes_give(&nodes, slice_from(name)));
        CHECK(nodes.count == 1 && nodes.list[0].port == 0);
        CHECK(strcmp(nodes.list[0].host, path) == 0);
        client_nodes_free(&nodes);
    }
}

TEST(wrong_paths_are_refused)
{
    static const char *const wrong[] = { "/a%", "/a%2", "/a%2g", "/a%00b" };
    struct client_node node;
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        CHECK(!client_node_parse(slice_from(wrong[i]), CLIENT_PORT_DEFAULT, &node));
    }
    char path[108];
    memset(path, '/', sizeof(path));
    CHECK(client_node_parse(slice_make(path, 107), CLIENT_PORT_DEFAULT, &node));
    CHECK(!client_node_parse(slice_make(path, 108), CLIENT_PORT_DEFAULT, &node));
}

TEST(a_socket_teaches_ports_but_no_paths)
{
    static const char *const told[] = { "/run/other.sock", "./other.sock", "10.0.0.2:0",
                                        "127.0.0.1:7002" };
    struct client_nodes nodes = { 0 };
    CHECK(client_nodes_give(&nodes, slice_from("./db.sock")));
    for (size_t i = 0; i < ARRAY_COUNT(told); i++) {
        client_nodes_learn(&nodes, slice_from(told[i]));
    }
    CHECK(nodes.count == 2 && nodes.list[1].port == 7002);
    client_nodes_free(&nodes);
}

TEST_MAIN

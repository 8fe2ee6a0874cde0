/*
 * references_test.c — calls that refer to the dictionary of their link, rightly and wrongly.
 */
#include "forward_world.h"

#include "wire/script_dictionary.h"

/* Hands over GET with one reference (wire/script_dictionary.h).  False: the link was closed for
 * it. */
static bool refer(struct world *world, uint64_t term, uint32_t generation, uint32_t argument,
                  uint32_t number, const char *text)
{
    static const char call[] = "\0\0\3get\1\0";
    struct buffer body = { 0 };
    char *to = buffer_reserve(&body, FORWARD_WIRE_HEAD_BYTES_MAX);
    body.size =
        forward_wire_request_write(&(struct forward_wire_request){ .id = 5, .term = term }, to);
    buffer_append(&body, call, sizeof(call) - 1);
    buffer_append_varint(&body, generation);
    buffer_append_varint(&body, 1);
    buffer_append_varint(&body, argument);
    buffer_append_varint(&body, number);
    buffer_append_sized(&body, slice_from(text));
    world->closed = 0;
    world->links[1].is_up = true;
    frame_hand(world, 1, 0, PEER_FRAME_REQUESTS, buffer_slice(&body));
    buffer_free(&body);
    return world->closed == 0;
}

TEST(a_call_refers_only_to_what_its_link_has_carried)
{
    struct world *world = world_led();
    world->is_quiet = true;
    CHECK(refer(world, 4, 0, 1, 7, "kkkk")); /* refused for its term */
    CHECK(refer(world, 5, 0, 1, 8, "kkkk")); /* refused behind that */
    CHECK(refer(world, 5, 0, 1, 7, ""));
    CHECK(refer(world, 5, 0, 1, 8, ""));
    CHECK(!refer(world, 5, 0, 1, 9, ""));
    CHECK(!refer(world, 5, 0, 1, 7, "again"));
    CHECK(!refer(world, 5, 0, 0, 7, ""));
    CHECK(!refer(world, 5, 0, 2, 7, ""));
    CHECK(!refer(world, 5, 0, 1, DICTIONARY_TEXTS_MAX, ""));
    CHECK(!refer(world, 5, 0, 1, DICTIONARY_TEXTS_MAX + 1, "kkkk"));
    CHECK(!refer(world, 5, 1, 1, 7, ""));
    world_free(world);
}

TEST_MAIN

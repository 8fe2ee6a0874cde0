/*
 * relay_wire_test.c — items and events come back as they were written, wherever the stream is cut,
 * and damaged ones are never read beyond their end.
 */
#include "pubsub/relay_wire.h"

#include "base/mem.h"
#include "services/push/push.h"
#include "test.h"

static const struct event events[] = {
    { EVENT_MESSAGE, { "news", 4 }, { "a\0b", 3 }, NULL, 7 },
    { EVENT_FLUSH, { "", 0 }, { "", 0 }, NULL, 0 },
    { EVENT_CHANGE, { "key", 3 }, { "", 0 }, NULL, 0 },
};

static void stream_write(struct buffer *stream)
{
    struct buffer encoded = { 0 };
    for (size_t i = 0; i < ARRAY_COUNT(events); i++) {
        event_append(&encoded, &events[i]);
    }
    relay_item_append(
        stream,
        &(struct relay_item){ RELAY_ENTRY, { 7, UINT64_MAX, 300 }, buffer_slice(&encoded), NULL });
    buffer_free(&encoded);
}

TEST(an_item_is_read_when_its_last_byte_is_there)
{
    struct buffer stream = { 0 };
    struct relay_item item;
    stream_write(&stream);
    for (size_t size = 0; size < stream.size; size++) {
        struct slice part = slice_make(stream.data, size);
        CHECK_EQ(relay_item_next(&part, &item), RELAY_READ_MORE);
        CHECK_EQ(part.size, size);
    }
    struct slice whole = buffer_slice(&stream);
    CHECK_EQ(relay_item_next(&whole, &item), RELAY_READ_ITEM);
    CHECK(whole.size == 0 && item.type == RELAY_ENTRY);
    CHECK(item.numbers[0] == 7 && item.numbers[1] == UINT64_MAX && item.numbers[2] == 300);
    for (size_t i = 0; i < ARRAY_COUNT(events); i++) {
        struct event event = { .kind = EVENT_MONITOR };
        CHECK(event_next(&item.bytes, &event) && event.kind == events[i].kind);
        CHECK(event.reporter == events[i].reporter);
        CHECK(slice_equal(event.name, events[i].name) && slice_equal(event.text, events[i].text));
    }
    CHECK_EQ(item.bytes.size, 0);
    buffer_free(&stream);
}

static bool is_inside(struct slice part, const char *begin, size_t size)
{
    return part.data >= begin && part.size <= size && part.data + part.size <= begin + size;
}

TEST(whatever_one_byte_becomes_nothing_is_read_outside)
{
    struct buffer stream = { 0 };
    stream_write(&stream);
    char *copy = mem_alloc(stream.size);
    uint32_t malformed = 0;
    for (size_t change = 0; change < stream.size * 256; change++) {
        memcpy(copy, stream.data, stream.size);
        copy[change / 256] = (char)(change % 256);
        struct slice left = slice_make(copy, stream.size);
        struct relay_item item;
        enum relay_read read = relay_item_next(&left, &item);
        malformed += read == RELAY_READ_MALFORMED;
        for (struct event event; read == RELAY_READ_ITEM && event_next(&item.bytes, &event);) {
            CHECK(is_inside(event.name, copy, stream.size));
            CHECK(is_inside(event.text, copy, stream.size));
        }
    }
    CHECK(malformed >= 256 - RELAY_STALE); /* the types that there are not */
    mem_free(copy);
    buffer_free(&stream);
}

TEST_MAIN

/*
 * culprit_test.c — the slow log keeps the cause among its victims, and the busiest clients stand
 * out among any number of others.  All times are made up.
 */
#include "test.h"

#include "network/server/server.h"
#include "services/meter/meter.h"
#include "services/table.h"

/* ── the slow log ────────────────────────────────────────────────────────────────────────────── */

static const uint64_t MS = 1000000;

static void put(struct slowlog *log, enum request_part part, uint64_t end_ms, uint64_t took_ms)
{
    struct slice word = slice_from("GET");
    struct slowlog_entry entry = { .time_ms = end_ms,
                                   .usec = took_ms * 1000,
                                   .args = slowlog_args_new(&word, 1) };
    entry.parts_us[part] = entry.usec;
    slowlog_put(log, &entry);
}

TEST(waits_for_the_same_thing_at_the_same_time_share_an_entry)
{
    struct slowlog log;
    slowlog_init(&log, 10000, 128);
    put(&log, PART_RUN, 1000, 500);
    put(&log, PART_RUN, 1000, 500);
    for (uint64_t took_ms = 499; took_ms >= 10; took_ms--) {
        put(&log, PART_QUEUE, 1001, took_ms);
    }
    CHECK_EQ(log.count, 3);
    CHECK_EQ(slowlog_at(&log, 0)->others, 489);
    put(&log, PART_DISK, 1001, 20);   /* for another thing */
    put(&log, PART_DISK, 1021, 20);   /* afterwards */
    put(&log, PART_DISK, 1022, 5000); /* much longer */
    CHECK_EQ(log.count, 6);
    slowlog_deinit(&log);
}

TEST(waits_do_not_displace_runs_from_their_half_of_the_log)
{
    struct slowlog log;
    slowlog_init(&log, 10000, 8);
    for (uint64_t i = 0; i < 600; i++) {
        put(&log, i % 100 == 50 ? PART_RUN : PART_DISK, i * 100, 20);
    }
    static const uint64_t ids[] = { 599, 598, 597, 596, 550, 450, 350, 250 };
    CHECK_EQ(log.count, ARRAY_COUNT(ids));
    for (uint32_t age = 0; age < ARRAY_COUNT(ids); age++) {
        CHECK_EQ(slowlog_at(&log, age)->id, ids[age]);
    }
    slowlog_deinit(&log);
}

TEST(a_slow_batch_makes_suspects_for_a_while)
{
    const struct command *get = command_at(COMMAND_ID_get);
    const struct command *lrem = command_at(COMMAND_ID_lrem);
    struct meter meter;
    meter_init(&meter, 10000, 128, 0);
    meter_tick(&meter, 1000, 5000);
    meter_share(&meter, lrem, 9 * MS, 1);
    CHECK(!meter_times_alone(&meter, lrem));
    meter_share(&meter, get, 30 * MS, 3);
    meter_share(&meter, lrem, 30 * MS, 3);
    meter_share(&meter, lrem, 30 * MS, 3);
    CHECK(meter_times_alone(&meter, lrem));
    CHECK(!meter_times_alone(&meter, get));
    CHECK_EQ(meter.slowlog.count, 1);
    CHECK(slice_equal(slowlog_at(&meter.slowlog, 0)->args->argv[0], slice_from("lrem")));
    CHECK_EQ(meter_without_holds(&meter, 9 * MS, 31 * MS), MS);
    meter_tick(&meter, 601000, 605000);
    CHECK(!meter_times_alone(&meter, lrem));
    meter_deinit(&meter);
}

TEST(a_fast_command_with_many_arguments_is_a_suspect_too)
{
    struct meter meter;
    meter_init(&meter, 10000, 128, 0);
    meter_tick(&meter, 1000, 5000);
    meter_share(&meter, command_at(COMMAND_ID_setex), 30 * MS, 2);
    meter_share(&meter, command_at(COMMAND_ID_sadd), 30 * MS, 2);
    CHECK_EQ(meter.slowlog.count, 1);
    CHECK(meter_times_alone(&meter, command_at(COMMAND_ID_sadd)));
    meter_deinit(&meter);
}

TEST(the_parts_of_one_turn_share_an_entry)
{
    const struct slice words[] = { slice_from("KEYS"), slice_from("*") };
    struct call call = { .command = command_at(COMMAND_ID_keys), .argc = 2, .argv = words };
    struct meter meter;
    meter_init(&meter, 10000, 128, 0);
    for (uint64_t i = 0; i < 40; i++) {
        meter_part(&meter, &call, NULL, /* now_ms= */ i < 30 ? 1 : i, MS);
    }
    CHECK_EQ(meter.slowlog.count, 1);
    CHECK_EQ(slowlog_at(&meter.slowlog, 0)->usec, 30000);
    meter_deinit(&meter);
}

/* ── the busiest ─────────────────────────────────────────────────────────────────────────────── */

static void add(struct busiest *busiest, const char *name, uint64_t id, uint64_t requests)
{
    struct conn_info info = { .id = id, .address = "10.0.0.1:5000" };
    buffer_append_text(&info.settings.name, name);
    busiest_add(busiest, slice_from("u"), &info, &(struct conn_activity){ .requests = requests });
    buffer_free(&info.settings.name);
}

static void part_of(const struct busiest *busiest, size_t cut_bytes, struct buffer *out)
{
    CLEANUP(buffer_free) struct buffer part = { 0 };
    busiest_part_write(busiest, &part);
    part.size -= cut_bytes;
    buffer_printf(out, "$%zu\r\n", part.size);
    buffer_append_slice(out, buffer_slice(&part));
    buffer_append_text(out, "\r\n");
}

/* Whether the reply in JSON has the text.  The second node's part lacks its last bytes. */
static bool says(const struct busiest *one, const struct busiest *other, size_t cut_bytes,
                 const char *text)
{
    CLEANUP(buffer_free) struct buffer first = { 0 };
    CLEANUP(buffer_free) struct buffer second = { 0 };
    CLEANUP(buffer_free) struct buffer out = { 0 };
    part_of(one, 0, &first);
    part_of(other, cut_bytes, &second);
    const struct busiest_part parts[] = { { "a", buffer_slice(&first) },
                                          { "b", buffer_slice(&second) } };
    struct reply reply;
    reply_begin(&reply, PROTOCOL_JSON, &out, slice_make(NULL, 0));
    busiest_reply(&reply, (struct busiest_query){ BUSIEST_BY_REQUESTS, 1, false }, parts, 2);
    reply_end(&reply);
    return memmem(out.data, out.size, text, strlen(text)) != NULL;
}

TEST(rates_are_summed_over_nodes_and_fade)
{
    struct busiest a = { 0 };
    struct busiest b = { 0 };
    busiest_tick(&a, 1000);
    busiest_tick(&b, 1000);
    add(&a, "web", 1, 100);
    add(&a, "job", 2, 350);
    add(&b, "web", 3, 250);
    add(&b, "web", 4, 50);
    busiest_tick(&a, 11000);
    busiest_tick(&b, 11000);
    CHECK(says(&a, &b, 0, "{\"user\":\"u\",\"requests\":75,"));
    CHECK(says(&a, &b, 0,
               "\"host\":\"10.0.0.1\",\"name\":\"web\",\"requests\":40,\"bytes_in\":0,"
               "\"bytes_out\":0,\"usec\":0,\"node\":\"b\",\"id\":3}],\"missing\":[]"));
    CHECK(says(&a, &b, 1, "{\"user\":\"u\",\"requests\":45,"));
    CHECK(says(&a, &b, 1, "\"missing\":[\"b\"]"));
    busiest_tick(&a, 21000);
    busiest_tick(&b, 21000);
    CHECK(says(&a, &b, 0, "\"users\":[],\"clients\":[]"));
    busiest_deinit(&a);
    busiest_deinit(&b);
}

TEST(a_flood_of_names_hides_no_busy_client)
{
    struct busiest a = { 0 };
    struct busiest none = { 0 };
    for (uint32_t i = 0; i < 50 * BUSIEST_ROWS_MAX; i++) {
        char name[2 * BUSIEST_TEXT_BYTES];
        (void)snprintf(name, sizeof(name), "%-150u", i);
        add(&a, i == 10 * BUSIEST_ROWS_MAX ? "busy" : name, i,
            i == 10 * BUSIEST_ROWS_MAX ? 1000 : 3);
    }
    CHECK(says(&a, &none, 0, "\"name\":\"busy\",\"requests\":1000,"));
    busiest_deinit(&a);
}

TEST_MAIN

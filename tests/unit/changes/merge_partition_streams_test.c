/*
 * merge_partition_streams_test.c — whatever the pieces and the order in which partitions' records
 * come, and wherever a merge begins, it yields the commits of the history that they were made of.
 */
#include "changes/merge_partition_streams.h"

#include "base/prng.h"
#include "partition/change_record.h"
#include "test.h"

enum { PARTITIONS = 5, STAMPS = 120, DELAY_MAX = 9, LIVES = 300 };

/* By stamp. */
struct history {
    char commits[STAMPS + 1][PARTITIONS + 1]; /* a letter for each partition that it changes */
    struct change_record records[PARTITIONS][STAMPS + 1];
    uint64_t settled[PARTITIONS][STAMPS + 1];
};

static void add_part(struct history *history, uint32_t partition, uint64_t decided, uint64_t stamp)
{
    history->records[partition][stamp] =
        (struct change_record){ stamp, stamp, 1, RECORD_PART, .id = { 7, decided } };
    for (uint64_t at = decided; at < stamp; at++) {
        if (history->settled[partition][at] >= decided) {
            history->settled[partition][at] = decided - 1;
        }
    }
}

static char letter_of(uint32_t partition, uint64_t commit)
{
    return (char)('0' + (commit * PARTITIONS + partition) % 70);
}

static void history_make(struct history *history, struct prng *prng)
{
    memset(history, 0, sizeof(*history));
    for (uint32_t i = 0; i < PARTITIONS * (STAMPS + 1); i++) {
        history->settled[i % PARTITIONS][i / PARTITIONS] = i / PARTITIONS;
    }
    for (uint64_t stamp = 1; stamp + DELAY_MAX <= STAMPS; stamp++) {
        uint64_t home = prng_below(prng, PARTITIONS);
        bool spans = prng_chance(prng, 1, 2) && history->records[home][stamp].stamp == 0;
        char *letters = history->commits[stamp];
        for (uint32_t i = 0; i < PARTITIONS; i++) {
            uint64_t at = spans && i != home ? stamp + 1 + prng_below(prng, DELAY_MAX) : stamp;
            if (history->records[i][at].stamp != 0 || (i != home && prng_chance(prng, 2, 3))) {
                continue;
            }
            *letters++ = letter_of(i, stamp);
            history->records[i][at] =
                (struct change_record){ stamp, stamp, 1, spans ? RECORD_DECISION : 0,
                                        .id = { 7, stamp } };
            if (at != stamp) {
                add_part(history, i, stamp, at);
            }
        }
    }
}

static void put_record(struct buffer *out, const struct change_record *record, char letter)
{
    size_t begun = change_begin(out);
    buffer_append_byte(out, letter);
    change_end(out, begun, record);
}

/* In two pieces, of which the first is sometimes given up. */
static bool deliver(struct merge *merge, const struct history *history, struct prng *prng)
{
    uint32_t partition = (uint32_t)prng_below(prng, PARTITIONS);
    uint64_t after = merge_input(merge, partition).after;
    uint64_t through = after + prng_below(prng, DELAY_MAX);
    through = through < STAMPS ? through : STAMPS;
    struct buffer bytes = { 0 };
    (void)buffer_reserve(&bytes, 1);
    for (uint64_t stamp = after + 1; stamp <= through; stamp++) {
        const struct change_record *record = &history->records[partition][stamp];
        if (record->stamp != 0) {
            put_record(&bytes, record, letter_of(partition, record->id.number));
        }
    }
    bool is_good =
        merge_add(merge, partition, slice_make(bytes.data, prng_below(prng, bytes.size + 1)), NULL);
    if (prng_chance(prng, 1, 4)) {
        merge_drop_cut(merge, partition);
    }
    size_t cut = merge_input(merge, partition).cut;
    struct change_marks marks = { through, history->settled[partition][through] };
    is_good &= merge_add(merge, partition, slice_make(bytes.data + cut, bytes.size - cut), &marks);
    buffer_free(&bytes);
    return is_good;
}

static uint64_t next_commit(const struct history *history, uint64_t stamp)
{
    do {
        stamp++;
    } while (stamp <= STAMPS && history->commits[stamp][0] == '\0');
    return stamp;
}

TEST(commits_are_those_of_the_history)
{
    static struct history history;
    for (uint64_t seed = 1; seed <= LIVES; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        history_make(&history, &prng);
        uint64_t stamp = prng_below(&prng, STAMPS / 2);
        struct merge *merge = merge_new(PARTITIONS, stamp);
        for (unsigned i = 0; i < 100 * STAMPS && merge_horizon(merge) < STAMPS; i++) {
            CHECK(deliver(merge, &history, &prng));
            for (struct commit commit; merge_next(merge, UINT64_MAX, &commit);) {
                stamp = next_commit(&history, stamp);
                CHECK(commit.position.stamp == stamp && commit.time_ms == stamp);
                CHECK(slice_equal(commit.commands, slice_from(history.commits[stamp])));
                CHECK(commit.count == commit.commands.size);
            }
            CHECK(next_commit(&history, stamp) > merge_horizon(merge));
        }
        CHECK(next_commit(&history, stamp) > STAMPS);
        merge_free(merge);
    }
}

TEST(flushes_stand_once_at_the_front)
{
    struct merge *merge = merge_new(2, 0);
    struct commit commit;
    struct buffer bytes = { 0 };
    put_record(&bytes, &(struct change_record){ .stamp = 5, .count = 1, .flags = 1 | 1 << 12 },
               'x');
    for (uint32_t i = 0; i < 2; i++) {
        CHECK(merge_add(merge, i, buffer_slice(&bytes), &(struct change_marks){ 5, 5 }));
    }
    CHECK(!merge_next(merge, 4, &commit));
    CHECK(merge_next(merge, 5, &commit) && commit.count == 6);
    CHECK(slice_equal(commit.commands,
                      slice_from("*1\r\n$7\r\nFLUSHDB\r\n*2\r\n$6\r\nSELECT\r\n$2\r\n12\r\n"
                                 "*1\r\n$7\r\nFLUSHDB\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\nxx")));
    buffer_free(&bytes);
    merge_free(merge);
}

TEST(flushes_of_high_databases_are_merged)
{
    struct merge *merge = merge_new(2, 0);
    struct commit commit;
    struct buffer bytes = { 0 };
    const struct change_marks marks = { 5, 5 };
    for (uint32_t i = 0; i < 2; i++) {
        struct database_set flushed = { 0 };
        database_set_add(&flushed, 255);
        database_set_add(&flushed, i == 0 ? 4095 : 3);
        bytes.size = 0;
        size_t begun = change_begin(&bytes);
        buffer_append_byte(&bytes, 'x');
        uint32_t flags = change_write_flushes(&bytes, &flushed);
        change_end(&bytes, begun,
                   &(struct change_record){ .stamp = 5, .count = 1, .flags = flags });
        /* A list that is longer than its record is refused. */
        bytes.data[bytes.size - 2]++;
        CHECK(!merge_add(merge, i, buffer_slice(&bytes), &marks));
        bytes.data[bytes.size - 2]--;
        CHECK(merge_add(merge, i, buffer_slice(&bytes), &marks));
    }
    CHECK(merge_next(merge, 5, &commit) && commit.count == 9);
    CHECK(slice_equal(commit.commands,
                      slice_from("*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*1\r\n$7\r\nFLUSHDB\r\n"
                                 "*2\r\n$6\r\nSELECT\r\n$3\r\n255\r\n*1\r\n$7\r\nFLUSHDB\r\n"
                                 "*2\r\n$6\r\nSELECT\r\n$4\r\n4095\r\n*1\r\n$7\r\nFLUSHDB\r\n"
                                 "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\nxx")));
    buffer_free(&bytes);
    merge_free(merge);
}

TEST(high_flushes_need_no_low_one)
{
    struct merge *merge = merge_new(1, 0);
    struct commit commit;
    struct buffer bytes = { 0 };
    struct database_set flushed = { 0 };
    database_set_add(&flushed, 16);
    size_t begun = change_begin(&bytes);
    uint32_t flags = change_write_flushes(&bytes, &flushed);
    change_end(&bytes, begun, &(struct change_record){ .stamp = 5, .flags = flags });
    CHECK(merge_add(merge, 0, buffer_slice(&bytes), &(struct change_marks){ 5, 5 }));
    CHECK(merge_next(merge, 5, &commit) && commit.count == 3);
    CHECK(slice_equal(commit.commands,
                      slice_from("*2\r\n$6\r\nSELECT\r\n$2\r\n16\r\n*1\r\n$7\r\nFLUSHDB\r\n"
                                 "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n")));
    buffer_free(&bytes);
    merge_free(merge);
}

TEST(a_large_commit_takes_at_most_three_times_its_size)
{
    enum { SIZE = (1 << 20) + 1 };
    struct merge *merge = merge_new(1, 0);
    struct commit commit;
    struct buffer bytes = { 0 };
    size_t begun = change_begin(&bytes);
    memset(buffer_reserve(&bytes, SIZE), 'x', SIZE);
    bytes.size += SIZE;
    change_end(&bytes, begun, &(struct change_record){ .stamp = 5, .count = 1 });
    CHECK(merge_add(merge, 0, buffer_slice(&bytes), &(struct change_marks){ 5, 5 }));
    CHECK(merge_next(merge, 5, &commit) && commit.commands.size == SIZE);
    CHECK(merge_bytes(merge) <= 3 * bytes.size);
    buffer_free(&bytes);
    merge_free(merge);
}

TEST(bad_records_are_refused_whole)
{
    struct merge *merge = merge_new(1, 4);
    struct buffer bytes = { 0 };
    const struct change_marks marks = { 6, 6 };
    put_record(&bytes, &(struct change_record){ .stamp = 6, .flags = RECORD_PART }, 'x');
    for (size_t size = 1; size < bytes.size; size++) {
        CHECK(!merge_add(merge, 0, slice_make(bytes.data, size), &marks));
    }
    CHECK(!merge_add(merge, 0, buffer_slice(&bytes), &(struct change_marks){ 5, 5 }));
    CHECK(!merge_add(merge, 0, buffer_slice(&bytes), &(struct change_marks){ 6, 7 }));
    put_record(&bytes, &(struct change_record){ .stamp = 5 }, 'x');
    CHECK(!merge_add(merge, 0, buffer_slice(&bytes), &marks));
    struct merge_input input = merge_input(merge, 0);
    CHECK(input.after == 4 && input.cut == 0 && input.waiting_bytes == 0);
    buffer_free(&bytes);
    merge_free(merge);
}

TEST_MAIN

/*
 * raft_uphold_test.c — read rounds that nodes confirm for all their groups at once (read_index.c).
 */
#include "test.h"

#include "solo.h"

#define TERMS(...) ((const uint64_t[]){ __VA_ARGS__ })

/* One answer of a node for all its groups counts for those that go with the same word. */
TEST(a_nodes_word_counts_for_what_was_said_under_it)
{
    struct world_options options = world_options_default(3);
    struct solo solo = solo_begin(&options, 1, TERMS(1), 1);
    solo_lead(&solo);
    solo_ack(&solo, 2, 2);
    struct raft_message echo = solo_message(&solo, 2, RAFT_MESSAGE_HEARTBEAT_RESPONSE, 2);
    echo.pledge = 70;
    (void)solo_feed(&solo, &echo);
    world_read(solo.world, 1);
    uint64_t round = solo.world->output->read_round;
    CHECK(round != 0);
    CHECK(solo_sent(&solo, 3, RAFT_MESSAGE_HEARTBEAT) == NULL); /* the node is asked instead */
    struct raft_input upheld = { .kind = RAFT_INPUT_UPHELD, .upheld = { 2, 70, round - 1 } };
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 0); /* asked before the read began */
    upheld.upheld.node = 3;                             /* whose word has not come with anything */
    upheld.upheld.read_seq = round;
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 0);
    upheld.upheld.node = 2;
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 1);

    world_read(solo.world, 1);
    upheld.upheld.read_seq = solo.world->output->read_round;
    upheld.upheld.pledge = 71; /* it has left some leader since */
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 0);
    const struct raft_message *heartbeat = solo_sent(&solo, 2, RAFT_MESSAGE_HEARTBEAT);
    CHECK(heartbeat != NULL); /* the group itself is asked */
    echo.read_seq = heartbeat != NULL ? heartbeat->read_seq : 0;
    echo.pledge = 71;
    (void)solo_feed(&solo, &echo);
    CHECK_EQ(solo.world->output->read_id_confirmed, 2);

    world_read(solo.world, 1);
    upheld.upheld.read_seq = solo.world->output->read_round;
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 3);
    solo_end(&solo);
}

/* What a node has been asked already cannot cover a round that begins later. */
TEST(rounds_are_numbered_behind_the_last_question)
{
    struct world_options options = world_options_default(3);
    struct solo solo = solo_begin(&options, 1, TERMS(1), 1);
    solo_lead(&solo);
    solo_ack(&solo, 2, 2);
    struct raft_input read = { .kind = RAFT_INPUT_READ, .read = { 1 } };
    read.read_seq = UINT64_C(7) << 40;
    (void)world_step(solo.world, solo.node, read);
    CHECK_EQ(solo.world->output->read_round, read.read_seq);
    read.read.read_id = 2;
    (void)world_step(solo.world, solo.node, read);
    CHECK_EQ(solo.world->output->read_round, read.read_seq + 1);
    solo_end(&solo);
}

/* Until somebody is asked about a round, further reads join it. */
TEST(reads_share_a_round_that_nobody_was_asked_about)
{
    struct world_options options = world_options_default(3);
    struct solo solo = solo_begin(&options, 1, TERMS(1), 1);
    solo_lead(&solo);
    solo_ack(&solo, 2, 2);
    struct raft_message echo = solo_message(&solo, 2, RAFT_MESSAGE_HEARTBEAT_RESPONSE, 2);
    echo.pledge = 70;
    (void)solo_feed(&solo, &echo);
    struct raft_input read = { .kind = RAFT_INPUT_READ, .read_seq = UINT64_C(7) << 40 };
    for (uint64_t id = 1; id <= 100; id++) {
        read.read.read_id = id;
        (void)world_step(solo.world, solo.node, read);
        CHECK_EQ(solo.world->output->read_round, read.read_seq);
    }
    struct raft_input upheld = { .kind = RAFT_INPUT_UPHELD, .upheld = { 2, 70, read.read_seq } };
    read.read_seq++; /* asked: from here on another one begins */
    read.read.read_id = 101;
    (void)world_step(solo.world, solo.node, read);
    CHECK_EQ(solo.world->output->read_round, read.read_seq);
    (void)world_step(solo.world, solo.node, upheld);
    CHECK_EQ(solo.world->output->read_id_confirmed, 100);
    read.read.read_id = 102;
    solo_tick(&solo, 10); /* a heartbeat carries the number of the open round: it is closed */
    (void)world_step(solo.world, solo.node, read);
    CHECK_EQ(solo.world->output->read_round, read.read_seq + 1);
    solo_end(&solo);
}

static const struct raft_message *answer_to_read(struct solo *solo, uint64_t seq, bool is_suspect)
{
    struct raft_message read = solo_message(solo, 2, RAFT_MESSAGE_READ, 2);
    read.read_seq = seq;
    read.is_suspect = is_suspect;
    (void)solo_feed(solo, &read);
    return solo_sent(solo, 2, RAFT_MESSAGE_READ_RESPONSE);
}

TEST(who_asks_counts_for_the_majority)
{
    for (uint32_t count = 3; count <= 5; count += 2) {
        struct world_options options = world_options_default(count);
        struct solo solo = solo_begin(&options, 1, TERMS(1), 1);
        solo_lead(&solo);
        CHECK(answer_to_read(&solo, 1, false) == NULL); /* nothing of this term is committed */
        solo_ack(&solo, 2, 2);
        solo_ack(&solo, 3, 2);
        const struct raft_message *answer = answer_to_read(&solo, 2, false);
        CHECK(count == 3 ? answer != NULL && answer->index == 2 : answer == NULL);
        CHECK(answer_to_read(&solo, 3, /* is_suspect= */ true) == NULL);
        solo_end(&solo);
    }
}

TEST(a_read_index_commits_what_is_known_to_be_the_leaders)
{
    struct world_options options = world_options_default(3);
    struct solo solo = solo_begin(&options, 1, TERMS(1, 1, 1), 3);
    (void)solo_append(&solo, 2, 1, 1, 0, NULL, 0);
    solo_persist(&solo);
    world_read(solo.world, 1);
    const struct raft_message *asked = solo_sent(&solo, 2, RAFT_MESSAGE_READ);
    struct raft_message answer = solo_message(&solo, 2, RAFT_MESSAGE_READ_RESPONSE, 2);
    answer.read_seq = asked != NULL ? asked->read_seq : 0;
    answer.index = 3;
    CHECK_EQ(solo_feed(&solo, &answer)->read_index, 3);
    CHECK_EQ(raft_commit_index(solo.raft), 1);
    solo_end(&solo);
}

TEST_MAIN

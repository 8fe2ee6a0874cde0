/*
 * raft_suspect_test.c — a replica that may have lost what it acknowledged, until it is trusted
 * again.  (Its part in a group: raft_pitfalls_test.c.)
 */
#include "test.h"

#include "solo.h"

enum { HEARTBEAT = 10, ELECTION = 100 }; /* world_options_default */

/* It has caught up, and its disk is about to know that, when another leader comes, whom it asks
 * once more how long the log is.  That answer is lost; nobody waits for it any more. */
TEST(a_cured_suspect_waits_for_no_answer)
{
    struct world_options options = world_options_default(3);
    struct solo solo = solo_begin(&options, 1, (uint64_t[]){ 1, 1 }, 2);
    world_crash(solo.world, 1, 9);
    solo.node->is_suspect_next = true;
    world_start(solo.world, 1);
    solo.raft = solo.node->raft;

    (void)solo_feed_kind(&solo, 2, RAFT_MESSAGE_HEARTBEAT, 1);
    const struct raft_message *question = solo_sent(&solo, 2, RAFT_MESSAGE_READ);
    CHECK(question != NULL);
    struct raft_message answer = solo_message(&solo, 2, RAFT_MESSAGE_READ_RESPONSE, 1);
    answer.index = 2;
    answer.read_seq = question != NULL ? question->read_seq : 0;
    (void)solo_feed(&solo, &answer);
    (void)solo_append(&solo, 1, 2, 1, 0, NULL, 0);
    CHECK(raft_is_suspect(solo.raft)); /* the disk is told first */

    (void)solo_feed_kind(&solo, 3, RAFT_MESSAGE_HEARTBEAT, 2);
    CHECK(solo_sent(&solo, 3, RAFT_MESSAGE_READ) != NULL);
    solo_persist(&solo);
    CHECK(!raft_is_suspect(solo.raft));
    for (int i = 0; i < 2 * WORLD_OVERDUE_MAX; i++) {
        (void)solo_feed_kind(&solo, 3, RAFT_MESSAGE_HEARTBEAT, 2);
        solo_tick(&solo, HEARTBEAT);
        CHECK(solo.node->deadline_ms > world_clock_ms(solo.world, solo.node));
    }
    CHECK_EQ(solo.world->violation[0], 0);
    solo_end(&solo);
}

static void answer_heartbeat(struct solo *solo, uint64_t from, bool is_suspect)
{
    struct raft_message answer =
        solo_message(solo, from, RAFT_MESSAGE_HEARTBEAT_RESPONSE, raft_term(solo->raft));
    answer.is_suspect = is_suspect;
    answer.sent_ms = world_clock_ms(solo->world, solo->node);
    answer.read_seq = UINT64_C(1) << 32 | 1; /* the first round of the first boot */
    (void)solo_feed(solo, &answer);
}

/* Of three, one may have elected another leader and forgotten it: with his help alone the old
 * leader neither answers him how long the log is, nor stays one. */
TEST(a_deposed_leader_cures_nobody)
{
    struct world_options options = world_options_default(3);
    options.lease_reads = false;
    struct solo solo = solo_begin(&options, 1, NULL, 0);
    solo_lead(&solo);
    solo_ack(&solo, 3, 1); /* so its term has committed */
    struct raft_message question = solo_message(&solo, 2, RAFT_MESSAGE_READ, raft_term(solo.raft));
    question.is_suspect = true;
    question.read_seq = 7;
    (void)solo_feed(&solo, &question);
    answer_heartbeat(&solo, 2, /* is_suspect= */ true);
    CHECK(solo_sent(&solo, 2, RAFT_MESSAGE_READ_RESPONSE) == NULL);
    answer_heartbeat(&solo, 3, /* is_suspect= */ false);
    CHECK(solo_sent(&solo, 2, RAFT_MESSAGE_READ_RESPONSE) != NULL);
    for (unsigned ms = 0; ms <= 2 * ELECTION; ms += HEARTBEAT) {
        solo_tick(&solo, HEARTBEAT);
        answer_heartbeat(&solo, 2, /* is_suspect= */ true);
    }
    CHECK(raft_role(solo.raft) != RAFT_LEADER);
    solo_end(&solo);
}

/* Entry 3 is committed here with term 2; the others have used its place for something else. */
TEST(a_committed_entry_that_the_leader_contradicts)
{
    static const uint64_t terms[] = { 1, 1, 2 };
    static const uint64_t theirs[] = { 3, 3 };
    for (unsigned way = 0; way < 4; way++) {
        struct world_options options = world_options_default(3);
        struct solo solo = solo_begin(&options, 2, terms, 3);
        (void)solo_append(&solo, 2, 3, 2, 3, NULL, 0);
        CHECK_EQ(raft_commit_index(solo.raft), 3);
        const struct raft_output *output = NULL;
        if (way == 0) { /* among the entries */
            output = solo_append(&solo, 3, 2, 1, 2, theirs, 2);
        } else if (way == 1) { /* all that came is below what is committed here */
            output = solo_append(&solo, 3, 2, 1, 2, theirs, 1);
        } else if (way == 2) { /* the entry before */
            output = solo_append(&solo, 3, 3, 3, 2, theirs, 1);
        } else {
            struct raft_config config = { .members_count = 0 };
            struct raft_message offer = solo_message(&solo, 2, RAFT_MESSAGE_SNAPSHOT, 3);
            CHECK(raft_config_add(&config, 2, 1, RAFT_VOTER));
            offer.index = 3;
            offer.log_term = 3;
            offer.config = &config;
            output = solo_feed(&solo, &offer);
        }
        CHECK(output->is_contradicted);
        CHECK(raft_is_suspect(solo.raft));
        CHECK(solo_sent(&solo, 2, RAFT_MESSAGE_APPEND_RESPONSE) == NULL);
        solo_persist(&solo);
        CHECK(solo_sent(&solo, 2, RAFT_MESSAGE_APPEND_RESPONSE) == NULL);
        output = solo_append(&solo, 3, 2, 1, 2, NULL, 0); /* where we agree */
        CHECK(!output->is_contradicted);
        /* A later leader's entries do not change what is to be set aside, though they fit. */
        (void)solo_append(&solo, 4, 3, 2, 4, (uint64_t[]){ 4 }, 1);
        solo_persist(&solo);
        CHECK_EQ(raft_commit_index(solo.raft), 3);
        solo_end(&solo);
    }
}

/* Entries 1 to 3 are committed here. */
static struct solo solo_committed(struct world_options *options)
{
    *options = world_options_default(3);
    struct solo solo = solo_begin(options, 2, (uint64_t[]){ 1, 1, 2 }, 3);
    (void)solo_append(&solo, 2, 3, 2, 3, NULL, 0);
    return solo;
}

/* The leader's own entry is the third, and its answer overtakes that. */
TEST(a_read_index_of_another_history_confirms_no_read)
{
    struct world_options options;
    struct solo solo = solo_committed(&options);
    (void)solo_feed_kind(&solo, 2, RAFT_MESSAGE_HEARTBEAT, 3);
    (void)world_step(solo.world, solo.node,
                     (struct raft_input){ .kind = RAFT_INPUT_READ, .read = { 1 } });
    const struct raft_message *question = solo_sent(&solo, 2, RAFT_MESSAGE_READ);
    CHECK(question != NULL);
    struct raft_message answer = solo_message(&solo, 2, RAFT_MESSAGE_READ_RESPONSE, 3);
    answer.index = 3;
    answer.read_seq = question != NULL ? question->read_seq : 0;
    const struct raft_output *output = solo_feed(&solo, &answer);
    CHECK_EQ(output->read_id_confirmed, 0);
    CHECK(output->is_contradicted);
    solo_end(&solo);
}

TEST(a_later_term_makes_up_for_no_committed_entry)
{
    for (uint64_t last_index = 2; last_index <= 4; last_index++) {
        struct world_options options;
        struct solo solo = solo_committed(&options);
        struct raft_message request = solo_message(&solo, 3, RAFT_MESSAGE_VOTE, 9);
        request.index = last_index;
        request.log_term = 8;
        request.is_transfer = true;
        (void)solo_feed(&solo, &request);
        CHECK_EQ(raft_voted_for(solo.raft), last_index == 4 ? 3 : 0);
        solo_end(&solo);
    }
}

TEST_MAIN

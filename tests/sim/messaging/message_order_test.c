/*
 * message_order_test.c — a message on its way: what follows it, and who waits for it.
 */
#include "support/txn_cluster.h"

#include "base/mem.h"
#include "network/peer/peers.h"
#include "pubsub/relay_internal.h"
#include "storage/kv/kv_shared_long_string.h"

enum { LONG_BYTES = 5000000 };

static struct machine client_new(const struct scene *scene, const struct machine *machine)
{
    struct machine client = *machine;
    client.client = sim_client_connect(scene->nodes.world, client.node, PORT, NULL);
    client.answer = (struct buffer){ 0 };
    wait_ms(&scene->nodes, 10);
    return client;
}

/* Another connection to the node, which has subscribed to c. */
static struct machine subscriber_new(const struct scene *scene, const struct machine *machine)
{
    struct machine subscriber = client_new(scene, machine);
    CHECK(begins(request(scene, &subscriber, "SUBSCRIBE c", 100), "*3"));
    subscriber.answer.size = 0;
    return subscriber;
}

static void subscriber_free(struct machine *subscriber)
{
    sim_client_close(subscriber->client);
    buffer_free(&subscriber->answer);
}

/* The script's answer passes its message on the link, and the followers' word of it is late. */
TEST(a_publish_follows_the_long_message_of_the_write_before_it)
{
    struct scene scene = scene_new(1);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    static const char script[] =
        "EVAL \"return redis.call('PUBLISH', 'c', string.rep('x', ARGV[1]))\" 1 %p ";
    char line[sizeof(script) + 32];
    (void)snprintf(line, sizeof(line), "%s1", script); /* from now on it is cached */
    CHECK(begins(request(&scene, scene.coordinator, line, 1000), ":1"));
    (void)heard(&subscriber, 100);
    subscriber.answer.size = 0;
    delay(&scene, scene.home, scene.coordinator);
    delay(&scene, scene.witness, scene.coordinator);
    (void)snprintf(line, sizeof(line), "%s%d\r\nPUBLISH c short", script, LONG_BYTES);
    (void)request(&scene, scene.coordinator, line, 0);
    const char *messages = heard(&subscriber, 2000);
    CHECK(subscriber.answer.size > LONG_BYTES &&
          strcmp(messages + subscriber.answer.size - strlen("short\r\n"), "short\r\n") == 0);
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

static void check_heard_in_order(struct machine *subscriber, uint64_t ms)
{
    const char *first = strstr(heard(subscriber, ms), "first");
    CHECK(first != NULL && strstr(first, "second") != NULL);
    subscriber->answer.size = 0;
}

static void halt(const struct scene *scene, const struct machine *machine, bool halts)
{
    struct replica *replica = replica_on(&scene->nodes, machine);
    replica->halt_index = halts ? replica->applied : 0;
    consensus_touch(machine->minidb->shard.consensus, replica);
}

/* Neither leader applies the write while it leads, and the client's node does not apply it. */
TEST(a_publish_follows_the_write_before_it_when_the_leader_changes)
{
    for (uint32_t old_one_answers = 0; old_one_answers < 2; old_one_answers++) {
        const char *const options[] = { "groups", "1", NULL };
        struct scene scene = { .nodes = several_with(1, 3, options) };
        struct machine *old = scene.nodes.leader, *next = scene.nodes.first;
        struct machine *at = scene.nodes.second;
        struct machine subscriber = subscriber_new(&scene, at);
        put_off_comparing(&scene.nodes);
        wait_ms(&scene.nodes, 5000);
        replica_on(&scene.nodes, at)->is_repairing = true; /* a new leader would end a halt */
        halt(&scene, old, true);
        halt(&scene, next, old_one_answers);
        (void)request(&scene, at, "EXEC 2 INCR k 3 PUBLISH c first", 0);
        CHECK(*heard(at, 200) == '\0');
        CHECK_EQ(consensus_transfer(old->minidb->shard.consensus, replica_on(&scene.nodes, old),
                                    next->minidb->shard.consensus->options.node),
                 RAFT_OK);
        for (uint32_t i = 0; i < 10000 && replica_is_leader(replica_on(&scene.nodes, old)); i++) {
            pass(at, MS / 50, /* until_answer= */ false);
        }
        sim_node_pause((old_one_answers ? next : old)->node, 150 * (uint64_t)MS);
        halt(&scene, old, false);
        CHECK(begins(heard(at, 100), "*2"));
        (void)request(&scene, at, "PUBLISH c second", 20);
        replica_on(&scene.nodes, at)->is_repairing = false;
        halt_followers(&scene.nodes, false);
        check_heard_in_order(&subscriber, 1000);
        subscriber_free(&subscriber);
        several_free(&scene.nodes);
    }
}

/* The follower applies nothing until both clients have subscribed, and neither waits for it. */
TEST(a_new_subscriber_gets_no_old_message)
{
    static const char *const ways[][2] = {
        { "SUBSCRIBE c", "EXEC 2 INCR k 3 PUBLISH c" },
        { "PSUBSCRIBE c*", "EXEC 2 INCR k 3 PUBLISH c" },
        { "SSUBSCRIBE c", "EXEC 2 INCR k 3 SPUBLISH c" },
        { "MULTI\r\nSUBSCRIBE c\r\nEXEC", "EXEC 2 INCR k 3 PUBLISH c" },
        { "PSUBSCRIBE __keyspace@0__:*", "INCR" },
    };
    static const char *const words[] = { "first", "second", "third" };
    const char *const options[] = { "groups", "1", "notify-keyspace-events", "K$", NULL };
    struct scene scene = { .nodes = several_with(1, 3, options) };
    put_off_comparing(&scene.nodes);
    for (uint32_t way = 0; way < ARRAY_COUNT(ways); way++) {
        struct machine clients[] = { client_new(&scene, scene.nodes.second),
                                     client_new(&scene, scene.nodes.second) };
        wait_ms(&scene.nodes, 1000);
        halt(&scene, scene.nodes.second, true);
        for (uint32_t i = 0; i < ARRAY_COUNT(words); i++) {
            char line[64];
            (void)snprintf(line, sizeof(line), "%s %s", ways[way][1], words[i]);
            CHECK(strchr(request(&scene, scene.nodes.leader, line, 10), ':') != NULL);
            if (i < ARRAY_COUNT(clients)) {
                (void)request(&scene, &clients[i], ways[way][0], 0);
                CHECK(strstr(heard(&clients[i], 5), "subscribe") != NULL);
            }
        }
        halt(&scene, scene.nodes.second, false);
        for (uint32_t i = 0; i < ARRAY_COUNT(clients); i++) {
            const char *messages = heard(&clients[i], 200);
            for (uint32_t word = 0; word < ARRAY_COUNT(words); word++) {
                CHECK_EQ(strstr(messages, words[word]) != NULL, word > i);
            }
        }
        subscriber_free(&clients[0]);
        subscriber_free(&clients[1]);
    }
    several_free(&scene.nodes);
}

/* The leader counts the subscriber, whose confirmation still waits for a third node. */
TEST(a_subscriber_that_is_counted_gets_the_message_before_it_is_confirmed)
{
    const char *const options[] = { "groups", "1", NULL };
    struct scene scene = { .nodes = several_with(1, 3, options) };
    struct machine client = client_new(&scene, scene.nodes.second);
    wait_ms(&scene.nodes, 1000);
    sim_node_pause(scene.nodes.first->node, 200 * (uint64_t)MS);
    CHECK_EQ(*request(&scene, &client, "SUBSCRIBE c", 20), '\0');
    CHECK(begins(request(&scene, scene.nodes.leader, "EXEC 3 PUBLISH c word", 50), "*1\r\n:1"));
    CHECK(strstr(heard(&client, 500), "word") != NULL);
    subscriber_free(&client);
    several_free(&scene.nodes);
}

/* The first write's leader has a slow link to the subscriber's node. */
static void check_order(struct scene *scene, struct machine *writing, struct machine *listening,
                        struct machine *subscriber)
{
    delay(scene, scene->home, listening);
    CHECK(begins(request(scene, writing, "EXEC 2 INCR %h 3 PUBLISH c first", 30), "*2"));
    CHECK(begins(request(scene, writing, "EXEC 2 INCR %p 3 PUBLISH c second", 30), "*2"));
    check_heard_in_order(subscriber, 1000);
}

/* The subscriber's node holds both groups, or neither. */
TEST(messages_of_two_groups_keep_the_order_of_their_writes)
{
    for (uint32_t is_holder = 0; is_holder < 2; is_holder++) {
        struct scene scene = scene_new(5);
        struct machine *listening = is_holder ? scene.witness : scene.coordinator;
        struct machine subscriber = subscriber_new(&scene, listening);
        wait_ms(&scene.nodes, 1000);
        check_order(&scene, is_holder ? scene.coordinator : scene.witness, listening, &subscriber);
        subscriber_free(&subscriber);
        several_free(&scene.nodes);
    }
}

/* Only the order between groups is lost while a leader's link is cut, and it comes back. */
TEST(messages_of_two_groups_keep_their_order_again_after_a_cut)
{
    struct scene scene = scene_new(5);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    forbid_relays(&scene.nodes);
    block(&scene.nodes, scene.part, scene.coordinator, true);
    CHECK(begins(request(&scene, scene.part, "EXEC 2 INCR %p 3 PUBLISH c first", 30), "*2"));
    CHECK(begins(request(&scene, scene.part, "EXEC 2 INCR %p 3 PUBLISH c second", 30), "*2"));
    check_heard_in_order(&subscriber, 3500);
    sim_net_heal(scene.nodes.world);
    wait_ms(&scene.nodes, 3000);
    check_order(&scene, scene.witness, scene.coordinator, &subscriber);
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* The link that ends has lost both messages, and the word that one follows the other. */
TEST(a_message_that_is_sent_again_follows_the_commit_before_it)
{
    struct scene scene = scene_new(5);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    struct peers *peers = scene.coordinator->minidb->cluster.peers;
    delay(&scene, scene.part, scene.coordinator);
    CHECK(begins(request(&scene, scene.part, "EXEC 2 INCR %p 3 PUBLISH c first", 30), "*2"));
    CHECK_EQ(*request(&scene, scene.part, "PUBLISH c second", 10), '\0');
    uint64_t leader = scene.part->minidb->shard.consensus->options.node;
    peers_close(peers, peers_linked(peers, leader, PEER_CLIENT));
    check_heard_in_order(&subscriber, 2000);
    CHECK(begins(heard(scene.part, 0), ":1"));
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* The kept copy of the second message moves when the first, which is longer, is answered. */
TEST(a_message_is_sent_again_whole_after_others_were_answered)
{
    struct scene scene = scene_new(5);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    struct peers *peers = scene.coordinator->minidb->cluster.peers;
    CHECK(begins(request(&scene, scene.home, "SUBSCRIBE other", 100), "*3"));
    delay(&scene, scene.part, scene.coordinator);
    (void)request(&scene, scene.part, "PUBLISH other a-much-longer-message\r\nPUBLISH c first", 20);
    (void)request(&scene, scene.part, "PUBLISH c second", 20);
    const struct relay *relay = scene.part->minidb->cluster.relay;
    CHECK(relay->kept.size > 0 && relay->kept.size == relay->kept_bytes);
    uint64_t publisher = scene.part->minidb->shard.consensus->options.node;
    peers_close(peers, peers_linked(peers, publisher, PEER_CLIENT));
    check_heard_in_order(&subscriber, 2000);
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* As after a split, a holder says that it has skipped entries.  They had no messages, so the leader
 * sends nothing, and the subscriber's node closes the gap without it. */
TEST(messages_keep_their_order_after_a_holder_has_stepped_in)
{
    struct scene scene = scene_new(5);
    struct machine subscriber = subscriber_new(&scene, scene.witness);
    wait_ms(&scene.nodes, 1000);
    CHECK(begins(request(&scene, scene.coordinator, "INCR %p", 1000), ":"));
    struct relay *relay = scene.witness->minidb->cluster.relay;
    const struct replica *replica = replica_of(scene.part, scene.p);
    uint64_t end = ((replica->applied + 1) << RELAY_RECORD_BITS) - 1;
    commits_take(relay,
                 &(struct relay_item){ RELAY_QUIET, .numbers = { replica->group, end, end } });
    relay->is_due = true;
    CHECK(relay->commits.is_behind);
    wait_ms(&scene.nodes, 2 * (uint64_t)RELAY_LEADER_MS);
    CHECK(!relay->commits.is_behind);
    check_order(&scene, scene.coordinator, scene.witness, &subscriber);
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* The node has a client that caches.  When it falls behind again, one message waits again. */
TEST(only_the_first_message_waits_for_a_node_that_applies_nothing)
{
    struct scene scene = scene_new(5);
    struct machine subscriber = subscriber_new(&scene, scene.witness);
    CHECK(strstr(request(&scene, scene.witness, "HELLO 3", 100), "proto") != NULL);
    CHECK(begins(request(&scene, scene.witness, "CLIENT TRACKING ON BCAST", 100), "+OK"));
    verify_on(scene.part)->next_ms = UINT64_MAX; /* comparing would end the halt */
    for (uint32_t round = 0; round < 2; round++) {
        wait_ms(&scene.nodes, 1000);
        halt_followers(&scene.nodes, true);
        for (uint32_t i = 0; i < 3; i++) {
            subscriber.answer.size = 0;
            CHECK(begins(request(&scene, scene.part, "EXEC 2 INCR %p 3 PUBLISH c word", 30), "*2"));
            CHECK_EQ(strstr(heard(&subscriber, RELAY_LEADER_MS / 2), "word") != NULL, i > 0);
            CHECK(strstr(heard(&subscriber, 2 * (uint64_t)RELAY_LEADER_MS), "word") != NULL);
        }
        halt_followers(&scene.nodes, false);
    }
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* Word of the commit has come ahead of it, and another leader's message waits behind it.  No
 * backlog keeps one of this size. */
TEST(subscribers_wait_for_a_message_on_a_slow_link)
{
    enum { BYTES = RELAY_BACKLOG_BYTES + 1, BYTES_PER_S = BYTES / (2 * RELAY_BEHIND_MS / 1000) };
    struct scene scene = scene_new(2);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    char line[128];
    (void)snprintf(line, sizeof(line),
                   "EVAL \"return redis.call('PUBLISH', 'c', string.rep('x', %d))\" 1 %%p", BYTES);
    (void)request(&scene, scene.part, line, 0);
    for (uint32_t i = 0; i < 100000 && scene.part->answer.size == 0; i++) {
        pass(scene.part, MS / 50, /* until_answer= */ false);
    }
    CHECK(begins(heard(scene.part, 0), ":1"));
    sim_world_options(scene.nodes.world)->bandwidth_bytes_per_s = BYTES_PER_S;
    wait_ms(&scene.nodes, 1000);
    CHECK(begins(request(&scene, scene.home, "EXEC 2 INCR %h 3 PUBLISH c short", 3000), "*2"));
    (void)heard(&subscriber, RELAY_BEHIND_MS + 1000);
    CHECK_EQ(subscriber.answer.size, 0);
    sim_world_options(scene.nodes.world)->bandwidth_bytes_per_s = 0;
    const char *messages = heard(&subscriber, 3000);
    CHECK(subscriber.answer.size > BYTES &&
          strcmp(messages + subscriber.answer.size - strlen("short\r\n"), "short\r\n") == 0);
    subscriber_free(&subscriber);
    several_free(&scene.nodes);
}

/* The messages of a commit: so many on c, each of this size. */
static struct kv_block *messages_new(uint32_t count, size_t size)
{
    struct buffer events = { 0 };
    char *text = mem_zalloc(size);
    for (uint32_t i = 0; i < count; i++) {
        event_append(&events,
                     &(struct event){ EVENT_MESSAGE, slice_from("c"), .text = { text, size } });
    }
    struct kv_block *block = kv_block_new(buffer_slice(&events));
    mem_free(text);
    buffer_free(&events);
    return block;
}

/* As if the leader of p had applied an entry with them. */
static void messages_apply(const struct scene *scene, struct kv_block *block)
{
    const struct replica *replica = replica_of(scene->part, scene->p);
    relay_on_applied(&scene->part->minidb->cluster.relay->router, replica->first,
                     replica->applied + 1, slice_from(""), block);
}

TEST(links_share_the_many_short_messages_of_a_commit)
{
    struct scene scene = scene_new(3);
    struct machine subscribers[] = { subscriber_new(&scene, scene.coordinator),
                                     subscriber_new(&scene, scene.home) };
    struct kv_block *block = messages_new(10, 1 << 20);
    messages_apply(&scene, block);
    CHECK_EQ(block->shared.refs, 1 + ARRAY_COUNT(subscribers));
    for (uint32_t i = 0; i < ARRAY_COUNT(subscribers); i++) {
        (void)heard(&subscribers[i], 0); /* its socket has filled while the other one read */
        (void)heard(&subscribers[i], 1000);
        CHECK_EQ(subscribers[i].answer.size >> 20, 10);
        subscriber_free(&subscribers[i]);
    }
    kv_block_unref(block);
    several_free(&scene.nodes);
}

TEST(a_damaged_message_is_not_delivered_from_the_backlog)
{
    struct scene scene = scene_new(4);
    struct machine subscriber = subscriber_new(&scene, scene.coordinator);
    struct kv_block *block = messages_new(1, VALUE_BYTES_MAX + 1);
    block->bytes[block->size / 2] ^= 1;
    messages_apply(&scene, block);
    CHECK(scene.part->minidb->cluster.relay->commits.backlog.size < VALUE_BYTES_MAX);
    (void)heard(&subscriber, 3000);
    CHECK_EQ(subscriber.answer.size, 0);
    subscriber_free(&subscriber);
    kv_block_unref(block);
    several_free(&scene.nodes);
}

TEST_MAIN

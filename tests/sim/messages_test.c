/*
 * messages_test.c — a long message on its way: what follows it, and who waits for it.
 */
#include "scene.h"

enum { LONG_BYTES = 5000000 };

/* Another connection to the node, which has subscribed to c. */
static struct machine subscriber_new(const struct scene *scene, const struct machine *machine)
{
    struct machine subscriber = *machine;
    subscriber.client = sim_client_connect(scene->nodes.world, subscriber.node, PORT, NULL);
    subscriber.answer = (struct buffer){ 0 };
    wait_ms(&scene->nodes, 10);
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

TEST_MAIN

/*
 * messages_test.c — the order of messages while a long one is on its way.
 */
#include "scene.h"

enum { LONG_BYTES = 5000000 };

/* The script's answer passes its message on the link, and the followers' word of it is late. */
TEST(a_publish_follows_the_long_message_of_the_write_before_it)
{
    struct scene scene = scene_new(1);
    struct machine subscriber = *scene.coordinator;
    subscriber.client = sim_client_connect(scene.nodes.world, subscriber.node, PORT, NULL);
    subscriber.answer = (struct buffer){ 0 };
    wait_ms(&scene.nodes, 10);
    CHECK(begins(request(&scene, &subscriber, "SUBSCRIBE c", 100), "*3"));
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
    sim_client_close(subscriber.client);
    buffer_free(&subscriber.answer);
    several_free(&scene.nodes);
}

TEST_MAIN

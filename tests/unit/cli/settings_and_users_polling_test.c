/*
 * settings_and_users_polling_test.c — the watch of the users, beat by beat, against a node that is
 * played here.
 */
#include "cli/archive/settings_and_users_polling.h"
#include "test.h"

#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

struct scene {
    struct sidecar_watch watch;
    struct client_node node;
    int listener, fd; /* the node's */
    uint32_t users_asked;
    struct buffer notes;
};

static void scene_begin(struct scene *scene)
{
    struct cli_conn like;
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t size = sizeof(address);
    int pair[2];
    *scene = (struct scene){ .listener = socket(AF_INET, SOCK_STREAM, 0) };
    CHECK(scene->listener >= 0 && bind(scene->listener, (struct sockaddr *)&address, size) == 0 &&
          getsockname(scene->listener, (struct sockaddr *)&address, &size) == 0);
    scene->node.port = ntohs(address.sin_port); /* it refuses a second connection */
    cli_conn_init(&like);
    sidecar_watch_init(&scene->watch, &like);
    cli_conn_deinit(&like);
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);
    (void)snprintf(scene->node.host, sizeof(scene->node.host), "127.0.0.1");
    cli_conn_target(&scene->watch.conn, slice_from(scene->node.host), scene->node.port);
    scene->watch.conn.link.fd = pair[0];
    scene->fd = pair[1];
}

static void scene_end(struct scene *scene)
{
    sidecar_watch_deinit(&scene->watch);
    buffer_free(&scene->notes);
    (void)close(scene->fd);
    (void)close(scene->listener);
}

/* `users` answers ACL LIST; NULL: nothing is answered. */
static void beats(struct scene *scene, uint32_t count, const char *users)
{
    for (uint32_t i = 0; i < count; i++) {
        char asked[256] = "";
        sidecar_watch_beat(&scene->watch, &scene->node, &scene->notes);
        ssize_t size = read(scene->fd, asked, sizeof(asked) - 1);
        for (char *line = asked; users != NULL && line < asked + size;
             line = strchr(line, '\n') + 1) {
            const char *answer = line[0] == 'A' ? users : "*0\r\n";
            scene->users_asked += line[0] == 'A';
            CHECK(write(scene->fd, answer, strlen(answer)) > 0);
        }
    }
}

TEST(what_was_refused_is_asked_again_slowly)
{
    struct scene scene;
    scene_begin(&scene);
    beats(&scene, 100, "-NOPERM no\r\n");
    CHECK(scene.users_asked >= 2 && scene.users_asked <= 4 && scene.notes.size == 0);
    beats(&scene, 40, "*1\r\n$8\r\nuser ann\r\n");
    CHECK(scene.notes.size > 0);
    scene.users_asked = 0;
    beats(&scene, 5, "*1\r\n$8\r\nuser ann\r\n");
    CHECK(scene.users_asked == 5);
    scene_end(&scene);
}

TEST(what_is_not_needed_is_refused_only_once)
{
    struct scene scene;
    scene_begin(&scene);
    sidecar_watch_need(&scene.watch, /* needs_users= */ false, /* needs_settings= */ true);
    beats(&scene, 100, "-NOPERM no\r\n");
    CHECK(scene.users_asked == 1);
    scene_end(&scene);
}

TEST(silence_is_told)
{
    struct scene scene;
    char said[1024] = "";
    FILE *log = tmpfile();
    int own = dup(STDERR_FILENO);
    if (log == NULL || own < 0) {
        abort();
    }
    scene_begin(&scene);
    CHECK(dup2(fileno(log), STDERR_FILENO) >= 0);
    beats(&scene, 11, NULL);
    CHECK(dup2(own, STDERR_FILENO) >= 0 && pread(fileno(log), said, sizeof(said) - 1, 0) > 0);
    CHECK(strstr(said, "does not answer") != NULL);
    (void)fclose(log);
    (void)close(own);
    scene_end(&scene);
}

TEST_MAIN

/*
 * clock_skew_delete_test.c — what a request across groups removes is gone, though another leader's
 * clock is so far ahead that the request takes it for expired.
 */
#include "support/txn_cluster.h"

enum { AHEAD_MS = 3000000, LARGE_ITEMS = 400 }; /* what the rows write lives for 2000 s */

struct row {
    const char *write; /* of p, without an expiry */
    const char *call;
};

static const char string[] = "SET %p 1", hash[] = "HSET %p f 1 g 1", set[] = "SADD %p m";

/* The clock of h's leader is ahead. */
static struct scene skewed(uint64_t seed)
{
    struct scene scene = scene_new(seed);
    skew_clock(scene.home, AHEAD_MS);
    wait_ms(&scene.nodes, 1000);
    return scene;
}

static const char *ask_at_p(const struct scene *scene, const char *line)
{
    const char *answer = request(scene, scene->part, line, 1000);
    CHECK(answer[0] != '\0' && answer[0] != '-');
    return answer;
}

/* A large value stays where it is, and calls are sent there. */
static void write_p(const struct scene *scene, const char *write, bool is_large)
{
    (void)ask_at_p(scene, "DEL %p");
    (void)ask_at_p(scene, write);
    if (is_large && write == string) {
        (void)ask_at_p(scene, "SETRANGE %p 30000 x");
    } else if (is_large && (write == hash || write == set)) {
        struct buffer line = { 0 };
        buffer_append_text(&line, write);
        for (uint32_t i = 0; i < LARGE_ITEMS; i++) {
            buffer_printf(&line, write == hash ? " %u 1" : " %u", i);
        }
        buffer_append_byte(&line, '\0');
        (void)ask_at_p(scene, line.data);
        buffer_free(&line);
    }
}

static void call_across(const struct scene *scene, const char *call, bool is_scripted)
{
    char line[200];
    uint32_t words = 1;
    for (const char *at = call; *at != '\0'; at++) {
        words += *at == ' ';
    }
    if (is_scripted) { /* it finds p by running, when it has its time */
        (void)snprintf(line, sizeof(line),
                       "EVAL \"redis.call('INCR', KEYS[1]) redis.pcall(unpack(ARGV))\" 1 %%h %s",
                       call);
    } else {
        (void)snprintf(line, sizeof(line), "EXEC 2 INCR %%h %u %s", words, call);
    }
    const char *answer = request(scene, scene->coordinator, line, 1000);
    CHECK(begins(answer, is_scripted ? "$-1" : "*2"));
}

/* Each row with a small and a large value, in a transaction and in a script. */
static void check_rows(const struct row *rows, size_t count, const char *expire, const char *read,
                       const char *wanted)
{
    struct scene scene = skewed(1);
    uint32_t wrong = 0;
    for (size_t i = 0; i < 4 * count; i++) {
        write_p(&scene, rows[i / 4].write, /* is_large= */ (i & 1) != 0);
        (void)ask_at_p(&scene, expire);
        call_across(&scene, rows[i / 4].call, /* is_scripted= */ (i & 2) != 0);
        if (!begins(ask_at_p(&scene, read), wanted)) {
            printf("wrong after %s, in way %zu\n", rows[i / 4].call, i % 4);
            wrong++;
        }
    }
    CHECK_EQ(wrong, 0);
    several_free(&scene.nodes);
}

TEST(a_key_that_only_another_clock_has_expired_is_removed)
{
    static const struct row rows[] = {
        { string, "DEL %p" },
        { set, "UNLINK {%h}none %p" },
        { string, "GETDEL %p" },
        { string, "DELEX %p" },
        { string, "RENAME %p {%h}new" },
        { string, "EXPIRE %p -1" },
        { string, "GETEX %p PXAT 5" },
        { string, "SET %p xx PXAT 5" },
        { string, "MSETEX 1 %p 2 PXAT 5" },
        { string, "BITOP OR %p {%h}none" },
        { set, "SINTERSTORE %p {%h}none" },
        { set, "SDIFFSTORE %p %p" },
        { set, "ZUNIONSTORE %p 1 {%h}none" },
        { set, "ZRANGESTORE %p {%h}none 0 -1" },
        { set, "SORT {%h}none STORE %p" },
        { set, "GEORADIUS {%h}none 0 0 1 m STORE %p" },
        { set, "SREM %p m" },
        { hash, "HDEL %p f" },
        { hash, "HGETDEL %p FIELDS 1 f" },
        { hash, "HSETEX %p PXAT 5 FIELDS 1 f 2" },
        { hash, "HSETEX %p PXAT 5 FIELDS 1 f nx" },
        { hash, "HSETEX %p FIELDS 2 xx 1 f fnx PXAT 5" },
        { "ZADD %p 1 m", "ZREMRANGEBYRANK %p 0 -1" },
        { "RPUSH %p m", "LREM %p 0 m" },
        { "XADD %p 1-1 f v", "XDEL %p 1-1" },
        { "JSON.SET %p $ 1", "JSON.DEL %p" },
    };
    check_rows(rows, ARRAY_COUNT(rows), "EXPIRE %p 2000", "EXISTS %p", ":0");
}

TEST(so_is_a_field_and_no_other)
{
    static const struct row rows[] = {
        { hash, "HDEL %p f" },
        { hash, "HGETDEL %p FIELDS 1 f" },
        { hash, "HEXPIRE %p 0 FIELDS 1 f" },
        { hash, "HGETEX %p PXAT 5 FIELDS 1 f" },
        { hash, "HGETEX %p FIELDS 1 f PXAT 5" },
        { hash, "HSETEX %p PXAT 5 FIELDS 1 f nx" },
    };
    check_rows(rows, ARRAY_COUNT(rows), "HEXPIRE %p 2000 FIELDS 1 f", "HMGET %p f g",
               "*2\r\n$-1\r\n$1");
    check_rows(rows, ARRAY_COUNT(rows), "HEXPIRE %p 2000 FIELDS 2 f g", "HEXISTS %p f", ":0");
}

TEST(what_would_not_have_been_removed_stays)
{
    static const struct row keys[] = {
        { string, "GET %p" },
        { string, "EXPIRE %p 100" },
        { string, "PERSIST %p" },
        { string, "GETEX %p EX 100" },
        { string, "DELIFEQ %p other" },
        { string, "DELEX %p IFEQ other" },
        { string, "SET %p 2 XX" },
        { string, "MSETEX 2 %h 1 %p 2 NX" },
        { string, "INCREX %p BYINT 5 UBOUND 2" },
        { set, "SINTERSTORE %p %h" }, /* of the wrong type */
        { hash, "HSETEX %p FIELDS 1 f 2 PXAT 5 FXX" },
        { set, "SPOP %p" },
        { set, "SUNIONSTORE {%h}new %p" },
        { set, "SORT %p STORE {%h}new" },
    };
    static const struct row fields[] = {
        { hash, "HGETDEL %p FIELDS 1 other" },
        { hash, "HEXPIRE %p 100 FIELDS 1 f" },
        { hash, "HGETEX %p FIELDS 3 f PXAT 5" },
    };
    check_rows(keys, ARRAY_COUNT(keys), "EXPIRE %p 2000", "EXISTS %p", ":1");
    check_rows(fields, ARRAY_COUNT(fields), "HEXPIRE %p 2000 FIELDS 1 f", "HEXISTS %p f", ":1");
}

static struct scene listening(struct scene scene)
{
    (void)ask_at_p(&scene, "CONFIG SET notify-keyspace-events Ex");
    wait_ms(&scene.nodes, 1000);
    CHECK(begins(request(&scene, scene.witness, "SUBSCRIBE __keyevent@0__:expired", 1000), "*3"));
    return scene;
}

/* Since the last look. */
static uint32_t expiries_told(const struct scene *scene)
{
    uint32_t count = 0;
    for (const char *at = answers(scene->witness, 200); (at = strstr(at, scene->p)) != NULL; at++) {
        count++;
    }
    return count;
}

TEST(it_goes_with_one_event_whatever_else_the_request_does)
{
    static const char *const lines[][2] = {
        { "DEL %p {%h}none", ":0" },
        { "DEL %p {%h}none %p", ":0" },
        { "RENAME %p %h", "-ERR no such key" },
        { "SINTERSTORE %p {%h}none", ":0" },
        { "EXEC 2 INCR %h 5 SETV %p 2 PXAT 5", "*2" },
        { "EXEC 2 INCR %h 2 DEL %p 2 DEL %p", "*3" },
        { "EXEC 2 DEL %p 3 RENAME %p %h", "*2" },
        { "EXEC 2 DEL %p 3 SINTERSTORE %p {%h}none", "*2" },
        { "EXEC 2 DEL %p 3 COPY %h %p 2 DEL %p", "*3" },
        { "EXEC 2 GET %p 3 SINTERSTORE %p {%h}none", "*2" },
        { "EXEC 3 SET %p 2 2 DEL %p 3 SINTERSTORE %p {%h}none", "*3" },
        { "EXEC 3 SUNIONSTORE {%p}new %p 3 SET {%p}new 1 3 RENAME %p %h", "*3" },
    };
    struct scene scene = listening(skewed(2));
    uint32_t wrong = 0;
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(lines); i++) {
        write_p(&scene, string, /* is_large= */ i % 2 != 0);
        (void)ask_at_p(&scene, "EXPIRE %p 2000");
        CHECK(begins(request(&scene, scene.coordinator, lines[i / 2][0], 1000), lines[i / 2][1]));
        bool is_gone = begins(ask_at_p(&scene, "EXISTS %p"), ":0");
        uint32_t told = expiries_told(&scene);
        if (!is_gone || told != 1) {
            printf("%s, in way %u: gone %d, %u events\n", lines[i / 2][0], i % 2, is_gone, told);
            wrong++;
        }
    }
    CHECK_EQ(wrong, 0);
    several_free(&scene.nodes);
}

/* The request comes before the leader logs the expiry, while that is under way, and after it. */
TEST(a_key_that_its_own_leader_expires_meanwhile_has_one_event)
{
    struct scene scene = listening(scene_new(3));
    for (uint32_t ms = 20; ms < 200; ms += 6) {
        (void)ask_at_p(&scene, "SET %p 1 PX 15");
        delay(&scene, scene.part, scene.home);
        delay(&scene, scene.part, scene.witness);
        wait_ms(&scene.nodes, ms);
        CHECK(begins(request(&scene, scene.coordinator, "DEL %p {%h}none", 1000), ":0"));
        wait_ms(&scene.nodes, 200);
        CHECK_EQ(expiries_told(&scene), 1);
    }
    several_free(&scene.nodes);
}

TEST_MAIN

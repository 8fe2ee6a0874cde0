/*
 * config_redis_test.c — what people's redis.conf says: what is taken, what has no effect, and what
 * is refused.
 */
#include "config/config.h"
#include "test.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

/* Parses a file's text; `error` and the config's warnings end with a zero byte. */
static bool parse(const char *text, struct config *config, struct buffer *error)
{
    config_defaults(config);
    error->size = 0;
    bool ok = config_file_parse(config, "r.conf", slice_from(text), error);
    buffer_append_byte(error, '\0');
    buffer_append_byte(&config->warnings, '\0');
    return ok;
}

static void check_text(const char *got, const char *expected)
{
    if (strcmp(got, expected) != 0) {
        printf("--- got\n%s\n--- expected\n%s\n---\n", got, expected);
    }
    CHECK(strcmp(got, expected) == 0);
}

static void without_effect(const char *text, const char *expected)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK(parse(text, &config, &error));
    check_text(error.data, "");
    check_text(config.warnings.data, expected);
    buffer_free(&error);
    config_deinit(&config);
}

static void refused(const char *text, const char *expected)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK(!parse(text, &config, &error));
    check_text(error.data, expected);
    buffer_free(&error);
    config_deinit(&config);
}

#define HEADING "Settings of Redis that have no effect here:\n"

TEST(what_has_no_effect_is_said_in_one_list)
{
    without_effect("databases many\nsave 900 1\nsave 300 10\nPidFile /run/r.pid\ndaemonize yes\n",
                   HEADING
                   "  databases: this is no number of databases, so the cluster keeps its own\n"
                   "  daemonize, pidfile: minidb stays in the foreground; systemd starts it "
                   "with Type=notify\n"
                   "  save: every write is in the log; snapshots follow from its size "
                   "(snapshot-log-size)\n");
    without_effect("maxmemory-policy allkeys-lru\n", "");
    /* What is so anyway is not worth a line. */
    without_effect("databases 16\nsave \"\"\ndaemonize no\nprotected-mode yes\nrdbchecksum yes\n"
                   "tls-port 0\nreplicaof \"\"\nlazyfree-lazy-expire no\nsupervised systemd\n",
                   "");
}

TEST(what_would_open_a_door_or_lose_data_is_refused_at_once)
{
    refused(
        "port 1\ntls-port 65536\nuser \"a b\" off\nrename-command CONFIG\nport 2\n"
        "replicaof 10.0.0.1 6379\nmaxmemory-policy sometimes\ntimeout -1",
        "r.conf:2: tls-port: argument must be between 0 and 65535 inclusive\n"
        "r.conf:3: user: names and rules cannot contain spaces\n"
        "r.conf:4: rename-command: takes a command and its new name, or \"\" to hide it\n"
        "r.conf:6: replicaof: nothing is copied from Redis: this node would be empty and "
        "take writes\n"
        "r.conf:7: maxmemory-policy: argument(s) must be one of the following: noeviction, "
        "allkeys-lru, "
        "allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random, volatile-ttl\n"
        "r.conf:8: timeout: argument must be between 0 and 2147483647 inclusive");
    refused("import-mode yes\nmaxmemory-clients 101%",
            "r.conf:1: import-mode: keys would expire and be evicted during the import\n"
            "r.conf:2: maxmemory-clients: a percentage must be between 0 and 100");
}

static bool appendonly(const char *text)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK(parse(text, &config, &error));
    bool is_kept = config.appendonly;
    buffer_free(&error);
    config_deinit(&config);
    return is_kept;
}

TEST(who_had_snapshots_in_redis_does_not_lose_everything)
{
    CHECK(appendonly("appendonly no\npidfile /run/r.pid\n"));
    CHECK(appendonly("appendonly no\nsave 900 1\n"));
    CHECK(appendonly("appendonly no\nclient-query-buffer-limit 1gb\n"));
    CHECK(appendonly("save \"\"\npidfile /run/r.pid\n"));
    CHECK(!appendonly("appendonly no\nsave \"\"\npidfile /run/r.pid\n"));
    CHECK(appendonly("appendonly no\nport 1\n"));
    CHECK(appendonly("appendonly no\nsave \"\"\nsave 900 1\n"));
    CHECK(!appendonly("save \"\"\nappendonly no\n"));
}

static void check_value(const char *text, const char *name, const char *expected)
{
    struct config config;
    struct buffer error = { 0 };
    struct buffer value = { 0 };
    CHECK(parse(text, &config, &error));
    check_text(error.data, "");
    config_value_text(&config, (enum config_id)config_option_find(slice_from(name)), &value);
    buffer_append_byte(&value, '\0');
    check_text(value.data, expected);
    buffer_free(&value);
    buffer_free(&error);
    config_deinit(&config);
}

TEST(values_mean_what_they_mean_in_redis)
{
    check_value("bind 127.0.0.1 -::1", "bind", "127.0.0.1 -::1");
    check_value("requirepass x\nbind * -::*", "bind", "0.0.0.0 -::");
    check_value("maxmemory-clients 5%", "maxmemory-clients", "5%");
    check_value("hash-max-listpack-value 1kb", "hash-max-listpack-value", "1024");
    check_value("commandlog-execution-slower-than 7", "slowlog-log-slower-than", "7");
    check_value("hz 1000", "hz", "500");
    check_value("hz 0", "hz", "1");
    check_value("slowlog-max-len 1000000", "slowlog-max-len", "65536");
    check_value("loglevel nothing", "loglevel", "error");
    check_value("enable-debug-command no", "enable-debug-command", "no");
    check_value("client-output-buffer-limit normal 64mb 32mb 10\n"
                "client-output-buffer-limit replica 256mb 64mb 60\n",
                "client-output-buffer-limit",
                "normal 67108864 33554432 10 slave 0 0 0 pubsub 0 0 0");
    check_value("client-output-buffer-limit pubsub 32mb 8mb 60\n"
                "client-output-buffer-limit normal 0 0 0\n",
                "client-output-buffer-limit",
                "normal 0 0 0 slave 0 0 0 pubsub 33554432 8388608 60");
}

TEST(appendfsync_counts_only_where_redis_would_obey_it)
{
    check_value("pidfile p\nappendonly no\nappendfsync everysec", "appendfsync", "always");
    check_value("appendfsync no\nno-appendfsync-on-rewrite yes", "appendfsync", "always");
    check_value("appendfsync everysec\nprotected-mode yes", "appendfsync", "always");
    check_value("pidfile p\nappendfsync everysec\nappendonly yes", "appendfsync", "everysec");
    check_value("pidfile p\nappendonly yes\nappendfsync no", "appendfsync", "no");
    /* All these settings are minidb's own, too. */
    check_value("unixsocket s\ndatabases 32\nclient-query-buffer-limit 1gb\n"
                "rename-command keys \"\"\nappendfsync everysec",
                "appendfsync", "everysec");
    without_effect("daemonize no\nappendfsync everysec",
                   HEADING "  appendfsync: is always: as in Redis, this line counts only with "
                           "'appendonly yes'\n");
    without_effect("daemonize no\nappendfsync always", "");
}

static void check_saves_everysec(const char *text, const char *expected)
{
    struct config config;
    struct buffer error = { 0 };
    struct buffer written = { 0 };
    struct config_changes changes;
    struct slice pair[] = { slice_from("appendfsync"), slice_from("everysec") };
    CHECK(parse(text, &config, &error));
    CHECK_EQ(config_set(&config, pair, 1, &changes, &error), 0);
    config_file_rewritten(&config, slice_from(text), &written);
    buffer_append_byte(&written, '\0');
    check_text(written.data, expected);
    check_value(written.data, "appendfsync", "everysec");
    buffer_free(&written);
    buffer_free(&error);
    config_deinit(&config);
}

TEST(a_rewrite_turns_the_log_on_only_where_appendfsync_needs_that)
{
    check_saves_everysec("pidfile p\nappendonly no\nappendfsync everysec\n",
                         "pidfile p\nappendonly yes\nappendfsync everysec\n");
    check_saves_everysec("appendfsync always\n", "appendfsync everysec\n");
    check_saves_everysec("save \"\"\nappendonly no\nappendfsync no\n",
                         "save \"\"\nappendonly no\nappendfsync everysec\n");
}

TEST(files_as_people_save_them)
{
    check_value("\xEF\xBB\xBFhz 7", "hz", "7");
    check_value("port 1\r\n\thz\t 7 \t\r\n\r\n# x\r\n", "hz", "7");
    check_value("'hz' \"7\"", "hz", "7");
    check_value("\n\n  HZ 7", "hz", "7");
    refused("\xFF\xFEh", "r.conf:1: this is UTF-16: save it as UTF-8");
    refused("hz 7\rport 1\r", "r.conf:1: lines end with a carriage return alone: save it with line "
                              "feeds");
}

static void file_write(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    CHECK(fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    (void)close(fd);
}

TEST(included_files_stand_in_the_lines_place)
{
    char home[] = "/tmp/minidb-conf-XXXXXX";
    char before[64];
    CHECK(mkdtemp(home) != NULL && getcwd(before, sizeof(before)) != NULL && chdir(home) == 0);
    file_write("main.conf", "hz 2\ninclude more-*.conf none-*.conf\nport 5\n");
    file_write("more-1.conf", "hz 3\nport 4\ninclude inner.conf");
    file_write("inner.conf", "timeout 9");
    struct config config;
    struct buffer error = { 0 };
    config_defaults(&config);
    CHECK(config_file_load(&config, "main.conf", &error));
    CHECK(config.hz == 3 && config.port == 5 && config.timeout == 9);
    config_deinit(&config);

    file_write("inner.conf", "timeot 9\ninclude main.conf");
    config_defaults(&config);
    CHECK(!config_file_load(&config, "main.conf", &error));
    buffer_append_byte(&error, '\0');
    CHECK(strstr(error.data, "inner.conf:1: unknown option timeot; did you mean timeout?\n") ==
          error.data);
    CHECK(strstr(error.data, ": include: nested more than") != NULL);
    config_deinit(&config);

    error.size = 0;
    file_write("main.conf", "include missing.conf");
    config_defaults(&config);
    CHECK(!config_file_load(&config, "main.conf", &error));
    buffer_append_byte(&error, '\0');
    check_text(error.data, "main.conf:1: cannot read the configuration file missing.conf: No such "
                           "file or directory");
    config_deinit(&config);
    buffer_free(&error);
    const char *const files[] = { "main.conf", "more-1.conf", "inner.conf" };
    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        (void)unlink(files[i]);
    }
    CHECK(chdir(before) == 0 && rmdir(home) == 0);
}

TEST(lines_of_the_socket_may_have_comments_and_spaces)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK(parse("unixsocketperm\nunixsocket /run/r.sock # for PHP\nunixsocketperm 770 #group\n"
                "unixsocketgroup domain users\n",
                &config, &error));
    check_text(config.unixsocket, "/run/r.sock");
    check_text(config.unixsocketperm, "770");
    check_text(config.unixsocketgroup, "domain users");
    buffer_free(&error);
    config_deinit(&config);
}

TEST_MAIN

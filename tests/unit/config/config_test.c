/*
 * config_test.c — sources and their order, values and what is wrong with them, CONFIG SET as a
 * transaction, and rewriting the file.
 */
#include "base/mem.h"
#include "base/prng.h"
#include "config/config.h"
#include "test.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ARGS_MAX = 32 };

/* config_load on words; fills `config`, which the caller deinitialises. */
static enum config_outcome load(struct config *config, struct buffer *error,
                                const char *const *environment, const char *const *args)
{
    char *argv[ARGS_MAX + 1] = { (char *)(uintptr_t)"minidb" };
    int argc = 1;
    for (; *args != NULL && argc < ARGS_MAX; args++) {
        argv[argc++] = (char *)(uintptr_t)*args;
    }
    error->size = 0;
    enum config_outcome outcome =
        config_load(argc, argv, (char **)(uintptr_t)environment, config, error);
    buffer_append_byte(error, '\0');
    return outcome;
}
#define ARGS(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define ENV(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define NO_ENV ((const char *const[]){ NULL })

static void check_error(enum config_outcome outcome, enum config_outcome expected,
                        const struct buffer *error, const char *text)
{
    CHECK_EQ(outcome, expected);
    bool same = strcmp(error->data, text) == 0;
    if (!same) {
        printf("  got      %s\n  expected %s\n", error->data, text);
    }
    CHECK(same);
}

static void check_value(const struct config *config, const char *name, const char *expected)
{
    int id = config_option_find(slice_from(name));
    CHECK(id >= 0);
    struct buffer text = { 0 };
    config_value_text(config, (enum config_id)id, &text);
    bool same = slice_equal(buffer_slice(&text), slice_from(expected));
    if (!same) {
        printf("  %s is '%.*s', not '%s'\n", name, (int)text.size, text.data, expected);
    }
    CHECK(same);
    buffer_free(&text);
}

/* A file with this text; the caller unlinks the path. */
static void file_make(char path[32], const char *text)
{
    (void)snprintf(path, 32, "/tmp/minidb-conf-XXXXXX");
    int fd = mkstemp(path);
    CHECK(fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    (void)close(fd);
}

static void check_file(const char *path, const char *expected)
{
    char text[4096] = "";
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    CHECK(fd >= 0 && read(fd, text, sizeof(text) - 1) >= 0);
    (void)close(fd);
    if (strcmp(text, expected) != 0) {
        printf("--- got\n%s--- expected\n%s---\n", text, expected);
    }
    CHECK(strcmp(text, expected) == 0);
}

TEST(defaults)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS(NULL)), CONFIG_SERVE);
    CHECK_EQ(config.port, 7001);
    CHECK_EQ(config.partitions, 256);
    CHECK_EQ(config.host.count, 1);
    CHECK(strcmp(config.host.items[0], "127.0.0.1") == 0);
    CHECK(strcmp(config.data_dir, "./data/node1") == 0);
    CHECK_EQ(config.appendfsync, AOF_SYNC_ALWAYS);
    CHECK_EQ(config.consistency, CONSISTENCY_STRONG);
    CHECK_EQ(config.client_output_limit.normal_bytes, CONFIG_OUTPUT_LIMIT_DEFAULT);
    CHECK_EQ(config.slowlog_log_slower_than, 10000);
    CHECK(config.appendonly && !config.insecure);
    check_value(&config, "client-output-buffer-limit",
                "normal 268435456 0 0 slave 0 0 0 pubsub 0 0 0");
    check_value(&config, "save", "");
    check_value(&config, "databases", "16");
    check_value(&config, "bind", "127.0.0.1");
    config_deinit(&config);
    buffer_free(&error);
}

static enum config_outcome load_secret(struct config *config, struct buffer *error,
                                       const char *text, const char *other_variable)
{
    char path[32], variable[64];
    file_make(path, text);
    (void)snprintf(variable, sizeof(variable), "MINIDB_CLUSTER_SECRET_FILE=%s", path);
    enum config_outcome outcome = load(config, error, ENV(variable, other_variable), ARGS(NULL));
    (void)unlink(path);
    return outcome;
}

TEST(a_secret_keeps_its_byte_order_mark_and_gets_a_warning)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK_EQ(load_secret(&config, &error, "\xEF\xBB\xBFsecret \r\n \r\n", "OTHER=1"), CONFIG_SERVE);
    CHECK(strcmp(config.cluster_secret, "\xEF\xBB\xBFsecret ") == 0);
    buffer_append_byte(&config.warnings, '\0');
    CHECK(strstr(config.warnings.data, "counts as part of cluster-secret") != NULL);
    config_deinit(&config);
    buffer_free(&error);
}

TEST(a_variable_names_a_file_with_the_value)
{
    static const char *const good[] = { "a b \"c\"", "a b \"c\"\n", "a b \"c\"\r\n" };
    static const char *const bad[] = { "", "\n", "two\nlines\n" };
    struct config config;
    struct buffer error = { 0 };
    for (size_t i = 0; i < ARRAY_COUNT(good); i++) {
        CHECK_EQ(load_secret(&config, &error, good[i], "MINIDB_CLUSTER_SECRET="), CONFIG_SERVE);
        CHECK(strcmp(config.cluster_secret, good[0]) == 0);
        CHECK_EQ(config.warnings.size, 0);
        config_deinit(&config);
        CHECK_EQ(load_secret(&config, &error, bad[i], "OTHER=1"), CONFIG_BAD);
        CHECK(strstr(error.data, "must hold the value on one line") != NULL);
        config_deinit(&config);
    }
    check_error(
        load_secret(&config, &error, "one", "MINIDB_CLUSTER_SECRET=two"), CONFIG_BAD, &error,
        "environment variable MINIDB_CLUSTER_SECRET_FILE: MINIDB_CLUSTER_SECRET is set too; "
        "keep one of them");
    config_deinit(&config);
    check_error(
        load(&config, &error, ENV("MINIDB_REQUIREPASS_FILE=/none/such"), ARGS(NULL)), CONFIG_BAD,
        &error,
        "environment variable MINIDB_REQUIREPASS_FILE: cannot read /none/such: No such file "
        "or directory");
    config_deinit(&config);
    buffer_free(&error);
}

TEST(a_variable_that_is_not_read_is_named)
{
    static const char *const cases[][2] = {
        { "MINIDB_CLUSTER_SECRETS_FILE=x", "MINIDB_CLUSTER_SECRET_FILE?" },
        { "MINIDB_TLS_KEYS_FILE=x", "MINIDB_TLS_KEY_FILE?" },
        { "MINIDB_CONFIG_FILE=x", "MINIDB_CONFIG?" },
        { "MINIDB_LOGLEVEL=debug", "MINIDB_LOG_LEVEL?" },
        { "MINIDB_LOGLEVEL_FILE=x", "MINIDB_LOG_LEVEL_FILE?" },
        { "MINIDB_PASSWORD_FILE=x", NULL },
        { "MINIDB_LOG_FILE=x", NULL },
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct config config;
        struct buffer error = { 0 };
        CHECK_EQ(load(&config, &error, ENV(cases[i][0]), ARGS(NULL)), CONFIG_SERVE);
        buffer_append_byte(&config.warnings, '\0');
        CHECK(cases[i][1] != NULL ? strstr(config.warnings.data, cases[i][1]) != NULL
                                  : config.warnings.size == 1);
        config_deinit(&config);
        buffer_free(&error);
    }
}

/* Options that end so must not be taken for the file of another one. */
TEST(no_option_is_another_ones_file)
{
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        char name[128];
        (void)snprintf(name, sizeof(name), "%s-file", config_option_at(id)->name);
        CHECK(config_option_find(slice_from(name)) < 0);
    }
}

TEST(flag_beats_environment_beats_file_beats_default)
{
    char path[32];
    file_make(path, "port 1\nmaxclients 1\nhz 1\n# a comment\n\n  host  ::1 127.0.0.2\r\nhost "
                    "127.0.0.3\n");
    struct config config;
    struct buffer error = { 0 };
    const char *const *env = ENV("MINIDB_PORT=2", "MINIDB_MAXCLIENTS=2", "OTHER=1", "MINIDB_X");
    CHECK_EQ(load(&config, &error, env, ARGS(path, "--port", "3")), CONFIG_SERVE);
    CHECK_EQ(config.port, 3);
    CHECK_EQ(config.maxclients, 2);
    CHECK_EQ(config.hz, 1);
    check_value(&config, "host", "::1 127.0.0.2 127.0.0.3");
    CHECK_EQ(config.source[CONFIG_ID_port], SOURCE_FLAG);
    CHECK_EQ(config.source[CONFIG_ID_maxclients], SOURCE_ENV);
    CHECK_EQ(config.source[CONFIG_ID_hz], SOURCE_FILE);
    CHECK_EQ(config.source[CONFIG_ID_timeout], SOURCE_DEFAULT);
    CHECK(strcmp(config.file, path) == 0);
    config_deinit(&config);
    /* The three ways to name the file. */
    char variable[64];
    (void)snprintf(variable, sizeof(variable), "MINIDB_CONFIG=%s", path);
    CHECK_EQ(load(&config, &error, ENV(variable), ARGS("--host=127.0.0.1")), CONFIG_SERVE);
    CHECK_EQ(config.hz, 1);
    check_value(&config, "host", "127.0.0.1");
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--hz=5", "--config", path)), CONFIG_SERVE);
    CHECK_EQ(config.hz, 5);
    CHECK_EQ(config.port, 1);
    config_deinit(&config);
    (void)unlink(path);
    buffer_free(&error);
}

TEST(forms_of_flags)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK_EQ(load(&config, &error, NO_ENV,
                  ARGS("--Node_ID=a.b-c", "--host", "127.0.0.1", "--host", "::1", "--insecure",
                       "--appendonly", "no", "--requirepass=--x", "--loglevel", "warning")),
             CONFIG_SERVE);
    check_value(&config, "node-id", "a.b-c");
    check_value(&config, "host", "127.0.0.1 ::1");
    CHECK(config.insecure && !config.appendonly);
    check_value(&config, "requirepass", "--x");
    CHECK_EQ(config.log_level, LOG_WARN);
    CHECK(strcmp(config.data_dir, "./data/a.b-c") == 0);
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--port", "1", "--check-config")), CONFIG_CHECK);
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--port", "1", "-h")), CONFIG_HELP);
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--help=markdown")), CONFIG_HELP_DOCS);
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--help=conf")), CONFIG_HELP_FILE);
    config_deinit(&config);
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--version")), CONFIG_VERSION);
    config_deinit(&config);
    buffer_free(&error);
}

static void bad_flag(const char *a, const char *b, const char *text)
{
    struct config config;
    struct buffer error = { 0 };
    enum config_outcome outcome = load(&config, &error, NO_ENV, ARGS(a, b));
    check_error(outcome, CONFIG_BAD_USAGE, &error, text);
    config_deinit(&config);
    buffer_free(&error);
}

TEST(bad_flags)
{
    bad_flag("--prot", "1", "unknown option --prot; did you mean --port?");
    bad_flag("--maxclient=1", NULL, "unknown option --maxclient; did you mean --maxclients?");
    bad_flag("--xyzzy", NULL, "unknown option --xyzzy; --help lists them");
    bad_flag("--port", NULL, "--port: needs a value: --port <port>");
    bad_flag("--port", "--insecure", "--port: needs a value: --port <port>");
    bad_flag("--port", "x", "--port: argument couldn't be parsed into an integer");
    bad_flag("--port", "65536", "--port: argument must be between 0 and 65535 inclusive");
    bad_flag("--port=", NULL, "--port: argument couldn't be parsed into an integer");
    bad_flag("--request-timeout", "250us",
             "--request-timeout: argument must be a whole number of milliseconds");
    bad_flag("--timeout", "1500ms", "--timeout: argument must be a whole number of seconds");
    bad_flag("--timeout", "1.5", "--timeout: argument couldn't be parsed into an integer");
    bad_flag("--partitions", "100", "--partitions: argument must be a power of two");
    bad_flag("--partitions", "8", "--partitions: argument must be between 16 and 4096 inclusive");
    bad_flag("--appendfsync", "soon",
             "--appendfsync: argument(s) must be one of the following: always, everysec, no");
    bad_flag("--maxmemory", "1tb", "--maxmemory: argument must be a memory value");
    bad_flag("--insecure=maybe", NULL, "--insecure: argument must be 'yes' or 'no'");
    bad_flag("--node-id", "a/b",
             "--node-id: argument must consist of letters, digits, '.', '_' and '-'");
    bad_flag("--node-id", "..",
             "--node-id: argument must consist of letters, digits, '.', '_' and '-'");
#define BAD_URL                                                                                    \
    "--manual-url: argument must be an http:// or https:// address without spaces, '?', '#' or "   \
    "'@'"
    bad_flag("--manual-url", "git.example/minidb", BAD_URL);
    bad_flag("--manual-url", "javascript:alert(1)//http://a", BAD_URL);
    bad_flag("--manual-url", "https://", BAD_URL);
    bad_flag("--manual-url", "https://git.example/a b", BAD_URL);
    bad_flag("--manual-url", "https://git.example/?path=", BAD_URL);
    bad_flag("--manual-url", "https://ann:secret@git.example/", BAD_URL);
#define BAD_HOST "--host: argument must be addresses such as 127.0.0.1 or ::1, or names"
    bad_flag("--host", "10.0.0.256", BAD_HOST);
    bad_flag("--host", "10.0.0", BAD_HOST);
    bad_flag("--host", "db_1.", BAD_HOST);
    bad_flag("--host", "a..b", BAD_HOST);
    bad_flag("--host", "http://db1", BAD_HOST);
    bad_flag("--host", "a123456789b123456789c123456789d123456789e123456789f123456789.org",
             BAD_HOST);
    bad_flag("--host", " ", "--host: argument must be at least one address");
#define BAD_SEED                                                                                   \
    "--seed: argument must be names or addresses with the cluster's port, such as node1:8001, "    \
    "10.0.0.1:8001 or [fd00::1]:8001"
    bad_flag("--seed", "node1", BAD_SEED);
    bad_flag("--seed", "-h:1", BAD_SEED);
    bad_flag("--seed", "127.0.0.1", BAD_SEED);
    bad_flag("--seed", "127.0.0.1:0", BAD_SEED);
    bad_flag("--seed", "127.0.0.1:65536", BAD_SEED);
    bad_flag("--seed", ":8001", BAD_SEED);
    bad_flag("--seed", "fd00::1:8001", BAD_SEED);
    bad_flag("--seed", "[10.0.0.1]:8001", BAD_SEED);
    bad_flag("--seed", "10.0.0.1:8001,10.0.0.2", BAD_SEED);
    bad_flag("--zone", "a b", "--zone: argument must consist of letters, digits, '.', '_' and '-'");
    bad_flag("--replication-factor", "8",
             "--replication-factor: argument must be between 1 and 7 inclusive");
    bad_flag("--strong-reads", "x",
             "--strong-reads: argument(s) must be one of the following: lease, readindex, local");
    bad_flag("--metrics-port", "65536",
             "--metrics-port: argument must be between 0 and 65535 inclusive");
    bad_flag("--daemonize", NULL,
             "--daemonize: minidb stays in the foreground; systemd, or '&' in a shell, puts it "
             "into the background");
    bad_flag("--aof-segment-size", "65537",
             "--aof-segment-size: argument must be a multiple of 4096");
    bad_flag("--save", "900 1", "--save: the only value available is \"\"");
    bad_flag("--config", NULL, "--config: needs a value: --config <path>");
    bad_flag("a.conf", "b.conf", "unexpected argument 'b.conf'");
}

static void bad_together(const char *const *args, const char *expected)
{
    struct config config;
    struct buffer error = { 0 };
    enum config_outcome outcome = load(&config, &error, NO_ENV, args);
    check_error(outcome, CONFIG_BAD, &error, expected);
    config_deinit(&config);
    buffer_free(&error);
}

TEST(what_a_cluster_needs_of_several_options)
{
    bad_together(ARGS("--heartbeat-ms", "126"),
                 "election-timeout-ms: must be at least twice heartbeat-ms: one lost heartbeat is "
                 "no reason for an election");
    bad_together(ARGS("--seed", "127.0.0.1:8001", "--appendonly", "no"),
                 "appendonly: a member of a cluster keeps its votes on disk: with seed or "
                 "cluster-port it must be yes");
    bad_together(ARGS("--cluster-port", "8001", "--host", "0.0.0.0", "--insecure"),
                 "announce-host: must say where other nodes reach this one, as host is a wildcard");
    bad_together(ARGS("--announce-host", "::"),
                 "announce-host: must be an address that other nodes can reach, not a wildcard");
    bad_together(ARGS("--announce-host", "10.0.0"),
                 "announce-host: must be an address such as 10.0.0.1, or a name of at most 63 "
                 "characters");
    bad_together(ARGS("--host", "db1"),
                 "host db1 can be reached from other machines and there is no password: set "
                 "requirepass, or insecure yes to allow it");
    bad_together(ARGS("--cluster-port", "7001"), "cluster-port: must differ from port");
    bad_together(ARGS("--seed", "127.0.0.1:1", "--port", "65000"),
                 "cluster-port: must be set, because its default, port + 1000, exceeds 65535");
}

TEST(what_follows_from_cluster_options)
{
    struct config config;
    struct buffer error = { 0 };
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS(NULL)), CONFIG_SERVE);
    CHECK(!config_wants_cluster(&config));
    CHECK_EQ(config_cluster_port(&config), 8001);
    CHECK(strcmp(config_announce_host(&config), "127.0.0.1") == 0);
    config_deinit(&config);

    CHECK_EQ(load(&config, &error, NO_ENV,
                  ARGS("--host", "* 10.0.0.7", "--insecure", "--announce-host", "10.0.0.7",
                       "--seed", "10.0.0.1:8001, [fd00::1]:9,db-1.example.org:8003", "--port",
                       "64536", "--cluster-port", "5")),
             CONFIG_SERVE);
    CHECK(config_wants_cluster(&config));
    CHECK_EQ(config_cluster_port(&config), 5);
    CHECK(strcmp(config_announce_host(&config), "10.0.0.7") == 0);
    struct slice rest = slice_from(config.seed);
    char host[CONFIG_HOST_BYTES_MAX];
    uint16_t port = 0;
    CHECK(config_seed_next(&rest, host, &port) && port == 8001 && strcmp(host, "10.0.0.1") == 0);
    CHECK(config_seed_next(&rest, host, &port) && port == 9 && strcmp(host, "fd00::1") == 0);
    CHECK(config_seed_next(&rest, host, &port) && port == 8003 &&
          strcmp(host, "db-1.example.org") == 0);
    CHECK(!config_seed_next(&rest, host, &port));
    config_deinit(&config);

    CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--host", "localhost", "--port", "64535")),
             CONFIG_SERVE);
    CHECK_EQ(config_cluster_port(&config), 65535);
    CHECK(strcmp(config_announce_host(&config), "127.0.0.1") == 0);
    config_deinit(&config);
    buffer_free(&error);
}

static void bad_file(const char *text, const char *expected)
{
    struct config config;
    config_defaults(&config);
    struct buffer error = { 0 };
    CHECK(!config_file_parse(&config, "m.conf", slice_from(text), &error));
    buffer_append_byte(&error, '\0');
    check_error(CONFIG_BAD, CONFIG_BAD, &error, expected);
    buffer_free(&error);
    config_deinit(&config);
}

TEST(bad_files)
{
    bad_file("# x\nport 1\nprot 2\n", "m.conf:3: unknown option prot; did you mean port?");
    bad_file("port", "m.conf:1: port: needs a value");
    bad_file("port 1 # two\n", "m.conf:1: port: takes one value: put quotes around spaces, and "
                               "comments on lines of their own");
    bad_file("port \"1\n", "m.conf:1: unbalanced quotes");
    bad_file("\n\nport 99999", "m.conf:3: port: argument must be between 0 and 65535 inclusive");
    bad_file("port x\nhz 1\n\nprot 2\n",
             "m.conf:1: port: argument couldn't be parsed into an integer\n"
             "m.conf:4: unknown option prot; did you mean port?");
    struct config config;
    struct buffer error = { 0 };
    enum config_outcome outcome = load(&config, &error, NO_ENV, ARGS("/no/such/file"));
    check_error(outcome, CONFIG_BAD, &error,
                "cannot read the configuration file /no/such/file: No such file or directory");
    config_deinit(&config);
    outcome = load(&config, &error, ENV("MINIDB_PORT=tcp://1.2.3.4:7001"), ARGS(NULL));
    check_error(outcome, CONFIG_BAD, &error,
                "environment variable MINIDB_PORT: argument couldn't be parsed into an integer");
    config_deinit(&config);
    outcome = load(&config, &error, ENV("MINIDB_PROT=1", "MINIDB_PORT_7001_TCP_ADDR=1.2.3.4"),
                   ARGS(NULL));
    CHECK_EQ(outcome, CONFIG_SERVE);
    CHECK(slice_equal(buffer_slice(&config.warnings),
                      slice_from("MINIDB_PROT is not an option; did you mean MINIDB_PORT?\n")));
    config_deinit(&config);
    buffer_free(&error);
}

TEST(file_values)
{
    struct config config;
    config_defaults(&config);
    struct buffer error = { 0 };
    CHECK(config_file_parse(&config, "f",
                            slice_from("requirepass \"a \\\"b\\\" \\x41\"\nlogfile ''\nsave \"\"\n"
                                       "client-output-buffer-limit normal 1gb 0 0 slave 256mb 64mb "
                                       "60\nmaxmemory 2gb\nport 1\nport 2"),
                            &error));
    check_value(&config, "requirepass", "a \"b\" A");
    check_value(&config, "maxmemory", "2147483648");
    CHECK_EQ(config.client_output_limit.normal_bytes, 1 << 30);
    CHECK_EQ(config.port, 2);
    CHECK_EQ(error.size, 0);
    config_deinit(&config);
    buffer_free(&error);
}

static const char open_text[] = "host 0.0.0.0 can be reached from other machines and there is no "
                                "password: set requirepass, or insecure yes to allow it";

TEST(open_doors_are_refused)
{
    struct config config;
    struct buffer error = { 0 };
    enum config_outcome outcome = load(&config, &error, NO_ENV, ARGS("--host", "127.0.0.1,*"));
    check_error(outcome, CONFIG_BAD, &error, open_text);
    config_deinit(&config);
    const char *const fine[][4] = { { "--host=0.0.0.0", "--insecure" },
                                    { "--host=::", "--requirepass=x" },
                                    { "--host=127.9.9.9", "--host=::1" },
                                    { "--host=localhost", "--host=::ffff:127.0.0.1" } };
    for (size_t i = 0; i < ARRAY_COUNT(fine); i++) {
        CHECK_EQ(load(&config, &error, NO_ENV, fine[i]), CONFIG_SERVE);
        config_deinit(&config);
    }
    const char *const open[] = { "::", "10.0.0.1", "fe80::1", "::ffff:10.0.0.1", "128.0.0.1" };
    for (size_t i = 0; i < ARRAY_COUNT(open); i++) {
        CHECK_EQ(load(&config, &error, NO_ENV, ARGS("--host", open[i])), CONFIG_BAD);
        config_deinit(&config);
    }
    buffer_free(&error);
}

static void set_fails(struct config *config, const char *words, const char *expected)
{
    char copy[256];
    (void)snprintf(copy, sizeof(copy), "%s", words);
    struct slice pairs[8];
    uint32_t count = 0;
    char *save = NULL;
    for (char *word = strtok_r(copy, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        pairs[count++] = slice_from(word);
    }
    struct buffer error = { 0 };
    struct config_changes changes;
    CHECK(config_set(config, pairs, count / 2, &changes, &error) < 0);
    buffer_append_byte(&error, '\0');
    check_error(CONFIG_BAD, CONFIG_BAD, &error, expected);
    buffer_free(&error);
}

TEST(config_set_is_all_or_nothing)
{
    struct config config;
    config_defaults(&config);
    struct buffer error = { 0 };
    struct config_changes changes;
    struct slice pairs[] = { slice_from("MaxClients"), slice_from("77"), slice_from("appendfsync"),
                             slice_from("everysec"),   slice_from("hz"), slice_from("10") };
    const char *data_dir = config.data_dir;
    CHECK_EQ(config_set(&config, pairs, 3, &changes, &error), 0);
    CHECK(config.data_dir == data_dir); /* what did not change stays where it is */
    CHECK_EQ(config.maxclients, 77);
    CHECK_EQ(config.appendfsync, AOF_SYNC_EVERYSEC);
    CHECK(changes.changed[CONFIG_ID_maxclients] && changes.changed[CONFIG_ID_appendfsync]);
    CHECK(!changes.changed[CONFIG_ID_hz] && !changes.changed[CONFIG_ID_port]);
    CHECK_EQ(error.size, 0);
    set_fails(&config, "maxclients 78 port 1",
              "ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable "
              "config");
    set_fails(&config, "hz 20 nope 1",
              "ERR Unknown option or number of arguments for CONFIG SET - 'nope'");
    set_fails(&config, "maxclients 78 maxclients 79",
              "ERR CONFIG SET failed (possibly related to argument 'maxclients') - duplicate "
              "parameter");
    set_fails(&config, "loglevel warn log-level info",
              "ERR CONFIG SET failed (possibly related to argument 'log-level') - duplicate "
              "parameter");
    set_fails(&config, "hz 20 maxclients 0",
              "ERR CONFIG SET failed (possibly related to argument 'maxclients') - argument must "
              "be between 1 and 1000000 inclusive");
    set_fails(
        &config, "maxmemory-policy sometimes",
        "ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy') - "
        "argument(s) must be one of the following: noeviction, allkeys-lru, "
        "allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random, volatile-ttl");
    CHECK_EQ(config.maxclients, 77);
    CHECK_EQ(config.hz, 10);
    struct slice same[] = { slice_from("save"), slice_from("") };
    CHECK_EQ(config_set(&config, same, 1, &changes, &error), 0);
    config_deinit(&config);
    buffer_free(&error);
}

static void rewrite(const char *text, const char *sets, const char *expected)
{
    char path[32];
    file_make(path, text);
    CHECK(chmod(path, 0604) == 0);
    struct config config;
    struct buffer error = { 0 };
    CHECK_EQ(load(&config, &error, ENV("MINIDB_REQUIREPASS=secret"), ARGS(path, "--timeout", "9")),
             CONFIG_SERVE);
    char copy[256];
    (void)snprintf(copy, sizeof(copy), "%s", sets);
    char *save = NULL;
    for (char *word = strtok_r(copy, " ", &save); word != NULL; word = strtok_r(NULL, " ", &save)) {
        struct slice pair[2] = { slice_from(word), slice_from(strtok_r(NULL, " ", &save)) };
        if (slice_equal(pair[1], slice_from("-"))) {
            pair[1] = slice_from("a b\"\\\n");
        }
        struct config_changes changes;
        CHECK_EQ(config_set(&config, pair, 1, &changes, &error), 0);
    }
    CHECK_EQ(config_rewrite(&config, &error), 0);
    check_file(path, expected);
    struct stat after;
    bool gets_secret = strstr(sets, "requirepass") != NULL;
    CHECK(stat(path, &after) == 0 && (after.st_mode & 0777) == (gets_secret ? 0600 : 0604));
    /* What was written reads back as what is in force, and rewriting again changes nothing. */
    struct config again;
    CHECK_EQ(load(&again, &error, ENV("MINIDB_REQUIREPASS=secret"), ARGS(path, "--timeout", "9")),
             CONFIG_SERVE);
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT && sets[0] != '!'; id++) {
        struct buffer value = { 0 };
        config_value_text(&config, id, &value);
        buffer_append_byte(&value, '\0');
        if (id != CONFIG_ID_timeout && id != CONFIG_ID_requirepass) {
            check_value(&again, config_name(id), value.data);
        }
        buffer_free(&value);
    }
    CHECK_EQ(config_rewrite(&config, &error), 0);
    check_file(path, expected);
    config_deinit(&again);
    config_deinit(&config);
    buffer_free(&error);
    (void)unlink(path);
}

TEST(rewriting_keeps_what_it_need_not_change)
{
    rewrite("# mine\n\n  hz   5\n\tmaxmemory 1gb\n", "", "# mine\n\n  hz   5\n\tmaxmemory 1gb\n");
    rewrite("# mine\n\n  hz   5\n\tmaxmemory 1gb\nport 3", "hz 6",
            "# mine\n\nhz 6\n\tmaxmemory 1gb\nport 3");
    rewrite("hz 5\r\nmaxmemory 1gb\r\n", "maxmemory 1073741824 hz 7", "hz 7\nmaxmemory 1gb\r\n");
    rewrite("hz 5\n#hz 6\nhz 7\n", "hz 10", "hz 5\n#hz 6\nhz 10\n");
    rewrite("loglevel notice\n", "log-level warn", "log-level warn\n");
    rewrite("loglevel notice\n", "log-level info", "loglevel notice\n");
    rewrite("timeout 1", "maxclients 3",
            "timeout 1\n\n# Set at run time by CONFIG SET\n"
            "maxclients 3\n");
    rewrite("timeout 1\n", "timeout 5", "timeout 5\n");
    rewrite("", "requirepass - client-output-buffer-limit normal,1mb,0,0",
            "\n# Set at run time by CONFIG SET\nrequirepass \"a b\\\"\\\\\\x0a\"\n"
            "client-output-buffer-limit normal 1048576 0 0 slave 0 0 0 pubsub 0 0 0\n");
}

/* In the main file's texts, an @ stands for a line that includes the other file. */
static void main_text_make(const char *text, const char *included, struct buffer *out)
{
    for (; *text != '\0'; text++) {
        if (*text == '@') {
            buffer_printf(out, "include %s\n", included);
        } else {
            buffer_append_byte(out, *text);
        }
    }
    buffer_append_byte(out, '\0');
}

#define HEADING "\n# Set at run time by CONFIG SET\n"

static const struct include_case {
    /* The included file has `requirepass old` and `hz 5` at the start, and `edited` at the rewrite.
     * NULL means that it is gone by then. */
    const char *before, *edited, *name, *value, *after;
    bool overrides_before, overrides_after;
} include_cases[] = {
    { "@", "requirepass new\n", "requirepass", "new", "@", false, false },
    { "@", "requirepass old\n", "requirepass-also", "", "@", false, false },
    { "@", "requirepass old\n", "requirepass", "new", "@" HEADING "requirepass new\n", false,
      true },
    { "@", "requirepass old\n", "requirepass", "", "@" HEADING "requirepass \"\"\n", false, true },
    { "@", "requirepass old\n", "requirepass-also", "new", "@" HEADING "requirepass-also new\n",
      false, true },
    { "@", "requirepass new\nwrong\n", "requirepass", "new", "@" HEADING "requirepass new\n", false,
      true },
    { "@", NULL, "requirepass", "old", "@" HEADING "requirepass old\n", false, false },
    { "@", "", "requirepass", "new", "@" HEADING "requirepass new\n", false, false },
    { "@", "tls-key-file-pass new\n", "tls-key-file-pass", "new", "@", false, false },
    { "requirepass a\n@requirepass b\n", "requirepass new\n", "requirepass", "new", "@", true,
      false },
    { "@requirepass-also b\n", "requirepass old\n", "requirepass-also", "", "@", true, false },
    { "@requirepass b\n", "requirepass old\n", "requirepass", "new", "@requirepass new\n", true,
      true },
    { "requirepass a\n@", "requirepass old\n", "requirepass", "new",
      "requirepass a\n@" HEADING "requirepass new\n", false, true },
    { "requirepass a\n@", NULL, "requirepass", "new",
      "requirepass a\n@" HEADING "requirepass new\n", false, false },
    { "hz 4\n@", "hz 5\n", "hz", "6", "hz 4\n@" HEADING "hz 6\n", false, false },
    { "hz 4\n@", "", "hz", "6", "hz 6\n@", false, false },
    { "@hz 4\n", "hz 6\n", "hz", "6", "@hz 6\n", false, false },
};

static void include_case_run(const struct include_case *one)
{
    char path[32], included[32], edited[32];
    struct buffer before = { 0 }, after = { 0 }, error = { 0 };
    file_make(included, "requirepass old\nhz 5\n");
    main_text_make(one->before, included, &before);
    main_text_make(one->after, included, &after);
    file_make(path, before.data);
    struct config config;
    int id = config_option_find(slice_from(one->name));
    CHECK_EQ(load(&config, &error, NO_ENV, ARGS(path)), CONFIG_SERVE);
    CHECK_EQ(config.overrides_include[id], one->overrides_before);
    CHECK_EQ(config.warnings.size > 0, one->overrides_before);

    const struct slice pair[] = { slice_from(one->name), slice_from(one->value) };
    struct config_changes changes;
    CHECK_EQ(config_set(&config, pair, 1, &changes, &error), 0);
    CHECK(unlink(included) == 0);
    if (one->edited != NULL) {
        file_make(edited, one->edited);
        CHECK(rename(edited, included) == 0);
    }
    for (int round = 0; round < 2; round++) {
        CHECK_EQ(config_rewrite(&config, &error), 0);
        check_file(path, after.data);
        CHECK_EQ(config.overrides_include[id], one->overrides_after);
    }
    config_deinit(&config);
    if (load(&config, &error, NO_ENV, ARGS(path)) == CONFIG_SERVE) {
        check_value(&config, one->name, one->value);
    }
    config_deinit(&config);
    buffer_free(&before);
    buffer_free(&after);
    buffer_free(&error);
    (void)unlink(path);
    (void)unlink(included);
}

TEST(rewriting_leaves_a_secret_to_an_include_only_if_that_gives_it)
{
    for (size_t i = 0; i < ARRAY_COUNT(include_cases); i++) {
        include_case_run(&include_cases[i]);
    }
}

TEST(rewriting_needs_a_file)
{
    struct config config;
    config_defaults(&config);
    struct buffer error = { 0 };
    CHECK(config_rewrite(&config, &error) < 0);
    CHECK(slice_equal(buffer_slice(&error),
                      slice_from("ERR The server is running without a config file")));
    config_deinit(&config);
    buffer_free(&error);
}

/* Random texts: never accepted half, never a crash, and what is accepted reads back. */
TEST(random_files)
{
    struct prng prng;
    prng_init(&prng, 11);
    const char *const pieces[] = {
        "port", "hz",   "maxmemory", " ",         "\n",   "1",           "64mb",     "\"",   "'",
        "\\",   "#",    "host",      "::1",       "yes",  "no",          "\r",       "\t",   "-1",
        "save", "\"\"", "bind",      "127.0.0.1", "\x01", "requirepass", "loglevel", "debug"
    };
    for (int round = 0; round < 5000; round++) {
        struct buffer text = { 0 };
        for (uint64_t n = prng_below(&prng, 20); n > 0; n--) {
            buffer_append_text(&text, pieces[prng_below(&prng, ARRAY_COUNT(pieces))]);
        }
        struct config config;
        config_defaults(&config);
        struct buffer error = { 0 };
        bool ok = config_file_parse(&config, "f", buffer_slice(&text), &error);
        CHECK_EQ(ok, error.size == 0);
        if (ok) {
            struct buffer out = { 0 };
            config_file_rewritten(&config, buffer_slice(&text), &out);
            CHECK(slice_equal(buffer_slice(&text), buffer_slice(&out)));
            buffer_free(&out);
        }
        config_deinit(&config);
        buffer_free(&error);
        buffer_free(&text);
    }
}

TEST(help_fits_the_terminal)
{
    struct buffer help = { 0 };
    config_help(&help);
    buffer_append_byte(&help, '\0');
    char *save = NULL;
    for (char *line = strtok_r(help.data, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        CHECK(strlen(line) <= 100 && line[strlen(line) - 1] != ' ');
    }
    buffer_free(&help);
    config_docs(&help);
    CHECK(memmem(help.data, help.size, "| `maxmemory` |", 15) != NULL);
    CHECK(memmem(help.data, help.size, "daemonize", 9) == NULL);
    buffer_free(&help);
}

/* Whoever takes the '#' from a line of the file that is installed begins with what was so. */
TEST(the_commented_file_holds_the_defaults)
{
    struct buffer file = { 0 };
    struct buffer bare = { 0 };
    config_commented(&file);
    buffer_append_byte(&file, '\0');
    char *save = NULL;
    uint32_t options = 0;
    for (char *line = strtok_r(file.data, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        CHECK(line[0] == '#' && strlen(line) <= 100);
        if (line[1] != ' ') {
            buffer_printf(&bare, "%s\n", line + 1);
            options++;
        }
    }
    struct config config;
    struct config defaults;
    struct buffer error = { 0 };
    config_defaults(&config);
    config_defaults(&defaults);
    CHECK(config_file_parse(&config, "minidb.conf", buffer_slice(&bare), &error));
    CHECK_EQ(config.warnings.size, 0);
    CHECK(options > 30);
    for (uint32_t at = 0; at < config_count(); at++) {
        int id = config_option_find(slice_from(config_name(at)));
        struct buffer value = { 0 };
        config_get_text(&defaults, at, &value);
        buffer_append_byte(&value, '\0');
        check_value(&config, config_name(at), value.data);
        options -= config.source[id] == SOURCE_FILE &&
                   config_name(at) == config_option_at((enum config_id)id)->name;
        buffer_free(&value);
    }
    CHECK_EQ(options, 0); /* each line set another option */
    config_deinit(&config);
    config_deinit(&defaults);
    buffer_free(&file);
    buffer_free(&bare);
    buffer_free(&error);
}

/* Every name is unique, and every option can be set to the value it shows. */
TEST(table_is_sound)
{
    struct config config;
    config_defaults(&config);
    for (uint32_t at = 0; at < config_count(); at++) {
        for (uint32_t other = 0; other < at; other++) {
            CHECK(strcmp(config_name(at), config_name(other)) != 0);
        }
        struct buffer before = { 0 };
        struct buffer after = { 0 };
        struct buffer error = { 0 };
        config_get_text(&config, at, &before);
        int id = config_option_find(slice_from(config_name(at)));
        CHECK(config_value_set(&config, (enum config_id)id, buffer_slice(&before), &error));
        config_get_text(&config, at, &after);
        CHECK(slice_equal(buffer_slice(&before), buffer_slice(&after)));
        buffer_free(&before);
        buffer_free(&after);
        buffer_free(&error);
    }
    config_deinit(&config);
}

TEST_MAIN

/*
 * fuzz_script_data.c — any bytes as what a script parses: MessagePack, the formats and data of
 * struct, patterns, JSON, and a first line of flags.  What unpacks and is packed again unpacks to
 * values that pack to as many bytes, a match lies within its subject, and cjson reads what it has
 * written.
 *
 * The first byte says what is parsed.  A line break parts a format or a pattern from its data.
 */
#include "base/assert.h"
#include "command/command.h"
#include "services/script/engine.h"
#include "services/script/shebang.h"
#include "services/table.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Each answers an error of the code WRONG when a rule is broken. */
static const char *const scripts[] = {
    "pcall(cmsgpack.unpack_limit, ARGV[2], 2, #ARGV[1]) "
    "local once = cmsgpack.pack(0, cmsgpack.unpack(ARGV[1] .. ARGV[2])) "
    "local twice = cmsgpack.pack(cmsgpack.unpack(once)) "
    "if #twice > #once then return {err='WRONG'} end",

    "pcall(struct.size, ARGV[1]) "
    "local values = {struct.unpack(ARGV[1], ARGV[2])} "
    "if values[#values] > #ARGV[2] + 1 then return {err='WRONG'} end "
    "struct.pack(ARGV[1], unpack(values))",

    "local first, last = ARGV[2]:find(ARGV[1]) "
    "if first and (first < 1 or last > #ARGV[2] or last < first - 1) then return {err='WRONG'} end "
    "if ARGV[2]:gsub(ARGV[1], '%0') ~= ARGV[2] then return {err='WRONG'} end "
    "for _ in ARGV[2]:gmatch(ARGV[1]) do end "
    "ARGV[2]:gsub(ARGV[1], ARGV[1])",

    NULL, /* a first line */

    "local all = ARGV[1] .. ARGV[2] "
    "if cjson.decode(cjson.encode(all)) ~= all then return {err='WRONG'} end "
    "if not pcall(cjson.decode, cjson.encode(cjson.decode(all))) then return {err='WRONG'} end",
};

/* A millisecond at each look, so that an input takes the same way each time. */
static uint64_t clock_ns(void *now_ns)
{
    return *(uint64_t *)now_ns += 1000000;
}

static void run_script(const char *script, struct slice first, struct slice second)
{
    static struct keyspace keyspace;
    uint64_t now_ns = 0;
    if (keyspace.count == 0) {
        keyspace_init(&keyspace, PARTITIONS_MIN, 7);
    }
    keyspace.scripts =
        script_engine_new(&(struct script_node){ .node = &now_ns, .clock_ns = clock_ns });
    script_engine_limit(keyspace.scripts,
                        (struct script_limits){ .time_ms = 8, .memory_bytes = 4 << 20 });
    struct slice argv[] = {
        slice_from("eval_ro"), slice_from(script), slice_from("0"), first, second, slice_from("")
    };
    struct buffer out = { 0 };
    struct reply reply;
    reply_begin_kept(&reply, &out);
    struct command_ctx ctx = { .command = command_lookup(argv[0]),
                               .argv = argv,
                               .argc = ARRAY_COUNT(argv),
                               .reply = &reply,
                               .keyspace = &keyspace };
    ctx.command->run(&ctx);
    reply_end(&reply);
    ASSERT(!slice_equal(reply_error_text(&reply), slice_from("WRONG")));
    buffer_free(&out);
    script_engine_free(keyspace.scripts);
}

static void read_first_line(struct slice text)
{
    struct shebang shebang;
    struct buffer error = { 0 };
    bool is_script = shebang_of_script(text, &shebang, &error);
    ASSERT(is_script == (error.size == 0));
    ASSERT(!is_script || shebang.code.data + shebang.code.size == text.data + text.size);
    error.size = 0;
    bool is_library = shebang_of_library(text, &shebang, &error);
    ASSERT(is_library ? shebang_is_name(shebang.name) : error.size > 0);
    buffer_free(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct slice rest = slice_make(data + 1, size - 1);
    size_t kind = (uint8_t)(data[0] - '0') % ARRAY_COUNT(scripts);
    if (scripts[kind] == NULL) {
        read_first_line(rest);
        return 0;
    }
    const char *end = memchr(rest.data, '\n', rest.size);
    size_t first = end != NULL ? (size_t)(end - rest.data) : 0;
    size_t skipped = first + (end != NULL);
    run_script(scripts[kind], slice_make(rest.data, first),
               slice_make(rest.data + skipped, rest.size - skipped));
    return 0;
}

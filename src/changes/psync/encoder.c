/*
 * encoder.c — see encoder.h.
 */
#include "changes/psync/encoder.h"

#include "base/limits.h"
#include "base/text.h"
#include "base/wire_reader.h"
#include "rdb/rdb_file.h"
#include "rdb/rdb_value.h"
#include "services/table.h"
#include "storage/values/bloom.h"
#include "storage/values/value_ops.h"

enum { STAMPS_PER_PING = 1000000000 };

void encoder_init(struct encoder *encoder, const struct replication_id *id, struct checkpoint from)
{
    *encoder = (struct encoder){
        .has_field_expiries = id->has_field_expiries,
        .modules = id->modules,
        .at = from,
        .changes_end = from.offset,
        .run =
            slice_from(from.offset == id->first_offset ? "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n" : ""),
    };
}

bool encoder_can_reach(const struct encoder *encoder, uint64_t stamp)
{
    return stamp / STAMPS_PER_PING <= encoder->at.stamp / STAMPS_PER_PING + PSYNC_PINGS_MAX;
}

bool encoder_put(struct encoder *encoder, const struct commit *commit)
{
    encoder->pings = commit->position.stamp / STAMPS_PER_PING - encoder->at.stamp / STAMPS_PER_PING;
    encoder->at.stamp = commit->position.stamp;
    encoder->commands = commit->commands;
    encoder->owes_multi = encoder->owes_exec = commit->count > 1;
    return encoder->pings <= PSYNC_PINGS_MAX;
}

/* Reads a RESP header line such as "*3" or "$5", and returns its number. */
static uint64_t take_count(struct wire *wire)
{
    uint64_t count = 0;
    const char *end = wire->has_failed ? NULL : memchr(wire->left.data, '\r', wire->left.size);
    size_t size = end != NULL ? (size_t)(end - wire->left.data) : 0;
    if (size == 0 || !text_to_u64(slice_make(wire->left.data + 1, size - 1), &count)) {
        wire_fail(wire);
    }
    (void)wire_bytes(wire, size + 2);
    return count;
}

/* Returns true if the command with these first words needs a module that the replica lacks.  FT.
 * commands always do, because no full copy contains the index definitions in a form that a replica
 * reads. */
static bool needs_other_module(const struct encoder *encoder, const struct slice words[4])
{
    if (slice_equal(words[0], slice_from("RESTORE"))) {
        struct rdb_form form;
        return rdb_take_form(&(struct rdb_reader){ .rest = words[3] }, &form) == RDB_OK &&
               form.number == RDB_FORM_MODULE && !rdb_modules_can_load(encoder->modules, form.type);
    }
    bool is_dotted = words[0].size > 0 && memchr(words[0].data, '.', words[0].size) != NULL;
    const struct command *command = is_dotted ? command_lookup(words[0]) : NULL;
    return command != NULL &&
           (slice_begins(words[0], "FT.") ||
            !rdb_modules_can_load(encoder->modules, type_of_opcode(command->opcode)));
}

/* Returns true if the command creates a value in an encoding that the replica's modules refuse,
 * such as a filter of Valkey's family at a Redis. */
static bool has_foreign_value(const struct encoder *encoder, const struct slice words[4])
{
    if (slice_equal(words[0], slice_from("BF.LOADCHUNK"))) {
        return slice_equal(words[2], slice_from("1")) && bloom_header_is_of_valkey(words[3]);
    }
    struct rdb_form form;
    return encoder->dialect != NULL && slice_equal(words[0], slice_from("RESTORE")) &&
           rdb_take_form(&(struct rdb_reader){ .rest = words[3] }, &form) == RDB_OK &&
           form.number == RDB_FORM_MODULE && !rdb_dialect_loads(encoder->dialect, form.module);
}

/* Takes the commit's next command and returns it, or an empty slice if the replica may not
 * understand the command. */
static struct slice next_filtered(struct encoder *encoder)
{
    struct slice all = encoder->commands;
    struct wire wire = wire_of(all);
    struct slice words[5] = { 0 };
    for (uint64_t i = 0, count = take_count(&wire); i < count && !wire.has_failed; i++) {
        struct slice word = wire_bytes(&wire, take_count(&wire));
        (void)wire_bytes(&wire, 2);
        if (i < ARRAY_COUNT(words)) {
            words[i] = word;
        }
    }
    encoder->commands = wire.has_failed ? slice_from("") : wire.left;
    bool expires = !encoder->has_field_expiries && slice_equal(words[0], slice_from("HPEXPIREAT"));
    if (expires) {
        rdb_tally_add(&encoder->lost_expiries, words[1]);
    }
    if (slice_equal(words[0], slice_from("FUNCTION")) && words[3].size > 0 &&
        encoder->dialect != NULL && !rdb_dialect_can_run(encoder->dialect, words[3])) {
        rdb_tally_add(&encoder->libraries, rdb_library_name(words[3]));
    }
    bool lacks_module = needs_other_module(encoder, words);
    /* Some versions of Redis find nothing at a JSON path that contains an escape, so the key is
     * counted as possibly lost. */
    bool may_miss = slice_begins(words[0], "JSON.") && words[2].size > 0 &&
                    memchr(words[2].data, '\\', words[2].size) != NULL;
    if (slice_equal(words[0], slice_from("TS._STEP")) && !lacks_module) {
        /* Its last argument holds the commands that Redis needs instead (series_emit.c). */
        return words[4];
    }
    bool is_refused = lacks_module || has_foreign_value(encoder, words);
    encoder->lacks_key |= is_refused && !slice_begins(words[0], "FT.");
    if (is_refused || may_miss) {
        rdb_tally_add(&encoder->lost_keys, words[1]);
    }
    bool is_unknown = expires || lacks_module || slice_equal(words[0], slice_from("XNACK"));
    return slice_make(all.data, is_unknown ? 0 : all.size - encoder->commands.size);
}

static bool next_run(struct encoder *encoder)
{
    encoder->is_ping = encoder->pings > 0;
    if (encoder->is_ping) {
        encoder->pings--;
        encoder->run = slice_from("*1\r\n$4\r\nPING\r\n");
    } else if (encoder->owes_multi) {
        encoder->owes_multi = false;
        encoder->run = slice_from("*1\r\n$5\r\nMULTI\r\n");
    } else if (encoder->commands.size > 0) {
        encoder->run = next_filtered(encoder);
    } else if (encoder->owes_exec) {
        encoder->owes_exec = false;
        encoder->run = slice_from("*1\r\n$4\r\nEXEC\r\n");
    } else {
        return false;
    }
    return true;
}

struct slice encoder_take(struct encoder *encoder, uint64_t bytes_max)
{
    while (encoder->run.size == 0) {
        if (!next_run(encoder)) {
            return slice_from("");
        }
    }
    struct slice run = encoder->run;
    size_t size = run.size < bytes_max ? run.size : bytes_max;
    encoder->run = slice_make(run.data + size, run.size - size);
    encoder->at.offset += size;
    if (!encoder->is_ping) {
        encoder->changes_end = encoder->at.offset;
    }
    return slice_make(run.data, size);
}

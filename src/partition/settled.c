/*
 * settled.c — see settled.h.  Whatever is not plain to see is taken to change everything.
 */
#include "partition/settled.h"

#include "base/mem.h"
#include "base/mutant.h"
#include "base/varint.h"
#include "replication/consensus.h"
#include "services/table.h"

enum {
    LOOKED_AT_MAX = 64,  /* entries: more are on their way only for a moment */
    COMPARED_MAX = 4096, /* keys of the read, times those of the writes */
};

struct read {
    const struct shard *shard;
    const struct command *command;
    uint32_t argc;
    const struct slice *argv;
    uint64_t compared;
};

/* Counts one more pass over the read's keys. */
static bool is_too_much(struct read *read)
{
    read->compared += read->argc - 1;
    return read->compared > COMPARED_MAX;
}

/* In whichever database: MOVE and COPY name their destination without it. */
static bool reads_key(struct read *read, struct slice key)
{
    if (is_too_much(read)) {
        return true;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        struct slice own = read->argv[walk.at];
        if (MUTANT(MUT_MOVE_UNSEEN) ? slice_equal(own, key)
                                    : slice_equal(database_bare(own), database_bare(key))) {
            return true;
        }
    }
    return false;
}

static bool reads_hash(struct read *read, uint64_t hash)
{
    if (is_too_much(read)) {
        return true;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        if (keyspace_hash(&read->shard->keyspace, read->argv[walk.at]) == hash) {
            return true;
        }
    }
    return false;
}

static bool reads_partition(struct read *read, uint32_t partition)
{
    if (is_too_much(read)) {
        return true;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        if (keyspace_partition(&read->shard->keyspace, read->argv[walk.at]) == partition) {
            return true;
        }
    }
    return false;
}

/* A forwarded script that has written nothing leaves such an entry. */
static bool is_only_an_answer(const struct entry *entry)
{
    struct slice answer =
        entry->kind == ENTRY_EFFECT ? effects_read_answer(entry->body) : (struct slice){ 0 };
    return answer.size > 0 && answer.data + answer.size == entry->body.data + entry->body.size;
}

static bool batch_concerns(struct read *read, struct slice left)
{
    struct slice bytes;
    struct entry part;
    while (entry_next_part(&left, &bytes)) {
        if (!entry_decode(bytes, &part) ||
            (!is_only_an_answer(&part) && reads_partition(read, part.group))) {
            return true;
        }
    }
    return false;
}

static bool command_concerns(struct read *read, const struct command_decoded *write)
{
    uint32_t unclear = COMMAND_TRANSACTION | COMMAND_KEYSPACE | COMMAND_MOVABLE_KEYS;
    if ((write->command->flags & unclear) != 0 || write->command->first_key == 0) {
        return true;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(write->command, write->argc, write->argv, &walk);) {
        if (reads_key(read, write->argv[walk.at])) {
            return true;
        }
    }
    return false;
}

static bool commands_concern(struct read *read, struct entry left, struct command_args *args)
{
    struct command_decoded write;
    for (struct entry command; entry_next_command(&left, &command);) {
        if (reads_partition(read, command.group) &&
            (!command_decode(&command_table, command.body, args, &write) ||
             command_concerns(read, &write))) {
            return true;
        }
    }
    return false;
}

static bool expiry_concerns(struct read *read, struct slice body)
{
    const char *end = body.data + body.size;
    uint64_t count = 0;
    const char *at = varint_read(body.data, end, &count);
    for (; at != NULL && end - at >= (ptrdiff_t)sizeof(uint64_t); at += sizeof(uint64_t)) {
        uint64_t hash = 0;
        memcpy(&hash, at, sizeof(hash));
        if (reads_hash(read, hash)) {
            return true;
        }
    }
    return at == NULL;
}

static bool entry_concerns(struct read *read, struct slice bytes, struct command_args *args)
{
    struct entry entry;
    struct command_decoded write;
    if (!entry_decode(bytes, &entry)) {
        return true;
    }
    if (entry_is_of_keys(entry.kind) && !reads_partition(read, entry.group)) {
        return false;
    }
    switch (entry.kind) {
    case ENTRY_NOOP:
    case ENTRY_END:
    case ENTRY_CONFIG:
        return false;
    case ENTRY_COMMAND:
        return !command_decode(&command_table, entry.body, args, &write) ||
               command_concerns(read, &write);
    case ENTRY_COMMANDS:
        return commands_concern(read, entry, args);
    case ENTRY_EXPIRE:
        return expiry_concerns(read, entry.body);
    case ENTRY_BATCH:
        return batch_concerns(read, entry.body);
    case ENTRY_EFFECT:
        return !is_only_an_answer(&entry);
    case ENTRY_VERIFY:
    case ENTRY_META:
        break;
    }
    return true;
}

bool shard_is_settled(const struct shard *shard, const struct replica *replica,
                      const struct command *command, uint32_t argc, const struct slice *argv)
{
    uint64_t last = raft_last_index(replica->raft);
    if (LIKELY(replica->applied >= last)) {
        return true;
    }
    struct read read = { .shard = shard, .command = command, .argc = argc, .argv = argv };
    if (replica_log_exceeds(replica, replica->applied, LOOKED_AT_MAX) ||
        replica->applied + 1 < replica->window_first ||
        (command->flags & COMMAND_OTHER_KEYS) != 0 || /* such as those of the catalog */
        !command_names_its_keys(command, argc, argv)) {
        return false;
    }
    struct command_args args = { 0 };
    bool is_settled = true;
    for (uint64_t i = replica->applied + 1; i <= last && is_settled; i++) {
        is_settled = !entry_concerns(&read, replica_bytes(replica, i), &args);
    }
    mem_free(args.argv);
    return is_settled;
}

static bool keyspace_has_expiries(const struct keyspace *keyspace)
{
    for (uint32_t i = 0; i < keyspace->count; i++) {
        if (kv_has_expiries(keyspace->partitions[i])) {
            return true;
        }
    }
    return false;
}

bool shard_meets_due(const struct shard *shard, const struct command *command, uint32_t argc,
                     const struct slice *argv, struct key_place place, uint64_t now_ms)
{
    const struct keyspace *keyspace = &shard->keyspace;
    if (MUTANT(MUT_RENEWAL_UNSEEN)) {
        return false;
    }
    if (LIKELY(place.is_known && command->first_key == 1 && command->last_key == 1)) {
        return kv_is_due(keyspace->partitions[place.partition], argv[1], place.hash, now_ms);
    }
    if ((command_effect(command, argc, argv) & COMMAND_OTHER_KEYS) != 0) {
        return keyspace_has_expiries(keyspace);
    }
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        const struct kv *kv = keyspace->partitions[keyspace_partition(keyspace, argv[walk.at])];
        if (kv_is_due(kv, argv[walk.at], kv_hash(kv, argv[walk.at]), now_ms)) {
            return true;
        }
    }
    return false;
}

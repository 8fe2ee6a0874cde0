/*
 * quorum_value.c — see quorum_value.h.
 */
#include "request/quorum_value.h"

#include "base/hash.h"
#include "command/command_table.h"
#include "partition/settled.h"
#include "replication/consensus.h"

/* Log indexes have 48 bits: a digest of several versions is told from one. */
static const uint64_t OF_SEVERAL = 1ull << 63;

/* Replicas that hold the same may answer differently: by how a table has grown, by what was used
 * lately, by how the allocator rounds. */
static bool may_differ(const struct command *command)
{
    return command->parent != NULL || command->id == COMMAND_ID_scan ||
           command->id == COMMAND_ID_hscan || command->id == COMMAND_ID_sscan ||
           command->id == COMMAND_ID_zscan || command->id == COMMAND_ID_dump;
}

static uint64_t version_of(const struct keyspace *keyspace, uint32_t partition, struct slice key)
{
    const struct kv *kv = keyspace->partitions[partition];
    const struct kv_entry *entry = kv_peek(kv, key, kv_hash(kv, key));
    return entry == NULL ? 0 : kv_entry_version(entry);
}

/* Expired keys count as well: they go by an entry of the log, everywhere. */
static uint64_t versions_of(const struct shard *shard, const struct replica *replica,
                            const struct command *command, uint32_t argc, const struct slice *argv)
{
    uint32_t count = 0;
    uint64_t versions = 0;
    if ((command->flags & COMMAND_KEYSPACE) != 0) {
        return replica->applied;
    }
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk); count++) {
        uint64_t version = version_of(&shard->keyspace, replica->group, argv[walk.at]);
        versions = count == 0 ? version : hash_bytes(&version, sizeof(version), versions);
    }
    return count > 1 ? versions | OF_SEVERAL : versions;
}

struct quorum_value quorum_value_of(struct shard *shard, const struct replica *replica,
                                    const struct command *command, uint32_t argc,
                                    const struct slice *argv, struct read_moment moment,
                                    struct command_stats_delta *stats, struct buffer *captured)
{
    struct reply reply;
    bool is_part = (command->flags & COMMAND_KEYSPACE) != 0;
    struct key_place place = { .is_known = is_part, .partition = replica->group };
    captured->size = 0;
    reply_begin_kept(&reply, captured);
    reply.gaps_left = REPLY_GAPS_MAX;
    shard_run_read_as_of(shard, command, argc, argv, place, moment, stats, &reply);
    reply_end(&reply);
    struct quorum_value value = {
        .version = versions_of(shard, replica, command, argc, argv),
        .shown = reply.version,
        .reply = buffer_slice(captured),
        .gaps = reply.gaps,
    };
    if (!may_differ(command)) {
        value.digest = hash_bytes(captured->data, captured->size, 0) | 1;
    }
    if (shard_is_settled(shard, replica, command, argc, argv)) {
        value.flags |= QUORUM_VALUE_SETTLED;
    }
    return value;
}

bool quorum_contradicts(const struct quorum_said *a, const struct quorum_said *b)
{
    if (a->version == QUORUM_NOT_READ || b->version == QUORUM_NOT_READ) {
        return false;
    }
    if (a->version == b->version) {
        return a->digest != b->digest;
    }
    if (a->applied == b->applied) {
        return true;
    }
    const struct quorum_said *ahead = a->applied > b->applied ? a : b;
    const struct quorum_said *behind = ahead == a ? b : a;
    bool are_comparable = ahead->version < OF_SEVERAL && behind->version < OF_SEVERAL;
    return are_comparable && ahead->version != 0 && ahead->version < behind->version;
}

/*
 * unapplied_write_conflicts.c — see unapplied_write_conflicts.h.  An entry whose keys cannot be
 * determined easily is assumed to change every key.
 */
#include "partition/unapplied_write_conflicts.h"

#include "base/compare.h"
#include "base/mem.h"
#include "base/varint.h"
#include "replication/consensus.h"
#include "services/table.h"

enum {
    /* The most unapplied entries that are examined for one read.  More than this are in flight only
     * briefly. */
    LOOKED_AT_MAX = 64,
    /* The most key comparisons for one read: the number of its keys times the number of keys that
     * unapplied writes name. */
    COMPARED_MAX = 4096,
    /* The most log entries that are added to the table of written keys at once.  A replica that is
     * further behind sends the read to the leader. */
    MARKED_AT_ONCE_MAX = 4096,
    /* The number of hash slots in the table of written keys, for a group of one partition.  It must
     * be a power of two. */
    KEY_MARKS = 256,
};

struct read {
    const struct shard *shard;
    const struct command *command;
    uint32_t argc;
    const struct slice *argv;
    uint64_t compared;
};

/* Counts one more pass over the read's keys, and returns true if that exceeds the limit on
 * comparisons. */
static bool is_too_much(struct read *read)
{
    read->compared += read->argc - 1;
    return read->compared > COMPARED_MAX;
}

/* Returns true if the read may use `key`.  Databases are ignored, because MOVE and COPY name their
 * destination key without its database. */
static bool reads_key(struct read *read, struct slice key)
{
    if (is_too_much(read)) {
        return true;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(read->command, read->argc, read->argv, &walk);) {
        struct slice own = read->argv[walk.at];
        if (slice_equal(database_bare(own), database_bare(key))) {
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

/* Returns true if the log entry only stores a reply and changes no key.  A forwarded script that
 * has written nothing leaves such an entry. */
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

static bool writes_named_keys(const struct command *command)
{
    uint32_t unclear = COMMAND_TRANSACTION | COMMAND_KEYSPACE | COMMAND_MOVABLE_KEYS;
    return (command->flags & unclear) == 0 && command->first_key != 0;
}

/* Returns true if the command reads only the keys that its arguments name.  Some commands also read
 * other keys, such as those of the script catalog. */
static bool reads_named_keys(const struct command *command, uint32_t argc, const struct slice *argv)
{
    return (command->flags & COMMAND_OTHER_KEYS) == 0 &&
           command_names_its_keys(command, argc, argv);
}

static bool command_concerns(struct read *read, const struct command_decoded *write)
{
    if (!writes_named_keys(write->command)) {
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

bool shard_read_is_unaffected(const struct shard *shard, const struct replica *replica,
                              const struct command *command, uint32_t argc,
                              const struct slice *argv)
{
    uint64_t last = raft_last_index(replica->raft);
    if (LIKELY(replica->applied >= last)) {
        return true;
    }
    struct read read = { .shard = shard, .command = command, .argc = argc, .argv = argv };
    if (replica_log_exceeds(replica, replica->applied, LOOKED_AT_MAX) ||
        replica->applied + 1 < replica->window_first || !reads_named_keys(command, argc, argv)) {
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

/* ── by marks ────────────────────────────────────────────────────────────────────────────────── */

/* A table of what the unapplied log entries may change.  Each mark is the index of the newest entry
 * that may change a key, a partition or everything, and lapses when that index is applied.  The
 * mark of a truncated entry stays, which only sends reads to the leader. */
struct change_marks {
    uint64_t all;
    /* The first partition of the Raft group, and the number of its partitions. */
    uint32_t first, width;
    uint32_t keys_mask;
    /* The marks (log indexes): one for each partition, followed by those for key hashes. */
    uint64_t slots[];
};

static struct change_marks *marks_new(const struct replica *replica)
{
    uint32_t keys = KEY_MARKS * replica_scale(replica);
    struct change_marks *marks =
        mem_zalloc(sizeof(*marks) + (size_t)(replica->width + keys) * sizeof(uint64_t));
    marks->first = replica->first;
    marks->width = replica->width;
    marks->keys_mask = keys - 1;
    return marks;
}

static uint64_t *partition_mark(struct change_marks *marks, uint32_t partition)
{
    uint32_t at = partition - marks->first;
    return at < marks->width ? &marks->slots[at] : &marks->all;
}

static uint64_t *key_mark(struct change_marks *marks, uint64_t hash)
{
    return &marks->slots[marks->width + (hash & marks->keys_mask)];
}

struct marking {
    const struct keyspace *keyspace;
    struct change_marks *marks;
    uint64_t index;
    struct command_args args;
};

/* Marks the keys that a logged command may write.  MOVE and COPY mark their whole partition,
 * because they name their destination without its database, which is part of the key's hash. */
static void mark_command(struct marking *marking, const struct entry *entry)
{
    struct command_decoded write;
    if (!command_decode(&command_table, entry->body, &marking->args, &write) ||
        !writes_named_keys(write.command) || write.command->id == COMMAND_ID_move ||
        write.command->id == COMMAND_ID_copy) {
        *partition_mark(marking->marks, entry->group) = marking->index;
        return;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(write.command, write.argc, write.argv, &walk);) {
        uint64_t hash = keyspace_hash(marking->keyspace, write.argv[walk.at]);
        *key_mark(marking->marks, hash) = marking->index;
    }
}

static void mark_partition(struct marking *marking, const struct entry *entry)
{
    if (!is_only_an_answer(entry)) {
        *partition_mark(marking->marks, entry->group) = marking->index;
    }
}

/* Marks the keys or partitions that the log entry may change.  Returns false if the entry may
 * change anything. */
static bool mark_entry(struct marking *marking, struct entry entry)
{
    struct entry part;
    switch (entry.kind) {
    case ENTRY_NOOP:
    case ENTRY_END:
    case ENTRY_CONFIG:
        return true;
    case ENTRY_COMMAND:
        mark_command(marking, &entry);
        return true;
    case ENTRY_COMMANDS:
        while (entry_next_command(&entry, &part)) {
            mark_command(marking, &part);
        }
        return true;
    case ENTRY_BATCH:
        for (struct slice bytes; entry_next_part(&entry.body, &bytes);) {
            if (!entry_decode(bytes, &part)) {
                return false;
            }
            mark_partition(marking, &part);
        }
        return true;
    case ENTRY_EXPIRE:
    case ENTRY_EFFECT:
        mark_partition(marking, &entry);
        return true;
    case ENTRY_VERIFY:
    case ENTRY_META:
        break;
    }
    return false;
}

static void mark_log(const struct shard *shard, struct replica *replica, uint64_t first)
{
    if (replica->unapplied.marks == NULL) {
        replica->unapplied.marks = marks_new(replica);
    }
    struct marking marking = { .keyspace = &shard->keyspace, .marks = replica->unapplied.marks };
    for (marking.index = first; marking.index <= replica->window_last; marking.index++) {
        struct entry entry;
        if (!entry_decode(replica_bytes(replica, marking.index), &entry) ||
            !mark_entry(&marking, entry)) {
            marking.marks->all = marking.index;
        }
    }
    mem_free(marking.args.argv);
    replica->unapplied.looked_index = replica->window_last;
}

static bool is_marked(const struct replica *replica, uint32_t partition, uint64_t hash)
{
    struct change_marks *marks = replica->unapplied.marks;
    return marks->all > replica->applied || *partition_mark(marks, partition) > replica->applied ||
           *key_mark(marks, hash) > replica->applied;
}

bool shard_read_is_unaffected_cached(const struct shard *shard, struct replica *replica,
                                     const struct command *command, uint32_t argc,
                                     const struct slice *argv, struct key_place place)
{
    if (replica->applied >= replica->window_last) {
        return true;
    }
    uint64_t first = max_u64(replica->unapplied.looked_index, replica->applied) + 1;
    if (first < replica->window_first || replica->window_last >= first + MARKED_AT_ONCE_MAX ||
        !reads_named_keys(command, argc, argv)) {
        return false;
    }
    if (first <= replica->window_last) {
        mark_log(shard, replica, first);
    }
    if (LIKELY(place.is_known && command->first_key == 1 && command->last_key == 1)) {
        return !is_marked(replica, place.partition, place.hash);
    }
    const struct keyspace *keyspace = &shard->keyspace;
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        struct slice key = argv[walk.at];
        if (is_marked(replica, keyspace_partition(keyspace, key), keyspace_hash(keyspace, key))) {
            return false;
        }
    }
    return true;
}

/* ── expiry ──────────────────────────────────────────────────────────────────────────────────── */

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
    if (LIKELY(place.is_known && command->first_key == 1 && command->last_key == 1 &&
               (command->flags & COMMAND_LINKS) == 0)) {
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

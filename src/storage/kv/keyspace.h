/*
 * keyspace.h — the partitions of a node and the way from a key to its partition.
 *
 * partition = place >> (14 - log2 count).  A key's place is its slot, unless it is in a family
 * (base/key_colocation_rules.h).  The count and the families are fixed when the cluster is created.
 */
#pragma once

#include "base/change_stream_position.h"
#include "base/features.h"
#include "base/hash.h"
#include "base/key_colocation_rules.h"
#include "base/limits.h"
#include "storage/kv/change_listeners.h"
#include "storage/kv/kv_store.h"
#include "storage/snapshot/backup_export_cursors.h"

/* How large a collection may be for OBJECT ENCODING to call it small, as Redis would keep it. */
struct keyspace_encodings {
    uint32_t hash_entries, hash_bytes; /* of its longest field or value */
    uint32_t intset_entries, set_entries, set_bytes;
    uint32_t zset_entries, zset_bytes;
    int32_t list_size; /* elements; -1 to -5: 4 KiB to 64 KiB */
};

/* What a node has left (db/request_memory_limit.h). */
struct room {
    uint64_t data_bytes;   /* by which the data may grow under maxmemory, here and on replicas */
    uint64_t memory_bytes; /* that can be allocated and used */
    uint64_t small_bytes;  /* memory_bytes for small allocations, which fit into freed addresses */
};
#define ROOM_UNLIMITED (UINT64_C(1) << 62)
enum { ROOM_NO_PARTITION = PARTITIONS_MAX }; /* the data may lie on any node */

struct keyspace {
    struct kv *partitions[PARTITIONS_MAX]; /* owned; [0, count) */
    uint32_t count;                        /* power of two, PARTITIONS_MIN..PARTITIONS_MAX */
    uint32_t slot_shift;                   /* 14 - log2 count */
    const struct families *families;       /* borrowed; NULL: there are none */
    uint64_t hash_seed;
    uint64_t maxmemory;         /* of this node, without the room for a copy; 0: no limit */
    uint8_t cluster_version;    /* base/features.h */
    uint32_t databases;         /* that clients may name (control/membership/database_count.h) */
    const char *upgrade_advice; /* borrowed: what has to happen for it to rise; NULL: not known */
    bool counts_uses;           /* of entries: it is a cache */
    bool is_lfu;                /* and its policy is one by frequency: OBJECT FREQ may tell them */
    uint32_t event_classes;     /* enum event_class: that are published; 0: none */
    struct keyspace_encodings encodings;
    struct readouts readouts;
    /* Reads note their keys in this owned batch, unless it is NULL. */
    struct key_uses *uses;
    bool may_have_prepared; /* false: no partition has a record of db/prepared_transactions.h */
    uint64_t replacements;  /* keyspace_report_replaced */
    uint64_t
        catalog_revision; /* the highest that this node knows (services/catalog/script_catalog.h) */
    struct key_changes changes;
    struct removals *removals; /* owned; NULL until WATCH needs them (recent_key_removals.h) */
    struct {                   /* whoever applies entries tells the index of a partition's latest */
        uint64_t (*index)(const void *context, uint32_t partition);
        const void *context;
    } applied;
    struct { /* and how many partitions share a log, and whether one is damaged or disputed */
        uint32_t (*width)(const void *context);
        bool (*is_unfit)(const void *context, uint32_t partition);
        /* Of all keys, for who leads or has locked them all.  Stamp 0: it is not known. */
        struct position (*position)(const void *context);
        const void *context; /* NULL: one log, and all are fit */
    } groups;
    struct { /* the node measures its room for writes to a partition; NULL: there is no limit */
        struct room (*measure)(void *context, uint32_t partition);
        uint64_t (*measure_addresses)(void); /* room_addresses */
        void *context;
        /* This is the bound of room_exceeds_tier; 0: there is none. */
        uint64_t excess_bytes_max;
    } room;
    struct push *push;             /* borrowed: services/push/push.h; NULL: there are no clients */
    struct postbox *postbox;       /* the part of that which commands fill */
    struct script_engine *scripts; /* borrowed: services/script/engine.h; NULL: none run here */
    struct indexes *indexes; /* borrowed: search/local_indexes.h; NULL: there are no clients */
    struct cold_reads
        *cold_reads; /* borrowed: snapshot/cold_value_reads.h; NULL: no value is cold */
    /* This node has answered a WATCH of a missing key
     * (control/clients/watch_deletion_tracking.h). */
    bool has_watched_missing;
    /* This owned array has the value of `replacements` after each partition's last replacement. */
    uint64_t *replaced_at;
};

/* A key whose value is wanted from disk (kv_disk_tier.h). */
struct cold_key {
    uint64_t hash;
    uint32_t partition;
};

static inline void cold_keys_add(struct buffer *keys, uint32_t partition, uint64_t hash)
{
    buffer_append(keys, &(struct cold_key){ hash, partition }, sizeof(struct cold_key));
}

void keyspace_init(struct keyspace *keyspace, uint32_t count, uint64_t hash_seed);
void keyspace_deinit(struct keyspace *keyspace);

/* The keyspace must still be empty.  It borrows the rules. */
void keyspace_set_families(struct keyspace *keyspace, const struct families *families);

static inline uint32_t keyspace_partition(const struct keyspace *keyspace, struct slice key)
{
    uint32_t place = LIKELY(keyspace->families == NULL) ? hash_slot(key)
                                                        : families_place(keyspace->families, key);
    return place >> keyspace->slot_shift;
}

/* Keys of one slot may lie in these partitions, which all differ. */
struct slot_partitions {
    uint32_t count;
    uint32_t items[1 + FAMILY_NAMES_MAX];
};
struct slot_partitions keyspace_slot_partitions(const struct keyspace *keyspace, uint32_t slot);

/* kv_hash of the key in whichever partition. */
static inline uint64_t keyspace_hash(const struct keyspace *keyspace, struct slice key)
{
    return hash_key(key, keyspace->hash_seed);
}

/* Around applying the committed entry with this index to a partition (change_listeners.h). */
static inline void keyspace_apply_begin(struct keyspace *keyspace, uint32_t partition,
                                        uint64_t version)
{
    struct key_changes *changes = &keyspace->changes;
    changes->kv = keyspace->partitions[partition];
    changes->partition = partition;
    changes->version = version;
    if (UNLIKELY(changes->listeners != NULL)) {
        changes_attach(changes);
    }
}

static inline void keyspace_apply_end(struct keyspace *keyspace)
{
    if (UNLIKELY(keyspace->changes.is_attached)) {
        changes_detach(&keyspace->changes);
    }
    keyspace->changes.kv = NULL;
}

/* Sets counts_uses and is_lfu, also for partitions that are replaced later. */
void keyspace_count_uses(struct keyspace *keyspace, bool is_lru, bool is_lfu);
/* Makes `uses`, or frees it. */
void keyspace_collect_uses(struct keyspace *keyspace, bool is_wanted);

/* The index of the last entry that the partition has applied whole. */
uint64_t keyspace_applied(const struct keyspace *keyspace, uint32_t partition);

/* So many partitions in a row have one log, and so moments in common. */
static inline uint32_t keyspace_group_width(const struct keyspace *keyspace)
{
    return keyspace->groups.context != NULL ? keyspace->groups.width(keyspace->groups.context)
                                            : keyspace->count;
}

/* The partition has got other contents than its log gave it: a snapshot, a repair, or none. */
void keyspace_report_replaced(struct keyspace *keyspace, uint32_t partition);

/* Sets may_have_prepared if the partition has such a record. */
void keyspace_note_prepared(struct keyspace *keyspace, uint32_t partition);

/* Sums of the partitions' statistics; `keys` without those of the catalog. */
struct kv_stats keyspace_stats(const struct keyspace *keyspace);
struct kv_database keyspace_database(const struct keyspace *keyspace, uint32_t database);

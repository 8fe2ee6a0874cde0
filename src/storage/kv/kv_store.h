/*
 * kv_store.h — the keyspace of one partition: key -> (value, version, expiry).
 *
 * A deterministic data structure: no clock, no randomness, no I/O of its own.  The same operations
 * in the same order give the same contents and the same answers on every replica; what a command
 * answers never depends on table layout, or on which values are in memory (kv_disk_tier.h).  Time
 * comes in as now_ms; a key whose expiry is <= now_ms does not exist for the caller, whether or not
 * it has been removed yet.
 *
 * Layout: one allocation per entry; an extendible hash table of 4 KiB segments in the order of the
 * top bits of hash_key(key, seed), so that growing splits one segment in place, and iteration,
 * scans and views all walk the same order (docs/internals/ARCHITECTURE.md, storage).
 *
 * Owned by one data thread.
 */
#pragma once

#include "base/database_set.h"
#include "base/limits.h"
#include "base/slice.h"
#include "storage/kv/change_listeners.h"
#include "storage/kv/database_counts.h"

#include <stdint.h>

struct kv;
struct kv_entry; /* opaque; valid until the next mutating call on its kv */
struct items_large;
struct spool;
struct tree_heap;

enum kv_type {
#define TYPE(ID, id, code, ...) KV_##ID = (code),
#include "storage/types.def"
#undef TYPE
    KV_TYPES
};

enum { KV_NO_EXPIRY = 0 };

struct kv_stats {
    uint64_t keys;                   /* entries, expired but not yet removed ones included */
    uint64_t volatile_keys;          /* of those, with an expiry */
    unsigned __int128 expire_ms_sum; /* of their expiries */
    uint64_t key_bytes;
    uint64_t value_bytes;
    uint64_t memory_bytes; /* entries, tables, expiry wheel: what was asked of the allocator */
    uint64_t data_bytes;   /* kv_entry_data_bytes of the keys, without kept answers */
    uint64_t
        answer_bytes; /* the part of value_bytes that those take (sessions/large_reply_storage.h) */
    uint64_t long_strings;      /* values with a block of their own (kv_shared_long_string.h) */
    uint64_t large_collections; /* values in trees (items_large_value.h) */
    uint64_t expired;           /* removed because they had expired, since kv_new */
};

struct kv *kv_new(uint64_t hash_seed);
/* For changes that are not logged yet: nothing expires in it, and its long texts may be lazy copies
 * (kv_shared_long_string.h).  Its trees live in the heap of `trees`, which outlives it. */
struct kv *kv_new_overlay(struct kv *trees);
void kv_free(struct kv *kv); /* NULL is allowed */
/* A view or a long reply still reads from it: it cannot be freed yet. */
bool kv_is_shown(const struct kv *kv);
uint64_t kv_hash(const struct kv *kv, struct slice key);
const struct kv_stats *kv_stats(const struct kv *kv);
/* The part of memory_bytes that entries and trees take, also those that wait to be freed or that
 * only views and replies hold. */
uint64_t kv_allocated_data_bytes(const struct kv *kv);
struct kv_database kv_database(const struct kv *kv, uint32_t database);
/* Adds each database that has keys to its sum, except the catalog. */
void kv_databases_add(const struct kv *kv, struct database_counts *sums);
/* The keys of all databases but the catalog. */
uint64_t kv_client_keys(const struct kv *kv);
bool kv_has_keys_in(const struct kv *kv, const struct database_set *databases);
/* Whether a database from DATABASES_MIN on has keys. */
bool kv_has_high_databases(const struct kv *kv);
/* Returns a bit for each enum kv_type that Redis keeps in a module, and that some key has. */
uint64_t kv_module_types(const struct kv *kv);
/* Whether it has the record of a standby (base/database_prefix.h), and that entry or NULL. */
bool kv_is_standby(const struct kv *kv);
const struct kv_entry *kv_standby_record(const struct kv *kv);

/* What a partition has got with a copy of another cluster's data.  It is the value of a hidden key,
 * so the log, snapshots, transfers and repair carry it.  Without that key both numbers are 0. */
struct kv_import_record {
    uint64_t version_offset; /* clients see each version higher by so much */
    uint64_t room_until_ms;  /* so long the data may exceed maxmemory (node/container_limits.c) */
};
enum { KV_IMPORT_BYTES = 16 };
struct kv_import_record kv_import_record(const struct kv *kv);
struct kv_import_record kv_import_read(const struct kv_entry *entry); /* NULL is allowed */
struct slice kv_import_write(struct kv_import_record import, char to[KV_IMPORT_BYTES]);

/* Fetches the memory that finding these keys is going to need.  The keys of a batch wait for memory
 * together, so the more there are the less each costs. */
enum { KV_PREFETCH_MAX = 32 };
struct kv_wanted {
    const struct kv *kv;
    uint64_t hash;
};
void kv_prefetch(const struct kv_wanted *keys, uint32_t count);
/* The same for a hidden key that each of these partitions has, and that is about to be replaced. */
void kv_prefetch_hidden(const struct kv *const *partitions, uint32_t count, struct slice key);
/* Fetches the counts and the digest that a change of this key goes into. */
void kv_prefetch_sums(const struct kv *kv, uint64_t hash);

/* Passes on what the entry publishes; nothing of it is kept.  block: it is the text; or NULL. */
void kv_report_messages(const struct kv *kv, struct slice messages, struct kv_block *block);

/* About so many keys are going to be put into an empty kv. */
void kv_reserve(struct kv *kv, uint64_t keys);

/* The entry as it is, whatever its expiry and its seal; or NULL. */
const struct kv_entry *kv_peek(const struct kv *kv, struct slice key, uint64_t hash);
/* The entry, or NULL when missing, expired at now_ms, or damaged (kv_checksum.h). */
const struct kv_entry *kv_find(const struct kv *kv, struct slice key, uint64_t hash,
                               uint64_t now_ms);
/* Those two load a cold value, and return NULL if that fails.  These, like all walks, may show a
 * stub instead: it tells key, type, version, expiry and sizes, but has no value. */
const struct kv_entry *kv_peek_head(const struct kv *kv, struct slice key, uint64_t hash);
const struct kv_entry *kv_find_head(const struct kv *kv, struct slice key, uint64_t hash,
                                    uint64_t now_ms);
/* Inserts or replaces.  `value` may point into the entry being replaced.  expire_ms: absolute
 * milliseconds since 1970 or KV_NO_EXPIRY; 48 bits (more is cut to the greatest).  version: 48
 * bits. */
void kv_put(struct kv *kv, struct slice key, uint64_t hash, struct slice value, uint64_t expire_ms,
            uint64_t version);
/* As kv_put, and the value counts as modified in place (OBJECT ENCODING answers "raw", as Redis
 * does after APPEND or SETRANGE). */
void kv_put_raw(struct kv *kv, struct slice key, uint64_t hash, struct slice value,
                uint64_t expire_ms, uint64_t version);
/* Writes over part of the text of an existing entry where it is, or behind its end.  False: the
 * value is short, or has no room for that, and kv_put_raw has to do it.  No listener is told. */
[[nodiscard]] bool kv_overwrite(struct kv *kv, struct slice key, uint64_t hash, size_t offset,
                                struct slice part, uint64_t version);
/* The key becomes the text of `from` (NULL: an empty one) with `part` written over it, and zeros up
 * to there; it gets its expiry, too.  `from` is the key's entry, here or below an overlay. */
void kv_write(struct kv *kv, struct slice key, uint64_t hash, const struct kv_entry *from,
              size_t offset, struct slice part, uint64_t version);
/* A long text that arrives in parts.  kv_put_blank makes it of zeros, in constant time.  kv_fill
 * writes whole pages (kv_shared_long_string.h) of it, each only once and also for who shares it;
 * false: the key has no such pages. */
void kv_put_blank(struct kv *kv, struct slice key, uint64_t hash, size_t size, uint64_t expire_ms,
                  uint64_t version);
[[nodiscard]] bool kv_fill(struct kv *kv, struct slice key, uint64_t hash, size_t offset,
                           struct slice pages, uint64_t version);
/* As kv_put in an overlay, in constant time, of a long text that lies in the spool. */
void kv_put_spooled(struct kv *kv, struct slice key, uint64_t hash, struct spool *spool,
                    struct slice value, uint64_t expire_ms, uint64_t version);
/* Puts the value of an entry, in constant time.  It is this kv's, unless that is an overlay. */
void kv_put_copy(struct kv *kv, struct slice key, uint64_t hash, const struct kv_entry *from,
                 uint64_t expire_ms, uint64_t version);
/* As kv_put, for a collection: packed text (packed_encoding.h), or one in trees, of which the entry
 * takes over the caller's share. */
void kv_put_packed(struct kv *kv, struct slice key, uint64_t hash, enum kv_type type,
                   struct slice text, uint64_t expire_ms, uint64_t version);
void kv_put_large(struct kv *kv, struct slice key, uint64_t hash, struct items_large *large,
                  uint64_t expire_ms, uint64_t version);
/* Opens the large collection of an existing entry for changes in place: nobody else sees them.
 * kv_edit_end must follow, before anything else happens to the kv. */
struct items_large *kv_edit_begin(struct kv *kv, struct slice key, uint64_t hash);
/* The same for one who has just found the key's entry. */
struct items_large *kv_edit_found(struct kv *kv, struct slice key, uint64_t hash,
                                  const struct kv_entry *found);
/* version 0: it stays what it was. */
void kv_edit_end(struct kv *kv, struct slice key, uint64_t hash, uint64_t version);
/* The same when only the groups of a stream have changed: kv_entry_touched stays. */
void kv_edit_end_quietly(struct kv *kv, struct slice key, uint64_t hash, uint64_t version);
/* Where this kv's trees live. */
struct tree_heap *kv_heap(struct kv *kv);
/* Changes only expiry and version of an existing entry; false when there is none. */
bool kv_set_expiry(struct kv *kv, struct slice key, uint64_t hash, uint64_t expire_ms,
                   uint64_t version);
/* Removes; false when there was none.  Does not look at the expiry. */
bool kv_delete(struct kv *kv, struct slice key, uint64_t hash);
/* The same, and it is reported for what it is: CHANGE_EXPIRED, CHANGE_EVICTED.  CHANGE_DELETED is
 * reported even if there is no such key: an overlay has made and deleted it. */
bool kv_remove(struct kv *kv, struct slice key, uint64_t hash, enum change_kind why);
/* Removes whatever has this hash; returns how many keys. */
uint32_t kv_delete_hash(struct kv *kv, uint64_t hash);
/* Removes all but the catalog (base/database_prefix.h).  The memory is given back in steps of
 * kv_reclaim (nothing pauses). */
void kv_clear(struct kv *kv);
/* Removes the keys of one database whose hash begins with the `bits` bits `part`; when the kv holds
 * no other database, all keys at once.  A whole large database is only hidden (kv_flush.h). */
void kv_clear_database(struct kv *kv, uint32_t database, uint32_t part, uint32_t bits);
/* Frees up to `budget` entries left behind by flushes and by ended views, and as many nodes of
 * large collections that are gone; true while more is left.  To be called now and then: nothing
 * else frees them. */
bool kv_reclaim(struct kv *kv, uint32_t budget);
/* Entries or nodes wait for that; they still count as memory in use. */
bool kv_has_trash(const struct kv *kv);

/* ── a cache ─────────────────────────────────────────────────────────────────────────────────── */

/* What may go, and first. */
struct kv_evict {
    enum { KV_EVICT_UNUSED, KV_EVICT_ANY, KV_EVICT_SOONEST } order;
    bool only_volatile;
    /* Values that are on disk, or could go there, are spared (kv_cold_value_stub.h). */
    bool only_unmovable;
    bool is_lfu;     /* KV_EVICT_UNUSED: used least often, not least recently */
    uint64_t cutoff; /* entries up to this rank are due */
    uint64_t now_ms;
};
/* The lower, the sooner it should go.  For KV_EVICT_SOONEST it is the expiry.  For
 * KV_EVICT_UNUSED it is a level and a recency, and each has to be within the cutoff's. */
#define KV_EVICT_RECENCY (UINT64_MAX >> 2)
#define KV_EVICT_NEVER UINT64_MAX
uint64_t kv_evict_rank(const struct kv *kv, const struct kv_evict *how,
                       const struct kv_entry *entry);
/* The entry was used; a hint, no contents: replicas differ in it. */
void kv_note_use(const struct kv_entry *entry, bool is_lfu);
/* Another replica has used the key with this hash so many times just now. */
void kv_note_reported_uses(struct kv *kv, uint64_t hash, uint32_t count, bool is_lfu,
                           uint64_t now_ms);
/* Under LRU every write is a use, also one that has not looked for its key. */
void kv_set_lru(struct kv *kv, bool is_lru);
/* What is written from now on was used at this time.  What was written before the first call, at
 * that one's. */
void kv_set_time(struct kv *kv, uint64_t now_ms);
/* Seconds since the entry was written, or stamped (kv_entry.h); never more than it was. */
uint64_t kv_idle_s(const struct kv *kv, const struct kv_entry *entry, uint64_t now_ms);
void kv_set_idle(const struct kv_entry *entry, uint64_t now_ms, uint64_t idle_s);
void kv_set_uses(const struct kv_entry *entry, uint64_t uses);
/* Looks at the next entries with hash >= *position, some dozens, and moves *position on (0: all
 * were seen).  Returns how many of them are to go, in out[]; out_max >= KV_SCAN_SLACK +
 * KV_EVICT_LOOKS.  Their bytes are taken from *wanted_bytes, and it stops when none are left. */
enum { KV_EVICT_LOOKS = 64 };
uint32_t kv_evict_next(struct kv *kv, const struct kv_evict *how, uint64_t *position,
                       uint64_t *wanted_bytes, const struct kv_entry **out, uint32_t out_max);

/* ── entries ─────────────────────────────────────────────────────────────────────────────────── */

enum kv_encoding { KV_ENCODING_INT, KV_ENCODING_EMBSTR, KV_ENCODING_RAW };

/* Scratch for values that are stored in another form than their text. */
struct kv_scratch {
    char bytes[24];
};

struct slice kv_entry_key(const struct kv_entry *entry);
/* The value's text; points into the entry or into `scratch`.  Of a collection its packed text; a
 * large one has none. */
struct slice kv_entry_value(const struct kv_entry *entry, struct kv_scratch *scratch);
/* The same in constant time: the seals of a long text are left to kv_entry_check_part, before
 * bytes are used.  There `entry` may be NULL, and the bytes may lie behind the end. */
struct slice kv_entry_value_unchecked(const struct kv_entry *entry, struct kv_scratch *scratch);
void kv_entry_check_part(const struct kv_entry *entry, size_t offset, size_t size);
uint64_t kv_entry_version(const struct kv_entry *entry);
/* The version of its last change that WATCH sees.  A hint: where that is not known (after a
 * snapshot) it is the version. */
uint64_t kv_entry_touched(const struct kv_entry *entry);
/* Calls `fn` for the parts in which the text of `entry` differs from that of `old` (NULL: an empty
 * one) with zeros behind it, in order.  Pages that a lazy copy has not made cost nothing. */
typedef void kv_part_fn(void *context, size_t offset, struct slice part);
void kv_entry_differences(const struct kv_entry *old, const struct kv_entry *entry, kv_part_fn *fn,
                          void *context);
uint64_t kv_entry_expire_ms(const struct kv_entry *entry); /* KV_NO_EXPIRY when none */
/* Its expiry or that of its first field, whichever is earlier; KV_NO_EXPIRY when it has neither. */
uint64_t kv_entry_due_ms(const struct kv_entry *entry);
/* Whether it, or one of its fields, expires after from_ms and by to_ms. */
bool kv_entry_expires_between(const struct kv_entry *entry, uint64_t from_ms, uint64_t to_ms);
/* Expired, or a hash all of whose fields have. */
bool kv_entry_is_gone(const struct kv_entry *entry, uint64_t now_ms);
enum kv_type kv_entry_type(const struct kv_entry *entry);
/* NULL: it is none, or a small one. */
struct items_large *kv_entry_large(const struct kv_entry *entry);
/* As Redis's OBJECT ENCODING for strings: int, embstr (<= 44 bytes, not modified), raw. */
enum kv_encoding kv_entry_encoding(const struct kv_entry *entry);
/* Bytes the entry takes, allocator rounding included; kv_stats counts the trees of large
 * collections for themselves. */
size_t kv_entry_memory(const struct kv_entry *entry);
size_t kv_entry_memory_with_trees(const struct kv_entry *entry);
/* The same as if it shared nothing, and nothing of it waited to be freed.  It changes only when the
 * key is written. */
size_t kv_entry_data_bytes(const struct kv_entry *entry);

/* ── walking in hash order ───────────────────────────────────────────────────────────────────── */

/* Redis's SCAN guarantee: an entry present from the first to the last call is returned; none is
 * returned twice unless it was deleted and added again.  Appends up to about `count` entries with
 * hash >= *position to out[] (out_max of them at most, out_max >= KV_SCAN_SLACK + count) in hash
 * order and moves *position on; entries of equal position always come together.  Returns how many;
 * *position is 0 when the walk is complete.  Expired entries are returned: the caller looks at the
 * expiry.  Positions use only the top KV_POSITION_BITS bits of the hash (the rest are 0).
 * Beside flushed entries (kv_flush.h) a batch may be short, or even empty, before the end. */
enum { KV_POSITION_BITS = 40, KV_SCAN_SLACK = 512 };
uint32_t kv_scan(const struct kv *kv, uint64_t *position, uint32_t count,
                 const struct kv_entry **out, uint32_t out_max);
/* Scans like kv_scan for the entries of one database, in a time that is proportional to their
 * number.  Entries of others are returned too if the database has an eighth of all or more, so the
 * caller has to skip those.  The result depends on the contents alone. */
uint32_t kv_scan_database(const struct kv *kv, uint32_t database, uint64_t *position,
                          uint32_t count, const struct kv_entry **out, uint32_t out_max);
/* The first entry of a database not expired at now_ms whose hash is >= `hash`, going around once;
 * NULL when the partition has none.  Does not depend on table layout. */
const struct kv_entry *kv_successor(const struct kv *kv, uint64_t hash, uint32_t database,
                                    uint64_t now_ms);

/* ── views: the contents as of one log index, while writes go on ─────────────────────────────── */

/* A view shows the keyspace as it was at kv_view_begin.  An entry that changes before the view has
 * passed it is kept for the view.  Several views may be open (KV_VIEWS_MAX). */
enum { KV_VIEWS_MAX = 4 + READOUTS_SHARING_MAX };
struct kv_view;
struct kv_view *kv_view_begin(struct kv *kv);
/* The next entry in order of hash, or NULL at the end.  Valid until the next call on this kv.
 * Includes expired entries that had not been removed.  It is never a stub: a cold value is read for
 * the view alone.  If that fails the view ends, and a broken seal is counted. */
const struct kv_entry *kv_view_next(struct kv_view *view);
/* False: kv_view_next would wait for the disk.  A read is under way then, whose end is an event. */
bool kv_view_is_ready(struct kv_view *view);
/* Before the first kv_view_next: the view keeps also what it has passed, until it is rewound. */
void kv_view_hold(struct kv_view *view);
/* At its end: a view that was held shows the same entries once more.  False: it was not held. */
bool kv_view_rewind(struct kv_view *view);
/* A large value that is read in parts: the view keeps a copy of its entry until the next
 * kv_view_part_end.  *out_rank: where to go on; the caller's to change.  NULL: there is none. */
void kv_view_part_begin(struct kv_view *view, const struct kv_entry *entry);
const struct kv_entry *kv_view_part(struct kv_view *view, uint64_t **out_rank);
void kv_view_part_end(struct kv_view *view);
/* What the view has shown of this key was damaged: kv_spoil. */
void kv_view_spoil(struct kv_view *view, struct slice key);
/* Bytes kept for this view only; of one key at most twice VALUE_BYTES_MAX count. */
uint64_t kv_view_kept_bytes(const struct kv_view *view);
void kv_view_end(struct kv_view *view);
uint32_t kv_views_count(const struct kv *kv); /* open ones */

/* ── expiry ──────────────────────────────────────────────────────────────────────────────────── */

/* The leader asks what is due, proposes an EXPIRE entry with these hashes, and every replica drops
 * at apply what is really expired.  Collecting is a hint and changes no contents: what was
 * collected and not dropped (the proposal was lost) is handed out again after KV_EXPIRY_RETRY_MS.
 * Work is bounded: it may return less than `max` though more is due; kv_expiry_next_ms <= now_ms
 * says so. */
enum { KV_EXPIRY_RETRY_MS = 1000 };
uint32_t kv_expiry_collect(struct kv *kv, uint64_t now_ms, uint64_t *out_hashes, uint32_t max);
/* The clock was set back to now_ms: what is due by it is found in time again, as kv_reclaim goes
 * on. */
void kv_expiry_turn_back(struct kv *kv, uint64_t now_ms);
bool kv_has_expiries(const struct kv *kv); /* of keys or of fields */
uint64_t kv_expiries(const struct kv *kv); /* how many */
/* The key is there though its time, or that of one of its fields, has come. */
bool kv_is_due(const struct kv *kv, struct slice key, uint64_t hash, uint64_t now_ms);
void kv_prefetch_due(const struct kv *kv); /* what that looks at first */
/* A lower bound for the next time kv_expiry_collect may return something; UINT64_MAX: never. */
uint64_t kv_expiry_next_ms(const struct kv *kv);
/* Drops the entries with this hash whose expiry is <= time_ms; returns how many. */
uint32_t kv_expire_hash(struct kv *kv, uint64_t hash, uint64_t time_ms);
/* Hashes with this hash that have not expired themselves: how many of their fields are due. */
uint64_t kv_fields_due(const struct kv *kv, uint64_t hash, uint64_t now_ms);
/* Hashes with this hash: drops up to `max` fields that are due at time_ms, and the key with the
 * last one; returns how many.  What is left is handed out again. */
uint32_t kv_expire_fields(struct kv *kv, uint64_t hash, uint64_t time_ms, uint64_t version,
                          uint32_t max);

/*
 * client_sessions.h — deduplicates idempotent requests, by remembering each client's last numbered
 * write to a partition.
 *
 * A client that names itself and numbers its requests (JSON "client", "seq") may resend a request,
 * to any node, until it is answered.  These rules make that safe:
 *
 *   its last number again, the same request    gets the original reply (SESSION_DONE)
 *   its last number, for another request       gets an error, and nothing is done (SESSION_REUSED)
 *   a lower number                             is outdated, its outcome unknown (SESSION_STALE)
 *   a higher number                            is executed (SESSION_NEW)
 *
 * A client is remembered for SESSION_KEPT_MS after its last write, whatever other clients do, and
 * the newest SESSION_CLIENTS_KEPT clients are remembered for ever.  While SESSION_CLIENTS_MAX are
 * remembered, a new client's write is not executed (SESSION_FULL).
 *
 * Long replies have a separate memory budget, as in the sessions of nodes.  The oldest are dropped
 * first.
 *
 * Like the sessions of nodes (sessions.h), this is replicated state: a function of the applied log
 * entries.  Time is the time in those entries.
 *
 * The log entry of such a client is recognised by its seed, which none of their commands uses for
 * randomness.  The seed is 16 bits of the request's digest, and 16 check bits computed from those,
 * the name and the number.  Older releases wrote a random seed, and those entries are still handled
 * by sessions.h.  So old and new nodes can read each other's logs, and change the same keys.
 *
 * Read next: sessions.h, entry.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/limits.h"
#include "base/slice.h"

#include <stdint.h>

struct entry;

/* The restart count (`boot`) that is logged with every write that a client has given a sequence
 * number.  Unlike a node, a client does not count its restarts. */
enum { SESSION_CLIENT_BOOT = 1 };

/* Returns whether a write with this sender id, restart count, sequence number and low-water mark
 * (partition/write_sender_ids.h) was numbered by a client, rather than by a node. */
static inline bool numbers_are_of_client(uint64_t node, uint64_t boot, uint64_t seq, uint64_t floor)
{
    return UNLIKELY(node != 0) && boot == SESSION_CLIENT_BOOT && floor == seq;
}

enum session_answer {
    /* The write has not been seen before, and should be executed. */
    SESSION_NEW,
    /* The write has already been executed, and its stored reply is returned. */
    SESSION_DONE,
    /* The write may have been executed, but its result is forgotten because later sequence numbers
     * were used. */
    SESSION_STALE,
    /* The write's sequence number was already used for a different request. */
    SESSION_REUSED,
    /* The client is unknown, and the partition already remembers as many clients as it may. */
    SESSION_FULL,
};

/* A partition's table of clients and their last numbered writes.  A zeroed table is empty and has
 * allocated nothing. */
struct clients {
    /* The array of client slots, owned by the table.  A free slot has the name 0. */
    struct client *list;
    /* The first slot of each hash chain, in an array that the table owns.  Slots are numbered from
     * 1, and 0 means none. */
    uint32_t *buckets;
    /* The length of both `list` and `buckets`, which is 0 or a power of two. */
    uint32_t capacity;
    uint32_t count;
    /* The slots of the clients that wrote least and most recently, and the first free slot. */
    uint32_t oldest, newest, unused;
    uint32_t answers_bytes, long_bytes;
    /* The slot at which the search for the oldest long reply starts, since no older client has one.
     * If it is 0, no client has one. */
    uint32_t first_long;
    /* The time of the log entry that was recorded last. */
    uint64_t seen_ms;
};

/* A write that its client has given a sequence number, so that it is executed only once. */
struct client_write {
    /* The client's name as a number, which is never 0. */
    uint64_t name;
    uint64_t seq;
    /* The index and the time of the write's log entry. */
    uint64_t index, time_ms;
    /* A 16-bit hash of the request, which detects the reuse of a sequence number for another
     * request. */
    uint16_t digest;
    /* The cluster version under which the write's log entry was written. */
    uint8_t cluster_version;
    /* True if the write's log entry holds the command itself (ENTRY_COMMAND), rather than its
     * resulting values (effects). */
    bool is_command;
};

/* Returns the value for a log entry's `seed` field that marks it as a write with a client's
 * sequence number.  It holds 16 bits of the request's digest and 16 check bits. */
uint32_t client_seed(uint64_t name, uint64_t seq, uint64_t digest);
/* Extracts a client's numbered write from a log entry.  Returns false if the entry is not such a
 * write. */
bool client_write_of(const struct entry *entry, struct client_write *out);

void clients_deinit(struct clients *clients);
/* Looks up whether a client's numbered write is new or a duplicate.  Only for SESSION_DONE it sets
 * *out_answer to the stored reply, which is valid until the table changes. */
[[nodiscard]] enum session_answer clients_look(const struct clients *clients,
                                               const struct client_write *write,
                                               struct slice *out_answer);
/* Looks up whether a write is new or a duplicate by the client's name and sequence number alone,
 * without comparing the request's digest. */
[[nodiscard]] enum session_answer clients_look_number(const struct clients *clients, uint64_t name,
                                                      uint64_t seq, struct slice *out_answer);
/* Records that the write was executed, with a copy of its RESP3 reply.  Call it only if
 * clients_look returned SESSION_NEW. */
void clients_note(struct clients *clients, const struct client_write *write, struct slice answer);
/* Returns the log index at which the client's last write ran as a command.  Returns 0 if `seq` is
 * not that write, if its resulting values (effects) were logged instead, or if it is known only
 * from a snapshot. */
uint64_t clients_command_index(const struct clients *clients, uint64_t name, uint64_t seq);
size_t clients_memory(const struct clients *clients);

/* Appends the canonical encoding of the table of clients and their last writes, so that equal
 * tables give equal bytes. */
void clients_encode(const struct clients *clients, struct buffer *to);
/* Decodes untrusted bytes into an empty table, and returns the address after them.  Returns NULL if
 * they are malformed; the table is then undefined, and must be freed with clients_deinit. */
[[nodiscard]] const char *clients_decode(struct clients *clients, const char *from,
                                         const char *end);

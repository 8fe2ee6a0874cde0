/*
 * request.h — the record of one request, from the time it is parsed until it is answered.
 *
 *   a connection -> front/ --> route/ -> an executor in exec/ -> the reply
 *   another node -> remote/ -> route/ -> an executor in exec/ -> the reply
 *
 * The front end fills in what the client sent, and the router adds the rest.  A request lives on
 * the stack and borrows its arguments.  An executor that has to wait keeps a copy made by
 * request_copy.
 */
#pragma once

#include "answer/answers.h"
#include "command/command.h"
#include "partition/request_kind.h"
#include "partition/shard.h"

/* The value of request.scope for a request whose keys belong to several Raft groups. */
static const uint32_t SCOPE_NONE = UINT32_MAX;

/* The result of handing a request to an executor: a module that runs requests, such as local reads,
 * the leader or forwarding. */
enum outcome {
    /* The request has been answered. */
    OUTCOME_DONE,
    /* The request is queued or logged, and will be answered later, exactly once. */
    OUTCOME_WAITING,
    /* The module that was to run the request has done nothing, and the caller has to route it to
     * another one. */
    OUTCOME_REPLAN,
};

struct request {
    /* The fields from here on describe what the client sent. */
    /* The client's connection, or NULL if the client is connected to another node. */
    struct conn *conn;
    /* The command's row in the command table, or NULL if the command is unknown. */
    const struct command *command;
    const struct slice *argv;
    uint32_t argc;
    /* The database named by the JSON field "db", plus one; 0 if the request names none. */
    uint32_t in_database;
    /* The JSON request id to echo in the reply.  It is used only until `asker` is set. */
    struct slice id;
    /* The client's id and sequence number of an idempotent request.  origin_node is 0 for any other
     * request. */
    uint64_t origin_node, origin_seq;
    size_t wire_bytes;
    /* The reference-counted buffer that stores large arguments, or NULL. */
    struct spool *spool;
    /* The partition and hash of the request's first key. */
    struct key_place place;
    /* For an EXEC, the cached result of request_effect (the combined flags of its commands); 0 if
     * not computed yet. */
    uint32_t calls_effect;
    /* The consistency level that the request itself names, if any. */
    enum consistency consistency;
    /* True if the key arguments were rewritten to carry their database number. */
    bool has_marked_keys;
    /* True if no command of this EXEC can have a long reply.  It is valid only if calls_effect is
     * set. */
    bool has_short_replies;
    /* True if the request arrived on the slot port, which serves Redis Cluster clients. */
    bool by_slots;
    /* True if the connection's next request was parsed in the same batch as this one. */
    bool is_followed;
    /* True if the previous request of the connection had the same command.  This does not mean that
     * the request is a retry. */
    bool follows_same_command;
    /* True if a later request of the connection may need an overlay, which has to see this
     * request's writes. */
    bool precedes_overlay;

    /* The fields from here on concern the request's reply. */
    /* True once `asker`, the reply target, is set.  Until then a reply goes straight to the
     * connection. */
    bool has_asker;
    /* True if the request was refused without running.  Statistics do not count that as a failed
     * command. */
    bool is_rejected;
    /* True for a read that has run without being timed, and so gets a share of its batch's time in
     * the statistics. */
    bool shares_batch_time;
    struct asker asker;
    /* The time from which the request's timeout counts (request_deadline_ms), or 0 if it has not
     * waited yet. */
    uint64_t since_ms;

    /* The front end does not zero a request, which would slow down reads that are answered at once.
     * So the fields from here on hold garbage until request_open has set them. */
    enum request_kind kind;
    /* The consistency level at which a read is to be answered. */
    enum consistency level;
    /* The sender and sequence number by which a retried write is recognised.  Its node is 0 if
     * forwarding assigns them, or if none are needed. */
    struct request_origin origin;
    /* True if the connection has earlier reads or writes in progress, which this request must
     * follow. */
    bool follows_unanswered;
    /* True for each part of a command that was split by partition, except for the last part. */
    bool is_partial;
    /* True if the request was being forwarded when the groups split or merged, and is forwarded
     * again to keep its place in the order. */
    bool is_regrouped;
    /* True if the write may exceed the memory limit.  It then runs before it is logged, on an
     * uncommitted layer over the keyspace (an overlay), so that it can still be refused.  It is
     * also set for a RENAME that may have to reach linked keys, which needs an overlay too. */
    bool may_not_fit;
    /* True only while the leader logs a write with COMMAND_LINKS whose key is known to have
     * none. */
    bool is_unlinked;
    /* The leader sets this along with OUTCOME_REPLAN if it still leads, but accepts no more
     * requests for now. */
    bool lacks_room;
    /* True if later requests of the connection have been sent before this one, because their keys
     * need order only per key (the setting `independent`). */
    bool is_overtaken;
    /* If the request uses only independent keys (independent_keys.h), the fingerprint of the key
     * patterns that say so; otherwise 0. */
    uint32_t independent_by;

    /* request_open clears the next four fields too, and forwarding fills them in
     * (exec/forward/forward.h). */
    /* True for a pop.  Its reply is the only copy of the element, so forwarding keeps asking for it
     * after the timeout. */
    bool is_pop;
    /* True if the client speaks RESP and not JSON, so the reply does not need the key's version. */
    bool is_resp;
    /* A number that tells the client's connection from most others on its node; 0 if the connection
     * is unknown. */
    uint16_t source;
    /* The random seed that the client's node has chosen for the request (request_seed), or 0. */
    uint64_t seed;

    /* request_open does not set the fields from here on.  Each is valid only after the step that
     * its comment names. */
    /* The router sets this to the single partition that the request concerns, or else to the number
     * of its group. */
    uint32_t scope;
    /* Forwarding sets this to the partition whose sessions remember the write.  If it names no
     * partition, any partition may remember the write. */
    uint32_t home;
    /* The Raft term that a node names when it forwards the request to a leader.  The request runs
     * only in that term. */
    uint64_t term;
};

/* Returns true for a write.  The router and the coordinator use this test, since they see only
 * plain reads and writes. */
static inline bool request_is_write(const struct request *request)
{
    return request->kind == REQUEST_WRITE;
}

/* Returns true if the request must run at most once, as writes and logged reads must.  Forwarding
 * and the leader use this test instead of request_is_write. */
static inline bool request_runs_once(const struct request *request)
{
    return kind_runs_once(request->kind);
}

/* Returns true if the request is larger than a log entry, so that it has to be split or logged in
 * chunks. */
static inline bool request_is_large(const struct request *request)
{
    return UNLIKELY(request->wire_bytes > VALUE_BYTES_MAX);
}

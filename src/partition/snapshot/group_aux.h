/*
 * group_aux.h — what belongs to a partition beside its keys, as bytes.
 *
 * Goes into snapshot files (snapshot.h, `aux`) and with a snapshot that is sent to another
 * node: the group's Raft configuration and its sessions, both as of the snapshot's index.
 *
 *   u8 format (1)   u16 size and the configuration (cluster/raft/confchange.h)   sessions
 *
 * In a cluster that has, or has tried, another layout than one group a partition this stands first:
 *
 *   u8 format (2)   the layout (meta/group_split_merge_state.h)
 *                   the newest END applied (replication/split_merge_records.h)
 *
 * A lone node's groups have no configuration yet: its size is 0, members_count is 0.
 */
#pragma once

#include "base/buffer.h"
#include "cluster/raft/quorum.h"
#include "meta/group_split_merge_state.h"
#include "replication/split_merge_records.h"
#include "storage/sessions/sessions.h"

struct group_place {
    struct layout layout;
    struct log_end end;
};

/* Before group_aux_encode; nothing of a place that is all zero. */
void group_aux_encode_place(const struct group_place *place, struct buffer *out);

/* Of bytes that group_aux_decode has taken. */
struct group_place group_aux_place(struct slice bytes);

/* At most SNAPSHOT_AUX_BYTES_MAX bytes. */
void group_aux_encode(const struct raft_config *config, const struct sessions *sessions,
                      struct buffer *out);
/* Untrusted bytes; replaces the contents of both.  False, and both are empty, when malformed.  No
 * bytes at all are what earlier versions wrote: both are empty. */
[[nodiscard]] bool group_aux_decode(struct slice bytes, struct raft_config *out_config,
                                    struct sessions *sessions);

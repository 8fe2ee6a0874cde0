/*
 * admin.h — what the admin and connection commands share: replies of frequent shapes, and the few
 * rules that several files need.
 *
 * Read next: host.h, then any cmd_*.c named in table.def.
 */
#pragma once

#include "services/acl/client_info_format.h"
#include "services/common/admin_args.h"
#include "services/host/host.h"
#include "services/table.h"

/* Whether a connection beyond maxclients may run the command. */
enum reserve_claim admin_reserve_claim(const struct command *command);
/* False with appendonly no: nothing is kept on disk. */
bool admin_has_log(struct host *host);
/* Returns the value of the node's option of that name, or 0 if it is no number. */
uint64_t admin_option_number(struct host *host, const char *option);
/* The newest record that is on the platter with all before it; 0: none. */
uint64_t admin_synced_sequence(const struct host_facts *facts);
/* A node's id as CLUSTER shows it: forty hex digits made of its number (host_member). */
enum { ADMIN_SLOT_ID_BYTES = 41 };
void admin_slot_id(uint64_t number, char out[ADMIN_SLOT_ID_BYTES]);
/* For each partition: whether SCAN and DBSIZE cover it on this node's slot port. */
void slots_counted(struct command_ctx *ctx, bool *out);
/* Position of the member with this id, its own or that of cluster-aware clients; -1: none. */
int32_t admin_member_find(struct host *host, struct slice id);
const char *consistency_name(enum consistency level);
/* CONFIG GET CLUSTER pattern ..., CONFIG SET CLUSTER name value ... */
void admin_settings_get(struct command_ctx *ctx);
void admin_settings_set(struct command_ctx *ctx);
/* 1536 -> "1.50K". */
void admin_human_bytes(uint64_t bytes, char out[32]);

/* "delay 100 ms, partition n2": the faults in force; nothing when there are none. */
void admin_faults_text(struct host *host, struct buffer *out);

/* The deferred reply of COMMAND_WAIT_SYNC. */
void admin_reply_sync(struct reply *reply, bool synced);

/*
 * admin.h — what the admin and connection commands share: replies of frequent shapes, and the few
 * rules that several files need.
 *
 * Read next: host.h, then any cmd_*.c named in table.def.
 */
#pragma once

#include "base/compiler.h"
#include "command/args.h"
#include "network/server/server.h"
#include "services/host/host.h"
#include "services/table.h"

/* A timeout in milliseconds, with the error texts of Redis. */
MUST_USE bool admin_timeout(struct command_ctx *ctx, uint32_t at, uint64_t *out_ms);
/* False when there are so many arguments that the reply had no bound; an error has been written. */
MUST_USE bool admin_args_bounded(struct command_ctx *ctx);
/* An argument as it may be quoted in an error text: cut, for reply_errorf's "%.*s". */
#define ADMIN_QUOTED(arg) (int)((arg).size > 128 ? 128 : (arg).size), (arg).data

/* What a client says of itself must fit into a line of CLIENT LIST: printable and no spaces. */
bool admin_client_text_ok(struct slice text);
/* The same for its name; false when an error has been written. */
MUST_USE bool admin_client_name_check(struct command_ctx *ctx, struct slice name);
/* The letters that CLIENT LIST shows as `flags`. */
void admin_client_flags(struct buffer *out, const struct conn_info *info);
bool admin_client_uses(const struct conn_info *info, const char *library);
void admin_client_name_set(struct conn_info *info, struct slice name);
/* One line of CLIENT LIST, with Redis's names in Redis's order (tools parse it). */
void admin_client_describe(struct buffer *out, struct conn *conn, uint64_t now_ms);
/* True: this INFO needs counts from other nodes first, and the connection is suspended. */
bool info_waits(struct host *host, struct conn *conn, uint32_t argc, const struct slice *argv);
/* Whether a connection beyond maxclients may run the command. */
enum reserve_claim admin_reserve_claim(const struct command *command);
/* False with appendonly no: nothing is kept on disk. */
bool admin_has_log(struct host *host);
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

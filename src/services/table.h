/*
 * table.h — what expanding command_table.def gives: ids and prototypes.
 *
 * Included by command.c and by every cmd_*.c (so that each function is checked against its row).
 * A function may serve several rows and is then declared several times, which is harmless.
 */
#pragma once

#include "command/command.h"

/* A command's place in the table: COMMAND_ID_get ... */
enum command_id {
#define COMMAND(NAME, ...) COMMAND_ID_##NAME,
#define SUBCOMMAND(...)
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
    COMMANDS_COUNT
};

/* Subcommands are numbered in the order of the table, and named by their line in it. */
#define SUBCOMMAND_PASTE(LINE) SUBCOMMAND_AT_##LINE
#define SUBCOMMAND_AT(LINE) SUBCOMMAND_PASTE(LINE)
enum {
/* How many there are before the command: where its own begin.  It takes no number itself. */
#define COMMAND(NAME, ...) SUBCOMMANDS_##NAME, SUBCOMMANDS_BEFORE_##NAME = SUBCOMMANDS_##NAME - 1,
#define SUBCOMMAND(...) SUBCOMMAND_AT(__LINE__),
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND
    SUBCOMMANDS_COUNT
};

#define COMMAND(NAME, FUNCTION, ...) command_fn FUNCTION;
#define SUBCOMMAND(PARENT, NAME, FUNCTION, ...) command_fn FUNCTION;
#include "services/table.def"
#undef COMMAND
#undef SUBCOMMAND

/* Prepare functions: by hand, since most rows have none. */
command_prepare_fn zadd_prepare, zpop_prepare, zmpop_prepare, zstore_prepare;
command_prepare_fn zrangestore_prepare, zremrange_prepare;
command_prepare_fn sort_prepare, geoadd_prepare, geosearch_prepare, polygon_prepare;
command_prepare_fn get_prepare, set_prepare, setv_prepare, setex_prepare, psetex_prepare;
command_prepare_fn getex_prepare, delex_prepare;
command_prepare_fn incrby_prepare, decrby_prepare, incrbyfloat_prepare;
command_prepare_fn exec_prepare;
command_prepare_fn setrange_prepare, restore_prepare, copy_prepare, flush_prepare;
command_prepare_fn readout_prepare, publish_prepare;
command_prepare_fn move_prepare, swapdb_prepare;
command_prepare_fn expire_prepare, pexpire_prepare, expireat_prepare, pexpireat_prepare;
command_prepare_fn hset_prepare, hincrby_prepare, hincrbyfloat_prepare, spop_prepare;
command_prepare_fn hexpire_prepare, hpexpire_prepare, hexpireat_prepare, hpexpireat_prepare;
command_prepare_fn hfields_prepare, hgetex_prepare, hsetex_prepare;
command_prepare_fn pop_prepare, lmpop_prepare, linsert_prepare, lrem_prepare, ltrim_prepare;
command_prepare_fn lmove_prepare, bpop_prepare;
command_prepare_fn xadd_prepare, xtrim_prepare, xsetid_prepare, xreadgroup_prepare;
command_prepare_fn xautoclaim_prepare, xread_prepare;
command_prepare_fn setbit_prepare, bitop_prepare, bitfield_prepare, bitcount_prepare;
command_prepare_fn msetex_prepare, increx_prepare, scan_items_prepare, zcombine_prepare;

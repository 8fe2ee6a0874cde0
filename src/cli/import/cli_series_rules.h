/*
 * cli_series_rules.h — gives the time series of a running Redis their compaction rules.
 *
 * Redis's DUMP leaves out a series' rules and source, so they are taken from TS.INFO.  That does
 * not show a rule's open bucket, which is therefore folded anew from the samples.
 */
#pragma once

#include "cli/bulk_load/cli_load.h"
#include "client/cli_resp.h"

bool record_is_series(const struct rdb_record *record);
/* Replaces `links` by the links (series_rules.h) that a reply to TS.INFO shows, and appends the
 * names of the keys at their other ends to the list `others` (rdb_texts_add).  Any other reply has
 * none. */
void series_info_read(const struct cli_reply *reply, struct buffer *links, struct buffer *others);
/* Adds the links to a series that has none.  The record's value then lies in `room`. */
void record_add_links(struct rdb_record *record, struct slice links, struct buffer *room);

/*
 * cli_faults.h — how many things go wrong on the server on purpose (FAULT), for the prompt.
 *
 * That is asked over a connection of its own, since the person's may be in a transaction; and only
 * of a node that was started with `chaos yes`.
 */
#pragma once

#include "cli/cli_conn.h"

struct cli_faults {
    struct cli_conn conn;
    bool may_be; /* the node has `chaos yes` */
};

void cli_faults_init(struct cli_faults *faults);
void cli_faults_deinit(struct cli_faults *faults);
/* `conn` has just been opened, by a person who has typed nothing yet. */
void cli_faults_look(struct cli_faults *faults, struct cli_conn *conn);
/* 0 as well when the node does not say. */
uint32_t cli_faults_count(struct cli_faults *faults);

/*
 * member.h — what the node's loop calls in each iteration, whatever its role (role.h).
 */
#pragma once

#include <stdint.h>

struct cluster;

void member_on_peer_events(struct cluster *cluster);
void member_step(struct cluster *cluster);
void member_send(struct cluster *cluster, uint64_t now_ns);
/* While a command keeps the loop away; `context`: the cluster. */
void member_stand_in(void *context);
uint64_t member_deadline_ns(const struct cluster *cluster);

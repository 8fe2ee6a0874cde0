/*
 * login_survey.h — lets the leader find the members whose logins differ from its own.
 *
 * Below cluster version 0.9 each node adds its own options and files to the users.  The upgrade
 * makes the leader's logins the cluster's (node/users_legacy.h), so all nodes must have the same.
 * The leader asks them for CLUSTER REPORT, in which a node gets a line "logins DIGEST".  The digest
 * is an HMAC under the seed of the hash, which only admitted members are told.
 *
 * This module goes when no cluster can be at 0.8 any more.
 */
#pragma once

#include "base/buffer.h"

struct cluster;
struct login_survey;

/* On the leader, asks the members now and then, and takes their answers. */
void login_survey_step(struct cluster *cluster);
/* Drops the result of the last round. */
void login_survey_forget(struct cluster *cluster);
void login_survey_free(struct login_survey *survey);

/* Returns true if a round has ended that began after the first of a series of calls.  That ends the
 * series.  Call it again and again on the leader. */
[[nodiscard]] bool login_survey_is_fresh(struct cluster *cluster);
/* Returns true if the last round found no member with other logins, whoever has not answered. */
bool login_survey_agrees(const struct cluster *cluster);
/* Appends what the operator has to do about members that differed or did not answer in the last
 * round.  Returns false if there were none. */
bool login_survey_advise(const struct cluster *cluster, struct buffer *advice);

/*
 * join_logins.h — which logins admit a node to a cluster, and which ones this node can show.
 *
 * The cluster asks of a node what it asks of a client.  It is open if a client without a password
 * or certificate may do everything.  Otherwise a password of `default` admits, and so does one of a
 * user with all rights, provided that the user is on.
 */
#pragma once

#include "control/membership/join_proof.h"

struct cluster;

bool join_is_open(const struct cluster *cluster);
/* Returns true if the other end of the link has a certificate that makes a password needless.  If
 * only `port 0` has brought TLS, nobody has said that the authority signs for nodes alone.  The
 * certificate then suffices only where clients need no password either. */
bool join_is_certified(const struct cluster *cluster, uint64_t link);
/* Writes the hashes of the passwords with which this user admits a node, and returns their
 * number. */
uint32_t join_hashes_of(const struct cluster *cluster, struct slice name,
                        char out[JOIN_PASSWORDS_MAX][ACL_HASH_DIGITS]);

/* Appends the passwords that this node's ACL file or `user` lines spell out, each as a user's name
 * and a password that end with a zero byte.  It blocks, so only a starting node may call it. */
void join_logins_read(const struct cluster *cluster, struct buffer *out);
/* Writes the logins that this node may try, and returns their number.  They point into the options
 * and into `from_file`, which join_logins_read has filled. */
uint32_t join_logins_list(const struct cluster *cluster, struct slice from_file,
                          struct join_login out[JOIN_PASSWORDS_MAX]);
/* Fills `out` with unpredictable bytes. */
void join_random(const struct cluster *cluster, uint8_t out[SPAKE2_SCALAR_BYTES]);

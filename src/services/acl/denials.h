/*
 * denials.h — ACL LOG: what this node has lately denied, and to whom.
 *
 * The same denial within a minute counts up its entry, and moves it to the front.
 */
#pragma once

#include "services/acl/check.h"

struct conn;

enum { ACL_DENIALS_DEFAULT = 128 };

struct acl_denials {
    struct acl_logged *newest; /* owned list */
    uint32_t length_max;       /* acllog-max-len */
    uint64_t next_id;
    uint64_t counts[ACL_REASONS]; /* since the start, or CONFIG RESETSTAT */
};

void acl_denials_note(struct acl_denials *denials, const struct acl_denial *denial,
                      struct slice user, struct conn *conn, uint64_t now_ms);
/* The newest `count`, as Redis shows them. */
void acl_denials_reply(const struct acl_denials *denials, uint64_t count, uint64_t now_ms,
                       struct reply *reply);
void acl_denials_reset(struct acl_denials *denials);

/*
 * logins.h — guessing passwords is slowed down.  Pure.
 *
 * After some failures in a row of one name from one address, each further login of that name from
 * there waits before it is looked at, longer each time.  Right passwords wait as well: else the
 * waiting would tell that one is wrong.  Nobody is locked out.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum {
    ACL_LOGINS_FREE = 5, /* failures */
    ACL_LOGIN_WAIT_FIRST_MS = 100,
    ACL_LOGIN_WAIT_MAX_MS = 2000,
    ACL_LOGINS_FORGOTTEN_MS = 60000, /* after the last failure */
    ACL_LOGINS_MAX = 512,            /* pairs of name and address that are remembered */
};

struct acl_logins {
    struct acl_failures {
        uint64_t source; /* a hash */
        uint64_t last_ms;
        uint32_t count;
    } items[ACL_LOGINS_MAX];
};

/* address: "10.0.0.5:41234"; the port does not count. */
void acl_logins_note(struct acl_logins *logins, const char *address, struct slice name,
                     bool is_right, uint64_t now_ms);
uint32_t acl_logins_wait_ms(const struct acl_logins *logins, const char *address, struct slice name,
                            uint64_t now_ms);

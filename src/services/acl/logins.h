/*
 * logins.h — guessing passwords is slowed down.  Pure.
 *
 * After some failures in a row of one name from one address, each further login of that name from
 * there waits before it is looked at, longer each time.  Right passwords wait as well: else the
 * waiting would tell that one is wrong.  Nobody is locked out.
 *
 * A wrong password that is repeated teaches a guesser nothing, so it counts only once.  Clients
 * with an outdated password then delay nobody who shares their address, as behind a proxy.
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
    ACL_WRONG_PASSWORDS_MAX = 8,     /* different ones that are remembered for each pair */
};

struct acl_logins {
    struct acl_failures {
        uint64_t source; /* a hash */
        uint64_t last_ms;
        uint32_t count;
        /* These are hashes of the wrong passwords, the one that was tried last first.  They outlast
         * the count.  With fewer bits, a guesser could try passwords that collide for free. */
        uint64_t passwords[ACL_WRONG_PASSWORDS_MAX];
    } items[ACL_LOGINS_MAX];
};

/* address: "10.0.0.5:41234"; the port does not count. */
void acl_logins_note_right(struct acl_logins *logins, const char *address, struct slice name,
                           uint64_t now_ms);
/* `digest` is a cryptographic hash of the password. */
void acl_logins_note_wrong(struct acl_logins *logins, const char *address, struct slice name,
                           struct slice digest, uint64_t now_ms);
uint32_t acl_logins_wait_ms(const struct acl_logins *logins, const char *address, struct slice name,
                            uint64_t now_ms);

/*
 * audit_log.h — the state of the audit trail, and its lines about failures and refused logins.
 *
 * Anybody can cause a refused login, so those lines have a budget, and the rest is only counted.
 *
 * Read next: audit/audit.h, which logs the commands.
 */
#pragma once

#include "command/command.h"

struct log;

/* Zeroed, with `log` set, it is ready. */
struct audit {
    struct log *log;  /* borrowed; NULL: none */
    bool hides_users; /* hide-user-data-from-log */
    uint32_t last_id;
    uint64_t now_ms; /* of the last tick, by a clock that never steps */
    /* Refused logins of the current period. */
    uint64_t period_began_ms;
    uint64_t sources[AUDIT_REFUSALS_MAX]; /* a hash of the address of each that was logged */
    uint32_t logged;
    uint64_t omitted;
};

extern const char redacted[]; /* stands in the place of a secret */

void audit_failed(struct host *host, uint32_t id, struct slice code);
/* Logs `audit_failed` if the reply says so.  It is server_options.on_tagged_reply. */
void audit_reply(void *host, uint32_t id, const struct reply *reply);

void audit_login_refused(struct host *host, struct conn *conn, struct slice name,
                         const char *method);
/* Ends a period that is over, and logs how many refusals it omitted.  UINT64_MAX ends any. */
void audit_tick(struct audit *audit, uint64_t now_ms);

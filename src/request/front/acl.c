/*
 * acl.c — checks each client request against the ACL rules of its user.
 *
 * admission_checks.c calls this for everything that a client sends, unless the user is an
 * unrestricted `default`.  That covers RESP and JSON, idempotent and plain requests, and queued and
 * immediate commands, all before they are forwarded to another node.  The commands of a transaction
 * are checked when EXEC arrives, whether or not they were queued before.
 */
#include "request/front/front_internal.h"

#include "base/text.h"
#include "network/server/transaction.h"
#include "services/acl/acl.h"
#include "services/host/host.h"

/* Returns a session id that combines the client's id with the user's name.  So no user can get
 * another user's stored replies, or use up their sequence numbers. */
static uint64_t session_of(const struct acl_user *user, uint64_t client)
{
    uint8_t hash[SHA256_BYTES];
    struct slice parts[] = { slice_make((const char *)&client, sizeof(client)),
                             slice_from(user->name) };
    sha256(parts, ARRAY_COUNT(parts), hash);
    return session_of_client(slice_make((const char *)hash, sizeof(hash)));
}

bool acl_plainly_admits(const struct dispatch *dispatch, const struct request *request)
{
    const struct acl *acl = dispatch->host->acl;
    return request->origin_node == 0 && request->in_database == 0 &&
           acl_allows_fast(&acl->table, acl_user_of(acl, conn_info(request->conn)),
                           request->command, request->argc, request->argv);
}

/* Returns false if the request names a database other than its connection's, and the user may not
 * SELECT that database.  The denial may point into `digits`. */
static bool database_is_allowed(const struct acl *acl, const struct acl_user *user,
                                const struct request *request, char digits[TEXT_I64_BYTES_MAX],
                                struct acl_denial *out_denial)
{
    if (request->in_database == 0 || request->in_database - 1 == conn_database(request->conn) ||
        (request->command->flags & COMMAND_NOAUTH) != 0) {
        return true;
    }
    struct slice argv[] = { slice_from("select"),
                            slice_make(digits, text_from_u64(request->in_database - 1, digits)) };
    struct call call = { .command = command_at(COMMAND_ID_select), .argc = 2, .argv = argv };
    return acl_allows(&acl->table, user, &call, /* is_inner= */ false, out_denial);
}

bool acl_admits(struct dispatch *dispatch, struct request *request)
{
    const struct acl *acl = dispatch->host->acl;
    struct conn_info *info = conn_info(request->conn);
    struct call call = { .command = request->command,
                         .argc = request->argc,
                         .argv = request->argv };
    const struct acl_user *user = acl_user_of(acl, info);
    struct acl_denial denial;
    char digits[TEXT_I64_BYTES_MAX];
    /* An unknown subcommand needs no permission, because it only replies with an error. */
    if (call.command->run != subcommand_command &&
        !(acl_allows(&acl->table, user, &call, /* is_inner= */ false, &denial) &&
          database_is_allowed(acl, user, request, digits, &denial))) {
        denial.is_in_transaction = transaction_is_open(info);
        multi_note_refused(request);
        if (call.command->id == COMMAND_ID_exec) {
            transaction_end(info);
        }
        request_deny(dispatch, request, &denial);
        return false;
    }
    if (UNLIKELY(request->origin_node != 0) && info->login.user != NULL) {
        request->origin_node = session_of(info->login.user, request->origin_node);
    }
    return true;
}

bool acl_admits_calls(struct dispatch *dispatch, struct request *request, uint32_t argc,
                      const struct slice *argv)
{
    const struct acl *acl = dispatch->host->acl;
    const struct acl_user *user = acl_user_of(acl, conn_info(request->conn));
    struct acl_denial denial;
    struct call call;
    for (uint32_t at = 1; calls_next(argc, argv, &at, &call);) {
        if (call.command != NULL &&
            !acl_allows(&acl->table, user, &call, /* is_inner= */ true, &denial)) {
            denial.is_in_transaction = true;
            request_deny(dispatch, request, &denial);
            return false;
        }
    }
    return true;
}

/* Stores the user name that an AUTH or HELLO logs in as.  Returns false if the call is not a
 * login. */
static bool login_name(const struct call *call, struct slice *out)
{
    if (call->command->id == COMMAND_ID_auth) {
        *out = call->argc > 2 ? call->argv[1] : slice_from("default");
        return true;
    }
    bool has_name = false;
    for (uint32_t i = 2; call->command->id == COMMAND_ID_hello && i + 1 < call->argc; i += 2) {
        if (slice_equal_nocase(call->argv[i], "auth")) {
            *out = call->argv[++i];
            has_name = true;
        }
    }
    return has_name;
}

uint32_t acl_login_wait_ms(const struct dispatch *dispatch, struct conn *conn,
                           const struct call *call)
{
    struct slice name;
    return login_name(call, &name)
               ? acl_logins_wait_ms(&dispatch->host->acl->logins, conn_info(conn)->address, name,
                                    dispatch->shard->now_ms)
               : 0;
}

bool acl_login_waits(struct dispatch *dispatch, const struct request *request)
{
    struct conn_info *info = conn_info(request->conn);
    struct call call = { .command = request->command,
                         .argc = request->argc,
                         .argv = request->argv };
    uint32_t wait_ms = info->has_rested ? 0 : acl_login_wait_ms(dispatch, request->conn, &call);
    info->has_rested = false;
    if (wait_ms > 0) {
        conn_rest(request->conn, wait_ms);
    }
    return wait_ms > 0;
}

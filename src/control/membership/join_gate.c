/*
 * join_gate.c — see join_gate.h.
 */
#include "control/membership/join_gate.h"

#include "base/features.h"
#include "base/hmac.h"
#include "base/mem.h"
#include "control/cluster.h"
#include "control/membership/join_logins.h"
#include "control/membership/join_wire.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "partition/shard.h"
#include "services/acl/acl.h"

enum {
    /* Links that are closing have a place too. */
    CALLERS_MAX = 2 * PEER_JOINS_MAX,
    /* A joining node has given up by then. */
    CALLER_WAIT_MS = 10000,
    /* An exchange takes about a tenth of this pause, which follows it. */
    EXCHANGE_PAUSE_MS = 5,
};

#define REMEDIES                                                                                   \
    "a joining node needs the password of `default` as requirepass, or a `user` line with the "    \
    ">password (no hash) of a user with all rights; or set cluster-secret or tls-cluster"

enum caller_state { CALLER_NEW, CALLER_DELAYED, CALLER_CHALLENGED, CALLER_PROVED, CALLER_DONE };

struct caller {
    enum caller_state state;
    uint64_t link;
    /* The times at which its delay ends, and at which its link is closed. */
    uint64_t due_ms, until_ms;
    /* Its first frame, which names the user. */
    struct buffer shares;
    struct join_verifier verifier;
    struct join_session session;
};

struct join_gate {
    struct caller *callers[CALLERS_MAX];
    uint32_t count;
    /* No exchange begins before this time. */
    uint64_t resume_ms;
    /* The failed attempts, or NULL until a password is first tried. */
    struct acl_logins *logins;
};

struct join_gate *join_gate_new(void)
{
    return mem_zalloc(sizeof(struct join_gate));
}

static void caller_remove(struct join_gate *gate, uint32_t at)
{
    buffer_free(&gate->callers[at]->shares);
    mem_free(gate->callers[at]);
    gate->callers[at] = gate->callers[--gate->count];
}

void join_gate_free(struct join_gate *gate)
{
    while (gate->count > 0) {
        caller_remove(gate, 0);
    }
    mem_free(gate->logins);
    mem_free(gate);
}

static void caller_add(struct cluster *cluster, struct join_gate *gate, uint64_t link)
{
    if (gate->count == CALLERS_MAX) {
        peers_close(cluster->peers, link);
        return;
    }
    struct caller *caller = mem_zalloc(sizeof(*caller));
    uint8_t key[PEER_PROOF_BYTES] = { 0 };
    caller->state = peers_session_key(cluster->peers, link, key) ? CALLER_PROVED : CALLER_NEW;
    caller->link = link;
    caller->until_ms = cluster->shard->timer_ms + CALLER_WAIT_MS;
    memcpy(caller->session.key, key, sizeof(caller->session.key));
    gate->callers[gate->count++] = caller;
}

static void deny(struct cluster *cluster, struct caller *caller, const char *text)
{
    const struct peer_hello *hello = peers_hello(cluster->peers, caller->link);
    log_event(cluster->log, LOG_WARN, "join_refused", LOG_SELDOM,
              LOG_STR("node", hello != NULL ? hello->node : ""), LOG_STR("reason", text));
    caller->state = CALLER_DONE;
    (void)peers_frame_send(cluster->peers, caller->link, PEER_FRAME_JOIN_DENIED, slice_from(text));
    peers_close_after_flush(cluster->peers, caller->link);
}

/* ── passwords ───────────────────────────────────────────────────────────────────────────────── */

/* The attempt counts as failed from the start, because its outcome may never be told. */
static void attempt_begin(struct cluster *cluster, struct join_gate *gate, struct caller *caller,
                          struct slice shares)
{
    if (join_is_open(cluster)) {
        deny(cluster, caller, JOIN_NO_PASSWORD_TEXT);
        return;
    }
    uint64_t now_ms = cluster->shard->timer_ms;
    char address[64];
    peers_link_address(cluster->peers, caller->link, address);
    gate->logins = gate->logins != NULL ? gate->logins : mem_zalloc(sizeof(*gate->logins));
    caller->state = CALLER_DELAYED;
    caller->due_ms = now_ms + acl_logins_wait_ms(gate->logins, address, slice_from(""), now_ms);
    buffer_append_slice(&caller->shares, shares);
    acl_logins_note_wrong(gate->logins, address, slice_from(""),
                          slice_make((const char *)&caller->link, sizeof(caller->link)), now_ms);
}

static void challenge(struct cluster *cluster, struct join_gate *gate, struct caller *caller)
{
    struct slice shares = buffer_slice(&caller->shares);
    char hashes[JOIN_PASSWORDS_MAX][ACL_HASH_DIGITS];
    uint8_t random[SPAKE2_SCALAR_BYTES];
    uint32_t count = join_hashes_of(cluster, join_shares_user(shares), hashes);
    if (count == 0) {
        /* A user who admits nobody looks like one with a password that nobody knows. */
        join_random(cluster, random);
        acl_password_hash(slice_make((const char *)random, sizeof(random)), hashes[count++]);
    }
    gate->resume_ms = cluster->shard->timer_ms + (uint64_t)count * EXCHANGE_PAUSE_MS;
    CLEANUP(buffer_free) struct buffer body = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        join_random(cluster, random);
        if (!join_verifier_add(&caller->verifier, shares, hashes[i], random, &body)) {
            deny(cluster, caller, JOIN_MALFORMED_TEXT);
            return;
        }
    }
    caller->state = CALLER_CHALLENGED;
    (void)peers_frame_send(cluster->peers, caller->link, PEER_FRAME_JOIN_SHARES,
                           buffer_slice(&body));
}

static void proof_check(struct cluster *cluster, struct join_gate *gate, struct caller *caller,
                        struct slice proof)
{
    CLEANUP(buffer_free) struct buffer body = { 0 };
    char shown[ACL_HASH_DIGITS];
    char hashes[JOIN_PASSWORDS_MAX][ACL_HASH_DIGITS];
    bool is_right = false;
    if (join_verifier_check(&caller->verifier, proof, shown, &caller->session, &body)) {
        struct slice user = join_shares_user(buffer_slice(&caller->shares));
        for (uint32_t i = join_hashes_of(cluster, user, hashes); i-- > 0;) {
            is_right |= hmac_is_equal(shown, hashes[i], ACL_HASH_DIGITS);
        }
    }
    if (!is_right) {
        deny(cluster, caller, "wrong password: " REMEDIES);
        return;
    }
    char address[64];
    peers_link_address(cluster->peers, caller->link, address);
    acl_logins_note_right(gate->logins, address, slice_from(""), cluster->shard->timer_ms);
    caller->state = CALLER_PROVED;
    (void)peers_frame_send(cluster->peers, caller->link, PEER_FRAME_JOIN_PROOF,
                           buffer_slice(&body));
}

/* ── events ──────────────────────────────────────────────────────────────────────────────────── */

static bool request_open(struct cluster *cluster, struct caller *caller, struct slice sealed,
                         struct buffer *out)
{
    if (caller->state == CALLER_NEW && !join_is_open(cluster) &&
        !join_is_certified(cluster, caller->link)) {
        deny(cluster, caller, "no password: " REMEDIES);
        return false;
    }
    if (!join_unseal(&caller->session, JOIN_SEALS_ASK, sealed, out)) {
        deny(cluster, caller, JOIN_MALFORMED_TEXT);
        return false;
    }
    caller->state = CALLER_DONE;
    return true;
}

static bool frame_take(struct cluster *cluster, struct join_gate *gate, struct caller *caller,
                       const struct peer_event *event, struct buffer *out)
{
    uint8_t kind = event->frame_kind;
    if (kind == PEER_FRAME_JOIN_SHARES && caller->state == CALLER_NEW) {
        attempt_begin(cluster, gate, caller, event->body);
    } else if (kind == PEER_FRAME_JOIN_PROOF && caller->state == CALLER_CHALLENGED) {
        proof_check(cluster, gate, caller, event->body);
    } else if (kind == PEER_FRAME_JOIN_SEALED &&
               (caller->state == CALLER_NEW || caller->state == CALLER_PROVED)) {
        return request_open(cluster, caller, event->body, out);
    } else {
        peers_close(cluster->peers, caller->link);
    }
    return false;
}

bool join_gate_on_event(struct cluster *cluster, struct join_gate *gate,
                        const struct peer_event *event, struct buffer *out,
                        struct join_session *out_session)
{
    uint32_t at = 0;
    while (at < gate->count && gate->callers[at]->link != event->link) {
        at++;
    }
    if (event->kind == PEER_EVENT_UP) {
        caller_add(cluster, gate, event->link);
    } else if (event->kind == PEER_EVENT_DOWN && at < gate->count) {
        caller_remove(gate, at);
    } else if (at == gate->count ||
               !feature_is_on(cluster->meta.cluster_version, FEATURE_PROVED_JOINS)) {
        peers_close(cluster->peers, event->link);
    } else if (frame_take(cluster, gate, gate->callers[at], event, out)) {
        *out_session = gate->callers[at]->session;
        return true;
    }
    return false;
}

void join_gate_step(struct cluster *cluster, struct join_gate *gate)
{
    for (uint32_t i = 0; UNLIKELY(i < gate->count); i++) {
        struct caller *caller = gate->callers[i];
        uint64_t now_ms = cluster->shard->timer_ms;
        if (now_ms >= caller->until_ms) {
            peers_close(cluster->peers, caller->link);
        } else if (caller->state == CALLER_DELAYED && now_ms >= caller->due_ms &&
                   now_ms >= gate->resume_ms) {
            challenge(cluster, gate, caller);
        }
    }
}

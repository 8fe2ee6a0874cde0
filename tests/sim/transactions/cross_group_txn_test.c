/*
 * cross_group_txn_test.c — transactions across groups, while one node stands still or dies at a
 * chosen step.
 */
#include "support/txn_cluster.h"

/* ── failures ────────────────────────────────────────────────────────────────────────────────── */

TEST(whoever_dies_at_whichever_step_the_keys_are_soon_free_and_alike)
{
    static const enum holder_state steps[] = { HOLDER_ACTIVE, HOLDER_PREPARED, HOLDER_DECIDING,
                                               HOLDER_DECIDED };
    for (uint32_t i = 0; i < 3 * ARRAY_COUNT(steps); i++) {
        struct scene scene = scene_new(1 + i);
        enum holder_state state = steps[i / 3];
        (void)request(&scene, scene.coordinator, transfer, 0);
        await_holder(&scene, state <= HOLDER_PREPARED ? scene.part : scene.home, state);
        sim_node_crash(scene.nodes.machines[i % 3]->node, /* power_loss= */ true);
        const char *answer = heard(scene.coordinator, SETTLED_MS);
        CHECK(i % 3 == 0 || begins(answer, "*2\r\n:1\r\n:1\r\n"));
        answer = request(&scene, scene.witness, transfer, 50);
        CHECK((i % 3 == 0 && state <= HOLDER_PREPARED && begins(answer, "*2\r\n:1\r\n:1\r\n")) ||
              begins(answer, "*2\r\n:2\r\n:2\r\n"));
        several_free(&scene.nodes);
    }
}

TEST(a_key_is_not_read_between_the_decision_and_its_commit)
{
    static const char *const reads[] = { "GET %p", "GET %p QUORUM", "MGET %p {%p}x", "MGET %h %p",
                                         "KEYS *" };
    for (uint32_t i = 0; i < ARRAY_COUNT(reads); i++) {
        struct scene scene = scene_new(20);
        (void)request(&scene, scene.coordinator, transfer, 0);
        await_holder(&scene, scene.home, HOLDER_DECIDING);
        block(&scene.nodes, scene.home, scene.part, true);
        CHECK(begins(heard(scene.coordinator, 20), "*2\r\n:1\r\n:1\r\n"));
        CHECK_EQ(request(&scene, scene.witness, reads[i], 100)[0], '\0');
        sim_net_heal(scene.nodes.world);
        CHECK(strstr(heard(scene.witness, 2000), i < 4 ? "$1\r\n1\r\n" : scene.p) != NULL);
        several_free(&scene.nodes);
    }
}

/* The new leader of p asks at once. */
TEST(a_home_that_says_no_does_not_decide_later)
{
    struct scene scene = scene_new(21);
    stop_at(&scene, transfer, HOLDER_PREPARED, 150);
    hand_over(&scene, scene.part, scene.witness);
    CHECK(begins(heard(scene.coordinator, 2000), "*2\r\n:1\r\n:1\r\n"));
    check_both(&scene, 1);
    several_free(&scene.nodes);
}

TEST(a_coordinator_that_has_stood_still_begins_again)
{
    struct scene scene = scene_new(22);
    stop_at(&scene, transfer, HOLDER_PREPARED, 2000);
    CHECK(begins(request(&scene, scene.witness, transfer, SETTLED_MS), "*2\r\n:1\r\n:1\r\n"));
    CHECK(begins(heard(scene.coordinator, 3000), "*2\r\n:2\r\n:2\r\n"));
    several_free(&scene.nodes);
}

/* The coordinator never learns the decision, and p's leader only when it can ask. */
TEST(a_decision_outlasts_those_who_do_not_hear_it)
{
    struct scene scene = scene_new(23);
    forbid_relays(&scene.nodes);
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.home, HOLDER_DECIDING);
    block(&scene.nodes, scene.home, scene.part, true);
    block(&scene.nodes, scene.home, scene.coordinator, true);
    replica_of(scene.home, scene.h)->transfer_until_ms = UINT64_MAX;
    replica_of(scene.part, scene.p)->transfer_until_ms = UINT64_MAX;
    CHECK(begins(heard(scene.coordinator, 8000), "-UNKNOWN"));
    sim_net_heal(scene.nodes.world);
    check_both(&scene, 1);
    several_free(&scene.nodes);
}

TEST(a_prepared_partition_that_asks_is_told_the_decision)
{
    struct scene scene = scene_new(24);
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.home, HOLDER_DECIDING);
    sim_node_crash(scene.part->node, /* power_loss= */ false);
    await_holder(&scene, scene.home, HOLDER_DECIDED);
    struct forward *forward = scene.home->minidb->cluster.forward;
    forward_set_timeout(forward, 1); /* its COMMITs get nowhere */
    OWNER_OF(scene.home->minidb->cluster.txns->participant.holders.next, struct holder, in_all)
        ->errands++;
    wait_ms(&scene.nodes, 20);
    forward_set_timeout(forward, 5000);
    check_both(&scene, 1);
    several_free(&scene.nodes);
}

TEST(a_new_leader_logs_nothing_before_it_knows_what_is_prepared)
{
    struct scene scene = scene_new(25);
    for (uint32_t i = 1; i < 4; i += 2) {
        struct replica *follower = replica_of(scene.nodes.machines[i], scene.p);
        follower->halt_index = follower->applied;
    }
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.home, HOLDER_DECIDING);
    sim_node_crash(scene.part->node, /* power_loss= */ false);
    (void)request(&scene, scene.witness, "INCR %p", 900);
    halt_followers(&scene.nodes, false);
    CHECK(begins(heard(scene.witness, 2000), ":2\r\n"));
    several_free(&scene.nodes);
}

TEST(locks_end_with_their_term)
{
    struct scene scene = scene_new(26);
    stop_at(&scene, transfer, HOLDER_ACTIVE, 200);
    hand_over(&scene, scene.part, scene.witness);
    CHECK(begins(request(&scene, scene.witness, "INCR %p", 30), ":1\r\n"));
    hand_over(&scene, scene.witness, scene.part);
    CHECK(begins(heard(scene.coordinator, 2000), "*2\r\n:1\r\n:2\r\n"));
    several_free(&scene.nodes);
}

TEST(locks_end_only_when_their_own_partition_is_replaced)
{
    struct scene scene = scene_new(26);
    struct keyspace *keyspace = &scene.part->minidb->shard.keyspace;
    for (uint32_t is_own = 0; is_own < 2; is_own++) {
        uint64_t repeats = stats_of(&scene)->repeats;
        stop_at(&scene, transfer, HOLDER_ACTIVE, 50);
        keyspace_report_replaced(
            keyspace, keyspace_partition(keyspace, slice_from(is_own ? scene.p : scene.h)));
        CHECK(begins(heard(scene.coordinator, 500), "*2\r\n"));
        CHECK_EQ(stats_of(&scene)->repeats - repeats, is_own);
    }
    several_free(&scene.nodes);
}

TEST(a_new_leader_knows_whether_a_watched_key_has_stayed_missing)
{
    for (uint32_t has_come = 0; has_come < 2; has_come++) {
        struct scene scene = scene_new(26);
        CHECK(begins(request(&scene, scene.coordinator, "WATCH {%p}a", 100), "+OK"));
        CHECK(begins(request(&scene, scene.witness, has_come ? "SET {%p}a 1" : "SET {%p}b 1", 100),
                     "+OK"));
        CHECK(begins(request(&scene, scene.witness, "DEL {%p}a {%p}b", 100), ":1"));
        hand_over(&scene, scene.part, scene.witness);
        CHECK(begins(request(&scene, scene.coordinator, transfer, 1000), has_come ? "*-1" : "*2"));
        several_free(&scene.nodes);
    }
}

TEST(a_number_is_used_once_through_whichever_node)
{
    struct scene scene = scene_new(27);
    for (uint32_t i = 0; i < 4; i++) {
        CHECK(begins(
            request(&scene, scene.nodes.machines[i], "ONCE me 1 EXEC 2 INCR %h 2 INCR %p", 1000),
            "*2\r\n:1\r\n:1\r\n"));
    }
    CHECK(begins(request(&scene, scene.witness, "ONCE me 1 MSET %h 5 %p 5", 1000), "-SEQUSED"));
    check_both(&scene, 1);
    several_free(&scene.nodes);
}

TEST(a_repetition_gets_the_first_answer_though_it_would_fail_now)
{
    struct scene scene = scene_new(28);
    CHECK(begins(request(&scene, scene.coordinator, "ONCE me 1 RENAME %h %p", 1000), "+OK"));
    CHECK(begins(request(&scene, scene.witness, "ONCE me 1 RENAME %h %p", 1000), "+OK"));
    CHECK(begins(request(&scene, scene.witness, "ONCE me 2 RENAME %h %p", 1000), "-ERR no such"));
    CHECK(begins(request(&scene, scene.witness, "MSET %h 1 %p 1", 50), "+OK"));
    several_free(&scene.nodes);
}

/* A definite error would make the coordinator undo the others. */
TEST(a_damaged_home_does_not_know_what_it_has_decided)
{
    struct scene scene = scene_new(29);
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.part, HOLDER_PREPARED);
    damage(scene.home, scene.h);
    CHECK(begins(heard(scene.coordinator, 20), "-UNKNOWN"));
    several_free(&scene.nodes);
}

TEST(the_client_of_a_sync_may_leave_while_all_groups_are_being_locked)
{
    struct scene scene = scene_new(35);
    const struct list *batches = &scene.coordinator->minidb->cluster.txns->batches;
    CHECK(begins(request(&scene, scene.coordinator, "REPLCONF rdb-only 1", 100), "+OK"));
    (void)request(&scene, scene.coordinator, "SYNC", 0);
    /* The node first asks each group whether the copy can be whole. */
    for (uint32_t ms = 0; ms < 100 && list_is_empty(batches); ms++) {
        wait_ms(&scene.nodes, 1);
    }
    sim_net_clog(scene.nodes.world, scene.coordinator->node, scene.part->node, 100 * (uint64_t)MS);
    sim_net_clog(scene.nodes.world, scene.part->node, scene.coordinator->node, 100 * (uint64_t)MS);
    sim_client_close(scene.coordinator->client);
    scene.coordinator->client =
        sim_client_connect(scene.nodes.world, scene.coordinator->node, PORT, NULL);
    wait_ms(&scene.nodes, 20);
    CHECK(!list_is_empty(batches) &&
          OWNER_OF(batches->next, struct batch, in_list)->running->record->conn == NULL);
    check_both(&scene, 0);
    several_free(&scene.nodes);
}

/* ── isolation ───────────────────────────────────────────────────────────────────────────────── */

TEST(what_is_only_read_or_watched_stays_until_the_decision)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct scene scene = scene_new(30);
        CHECK(i == 0 || begins(request(&scene, scene.coordinator, "WATCH %p", 100), "+OK"));
        (void)request(&scene, scene.coordinator, i == 0 ? "COPY %p %h REPLACE" : "EXEC 2 INCR %h",
                      0);
        await_holder(&scene, scene.home, HOLDER_ACTIVE);
        replica_of(scene.home, scene.h)->halt_index = replica_of(scene.home, scene.h)->applied;
        wait_ms(&scene.nodes, 20);
        CHECK(begins(request(&scene, scene.witness, "GET %p", 50), "$1\r\n0"));
        CHECK_EQ(request(&scene, scene.witness, "INCR %p", 50)[0], '\0');
        halt_followers(&scene.nodes, false);
        CHECK(begins(heard(scene.witness, 100), ":1"));
        several_free(&scene.nodes);
    }
}

TEST(a_lock_waits_for_the_writes_before_it)
{
    struct scene scene = scene_new(31);
    replica_of(scene.part, scene.p)->halt_index = replica_of(scene.part, scene.p)->applied;
    (void)request(&scene, scene.witness, "INCR %p", 10);
    (void)request(&scene, scene.coordinator, transfer, 20);
    halt_followers(&scene.nodes, false);
    CHECK(begins(heard(scene.coordinator, 100), "*2\r\n:1\r\n:2\r\n"));
    several_free(&scene.nodes);
}

TEST(a_locked_key_does_not_expire_under_its_renewal)
{
    struct scene scene = scene_new(32);
    CHECK(begins(request(&scene, scene.witness, "EXEC 4 SETRANGE %p 99 x 3 PEXPIRE %p 60", 100),
                 "*2"));
    (void)request(&scene, scene.coordinator, "EXEC 2 INCR %h 2 PERSIST %p", 0);
    await_holder(&scene, scene.part, HOLDER_ACTIVE);
    while (!list_is_empty(&scene.coordinator->minidb->cluster.txns->batches) &&
           OWNER_OF(scene.coordinator->minidb->cluster.txns->batches.next, struct batch, in_list)
                   ->state == BATCH_RUNNING) {
        sim_net_clog(scene.nodes.world, scene.coordinator->node, scene.part->node,
                     150 * (uint64_t)MS);
        pass(scene.coordinator, MS / 200, /* until_answer= */ false);
    }
    wait_ms(&scene.nodes, 90);
    CHECK(begins(request(&scene, scene.witness, "STRLEN %p", 1000), ":100"));
    CHECK(begins(heard(scene.coordinator, 100), "*2\r\n:1\r\n:1\r\n"));
    several_free(&scene.nodes);
}

TEST(nothing_is_left_of_a_key_that_expires_under_its_lock)
{
    struct scene scene = scene_new(36);
    struct replica *replica = replica_of(scene.part, scene.p);
    CHECK(begins(request(&scene, scene.witness, "SET %p secret PX 60", 50), "+OK"));
    replica->halt_index = replica->applied; /* the lock is taken now, and the key read later */
    (void)request(&scene, scene.home, "PERSIST {%p}x", 5);
    (void)request(&scene, scene.coordinator, "EXEC 2 INCR %h 4 SETRANGE %p 100000 x", 100);
    halt_followers(&scene.nodes, false);
    CHECK(begins(heard(scene.coordinator, 100), "*2\r\n:1\r\n:100001\r\n"));
    CHECK(begins(request(&scene, scene.witness, "BITCOUNT %p", 100), ":4\r\n"));
    several_free(&scene.nodes);
}

TEST(a_version_that_is_read_behind_a_write_is_that_of_the_log)
{
    struct scene scene = scene_new(38);
    char alone[64];
    (void)request(&scene, scene.coordinator, "MSET %h 1 %p 1\r\nEXEC 2 GETV %h 2 GET %p", 0);
    CHECK(begins(heard(scene.coordinator, 100), "+OK\r\n*2\r\n"));
    (void)snprintf(alone, sizeof(alone), "%s", request(&scene, scene.witness, "GETV %h", 100));
    CHECK(begins(scene.coordinator->answer.data + strlen("+OK\r\n*2\r\n"), alone));
    several_free(&scene.nodes);
}

TEST(versions_in_the_answer_are_those_of_the_log)
{
    static const char both[] = "ONCE me 1 EXEC 3 SETV %h 1 3 SETV %p 1 2 GETV %p";
    struct scene scene = scene_new(39);
    long long before = 0, said[3], again[3], logged[2];
    CHECK(begins(request(&scene, scene.witness, "SETRANGE %p 100000 x", 100), ":"));
    before = number_of(request(&scene, scene.witness, "SETV {%p}x 1", 100));
    for (uint32_t i = 0; i < 2; i++) {
        long long *to = i == 0 ? said : again;
        const char *at = request(&scene, scene.coordinator, both, 100);
        for (uint32_t k = 0; k < 3; k++) {
            at = strchr(at + 1, ':');
            CHECK(at != NULL);
            to[k] = number_of(at);
        }
        logged[i] = number_of(
            strchr(request(&scene, scene.witness, i == 0 ? "GETV %h" : "GETV %p", 100), ':'));
    }
    CHECK(said[0] == logged[0] && said[1] == logged[1] && said[2] == logged[1]);
    CHECK(before < again[1] && again[1] <= logged[1] && again[0] <= logged[0]);
    several_free(&scene.nodes);
}

/* ── reads without locks ─────────────────────────────────────────────────────────────────────── */

static const char *const both_reads[] = { "MGET %h %p", "EXEC 2 GET %h 2 GET %p" };
static const char undeclared_read[] =
    "EVAL_RO \"return {redis.call('get', KEYS[1]), redis.call('get', ARGV[1])}\" 2 ";

TEST(what_has_not_just_changed_is_read_in_one_round)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct scene scene = scene_with(60, i == 0 ? "readindex" : "lease");
        CHECK(begins(request(&scene, scene.coordinator, "EXISTS %h %p {%p}x %p", 100), ":3\r\n"));
        uint64_t rounds = stats_of(&scene)->rounds;
        CHECK(begins(request(&scene, scene.witness, "SET {%p}other 1", 100), "+OK"));
        CHECK(begins(request(&scene, scene.coordinator, "MGET %h {%p}x %p", 100),
                     "*3\r\n$1\r\n0\r\n$-1\r\n$1\r\n0\r\n"));
        CHECK(begins(request(&scene, scene.coordinator, both_reads[1], 100), "*2\r\n$1\r\n0"));
        CHECK_EQ(stats_of(&scene)->rounds - rounds, 2);
        const char *info = request(&scene, scene.coordinator, "INFO stats", 100);
        CHECK(strstr(info, "keyspace_hits:7\r") != NULL &&
              strstr(info, "keyspace_misses:2\r") != NULL);
        several_free(&scene.nodes);
    }
}

TEST(a_read_sees_all_of_a_write_or_nothing)
{
    static const char *const writes[] = { transfer, "DEL %h %p", "FLUSHALL" };
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(writes); i++) {
        struct scene scene = scene_new(33);
        (void)request(&scene, scene.coordinator, "MGET %h %p {%p}x", 100);
        delay(&scene, scene.coordinator, scene.part);
        (void)request(&scene, scene.coordinator, both_reads[i % 2], 20);
        CHECK(request(&scene, scene.witness, writes[i / 2], 500)[0] != '-');
        CHECK(begins(heard(scene.coordinator, 500),
                     i < 2 ? "*2\r\n$1\r\n1\r\n$1\r\n1\r\n" : "*2\r\n$-1\r\n$-1\r\n"));
        several_free(&scene.nodes);
    }
}

/* h is read before a transfer and p behind it, in a second round; or p before, and then h. */
TEST(a_read_in_two_rounds_is_one_moment_too)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct scene scene = scene_new(61);
        char line[200];
        (void)snprintf(line, sizeof(line), "%s%s", undeclared_read,
                       i == 0 ? "%h {%p}x %p" : "%p %h {%p}x");
        (void)request(&scene, scene.coordinator, "MGET %h %p {%p}x", 100);
        delay(&scene, scene.coordinator, i == 0 ? scene.part : scene.home);
        (void)request(&scene, scene.coordinator, line, 20);
        CHECK(begins(request(&scene, scene.witness, transfer, 50), "*2"));
        CHECK(begins(heard(scene.coordinator, 500), "*2\r\n$1\r\n1\r\n"));
        several_free(&scene.nodes);
    }
}

TEST(a_key_that_is_renewed_while_others_are_read_has_not_expired)
{
    struct scene scene = scene_new(62);
    CHECK(begins(request(&scene, scene.witness, "PEXPIRE %p 70", 10), ":1"));
    (void)request(&scene, scene.coordinator, "MGET %h %p", 10);
    delay(&scene, scene.coordinator, scene.home);
    (void)request(&scene, scene.coordinator, both_reads[1], 10);
    CHECK(begins(request(&scene, scene.witness, "PERSIST %p", 20), ":1"));
    CHECK(begins(heard(scene.coordinator, 500), "*2\r\n$1\r\n0\r\n$1\r\n0\r\n"));
    several_free(&scene.nodes);
}

TEST(nor_has_one_whose_renewal_is_not_committed_yet)
{
    struct scene scene = scene_with(63, "lease");
    CHECK(begins(request(&scene, scene.witness, "PEXPIRE %p 40", 10), ":1"));
    (void)request(&scene, scene.coordinator, "MGET %h %p", 10);
    delay(&scene, scene.part, scene.home);
    delay(&scene, scene.part, scene.witness);
    CHECK_EQ(request(&scene, scene.part, "PERSIST %p", 50)[0], '\0');
    CHECK(begins(request(&scene, scene.coordinator, "MGET %h %p", 1000),
                 "*2\r\n$1\r\n0\r\n$1\r\n0\r\n"));
    several_free(&scene.nodes);
}

/* The coordinator expects leases, and asks for both keys in one step. */
TEST(each_group_of_a_step_needs_its_majority)
{
    struct scene scene = scene_new(64);
    for (uint32_t i = 0; !replica_is_leader(replica_of(scene.part, scene.h)) ||
                         replica_of(scene.coordinator, scene.h)->is_vacant;
         i++) {
        (void)snprintf(scene.h, sizeof(scene.h), "other%u", i);
    }
    (void)request(&scene, scene.coordinator, "MGET %h %p", 100);
    scene.coordinator->minidb->shard.consensus->options.lease_reads = true;
    delay(&scene, scene.part, scene.home);
    delay(&scene, scene.part, scene.witness);
    CHECK_EQ(request(&scene, scene.coordinator, "MGET %h %p", 50)[0], '\0');
    CHECK(begins(heard(scene.coordinator, 500), "*2\r\n$-1\r\n$1\r\n0\r\n"));
    several_free(&scene.nodes);
}

TEST(a_deposed_leader_confirms_no_read)
{
    struct scene scene = scene_new(34);
    for (uint32_t i = 0; replica_of(scene.part, scene.h) == replica_of(scene.part, scene.p) ||
                         !replica_is_leader(replica_of(scene.part, scene.h));
         i++) {
        (void)snprintf(scene.h, sizeof(scene.h), "other%u", i);
    }
    sim_node_clock_rate(scene.part->node, 50000); /* it will be late to notice */
    cut_off(&scene.nodes, scene.part);
    wait_ms(&scene.nodes, 2000);
    CHECK(begins(request(&scene, scene.witness, transfer, 1000), "*2"));
    CHECK(replica_is_leader(replica_of(scene.part, scene.p)));
    CHECK(request(&scene, scene.part, "MGET %h %p", 1000)[0] != '*');
    several_free(&scene.nodes);
}

/* ── steps that no coordinator of this build sends ───────────────────────────────────────────── */

struct forged {
    struct answer_taker taker;
    struct step step;
    struct buffer resp;
};

static void forged_take(struct answer_taker *taker, struct slice resp)
{
    buffer_append_slice(&((struct forged *)taker)->resp, resp);
}

/* To p's partition.  STEP_STATUSES: an error. */
static enum step_status forge(const struct scene *scene, struct forged *forged, enum step_kind kind,
                              struct slice body)
{
    const struct request_origin origin = { .node = 7, .boot = 1, .seq = 1 };
    struct step_reply reply = { .status = STEP_STATUSES };
    forged->taker.take = forged_take;
    forged->step.id = (struct txn_id){ 7, 1 };
    forged->step.timeout_ms = 60000;
    forged->step.kind = kind;
    forged->step.body = body;
    step_send(&scene->coordinator->minidb->cluster.txns->participant,
              replica_of(scene->coordinator, scene->p)->first, &forged->step,
              &(struct asker){ .kind = ASKER_TAKER, .taker = &forged->taker },
              kind == STEP_DECIDE ? &origin : NULL);
    wait_ms(&scene->nodes, 500);
    CHECK(forged->resp.size > 0);
    if (step_reply_of(buffer_slice(&forged->resp), &reply) && kind == STEP_LOCK) {
        forged->step.grant = reply.grant;
        forged->step.count++;
    }
    buffer_free(&forged->resp);
    return reply.status;
}

/* Returns the beginning of a DECIDE's body. */
static struct buffer forge_lock(const struct scene *scene, struct forged *forged)
{
    struct buffer body = { 0 };
    operation_write(&body,
                    &(struct operation){ .kind = OPERATION_KEY, .text = slice_from(scene->p) });
    CHECK_EQ(forge(scene, forged, STEP_LOCK, buffer_slice(&body)), STEP_DONE);
    body.size = 0;
    buffer_append(&body, (const char[3]){ 0 }, 3);
    return body;
}

TEST(effects_are_logged_only_if_they_are_whole_and_of_locked_keys)
{
    struct scene scene = scene_new(70);
    char neighbour[32];
    (void)snprintf(neighbour, sizeof(neighbour), "{%s}x", scene.p);
    for (uint32_t i = 0; i < 5; i++) {
        struct forged forged = { 0 };
        struct buffer body = forge_lock(&scene, &forged);
        effect_append_put(&body, slice_from(i == 0 ? neighbour : scene.p), slice_from("1"),
                          KV_NO_EXPIRY, /* raw= */ false);
        body.size -= i == 1;
        if (i == 2) {
            effect_append_clear(&body);
        } else if (i == 3) {
            effect_append_pieces(&body, 1);
        }
        CHECK_EQ(forge(&scene, &forged, STEP_DECIDE, buffer_slice(&body)),
                 i < 4 ? STEP_STATUSES : STEP_DONE);
        CHECK(begins(request(&scene, scene.witness, "GET %p", 100), i < 4 ? "$1\r\n0" : "$1\r\n1"));
        buffer_free(&body);
    }
    several_free(&scene.nodes);
}

/* The coordinator has undone the others by then. */
TEST(a_decision_that_a_full_disk_has_refused_is_not_taken_when_it_comes_again)
{
    static const char value[1 << 20];
    struct scene scene = scene_new(71);
    struct forged forged = { 0 };
    struct buffer body = forge_lock(&scene, &forged);
    effect_append_put(&body, slice_from(scene.p), slice_make(value, sizeof(value)), KV_NO_EXPIRY,
                      /* raw= */ false);
    replica_of(scene.part, scene.p)->transfer_until_ms = UINT64_MAX;
    aof_set_reserve(scene.part->minidb->shard.aof, UINT64_MAX / 2);
    CHECK_EQ(forge(&scene, &forged, STEP_DECIDE, buffer_slice(&body)), STEP_STATUSES);
    aof_set_reserve(scene.part->minidb->shard.aof, 0);
    wait_ms(&scene.nodes, 3000);
    CHECK_EQ(forge(&scene, &forged, STEP_DECIDE, buffer_slice(&body)), STEP_LOST);
    buffer_free(&body);
    several_free(&scene.nodes);
}

/* The home of a numbered transaction may have none of its keys, and yet keep a record of it. */
TEST(a_flush_waits_for_a_transaction_that_holds_no_key)
{
    struct scene scene = scene_new(72);
    struct forged forged = { 0 };
    CHECK_EQ(forge(&scene, &forged, STEP_LOCK, slice_from("")), STEP_DONE);
    CHECK_EQ(request(&scene, scene.witness, "FLUSHALL", 200)[0], '\0');
    CHECK_EQ(forge(&scene, &forged, STEP_ABORT, slice_from("")), STEP_DONE);
    CHECK(begins(heard(scene.witness, 1000), "+OK"));
    several_free(&scene.nodes);
}

/* ── contention ──────────────────────────────────────────────────────────────────────────────── */

TEST(of_two_that_wait_for_each_other_the_older_goes_on)
{
    struct scene scene = scene_new(40);
    sim_net_clog(scene.nodes.world, scene.coordinator->node, scene.part->node, 20 * (uint64_t)MS);
    sim_net_clog(scene.nodes.world, scene.witness->node, scene.home->node, 20 * (uint64_t)MS);
    (void)request(&scene, scene.coordinator, transfer, 0);
    (void)request(&scene, scene.witness, transfer, 0);
    CHECK(begins(heard(scene.coordinator, 1000), "*2"));
    CHECK_EQ(txns_stats(scene.home->minidb->cluster.txns)->wounds +
                 txns_stats(scene.part->minidb->cluster.txns)->wounds,
             1);
    CHECK(begins(heard(scene.witness, 0), "*2"));
    check_both(&scene, 2);
    several_free(&scene.nodes);
}

/* More writes wait for the key than the node that has to send the commit may have under way. */
TEST(a_commit_passes_the_writes_that_wait_for_it)
{
    struct scene scene = scene_new(71);
    struct sim_client *writer = sim_client_connect(scene.nodes.world, scene.home->node, PORT, NULL);
    struct buffer writes = { 0 };
    /* Or the writes would wait for the WATCH at their own node. */
    CHECK(begins(request(&scene, scene.home, "CONFIG SET ordered-pipelines no", 100), "+OK"));
    wait_ms(&scene.nodes, 10);                       /* until the writer is connected */
    buffer_printf(&writes, "WATCH %s\r\n", scene.p); /* a read that waits before the commit, too */
    for (uint32_t i = 0; i < 3 * SESSION_RESULTS_MAX; i++) {
        buffer_printf(&writes, "INCR %s\r\n", scene.p);
    }
    (void)request(&scene, scene.home, transfer, 0);
    await_holder(&scene, scene.part, HOLDER_PREPARED);
    CHECK_EQ(sim_client_send(writer, buffer_slice(&writes)), writes.size);
    CHECK(begins(heard(scene.home, 100), "*2\r\n:1\r\n:1\r\n"));
    CHECK(begins(request(&scene, scene.witness, "GET %p", 20), "$4\r\n3073\r\n"));
    sim_client_close(writer);
    buffer_free(&writes);
    several_free(&scene.nodes);
}

/* Its message goes to partition 0, which it has locked for a key that it never uses. */
TEST(a_script_that_only_publishes_commits)
{
    struct scene scene = scene_new(72);
    CHECK(begins(request(&scene, scene.coordinator,
                         "EVAL \"return redis.call('PUBLISH', 'c', 'm')\" 3 {06S} %h %p", 200),
                 ":0\r\n"));
    several_free(&scene.nodes);
}

TEST(a_plain_write_gets_its_turn_among_transactions)
{
    struct scene scene = scene_new(41);
    for (uint32_t i = 0; i < 3 * 100; i++) {
        char line[80];
        (void)snprintf(line, sizeof(line), "ONCE c%u 1 EXEC 3 SET {x%u} 1 2 INCR %%p", i, i);
        (void)request(&scene, scene.nodes.machines[i % 3], line, 0);
    }
    wait_ms(&scene.nodes, 10);
    CHECK(number_of(request(&scene, scene.witness, "INCR %p", 5000)) < 50);
    several_free(&scene.nodes);
}

/* ── trouble stays where it is ───────────────────────────────────────────────────────────────── */

/* The key p stays locked until the network is healed. */
static struct scene scene_stuck(uint64_t seed)
{
    struct scene scene = scene_new(seed);
    forbid_relays(&scene.nodes);
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.home, HOLDER_DECIDING);
    block(&scene.nodes, scene.home, scene.part, true);
    CHECK(begins(heard(scene.coordinator, 20), "*2\r\n:1\r\n:1\r\n"));
    return scene;
}

TEST(a_script_waits_only_for_the_keys_that_it_uses)
{
    struct scene scene = scene_stuck(42);
    (void)request(&scene, scene.witness,
                  "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('INCR', '%p')\" 1 {%p}n",
                  0);
    CHECK_EQ(heard(scene.witness, 50)[0], '\0');
    CHECK(begins(
        request(&scene, scene.part, "EVAL \"return redis.call('INCR', '{%p}y')\" 1 {%p}x", 50),
        ":1\r\n"));
    sim_net_heal(scene.nodes.world);
    CHECK(begins(heard(scene.witness, 2000), ":2\r\n"));
    CHECK(begins(request(&scene, scene.witness, "GET {%p}n", 50), "$1\r\n1\r\n"));
    several_free(&scene.nodes);
}

/* These commands look at their keys twice, and count on finding the same. */
TEST(a_locked_key_is_missing_at_every_look_of_a_run)
{
    static const char *const calls[][2] = {
        { "'XREAD', 'STREAMS', '%p', KEYS[1], 0, 0", "-WRONGTYPE" },
        { "'BITOP', 'AND', KEYS[1], '%p', '{%p}none'", ":1\r\n" },
    };
    for (uint32_t i = 0; i < ARRAY_COUNT(calls); i++) {
        struct scene scene = scene_stuck(49);
        char line[160];
        CHECK(begins(request(&scene, scene.witness, "XADD {%p}s 1-1 a 1", 50), "$3"));
        (void)snprintf(line, sizeof(line), "EVAL \"return redis.call(%s)\" 1 {%%p}s", calls[i][0]);
        CHECK_EQ(request(&scene, scene.witness, line, 50)[0], '\0');
        sim_net_heal(scene.nodes.world);
        CHECK(begins(heard(scene.witness, 2000), calls[i][1]));
        several_free(&scene.nodes);
    }
}

TEST(a_write_that_waits_for_a_lock_holds_up_no_transaction_of_other_keys)
{
    struct scene scene = scene_stuck(43);
    char other[16], line[80];
    key_find(scene.coordinator, NULL, other);
    (void)snprintf(line, sizeof(line), "EXEC 2 INCR %s 2 INCR {%%p}x", other);
    CHECK_EQ(request(&scene, scene.witness, "INCR %p\r\nINCR {%p}x", 20)[0], '\0');
    for (int i = 1; i <= 3; i++) {
        CHECK_EQ(request(&scene, scene.coordinator, line, 50)[strlen("*2\r\n:")], '0' + i);
    }
    sim_net_heal(scene.nodes.world);
    CHECK(begins(heard(scene.witness, 2000), ":2\r\n:4\r\n"));
    several_free(&scene.nodes);
}

TEST(a_script_that_finds_many_hot_keys_gets_its_turn_among_transactions)
{
    struct scene scene = scene_new(44);
    for (uint32_t i = 0; i < 3 * 200; i++) {
        char line[80];
        (void)snprintf(line, sizeof(line), "ONCE c%u 1 EXEC 3 SET {x%u} 1 2 INCR {%%p}%u", i, i,
                       i % 20);
        (void)request(&scene, scene.nodes.machines[i % 3], line, 0);
    }
    wait_ms(&scene.nodes, 10);
    const char *sum = request(&scene, scene.witness,
                              "EVAL \"local n = 0 for i = 0, 19 do n = n + redis.call('INCRBY', "
                              "'{%p}' .. i, 0) end return n\" 1 {%p}",
                              5000);
    CHECK(sum[0] == ':' && number_of(sum) < 200);
    several_free(&scene.nodes);
}

/* Its PREPARE is in the log, and the group takes nothing more. */
TEST(an_abort_that_has_to_wait_lets_its_node_sleep)
{
    struct scene scene = scene_new(39);
    struct participant *participant = &scene.part->minidb->cluster.txns->participant;
    struct replica *replica = replica_of(scene.part, scene.p);
    (void)request(&scene, scene.coordinator, transfer, 0);
    await_holder(&scene, scene.part, HOLDER_ACTIVE);
    replica->halt_index = replica->applied;
    (void)request(&scene, scene.witness, "INCR {%p}x", 0);
    await_holder(&scene, scene.part, HOLDER_PREPARED);
    const struct holder *holder = OWNER_OF(participant->holders.next, struct holder, in_all);
    struct step abort = { .kind = STEP_ABORT, .id = holder->id };
    uint32_t partition = holder->own.partition;
    for (uint32_t ms = 0; ms < 1000 && !consensus_is_stuck(participant->shard->consensus, replica);
         ms++) {
        wait_ms(&scene.nodes, 1);
    }
    step_send(participant, partition, &abort, NULL, NULL);
    wait_ms(&scene.nodes, 15);
    CHECK(replica_is_leader(replica) && !list_is_empty(&participant->jobs));
    CHECK(!participant->has_news);
    several_free(&scene.nodes);
}

/* ── time ────────────────────────────────────────────────────────────────────────────────────── */

TEST(the_clock_of_the_coordinator_makes_no_key_expire)
{
    struct scene scene = scene_new(46);
    sim_node_clock_rate(scene.coordinator->node, 1100000);
    wait_ms(&scene.nodes, 10000); /* it is a second ahead now */
    CHECK(begins(request(&scene, scene.witness, "SET %p mine PX 500", 50), "+OK"));
    CHECK(begins(request(&scene, scene.coordinator, "EXEC 2 INCR %h 4 SET %p yours NX", 50),
                 "*2\r\n:1\r\n$-1\r\n"));
    CHECK(begins(request(&scene, scene.coordinator, "EXEC 2 GET %h 2 EXISTS %p", 50),
                 "*2\r\n$1\r\n1\r\n:1\r\n"));
    several_free(&scene.nodes);
}

TEST(a_script_may_name_its_keys_by_the_time)
{
    static const char script[] =
        "EVAL \"local t = redis.call('TIME') return redis.call('INCR', 'a' .. t[1] .. t[2]) + "
        "redis.call('INCR', 'b' .. t[1] .. t[2])\" 2 %h %p";
    struct scene scene = scene_new(47);
    CHECK(begins(request(&scene, scene.coordinator, script, 200), ":2\r\n"));
    for (uint32_t i = 0; i < 3; i++) { /* they share a batch, and each has keys of its own */
        (void)request(&scene, scene.coordinator, script, 0);
    }
    CHECK(begins(heard(scene.coordinator, 200), ":2\r\n:2\r\n:2\r\n"));
    several_free(&scene.nodes);
}

/* The leader of p gets its step 100 ms late: after the keys have expired, and p was removed. */
TEST(keys_with_one_expiry_are_seen_alike_though_one_is_read_later)
{
    struct scene scene = scene_new(48);
    char own[16], script[120];
    key_find(scene.coordinator, NULL, own);
    (void)snprintf(
        script, sizeof(script),
        "EVAL \"redis.call('TIME') return redis.call('EXISTS', KEYS[1], '%%p')\" 2 %%h %s", own);
    /* A key that is only read is asked for again, and by then its leader sees the expiry itself. */
    const char *const lines[][2] = { { script, ":0" },
                                     { "EXEC 2 EXISTS %h 2 INCR %p", "*-1" },
                                     { transfer, "*-1" } };
    for (uint32_t i = 0; i < ARRAY_COUNT(lines); i++) {
        CHECK(i > 0 || begins(request(&scene, scene.coordinator, script, 200), ":2"));
        CHECK(begins(request(&scene, scene.witness, "MSETEX 2 %h 1 %p 1 PX 60", 20), ":1"));
        CHECK(i == 0 || begins(request(&scene, scene.coordinator, "WATCH %h", 20), "+OK"));
        delay(&scene, scene.coordinator, scene.part);
        CHECK(begins(request(&scene, scene.coordinator, lines[i][0], 500), lines[i][1]));
    }
    several_free(&scene.nodes);
}

TEST_MAIN

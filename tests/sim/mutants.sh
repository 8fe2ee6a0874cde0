#!/bin/bash
# mutants.sh — proof that the simulators can find bugs.
#
# Builds whole nodes once per known bug (src/base/mutant.h: those of the Raft core and those of the
# node around it) and demands that cluster_sim catches it within SEEDS lives, or else crash_sim, or
# else one of the named points (--points); what these cannot show, the test named below
# must.  The nodes without a bug must pass.  One line each; fails if any survives.
# Works on a copy: nobody's edits change what is being tried; only the files that contain the bug
# are compiled anew.
#
#   tests/sim/mutants.sh [MUT_NAME ...]       SEEDS=n (default 300)  JOBS=n
set -eu -o pipefail
shopt -s inherit_errexit # a mutant that does not compile is not caught
cd "$(dirname "$0")/../.."
SEEDS=${SEEDS:-300}
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
cp -rL Makefile dist include src tests "$tree/"
cd "$tree"
made=build/made # as deep as every build: its links to src/ are relative
make --no-print-directory -j"${JOBS:-2}" B=$made $made/sim/{cluster,crash}_sim >/dev/null

# Bugs that need a schedule too rare for whole nodes (a step down by CheckQuorum mostly comes
# first): raft_random_test finds them.
elsewhere="MUT_CONFIG_NO_ROLLBACK MUT_CONFIG_ANY_TIME MUT_JOINT_NEW_ONLY
MUT_LEARNER_COUNTS MUT_REMOVED_LEADER_STAYS MUT_TRANSFER_NEVER_ABORTS MUT_CONFIG_ON_APPLY
MUT_LEASE_AFTER_TRANSFER MUT_SNAPSHOT_OLD MUT_PERSIST_ABA MUT_PROBE_STUCK MUT_TRUNCATE_ON_MATCH
MUT_COMMIT_OLD_TERM MUT_OLD_TERM_ACK MUT_SUSPECT_VOTES MUT_READ_SEQ_REUSED MUT_HEARTBEAT_COMMIT
MUT_SNAPSHOT_WITHOUT_CONFIG MUT_LEASE_BOOT MUT_LEASE_NO_CHECKQUORUM MUT_LEASE_IGNORES_DRIFT
MUT_LEASE_NO_PROMISE MUT_READ_NO_QUORUM MUT_GONE_STALE
MUT_WATERMARK_ONE_HALF MUT_WATERMARK_LEARNER MUT_WATERMARK_OLD_CONFIG"
# The simulator's clients wait for each answer; test_cluster.py (Readindex) finds what goes wrong in
# a pipeline.
elsewhere+=" MUT_WRITE_BEFORE_READ"

# Bugs that random lives do not meet, and the test that stages what each needs.
declare -A unit=(
    # Only when the log's first file vanishes is a hole the sole evidence: sim_rot.c spares it.
    [MUT_HOLE_FORGOTTEN]=partition/recovery_test
    # Only a lone node has nobody to tell it that its log began earlier.
    [MUT_SCRUB_HIDES_LOSS]=../sim/scrub_test
    # A segment has to be used again while it is read.
    [MUT_SCRUB_RELEASED_COUNTS]=../sim/scrub_test
    # Promises and the order of messages depose a leader first, as far as whole nodes can show.
    [MUT_WORD_KEPT]=node/consensus_test
    # A leader that is behind the times has to name the node between its word and its end.
    [MUT_LEAVING_TAKES_IN]=node/removal_test
    [MUT_LEFT_ON_OLD_WORD]=node/leader_hints_test
    # Where somebody remembers, a log that went back is noticed before it contradicts anybody; and a
    # deposed leader has to meet a suspect before the new one does.
    [MUT_DAMAGE_SKIPPED]=cluster/raft_suspect_test
    [MUT_SUSPECT_UPHOLDS]=cluster/raft_suspect_test
    # Memory goes bad only while nobody is behind.
    [MUT_DELTA_UNCHECKED]=storage/snapshot_delta_test
    # Random lives harm one replica of three that run, and take any refusal for an answer.
    [MUT_QUORUM_UNCOMPARED]=../sim/mend_test
    [MUT_ALL_UNCOMPARED]=../sim/mend_test
    [MUT_ALL_BY_MAJORITY]=../sim/mend_test
    [MUT_WRONG_LEADER_STAYS]=../sim/mend_test
    [MUT_MINORITY_DECIDES]=../sim/mend_test
    [MUT_DISPUTE_SERVED]=../sim/mend_test
    [MUT_DISPUTE_SERVED_BY_QUORUM]=../sim/mend_test
    [MUT_DISPUTE_STAYS]=../sim/mend_test
    [MUT_MEND_EARLY]=../sim/mend_test
    [MUT_MEND_SENDS_DAMAGE]=../sim/mend_test
    [MUT_COMPARE_SUMS_ALONE]=../sim/mend_test
    [MUT_AHEAD_IS_RIGHT]=../sim/mend_test
    [MUT_LAGGARD_BLOCKS]=../sim/mend_test
    [MUT_OUTVOTED_LEADER_ANSWERS]=../sim/mend_test
    [MUT_DISPUTE_BY_ANYBODY]=../sim/mend_test
    [MUT_DISPUTE_COPIED]=../sim/mend_test
    # Their clients renew no key in its last moment.
    [MUT_RENEWAL_UNSEEN]=../sim/expiry_test
    [MUT_READ_GOES_BY_NOW]=../sim/expiry_test
    # Their learners are short-lived, and their memory is good.
    [MUT_ALL_OF_VOTERS]=../sim/learner_test
    [MUT_ALL_AWAITS_COPY]=../sim/learner_test
    [MUT_LEARNER_JUDGES]=../sim/learner_test
    [MUT_ONE_VOTER_DECIDES]=../sim/learner_test
    [MUT_DISPUTE_ENDS_ALONE]=../sim/learner_test
    # The simulator's clients wait for each answer.
    [MUT_QUORUM_GOES_BACK]=../sim/order_test
    [MUT_QUORUM_OVERTAKEN]=../sim/order_test
    # The simulator's clients send a few commands only.
    [MUT_MOVE_UNSEEN]=../sim/levels_test
    [MUT_PATTERNS_UNSEEN]=../sim/levels_test
    [MUT_SCRUB_ASKS_NOBODY]=../sim/scrub_fetch_test
    [MUT_SCRUB_ASKER_UNHEARD]=../sim/scrub_fetch_test
    [MUT_QUEUE_LEFT_BEHIND]=../sim/overlay_test
    [MUT_QUEUE_OVERTAKEN]=../sim/overlay_test
    [MUT_READ_PROVED_EARLY]=../sim/overlay_test
    [MUT_OVERLAY_UNCONFIRMED]=../sim/overlay_test
    # The rules of transactions across groups: each needs a node that stands still at one step.
    [MUT_PREPARED_READ]=../sim/txn_test
    [MUT_PREPARED_FOR_EVER]=../sim/txn_test
    [MUT_LATE_DECISION]=../sim/txn_test
    [MUT_READS_UNPREPARED]=../sim/txn_test
    [MUT_WATCHED_UNLOCKED]=../sim/txn_test
    [MUT_NO_WOUND]=../sim/txn_test
    [MUT_QUEUE_STARVES]=../sim/txn_test
    [MUT_LOCKED_EXPIRES]=../sim/txn_test
    [MUT_LOCKED_RENEWAL_UNSEEN]=../sim/txn_test
    [MUT_LOCK_UNDRAINED]=../sim/txn_test
    [MUT_SPANNING_OVERTAKES]=../sim/txn_test
    [MUT_SPANNING_OVERTAKEN]=../sim/txn_test
    [MUT_BATCH_UNSEEN]=../sim/txn_test
    [MUT_READ_UNCHECKED]=../sim/txn_test
    [MUT_NEWER_CONFIRMED]=../sim/txn_test
    [MUT_REMOVED_CONFIRMED]=../sim/txn_test
    [MUT_LATER_CONFIRMED]=../sim/txn_test
    [MUT_EXPIRED_CONFIRMED]=../sim/txn_test
    [MUT_DUE_CONFIRMED]=../sim/txn_test
    [MUT_HIDDEN_CONFIRMED]=../sim/txn_test
    [MUT_OTHERS_UNCONFIRMED]=../sim/txn_test
    [MUT_CHECKED_FROM_LAST]=../sim/txn_test
    [MUT_EFFECTS_TRUSTED]=../sim/txn_test
    [MUT_REFUSED_DECIDES]=../sim/txn_test
    [MUT_KEYLESS_UNLOCKED]=../sim/txn_test
    [MUT_ONE_FAILS_ALL]=../sim/txn_test
    [MUT_PIPELINE_UNORDERED]=../sim/txn_test
    [MUT_DOUBT_ABORTS]=../sim/txn_test
    [MUT_FORGETS_EARLY]=../sim/txn_test
    [MUT_DECISION_FORGOTTEN]=../sim/txn_test
    [MUT_DECIDED_TWICE]=../sim/txn_test
    [MUT_STEP_UNCONFIRMED]=../sim/txn_test
    [MUT_LOCK_OUTLIVES_TERM]=../sim/txn_test
    [MUT_STRAY_OVERTAKEN]=../sim/txn_test
    [MUT_NEW_LEADER_UNAWARE]=../sim/txn_test
    [MUT_ABANDONED_STAYS]=../sim/overlay_test
    [MUT_READY_WITHOUT_END]=../sim/overlay_test
    [MUT_CARRIED_WITHOUT_END]=../sim/overlay_test
    [MUT_WAITING_PASSED_ON]=../sim/handover_test
    [MUT_LOCAL_READ_UNCONFIRMED]=../sim/local_reads_test
    [MUT_LOCAL_READ_UNAPPLIED]=../sim/local_reads_test
    [MUT_LOCAL_READ_JOINS]=../sim/local_reads_test
    [MUT_LOCAL_READ_OWN_CLOCK]=../sim/local_reads_test
    [MUT_LOCAL_READ_OVERTAKES]=../sim/local_reads_test
    [MUT_LOCAL_READ_OVERTAKEN]=../sim/local_reads_test
    [MUT_LOCAL_READ_STAYS]=../sim/local_reads_test
    [MUT_LOCAL_READ_UNSEEN]=../sim/local_reads_test
    # They cost time and nothing else.
    [MUT_THRIFT_HOLDS_ALL]=../sim/thrift_test
    [MUT_THRIFT_DELAYS_MESSAGES]=../sim/thrift_test
    [MUT_THRIFT_UNHURRIED]=../sim/thrift_test
    [MUT_THRIFT_UNTIMED]=../sim/thrift_test
    [MUT_THRIFT_KEEPS_FOLLOWER]=../sim/thrift_test
    [MUT_THRIFT_BESIDE_SLOW_DISK]=../sim/thrift_test
    [MUT_LOCAL_READ_UNSETTLED]=../sim/expiry_test
    [MUT_READ_ASKER_SUFFICES]=cluster/raft_uphold_test
    [MUT_READ_ASKED_BEFORE_NOOP]=cluster/raft_uphold_test
    [MUT_READ_COMMITS_UNVERIFIED]=cluster/raft_uphold_test
    [MUT_LATE_SUCCESSOR_FORGOTTEN]=../sim/handover_test
)

if [ $# -gt 0 ]; then
    all="$*"
else
    all=$(grep -rohE 'MUTANT\(MUT_[A-Z_]+\)' src --include='*.c' --include='*.h' |
        sed 's/MUTANT(\(.*\))/\1/' | sort -u | grep -vxF "$(tr ' ' '\n' <<<"$elsewhere")")
fi

read -r -a compile <$made/flags # the compiler and its flags, as the build used them
# shellcheck disable=SC2016 # make expands it
read -r -a linked < <(make --no-print-directory --eval='linked: ; @echo $(LDLIBS)' linked)
libraries=$(make --no-print-directory B=$made sim-link)

build() { # name, program's source without .c, ...
    local objects=() rest=() file at name=$1
    shift
    for file in $(grep -rlE "MUTANT\($name\)" src --include='*.c'); do
        "${compile[@]}" "-D$name" -Isrc -c "$file" -o "$(tr / _ <<<"$file").o"
        objects+=("$(tr / _ <<<"$file").o")
    done
    for at in $libraries; do # an object that was compiled anew must not be linked twice
        file=${at#"$made"/}
        [ -e "$(tr / _ <<<"${file%.o}.c").o" ] || rest+=("$at")
    done
    for file in "$@"; do
        "${compile[@]}" -Isrc -Itests/sim -Itests/unit -Itests "$file.c" \
            ${objects[@]+"${objects[@]}"} "${rest[@]}" "${linked[@]}" -o "${file##*/}"
    done
    rm -f ${objects[@]+"${objects[@]}"}
}

run() { # program and arguments: the first failure, and who found it
    local found
    timeout 1800 "$@" >log 2>&1 || true
    found=$(grep -m1 '^FAIL seed' log || true)
    [ -z "$found" ] || echo "${1#./} ${found#FAIL }"
}

find_bug() { # name
    local found status=0 test=${unit[$1]:-}
    if [ -n "$test" ]; then
        build "$1" "tests/unit/$test"
        "./${test##*/}" >log 2>&1 || status=$?
        [ $status -ne 139 ] || echo "signal 11" >log
        [ $status -eq 0 ] || echo "${test##*/} seed -: $(head -1 log)"
        return
    fi
    build "$1" tests/sim/cluster_sim tests/sim/crash_sim
    found=$(run ./cluster_sim 1 "$SEEDS" --quiet --first)
    [ -n "$found" ] || found=$(run ./crash_sim 1 "$SEEDS")
    [ -n "$found" ] || found=$(run ./cluster_sim --points --quiet --first)
    echo "$found"
}

survivors=0
count=0
for mutant in $all; do
    found=$(find_bug "$mutant")
    count=$((count + 1))
    if [ -z "$found" ] || grep -q 'signal 11' <<<"$found"; then
        echo "SURVIVED  $mutant ($SEEDS seeds) $found"
        survivors=$((survivors + 1))
    else
        read -r finder _ seed _ <<<"$found"
        why=$(grep -m1 'broken invariant' log || echo "${found#*: }")
        printf 'caught    %-30s by %-13s at seed %4s: %.80s\n' \
            "$mutant" "$finder" "${seed%:}" "$why"
    fi
done
SEEDS=$((SEEDS < 50 ? SEEDS : 50))
build none tests/sim/cluster_sim tests/sim/crash_sim
found=$(run ./cluster_sim 1 "$SEEDS" --quiet --first)$(run ./crash_sim 1 "$SEEDS")
if [ -n "$found" ]; then
    echo "FAILED    the nodes without a mutant: $found"
    survivors=$((survivors + 1))
fi
echo "$((count - survivors)) of $count mutants caught"
[ "$survivors" -eq 0 ]

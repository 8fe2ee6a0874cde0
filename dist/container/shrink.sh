#!/bin/bash
# minidb-shrink COUNT HOST,HOST,... — drains the nodes of a StatefulSet whose numbers are COUNT and
# above, the last one first, and ends when they have left.  It asks the first HOST that answers,
# with the password in MINIDB_PASSWORD.  Interrupted, it can be run again.
#
# The StatefulSet restarts a pod next, even while another one is down.  So the script succeeds only
# when every member is alive and has caught up, unless MINIDB_ALLOW_DEGRADED is yes.
set -eu

if [ $# -ne 2 ] || [[ ! $1 =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: minidb-shrink COUNT HOST,HOST,..." >&2
    exit 2
fi
count=$1
IFS=, read -ra hosts <<<"$2"
patience_s=${MINIDB_PATIENCE_SECONDS:-60} # for an answer, and for a degraded cluster

say() {
    if [ "$*" != "${said:-}" ]; then
        said=$*
        echo "minidb-shrink: $*" >&2
    fi
}

ask_at() {
    timeout 10 minidb-cli -h "$1" -p "$2" --resp2 --raw "${@:3}" 2>&1
}

ask() {
    ask_at "$host" "${MINIDB_PORT:-7001}" "$@"
}

# Sets `host` and `nodes`.
look() {
    local until=$((SECONDS + patience_s))
    while [ $SECONDS -lt $until ]; do
        for host in "${hosts[@]}"; do
            if nodes=$(ask NODES) && [[ $nodes = id$'\n'* ]]; then
                return
            fi
        done
        sleep 1
    done
    say "no node tells who the members are: $nodes"
    exit 1
}

# "id membership" of the last node that has to go and has not left.
next_to_go() {
    awk -v count="$count" '
        before == "id" { id = $0; number = id; sub(/.*-/, "", number) }
        before == "membership" && $0 != "LEFT" && number ~ /^[0-9]+$/ && number + 0 >= count {
            count = number + 0; last = id " " $0
        }
        { before = $0 }
        END { print last }' <<<"$nodes"
}

# "id address state" of each member that has not left.
members() {
    awk '
        before == "id" { id = $0 }
        before == "address" { address = $0 }
        before == "state" { state = $0 }
        before == "membership" && $0 != "LEFT" { print id, address, state }
        { before = $0 }' <<<"$nodes"
}

# What a member's INFO has against it.  Releases up to 0.3.0 have no field `ready`; of them the
# leaders' figures have to tell.
complaint_in() {
    tr -d '\r' | awk -F: '
        { field[$1] = substr($0, length($1) + 2) }
        END {
            if (!("raft_groups" in field)) print "does not answer"
            else if (field["ready"] == "0") print "is not ready: " field["not_ready_reason"]
            else if (field["raft_groups_without_majority"] + 0) print "sees groups without a leader"
            else if (field["raft_groups_suspect"] + 0) print "has replicas that do not count"
            else if (field["raft_replicas_stuck"] != "") print "sees replicas that are stuck"
            else if (field["snapshots_under_way"] + 0) print "transfers snapshots"
            else if (field["raft_follower_lag_max"] + 0 > 32000) print "leads a replica that lags"
        }'
}

# Prints why no node may stop now; nothing if one may.
degradation() {
    local id address state name complaint
    while read -r id address state; do
        name=${address%:*}
        complaint="is $state"
        if [ "$state" = ALIVE ]; then
            complaint=$(ask_at "${name//[][]/}" "${address##*:}" INFO </dev/null | complaint_in)
        fi
        if [ -n "$complaint" ]; then
            echo "$id $complaint"
            return
        fi
    done < <(members)
    ask MIGRATE STATUS | awk '
        before == "running" || before == "waiting" { moves += $0; if (++seen == 2) exit }
        { before = $0 }
        END { if (seen < 2 || moves > 0) print "partitions have yet to move" }'
}

trap 'exit 1' TERM INT # the first process of a container would not hear them
while look && read -r id membership < <(next_to_go) && [ -n "$id" ]; do
    if [ "$count" -lt 3 ]; then
        say "a cluster cannot shrink below three nodes"
        exit 1
    elif [ "$membership" = DRAINING ]; then
        say "$id is draining"
    else
        say "CLUSTER DRAIN $id: $(ask CLUSTER DRAIN "$id" || true)"
    fi
    sleep 1
done
say "no member is beyond the first $count"

if [ "${MINIDB_ALLOW_DEGRADED:-no}" = yes ]; then
    exit 0
fi
give_up=$((SECONDS + patience_s))
while true; do
    why=$(degradation)
    [ -n "$why" ] || break
    if [ $SECONDS -ge $give_up ]; then
        say "the cluster is degraded, so no node may be restarted: $why"
        exit 1
    fi
    say "waiting: $why"
    sleep 1
    look
done
say "every member is alive and has caught up"

#!/bin/bash
# minidb-shrink COUNT HOST,HOST,... — drains the nodes of a StatefulSet whose numbers are COUNT and
# above, the last one first, and ends when they have left.  It asks the first HOST that answers,
# with the password in MINIDB_PASSWORD.  Interrupted, it can be run again.
set -eu

if [ $# -ne 2 ] || [[ ! $1 =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: minidb-shrink COUNT HOST,HOST,..." >&2
    exit 2
fi
count=$1
IFS=, read -ra hosts <<<"$2"
patience_s=60 # without any answer

say() {
    if [ "$*" != "${said:-}" ]; then
        said=$*
        echo "minidb-shrink: $*" >&2
    fi
}

ask() {
    timeout 10 minidb-cli -h "$host" -p "${MINIDB_PORT:-7001}" --resp2 --raw "$@" 2>&1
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

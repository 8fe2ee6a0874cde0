#!/bin/bash
# cluster.sh — a cluster on this machine, in the foreground: cluster.sh [nodes] [options ...]
#
# Node i listens on port 7000 + i for clients, 8000 + i for the other nodes, and 9700 + i for its
# status page; --metrics-port names the port of the first page, or 0 for none.  Its data lies in
# ./data/node<i>, its log in ./data/node<i>.log.  What is worth seeing is shown here, line by line.
# Ctrl-C stops all nodes cleanly.  A node that ends by itself (kill it, to see what happens) is not
# started again: the line that says so shows how.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

count=${1:-3}
shift || true
options=()
page_port=9701
while [ $# -gt 0 ]; do
    case $1 in
    --metrics-port) page_port=${2:-}; shift ;;
    --metrics-port=*) page_port=${1#*=} ;;
    *) options+=("$1") ;;
    esac
    shift
done
if ! [[ $page_port =~ ^(0|[1-9][0-9]{0,4})$ ]]; then
    echo "cluster.sh: --metrics-port takes a port, or 0" >&2
    exit 2
fi
declare -a pids=()
declare -A names=()
stopping=0
first_seed=""

say() { printf '%(%H:%M:%S)T  %s\n' -1 "$*"; }

# Prints the command line that starts node number $1.
start_line() {
    local seed=""
    [ "$1" -gt 1 ] && seed=" --seed 127.0.0.1:8001"
    [ "$1" = 1 ] && [ -n "$first_seed" ] && seed=" --seed $first_seed"
    echo "build/minidb --node-id node$1 --port $((7000 + $1)) --cluster-port $((8000 + $1))" \
        "--metrics-port $((page_port == 0 ? 0 : page_port + $1 - 1))" \
        "--data-dir ./data/node$1 --log-file ./data/node$1.log$seed"
}

has_data() { compgen -G "data/node$1/meta-[ab]" >/dev/null; }

# An empty first node joins the others if they have data.  If none has, it need not listen for them.
start_nodes() {
    local i
    mkdir -p data
    for ((i = 2; i <= count; i++)); do
        ! has_data 1 && has_data "$i" && first_seed=127.0.0.1:$((8000 + i))
    done
    for ((i = 1; i <= count; i++)); do
        : >>"data/node$i.log"
        # shellcheck disable=SC2046  # The command line has to be split into words.
        MINIDB_FOUND_ANYWAY=yes $(start_line "$i") "${options[@]}" 2>&3 &
        pids+=("$!")
        names[$!]=$i
        [ "$i" = 1 ] && wait_for_first
    done
}

# Waits until the first node is ready.  A node that asks it too early retries only after a second.
wait_for_first() {
    local tries
    for ((tries = 0; tries < 40; tries++)); do
        grep -q event=ready data/node1.log && return
        sleep 0.05
    done
}

# shellcheck disable=SC2317  # A trap calls it.
stop_nodes() {
    stopping=1
    echo
    say "stopping all nodes"
    kill -TERM "${pids[@]}" 2>/dev/null
}

# ── events from the logs ────────────────────────────────────────────────────────────────────

# Sets $value to the field named $1 of the log line in $line.
field() {
    value=""
    if [[ $line =~ [[:space:]]$1=\"([^\"]*)\" || $line =~ [[:space:]]$1=([^[:space:]]*) ]]; then
        value=${BASH_REMATCH[1]}
    fi
}

# Reports the log line in $line, which node $1 wrote, if its event matters to the user.
show_event() {
    field event
    local event=$value
    case $event in
    ready)        field members; say "$1 is ready (members: $value)" ;;
    joining)      field seed; say "$1 asks $value to let it join" ;;
    joined)       field members; say "$1 has joined: a cluster of $value" ;;
    cluster_begun) say "$1 begins a cluster" ;;
    leading)      field partitions; leads[$1]=$value ;;
    groups_changed) field groups; say "$1 has the partitions in groups: $value" ;;
    one_group) # Every node logs this event, and it is shown once.
        [ -n "${has_explained:-}" ] && return
        has_explained=1
        field reason; say "the cluster stays one group, and its spare nodes hold nothing: $value"
        field advice; say "$value" ;;
    node_alive)
        field node
        [ -n "${missed[$1-$value]:-}" ] && say "$1 sees $value again"
        unset "missed[$1-$value]" ;;
    node_suspect) field node; missed[$1-$value]=1; say "$1 has lost sight of $value" ;;
    node_dead)    field node; say "$1 takes $value for dead" ;;
    node_left)    field node; missed[$1-$value]=1; say "$1 has seen $value leave" ;;
    stopped)      say "$1 has stopped" ;;
    leader_changed)
        field group; local group=$value
        field self
        [ "$value" = true ] && [ "$group" = meta ] && say "$1 manages the list of members" ;;
    peer_refused | peer_lost | no_cluster_port) ;;
    *)
        field level
        [[ $value == warn || $value == error ]] && say "$1: ${line#*event=}" ;;
    esac
}

# Prints how many partitions each node leads.  Leadership moves in many small steps, so show_logs
# calls this only when the logs have been quiet for a second.
show_leading() {
    local node
    for node in "${!leads[@]}"; do
        say "$node leads ${leads[$node]} partitions"
    done
    leads=()
}

show_logs() {
    local node="node1" line value status
    declare -A leads=() missed=()
    while true; do
        read -r -t 1 line
        status=$?
        if [ "$status" -gt 128 ]; then
            show_leading
        elif [ "$status" -ne 0 ]; then
            return
        elif [[ $line =~ ^==\>\ data/(node[0-9]+)\.log ]]; then
            node=${BASH_REMATCH[1]}
        elif [ -n "$line" ]; then
            show_event "$node"
        fi
    done
}

# ── main ─────────────────────────────────────────────────────────────────────────────────────────

for ((i = 1; i <= count; i++)); do
    rm -f "data/node$i.log"
done
# The nodes' errors reach the terminal through descriptor 3.  The shell's job messages are dropped.
exec 3>&2 2>/dev/null
# Each node gets a process group of its own, so that Ctrl-C reaches only this script.
set -m
trap stop_nodes INT TERM
start_nodes
show_logs < <(sleep 0.1; exec tail -n +1 -F data/node*.log --pid=$$ 2>/dev/null) &
viewer=$!
say "$count nodes on ports 7001 to $((7000 + count)), data in ./data/node1 ... ; Ctrl-C stops them"
say "talk to any of them:  build/minidb-cli 127.0.0.1 7001   or   redis-cli -p 7001"
if [ "$page_port" != 0 ]; then
    say "the status page:  http://127.0.0.1:$page_port/   (the other nodes use the next ports)"
fi

while [ "${#names[@]}" -gt 0 ]; do
    ended=""
    wait -n -p ended "${!names[@]}"
    status=$?
    if [ -n "${ended:-}" ]; then
        node=${names[$ended]}
        unset "names[$ended]"
        if [ "$stopping" = 0 ]; then
            say "node$node has ended with status $status; again:  $(start_line "$node")"
        fi
    fi
done
sleep 0.3 # The viewer needs a moment to show the last lines.
kill -- "-$viewer" 2>/dev/null
exit $((stopping == 1 ? 0 : 1))

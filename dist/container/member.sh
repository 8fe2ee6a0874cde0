#!/bin/bash
# minidb-member NAME FIRST,SECOND,THIRD [OPTION ...] — runs a node of a cluster whose containers all
# start alike.  NAME is its host name, whose first part becomes its node-id.  The list has the names
# of the cluster's first nodes.
#
# FIRST begins the cluster, and all others join.  But an empty FIRST may also have lost its volume,
# and must not begin a second cluster then.  So it waits until one of the list says that it is a
# member, or all say that they have never been.
set -eu

if [ $# -lt 2 ]; then
    echo "usage: minidb-member NAME FIRST,SECOND,THIRD [OPTION ...]" >&2
    exit 2
fi
name=$1
IFS=, read -ra first_nodes <<<"$2"
shift 2
data=${MINIDB_DATA_DIR:-/data}
joined=$data/joined # of FIRST: this directory did not begin the cluster
port=${MINIDB_CLUSTER_PORT:-8001}
seeds=$(IFS=,; echo "${first_nodes[*]/%/:$port}")

cluster_exists() {
    local other silent said=
    while true; do
        silent=
        for other in "${first_nodes[@]:1}"; do
            case $(minidb-readyz "$other") in
            joining*) ;;
            "") silent+=" $other" ;;
            *) return 0 ;;
            esac
        done
        [ -n "$silent" ] || return 1
        if [ "$silent" != "$said" ]; then
            echo "minidb-member: $data is empty; to learn whether there is a cluster," \
                "waiting for$silent" >&2
            said=$silent
        fi
        sleep 0.5
    done
}

trap 'exit 0' TERM INT # the first process of a container would not hear them
if [ "$name" = "${first_nodes[0]}" ] && [ ! -e "$data/meta-a" ] && [ ! -e "$data/meta-b" ]; then
    rm -f "$joined"
    if cluster_exists; then
        touch "$joined"
    fi
    sync "$data"
fi
options=(--node-id "${name%%.*}" --announce-host "$name" --cluster-port "$port")
# A node that sets its files aside has had a cluster, and may be stopped before it is back in it.
if [ "$name" != "${first_nodes[0]}" ] || [ -e "$joined" ] ||
    compgen -G "$data/aside-*" >/dev/null; then
    options+=(--seed "$seeds")
fi

# /run/pod lasts as long as a pod does.  Kubernetes starts a drained node again, which has to stay
# out then; a new pod with that volume is there because the cluster grows again.
if [ -d /run/pod ] && [ ! -e /run/pod/started ]; then
    touch /run/pod/started
    options+=(--rejoin yes)
fi
exec minidb "${options[@]}" "$@"

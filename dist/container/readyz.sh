#!/bin/bash
# minidb-readyz [HOST] — prints what a node's /readyz says, in an image without an HTTP client.
# Exit status 0: it is ready; 1: it is not; 2: it does not answer.
# It speaks TLS where the environment gives the node a tls-port and no plain one.
set -u

host=${1:-127.0.0.1}
port=${MINIDB_METRICS_PORT:-9121}

exchange() {
    if [ "${MINIDB_PORT:-}" = 0 ] && [ "${MINIDB_TLS_PORT:-0}" != 0 ]; then
        [[ $host != *:* ]] || host="[$host]"
        timeout 2 openssl s_client -quiet -connect "$host:$port" \
            ${MINIDB_TLS_CA_CERT_FILE:+-verify_return_error -partial_chain} \
            ${MINIDB_TLS_CA_CERT_FILE:+-CAfile "$MINIDB_TLS_CA_CERT_FILE"} \
            ${MINIDB_TLS_CLUSTER_NAME:+-verify_hostname "$MINIDB_TLS_CLUSTER_NAME"}
    else
        # shellcheck disable=SC2016 # the inner shell expands them
        timeout 2 bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && cat <&3' "$host" "$port"
    fi
}

answer=$(printf 'GET /readyz HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n' "$host" |
    exchange 2>/dev/null)
case $answer in
HTTP/1.?\ 200*) status=0 ;;
HTTP/1.?\ 503*) status=1 ;;
*) exit 2 ;;
esac
echo "${answer##*$'\n'}"
exit $status

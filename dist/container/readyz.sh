#!/bin/bash
# minidb-readyz [HOST] — prints what a node's /readyz says, in an image without an HTTP client.
# Exit status 0: it is ready; 1: it is not; 2: it does not answer.
set -u

# shellcheck disable=SC2016 # the inner shell expands them
answer=$(timeout 2 bash -c '
    exec 3<>"/dev/tcp/$0/$1" &&
    printf "GET /readyz HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n" "$0" >&3 && cat <&3
    ' "${1:-127.0.0.1}" "${MINIDB_METRICS_PORT:-9121}" 2>/dev/null)
case $answer in
HTTP/1.?\ 200*) status=0 ;;
HTTP/1.?\ 503*) status=1 ;;
*) exit 2 ;;
esac
echo "${answer##*$'\n'}"
exit $status

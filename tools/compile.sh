#!/bin/sh
# compile.sh OBJECT COMMAND ... — runs the compiler, and keeps what it has said in OBJECT.warnings.
# That file exists only for an object that did not compile cleanly.
said=$1.warnings
rm -f "$1"
shift
if [ -t 2 ] && [ "${TERM:-dumb}" != dumb ]; then
    set -- "$@" -fdiagnostics-color
fi
"$@" 2>"$said"
status=$?
if [ -s "$said" ]; then
    cat "$said" >&2
else
    rm -f "$said"
fi
exit $status

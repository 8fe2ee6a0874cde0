#!/bin/bash
# gcov.sh ARGUMENT ... — runs the gcov of the project's GCC, for gcovr.  Debian 12's gcovr does not
# know that a branch which never ran may have a remark, and would leave such branches uncounted.
set -euo pipefail
compiler=$("$(dirname "$0")/../../tools/compiler.sh" name)
"${compiler/gcc/gcov}" "$@"
find . -maxdepth 1 -name '*.gcov' -exec sed -i -E 's/^(branch .* never executed) \(.*\)$/\1/' {} +

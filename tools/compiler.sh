#!/bin/bash
# compiler.sh — which compiler builds minidb, and how a machine gets it.
#
#   compiler.sh name [CC ...]      the command to run: `gcc` means gcc-16, and `clang` means
#                                  clang-22, where those are installed
#   compiler.sh check [CC ...]     fails with one line of advice unless that compiler is new enough
#   compiler.sh install [PREFIX]   installs conda-forge's GCC as PREFIX/bin/gcc-16, with micromamba
set -euo pipefail

gcc_version=16 clang_version=22

name() {
    local word words=()
    for word in "$@"; do
        case $word in
        gcc) ! command -v gcc-$gcc_version >/dev/null || word+=-$gcc_version ;;
        clang) ! command -v clang-$clang_version >/dev/null || word+=-$clang_version ;;
        esac
        words+=("$word")
    done
    echo "${words[*]}"
}

check() {
    local compiler gcc clang found
    read -ra compiler <<<"$(name "$@")"
    found=$("${compiler[@]}" -E -P - 2>/dev/null <<<"__GNUC__ __clang_major__") || true
    read -r gcc clang <<<"${found//$'\n'/ }"
    if [[ $clang = [0-9]* ]]; then
        ((clang < clang_version)) || return 0
        found="is clang $clang, and not $clang_version"
    elif [[ $gcc = [0-9]* ]]; then
        ((gcc < gcc_version)) || return 0
        found="is GCC $gcc"
    else
        found="does not run"
    fi
    echo "minidb needs GCC $gcc_version or later, but $* $found.  Install your system's package" \
        "of GCC $gcc_version.  If it has none, like Debian 12, install micromamba and run" \
        "tools/deps.sh build.  See docs/start/INSTALL.md#the-compiler" >&2
    return 1
}

# conda-forge's GCC is made for conda's own libraries.  This one builds against the system's, and
# its programs need nothing of it when they run, unless they have a sanitizer.
install() {
    local home=$1/lib/gcc-$gcc_version cpu tools specs
    cpu=$(uname -m) tools=$home/bin/$(uname -m)-conda-linux-gnu
    rm -rf "$home" "$home.downloads"
    micromamba create -q -y -r "$home.downloads" -p "$home" --override-channels -c conda-forge \
        "gcc_impl_linux-${cpu/x86_64/64}=$gcc_version" </dev/null
    rm -rf "$home.downloads" "$home"/*/sysroot
    specs=$("$tools-gcc" -print-file-name=specs)
    sed -i 's/%{!static:-rpath /%{fsanitize=*:-rpath /' "$specs"
    printf '\n*multilib:\n.:../lib:%s-linux-gnu ;\n\n' "$cpu" >>"$specs" # Debian's folders
    mkdir -p "$1/bin"
    ln -sf "$tools-gcov" "$1/bin/gcov-$gcc_version"
    printf '#!/bin/sh\nexec %q --sysroot=/ "$@"\n' "$tools-gcc" |
        command install /dev/stdin "$1/bin/gcc-$gcc_version"
}

case ${1:-} in
name | check) "$1" "${2:-gcc}" "${@:3}" ;;
install) install "$(realpath -m "${2:-/usr/local}")" ;;
*)
    echo "usage: tools/compiler.sh name|check [CC ...], or install [PREFIX]" >&2
    exit 2
    ;;
esac

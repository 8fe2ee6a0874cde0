#!/bin/bash
# deps.sh — installs the Debian packages that building (deps.sh build), installing (install),
# packing (deb), testing (test, containers), measuring (bench) or building for arm64 on another
# machine (arm64) needs and that are missing.  With nothing missing it does nothing and needs no
# network.
#
# The one list of what the project needs from outside:
set -euo pipefail
cd "$(dirname "$0")/.."

libraries="libjansson-dev libxxhash-dev libjemalloc-dev libedit-dev libssl-dev liblzf-dev
           liblua5.1-0-dev lua-bitop-dev"
build_packages="gcc make libc6-dev $libraries"
arm64_packages="make gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user"
manual_packages="help2man python3"
deb_packages="help2man python3 debhelper"
sandbox_packages="bubblewrap iproute2 python3-yaml"
# Release 0.3.0, which the tests build from git, needs this as well.
released_packages="lua-cjson-dev"
test_packages="clang clang-format clang-tidy flake8 mypy python3-typeshed shellcheck
               libclang-rt-dev libasan8 libubsan1 libtsan2
               man-db $deb_packages $released_packages
               git openssl strace redis-server redis-tools python3 python3-redis libhiredis-dev
               python3-django-redis python3-channels-redis python3-limits
               php-cli php-redis php-illuminate-queue php-illuminate-redis php-illuminate-events
               php-predis python3-celery python3-rq ruby-sidekiq
               $sandbox_packages"
container_packages="buildah mmdebstrap etcd-server openssl $sandbox_packages"
bench_packages="redis-server redis-tools libhiredis-dev python3 etcd-server"
# Node.js may come from elsewhere: looked for by command.
test_commands="node:nodejs npm:npm"
# Servers that Debian starts when their package is installed.  Ours is not to have them running.
services="redis-server:redis-server etcd-server:etcd"

say() { echo "deps: $*" >&2; }

missing_packages() {
    local name
    for name in "$@"; do
        dpkg-query -W -f '${Status}' "$name" 2>/dev/null | grep -q 'ok installed' || echo "$name"
    done
}

missing_commands() {
    local pair
    for pair in "$@"; do
        command -v "${pair%%:*}" >/dev/null || echo "${pair##*:}"
    done
}

as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    else
        sudo ${CI:+-n} "$@"
    fi
}

install_packages() {
    say "installing:" "$@"
    if ! command -v apt-get >/dev/null; then
        say "apt-get not found: please install these packages (Debian's names) by hand: $*"
        exit 1
    fi
    if [ "$(id -u)" != 0 ] && ! command -v sudo >/dev/null; then
        say "neither root nor sudo: please run  apt-get install $*"
        exit 1
    fi
    local apt="env DEBIAN_FRONTEND=noninteractive apt-get -q"
    apt="$apt -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300"
    as_root $apt update </dev/null >&2 || say "apt-get update failed; trying with what is known"
    as_root $apt install -y --no-install-recommends "$@" </dev/null >&2 || {
        say "could not install: $*"
        exit 1
    }
    stop_services "$@"
}

# Only of packages that were not there before: nobody relies on those.
stop_services() {
    local pair
    for pair in $services; do
        if [ -d /run/systemd/system ] && [[ " $* " == *" ${pair%%:*} "* ]]; then
            say "stopping and disabling the service ${pair##*:}"
            as_root systemctl disable --quiet --now "${pair##*:}" </dev/null >&2 ||
                say "could not: please look at  systemctl status ${pair##*:}"
        fi
    done
}

# Client libraries of Node.js, pinned by tests/e2e/package-lock.json, into build/node.  They ask for
# Node.js 20 and work with Debian's 18.
install_node_modules() {
    local to=build/node
    if cmp -s tests/e2e/package-lock.json $to/installed-lock.json; then
        return
    fi
    say "installing Node.js clients into $to"
    mkdir -p $to
    cp tests/e2e/package.json tests/e2e/package-lock.json $to/
    (cd $to && npm ci --no-audit --no-fund --ignore-scripts --engine-strict=false \
        --loglevel=error </dev/null >&2) || {
        say "npm ci failed in $to"
        exit 1
    }
    cp tests/e2e/package-lock.json $to/installed-lock.json
}

# Debian's libraries for arm64, unpacked in build/foreign: the system's packages stay as they are.
# The C library comes with the cross compiler.
unpack_arm64() {
    local to="$PWD/build/foreign/aarch64" file
    if [ "$(cat "$to/unpacked" 2>/dev/null)" = "$libraries" ]; then
        return
    fi
    say "unpacking libraries for arm64 into build/foreign"
    rm -rf "$to" && mkdir -p "$to"/apt/{lists,archives}/partial && touch "$to/apt/status"
    local apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64
        -o Dir::State="$to/apt" -o Dir::State::status="$to/apt/status" -o Dir::Cache="$to/apt"
        -o Debug::NoLocking=1 -o Acquire::Retries=3 -o APT::Sandbox::User="$(id -un)")
    "${apt[@]}" update </dev/null >&2 || say "apt-get update failed; trying with what is known"
    "${apt[@]}" install -y --download-only --no-install-recommends $libraries </dev/null >&2
    rm -f "$to"/apt/archives/{libc6,libc-dev,libcrypt,linux-libc-dev}*.deb
    for file in "$to"/apt/archives/{lib,lua-}*.deb; do
        dpkg-deb --fsys-tarfile "$file" |
            tar -x -C "$to" --no-same-owner --transform 's,^\./usr/,./,S'
    done
    rm -rf "$to/apt" "$to/share"
    echo "$libraries" >"$to/unpacked"
}

case "${1:-}" in
build) packages="$build_packages" commands="" ;;
test) packages="$build_packages $test_packages" commands="$test_commands" ;;
install) packages="$build_packages $manual_packages" commands="" ;;
deb) packages="$build_packages $deb_packages" commands="" ;;
bench) packages="$build_packages $bench_packages" commands="" ;;
containers) packages="$build_packages $container_packages" commands="" ;;
arm64) packages="$arm64_packages" commands="" ;;
*) echo "usage: tools/deps.sh build|install|deb|test|containers|bench|arm64" >&2; exit 2 ;;
esac
wanted=$(missing_packages $packages; missing_commands $commands)
if [ -n "$wanted" ]; then
    install_packages $wanted
fi
if [ "$1" = test ]; then
    install_node_modules
fi
if [ "$1" = arm64 ]; then
    unpack_arm64
elif [ "$1" = test ] && [ "$(uname -m)" = x86_64 ]; then
    tools/deps.sh arm64 || say "nothing is going to be built for arm64: that test is skipped"
fi

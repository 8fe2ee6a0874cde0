#!/bin/bash
# deps.sh MODE — installs what is missing, and first says what that is.  With nothing missing it
# does nothing and needs no network.  Without apt it only names the packages.
#
# minidb needs GCC 16.  Where apt has none, as in Debian 12, it comes from conda-forge if micromamba
# is installed (compiler.sh).
#
#   build                  GCC 16 and libraries; all other modes but arm64 include these
#   check                  Python
#   install, deb           what writes manual pages, and packages
#   test                   Redis, and its clients for C, Python and Node.js 26
#   coverage               those of test, gcovr, and what earlier releases are built with
#   test-all               also linters, sanitizers, job queues, compilers for musl and arm64
#   ci                     also what tests are skipped without: promtool, chromium, Go, newer peers,
#                          and the frameworks of the guides
#   containers, bench      for `make test-containers` and `make bench`
#   arm64                  to build for arm64 on another machine
#
# The one list of what the project needs from outside:
set -euo pipefail
cd "$(dirname "$0")/.."

# What a user needs is looked for by trying it (libraries.sh), wherever it has come from.
features="
feature     apt-get          dnf                 apk              pacman
libc        libc6-dev        glibc-devel         musl-dev         glibc
ar          binutils         binutils            binutils         binutils
make        make             make                make             make
pkg-config  pkgconf          pkgconf-pkg-config  pkgconf          pkgconf
coreutils   coreutils        coreutils           coreutils        coreutils
cmp         diffutils        diffutils           diffutils        diffutils
jansson     libjansson-dev   jansson-devel       jansson-dev      jansson
xxhash      libxxhash-dev    xxhash-devel        xxhash-dev       xxhash
isal        libisal-dev      isa-l-devel         isa-l-dev        isa-l
ssl         libssl-dev       openssl-devel       openssl-dev      openssl
crypto      libssl-dev       openssl-devel       openssl-dev      openssl
lzf         liblzf-dev       liblzf-devel        liblzf-dev       liblzf
stemmer     libstemmer-dev   libstemmer-devel    libstemmer-dev   libstemmer
utf8proc    libutf8proc-dev  utf8proc-devel      utf8proc-dev     libutf8proc
edit        libedit-dev      libedit-devel       libedit-dev      libedit
lua         liblua5.1-0-dev  compat-lua-devel    lua5.1-dev       lua51
jemalloc    libjemalloc-dev  jemalloc-devel      jemalloc-dev     jemalloc
ucontext    libc6-dev        glibc-devel         libucontext-dev  glibc
python3     python3          python3             python3          python
help2man    help2man         help2man            help2man         help2man"

# What only developers need goes by Debian's names.
arm64_packages=(make pkgconf clang-22 binutils-aarch64-linux-gnu libc6-dev-arm64-cross
                libgcc-12-dev-arm64-cross qemu-user)
deb_packages=(help2man python3 debhelper)
sandbox_packages=(bubblewrap iproute2 python3-yaml)
# The releases that the tests build from git need these as well.
released_packages=(gcc-12 lua-cjson-dev lua-bitop-dev)
# The system's own gcc, of any version, compiles the programs that stand for our users'.
test_packages=(git gcc lld openssl strace iproute2 tzdata python3 redis-server redis-tools
               python3-redis libhiredis-dev)
rest_packages=(clang-22 clang-format-22 clang-tidy-22 libclang-rt-22-dev
               flake8 mypy python3-typeshed shellcheck musl-tools buildah
               man-db "${deb_packages[@]}" "${released_packages[@]}" "${sandbox_packages[@]}"
               python3-django-redis python3-channels-redis python3-limits
               php-cli php-redis php-illuminate-queue php-illuminate-redis php-illuminate-events
               php-predis python3-celery python3-rq ruby-sidekiq redis-redisearch rclone)
ci_packages=(golang-gopkg-redis.v5-dev ruby-railties ruby-activejob php-laravel-framework haproxy
             curl)
container_packages=(buildah mmdebstrap systemd-container etcd-server openssl rclone
                    "${sandbox_packages[@]}" "${released_packages[@]}")
bench_packages=(redis-server redis-tools libhiredis-dev python3 etcd-server
                python3-numpy python3-hnswlib python3-faiss redis-redisearch)
# These may come from elsewhere: looked for by command.
ci_commands=(promtool:prometheus chromium:chromium go:golang-go)
# From conda-forge, since Debian has none as new: the folder in build/peers, and the package.
peers="valkey:valkey-server=9.1 redis:redis-server=8.8 rclone:rclone=1.73
       actionlint:actionlint=1.7"
# Servers that Debian starts when their package is installed.  Ours is not to have them running.
services="redis-server:redis-server etcd-server:etcd prometheus:prometheus haproxy:haproxy"

say() { echo "deps: $*" >&2; }

has() { command -v "$1" >/dev/null; }

# Of the build, and of these commands.
missing_features() {
    local name
    echo 'int main(void) { return 0; }' | $CC -x c - -o /dev/null 2>/dev/null || echo libc
    [[ $(ln --help 2>&1) = *--relative* ]] || echo coreutils
    has "${PKG_CONFIG:-pkg-config}" || echo pkg-config
    for name in make cmp ar "$@"; do
        has "$name" || echo "${name##*/}"
    done
    tools/libraries.sh missing
}

packages_of() { # MANAGER FEATURE...
    local row column
    while read -ra row; do
        if [ "${row[0]:-}" = feature ]; then
            for column in "${!row[@]}"; do
                [ "${row[column]}" != "$1" ] || break
            done
        elif [[ " ${*:2} " = *" ${row[0]:-none} "* ]]; then
            echo "${row[column]//,/$'\n'}"
        fi
    done <<<"$features" | sort -u
}

# For this machine's package manager, or else for each.
name_packages() { # FEATURE...
    local ways=("apt-get install" "dnf install" "apk add" "pacman -S") way names
    for way in "${ways[@]}"; do
        if has "${way% *}"; then
            ways=("$way")
        fi
    done
    say "missing: $*.  Please run, as root:"
    for way in "${ways[@]}"; do
        mapfile -t names < <(packages_of "${way% *}" "$@")
        echo "    $way ${names[*]}" >&2
    done
}

missing_packages() {
    local name
    for name in "$@"; do
        dpkg-query -W -f '${Status}' "$name" 2>/dev/null | grep -q 'ok installed' || echo "$name"
    done
}

missing_commands() {
    local pair
    for pair in "$@"; do
        has "${pair%%:*}" || echo "${pair##*:}"
    done
}

as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    else
        sudo ${CI:+-n} "$@"
    fi
}

can_be_root() { [ "$(id -u)" = 0 ] || has sudo; }

apt_get() {
    as_root env DEBIAN_FRONTEND=noninteractive apt-get -q -o Acquire::Retries=3 \
        -o DPkg::Lock::Timeout=300 "$@" </dev/null >&2
}

install_packages() {
    say "installing:" "$@"
    if ! can_be_root; then
        say "neither root nor sudo: please run  apt-get install $*"
        exit 1
    fi
    apt_get update || say "apt-get update failed; trying with what is known"
    apt_get install -y --no-install-recommends "$@" || {
        say "could not install: $*"
        exit 1
    }
    stop_services "$@"
}

# Only of packages that were not there before: nobody relies on those.
stop_services() {
    local pair
    for pair in $services; do
        [[ " $* " == *" ${pair%%:*} "* ]] || continue
        say "stopping and disabling the service ${pair##*:}"
        if [ -d /run/systemd/system ]; then
            as_root systemctl disable --quiet --now "${pair##*:}"
        else
            as_root invoke-rc.d --quiet "${pair##*:}" stop &&
                as_root update-rc.d "${pair##*:}" disable
        fi </dev/null >&2 || say "could not: please look at the service ${pair##*:}"
    done
}

# A compiler that the user has chosen is only checked.  Sets CC to the command.
provide_compiler() {
    local compiler
    read -ra compiler <<<"${CC:-gcc}"
    if [ "${compiler[*]}" = gcc ] && ! tools/compiler.sh check 2>/dev/null; then
        # A fresh container has no list of packages yet.  Nobody is asked for a password to look.
        if has apt-cache && [ "$(id -u)" = 0 ]; then
            apt_get -q update || true
        fi
        if apt-cache show gcc-16 >/dev/null 2>&1; then
            install_packages gcc-16
        elif has micromamba && ! can_be_root; then
            say "minidb needs GCC 16, and there is neither root nor sudo: please run " \
                "tools/compiler.sh install ~/.local  and put ~/.local/bin on the PATH"
            exit 1
        elif has micromamba; then
            say "installing GCC 16 from conda-forge as /usr/local/bin/gcc-16"
            as_root env PATH="$PATH" tools/compiler.sh install
        fi
    fi
    tools/compiler.sh check "${compiler[@]}"
    CC=$(tools/compiler.sh name "${compiler[@]}")
    export CC
}

# Debian's is too old.
require_node() {
    local version
    version=$(node -p 'parseInt(process.versions.node)') || true
    if ((${version:-0} < 26)) || ! has npm; then
        say "the tests need Node.js 26 or later with npm on the PATH, and found ${version:-none}." \
            " Get it from nodejs.org, or by  micromamba create -p DIR -c conda-forge nodejs=26"
        exit 1
    fi
}

# Client libraries of Node.js, pinned by tests/e2e/package-lock.json, into build/node.
install_node_modules() {
    local to=build/node
    if cmp -s tests/e2e/package-lock.json $to/installed-lock.json; then
        return
    fi
    say "installing Node.js clients into $to: those of tests/e2e/package.json"
    mkdir -p $to
    cp tests/e2e/package.json tests/e2e/package-lock.json $to/
    (cd $to && npm ci --no-audit --no-fund --ignore-scripts --loglevel=error </dev/null >&2) || {
        say "npm ci failed in $to"
        exit 1
    }
    cp tests/e2e/package-lock.json $to/installed-lock.json
}

# Debian's libraries for arm64, unpacked in build/foreign: the system's packages stay as they are.
# The C library is among `arm64_packages`.
unpack_arm64() {
    local to="$PWD/build/foreign/aarch64" file libraries
    mapfile -t libraries < <(
        packages_of apt-get jansson xxhash isal ssl lzf stemmer utf8proc edit lua jemalloc)
    if [ "$(cat "$to/unpacked" 2>/dev/null)" = "${libraries[*]}" ]; then
        return
    fi
    say "unpacking libraries for arm64 into build/foreign: ${libraries[*]}"
    rm -rf "$to" && mkdir -p "$to"/apt/{lists,archives}/partial && touch "$to/apt/status"
    local apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64
        -o Dir::State="$to/apt" -o Dir::State::status="$to/apt/status" -o Dir::Cache="$to/apt"
        -o Debug::NoLocking=1 -o Acquire::Retries=3 -o APT::Sandbox::User="$(id -un)")
    "${apt[@]}" update </dev/null >&2 || say "apt-get update failed; trying with what is known"
    "${apt[@]}" install -y --download-only --no-install-recommends "${libraries[@]}" </dev/null >&2
    rm -f "$to"/apt/archives/{libc6,libc-dev,libcrypt,linux-libc-dev}*.deb
    for file in "$to"/apt/archives/lib*.deb; do
        dpkg-deb --fsys-tarfile "$file" |
            tar -x -C "$to" --no-same-owner --transform 's,^\./usr/,./,S'
    done
    rm -rf "${to:?}"/{apt,share,usr}
    ln -s . "$to/usr" # pkg-config takes the folder for a root
    echo "${libraries[*]}" >"$to/unpacked"
}

install_peers() {
    local pair to package
    for pair in $peers; do
        to=build/peers/${pair%%:*} package=${pair##*:}
        if [[ v$("$to/bin/${package%=*}" --version 2>/dev/null) = *[=v]"${package#*=}."* ]]; then
            continue
        elif ! has micromamba; then
            say "no micromamba, so no $package: the tests that need it are skipped"
            continue
        fi
        say "installing $package from conda-forge into $to"
        rm -rf "$to"
        micromamba create -q -y -p "$PWD/$to" --override-channels -c conda-forge "$package" \
            </dev/null >&2 || {
            say "could not install $package"
            exit 1
        }
    done
}

mode=${1:-} tools=("${PYTHON:-/usr/bin/python3}") packages=() commands=()
case $mode in
build) tools=() ;;
check) ;;
install) tools+=(help2man) ;;
deb) packages=("${deb_packages[@]}") ;;
test) packages=("${test_packages[@]}") ;;
coverage) packages=("${test_packages[@]}" "${released_packages[@]}" gcovr) ;;
test-all) packages=("${test_packages[@]}" "${rest_packages[@]}") ;;
ci)
    packages=("${test_packages[@]}" "${rest_packages[@]}" "${ci_packages[@]}")
    commands=("${ci_commands[@]}")
    ;;
bench) packages=("${bench_packages[@]}") ;;
containers) packages=("${container_packages[@]}") ;;
arm64) packages=("${arm64_packages[@]}") ;;
*)
    echo "usage: tools/deps.sh" \
        "build|check|install|deb|test|coverage|test-all|ci|containers|bench|arm64" >&2
    exit 2
    ;;
esac

[ "$mode" = arm64 ] || provide_compiler
case $mode in test | coverage | test-all | ci) require_node ;; esac
mapfile -t lacking < <([ "$mode" = arm64 ] || missing_features "${tools[@]}")
if has apt-get && has dpkg-query; then
    mapfile -t -O ${#packages[@]} packages < <(packages_of apt-get "${lacking[@]}")
    mapfile -t wanted < <({
        missing_packages "${packages[@]}"
        missing_commands "${commands[@]}"
    } | sort -u)
    [ -z "${wanted[*]}" ] || install_packages "${wanted[@]}"
    [ -z "${lacking[*]}" ] || mapfile -t lacking < <(missing_features "${tools[@]}")
    if [ -n "${lacking[*]}" ]; then
        say "installed, but too old or not found with these settings: ${lacking[*]}"
        exit 1
    fi
elif [ -n "${lacking[*]}" ]; then
    name_packages "${lacking[@]}"
    exit 1
elif [ -n "${packages[*]}" ]; then
    mapfile -t -O ${#packages[@]} packages < <(missing_commands "${commands[@]}")
    say "without apt these are not looked for (Debian's names): ${packages[*]}"
    [ "$mode" != arm64 ] || exit 1
fi

case $mode in
arm64) unpack_arm64 ;;
test | coverage) install_node_modules ;;
test-all | ci)
    install_node_modules
    if [ "$(uname -m)" = x86_64 ]; then
        tools/deps.sh arm64 || say "nothing is going to be built for arm64: that test is skipped"
    fi
    [ "$mode" = test-all ] || install_peers
    ;;
esac

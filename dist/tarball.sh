#!/bin/bash
# tarball.sh FOLDER TIME [FILE ...] — packs FOLDER, whose bin/ has the programs, as FOLDER.tar.gz
# with a checksum.  It adds the libraries that the programs load, but for the C library, and the
# licences of those and of each FILE that is compiled in.  All files get TIME, seconds since 1970.
set -euo pipefail
export LC_ALL=C

folder=$1 time=$2
shift 2

fail() {
    echo "tarball: $*" >&2
    exit 1
}

# Sets `package` to the name and version of what has installed a file, and `texts` to its licences.
find_origin() {
    local file name
    file=$(realpath "$1")
    package=${1##*/} texts=()
    if [ -f "${LICENSES:-/nonexistent}/$package" ]; then
        texts=("$LICENSES/$package")
    elif name=$(dpkg-query -S "$file" || dpkg-query -S "${file#/usr}"); then
        package=$(dpkg-query -W -f '${Package}_${Version}' "${name%%: *}")
        texts=("/usr/share/doc/${name%%:*}/copyright")
        mapfile -t -O 1 texts < <(
            grep -o '/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' "${texts[0]}" | sort -u)
    elif name=$(rpm -qf "$file"); then
        package=$name
        mapfile -t texts < <(rpm -qL "$name")
    fi 2>/dev/null
    [ -f "${texts[0]:-}" ] ||
        fail "no licence is known of $1: put it into DIR/${1##*/}, and add LICENSES=DIR"
}

add_licence() {
    find_origin "$1"
    install -D -m 644 -t "$folder/licenses/${package//:/_}" "${texts[@]}"
}

loaded=$(ldd "$folder"/bin/*)
while read -r name path; do
    case $name in
    libc.* | libm.so* | libpthread.so* | libdl.so* | librt.so* | *ld-linux*) continue ;;
    esac
    [ -f "$path" ] || fail "$name is not found"
    install -D -m 644 "$path" "$folder/lib/$name"
    add_licence "$path"
done < <(awk '$2 == "=>" { print $1, $3 }' <<<"$loaded" | sort -u)
for file in "$@"; do
    add_licence "$file"
done

glibc=$(objdump -p "$folder"/{bin,lib}/* | sed -n 's/.* GLIBC_\([0-9]\)/\1/p' | sort -V | tail -1)
needs=${glibc:+glibc $glibc or later}
name=${folder##*/}
install "$(dirname "$0")/offsite.sh" "$folder/bin/minidb-offsite"
cat >"$folder/README" <<END
$name runs where it is unpacked.  It needs ${needs:-musl}.

    bin/minidb --data-dir ./data
    bin/minidb-cli

The manual begins at doc/README.md.  licenses/ has the licences and the versions of the libraries.
END

cd "$folder/.."
tar -c --sort=name --owner=0 --group=0 --numeric-owner --mode=go=rX --mtime="@$time" "$name" |
    gzip -n >"$name.tar.gz"
sha256sum "$name.tar.gz" >"$name.tar.gz.sha256"
echo "$folder.tar.gz needs ${needs:-musl}"

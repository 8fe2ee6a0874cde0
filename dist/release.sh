#!/bin/bash
# release.sh NAME BUILD — builds all files of a release in build/publish, with their checksums.
#
# The programs are built from the tarball of the sources.  So that tarball is known to be complete,
# and no old object or untracked file gets into them.  The packages, the tarball and the image then
# have to run in a clean Debian 12.  A run that fails leaves no build/publish.
set -euo pipefail
export LC_ALL=C
cd "$(dirname "$0")/.."

name=$1 build=$2 work=build/publish.new

fail() {
    echo "release: $*" >&2
    exit 1
}

rm -rf build/publish $work
[ -e .git ] || fail "this is no git checkout; here, use make deb and make dist"
git diff --quiet HEAD -- || fail "a release is built from a commit; commit or stash your changes"

mkdir -p $work
git archive --prefix="$name/" --output="$work/$name.tar.gz" HEAD
tar -xmf "$work/$name.tar.gz" -C $work
# The make that has started this script passes on its variables, but cannot share its jobs.
MAKEFLAGS=$(sed -E 's/ --jobserver-[^ ]*//' <<<"${MAKEFLAGS:-}")
for target in deb dist; do
    make --no-print-directory -C "$work/$name" $target
    # Those targets fall back to a plain build, which a release must not do unasked.
    [ "$build" != pgo ] || [ -f "$work/$name/build/pgo/trained" ] ||
        fail "the profile-guided build has failed; BUILD=release goes without it"
done
mv "$work/$name"/build/{deb/*.deb,dist/*.tar.gz} $work
make --no-print-directory -C "$work/$name" try-release FILES=..
rm -rf "${work:?}/$name"

sums=$(cd $work && sha256sum -- *)
echo "$sums" >$work/SHA256SUMS
mv $work build/publish
ls build/publish/*

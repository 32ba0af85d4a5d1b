#!/bin/sh
# Builds kvserver with all bugs into $WORK. Prints that folder.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=0.9.25
checksum=a97014fb78acb77be3a40ac2da305f6dd3a6b243f3a908ace87d29b3972eaafd
archive=openraft-$version.crate
mkdir -p "${WORK:=${TMPDIR:-/tmp}/history}"
cd "$WORK"

fetch() {
    cargo info "openraft@$version"
    set -- "${CARGO_HOME:-$HOME/.cargo}"/registry/cache/*/$archive
    cp "$1" .
}

build() {
    [ -e $archive ] || fetch
    echo "$checksum  $archive" | sha256sum --check
    rm -rf openraft server/src
    mkdir -p openraft server
    tar -xf $archive -C openraft --strip-components=1
    cp "$here/defect.rs" openraft/src
    python3 "$here/edit.py" openraft/src
    cp -R "$here"/server/Cargo.* "$here/server/src" server
    (cd server && cargo build --release --locked --target-dir target)
    install server/target/release/kvserver .
}

inputs=$(cd "$here" && cat build.sh edit.py defect.rs ./*.edits server/Cargo.* server/src/* | sha256sum)
if [ "$inputs" != "$(cat built 2> /dev/null)" ]; then
    echo "Building. If this fails, see $PWD/build.log." >&2
    build > build.log 2>&1
    echo "$inputs" > built
fi
pwd

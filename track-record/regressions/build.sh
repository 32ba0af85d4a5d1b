#!/bin/sh
# Builds ovsdb-server with all regressions, and ovsdb-tool, into $WORK. Prints that folder.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=3.5.0
checksum=48dc907a3b11cf1a47ac1b8dc35c10acf7757ab9b67427246ce077788cce6ef0
archive=openvswitch_$version.orig.tar.xz
tree=openvswitch-$version
mkdir -p "${WORK:=${TMPDIR:-/tmp}/regressions}"
cd "$WORK"

# Uses the host's Debian mirror with private lists, so that the host's lists stay unchanged.
fetch() {
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    : "${mirror:?No Debian mirror is known. Run apt-get update.}"
    mkdir -p apt/lists/partial
    keys=/usr/share/keyrings/debian-archive-keyring.gpg
    echo "deb-src [signed-by=$keys] $mirror trixie main" > apt/sources.list
    set -- -o "Dir::Etc::SourceList=$PWD/apt/sources.list" -o Dir::Etc::SourceParts=- \
        -o "Dir::State::Lists=$PWD/apt/lists" -o "Dir::Cache=$PWD/apt"
    apt-get "$@" update
    apt-get "$@" source --download-only openvswitch
}

edit() {
    tar -xOf $archive "$tree/$1" | awk -v file="$1" '
        is_source { printf "%s%s\n", inserted[FNR], $0; next }
        FNR == 1 { line = 0 }
        $1 == "@" { line = $2 == file ? $3 : 0; next }
        line { inserted[line] = inserted[line] $0 "\n" }
    ' "$here"/*.edits is_source=1 - > "$tree/$1"
}

build() {
    [ -e $archive ] || fetch
    echo "$checksum  $archive" | sha256sum --check
    if [ ! -e $tree/Makefile ]; then
        tar -xf $archive
        (cd $tree && ./configure --disable-ssl --disable-libcapng --disable-afxdp CFLAGS=-O1)
    fi
    cp "$here/regression.h" $tree/ovsdb
    # The list keeps files of earlier builds, so that a deleted edit is undone.
    awk '$1 == "@" { print $2 }' "$here"/*.edits >> edited
    for file in $(sort -u edited); do edit "$file"; done
    # With -o, make does not ask for Automake to renew the Makefile.
    echo 'generated: $(BUILT_SOURCES)' | make -C $tree -o Makefile -f Makefile -f - generated
    make -C $tree -o Makefile -j "$(nproc)" ovsdb/ovsdb-server ovsdb/ovsdb-tool
    install $tree/ovsdb/ovsdb-server $tree/ovsdb/ovsdb-tool .
}

inputs=$(cat "$here/build.sh" "$here/regression.h" "$here"/*.edits | sha256sum)
if [ "$inputs" != "$(cat built 2> /dev/null)" ]; then
    echo "Building. If this fails, see $PWD/build.log." >&2
    build > build.log 2>&1
    echo "$inputs" > built
fi
pwd

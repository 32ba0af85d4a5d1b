#!/bin/sh
# Shows that clustered OVSDB continues after a failed sync during its start. Linux can drop the data
# of such a sync, so the script zeroes it. The next start then discards all later commits.
# It needs strace and the ovsdb-* programs.
set -eu
cd "$(mktemp -d)"
trap '[ ! -e pid ] || stop; rm -r "$PWD"' EXIT
start() {
    "$@" sh -c 'echo $$ >pid; exec ovsdb-server --remote="punix:$PWD/socket" --unixctl=none \
        -vsyslog:off db' 2>log &
    ovsdb-client -voff --timeout 10 wait "unix:$PWD/socket" test connected
}
stop() {
    kill -9 "$(cat pid)" || true
    rm pid
    wait
}
ask() { ovsdb-client --timeout 10 transact "unix:$PWD/socket" "[\"test\",{\"table\":\"rows\",$1}]"; }
insert() { ask "\"op\":\"insert\",\"row\":{\"text\":\"$(printf "%0$1d" 0)\"}"; }
room() { echo $((4096 - $(stat -c %s db) % 4096)); }
check() {
    start
    echo "$1: $(ask '"op":"select","where":[]' | grep -o _uuid | wc -l) rows"
    stop
}
echo '{"name":"test","tables":{"rows":{"columns":{"text":{"type":"string"}}}}}' >schema
ovsdb-tool create-cluster db schema "unix:$PWD/raft"
ovsdb-server --version

# The file must end just before a page does, so that no later commit makes this page dirty again.
start
insert 1000 >/dev/null
before=$(room)
insert 1000 >/dev/null
insert $((2 * $(room) - before + 1000 + 8192 - 50)) >/dev/null
stop
size=$(stat -c %s db) lost=$(room)

start strace -f -o calls -P "$PWD/db" -e trace=write,fsync -e inject=fsync:error=EIO:when=1
for row in 4 5 6; do echo "Row $row: $(insert 1)"; done
stop
grep -B 5 -A 3 INJECTED calls
check "With the data of the failed sync"
dd if=/dev/zero of=db bs=1 seek="$size" count="$lost" conv=notrunc status=none
check "Without its first $lost bytes"

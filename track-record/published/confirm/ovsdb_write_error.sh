#!/bin/sh
# Shows that a majority of OVSDB stops serving after one failed write of a follower. A limit on the
# size of files lets the write fail. The limit is lifted, and then the leader needs this server.
# It needs prlimit and the ovsdb-* programs. The argument names the write:
#
#   snapshot  The follower stays behind until it is restarted.
#   log       The follower keeps confirming entries. After its restart, the two take no write.
#   none      No write fails, so each question is answered with yes.
set -eu
failing=${1:-snapshot}
cd "$(mktemp -d)"
trap 'for pid in *.pid; do kill -9 "$(cat "$pid")" || true; done; rm -r "$PWD"' EXIT
trap '' XFSZ
start() {
    prlimit --fsize="${2:-unlimited}": ovsdb-server --remote="punix:$PWD/$1.socket" \
        --unixctl="$PWD/$1.control" --pidfile="$PWD/$1.pid" -vsyslog:off "$1.db" 2>&1 |
        cat >>"$1.log" &
}
stop() {
    kill -9 "$(cat "$1.pid")"
    rm "$1.pid"
}
await() { ovsdb-client -voff --timeout 30 wait "unix:$PWD/$1.socket" test connected; }
insert() {
    row="{\"op\":\"insert\",\"table\":\"rows\",\"row\":{\"text\":\"$(printf "%0$1d" 0)\"}}"
    servers="unix:$PWD/a.socket,unix:$PWD/b.socket,unix:$PWD/c.socket"
    (ovsdb-client --timeout 5 transact "$servers" "[\"test\",$row]" | grep -q uuid) 2>/dev/null
}
serves() {
    until=$(($(date +%s) + 60))
    while [ "$(date +%s)" -lt $until ]; do
        if insert 1; then echo yes && return; fi
        sleep 1
    done
    echo no
}
limit() { prlimit --pid "$(cat c.pid)" --fsize="$1":; }
role() { ovs-appctl -t "$PWD/$1.control" cluster/status test | sed -n 's/^Role: //p'; }

ovsdb-server --version
echo '{"name":"test","tables":{"rows":{"columns":{"text":{"type":"string"}}}}}' >schema
ovsdb-tool create-cluster a.db schema "unix:$PWD/a.raft"
start a && await a
for node in b c; do
    ovsdb-tool join-cluster $node.db test "unix:$PWD/$node.raft" "unix:$PWD/a.raft"
    start $node && await $node
done

stop c
insert 100000
for node in a b; do ovs-appctl -t "$PWD/$node.control" ovsdb-server/compact; done
echo "The other two servers take a write: $(serves)"
if [ "$failing" = snapshot ]; then start c 50000; else start c; fi
sleep 10
if [ "$failing" = log ]; then limit 0; fi
echo "The cluster takes a write: $(serves)"
sleep 1
limit unlimited
grep 'File too large' c.log || true
for node in a b; do
    if [ "$(role $node)" = follower ]; then stop $node; fi
done
echo "The leader and the follower take a write within 60 s: $(serves)"
echo "The follower still runs, as a $(role c)."
stop c
start c
echo "They take a write within 60 s after its restart: $(serves)"

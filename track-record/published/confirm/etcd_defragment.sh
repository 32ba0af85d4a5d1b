#!/bin/sh
# Shows that etcd does not sync the rename that ends a defragmentation, and that it does not start
# if a power loss undoes this rename but keeps a later snapshot. POSIX allows this state, but a file
# system that commits all changes of folders in order, such as ext4, does not produce it.
# Needs etcd, etcdctl and strace. It runs in a network namespace of its own.
set -eu
[ "${1:-}" = inside ] || exec unshare -rn sh "$0" inside
ip link set lo up
cd "$(mktemp -d)"
trap '[ ! -e pid ] || stop; rm -r "$PWD"' EXIT
start() {
    "$@" sh -c 'echo $$ >pid; exec etcd --data-dir data --snapshot-count 5' >log 2>&1 &
}
stop() {
    kill -9 "$(cat pid)" 2>/dev/null || true
    rm pid
    wait
}
ask() { etcdctl --endpoints 127.0.0.1:2379 --command-timeout 20s "$@" 2>/dev/null; }
check() {
    start
    echo "$1: $(ask get key --print-value-only || grep -m 1 '^panic' log)"
    stop
}

start strace -f --seccomp-bpf -y -e 'trace=/sync|rename' -o calls
ask put key 0 >/dev/null
ln data/member/snap/db replaced
ask defrag
for value in $(seq 12); do ask put key "$value" >/dev/null; done
sleep 1 # Old versions answer before they write their log.
stop
sed -n '/rename.*db\.tmp/,$p' calls >later
echo "Syncs after the rename: $(grep -c '\.snap>' later) of snapshots, $(grep -c '/snap>' later) of their folder"
cp -r data crashed
check "With the rename"

rm -r data
mv crashed data
mv data/member/snap/db "$(sed -n '1s/[^"]*"\([^"]*\)".*/\1/p' later)"
mv replaced data/member/snap/db
check "Without the rename"

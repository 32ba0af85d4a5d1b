#!/bin/sh
# Shows that a member of etcd silently lacks acknowledged writes if a power loss undoes the rename
# of a received snapshot to member/snap/db. etcd does not sync this rename. It then syncs the
# snapshot's index into the replaced database, so the next start takes that one for current.
# The snapshot's file stays, unlike in report #22340. POSIX allows this state. We have not tried to
# produce it on a real file system.
# With the argument "later", the member first takes a snapshot of its own. It then never starts.
# Needs etcd, etcdctl and strace. It runs in a network namespace of its own.
set -eu
[ "${1:-}" = inside ] || exec unshare -rn sh "$0" inside "$@"
ip link set lo up
cd "$(mktemp -d)"
trap 'stop 1 2 3; wait; rm -r "$PWD"' EXIT
start() {
    node=$1 peer=http://127.0.0.$1:2380 client=http://127.0.0.$1:2379
    shift
    "$@" sh -c 'echo $$ >$0; exec "$@"' "pid$node" etcd --name "$node" --data-dir "data$node" \
        --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
        --listen-client-urls "$client" --advertise-client-urls "$client" --snapshot-count 20 \
        --initial-cluster 1=http://127.0.0.1:2380,2=http://127.0.0.2:2380,3=http://127.0.0.3:2380 \
        >"log$node" 2>&1 &
}
stop() {
    sleep 1 # The database commits in the background.
    for node; do
        [ ! -e "pid$node" ] || kill -9 "$(cat "pid$node")" 2>/dev/null || true
        rm -f "pid$node"
    done
    sleep 1
}
ask() {
    endpoint=127.0.0.$1:2379
    shift
    for _ in 1 2 3 4 5; do etcdctl --endpoints "$endpoint" "$@" 2>/dev/null && return; sleep 1; done
    echo "no answer"
    return 1
}
value() { ask "$1" get key --print-value-only; }
check() {
    start 3
    echo "$1, linearizable reads at the three members return: $(value 1) $(value 2) $(value 3)"
    stop 3
}

etcd --version | head -1
start 1 && start 2 && start 3
ask 3 put key old >/dev/null
stop 3
ask 1 put key new >/dev/null
for number in $(seq 30); do ask 1 put other "$number" >/dev/null; done
stop 1 2 # After a restart, the leader has no entries from before its snapshot.
start 1 && start 2
value 1 >/dev/null

ln data3/member/snap/db replaced
start 3 strace -f --seccomp-bpf -y -e 'trace=/sync|rename' -o calls
value 3 >/dev/null
[ "${2:-}" != later ] || for number in $(seq 30); do ask 3 put other "$number" >/dev/null; done
stop 3
sed -n '/rename.*snap\/db"/,$p' calls >later
echo "Syncs after the rename: $(grep -c 'snap/db.*deleted' later) of the replaced database," \
    "$(grep -c '/snap>' later) of its folder"
check "With the rename"

mv data3/member/snap/db "$(sed -n '1s/[^"]*"\([^"]*\)".*/\1/p' later)"
mv replaced data3/member/snap/db
check "Without the rename"
grep '^panic' log3 || true

#!/bin/sh
# Shows two ways in which an interrupted first start keeps etcd 3.5.30 from serving.
# Needs etcd, strace and curl. It runs in a network namespace of its own.
set -eu
[ "${1:-}" = inside ] || exec unshare -rn sh "$0" inside
ip link set lo up
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
start() {
    timeout -s KILL 15 etcd --data-dir "$1" 2>&1 | grep '^panic' &
    echo "$1: $(curl -s -m 12 --retry 1 --retry-connrefused --noproxy '*' 127.0.0.1:2379/health || echo no answer)"
    wait
}
start undisturbed

# A limit on the size of files cuts the first write, as a crash or a full disk can.
prlimit --fsize=4096 etcd --data-dir cut >/dev/null 2>&1 || true
start cut

# This kill comes after the log has got its name, and before its first entry.
timeout 15 strace -f -P "$PWD/killed/member/wal/0000000000000000-0000000000000000.wal" \
    -e trace=write -e inject=write:error=EIO:signal=KILL etcd --data-dir killed >/dev/null 2>&1 || true
start killed

#!/bin/sh
# Shows that an OVSDB server never starts again if it is killed while it joins a cluster. It stores
# the leader's snapshot, whose members do not include it yet. The script kills a new server at each
# of its first syncs in turn. It needs strace and the ovsdb-* programs.
set -eu
cd "$(mktemp -d)"
leader=
trap '[ -z "$leader" ] || kill "$leader"; rm -r "$PWD"' EXIT
server="ovsdb-server --unixctl=none -vsyslog:off"
echo '{"name":"test","tables":{"rows":{"columns":{"text":{"type":"string"}}}}}' >schema
ovsdb-server --version

for sync in 1 2 3 4; do
    rm -f a.* b.*
    ovsdb-tool create-cluster a.db schema "unix:$PWD/a.raft"
    ovsdb-tool join-cluster b.db test "unix:$PWD/b.raft" "unix:$PWD/a.raft"
    $server --remote="punix:$PWD/a.socket" a.db 2>a.log &
    leader=$!
    ovsdb-client -voff --timeout 10 wait "unix:$PWD/a.socket" test connected
    (strace -f -o calls -e trace=fsync -e "inject=fsync:signal=KILL:when=$sync" \
        timeout 5 $server b.db || true) 2>b.log
    grep -q SIGKILL calls || break
    timeout 2 $server b.db 2>b.log && code=0 || code=$?
    [ "$code" = 124 ] && result="it runs" || result=$(grep -m 1 -o 'ovsdb error.*' b.log)
    echo "Restart after a kill at sync $sync: $result"
    kill "$leader"
    wait
    leader=
done

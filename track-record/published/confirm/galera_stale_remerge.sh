# MariaDB Galera 10.11.19 (Galera 4.23) continues from an outdated node, and loses committed rows.
# Promise: a commit of the primary component survives, and pc.recovery (on by default) restores that
# component after a crash (https://github.com/mariadb-corporation/galera/issues/65).
# Cause: the restored component numbers its configurations from 0 again. When all nodes merge after
# a loss of quorum, the highest number wins, even if its node has fewer transactions.
# Run: sh galera_stale_remerge.sh [control]. The exit code is 0 if rows are lost.
# The control has the same pauses, but no crash.

# As root, rsync could not write the files of a state transfer.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
folder=$(mktemp -d)
trap 'kill -KILL $(cat "$folder"/*.pid) 2>/dev/null; wait; rm -r "$folder"' EXIT
trap 'tail "$folder"/*.log; exit 2' INT TERM
sql() { timeout 20 mariadb --no-defaults -S "$folder/$1/socket" -Nse "$2" test; }
signal() { kill "-$1" "$(cat "$folder/$2.pid")"; }
insert() { for k in $(seq "$1" "$2"); do sql 2 "INSERT INTO t VALUES ($k)" || exit 2; done; }
count() { sql "$1" 'SET wsrep_sync_wait = 1; SELECT COUNT(*) FROM t'; }

# await NODE STATUS_VARIABLE VALUE
await() {
    for _ in $(seq 90); do
        [ "$(sql "$1" "SHOW STATUS LIKE 'wsrep_$2'" 2>/dev/null | cut -f2)" = "$3" ] && return
        sleep 1
    done
    echo "Node $1 did not reach wsrep_$2 = $3."
    tail "$folder"/*.log
    exit 2
}

# start NODE [OPTION]. Like MariaDB's systemd unit, this recovers the position from InnoDB first.
start() {
    server="mariadbd --no-defaults --datadir=$folder/$1 --socket=socket --skip-grant-tables
        --bind-address=127.0.0.1 --port=2331$1 --innodb-log-file-size=8M"
    galera="--binlog-format=row --innodb-autoinc-lock-mode=2 --wsrep-on --skip-name-resolve
        --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-node-address=127.0.0.1:246${1}0
        --wsrep-provider-options=gcache.size=16M;gmcast.listen_addr=tcp://127.0.0.1:246${1}0
        --wsrep-sst-receive-address=127.0.0.1:246${1}5
        --wsrep-cluster-address=gcomm://127.0.0.1:24610,127.0.0.1:24620,127.0.0.1:24630"
    position=''
    if mkdir "$folder/$1" 2>/dev/null; then
        printf 'CREATE DATABASE %s;\n' mysql test | $server --bootstrap 2>"$folder/$1.log"
    else
        position=$($server $galera --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: //p')
    fi
    $server $galera ${position:+--wsrep-start-position=$position} $2 2>>"$folder/$1.log" &
    echo $! >"$folder/$1.pid"
}
crash() { signal KILL "$1" 2>/dev/null; wait "$(cat "$folder/$1.pid")" 2>/dev/null; }

start 1 --wsrep-new-cluster; await 1 local_state_comment Synced
for n in 2 3; do start $n; await $n local_state_comment Synced; done
sql 2 'CREATE TABLE t (k INT PRIMARY KEY) ENGINE=InnoDB'
insert 1 10
echo "Before the pause, node 1 has $(count 1) rows."

signal STOP 1; await 2 cluster_size 2
insert 11 20
if [ "$1" != control ]; then
    count 3 >/dev/null
    signal STOP 2; signal STOP 3 # Neither node may see the other fail.
    crash 2; crash 3; start 2; start 3
    for n in 2 3; do await $n local_state_comment Synced; done
fi
insert 21 30
echo "Nodes 2 and 3 have $(count 2) and $(count 3) rows."

# All nodes lose the quorum, and then merge.
signal STOP 3; await 2 cluster_status non-Primary
signal CONT 1; await 2 cluster_size 2
signal CONT 3; await 1 local_state_comment Synced
grep -ah 're-merge of\|Reversing history' "$folder"/[23].log
rows=$(count 1) || exit 2
echo "After the merge, node 1 has $rows of 30 rows."
sql 1 'INSERT INTO t VALUES (31)' && echo 'Node 1 accepts writes.'
# A node with a zero UUID replaces its data with a full state transfer at its next start.
(cd "$folder" && grep uuid [23]/grastate.dat)
[ "$rows" -lt 30 ]

# MariaDB Galera 10.11.19 replicates a row that was rolled back to a savepoint.
# Promise: all nodes have the same rows. MDEV-22021 treated such a difference as a bug, and fixed it
# in 2020 (https://github.com/MariaDB/server/pull/1483).
# Run: sh galera_savepoint.sh [SERVER OPTION…]. The exit code is 0 if the nodes differ.

# As root, rsync could not write the files of a state transfer.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
folder=$(mktemp -d) servers=''
trap 'kill -KILL $servers; wait; rm -r "$folder"' EXIT
trap 'tail "$folder/log"; exit 2' INT TERM
sql() { mariadb --no-defaults -S "$folder/$1/socket" -Nse "$2" test; }

for n in 1 2; do
    mkdir "$folder/$n"
    server="mariadbd --no-defaults --datadir=$folder/$n --socket=socket
        --skip-grant-tables --bind-address=127.0.0.1 --port=2330$n --innodb-log-file-size=8M"
    printf 'CREATE DATABASE %s;\n' mysql test | $server --bootstrap 2>"$folder/log"
    $server --binlog-format=row --innodb-autoinc-lock-mode=2 --wsrep-on --skip-name-resolve \
        --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-node-address=127.0.0.1:245${n}0 \
        --wsrep-provider-options="gcache.size=16M;gmcast.listen_addr=tcp://127.0.0.1:245${n}0" \
        --wsrep-sst-receive-address=127.0.0.1:245${n}5 \
        --wsrep-cluster-address="gcomm://${servers:+127.0.0.1:24510}" "$@" 2>"$folder/log" &
    servers="$servers $!"
    until sql $n "SHOW STATUS LIKE 'wsrep_ready'" 2>/dev/null | grep -q ON; do
        kill -0 $! || { tail "$folder/log"; exit 2; }
        sleep 1
    done
done

# The savepoint must follow a read, and precede the first write of its connection.
sql 1 'CREATE TABLE t (k INT PRIMARY KEY) ENGINE=InnoDB'
sql 1 "BEGIN; SELECT * FROM t; SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s;
    INSERT INTO t VALUES (2); COMMIT"
rows='SET wsrep_sync_wait = 1; SELECT GROUP_CONCAT(k ORDER BY k) FROM t'
first=$(sql 1 "$rows") && second=$(sql 2 "$rows") || exit 2
echo "node 1: $first; node 2: $second"
[ "$first" != "$second" ]

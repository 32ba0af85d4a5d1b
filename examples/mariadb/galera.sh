# Starts a node of MariaDB Galera Cluster (Debian's mariadb-server) in the current folder:
# galera.sh ADDRESS ADDRESSES [OPTION…]
# Galera does not always recover after all nodes were killed. So this script does what its manual
# asks of an operator: when all nodes are down, the node with the latest data founds the cluster.

# As root, rsync would change to the user nobody, who cannot write the files of a state transfer.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
address=$1 members=$2
shift 2
set -- --no-defaults --skip-grant-tables --skip-name-resolve \
    --datadir="$PWD/data" --socket=socket --bind-address="$address" \
    --binlog-format=row --innodb-autoinc-lock-mode=2 --innodb-log-file-size=8M "$@"
if [ ! -e data/test ]; then
    mkdir -p data
    printf 'CREATE DATABASE %s;\n' mysql test | mariadbd "$@" --bootstrap || exit
fi
# The nodes exclude a lost member after 2 s instead of 5 s, so that short faults change the cluster.
timeouts='evs.keepalive_period=PT0.5S;evs.suspect_timeout=PT2S;gmcast.time_wait=PT1S'
set -- "$@" --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so \
    --wsrep-cluster-address="gcomm://$members" --wsrep-node-address="$address" \
    --wsrep-provider-options="gcache.size=16M;$timeouts"

# Prints whether a node is in the primary component.
# Fails if the server at this address does not answer.
status() {
    timeout 2 mariadb --no-defaults -h "$1" -Nse "SHOW STATUS LIKE 'wsrep_cluster_status'" \
        2>/dev/null
}

# Prints "join" if a server runs, or the address of the founder if all nodes wait for one.
next_step() {
    waiting='' missing=''
    for member in $(echo "$members" | tr , ' '); do
        status "$member" >/dev/null && echo join && return
        last=$(timeout 2 socat -u "TCP:$member:4600" - 2>/dev/null)
        [ "$last" ] && waiting="$waiting$last $member\n" || missing=yes
    done
    [ "$missing" ] || printf %b "$waiting" | sort -k1,1nr -k2 | awk 'NR == 1 { print $2 }'
}

while :; do
    # After a kill, only InnoDB knows the last transaction.
    position=''
    if [ -e data/grastate.dat ]; then
        position=$(mariadbd "$@" --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: //p')
    fi
    position=${position:-00000000-0000-0000-0000-000000000000:-1}
    socat TCP-LISTEN:4600,reuseaddr,fork "EXEC:echo ${position#*:}" 2>/dev/null &
    until step=$(next_step); [ "$step" = join ] || [ "$step" = "$address" ]; do sleep 0.3; done
    kill $!
    found=''
    if [ "$step" = "$address" ]; then
        found=--wsrep-new-cluster
        rm -f data/gvwstate.dat
        sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' data/grastate.dat 2>/dev/null &&
            sync data/grastate.dat data
    fi
    mariadbd "$@" --wsrep-start-position="$position" $found &
    # A server that stays outside the cluster is stopped, so that a new cluster can be founded.
    outside=0
    while kill -0 $! 2>/dev/null && [ $outside -lt 30 ]; do
        sleep 1
        status "$address" | grep -q '\sPrimary' && outside=0 || outside=$((outside + 1))
    done
    kill -KILL $! 2>/dev/null
    wait
done

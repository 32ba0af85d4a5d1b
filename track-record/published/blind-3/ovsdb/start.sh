# Starts a node of an OVSDB cluster. Arguments: its number, its address, its data folder, its peers.
# Number 1 creates the cluster, unless a last argument says "join". The others join it.
lists=$(dirname "$0")/../.. me=tcp:$2:6643
run="sh $lists/systems/with_libraries.sh"
if [ ! -e "$3/db" ]; then
    if [ "$1" = 1 ] && [ "$5" != join ]; then
        $run ovsdb-tool create-cluster "$3/db" "$lists/blind-3/ovsdb/schema.json" "$me"
    else
        $run ovsdb-tool join-cluster "$3/db" test "$me" $(echo "$4" | tr , ' ')
    fi
fi
# The server takes an operator's commands only on a Unix socket, which clients cannot reach.
socat "TCP-LISTEN:6641,bind=$2,fork,reuseaddr" UNIX-CONNECT:control &
export OVS_RUNDIR=.
exec $run ovsdb-server --remote="ptcp:6640:$2" --unixctl=control -vsyslog:off "$3/db"

# Starts a node. Arguments: its address, its data folder, all nodes, and `rejoin` after a removal.
set -eu
here=$(dirname "$0") work=${WORK:-/tmp/regressions} me=tcp:$1:6643
if [ ! -e "$2/db" ]; then
    rm -f "$2/new"
    if [ "$me" = "${3%%,*}" ] && [ "${4:-}" != rejoin ]; then
        "$work/ovsdb-tool" --election-timer=400 create-cluster "$2/new" "$here/schema.json" "$me"
    else
        "$work/ovsdb-tool" join-cluster "$2/new" store "$me" $(echo "$3" | tr , '\n' | grep -Fxv "$me")
    fi
    mv "$2/new" "$2/db"
fi
sync "$2"
export SNAPSHOT_ENTRIES=500
exec "$work/ovsdb-server" -vsyslog:off --remote="ptcp:6640:$1" --unixctl="ptcp:6641:$1" "$2/db"

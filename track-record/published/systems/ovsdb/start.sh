# Starts a node of an OVSDB cluster. Arguments: its address, its data folder, all nodes.
here=$(dirname "$0") me=tcp:$1:6643 first=${3%%,*}
if [ ! -e "$2/db" ]; then
    if [ "$me" = "$first" ]; then
        sh "$here/../with_libraries.sh" ovsdb-tool create-cluster "$2/db" "$here/schema.json" "$me"
    else
        sh "$here/../with_libraries.sh" ovsdb-tool join-cluster "$2/db" test "$me" "$first"
    fi
fi
exec sh "$here/../with_libraries.sh" ovsdb-server --remote="ptcp:6640:$1" --unixctl=none -vsyslog:off "$2/db"

# Starts PostgreSQL with the application's tables: postgresql.sh FOLDER
set -e
# PostgreSQL refuses to run as root.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
if [ ! -e "$1/pg" ]; then
    initdb --username=postgres --auth=trust --no-locale --encoding=UTF8 --no-sync "$1/pg"
    echo 'host all all samenet trust' >>"$1/pg/pg_hba.conf"
    postgres --single -D "$1/pg" postgres <"$(dirname "$0")/schema.sql"
fi
exec postgres -D "$1/pg" -h 0.0.0.0 -k ''

# Starts PostgreSQL in the current folder: postgresql.sh ADDRESS ADDRESSES
# The first node is the primary, and each commit waits for one standby. There is no failover.
set -e
# PostgreSQL refuses to run as root.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
primary=${2%%,*}
if [ ! -e data/pg ]; then
    rm -rf data/new
    mkdir -p data
    if [ "$1" = "$primary" ]; then
        initdb --username=postgres --auth=trust --no-locale data/new
        echo 'host all,replication all samenet trust' >>data/new/pg_hba.conf
    else
        until pg_basebackup -h "$primary" -U postgres -c fast -R -D data/new; do sleep 0.2; done
    fi
    mv data/new data/pg
fi
exec postgres -D data/pg -h "$1" -k '' -c wal_keep_size=1GB -c wal_retrieve_retry_interval=200 \
    -c synchronous_standby_names='ANY 1 (*)'

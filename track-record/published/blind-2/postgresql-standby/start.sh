# Starts PostgreSQL in the current folder: start.sh ADDRESS ADDRESSES
# The first node is the primary, and the others are standbys that answer reads. If there are
# standbys, each commit waits for one of them. There is no failover.
set -e
# PostgreSQL refuses to run as root.
[ "$(id -u)" != 0 ] || exec unshare --user --map-user=1000 sh "$0" "$@"
address=$1 primary=${2%%,*}
[ "$2" = "$primary" ] || standbys='ANY 1 (*)'
if [ ! -e data/pg ]; then
    rm -rf data/new
    mkdir -p data
    if [ "$address" = "$primary" ]; then
        initdb --username=postgres --auth=trust --no-locale --wal-segsize=1 data/new
        echo 'host all,replication all samenet trust' >>data/new/pg_hba.conf
        sync data/new/pg_hba.conf
    else
        until pg_basebackup -h "$primary" -U postgres -c fast -R -D data/new; do sleep 0.2; done
    fi
    mv data/new data/pg
    # PostgreSQL syncs its own files, but a power loss would undo the changes of this script.
    sync data .
fi
# Transactions of the workloads often deadlock. By default, each deadlock would last a second.
exec postgres -D data/pg -h "$address" -k '' ${standbys:+-c wal_keep_size=1GB} -c deadlock_timeout=50 \
    -c wal_retrieve_retry_interval=200 -c synchronous_standby_names="$standbys"

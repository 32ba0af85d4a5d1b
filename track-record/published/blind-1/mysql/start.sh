# Starts MySQL in the current folder: start.sh ADDRESS
# By default, MySQL syncs its redo log and its binary log at each commit.
set -e
set -- --no-defaults --user=root --socket= --mysqlx=OFF --skip-name-resolve --bind-address="$1" \
    --innodb-redo-log-capacity=8M --performance-schema=OFF
if [ ! -e data/mysql ]; then
    rm -rf data/new
    mkdir -p data
    printf '%s;\n' 'CREATE DATABASE test' 'CREATE USER app' 'GRANT ALL ON *.* TO app' >init.sql
    mysqld "$@" --datadir="$PWD/data/new" --initialize-insecure --init-file="$PWD/init.sql" \
        --innodb-flush-method=nosync
    # A power loss must not undo the installation.
    find data/new -exec sync {} +
    mv data/new data/mysql
    sync data .
fi
exec mysqld "$@" --datadir="$PWD/data/mysql"

#!/bin/sh
# Shows that PostgreSQL does not start again if it is killed between creating and writing
# postmaster.pid. Needs strace, and initdb and postgres on the PATH. Run it as an ordinary user.
set -eu
data=$(mktemp -d)
trap 'rm -rf "$data"' EXIT
initdb --no-sync --auth trust -D "$data" >/dev/null
set -- postgres -D "$data" -h '' -k "$data"
timeout 10 strace -P "$data/postmaster.pid" -e trace=write \
    -e inject=write:error=EIO:signal=KILL "$@" || true
timeout 10 "$@" 2>&1 | grep 'is empty'

# Debian keeps the programs outside the PATH.
PATH=$PATH:/usr/lib/postgresql/15/bin
exec sh "$(dirname "$0")/../../../../examples/postgresql/postgresql.sh" "$@"

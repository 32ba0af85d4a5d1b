#!/bin/sh
# Shows that a power loss undoes SQLite's last commit with a rollback journal and synchronous=FULL,
# but not with EXTRA. A copy of a loop device has what a power loss leaves. Needs root.
set -eu
cd "$(mktemp -d)"
trap 'umount -q disk || true; rm -r "$PWD"' EXIT
mkdir disk
sql() {
    python3 -c 'import sqlite3, sys
db = sqlite3.connect("disk/test.db", isolation_level=None)
db.executescript(sys.argv[1])
print(sqlite3.sqlite_version, sys.argv[2], db.execute("SELECT v FROM t").fetchall())' "$@"
}
for mode in FULL EXTRA; do
    mkfs.ext4 -q "$mode" 32M >/dev/null
    mount -o loop,commit=600 "$mode" disk
    sql "PRAGMA synchronous = $mode; CREATE TABLE t (v); INSERT INTO t VALUES (1)" "$mode committed"
    cp "$mode" copy
    umount disk
    mount -o loop copy disk
    sql "" "$mode recovered"
    umount disk
done

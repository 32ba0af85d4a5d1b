#!/bin/sh
# Shows that SQLite's recovery returns a commit whose sync a kill has prevented, and does not sync
# it. A power loss then removes a row that was read. A copy of a loop device has what a power loss
# leaves. Needs root and strace.
set -eu
cd "$(mktemp -d)"
trap 'umount -q disk || true; rm -r "$PWD"' EXIT
mkdir disk
PROGRAM='import os, sqlite3, sys
db = sqlite3.connect("disk/test.db", isolation_level=None)
db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;" + sys.argv[1])
print(sqlite3.sqlite_version, sys.argv[2], db.execute("SELECT v FROM t").fetchall(), flush=True)
os._exit(0)'
mkfs.ext4 -q image 32M >/dev/null
mount -o loop,commit=600 image disk
python3 -c "$PROGRAM" "CREATE TABLE t (v PRIMARY KEY); INSERT INTO t VALUES (1)" committed
strace -qq -o /dev/null -e inject=fsync,fdatasync:signal=KILL \
    python3 -c "$PROGRAM" "INSERT INTO t VALUES (2)" "not killed" || true
python3 -c "$PROGRAM" "INSERT OR IGNORE INTO t VALUES (2)" "after the kill"
cp image copy
umount disk
mount -o loop copy disk
python3 -c "$PROGRAM" "" "after the power loss"

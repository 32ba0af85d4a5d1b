#!/bin/sh
# Shows that SQLite loses an acknowledged commit if the first sync after a recovery fails. The
# recovery has accepted a commit that was never synced. The failed sync drops it, and so breaks the
# chain of checksums in the log. The disk is a sparse file, whose writes fail while its own file
# system is full. Needs root and strace.
set -eu
cd "$(mktemp -d)"
trap 'umount -q disk || true; umount -q -l space || true; rm -r "$PWD"' EXIT
mkdir disk space
PROGRAM='import os, sqlite3, sys
db = sqlite3.connect("disk/test.db", isolation_level=None)
db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
for step in sys.argv[1:]:
    try:
        print(step, "->", os.system(step[1:]) if step[0] == "!" else db.execute(step).fetchall())
    except sqlite3.Error as error:
        print(step, "->", error)
sys.stdout.flush()
os._exit(0)'
mount -t tmpfs -o size=48m none space
mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 space/image 32M >/dev/null
mount -o loop,commit=600 space/image disk
python3 -c "$PROGRAM" "SELECT sqlite_version()" "CREATE TABLE t (v)" "CREATE TABLE other (v)"
strace -qq -o /dev/null -e inject=fsync,fdatasync:signal=KILL \
    python3 -c "$PROGRAM" "INSERT INTO other VALUES (randomblob(100000))" || true
python3 -c "$PROGRAM" "!cat /dev/zero >space/filler 2>/dev/null" "INSERT INTO t VALUES (1)" \
    "!rm space/filler" "INSERT INTO t VALUES (2)" "SELECT v FROM t"
echo "After a clean unmount:"
umount disk
mount -o loop space/image disk
python3 -c "$PROGRAM" "SELECT v FROM t"

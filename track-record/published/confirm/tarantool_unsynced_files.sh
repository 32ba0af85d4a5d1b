#!/bin/sh
# Shows two syncs that Tarantool 2.6.0 omits with wal_mode = "fsync". It needs tarantool and strace.
# The script undoes each unsynced change, as a power loss can, and the recovery fails.
# POSIX allows the lost rename, but a file system that commits all changes of folders in order, such
# as ext4, saves the rename with the next sync of the log.
set -eu
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
cat >write.lua <<END
box.cfg({ work_dir = arg[1], wal_mode = "fsync", log = "log" })
box.schema.space.create("rows", { engine = "vinyl" }):create_index("key")
box.space.rows:insert({ 1 })
if arg[1] == "checkpoint" then box.snapshot() end
box.space.rows:insert({ 2 })
require("fiber").sleep(1) -- Background syncs get time to finish.
os.execute("kill -9 " .. box.info.pid)
END
cat >read.lua <<END
box.cfg({ work_dir = "copy" })
print("rows: " .. (box.space.rows and box.space.rows:count() or "none"))
os.exit()
END
write() {
    mkdir "$1"
    strace -f -y -o calls -e 'trace=/sync|openat' tarantool write.lua "$1" 2>/dev/null || true
}
check() {
    cp -r "$1" copy
    echo "$2: $(tarantool read.lua 2>&1 | grep -Eo -m 1 '(rows:|F>) .*')"
    rm -r copy
}
syncs() { grep -Ec "sync[a-z_]*\(.*$1|$1.*O_D?SYNC" calls; }

write new
echo "Syncs or synchronous opens: $(syncs '\.xlog') of the xlog, $(syncs '\.vylog') of the vylog"
check new "With the vylog's data"
truncate -s 0 new/*.vylog
check new "Without the vylog's data"

write checkpoint
echo "Syncs: $(syncs '\.snap') of snapshots, $(grep -c 'sync(.*/checkpoint>' calls) of their folder"
check checkpoint "With the snapshot's rename"
newest=$(printf '%s\n' checkpoint/*.snap | tail -1)
mv "$newest" "$newest.inprogress"
check checkpoint "Without the snapshot's rename"

# The first restart fails and removes the snapshot. The second one creates an empty database.
write first
rm first/*.vylog
check first "With the first snapshot's rename"
mv first/*.snap first/00000000000000000000.snap.inprogress
echo 'box.cfg({ work_dir = "first" }) os.exit()' | tarantool - 2>/dev/null || true
check first "Without the first snapshot's rename"

# A file's size can reach the disk before the data of an unacknowledged write.
for log in vylog xlog; do
    write $log
    printf '\325\272\013\253' >>$log/00000000000000000000.$log
    check $log "With a partial record at the $log's end"
    truncate -s -4 $log/*.$log
    truncate -s +55 $log/*.$log
    check $log "With zeros at the $log's end"
done

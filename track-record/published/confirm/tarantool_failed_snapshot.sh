#!/bin/sh
# Shows that Tarantool 2.6.0 ignores errors when it closes a snapshot. It needs tarantool and strace.
# The second write is the EOF marker. A failure of the first write, the header, is the control.
# Linux can drop the pages of a failed sync, so the script replaces them with zeros.
set -eu
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
cat >write.lua <<END
box.cfg({ work_dir = "data", wal_mode = "fsync", log = "log" })
box.space._schema:replace({ "key" })
print("snapshot succeeded:", (pcall(box.snapshot)))
os.exit()
END
echo 'box.cfg({ work_dir = "data" }) print("row:", box.space._schema:get("key")) os.exit()' >read.lua
snapshot=$PWD/data/00000000000000000001.snap
for call in write:when=1 write:when=2 fsync; do
    echo "With a failed $call"
    mkdir data
    strace -f -o calls -P "$snapshot.inprogress" -e "inject=$call:error=EIO" tarantool write.lua
    if [ -e "$snapshot" ] && ! grep -q 'sync.* = 0' calls; then shred -xzn 0 "$snapshot"; fi
    tarantool read.lua 2>&1 | grep -aEo '(row:|F>).*'
    rm -r data
done

# Shows that wal_mode = "fsync" has no effect after a clean restart. It needs tarantool and strace.
# Each start makes 100 writes. The second one opens the log without O_SYNC, and does not sync them.
set -e
folder=$(mktemp -d) && cd "$folder"
trap 'rm -r "$folder"' EXIT
cat >writes.lua <<END
box.cfg({ wal_mode = "fsync", log = "log" })
for i = 1, 100 do box.space._schema:replace({ "key", i }) end
io.open("acknowledged")
os.exit()
END
for start in first second; do
    echo "The $start start:"
    strace -f -y -o calls -e trace=openat,fsync,fdatasync tarantool writes.lua
    sed /acknowledged/q calls | grep '\.xlog' | grep -v O_RDONLY
done

# Shows that a master of Tarantool 2.6.0 crashes if replicas acknowledge a recovered write.
#     sh tarantool_unconfirmed_write.sh      # needs tarantool
# The master is killed while a synchronous write waits for its quorum. It then restarts, and its
# two replicas connect. The exit code is 1 if the master has a segmentation fault.
folder=$(mktemp -d) && cd "$folder" && mkdir master first second || exit 2
trap 'rm -r "$folder"' EXIT
cat >server.lua <<END
local fiber, socket = require("fiber"), "unix/:$folder/socket"
local is_master = arg[1] == "master"
box.cfg({
    work_dir = arg[1],
    listen = is_master and socket or nil,
    replication = not is_master and socket or nil,
    replication_synchro_quorum = 2,
    replication_synchro_timeout = 100,
})
if is_master and not box.space.keys then
    box.schema.user.grant("guest", "super")
    box.schema.space.create("keys", { is_sync = true }):create_index("key")
end
if arg[2] == "write" then
    fiber.create(function() box.space.keys:replace({ 1 }) end)
end
END
run_for() {
    seconds=$1 && shift
    timeout --foreground --signal KILL "$seconds" tarantool server.lua "$@" >>"$1.log" 2>&1
}
run_for 6 master &
sleep 1
run_for 4 first &
run_for 4 second
wait
run_for 2 master write
run_for 6 master &
sleep 1
run_for 4 first &
run_for 4 second
wait
! grep -e "Segmentation fault" -e " in fiber_wakeup" -e " in txn_limbo_ack" master.log

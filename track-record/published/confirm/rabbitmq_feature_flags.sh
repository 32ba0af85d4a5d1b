# Shows that RabbitMQ does not sync its feature flags, and does not start if their file is empty.
# It needs root, rabbitmq-server and strace. The namespaces isolate its ports and processes:
#     unshare --net --pid --fork --mount-proc sh rabbitmq_feature_flags.sh
# A power loss can empty an unsynced file, so the script does this. It exits with 1 if the start fails.
folder=$(mktemp -d) && cd "$folder" && ip link set lo up || exit 2
trap 'rm -r "$folder"' EXIT
export HOME="$folder" LANG=C.UTF-8 RABBITMQ_NODENAME=rabbit@localhost RABBITMQ_LOGS=-
export RABBITMQ_MNESIA_BASE="$folder" RABBITMQ_LOG_BASE="$folder" RABBITMQ_PID_FILE="$folder/pid"
export RABBITMQ_ENABLED_PLUGINS_FILE="$folder/plugins" RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+S 1:1"
flags=$folder/rabbit@localhost-feature_flags

start_and_kill() {
    : >log
    "$@" rabbitmq-server >log 2>&1 &
    for _ in $(seq 180); do
        grep -q -e "startup complete" -e "BOOT FAILED" log && break
        sleep 1
    done
    grep -m 1 -e "startup complete" -e "error:{" log
    kill -KILL "$(cat pid)" 2>/dev/null
    sleep 2
}

echo "The first start:"
start_and_kill strace -f --seccomp-bpf -y -o calls -e trace=openat,fsync,fdatasync,syncfs,sync
grep -q "startup complete" log || exit 2
echo "Truncating opens of the file: $(grep -c "feature_flags.*O_TRUNC" calls)"
grep -E "sync\(.*feature_flags|feature_flags.*O_D?SYNC| sync(fs)?\(" calls && exit 0
echo "It was never synced. The start after a kill:"
start_and_kill
echo "The start after a power loss:"
: >"$flags"
start_and_kill
! grep -q "BOOT FAILED" log

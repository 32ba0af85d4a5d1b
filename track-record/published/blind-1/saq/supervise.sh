# Runs a worker, and restarts it like a process manager: supervise.sh STORE
while true; do
    python -B "$(dirname "$0")/worker.py" "$1"
    sleep 1
done

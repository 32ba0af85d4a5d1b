# Starts one Redis server: start.sh FOLDER
# A server that knows this option removes the damaged end of its log after a power loss.
repair=aof-load-corrupt-tail-max-size
grep -q $repair "$(command -v redis-server)" && set -- "$1" --$repair 1000000
exec redis-server --protected-mode no --appendonly yes --auto-aof-rewrite-min-size 64kb --dir "$@"

# Starts one Valkey server that syncs each write: start.sh DATA
exec valkey-server --dir "$1" --protected-mode no --save '' --appendonly yes --appendfsync always \
    --auto-aof-rewrite-min-size 1mb

# Starts one node of a Redis Cluster: start.sh INDEX DATA NODES
if [ "$1" = 1 ] && [ ! -e "$2/nodes.conf" ]; then
    nodes=$(echo "$3" | tr , ' ')
    until redis-cli --cluster create $nodes --cluster-replicas 1 --cluster-yes; do
        sleep 0.3
    done > /dev/null 2>&1 &
fi
exec redis-server --dir "$2" --protected-mode no --save '' --appendonly yes --appendfsync always \
    --auto-aof-rewrite-min-size 1mb --repl-diskless-sync-delay 0 --repl-ping-replica-period 1 \
    --cluster-enabled yes --cluster-node-timeout 1000 --cluster-allow-replica-migration no \
    --cluster-require-full-coverage no

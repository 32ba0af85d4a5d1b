# Starts a node of a Redis or Valkey cluster in the current folder: redis.sh INDEX ADDRESSES
# At its first start, node 1 creates the cluster, with one replica for each master.
mkdir -p data && cd data || exit
if [ "$1" = 1 ] && [ ! -e nodes.conf ]; then
    until redis-cli --cluster create $(echo "$2" | tr , ' ') --cluster-replicas 1 --cluster-yes; do
        sleep 0.2
    done &
fi
exec redis-server --protected-mode no --cluster-enabled yes --cluster-node-timeout 1000 \
    --appendonly yes --appendfsync always --repl-diskless-sync-delay 0

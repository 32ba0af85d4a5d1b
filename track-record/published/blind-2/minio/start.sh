# Starts MinIO: start.sh DATA NODES, where NODES is ADDRESS/NAME of each node, separated by commas.
# All nodes need the same list of drives. Each node's data folder is ROOT/NAME/data.
root=${1%/*/data} nodes=$(echo "$2" | tr , ' ')
set --
for node in $nodes; do set -- "$@" "http://${node%/*}:9000$root/${node#*/}/data"; done
export MINIO_ROOT_USER=harness MINIO_ROOT_PASSWORD=harness-test
export MINIO_BROWSER=off MINIO_UPDATE=off
export MINIO_CI_CD=1  # Allows drives on the root disk.
exec minio server --address :9000 "$@"

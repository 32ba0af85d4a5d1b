# Starts the reference server without a trace: server.sh PYTHON HOME DATA OPTION...
python=$1 home=$2/server data=$3
shift 3
mkdir -p "$home"
ln -sfn "$data" "$home/data"
ln -sf /dev/null "$home/trace.jsonl"
exec "$python" -m harness.target.server --home "$home" --snapshot-entries 30 "$@"

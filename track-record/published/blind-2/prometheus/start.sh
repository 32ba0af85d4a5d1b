# Starts one Prometheus server that receives samples: start.sh DATA
# With the default of two hours for a block, no run would reach a compaction.
exec prometheus --config.file=/dev/null --web.enable-remote-write-receiver \
    --storage.tsdb.path="$1" --storage.tsdb.min-block-duration=10s

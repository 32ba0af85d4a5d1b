# Starts one InfluxDB server, which syncs each write by default: start.sh HOME DATA
cat >"$1/influxdb.conf" <<END
reporting-disabled = true
[meta]
dir = "$2/meta"
[data]
dir = "$2/data"
wal-dir = "$2/wal"
cache-snapshot-memory-size = "256k"
query-log-enabled = false
[monitor]
store-enabled = false
[http]
log-enabled = false
END
exec influxd -config "$1/influxdb.conf"

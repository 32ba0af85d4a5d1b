# Starts one node of a RabbitMQ cluster: start.sh ADDRESS HOME DATA NODES
cat > "$2/rabbitmq.conf" <<END
loopback_users = none
log.console = true
log.console.use_colors = off
log.file = false
net_ticktime = 5
raft.wal_max_size_bytes = 1048576
raft.segment_max_entries = 256
cluster_formation.peer_discovery_backend = classic_config
$(echo "$4" | tr , '\n' | awk '{ print "cluster_formation.classic_config.nodes." NR " = " $0 }')
END
# Khepri keeps the metadata consistent in a partition. It is the default from version 4.2.
echo '[{rabbit, [{forced_feature_flags_on_init, {rel, [khepri_db], []}}]}].' > "$2/advanced.config"
echo '[].' > "$2/plugins"
[ -f "$2/.erlang.cookie" ] || (umask 377 && printf harness > "$2/.erlang.cookie")
export HOME="$2" LANG=C.UTF-8 RABBITMQ_NODENAME="rabbit@$1" RABBITMQ_USE_LONGNAME=true
export RABBITMQ_CONFIG_FILE="$2/rabbitmq.conf" RABBITMQ_ADVANCED_CONFIG_FILE="$2/advanced.config"
export RABBITMQ_ENABLED_PLUGINS_FILE="$2/plugins" RABBITMQ_PLUGINS_EXPAND_DIR="$2/expanded"
export RABBITMQ_MNESIA_BASE="$3" RABBITMQ_LOG_BASE="$2" RABBITMQ_PID_FILE="$2/pid"
export RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
# With this variable, the script replaces itself with the server, which then gets the signals.
export RUNNING_UNDER_SYSTEMD=true
exec rabbitmq-server

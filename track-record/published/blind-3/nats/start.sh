# Starts a node of a NATS cluster: start.sh NAME ADDRESS ROUTES HOME DATA PACKAGE
PATH="$6/sbin:$PATH"
echo 'jetstream { sync_interval: always }' >"$4/nats.conf"
exec nats-server --config "$4/nats.conf" --name "$1" --store_dir "$5" \
    --cluster_name log --cluster "nats://$2:6222" --routes "$3"

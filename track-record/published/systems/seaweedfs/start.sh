# Starts a master, a volume server and a filer. Arguments: the node's address, data folder and home.
# "weed server" would start all three, but its sockets in /tmp collide with those of other runs.
cd "$3" || exit
weed -logtostderr master -ip="$1" -mdir="$2" -peers=none -telemetry=false -volumeSizeLimitMB=8 &
weed -logtostderr volume -ip="$1" -master="$1:9333" -dir="$2" -max=100 -preStopSeconds=0 &
exec weed -logtostderr filer -ip="$1" -master="$1:9333" -defaultStoreDir="$2" -localSocket=filer.sock

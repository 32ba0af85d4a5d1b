# Starts a master, a volume server and a filer: start.sh ADDRESS DATA HOME MASTERS
# "weed server" would start all three, but its sockets in /tmp collide with those of other nodes.
cd "$3" || exit
weed -logtostderr master -ip="$1" -mdir="$2" -peers="$4" -telemetry=false -electionTimeout=1s \
    -defaultReplication=001 -volumeSizeLimitMB=8 &
weed -logtostderr volume -ip="$1" -master="$4" -dir="$2" -max=100 -preStopSeconds=0 &
# A new filer gives up with exit code 255 if the peer that it copies from does not listen yet.
while weed -logtostderr filer -ip="$1" -master="$4" -defaultStoreDir="$2" -localSocket=filer.sock
[ $? = 255 ]; do sleep 1; done

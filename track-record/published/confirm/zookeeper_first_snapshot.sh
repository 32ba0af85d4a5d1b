#!/bin/sh
# Shows that ZooKeeper acknowledges a write without having synced its only snapshot, and that it
# does not start without the contents of this file. Needs strace and kazoo. Run it as
#     unshare -rn sh zookeeper_first_snapshot.sh /usr/share/java
set -eu
ip link set lo up
cd "$(mktemp -d)"
server="java -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false
    -cp $1/zookeeper-jute.jar:$1/zookeeper.jar:/usr/share/java/slf4j-simple.jar
    org.apache.zookeeper.server.ZooKeeperServerMain 2181 data"
strace -f --seccomp-bpf -y -e fsync,fdatasync -o syncs \
    sh -c 'echo $$ >pid; exec "$@"' sh $server 2>log &
python3 -c 'from kazoo.client import KazooClient
client = KazooClient("127.0.0.1:2181")
client.start(60)
print("Acknowledged:", client.create("/key"))' 2>/dev/null || echo "The write failed."
kill -9 "$(cat pid)"
wait
echo "Syncs of the log: $(grep -c /log syncs), of snapshots: $(grep -c /snapshot syncs)"
: >data/version-2/snapshot.0 # A power loss may leave an unsynced file empty.
timeout 60 $server 2>&1 | grep "No snapshot found"

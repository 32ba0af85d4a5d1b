#!/bin/sh
# Shows that ZooKeeper does not sync the renames of its epoch files, and that it does not start if a
# power loss undoes them but keeps a later log file. POSIX allows this state, but a file system that
# commits all changes of folders in order, such as ext4, does not produce it. Needs strace and kazoo.
#     sh zookeeper_epochs.sh /usr/share/java
set -eu
[ "${2:-}" = inside ] || exec unshare -rn sh "$0" "$1" inside
ip link set lo up
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
mkdir data
echo 1 >data/myid
printf '%s\n' "dataDir=$PWD/data" clientPort=2181 initLimit=10 syncLimit=5 standaloneEnabled=false \
    admin.enableServer=false server.1=127.0.0.1:2888:3888 >zoo.cfg
server="java -XX:TieredStopAtLevel=1
    -cp $1/zookeeper-jute.jar:$1/zookeeper.jar:/usr/share/java/slf4j-simple.jar
    org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg"
write() {
    "$@" sh -c 'echo $$ >pid; exec "$@"' sh $server >log 2>&1 &
    python3 -c 'from kazoo.client import KazooClient
client = KazooClient("127.0.0.1:2181", connection_retry={"max_tries": -1, "max_delay": 1})
client.start(40)
print("created", client.create("/key", sequence=True))' 2>/dev/null || grep -m 1 IOException log || true
    kill -9 "$(cat pid)" 2>/dev/null || true
    wait
}

echo "First start: $(write strace -f --seccomp-bpf -y -e 'trace=/sync|rename' -o calls)"
echo "Renames of epoch files: $(grep -c 'rename.*Epoch' calls)"
echo "Syncs of the log: $(grep -c '/log\.' calls), of the folder: $(grep -c '/version-2>' calls)"
cp -r data crashed
echo "With the renames: $(write)"

rm -r data
mv crashed data
for file in data/version-2/*Epoch; do
    mv "$file" "$file.tmp"
    printf 0 >"$file" # The epoch before the first election.
done
echo "Without the last two: $(write)"

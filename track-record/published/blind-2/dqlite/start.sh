# Starts a node of Debian's go-dqlite. Arguments: its address, its data folder, all nodes.
first=${3%%,*}
if [ "$first" != "$1:9000" ]; then join="--join=$first"; fi
# The demo gives up with exit code 1 if a fault interrupts its own first query. A crash has another code.
while sh "$(dirname "$0")/../../systems/with_libraries.sh" dqlite-demo --db "$1:9000" --api "$1:8000" --dir "$2" $join
[ $? = 1 ]; do sleep 1; done

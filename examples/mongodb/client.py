"""A client for a MongoDB replica set. It needs PyMongo (pip install pymongo).

    export PATH="$(harness get conda:mongodb@8.0)/bin:$PATH"
    harness run --nodes 3 --nemesis partition,kill,pause --client examples/mongodb/client.py \
        --server 'mongod -f examples/mongodb/mongod.yml --bind_ip {address} --dbpath {data}'
"""

# With a Compose file, pass --compose instead of --server and --nodes. If the file founds
# the replica set, remove set_up_cluster from the client.

from typing import Any

from pymongo import MongoClient, version

import harness


class Store:
    concerns = "w=majority&readConcernLevel=linearizable"

    def __init__(self, node: harness.Node) -> None:
        url = f"mongodb://{node.cluster_url}/?replicaSet=rs0&timeoutMS=4000&{self.concerns}"
        self.node, self.keys = node, MongoClient[Any](url).test.keys
        self.admin = MongoClient[Any](node.host, directConnection=True, timeoutMS=4000).admin

    def set_up_cluster(self) -> None:
        members = [{"_id": i, "host": str(it)} for i, it in enumerate(self.node.seeds(27017))]
        fast = {"electionTimeoutMillis": 1000, "heartbeatIntervalMillis": 250}
        config = {"_id": "rs0", "members": members, "settings": fast}
        # A call that timed out is repeated, but may have worked. Error 23 is AlreadyInitialized.
        self.admin.command("replSetInitiate", config, allowable_errors=[23])

    def read(self, key: str) -> Any:
        return (self.keys.find_one({"_id": key}) or {}).get("value")

    def write(self, key: str, value: int) -> None:
        # With $inc, MongoDB also replicates a write that repeats the current value.
        self.keys.update_one({"_id": key}, {"$set": {"value": value}, "$inc": {"n": 1}}, True)

    def leader(self) -> Any:
        return self.admin.command("hello").get("primary")

    def settings(self) -> dict[str, Any]:
        options = self.keys.database.client.options
        default = self.admin.command("getDefaultRWConcern")
        return {
            "write concern": self.keys.write_concern.document or default["defaultWriteConcern"],
            "read concern": self.keys.read_concern.level or default["defaultReadConcern"]["level"],
            "read preference": self.keys.read_preference.mongos_mode,
            "retries": {"writes": options.retry_writes, "reads": options.retry_reads},
            "server": f"MongoDB {self.admin.command('buildInfo')['version']}",
            "driver": f"PyMongo {version}",
        }

    def close(self) -> None:
        self.keys.database.client.close()
        self.admin.client.close()

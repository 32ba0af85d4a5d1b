"""A client for a MongoDB replica set, with majority writes and linearizable reads."""

from typing import Any

from pymongo import MongoClient

import harness

# The driver may retry a write, because the server applies a retried write only once.
OPTIONS = "replicaSet=rs0&timeoutMS=4000&w=majority&journal=true&readConcernLevel=linearizable"


class Store:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.node = node
        self.keys = MongoClient[Any](f"mongodb://{node.cluster_url}/?{OPTIONS}").test.keys
        self.admin = MongoClient[Any](node.host, directConnection=True, timeoutMS=4000).admin

    def set_up_cluster(self) -> None:
        members = [{"_id": i, "host": str(it)} for i, it in enumerate(self.node.seeds(27017))]
        fast = {"electionTimeoutMillis": 1000, "heartbeatIntervalMillis": 250}
        config = {"_id": "rs0", "members": members, "settings": fast}
        # A call that timed out is repeated, but may have worked. Error 23 is AlreadyInitialized.
        self.admin.command("replSetInitiate", config, allowable_errors=[23])

    def read(self, key: str) -> Any:
        return (self.keys.find_one({"_id": key}) or {}).get("value")

    def write(self, key: str, value: str) -> None:
        self._update(key, {"$set": {"value": value}})

    def delete(self, key: str) -> None:
        # A delete that finds nothing is not replicated, so a deposed primary could confirm it.
        if not self.keys.delete_one({"_id": key}).deleted_count:
            self._update(key, {"$unset": {"value": ""}})

    def add(self, key: str, element: str) -> None:
        self._update(key, {"$addToSet": {"value": element}})

    def append(self, key: str, element: str) -> None:
        self._update(key, {"$push": {"value": element}})

    def leader(self) -> Any:
        return self.admin.command("hello").get("primary")

    def compact(self) -> None:
        self.admin.client.test.command("compact", "keys", force=True)

    def settings(self) -> dict[str, Any]:
        version = self.admin.command("buildInfo")["version"]
        return {"server": f"MongoDB {version}", "options": OPTIONS}

    def close(self) -> None:
        self.keys.database.client.close()
        self.admin.client.close()

    def _update(self, key: str, change: dict[str, Any]) -> None:
        # With $inc, MongoDB also replicates a write that repeats the current value.
        self.keys.update_one({"_id": key}, {**change, "$inc": {"n": 1}}, upsert=True)

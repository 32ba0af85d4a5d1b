"""Transactions in a MongoDB replica set. They need PyMongo (pip install pymongo).

    export PATH="$(harness get conda:mongodb@8.0)/bin:$PATH"
    harness run --nodes 3 --nemesis partition,kill --client examples/mongodb/transactions.py \
        --server 'mongod -f examples/mongodb/mongod.yml --bind_ip {address} --dbpath {data}' \
        --workload list-append --isolation snapshot-isolation
"""

from typing import Any

import pymongo
from client import Store  # type: ignore[import-not-found]
from pymongo.client_session import ClientSession
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern

import harness

CONCERNS = {
    "snapshot-isolation": (ReadConcern("snapshot"), pymongo.WriteConcern("majority")),
    "read-committed": (ReadConcern("majority"), pymongo.WriteConcern("majority")),
    "read-uncommitted": (ReadConcern("local"), pymongo.WriteConcern(1)),
}
"""The concerns for each value of --isolation. MongoDB has no serializable transactions."""


class Transactions(Store):  # type: ignore[misc]
    concerns = "retryReads=false&retryWrites=false"

    def __init__(self, node: harness.Node) -> None:
        if node.isolation not in CONCERNS:
            raise NotImplementedError(f"Pass --isolation {' or '.join(CONCERNS)}.")
        super().__init__(node)

    def transaction(self, ops: list[tuple[Any, ...]]) -> list[Any]:
        # with_transaction() is not used, because it runs a transaction again after an error.
        with pymongo.timeout(3), self.keys.database.client.start_session() as session:
            # A transaction ignores the concerns of its database and of its collection.
            session.start_transaction(*CONCERNS[self.node.isolation])
            try:
                answers = [self._step(session, *it) for it in ops]
            except PyMongoError as error:
                raise harness.Failed(str(error).partition(", full error")[0]) from error
            # Any error here leaves the outcome unknown. The driver may send the commit twice, which
            # is safe because both have the same transaction number.
            session.commit_transaction()
            return answers

    def settings(self) -> dict[str, Any]:
        read, write = CONCERNS[self.node.isolation]
        return {**super().settings(), "write concern": write.document, "read concern": read.level}

    def _step(self, session: ClientSession, f: str, key: Any, value: Any = None) -> Any:
        match f:
            case "r":
                return (self.keys.find_one({"_id": key}, session=session) or {}).get("value")
            case "rp":
                found = self.keys.find({"value": key[1]}, session=session)
                return [(it["_id"], it["value"]) for it in found]
            case "append" | "w":
                change = {"$push" if f == "append" else "$set": {"value": value}}
                self.keys.update_one({"_id": key}, change, upsert=True, session=session)
            case "insert":
                self.keys.insert_one({"_id": key, "value": value}, session=session)
            case "delete":
                self.keys.delete_one({"_id": key}, session=session)
        return None

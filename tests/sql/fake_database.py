"""A database whose driver fails as a test has planned."""

from __future__ import annotations

import asyncio
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.cluster import Provision
from harness.core.protocols import TargetOptions
from harness.optional.sql.adapter.target import SqlTarget
from harness.runtime.unmanaged import Unmanaged

POSTGRESQL, COCKROACHDB = "PostgreSQL 18.0", "CockroachDB CCL v25.2"


def state(code, words="refused"):
    """An error as psycopg raises it."""
    error: Any = Exception(words)
    error.sqlstate = code
    return error


@dataclass
class Server:
    """A server whose ``answers`` are rows, exceptions or functions, by the start of a statement."""

    version: str = POSTGRESQL
    read_only: bool = False
    answers: dict[str, Any] = field(default_factory=dict)
    tables: dict[str, Any] = field(default_factory=dict)
    got: list[tuple[str, Any]] = field(default_factory=list)
    level: str = ""

    def answer(self, statement, parameters):
        self.got.append((statement, parameters))
        for start, answer in self.answers.items():
            if statement.startswith(start):
                if isinstance(answer, Exception):
                    raise answer
                return answer() if callable(answer) else answer
        if "ISOLATION LEVEL" in statement:
            self.level = statement.partition("LEVEL ")[2].partition(";")[0]
        if statement.startswith("SELECT 1 FROM"):
            raise state("42P01")
        if found := re.fullmatch(r"INSERT .*_owner.* (\d+)\)", statement):
            self.tables["mark"] = [[found[1]]]
        known = {
            "SELECT version": [[self.version]],
            "read_only": [[int(self.read_only)]],
            "SHOW": [[self.level]],
            "SELECT * FROM": self.tables.get("mark", []),
            "SELECT v": [["1,7"]],
        }
        return next((rows for words, rows in known.items() if words in statement), None)

    def count(self, start):
        return sum(statement.startswith(start) for statement, _ in self.got)


class Connection:
    def __init__(self, server):
        self.server, self.description = server, None

    def cursor(self):
        return self

    def execute(self, statement, parameters=None):
        self.description = self.rows = self.server.answer(statement, parameters)

    def fetchall(self):
        return self.rows

    def commit(self):
        pass

    def close(self):
        pass


@asynccontextmanager
async def database(*servers, connection=Connection, **options):
    """A target with one node for each server, and its cluster."""
    by_name = {f"n{number}": it for number, it in enumerate(servers, start=1)}

    class Shop:
        def __init__(self, node):
            self.name = node.name

        def connect(self):
            return connection(by_name[self.name])

    defaults = {"workload": "list-append", "model": "list-append", "promise": "serializable"}
    target = SqlTarget(TargetOptions(client=Shop, **{**defaults, **options}))
    async with Unmanaged().provision(Provision("test", tuple(by_name), Path())) as cluster:
        yield target, cluster


def get_ready(*servers, timeout_s=60.0, **options):
    async def run():
        async with database(*servers, **options) as (target, cluster):
            await target.await_ready(cluster, timeout_s)
            statuses = await target.statuses(cluster, 60) if hasattr(target, "statuses") else {}
            return {node: it.role for node, it in statuses.items()}

    return asyncio.run(run())

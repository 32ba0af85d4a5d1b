"""A connection to DuckDB."""

import tempfile

import duckdb

from harness import Node

FOLDER = tempfile.TemporaryDirectory()


class DuckDB:
    def __init__(self, node: Node) -> None: ...

    def connect(self) -> object:
        return duckdb.connect(
            f"{FOLDER.name}/test.db", config={"autoinstall_known_extensions": False}
        )

"""A connection to Turso. Snapshot isolation needs the mode with concurrent writers."""

import tempfile
from contextlib import suppress
from importlib.metadata import version

import turso

from harness import Node

FOLDER = tempfile.TemporaryDirectory()


class Turso:
    def __init__(self, node: Node) -> None:
        self.isolation = node.isolation

    def settings(self) -> dict[str, str]:
        return {"server": f"Turso {version('pyturso')}"}

    def connect(self) -> object:
        connection = turso.connect(f"{FOLDER.name}/test.db")
        if self.isolation == "serializable":
            return connection
        for mode in ("experimental_mvcc", "mvcc"):  # The mode was renamed.
            with suppress(turso.Error):
                connection.execute(f"PRAGMA journal_mode = {mode}").fetchall()
        connection.execute("PRAGMA mvcc_checkpoint_threshold = 65536").fetchall()
        return connection

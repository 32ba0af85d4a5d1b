"""Registers and sets in a sparse TileDB array. A register is the cell with the id 0 of its key."""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from secrets import randbits
from threading import Lock
from typing import Any

import numpy as np
import tiledb

from harness import Node


def _create(folder: Path) -> None:
    """Creates the array under another name, so that a crash cannot leave half of it."""
    shutil.rmtree(folder / "new", ignore_errors=True)
    domain = tiledb.Domain(
        tiledb.Dim("k", dtype="ascii"), tiledb.Dim("id", (0, 1 << 62), 1 << 62, dtype=np.int64)
    )
    attrs = [tiledb.Attr("v", dtype=str, var=True)]
    tiledb.Array.create(f"{folder}/new", tiledb.ArraySchema(domain, attrs, sparse=True))
    (folder / "new").rename(folder / "array")
    descriptor = os.open(folder, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


class Store:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        self.uri = f"{node.data}/array"
        self.lock = Lock()  # TileDB does not allow a vacuum while the array is in use.
        if not Path(self.uri).exists():
            _create(Path(node.data))

    def read(self, key: str) -> Any:
        with self.lock, tiledb.open(self.uri) as array:
            cells = array.multi_index[key, :]
        return cells["v"][0] if list(cells["id"]) == [0] else list(cells["v"]) or None

    def write(self, key: str, value: str) -> None:
        self._put(key, 0, value)

    def add(self, key: str, element: str) -> None:
        self._put(key, 1 + randbits(61), element)

    def delete(self, key: str) -> None:
        with self._changing("d") as array:
            array.query(cond=f"k == '{key}'").submit()

    def compact(self) -> None:
        self.consolidate_fragments()
        self.vacuum_fragments()

    def consolidate_commits(self) -> None:
        self._maintain(tiledb.consolidate, "commits")

    def consolidate_fragments(self) -> None:
        self._maintain(tiledb.consolidate, "fragments")

    def vacuum_commits(self) -> None:
        self._maintain(tiledb.vacuum, "commits")

    def vacuum_fragments(self) -> None:
        self._maintain(tiledb.vacuum, "fragments")

    def settings(self) -> dict[str, str]:
        return {"server": f"TileDB-Py {tiledb.__version__}"}

    def _put(self, key: str, number: int, value: str) -> None:
        with self._changing("w") as array:
            array[[key], [number]] = np.array([value], dtype=object)

    @contextmanager
    def _changing(self, mode: str) -> Iterator[Any]:
        with self.lock:
            time.sleep(0.001)  # Changes within one millisecond have no defined order.
            with tiledb.open(self.uri, mode) as array:
                yield array

    def _maintain(self, call: Any, mode: str) -> None:
        config = tiledb.Config({"sm.consolidation.mode": mode, "sm.vacuum.mode": mode})
        with self.lock:
            call(self.uri, config=config)

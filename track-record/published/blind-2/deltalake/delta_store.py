"""Registers and sets in a Delta table. Each call starts from the table's latest version."""

from typing import Any

import deltalake
import pyarrow as pa

from harness import Node

SCHEMA = pa.schema([("k", pa.string()), ("v", pa.string()), ("is_element", pa.bool_())])


def _row(key: str, value: str, is_element: bool) -> Any:
    return pa.table([[key], [value], [is_element]], schema=SCHEMA)


class Table:
    value_type = str

    def __init__(self, node: Node) -> None:
        self.path = f"{node.data}/table"
        deltalake.DeltaTable.create(self.path, SCHEMA, mode="ignore")

    def _latest(self) -> Any:
        return deltalake.DeltaTable(self.path)

    def read(self, key: str) -> Any:
        rows = self._latest().to_pyarrow_table(filters=[("k", "=", key)]).to_pylist()
        if len(rows) == 1 and not rows[0]["is_element"]:
            return rows[0]["v"]
        return [it["v"] for it in rows] or None

    def write(self, key: str, value: str) -> None:
        table, rows = self._latest(), _row(key, value, False)
        merge = table.merge(rows, "t.k = s.k", source_alias="s", target_alias="t")
        merge.when_matched_update_all().when_not_matched_insert_all().execute()

    def delete(self, key: str) -> None:
        self._latest().delete(f"k = '{key}'")

    def add(self, key: str, element: str) -> None:
        deltalake.write_deltalake(self._latest(), _row(key, element, True), mode="append")

    def compact(self) -> None:
        table = self._latest()
        table.optimize.compact()
        table.create_checkpoint()
        table.vacuum(dry_run=False, full=True)  # Also removes the files of failed writes.

    def settings(self) -> dict[str, str]:
        return {"server": f"delta-rs {deltalake.__version__}"}

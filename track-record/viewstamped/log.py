"""The durable state of a replica, in the files `checkpoint` and `journal`.

A journal record is one line with a checksum. It replaces all entries after an op number and sets
both view numbers, so that these change atomically.
"""

import json
import zlib

from acts import is_on
from disk import Disk
from machine import Json


class DamagedData(Exception):
    """The replica cannot start from its data folder."""


def _encode(record: Json) -> bytes:
    body = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(body), body)


def _decode(name: str, data: bytes) -> list[Json]:
    """Returns the records of a file, without a torn tail."""
    lines = data.split(b"\n")
    intact = [line[:9] == b"%08x " % zlib.crc32(line[9:]) and len(line) > 9 for line in lines]
    count = sum(intact)
    # The first record cannot be torn, because a file gets its name only after an fsync.
    if count == 0 or not all(intact[:count]):
        raise DamagedData(f"The file {name} is damaged.")
    return [json.loads(line[9:]) for line in lines[:count]]


class Log:
    def __init__(self, disk: Disk, defect: str) -> None:
        self.disk, self.defect = disk, defect
        self.view = 0
        self.log_view = -1  # The entries are a prefix of the log of this view's primary.
        self.base = 0  # The snapshot includes all ops up to this number.
        self.snapshot = ""
        self.entries: list[Json] = []
        self._load_journal()
        self._load_checkpoint()
        # A new file has no torn tail, and no pages that a failed fsync left only in the cache.
        self.disk.sync_folder()
        self._rewrite_journal()

    @property
    def op(self) -> int:
        return self.base + len(self.entries)

    def entry(self, op: int) -> Json:
        return self.entries[op - self.base - 1]

    def entries_after(self, op: int) -> list[Json]:
        return self.entries[op - self.base :]

    def save_views(self) -> None:
        self.write(self.op, [])

    def write(self, after: int, entries: list[Json], *, sync: bool = True) -> None:
        """Replaces the entries after an op number, and saves the view numbers."""
        self.entries[after - self.base :] = entries
        self.disk.append("journal", self._record(after, entries))
        if sync:
            self.disk.sync("journal")

    def checkpoint(self, op: int, snapshot: str, entries: list[Json]) -> None:
        """Replaces the log with a snapshot at `op` and the entries after it."""
        self.base, self.snapshot, self.entries = op, snapshot, entries
        sync = not is_on(self.defect, "checkpoint-not-synced")
        self._replace("checkpoint", _encode({"op": op, "snapshot": snapshot}), sync=sync)
        self._rewrite_journal()

    def _load_journal(self) -> None:
        if (data := self.disk.read("journal")) is None:
            return
        records = _decode("journal", data)
        self.base = records[0]["after"]
        for record in records:
            self.entries[record["after"] - self.base :] = record["entries"]
            self.view, self.log_view = record["view"], record["log_view"]
        if is_on(self.defect, "view-forgotten", acts=self.view != max(self.log_view, 0)):
            self.view = max(self.log_view, 0)

    def _load_checkpoint(self) -> None:
        op = 0
        if (data := self.disk.read("checkpoint")) is not None:
            (record,) = _decode("checkpoint", data)
            op, self.snapshot = record["op"], record["snapshot"]
        if op < self.base:
            raise DamagedData("The journal begins after the checkpoint.")
        if self.op < op and is_on(self.defect, "journal-behind-checkpoint"):
            raise DamagedData("The journal ends before the checkpoint.")
        # A crash can leave a new checkpoint beside an old journal. A conflict between them is
        # harmless, because a majority then has a higher log view and this log is never chosen.
        self.entries, self.base = self.entries_after(op), op

    def _record(self, after: int, entries: list[Json]) -> bytes:
        views = {"view": self.view, "log_view": self.log_view}
        return _encode({**views, "after": after, "entries": entries})

    def _rewrite_journal(self) -> None:
        self._replace("journal", self._record(self.base, self.entries))

    def _replace(self, name: str, data: bytes, *, sync: bool = True) -> None:
        temporary = f"{name}.new"
        self.disk.create(temporary)
        self.disk.append(temporary, data)
        if sync:
            self.disk.sync(temporary)
        self.disk.rename(temporary, name)
        self.disk.sync_folder()

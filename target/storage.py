"""The data directory: term, vote, log and snapshot. Synced data survives a crash.

Layout of the directory::

    identity            the number that distinguishes this node from an earlier one of its name
    log-<number>        segments of the log, numbered without gaps
    snap-<index>-<term> the newest snapshot (an older one is deleted when the new one is complete)
    lock                held by the server that uses the directory

A segment is a header and records. A record is ``length | CRC-32 of the length | CRC-32 of the
payload | payload``. Both checksums include the record's position. So they detect a record that the
disk wrote to the wrong place.

There are three kinds of records. The first has the term and the vote. The second has an entry,
which replaces the one at its index and all later ones. The third is a reset, which removes all
entries and leaves only the snapshot. Every segment starts with the term and the vote, so older
segments can be deleted when a snapshot covers their entries.

A crash can leave any sectors of an unfinished write. This *torn tail* can only be in the last
segment, after everything that was synced. It is removed at the next start. No acknowledged data is
lost, because the node acknowledges data only after the sync. Every other error is damage to data
that may have been acknowledged. Then the server refuses to start, because it would otherwise lose
the data silently.

Two checks distinguish a torn tail from damage:

- The length has its own checksum, so a damaged length is not taken for a torn tail.
- If a record has its full length but a wrong checksum, it is torn only if one of its sectors was
  never written. Such a sector has only zeros. (etcd's log does the same.)

A written sector never has only zeros, even if it contains only the last byte of a record. This byte
is always 0xA5, which does not become zero if one of its bits flips.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from harness.target.limits import Limits
from harness.target.node import Boot
from harness.target.raft.messages import Entry, HardState, Snapshot
from harness.target.raft.ready import Save
from harness.target.traced_files import TracedFiles

if TYPE_CHECKING:
    from harness.core.simulation import Files

MAGIC = b"QHRAFT03"
IDENTITY = "identity"
SECTOR = 512

_HEADER = struct.Struct(">8sQI")
"""The beginning of a segment, and the file with the identity: magic, number, checksum."""
_RECORD = struct.Struct(">III")
_ENTRY = struct.Struct(">BQQB")
_RESET = struct.Struct(">BQ")
_NUMBER = struct.Struct(">Q")
_LENGTH = struct.Struct(">I")
_STATE = struct.Struct(">BQB")
_SNAPSHOT = struct.Struct(">8sQQQQI")
STATE, ENTRY, RESET = 1, 2, 3
_END = b"\xa5"


class StorageError(ValueError):
    """The data directory cannot be used. The message says which file is damaged, where, and what to
    do."""


@dataclass(slots=True)
class _Segment:
    """A file of the log. ``last`` is the greatest index of any entry in it."""

    number: int
    name: str
    last: int = 0
    size: int = 0


@dataclass(slots=True)
class _LogState:
    """The contents of the log, as far as its records were read.

    ``base`` is the index before the first entry, or None while it is unknown.
    """

    hard: HardState
    base: int | None
    entries: list[Entry]

    @property
    def last(self) -> int:
        """The index of the last entry."""
        return (self.base or 0) + len(self.entries)

    def add(self, payload: bytes) -> int:
        """Adds a record. Returns the index of its entry, or 0.

        Raises:
            ValueError, struct.error: the record does not fit the ones before it.
        """
        match payload[0]:
            case 1:  # STATE
                _, term, voted = _STATE.unpack_from(payload)
                name = payload[_STATE.size :].decode()
                self.hard = HardState(term, name if voted else None)
            case 2:  # ENTRY
                _, index, term, kind = _ENTRY.unpack_from(payload)
                if self.base is None or index <= self.base:
                    self.base = index - 1
                if index > self.last + 1:
                    raise ValueError(f"entry {index} follows entry {self.last}")
                del self.entries[index - self.base - 1 :]
                self.entries.append(Entry(index, term, kind, payload[_ENTRY.size :]))
                return int(index)
            case 3:  # RESET
                _, self.base = _RESET.unpack_from(payload)
                self.entries.clear()
            case kind:
                raise ValueError(f"a record of kind {kind}")
        return 0


class Storage:
    """The data directory of a running server. All methods are synchronous."""

    def __init__(
        self,
        files: Files,
        *,
        limits: Limits | None = None,
        bugs: frozenset[str] = frozenset(),
        new_identity: int = 1,
    ) -> None:
        """Repairs and reads the directory. :attr:`boot` has what was in it.

        :meth:`close` also closes ``files``. ``new_identity`` is for an empty directory. It must be
        greater than 0 and never used before.

        Raises:
            StorageError: the directory is damaged.
        """
        self.syncs = 0
        self.repaired = 0
        """The size of the torn tail that was removed at the start, in bytes."""
        self._files = self.files = TracedFiles(files)
        self._limits = limits or Limits()
        self._bugs = bugs
        self._new_identity = new_identity
        self._segments: list[_Segment] = []
        self._snapshot = Snapshot()
        self._hard = HardState()
        try:
            self.boot = self._open()
        except BaseException:
            self.close()
            raise

    # -- opening --------------------------------------------------------------------------------

    def _open(self) -> Boot:
        identity = self._read_identity()
        self._snapshot = self._read_snapshot()
        log = self._read_segments()
        self._hard = log.hard
        if self._segments and self._bugs.isdisjoint(("log-not-fsynced", "recovery-not-synced")):
            # The last process may have been killed between a write and its sync.
            self._files.sync(self._segments[-1].name)
        entries = self._entries_after_snapshot(log)
        if not self._segments:
            self._add_segment()
        conflicts = bool(log.entries) and log.entries[-1].term != self._snapshot.term
        if not entries and (log.last != self._snapshot.index or conflicts):
            # A crash came between a new snapshot and the log records that belong to it: the entries
            # that the snapshot covers, or the reset.
            self._write([_RESET.pack(RESET, self._snapshot.index)])
        return Boot(log.hard, self._snapshot, entries, identity)

    def _read_identity(self) -> int:
        """The node's identity. An empty directory gets a new one.

        A node that has lost its data must not count as the earlier node of its name (see
        :mod:`harness.target.raft.membership`).
        """
        names = self._files.names()
        if not names:
            identity = 1 if "old-identity" in self._bugs else self._new_identity
            fields = _HEADER.pack(MAGIC, identity, 0)[:-4]
            self._create(IDENTITY, fields + zlib.crc32(fields).to_bytes(4, "big"))
            return identity
        if IDENTITY not in names:
            raise self._damage(IDENTITY, 0, "the file is missing")
        data = self._files.read(IDENTITY)
        if len(data) == _HEADER.size:
            magic, identity, crc = _HEADER.unpack(data)
            if magic == MAGIC and crc == zlib.crc32(data[:-4]):
                return int(identity)
        raise self._damage(IDENTITY, 0, "the identity does not match its checksum")

    def _read_snapshot(self) -> Snapshot:
        names = self._named("snap-")
        if not names:
            return Snapshot()
        name = names[-1]
        data = self._files.read(name)
        body = data[_SNAPSHOT.size :]
        if len(data) >= _SNAPSHOT.size:
            magic, index, term, size, members, crc = _SNAPSHOT.unpack_from(data)
            seen = zlib.crc32(body, zlib.crc32(data[: _SNAPSHOT.size - 4]))
            if magic == MAGIC and size + members == len(body) and crc == seen:
                for older in names[:-1]:
                    self._files.remove(older)
                return Snapshot(index, term, body[:size], body[size:])
        raise self._damage(name, 0, "the snapshot does not match its checksum")

    def _named(self, prefix: str) -> list[str]:
        return [name for name in self._files.names() if name.startswith(prefix)]

    def _read_segments(self) -> _LogState:
        log = _LogState(HardState(), None, [])
        names = self._named("log-")
        for name in names:
            number = int(name.removeprefix("log-"), 16)
            if self._segments and number != self._segments[-1].number + 1:
                raise self._damage(name, 0, "the segment before it is missing")
            segment = _Segment(number, name)
            self._segments.append(segment)
            self._read_segment(segment, log, final=name == names[-1])
        return log

    def _read_segment(self, segment: _Segment, log: _LogState, *, final: bool) -> None:
        data = self._files.read(segment.name)
        at = _HEADER.size
        if data[:at] != _header(segment.number):
            raise self._damage(segment.name, 0, "the segment's header is wrong")
        while at < len(data):
            start = at + _RECORD.size
            if start > len(data):
                break
            length, length_crc, crc = _RECORD.unpack_from(data, at)
            place = _checksum_start(segment.number, at)
            if zlib.crc32(data[at : at + 4], place) != length_crc:
                if not _has_unwritten_sector(data, at, start):
                    raise self._damage(segment.name, at, "a record's length is wrong")
                break
            if start + length > len(data):
                break
            payload = data[start : start + length]
            if zlib.crc32(payload, place) != crc and "damage-accepted" not in self._bugs:
                if start + length == len(data) and "damage-cut-off" in self._bugs:
                    break
                if _has_unwritten_sector(data, at, start + length):
                    break
                raise self._damage(segment.name, at, "a record does not match its checksum")
            try:
                segment.last = max(segment.last, log.add(payload[: -len(_END)]))
            except (ValueError, IndexError, struct.error) as error:
                raise self._damage(segment.name, at, str(error)) from None
            at = start + length
        if at < len(data):
            if not final or "torn-tail-refused" in self._bugs:
                raise self._damage(segment.name, at, "the segment ends within a record")
            self.repaired = len(data) - at
            self._files.truncate(segment.name, at)
        segment.size = at

    def _entries_after_snapshot(self, log: _LogState) -> list[Entry]:
        """The entries after the snapshot."""
        snapshot = self._snapshot
        if log.base is None or log.last <= snapshot.index:
            return []
        if log.base > snapshot.index:
            raise self._damage(
                self._segments[0].name,
                0,
                f"the log begins at {log.base + 1}, the snapshot ends at {snapshot.index}",
            )
        if log.base < snapshot.index:
            own = log.entries[snapshot.index - log.base - 1]
            if own.term != snapshot.term:
                return []  # the log is older than the snapshot, and conflicts with it
        return log.entries[snapshot.index - log.base :]

    # -- saving ---------------------------------------------------------------------------------

    def save(self, saves: Sequence[Save]) -> None:
        """Makes saves durable in their order, with one sync for all.

        Raises:
            OSError: the disk failed. Its contents are unknown now, so the process has to end.
        """
        bodies: list[bytes] = []
        last = 0
        for save in saves:
            if save.snapshot is not None:
                self._save_snapshot(save.snapshot)
            if save.reset:
                bodies.append(_RESET.pack(RESET, self._snapshot.index))
            if save.hard is not None:
                self._hard = save.hard
                bodies.append(_state(save.hard))
            for entry in save.entries:
                head = _ENTRY.pack(ENTRY, entry.index, entry.term, entry.kind)
                bodies.append(head + entry.data)
                last = max(last, entry.index)
        if bodies:
            segment = self._segments[-1]
            segment.last = max(segment.last, last)
            self._write(bodies)
            if segment.size > self._limits.segment_bytes:
                self._limits.note_reached("segment_bytes")
                self._add_segment()
        if any(save.snapshot is not None for save in saves):
            # Delete the oldest segments, as far as the snapshot covers all their entries.
            while len(self._segments) > 1 and self._segments[0].last <= self._snapshot.index:
                self._files.remove(self._segments.pop(0).name)

    def _write(self, bodies: list[bytes]) -> None:
        segment = self._segments[-1]
        records: list[bytes] = []
        for body in bodies:
            records.append(_record(body, segment.number, segment.size))
            segment.size += len(records[-1])
        self._files.append(segment.name, b"".join(records))
        if "log-not-fsynced" not in self._bugs:
            try:
                self._files.sync(segment.name)
            except OSError:
                if "sync-asked-again" not in self._bugs:
                    raise
                self._files.sync(segment.name)
        self.syncs += 1

    def _add_segment(self) -> None:
        """Starts a new segment. After a crash, the new file is either complete or missing.

        All earlier segments are already synced, so only the last segment can have a torn tail.
        """
        number = self._segments[-1].number + 1 if self._segments else 0
        name = f"log-{number:016x}"
        data = _header(number)
        if "vote-left-behind" not in self._bugs:
            data += _record(_state(self._hard), number, _HEADER.size)
        self._create(name, data)
        self._segments.append(_Segment(number, name, size=len(data)))

    def _save_snapshot(self, snapshot: Snapshot) -> None:
        sizes = len(snapshot.data), len(snapshot.config)
        fields = _SNAPSHOT.pack(MAGIC, snapshot.index, snapshot.term, *sizes, 0)[:-4]
        body = snapshot.data + snapshot.config
        crc = zlib.crc32(body, zlib.crc32(fields))
        name = f"snap-{snapshot.index:016x}-{snapshot.term:016x}"
        self._create(name, fields + crc.to_bytes(4, "big") + body)
        self._snapshot = snapshot
        for older in self._named("snap-"):
            if older != name:
                self._files.remove(older)

    def _create(self, name: str, data: bytes) -> None:
        self._files.create(name, data)
        self.syncs += 1

    def _damage(self, name: str, at: int, what: str) -> StorageError:
        where = f"{self._files.path(name)}: damaged at byte {at}: {what}"
        return StorageError(
            f"{where}. Something that was acknowledged may be lost; restore the file, or replace "
            "this node by one with an empty directory and another name"
        )

    def close(self) -> None:
        """Closes the directory."""
        self._files.close()


def _header(number: int) -> bytes:
    return _HEADER.pack(MAGIC, number, zlib.crc32(_NUMBER.pack(number)))


def _checksum_start(number: int, at: int) -> int:
    """The start value for a record's checksums, which depends on the record's position.

    So the checksums are wrong if the disk wrote the record to another position or segment.
    """
    return (number << 24) + at & 0xFFFFFFFF


def _record(body: bytes, number: int, at: int) -> bytes:
    payload, place = body + _END, _checksum_start(number, at)
    length = len(payload)
    crcs = zlib.crc32(_LENGTH.pack(length), place), zlib.crc32(payload, place)
    return _RECORD.pack(length, *crcs) + payload


def _state(hard: HardState) -> bytes:
    voted = hard.vote is not None
    return _STATE.pack(STATE, hard.term, voted) + (hard.vote or "").encode()


def _has_unwritten_sector(data: bytes, at: int, until: int) -> bool:
    """Whether a sector with bytes of the record at ``at``, before ``until``, was never written.

    There can be such sectors, because a file grows before its data is written. A sector that has
    only the beginning of the length does not count, because small lengths begin with zeros.
    """
    ends = range(((at + _LENGTH.size - 1) // SECTOR + 1) * SECTOR, until + SECTOR, SECTOR)
    return not all(any(data[max(at, end - SECTOR) : end]) for end in ends)

"""The faults that all disks share, and the files of a simulated disk.

Real nodes have other files (:mod:`harness.agent.disk.tree`), because their servers do more than
append.

In the simulation, a power loss removes all data that was appended after the last sync, or only the
part after a random position. The last sectors before this position may contain only zeros.
"""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from harness.agent.disk.stalls import Stalls

SECTOR = 512
BLOCK = 4096
"""A sync writes whole blocks of this size."""
_FLIPPED = 4
"""The fault ``flip`` changes bits within this many adjacent bytes."""
_NEWEST = 100
"""The usual size of the newest one or two records at the end of a file, in bytes."""


@dataclass(frozen=True, slots=True)
class Damage:
    """A damaged part of a file.

    Attributes:
        name: the file.
        at: the position of the first damaged byte.
        sound: the original bytes.
        wrong: the bytes that replaced them.
        words: a description for people.
    """

    name: str
    at: int
    sound: bytes
    wrong: bytes
    words: str


def draw_damage(
    files: Mapping[str, bytes | bytearray], how: str, rng: random.Random, newest: str = ""
) -> Damage | None:
    """Chooses at random which file to damage, and where. Does not change the file.

    In half of the cases it chooses the end of ``newest``, because the data that was acknowledged
    last is there. Otherwise a file's probability is proportional to its size.

    Args:
        files: the content of each file by name.
        how: the kind of damage. ``flip`` flips some bits. ``misdirect`` overwrites at most 512
            bytes with bytes from elsewhere in the file. ``truncate`` cuts off the end of the file.
            ``torn`` overwrites at most the last 512 bytes of the file with zeros.
        rng: the source of randomness.
        newest: the file that was synced last, if known.

    Returns:
        The damage, or None if all files are empty.

    Raises:
        ValueError: ``how`` is unknown.
    """
    names = [name for name, data in files.items() if data]
    if not names:
        return None
    (name,) = rng.choices(names, [len(files[item]) for item in names])
    at_end = newest in names and rng.random() < 0.5
    name = newest if at_end else name
    data, size = bytes(files[name]), len(files[name])
    place = size - rng.randint(1, min(size, _NEWEST)) if at_end else _draw_position(size, rng)
    match how:
        case "flip":
            sound = data[place : place + _FLIPPED]
            wrong = _draw_wrong_bytes(sound, data, rng, place, sound)
            words = f"bits of {name} at byte {place} of {size} flipped"
            return Damage(name, place, sound, wrong, words)
        case "misdirect":
            sound = data[place : place + SECTOR]
            wrong = _draw_wrong_bytes(sound, data, rng, place)
            words = f"{len(sound)} bytes of {name} written at byte {place} of {size}"
            return Damage(name, place, sound, wrong, words)
        case "truncate":
            return Damage(name, place, data[place:], b"", f"{name} ends at byte {place} of {size}")
        case "torn":
            at = max(0, size - rng.randint(1, SECTOR))
            words = f"{name} is zeros from byte {at} of {size} on"
            return Damage(name, at, data[at:], bytes(size - at), words)
        case _:
            raise ValueError(f"no such damage: {how!r}")


def _draw_position(size: int, rng: random.Random) -> int:
    """A random position in a file, more often near the end.

    Servers may never read the beginning of a long log again, so damage there may have no effect.
    Therefore all positions are equally likely in only half of the cases. In the other half,
    positions near the end are more likely: the logarithm of the distance from the end is uniform.
    """
    if rng.random() < 0.5:
        return rng.randrange(size)
    return size - min(size, int(size ** rng.random()))


def _draw_wrong_bytes(
    sound: bytes, data: bytes, rng: random.Random, place: int, base: bytes | None = None
) -> bytes:
    """Chooses wrong bytes to replace ``sound``, the bytes at ``place`` in ``data``.

    The wrong bytes are ``base`` or, if it is None, a copy of bytes from a random place in ``data``.
    Some of their bits are flipped if they would otherwise equal ``sound``, or have a sector of
    zeros. Such a sector would look like another kind of damage, ``torn``.
    """
    source = rng.randrange(len(data) - len(sound) + 1)
    there = data[source : source + len(sound)] if base is None else base
    ends = [*range(SECTOR - place % SECTOR, len(sound), SECTOR), len(sound)]
    sectors = list(zip([0, *ends], ends, strict=False))
    wrong = bytearray(there)
    while wrong == sound or not all(any(wrong[at:end]) for at, end in sectors):
        wrong[:] = there
        empty = [sector for sector in sectors if not any(wrong[slice(*sector)])]
        for at, end in empty or [(0, len(sound))]:
            wrong[rng.randrange(at, end)] ^= 1 << rng.randrange(8)
    return bytes(wrong)


def apply_damage(data: bytes, damage: Damage) -> bytes:
    """Returns a file's content after the damage."""
    return data[: damage.at] + damage.wrong + data[damage.at + len(damage.sound) :]


def undo_damage(data: bytes, damage: Damage) -> bytes | None:
    """Returns a file's content before the damage. None if the damaged part was overwritten."""
    end = damage.at + len(damage.wrong)
    there = data[damage.at : end] == damage.wrong and (damage.wrong or len(data) == damage.at)
    return data[: damage.at] + damage.sound + data[end:] if there else None


@dataclass(slots=True)
class File:
    """A file's content, and which part of it survives a power loss.

    Attributes:
        data: the content.
        durable: the number of bytes from the beginning that are durable.
        syncing: the value that ``durable`` gets when the current sync ends.
    """

    data: bytearray = field(default_factory=bytearray)
    durable: int = 0
    syncing: int = 0

    def truncate(self, size: int) -> None:
        """Sets the size of the file. If the file grows, the new part is filled with zeros."""
        self.data.extend(bytes(max(0, size - len(self.data))))
        del self.data[size:]
        self.durable, self.syncing = min(self.durable, size), min(self.syncing, size)

    def sync(self) -> None:
        """Begins a sync. :meth:`settle` ends it."""
        self.syncing = len(self.data)

    def settle(self) -> None:
        """Ends the current sync. The data that was synced is durable from now on."""
        self.durable = max(self.durable, self.syncing)

    def rewrite(self, data: bytes) -> None:
        """Replaces the content. The new content is durable."""
        self.data[:] = data
        self.durable = self.syncing = len(data)


class Device:
    """The current faults of a disk, and how often they took effect.

    Attributes:
        refused: the number of reads, writes, syncs and removals that failed, and of reports that no
            space is free.
        slowed: the number of syncs that took longer because the disk is slow.
        limited: the number of syncs that took longer because the disk has a rate limit.
        stalls: chooses where the server stalls before a crash.
    """

    def __init__(self, rng: random.Random) -> None:
        self.refused = self.slowed = self.limited = 0
        self._first_refused = ""
        self._timed = self._timed_ns = 0
        self.stalls = Stalls(rng)
        self._rng = rng
        self._damage: Damage | None = None
        """The last damage, unless it was repaired."""
        self.obey()

    def obey(
        self,
        slow_ns: int = 0,
        full: bool = False,
        read_only: bool = False,
        broken: bool = False,
        bytes_per_s: int = 0,
        loses_sync: bool = False,
        unreadable: bool = False,
        files: str = "",
    ) -> None:
        """Sets the faults of the disk. They replace all earlier ones.

        Args:
            slow_ns: each sync takes this much longer.
            full: writes and syncs fail with ENOSPC. Files can still be removed and shortened.
            read_only: writes, syncs and removals fail with EROFS.
            broken: writes, syncs and removals fail with EIO.
            bytes_per_s: the rate at which a sync writes its blocks. 0 means no limit.
            loses_sync: the next sync that has data to save fails, and the data is lost as in a
                power loss. Later syncs succeed, as on Linux (https://lwn.net/Articles/752063).
            unreadable: reads fail with EIO.
            files: the pattern of the only files that these faults and damages hit.
        """
        self._unreadable, self._pattern = unreadable, files
        self._slow_ns, self._bytes_per_s, self._loses_sync = slow_ns, bytes_per_s, loses_sync
        errors = (broken, errno.EIO), (read_only, errno.EROFS), (full, errno.ENOSPC)
        self._error = next((number for fault, number in errors if fault), 0)
        if self._error or loses_sync or unreadable:
            self._first_refused = ""

    def _refuse(self, path: str) -> None:
        self.refused += 1
        self._first_refused = self._first_refused or path

    def first_refused(self) -> str:
        """The file that got the first error of the last fault. Empty if there was none."""
        return self._first_refused

    @property
    def delays_syncs(self) -> bool:
        """Whether a fault can make :meth:`delay_ns` more than 0."""
        return bool(self._slow_ns or self._bytes_per_s)

    def hits(self, path: str) -> bool:
        """Whether faults apply to a file. The pattern may match its name, its path or a folder."""
        return not self._pattern or fnmatchcase(f"/{path}/", f"*/{self._pattern.strip('/')}/*")

    def is_unreadable(self, path: str) -> bool:
        """Whether reads of a file fail."""
        return self._unreadable and self.hits(path)

    def check_read(self, path: str) -> None:
        """Raises OSError if a fault prevents reads of a file."""
        if self.is_unreadable(path):
            self._refuse(path)
            raise OSError(errno.EIO, os.strerror(errno.EIO), path)

    def change(self, path: str = "", *, frees: bool = False) -> None:
        """Fails if a fault prevents changes. Call it before every write, sync and removal.

        ``frees`` means that the change needs no space, so a full disk allows it.

        Raises:
            OSError: the disk is full, read-only or broken.
        """
        if self._error and not (frees and self._error == errno.ENOSPC) and self.hits(path):
            self._refuse(path)
            raise OSError(self._error, os.strerror(self._error), path)

    def delay_ns(self, unsynced: int, path: str = "") -> int:
        """Returns how much longer a sync of this many bytes takes because of faults.

        Also counts the sync in ``slowed`` and ``limited``.
        """
        if not self.hits(path):
            return 0
        self.slowed += self._slow_ns > 0
        self.limited += self._bytes_per_s > 0
        if not self._bytes_per_s:
            return self._slow_ns
        blocks = -(-unsynced // BLOCK)
        return self._slow_ns + blocks * BLOCK * 1_000_000_000 // self._bytes_per_s

    def counts(self) -> tuple[int, int, int]:
        """Returns the counts of faults that took effect: (refused, slowed, limited)."""
        return self.refused, self.slowed, self.limited

    def time_sync(self, took_ns: int) -> None:
        """Counts a delayed sync that has ended."""
        self._timed += 1
        self._timed_ns += took_ns

    def sync_times(self) -> tuple[int, int]:
        """The number of delayed syncs that have ended, and the sum of their durations."""
        return self._timed, self._timed_ns


class Disk(Device):
    """A disk with a flat list of files, as the simulation needs it.

    Attributes:
        files: path → file.
    """

    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self.files: dict[str, File] = {}
        self._synced: File | None = None
        """The file that was synced last. If it is a log, new entries are appended to it."""
        self._synced_path = ""

    def begin_sync(self, file: File, path: str = "") -> None:
        """Begins a sync of a file. :meth:`File.settle` ends it.

        Raises:
            OSError: the sync fails because of a fault of the disk.
        """
        self.change(path)
        self._synced, self._synced_path = file, path
        if self._loses_sync and len(file.data) > file.durable and self.hits(path):
            self._loses_sync = False
            self._refuse(path)
            self._lose(file)
            raise OSError(errno.EIO, os.strerror(errno.EIO), path)
        file.sync()

    @property
    def unsynced(self) -> int:
        """The number of bytes that were appended to files and are not durable yet."""
        return sum(len(file.data) - file.durable for file in self.files.values())

    def extra_ns(self) -> int:
        """Returns how much longer a sync that begins now takes because of faults."""
        return self.delay_ns(self.unsynced if self._bytes_per_s else 0, self._synced_path)

    def lose_power(self) -> int:
        """Simulates a power loss: see the module's description.

        Returns:
            The number of bytes lost.
        """
        return sum(self._lose(file) for _, file in sorted(self.files.items()))

    def _lose(self, file: File) -> int:
        tail = len(file.data) - file.durable
        if not tail:
            return 0
        kept = self._rng.randrange(tail) if self._rng.random() < 0.5 else 0
        lost = tail - kept
        del file.data[file.durable + kept :]
        if kept and self._rng.random() < 0.25:
            # The file's new size was stored before its data. The missing data is whole sectors.
            start = (file.durable + self._rng.randrange(kept)) // SECTOR * SECTOR
            start = max(start, file.durable)
            lost += len(file.data) - start
            file.data[start:] = bytes(len(file.data) - start)
        file.durable = file.syncing = len(file.data)
        return lost

    def wipe(self) -> int:
        """Removes all files, as if the disk was replaced. Returns the number of bytes removed."""
        lost = sum(len(file.data) for file in self.files.values())
        self.files.clear()
        self._damage = None
        return lost

    def damage(self, how: str) -> str | None:
        """Damages a random file. ``how`` is explained at :func:`draw_damage`.

        Returns:
            A description of the damage, or None if nothing is stored.
        """
        files = {path: file.data for path, file in sorted(self.files.items()) if self.hits(path)}
        newest = next((path for path in files if self.files[path] is self._synced), "")
        self._damage = damage = draw_damage(files, how, self._rng, newest)
        if damage is None:
            return None
        file = self.files[damage.name]
        file.rewrite(apply_damage(bytes(file.data), damage))
        return damage.words

    def repair(self) -> None:
        """Undoes the last damage, unless the damaged part was overwritten since."""
        damage, self._damage = self._damage, None
        if damage is not None and damage.name in self.files:
            file = self.files[damage.name]
            sound = undo_damage(bytes(file.data), damage)
            if sound is not None:
                file.rewrite(sound)

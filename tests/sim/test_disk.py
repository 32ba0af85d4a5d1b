"""Compares the simulated disk with a simple model that tracks every byte."""

from __future__ import annotations

import errno
import random
import re
from collections.abc import Callable
from dataclasses import asdict, dataclass, field

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from harness.agent.disk.in_memory import SECTOR
from harness.core.cluster import DiskTrouble
from harness.runtime.sim.disk import SimDisk, Stalled

NAMES = st.sampled_from(("log-1", "log-2", "snap"))
DATA = st.binary(min_size=1, max_size=2 * SECTOR)


@dataclass
class Byte:
    """A byte of a file, with its value and whether it is durable."""

    value: int
    durable: bool = False
    syncing: bool = False


@dataclass
class ModelDisk:
    """The simple model, which stores for every byte whether it is durable."""

    files: dict[str, list[Byte]] = field(default_factory=dict)

    def content(self, name: str) -> bytes:
        return bytes(byte.value for byte in self.files[name])

    def settle(self) -> None:
        for file in self.files.values():
            for byte in file:
                byte.durable = byte.durable or byte.syncing

    def volatile(self) -> int:
        return sum(not byte.durable for file in self.files.values() for byte in file)


def could_be(before: list[Byte], after: bytes) -> bool:
    """Whether a power loss can turn the file ``before`` into ``after``.

    The durable bytes must be unchanged. The file may end anywhere after them. The other bytes may
    be unchanged or zeros. If only some of them are zeros, these begin at the start of a sector and
    continue to the end of the file.
    """
    durable = sum(byte.durable for byte in before)
    assert all(byte.durable for byte in before[:durable]), "only a beginning can be durable"
    written = bytes(byte.value for byte in before)
    if not durable <= len(after) <= len(written):
        return False
    starts = [len(after), durable, *range(0, len(after), SECTOR)]
    return any(
        after == written[:start] + bytes(len(after) - start) for start in starts if start >= durable
    )


class Disks(RuleBasedStateMachine):
    """Makes the same calls to the simulated disk and to the model, and compares them."""

    def __init__(self) -> None:
        super().__init__()
        self.model = ModelDisk()
        self.removed: list[tuple[str, list[Byte]]] = []

    @initialize(seed=st.integers(0, 2**16))
    def made(self, seed: int) -> None:
        self.disk = SimDisk("n1", random.Random(seed))

    @rule(name=NAMES, data=st.binary(max_size=40))
    def create(self, name: str, data: bytes) -> None:
        self.model.settle()  # a server continues only after its last sync
        self.disk.create(name, data)
        self.removed.clear()
        self.model.files[name] = [Byte(value, durable=True) for value in data]

    @precondition(lambda self: self.model.files)
    @rule(name=NAMES, data=DATA)
    def append(self, name: str, data: bytes) -> None:
        self.model.settle()
        if self.there(name, lambda: self.disk.append(name, data)):
            self.model.files[name] += [Byte(value) for value in data]

    @precondition(lambda self: self.model.files)
    @rule(name=NAMES)
    def sync(self, name: str) -> None:
        self.model.settle()
        if self.there(name, lambda: self.disk.sync(name)):
            for byte in self.model.files[name]:
                byte.syncing = True

    @precondition(lambda self: self.model.files)
    @rule()
    def settle(self) -> None:
        self.disk.settle()
        self.model.settle()

    @precondition(lambda self: self.model.files)
    @rule(name=NAMES, share=st.floats(0, 1))
    def truncate(self, name: str, share: float) -> None:
        size = round(share * len(self.model.files.get(name, ())))
        self.model.settle()
        if self.there(name, lambda: self.disk.truncate(name, size)):
            del self.model.files[name][size:]

    @precondition(lambda self: self.model.files)
    @rule(name=NAMES)
    def remove(self, name: str) -> None:
        self.model.settle()
        if self.there(name, lambda: self.disk.remove(name)):
            self.removed.append((name, self.model.files.pop(name)))

    @rule()
    def lose_power(self) -> None:
        lost = self.disk.lose_power()
        # Only the latest removals can be undone.
        while len(self.model.files) < len(self.disk.names()):
            self.model.files.update([self.removed.pop()])
        self.removed.clear()
        before = {name: len(file) for name, file in self.model.files.items()}
        assert list(self.disk.names()) == sorted(before)
        after = {name: self.disk.read(name) for name in before}
        # Bytes that became zeros are lost, too.
        shorter = sum(before[name] - len(after[name]) for name in before)
        assert shorter <= lost <= shorter + sum(data.count(0) for data in after.values())
        for name, content in after.items():
            assert could_be(self.model.files[name], content), name
            # Everything that is left after a power loss is durable.
            self.model.files[name] = [Byte(value, durable=True) for value in content]

    def there(self, name: str, act: Callable[[], None]) -> bool:
        """Applies a change to a file. If there is no such file, the disk must refuse the change.

        Returns whether the file existed.
        """
        if name in self.model.files:
            act()
            return True
        with pytest.raises(FileNotFoundError, match=f"n1/{name}"):
            act()
        return False

    @invariant()
    def both_hold_the_same(self) -> None:
        assert list(self.disk.names()) == sorted(self.model.files)
        for name in self.model.files:
            assert self.disk.read(name) == self.model.content(name)
        assert self.disk.unsynced == self.model.volatile()


TestDisks = Disks.TestCase


@given(seed=st.integers(0, 2**16))
def test_a_file_is_complete_if_a_later_one_exists(seed: int) -> None:
    """A power loss does not affect a synced file if the server has created another file since.

    A server waits until a sync has ended before it creates the next file. So the new file shows
    that the sync of the first file has ended.
    """
    disk = SimDisk("n1", random.Random(seed))
    disk.create("log-1", b"")
    disk.append("log-1", b"record")
    disk.sync("log-1")
    disk.create("log-2", b"header")
    disk.lose_power()
    assert disk.read("log-1") == b"record"


def test_a_power_loss_may_undo_the_removals_since_the_last_creation() -> None:
    def left(seed: int) -> str:
        disk = SimDisk("n1", random.Random(seed))
        for name in "abc":
            disk.create(name, b"data")
        disk.remove("a")
        disk.create("d", b"data")
        disk.remove("b")
        disk.remove("c")
        disk.lose_power()
        return "".join(disk.names())

    assert {left(seed) for seed in range(30)} == {"d", "cd", "bcd"}


def test_a_full_disk_lets_files_be_shortened_and_removed() -> None:
    disk = SimDisk("n1", random.Random(0))
    disk.create("log", b"data")
    disk.create("snap", b"data")
    disk.obey(full=True)
    disk.truncate("log", 1)
    disk.remove("snap")
    assert (disk.names(), disk.read("log"), disk.refused) == (["log"], b"d", 0)


def test_a_server_stalls_before_the_operation_at_a_point_that_is_not_spared() -> None:
    disk = SimDisk("n1", random.Random(0))
    disk.stalls.arm(1.0, {"between other work and create snap"})
    disk.create("snap-00000000000000af-0000000000000002", b"data")
    with pytest.raises(Stalled):
        disk.create("log-7", b"data")
    assert len(disk.names()) == 1
    assert disk.stalls.arm(0, ()) == "between create snap and create log"
    disk.create("log-7", b"data")
    assert disk.stalls.at is None


def crashed(seed: int, *, synced: bytes, rest: bytes) -> bytes:
    """Returns what a power loss leaves of a file.

    The data in ``synced`` was synced, the data in ``rest`` was not.
    """
    disk = SimDisk("n1", random.Random(seed))
    disk.create("log", b"")
    disk.append("log", synced)
    disk.sync("log")
    disk.settle()
    disk.append("log", rest)
    disk.lose_power()
    return disk.read("log")


def test_a_power_loss_leaves_nothing_or_a_part_of_what_was_not_synced() -> None:
    """Of unsynced data, a power loss leaves nothing, the first part, or a part followed by zeros.

    Among many crashes, each of these cases must occur at least once. Synced data is never lost.
    Unsynced data never survives completely, because then the power loss would have no effect.
    """
    rest = bytes(range(1, 256)) * 8
    kinds = set()
    for seed in range(200):
        left = crashed(seed, synced=b"durable", rest=rest)
        assert left.startswith(b"durable")
        tail = left[7:]
        if not tail:
            kinds.add("nothing")
        elif rest.startswith(tail):
            assert tail != rest
            kinds.add("a beginning")
        else:
            assert tail.endswith(b"\0")
            assert rest.startswith(tail.rstrip(b"\0"))
            kinds.add("zeros")
    assert kinds == {"nothing", "a beginning", "zeros"}


def test_an_incomplete_sync_makes_nothing_durable() -> None:
    lost = 0
    for seed in range(50):
        disk = SimDisk("n1", random.Random(seed))
        disk.create("log", b"")
        disk.append("log", b"words")
        disk.sync("log")
        assert disk.unsynced == 5
        lost += disk.lose_power()
    assert lost > 0


def test_data_written_during_a_sync_is_not_durable() -> None:
    disk = SimDisk("n1", random.Random(0))
    disk.create("log", b"")
    disk.append("log", b"before")
    disk.sync("log")
    disk.append("log", b" after")
    disk.settle()
    assert disk.unsynced == len(b" after")


# -- troubles -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("trouble", "code"),
    [
        (DiskTrouble(full=True), errno.ENOSPC),
        (DiskTrouble(read_only=True), errno.EROFS),
        (DiskTrouble(broken=True), errno.EIO),
        (DiskTrouble(broken=True, full=True, read_only=True), errno.EIO),
    ],
)
def test_a_disk_in_trouble_refuses_writes_and_stays_as_it_was(
    trouble: DiskTrouble, code: int
) -> None:
    disk = SimDisk("n1", random.Random(0))
    disk.create("log", b"old")
    disk.append("log", b" and unsynced")
    disk.obey(**asdict(trouble))
    refused: list[Callable[[], None]] = [
        lambda: disk.append("log", b"new"),
        lambda: disk.sync("log"),
        lambda: disk.create("other", b"new"),
    ]
    if code != errno.ENOSPC:
        refused += [lambda: disk.truncate("log", 1), lambda: disk.remove("log")]
    for act in refused:
        with pytest.raises(OSError, match="n1/") as caught:
            act()
        assert caught.value.errno == code
    assert disk.refused == len(refused)
    assert list(disk.names()) == ["log"]
    assert disk.read("log") == b"old and unsynced"
    disk.settle()
    assert disk.unsynced == len(b" and unsynced")

    disk.obey()
    disk.append("log", b"!")
    assert disk.read("log").endswith(b"unsynced!")


# -- damage -------------------------------------------------------------------------------------


def flipped(one: bytes, other: bytes) -> int:
    """Returns the number of bits that differ."""
    return sum((a ^ b).bit_count() for a, b in zip(one, other, strict=True))


@example(188, "flip", b"\x00", b"\x02")
@example(0, "misdirect", b"\x00", b"\x00\x00\x01")
@given(st.integers(0, 10_000), st.sampled_from(("flip", "misdirect")), DATA, DATA)
def test_damage_is_small_and_at_the_reported_place(
    seed: int, how: str, one: bytes, two: bytes
) -> None:
    disk = SimDisk("n1", random.Random(seed))
    disk.create("empty", b"")
    before = {"log-1": one, "log-2": two, "empty": b""}
    disk.create("log-1", one)
    disk.create("log-2", two)
    where = disk.damage(how)
    assert where is not None
    match = re.search(r"(?:bits|(\d+) bytes) of (log-.) (?:written )?at byte (\d+) of (\d+)", where)
    assert match is not None, where
    length, name, at = int(match[1] or 4), match[2], int(match[3])
    assert int(match[4]) == len(before[name])
    for other, data in before.items():
        after = disk.read(other)
        assert len(after) == len(data)
        wrong = [place for place in range(len(data)) if after[place] != data[place]]
        assert other == name or not wrong
        assert all(at <= place < at + length for place in wrong)
        if other == name:
            assert after != data
            there = after[at : at + length]
            blocks = [data[start : start + len(there)] for start in range(len(data))]
            # If the misdirected block is equal to the old one or has only zeros, one bit is
            # flipped.
            near = min(flipped(there, block) for block in blocks if len(block) == len(there))
            assert flipped(data, after) <= 2 or (how == "misdirect" and near <= 2)
    assert disk.unsynced == 0
    disk.repair()
    assert {other: disk.read(other) for other in before} == before


def test_an_empty_disk_cannot_be_damaged() -> None:
    disk = SimDisk("n1", random.Random(0))
    disk.create("log", b"")
    assert disk.damage("flip") is None
    assert disk.damage("misdirect") is None
    disk.repair()
    assert disk.read("log") == b""


@given(st.integers(0, 1000))
def test_the_same_seed_is_the_same_damage(seed: int) -> None:
    def damaged() -> bytes:
        disk = SimDisk("n1", random.Random(seed))
        disk.create("log", b"x" * 20)
        disk.append("log", bytes(range(256)) * 6)
        disk.lose_power()
        disk.damage("flip")
        disk.damage("misdirect")
        return disk.read("log")

    assert damaged() == damaged()


def test_a_new_disk_is_empty() -> None:
    disk = SimDisk("n1", random.Random(1))
    disk.create("log-1", b"12345")
    disk.append("log-1", b"678")
    assert disk.damage("flip") is not None
    assert disk.wipe() == 8
    assert disk.names() == []
    disk.create("log-1", b"abc")
    disk.repair()
    assert disk.read("log-1") == b"abc", "what was damaged is gone with the old one"

"""The disk finds marks, and knows when each is synced or lost."""

from __future__ import annotations

import random
import stat

import pytest

from harness.agent.disk import marks, states
from harness.agent.disk.losses import Loss
from harness.agent.disk.marks import MARKS, MOST_PERIODS
from harness.agent.disk.node_disk import NodeDisk
from harness.core.capabilities.marks import MarkPeriod
from harness.core.copies import POWER_LOSS

FIRST, SECOND = (b"%d " % mark for mark in MARKS[:2])


@pytest.fixture
def disk() -> NodeDisk:
    disk = NodeDisk(random.Random(1))
    disk.watch_marks()
    return disk


def create(disk: NodeDisk, name: str, data: bytes = b""):
    tree = disk.tree
    tree.link(tree.root, name, file := tree.new_inode(stat.S_IFREG))
    tree.write(file, 0, data)
    tree.sync(file, tree.moment)
    return file


def seen(disk: NodeDisk) -> list[MarkPeriod]:
    return sorted(map(MarkPeriod._make, disk.seen_marks()["sightings"]))


def varint(number: int) -> bytes:
    return bytes(number >> shift & 0x7F | 0x80 * (shift < 28) for shift in range(0, 35, 7))


@pytest.mark.parametrize("mark", [MARKS[0], MARKS[0x0A0A], MARKS[-1]])
@pytest.mark.parametrize("cut", [0, 1, 3, 9])
def test_each_encoding_is_found_once_even_across_writes(disk, mark, cut) -> None:
    forms = {
        "text": b"%d" % mark,
        "big": mark.to_bytes(4, "big"),
        "little": mark.to_bytes(8, "little"),
        "varint": varint(mark),
        "zigzag": varint(2 * mark),
    }
    for name, raw in forms.items():
        file = create(disk, name, raw[:cut])
        disk.write(file, file.content.size, raw[cut:] + b"\n")
    found = {(one.mark, one.encoding, one.file, one.times) for one in seen(disk)}
    assert found == {(mark, name, name, 1) for name in forms}


def test_a_sync_saves_only_what_its_file_had_at_its_start(disk) -> None:
    log = create(disk, "log")
    disk.write(log, 0, FIRST)
    began = disk.tree.moment
    disk.write(log, 0, FIRST + SECOND)
    disk.tree.sync(log, began)
    create(disk, "other")
    assert [bool(one.durable_ns) for one in seen(disk)] == [True, False]


def test_a_power_loss_removes_unsynced_marks(disk, monkeypatch) -> None:
    log = create(disk, "log", FIRST)
    disk.write(log, len(FIRST), SECOND)
    monkeypatch.setattr(states, "draw", lambda *_: Loss([log], 0, 0))
    disk.lose_power()
    disk.tree.sync(log, disk.tree.moment)
    fates = [(bool(one.durable_ns), one.removed_by) for one in seen(disk)]
    assert fates == [(True, ""), (False, POWER_LOSS)]


def test_a_truncation_removes_a_mark_but_a_compaction_does_not(disk) -> None:
    disk.tree.resize(create(disk, "log", FIRST + SECOND), len(FIRST))
    create(disk, "snapshot", FIRST)
    disk.tree.remove(disk.tree.root, "log")
    assert [one.removed_by for one in seen(disk)] == ["", "a truncation"]


def test_a_wipe_removes_marks_in_folders(disk) -> None:
    tree = disk.tree
    create(disk, "log", FIRST)
    tree.link(tree.root, "wal", folder := tree.new_inode(stat.S_IFDIR))
    tree.rename(tree.root, "log", folder, "log")
    disk.wipe()
    assert [one.removed_by for one in seen(disk)] == ["the loss of the disk"]


def test_rewriting_a_file_needs_no_further_memory(disk) -> None:
    file = create(disk, "data")
    for _ in range(100):
        disk.tree.resize(file, 0)
        disk.write(file, 0, FIRST)
    periods = seen(disk)
    assert len(periods) == MOST_PERIODS
    assert periods[-1].removed_ns is None


def test_the_search_ends_when_it_costs_too_much(disk, monkeypatch) -> None:
    monkeypatch.setattr(marks, "FREE_BYTES", 1000)
    monkeypatch.setattr(marks, "BYTES_PER_S", 0)
    create(disk, "large", FIRST + bytes(1000))
    create(disk, "log", SECOND)
    assert [one.mark for one in seen(disk)] == [MARKS[0]]


@pytest.mark.parametrize("seed", range(20))
def test_chance_does_not_spare_the_first_unsynced_marks(seed) -> None:
    disk = NodeDisk(random.Random(seed))
    disk.watch_marks()
    requests, journal = create(disk, "requests"), create(disk, "journal")
    disk.tree.write(requests, 0, FIRST)
    disk.tree.write(journal, 0, b"encoded")
    disk.lose_power([journal])
    assert [one.removed_by for one in seen(disk)] == [POWER_LOSS]

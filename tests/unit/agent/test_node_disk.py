"""Tests repairs, backups and the full disk of a real node."""

import base64
import random
import zlib

import pytest

from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.node_disk import NodeDisk
from harness.nemesis.disk import DAMAGES
from tests.unit.agent.tree_files import content, create

SOUND = bytes(range(1, 200))


@pytest.fixture
def disk():
    return NodeDisk(random.Random(1))


@pytest.mark.parametrize("how", DAMAGES)
def test_the_backup_undoes_damage_that_was_copied(disk, how):
    tree = disk.tree
    log = create(tree, "log", SOUND)
    disk.damage(how)
    assert disk.is_damage_in_place()
    create(tree, "copy", content(log))
    tree.remove(tree.root, "log")
    assert not disk.is_damage_in_place()
    disk.restore()
    disk.lose_power()
    assert (tree.files(), content(log), len(log.names)) == ({"log": log}, SOUND, 1)


def test_a_repair_undoes_all_damages_and_keeps_later_writes(disk):
    log = create(disk.tree, "log", SOUND)
    disk.damage("flip")
    disk.damage("misdirect")
    disk.tree.rename(disk.tree.root, "log", disk.tree.root, "old")
    disk.write(log, len(SOUND), b"new")
    disk.repair()
    assert content(log) == SOUND + b"new"


def test_a_repair_keeps_new_data_that_equals_the_damage(disk):
    log = create(disk.tree, "log", SOUND)
    disk.damage("torn")
    disk.write(log, 0, bytes(len(SOUND)))
    disk.repair()
    assert content(log) == bytes(len(SOUND))


def test_a_full_disk_accepts_writes_that_need_no_space(disk):
    log = create(disk.tree, "log", SOUND)
    log.content.reserve(range(2))
    disk.obey(full=True)
    assert (disk.write(log, len(SOUND), bytes(5000)), disk.write(log, 0, b"x")) == (5000, 1)
    with pytest.raises(OSError, match="No space"):
        disk.write(log, 8192, b"x")


def test_each_fault_keeps_the_file_of_its_first_error(disk):
    files = [create(disk.tree, name, SOUND) for name in ("log", "vote")]
    for order in files, files[::-1]:
        disk.obey(broken=True)
        assert disk.first_refused() == ""
        for file in order:
            with pytest.raises(OSError, match="Errno 5"):
                disk.write(file, 0, b"x")
        disk.obey()
        assert disk.first_refused() == order[0].path


@pytest.mark.parametrize("trouble", ["full", "broken", "read_only"])
def test_mapped_pages_are_kept_and_their_sync_fails(disk, trouble):
    log = create(disk.tree, "log", b"old")
    disk.obey(**{trouble: True})
    disk.write(log, 0, b"new", mapped=True)
    assert content(log) == b"new"
    with pytest.raises(OSError, match="Errno"):
        disk.begin_sync(log)


def test_a_loss_names_an_emptied_file_first(disk):
    disk._rng.random = lambda: 0.5  # Every unsynced write is lost, and so is its size.
    logs = [create(disk.tree, f"log{number}", b"x") for number in range(20)]
    identity = create(disk.tree, "me")
    disk.settle_all()
    for log in logs:
        disk.write(log, 1, SOUND)
    disk.write(identity, 0, b"id")
    disk.lose_power()
    assert disk.last_loss()["words"].startswith("2 bytes of me (now empty), 199 bytes of log0,")
    assert disk.last_loss()["emptied"] == ["me"]


def test_only_the_chosen_page_is_unreadable_and_the_log_gets_one_failure(disk):
    disk.record()
    older, newer = (create(disk.tree, f"{number}.sst", b"x" * 3 * BLOCK) for number in (1, 2))
    disk.fail("read *.sst", 19, "io-error")
    for _ in range(2):
        with pytest.raises(OSError, match=r"1\.sst"):
            disk.read(older, BLOCK, BLOCK + 1)
    assert disk.read(older, 0, 2 * BLOCK) == b"x" * 2 * BLOCK
    assert disk.read(newer, 0, 3 * BLOCK) == b"x" * 3 * BLOCK
    assert [change.verb for change in disk.recording.log if change.has_failed] == ["read"]


def test_a_lost_sync_waits_for_a_matching_file(disk):
    log, index = (create(disk.tree, name, b"") for name in ("1.wal", "1.index"))
    disk.obey(loses_sync=True, files="*.wal")
    for file in (log, index):
        disk.write(file, 0, SOUND)
    assert not disk.begin_sync(index)
    assert disk.begin_sync(log)


def test_a_loss_says_what_it_has_left_in_a_file_and_keeps_it():
    states = set()
    for seed in range(200):
        disk = NodeDisk(random.Random(seed))
        log = create(disk.tree, "log", SOUND)
        disk.settle_all()
        disk.write(log, len(SOUND), SOUND * 50)
        disk.lose_power()
        left, broken = content(log), dict(disk.last_loss()["broken"])
        tail = left.removeprefix(SOUND)
        assert bool(broken) == (tail not in (b"", SOUND * 50))
        if broken:
            zeros = len(tail) - len(tail.rstrip(b"\0"))
            assert (broken["log"] == f"padded with {zeros:,} zero bytes") == (zeros > 0)
            assert ("zero" in broken["log"]) == (0 in tail)
            assert zlib.decompress(base64.b64decode(disk.suspects()["log"])) == left
            states.add(broken["log"].split()[0])
    assert states == {"padded", "interrupted", "cut"}

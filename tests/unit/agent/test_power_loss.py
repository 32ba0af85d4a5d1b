"""Tests the faults of real nodes' disks that are drawn at random."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from harness.agent.disk.losses import Loss
from harness.agent.disk.node_disk import NodeDisk
from tests.unit.agent.tree_files import content, create

PAGE = 4096


@pytest.mark.parametrize(
    ("syncs_file", "syncs_folder", "outcomes"),
    [
        (True, True, {b"new"}),
        (True, False, {b"new", b"old"}),
        (False, True, {b"new", b"", bytes(3)}),
        (False, False, {b"new", b"old", b"", bytes(3)}),
    ],
)
def test_every_outcome_of_replacing_a_file(syncs_file, syncs_folder, outcomes):
    found = set()
    for seed in range(300):
        tree = (disk := NodeDisk(random.Random(seed))).tree
        tree.sync(create(tree, "state", b"old"), tree.moment)
        new = create(tree, "tmp", b"new")
        if syncs_file:
            tree.sync(new, tree.moment)
        tree.rename(tree.root, "tmp", tree.root, "state")
        if syncs_folder:
            tree.sync(tree.root, tree.moment)
        disk.lose_power()
        found.add(content(tree.files()["state"]))
    assert found == outcomes


@pytest.mark.parametrize(("is_syncing", "usual"), [(False, b"old"), (True, b"old" + bytes(3))])
def test_an_interrupted_sync_often_leaves_half_of_an_append(is_syncing, usual):
    found = Counter()
    for seed in range(200):
        tree = (disk := NodeDisk(random.Random(seed))).tree
        log = create(tree, "log", b"old")
        tree.sync_all()
        disk.write(log, 3, b"new")
        disk.lose_power([log] * is_syncing)
        found[content(log)] += 1
    assert found.keys() == {b"old", b"old" + bytes(3), b"oldnew"}
    assert found[usual] > 100


def test_a_full_disk_cuts_an_append_at_the_end_of_its_block(monkeypatch):
    monkeypatch.setattr("time.monotonic", lambda: 1.0)
    disk = NodeDisk(random.Random(1))
    log, other = create(disk.tree, "log", b"x" * (PAGE - 5)), create(disk.tree, "other", b"x")
    disk.obey(full=True)
    assert (disk.write(log, PAGE - 5, b"abc"), disk.begin_sync(log)) == (3, 0)
    assert (disk.write(log, PAGE - 2, b"def"), content(log)[-5:]) == (2, b"abcde")
    for file in (log, other):
        with pytest.raises(OSError, match="No space"):
            disk.write(file, file.content.size, b"f")


def test_a_server_stalls_only_at_the_points_that_are_aimed_at():
    stalls, point = NodeDisk(random.Random(1)).stalls, "rename a, after sync a, during compact()"
    stalls.aim("", [point])
    assert not any(stalls.before(verb, "a") for verb in ("sync", "rename") * 2)
    reached = {"rename a, after sync a": 2, "sync a, after rename a": 1}
    assert stalls.aim("compact()", [point]) == (None, reached)
    assert [stalls.before(verb, "a") for verb in ("sync", "rename", "write")] == [False, True, True]
    assert stalls.aim("", [])[0] == point


def test_points_have_no_hexadecimal_numbers():
    stalls = NodeDisk(random.Random(1)).stalls
    stalls.before("write", "log.1b")
    stalls.arm(1, ())
    stalls.before("sync", "data.db")
    assert stalls.at == "sync data.db, after write log.*"


def test_a_loss_names_its_files(monkeypatch):
    monkeypatch.setattr(random.Random, "choice", lambda _, losses: losses[0])
    disk = NodeDisk(random.Random(1))
    log = create(tree := disk.tree, "log")
    disk.settle_all()
    assert not disk.last_loss()["was_used"]
    tree.rename(tree.root, "log", tree.root, "old")
    tree.write(log, 0, b"x" * 5000)
    assert disk.lose_power() == 5000
    assert (
        disk.last_loss()["words"] == "the rename of log to old and 5,000 bytes of log (now empty)"
    )
    assert (disk.lose_power(), disk.last_loss()["words"]) == (0, "")


@pytest.mark.parametrize("how", ["flip", "misdirect", "truncate", "torn"])
def test_damage_avoids_padding_and_initial_content(how):
    disk = NodeDisk(random.Random(1))
    config = create(disk.tree, "config", b"x" * 9000)
    disk.settle_all()
    create(disk.tree, "spare", bytes(9000))
    assert disk.damage(how) is None
    log = create(disk.tree, "log", b"head" + bytes(2 * PAGE) + b"record" + bytes(PAGE))
    disk.tree.resize(log, 1 << 16)
    sound = content(log)
    for _ in range(50):
        assert disk.damage(how)
        data = content(log)
        assert (data[:7], data[2 * PAGE + 1 :][:9]) != (b"head\0\0\0", b"\0\0\0record")
        disk.repair()
        assert (content(log), content(config)) == (sound, b"x" * 9000)


@pytest.mark.parametrize(("settled", "left", "named"), [(True, b"id", ""), (False, b"", "me")])
def test_the_files_of_the_first_start(settled, left, named):
    disk = NodeDisk(random.Random(3))
    file = create(disk.tree, "me", b"id")
    disk.end_set_up(settled=settled)
    disk.tree.write(file, 2, b"later")
    disk.lose_power()
    assert (content(file), disk.last_loss()["of_first_start"]) == (left, named)


def test_a_long_list_of_undone_changes_has_the_oldest_and_the_newest(monkeypatch):
    monkeypatch.setattr(random.Random, "choice", lambda _, losses: losses[0])
    disk = NodeDisk(random.Random(1))
    for number in range(20):
        create(disk.tree, f"file{number}")
    disk.lose_power()
    words = str(disk.last_loss()["words"])
    assert words.startswith("the creation of file0,")
    assert words.endswith("the creation of file19 and 12 more changes")


def test_a_power_loss_lists_its_operations_by_the_paths_that_they_had(monkeypatch):
    tree = (disk := NodeDisk(random.Random(1))).tree
    log = create(tree, "log", b"old")
    tree.sync_all()
    create(tree, "scratch", b"gone")
    tree.remove(tree.root, "scratch")
    new = create(tree, "new-1", b"new")
    tree.rename(tree.root, "new-1", tree.root, "state")
    tree.resize(log, 0)
    everything = Loss([log, new], 0, 0, 0)
    monkeypatch.setattr("harness.agent.disk.states.draw_during_sync", lambda *_: everything)
    disk.lose_power()
    assert disk.last_loss()["operations"] == [
        ("create", "new-*", "."),
        ("write", "new-*", ""),
        ("rename", "new-*", "."),
        ("truncate", "log", ""),
    ]


@pytest.mark.parametrize(
    ("name", "synced"),
    [
        ("sync the folder .", [".", None, None]),
        ("sync the folder other", [None, None, None]),
        ("sync tmp-?? after write tmp-??", [None, "tmp-xy", None]),
        ("sync tmp-xy after truncate tmp-xy", [None, None, "tmp-xy"]),
    ],
)
def test_an_added_sync_follows_only_its_operations(name, synced):
    tree, found = (disk := NodeDisk(random.Random(1))).tree, []
    disk.add_syncs([name])
    tree.observer = lambda _: found.append(disk.needing_sync())
    tree.resize(create(tree, "tmp-xy", b"data"), 0)
    assert [inode and (inode.path or ".") for inode in found] == synced

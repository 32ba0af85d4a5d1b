"""Compares power losses of real nodes' disks with an oracle that keeps every earlier state."""

from __future__ import annotations

import random
import stat
from dataclasses import dataclass, field

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from harness.agent.disk.node_disk import NodeDisk
from harness.agent.disk.tree import Inode, Tree
from tests.unit.agent.tree_files import content, create

PAGE = 4096
places = st.sampled_from([0, 1, 7, PAGE - 1, PAGE, PAGE + 3, 3 * PAGE])
names = st.sampled_from("abc")
picks = st.integers(0, 5)


@dataclass
class State:
    """``names`` maps (folder, name) to an inode. ``data`` has the content of each file."""

    names: dict[tuple[Inode, str], Inode] = field(default_factory=dict)
    data: dict[Inode, bytes] = field(default_factory=dict)
    resized: Inode | None = None


class Lenient(random.Random):
    """Chooses the rarer outcomes more often."""

    def random(self) -> float:
        return (0.1, 0.9, 0.9)[self.getrandbits(16) % 3]

    def getrandbits(self, k: int) -> int:
        return super().getrandbits(k)


class PowerLosses(RuleBasedStateMachine):
    @initialize(seed=st.integers(0, 999))
    def mount(self, seed):
        self.tree = tree = Tree(Lenient(seed))
        self.folders = [tree.root, tree.new_inode(stat.S_IFDIR)]
        tree.link(tree.root, "folder", self.folders[1])
        self.files = [create(tree, "a", b"old")]
        tree.sync_all()
        self.restart()

    def restart(self):
        self.states, self.synced, self.syncing = [self.actual()], {}, []

    def actual(self):
        entries = {(it, name): to for it in self.folders for name, to in it.entries.items()}
        return State(entries, {it: content(it) for it in self.files})

    def step(self):
        self.states.append(State({**self.states[-1].names}, {**self.states[-1].data}))
        return self.states[-1]

    def file(self, pick):
        return self.files[pick % len(self.files)]

    @rule(folder=st.booleans(), name=names, pick=st.none() | picks)
    def link_or_remove(self, folder, name, pick):
        entry, state = (self.folders[folder], name), self.step()
        if state.names.pop(entry, None):
            self.tree.remove(*entry)
            return
        if pick is None:
            self.files.insert(0, self.tree.new_inode(stat.S_IFREG))
            state.data[self.files[0]] = b""
        state.names[entry] = self.file(pick or 0)
        self.tree.link(*entry, state.names[entry])

    @rule(pick=picks, folder=st.booleans(), name=names, swap=st.booleans())
    def rename(self, pick, folder, name, swap):
        entries, new = self.step().names, (self.folders[folder], name)
        if choices := [it for it in entries if it[1] != "folder"]:
            old, swap = choices[pick % len(choices)], swap and new in entries
            self.tree.rename(old[0], old[1], *new, swap=swap)
            if swap:
                entries[old], entries[new] = entries[new], entries[old]
            elif entries[old] is not entries.get(new):
                entries[new] = entries.pop(old)

    @rule(pick=picks, at=places, size=places.filter(bool), byte=st.integers(0, 255))
    def write(self, pick, at, size, byte):
        file = self.file(pick)
        self.tree.write(file, at, bytes([byte]) * size)
        for end in [*(it for it in range(0, at + size, PAGE) if it > at), at + size]:
            data = self.step().data
            data[file] = (
                data[file][:at].ljust(at, b"\0") + bytes([byte]) * (end - at) + data[file][end:]
            )

    @rule(pick=picks, size=places)
    def resize(self, pick, size):
        file, state = self.file(pick), self.step()
        self.tree.resize(file, size)
        state.resized = file if size != len(state.data[file]) else None
        state.data[file] = state.data[file][:size].ljust(size, b"\0")

    @rule(pick=st.none() | picks)
    def begin_sync(self, pick):
        inode = self.tree.root if pick is None else self.file(pick)
        self.syncing.append((inode, self.tree.moment, len(self.states) - 1))

    @precondition(lambda self: self.syncing)
    @rule(pick=picks)
    def end_sync(self, pick):
        inode, moment, step = self.syncing.pop(pick % len(self.syncing))
        self.tree.sync(inode, moment)
        self.synced[inode] = max(step, self.synced.get(inode, 0))

    def versions(self, file, cut):
        """What a file may contain if the journal ends after the step ``cut``."""
        size = len(self.states[cut].data[file])
        for state in reversed(self.states[self.synced.get(file, 0) : cut + 1]):
            data = state.data.get(file, b"")
            yield from (data, data.ljust(size, b"\0"))
            if state.resized is file:
                return

    @rule()
    def lose_power(self):
        before, loss, left = self.actual(), self.tree.lose_power(), self.actual()
        assert any(
            left.names == self.states[cut].names
            and all(left.data[it] in self.versions(it, cut) for it in self.states[cut].data)
            for cut in range(max(self.synced.values(), default=0), len(self.states))
        )
        assert loss.changes or left.names == before.names
        assert (
            loss.changes
            or loss.written
            or all(left.data[it] == before.data[it] for it in self.files if it.links)
        )
        self.restart()

    @invariant()
    def shows_the_newest_state(self):
        actual, expected = self.actual(), self.states[-1]
        assert (actual.names, actual.data) == (expected.names, expected.data)
        assert all(it.links == [*expected.names.values()].count(it) for it in self.files)


TestPowerLosses = PowerLosses.TestCase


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
    for seed in range(2000):
        tree = Tree(random.Random(seed))
        tree.sync(create(tree, "state", b"old"), tree.moment)
        new = create(tree, "tmp", b"new")
        if syncs_file:
            tree.sync(new, tree.moment)
        tree.rename(tree.root, "tmp", tree.root, "state")
        if syncs_folder:
            tree.sync(tree.root, tree.moment)
        tree.lose_power()
        found.add(content(tree.files()["state"]))
    assert found == outcomes


def test_a_full_disk_cuts_an_append_at_the_end_of_its_block(monkeypatch):
    monkeypatch.setattr("time.monotonic", lambda: 1.0)
    disk = NodeDisk(random.Random(1))
    log, other = create(disk.tree, "log", b"x" * (PAGE - 5)), create(disk.tree, "other", b"x")
    disk.obey(full=True)
    assert (disk.write(log, PAGE - 5, b"abc"), disk.begin_sync(log)) == (3, True)
    assert (disk.write(log, PAGE - 2, b"def"), content(log)[-5:]) == (2, b"abcde")
    for file in (log, other):
        with pytest.raises(OSError, match="No space"):
            disk.write(file, file.content.size, b"f")


def test_most_crashes_do_not_go_to_the_frequent_points():
    stalls, points = NodeDisk(random.Random(1)).stalls, []
    stalls.arm(0.35, ())
    for operation in (["write", "sync"] * 100 + ["rename"]) * 100:
        if stalls.before(operation):
            points.append(str(stalls.at))
            stalls.at = None
    assert sum("rename" in it for it in points) > len(points) / 4


def test_a_recovering_server_crashes_soon():
    stalls = NodeDisk(random.Random(1)).stalls
    stalls.arm(1, ())
    for _ in range(5):
        assert any(map(stalls.before, ["write", "sync"] * 20))
        stalls.arm(0, ())
        stalls.arm(0.35, ())


def test_points_have_no_hexadecimal_numbers():
    stalls = NodeDisk(random.Random(1)).stalls
    stalls.before("write", "log.1b")
    stalls.arm(1, ())
    stalls.before("sync", "data.db")
    assert stalls.at == "between write log and sync data.db"


def test_a_loss_names_its_files():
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

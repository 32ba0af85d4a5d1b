"""Compares the crash states of a recording with an oracle that keeps every earlier state."""

from __future__ import annotations

import gc
import random
import stat
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.disk import archive, recording, states
from harness.agent.disk.node_disk import NodeDisk
from harness.agent.disk.points import left_over
from harness.agent.disk.tree import Change, Tree
from harness.agent.tools import Refused
from harness.core.capabilities.crash_states import ASSUMPTIONS, FileOperation
from tests.unit.agent.tree_files import content, create

PAGE = 4096
VERBS = ["write"] * 3 + ["create", "mkdir", "link", "rename", "remove", "resize", "sync", "kill"]
OPERATIONS = st.tuples(
    st.sampled_from(["write", "write", "synchronous", "msync", "resize", "hole"]),
    st.sampled_from([0, 7, PAGE, PAGE + 3, 3 * PAGE, 4 * PAGE - 1]),
    st.sampled_from([1, 1500, PAGE, 2 * PAGE]),
)
PLACES = [0, 7, 1500, PAGE, PAGE + 3, 3 * PAGE]


def recorded(**files):
    disk = NodeDisk(random.Random(1))
    inodes = [create(disk.tree, name, data) for name, data in files.items()]
    disk.record()
    return disk, disk.tree, *inodes


def files_of(tree):
    return tuple((path, inode.mode, content(inode)) for path, inode in tree.root.walk())


def outcomes(disk, name, spared=()):
    """Each content that a file can have after a crash now, with the first kind that leaves it."""
    end, kinds = len(disk.recording.save_log("log", 0)[0]), dict[bytes, str]()
    for state in disk.recording.crash_states("log", end, end):
        disk.recording.return_to("log", state, spared)
        file = disk.tree.files().get(name)
        kinds.setdefault(file and content(file), state[1])
    return kinds


def random_log(rng):
    """Returns a disk, and for each position what each inode has held since its last sync."""
    disk, tree, file = recorded(a=b"o" * 5000)
    history: list[Any] = [{file: [b"o" * 5000], tree.root: [{"a": file}]}]
    for verb in rng.choices(VERBS, k=14):
        versions = {inode: [*held] for inode, held in history[-1].items()}
        inodes = [tree.root, *(inode for _, inode in tree.root.walk())]
        folder = rng.choice([inode for inode in inodes if stat.S_ISDIR(inode.mode)])
        inode, name, at = rng.choice(inodes), rng.choice("abc"), rng.choice(PLACES)
        is_file, old = stat.S_ISREG(inode.mode), versions[inode][-1]
        with suppress(OSError):
            if verb in ("create", "mkdir"):
                new = tree.new_inode(stat.S_IFDIR if verb == "mkdir" else stat.S_IFREG)
                tree.link(folder, name, new)
                versions[new] = [{} if verb == "mkdir" else b""]
            elif verb == "write" and is_file:
                tree.write(inode, at, data := rng.randbytes(1) * rng.choice(PLACES[1:]))
                versions[inode].append(old[:at].ljust(at, b"\0") + data + old[at + len(data) :])
            elif verb == "resize" and is_file:
                tree.resize(inode, at)
                versions[inode].append(old[:at].ljust(at, b"\0"))
            elif verb == "link" and is_file:
                tree.link(folder, name, inode)
            elif verb == "rename" and not folder.path.startswith(inode.path):
                tree.rename(*inode.names[0], folder, name)
            elif verb == "remove" and inode.names:
                tree.remove(*inode.names[0])
            elif verb == "kill":
                disk.recording.save_log("log", 0)
                disk.recording.return_to("log", (len(history) - 1, "kill", "", 0), ())
            else:
                tree.sync(inode, tree.moment)
                versions[inode] = [old]
        for inode, held in versions.items():
            if stat.S_ISDIR(inode.mode):
                held.append({**inode.entries})
        history[len(disk.recording.log) :] = [versions]
    disk.recording.save_log("log", 0)
    return disk, history


@given(st.integers(0, 1 << 32))
def test_a_state_has_only_versions_since_the_last_sync(seed):
    disk, history = random_log(rng := random.Random(seed))
    log, tree = disk.recording, disk.tree
    listed = [state for at in range(len(history)) for state in log.crash_states("log", at, at)]
    listed = [state for state in listed if state[1] != "cut write"]
    for state in rng.sample(listed, min(60, len(listed))):
        log.return_to("log", state, ())
        for _, inode in ("", tree.root), *tree.root.walk():
            held = history[state[0]][inode][-1 if state[1] == "kill" else 0 :]
            if stat.S_ISDIR(inode.mode):
                assert len(inode.names) <= 1
                for name in "abc":
                    assert inode.entries.get(name) in [entries.get(name) for entries in held]
                continue
            data, unit = content(inode), 512 if state[1] == "torn" else PAGE
            assert min(map(len, held)) <= len(data) <= max(map(len, held))
            padded = [version.ljust(len(data), b"\0") for version in held]
            for at in range(0, len(data), unit):
                assert any(version.startswith(data[at : at + unit], at) for version in padded)
        fates = {fate for _, fate in log.fates("log", state, ())}
        assert (fates <= {"kept"}) == (state[1] == "kill")


@given(st.integers(0, 1 << 32))
def test_a_list_has_each_loss_once_and_at_its_last_position(seed):
    disk, history = random_log(random.Random(seed))

    def left(state):
        disk.recording.return_to("log", state, ())
        folders = [inode for _, inode in disk.tree.root.walk() if inode.entries]
        return files_of(disk.tree), *folders

    last: dict[object, Any] = {}
    for state in disk.recording.crash_states("log", 0, len(history)):
        if state[1] != "cut write":
            files = left(state)
            assert last.get(files, (0, "kill"))[1] == "kill"
            last[files] = state
    for position, operation in enumerate(disk.recording.save_log("other", 0)[0]):
        if operation[1] == "sync":
            assert last[left((position, "unsynced", "", 0))][0] >= position


def test_the_agent_knows_the_kinds_in_their_order():
    assert (states.KILL, states.CUT_WRITE, *states.POWER_KINDS) == tuple(ASSUMPTIONS)


def test_temporary_names_have_one_pattern():
    names = ["a/.tmpXk3bQz", "tmpk_2x9wqz.json", "db.qZ7xKp", "pg_stat_tmp/db.sqlite", "tmp/db"]
    assert [*map(states.pattern_of, names)] == ["a/.tmp*", "tmp*.json", "db.*", *names[3:]]


def test_each_subset_of_few_pages_can_be_lost():
    disk, tree, file = recorded(db=b"o" * 4 * PAGE)
    tree.write(file, 0, b"n" * 4 * PAGE)
    kinds = outcomes(disk, "db")
    whole = {data[::PAGE]: kind for data, kind in kinds.items() if kind != "torn"}
    assert (len(whole), whole[b"nnoo"], whole[b"onon"]) == (16, "tail", "reordered")
    assert kinds[(b"o" * 512).ljust(4 * PAGE, b"n")] == "torn"


def test_an_overwrite_can_survive_an_earlier_growth_and_new_blocks_are_not_torn():
    disk, tree, file = recorded(db=b"o" * PAGE)
    tree.write(file, PAGE, b"n" * PAGE)
    tree.write(file, 0, b"n")
    kinds = outcomes(disk, "db")
    assert kinds[b"n".ljust(PAGE, b"o")] == "reordered"
    assert "torn" not in kinds.values()


@pytest.mark.parametrize(
    ("synced", "data_only", "spared", "left"),
    [
        ("log", False, (), {b"old", b"new"}),
        ("log", False, ["rename tmp"], {b"new"}),
        ("log", False, ["write tmp", "rename log"], {b"old", b"new"}),
        ("vote", False, (), {b"new"}),
        ("vote", True, (), {b"old", b"new"}),
    ],
)
def test_which_sync_saves_a_rename(synced, data_only, spared, left):
    disk, tree, *_ = recorded(vote=b"old", tmp=b"new", log=b"")
    tree.rename(tree.root, "tmp", tree.root, "vote")
    tree.sync(tree.files()[synced], tree.moment, data_only=data_only)
    assert outcomes(disk, "vote", spared).keys() == left


@pytest.mark.parametrize(
    ("synced", "is_early", "left"),
    [
        (["write log"], False, b"abc"),
        (["write log"], True, b"ab"),
        ([left_over("write log")], False, b"a"),
        (["write other"], False, b""),
    ],
)
def test_an_added_sync_saves_only_what_came_before_its_place(synced, is_early, left):
    disk, tree, log = recorded(log=b"")
    tree.write(log, 0, b"a")
    disk.recording.save_log("killed", 0)
    disk.recording.return_to("killed", (1, "kill", "", 0), ())
    tree.write(log, 1, b"b")
    tree.write(log, 2, b"c")
    disk.recording.save_log("log", 0)
    disk.recording.return_to("log", (4, "unsynced", "log", 0), synced, is_early)
    assert content(log) == left


def test_a_sync_saves_a_new_path_but_no_write_after_its_start():
    disk, tree = recorded()
    tree.link(tree.root, "wal", folder := tree.new_inode(stat.S_IFDIR))
    tree.link(folder, "log", file := tree.new_inode(stat.S_IFREG))
    tree.write(file, 0, b"1")
    began = tree.moment
    tree.write(file, 0, b"2")
    tree.sync(file, began, data_only=True)
    assert outcomes(disk, "wal/log").keys() == {b"1", b"2"}


def write_synchronously(tree, file, at, data):
    tree.write(file, at, data, synchronous=True)
    tree.sync(file, tree.moment, data_only=True, only=range(at, at + len(data)))


def test_a_synchronous_write_saves_only_its_pages():
    disk, tree, file = recorded(db=b"o" * 3 * PAGE)
    tree.write(file, 0, b"n" * 3 * PAGE)
    write_synchronously(tree, file, PAGE + 1, b"h")
    assert disk.recording.save_log("log", 0)[0][-1][3:5] == ("sync db", "1 byte at 4,097")
    kinds = outcomes(disk, "db")
    assert {data[PAGE : 2 * PAGE] for data in kinds} == {b"nh".ljust(PAGE, b"n")}
    whole = {data[::PAGE] for data, kind in kinds.items() if kind != "torn"}
    assert whole == {b"ono", b"nno", b"onn", b"nnn"}


def test_a_synchronous_write_saves_the_size_and_the_name_that_it_needs():
    disk, tree = recorded()
    file = create(tree, "log", b"n" * 3 * PAGE)
    write_synchronously(tree, file, PAGE, b"h" * PAGE)
    kinds = outcomes(disk, "log")
    assert kinds[bytes(PAGE) + b"h" * PAGE] == "unsynced"
    assert {data[PAGE : 2 * PAGE] for data in kinds} == {b"h" * PAGE}


def test_a_synchronous_write_saves_a_hole_but_not_the_zeros_at_its_edge():
    disk, tree, file = recorded(db=b"o" * 3 * PAGE)
    tree.do(Change("allocate", file, at=1, hole=2 * PAGE - 1))
    write_synchronously(tree, file, 2 * PAGE, b"n")
    assert {data[1::PAGE] for data in outcomes(disk, "db")} == {b"o\0o", b"\0\0o"}


@pytest.mark.parametrize(("kind", "size"), [("kill", 2 * PAGE), ("cut write", PAGE)])
def test_a_kill_does_not_keep_a_synchronous_write_from_its_sync(kind, size):
    disk, tree, file = recorded(log=b"")
    tree.write(file, 0, b"n" * 2 * PAGE, synchronous=True)
    disk.recording.save_log("log", 0)
    disk.recording.return_to("log", (int(kind == "kill"), kind, "", 0), ())
    assert outcomes(disk, "log").keys() == {b"n" * size}


def test_a_synchronous_write_completes_one_whose_sync_has_failed():
    disk, tree, file = recorded(log=b"")
    tree.write(file, 0, b"1" * PAGE, synchronous=True)
    write_synchronously(tree, file, PAGE, b"2")
    assert outcomes(disk, "log").keys() == {b"1" * PAGE + b"2"}


@given(st.lists(OPERATIONS, min_size=2, max_size=8))
def test_no_state_loses_a_synced_range_or_has_a_page_that_never_existed(operations):
    disk, tree, file = recorded(db=b"o" * 5000)
    versions, synced = [content(file)], dict[int, bytes]()
    for letter, (verb, at, size) in enumerate(operations, ord("a")):
        if verb == "write":
            tree.write(file, at, bytes([letter]) * size)
        elif verb == "synchronous":
            write_synchronously(tree, file, at, bytes([letter]) * size)
        elif verb == "msync":
            tree.sync(file, tree.moment, data_only=True, only=range(at, at + size))
        elif verb == "resize":
            tree.resize(file, at)
        else:
            tree.do(Change("allocate", file, at=at, hole=size))
        versions.append(content(file))
        for start in range(0, 6 * PAGE, PAGE):
            page = versions[-1][start : start + PAGE]
            if verb in ("synchronous", "msync") and start < at + size and at < start + PAGE:
                synced[start] = page
            elif page != versions[-2][start : start + PAGE]:
                synced.pop(start, None)
    for data, kind in outcomes(disk, "db").items():
        assert all(data[start:].startswith(page) for start, page in synced.items())
        padded = [version.ljust(len(data), b"\0") for version in versions]
        unit = 512 if kind == "torn" else PAGE
        for at in range(0, len(data), unit):
            assert any(version.startswith(data[at : at + unit], at) for version in padded)


def test_a_sync_does_not_save_the_rename_of_its_folder():
    disk, tree = recorded()
    tree.link(tree.root, "new", folder := tree.new_inode(stat.S_IFDIR))
    tree.rename(tree.root, "new", tree.root, "log")
    tree.link(folder, "a", file := tree.new_inode(stat.S_IFREG))
    tree.sync(file, tree.moment)
    assert outcomes(disk, "new/a").keys() == {None, b""}


def test_an_unsynced_truncation_does_not_overtake_a_rename():
    disk, tree, log, _ = recorded(log=b"entries", tmp=b"snapshot")
    tree.rename(tree.root, "tmp", tree.root, "snapshot")
    tree.resize(log, 0)
    disk.recording.save_log("log", 0)
    for state in disk.recording.crash_states("log", 2, 2):
        disk.recording.return_to("log", state, ())
        assert content(log) == b"entries" or "snapshot" in tree.files()


def test_a_cut_write_is_still_unsynced():
    disk, tree, file = recorded(log=b"o")
    tree.write(file, 1, b"n" * PAGE)
    disk.recording.save_log("log", 0)
    _, cut = disk.recording.crash_states("log", 0, 0)
    assert disk.recording.fates("log", cut, ()) == [(0, "partly kept")]
    disk.recording.return_to("log", cut, ())
    kinds = outcomes(disk, "log")
    assert (kinds[b"o".ljust(PAGE, b"n")], kinds[b"o"]) == ("kill", "unsynced")


def test_only_a_repeated_sync_without_effect_is_omitted():
    disk, tree, clean, written, renamed = recorded(a=b"a", b=b"b", c=b"c")
    tree.write(written, 0, b"new")
    tree.rename(tree.root, "c", tree.root, "d")
    assert not disk.recording.omits_sync(clean)
    tree.sync(clean, tree.moment)
    assert [*map(disk.recording.omits_sync, (clean, written, renamed))] == [True, False, False]


def test_a_rare_point_among_many_files_gets_power_losses():
    disk, tree, rare = recorded(rare=b"old")
    for number in range(200):
        tree.link(tree.root, str(number), file := tree.new_inode(stat.S_IFREG))
        tree.write(file, 0, b"new")
        if number == 100:
            tree.write(rare, 0, b"new")
            tree.sync(rare, tree.moment)
    end = len(disk.recording.save_log("log", 0)[0])
    losses = [state for state in disk.recording.crash_states("log", 0, end) if state[1] != "kill"]
    assert ("unsynced", "rare") in {state[1:3] for state in losses}
    assert len({state[0] for state in losses}) < end / 8


def test_one_operation_fails():
    disk, _, file = recorded(log1=b"old")
    disk.fail("write log*", 1, "full")
    disk.write(file, 0, b"1", mapped=True)
    disk.write(file, 0, b"2")
    with pytest.raises(OSError, match="Errno 28"):
        disk.write(file, 1, b"3")
    disk.write(file, 3, b"4")
    assert content(file) == b"2ld4"
    disk.fail("sync log*", 0, "io-error")
    assert (disk.begin_sync(file), disk.begin_sync(file)) == (5, 0)
    failed = [FileOperation(*one).has_failed for one in disk.recording.save_log("log", 0)[0]]
    assert failed == [False, False, True, False, True]
    assert outcomes(disk, "log1").keys() == {b"old\0"}


def test_trials_leave_nothing_behind_and_a_log_has_a_limit(monkeypatch):
    disk, tree = recorded()
    disk.recording.save_log("log", 0)
    for _ in range(50):
        disk.recording.return_to("log", (0, "kill", "", 0), ())
        file = create(tree, "trial", b"x")
        disk.recording.save_log("trial", 0)
    gc.collect()
    assert sum(type(kept) is Change and kept.path == "trial" for kept in gc.get_objects()) == 2
    monkeypatch.setattr(recording, "MAX_PAGES", 9)
    tree.write(file, 0, bytes(9 * PAGE))
    with pytest.raises(Refused, match="recording exceeds 9 "):
        disk.recording.save_log("log", 0)


def test_an_archive_keeps_links_attributes_and_mounted_folders():
    _, tree, file = recorded(a=bytes(PAGE) + b"x")
    file.owner, file.xattrs = (7, 8), {"user.a": b"\0\xff"}
    tree.link(tree.root, "folder", folder := tree.new_inode(stat.S_IFDIR | 0o700))
    tree.link(folder, "hard", file)
    tree.link(folder, "soft", tree.new_inode(stat.S_IFLNK, target="../a"))
    before, packed = files_of(tree), archive.pack(tree)
    create(tree, "later")
    archive.unpack(tree, packed)
    assert (files_of(tree), tree.root.entries["folder"]) == (before, folder)
    hard, soft = folder.entries.values()
    assert (hard.owner, hard.xattrs, len(hard.names)) == (file.owner, file.xattrs, 2)
    assert soft.target == "../a"
    for damaged in b"", b"text", packed[:-1], packed[:50] + bytes(9) + packed[59:]:
        with pytest.raises(Refused, match=r"^the archive of the data is damaged .*$"):
            archive.unpack(Tree(), damaged)

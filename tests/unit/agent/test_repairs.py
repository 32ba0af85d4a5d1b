"""Tests which files a disk offers to a server that does not start, and which it never offers."""

from __future__ import annotations

import random

import pytest

from harness.agent.disk import states
from harness.agent.disk.contact import Contact
from harness.agent.disk.losses import Loss
from harness.agent.disk.node_disk import NodeDisk
from tests.support.marks import every
from tests.unit.agent.tree_files import content

ALONE, CONNECTED = 1, 2
"""Threads of a server without and with a connection."""


class Server:
    """Changes a disk as the file system's helper does."""

    def __init__(self, *, may_lose_writes=True, has_sockets=True, seed=1):
        self.disk = NodeDisk(random.Random(seed))
        self.disk.keep_crashes(has_sockets=has_sockets, may_lose_writes=may_lose_writes)
        self.tree, self.thread = self.disk.tree, CONNECTED

    def note(self):
        self.disk.repairs.note_change(self.thread)

    def create(self, name):
        self.tree.link(self.tree.root, name, self.tree.new_inode(0o100644))
        self.note()

    def append(self, name, data):
        if name not in self.tree.files():
            self.create(name)
        file = self.tree.files()[name]
        self.disk.write(file, file.content.size, data)
        self.note()

    def truncate(self, name):
        self.tree.resize(self.tree.files()[name], 0)
        self.note()

    def rename(self, old, new):
        self.tree.rename(self.tree.root, old, self.tree.root, new)
        self.note()

    def sync(self, name=""):
        inode = self.tree.files()[name] if name else self.tree.root
        self.disk.begin_sync(inode)
        self.tree.sync(inode, self.tree.moment)

    def save(self, **files):
        for name, data in files.items():
            self.append(name, data)
            self.sync(name)

    def lose_all(self):
        """A power loss that undoes all that it can."""
        with pytest.MonkeyPatch.context() as patch:
            loss = Loss([*self.tree.dirty], 0, 0, 0)
            patch.setattr(states, "draw_during_sync", lambda *_: loss)
            self.disk.lose_power()

    @property
    def files(self):
        return {path: content(file) for path, file in self.tree.files().items()}

    def tries(self, message=""):
        """The files of each try, if none helps."""
        found = []
        while self.disk.repair_crash(message, is_new=not found):
            found.append(self.files)
        return found


@pytest.fixture(autouse=True)
def _connections(monkeypatch):
    monkeypatch.setattr(Contact, "is_possible", lambda _, thread: thread == CONNECTED)


def with_two_losses(**options):
    server = Server(**options)
    server.save(meta=b"1", log=b"a")
    server.append("meta", b"2")
    server.append("log", b"b")
    server.lose_all()
    return server


def test_a_power_loss_spares_the_named_file_first_and_all_files_last():
    server = with_two_losses()
    assert server.tries("bad Meta file")[:3] == [
        {"meta": b"12", "log": b"a"},
        {"meta": b"1", "log": b"ab"},
        {"meta": b"12", "log": b"ab"},
    ]
    assert server.files == {"meta": b"1", "log": b"a"}


def test_a_remedy_stays_if_it_leads_to_another_message():
    server = with_two_losses()
    assert "meta" in server.disk.repair_crash("bad meta", is_new=True)
    server.disk.repair_crash("bad log", is_new=True)
    assert server.files == {"meta": b"12", "log": b"ab"}


def test_a_lost_rename_comes_back_and_is_durable():
    server = Server()
    server.save(epoch=b"1", new=b"2")
    server.rename("new", "epoch")
    server.lose_all()
    assert server.files == {"epoch": b"1", "new": b"2"}
    server.disk.repair_crash("", is_new=True)
    server.lose_all()
    assert server.files == {"epoch": b"2"}


def test_a_later_change_of_names_comes_back_only_with_the_earlier_ones():
    server = Server()
    server.save(first=b"1", second=b"2", third=b"3")
    for name in "first", "second", "third":
        server.rename(name, name.upper())
    server.lose_all()
    assert [*server.tries("second")[0]] == ["FIRST", "SECOND", "third"]


def test_an_earlier_power_loss_is_repaired_if_the_server_has_heard_nobody_since():
    server = with_two_losses()
    server.thread = ALONE
    server.save(lock=b"7")
    server.lose_all()
    assert server.tries("meta")[0] == {"meta": b"12", "log": b"a"}


@pytest.mark.parametrize(("thread", "has_sockets"), [(CONNECTED, True), (ALONE, False)])
def test_no_try_takes_back_what_the_server_may_have_promised_since(thread, has_sockets):
    server = with_two_losses(has_sockets=has_sockets)
    server.thread = thread
    server.save(vote=b"n2")
    assert server.tries("meta") == []
    assert server.files == {"meta": b"1", "log": b"a", "vote": b"n2"}


def test_a_try_in_which_the_server_may_have_promised_something_is_not_taken_back():
    server = with_two_losses()
    server.disk.repair_crash("meta", is_new=True)
    server.save(vote=b"n2")
    assert not server.disk.repair_crash("meta", is_new=False)
    assert server.files == {"meta": b"12", "log": b"a", "vote": b"n2"}


@pytest.mark.parametrize("fault", [NodeDisk.wipe, lambda disk: disk.damage("flip")])
def test_a_repair_undoes_no_other_fault(fault):
    server = with_two_losses()
    fault(server.disk)
    assert server.tries("meta") == []


@pytest.mark.parametrize(
    ("synced", "tries"), [(None, [{"log1": b"a"}]), ("log2", []), ("", [])], ids=str
)
def test_a_new_empty_file_is_removed_unless_the_server_has_synced_it(synced, tries):
    server = Server(may_lose_writes=False)
    server.save(log1=b"a")
    server.create("log2")
    server.tree.sync_all()  # Another program or a simulated fix promises nothing.
    if synced is not None:
        server.sync(synced)
    assert server.tries() == tries


def test_a_file_that_a_kill_has_left_truncated_gets_its_content_back():
    server = Server(may_lose_writes=False)
    server.save(state=b"x" * 5000)
    server.truncate("state")
    assert server.tries() == [{"state": b"x" * 5000}]


@pytest.mark.parametrize(("may_lose_writes", "tries"), [(True, [{"log": b"ab"}]), (False, [])])
def test_only_the_last_write_is_undone_and_only_if_the_run_may_lose_it(may_lose_writes, tries):
    server = Server(may_lose_writes=may_lose_writes)
    server.save(log=b"a")
    server.append("log", b"b")
    server.append("log", b"c" * 9000)
    assert server.tries() == tries


@pytest.mark.parametrize("seed", every(4, range(100)))
def test_each_try_has_all_synced_bytes_and_only_written_ones(seed):
    rng, server = random.Random(seed), Server(seed=seed)
    synced, written = dict[str, bytes](), dict[str, bytes]()
    for _ in range(3):
        for _ in range(rng.randrange(1, 9)):
            name = rng.choice("abc")
            server.append(name, bytes([rng.randrange(1, 256)]) * rng.choice((3, 5000)))
            written[name] = server.files[name]
            if rng.random() < 0.4:
                server.sync(name)
                synced[name] = written[name]
        if rng.random() < 0.7:
            server.disk.lose_power()
        failed = server.files
        for files in server.tries():
            assert all(files[name].startswith(data) for name, data in synced.items())
            for name, data in files.items():
                assert all(byte in (0, written[name][at]) for at, byte in enumerate(data))
        assert server.files == failed
        written = failed

"""Checks that the disk's model allows each state that ext4, XFS and btrfs leave after a crash.

The same random operations change a tree and a file system on a loop device. A copy of the device
has what a power loss would leave. With ``-s``, the tests print the kinds of states that they saw.
"""

from __future__ import annotations

import ctypes
import fcntl
import itertools
import os
import random
import stat
import subprocess
from collections import Counter
from contextlib import contextmanager, suppress
from pathlib import Path
from subprocess import PIPE

import pytest

from harness.agent.disk import states
from harness.agent.disk.content import ZEROS
from harness.agent.disk.in_memory import BLOCK
from harness.agent.disk.losses import ALL, Loss
from harness.agent.disk.tree import Change, Tree
from tests.conftest import unavailable
from tests.support.packages import need_file
from tests.unit.agent.tree_files import content

pytestmark = pytest.mark.slow

PACKAGES = {"ext4": "e2fsprogs", "xfs": "xfsprogs", "btrfs": "btrfs-progs"}
OPTIONS = {"ext4": ["-b", "4096", "-E", "lazy_itable_init=0"]}
VERBS = ["write", "append", "flush"] * 3 + ["create", "rename", "fsync"] * 2
VERBS += ["mkdir", "link", "remove", "truncate", "allocate", "punch", "fdatasync", "commit"]
WITH_RANGES = [*VERBS, "synchronous", "synchronous"]
"""Not for btrfs, where a synchronous write saves its whole file."""
PLACES = [0, 100, BLOCK, BLOCK + 700, 2 * BLOCK, 3 * BLOCK, 4 * BLOCK + 9]
BTRFS_START_SYNC, BTRFS_WAIT_SYNC = 0x80089418, 0x40089416
libc, long = ctypes.CDLL(None), ctypes.c_int64


class Twins:
    """A real folder and a tree with the same files."""

    def __init__(self, top, seed, verbs):
        self.verbs = verbs
        self.top, self.rng, self.tree, self.done = top, random.Random(seed), Tree(), []
        self.ends = set()  # ext4 can store the end of an allocation as the size.
        self.synced = 0
        # Closing a file can start its writeback, which would race with the copy.
        self.open = {self.tree.root: os.open(top, os.O_RDONLY)}

    @contextmanager
    def run(self):
        try:
            for verb in ["mkdir"] + ["create"] * 3 + ["append"] * 5:
                self.step(verb)
            libc.syncfs(self.open[self.tree.root])
            self.tree.sync_all()
            self.done = [{path: inode.content.size for path, inode in self.tree.root.walk()}]
            verbs = self.rng.sample(self.verbs, self.rng.randint(6, len(self.verbs)))
            for verb in self.rng.choices(verbs, k=self.rng.randint(3, 16)):
                self.step(verb)
            for descriptor in self.open.values():
                libc.sync_file_range(descriptor, long(0), long(0), 1)  # Only waits.
            yield
        finally:
            for descriptor in self.open.values():
                os.close(descriptor)

    def step(self, verb):
        rng, tree = self.rng, self.tree
        inodes = [tree.root, *(inode for _, inode in tree.root.walk())]
        if verb in ("create", "mkdir", "link", "rename", "remove"):
            folder = rng.choice([inode for inode in inodes if stat.S_ISDIR(inode.mode)])
            with suppress(OSError):  # The real file system decides which changes are possible.
                self.change_name(verb, rng.choice(inodes), folder, rng.choice("abcde"))
        elif verb in ("fsync", "fdatasync"):
            inode = rng.choice(inodes)
            getattr(os, verb)(self.open[inode])
            tree.sync(inode, tree.moment, data_only=verb == "fdatasync")
            self.synced = tree.moment
            self.done.append((verb, inode.path))
        elif verb == "commit":  # Like the timer of the journal, it promises nothing.
            with (self.top.parent / f"commit{len(self.done)}").open("w") as file, suppress(OSError):
                os.fsync(file)
                fcntl.ioctl(file, BTRFS_WAIT_SYNC, fcntl.ioctl(file, BTRFS_START_SYNC, bytes(8)))
            self.done.append(verb)
        elif files := [*tree.files().values()]:
            file = rng.choice(files[: rng.choice((1, 9))])
            self.change_file(verb, file, rng.choice(PLACES), rng.choice(PLACES[1:]))

    def change_name(self, verb, inode, folder, name):
        tree, words = self.tree, [verb, inode.path, folder.below(name)]
        old, new = self.top / inode.path, self.top / folder.below(name)
        if verb in ("create", "mkdir"):
            new.mkdir() if verb == "mkdir" else new.touch(exist_ok=False)
            tree.link(folder, name, inode := tree.new_inode(new.stat().st_mode))
            self.open[inode] = os.open(new, os.O_RDONLY if verb == "mkdir" else os.O_RDWR)
            words = words[::2]
        elif inode is tree.root:
            return
        elif verb == "link":
            os.link(old, new)
            tree.link(folder, name, inode)
        elif verb == "rename":
            old.rename(new)
            tree.rename(inode.names[-1][0], old.name, folder, name)
        else:
            old.rmdir() if old.is_dir() else old.unlink()
            tree.remove(*inode.names[-1])
            words = words[:2]
        self.done.append(words)

    def change_file(self, verb, file, at, size):
        tree, descriptor = self.tree, self.open[file]
        if verb in ("write", "append"):
            at = at if verb == "write" else file.content.size
            os.pwrite(descriptor, data := bytes([self.rng.randint(1, 255)]) * size, at)
            tree.write(file, at, data)
        elif verb == "synchronous":
            data = bytes([self.rng.randint(1, 255)]) * size
            flag = self.rng.choice((os.RWF_DSYNC, os.RWF_SYNC))
            os.pwritev(descriptor, [data], at, flag)
            tree.write(file, at, data, synchronous=True)
            tree.sync(file, tree.moment, data_only=flag == os.RWF_DSYNC, only=range(at, at + size))
            self.synced = tree.moment
        elif verb == "flush":
            at, size = self.rng.randint(0, file.content.size), self.rng.choice((1, size))
            assert libc.sync_file_range(descriptor, long(at), long(size), 7) == 0
        elif verb == "truncate":
            os.ftruncate(descriptor, at)
            tree.resize(file, at)
        elif verb == "allocate":
            os.posix_fallocate(descriptor, at, size)
            tree.do(Change("allocate", file, size=max(file.content.size, at + size)))
        else:
            assert libc.fallocate(descriptor, 3, long(at), long(size)) == 0
            tree.do(Change("allocate", file, at=at, hole=size))
        if verb in ("allocate", "punch"):
            self.ends.add(at + size)
        self.done.append((verb, file.path, at, size))


@contextmanager
def mounted(image, top):
    """Mounts in a private namespace, so that the nodes of other tests do not inherit the mount."""
    script = 'mount -o loop "$0" "$1" && echo && cat && umount "$1"'
    command = ["unshare", "--mount", "sh", "-c", script, image, top]
    with subprocess.Popen(command, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True) as holder:
        assert holder.stdout
        assert holder.stderr
        if not holder.stdout.readline():
            unavailable(f"cannot mount a loop device: {holder.stderr.read()}")
        yield Path(f"/proc/{holder.pid}/root{top}/data")


def crash(empty, seed, verbs):
    """Returns the twins before the crash, and the real files after it. A folder is None."""
    image, copy, top = (empty.with_name(name) for name in ("image", "copy", "top"))
    top.mkdir(exist_ok=True)
    subprocess.run(["cp", "--sparse=always", empty, image], check=True)
    with mounted(image, top) as data:
        data.mkdir()
        with (twins := Twins(data, seed, verbs)).run():
            subprocess.run(["cp", image, copy], check=True)
    with mounted(copy, top) as data:
        paths = {str(path.relative_to(data)): path for path in data.rglob("*")}
        left = {name: path.read_bytes() if path.is_file() else None for name, path in paths.items()}
    image.unlink()
    copy.unlink()
    return twins, left


def after(twins, loss):
    """Path → the inode and the content after a loss."""
    before = twins.tree.snapshot(twins.open)
    loss.inflict(twins.tree)
    left = {
        path: (inode, content(inode) if stat.S_ISREG(inode.mode) else None)
        for path, inode in twins.tree.root.walk()
    }
    twins.tree.restore(before)
    return left


def can_hold(twins, file, loss, real):
    """Whether a loss with this journal leaves the content. Pages are independent of each other."""
    if not file.unsynced or real is None:
        return real == (content(file) if stat.S_ISREG(file.mode) else None)
    ends = {len(real)} if len(real) % BLOCK == 0 else twins.ends
    moments = {0, *(step.moment for step in file.unsynced)}
    for growth, end in [*((moment, ALL) for moment in moments), *((ALL, end) for end in ends)]:
        losses = (
            loss._replace(files=[file], data=data, growth=growth, end=end) for data in moments
        )
        remains = [loss.remains(twins.tree)[file] for loss in losses]
        versions = [file.content.blocks | left.blocks for left in remains]
        if remains[0].size == len(real) and all(
            any(
                (pages.get(at // BLOCK) or ZEROS).startswith(real[at:][:BLOCK])
                for pages in versions
            )
            for at in range(0, len(real), BLOCK)
        ):
            return True
    return False


def kind_of(twins, real, system):
    """The first listed kind that gives the real files. None if the model does not allow them."""
    tree = twins.tree
    for kind in (states.KILL, *states.POWER_KINDS):
        for pattern in {*states.files_at_risk(tree), *states.name_losses(tree)}:
            for loss in states.losses_of(tree, kind, pattern):
                if {path: data for path, (_, data) in after(twins, loss).items()} == real:
                    return kind
    if is_allowed(twins, real):
        return "not in the sample"
    # The model's syncs save the least. Those of btrfs take along some neighbours.
    journal = tree.journal
    earlier = [change for change in journal if change.moment <= twins.synced]
    for count in range(1, len(earlier) + 1) if system == "btrfs" else ():
        subsets = itertools.combinations(earlier, count)
        for changes, synced in itertools.product(subsets, twins.open):
            tree.save_names(changes, synced)
            if is_allowed(twins, real):
                return "a sync saved more"
            tree.journal = journal
    return None


def is_allowed(twins, real):
    for journal in range(twins.tree.moment + 1):
        left = after(twins, loss := Loss(journal=journal))
        if left.keys() == real.keys() and all(
            can_hold(twins, file, loss, real[path]) for path, (file, _) in left.items()
        ):
            return True
    return False


def formatted(folder: Path, system: str) -> Path:
    need_file(f"mkfs.{system}", PACKAGES[system])
    (empty := folder / "empty").touch()
    os.truncate(empty, 300 << 20)
    command = [f"mkfs.{system}", "-q", *OPTIONS.get(system, ()), empty]
    subprocess.run(command, check=True, capture_output=True)
    subprocess.run(["fallocate", "--dig-holes", empty], check=True)
    return empty


@pytest.mark.soak
@pytest.mark.parametrize("system", PACKAGES)
def test_the_model_allows_what_is_left(tmp_path, system):
    empty, kinds = formatted(tmp_path, system), Counter[str]()
    for seed in range(200):
        twins, real = crash(empty, seed, VERBS if system == "btrfs" else WITH_RANGES)
        kinds[kind := kind_of(twins, real, system)] += 1
        assert kind, (seed, twins.done)
    print(system, dict(kinds))

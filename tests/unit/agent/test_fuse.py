"""Tests the file system in memory that is mounted for nodes.

The tests use the operations that servers need, and the disk faults.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import unavailable

MOUNT = """
import errno, fcntl, mmap, os, random, signal, socket, sqlite3, stat, subprocess, sys, time
from pathlib import Path

from harness.agent import linux, namespaces
from harness.agent.disk.disks import Disks
from harness.agent.machines import Machine

try:
    namespaces.enter()
    top = Path(sys.argv[1])
    disks = Disks([Machine("n1", "", 0, top)], {"n1": str(top)})
except (OSError, namespaces.CannotIsolate) as error:
    print(error)
    os._exit(9)
"""
FAULTS = """
# Create, rename, link, list and remove files and folders.
(top / "a").mkdir()
(top / "a" / "b").write_text("hello")
os.rename(top / "a", top / "c")
os.link(top / "c" / "b", top / "l")
os.unlink(top / "c" / "b")
os.rmdir(top / "c")
assert (top / "l").read_text() == "hello"
for number in range(500):
    (top / f"f{number}").write_bytes(b"x")
assert len(os.listdir(top)) == 501
for number in range(500):
    os.unlink(top / f"f{number}")
assert os.listdir(top) == ["l"]
try:
    (top / "none").read_bytes()
except FileNotFoundError:
    pass
else:
    raise AssertionError("there is no such file")

# Random reads, writes and truncations have the same effect as on a bytearray.
rng, expected = random.Random(1), bytearray()
file = os.open(top / "any", os.O_RDWR | os.O_CREAT)
fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
for _ in range(300):
    at, data = rng.randrange(9000), rng.randbytes(rng.randrange(1, 5000))
    match rng.randrange(4):
        case 0:
            os.ftruncate(file, at)
            expected = expected[:at].ljust(at, bytes(1))
        case 1:
            os.fsync(file)
        case _:
            os.pwrite(file, data, at)
            expected = expected.ljust(at, bytes(1))
            expected[at : at + len(data)] = data
    assert os.pread(file, 1 << 20, 0) == expected
os.ftruncate(file, 9000)
with mmap.mmap(file, 9000) as view:
    view[5000:5003] = b"abc"
    view.flush()
assert os.pread(file, 3, 5000) == b"abc"
os.close(file)
with sqlite3.connect(top / "db") as database:
    database.execute("pragma journal_mode=wal")
    database.execute("create table t (x)")
    database.executemany("insert into t values (?)", [(number,) for number in range(99)])
assert database.execute("select count(*) from t").fetchone() == (99,)
database.close()

# Other kinds of files, and their attributes.
os.symlink("l", top / "symbolic")
assert (top / "symbolic").read_text() == "hello"
os.mkfifo(top / "pipe", 0o600)
assert os.stat(top / "pipe").st_mode == stat.S_IFIFO | 0o600
os.chdir(top)
listener = socket.create_server("socket", family=socket.AF_UNIX)
socket.socket(socket.AF_UNIX).connect("socket")
os.utime("l", ns=(1, 1234567890123))
assert os.stat("l").st_mtime_ns == 1234567890123

def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]

os.setxattr("l", "user.a", b"1\\x002")
assert (os.listxattr("l"), os.getxattr("l", "user.a")) == (["user.a"], b"1\\x002")
assert error_of(os.setxattr, "l", "user.a", b"", os.XATTR_CREATE) == "EEXIST"
os.setxattr("l", "user.a", bytes(1000))
assert os.getxattr("l", "user.a") == bytes(1000)
os.removexattr("l", "user.a")
assert {error_of(call, "l", "user.a") for call in (os.getxattr, os.removexattr)} == {"ENODATA"}
if tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 1):
    file = os.open(".", os.O_TMPFILE | os.O_RDWR)
    os.write(file, b"unnamed")
    os.link(f"/proc/self/fd/{file}", "named", src_dir_fd=file)
    assert (Path("named").read_text(), os.stat("named").st_nlink) == ("unnamed", 1)
Path("holes").write_bytes(b"x" * 10000)
subprocess.run("fallocate -p -o 1 -l 9000 holes; fallocate -z -o 9002 -l 2000 holes", shell=True)
assert Path("holes").read_bytes() == b"x" + bytes(9000) + b"x" + bytes(2000)

while disks.ask("n1", "may_miss_sync"):
    time.sleep(0.005)

# The files of start scripts count as initial content, but not those of the server.
disks.ask("n1", "settle_all")
subprocess.run("echo 1 >myid", shell=True)
Path("node-id").write_text("1")
disks.ask("n1", "end_set_up")
assert all("node-id" in disks.ask("n1", "damage", how="flip") for _ in range(20))
disks.ask("n1", "lose_power")
assert Path("myid").read_text() == "1\\n"

# Each way to sync saves a new file.
def survives(flags=0, sync=lambda file: None):
    Path("new").unlink(missing_ok=True)
    file, data = os.open("new", os.O_RDWR | os.O_CREAT | flags), os.urandom(8)
    os.posix_fallocate(file, 0, 8)
    os.write(file, data)
    sync(file)
    os.close(file)
    disks.ask("n1", "lose_power")
    return Path("new").exists() and Path("new").read_bytes() == data

for sync in (os.fsync, os.fdatasync, lambda it: mmap.mmap(it, 8).flush()):
    assert all(survives(sync=sync) for _ in range(20)), sync
assert all(survives(flags) for flags in [os.O_SYNC, os.O_DSYNC, os.O_DSYNC | os.O_DIRECT] * 9)
while survives():
    pass

# The kernel does not remember a folder that a power loss has removed.
os.mkdir("folder")
while "folder" in os.listdir():
    os.rmdir("folder")
    os.fsync(os.open(top, os.O_RDONLY))
    os.mkdir("folder")
    disks.ask("n1", "lose_power")
assert not os.path.exists("folder")

def sync_everything(file):
    linux._libc.syncfs(file)
    for expected in (True, False):
        while disks.ask("n1", "may_miss_sync") != expected:
            time.sleep(0.005)

assert survives(sync=sync_everything) and survives(sync=sync_everything)

# Mapped pages may follow the request by which the disk notices syncfs.
file = os.open("mapped", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 8 << 20)
with mmap.mmap(file, 0) as view:
    view[:] = b"x" * len(view)
    sync_everything(file)
    assert disks.ask("n1", "lose_power") == 0

# A held sync ends when it is released or its process is killed, but not at other signals.
signal.signal(signal.SIGUSR1, lambda *_: None)
for killed in (False, True):
    before = disks.ask("n1", "syncs")
    disks.ask("n1", "hold", on=True)
    if (child := os.fork()) == 0:
        os._exit(linux._libc.fsync(os.open(top, os.O_RDONLY)))
    while not disks.ask("n1", "syncs")["waiting"]:
        pass
    os.kill(child, signal.SIGUSR1)
    time.sleep(0.02)
    os.kill(child, 9) if killed else disks.ask("n1", "hold", on=False)
    assert os.waitpid(child, 0)[1] == 9 * killed
    counts = {name: it - before[name] for name, it in disks.ask("n1", "syncs").items()}
    assert counts == {"waiting": 0, "held": 1, "finished": 1 - killed}, counts
disks.ask("n1", "hold", on=False)

# Each open file learns once that a sync has lost data.
files = [os.open("any", os.O_RDWR) for _ in range(2)]
disks.ask("n1", "obey", loses_sync=True)
while os.pwrite(files[0], b"x", 0) and linux._libc.fsync(files[0]) == 0:
    pass
assert [linux._libc.fsync(it) for it in files * 2] == [0, -1, 0, 0]

# Synced data survives a power loss, unless it was overwritten since.
for _ in range(20):
    with (top / "log").open("wb") as log:
        log.write(b"durable")
        log.flush()
        os.fsync(log.fileno())
        log.seek(0)
        log.write(b"CHANGED and more")
    disks.ask("n1", "lose_power")
    left = (top / "log").read_bytes()
    assert left in (b"durable", b"durable" + bytes(9), b"CHANGED", b"CHANGED and more"), left

for name, code in (("full", errno.ENOSPC), ("read_only", errno.EROFS), ("broken", errno.EIO)):
    disks.ask("n1", "obey", **{name: True})
    try:
        (top / "new").write_bytes(b"x")
    except OSError as error:
        assert error.errno == code
    else:
        raise AssertionError(name)
disks.ask("n1", "obey", full=True)
os.truncate(top / "log", 100_000)
os.truncate(top / "log", 1)
os.unlink(top / "l")
disks.ask("n1", "obey")

# A process stalls between two operations, and can be killed there.
first = ["create snap-*"]
disks.ask("n1", "stall", chance=1, spared=first)
if (child := os.fork()) == 0:
    os.close(os.open(top / "snap-2", os.O_CREAT))
    os.unlink(top / "log")
    os._exit(0)
while not (point := disks.ask("n1", "stall", chance=1, spared=first)):
    pass
assert point == "remove log, after create snap-*", point
os.kill(child, 9)
assert os.waitpid(child, 0)[1] == 9
disks.ask("n1", "stall", chance=0, spared=[])
assert {"snap-2", "log"} <= set(os.listdir(top))

# A kill can also cut a write between two blocks.
first = ["write snap-*"]
disks.ask("n1", "stall", chance=1, spared=first)
if (child := os.fork()) == 0:
    os.write(os.open(top / "snap-2", os.O_WRONLY), b"x" * 8192)
    os.unlink(top / "log")
while not (point := disks.ask("n1", "stall", chance=1, spared=first)):
    pass
os.kill(child, 9)
os.waitpid(child, 0)
disks.ask("n1", "stall", chance=0, spared=[])
assert (point, (top / "snap-2").read_bytes()) == ("the middle of write snap-*", b"x" * 4096)

# A server that is not killed continues without an error.
disks.ask("n1", "stall", chance=1, spared=[])
if (child := os.fork()) == 0:
    os.unlink(top / "snap-2")
    os._exit(0)
while not disks.ask("n1", "stall", chance=1, spared=[]):
    pass
disks.ask("n1", "stall", chance=0, spared=[])
assert os.waitpid(child, 0)[1] == 0

assert disks.ask("n1", "wipe") > 0
assert os.listdir(top) == []
"""
RECORDING = """
def files():
    paths = [top / name for name in ("id", "a", "a/x", "b", "b/x", "y")]
    paths = [path for path in paths if path.exists()]
    assert {*paths} == {*top.rglob("*")}
    return {path: (path.stat()[:2], path.is_file() and path.read_bytes()) for path in paths}

def note():
    operations, first, _ = disks.ask("n1", "save_log", log="all", since=0)
    seen[len(operations)] = files()
    return [operation[3] for operation in operations[first:] if operation[1] != "writeback"]

# A fork of a program with a socket is no start script, even after its end.
os.chdir(top)
disks.ask("n1", "record")
seen = {}
subprocess.run("echo 1 >id", shell=True)
if (child := os.fork()) == 0:
    os.mkdir("a")
    os._exit(0)
os.waitpid(child, 0)
disks.ask("n1", "end_set_up")
assert note() == ["create a"]
first = min(seen)

# The kernel shows no names, attributes or pages of another state.
for command in (
    "echo one >a/x", "echo two 1<>a/x", "ln a/x y", "mv a b", "chmod 600 y", "seq 5000 >>y",
    "rm b/x", "rmdir b", "mv y a", "truncate -s 2 a",
):
    subprocess.run(command, shell=True, check=True)
    note()
for position in random.Random(1).choices([*seen], k=150):
    disks.ask("n1", "return_to", log="all", state=[position, "kill", "", 0], synced=[])
    assert files() == seen[position], position
disks.ask("n1", "return_to", log="all", state=[first, "unsynced", "", 0], synced=[])
assert Path("id").read_text() == "1\\n"

# The rest of a short write is not in the cache.
Path("y").write_bytes(bytes(8192))
disks.ask("n1", "fail", name="write y", skip=0, how="short-then-full")
file = os.open("y", os.O_RDWR)
assert [linux._libc.write(file, b"x" * 8192, 8192) for _ in range(2)] == [4096, -1]
assert Path("y").read_bytes() == b"x" * 4096 + bytes(4096)

# No state loses what syncfs has saved before its return.
for number in range(20):
    os.pwrite(file, bytes([number]), 0)
    linux._libc.syncfs(file)
    returned_ns = time.monotonic_ns()
    operations, _, _ = disks.ask("n1", "save_log", log="synced", since=0)
    position = sum(operation[0] < returned_ns for operation in operations)
    assert not disks.ask("n1", "fates", log="synced", state=[position, "kill", "", 0], synced=[])
"""
RANGES = """
PAGE, FAR = 4096, (1 << 20) + 3 * 4096
os.chdir(top)
disks.ask("n1", "record")
while not disks.ask("n1", "is_watched"):
    pass

def survivors(commit, flags=0):
    '''Writes two pages without a sync, and commits. Returns them and the commit's last page.'''
    while True:
        Path("db").write_bytes(b"o" * (FAR + PAGE))
        plain, file = os.open("db", os.O_RDWR), os.open("db", os.O_RDWR | flags)
        os.fsync(plain)
        disks.ask("n1", "record")
        os.pwrite(plain, b"n", 0), os.pwrite(plain, b"n", FAR)
        commit(file)
        os.close(plain), os.close(file)
        operations, _, _ = disks.ask("n1", "save_log", log="all", since=0)
        if all(operation[1] != "writeback" for operation in operations):  # Any sync(2) saves all.
            break
    state = [len(operations), "unsynced", "", 0]
    disks.ask("n1", "return_to", log="all", state=state, synced=[])
    data = Path("db").read_bytes()
    assert data[PAGE : FAR] in (b"n" * (FAR - PAGE), b"o" * (FAR - 2 * PAGE) + b"n" * PAGE)
    return data[:1] + data[FAR:][:1]

# A Python that was built for an old C library lacks pwritev2 and its flags.
import ctypes
RWF_DSYNC, RWF_SYNC = 2, 4

def write(file, flags=0):
    size = FAR - PAGE  # It takes several requests.
    data = ctypes.create_string_buffer(b"n" * size)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(data), size)
    assert ctypes.CDLL(None).pwritev2(file, vector, 1, ctypes.c_long(PAGE), flags) == size

def msync(file, size=PAGE):
    with mmap.mmap(file, 3 * PAGE, offset=FAR - 2 * PAGE) as view:
        view[PAGE : 2 * PAGE] = b"n" * PAGE
        view.flush(PAGE, size)

def fdatasync_with_mapping(file):
    with mmap.mmap(file, PAGE, offset=FAR - PAGE) as view:
        view[:] = b"n" * PAGE
        os.fdatasync(file)

for flags in (os.O_DSYNC, os.O_SYNC):
    assert survivors(write, flags) == b"oo"
    assert survivors(lambda file: (write(file), os.fdatasync(file)), flags) == b"nn"
for flags in (RWF_DSYNC, RWF_SYNC):
    assert survivors(lambda file: write(file, flags)) == b"oo"
assert survivors(fdatasync_with_mapping) == b"nn"
assert survivors(msync) == b"oo"
assert survivors(lambda file: msync(file, PAGE + 1)) == b"on"

# After a synchronous write whose sync has failed, the next sync is about the whole file again.
def fail_and_sync(file):
    disks.ask("n1", "obey", full=True)  # It allows the overwrite, but no sync.
    assert linux._libc.write(file, b"n", 1) == -1
    disks.ask("n1", "obey")
    write(other := os.open("db", os.O_RDWR))
    os.close(other)
    os.fdatasync(file)

assert survivors(fail_and_sync, os.O_DSYNC) == b"nn"

# A server that is killed in a synchronous write finds it durable.
Path("db").write_bytes(b"")
disks.ask("n1", "hold", on=True)
if (child := os.fork()) == 0:
    os.write(os.open("db", os.O_WRONLY | os.O_DSYNC), b"new")
while not disks.ask("n1", "syncs")["waiting"]:
    pass
os.kill(child, 9)
os.waitpid(child, 0)
disks.ask("n1", "hold", on=False)
for _ in range(5):
    assert Path("db").read_bytes() == b"new"
    disks.ask("n1", "lose_power")
"""
SPACE = """
PAGE = 4096
os.chdir(top)

def seek(at, whence):
    try:
        return os.lseek(file, at, whence)
    except OSError as error:
        return errno.errorcode[error.errno]

def used_pages():
    status = os.statvfs(".")
    assert (status.f_frsize, status.f_bavail) == (PAGE, status.f_bfree)
    assert os.fstat(file).st_blocks == 8 * (status.f_blocks - status.f_bfree)
    return status.f_blocks - status.f_bfree

# Holes take no space, but written zeros and reserved pages do.
file = os.open("sparse", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 100 * PAGE + 5)
assert (used_pages(), seek(0, os.SEEK_DATA), seek(7, os.SEEK_HOLE)) == (0, "ENXIO", 7)
os.pwrite(file, bytes(PAGE), 10 * PAGE + 1)
os.link("sparse", "link")
assert (used_pages(), seek(0, os.SEEK_DATA)) == (2, 10 * PAGE)
assert [seek(10 * PAGE + 9, to) for to in (os.SEEK_DATA, os.SEEK_HOLE)] == [40969, 12 * PAGE]
os.posix_fallocate(file, 11 * PAGE, 9 * PAGE)
os.pwrite(file, b"x", 15 * PAGE)
assert (used_pages(), seek(12 * PAGE, os.SEEK_DATA)) == (10, 15 * PAGE)
subprocess.run(f"fallocate -p -o {14 * PAGE + 1} -l {3 * PAGE} sparse", shell=True, check=True)
assert (used_pages(), seek(12 * PAGE, os.SEEK_DATA)) == (8, "ENXIO")
with mmap.mmap(file, 0) as view:
    view[-1] = 1
    assert seek(12 * PAGE, os.SEEK_DATA) == 100 * PAGE
assert [seek(100 * PAGE + at, os.SEEK_HOLE) for at in (0, 5)] == [100 * PAGE + 5, "ENXIO"]
os.ftruncate(file, 13 * PAGE)
assert used_pages() == 3

# Each change sets ctime, and only a change of the content sets mtime.
for change in (
    lambda: os.chmod(file, 0o600),
    lambda: os.chmod(file, 0o600),
    lambda: os.setxattr(file, "user.a", b"1"),
    lambda: os.rename("sparse", "moved"),
    lambda: os.unlink("link"),
    lambda: os.utime(file, ns=(1, 2)),
):
    os.utime(file, ns=(1, 2))
    before_ns = time.time_ns()
    change()
    status = os.fstat(file)
    assert (status.st_atime_ns, status.st_mtime_ns) == (1, 2) and status.st_ctime_ns >= before_ns
os.pwrite(file, b"x", 10 * PAGE)
assert os.fstat(file).st_ctime_ns == os.fstat(file).st_mtime_ns > status.st_ctime_ns

os.unlink("moved")
assert used_pages() == 3
disks.ask("n1", "obey", full=True)
assert (os.statvfs(".").f_bavail, disks.ask("n1", "counts")[0]) == (0, 1)
disks.ask("n1", "obey")
assert used_pages() == 3
"""
ADDED_SYNCS = """
import threading

def await_disk(method, is_done):
    while not is_done(disks.ask("n1", method)):
        time.sleep(0.002)

os.chdir(top)
os.mkdir("snap")
os.mkdir("other")
await_disk("is_watched", bool)
disks.ask("n1", "add_syncs", names=["sync the folder snap", "sync log-* after write log-*"])
for number in range(20):
    Path("snap/new").touch()
    os.rename("snap/new", f"snap/{number}")
    Path("log-1").write_text(str(number))
    disks.ask("n1", "lose_power")
    assert (len(os.listdir("snap")), Path("log-1").read_text()) == (number + 1, str(number))

# Only these operations wait for a sync, so a crash can still come before it.
disks.ask("n1", "hold", on=True)
Path("other/file").write_text("no sync")
os.truncate("log-1", 0)
writer = threading.Thread(target=Path("snap/late").touch)
writer.start()
await_disk("syncs", lambda syncs: syncs["waiting"] == 1)
assert writer.is_alive() and disks.ask("n1", "hold_syncs")
disks.ask("n1", "fail_syncs")
writer.join()
assert Path("snap/late").exists()
"""
WAITS = """
def ask_until_stalled():
    aim = {"activity": "work", "points": ["write log, during work"], "is_alone": True}
    while not disks.ask("n1", "aim", **aim)[0]:
        pass

def start_write():
    disks.ask("n1", "aim", activity="work", points=["write log, during work"], is_alone=True)
    if (child := os.fork()) == 0:
        signal.signal(signal.SIGUSR1, lambda *_: None)
        import ctypes  # Python's own write would repeat an interrupted call.
        libc = ctypes.CDLL(None, use_errno=True)
        os._exit(0 if libc.write(log, b"x" * 9000, 9000) == 9000 else ctypes.get_errno())
    ask_until_stalled()
    return child

log = os.open(top / "log", os.O_WRONLY | os.O_CREAT)

# Other files keep working, and a harmless signal does not end the wait.
child = start_write()
os.kill(child, signal.SIGUSR1)
with open(top / "vote", "wb", buffering=0) as vote:
    vote.write(bytes(9000))
    os.fsync(vote.fileno())
os.rename(top / "vote", top / "term")
assert dict(disks.ask("n1", "listing")) == {"log": 0, "term": 9000}
disks.ask("n1", "stall", chance=0, spared=[])
assert os.waitpid(child, 0)[1] == 0
assert dict(disks.ask("n1", "listing"))["log"] == 9000

# The waiting operation can fail.
child = start_write()
disks.ask("n1", "obey", broken=True)
disks.ask("n1", "stall", chance=0, spared=[])
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == errno.EIO
disks.ask("n1", "obey")

# A kill ends it without an effect.
os.kill(child := start_write(), 9)
assert os.waitpid(child, 0)[1] == 9
disks.ask("n1", "stall", chance=0, spared=[])
assert dict(disks.ask("n1", "listing"))["log"] == 9000
"""
OVERLAPS = """
# This process serves a second disk, whose timers run only when the test says so.
import select
from harness.agent import machines, ptrace
from harness.agent.disk import fuse, overlaps
from harness.agent.disk.disks import _OPTIONS
from harness.agent.helper import Timers

HOUR_NS = 3600 * 10**9
overlaps.AIM_NS = overlaps.LATE_NS = overlaps.GAP_NS = HOUR_NS
machines.DISK_HELPERS.add(os.getpid())
connection, timers = os.open("/dev/fuse", os.O_RDWR), Timers()
linux.mount("test", str(top), "fuse", 0, f"fd={connection},{_OPTIONS}")
mount = fuse.Mount(connection, timers)
mount._watching = 0

def serve_until(is_reached):
    while not is_reached():
        select.select([connection], [], [], 0.001)
        mount.receive()

def start(*steps):
    '''Runs a process until it ends, stops or waits for a sync. Returns its ID and its state.'''
    if (child := os.fork()) == 0:
        file = os.open(top / "log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        for step in steps:
            step(file)
        os._exit(0)
    serve_until(lambda: ptrace.status(child, "State") in "Zt" or mount.syncs()["waiting"])
    return child, ptrace.status(child, "State")

def write(file):
    os.write(file, b"x")

def let_return(child):
    timers.run(time.monotonic_ns() + 2 * HOUR_NS)
    serve_until(lambda: ptrace.status(child, "State") == "Z")
    assert os.waitpid(child, 0)[1] == 0

def unsynced():
    return sum(step.size for step in mount._disk.tree.files()["log"].unsynced)

# A single thread has no use for late syncs.
assert start(write, os.fsync, write, os.fsync, write)[1] == "Z"
assert not mount.aim_at_overlap()

# A write ends during the sync of another thread, which does not save it.
syncer, state = start(os.fsync)
assert state == "t" and not machines.Process(syncer, state, 0).stopped
assert start(write)[1] == "Z"
assert ptrace.status(syncer, "State") == "t"
let_return(syncer)
assert unsynced() == 1

# The next late sync is not due yet.
assert start(os.fsync)[1] == "Z"
assert unsynced() == 0

# A server can be killed during a late sync.
mount._overlaps._next_ns = 0
syncer, state = start(os.fdatasync)
assert state == "t"
os.kill(syncer, signal.SIGKILL)
timers.run(time.monotonic_ns() + 2 * HOUR_NS)
assert not Path(f"/proc/{syncer}").exists()

# A power loss lets one overlapped sync return, and no later one.
assert mount.aim_at_overlap()
syncer, state = start(os.fsync)
assert state == "t" and start(write)[1] == "Z"
let_return(syncer)
syncer, _ = start(os.fsync)
assert mount.syncs()["waiting"] == unsynced() == 1
os.kill(syncer, signal.SIGKILL)
mount.fail_syncs()
os.close(connection)
"""
END = """
print("done", flush=True)
os._exit(0)
"""


@pytest.mark.parametrize(
    "script",
    [FAULTS, RECORDING, RANGES, SPACE, ADDED_SYNCS, WAITS, OVERLAPS],
    ids=["faults", "recording", "ranges", "space", "added syncs", "waits", "overlaps"],
)
def test_the_mounted_file_system(tmp_path: Path, script: str) -> None:
    ended = subprocess.run(
        [sys.executable, "-c", MOUNT + script + END, str(tmp_path)],
        check=False,
        capture_output=True,
        text=True,
        cwd=Path(__file__).parents[3],
        env={**os.environ, "PYTHONPATH": "."},
    )
    if ended.returncode == 9:
        unavailable(f"this user cannot mount a FUSE file system. {ended.stdout}".strip())
    assert (ended.stdout, ended.stderr) == ("done\n", "")

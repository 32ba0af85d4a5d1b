"""Serves the disks of real nodes as file systems, in a helper process.

The process speaks the kernel's FUSE protocol (fuse(4)), and decides when a request gets its reply.
The kernel passes on each write at once, and turns O_SYNC, O_DSYNC and msync(2) into requests to
sync. :mod:`harness.agent.disk.sync_ranges` adds their ranges. So the harness knows which bytes are
synced.
"""

from __future__ import annotations

import errno
import os
import random
import select
import signal
import struct
import threading
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, NamedTuple

from harness.agent import linux
from harness.agent.disk.content import pages_of
from harness.agent.disk.inode import Inode
from harness.agent.disk.node_disk import NodeDisk
from harness.agent.disk.operations import MAX_WRITE, Op, Operations, Request
from harness.agent.disk.overlaps import Overlaps
from harness.agent.disk.set_up import status_of
from harness.agent.disk.sync_ranges import MsyncLook, SyncRanges
from harness.agent.helper import Timers, serve
from harness.agent.tools import Refused

_BUFFER = memoryview(bytearray(MAX_WRITE + 4096))
"""The kernel refuses a read if the buffer is smaller than the largest request."""
_BATCH = 64
_POLL_NS, _LOOK_POLL_NS = 5_000_000, 500_000
_LATE_S = 0.5
"""For this long after a call of sync(2), another one may have returned without being noticed."""
_BURST_S = 10.0
"""For at most this long after a call of sync(2), mapped pages count as a part of it."""
_NOTIFY_S = 5.0
_INVALID_INODE, _INVALID_ENTRY = -2, -3
"""Notifications are replies to no request, with these codes in place of the error."""
_REPLACE_FILES = {
    "lose_power",
    "wipe",
    "damage",
    "repair",
    "repair_crash",
    "restore",
    "record",
    "return_to",
}
"""The requests of the agent after which the kernel's caches can be wrong."""
_HANDLES = {Op.OPEN, Op.RELEASE, Op.OPENDIR, Op.RELEASEDIR}
"""The most frequent requests. They change no file, and no fault hits them."""
_REQUEST_HEADER = struct.Struct("=4xIQQIII4x")
_REPLY_HEADER = struct.Struct("=IiQ")


class Sync(NamedTuple):
    """A sync in progress. ``began`` is a moment of the tree.

    ``delayed_ns`` is the time of its start if a fault delays it, and otherwise 0. An added sync
    has the ``answer`` to the request that has changed its inode.
    """

    inode: Inode
    began: int
    thread: int
    is_data_only: bool
    only: range | None = None
    look: MsyncLook | None = None
    delayed_ns: int = 0
    answer: bytes | None = None


class Mount:
    """A disk with its connection to the kernel."""

    def __init__(self, connection: int, timers: Timers) -> None:
        self._disk = NodeDisk(random.SystemRandom())
        self._operations = Operations(self._disk)
        self._ranges = SyncRanges()
        self._overlaps = Overlaps(timers)
        self._connection = connection
        self._timers = timers
        self._syncs: dict[int, Sync] = {}
        """The syncs in progress, by the ID of their request."""
        self._holds = self._loses_power = False
        self._interrupted: list[Inode] = []
        """The files whose syncs the current power loss interrupts."""
        self._held = self._finished = 0
        self._stalled: dict[int, Request] = {}
        """The requests at which the server has stalled, by their ID."""
        self._watching: int | None = None
        """The request with which :mod:`.writeback` waits while its page is dirty."""
        self._cleaned_s = -_LATE_S
        """When the kernel has last written that page."""
        self._was_cleaned = False
        """Whether the kernel has written the page before that request arrived."""
        self._burst: set[tuple[int, ...]] = set()
        """The inode and the position of each mapped write that has followed that page."""
        self._burst_s = -_LATE_S
        """When the last of these writes arrived."""
        os.set_blocking(connection, False)

    def receive(self, limit: int = _BATCH) -> None:
        """Reads and handles the kernel's requests."""
        # An error means that there is no further request, or that the mount no longer exists.
        with suppress(OSError):
            for _ in range(limit):
                size = os.readv(self._connection, [_BUFFER])
                body = bytes(_BUFFER[_REQUEST_HEADER.size : size])
                request = Request._make((*_REQUEST_HEADER.unpack_from(_BUFFER), body, None))
                self._handle(self._ranges.arrived(request))

    def _handle(self, request: Request) -> None:
        opcode, operations = request.opcode, self._operations
        if opcode in _HANDLES:
            self._reply(request.unique, operations.answer(request))
        elif opcode == Op.FSYNC and operations.is_idle(request):
            self._reply(request.unique)
        elif opcode == Op.INTERRUPT:
            self._interrupt(request.fields("Q")[0])
        elif opcode in (Op.FORGET, Op.BATCH_FORGET):
            operations.forget(request)
        elif request.number == operations.hidden.number and opcode in (Op.WRITE, Op.IOCTL):
            self._write_back(request)
        elif opcode == Op.LSEEK:
            # Pages that a process has changed through a mapping are no holes. This fetches them.
            self._notify([(struct.pack("=Q16x", request.number), _INVALID_INODE)])
            self._execute(request)
        elif self._disk.stalls.chance and operations.stalls_at(request):
            self._stalled[request.unique] = request
            self._distrust_cache(request)
        else:
            self._execute(request)

    def _execute(self, request: Request) -> None:
        disk, moment = self._disk, self._disk.tree.moment
        try:
            answer = self._operations.answer(request)
        except (OSError, KeyError) as error:
            self._distrust_cache(request)
            self._reply(request.unique, error=getattr(error, "errno", None) or errno.ENOENT)
            return
        if request.opcode == Op.WRITE:
            self._ranges.wrote(request, struct.unpack_from("=I", answer)[0])
        if disk.tree.moment != moment:
            if request.opcode == Op.WRITE and answer[:4] != request.body[16:20]:  # It was short.
                self._distrust_cache(request)
            inode = self._operations.inodes[request.number]
            if not request.is_mapped_write and self._overlaps.changed(inode, request.thread):
                self._loses_power = True
            if disk.repairs:
                disk.repairs.note_change(request.thread)
            if disk.set_up and disk.recording:
                disk.set_up.changed(inode, request.thread, len(disk.recording.log))
            if self._watching is None or (request.is_mapped_write and self._is_in_burst(request)):
                disk.tree.sync_all()
        if request.opcode in (Op.FSYNC, Op.FSYNCDIR):
            self._begin_sync(request)
        elif disk.tree.moment != moment and (changed := disk.needing_sync()):
            self._add_sync(request, changed, answer)
        else:
            self._reply(request.unique, answer)

    def _add_sync(self, request: Request, inode: Inode, answer: bytes) -> None:
        """Syncs before the answer. As after a real fix, a crash can come between the two."""
        tree = self._disk.tree
        if request.is_mapped_write:  # A process cannot die before it has this answer.
            tree.sync(inode, tree.moment, data_only=True)
            self._reply(request.unique, answer)
            return
        sync = Sync(inode, tree.moment, request.thread, is_data_only=True, answer=answer)
        self._syncs[request.unique] = sync
        self._held += self._holds
        self._finish(request.unique)

    def _abandon(self, unique: int, error: int) -> None:
        """Ends the sync of a dying server. The change before an added sync has succeeded."""
        answer = self._syncs.pop(unique).answer
        self._reply(unique, answer or b"", error if answer is None else 0)

    def _distrust_cache(self, request: Request) -> None:
        """After a failed write or sync, the kernel may not know the file's size and pages."""
        if request.opcode in (Op.WRITE, Op.FSYNC):
            self._operations.uncached.add(request.number)
            self._reply(0, struct.pack("=Qq8x", request.number, -1), _INVALID_INODE)

    def _write_back(self, request: Request) -> None:
        """Handles the requests about the hidden file of :mod:`harness.agent.disk.writeback`."""
        self._disk.tree.sync_all()
        if request.opcode == Op.WRITE:
            self._reply(request.unique, self._operations.answer(request))
            self._was_cleaned, self._cleaned_s = True, time.monotonic()
            self._burst, self._burst_s = set(), self._cleaned_s
        else:
            self._watching = request.unique
        if self._was_cleaned and self._watching is not None:
            self._reply(self._watching, bytes(16))
            self._watching, self._was_cleaned = None, False

    def _is_in_burst(self, request: Request) -> bool:
        """Whether sync(2) may write this page. It writes each once, soon after the hidden one."""
        now_s, place = time.monotonic(), (request.number, *request.fields("8xQ"))
        end_s = min(self._burst_s + _LATE_S, self._cleaned_s + _BURST_S)
        if is_in_burst := now_s < end_s and place not in self._burst:
            self._burst.add(place)
            self._burst_s = now_s
        return is_in_burst

    def _interrupt(self, unique: int) -> None:
        """Handles a signal to a waiting thread, which cannot die before the disk has answered."""
        waiting = self._syncs.get(unique) or self._stalled.get(unique)
        may_continue = unique in self._syncs or self._disk.stalls.is_alone
        if waiting and may_continue and not _is_killed(waiting.thread):
            # Other signals do not interrupt a real disk. The kernel reports only the first signal.
            self._timers.add(time.monotonic_ns() + _POLL_NS, partial(self._interrupt, unique))
        elif unique in self._syncs:
            self._abandon(unique, errno.EINTR)
        elif waiting or unique == self._watching:
            self._stalled.pop(unique, None)
            self._reply(unique, error=errno.EINTR)

    def _begin_sync(self, request: Request) -> None:
        inode = self._operations.inodes[request.number]
        data_only = bool(request.fields("8xI")[0] & 1)
        fault_ns = 0
        if self._disk.delays_syncs:
            pages = pages_of(request.only or range(inode.content.size))
            unsynced = sum(step.size for step in inode.unsynced if step.page in pages)
            fault_ns = self._disk.delay_ns(unsynced, inode.path)
        self._syncs[request.unique] = Sync(
            inode,
            self._disk.tree.moment,
            request.thread,
            data_only,
            request.only,
            self._ranges.look(request),
            time.monotonic_ns() if fault_ns else 0,
        )
        self._held += self._holds
        if delay_ns := fault_ns + self._disk.stalls.sync_delay_ns():
            self._timers.add(time.monotonic_ns() + delay_ns, partial(self._finish, request.unique))
        else:
            self._finish(request.unique)

    def _finish(self, *requests: int) -> None:
        """Completes syncs, unless they are held or have ended."""
        for unique in () if self._holds or self._loses_power else requests:
            if (sync := self._syncs.get(unique)) is None:
                continue
            if sync.look and sync.look.is_alive():
                self._timers.add(time.monotonic_ns() + _LOOK_POLL_NS, partial(self._finish, unique))
                continue
            del self._syncs[unique]
            only = sync.look.only if sync.look else sync.only
            self._disk.tree.sync(sync.inode, sync.began, data_only=sync.is_data_only, only=only)
            self._finished += 1
            self._disk.sync_count += 1
            if sync.delayed_ns:
                self._disk.time_sync(time.monotonic_ns() - sync.delayed_ns)
            if only is None and sync.answer is None:
                self._overlaps.synced(sync.inode, sync.thread)
            self._reply(unique, sync.answer or b"")

    def _reply(self, unique: int, body: bytes = b"", error: int = 0) -> None:
        with suppress(OSError):
            header = _REPLY_HEADER.pack(_REPLY_HEADER.size + len(body), -error, unique)
            os.write(self._connection, header + body)

    def request(self, method: str, arguments: dict[str, Any]) -> object:
        """Calls a method of this class, of the disk or of its recording for the agent."""
        if self._disk.recording or method in _REPLACE_FILES:
            self.receive(_BATCH**2)  # Requests of a dead server may still wait.
        if method == "return_to":
            self.fail_syncs()
            self._disk.set_up = self._disk.tree.guard = self._disk.bad_page = None
        for owner in self, self._disk, self._disk.recording:
            if hasattr(owner, method):
                with self._past_the_cache() if method in _REPLACE_FILES else nullcontext():
                    return getattr(owner, method)(**arguments)
        raise Refused(f"{method} needs a recording: send the request 'record' first")

    def is_watched(self) -> bool:
        """Whether the disk would notice sync(2). Until then, each change is durable at once."""
        return self._watching is not None

    def obey(self, **faults: Any) -> None:
        """Sets the faults of the disk. Syncs that the old faults have delayed end at once."""
        self._disk.obey(**faults)
        self._finish(*self._syncs)
        if faults.get("unreadable"):
            files = self._disk.tree.files()
            self._drop_pages([files[path] for path in files if self._disk.is_unreadable(path)])

    def fail(self, **order: Any) -> None:
        """See :meth:`harness.core.capabilities.crash_states.RecordsFiles.fail`."""
        self._disk.fail(**order)
        if self._disk.bad_page:
            self._drop_pages([self._disk.bad_page.file])

    def _drop_pages(self, files: Collection[Inode]) -> None:
        """Makes the kernel ask the disk at the next read of these files."""
        self._notify([(struct.pack("=Q16x", file.number), _INVALID_INODE) for file in files])

    def stall(self, chance: float, spared: Collection[str]) -> str | None:
        """See :meth:`harness.agent.disk.stalls.Stalls.arm`."""
        point = self._disk.stalls.arm(chance, spared)
        # A server that still runs must not get an error, because its exit would look like a crash.
        for unique in () if chance else tuple(self._stalled):
            self._handle(self._stalled.pop(unique))
        return point

    def pass_points(self, count: int) -> None:
        self._disk.stalls.passes = count

    def aim(self, **aim: Any) -> object:
        """See :meth:`harness.agent.disk.stalls.PointStalls.aim`."""
        return self._disk.stalls.aim(**aim)

    def stalls_shutdown(self) -> bool:
        """Whether the server waits for a crash that was aimed inside its shutdown."""
        return str(self._disk.stalls.at).endswith("during the shutdown")

    def hold(self, *, on: bool) -> None:
        """Makes all syncs wait, or lets them succeed."""
        self._holds = on
        self._finish(*self._syncs)

    def syncs(self) -> dict[str, int]:
        """The numbers of syncs that wait now, that began during a hold, and that succeeded."""
        return {"waiting": len(self._syncs), "held": self._held, "finished": self._finished}

    def may_miss_sync(self) -> bool:
        """Whether a call of sync(2) may be unnoticed. Some kernels do not wait for FUSE in it."""
        return self._watching is None or time.monotonic() < self._cleaned_s + _LATE_S

    def lose_power(self) -> int:
        """Undoes changes that were certainly not synced. Returns the number of lost bytes."""
        if self.may_miss_sync():
            self._disk.tree.sync_all()
        syncing, self._interrupted = self._interrupted, []
        return self._disk.lose_power(syncing)

    @contextmanager
    def _past_the_cache(self) -> Iterator[None]:
        """Makes the kernel forget the names, attributes and pages that the block changes."""
        operations, notices = self._operations, []
        known = {inode: inode.copy or inode.frozen() for inode in operations.inodes.values()}
        try:
            yield
        finally:
            for inode, old in known.items():
                if inode.copy is not old or inode.number in operations.uncached:
                    notices.append((struct.pack("=Q16x", inode.number), _INVALID_INODE))
                    for name in dict(old.entries.items() ^ inode.entries.items()):
                        raw = os.fsencode(name)
                        head = struct.pack("=QI4x", inode.number, len(raw))
                        notices.append((head + raw + b"\0", _INVALID_ENTRY))
            operations.uncached.clear()
            self._notify(notices)

    def _notify(self, notices: Sequence[tuple[bytes, int]]) -> None:
        """Sends notifications in a thread, because they need locks that waiting requests hold."""
        ended, running = os.pipe()

        def send() -> None:
            for notice in notices:
                self._reply(0, *notice)
            os.close(running)

        threading.Thread(target=send, daemon=True).start()
        while select.select([ended, self._connection], [], [], _NOTIFY_S)[0] == [self._connection]:
            self.receive()
        os.close(ended)

    def aim_at_overlap(self) -> bool:
        """Lets a change overlap one last sync. Returns whether the power loss must wait for it."""
        if not (self._stalled or self._syncs or self._holds):
            self._overlaps.aim()
        return self.awaits_overlap()

    def awaits_overlap(self) -> bool:
        return self._overlaps.is_aiming()

    def hold_syncs(self) -> bool:
        """Begins a power loss: no sync ends. Returns whether the server waits for the disk."""
        self._loses_power = True
        stalled = (request for request in self._stalled.values() if request.opcode == Op.FSYNC)
        self._interrupted = [
            *(sync.inode for sync in self._syncs.values()),
            *(self._operations.inodes[request.number] for request in stalled),
        ]
        return bool(self._stalled or self._syncs)

    def fail_syncs(self) -> None:
        """Ends the syncs that a power loss has interrupted. Later syncs work again."""
        self._loses_power = False
        for unique in tuple(self._syncs):
            self._abandon(unique, errno.EIO)


def _is_killed(thread: int) -> bool:
    pending = int(status_of(thread).get("SigPnd", "0"), 16)
    return bool(pending >> (signal.SIGKILL - 1) & 1)


def main(descriptors: Sequence[int]) -> None:
    """Runs the helper process until the agent closes the connection.

    ``descriptors`` are inherited file descriptors: the socket to the agent, then each disk's
    connection to the kernel.
    """
    # The last process that leaves a mount namespace unmounts its file systems. This process must
    # not be the one, so it leaves the namespace in which the disks will be mounted.
    linux.unshare(linux.CLONE_NEWNS)
    linux.mount("none", "/", "none", linux.MS_REC | linux.MS_PRIVATE)
    agent, *connections = descriptors
    timers = Timers()
    mounts = [Mount(connection, timers) for connection in connections]

    def answer(request: tuple[int, str, dict[str, Any]]) -> object:
        number, method, arguments = request
        try:
            return mounts[number].request(method, arguments), None
        except Refused as error:
            return None, str(error)

    receive = [mount.receive for mount in mounts]
    serve(agent, answer, dict(zip(connections, receive, strict=True)), timers)

"""One QEMU process, whose guest counts its time in instructions and has no network and no disk."""

from __future__ import annotations

import json
import mmap
import os
import re
import select
import socket
import struct
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from tempfile import TemporaryFile
from typing import IO, Any

from harness.agent.linux import memfd_create
from harness.core.errors import EnvironmentFailure
from harness.core.util.children import Child
from harness.core.util.processors import cores
from harness.optional.vm import cache, init
from harness.optional.vm.ram_disk import START

QEMU = "qemu-system-x86_64"
SILENCE_S = 60.0
"""A guest hangs if it asks nothing for this long. On a busy host, the time counts more slowly."""

_WAIT_S = 0.2
_PIECE = struct.Struct("<BQI")
_ZEROS = bytes(1 << 16)
_KERNEL_OPTIONS = (
    "console=ttyS0 loglevel=1 hostname=vm panic=-1 oops=panic sysctl.vm.panic_on_oom=1 "
    # These only save time. With fixed addresses, QEMU translates a library only once.
    "nokaslr norandmaps mitigations=off tsc=reliable init_on_alloc=0 cryptomgr.notests "
    "nowatchdog audit=0 lsm=capability transparent_hugepage=never "
    "initcall_blacklist=tracer_init_tracefs,trace_eval_init,ftrace_check_for_weak_functions,"
    "btf_module_init,slab_sysfs_init"
)


@dataclass(frozen=True, slots=True)
class Boot:
    """What a machine starts with. ``kernel`` and ``ram_disk`` are digests of files in the cache."""

    kernel: str
    ram_disk: str
    memory_mb: int


class Machine:
    """A machine that ends with ``stack``. All methods raise EnvironmentFailure if it has ended.

    ``answers`` has a function for each mailbox of :mod:`.init`.
    """

    def __init__(
        self, stack: ExitStack, boot: Boot, answers: Mapping[int, Callable[[bytes], bytes]]
    ) -> None:
        self._stack = stack
        self._boot = boot
        self._answers = answers
        self._console = stack.enter_context(TemporaryFile("a+b"))  # noqa: SIM115
        self._silent_s = 0.0
        sizes = {"mailboxes": init.SHARED_BYTES, "memory": boot.memory_mb << 20, "devices": 0}
        self._state = [memfd_create(name) for name in sizes]
        """The descriptors of the files that make up a snapshot."""
        for file, size in zip(self._state, sizes.values(), strict=True):
            stack.callback(os.close, file)
            os.ftruncate(file, size)
        mailboxes, _, devices = self._state
        self._memory = stack.enter_context(mmap.mmap(mailboxes, 0))
        self._devices = f"/proc/self/fd/{devices}"

    def start(self, snapshot: IO[bytes] | None) -> None:
        """Boots the guest, or continues it from a snapshot."""
        with ExitStack() as passed:
            (self._port, port) = socket.socketpair()
            (self._monitor, monitor) = socket.socketpair()
            for ours, theirs in ((self._port, port), (self._monitor, monitor)):
                self._stack.enter_context(ours)
                passed.enter_context(theirs)
            self._narrow(port)
            files = [port.fileno(), monitor.fileno(), *self._state]
            mailboxes, memory, devices = self._state
            command = _command(
                self._boot,
                port=port.fileno(),
                monitor=monitor.fileno(),
                shared=mailboxes,
                memory=memory,
            )
            if snapshot:
                # QEMU closes this copy, and needs the original for the next snapshot.
                incoming = os.dup(devices)
                passed.callback(os.close, incoming)
                files.append(incoming)
                command += ["-incoming", "defer"]
            env = {**os.environ, "GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}  # saves time
            self._process = self._stack.enter_context(
                Child(command, stdout=self._console, stderr=self._console, env=env, pass_fds=files)
            )
        self._replies = self._stack.enter_context(self._monitor.makefile("rb", buffering=0))
        self._execute("qmp_capabilities")
        if snapshot:
            while head := snapshot.read(_PIECE.size):
                number, offset, size = _PIECE.unpack(head)
                os.pwrite(self._state[number], snapshot.read(size), offset)
            reads_files = self._execute("query-version")["qemu"]["major"] >= 9
            uri = f"file:{self._devices}" if reads_files else f"fd:{incoming}"
            self._execute("migrate-incoming", uri=uri)
            while self._execute("query-status")["status"] == "inmigrate":
                time.sleep(0.01)
        self.resume()

    def _narrow(self, port: socket.socket) -> None:
        """Shrinks the buffer of QEMU's socket and fills it, so that the guest waits for answers.

        See :class:`~harness.optional.vm.init.Mailbox`.
        """
        port.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
        with suppress(BlockingIOError):
            for _ in range(init.FILLERS):
                port.send(b"\0", socket.MSG_DONTWAIT)
            raise EnvironmentFailure("The sockets of this kernel cannot make a guest wait.")

    def serve(self, wait_s: float = _WAIT_S) -> None:
        """Answers what the guest asks within this time."""
        readable, _, _ = select.select([self._port], [], [], wait_s)
        if not readable:
            self._count_silence(wait_s)
            return
        self._silent_s = 0.0
        # The bytes stay in the socket until the answers are there, which keeps the guest waiting.
        waiting = self._port.recv(init.FILLERS, socket.MSG_PEEK)
        if not waiting:
            raise self._ended()
        for mailbox in filter(None, waiting):
            answer = self._answers[mailbox](init.take(self._memory, mailbox))
            init.put(self._memory, mailbox, answer)
        self._port.recv(len(waiting))

    def pause(self) -> None:
        """Stops the guest soon, and answers it until then. The guest cannot notice a pause."""
        self._execute("stop")
        self.serve(0)

    def resume(self) -> None:
        """Lets the guest run."""
        self._send("cont")  # Before the reply, the guest may already wait for an answer.

    def save(self, file: IO[bytes]) -> None:
        """Writes a snapshot of the paused guest.

        A migration crashes while QEMU records, and ``savevm`` needs a disk. The command for Xen
        saves everything except the memory, and works without Xen.
        """
        self._execute("xen-save-devices-state", filename=self._devices, live=False)
        for number, part in enumerate(self._state):
            for offset in range(0, os.fstat(part).st_size, len(_ZEROS)):
                if (piece := os.pread(part, len(_ZEROS), offset)) != _ZEROS:
                    file.write(_PIECE.pack(number, offset, len(piece)) + piece)

    def console(self) -> bytes:
        """What QEMU, the kernel and the clients have printed."""
        self._console.seek(0)
        return self._console.read().replace(b"\r\n", b"\n")

    def _send(self, name: str, **arguments: object) -> None:
        message = json.dumps({"execute": name, "id": name, "arguments": arguments})
        try:
            self._monitor.sendall(message.encode())
        except ConnectionError:
            raise self._ended() from None

    def _execute(self, name: str, **arguments: object) -> Any:
        """Carries out a command of QEMU's protocol QMP."""
        self._send(name, **arguments)
        while True:
            readable, _, _ = select.select([self._monitor], [], [], 0.01)
            if not readable:
                self.serve(0.01)  # QEMU does nothing while the guest waits for an answer.
                continue
            try:
                reply = json.loads(self._replies.readline())
            except (ValueError, ConnectionError):
                raise self._ended() from None
            if "error" in reply:
                raise EnvironmentFailure(f"QEMU refused {reply['id']}: {reply['error']['desc']}")
            if reply.get("id") == name:
                return reply["return"]

    def _count_silence(self, seconds: float) -> None:
        """Adds a time without a question, less on a busy host, and raises if the guest hangs."""
        self._silent_s += seconds / max(1, os.getloadavg()[0] / cores())
        if self._silent_s > SILENCE_S:
            raise EnvironmentFailure(
                f"The guest hangs: it has reported nothing for {SILENCE_S:.0f} s. Check whether "
                "the same run ends with --runtime netns."
            )

    def _ended(self) -> EnvironmentFailure:
        """Waits for the exit of QEMU, and returns an error with the reason from the console."""
        status = self._process.wait()
        text = self.console().decode(errors="replace")
        if re.search("panic.*(Out of memory|deadlocked on memory)", text):
            return EnvironmentFailure(
                f"The guest is full: its programs and files need more than {self._boot.memory_mb} "
                "MB. Raise --vm-memory."
            )
        # If the harness has exited, its last line says more than the panic that follows.
        text = re.split(r".*Attempted to kill init|.*Kernel Offset", text)[0].strip()
        why = f"QEMU got signal {-status}" if status < 0 else text.rpartition("\n")[2]
        return EnvironmentFailure(f"The guest has ended early: {why or 'it printed no reason'}")


def _command(boot: Boot, port: int, monitor: int, shared: int, memory: int) -> list[str]:
    in_file = "memory-backend-file,share=on,mem-path=/proc/self/fd"
    flags = ["-S", "-nodefaults", "-no-user-config", "-no-reboot"]
    options = [
        ("-display", "none"),
        ("-accel", "tcg"),
        ("-cpu", "Nehalem"),  # It has no RDRAND, whose state a snapshot would lack.
        ("-m", str(boot.memory_mb)),
        ("-nic", "none"),
        # Without the lock that a recording takes, QEMU's own threads make some runs differ.
        ("-icount", "shift=0,sleep=off,rr=record,rrfile=/dev/null"),
        ("-rtc", "base=2027-01-01,clock=vm"),
        ("-seed", "1"),
        ("-kernel", str(cache.path_of(boot.kernel))),
        ("-initrd", str(cache.path_of(boot.ram_disk))),
        ("-append", f"{_KERNEL_OPTIONS} {START}"),
        ("-chardev", "file,id=console,path=/dev/stdout,append=on"),
        ("-serial", "chardev:console"),
        ("-chardev", f"socket,id=monitor,fd={monitor}"),
        ("-qmp", "chardev:monitor"),
        ("-chardev", f"socket,id=port,fd={port}"),
        ("-device", f"isa-debugcon,chardev=port,iobase={init.PORT}"),
        ("-object", f"{in_file}/{memory},id=memory,size={boot.memory_mb}M"),
        ("-machine", "pc,memory-backend=memory,suppress-vmdesc=on"),
        ("-global", "migration.send-configuration=off"),
        ("-object", f"{in_file}/{shared},id=shared,size={init.SHARED_BYTES}"),
        ("-device", f"ivshmem-plain,memdev=shared,master=on,addr={init.SLOT}"),
    ]
    return [QEMU, *flags, *(word for option in options for word in option)]

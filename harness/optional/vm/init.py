"""The first process of the guest. It mounts the host's files, and starts the harness from them.

It runs before these files exist, so it imports only a few modules of the standard library.
"""

import ctypes
import fcntl
import mmap
import os
import sys

PORT = 0xE9
SLOT = 5
"""The PCI slot of the memory that the guest shares with the host."""
SHARED_BYTES = 32 << 20
FILES, HARNESS = 1, 2
MAILBOXES = {FILES: 0, HARNESS: 1 << 20}
"""Where each mailbox begins in the shared memory."""
FILLERS = 12
MODULES = ("fs/fuse/fuse.ko", "fs/overlayfs/overlay.ko")
FOLDER = "/run/quorum-harness"
"""The folder of the run in the guest."""

_MOV_AL, _OUT_AL, _RET = 0xB0, 0xE6, 0xC3
_MS_MOVE, _SET_TIMER_SLACK = 8192, 29
_ADD_ENTROPY, _RESEED = 0x40085203, 0x5207


def put(memory: mmap.mmap, mailbox: int, message: bytes) -> None:
    """Writes a message into a mailbox."""
    memory.seek(MAILBOXES[mailbox])
    memory.write(len(message).to_bytes(4) + message)


def take(memory: mmap.mmap, mailbox: int) -> bytes:
    """Reads the message in a mailbox."""
    memory.seek(MAILBOXES[mailbox])
    return memory.read(int.from_bytes(memory.read(4)))


class Mailbox:
    """Asks the host, which answers while the guest's time stands still.

    QEMU passes each byte for the port to a socket that holds fewer than :data:`FILLERS` bytes. The
    host empties it only after it has answered. Until then, QEMU waits within one instruction.
    """

    def __init__(self, number: int) -> None:
        self._number = number
        # The kernel has no /dev/port, so these instructions write to the port.
        code = b"".join(bytes([_MOV_AL, it, _OUT_AL, PORT]) for it in (number, *[0] * FILLERS))
        self._code = mmap.mmap(-1, 4096, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
        self._code.write(code + bytes([_RET]))
        address = ctypes.addressof(ctypes.c_char.from_buffer(self._code))
        self._ring = ctypes.PYFUNCTYPE(None)(address)
        _call("ioperm", PORT, 1, 1)
        device = os.open(f"/sys/bus/pci/devices/0000:00:{SLOT:02x}.0/resource2", os.O_RDWR)
        self._memory = mmap.mmap(device, SHARED_BYTES)

    def ask(self, message: bytes) -> bytes:
        """Returns the host's answer."""
        put(self._memory, self._number, message)
        self._ring()
        return take(self._memory, self._number)


def seed_kernel(seed: int) -> None:
    """Makes the kernel's random numbers depend on a seed. The guest has no other entropy."""
    data = str(seed).encode()
    device = os.open("/dev/urandom", os.O_WRONLY)
    sizes = (256).to_bytes(4, "little") + len(data).to_bytes(4, "little")
    fcntl.ioctl(device, _ADD_ENTROPY, sizes + data)
    fcntl.ioctl(device, _RESEED)
    os.close(device)


def _call(name: str, *arguments: object) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(f"{name}{arguments!r:.99}: {os.strerror(ctypes.get_errno())}")


def _mount(kind: str, folder: str, options: str = "") -> None:
    os.makedirs(folder, exist_ok=True)
    _call("mount", kind.encode(), folder.encode(), kind.encode(), 0, options.encode())


def _mount_devices() -> None:
    for kind, folder in (("proc", "/proc"), ("sysfs", "/sys"), ("devtmpfs", "/dev")):
        _mount(kind, folder)


def _mount_host() -> None:
    """Mounts the host's files at /host. A child passes the kernel's requests to the host."""
    connection = os.open("/dev/fuse", os.O_RDWR)
    _mount("fuse", "/host", f"fd={connection},rootmode=40000,user_id=0,group_id=0,allow_other")
    if os.fork() == 0:
        host = Mailbox(FILES)
        while True:
            if reply := host.ask(os.read(connection, 16384)):
                os.write(connection, reply)
    os.close(connection)


def _enter_root() -> None:
    # A full disk would look like a fault. So the memory runs out first, which ends the guest.
    room = "size=1000%,nr_inodes=0,mode=755"
    _mount("tmpfs", "/changes", room)
    for name in ("files", "files/etc", "work"):
        os.mkdir(f"/changes/{name}")
    for name, text in (("hosts", "127.0.0.1 localhost vm\n"), ("resolv.conf", "")):
        with open(f"/changes/files/etc/{name}", "w") as file:
            file.write(text)
    layers = "lowerdir=/host,upperdir=/changes/files,workdir=/changes/work"
    _mount("overlay", "/new", f"{layers},xino=off,metacopy=on")
    os.chdir("/new")
    _call("mount", b".", b"/", None, _MS_MOVE, None)
    os.chroot(".")
    _mount_devices()
    _mount("cgroup2", "/sys/fs/cgroup")
    _mount("devpts", "/dev/pts")
    _mount("tmpfs", "/dev/shm", f"{room},mode=1777")
    _mount("tmpfs", "/run", room)
    os.symlink("/proc/self/fd", "/dev/fd")
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        os.symlink(f"fd/{number}", f"/dev/{name}")


def main() -> None:
    """Runs until the harness exits. Then the kernel panics, which ends QEMU."""
    _mount_devices()
    seed_kernel(0)
    for name in MODULES:
        with open(f"/{name}", "rb") as file:
            module = file.read()
        _call("init_module", module, len(module), b"")
    _mount_host()
    modules, *command = Mailbox(HARNESS).ask(b"").split(b"\0")
    _enter_root()
    _mount("tmpfs", "/lib/modules")
    os.symlink(modules, f"/lib/modules/{os.uname().release}")
    # Each switch between processes is slow in QEMU. With more slack, timers wake them less often.
    _call("prctl", _SET_TIMER_SLACK, 1_000_000, 0, 0, 0)
    child = os.posix_spawn(command[0], command, {})
    while (ended := os.wait())[0] != child:
        pass
    if os.WIFSIGNALED(ended[1]):
        sys.exit(f"the harness got signal {os.WTERMSIG(ended[1])}")


if __name__ == "__main__":
    main()

"""The nodes as the agent knows them: their network, their files and their processes."""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from io import FileIO
from ipaddress import IPv6Interface, ip_address
from pathlib import Path
from typing import NamedTuple

from harness.agent import linux, ptrace
from harness.agent.enclosures import Enclosure
from harness.agent.netlink import Netlink, attributes

Link = tuple[str, str]
"""A directed link: (from node, to node).

If the sender is ``NODE:PORTS``, the link has only the packets from and to these ports. They are
written as in ``2380``, ``2379+2380`` or ``7000-7005``.
"""

CLIENTS = "clients"
"""The name that stands for all clients, as the source of a link."""

TRACERS: list[Callable[[int], bool]] = []
"""For each tracer of the agent, a function that says whether a signal has stopped a process."""
DISK_HELPERS: set[int] = set()
"""The processes that stop threads at the end of a sync (:mod:`harness.agent.disk.overlaps`)."""

# Constants of linux/netlink.h, linux/sock_diag.h and net/tcp_states.h.
_SOCK_DIAG, _BY_FAMILY, LISTEN = 4, 20, 10
# Constants of linux/rtnetlink.h and linux/if_addr.h.
_ROUTE, _GET_ADDRESS, _LOCAL = 0, 22, 2


@dataclass(frozen=True)
class Behaviour:
    """How a directed link treats packets. The default is a link without any fault.

    Attributes:
        delay_ns, jitter_ns: each packet is delayed by ``delay ± jitter``. On a link from
            :data:`CLIENTS`, so are the TCP packets in the opposite direction.
        loss, duplicate, reorder, corrupt: probabilities in 0..1.
        late_ns: the mean extra delay of a duplicate, and of a packet that is reordered.
        bytes_per_s: the rate limit. 0 means no limit.
        holds: whether packets wait, in order, until the agent releases them or ``holds`` becomes
            false.
        answers, answer_share, ports: on a link from :data:`CLIENTS`, what happens to which share of
            the answers from these ports (:mod:`harness.agent.network.answers`).
        calls: whether the packets are read (:mod:`harness.agent.network.calls`).
        awkward, awkward_share, turn_ns: on a link from :data:`CLIENTS`, what which share of the
            connections does, and for how long (:mod:`harness.agent.network.awkward`).
        cuts: whether all packets are dropped.
        gated: whether the packets pass a gate (:mod:`harness.agent.network.gates`).
    """

    delay_ns: int = 0
    jitter_ns: int = 0
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    late_ns: int = 0
    bytes_per_s: int = 0
    holds: bool = False
    answers: str = ""
    answer_share: float = 0.0
    ports: Collection[int] = ()
    calls: bool = False
    awkward: str = ""
    awkward_share: float = 0.0
    turn_ns: int = 0
    cuts: bool = False
    gated: bool = False


def node_of(end: str) -> str:
    """The node at an end of a link, without a port."""
    return end.partition(":")[0]


def ports_of(end: str) -> list[range]:
    """The ports at an end of a link. Empty if the link has all packets."""
    spans = [part.split("-") for part in end.partition(":")[2].split("+") if part]
    return [range(int(span[0]), int(span[-1]) + 1) for span in spans]


@dataclass(frozen=True)
class Machine:
    """A node, as the agent knows it.

    Attributes:
        node: its name.
        address: its IPv4 address in the network that all nodes share.
        netns: an open file descriptor of its network namespace.
        home: its home directory, as a path that the agent can open.
        init: the process ID of the container's first process, which keeps the container alive and
            is not the server. None if the node is only a network namespace, or if the container is
            external.
        external: whether the node is a container that the harness did not create. Its first process
            is then the server, which the agent neither starts nor ends.
        besides: its IPv4 addresses in further networks.
        find: finds the server's processes, if the node's network has other processes, too.
        shared: whether only the sockets of these processes are the server's.
        enclosure: the container, if the agent also sees the processes of the host.
        last_pids: the processes that the last search of the host has found in the container.
    """

    node: str
    address: str
    netns: int
    home: Path
    init: int | None = None
    external: bool = False
    besides: tuple[str, ...] = ()
    find: Callable[[], list[Process]] | None = None
    shared: bool = False
    enclosure: Enclosure | None = None
    last_pids: list[int] = field(default_factory=list, compare=False)


@dataclass(frozen=True)
class Process:
    """A living process.

    ``state`` is one of the letters that proc(5) lists. ``started`` is the start time, in clock
    ticks since the host booted. ``parent`` is the process ID of its parent.
    """

    pid: int
    state: str
    started: int
    parent: int = 0

    @property
    def stopped(self) -> bool:
        """Whether SIGSTOP has stopped it."""
        if self.state == "t" and DISK_HELPERS and _tracer_of(self.pid) in (0, *DISK_HELPERS):
            return False
        if self.state == "t" and TRACERS:  # A traced process also stops at each system call.
            return any(is_paused(self.pid) for is_paused in tuple(TRACERS))
        return self.state in "Tt"


def _tracer_of(pid: int) -> int:
    """0 if the process has no tracer any more."""
    try:
        return int(ptrace.status(pid, "TracerPid"))
    except OSError:
        return 0


def server_processes(machine: Machine) -> list[Process]:
    """All living processes of the node's server, the oldest first.

    These are the :func:`node_processes` except the container's init. A node with ``find`` uses that
    function instead.
    """
    if machine.find is not None:
        return machine.find()
    return [it for it in node_processes(machine) if it.pid != machine.init]


def node_processes(machine: Machine) -> list[Process]:
    """The living processes in the node's network namespace and its enclosure, the oldest first.

    Only root can leave a network namespace. So a process is found even if it has changed its parent
    or its session. A search of the host is slow, so it is left out if the known processes are all
    that a container has.
    """
    here, enclosure = os.fstat(machine.netns), machine.enclosure

    def is_inside(folder: str) -> bool:  # A run asks very often, and pathlib is slow.
        is_in_network = os.path.samestat(os.stat(f"{folder}/ns/net"), here)  # noqa: PTH116
        return is_in_network and (enclosure is None or enclosure.has(folder))

    if (count := _count_in_container(machine)) and count == len(machine.last_pids):
        known = _scan(is_inside, machine.last_pids, zombies=False)
        if len(known) == count:
            return known
    found = _scan(is_inside, _all_pids(), zombies=False)
    machine.last_pids[:] = [process.pid for process in found]
    return found


def _count_in_container(machine: Machine) -> int:
    """The number of processes in the /proc of a container that the harness has started, or 0."""
    if machine.init and machine.enclosure and machine.enclosure.pid_namespace:
        with suppress(OSError):
            return len(_all_pids(f"/proc/{machine.init}/root/proc"))
    return 0


def _all_pids(proc: str = "/proc") -> list[int]:
    return [int(name) for name in os.listdir(proc) if name.isdigit()]  # noqa: PTH208 (it is slow)


def find_processes(
    chosen: Callable[[Path], bool] = lambda _: True, *, zombies: bool = False
) -> list[Process]:
    """The living processes, the oldest first. ``chosen`` gets the folder of each one in /proc."""
    return _scan(lambda folder: chosen(Path(folder)), _all_pids(), zombies=zombies)


def _scan(chosen: Callable[[str], bool], pids: Iterable[int], *, zombies: bool) -> list[Process]:
    found = []
    for pid in pids:
        # A process may end in the meantime, or belong to the kernel.
        with suppress(OSError):
            if chosen(f"/proc/{pid}"):
                found.append(_read(pid))
    living = (it for it in found if zombies or it.state not in "ZX")
    return sorted(living, key=lambda process: (process.started, process.pid))


def open_files(pid: int) -> Iterator[tuple[Path, str]]:
    """The descriptors of a process in /proc, each with its target. Empty if they are hidden."""
    with suppress(OSError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(OSError):  # The process has closed it meanwhile.
                yield descriptor, str(descriptor.readlink())


def listening_ports(machine: Machine | None = None) -> list[int]:
    """The TCP ports on which processes listen in a node, or else in this namespace.

    IPv6 sockets are included, because servers in Go and Java accept IPv4 connections on them.
    """
    with linux.in_netns(machine.netns if machine else None):
        try:
            found = dump_sockets(socket.IPPROTO_TCP, 1 << LISTEN)
            return sorted({int.from_bytes(it[4:6], "big") for _, it in found})
        except OSError:  # the kernel has no sock_diag(7)
            return sorted({it.port for it in tcp_sockets(None) if it.state == LISTEN})


def dump_sockets(protocol: int, states: int, extensions: int = 0) -> Iterator[tuple[int, bytes]]:
    """The family and the ``inet_diag_msg`` of each socket in this namespace (sock_diag(7))."""
    with closing(Netlink(_SOCK_DIAG)) as netlink:
        for family in (socket.AF_INET, socket.AF_INET6):
            request = struct.pack("=BBBxI48x", family, protocol, extensions, states)
            yield from ((family, it) for it in netlink.dump(_BY_FAMILY, request))


class TcpSocket(NamedTuple):
    """A TCP socket of a node. ``source`` is the port of the other side."""

    host: str
    port: int
    source: int
    state: int
    inode: int


def tcp_sockets(netns: int | None) -> Iterator[TcpSocket]:
    """Reads /proc. This takes milliseconds, because the kernel searches all namespaces."""
    tables = [Path("/proc/thread-self/net", name) for name in ("tcp", "tcp6")]
    with linux.in_netns(netns):
        lines = [line for it in tables if it.exists() for line in it.read_text().splitlines()[1:]]
    for row in map(str.split, lines):
        (digits, port), source = row[1].split(":"), row[2].split(":")[1]
        words = [int(digits[at : at + 8], 16) for at in range(0, len(digits), 8)]
        address = ip_address(struct.pack(f"={len(words)}I", *words))
        host = str(getattr(address, "ipv4_mapped", None) or address)
        yield TcpSocket(host, int(port, 16), int(source, 16), int(row[3], 16), int(row[9]))


def socket_inodes(pids: Iterable[int]) -> set[int]:
    """The sockets that these processes have open."""
    targets = (it for pid in pids for _, it in open_files(pid))
    return {int(it[len("socket:[") : -1]) for it in targets if it.startswith("socket:[")}


def ipv4_addresses(netns: int) -> list[str]:
    """The IPv4 addresses in a network namespace, except those of the loopback network."""
    with linux.in_netns(netns), closing(Netlink(_ROUTE)) as netlink:
        answers = list(netlink.dump(_GET_ADDRESS, struct.pack("=B7x", socket.AF_INET)))
    found = (socket.inet_ntoa(dict(attributes(it[8:]))[_LOCAL]) for it in answers)
    return [it for it in found if not it.startswith("127.")]


def ipv6_addresses(machine: Machine) -> list[IPv6Interface]:
    """The node's current IPv6 addresses, including link-local ones but not the loopback address."""
    table = Path("/proc/thread-self/net/if_inet6")
    with linux.in_netns(machine.netns):
        rows = [line.split() for line in table.read_text().splitlines()] if table.exists() else []
    found = (IPv6Interface((int(row[0], 16), int(row[2], 16))) for row in rows)
    return sorted(it for it in found if not it.ip.is_loopback)


def remove_content(folder: Path, keep: Collection[str] = ()) -> int:
    """Removes everything in a folder except the entries named in ``keep``.

    Returns:
        The number of bytes removed.

    Raises:
        OSError: something could not be removed.
    """
    removed = 0
    for entry in list(os.scandir(folder)):
        if entry.name in keep:
            continue
        if entry.is_dir(follow_symlinks=False):
            removed += remove_content(Path(entry.path))
            Path(entry.path).rmdir()
        else:
            removed += entry.stat(follow_symlinks=False).st_size
            Path(entry.path).unlink()
    return removed


def start_time(pid: int) -> int | None:
    """When a process started, in clock ticks since the host booted. None if it does not exist."""
    try:
        process = _read(pid)
    except OSError:
        return None
    return None if process.state in "ZX" else process.started


def is_unchanged(process: Process) -> bool:
    """Whether the ID of a process still means this process."""
    try:
        return _read(process.pid).started == process.started
    except OSError:
        return False


def has_exited(process: Process) -> bool:
    """Whether all threads of a process have ended, and so have closed its descriptors."""
    try:
        fields = _fields(process.pid)
    except OSError:
        return True
    return int(fields[19]) != process.started or (fields[0] in b"ZX" and int(fields[17]) <= 1)


def _read(pid: int) -> Process:
    fields = _fields(pid)
    return Process(pid, fields[0].decode(), int(fields[19]), int(fields[1]))


def _fields(pid: int) -> list[bytes]:
    """The fields of proc_pid_stat(5), from the state on."""
    # The command name is in parentheses and may itself contain spaces and parentheses.
    with FileIO(f"/proc/{pid}/stat") as file:  # A run asks very often, and pathlib is slow.
        return file.readall().rpartition(b")")[2].split()

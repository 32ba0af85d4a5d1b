"""The nodes of a run, and what the harness can do to them: protocols that runtimes implement."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, runtime_checkable

if TYPE_CHECKING:
    import asyncio  # It loads slowly, and checking a file does not need it.

Link = tuple[str, str]
"""A directed link: (from node, to node)."""

CLIENTS = "clients"
"""The name that stands for all clients in a link from clients to a node."""


@dataclass(frozen=True, slots=True)
class Place:
    """The paths and addresses that a node's server uses. Targets build its command line from them.

    ``home`` is a directory of the node that survives restarts. A server must store its data in the
    folder ``data`` of this directory, because disk and power faults apply only to that folder.
    ``code`` holds the Python packages of the project. ``home`` and ``code`` are paths as the node
    sees them.
    """

    node: str
    addresses: Mapping[str, str]
    python: str
    code: str
    home: str


@dataclass(frozen=True, slots=True)
class ServerSpec:
    """The command of a node's server. Its output goes to ``log.txt`` in the node's home."""

    argv: tuple[str, ...]
    env: Mapping[str, str] = field(default_factory=dict)


def _silently(words: str) -> None:
    """Ignores progress messages."""


@dataclass(frozen=True, slots=True)
class Provision:
    """What a runtime has to build.

    Attributes:
        run_id: short, unique on this machine, and safe in names of networks, tables and containers.
        folder: the folder on this host that has the nodes' homes, as ``folder/<node>``.
        target, seed: the system under test and the seed of the run, for runtimes that need them.
        disks: whether disk and power faults must be possible.
        say: is called with a message for each automatic choice and each slow step, in the loop's
            thread.
        capabilities: what the run's faults need, such as ``partition``. None means anything.
    """

    run_id: str
    nodes: tuple[str, ...]
    folder: Path
    firewall: str = "auto"
    target: object = None
    seed: int = 0
    disks: bool = False
    say: Callable[[str], None] = _silently
    capabilities: frozenset[str] | None = None


@dataclass(frozen=True, slots=True)
class LinkBehaviour:
    """How a directed link treats packets. Delays are in nanoseconds, probabilities from 0 to 1.

    Attributes:
        loss: the probability that a packet is lost. TCP connections send lost packets again.
        drop, duplicate, reorder, corrupt: the probabilities that this happens to a whole message.
            The connection does not repair it. Runtimes that see packets instead of messages apply
            these probabilities to packets.
        late_ns: the mean additional delay of duplicated and reordered messages.
        bytes_per_s: the rate limit. 0 means no limit.
        holds: whether the link holds all messages back. They are delivered in order when this ends,
            or earlier by :meth:`HoldsPackets.let_go`.
        answers, answer_share: what happens to this share of the answers on a link from
            :data:`CLIENTS`: ``late`` (by ``late_ns``), ``lost`` or ``reset``. Such a link has no
            other behaviour, and needs the capability ``answers``.
    """

    delay_ns: int = 0
    jitter_ns: int = 0
    loss: float = 0.0
    drop: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    late_ns: int = 0
    bytes_per_s: int = 0
    holds: bool = False
    answers: str = ""
    answer_share: float = 0.0


@dataclass(frozen=True, slots=True)
class LinkCounts:
    """The number of packets on a directed link that :meth:`NetworkControl.shape` has affected.

    The counts begin at the start of the cluster. ``delayed`` packets had a delay or jitter, and
    ``limited`` packets waited because of the rate limit. ``held`` packets arrived while the link
    held all packets back. ``released`` is the number of held packets that were delivered later, and
    ``waited_ns`` is the sum of their waiting times. A link from :data:`CLIENTS` counts the answers
    that were ``delayed``, ``lost`` or ``reset``.
    """

    delayed: int = 0
    lost: int = 0
    duplicated: int = 0
    reordered: int = 0
    corrupted: int = 0
    limited: int = 0
    held: int = 0
    released: int = 0
    waited_ns: int = 0
    reset: int = 0


@dataclass(frozen=True, slots=True)
class ClockSkew:
    """How the clocks of a node differ from the true time.

    Attributes:
        offset_ns: the error of the wall clock, without the drift that ``rate`` causes.
        rate: the speed of both clocks. 1 is the correct speed.
        strobe_ns: how far the wall clock jumps back and forth. 0 means that it does not jump.
        strobe_period_ns: the time between these jumps.
        monotonic_rate: an additional factor for the speed of the monotonic clock. This clock never
            jumps.
    """

    offset_ns: int = 0
    rate: float = 1.0
    strobe_ns: int = 0
    strobe_period_ns: int = 0
    monotonic_rate: float = 1.0


@dataclass(frozen=True, slots=True)
class ProcessState:
    """The state of a node's server process.

    ``state`` is ``running``, ``stopped`` (by SIGSTOP) or ``gone`` (there is no process). ``pid`` is
    None if the server is gone. ``starts`` is the number of times that the server was started.
    ``exit_code`` is that of a server that is gone, if it is known. It can be a negated signal.
    """

    state: str
    pid: int | None
    starts: int
    exit_code: int | None = field(default=None, compare=False)


class NetworkControl(Protocol):
    """Cuts links between nodes, and changes how links treat packets.

    Each fault passes its id as ``owner``, and the requests of all owners apply together. If an
    owner calls :meth:`cut` again, the new cut replaces the owner's previous cut, and an empty one
    removes it. The same applies to :meth:`shape`. Links from clients are cut only if a request
    names :data:`CLIENTS`.
    """

    async def cut(
        self, owner: str, drops: Mapping[str, frozenset[str]], *, reject: bool = False
    ) -> None:
        """Drops packets in one or both directions.

        Args:
            drops: for each receiving node, the nodes (or :data:`CLIENTS`) whose packets are
                dropped.
            reject: whether the sender of a dropped TCP packet gets a reset. It gets none if another
                owner cuts the same link without ``reject``.
        """

    async def dropped(self) -> Mapping[Link, int]:
        """The number of packets that cuts have dropped since the start, by directed link."""

    async def shape(self, owner: str, links: Mapping[Link, LinkBehaviour]) -> None:
        """Changes how directed links treat packets.

        If several owners change the same link, all their changes apply together.
        """

    async def shaped(self) -> Mapping[Link, LinkCounts]:
        """The number of packets that :meth:`shape` has affected so far, by directed link."""

    async def probe(self, links: Sequence[Link], timeout_s: float = 0.3) -> Mapping[Link, bool]:
        """Sends a packet over each directed link. Returns whether it arrived.

        The packet is a datagram that the harness receives, not the node's server. It needs no
        answer, so the result is correct even if only the opposite direction is cut.
        """

    async def round_trip(self, link: Link, timeout_s: float = 2.0) -> int | None:
        """The round-trip time of a datagram in nanoseconds, or None if it did not come back."""


@runtime_checkable
class CountsTraffic(Protocol):
    """A :class:`NetworkControl` that can find out which nodes talk to each other."""

    async def traffic(self, seconds: float) -> Mapping[Link, int]:
        """Counts the packets on each directed link for some time. Cuts wait until then."""


@runtime_checkable
class SeesConnections(Protocol):
    """A :class:`NetworkControl` that sees the servers' sockets, and so notices NAT and proxies."""

    async def listening(self, node: str) -> list[tuple[str, int]]:
        """The addresses and TCP ports on which a node's server listens."""

    async def is_direct(self, links: Collection[Link], limit_s: float = 0) -> bool:
        """Whether the servers at both ends of one of the links talk to other nodes directly.

        Waits up to ``limit_s`` for evidence. The evidence of earlier calls counts, too.
        """

    async def detour(self, links: Collection[Link], within_s: float) -> str | None:
        """How data has bypassed one of these cut links in the last ``within_s``, or None."""


@runtime_checkable
class HoldsPackets(Protocol):
    """A :class:`NetworkControl` that can hold packets back and deliver them later."""

    async def let_go(self, link: Link, packets: int | None = None) -> None:
        """Delivers the first ``packets`` packets that a link holds, in order. None means all."""


@runtime_checkable
class TakesHeldMessages(Protocol):
    """A :class:`NetworkControl` that can lose held messages, or let later ones overtake them.

    Real systems see this if messages of an old connection arrive after those of a new one.
    """

    def take_held(self, link: Link) -> Sequence[Callable[[], bool]]:
        """Removes the messages that a link holds. Returns a function for each, the oldest first.

        The function delivers the message, and returns whether it arrived. A further call delivers a
        copy. Without a call, the message is lost.
        """


@runtime_checkable
class CutsBetweenMessages(Protocol):
    """A :class:`NetworkControl` that can isolate a node exactly between two of its messages."""

    async def cut_after(
        self, owner: str, nodes: Collection[str], messages: int, timeout_s: float
    ) -> str | None:
        """Isolates the leader after it has sent a number of messages.

        Waits until one of ``nodes`` is the leader and one other node has received ``messages``
        messages from it. Messages that were already on their way at the time of the call are
        included. The next message is not delivered, and the leader is isolated in both directions.

        Returns:
            The isolated node, or None if this did not happen in time. Then nothing was cut.
        """


class ProcessControl(Protocol):
    """Starts, stops and pauses the server process of each node.

    The node's address, disk and firewall rules stay when its server ends.
    """

    async def launch(self, node: str, spec: ServerSpec) -> None:
        """Starts a server for the first time. ``start`` uses the same command again."""

    async def start(self, node: str) -> None:
        """Starts the server, unless it is running."""

    async def kill(self, node: str) -> None:
        """Sends SIGKILL, and waits until the process is gone."""

    async def stop(self, node: str, timeout_s: float = 5.0) -> bool:
        """Sends SIGTERM, and SIGKILL after the timeout. True if SIGTERM was enough."""

    async def pause(self, node: str) -> None:
        """Sends SIGSTOP to all processes of the server."""

    async def resume(self, node: str) -> None:
        """Sends SIGCONT to all processes of the server."""

    async def state(self, node: str) -> ProcessState:
        """The state of the server, read from /proc."""


@runtime_checkable
class ExplainsExits(Protocol):
    """A :class:`ProcessControl` that can ask a supervisor, such as Kubernetes, about exits."""

    async def why_ended(self, node: str) -> str:
        """The supervisor's reason for an exit that has just happened. Empty if it gives none."""


@runtime_checkable
class Supervised(Protocol):
    """A :class:`ProcessControl` whose servers are restarted by another system, such as Kubernetes.

    That system decides when a server returns, and may end servers for its own reasons.

    Attributes:
        start_limit_s: the longest time for which ``start`` waits for the other system.
        keeps_down: whether a killed server stays down until ``start``.
    """

    start_limit_s: float
    keeps_down: bool

    async def await_restarts(self) -> None:
        """Waits until every server has been restarted that is down.

        Raises:
            EnvironmentFailure: a server did not return, or cannot be controlled any more.
        """

    async def disturbance(self) -> str | None:
        """What the other system did that can explain why servers do not serve, or None.

        Restarts before :meth:`await_restarts` returned do not count.
        """


@runtime_checkable
class PowerControl(Protocol):
    """A :class:`ProcessControl` that can simulate a power failure of a node."""

    async def power_off(self, node: str) -> int:
        """Simulates a power failure: ends the server and discards data that it had not synced.

        Like a real disk, the node may lose all, some or none of this data. The method first waits a
        short time for the server to begin a sync, so that the power fails during the sync. Returns
        the number of lost bytes.
        """


@runtime_checkable
class WipesData(Protocol):
    """A :class:`ProcessControl` that can delete all stored data of a node."""

    async def wipe(self, node: str, keep: Collection[str]) -> int:
        """Empties the home of a node whose server is not running.

        The server's log and the files in ``keep`` stay, because they belong to the harness. Returns
        the number of removed bytes.
        """


@runtime_checkable
class ChangesVersion(Protocol):
    """A :class:`ProcessControl` that can run another version of a server."""

    async def change_version(self, node: str, *, new: bool) -> str:
        """Restarts a server in the ``new`` version, or in the original one.

        The server keeps its data. Returns the name of the version.
        """


@dataclass(frozen=True, slots=True)
class DiskTrouble:
    """The faults of a disk. The default is a healthy disk.

    Attributes:
        slow_ns: added to the duration of each sync.
        full, read_only, broken: writes fail because the disk is full, because it is read-only, or
            with an input/output error.
        bytes_per_s: the highest rate for reads and writes. 0 means no limit.
        loses_sync: the next sync fails, and the data that it should save is lost. Later syncs
            succeed.
    """

    slow_ns: int = 0
    full: bool = False
    read_only: bool = False
    broken: bool = False
    bytes_per_s: int = 0
    loses_sync: bool = False


@dataclass(frozen=True, slots=True)
class DiskCounts:
    """How often the faults of a disk took effect since the start of the cluster.

    ``refused`` counts failed writes and syncs, ``slowed`` counts slow syncs, and ``limited`` counts
    requests that waited because of the rate limit.
    """

    refused: int = 0
    slowed: int = 0
    limited: int = 0


class DiskControl(Protocol):
    """Controls the disks that hold the data of the servers."""

    async def trouble(self, node: str, trouble: DiskTrouble) -> None:
        """Sets the faults of a disk. ``DiskTrouble()`` removes them."""

    async def counts(self, node: str) -> DiskCounts:
        """How often the faults of the node's disk took effect so far."""

    async def damage(self, node: str, how: str) -> str | None:
        """Damages the stored data of a server that is not running.

        Args:
            how: ``flip`` flips some bits. ``misdirect`` moves a block to another place in its file.
                ``truncate`` cuts a file short. ``torn`` fills the end of a file with zeros.

        Returns:
            Which place was damaged, or None if there is no data.
        """

    async def repair(self, node: str) -> None:
        """Restores the data that the latest damage changed.

        Does nothing if the damaged part of the file was overwritten since.
        """


@runtime_checkable
class StallsDisks(Protocol):
    """A :class:`DiskControl` that can stall a server between two of its file operations."""

    async def stall(self, node: str, chance: float, spared: Collection[str] = ()) -> str | None:
        """Lets the server stall before each change of a file with the probability ``chance``.

        A stalled server changes no more files, and must be killed. It does not stall at the points
        in ``spared``.

        Returns:
            The point at which the server has stalled, such as ``between create snap and remove
            snap``. None if it has not stalled. With a ``chance`` of 0, the disk forgets the point.
        """


@runtime_checkable
class HoldsSyncs(Protocol):
    """A :class:`DiskControl` that can keep syncs from ending."""

    async def hold_syncs(self, node: str, *, on: bool) -> None:
        """Holds all syncs of a disk, or lets them succeed. Those of a killed server are lost."""

    async def held_syncs(self, node: str) -> int:
        """How many syncs of a disk were held since its start."""


@runtime_checkable
class RemovesJitter(Protocol):
    """A :class:`Cluster` in which equal actions can take exactly the same time on all nodes."""

    def set_latency(self, constant_ns: int | None) -> None:
        """Gives all links this latency, and all syncs the same duration. None undoes this."""


@runtime_checkable
class HasDisks(Protocol):
    """A :class:`Cluster` that can inject faults into the disks of its nodes."""

    disks: DiskControl


@dataclass(frozen=True, slots=True)
class Limit:
    """How much of each resource a server may use. The default is no limit.

    Attributes:
        cpu: the number of processors. 0.1 is a tenth of one.
        memory: how many bytes the server may use in addition to those that it already uses.
        files: whether the server can open no more files than it has open now.
    """

    cpu: float | None = None
    memory: int | None = None
    files: bool = False


@dataclass(frozen=True, slots=True)
class Hits:
    """How often a server reached its limits since they were set.

    ``throttled`` counts periods of 100 ms in which the server had to wait for a processor.
    ``refused`` counts failed requests for memory. ``exhausted`` is the number of processes that
    cannot open another file now.
    """

    throttled: int = 0
    refused: int = 0
    exhausted: int = 0


class ResourceControl(Protocol):
    """Limits the resources of the servers."""

    async def limit(self, node: str, limit: Limit) -> None:
        """Limits what the server's current processes can use. ``Limit()`` removes the limit."""

    async def hits(self, node: str) -> Hits:
        """How often the server reached its limits. All zero if it has no limits."""


@runtime_checkable
class HasResources(Protocol):
    """A :class:`Cluster` that can limit its servers' processor time, memory and open files."""

    resources: ResourceControl


class ClockControl(Protocol):
    """Changes the clocks that the servers read. The clock of the host never changes."""

    async def skew(self, node: str, skew: ClockSkew) -> None:
        """Sets the skew of a node's clocks. ``ClockSkew()`` removes it.

        The server sees the change when it reads its clock next.
        """


class Cluster(Protocol):
    """The nodes of a run, and everything that controls them.

    The nodes exist only inside the context of :meth:`Runtime.provision`. They are removed
    completely when the context ends.
    """

    @property
    def runtime(self) -> str:
        """The name of the runtime."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the nodes."""

    @property
    def addresses(self) -> Mapping[str, str]:
        """The addresses at which the nodes reach each other, by name."""

    @property
    def network(self) -> NetworkControl:
        """Controls the links between the nodes."""

    @property
    def processes(self) -> ProcessControl:
        """Starts, stops and pauses the nodes' servers."""

    @property
    def clocks(self) -> ClockControl:
        """Skews the clocks that the servers read."""

    def place(self, node: str) -> Place:
        """The paths and addresses that the node's server uses."""

    def home(self, node: str) -> Path:
        """The path of the node's home on this host. It contains the node's logs and traces."""

    def address(self, node: str, port: int) -> tuple[str, int]:
        """The host and port at which any program on this machine reaches a port of a node.

        The connection is refused while no server listens. Can be called from any thread.

        Raises:
            EnvironmentFailure: programs on this machine cannot reach the port.
        """

    async def dial(
        self, node: str, port: int, timeout_s: float
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Opens a TCP connection to a node, as a client.

        Raises:
            OSError, TimeoutError: there was no connection, and nothing was sent.
        """


def client_loop(cluster: Cluster) -> asyncio.AbstractEventLoop | None:
    """The event loop that runs in the cluster's network. None if clients use the host's network.

    The threads and processes that this loop starts are in the cluster's network, too.
    """
    network = getattr(cluster, "client_network", None)
    return None if network is None else network.loop


class Runtime(Protocol):
    """A way to run nodes, such as Docker containers, network namespaces or a simulation."""

    name: str

    def missing(self) -> str | None:
        """Why this runtime does not work on this machine, and how to fix that. None if it works."""

    def lacks(self, capability: str) -> str | None:
        """Why a capability (``partition``, ``pause``, ``loss``, …) does not work, or None."""

    def provision(self, request: Provision) -> AbstractAsyncContextManager[Cluster]:
        """Builds the nodes, but does not start their servers.

        Raises:
            EnvironmentFailure: the nodes cannot be built. This is raised on entering the context.
        """

    def leftovers(self) -> Sequence[str]:
        """Describes what earlier runs did not remove from this machine, such as containers.

        Ignores active runs.
        """

    def clean(self) -> Sequence[str]:
        """Removes what :meth:`leftovers` describes, and returns the descriptions."""


@runtime_checkable
class HasImages(Protocol):
    """A :class:`Runtime` that keeps images between runs."""

    def old_images(self) -> Sequence[str]:
        """Describes the images that only other versions of the harness use."""

    def remove_old_images(self) -> Sequence[str]:
        """Removes these images unless they are in use. Describes those that it removed."""


def last_lines(cluster: Cluster, node: str, count: int = 5) -> list[str]:
    """The last lines of a node's log.

    Leaves out the lines of ``^`` and ``~`` with which Python underlines code in a traceback.
    """
    try:
        log = (cluster.home(node) / "log.txt").read_text(errors="replace")
    except OSError:
        return []
    return [line.strip() for line in log.splitlines() if line.strip(" ^~")][-count:]

"""The optional members of plug-ins, with their types and defaults.

A plug-in defines only the members that it needs, and does not have to inherit from these classes.
The harness reads a member like this: ``WorkloadTraits.of(workload).in_step``. An ability that has
no default is a protocol instead, such as :class:`~harness.core.protocols.HasLeader`.

Without ``probe``, the harness reads the key ``ready`` to see whether a node is ready. For this
read, it uses the first function in ``defines`` with ``changes=False`` and ``argument=False``.
"""

from __future__ import annotations

from collections.abc import (
    Awaitable,
    Callable,
    Collection,
    Coroutine,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from types import EllipsisType
from typing import Any, ClassVar, Protocol, Self

from harness.core.application import Application
from harness.core.capabilities.threads import ThreadControl
from harness.core.cluster import Cluster, Place, Provision, ServerSpec
from harness.core.cluster.services import Service
from harness.core.faults import FaultRecord, FaultSpec
from harness.core.findings import ViolationKind
from harness.core.nemeses.names import FaultName
from harness.core.nemeses.values import FaultValue
from harness.core.operations import Call, Completion, Function, Operation
from harness.core.promises import AUTO, Promises
from harness.core.protocols import Containers, Target
from harness.core.results.outline import Launch
from harness.core.results.settings import Settings
from harness.core.values import Value


class _Traits:
    _names: ClassVar[list[str]]

    def __init_subclass__(cls) -> None:
        cls._names = [name for name in vars(cls) if name[0] != "_"]

    @classmethod
    def of(cls, plugin: object) -> Self:
        """The traits that an object or a class has now, and the defaults of the others."""
        traits = cls()
        for name in cls._names:
            if hasattr(plugin, name):
                setattr(traits, name, getattr(plugin, name))
        return traits


class WorkloadTraits(_Traits):
    """The optional members of a workload."""

    optional: frozenset[str] = frozenset()
    """The functions that the workload leaves out if the clients lack them."""
    defines: Sequence[Function] = ()
    """The functions that are not built in."""
    probe: Call | EllipsisType | None = ...
    """A harmless call that shows whether a node serves.

    The default is the first read in ``defines`` without an argument. With None, the target chooses.
    """
    strong_faults: tuple[str, ...] = ()
    """The nemeses that ``--nemesis all`` uses more often on real nodes."""
    in_step = False
    """Whether all threads call at the same moments."""
    catch_up: CatchUp | None = None
    """Chooses the final reads instead of ``final``."""
    application: Application | None = None
    """The user's own operations, if the workload calls them."""
    last_writes: Callable[[], Iterator[Call]] | None = None
    """Takes a key away from the client threads. Returns any number of writes of this key.

    A workload needs it if a write can hide the loss of another one.
    """
    overwrite: Callable[[], Call] | None = None
    """Returns a write or a delete of one of a few keys, which the client threads do not use."""

    has_payloads = False
    """Whether its values are only labels, which ``--dataset large`` may replace by long texts."""
    fills = False
    """Whether ``--dataset large`` begins with a period of :meth:`filling_call` and no faults."""

    def filling_call(self) -> Call | None:
        """The next write that fills the store. None if there are no more."""

    def leave_keys(self) -> None:
        """Continues with new keys, because further writes could hide a loss."""

    def overtake(self, values: Collection[str]) -> None:
        """Changes the keys among these values next, because a call that contains them is held."""


class NemesisTraits(_Traits):
    """The optional members of a nemesis."""

    colour = "other"
    """The colour of its faults in the report, a name in ``reports/pages/palette.py``."""
    also_needs: tuple[str, ...] = ()
    """What the runtime must be able to do besides ``capability``."""
    by_name_on_real_nodes = False
    """Whether ``--nemesis all`` includes the nemesis only in a simulation."""
    least_nodes = 1
    """The smallest number of nodes for which the nemesis works. A variant may need more."""
    stories: Mapping[str, Any] = {}
    """The variants that are a classic scenario, each with its ``planner.Story``."""
    alone = False
    """Whether its faults share a period with others only if the load is too short."""
    needs_traffic = False
    """Whether the faults use :attr:`FaultContext.traffic` even if the target reports its leader."""
    link_variants: tuple[str, ...] = ()
    """The variants that obey a :attr:`FaultContext.aim` with two sides, the usual one first."""
    client_variant = ""
    """The variant that hits the links of clients. One parameter of its faults must name it."""
    only_default_services = False
    """Whether its faults would not fit the programs of other services, unless they are aimed."""
    loses_unsynced = False
    """Whether its faults lose unsynced data. A suite ends them for a system that never syncs."""
    sees_all_services = False
    """Whether its faults get the whole cluster, and obey :attr:`FaultContext.aim` themselves."""
    deletes_keys = False
    """Whether its faults may write nil, which clients then get as a delete."""
    takes: Mapping[str, FaultValue] = {}
    """The values that users can give its faults, by name. Every nemesis also takes ``for``."""

    def with_values(
        self, drawn: Mapping[str, Value], given: Mapping[str, Value]
    ) -> Mapping[str, Value]:
        """The parameters of a fault with the user's values. Raises UsageError if they conflict."""
        return {**drawn, **given}

    def names_of(self, spec: FaultSpec, record: FaultRecord) -> Iterable[FaultName]:  # noqa: ARG002
        """The faults, with values and aims, by which a script repeats one. Empty if it cannot."""
        return ()

    def added_trip_ms(self, spec: FaultSpec) -> int:  # noqa: ARG002
        """The most that a chosen delay adds to a round trip. With 0, ``for=run`` is refused."""
        return 0

    def variant_for_one_node(self, given: Mapping[str, Value]) -> str | None:
        """The variant that the user's values imply if the system has a single node."""

    def unfit_variant(self, target: Target, variant: str | None) -> str | None:
        """Why a variant does not work with a target. None if it works."""

    def fit_variants(self, target: Target) -> None:
        """Lets later plans choose only among the variants that suit a target."""

    def fit_promises(self, promises: Promises) -> None:
        """Lets later plans use the faults that a system survives only if it promises so."""

    def fit_parts(self, refusal: Callable[[str], str | None]) -> None:
        """Lets later plans use only the parts that work. ``refusal`` takes a fault's name."""

    def needs_of(self, spec: FaultSpec) -> Iterable[str]:  # noqa: ARG002
        """What the runtime must provide for the parts of a planned fault."""
        return ()


class FaultTraits(_Traits):
    """The optional members of a fault."""

    proof_s = 0.0
    """The time that ``prove`` takes. With ``for=``, the proof begins this much earlier."""
    method = ""
    """The operator's method that the fault calls. If it has worked, it must work at the end."""
    again: Callable[[tuple[str, ...]], Any] | None = None
    """Makes a plain fault with this method, given an order of the nodes."""


class TargetTraits(_Traits):
    """The optional members of a target."""

    library = ""
    """The Python module that the client needs, if any."""
    package = ""
    """The name with which pip installs ``library``, if it differs."""
    takes_isolation = False
    """Whether the client learns the level that ``--isolation`` asks for."""
    short_keys = False
    """Whether transactions should have periods in which they meet mostly on new keys."""
    value_type: type = int
    """The type of the values that clients take. With str or bytes, values can be large."""
    inherits_environment = False
    """Whether the servers are the user's programs. Known programs inherit variables too."""
    takes_flags = False
    """Whether the command of its servers gets the arguments of ``--server-flags``."""
    operator_actions: Operator | None = None
    """Changes members and leaders, unless the target implements these protocols itself."""
    upgraded_server: Callable[[Place], ServerSpec] | None = None
    """Gives the command that starts a node in another version of the server."""
    client_settings: Callable[[Cluster], Awaitable[Settings]] | None = None
    """Asks the client or the system for settings. The caller handles time-outs and exceptions."""
    failover = AUTO
    """The value of ``--failover`` for the target's own servers, unless the user sets it."""
    copies = AUTO
    """Likewise for ``--copies``. It does not switch the count on."""
    after_disk_error = AUTO
    """Likewise for ``--after-disk-error``."""
    key_mark = ""
    """The digits that the run adds to each key. The harness sets this."""

    def reseed(self, seed: int) -> None:
        """Gives later clients another seed, because runs can share a set-up."""

    def forget_set_up(self, forget: bool = True) -> None:
        """Lets the next ``await_ready`` repeat the set-up, because a disk is in an earlier state.

        With False, the set-up counts as done again.
        """


class RuntimeTraits(_Traits):
    """The optional members of a runtime."""

    find_services: Callable[[Containers, tuple[str, ...], bool], tuple[Service, ...]] | None = None
    """Groups the wanted containers, or all. Unless the flag is set, one cluster gives no group."""

    def use_shaper(self, shaper: str) -> None:
        """Gets the value of ``--shaper``, on which the answers of ``lacks`` may depend."""

    def lacks_data(self, containers: Containers, wanted: tuple[str, ...]) -> str | None:  # noqa: ARG002
        """Why disk faults are not possible in the user's containers. None if they are.

        ``wanted`` has the nodes that the user chose, if any.

        Raises:
            UsageError: a folder that the user named cannot be used.
        """
        return "disk faults are not possible on other machines"

    def places(self, request: Provision) -> Sequence[Place]:
        """The places that the nodes would get. Texts in angle brackets stand for unknown values."""
        addresses = {node: f"<{node}>" for node in request.nodes}
        return [
            Place(node, addresses, "<python>", "<code>", "<home>", shared="<shared>")
            for node in request.nodes
        ]

    def launches(self, containers: Containers, nodes: tuple[str, ...]) -> Mapping[str, Launch]:  # noqa: ARG002
        """How the user's containers would start, as far as this is known."""
        return {}


class ClusterTraits(_Traits):
    """The optional members of the clusters that a runtime makes."""

    watches: Callable[[], Iterable[Coroutine[Any, Any, None]]] | None = None
    """Gives coroutines that run beside the cluster. One ends the run with an EnvironmentFailure."""
    threads: ThreadControl | None = None
    """Holds threads of the servers, if the runtime has the capability ``threads``."""
    bound_addresses: Callable[[], Awaitable[Mapping[str, Sequence[tuple[str, int]]]]] | None = None
    """Gives the open TCP and UDP addresses of each server, if ``--localhost`` is possible."""

    def end_set_up(self) -> None:
        """Is called when the services are ready. From then on, the nodes stay the same."""

    def status_delay_s(self) -> float:
        """How much longer a status may take now, because faults delay the clients."""
        return 0.0

    def wall_offset_ns(self, node: str) -> int:  # noqa: ARG002
        """How far the wall clock of the node's machine is ahead of the harness's now."""
        return 0


class ClientTraits(_Traits):
    """The optional members of the clients that a target makes."""

    async def await_started(self) -> None:
        """Waits until the client can send at once, so that its start is not part of a call."""


class CheckerTraits(_Traits):
    """The optional members of a check."""

    description = ""
    """What the check expects of the system, for reports."""
    findings: Iterable[ViolationKind] = ()
    """The kinds of violations that it reports."""


class CatchUp(Protocol):
    """Chooses final reads that depend on earlier answers, such as the pages of a log."""

    def begin(self, operations: Iterable[Operation]) -> None:
        """Gets the operations of the load."""

    def missing(self) -> Sequence[tuple[str, Call]]:
        """The next calls, each with its node. Empty if everything was read."""

    def answered(self, node: str, call: Call, done: Completion) -> bool:
        """Gets the end of a call. Returns whether it has brought the end nearer."""


class Operator(Protocol):
    """Carries out actions on a system whose rules the harness does not know.

    So a refused action is a violation only if it has worked before, and no node loses its data
    while it is a member.

    Attributes:
        named: the actions that only ``--nemesis action`` calls.
        rejoins_empty: whether a removed node returns with an empty disk.
        last_error: says which call has failed last, and why.
    """

    named: tuple[str, ...]
    rejoins_empty: bool
    last_error: str

    def lacks(self, *actions: str) -> str | None:
        """Why these actions cannot be called, and what to do. None if they can."""

    def rejoining(self, place: Place) -> ServerSpec:
        """The command of a node that returns with an empty disk. It may contain ``{command}``."""

    def has_called(self, action: str) -> bool:
        """Whether this run has called an action, with any outcome."""

    async def unfinished(self, action: str) -> str:
        """Waits for the calls of an action. Describes one that exceeded its time limit, if any."""

    async def act(self, cluster: Cluster, action: str, node: str, timeout_s: float) -> object:
        """Calls an action without arguments at a node, and returns its result.

        Raises:
            NodeFailure: the action did not report its success in time.
        """

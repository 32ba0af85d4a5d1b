"""What suites and searches may choose for a system, and what the user could add to get more."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any, cast

from harness.core.errors import HarnessError
from harness.core.features import sql_databases
from harness.core.isolation import READ_COMMITTED, SNAPSHOT_ISOLATION
from harness.core.modes import mode_asked_by, mode_of
from harness.core.plan import RunSpec
from harness.core.protocols import HasFunctions, HasLeader
from harness.core.traits import NemesisTraits, WorkloadTraits
from harness.core.transactions import CLOSED_PREDICATE, LIST_APPEND, SELECT, TRANSACTION_MODELS
from harness.nemesis.rounds.base import Steering
from harness.runs.plan import plugins
from harness.runs.plan.all_faults import has_cluster, suits_services, why_left_out
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.system import ClientKind, System
from harness.runs.plan.workload import make_workload
from harness.target.adapters.custom.command_line import can_find_peers
from harness.target.adapters.custom.steps import mentions_step
from harness.target.adapters.custom.user_client import method_names

WEIGHTS = {
    **dict.fromkeys((LIST_APPEND, "append", "set", "log", "job-queue", "register", "watch"), 3),
    **dict.fromkeys(("closed-predicate", "rw-register", "watch-latest", "watch-progress"), 2),
    **dict.fromkeys(("bank", "counter", "lease", "unique-ids", "cas-register"), 1),
}
"""The workloads in the order of their first turns, each with its share of the runs."""
STRICTER = {
    "queue": ("job-queue", "the queue promises order and single delivery"),
    "lock": ("lease", "locks never expire"),
    "rw-register": (LIST_APPEND, 'transaction() has the step "w"'),
    "closed-predicate": (LIST_APPEND, 'transaction() has the steps "w", "insert" and "rp"'),
}
"""Workloads that call the same methods as another one, but demand more. Mostly, only the user
knows whether they fit."""
SIZES = (3, 1, 5)
WALK = "walk"
_OPTIONAL = (
    "action",
    "upgrade",
    "split-vote",
    "uncommitted-tail",
    "failed-transfer",
    "concurrent-reconfig",
)
"""Faults without advice, because few systems can have them, or another fault needs the same."""
_OF_STORES = ("membership", "transfer", "snapshot")
"""Faults with advice only if the system has a leader, or is a library."""


def unless_given(spec: RunSpec, **values: Any) -> RunSpec:
    """A copy of the spec with these values, except for the options that the user has set."""
    return replace(spec, **{name: values[name] for name in values if name not in spec.given})


def has_fixed_nodes(spec: RunSpec, system: System) -> bool:
    """Whether the user or the system decides the number of nodes."""
    has_timeout_per_node = len(spec.election_timeout_ms) > 2  # Two values are a range.
    if "nodes" in spec.given or spec.is_embedded or has_timeout_per_node or spec.services:
        return True
    return system.finds_nodes or system.servers.outlive_run or spec.is_remote


def stands_alone(spec: RunSpec, system: System) -> bool:
    """Whether several servers would be unrelated, so that their answers must disagree."""
    is_joined = can_find_peers(spec.server) or hasattr(system.caller, "set_up_cluster")
    return bool(spec.server) and not (is_joined or has_fixed_nodes(spec, system))


def fits_client(workload: str, system: System) -> bool:
    """Whether a client that has the functions of a workload also makes its promise."""
    match system.client:
        case ClientKind.SQL:  # The others need linearizability, which no level promises.
            return workload in TRANSACTION_MODELS
        case ClientKind.CLASS if workload == CLOSED_PREDICATE:  # No other workload has this step.
            return mentions_step(cast(type, system.caller), SELECT)
        case ClientKind.CLASS if workload == "watch":  # A listener may give only the latest value.
            return hasattr(system.caller, "watch")
        case ClientKind.CLASS:
            return workload not in STRICTER
    return system.client is ClientKind.BUILT_IN  # A program does not list its functions.


def fitting_systems(spec: RunSpec) -> Iterator[tuple[str, System]]:
    """Yields each workload that fits, with the system as this workload sees it."""
    if "workload" in spec.given:
        return
    plugins.with_plugins(spec)
    for name in dict.fromkeys((*WEIGHTS, *plugins.found("workloads"))):
        with suppress(HarnessError):
            system = System(replace(spec, workload=name))
            if fits_client(name, system):
                workload = make_workload(system.spec, system.target)
                if system.can_run(workload):
                    system.checks(workload)
                    yield name, system


class SearchSpace:
    """The choices that the user's options leave open. The first of each list is the usual one.

    Raises:
        HarnessError: the options are wrong, or no workload fits.
    """

    def __init__(self, spec: RunSpec) -> None:
        self.spec = spec
        systems = dict(fitting_systems(spec))
        self.system = next(iter(systems.values()), None) or System(spec)
        self.workloads = [*systems] or [spec.workload]
        self.levels = self._levels()
        self._found = self.system.with_nodes()
        self.services = self._found.services
        self.has_cluster = has_cluster(self._found, self.system)
        self.sizes = self._sizes()
        target = self.system.target
        self.deletes = isinstance(target, HasFunctions) and "delete" in target.functions
        # Consent to a suite on servers that are in use must not grow into consent to all faults.
        in_use = spec.is_remote or self.system.servers.outlive_run
        self.chooses_faults = "all" in spec.nemeses or not ("nemeses" in spec.given or in_use)
        is_cluster = self.chooses_faults and self.has_cluster and self.sizes[0] >= 3
        usual = replace(spec, nodes=self.sizes[0])
        # Every run would also have upgrades, which cut a walk into short pieces.
        self.walks = is_cluster and not spec.upgrade and self.allows(WALK, usual)

    def size_for(self, wanted: int) -> int:
        """This number of nodes if the system can have it, and else the usual one."""
        return wanted if wanted in self.sizes else self.sizes[0]

    def allows(self, fault: str, spec: RunSpec) -> bool:
        """Whether a run with these options can have a fault."""
        if not mode_asked_by(fault).tests_workload:  # Such a run is only worth it as a search.
            alone = replace(self.with_nodes(spec), nemeses=(fault,))
            lacks_data = spec.server and "{data}" not in spec.server
            if lacks_data or spec.upgrade or not mode_of(alone).restores_disks:
                return False
        return not self.system.refusal(fault) and can_plan(self.with_nodes(spec), (fault,))

    def with_nodes(self, spec: RunSpec) -> RunSpec:
        """Adds the names of the nodes and services, without which no aim can be planned."""
        return replace(spec, names=self._found.names, services=self.services)

    def has_large_data(self, workload: str) -> bool:
        """Whether ``--dataset large`` would change a run. Servers that are in use are spared."""
        system = self.system
        if system.simulated or system.application or self.spec.is_remote:
            return False
        has_payloads = WorkloadTraits.of(plugins.workload(workload)).has_payloads
        return not system.servers.outlive_run and (has_payloads or system.client is ClientKind.SQL)

    def _levels(self) -> list[str]:
        """The isolation levels to test: the default, snapshot isolation and read committed.

        A repeatable read that is not snapshot isolation is left out, because vendors dispute it.
        """
        spec = self.spec
        is_open = not {"isolation", "promise"} & {*spec.given}
        if not (spec.sql and is_open and self.workloads[0] in TRANSACTION_MODELS):
            return [spec.isolation]
        dialect = sql_databases().dialect(spec.sql)
        found = [dialect.default_level]
        for promise in (SNAPSHOT_ISOLATION, READ_COMMITTED):
            if promise != dialect.promise(dialect.default_level):
                fitting = [level for level in dialect.levels if dialect.promise(level) == promise]
                found += fitting[:1]
        return found

    def _sizes(self) -> list[int]:
        """The numbers of nodes to test: a fixed one, or those that allow the named faults."""
        spec, system = self.spec, self.system
        if has_fixed_nodes(spec, system):
            return [len(self._found.node_names)]
        named = tuple(name for name in spec.nemeses if name != "all" and "nemeses" in spec.given)
        enough = [size for size in SIZES if can_plan(replace(spec, nodes=size), named)]
        if stands_alone(spec, system):
            return [1]
        return enough or [spec.nodes]

    def hints(self) -> Iterator[str]:
        """Yields what cannot be tested, each with what it needs."""
        system = self.system
        needs = defaultdict[str, list[str]](list)
        if stands_alone(self.spec, system):
            needs["put {peers:PORT} in the command, or pass --nodes"].append("more nodes")
        if not self.chooses_faults and not system.refusal("kill"):
            needs["pass --nemesis all"].append("other faults")
        elif system.refusal("kill"):
            needs["they need servers from --server or --compose"].append("faults")
        else:
            for name, need in self._refused_faults():
                needs[need].append(name)
        for name, need in self._other_workloads():
            needs[need].append(name)
        yield from (f"{', '.join(names)}: {need}" for need, names in needs.items())

    def _refused_faults(self) -> Iterator[tuple[str, str]]:
        """Yields each fault that would suit the system but is refused, with the reason."""
        system = self.system
        largest = replace(system.spec, nodes=max(self.sizes))
        is_store = isinstance(system.target, HasLeader) or self.spec.embedded
        without_advice = {*_OPTIONAL, *(() if is_store else _OF_STORES)}
        for name in sorted(plugins.found("nemeses").keys() - without_advice):
            nemesis = plugins.nemesis(name)
            fits = NemesisTraits.of(nemesis).least_nodes <= largest.nodes
            fits &= not (system.application and isinstance(nemesis, Steering))
            fits &= suits_services(name, self._found, system)
            if fits and system.refusal(name) and (why := why_left_out(name, largest, system)):
                yield name, why

    def _other_workloads(self) -> Iterator[tuple[str, str]]:
        """Yields each workload that the user could add, with what the user has to do for it."""
        system = self.system
        if "workload" in self.spec.given:
            return
        if system.client in (ClientKind.PROGRAM, ClientKind.MAELSTROM):
            yield "other workloads", "set workload, because a program does not list its operations"
        if system.client is not ClientKind.CLASS:
            return
        for name, (weaker, condition) in STRICTER.items():
            if weaker in self.workloads and name not in self.workloads:
                yield f"workload {name}", f"name it if {condition}"
        for name, weight in WEIGHTS.items():
            if name in self.workloads or name in STRICTER:
                continue
            kind = plugins.workload(name)
            functions = kind.functions - {*WorkloadTraits.of(kind).optional, "listen"}
            lacking = [
                spellings[0]
                for spellings in map(method_names, sorted(functions))
                if not any(hasattr(system.caller, method) for method in spellings)
            ]
            has_some_methods = len(lacking) < len(functions)
            is_important = weight == max(WEIGHTS.values())
            if lacking and has_some_methods and is_important:
                yield f"workload {name}", f"give the client {'() and '.join(lacking)}()"

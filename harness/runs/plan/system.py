"""The system under test, resolved from the options, and what it can do.

Refusals, ``--nemesis all``, swarm, guided search, ``harness doctor`` and ``docs/features.md`` all
ask :class:`System`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum, auto
from functools import cached_property, partial
from typing import Any, cast

from harness.checker.checks.availability import AvailabilityCheck
from harness.checker.checks.critical_errors import CriticalErrors
from harness.checker.checks.registry import TRACED, checks_for_promise
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.without_quorum import QuorumCheck
from harness.core.aims import NEEDS_DISKS
from harness.core.application import is_application
from harness.core.capabilities.process_clocks import PROCESS_CLOCKS
from harness.core.capabilities.remote import OnOtherMachines
from harness.core.capabilities.threads import THREADS
from harness.core.cluster import Runtime
from harness.core.cluster.services import Service, tested_disks
from harness.core.errors import EnvironmentFailure, HarnessError, UsageError
from harness.core.features import sql_databases
from harness.core.fresh_names import UNCHANGED, FreshNames
from harness.core.modes import mode_asked_by
from harness.core.nemeses.names import parse_fault
from harness.core.nemesis_values import needed_by_values
from harness.core.operations import Call
from harness.core.operators import operator_of
from harness.core.plan import REFERENCE, VM, RunSpec
from harness.core.protocols import (
    AcceptsExternalContainers,
    Containers,
    ExplainsNodes,
    ExternalContainers,
    HasChoices,
    HasClockFile,
    HasTrace,
    NeedsMajority,
    ReportsRevision,
    Target,
    TargetOptions,
    Workload,
    capability_of,
)
from harness.core.simulation import OwnsEventLoop, Simulable
from harness.core.traits import NemesisTraits, RuntimeTraits, TargetTraits, WorkloadTraits
from harness.core.verdict import LINEARIZABLE
from harness.engine.clients.moving_nodes import FollowingClient
from harness.engine.clients.worker import MakeClient
from harness.runs.plan import plugins
from harness.runs.plan.conflicts import Conflict
from harness.runs.plan.fresh_keys import with_fresh_keys
from harness.runs.plan.hosting import Hosting, Servers
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.requirements import Picked, as_asked, check_programs, pick_runtime
from harness.runs.plan.services import service_notes, with_services
from harness.runs.plan.system_name import stable_name, system_name
from harness.runs.plan.transaction_options import check_isolation, isolation_notes, levels
from harness.runs.plan.workload import make_workload
from harness.runtime.unmanaged import NEEDS_NODES, Unmanaged
from harness.target.adapters.custom.application import client_class
from harness.target.adapters.custom.command_line import ANY_PLACE, expand_flags
from harness.target.adapters.custom.program_rules import with_rules
from harness.target.adapters.custom.target import CustomTarget
from harness.target.adapters.custom.user_client import is_sql_client
from harness.target.adapters.embedded.proxy import embedded
from harness.workloads.definitions import probe_of


class ClientKind(Enum):
    """What calls the system."""

    BUILT_IN = auto()
    """The target's own client."""
    CLASS = auto()
    PROGRAM = auto()
    SQL = auto()
    """The harness's SQL, over a URL or over the connections of a class."""
    MAELSTROM = auto()


class System(Hosting):
    """A system's place, servers and client. It serves one run, because its target keeps state.

    Attributes:
        spec: the options, with all that follows from them without a look at a machine.
        caller: the class or the command of ``--client``, or an empty text.
        callable: the same, or the proxy of an embedded class.
        application: the user's own operations, if they are the workload.
        names: what the keys of all calls become.
    """

    def __init__(self, spec: RunSpec, names: FreshNames | None = None) -> None:
        """Connects to nothing, so that a wrong option is reported before what a machine lacks.

        ``names`` are those of the original, if this is a copy in another process.

        Raises:
            UsageError: an unknown name, or options that do not fit each other.
        """
        super().__init__(spec)
        workload = plugins.workload(spec.workload)  # The client may have its new functions.
        app = self.application = WorkloadTraits.of(workload).application
        is_own_client = spec.client == spec.workload
        self.caller = app.kind if app and is_own_client else plugins.client(spec.client)
        self.client = self._client()
        self._own_caller = self.caller
        if app and self.client is ClientKind.CLASS:
            self.caller = client_class(app, cast(type, self.caller))
        model = getattr(workload, "model", None)
        spec = replace(self.spec, **self._implied(model))
        self.names = names or self._names(workload)
        self._new_target = partial(self._target, spec, model, probe_of(workload))
        self.target = self._new_target()
        self.spec = replace(spec, target=self.target.name, stable_name=stable_name(spec))
        self._workloads: dict[str, list[str]] = {}

    def _client(self) -> ClientKind:
        """Decides what calls the system. Raises UsageError if a client or a server is missing."""
        spec = self.spec
        has_servers = self.servers is not Servers.BUILT_IN
        if self.application and (spec.maelstrom or not has_servers) and not self.remote:
            raise UsageError(
                f"{self.application.name} has no system to call. Pass --sql, --server or "
                "--compose, or --runtime none if the system already runs."
            )
        if spec.maelstrom:
            return ClientKind.MAELSTROM
        if not (spec.client or spec.sql):
            if has_servers and spec.target == REFERENCE:
                raise UsageError(
                    "No client given. Pass --client FILE.py (`harness new client NAME` writes "
                    "one), --sql URL, or use the client of a known system, such as --target etcd."
                )
            return ClientKind.BUILT_IN
        if not has_servers:
            raise UsageError(
                "No server given. Pass --unit, --pid-file, --containers or --server."
                if self.remote
                else f"No system given. {NEEDS_NODES} together with --client."
            )
        only_connects = is_sql_client(self.caller) and not is_application(self.caller)
        if spec.sql or (spec.workload and only_connects):
            return ClientKind.SQL
        return ClientKind.CLASS if isinstance(self.caller, type) else ClientKind.PROGRAM

    def _implied(self, model: str | None) -> dict[str, Any]:
        """The options that follow from the servers and the client."""
        spec = self.spec
        found: dict[str, Any] = levels(spec, model, is_sql=self.client is ClientKind.SQL)
        if self.servers is Servers.UNMANAGED:
            found |= {"runtime": Unmanaged.name, "nodes": len(spec.names) or 1}
        if spec.is_embedded and spec.runtime == "auto":
            found["runtime"] = "netns"
        if self.client is ClientKind.MAELSTROM:
            # These are Maelstrom's names for nodes and for registers.
            found["names"] = spec.names or tuple(f"n{number}" for number in range(spec.nodes))
            found["workload"] = "lin-kv" if spec.workload == "register" else spec.workload
            found["target"] = found["runtime"] = "maelstrom"
        return found

    def _names(self, workload: object) -> FreshNames:
        """Decides which keys the system gets for those of the workload.

        Keys stay as they are only if no data of the user can be in their place.
        """
        if self.client is ClientKind.SQL and not self.application:
            return UNCHANGED  # The tables are those of the harness.
        if self.keeps_data:
            return FreshNames.draw()
        if self.servers is Servers.BUILT_IN or self.client is ClientKind.MAELSTROM:
            return UNCHANGED
        # The user's own workload may also put its keys into values, which would not change.
        is_chosen = self.spec.plain_keys or (workload is not None and not _is_ours(workload))
        # Such servers begin with empty folders, and their clients reach no other ones.
        is_empty = "{data}" in self.spec.server and not (self.remote or self.spec.host_network)
        if (is_chosen or is_empty) and not self.servers.are_external:
            return UNCHANGED
        # A replay needs the same keys for stored files, and to reach the same shards.
        return FreshNames.draw(self.spec.seed)

    def _target(self, spec: RunSpec, model: str | None, probe: Call | None) -> Target:
        """Creates a target. Raises UsageError if it does not use one of the given options."""
        name = "custom" if self.caller else spec.target
        kind: Any
        is_sql = self.client is ClientKind.SQL
        if is_sql:
            kind = sql_databases().target_class(for_application=bool(self.application))
        else:
            kind = plugins.load("targets", name)
        # A plug-in may have seeded bugs of its own.
        if "bugs" in spec.given and spec.bugs and name != REFERENCE and _is_ours(kind):
            raise Conflict.of(
                "target", "bugs", f"conflict, because target {name} has no seeded bugs"
            )
        options = TargetOptions(
            bugs=spec.bugs,
            election_timeout_ms=spec.election_timeout_ms,
            seed=spec.seed,
            choices=made_choices(spec, kind.choices if isinstance(kind, HasChoices) else {}),
            name=system_name(spec),
            client=self.caller,
            server=spec.server or spec.maelstrom,
            workload=spec.workload,
            host_network=spec.host_network,
            model=model,
            probe=probe,
            sql=spec.sql,
            sql_replica=spec.sql_replica,
            sql_variety=spec.sql_variety,
            isolation=spec.isolation,
            promise=spec.promise,
            txn_pause_ms=spec.txn_pause_ms,
            operation_timeout_s=spec.operation_timeout_s,
            actions=spec.actions,
            rejoin=spec.rejoin,
            upgrade=spec.upgrade,
            external=bool(self.remote) or self.servers.are_external,
            outlives_run=self.servers.outlive_run,
            application=self.application,
            client_processes=min(spec.client_processes, spec.concurrency),
            entry=spec.entry,
            dataset=spec.dataset,
            restores_disks=self._restores_disks,
            server_flags=spec.server_flags,
            names=self.names,
            longest_recovery_s=spec.patience * spec.recovery_timeout_s,
        )
        if spec.is_embedded:
            options = embedded(options, self._own_caller, is_sql=is_sql)
        self.callable = options.client
        target: Target = kind(options)
        self._route_calls(target)
        if spec.services:
            cast(CustomTarget, target).node_services = spec.services
        check_isolation(spec, target, model, is_sql=is_sql)
        takes_flags = TargetTraits.of(target).takes_flags and self.servers is Servers.BUILT_IN
        if expand_flags(spec.server_flags, ANY_PLACE) and not takes_flags:
            raise UsageError(
                f"The servers of {target.name} take no --server-flags. Set environment variables, "
                "or pass the whole command as --server."
            )
        if (spec.actions or spec.rejoin) and not operator_of(target):
            flag = "--actions" if spec.actions else "--rejoin"
            raise UsageError(f"Target {name} does not use {flag}. Remove it, or pass --client.")
        if self.servers.are_external:  # Runtimes and plug-ins ask for ExternalContainers.
            names = () if self.remote else spec.containers
            cast(ExternalContainers, target).containers = Containers(
                compose=spec.compose,
                names=names,
                upgrade=spec.upgrade,
                data=spec.data,
                share=spec.share,
            )
        return target

    def _route_calls(self, target: Any) -> None:
        """Replaces the method ``client``, so that the target's own probes get fresh names too."""
        if self.application and self.application.rules and self.client is ClientKind.PROGRAM:
            target.client = with_rules(target.client, self.application)
        if self.names != UNCHANGED:
            target.client = with_fresh_keys(target.client, self.names)
            target.key_mark = self.names.mark

    @property
    def _restores_disks(self) -> bool:
        is_searched = self.spec.is_embedded or any(
            mode_asked_by(fault).restores_disks for fault in self.spec.nemeses
        )
        return is_searched and not self.servers.outlive_run

    @property
    def promise(self) -> str:
        """What the system promises, in words. Empty if only the user knows it."""
        return "" if self.caller or self.urls else self.target.promise

    @property
    def keeps_data(self) -> bool:
        """Whether the system may hold the data of an earlier run with the same seed."""
        return (self.servers.are_external or self.servers.outlive_run) and not self._restores_disks

    def wrapped(self, make: MakeClient) -> MakeClient:
        """Lets a target's clients follow their nodes, if these can change their addresses."""
        return partial(FollowingClient, make) if self.servers.are_external else make

    # -- runtime and nodes ----------------------------------------------------------------------

    @cached_property
    def picked(self) -> Picked:
        """The choice of the runtime, which may not work here."""
        return (
            as_asked(self.remote) if self.remote else pick_runtime(self.spec.runtime, self.target)
        )

    @property
    def runtime(self) -> Runtime:
        """The runtime. Raises EnvironmentFailure if it does not work here."""
        self.picked.require()
        RuntimeTraits.of(self.picked.runtime).use_shaper(self.spec.shaper)
        return self.picked.runtime

    @cached_property
    def simulated(self) -> bool:
        """Whether the nodes are simulated."""
        return isinstance(self.picked.runtime, OwnsEventLoop)

    @property
    def finds_nodes(self) -> bool:
        """Whether the nodes are the user's machines or containers, which the runtime must find."""
        return bool(self.remote) or isinstance(self.target, ExternalContainers)

    def with_nodes(self) -> RunSpec:
        """The options with the nodes that the system has now.

        Raises:
            UsageError, EnvironmentFailure: the nodes cannot be found, or differ from ``--nodes``.
        """
        spec = self.spec
        if not self.finds_nodes or spec.services:
            return spec
        if services := self._compose_services():
            self.spec = with_services(spec, services)
            cast(CustomTarget, self.target).node_services = self.spec.services
            return self.spec
        runtime = self.runtime
        if isinstance(runtime, OnOtherMachines):
            names = runtime.node_names()
        elif isinstance(runtime, AcceptsExternalContainers):
            names = runtime.nodes_of(cast(ExternalContainers, self.target).containers, spec.names)
        else:
            raise UsageError(
                f"Runtime {runtime.name} cannot use containers. Pass --runtime docker."
            )
        if "nodes" in spec.given and not spec.names and spec.nodes != len(names):
            raise UsageError(
                f"--nodes is {spec.nodes}, but the system has the nodes {','.join(names)}. Remove "
                "--nodes, or pass names."
            )
        return replace(spec, nodes=len(names), names=names)

    def _compose_services(self) -> tuple[Service, ...]:
        """The services of the Compose file. Empty if the nodes are one group.

        The clients of built-in targets know only one group.
        """
        spec = self.spec
        find = RuntimeTraits.of(self.runtime).find_services
        is_asked = bool(spec.entry or spec.trusted)
        if not (spec.compose and find and (self.caller or self.urls)):
            if is_asked:
                raise UsageError("--compose has services only with --runtime docker.")
            return ()
        if "nodes" in spec.given and not (spec.names or is_asked):
            return ()
        return find(cast(ExternalContainers, self.target).containers, spec.names, is_asked)

    def notes(self, nodes: Sequence[str]) -> Iterator[str]:
        """What was chosen automatically, and why."""
        spec, runtime = self.spec, self.runtime
        yield f"runtime {runtime.name if spec.is_embedded else self.picked.why}"
        is_name = "target" in spec.given and (self.caller or self.urls)
        if is_name and plugins.is_known_system(spec.target):
            yield f"target {spec.target} is only a name here: its client and servers are not used"
        yield from isolation_notes(spec)
        if spec.server and runtime.name not in ("netns", "docker"):
            how = "--vm-env NAME" if runtime.name == VM else "--server 'env NAME=VALUE …'"
            yield f"servers do not inherit your environment variables here (pass them with {how})"
        if isinstance(runtime, OnOtherMachines):
            yield from runtime.affected()
        elif spec.services:
            yield from service_notes(spec, nodes)
        elif self.finds_nodes:
            why = runtime.why_nodes if isinstance(runtime, ExplainsNodes) else ""
            reason = f": {why}" if why else ""
            yield f"nodes {' '.join(nodes)}{reason} (choose others with --nodes)"

    # -- workloads and checks -------------------------------------------------------------------

    def workloads(self, promise: str) -> list[str]:
        """The installed workloads that the client can run, and whose checks fit a promise."""
        if self.application or self.client in (ClientKind.PROGRAM, ClientKind.MAELSTROM):
            return [self.spec.workload]  # A program does not say which functions it has.

        def fits(name: str) -> bool:
            try:
                # A target knows only the functions that were registered before it was made.
                has_new = WorkloadTraits.of(plugins.workload(name)).defines
                target = self._new_target() if has_new else self.target
                workload = make_workload(replace(self.spec, workload=name), target)
                checks_for_promise(promise, workload.checkers)
            except HarnessError:
                return False
            return not self._lacking(workload, target)

        if promise not in self._workloads:  # A search asks for each of its runs.
            self._workloads[promise] = [*filter(fits, plugins.found("workloads"))]
        return self._workloads[promise]

    def _lacking(self, workload: Workload, target: Target) -> list[str]:
        """The functions that a workload always calls, and that the client lacks."""
        needed = workload.functions - WorkloadTraits.of(workload).optional
        return sorted(needed - getattr(target, "functions", needed))

    def can_run(self, workload: Workload) -> bool:
        """Whether the client has all functions that a workload needs."""
        return not self._lacking(workload, self.target)

    def require_functions(self, workload: Workload) -> None:
        """Raises EnvironmentFailure if the client cannot run a workload."""
        if missing := self._lacking(workload, self.target):
            able = " or ".join(self.workloads(LINEARIZABLE))
            use = f"Use --workload {able}." if able else "No workload here can test it."
            raise EnvironmentFailure(
                f"Workload {workload.name} calls {', '.join(missing)}, but target "
                f"{self.target.name} does not support this. {use}"
            )

    def checks(self, workload: Workload) -> tuple[str, ...]:
        """The checks of a workload for which the system has the data, and those of the system.

        Raises:
            UsageError: they do not fit the promise.
        """
        target = self.target
        names = [it for it in workload.checkers if it not in TRACED or isinstance(target, HasTrace)]
        if isinstance(target, NeedsMajority) and target.needs_majority:
            names.append(QuorumCheck.name)
            # On real nodes a busy machine can look like a cluster that does not serve.
            if self.simulated:
                names.append(AvailabilityCheck.name)
        if isinstance(target, ReportsRevision) and target.gives_positions:
            names.append(RevisionCheck.name)
        if self.client is ClientKind.SQL and not self.application:
            names.append(CriticalErrors.name)
        return checks_for_promise(self.spec.promise, names)

    # -- faults ---------------------------------------------------------------------------------

    def refusal(self, fault: str) -> str | None:
        """Why a fault such as ``kill`` or ``kill:leader`` does not work. None if it works."""
        family, variant = variant_of(fault)
        nemesis = plugins.nemesis(family)
        unfit = nemesis.unfit(self.target, simulated=self.simulated)
        unfit = unfit or NemesisTraits.of(nemesis).unfit_variant(self.target, variant)
        if unfit:
            return f"target {self.target.name}: {unfit}"
        capability = capability_of(nemesis, variant)
        if capability == "clock" and self.spec.needs_synchronized_clocks:
            return "--needs-synchronized-clocks states that the system does not survive it"
        if capability == "clock" and not (self.simulated or isinstance(self.target, HasClockFile)):
            capability = PROCESS_CLOCKS
        if capability in NEEDS_DISKS and isinstance(self.target, ExternalContainers):
            runtime = RuntimeTraits.of(self.runtime)
            nodes = tested_disks(self.spec.services) or self.spec.names
            if reason := runtime.lacks_data(self.target.containers, nodes):
                return reason
        needed = (capability, *NemesisTraits.of(nemesis).also_needs)
        needed += (*needed_by_values(parse_fault(fault), nemesis),)
        if variant and nemesis.variants[variant].at_functions:
            if self.servers.outlive_run or self.remote:
                return (
                    "a breakpoint that stays behind would crash a server, so the harness must "
                    "start the servers on this machine (--server, --compose or --embedded)"
                )
            needed += (THREADS,)
        return next(filter(None, map(self.runtime.lacks, needed)), None)

    def faults(self, *families: str) -> dict[str, str | None]:
        """The :meth:`refusal` of these or all nemeses, and of each variant for which it differs."""
        found: dict[str, str | None] = {}
        for family in families or plugins.found("nemeses"):
            found[family] = self.refusal(family)
            for name in (f"{family}:{it}" for it in plugins.nemesis(family).variants):
                if (reason := self.refusal(name)) != found[family]:
                    found[name] = reason
        return found

    def require(self, faults: Sequence[str] = ()) -> None:
        """Makes sure that the system can start here, and that these faults work.

        Raises:
            EnvironmentFailure: with the reason, and with what to do instead.
        """
        check_programs(self.runtime, self.target, own_servers=not self.finds_nodes)
        for fault in faults:
            if reason := self.refusal(fault):
                family, _ = variant_of(fault)
                working = [name for name, why in self.faults(family).items() if not why]
                rest = ",".join(other for other in faults if not self.refusal(other)) or "none"
                advice = f"To run without it, pass --nemesis {rest}"
                if self._simulation_has(fault):
                    advice += ". Or pass --runtime sim"
                if working:
                    advice = f"Use {' or '.join(working)}"
                raise EnvironmentFailure(f"Nemesis {fault} does not work here: {reason}. {advice}.")

    def _simulation_has(self, fault: str) -> bool:
        """Whether this system can be simulated, and the fault would work there."""
        if not isinstance(self.target, Simulable) or self.spec.is_remote:
            return False
        with suppress(HarnessError):
            return not System(replace(self.spec, runtime="sim")).refusal(fault)
        return False


def _is_ours(kind: object) -> bool:
    return getattr(kind, "__module__", "").startswith("harness.")


def made_choices(spec: RunSpec, offered: Mapping[str, tuple[str, ...]]) -> Mapping[str, str]:
    """A value for each option of the target: the user's choice, or else the first value offered.

    Raises:
        UsageError: an unknown option or value, or an option that is given twice.
    """
    given: dict[str, str] = {}
    for option in spec.options:
        name, equals, value = option.partition("=")
        if name in given:
            raise UsageError(f"--option {name} is given twice")
        if name not in offered:
            known = ", ".join(offered) or "none"
            raise UsageError(f"target {spec.target} has no option {name!r} (there are: {known})")
        if not equals or value not in offered[name]:
            known = ", ".join(f"{name}={item}" for item in offered[name])
            raise UsageError(f"unknown --option {option!r} (there are: {known})")
        given[name] = value
    return {name: values[0] for name, values in offered.items()} | given

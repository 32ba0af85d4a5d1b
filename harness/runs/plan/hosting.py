"""Where the nodes of a system are, and where their servers come from."""

from __future__ import annotations

from enum import Enum, auto

from harness.core.capabilities.remote import OnOtherMachines
from harness.core.cluster import Runtime
from harness.core.errors import UsageError
from harness.core.features import sql_databases
from harness.core.plan import FLAGS, RunSpec
from harness.runs.plan import plugins
from harness.runs.plan.conflicts import STARTS, Conflict, check_options
from harness.runs.plan.shell_syntax import check_commands
from harness.runtime.unmanaged import NEEDS_NODES, Unmanaged


class Place(Enum):
    """Where the nodes are. The value is the default runtime."""

    LOCAL = "auto"
    HOSTS = "ssh"
    KUBERNETES = "kubernetes"


class Servers(Enum):
    """Where the servers come from."""

    BUILT_IN = auto()
    """The target has their command."""
    COMMAND = auto()
    COMPOSE = auto()
    MANIFEST = auto()
    RUNNING = auto()
    """They run before and after the run, and the harness can inject faults into them."""
    UNMANAGED = auto()
    """The harness only calls them."""

    @property
    def are_external(self) -> bool:
        """Whether the harness controls them, but does not have their command."""
        return self in (Servers.COMPOSE, Servers.MANIFEST, Servers.RUNNING)

    @property
    def outlive_run(self) -> bool:
        """Whether they still run after a run."""
        return self in (Servers.RUNNING, Servers.UNMANAGED)


_OPTIONS = {Place.HOSTS.value: "hosts", Place.KUBERNETES.value: "kubernetes"}


def flag_for(runtime: str) -> str:
    """The option that names the machines of a runtime."""
    return FLAGS[_OPTIONS[runtime]] if runtime in _OPTIONS else "--hosts or --kubernetes"


def is_unmanaged(spec: RunSpec) -> bool:
    """Whether the harness only calls the system."""
    has_nodes = spec.is_embedded or _start_option(spec)
    return spec.runtime == Unmanaged.name or bool(spec.sql and not has_nodes)


def _start_option(spec: RunSpec) -> str:
    return next((it for it in STARTS if getattr(spec, it)), "")


class Hosting:
    """The part of a system that is known without its client.

    Attributes:
        remote: the runtime, if the nodes are on other machines.
        urls: those of a SQL database and of its replica.
    """

    def __init__(self, spec: RunSpec) -> None:
        """Loads the plug-ins. Connects to nothing.

        Raises:
            UsageError: the options are wrong, or do not fit each other.
        """
        check_options(spec)
        check_commands(spec)
        self.spec = plugins.with_plugins(spec)
        self.place = next(
            (Place(it) for it in _OPTIONS if getattr(spec, _OPTIONS[it])), Place.LOCAL
        )
        self.remote = self._remote()
        self.urls = [sql_databases().parse(url) for url in (spec.sql, spec.sql_replica) if url]
        if len({it.dialect.driver for it in self.urls}) > 1:
            raise UsageError("--sql and --sql-replica must name the same kind of database.")
        self.servers = self._servers()

    def _remote(self) -> Runtime | None:
        """The runtime of nodes on other machines, which gets the options. None for local nodes."""
        name = self.place.value if self.spec.runtime == "auto" else self.spec.runtime
        runtime = None if name in ("auto", Unmanaged.name) else plugins.runtime(name)
        if self.place is Place.LOCAL:
            if isinstance(runtime, OnOtherMachines):
                raise UsageError(f"--runtime {name} needs machines. Pass {flag_for(name)}.")
            return None
        option = _OPTIONS[self.place.value]
        if not isinstance(runtime, OnOtherMachines) or _OPTIONS.get(name, option) != option:
            words = f"Runtime {name} does not work with --{option}. Remove --runtime."
            raise Conflict(words, "runtime", option)
        runtime.use(self.spec)
        return runtime

    def _servers(self) -> Servers:
        spec = self.spec
        if spec.is_embedded:
            return Servers.COMMAND
        if is_unmanaged(spec) or not all(it.dialect.port for it in self.urls):
            self._check_unmanaged()
            return Servers.UNMANAGED
        if spec.compose:
            return Servers.COMPOSE
        remote = self.remote
        are_running = (
            not remote.starts_servers()
            if isinstance(remote, OnOtherMachines)
            else bool(spec.containers)
        )
        if are_running:
            return Servers.RUNNING
        if spec.server or spec.maelstrom:
            return Servers.COMMAND
        return Servers.MANIFEST if self.place is Place.KUBERNETES else Servers.BUILT_IN

    def _check_unmanaged(self) -> None:
        """Raises UsageError if the options do not fit a system that the harness only calls."""
        spec = self.spec
        file_database = next((it.dialect.title for it in self.urls if not it.dialect.port), "")
        if option := _start_option(spec):
            why = (
                f"{file_database} has no server"
                if file_database
                else "the runtime none starts no nodes"
            )
            raise Conflict.of(
                "sql" if file_database else "runtime", option, f"conflict, because {why}"
            )
        if not (spec.sql or spec.client):
            raise UsageError("--runtime none starts no nodes. Pass --sql or --client.")
        if not spec.names and any(url.names_nodes for url in self.urls):
            raise UsageError(
                f"The URL has a placeholder, but there are no nodes. {NEEDS_NODES}, or name the "
                "hosts in --nodes."
            )
        if spec.asked_nemeses or spec.runtime not in ("auto", Unmanaged.name):
            what = "--nemesis" if spec.asked_nemeses else "--runtime"
            advice = (
                "Remove it, or put the file in {data}/"
                if file_database
                else f"{NEEDS_NODES}, or remove it"
            )
            raise UsageError(f"{what} needs nodes that the harness controls. {advice}.")

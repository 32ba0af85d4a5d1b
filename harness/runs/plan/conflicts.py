"""Which options of a run contradict each other, and which have no meaning alone.

A run has one source of servers and one client. A target's client can call the user's servers. With
``--client`` or ``--sql``, ``--target NAME`` is only the name of the system in reports.
"""

from __future__ import annotations

from itertools import combinations

from harness.core.errors import UsageError
from harness.core.plan import FLAGS, REFERENCE, VM, RunSpec
from harness.runs.plan.plugins import is_known_system
from harness.runtime.unmanaged import Unmanaged

DETAILS = {
    "hosts": ("unit", "pid_file", "start_command", "ssh"),
    "kubernetes": ("namespace", "kubectl", "agent_image", "agent_namespace"),
}
"""The options that name other machines, each with the options that have no meaning without it."""

STARTS = (*DETAILS, "compose", "containers", "server", "embedded")
"""Options that provide the nodes of a system."""
MACHINE_OPTIONS = (*DETAILS, *DETAILS["hosts"], *DETAILS["kubernetes"], "containers")
"""The options that say which machines and which running servers are meant."""

NEEDED_BY = {
    **DETAILS,
    "pid_file": ("start_command",),
    "compose": ("data",),
    "server": ("localhost",),
    "sql": ("sql_replica",),
}

ONE_OF = (
    *(((other, "localhost"), "do not work together") for other in (*DETAILS, "host_network")),
    (("hosts", "kubernetes", "compose", "maelstrom"), "both say where the nodes run"),
    (("hosts", "nodes"), "both name the nodes"),
    (("compose", "containers", "unit", "pid_file", "server", "maelstrom"), "both give the servers"),
    (
        ("compose", "containers", "unit", "pid_file", "server", "server_flags"),
        "both say how the servers start",
    ),
    (("kubernetes", "server_flags"), "both say how the servers start"),
    (("client", "sql", "maelstrom"), "both give the client"),
    (("client", "sql", "maelstrom", "bugs"), "mean different systems"),
    (("hosts", "kubernetes", "upgrade"), "do not work together"),
    *(
        ((it, wipes), "conflict, because the harness never deletes the data of these nodes")
        for it in ("hosts", "kubernetes", "containers")
        for wipes in ("rejoin", "survives_lost_volume")
    ),
)
"""Groups of options that exclude each other, each with the reason."""


class Conflict(UsageError):
    """Two options do not fit each other. ``options`` are their fields in :class:`RunSpec`."""

    def __init__(self, message: str, *options: str) -> None:
        super().__init__(message)
        self.options = options

    @classmethod
    def of(cls, one: str, other: str, why: str) -> Conflict:
        """The error for options that exclude each other."""
        return cls(f"{FLAGS[one]} and {FLAGS[other]} {why}. Pass only one of them.", one, other)


def has_own_client(target: str) -> bool:
    """Whether a value of ``--target`` is the reference Raft or a file with a target."""
    return target == REFERENCE or target.endswith(".py")


def check_options(spec: RunSpec) -> None:
    """Makes sure that none of the options that name the system would be ignored.

    Raises:
        Conflict: two options exclude each other, or one needs the other.
    """
    given = {name for name in spec.given if getattr(spec, name)}
    if spec.kubernetes:
        given.discard("containers")  # It only chooses among the containers of a Pod.
    if spec.is_embedded:
        _check_embedded(spec, given)
    _check_services(spec, given)
    for group, why in ONE_OF:
        for one, other in combinations((it for it in group if it in given), 2):
            raise Conflict.of(one, other, why)
    _check_needed(given)
    # The user's own system may be called raft, too.
    has_servers = given & {*STARTS} or spec.runtime == Unmanaged.name
    is_only_a_name = spec.target == REFERENCE and has_servers
    if "target" in given and has_own_client(spec.target) and not is_only_a_name:
        for name in given & {"client", "sql"}:
            raise Conflict.of("target", name, "both give the client")
    has_other_target = given >= {"target", "maelstrom"} and spec.target != "maelstrom"
    if has_other_target and (has_own_client(spec.target) or is_known_system(spec.target)):
        raise Conflict.of("target", "maelstrom", "mean different systems")
    vm_options = given & {"vm_memory_mb", "vm_env"}
    if vm_options and spec.runtime != VM:
        name = min(vm_options)
        raise Conflict(f"{FLAGS[name]} needs --runtime vm. Pass it, or remove {FLAGS[name]}.", name)
    if spec.localhost and spec.runtime not in ("netns", VM):
        raise Conflict("--localhost needs --runtime netns or vm.", "localhost", "runtime")
    if spec.maelstrom and spec.runtime not in ("auto", "maelstrom"):
        raise Conflict.of("runtime", "maelstrom", "both say where the nodes run")


def _check_needed(given: set[str]) -> None:
    """Raises Conflict if an option lacks another one, without which it has no meaning."""
    for needed, names in NEEDED_BY.items():
        for name in names:
            if name in given and needed not in given:
                option, lacking = FLAGS[name], FLAGS[needed]
                words = f"{option} needs {lacking}. Pass {lacking}, or remove {option}."
                raise Conflict(words, name, needed)
    if "upgrade" in given and not given & {"compose", "server"}:
        words = "--upgrade needs --compose or --server. Pass one of them, or remove --upgrade."
        raise Conflict(words, "upgrade", "compose")
    if "share" in given and not given & {"compose", "kubernetes"}:
        words = "--share needs --compose or --kubernetes. Pass one of them, or remove --share."
        raise Conflict(words, "share", "compose")


def _check_services(spec: RunSpec, given: set[str]) -> None:
    """Raises UsageError if an option needs services, or does not work with them."""
    may_have_services = spec.services or (spec.compose and (spec.client or spec.sql))
    if not may_have_services:
        for name in sorted(given & {"entry", "trusted"}):
            needed = "[services.NAME], or --compose with your own client"
            raise Conflict(f"{FLAGS[name]} needs {needed}. Remove it.", name)
    if spec.services and spec.server:
        for name in sorted(given & {"nodes", "upgrade", "rejoin", *DETAILS}):
            raise Conflict(f"{FLAGS[name]} does not work with [services.NAME]. Remove it.", name)
        if spec.runtime == VM and len(spec.services) > 1 and not spec.entry:
            raise UsageError("--runtime vm must know the services that clients call. Pass --entry.")
        if not (spec.client or spec.sql):
            raise UsageError("The services have no client. Pass --client FILE.py or --sql URL.")


def _check_embedded(spec: RunSpec, given: set[str]) -> None:
    """Raises Conflict for the first option that does not fit an embedded library."""
    own = "embedded" if spec.embedded else "sql"
    others = given & {*STARTS, "client", "sql", "sql_replica", "maelstrom", "rejoin", "bugs"}
    if spec.nodes != 1:
        others.add("nodes")
    if spec.runtime not in ("auto", "netns", VM):
        others.add("runtime")
    for name in sorted(others - {own}):
        raise Conflict.of(own, name, "conflict, because a library runs alone in one netns node")

"""What a run would do, as ``--dry-run`` shows it. The fields are the keys of its JSON."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Launch:
    """How the server of a node starts. Texts in angle brackets are known only at the start.

    Attributes:
        command: empty if the harness does not start the server, or does not know its command.
        environment: the variables that the harness adds.
        data: the folders to which disk and power faults apply, as the server sees them.
    """

    address: str = ""
    image: str = ""
    command: tuple[str, ...] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    data: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NodeOutline:
    """A node. ``called`` is None if the harness tries the client at each service to find out."""

    node: str
    service: str
    called: bool | None
    launch: Launch


@dataclass(frozen=True, slots=True)
class FaultOutline:
    """A planned fault.

    Attributes:
        fault: its name, variant and aim, as for ``--nemesis``.
        hits: what it does, or how it selects nodes when it begins.
        among: the nodes from which it selects, or the two sides of a link.
        values: those that a user can give, in the syntax of ``--nemesis``.
        only_if: the run skips the fault unless this is the case.
    """

    id: str
    fault: str
    at_s: float
    duration_s: float
    hits: str
    among: tuple[tuple[str, ...], ...]
    values: tuple[str, ...]
    only_if: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RunOutline:
    """A run, without secrets. ``command`` makes exactly this run."""

    summary: str
    command: str
    system: str
    runtime: str
    seed: int
    time_limit_s: float
    folder: str
    notes: tuple[str, ...]
    nodes: tuple[NodeOutline, ...]
    services: tuple[Mapping[str, object], ...]
    faults: tuple[FaultOutline, ...]
    checks: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Outline:
    """All that a command would do.

    Attributes:
        runs: the first runs, or one for each combination of a suite.
        about_runs: how further runs follow from these.
        untested: what cannot be tested, each with the reason.
        unknown: what only a real run finds out, and what may then change the plan.
    """

    runs: tuple[RunOutline, ...]
    about_runs: str
    untested: tuple[str, ...]
    unknown: tuple[str, ...]

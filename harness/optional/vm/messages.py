"""What the harness in the guest and the harness on the host send to each other.

The guest sends a pickled :class:`Report`. The host answers with JSON, because equal objects must
give equal bytes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.checker.live import LiveVerdict
from harness.core.events import RunEvent
from harness.core.plan import Plan
from harness.core.units import MILLISECOND
from harness.engine import Recording
from harness.optional.vm.exported.project import Project

TICK_NS = 20 * MILLISECOND
"""How often the guest asks for orders during a run."""
LEAD_TICKS = 12
"""A pause takes effect a little late, so it is requested this many reports before an input."""
SET_UP, SECRETS, PLAN = "set-up", "secrets", "plan"


@dataclass(frozen=True, slots=True)
class SetUp:
    """What the guest needs to start the servers. ``plan`` says nothing about the load."""

    folder: str
    environment: Mapping[str, str]
    plan: Plan
    project: Project | None = None


@dataclass(frozen=True, slots=True)
class Order:
    """What the guest does at its first report from ``at_ns`` on.

    Attributes:
        found: a violation that the live check on the host has found.
        seed: changes all later random choices. No further fault begins.
        ends_load: whether the load ends.
        command: a shell command for each of ``nodes``. It ends the run.
    """

    at_ns: int
    found: LiveVerdict | None = None
    seed: int | None = None
    ends_load: bool = False
    command: str = ""
    nodes: tuple[str, ...] = ()


class Report(NamedTuple):
    """News from the guest. The answer is the input in ``wants``, an order, or empty.

    Attributes:
        at_ns: the time since the load began. It is negative before.
        soon: the input that the guest is about to ask for. Now is the time for a snapshot.
        files: for files of the run: the name, an offset, and all bytes from there on.
        done: is set in the last report.
    """

    at_ns: int = -1
    wants: str = ""
    soon: str = ""
    events: Sequence[RunEvent] = ()
    files: Sequence[tuple[str, int, bytes]] = ()
    done: Recording | None = None

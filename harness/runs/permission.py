"""Asks the user before the harness changes anything on other machines, or installs a program.

The permission is ``--yes``, or an answer that this process remembers. It is never stored.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from typing import TextIO

from harness.core.capabilities.remote import OnOtherMachines
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.programs import cache_folder
from harness.engine import PreparedRun
from harness.reports.words import clean
from harness.runs.plan.conflicts import MACHINE_OPTIONS
from harness.runs.terminal import terminal

_answered: set[tuple[object, ...]] = set()
"""The machines and servers for which the user has answered yes."""


def scope(spec: RunSpec, runtime: OnOtherMachines) -> tuple[object, ...]:
    """Identifies the machines and servers of a run. One answer covers all runs with this scope."""
    started = (spec.target, spec.server) if runtime.starts_servers() else ()
    return *(getattr(spec, it) for it in MACHINE_OPTIONS), spec.node_names, started


def confirm_run(run: PreparedRun) -> None:
    """Like :func:`confirm`, with the faults of a plan."""
    plan = run.plan
    confirm(plan.spec, run.runtime, plan.spec.nemeses or [it.fault.kind for it in plan.schedule])


def confirm(spec: RunSpec, runtime: object, faults: Iterable[str]) -> None:
    """Returns if the run is on this host, changes nothing, or is allowed. Asks if necessary.

    Raises:
        UsageError: the answer is not yes, or there is no terminal.
    """
    if spec.yes or not isinstance(runtime, OnOtherMachines) or scope(spec, runtime) in _answered:
        return
    named = ", ".join(dict.fromkeys((*faults, *spec.lasting)))
    acts = []
    if runtime.starts_servers():
        acts.append("starts servers")
    if named:
        acts.append("injects faults")
    if not acts:
        return
    where = f"on {', '.join(spec.hosts)}" if spec.hosts else f"in Kubernetes ({spec.kubernetes})"
    what = clean(f"This {' and '.join(acts)} {where}")
    stream = terminal()
    if stream is None:
        raise UsageError(
            f"{what}, and there is no terminal to ask for permission. Pass --yes "
            "(yes=True in Python, --harness-yes in pytest)."
        )
    lines = [f"{what}:", *(f"  {it}" for it in runtime.affected()), f"Faults: {named or 'none'}"]
    if named:
        lines.append("A fault can hit all nodes at once. A kill loses data that is only in memory.")
    _ask(stream, lines)
    _answered.add(scope(spec, runtime))


def confirm_installation(origins: Sequence[str]) -> None:
    """Returns if there is nothing to install, or the user allows it.

    Raises:
        UsageError: the answer is not yes, or there is no terminal.
    """
    if not origins:
        return
    risk = "These packages may be unofficial builds"
    stream = terminal()
    if stream is None:
        raise UsageError(
            f"Programs are missing, and there is no terminal to ask for permission. {risk}. "
            f"To install them, pass --yes, or run: harness get {' '.join(origins)}"
        )
    packages = [f"  {origin}" for origin in origins]
    _ask(stream, [f"This installs into {cache_folder()}:", *packages, f"{risk}."])


def _ask(stream: TextIO, lines: Iterable[str]) -> None:
    """Raises UsageError unless the answer is yes."""
    stream.write("\n".join(map(clean, lines)) + "\nContinue? [y/N] ")
    stream.flush()
    answer = sys.stdin.readline()
    if not answer.endswith("\n"):
        stream.write("\n")
    if answer.strip().lower() not in ("y", "yes"):
        raise UsageError("Cancelled. Nothing was changed.")

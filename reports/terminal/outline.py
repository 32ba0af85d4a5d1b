"""The text of ``--dry-run``."""

from __future__ import annotations

import shlex
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence

from harness.core.nemeses.names import FOR_RUN
from harness.core.results.outline import FaultOutline, NodeOutline, Outline, RunOutline
from harness.reports.screen import folded
from harness.reports.words import columns, counted


def lines(outline: Outline, width: int = sys.maxsize) -> Iterator[str]:
    """The text for a screen of this width."""
    for line in _plan(outline):
        yield from folded(line, width)
    yield ""
    if outline.about_runs:
        yield from folded(outline.about_runs, width)
    else:
        yield from _command("To make this run:", outline.runs[0].command, width)


def _command(label: str, command: str, width: int) -> Iterator[str]:
    """Breaks a command so that a shell still reads it as one."""
    line = label
    for word in map(shlex.quote, shlex.split(command)):
        if len(f"{line} {word} \\") > width:
            yield f"{line} \\"
            line = "   "
        line += f" {word}"
    yield line


def _plan(outline: Outline) -> Iterator[str]:
    """Describes the nodes once for each system, and the faults of each run."""
    yield "Dry run. Nothing is started."
    shown: set[object] = set()
    for number, run in enumerate(outline.runs, start=1):
        yield from ("", f"Run {number}: {run.summary}" if outline.runs[1:] else run.summary)
        yield from (f"  {note}" for note in run.notes if note not in shown)
        shown.update(run.notes)
        # The folder of a run has its seed, so the commands of one system differ between runs.
        system = run.system, run.runtime, tuple(node.node for node in run.nodes)
        if system not in shown:
            shown.add(system)
            yield from ("", *_nodes(run))
        yield from _faults(run)
    for title, items in ("Not tested:", outline.untested), ("Only a run shows:", outline.unknown):
        if items:
            yield from ("", title, *(f"  {item}" for item in items))


def _nodes(run: RunOutline) -> Iterator[str]:
    trusted = {service["name"] for service in run.services if service["trusted"]}
    whole = [line for node in run.nodes for line in _node(node, node.service in trusted)]
    short = [line.replace(run.folder, "<run>") for line in whole]
    yield "Nodes:" if short == whole else f"Nodes (<run> is {run.folder}):"
    yield from short


def _node(node: NodeOutline, is_trusted: bool) -> Iterator[str]:
    launch = node.launch
    service = node.service and f"{'trusted ' if is_trusted else ''}service {node.service}"
    facts = (launch.address, service, "clients call it" if node.called else "")
    yield "  " + " · ".join(filter(None, (node.node, *facts)))
    variables = (f"{name}={shlex.quote(value)}" for name, value in launch.environment.items())
    rows = {
        "image": launch.image,
        "command": " ".join([*variables, *map(shlex.quote, launch.command)]),
        "data": " ".join(launch.data),
    }
    yield from (f"    {name:<8} {text}" for name, text in rows.items() if text)


def _faults(run: RunOutline) -> list[str]:
    """A table of the faults within the time limit. Faults that are alike share a row."""
    alike = defaultdict[object, list[FaultOutline]](list)
    in_time = [fault for fault in run.faults if fault.at_s <= run.time_limit_s]
    for fault in in_time:
        lasting = fault.id if FOR_RUN in fault.values else None
        alike[fault.fault, fault.hits, fault.only_if, lasting].append(fault)
    if not alike:
        return []
    rows = [_row(faults, len(run.nodes)) for faults in alike.values()]
    text = ["", f"{counted(len(in_time), 'planned fault')}:", *columns(rows)]
    if later := len(run.faults) - len(in_time):
        text.append(f"  If the run skips some, it continues with {later} more, which --json lists.")
    return text


def _row(faults: Sequence[FaultOutline], nodes: int) -> list[str]:
    """The cells for faults that are alike: their shared values, their number, and their aim."""
    first = faults[0]
    values = [value for value in first.values if all(value in fault.values for fault in faults)]
    sides = [" ".join(side) for side in first.among]
    hits = first.hits
    if len(sides) > 1:
        hits += f", between {' and '.join(sides)}"
    elif len(first.among[0]) < nodes:
        hits += f", among {sides[0]}"
    if first.only_if:
        hits += f", if {' and '.join(first.only_if)}"
    return [" ".join([first.fault, *values]), f"{len(faults)}× from {first.at_s:.1f} s", hits]

"""The data of the page's plots and events, as JSON inside a script element."""

from __future__ import annotations

import base64
import gzip
import json
import math
from collections.abc import Sequence

from harness.core.faults import Effect, FaultRecord
from harness.core.operations import Operation
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.reports.copies import copies_of, dots
from harness.reports.curve import Curve
from harness.reports.figures import OUTCOMES, Figures, is_mismatch
from harness.reports.model import Report
from harness.reports.node_states import CUT_OFF, PAUSED, absences
from harness.reports.pages import lanes
from harness.reports.pages.events import DEAD, Event
from harness.reports.pages.palette import MARK, TINT, fault_colour
from harness.reports.story import banded_faults
from harness.reports.words import clean, split_words

MOST_LANES = 24
"""The maximum number of processes that have their own lane in the plot."""

DOT_STEPS = 5000
"""The plot of copies tells this many moments of a run apart."""

MISMATCHED = len(OUTCOMES)
"""Stands for a mismatch in the column of outcomes."""

STEADY = 100 * MILLISECOND
"""The smallest clock offset that is drawn, in nanoseconds."""


def data(report: Report, figures: Figures, events: Sequence[Event]) -> str:
    """Everything that the plots need, as text for a ``<script type="application/json">``."""
    record = report.record
    end = max(record.duration_ns, 1)
    # Without times the axis counts events instead of seconds.
    unit = SECOND if record.history.timed else 1
    content = {
        "timed": record.history.timed,
        "duration": end / unit,
        "violation": None if report.marked_ns is None else report.marked_ns / unit,
        "confirmed": None
        if report.confirmed_ns is None or report.lost
        else report.confirmed_ns / unit,
        "marked": _marked_event(report),
        "tint": TINT,
        "mark": MARK,
        "faults": [
            _fault(fault, level, end) for fault, level in lanes.levels(banded_faults(record))
        ],
        "nodes": [clean(node) for node in (record.plan.nodes if record.plan else ())]
        or [clean(node) for node in dict.fromkeys(span.node for span in record.roles)],
        "roles": [
            [clean(it.node), it.role, it.term, it.start / SECOND, it.end / SECOND, it.sure]
            for it in record.roles
        ],
        "absences": [
            [clean(span.node), span.start / SECOND, span.end / SECOND]
            for span in absences(record, CUT_OFF, PAUSED)
        ],
        "steps": [
            [scene.step, scene.began_ns / SECOND, scene.ended_ns / SECOND]
            for scene in (report.story.scenes if report.story else ())
        ],
        "copies": _copies(record),
        "curve": report.curve and _curve(report.curve),
        "rivals": [
            [it.words, it.start / SECOND, it.end / SECOND]
            for it in lanes.marked_rivals(record, record.roles)
        ],
        "clocks": {
            clean(node): [[at / SECOND, offset / SECOND] for at, offset in samples]
            for node, samples in skewed_clocks(record).items()
        },
        "buckets": {
            "start": [bucket.start / SECOND for bucket in figures.buckets],
            "rates": [[round(it.rates[kind], 2) for it in figures.buckets] for kind in range(3)],
            "p50": [_milliseconds(bucket.p50) for bucket in figures.buckets],
            "p99": [_milliseconds(bucket.p99) for bucket in figures.buckets],
        },
        "latency": decades(figures),
        "lanes": _client_lanes(report, figures),
        "packed": pack(figures.rows, events, unit),
    }
    # These characters could end the script element or start a tag.
    text = json.dumps(content, ensure_ascii=True, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


def skewed_clocks(record: RunRecord) -> dict[str, list[tuple[int, int]]]:
    """The offsets of the clocks that faults have changed.

    Without such a fault, a measured offset is only the delay of the node's answer.
    """
    found = {}
    for node, samples in record.clocks.items():
        faults = [fault for fault in record.faults if _skews(fault, node)]
        offsets = [
            (at_ns, offset if any(fault.in_force(at_ns) for fault in faults) else 0)
            for at_ns, offset in samples
        ]
        if any(abs(offset) > STEADY for _, offset in offsets):
            found[node] = offsets
    return found


def _skews(fault: FaultRecord, node: str) -> bool:
    if skewed := fault.nodes_with(Effect.CLOCK_SKEWED):
        return node in skewed
    # Earlier versions did not record this effect.
    return fault_colour(fault.kind) == "clock" and (node in fault.hit or not fault.hit)


def _copies(record: RunRecord) -> dict[str, object] | None:
    if not ((copies := copies_of(record)) and copies.writes):
        return None
    shown = dots(copies, record.duration_ns // DOT_STEPS)
    rows = [[round(dot.at_ns / SECOND, 6), *dot[1:]] for dot in shown]
    return {"nodes": len(copies.nodes), "dots": rows}


def decades(figures: Figures) -> tuple[float, float]:
    """The lowest and the highest latency on the logarithmic axis, in milliseconds.

    Both are powers of ten.
    """
    low = figures.quickest or MILLISECOND
    high = figures.slowest or MILLISECOND
    bottom = math.floor(math.log10(max(low, 1000) / MILLISECOND))
    top = math.ceil(math.log10(max(high, 1000) / MILLISECOND))
    return 10.0**bottom, 10.0 ** max(top, bottom + 1)


def _client_lanes(report: Report, figures: Figures) -> int | None:
    """The number of clients if the plot has a lane for each client, else None.

    Normally the plot has a lane for each process. If a run has more than :data:`MOST_LANES`
    processes, the plot has a lane for each client instead. There are fewer clients than processes,
    because a client continues as a new process after each unanswered call. The number of the new
    process is higher by ``concurrency``.
    """
    plan = report.record.plan
    if plan is None or len({item.process for item in figures.rows}) <= MOST_LANES:
        return None
    return plan.spec.concurrency


def pack(operations: Sequence[Operation], events: Sequence[Event], unit: int) -> list[str]:
    """The columns of both tables as JSON, and the texts of the events, each as gzip in base64.

    The texts are separate, because the page opens sooner if it decodes only those that it shows.
    """
    places = {event.id: place for place, event in enumerate(events)}
    rows = {
        "event": [places[item.index] for item in operations],
        "end": [None if item.end is None else round(item.end / unit, 6) for item in operations],
        "process": [item.process for item in operations],
        "outcome": [
            MISMATCHED if is_mismatch(item) else OUTCOMES.index(item.outcome) for item in operations
        ],
    }
    columns = {name: [getattr(event, name) for event in events] for name in Event._fields}
    columns["at"] = [round(event.at / unit, 6) for event in events]
    texts = [text.encode() for text in columns.pop("text")]
    columns["size"] = [*map(len, texts)]
    parts = json.dumps([rows, columns], separators=(",", ":")).encode(), b"\n".join(texts)
    return [base64.b64encode(gzip.compress(part, 6, mtime=0)).decode() for part in parts]


def _curve(curve: Curve) -> dict[str, object]:
    points, outline = (
        [[it.at_ns / SECOND, it.probability, it.low, it.high] for it in estimates]
        for estimates in (curve.points, curve.outline)
    )
    return {
        "points": points,
        "outline": outline,
        "rises": [[it.start / SECOND, it.end / SECOND] for it in curve.rises],
        "labels": [
            [it.start / SECOND, it.end / SECOND, it.trigger / SECOND, it.label]
            for it in curve.labelled
        ],
    }


def _marked_event(report: Report) -> int | str:
    """The id of the event at the red line."""
    if report.dead_ns is not None:
        return DEAD
    return report.lost.index if report.lost else "violation"


def _fault(fault: FaultRecord, level: int, end: int) -> dict[str, object]:
    head, more = split_words(fault.words)
    return {
        "id": clean(fault.id),
        "name": clean(f"{fault.id} {fault.kind}"),
        "words": head,
        "who": more,
        "level": level,
        "colour": fault_colour(fault.kind),
        "from": (fault.began_ns or 0) / SECOND,
        "healing": (end if fault.full_until_ns is None else fault.full_until_ns) / SECOND,
        "to": (end if fault.ended_ns is None else fault.ended_ns) / SECOND,
    }


def _milliseconds(nanoseconds: int | None) -> float | None:
    return None if nanoseconds is None else round(nanoseconds / 1e6, 3)

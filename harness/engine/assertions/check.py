"""The check ``assertions``: a false ``always`` or a reached ``unreachable`` is a violation.

Servers also assert that their disk works. So a failure is only mentioned if the harness had just
made the disk of this node fail.
"""

from __future__ import annotations

import json
import math
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.analysis.crash_log import quoted
from harness.core import findings
from harness.core.cluster import Cluster
from harness.core.cluster.processes import AnnouncesStarts
from harness.core.faults import Effect, FaultRecord
from harness.core.server_assertions import (
    ASSERTIONS,
    ASSERTIONS_FILE,
    EVALUATED,
    SATISFIED,
    UNREACHABLE,
    VARIABLE,
)
from harness.core.values import Value, freeze
from harness.core.verdict import IDLE, REMARK, UNJUDGED, Anomaly, CheckResult, Verdict
from harness.engine.assertions.gaps import Gap, complaint_in, figures_of
from harness.engine.assertions.parsing import KEY, Report
from harness.engine.assertions.reports import CHUNK_BYTES, ReportFile
from harness.engine.file_changes import FileWatch
from harness.engine.liveness.exits import LATE_EXIT_NS

POLL_S = 0.05
MOST_KEPT_BYTES = 1 << 20
"""The limit of a node's file after the run. Half of it is reserved for failures."""
REPEAT_NS = 10**9
"""Reports of one failure at one node count once within this time."""
MOST_ASSERTIONS = 10_000
MOST_FAILURES = 20
"""These limits are for messages with a changing part, each of which is a new assertion."""


@dataclass(slots=True)
class _Failure:
    """One report of a failed assertion."""

    report: Report
    monotonic_ns: int
    node: str


@dataclass(slots=True)
class _Node:
    """``kept`` has the first report of each assertion and outcome, which are in ``seen``."""

    file: ReportFile
    kept: bytearray = field(default_factory=bytearray)
    seen: set[tuple[str, bool, bool]] = field(default_factory=set)


class Assertions:
    """Collects the reports of all nodes, across their restarts."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Node] = {}
        self._failures: dict[str, list[_Failure]] = {}
        self._satisfied: dict[str, int] = {}
        self._invariants: dict[str, int] = {}
        """The message of each ``always`` and ``unreachable`` → how often it was evaluated."""
        self._gaps: dict[str, set[Gap]] = {}
        self._logs: dict[str, Path] = {}
        self._taken = ""
        """The first violation that a search has taken."""

    @contextmanager
    def collecting(self, cluster: Cluster) -> Iterator[None]:
        """Reads the reports of the servers, if their files can be on this machine."""
        processes = cluster.processes
        if not isinstance(processes, AnnouncesStarts):
            yield
            return

        def before_start(node: str) -> Mapping[str, str]:
            if node not in self._nodes:
                return {}
            with suppress(OSError):
                self._read_all(node)
                self._nodes[node].file.empty()
            return {VARIABLE: f"{cluster.place(node).home}/{ASSERTIONS_FILE}"}

        def read_next() -> bool:
            """Returns whether more may be left."""
            unread = [node for node, own in self._nodes.items() if own.file.unread_bytes]
            for node in unread:
                self._read(node)
            return bool(unread)

        for node in cluster.nodes:
            self._nodes[node] = _Node(ReportFile(cluster.home(node) / ASSERTIONS_FILE))
            self._gaps[node] = self._nodes[node].file.gaps
            self._logs[node] = cluster.home(node) / "log.txt"
        processes.before_start = before_start
        watch = FileWatch(map(cluster.home, cluster.nodes), read_next, POLL_S)
        try:
            yield
        finally:
            watch.close()
            for node in [*self._nodes]:
                self._read_all(node)
                ended = self._nodes.pop(node)
                ended.file.close()
                _replace(ended.file.path, bytes(ended.kept))

    def _read_all(self, node: str) -> None:
        for _ in range(2):  # A new file may have replaced the one that is read first.
            for _ in range(math.ceil(self._nodes[node].file.unread_bytes / CHUNK_BYTES)):
                self._read(node)

    def _read(self, node: str) -> None:
        for report in self._nodes[node].file.read():
            self._add(node, report)

    def _add(self, node: str, report: Report) -> None:
        message = _text(report.get("message") or report.get("id") or "")
        # The SDK for Python passes on any value, such as the None of `leader and leader.is_up`.
        is_hit, is_true = bool(report.get("hit")), bool(report.get("condition"))
        match report.get("assert_type"), report.get("must_hit"):
            case "always", _ if is_hit and "condition" not in report:
                self._gaps[node].add(Gap.UNREADABLE)
                return
            case "always", _:
                counts, does_count, has_failed = self._invariants, is_hit, is_hit and not is_true
            case "reachability", False:
                counts, does_count, has_failed = self._invariants, is_hit, is_hit
            case "reachability", True:
                counts, does_count, has_failed = self._satisfied, is_hit, False
            case "sometimes", _:
                counts, does_count, has_failed = self._satisfied, is_hit and is_true, False
            case _:
                return
        if message in counts or len(counts) < MOST_ASSERTIONS:
            counts[message] = counts.get(message, 0) + does_count
        if has_failed and (message in self._failures or len(self._failures) < MOST_FAILURES):
            failures, now_ns = self._failures.setdefault(message, []), time.monotonic_ns()
            last = next((one for one in reversed(failures) if one.node == node), None)
            if last is None or now_ns > last.monotonic_ns + REPEAT_NS:
                failures.append(_Failure(report, now_ns, node))
        elif has_failed:
            self._gaps[node].add(Gap.TOO_MANY)
        own, outcome = self._nodes[node], (message, is_hit, is_true)
        if outcome not in own.seen:
            line = f"{json.dumps({KEY: report})}\n".encode()
            if len(own.kept) + len(line) <= MOST_KEPT_BYTES // (1 if has_failed else 2):
                own.seen.add(outcome)
                own.kept += line

    def take_violation(self, origin_ns: int, *, had_disk_error: bool = False) -> CheckResult | None:
        """The result, if an assertion has failed since the last call."""
        for node in self._nodes:
            self._read_all(node)
        result = self.result(origin_ns) if self._failures and not had_disk_error else None
        self._failures.clear()
        self._taken = self._taken or (result.reason if result else "")
        return result

    def result(
        self, origin_ns: int | None, faults: Collection[FaultRecord] = ()
    ) -> CheckResult | None:
        """None if the servers have no assertions. ``origin_ns`` is the start of the load.

        The logs of containers are complete only after the cluster was removed.
        """
        missing = self._missing()
        if not (self._invariants or self._satisfied or missing):
            return None
        figures: dict[str, Value] = {SATISFIED: freeze(self._satisfied), **missing}
        figures[EVALUATED] = tuple(message for message, hits in self._invariants.items() if hits)
        figures[UNREACHABLE] = tuple(
            message
            for message, failures in self._failures.items()
            if failures[0].report["assert_type"] == "reachability"
        )
        unexcused = {
            message: [one for one in failures if not _had_bad_disk(one, origin_ns or 0, faults)]
            for message, failures in self._failures.items()
        }
        if excused := [f"“{message}”" for message, left in unexcused.items() if not left]:
            figures[REMARK] = (
                "These assertions of the servers failed during faults of their disks, and do not "
                f"count: {', '.join(excused)}. An SDK reports only the first failure in each "
                f"process, so later ones may be missing. {missing.get(REMARK, '')}"
            ).rstrip()
        if anomalies := tuple(_anomaly(*item, origin_ns) for item in unexcused.items() if item[1]):
            reason = anomalies[0].sentence.removesuffix(".")
            return CheckResult(ASSERTIONS, Verdict.INVALID, reason, anomalies, figures)
        if self._taken:  # The search reports it with its crash state, if it can repeat it.
            reason = f"in another crash state, {self._taken}"
            return CheckResult(ASSERTIONS, Verdict.UNKNOWN, reason, figures=figures)
        held = sum(map(bool, self._invariants.values()))
        reason = f"the servers reported no failure on a healthy disk; always: {held:,} held"
        if self._satisfied:
            reached = sum(map(bool, self._satisfied.values()))
            reason += f"; sometimes, reachable: {reached:,} of {len(self._satisfied):,} satisfied"
        figures[IDLE] = not self._invariants or UNJUDGED in missing
        return CheckResult(ASSERTIONS, Verdict.VALID, reason, figures=figures)

    def _missing(self) -> dict[str, str]:
        """The figures that say why reports may be missing."""
        nodes: dict[Gap, list[str]] = {}
        for node, gaps in self._gaps.items():
            for gap in gaps:
                nodes.setdefault(gap, []).append(node)
        lines = {node: complaint_in(log) for node, log in self._logs.items()}
        return figures_of(nodes, {node: _text(line) for node, line in lines.items() if line})


def _replace(path: Path, content: bytes) -> None:
    """Makes a new file, because a container may still write to the old one."""
    with suppress(OSError):  # The verdict does not need the file.
        path.unlink(missing_ok=True)
        if content:
            path.write_bytes(content)


def _text(value: object) -> str:
    """One short line that can be printed."""
    return "".join(char if char.isprintable() else " " for char in quoted(str(value)))


def _place(location: object) -> str:
    if not isinstance(location, dict) or not location.get("file"):
        return ""
    parts: Sequence[object] = location["file"], location.get("begin_line")
    return f" at {':'.join(_text(part) for part in parts if part)}"


def _had_bad_disk(failure: _Failure, origin_ns: int, faults: Collection[FaultRecord]) -> bool:
    at_ns = failure.monotonic_ns - origin_ns
    return any(
        fault.asked_ns <= at_ns <= (span.end_ns or at_ns) + LATE_EXIT_NS
        for fault in faults
        for span in fault.spans(node=failure.node)
        if span.kind in (Effect.DISK_FAILING, Effect.DISK_DAMAGED)
    )


def _anomaly(message: str, failures: Sequence[_Failure], origin_ns: int | None) -> Anomaly:
    failure, nodes = failures[0], tuple(dict.fromkeys(one.node for one in failures))
    report, (first, *others) = failure.report, nodes
    what = f"“{message}” was false on {first}"
    if report["assert_type"] == "reachability":
        what = f"{first} reached the unreachable “{message}”"
    sentence = what + _place(report.get("location"))
    if details := report.get("details"):
        sentence += f", with {_text(json.dumps(details, ensure_ascii=False))}"
    if others:
        sentence += f" (also on {', '.join(others)})"
    return Anomaly(
        findings.FAILED_ASSERTION,
        f"{sentence}.",
        at_ns=0 if origin_ns is None else max(0, failure.monotonic_ns - origin_ns),
        nodes=nodes,
        detail=message,
    )

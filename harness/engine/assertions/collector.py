"""Collects the reports of the servers' assertions during a run."""

from __future__ import annotations

import json
import math
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.analysis.crash_log import quoted
from harness.core.cluster import Cluster
from harness.core.cluster.processes import AnnouncesStarts
from harness.core.server_assertions import (
    ASSERTIONS_FILE,
    VARIABLE,
    AssertionsSeen,
    FailedReport,
    Gap,
)
from harness.engine.assertions.complaints import complaint_in
from harness.engine.assertions.parsing import KEY, Report
from harness.engine.assertions.reports import CHUNK_BYTES, ReportFile
from harness.engine.file_changes import FileWatch

POLL_S = 0.05
MOST_KEPT_BYTES = 1 << 20
"""The limit of a node's file after the run. Half of it is reserved for failures."""
REPEAT_NS = 10**9
"""Reports of one failure at one node count once within this time."""
MOST_ASSERTIONS = 10_000
MOST_FAILURES = 20
"""These limits are for messages with a changing part, each of which is a new assertion."""


@dataclass(slots=True)
class _Node:
    """``kept`` has the first report of each assertion and outcome, which are in ``seen``."""

    file: ReportFile
    kept: bytearray = field(default_factory=bytearray)
    seen: set[tuple[str, bool, bool]] = field(default_factory=set)

    def keep(self, report: Report, outcome: tuple[str, bool, bool], most_bytes: int) -> None:
        """Keeps a report if it is the first with its outcome, and if there is room."""
        if outcome in self.seen:
            return
        line = f"{json.dumps({KEY: report})}\n".encode()
        if len(self.kept) + len(line) <= most_bytes:
            self.seen.add(outcome)
            self.kept += line


class Assertions:
    """Collects the reports of all nodes, across their restarts."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Node] = {}
        self._failures: dict[str, list[FailedReport]] = {}
        """Their times are on the monotonic clock."""
        self._satisfied: dict[str, int] = {}
        self._invariants: dict[str, int] = {}
        """The message of each ``always`` and ``unreachable`` → how often it was evaluated."""
        self._gaps: dict[str, set[Gap]] = {}
        self._logs: dict[str, Path] = {}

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
                _write_anew(ended.file.path, bytes(ended.kept))

    def _read_all(self, node: str) -> None:
        for _ in range(2):  # A new file may have replaced the one that is read first.
            for _ in range(math.ceil(self._nodes[node].file.unread_bytes / CHUNK_BYTES)):
                self._read(node)

    def _read(self, node: str) -> None:
        for report in self._nodes[node].file.read():
            self._add(node, report)

    def _add(self, node: str, report: Report) -> None:
        """Counts a report by the type of its assertion, and records it if it is a failure."""
        message = _text(report.get("message") or report.get("id") or "")
        # The SDK for Python passes on any value, such as the None of `leader and leader.is_up`.
        is_hit = bool(report.get("hit"))
        is_true = bool(report.get("condition"))
        has_failed = False
        match report.get("assert_type"), report.get("must_hit"):
            case "always", _ if is_hit and "condition" not in report:
                self._gaps[node].add(Gap.UNREADABLE)
                return
            case "always", _:
                _count(self._invariants, message, is_hit)
                has_failed = is_hit and not is_true
            case "reachability", False:
                _count(self._invariants, message, is_hit)
                has_failed = is_hit
            case "reachability", True:
                _count(self._satisfied, message, is_hit)
            case "sometimes", _:
                _count(self._satisfied, message, is_hit and is_true)
            case _:
                return
        if has_failed:
            self._add_failure(node, message, report)
        most_bytes = MOST_KEPT_BYTES if has_failed else MOST_KEPT_BYTES // 2
        self._nodes[node].keep(report, (message, is_hit, is_true), most_bytes)

    def _add_failure(self, node: str, message: str, report: Report) -> None:
        """Records a failure, unless the node has just reported the same one."""
        if message not in self._failures and len(self._failures) >= MOST_FAILURES:
            self._gaps[node].add(Gap.TOO_MANY)
            return
        failures = self._failures.setdefault(message, [])
        now_ns = time.monotonic_ns()
        last = next((earlier for earlier in reversed(failures) if earlier.node == node), None)
        if last is None or now_ns > last.at_ns + REPEAT_NS:
            failures.append(_failed_report(report, node, now_ns))

    def has_failures(self) -> bool:
        """Whether an assertion has failed, including the reports that were not read yet."""
        for node in self._nodes:
            self._read_all(node)
        return bool(self._failures)

    def forget_failures(self) -> None:
        """Lets a search begin its next crash state without the failures of the last one."""
        self._failures.clear()

    def seen(self, origin_ns: int | None) -> AssertionsSeen:
        """What was read so far. ``origin_ns`` is the start of the load, if there was one.

        The logs of containers are complete only after the cluster was removed.
        """

        def in_run_time(report: FailedReport) -> FailedReport:
            return replace(report, at_ns=0 if origin_ns is None else report.at_ns - origin_ns)

        lines = {node: complaint_in(log) for node, log in self._logs.items()}
        return AssertionsSeen(
            invariants=dict(self._invariants),
            satisfied=dict(self._satisfied),
            failures={
                message: tuple(map(in_run_time, reports))
                for message, reports in self._failures.items()
            },
            gaps={node: tuple(sorted(gaps)) for node, gaps in self._gaps.items() if gaps},
            complaints={node: _text(line) for node, line in lines.items() if line},
        )


def _count(counts: dict[str, int], message: str, hits: int) -> None:
    if message in counts or len(counts) < MOST_ASSERTIONS:
        counts[message] = counts.get(message, 0) + hits


def _write_anew(path: Path, content: bytes) -> None:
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
    return ":".join(_text(part) for part in parts if part)


def _failed_report(report: Report, node: str, at_ns: int) -> FailedReport:
    details = report.get("details")
    return FailedReport(
        node=node,
        at_ns=at_ns,
        is_unreachable=report["assert_type"] == "reachability",
        place=_place(report.get("location")),
        details=_text(json.dumps(details, ensure_ascii=False)) if details else "",
    )

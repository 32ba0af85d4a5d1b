"""Explains why a server died or cannot start, from its log and from its last steps."""

from __future__ import annotations

import re
from pathlib import PurePath

from harness.checker.anomalies.results import listed
from harness.checker.explain.disk_faults import before_start, destroyed_before, fault_words
from harness.checker.explain.doubts import exits
from harness.core.run import RunRecord
from harness.optional.raft_rules.cluster import Cluster, Node, Step
from harness.optional.raft_rules.coincidences import Coincidences
from harness.optional.raft_rules.file_mistakes import losses, rejected
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import STEP_NS, Breach, Hint, Rules, hint
from harness.traces.reader import TraceDamage, merged
from harness.traces.shapes import Fields

QUOTED = 160
CALLERS = 3

_TRACEBACK = re.compile(r"^((?:  File .*\n(?:    .*\n)*)+)(\w.*)$", re.MULTILINE)
"""The frames of a Python traceback, and its exception."""
_STANDARD = re.compile(r"/lib/python3[.\d]*/(?!(?:site|dist)-packages)")
"""The files of Python's standard library."""
_FRAME = re.compile(r'^  File "(.+)", line \d+, in (\S+)\n(?:    (\S.*))?', re.MULTILINE)


class Exits(Rules):
    """Notes what each server did last."""

    def __init__(
        self, cluster: Cluster, record: RunRecord, until_ns: int, events: Coincidences
    ) -> None:
        super().__init__(cluster, record)
        self._events = events
        self._until_ns = until_ns
        self._last: dict[str, int] = {}
        """Node → the time of its last line."""
        self._lines: dict[str, tuple[Step, ...]] = {}

    def on_message(self, t: int, node: Node, _line: Fields) -> None:
        """Notes the last lines, because those of a restart may follow."""
        if t <= self._until_ns:
            self._last[node.name] = t
            self._lines[node.name] = node.lines()

    on_boot = on_durable = on_operator = on_role = on_commit = on_apply = on_message

    def _is_starting(self, node: Node) -> bool:
        """Whether a server failed at a start, and not while it was running.

        Some faults can restart a server at any time. But a start that fails would fail again.
        """
        last = self._last.get(node.name, node.started)
        until = self._until_ns
        if until - last <= STEP_NS or not before_start(self.record, node.name, last, until):
            return False
        record = self.record
        own_trace = {name: trace for name, trace in record.traces.items() if name == node.name}
        lines = merged(own_trace, clocks=record.machine_clocks)
        boots = (line.t - record.origin_ns for line in lines if line.e == "boot")
        try:
            next_boot = next((t for t in boots if t > until), None)
        except (TraceDamage, OSError):
            return False  # The rest of the trace may have had a start.
        if next_boot is None:
            return True
        failed_again = any(until < t < next_boot and name == node.name for t, name in exits(record))
        return failed_again or bool(destroyed_before(record, next_boot, node.name))

    def explain(self, node: Node, quoted: str, *, crashed: bool) -> Breach:
        """Why a server ended. ``quoted`` is what the finding quotes of its log."""
        record = self.record
        name = node.name
        t = self._until_ns
        ended = self._last.get(name, node.started)
        hints = _exception(record.logs.get(name, ""), quoted)
        if crashed and not self._is_starting(node):
            if not hints:
                hints = losses(record, node, t)
            if not hints and any(file in quoted for file in node.files.present):
                hints = rejected(node.files, quoted)
            events = self._events.during(name, ended - STEP_NS, t)
            hints += hint("events", events, f"In its last step, it had {listed(events)}.")
            did = f"{name} died. {node.summary()}"
            lines = self._lines.get(name, ())
            return Breach(Rule.KEEP_RUNNING, t, name, did, hints, lines)
        fault = before_start(record, name, ended - STEP_NS, t, first=True)
        after = f" after {fault_words(fault)}" if fault else ""
        if damage := destroyed_before(record, t, name):
            hints += hint("damage", True, f"Earlier {damage}, which may be the reason.")
        else:
            hints += losses(record, node, t) or rejected(node.files, quoted)
        did = f"{name} did not start{after}. Before, {node.summary()}"
        return Breach(Rule.RECOVER, t, name, did, hints, tuple(node.stored))


def _exception(log: str, quoted: str) -> list[Hint]:
    """Describes the Python exception that a finding quotes. Empty if the log has none."""
    for text, error in _TRACEBACK.findall(log):
        frames = _FRAME.findall(text)
        frames = [it for it in frames if not _STANDARD.search(it[0])] or frames
        if frames and error.strip()[:QUOTED] in quoted:
            calls = [f"{name} ({PurePath(file).name})" for file, name, _ in reversed(frames)]
            _, _, source_line = frames[-1]
            at = f" at “{source_line[:QUOTED]}”" if source_line else ""
            where = ", called by ".join(calls[: CALLERS + 1])
            return hint("exception", True, f"It raised “{error[:QUOTED]}”{at} in {where}.")
    return []

"""Explains why a server died or cannot start, from its log and from its last steps."""

from __future__ import annotations

import re
from collections import defaultdict
from itertools import chain
from pathlib import PurePath

from harness.checker.checks.results import listed
from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.coincidences import TRANSFER_NS, TRANSFERRING, Coincidences
from harness.checker.diagnosis.file_mistakes import UNUSUAL, Mistake, losses, refusals
from harness.checker.diagnosis.rule import STEP_NS, Rules
from harness.checker.explain.disk_faults import (
    before_start,
    destroyed_before,
    fault_words,
    ignored_sync,
    may_have_lost_power,
)
from harness.checker.explain.doubts import exits
from harness.core.run import RunRecord
from harness.traces.reader import merged

REPAIRS = (" torn ", " truncat", " repair", " unfinished ", " incomplete ")
"""Words in a log line with which servers report that they found an unfinished write."""

QUOTED = 160
MESSAGES = 2
"""The number of messages of a server's last step that are shown."""

CALLERS = 3

_TRACEBACK = re.compile(r"^((?:  File .*\n(?:    .*\n)*)+)(\w.*)$", re.MULTILINE)
"""The frames of a Python traceback, and its exception."""
_STANDARD = re.compile(r"/lib/python3[.\d]*/(?!(?:site|dist)-packages)")
"""The files of Python's standard library."""
_FRAME = re.compile(r'^  File "(.+)", line \d+, in (\S+)\n(?:    (\S.*))?', re.MULTILINE)


class Exits(Rules):
    """Notes what each server did last, and what it found at its last successful start."""

    def __init__(
        self, cluster: Cluster, record: RunRecord, until_ns: int, events: Coincidences
    ) -> None:
        super().__init__(cluster, record)
        self._events = events
        self._until_ns = until_ns
        self._found: dict[str, str] = {}
        self._last: dict[str, int] = {}
        """Node → the time of its last line."""
        self._ids: dict[tuple[str, int], Fields] = {}
        """(node, id) → the first message with this id that the node has sent or received."""
        self._handling: defaultdict[str, list[Fields]] = defaultdict(list)
        """Node → the messages and requests of its last step, if it has done nothing since."""

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Notes a start after a crash that came while a snapshot was installed."""
        self.on_durable(t, node, line)
        self._found.pop(node.name, None)
        index = line["snapshot"][0]
        if node.booted and index > max(node.log.snapshot, node.log.last):
            self._found[node.name] = (
                "At its previous start, it had found a half-installed snapshot: the snapshot "
                f"ended at entry {index}, and the log at {node.log.last}."
            )

    def on_durable(self, t: int, node: Node, _line: Fields) -> None:
        """Notes that a step has ended."""
        if t <= self._until_ns:
            self._last[node.name] = t
            self._handling[node.name].clear()

    def on_message(self, t: int, node: Node, line: Fields) -> None:
        """Notes a message."""
        if "id" in line:
            self._ids.setdefault((node.name, line["id"]), line)
        if "to" in line or t - self._last.get(node.name, t) > STEP_NS:
            self.on_durable(t, node, line)
        if "from" in line and t <= self._until_ns:
            self._last[node.name] = t
            self._handling[node.name].append(line)

    def on_operator(self, t: int, node: Node, line: Fields) -> None:
        """Notes a request of an operator."""
        if line["result"] or t - self._last.get(node.name, t) > STEP_NS:
            self.on_durable(t, node, line)
        if not line["result"] and t <= self._until_ns:
            self._last[node.name] = t
            self._handling[node.name].append(line)

    def is_starting(self, node: Node) -> bool:
        """Whether a server failed at a start, and not while it was running.

        Some faults can restart a server at any time. But a start that fails would fail again.
        """
        last, until = self._last.get(node.name, node.started), self._until_ns
        if until - last <= STEP_NS or not before_start(self.record, node.name, last, until):
            return False
        record = self.record
        lines = merged({node.name: record.traces[node.name]}, clocks=record.machine_clocks)
        boots = (it.t - record.origin_ns for it in lines if it.e == "boot")
        booted = next((it for it in boots if it > until), None)
        return (
            booted is None
            or any(until < t < booted and name == node.name for t, name in exits(record))
            or bool(destroyed_before(record, booted, node.name))
        )

    def death(self, node: Node, quoted: str) -> str:
        """Sentences about a server that ended. ``quoted`` is what the finding quotes of its log."""
        words = _exception(node.name, self.record.logs.get(node.name, ""), quoted)
        if self.is_starting(node):
            return f"{words}{node.name} failed at its start. {self.start(node, quoted)}"
        if not words and (mistake := self._mistake(node, quoted)):
            words = f"{node.name} died with an error. {mistake.mechanism} {mistake.evidence}"
            return f"{words} {self._found.get(node.name, '')}".rstrip()
        messages = " and ".join(map(_message, self._handling[node.name][-MESSAGES:]))
        if not (words or messages):
            return ""
        handling = f" It was handling {messages}." if messages else ""
        return (
            f"{words}{node.name} was a {node.role} of term {node.term}, with a snapshot up to "
            f"entry {node.log.snapshot}, commit index {node.commit} and a log up to entry "
            f"{node.log.last}.{handling}{self._circumstances(node, quoted)}"
        )

    def _circumstances(self, node: Node, error: str) -> str:
        """Sentences about rare events just before a crash, and about an id in its error."""
        since = self._last.get(node.name, self._until_ns) - STEP_NS
        is_recent = self._until_ns - since <= 2 * STEP_NS or self._handling[node.name]
        just = listed(self._events.during(node.name, since, self._until_ns) if is_recent else [])
        words = f" It had just {just}." * bool(just)
        recent = self._events.during(node.name, self._until_ns - TRANSFER_NS, since)
        if TRANSFERRING in recent and node.role == "leader":
            words += " It was transferring its leadership."
        for number in re.findall(r"(?<![\d.:])\d{4,20}(?![.:]?\d)", error):
            if line := self._ids.get((node.name, int(number))):
                what = "a forwarded write" if "forward" in line["kind"] else "a read index request"
                whose = f"from {line['from']}" if "from" in line else "that it had sent"
                return f"{words} {number} is the id of {what} {whose}."
        return words

    def start(self, node: Node, quoted: str) -> str:
        """Sentences about the files of a server that does not start. See :meth:`death`."""
        record, log, at_ns = self.record, node.log, self._until_ns
        if sync := ignored_sync(record, node.name, at_ns):
            return sync
        ended = self._last.get(node.name, node.started)
        fault = before_start(record, node.name, ended - STEP_NS, at_ns, first=True)
        snapshot = f"a snapshot up to entry {log.snapshot} and " * (log.snapshot > 0)
        after = f" It was ended by {fault_words(fault)}." if fault else ""
        saved = f"{node.name} had saved {snapshot}its log up to entry {log.last}.{after}"
        if destroyed := destroyed_before(record, at_ns, node.name):
            parts = [saved, f"Earlier {destroyed}, which may be the reason."]
        elif mistake := self._mistake(node, quoted):
            found = self._found.get(node.name, "")
            return f"{mistake.mechanism} {saved} {mistake.evidence} {found}".rstrip()
        else:
            parts = [
                "No fault had damaged its saved data, so the server does not recover from what its "
                "own writes and a crash left on the disk.",
                saved,
            ]
        if changes := listed([*node.files.recent]):
            parts.append(f"It was in the middle of a save, and had {changes}.")
        rare = {
            did for file in node.files.present.values() for it in file.writes for did in it.saved
        }
        if unusual := sorted(it for it in rare if it.startswith(tuple(UNUSUAL))):
            parts.append(f"Its files contain the save in which it had {unusual[-1]}.")
        repair = "" if node.files.present else self._repair(node)
        parts += filter(None, (self._found.get(node.name), repair))
        return " ".join(parts)

    def _mistake(self, node: Node, error: str) -> Mistake | None:
        power = may_have_lost_power(self.record, node.name, self._until_ns)
        return next(
            chain(losses(node, power=power), refusals(node.files, error, power=power)), None
        )

    def _repair(self, node: Node) -> str:
        """Quotes the last log line about an unfinished write, except in the final error."""
        lines = self.record.logs.get(node.name, "").splitlines()
        error = lines[-1][-40:] if lines else ""
        found = [it for it in lines if error not in it and any(word in it for word in REPAIRS)]
        return f"At an earlier start, it had logged “{found[-1][:QUOTED]}”." if found else ""


def _exception(node: str, log: str, quoted: str) -> str:
    """Describes the Python exception that a finding quotes. Empty if the log has none."""
    for text, error in _TRACEBACK.findall(log):
        frames = _FRAME.findall(text)
        frames = [it for it in frames if not _STANDARD.search(it[0])] or frames
        if frames and error.strip()[:QUOTED] in quoted:
            path, function, source = frames.pop()
            at = f", at “{source[:QUOTED]}”" if source else ""
            callers = ", ".join(
                f"{name} ({PurePath(file).name})" for file, name, _ in frames[::-1][:CALLERS]
            )
            return (
                f"The server of {node} died with “{error[:QUOTED]}” in {function} "
                f"({PurePath(path).name}){at}. " + f"Its callers were {callers}. " * bool(callers)
            )
    return ""


def _message(line: Fields) -> str:
    if line["e"] == "operator":
        return f"the request “{line['request']} {line['about']}”".replace(" ”", "”")
    hidden = ("t", "node", "e", "from", "kind", "round", "sum", "content")
    fields = ", ".join(f"{name} {it}" for name, it in line.items() if name not in hidden)
    return f"“{line['kind']}” from {line['from']} ({fields})"

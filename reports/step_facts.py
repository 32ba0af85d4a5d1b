"""What each node did in each step of a walk: its exits, its files and its rare log lines."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.analysis.dead_servers import exit_times
from harness.analysis.explained_lines import unexplained
from harness.analysis.log_entries import TRACEBACK, LogEntry, parse
from harness.analysis.power_losses import undone_words
from harness.analysis.rare_lines import Chosen, Weight, choose, message_of
from harness.core.cluster.node_logs import ESCAPE
from harness.core.effects import Effect
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND
from harness.core.walks import FileChanges, file_changes_of
from harness.reports import logs
from harness.reports.story import Story
from harness.reports.words import clean, joined, shorten, without_middle

LONGEST_LINE = 160
LONGEST_NAME = 40
LONGEST_PARSED = 4000
MOST_NAMES = 2
LATE_NS = 20 * MILLISECOND
"""A line that has arrived this soon after the last step still belongs to it."""

_HARMS = {
    Effect.POWER_LOST: "had a power loss that undid {}",
    Effect.DISK_DAMAGED: "got damage: {}",
}


class Fact(NamedTuple):
    """Something that nodes did.

    Attributes:
        words: printable text that follows the names of the nodes.
        spread: for a log line, how often a node has logged its message in a step. Otherwise 0.
    """

    at_ns: int
    nodes: tuple[str, ...]
    words: str
    weight: Weight
    spread: int = 0

    @property
    def is_logged(self) -> bool:
        """Whether the words quote a log."""
        return self.spread > 0

    @property
    def subject(self) -> str:
        """For example: ``n1 and n3``."""
        return clean(joined(self.nodes, "and"))

    def __str__(self) -> str:
        return f"{self.subject} {'logged ' if self.is_logged else ''}{self.words}"


Facts = Mapping[int, Sequence[Fact]]
"""The facts of each step in order of time, by the place of the step in its story."""


def facts_of(record: RunRecord, story: Story, focus_ns: int) -> Facts:
    """Collects the facts of each step. ``record`` must be without secrets.

    Long logs are read only around ``focus_ns``.
    """
    facts = defaultdict[int, list[Fact]](list)
    for place, fact in (
        *_harms(record, story),
        *_logged(record, story, focus_ns),
        *_exits(record, story),
        *_files(record, story),
    ):
        facts[place].append(fact)
    return {place: _merged(some) for place, some in facts.items()}


def _merged(facts: Sequence[Fact]) -> list[Fact]:
    """The facts in order of time. Nodes that did the same share the first of their facts."""
    merged: dict[str, Fact] = {}
    for fact in sorted(facts, key=lambda fact: fact.at_ns):
        first = merged.get(fact.words, fact)
        merged[fact.words] = first._replace(nodes=tuple(sorted({*first.nodes, *fact.nodes})))
    return [*merged.values()]


def most_telling(facts: Sequence[Fact], most: int) -> list[Fact]:
    """The weightiest facts, in their order. Of equally heavy lines, the rarer ones."""
    best = sorted(facts, key=lambda fact: (-fact.weight, fact.spread))[:most]
    return [fact for fact in facts if fact in best]


def _harms(record: RunRecord, story: Story) -> Iterator[tuple[int, Fact]]:
    for span in (span for fault in record.faults for span in fault.spans(*_HARMS)):
        if span.detail and (place := story.place_at(span.start_ns)) is not None:
            words = shorten(_HARMS[span.kind].format(undone_words(span)), 2 * LONGEST_LINE)
            yield place, Fact(span.start_ns, tuple(span.nodes), words, Weight.TROUBLE)


def _exits(record: RunRecord, story: Story) -> Iterator[tuple[int, Fact]]:
    """Yields a fact, with the place of its step, for each node that exited during a step."""
    for node, times in exit_times(record).items():
        exits_by_place = defaultdict[int | None, list[int]](list)
        for at_ns in times:
            exits_by_place[story.place_at(at_ns)].append(at_ns)
        for place, exits in exits_by_place.items():
            if place is not None:
                words = f"exited {len(exits):,} times" if len(exits) > 1 else "exited"
                yield place, Fact(exits[0], (node,), words, Weight.TROUBLE)


def _files(record: RunRecord, story: Story) -> Iterator[tuple[int, Fact]]:
    """Yields a fact, with the place of its step, for the changes to each node's files.

    If the changes cover more than this step, the fact says since when.
    """
    places = {scene.step: place for place, scene in enumerate(story.scenes)}
    previous = {later.step: scene.step for scene, later in pairwise(story.scenes)}
    for changes in file_changes_of(record.faults):
        if (place := places.get(changes.step)) is not None:
            words = _file_words(changes)
            if changes.after != previous.get(changes.step, 0):
                words += f" (since step {changes.after})" if changes.after else " (since the start)"
            yield place, Fact(story.scenes[place].ended_ns, (changes.node,), words, Weight.FILES)


def _file_words(changes: FileChanges) -> str:
    kinds = {"made": changes.new, "replaced": changes.replaced, "removed": changes.removed}
    clauses = []
    for verb, paths in kinds.items():
        if names := tuple(without_middle(path, LONGEST_NAME) for path in paths):
            noun = "files" if names[1:] else "file"
            clauses.append(f"{verb} the {noun} {joined(names, 'and', MOST_NAMES)}")
    return ", and ".join(clauses)


def _logged(record: RunRecord, story: Story, focus_ns: int) -> Iterator[tuple[int, Fact]]:
    """Yields a fact, with the place of its step, for each notable log line.

    The times before and after the walk are periods too, because they show what is usual.
    """
    starts = [scene.began_ns for scene in story.scenes]
    starts.append(story.scenes[-1].ended_ns + LATE_NS)
    entries = defaultdict[str, list[LogEntry]](list)
    for node, log in (record.read_logs(focus_ns) if record.read_logs else {}).items():
        lines = [line[:LONGEST_PARSED] for line in ESCAPE.sub("", log.text).split("\n")]
        times = logs.line_times(record, node, lines, log.received_ns)
        timed = zip(times, lines, strict=True)
        for entry in parse((at if sure else None, line) for (at, sure), line in timed if line):
            # Where threads write over each other, a traceback loses its message.
            has_words = any(map(str.isalnum, entry.head)) and not entry.head.startswith(TRACEBACK)
            if entry.time is not None and has_words:
                entries[node].append(entry)
    periods = defaultdict[tuple[str, int], list[LogEntry]](list)
    for node, entry in unexplained(record, entries):
        periods[node, bisect_right(starts, entry.time or 0) - 1].append(entry)
    for (node, place), chosen in choose(periods).items():
        if 0 <= place < len(story.scenes):
            for line in chosen:
                at_ns = line.entry.time or 0
                yield place, Fact(at_ns, (node,), _quote(line), line.weight, line.spread)


def _quote(line: Chosen) -> str:
    words = f"“{without_middle(message_of(line.entry.head), LONGEST_LINE)}”"
    if line.earlier:
        words += f", after “{without_middle(line.earlier, LONGEST_LINE)}”"
    return words

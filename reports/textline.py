"""The counterexample in plain text, 80 columns wide."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.verdict import LaneSegment
from harness.reports.counterexample import Counterexample, ShownOperation, decisive, segment_words
from harness.reports.timescale import Need, Scale, scale
from harness.reports.words import fault_words, numeral, shorten

WIDTH = 78
INDENT = 2
STATE = 24
"""The maximum width of the text that lists the possible values of the key, in columns."""


@dataclass(frozen=True, slots=True)
class TextPicture:
    """A counterexample as lines of text.

    ``labelled`` means that the bars have labels. Otherwise they have only numbers, and need
    sentences below the picture.
    """

    lines: tuple[str, ...]
    labelled: bool


def timeline(example: Counterexample) -> TextPicture:
    """Draws a counterexample as lines of text.

    If it is too wide, tries shorter lists of values, and then bars without labels. If it still does
    not fit, the picture has no lines.
    """
    for labels, words in ((True, True), (True, False), (False, False)):
        lines = _Drawing(example, labels, words).lines()
        if all(len(line) <= WIDTH for line in lines):
            return TextPicture(lines, labels)
    return TextPicture((), labelled=False)


def sentences(example: Counterexample) -> tuple[str, ...]:
    """A sentence for each operation: ``① Process 2 wrote 3 …``."""
    return tuple(f"{numeral(it.number or 0)} {example.sentence(it)}" for it in example.actors)


@dataclass(frozen=True, slots=True)
class _Drawing:
    """One attempt to draw the picture within 80 columns.

    Without ``labels``, the bars have only numbers. Without ``words``, lists of values are
    shortened.
    """

    example: Counterexample
    labels: bool
    words: bool

    def lines(self) -> tuple[str, ...]:
        example = self.example
        names = {shown.operation.process: shown.operation.client for shown in example.actors}
        name_width = INDENT + 2 + max(len(name) for name in [*names.values(), example.key])
        place = self._places(name_width)
        lines = [self._row(process, name, place) for process, name in names.items()]
        if example.lane:
            lines.append(self._lane(place, name_width))
        for fault in example.faults:
            words = f"during {fault.id} {fault_words(fault)}"
            lines.append(" " * name_width + shorten(words, WIDTH - name_width))
        return tuple(lines)

    def _places(self, start: int) -> Scale:
        """The column of each call and return.

        Different times have different columns, and every bar has room for its label.
        """
        operations = self.example.actors
        instants = self.example.instants(operations)
        first = instants[0]
        last = instants[-1]
        needs = []
        for shown in operations:
            item = shown.operation
            until = last if item.end is None else item.end
            needs.append(Need(item.start, until, len(self._inner(shown))))
        for segment in self.example.lane:
            begins = max(segment.start, first)
            ends = _until(segment, last)
            needs.append(Need(begins, ends, len(self._state(segment)) + (3 if self.words else 2)))
        return scale(instants, needs, start=start, width=0, least=1)

    def _row(self, process: int, name: str, place: Scale) -> str:
        line = " " * INDENT + name
        mine = [shown for shown in self.example.actors if shown.operation.process == process]
        for shown in mine:
            line = _put(line, round(place.at(shown.operation.start)), self._bar(shown, place))
        if any(shown.culprit for shown in mine):
            legal = f"   legal: {self.example.legal}" if self.example.legal and self.labels else ""
            line += f" ✕{legal}"
        return line.rstrip()

    def _inner(self, shown: ShownOperation) -> str:
        words = f" {shown.words} " if self.labels else ""
        return f"{numeral(shown.number or 0)}├{words}"

    def _bar(self, shown: ShownOperation, place: Scale) -> str:
        item = shown.operation
        inner = self._inner(shown)
        if item.end is None:
            return inner + "╌╌"
        width = round(place.at(item.end)) - round(place.at(item.start))
        return inner.ljust(width) + "┤"

    def _state(self, segment: LaneSegment) -> str:
        certain = decisive(segment, self.example.actors)
        if self.words:
            words = segment_words(segment.values, decisive=certain)
        else:
            words = "/".join(segment.values) or segment_words((), decisive=certain)
        return shorten(words, STATE if self.words else STATE // 2)

    def _lane(self, place: Scale, head: int) -> str:
        """The row with the values that the key could hold. ``head`` is the width of the names."""
        line = (" " * INDENT + self.example.key).ljust(head)
        last = place.instants[-1]
        for number, segment in enumerate(self.example.lane):
            left = round(place.at(segment.start))
            right = round(place.at(_until(segment, last)))
            wall = "│" if number else ""
            line = _put(line, left, wall)
            line += self._state(segment).center(max(0, right - left - len(wall)))
        return line.rstrip()


def _until(segment: LaneSegment, last: int) -> int:
    return last if segment.end is None else min(segment.end, last)


def _put(line: str, column: int, text: str) -> str:
    return line.ljust(column)[:column] + text

"""Pairs calls with their completions, like :func:`harness.histories.assemble.pair`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from harness.columns.arrays import Flags, Numbers, numbers, order_of_groups, ranked
from harness.histories.fast import require
from harness.histories.fast.holes import FLOAT, INTEGER, TEXT
from harness.histories.fast.lines import Lines
from harness.histories.fast.templates import Hole, Kind, Pattern

NO_LINE = -1


def has(lines: Lines, name: str, places: Numbers, wanted: Callable[[Pattern], bool]) -> Flags:
    """Which of some lines have a ``wanted`` pattern in a field."""
    found = np.array([wanted(it.fields.get(name)) for it in lines.templates], np.bool_)
    return found[lines.lines.skeleton[places]]


def is_given(pattern: Pattern) -> bool:
    """Whether a field is neither missing nor nil."""
    return pattern is not None


def is_float(pattern: Pattern) -> bool:
    """Whether a field has a float."""
    return isinstance(pattern, float) or (isinstance(pattern, Hole) and pattern.kind == FLOAT)


def _is_integer(pattern: Pattern) -> bool:
    return isinstance(pattern, Hole) and pattern.kind == INTEGER


def tokens(lines: Lines, name: str, places: Numbers, constant: Callable[[Pattern], int]) -> Numbers:
    """The tokens in a field of some lines. ``constant`` gives one to a field without a hole."""
    patterns = [it.fields.get(name) if it.kind < Kind.NEMESIS else None for it in lines.templates]
    slots = numbers(it.slot if isinstance(it, Hole) else -1 for it in patterns)
    constants = numbers(0 if isinstance(it, Hole) else constant(it) for it in patterns)
    skeleton = lines.lines.skeleton[places]
    if slots.max() < 0:
        return constants[skeleton]
    found = lines.lines.first[places]
    found += slots[skeleton]
    found = lines.lines.tokens.take(found, mode="clip")
    lacking = np.flatnonzero((slots < 0)[skeleton])
    found[lacking] = constants[skeleton[lacking]]
    return found


def counter(lines: Lines, name: str, places: Numbers, missing: int) -> Numbers:
    """The whole numbers in a field of some lines."""
    patterns = (it.fields.get(name) for it in lines.templates if it.kind < Kind.NEMESIS)
    require(all(it is None or _is_integer(it) for it in patterns), f"an unusual {name}")
    return tokens(lines, name, places, lambda _: missing)


@dataclass(frozen=True, slots=True)
class Pairs:
    """The operations, in the order of their calls in the file.

    Attributes:
        kinds: the :class:`Kind` of each line.
        call, end: the lines of each operation. The end may be :data:`NO_LINE`.
        process: the code of its process, as the file has it.
        by_process: the operations, sorted by process.
    """

    kinds: NDArray[np.int8]
    call: Numbers
    end: Numbers
    process: Numbers
    by_process: Numbers

    @property
    def events(self) -> Numbers:
        """The lines with the events of clients."""
        return np.flatnonzero(self.kinds < Kind.NEMESIS)

    def successions(self) -> tuple[Numbers, Numbers]:
        """Each operation that is not the last of its process, and the next one of that process."""
        process = self.process[self.by_process]
        same = np.flatnonzero(process[:-1] == process[1:])
        return self.by_process[same], self.by_process[same + 1]


def pair(lines: Lines) -> Pairs:
    """Finds the completion of each call. It is the next event of the same process."""
    kinds = np.array([it.kind for it in lines.templates], np.int8)[lines.lines.skeleton]
    calls = np.flatnonzero(kinds == Kind.INVOKE)
    ends = np.flatnonzero((kinds > Kind.INVOKE) & (kinds < Kind.NEMESIS))
    require(len(calls), "no calls")
    process = _processes(lines, calls)
    ranks, count = ranked(np.concatenate((process, _processes(lines, ends))))
    callers, enders = ranks[: len(calls)], ranks[len(calls) :]
    by_process = order_of_groups(callers, count)
    called = np.bincount(callers, minlength=count)
    unanswered = called - np.bincount(enders, minlength=count)
    require(unanswered.min() >= 0 and unanswered.max() <= 1, "an event without a partner")
    answered = np.delete(by_process, np.cumsum(called)[unanswered == 1] - 1)
    end = np.full(len(calls), NO_LINE)
    end[answered] = ends[order_of_groups(enders, count)]
    require((end[answered] > calls[answered]).all(), "a completion before its call")
    pairs = Pairs(kinds, calls, end, process, by_process)
    earlier, later = pairs.successions()
    require((end[earlier] < calls[later]).all(), "a call before the last one has ended")
    return pairs


def _processes(lines: Lines, places: Numbers) -> Numbers:
    for template in (it for it in lines.templates if it.kind < Kind.NEMESIS):
        name = template.fields.get("process")
        is_hole = isinstance(name, Hole) and name.kind in (INTEGER, TEXT)
        require(is_hole or (name and isinstance(name, str)), "an unusual process")
    found = tokens(lines, "process", places, lambda it: lines.codes.code(str(it)) if it else 0)
    is_number = has(lines, "process", places, _is_integer)
    if is_number.all():
        return lines.codes.encode_integers(found)
    found[is_number] = lines.codes.encode_integers(found[is_number])
    return found


def indexes(lines: Lines, pairs: Pairs) -> Numbers:
    """The index of each call. Without indexes, it is its place among all events."""
    indexed = {is_given(it.fields.get("index")) for it in lines.templates if it.kind < Kind.NEMESIS}
    require(len(indexed) == 1, "some events without an index")
    if True in indexed:
        given = counter(lines, "index", pairs.events, 0)
        require(given[0] >= 0 and (given[1:] > given[:-1]).all(), "indexes that do not rise")
        index = counter(lines, "index", pairs.call, 0)
    else:
        index = pairs.call - np.searchsorted(np.flatnonzero(pairs.kinds > Kind.NEMESIS), pairs.call)
    if "of" in lines.syntax.counters:
        names_call = has(lines, "of", pairs.end, is_given) & (pairs.end != NO_LINE)
        is_wrong = names_call & (counter(lines, "of", pairs.end, 0) != index)
        require(not is_wrong.any(), "a completion of another call")
    return index

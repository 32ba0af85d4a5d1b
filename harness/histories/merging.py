"""Reads the files of several clients as one history, and notices files that belong together.

The events are joined before the guesses, because one client's file may have only reads.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.core.errors import FormatError
from harness.core.operations import History
from harness.core.transactions import TXN
from harness.core.values import Value
from harness.histories.reading import Reading
from harness.histories.source import Text
from harness.histories.syntax.transaction_steps import NO_PROCESS
from harness.histories.times import is_date

MERGEABLE = ("edn", "porcupine-kv", "json", "csv")
_BORDER = re.compile(r"\n;\x00\d+\n")
"""Separates two files. It is a comment in EDN, and its number keeps it from being a repetition."""
_SAMPLE = 1000
"""This number of first operations show a file's clients and keys."""


@dataclass(frozen=True, slots=True)
class JoinedText(Text):
    """The texts of several files. Errors name the line within one of them."""

    paths: tuple[str, ...]

    @staticmethod
    def of(texts: Sequence[Text]) -> JoinedText:
        """Raises FormatError if a text could not be separated again."""
        content = ""
        for number, text in enumerate(texts):
            if "\0" in text.content:
                raise text.error(text.content.index("\0"), "expected text, found 0x00")
            content += f"\n;\0{number}\n{text.content}" if number else text.content
        return JoinedText(content, texts[0].path, tuple(text.path for text in texts))

    def parts(self) -> dict[int, Text]:
        """The text of each file by its offset."""
        starts = [0, *(border.end() for border in _BORDER.finditer(self.content))]
        return dict(zip(starts, map(Text, _BORDER.split(self.content), self.paths), strict=False))

    def error(self, at: int, words: str) -> FormatError:
        text, within = self._place(at)
        return text.error(within, words)

    def line(self, at: int) -> int:
        text, within = self._place(at)
        return text.line(within)

    def _place(self, at: int) -> tuple[Text, int]:
        parts = self.parts()
        start = [*parts][bisect_right([*parts], at) - 1]
        return parts[start], at - start


def read_parts(text: JoinedText, syntax: Callable[[Reading], None], whole: Reading) -> None:
    """Reads the events of all files.

    Raises:
        FormatError: a file is damaged, or has another kind of records than the first one.
    """
    parts = {
        start: Reading(whole.format, own, meanings=whole.meanings)
        for start, own in text.parts().items()
    }
    for part in parts.values():
        syntax(part)
    _separate_processes([*parts.values()])
    for start, part in parts.items():
        if part.events and whole.events and bool(part.records) != bool(whole.records):
            raise part.text.error(0, "--merge needs events in all files, or operations in all")
        for event in part.events:
            event.at, event.index = start + event.at, len(whole.events)
            whole.events.append(event)
        whole.answers = [*whole.answers, *part.answers]
        whole.records = [*whole.records, *part.records]
        whole.strays += (stray._replace(at=start + stray.at) for stray in part.strays)
        whole.left_out += (start + at for at in part.left_out)
        whole.ignored += part.ignored
        whole.assumptions += [new for new in part.assumptions if new not in whole.assumptions]
        whole.change(timed=whole.history.timed and part.history.timed)
    whole.numbered = False
    whole.assume("merged", f"the {len(parts)} files count as one test, with times from one clock")


def _separate_processes(parts: Sequence[Reading]) -> None:
    """Each program may number its clients from 0, so a name in two files stands for two clients."""
    files = Counter(name for part in parts for name in {event.process for event in part.events})
    for number, part in enumerate(parts, start=1):
        for event in part.events:
            if files[event.process] > 1 and event.process not in ("", "nemesis", NO_PROCESS):
                event.process = f"{event.process} of file {number}"


class Outline(NamedTuple):
    """The clients, the keys and the period of a history."""

    processes: set[int]
    keys: set[Value]
    start_ns: int
    end_ns: int
    has_transactions: bool

    @staticmethod
    def of(history: History) -> Outline:
        """Looks only at the beginning of a long history."""
        first = history.operations[:_SAMPLE]
        processes, keys = {op.process for op in first}, {op.call.key for op in first}
        start_ns, has_transactions = first[0].start if first else 0, TXN in history.called()
        return Outline(processes, keys, start_ns, history.until_ns(), has_transactions)

    def belongs_with(self, other: Outline) -> bool:
        """Whether two histories look like parts of one test."""
        overlap = max(self.start_ns, other.start_ns) <= min(self.end_ns, other.end_ns)
        # Separate tests overlap too, if each counts the time from its own start.
        are_simultaneous = overlap and is_date(self.start_ns // 10**9)
        are_single = len(self.processes) == len(other.processes) == 1
        have_own_clients = are_single or self.processes.isdisjoint(other.processes)
        share_data = self.has_transactions == other.has_transactions and self.keys & other.keys
        return bool(share_data) and (have_own_clients or are_simultaneous)

"""What a power loss has done to files: in a few words, and as the reason for a server's exit."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

from harness.core.effects import DATA_LOSS, Effect, EffectSpan
from harness.core.faults import FaultRecord

LONGEST = 160
"""A list of files with more characters is cut."""

_FOLDERS = re.compile(r"(?:[^\s/]+/){2,}")
_WORD = re.compile(r"[^\W_]+")


class Suspect(NamedTuple):
    """A power loss that may keep a server from running.

    Attributes:
        files: those that the server's message names, or else all that the loss has emptied.
        are_emptied: false if they have lost only some changes. They are then patterns of paths.
    """

    fault: FaultRecord
    span: EffectSpan
    files: tuple[str, ...]
    are_named: bool
    are_emptied: bool

    @property
    def is_evident(self) -> bool:
        """Whether it explains the exit even if the server has run since."""
        return self.are_named and self.are_emptied


def undone_words(span: EffectSpan) -> str:
    """The ``detail`` of an effect, with a short list of files."""
    return span.detail if span.kind in DATA_LOSS else short_list(span.detail, span.emptied)


def short_list(words: str, emptied: Collection[str]) -> str:
    """What a power loss has undone. Of a long list, the emptied files are kept first."""
    if len(words) <= LONGEST:
        return words
    items = re.split(r", | and ", words)
    items.sort(key=lambda item: {*item.split()}.isdisjoint(emptied))
    shown: list[str] = []
    for item in map(without_folders, items):
        if shown and len(", ".join((*shown, item))) > LONGEST:
            return f"{', '.join(shown)} and more"
        shown.append(item)
    return ", ".join(shown)


def without_folders(text: str) -> str:
    """A text in which each path has at most one folder."""
    return _FOLDERS.sub(lambda folders: f"…/{folders[0].split('/')[-2]}/", text)


def names_file(message: str, path: str) -> bool:
    """Whether a server's message is about a file, or about one that fits a pattern of paths.

    A name like ``log`` is also a usual word, so it counts only in a path or in quotes. A name like
    ``node-id`` also counts as the words ``node ID``.
    """
    name = path.rpartition("/")[2]
    if not (words := _WORD.findall(name.lower())):
        return False
    pattern = re.escape(name).replace(r"\*", r"[\w.-]+").replace(r"\?", r"\w")
    before = r"[/'\"`]" if name.isalnum() else r"(?<![\w.-])"
    if re.search(rf"{before}{pattern}(?![\w-]|[./]\w)", message):
        return True
    is_phrase = len(words) > 1 and re.fullmatch(r"[A-Za-z_-]+", name) is not None
    return is_phrase and re.search(rf"(?i)\b{' '.join(words)}\b", message) is not None


def suspect_of(
    faults: Iterable[FaultRecord], node: str, dead_ns: int, message: str
) -> Suspect | None:
    """The power loss that best explains why a server has exited with a message since a time.

    Damage to the disk is a better explanation, unless the message names an emptied file.
    """
    spans = [
        (fault, span)
        for fault in faults
        for span in fault.spans(Effect.POWER_LOST, *DATA_LOSS, node=node)
        if span.start_ns <= dead_ns
    ]
    is_damaged = any(span.kind in DATA_LOSS for _, span in spans)
    suspects = (_suspect(fault, span, message) for fault, span in spans)
    plausible = (
        suspect for suspect in suspects if suspect.files and (suspect.is_evident or not is_damaged)
    )
    return max(
        plausible,
        key=lambda suspect: (suspect.is_evident, suspect.are_named, suspect.span.start_ns),
        default=None,
    )


def _suspect(fault: FaultRecord, span: EffectSpan, message: str) -> Suspect:
    """A power loss with the files that a message names, or else with all that it has emptied."""
    if named := tuple(path for path in span.emptied if names_file(message, path)):
        return Suspect(fault, span, named, are_named=True, are_emptied=True)
    changed = dict.fromkeys(kind.file for kind in span.undone)
    if named := tuple(pattern for pattern in changed if names_file(message, pattern)):
        return Suspect(fault, span, named, are_named=True, are_emptied=False)
    return Suspect(fault, span, span.emptied, are_named=False, are_emptied=True)


def faults_before_exit(
    faults: Iterable[FaultRecord], node: str, dead_ns: int, message: str
) -> list[FaultRecord]:
    """The faults after which a server does not start, in their order.

    A fault that has hit the dead server is innocent. So is the last one before its first exit, if
    an earlier power loss evidently explains the exit. In doubt, the result has both.
    """
    faults = [*faults]
    ends = [
        (span.start_ns, fault)
        for fault in faults
        for span in fault.spans(Effect.DOWN, Effect.RESTARTED, node=node)
        if span.start_ns <= dead_ns
    ]
    if not ends:
        return []
    _, last = max(ends, key=lambda end: end[0])
    suspect = suspect_of(faults, node, dead_ns, message)
    if suspect is None or suspect.fault is last:
        return [last]
    return [suspect.fault] if suspect.is_evident else [suspect.fault, last]

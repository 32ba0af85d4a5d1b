"""Reads long histories quickly with the compiled core, which does not know what events mean.

The core pairs calls with completions, and keeps a *sample* of the file: the text of one operation
of each form (:mod:`.history.columns`). The reader in Python interprets the sample. Then the
core treats each operation as Python has treated that of the same form. For example, it takes the
key from the same field.

This is right only if Python reads each form in the same way in the sample as in the whole file.
Some rules depend on all values, such as those for versions. If one of them may apply, or if
anything else is unusual, the functions here return None, and Python reads the whole file.

These things are unusual:

- a damaged or incomplete line, or UTF-16
- in JSON, other types than ``invoke``, ``ok``, ``fail`` and ``info``, or other fields than
  ``process``, ``type``, ``f``, ``key``, ``value``, ``result``, ``error``, ``node``, ``time``,
  ``index`` and durations such as ``latency_ms``
- versions, times to live or fencing tokens
- other fields, if the events have no times, or if such a field may be a key or an answer
- transactions with other steps than ``r``, ``w`` and ``append``, with values that are not whole
  numbers, with answers in their calls, or without a ``process``
- a key, an argument or a result with a map, a set of anything but natural numbers, a Unicode
  escape, a list with true or false, or a number from 2⁶³ on
- times as text, events without a time among those with one, or an ``index`` that is lower than the
  one before it
- both names and numbers as processes, or some processes below 1,000,000 and some above
- a different error message in most failed calls

Each guess in ``guesses/order.py`` returns its assumptions. If the sample leads to one without
``depends_only_on_forms``, Python reads the whole file. A guess that compares the values of
different operations may not show in the sample, so it also needs a condition here.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING, BinaryIO, Literal, NamedTuple, TypeAlias

from harness.core.errors import FormatError
from harness.core.history.columns import Columns, having, of_file
from harness.core.operations import History, Operation
from harness.core.transactions import INIT, TXN
from harness.core.util.native import COMPILED
from harness.histories.entry import process_of
from harness.histories.field_names import (
    is_unimportant,
    other_fields,
    unusual_fields,
    version_names,
)
from harness.histories.guesses.clients import CALLS_AGAIN, calls_again
from harness.histories.guesses.doubts import may_expire
from harness.histories.guesses.fences import has_token
from harness.histories.guesses.ties import TIED
from harness.histories.guesses.times import GO_BACK, unit_of
from harness.histories.guesses.versions import may_have_versions
from harness.histories.jsonl import Header
from harness.histories.jsonl_reader import read_jsonl
from harness.histories.reading import UNREAD_FIELDS, Assumption, Recorded
from harness.histories.syntax.jepsen_log import OPERATION
from harness.histories.syntax.transaction_steps import is_transaction

if TYPE_CHECKING:
    from quorum_harness_native import Recording

Syntax: TypeAlias = Literal["edn", "json", "jepsen-log", "jsonl"]

_OF_ORDER = (CALLS_AGAIN, TIED.id, GO_BACK["times"].id)
"""The assumptions that depend on the order of all events. The core finds them itself."""
_KEYWORD = re.compile(r"^:(.*)", re.MULTILINE)


class Plain(NamedTuple):
    """A history that the core has read. ``repeats``: whether lines may be recorded twice."""

    recorded: Recorded
    repeats: bool


def read_own(file: BinaryIO, path: str) -> Recorded | None:
    """Reads a history in the project's own format, from the current position of the file."""
    first = file.readline()
    try:
        header = read_jsonl(first, path).header
    except FormatError:
        return None
    if header.version != Header().version:
        return None
    found = read_plain(file, "jsonl", lambda sample: read_jsonl(first + sample, path))
    if found is None:
        return None
    ignored = (name for assumption in found.recorded.assumptions for name in assumption.fields)
    return found.recorded if all(map(is_unimportant, ignored)) else None


def read_plain(
    file: BinaryIO, syntax: Syntax, interpret: Callable[[bytes], Recorded], head: bytes = b""
) -> Plain | None:
    """Reads events from the current position of a file.

    Args:
        file: the events.
        syntax: how they are written.
        interpret: the reader in Python. It gets the sample.
        head: the text before each event of a log.
    """
    recording = COMPILED and COMPILED.Recording.read(file, syntax.replace("jsonl", "json"), head)
    if recording is None or not _has_plain_text(recording, syntax):
        return None
    try:
        sample = interpret(recording.sample)
    except FormatError:
        return None
    # In the project's own format, only the values of transactions can be steps.
    if recording.nested and (syntax != "jsonl" or {TXN, INIT} & sample.history.called().keys()):
        return None
    kept = [it for it in sample.assumptions if it.id not in _OF_ORDER]
    if not all(it.depends_only_on_forms for it in kept):
        return None
    if syntax != "jsonl" and _needs_all_values(sample.history):
        return None
    if syntax != "jsonl" and _needs_other_fields(recording, sample):
        return None
    scale = 1
    if recording.times is not None and (syntax == "json" or recording.float_times):
        scale, unit = unit_of([it if recording.float_times else int(it) for it in recording.times])
        if unit not in kept:
            return None
    return _like_sample(recording, syntax, replace(sample, assumptions=tuple(kept)), scale)


def _like_sample(
    recording: Recording, syntax: Syntax, sample: Recorded, scale: int
) -> Plain | None:
    """Lets the core make all operations. ``scale`` is the unit of times, in nanoseconds."""
    own, forms = syntax == "jsonl", sorted(sample.history.operations, key=attrgetter("index"))
    if (found := recording.rows(forms, scale, not own)) is None:
        return None
    rows, tied_rows, order, repeats = found
    if own and order == "untimed" and recording.has_nemesis:
        return None  # Its events count in the places of the others.
    single = ((it.call.value, it.result) for it in forms if it.call.f not in (TXN, INIT))
    if rows.has_transactions and any(map(is_transaction, chain(*single))):
        return None  # The core cannot compare values that only look like steps.
    history = History(of_file(rows, list if own else tuple), timed=order != "untimed")
    if tied_rows is not None and syntax == "json" and recording.lacks_index:
        history = replace(history, untied=History(of_file(tied_rows, tuple)))
    assumed = [*sample.assumptions, *_of_order(recording, Columns(rows), order, syntax)]
    assumed.sort(key=lambda assumption: assumption.id == UNREAD_FIELDS)  # Python names them last.
    recorded = Recorded(sample.format, sample.header, history).assuming(*assumed)
    return Plain(recorded, repeats and syntax == "json")


def _has_plain_text(recording: Recording, syntax: Syntax) -> bool:
    """Whether the names of all fields and all letters are those that the core can handle."""
    names = [it for it in recording.names if it != "position" or syntax != "jsonl"]
    if any(version_names(tuple(names))):
        return False
    if syntax == "json" and any(
        it != "result"
        and (
            unusual_fields((it,)) or (other_fields({it: 0}, event=True) and not is_unimportant(it))
        )
        for it in names
    ):
        return False
    sample = recording.sample.decode(errors="replace")
    if syntax == "jepsen-log" and any(it["f"] == "nil" for it in OPERATION.finditer(sample)):
        return False  # The core takes this name for a missing function.
    return not may_expire([*names, *_KEYWORD.findall(recording.special_texts)], sample)


def _needs_all_values(sample: History) -> bool:
    """Whether the meaning of another tool's history may depend on more than the forms."""
    operations: Sequence[Operation] = sample.operations
    tokens = any(it.call.f in ("acquire", "release") and it.result is not None for it in operations)
    return bool(
        tokens or sample.versions or sample.sums or sample.unread or may_have_versions(operations)
    )


def _needs_other_fields(recording: Recording, sample: Recorded) -> bool:
    """Whether a field that the sample ignores may be a time or a fencing token.

    The sample does not show this, because the values of such fields are no part of a form.
    """
    if any(has_token(f, recording.names) for f in sample.history.called()):
        return True
    ignores = any(assumption.id == UNREAD_FIELDS for assumption in sample.assumptions)
    return ignores and recording.times is None


def _of_order(
    recording: Recording, operations: Columns, order: str, syntax: Syntax
) -> Iterator[Assumption]:
    own = syntax == "jsonl"
    if recording.again is not None and not own:
        process, index, before, count = recording.again
        f = having(operations, "index", [before])[0].call.f
        name = process_of(process) if syntax == "json" else str(process).removeprefix(":")
        yield calls_again(name, index, f, before, count)
    if order == "tied" and not own:
        yield TIED
    if order == "unsorted":
        yield GO_BACK["times"]

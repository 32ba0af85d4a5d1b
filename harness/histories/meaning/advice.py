"""Says why a record is no operation, and with which ``--map`` it may be one."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from harness.columns.arrays import Flags, Numbers, first_of_each, ranked
from harness.columns.codes import NIL
from harness.core.operations import BUILT_IN
from harness.core.values import Record, Value, show
from harness.histories.meaning.fields import CALL_WORDS, Fields
from harness.histories.meaning.times import as_number
from harness.histories.meanings import as_word, option
from harness.histories.names import usual_name

_FITS: Mapping[str, Callable[[Value], bool]] = {
    "type": lambda value: as_word(value).lower() in CALL_WORDS,
    "f": lambda value: usual_name(as_word(value).lower()) in BUILT_IN,
    "start": lambda value: as_number(value) is not None,
    "end": lambda value: as_number(value) is not None,
    "process": lambda value: isinstance(value, int | str),
}
"""For each necessary role, whether a value suggests that its field has it."""


def why_no_operation(fields: Fields, row: int, has_unknown_type: Flags, process: Numbers) -> str:
    """The message for a record that lacks a necessary field, or has an unknown word in it."""
    tree = fields.tree
    columns = fields.records.columns
    record = {name: tree.value(codes[row]) for name, codes in columns.items() if codes[row] != NIL}
    if "valid?" in record:
        return "this is the result of a check, not a history. Pass the history.edn beside it"
    if "f" not in record and record.keys() & {"history", "generator", "nodes"}:
        return "this is the map of a test, not a history. Pass the history.edn beside it"
    roles = ("process", "type", "f") if fields.are_events else ("f", "start", "end")
    found = [
        f"{role} {show(tree.value(fields[role][row])):.40}"
        for role in roles
        if fields[role][row] != NIL
    ]
    lacking = [role for role in _FITS if role in roles and role not in fields]
    if len(found) < len(roles) and (others := [name for name in fields.others if name in record]):
        found.append(f"the fields {', '.join(others):.120}")
    needed = "an event with process, type and f"
    if fields.is_home_made:
        needed += ", or an operation with f, start and end"
    words = f"expected {needed}, found {', '.join(found) or 'no fields'}"
    for name, value in record.items():
        is_object = isinstance(value, Record) or (isinstance(value, str) and value.startswith("{"))
        if is_object and len(lacking) == len(roles):
            return f"{words}. If the events are in {name!r}: jq -r '.{name}' FILE | harness check -"
    if lacking:
        return f"{words}. Name the fields, as in {option(_proposed(fields, row, lacking))}"
    if meanings := _types(fields, has_unknown_type, process):
        advice = "Say what each type means (invoke, ok, fail or info)"
        return f"{words}. {advice}, as in {option(meanings)}"
    return words


def _proposed(fields: Fields, row: int, lacking: list[str]) -> dict[str, str]:
    """A field for each role. Those with fewer different values come first, except for times."""
    tree = fields.tree
    names = [name for name, codes in fields.others.items() if codes[row] != NIL]
    counts = {name: len(tree.distinct(fields.others[name])) for name in names}
    found: dict[str, str] = {}
    for role in lacking:
        fitting = [name for name in names if _FITS[role](tree.value(fields.others[name][row]))]
        if role in ("start", "end"):
            times = sorted(
                fitting, key=lambda name: as_number(tree.value(fields.others[name][row])) or 0
            )
            fitting = times[-2 if role == "start" and "end" in lacking else -1 :]
        else:
            fitting.sort(key=lambda name: (counts[name] == 1, counts[name]))
        name = fitting[0] if fitting else f"FIELD{len(found) + 1 if found else ''}"
        names = [other for other in names if other != name]
        found[name] = role
    return found


def _types(fields: Fields, is_unknown: Flags, process: Numbers) -> dict[str, str]:
    """A meaning for each unknown type. The first event of a process is a call."""
    tree, types = fields.tree, fields["type"]
    firsts = first_of_each(*ranked(process))
    calling = tree.distinct(types[firsts[is_unknown[firsts]]])
    words = (
        word for word in tree.distinct(types[is_unknown & (types != NIL)]) if isinstance(word, str)
    )
    return {as_word(word)[:40]: "invoke" if word in calling else "ok" for word in [*words][:10]}

"""Reads ``harness-accepted.toml``, and adds entries to it. Users commit and edit this file."""

from __future__ import annotations

import os
import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import fields
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError, unknown
from harness.core.results.finding_ids import ID_LENGTH
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.stored_formats import STORED
from harness.core.util.files import replace_file
from harness.core.verdict import Anomaly
from harness.store.upgrade.names import todays_faults
from harness.suite_results.accepted import FILE, SCOPE, Accepted, AcceptedEntry, Named

ID = re.compile(f"[0-9a-f]{{{ID_LENGTH}}}")
MAX_BYTES = 1_000_000
HEAD = """\
# Findings that do not fail `harness run` and `harness suite`. Commit this file.
# To stop accepting a finding, delete its entries.
"""
_KEYS = {field.name.replace("_", "-"): field.name for field in fields(AcceptedEntry)}
_OF_FAULTS = ("faults", "nemeses", "found-with", "avoid")
_IDS = ("id", "guess", "tested-cause")
_LIST_FIELDS = (*SCOPE, "found_with", "added_syncs", "avoid", "suspects")


def accepted_for(config: Path | str = "") -> Accepted:
    """The entries of the file in the current folder, and of the one beside a harness.toml.

    Raises:
        UsageError: a file cannot be read, or has a mistake.
    """
    paths = Path(FILE), Path(config).parent / FILE
    entries = (entry for path in dict.fromkeys(paths) for entry in _entries(_text(path), path))
    return Accepted(tuple(dict.fromkeys(entries)))


def add_entries(entries: Sequence[AcceptedEntry]) -> None:
    """Appends entries to the file in the current folder. Its comments and line ends stay.

    Raises:
        UsageError: the file has a mistake, or a form to which no table can be appended.
    """
    path = Path(FILE)
    before = _text(path)
    line_end = "\r\n" if "\r\n" in before else "\n"
    is_blank = not before.strip("\ufeff \r\n")
    if is_blank:
        start = HEAD
    elif before.endswith("\n"):
        start = ""
    else:
        start = "\n"
    added = "\n".join([start, *(entry.text() for entry in entries)])
    text = before + added.replace("\n", line_end)
    _entries(before, path)  # Reports an existing mistake with its own message.
    try:
        _entries(text, path)
    except UsageError:
        raise UsageError(
            f"{path}: Write each entry as a table [[finding]], and try again."
        ) from None
    replace_file(path.resolve(), text.encode())


def judged(accepted: Accepted, found: Sequence[Named]) -> list[Finding]:
    """The findings of a run, each with the user's reason or with what its scope lacks."""
    from harness.store.upgrade import entries  # Runs without a finding start sooner.

    return entries.judged(accepted, found)


def with_symptom(entry: AcceptedEntry, anomaly: Anomaly, symptom: str) -> AcceptedEntry:
    """An entry that has the symptom of a violation, if it has it in the words of any release."""
    from harness.store.upgrade import entries  # Runs without a finding start sooner.

    return entries.with_symptom(entry, anomaly, symptom)


def _text(path: Path) -> str:
    """Returns the content of the user's file, or an empty text if the file does not exist."""
    if not os.path.lexists(path):
        return ""
    if not path.is_file():
        raise UsageError(f"{path}: This is not a file.")
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
        if len(content) > MAX_BYTES:
            raise UsageError(f"{path}: The file has more than {MAX_BYTES:,} bytes.")
        return content.decode()
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}") from error
    except UnicodeDecodeError:
        raise UsageError(f"{path}: The file is not in UTF-8. Save it in this encoding.") from None


def _entries(text: str, path: Path) -> list[AcceptedEntry]:
    """Parses and checks the TOML text of the file. Error messages begin with ``path``."""
    try:
        tables = tomllib.loads(text.removeprefix("\ufeff"))
    except (ValueError, RecursionError) as error:
        has_conflict = re.search("^<{7} ", text, re.MULTILINE)
        why = "Resolve the merge conflict." if has_conflict else f"not TOML: {error}"
        raise UsageError(f"{path}: {why}") from None
    STORED[FILE].check(tables.pop("version", 1), str(path))
    listed = tables.pop("finding", [])
    if tables or not isinstance(listed, list) or not all(isinstance(one, dict) for one in listed):
        found = f", not {next(iter(tables))!r:.40}" if tables else ""
        raise UsageError(f"{path}: Each entry must be a table [[finding]]{found}.")
    return [_entry(table, f"{path}: entry {number}") for number, table in enumerate(listed, 1)]


def _entry(table: Mapping[str, Any], where: str) -> AcceptedEntry:
    """Checks one table of the file, and converts it to an entry.

    An unknown key is an error, because a misspelt limit would accept too much.
    """
    values: dict[str, Any] = {}
    for key, value in table.items():
        if key not in _KEYS:
            raise UsageError(f"{where}: {unknown('key', key[:40], _KEYS)}")
        if _KEYS[key] in _LIST_FIELDS:
            values[_KEYS[key]] = _items(key, value, where)
        elif isinstance(value, str):
            values[_KEYS[key]] = value.strip().lower() if key in _IDS else value
        else:
            raise UsageError(f"{where}: {key} must be a text in quotes.")
    for key in _IDS:
        is_expected = key == "id" or key in table
        if is_expected and not ID.fullmatch(values.get(_KEYS[key], "")):
            words = f"{key} must be the {ID_LENGTH} letters and digits that name the finding"
            raise UsageError(f"{where}: {words}.")
    if not values.get("reason", "").strip():
        raise UsageError(f'{where}: Say why {values["id"]} is accepted, with reason = "…".')
    harms = [harm.value for harm in Harm]
    if "harm" in values and values["harm"] not in harms:
        raise UsageError(f"{where}: {unknown('harm', values['harm'][:40], harms)}")
    if "rate" in values and not _is_rate(values["rate"]):
        raise UsageError(f'{where}: rate must be a share of runs, such as "2/5".')
    return AcceptedEntry(**values)


def _is_rate(text: str) -> bool:
    numbers = re.fullmatch(r"([0-9]{1,6})/([0-9]{1,6})", text)
    return bool(numbers and 0 < int(numbers[1]) <= int(numbers[2]))


def _items(key: str, value: object, where: str) -> tuple[Any, ...]:
    """Checks the value of a key that takes a list. A single value counts as a list of one."""
    items: list[Any] = value if isinstance(value, list) else [value]
    item_type, expected = (int, "numbers") if key == "nodes" else (str, "texts in quotes")
    if not items or not all(type(item) is item_type and item for item in items):
        raise UsageError(f"{where}: {key} must be a list of one or more {expected}.")
    return tuple(map(todays_faults, items) if key in _OF_FAULTS else items)

"""Reads ``harness.toml``, which has the options of a run and of a suite.

The options of a run are in the tables ``target``, ``client`` and ``run``, those of a suite in
``suite``. ``docs/harness.schema.json`` describes the file for editors.

A dict of pytest's fixture ``harness_options`` that describes a different system replaces the file's
options for starting servers. If it also has a client, the whole file is ignored.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain, product, starmap
from pathlib import Path
from typing import Any

from harness.core.cluster.compose_paths import join_paths, split_paths
from harness.core.cluster.service_commands import SERVICE_KEYS, as_server
from harness.core.errors import UsageError, did_you_mean, unknown
from harness.core.features import sql_databases
from harness.core.plan import REFERENCE, RunSpec
from harness.core.util.depth import MAX_DEPTH, TOO_DEEP, not_too_deep
from harness.runs.plan import plugins
from harness.runs.plan.config_paths import beside
from harness.runs.plan.conflicts import DETAILS, STARTS, Conflict, has_own_client
from harness.runs.plan.options import FIELDS, spec_from, texts
from harness.runs.plan.services import with_server
from harness.runs.terminal import terminal

FILE = "harness.toml"
"""The default file. It is read if it is in the current directory."""

MAX_LENGTH = 1_000_000
_LONG_KEY = re.compile(rf"""(?:\.[ \t]*+(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+){{{MAX_DEPTH}}}""")
"""Matches a key with too many dots. The parser would need quadratic time and memory for it."""

_OF_TARGET = (
    *STARTS,
    *chain(*DETAILS.values()),
    *("upgrade", "rejoin", "data", "maelstrom", "nodes", "entry", "trusted", "ready_timeout"),
    "localhost",
    "server_flags",
    "share",
)
PLACES = {
    **{name: (f"target.{name}",) for name in (it.replace("_", "-") for it in _OF_TARGET)},
    "target": ("target.name",),
    "option": ("target.options",),
    "client": ("client.file", "client.program"),
    "actions": ("client.actions",),
}
"""Maps each option that is not in the table ``[run]`` to its keys, as ``table.key``."""

OF_THE_COMMAND = ("out", "test-count", "swarm", "guided", "json")
"""Options of ``harness run`` that are not fields of :class:`RunSpec`.

In the file, they are in the table ``[run]``, like most other options.
"""

KEYS: Mapping[str, str] = {
    key: name
    for name in (*(flag.removeprefix("--") for flag in FIELDS), *OF_THE_COMMAND)
    for key in PLACES.get(name, (f"run.{name}",))
}
"""Maps each ``table.key`` of the file to the name of its option."""

CALLS = ("client", "sql", "sql_replica", "sql_variety", "actions")
"""Options that say how to call a system. A test that has one replaces those of the file."""

SYSTEMS = (*STARTS, "target", "maelstrom", "sql")
"""Options that name a system."""

_DESCRIBING = ("server", "compose", "embedded", "maelstrom", "client", "sql", "upgrade", "rejoin")
_MANY_RUNS = frozenset({"test_count", "swarm", "guided"})

SUITE_LISTS = {
    "targets": "target.name",
    "workloads": "run.workload",
    "nemeses": "run.nemesis",
    "options": "",
    "exclude": "",
}
"""Maps each list in ``[suite]`` to the key that its entries set.

For example, the entry ``"raft"`` in ``targets`` sets ``target.name``. An entry can also be a table,
which can set several keys.
"""

OF_A_SUITE = ("budget", "fail-on", "keep", "resume", "scheduler", "jobs")
"""Options of ``harness suite`` that only the table ``[suite]`` can have."""


def default_file() -> Path | None:
    """``harness.toml`` in the current directory, if there is one."""
    return Path(FILE) if Path(FILE).is_file() else None


def read_run(path: Path | None) -> dict[str, Any]:
    """The options of a run by their names, such as ``time-limit``.

    Raises:
        UsageError: the file cannot be read, is not TOML, or has an unknown key.
    """
    if path is None:
        return {}
    tables = {name: it for name, it in _tables(path).items() if name != "suite"}
    return dict(_options(_entries(tables), path))


def overridden(
    shared: Mapping[str, Any], own: Mapping[str, Any], *, named: bool = False
) -> dict[str, Any]:
    """Adds the options of a command or a test to the shared ones, such as those of the file.

    Shared options are left out if an own one replaces them, as a Compose file replaces a command.
    ``named`` means that an own target is only a name.

    Raises:
        Conflict: the shared client would be tested under the name of a known system.
    """
    merged = {**shared, **own}
    target = str(merged.get("target"))
    client_options = [it for it in ("client", "sql", "embedded") if merged.get(it)]
    has_other_target = own.get("target") and target != shared.get("target") and not named
    # Without servers, the reference Raft is not taken for a name, so ``check_options`` refuses it.
    may_be_name = target != REFERENCE or any(map(merged.get, STARTS))
    if has_other_target and may_be_name and plugins.is_known_system(target):
        for name in client_options:
            if name not in own:
                raise Conflict.of("target", name, "both give the client")
    finds_nodes = own.get("compose") or own.get("containers") or own.get("kubernetes")
    replaced = {
        "nodes": finds_nodes and str(merged.get("nodes")).isdecimal(),
        "containers": own.get("compose"),
        "server": own.get("compose") or (own.get("containers") and not merged.get("kubernetes")),
        "target": own.get("maelstrom") or (own.keys() & client_options and has_own_client(target)),
    }
    return {name: it for name, it in merged.items() if name in own or not replaced.get(name)}


def described_in(
    path: Path | str, spec: RunSpec, shared: Mapping[str, Any], own: Mapping[str, Any]
) -> RunSpec:
    """Notes in a spec that a file describes its system, unless ``own`` options change the system.

    ``shared`` has the options of the file. One that makes several runs cannot repeat a single run.
    """
    in_file = {name.replace("-", "_") for name in shared}
    changed = {name.replace("-", "_") for name in own}
    names = tuple(name for name in _DESCRIBING if name in in_file)
    if not names or changed & {*_DESCRIBING, *SYSTEMS} or in_file & _MANY_RUNS:
        return spec
    return replace(spec, config=str(path), from_config=names)


def with_file(options: Mapping[str, Any]) -> dict[str, Any]:
    """Adds the options of ``harness.toml`` to those of a test. Names have ``_`` instead of ``-``.

    Raises:
        UsageError: as for :func:`read_run`.
    """
    own = {name.replace("-", "_"): it for name, it in with_server(options).items()}
    file = {name.replace("-", "_"): it for name, it in read_run(default_file()).items()}
    has_own_calls = own.get("client") or own.get("sql")
    if has_own_calls:
        file = {name: it for name, it in file.items() if name not in CALLS}
    own_system = _system(own)
    system_of_file = _system(file)
    if not system_of_file and (file.get("runtime") == "sim" or file.get("bug")):
        system_of_file = {"target": REFERENCE}
    is_other_system = system_of_file and not own_system.items() <= system_of_file.items()
    if not is_other_system:
        return overridden(file, own)
    if has_own_calls or own_system.keys() & {"target", "maelstrom", "embedded"}:
        # The file's workload, nodes and runtime would not fit this other system.
        return own
    unused = chain(*(details for name, details in DETAILS.items() if not own.get(name)))
    dropped = (
        *STARTS,
        "upgrade",
        "rejoin",
        "data",
        "share",
        "entry",
        "trusted",
        "yes",
        "localhost",
        "server_flags",
        *unused,
    )
    file = {name: it for name, it in file.items() if name not in dropped}
    return overridden(file, own)


def _system(options: Mapping[str, Any]) -> dict[str, str]:
    """The options that name a system, in a form that can be compared."""
    found = {
        name: ",".join(texts(options[name], joined=False)) for name in SYSTEMS if options.get(name)
    }
    has_node_placeholder = re.search(r"(?<!\$)\{(?!data\})", found.get("sql", ""))
    if has_node_placeholder or found.keys() & {*STARTS}:
        found.pop("sql", None)  # The URL is only the way to call the nodes.
    if "compose" in found:
        paths = split_paths(join_paths(texts(options["compose"], joined=False)))
        found["compose"] = join_paths(str(Path(path).resolve()) for path in paths)
    return found


def read_suite(path: Path) -> dict[str, Any]:
    """The options of ``harness suite`` in the table ``[suite]``: budget, test-count, …

    Without an ``out`` of its own, a suite uses that of the table ``[run]``.

    Raises:
        UsageError: as for :func:`read_run`.
    """
    tables = _tables(path)
    out = dict(_entries(tables)).get("run.out")
    shared = {} if out is None else {"out": str(out)}
    found = {**shared, **_suite(tables, path)}.items()
    return {name: it for name, it in found if name not in SUITE_LISTS and _counts(name)}


def of_the_runs(path: Path) -> dict[str, Any]:
    """The keys that decide what the runs of a suite test, with their values as they are written."""
    return {
        key: value
        for key, value in _entries(_tables(path))
        if key.removeprefix("suite.") in (*SUITE_LISTS, "services")
        or KEYS.get(key) not in (None, "yes", "seed", *OF_THE_COMMAND)
    }


def _counts(name: str) -> bool:
    """A file cannot answer the question for a user who is at a terminal."""
    return name != "yes" or terminal() is None


def has_lists(path: Path) -> bool:
    """Whether the table ``[suite]`` lists any combinations."""
    return bool(_suite(_tables(path), path).keys() & SUITE_LISTS.keys())


def combinations(
    path: Path, typed: Mapping[str, Any] | None = None
) -> Iterator[tuple[RunSpec, str]]:
    """Yields a specification and a label for each combination of a suite.

    The label shows the settings that come from the suite's list ``options``, such as ``rate=100``.
    ``typed`` has the options of the command line, which replace those of the file.

    Raises:
        UsageError: a key is unknown, or a list of the suite is empty.
    """
    tables = dict(_tables(path))
    suite = _suite(tables, path)
    tables.pop("suite", None)
    axes = {name: list(_axis(name, suite.get(name), path)) for name in SUITE_LISTS}
    exclusions = [entry.items() for entry in axes.pop("exclude") if entry]
    for chosen in product(*axes.values()):
        shared_keys = dict(_entries(tables))
        own_keys = {key: value for entry in chosen for key, value in entry.items()}
        if any(exclusion <= (shared_keys | own_keys).items() for exclusion in exclusions):
            continue
        shared = dict(_options(shared_keys.items(), path))
        own = dict(_options(own_keys.items(), path))
        merged = overridden(shared, own, named=any(map(own.get, STARTS)))
        options = of_a_run(overridden(merged, typed or {}))
        spec = described_in(path, spec_from(options), shared, {**own, **(typed or {})})
        entry_of_options = chosen[-1]  # Without ``exclude``, this is the last list.
        yield spec, " ".join(starmap(_in_words, entry_of_options.items()))


def of_a_run(options: Mapping[str, Any]) -> dict[str, Any]:
    """Leaves out the options that belong to the command, such as ``out``."""
    return {key: it for key, it in options.items() if key.replace("_", "-") not in OF_THE_COMMAND}


def _in_words(key: str, value: Any) -> str:
    """A key and its value for the label of a combination, such as ``rate=100``."""
    if key == "services":
        key, value = "target.server", as_server(value)
    text = (",".join(map(str, value)) or "none") if isinstance(value, list) else str(value)
    if KEYS[key] in ("sql", "sql-replica"):
        text = sql_databases().without_password(text)
    return f"{key.partition('.')[2]}={text}"


def _axis(name: str, entries: object, path: Path) -> Iterator[dict[str, Any]]:
    """Yields the keys and values that each entry of a list in ``[suite]`` sets.

    If the list is missing, yields one entry that sets nothing.
    """
    if entries is None:
        entries = [{}]
    if not isinstance(entries, list) or not entries:
        raise UsageError(f"{path}: suite.{name} must be a list with at least one entry")
    key = SUITE_LISTS[name]
    for entry in entries:
        if isinstance(entry, Mapping):
            yield dict(_entries(entry))
        elif isinstance(entry, str) and key:
            yield {key: entry}
        else:
            raise UsageError(f"{path}: suite.{name}: {entry!r} is not a table")


def _tables(path: Path) -> Mapping[str, Any]:
    try:
        with path.open(encoding="utf-8") as file:
            text = file.read(MAX_LENGTH + 1)
        if len(text) > MAX_LENGTH:
            raise UsageError(f"{path}: the file has more than {MAX_LENGTH:,} characters")
        if _LONG_KEY.search(text):
            raise RecursionError
        return not_too_deep(tomllib.loads(text))
    except RecursionError:
        raise UsageError(f"{path}: {TOO_DEEP}") from None
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise UsageError(f"{path}: not TOML: {error}") from error


def _suite(tables: Mapping[str, Any], path: Path) -> Mapping[str, Any]:
    found = tables.get("suite", {})
    if not isinstance(found, Mapping):
        raise UsageError(f"{path}: suite must be a table")
    return found


def _entries(tables: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yields each value with its key as ``table.key``. The table ``services`` stays one value."""
    for name, table in tables.items():
        if isinstance(table, Mapping) and name != "services":
            yield from ((f"{name}.{key}", value) for key, value in table.items())
        else:
            yield name, table


def unknown_key(key: str, path: Path, known: Collection[str]) -> UsageError:
    """The error for a key such as ``run.server``. It names the right table, or else the keys."""
    if advice := _right_place(key):
        return UsageError(f"{path}: unknown key {key!r}. {advice}")
    table, _, name = key.rpartition(".")
    names = [other.partition(".")[2] for other in known if other.startswith(f"{table}.")]
    if not names:
        return UsageError(f"{path}: {unknown('key', key, known)}")
    # A plural asks for several values or their number, and its singular key sets neither.
    meant = did_you_mean(name, [other for other in names if f"{other}s" != name])
    listed = f"the table [{table}] has: {', '.join(names)}"
    return UsageError(f"{path}: unknown key {key!r}{meant} ({listed})")


def _right_place(key: str) -> str:
    """Advice on where to write a key that is in the wrong table. Empty if no table has it."""
    name = key.rpartition(".")[2].replace("_", "-")
    places = [place for place in KEYS if name in (KEYS[place], place.partition(".")[2])]
    if name in (*SUITE_LISTS, *OF_A_SUITE):
        places.append(f"suite.{name}")
    if name == "services":
        return "Write a table [services.NAME] for each service."
    lists = [name for name, place in SUITE_LISTS.items() if place in places]
    if key.startswith("suite.") and lists:
        return f"Write the list suite.{lists[0]}."
    parts = (place.partition(".") for place in places)
    written = " or ".join(f"{entry} in the table [{table}]" for table, _, entry in parts)
    return f"Write {written}." if written else ""


def _check_service_keys(services: object, path: Path) -> None:
    """Raises UsageError if the table of a service has a key that belongs into another table.

    A key below the last service is in its table, which is easy to overlook.
    """
    if not isinstance(services, Mapping):
        return
    for name, table in services.items():
        if not isinstance(table, Mapping):
            continue
        for key in table:
            if key not in SERVICE_KEYS and _right_place(key):
                raise unknown_key(f"services.{name}.{key}", path, SERVICE_KEYS)


def _options(entries: Iterable[tuple[str, Any]], path: Path) -> Iterator[tuple[str, Any]]:
    """Turns the keys of the file into names of options. Raises UsageError for an unknown key."""
    values = dict(entries)
    _check_service_keys(values.get("services"), path)
    for key, value in with_server(values, "target.server").items():
        if key not in KEYS:
            raise unknown_key(key, path, [*KEYS, "services"])
        if KEYS[key] in OF_THE_COMMAND:
            value = str(value)  # The command parses it like an argument.
        if _counts(KEYS[key]):
            yield KEYS[key], beside(path, key, KEYS[key], value)

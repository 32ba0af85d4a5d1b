"""Converts and checks the options of a run.

They can come from the command line, ``harness.toml``, Python or pytest.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import Field, fields, replace
from math import isfinite
from pathlib import Path
from typing import Any, get_type_hints

from harness.core.application import is_application
from harness.core.cluster.compose_paths import join_paths
from harness.core.cluster.service_commands import service_commands
from harness.core.errors import UsageError, unknown
from harness.core.features import sql_databases
from harness.core.isolation import OTHER_NAMES
from harness.core.nemeses.names import with_joined_ports
from harness.core.plan import COMMANDS, Option, RunSpec
from harness.core.transactions import LIST_APPEND
from harness.core.units import parse_time
from harness.core.util.shell_words import in_one_line
from harness.runs.plan import plugins
from harness.runs.plan.hosting import is_unmanaged
from harness.runs.plan.services import with_server, with_services
from harness.runs.plan.user_files import learn_secrets
from harness.target.adapters.custom.user_client import has_only_transactions

FIELDS: Mapping[str, Field[Any]] = {
    it.metadata["option"].flag: it for it in fields(RunSpec) if "option" in it.metadata
}
"""Maps each flag, such as ``--time-limit``, to its field of :class:`RunSpec`."""

_WORKLOADS = {
    **dict.fromkeys(("write", "put"), "register"),
    "add": "set",
    "append": "append",
    "enqueue": "queue",
    "transfer": "bank",
    "poll": "log",
}
"""The default workload of an embedded class, by the first of these methods that it has."""

TYPES = get_type_hints(RunSpec)


def option_of(field: Field[Any]) -> Option:
    """The flag, the help and the limits of a field, as the command line needs them."""
    option: Option = field.metadata["option"]
    return option


def spec_from(options: Mapping[str, Any]) -> RunSpec:
    """Creates the specification of a run from its options.

    Args:
        options: the values by the names of their flags, without the dashes in front:
            ``time_limit=30``. Inside a name, ``_`` and ``-`` are equal. A value may be a text as on
            the command line, or a Python value. None means the default.

    Raises:
        UsageError: an unknown option, or a wrong value.
    """
    known = {flag.removeprefix("--").replace("-", "_"): it for flag, it in FIELDS.items()}
    values: dict[str, Any] = {}
    for name, value in with_server(options).items():
        field = known.get(name.replace("-", "_"))
        if field is None:
            raise unknown("option", name, known)
        if value is None:
            continue  # the default
        try:
            values[field.name] = parse(field, value)
        except UsageError as error:
            raise UsageError(f"{option_of(field).flag}: {error}") from error
    if values.get("localhost") and not service_commands(values.get("server", "")):
        values.setdefault("nodes", len(values["localhost"]))
    given = tuple(sorted(values.keys() - {"yes"}))  # The permission is never stored.
    if values.get("hosts"):
        values["nodes"] = len(values["hosts"])
    if isinstance(values.get("nodes"), tuple):
        values |= {"nodes": len(values["nodes"]), "names": values["nodes"]}
    spec = RunSpec(**values, given=given)
    if spec.is_embedded:
        defaults = {"nodes": 1, "nemeses": ("kill", "power"), "client": spec.embedded}
        values = {**defaults, **values}
        spec = RunSpec(**values, given=given)
    learn_secrets(spec)  # An error in the user's files may quote them.
    if commands := service_commands(spec.server):
        spec = with_services(spec, [*commands])
    spec = _with_defaults(_with_application(spec))
    if not spec.time_limit_s:
        raise UsageError("--time-limit must be more than 0")
    if spec.election_timeout_ms and len(spec.election_timeout_ms) not in (2, spec.nodes):
        raise UsageError(
            "--election-timeout takes a range (two numbers), or one number for each of the "
            f"{spec.nodes} nodes"
        )
    return spec


def _with_application(spec: RunSpec) -> RunSpec:
    """A class with its own operations is the workload, and by default also the client."""
    with suppress(UsageError):  # A wrong client is reported when the system is resolved.
        if "workload" not in spec.given and is_application(plugins.client(spec.client)):
            spec = replace(spec, workload=spec.client, client="", given=(*spec.given, "workload"))
    if plugins.names_an_application(spec.workload) and not (spec.client or spec.sql):
        return replace(spec, client=spec.workload)
    return spec


def _with_defaults(spec: RunSpec) -> RunSpec:
    """Sets the defaults that depend on other options, and removes the passwords from the URLs."""
    with suppress(UsageError):  # A wrong client is reported when the system is resolved.
        has_default_workload = "workload" not in spec.given
        if has_default_workload and (
            spec.sql or spec.isolation or has_only_transactions(plugins.client(spec.client))
        ):
            spec = replace(spec, workload=LIST_APPEND)
        elif has_default_workload and spec.embedded:
            spec = replace(spec, workload=_fitting_workload(plugins.client(spec.embedded)))
    if spec.localhost_ports.ports and spec.runtime == "auto":
        spec = replace(spec, runtime="netns")
    if "nemeses" not in spec.given and is_unmanaged(spec):
        spec = replace(spec, nemeses=())
    if spec.sql:
        spec = replace(spec, sql=sql_databases().without_password(spec.sql))
    if spec.sql_replica:
        spec = replace(spec, sql_replica=sql_databases().without_password(spec.sql_replica))
    return spec


def _fitting_workload(client: type | str) -> str:
    fitting = (name for method, name in _WORKLOADS.items() if hasattr(client, method))
    return next(fitting, "register")


def parse(field: Field[Any], value: Any) -> Any:
    """Converts and checks the value of one option. It may be a text or a Python value.

    Raises:
        UsageError: the value is wrong.
    """
    option, kind = option_of(field), TYPES[field.name]
    if field.name == "nodes" and not _is_number(value):
        return _node_names(value)
    if field.name == "compose" and isinstance(value, list | tuple):
        return join_paths(_text(path, option) for path in value)
    if field.name in COMMANDS:
        return in_one_line(_text(value, option))
    if field.name == "promise":
        return _text(OTHER_NAMES.get(str(value), value), option)
    if kind is bool:
        return _flag(value)
    if kind is int or (kind is float and option.least is not None):
        return _number(value, kind, option)
    if kind is float:
        return _seconds(value)
    if kind == tuple[int, ...]:
        return _milliseconds(value)
    if kind == tuple[str, ...]:
        return texts(value, joined=option.joined)
    return _text(value, option)


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) or bool(re.fullmatch(r"-?\d+", str(value)))


def _node_names(value: Any) -> tuple[str, ...]:
    names = texts(value, joined=True)
    for name in names:
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]*", name):
            raise UsageError(f"{name!r} is neither a number nor the name of a node")
    return names


def _flag(value: Any) -> bool:
    found = {"true": True, "1": True, "false": False, "0": False}.get(str(value).lower())
    if found is None:
        raise UsageError(f"{value!r} is neither true nor false")
    return found


def _number(value: Any, kind: type, option: Option) -> Any:
    """Converts a value to ``kind`` without rounding, and checks the option's limits."""
    try:
        number = kind(value)
    except (TypeError, ValueError):
        number = None
    if number is None or isinstance(value, bool) or not isfinite(number) or number != float(value):
        raise UsageError(f"{value!r} is not a {'whole ' if kind is int else ''}number")
    if option.least is not None and not number >= option.least:
        raise UsageError(f"{value} is less than {option.least}")
    if option.most is not None and number > option.most:
        raise UsageError(f"{value} is more than {option.most}")
    return number


def _seconds(value: Any) -> float:
    seconds = float(value) if isinstance(value, int | float) else parse_time(str(value))
    if seconds < 0:
        raise UsageError(f"{value} is less than 0")
    return seconds


def _milliseconds(value: Any) -> tuple[int, ...]:
    parts = value.split(",") if isinstance(value, str) else value
    try:
        numbers = tuple(int(it) for it in parts)
    except (TypeError, ValueError):
        numbers = (0,)  # The next check refuses this.
    if any(it <= 0 for it in numbers):
        raise UsageError(f"{value!r} is not a list of milliseconds. Write 100,300.")
    return numbers


def texts(value: Any, *, joined: bool) -> tuple[str, ...]:
    """Converts the value of an option to a tuple of texts.

    ``joined`` means that one text can have several names, separated by commas. The text ``none``
    then means that there are no names.
    """
    if isinstance(value, Mapping):
        return tuple(f"{name}={it}" for name, it in value.items())
    if isinstance(value, str | Path):
        parts = with_joined_ports(str(value)).split(",") if joined else [str(value)]
    elif isinstance(value, Sequence):
        parts = [str(it) for it in value]
    else:
        raise UsageError(f"{value!r} is not a text or a list of texts")
    found = tuple(it.strip() for it in parts if it.strip())
    return () if joined and found == ("none",) else found


def _text(value: Any, option: Option) -> str:
    """Converts a value to a text. A class is registered, and becomes its file and its name."""
    if isinstance(value, type):
        # `harness replay` finds the class by this name, too, if it is in a file.
        name = f"{inspect.getsourcefile(value)}:{value.__qualname__}"
        plugins.CLIENT_CLASSES[name] = value
        return name
    if not isinstance(value, str | Path):
        raise UsageError(f"{value!r} is not a text")
    if option.choices and value not in option.choices:
        raise unknown("value", str(value), option.choices)
    return str(value)

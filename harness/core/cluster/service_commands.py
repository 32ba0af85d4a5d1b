"""The tables ``[services.NAME]``, as one value of ``--server``.

The value is a list of shell words, in which a heading precedes each command:
``[services.db] postgres [services.api,nodes=2,after=db] ./api``. So everything that finds files or
secrets in a command also works for services, and a command line can repeat their run.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from typing import Any

from harness.core.cluster.services import MOST_NODES, Service, replica_names
from harness.core.errors import UsageError, unknown
from harness.core.util.shell_words import written_words

NAME = r"[a-z][a-z0-9_-]{0,29}"
_HEADING = re.compile(rf"\[services\.({NAME})(?:,nodes=([1-9]\d?))?(?:,after=([\w,-]+))?\]")
SERVICE_KEYS = ("command", "nodes", "after")
_PLACEHOLDERS = ("node", "index", "address", "home", "data", "peers", "nodes", "command")


def as_server(tables: object) -> str:
    """Converts the tables, by their names. Raises UsageError if one is wrong."""
    if not isinstance(tables, Mapping) or not tables:
        raise UsageError("services must have a table for each service, such as [services.db].")
    return " ".join(_with_heading(str(name), table, tables) for name, table in tables.items())


def _with_heading(name: str, table: Any, tables: Mapping[str, Any]) -> str:
    """The heading and the command of one service. Raises UsageError if its table is wrong."""
    if not re.fullmatch(NAME, name) or name in _PLACEHOLDERS:
        raise UsageError(
            f"A service cannot be called {name!r}. Use up to 30 lower-case letters, digits, - and "
            "_, and not the name of a placeholder."
        )
    table = table if isinstance(table, Mapping) else {}
    for key in table.keys() - SERVICE_KEYS:
        raise UsageError(f"services.{name}: {unknown('key', str(key), SERVICE_KEYS)}")
    command = table.get("command")
    nodes = table.get("nodes", 1)
    after = table.get("after", [])
    if not isinstance(command, str) or not _words(command):
        raise UsageError(f'services.{name} needs a command, such as command = "./server".')
    if type(nodes) is not int or not 1 <= nodes <= MOST_NODES:
        raise UsageError(f"services.{name}.nodes must be a number from 1 to {MOST_NODES}.")
    after = [*map(str, after if isinstance(after, list | tuple) else [after])]
    for other in {*after} - tables.keys():
        raise UsageError(f"services.{name}.after: {unknown('service', other, tables)}")
    heading = f"services.{name},nodes={nodes}" if nodes > 1 else f"services.{name}"
    return f"[{heading},after={','.join(after)}] {command}" if after else f"[{heading}] {command}"


def _words(command: str) -> list[str]:
    try:
        return shlex.split(command)
    except ValueError as error:
        raise UsageError(f"The command of a service cannot be split: {error}.") from None


def is_heading(word: str) -> bool:
    """Whether the command of a service begins after this word."""
    return bool(_HEADING.fullmatch(word))


def service_commands(server: str) -> dict[Service, str]:
    """The command of each service in a value of ``--server``. Empty if it is a single command.

    Raises:
        UsageError: the services do not fit each other.
    """
    if not _HEADING.fullmatch(server.partition(" ")[0].strip("'")):
        return {}
    parts: list[tuple[Service, list[str]]] = []
    for word in _words(server):
        if heading := _HEADING.fullmatch(word):
            name, node_count, awaited = heading.groups()
            nodes = replica_names(name, int(node_count or 1))
            after = tuple(awaited.split(",")) if awaited else ()
            parts.append((Service(name, nodes, after=after), []))
        elif parts:
            _, command = parts[-1]
            command.append(word)
    _check([service for service, _ in parts])
    return {
        replace(service, has_folder=any("{data}" in word for word in words)): shlex.join(words)
        for service, words in parts
    }


def written_commands(server: str) -> dict[str, str]:
    """The command of each service by its name, with the quotes that the user has written."""
    if not service_commands(server):
        return {}
    commands: dict[str, list[str]] = {}
    words: list[str] = []
    for word in written_words(server):
        if heading := _HEADING.fullmatch(word.strip("'")):
            service = heading[1]
            words = []
            commands[service] = words
        else:
            words.append(word)
    return {name: " ".join(words) for name, words in commands.items()}


def _check(services: list[Service]) -> None:
    """Raises UsageError for repeated names, too many nodes, and impossible waits."""
    names = Counter(name for service in services for name in {service.name, *service.nodes})
    for name in names:
        if names[name] > 1:
            raise UsageError(f"Two services or nodes are called {name}. Rename a service.")
    if (count := sum(len(service.nodes) for service in services)) > MOST_NODES:
        raise UsageError(f"The services have {count} nodes. Use at most {MOST_NODES}.")
    waits = {service.name: service.after for service in services}
    try:
        for name in {*TopologicalSorter(waits).static_order()} - waits.keys():
            raise unknown("service", name, waits)
    except CycleError as error:
        cycle = " after ".join(reversed(error.args[1]))
        raise UsageError(f"Services wait for each other: {cycle}. Remove one wait.") from None

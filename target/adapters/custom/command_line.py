"""Command lines with placeholders, so that one command works for all nodes."""

from __future__ import annotations

import os
import re
import shlex
from dataclasses import replace
from itertools import groupby, takewhile
from pathlib import Path
from typing import Any

from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.cluster.service_commands import service_commands
from harness.core.cluster.services import service_names
from harness.core.errors import UsageError
from harness.core.operators import COMMAND
from harness.core.programs import Program
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.placeholders import fill

_PLACE = re.compile(r"\{(?:(?:peers|nodes)(?:\.\.\.)?:|(?:node|index0?)\})")
_PORT = re.compile(r"\{(address|nodes):(\d+)\}")
_SHARED = re.compile(r"(?<!\$)\{shared\}")
_VARIABLE = re.compile(r"[A-Za-z_]\w*=")

ANY_PLACE = Place("n1", {"n1": "127.0.0.1"}, "", "", "", shared="<shared>")
"""A place with which a command can be checked before there are nodes."""


def words_of(command: str) -> list[str]:
    """Splits a command into words, as a shell does. The names of existing files become absolute
    paths, because servers run in folders of their own.

    Raises:
        UsageError: the command is empty or cannot be split.
    """
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UsageError(f"not a command: {command!r} ({error})") from None
    if not words:
        raise UsageError("the command is empty")
    first, *others = words
    return [absolute(first) if "/" in first else first, *map(absolute, others)]


def needs_of(command: str) -> tuple[tuple[Program, ...], tuple[str, ...]]:
    """The programs of a server's command, and the folders of the files that it names."""
    words = words_of(command)
    files = (Path(it) for it in words if Path(it).is_absolute())
    commands = service_commands(command).values() or [command]
    names = dict.fromkeys(words_of(one)[0] for one in commands)
    # A script or a build of the user may ignore ``--version``, and would then serve on this host.
    programs = [Program(name, version=None) if "/" in name else Program(name) for name in names]
    return tuple(programs), tuple({str(it.parent) for it in files if it.is_file()})


def can_find_peers(command: str) -> bool:
    """Whether a command tells a server about the other nodes, or about its place among them."""
    return bool(_PLACE.search(command))


def offer_other_commands(target: Any, options: TargetOptions) -> None:
    """Gives a target with ``--server`` its variables, its upgrade, and other commands' files.

    Raises:
        UsageError: a command is wrong.
    """
    if not options.server:
        return
    target.inherits_environment = True
    others = [expand_rejoin(options.rejoin, ANY_PLACE).argv] if options.rejoin else []
    if options.upgrade:
        if others and COMMAND not in others[0]:
            raise UsageError(f"With --upgrade, --rejoin must contain {COMMAND}.")
        others.append(expand(options.upgrade, ANY_PLACE))
        target.upgraded_server = lambda place: ServerSpec(expand(options.upgrade, place))
    for argv in others:
        programs, folders = needs_of(shlex.join(argv))
        target.folders = tuple(dict.fromkeys((*target.folders, *folders)))
        if argv[0] != COMMAND:
            # Of two programs with one name, the report has the version of the last.
            target.programs = (
                *(it for it in programs if it not in target.programs),
                *target.programs,
            )


def absolute(word: str) -> str:
    """The absolute path if a word names a file, and else the word."""
    # Links are not resolved: the Python of a virtual environment finds its packages by its own
    # path.
    # Path.is_file would raise an error for a word that is too long to be a path.
    return str(Path(word).absolute()) if os.path.isfile(word) else word  # noqa: PTH113


def expand(command: str, place: Place) -> tuple[str, ...]:
    """The command that starts a node's server.

    Raises:
        UsageError: there is an unknown placeholder.
    """
    commands = service_commands(command)
    own = (commands[service] for service in commands if place.node in service.nodes)
    return fill(words_of(next(own, command)), place, commands)


def expand_flags(flags: str, place: Place) -> tuple[str, ...]:
    """The arguments of ``--server-flags``. Raises UsageError if they are wrong."""
    return fill(words_of(flags), place) if flags.strip() else ()


def check_placeholders(command: str) -> None:
    """Raises UsageError for an unknown placeholder, before there are nodes."""
    nodes = service_names(service_commands(command)) or ANY_PLACE.addresses
    for node in nodes:
        expand(command, replace(ANY_PLACE, node=node, addresses=dict.fromkeys(nodes, "127.0.0.1")))


def expand_rejoin(command: str, place: Place) -> ServerSpec:
    """The command of ``--rejoin``. It may begin with ``NAME=VALUE``, and keeps ``{command}``.

    Raises:
        UsageError: there is an unknown placeholder, or no command.
    """
    words: list[str] = []
    for is_usual, group in groupby(words_of(command), COMMAND.__eq__):
        part = [*group]
        words += part if is_usual else fill(part, place)
    variables = list(takewhile(_VARIABLE.match, words))
    argv = tuple(words[len(variables) :])
    if not argv or (argv[0].startswith("-") and COMMAND not in argv):
        whole = " ".join((*variables, COMMAND, *argv))
        raise UsageError(f"--rejoin needs a whole command, such as '{whole}'.")
    return ServerSpec(argv, dict(it.split("=", 1) for it in variables))


def expand_client(command: str, cluster: Cluster, node: str) -> list[str]:
    """The command that starts a client.

    ``{node}`` is the node's name, and ``{address:PORT}`` becomes ``host:port``. ``{nodes:PORT}`` is
    such an address for each node, with the client's own node first. ``{shared}`` is the folder
    that the nodes share.
    """
    own = Node(node, cluster)

    def reached(match: re.Match[str]) -> str:
        port = int(match[2])
        return ",".join(map(str, own.seeds(port) if match[1] == "nodes" else [own.address(port)]))

    words = (_PORT.sub(reached, word).replace("{node}", node) for word in words_of(command))
    return [_SHARED.sub(lambda _: own.shared, word) for word in words]


def client_ports(command: str) -> list[int]:
    """The ports in the placeholders of a client's command."""
    return [int(port) for _, port in _PORT.findall(command)]


def redirect_client(command: str, node: str, address: str) -> list[str]:
    """The command that starts a client with ``address`` in place of all servers."""
    return [_PORT.sub(address, word).replace("{node}", node) for word in words_of(command)]

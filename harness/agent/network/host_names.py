"""Lets servers resolve the names of the nodes.

In a netns cluster they can reach no name server. On SSH machines, a name may exist only in the
user's configuration of ssh.

If a name in ``--hosts`` exists only in your ``ssh`` configuration, the servers can still resolve
it, provided that the harness has root or sudo. The hosts' own ``/etc/hosts`` stays unchanged.
"""

from __future__ import annotations

import asyncio
import os
import re
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from harness.agent import linux

_HOSTS, _SOURCES = Path("/etc/hosts"), Path("/etc/nsswitch.conf")
_LOOKUP_S = 3


def show_names(addresses: Mapping[str, str]) -> None:
    """Adds the nodes to ``/etc/hosts``. The agent must have its own mount namespace."""
    # Without these files, a cluster that uses only addresses must still start.
    with suppress(OSError):
        _cover(_HOSTS, with_nodes(os.fsdecode(_HOSTS.read_bytes()), addresses))
        sources = os.fsdecode(_SOURCES.read_bytes())
        if (changed := with_files_first(sources)) != sources:
            _cover(_SOURCES, changed)


def show_own_name() -> None:
    """Lets ``/etc/hostname`` have the host name of the process that reads it."""
    with suppress(OSError):  # Some hosts do not have this file.
        linux.mount("/proc/sys/kernel/hostname", "/etc/hostname", "none", linux.MS_BIND)


async def show_unknown_names(addresses: Mapping[str, str]) -> None:
    """Adds the names that a machine does not know, only for the agent and its later children.

    Without root, nothing changes.
    """
    lookup = asyncio.get_running_loop().getaddrinfo
    lookups = (asyncio.wait_for(lookup(node, None), _LOOKUP_S) for node in addresses)
    answers = zip(addresses, await asyncio.gather(*lookups, return_exceptions=True))
    if unknown := [node for node, answer in answers if is_unknown(answer)]:
        with suppress(OSError):
            linux.unshare(linux.CLONE_NEWNS)
            # Otherwise the whole machine would see the mounts that follow.
            linux.mount("none", "/", "none", linux.MS_REC | linux.MS_SLAVE)
            show_names({node: addresses[node] for node in unknown})


def is_unknown(answer: BaseException | Sequence[tuple[Any, ...]]) -> bool:
    """Whether a result of getaddrinfo is of no use to a cluster.

    Debian maps a machine's own name to 127.0.1.1, at which no peer could reach a server.
    """
    if isinstance(answer, BaseException):
        return True
    return any(ip_address(address[0]).is_loopback for *_, address in answer)


def with_nodes(hosts: str, addresses: Mapping[str, str]) -> str:
    """The text of a hosts file in which each node's name has only the node's address."""
    names = {node.lower() for node in addresses}
    if addresses.get("localhost") != "127.0.0.1":  # A node must not take this name away.
        names.discard("localhost")
    lines = [f"{addresses[node]} {node}" for node in addresses if node.lower() in names]
    for line in hosts.splitlines():
        words = [word for word in line.partition("#")[0].split() if word.lower() not in names]
        lines += [" ".join(words)] if len(words) > 1 else []
    return "".join(f"{line}\n" for line in lines)


def with_files_first(sources: str) -> str:
    """The text of nsswitch.conf, in which no service of the host can answer before the file."""
    return re.sub(r"(?m)^hosts:(?![ \t]*files\b)", "hosts: files ", sources)


def _cover(path: Path, text: str) -> None:
    """The mount keeps the file after its name is gone."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(os.fsencode(text))
        file.flush()
        os.fchmod(file.fileno(), 0o644)  # A server may change its user.
        linux.mount(file.name, str(path), "none", linux.MS_BIND)

"""Sends the files that a server's command needs to its machine, and adapts the command."""

from __future__ import annotations

import base64
import io
import os
import shlex
import sys
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import BinaryIO

from harness.agent.guest import CHUNK_BYTES
from harness.core.cluster import Provision, ServerSpec
from harness.core.errors import UsageError
from harness.core.programs import programs_of
from harness.runtime.remote.agents import Agents
from harness.runtime.remote.connection import zipped

MAX_BYTES = 256 << 20
"""The limit for all files of one command together."""

CODE = "code.zip"
"""The package ``harness.target`` in a node's temporary folder."""

_NEWER_PYTHON = """\
for it in python3.15 python3.14 python3.13 python3.12 python3.11; do
    "$it" -I -S -c 0 2>/dev/null && exec "$it" "$@"
done
echo "This server needs Python 3.11 or newer, but the machine has $0. Install python3.11." >&2
exit 1
"""
"""Starts a server from :data:`CODE` on a machine whose usual Python is too old for it."""


class Uploads:
    """Prepares the machines for the servers that the harness starts.

    ``command`` is the user's ``--server``, or empty.
    """

    def __init__(self, agents: Agents, request: Provision, command: str) -> None:
        self._agents, self._say, self._command = agents, request.say, command
        self._programs = [it for it in programs_of(request.target) if it.origin]
        self._sent: set[tuple[str, str]] = set()
        """The temporary folder and the name of each file that was sent."""
        self._has_reported = False

    async def launch(self, node: str, spec: ServerSpec) -> None:
        """Starts a server when its machine has the files."""
        spec = await self.prepare(node, spec)
        await self._agents.request("launch", node=node, argv=spec.argv, env=dict(spec.env))

    async def prepare(self, node: str, spec: ServerSpec) -> ServerSpec:
        """Sends the files that the node lacks. Returns the command for its machine.

        Raises:
            UsageError: a file cannot be read, or the files are too large.
        """
        folder, hello = self._agents.adopted[node]["folder"], self._agents.of_server[node].hello
        if not folder:
            return spec
        argv = list(spec.argv)
        for program in self._programs:  # The harness's cache is only on this host.
            argv = [it.replace(program.path, Path(program.name).name) for it in argv]
        files = local_files(argv, self._command, Path.cwd(), {hello["executable"]})
        if files and not self._has_reported:
            self._has_reported = True
            self._say(f"copying to each machine: {', '.join(dict.fromkeys(files.values()))}")
        for word, name in files.items():
            with Path(word).open("rb") as file:  # noqa: ASYNC230
                await self._put(node, f"files/{name}", file, os.fstat(file.fileno()).st_mode)
        paths = {word: f"{folder}/files/{name}" for word, name in files.items()}
        paths[sys.executable] = hello["executable"]
        argv = [paths.get(it, it) for it in argv]
        if any(f"{folder}/{CODE}" in it for it in spec.env.values()):
            await self._put(node, CODE, io.BytesIO(zipped("target")), 0o644)
            version = tuple(map(int, hello["python"].split(".")[:2]))
            if argv[0] == hello["executable"] and version < (3, 11):
                argv = ["sh", "-c", _NEWER_PYTHON, hello["python"], *argv[1:]]
        return ServerSpec(tuple(argv), spec.env)

    async def _put(self, node: str, name: str, file: BinaryIO, mode: int) -> None:
        """Sends a file, unless the node has it already."""
        key = self._agents.adopted[node]["folder"], name
        while key not in self._sent:
            chunk = file.read(CHUNK_BYTES)
            data = base64.b64encode(chunk).decode()
            await self._agents.request("put", node=node, name=name, data=data, mode=mode)
            if len(chunk) < CHUNK_BYTES:
                self._sent.add(key)


def local_files(
    argv: Sequence[str], command: str, current: Path, pythons: Collection[str] = ()
) -> dict[str, str]:
    """The words of a command that mean files of this host, each with its name on the machines.

    These are the files in the ``current`` folder, and those that ``command`` names by a relative
    path. All other paths mean the machine's own files. The names keep the files' relative places.

    Raises:
        UsageError: a file cannot be read, or the files are too large.
    """
    relative = {str(current / it) for it in shlex.split(command) if not Path(it).is_absolute()}

    def is_local(word: str) -> bool:
        # In the root folder, every path would be inside.
        inside = current != current.parent and Path(word).is_relative_to(current)
        # Unlike Path.is_file, this raises no error for a word that is too long to be a path.
        return (inside or word in relative) and os.path.isfile(word)  # noqa: PTH113

    others = {sys.executable, *pythons}
    paths = {it: Path(os.path.normpath(it)) for it in argv if it not in others and is_local(it)}
    if not paths:
        return {}
    for word in paths:
        if not os.access(word, os.R_OK):
            raise UsageError(f"{word} cannot be copied to the machines. Make it readable.")
    sizes = {word: Path(word).stat().st_size for word in paths}
    if sum(sizes.values()) > MAX_BYTES:
        largest = paths[max(sizes, key=sizes.__getitem__)].name
        raise UsageError(
            f"The server's files have more than {MAX_BYTES >> 20} MiB. Install {largest} on the "
            "machines, and pass its path there."
        )
    top = os.path.commonpath([it.parent for it in paths.values()])
    return {word: str(path.relative_to(top)) for word, path in paths.items()}

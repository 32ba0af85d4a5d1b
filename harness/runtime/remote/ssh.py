"""Nodes on machines that ``ssh`` reaches.

The system's ``ssh`` runs as a subprocess, so the user's configuration, jump hosts and keys apply.
"""

from __future__ import annotations

import asyncio
import re
import shlex
import shutil
import socket
import subprocess
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import RunSpec
from harness.runtime.remote.agents import on_all
from harness.runtime.remote.runtime import RemoteRuntime, Say
from harness.runtime.remote.site import FIRST_LINE, Site

MAX_HOSTS = 9
_HOST = re.compile(r"(?:\w[\w.@-]*@)?(\w[\w.-]*)", re.ASCII)
_OPTIONS = ("-T", "-oBatchMode=yes", "-oConnectTimeout=15", "-oRemoteCommand=none")

_SCRIPT = (
    "p=; for it in python3 python3.15 python3.14 python3.13 python3.12 python3.11 "
    "python3.10 python3.9; do "
    '"$it" -I -S -c "import sys; sys.exit(sys.hexversion < 0x3090000)" </dev/null 2>/dev/null '
    '&& p=$(command -v "$it") && break; done; '
    '[ -n "$p" ] || { echo "Python 3.9 or newer is not installed" >&2; exit 1; }; '
    's=; e=; [ "$(id -u)" = 0 ] || '
    '{ e=$(sudo -n "$p" -I -S -c 0 </dev/null 2>&1) && s="sudo -n" && e=; }; '
    'exec $s "$p" -I -S -c "$0" "$SSH_CONNECTION" "$PATH" "$e"'
)
"""Finds Python, and starts it as root if possible. It is one line, so any login shell passes it."""


class SshRuntime(RemoteRuntime):
    """Each host is one node, with one agent."""

    name = "ssh"

    def __init__(self) -> None:
        super().__init__()
        self._ssh = ["ssh"]
        self._hosts: dict[str, str] = {}
        """Node → the argument for ssh."""

    def use(self, spec: RunSpec) -> None:
        super().use(spec)
        try:
            self._ssh = shlex.split(spec.ssh) or ["ssh"]
        except ValueError as error:
            raise UsageError(f"--ssh is not a command: {error}") from None
        self._hosts = {}
        for host in spec.hosts:
            match = _HOST.fullmatch(host)
            if match is None:
                raise UsageError(
                    f"{host!r} is not HOST or USER@HOST. Put ports and other options into ssh's "
                    "configuration, or into --ssh."
                )
            if match[1] in self._hosts:
                raise UsageError(f"--hosts names {match[1]} twice.")
            self._hosts[match[1]] = host
        if len(spec.hosts) > MAX_HOSTS:
            raise UsageError(f"--hosts takes at most {MAX_HOSTS} hosts.")
        if len(spec.containers) > 1:
            raise UsageError("With --hosts, --containers takes one name. It may contain {node}.")

    def missing(self) -> str | None:
        return None if shutil.which(self._ssh[0]) else f"{self._ssh[0]} is not installed"

    def node_names(self) -> tuple[str, ...]:
        return tuple(self._hosts)

    def starts_servers(self) -> bool:
        return self._service("")["kind"] == "command"

    @asynccontextmanager
    async def sites(self, say: Say) -> AsyncIterator[Sequence[Site]]:  # noqa: ARG002
        yield await on_all(asyncio.to_thread(self._site, node) for node in self._hosts)

    def _site(self, node: str) -> Site:
        ssh = [*self._ssh, *_OPTIONS]
        script = shlex.join(["sh", "-c", _SCRIPT, FIRST_LINE])
        settings = self._settings(ssh, node)
        direct = bool(settings) and not {"proxyjump", "proxycommand"} & settings.keys()
        reached_at = {}
        with suppress(OSError):
            # In a cloud, the machine itself does not know its public address.
            if direct and not (found := socket.gethostbyname(settings["hostname"])).startswith(
                "127."
            ):
                reached_at[node] = found
        command = [*ssh, self._hosts[node], f"exec {script}"]
        return Site(node, command, {node: self._service(node)}, {}, reached_at, direct)

    def _settings(self, ssh: Sequence[str], node: str) -> dict[str, str]:
        """What ssh's configuration says about a host. This makes no connection."""
        try:
            done = subprocess.run(
                [*ssh, "-G", self._hosts[node]],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                errors="surrogateescape",
                check=False,
                timeout=30,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise EnvironmentFailure(f"{ssh[0]} does not work: {error}") from None
        pairs = (line.partition(" ") for line in done.stdout.splitlines())
        return {name: value for name, _, value in pairs if value != "none"}

    def _service(self, node: str) -> dict[str, object]:
        """The server on a host, for the agent."""
        assert self.spec is not None

        def filled(text: str) -> str:
            index = [*self._hosts, node].index(node) + 1
            text = text.replace("{index}", str(index)).replace("{index0}", str(index - 1))
            return text.replace("{node}", node)

        if self.spec.unit:
            return {"kind": "unit", "name": filled(self.spec.unit)}
        if self.spec.containers:
            return {"kind": "container", "name": filled(self.spec.containers[0])}
        if self.spec.pid_file:
            path, command = filled(self.spec.pid_file), filled(self.spec.start_command)
            return {"kind": "pid_file", "path": path, "command": command}
        return {"kind": "command"}

"""The agent on a machine of the user. It touches only the services that the harness names.

It writes each fault into the journal first. It ends, and thereby ends all faults, when it has heard
nothing from the harness for :data:`SILENCE_S`.
"""

from __future__ import annotations

import asyncio
import base64
import errno
import os
import signal
import socket
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from harness.agent import abilities, linux, machines
from harness.agent.handlers.state import NO_HOME, Answer
from harness.agent.journal import EXIT, KILL, LIMITS, PAUSE, RULES, SERVER, Journal
from harness.agent.machines import Machine
from harness.agent.network import host_names, rules
from harness.agent.network.links import addresses_of
from harness.agent.network.probes import Probes
from harness.agent.network.tc import devices
from harness.agent.network.tunnels import Tunnels
from harness.agent.server import Agent
from harness.agent.servers import limits, services, watchdogs
from harness.agent.servers.commands import Command
from harness.agent.servers.service import LOG_BYTES, Service
from harness.agent.tools import Refused, ToolFailed

_CLOCKS = "process-clocks"
SILENCE_S = 6
PROBE_PORT = 7411
"""The UDP port of the probes. It is fixed, so that a firewall between the machines can allow it."""
CHUNK_BYTES = 1 << 18
"""The most bytes of a file in one answer, so that other requests do not wait long."""


class Guest(Agent):
    """Adds the requests for the user's machines."""

    def __init__(
        self, journal: Journal, ssh_connection: str = "", path: str = "", sudo: str = ""
    ) -> None:
        """``ssh_connection`` and ``path`` are SSH_CONNECTION and PATH from before sudo.

        ``sudo`` is what sudo has printed if it refused to start the agent.
        """
        super().__init__()
        self._sudo = " ".join(sudo.split())
        self._journal, self._ssh = journal, ssh_connection.split()
        self._probes = Probes(PROBE_PORT)
        self._services: dict[str, Service] = {}
        self._locks: dict[tuple[str, str], socket.socket] = {}
        self._spared = {int(it) for it in self._ssh[3:]}
        self._turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A harness that is interrupted asks to undo a fault before the fault has begun."""
        self._logs: dict[str, bytes] = {}
        tunnels = Tunnels(self._machine)
        for op in ("dial", "send", "drain", "receive", "hang_up", "accepting", "expect", "arrived"):
            setattr(self, f"_do_{op}", getattr(tunnels, op))
        if path:
            os.environ["PATH"] = path
        signal.alarm(SILENCE_S)

    async def _handle(self, line: bytes) -> None:
        # The signal kills the agent even if it hangs, for example in a write to a dead connection.
        signal.alarm(SILENCE_S)
        await super()._handle(line)

    def _clean_up(self) -> None:
        """:mod:`harness.agent.guardian` undoes the other faults when no request runs."""
        for tracer in self._tracers.values():
            tracer.close()

    def _service(self, node: str) -> Service:
        return self._services[self._machine(node).node]

    def _command(self, node: str) -> Command:
        service = self._service(node)
        if not isinstance(service, Command):
            raise Refused(f"the files of {node} belong to the user")
        return service

    def _record(self, kind: str, node: str, **more: object) -> Service:
        self._journal.record(kind, node, self._service(node).described() | more)
        return self._service(node)

    # -- the machine -----------------------------------------------------------------------------

    def _do_hello(self, probe: bool = False, shaper: str = "auto") -> Answer:
        """Also returns ``ssh``, ``executable``, ``root``, and the refusal of ``sudo``."""
        answer = super()._do_hello() | {"ssh": self._ssh, "executable": sys.executable}
        answer |= {"root": os.geteuid() == 0, "sudo": self._sudo}
        if probe:
            with _more_time():
                answer["lacks"] = abilities.why_unavailable(shaper, self._guard(lease=True))
        return answer

    def _do_time(self) -> Answer:
        """Returns ``monotonic_ns`` and ``wall_ns``."""
        return {"monotonic_ns": time.monotonic_ns(), "wall_ns": time.time_ns()}

    async def _do_adopt(
        self, node: str, service: Mapping[str, Any], roles: Sequence[str], address: str = ""
    ) -> Answer:
        """Finds the server, and keeps other runs away from it.

        Changes nothing. Returns ``words`` for the user, ``addresses``, the UDP ``port`` for probes,
        the ``folder`` of a ``command``, and ``lacks`` {capability: reason}. The ``kind`` of a
        service is ``unit``, ``container``, ``pid_file``, ``pod`` or ``command``.
        """
        found = services.make(service)
        words = await found.find()
        netns = found.open_network()
        for role in roles:
            self._lock(node, role, netns)
        own = machines.ipv4_addresses(netns)
        address = address or next((it for it in (*self._ssh[2:3], *own) if it in own), "")
        if not address:
            raise Refused("the machine has no IPv4 address")
        home = found.home if isinstance(found, Command) else NO_HOME
        besides = tuple(it for it in own if it != address)
        # An agent that controls only the links of a Pod does not see the server's processes.
        shared = "server" in roles
        machine = Machine(
            node, address, netns, home, besides=besides, find=found.processes, shared=shared
        )
        self._services[node] = found
        if self._links is not None:
            self._record(RULES, node)
        self._add(machine)
        return {
            "words": words,
            "addresses": addresses_of(machine),
            "port": self._probes.port(node),
            "folder": found.folder if isinstance(found, Command) else "",
            "lacks": {**_lacks(machine), **found.lacks()},
        }

    def _do_forget(self, node: str) -> None:
        """Gives up a node whose network no longer exists, because it has moved to another agent."""
        if self._links is not None:
            self._links.forget(node)
        self._probes.close(node)
        self._tracer(node).end()
        os.close(self._machines.pop(node).netns)

    def _lock(self, node: str, role: str, netns: int) -> None:
        """Keeps other runs away from a node. The kernel frees the name when the agent ends."""
        with linux.in_netns(netns):
            lock = socket.socket(socket.AF_UNIX)
        if (node, role) in self._locks:
            self._locks[node, role].close()
        self._locks[node, role] = lock
        try:
            lock.bind(f"\0quorum-harness-{role}")
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                raise Refused(f"{node} is in use by another run, or named twice") from None
            raise

    async def _do_recover(self, dry_run: bool) -> Answer:
        """Undoes the journals of lost runs. Returns what it has ``found``."""
        found = []
        for journal in Journal.lost():
            found += [f"{kind} of {node}" for kind, node, _ in journal.entries()] or ["a journal"]
            if not dry_run and (failures := await journal.undo()):
                raise Refused(f"not undone: {', '.join(failures)}")
        return {"found": found}

    async def _do_restore(self, node: str, dry_run: bool) -> Answer:
        """Removes rules and limits and resumes the server, without a journal.

        Returns what it has ``found``.
        """
        found = []
        if rules.remove_all([self._machine(node).netns], dry_run=dry_run):
            found.append(f"{RULES} of {node}")
        if devices.remove_all(self._machine(node).netns, dry_run=dry_run):
            found.append(f"tc filters of {node}")
        if any(it.stopped for it in self._service(node).processes()):
            found.append(f"{PAUSE} of {node}")
            if not dry_run:
                await self._service(node).resume()
        if groups := limits.left_groups(self._machine(node)):
            found.append(f"{LIMITS} of {node}")
            if not dry_run:
                limits.restore([(str(it), ()) for it in groups], ())
        return {"found": found}

    # -- links -----------------------------------------------------------------------------------

    def _do_peers(self, nodes: Mapping[str, tuple[list[str], int]], spared: list[int]) -> None:
        """Introduces the nodes of other agents.

        No rule applies to the spared ports, or to that of the agent's own SSH connection.
        """
        self._spared |= {*spared}
        for node, (addresses, port) in nodes.items():
            if node not in self._machines:
                self._peers[node], self._probes.peers[node] = addresses, (addresses[0], port)
        if self._links is not None:
            self._links.move(self._peers)

    def _guard(self, *, lease: bool) -> rules.Guard:
        forwards = any(it.forwards for it in self._services.values())
        return rules.Guard(lease, tuple(sorted(self._spared)), forwards)

    def _do_firewall(
        self,
        how: str,
        clients: str = "",
        observers: Sequence[str] = (),
        lease: bool = True,
        shaper: str = "auto",
    ) -> Answer:
        for node in self._machines:
            self._record(RULES, node)
        with _more_time():
            return super()._do_firewall(how, clients, observers, lease, shaper)

    def _do_prepare_shaping(self) -> Answer:
        """During a cut, this work could keep the agent from renewing the lease."""
        with _more_time():
            return super()._do_prepare_shaping()

    # -- servers ---------------------------------------------------------------------------------

    async def _do_launch(self, node: str, argv: list[str], env: dict[str, str]) -> None:
        """Starts the server. Only a ``command`` uses ``argv`` and ``env``."""
        async with self._turns[node]:
            service = self._service(node)
            if isinstance(service, Command):
                await service.spawn(argv, env, self._tracer(node).before_exec())
            else:
                await self._record(KILL, node, is_starting=True).start()
            self._journal.record(KILL, node, None)

    async def _do_kill(self, node: str) -> None:
        async with self._turns[node]:
            with self._tracer(node).untraced():
                await self._ending(node).kill()

    async def _do_stop(self, node: str, timeout_s: float) -> Answer:
        async with self._turns[node]:
            return {"ended": await self._ending(node).stop(timeout_s)}

    def _ending(self, node: str) -> Service:
        if reason := self._service(node).lacks().get("kill"):
            raise Refused(reason)
        self._refuse_if_vital(node)
        signalled = [[it.pid, it.started] for it in self._service(node).processes()]
        return self._record(KILL, node, signalled=signalled)

    def _refuse_if_vital(self, node: str) -> None:
        """A server may arm a watchdog at any time, for example when it becomes the leader."""
        if reason := watchdogs.why_vital(self._service(node).processes()):
            raise Refused(reason)

    async def _do_pause(self, node: str) -> None:
        async with self._turns[node]:
            self._refuse_if_vital(node)
            await self._record(PAUSE, node).pause()

    async def _do_resume(self, node: str) -> None:
        async with self._turns[node]:
            await self._service(node).resume()
            self._journal.record(PAUSE, node, None)

    def _do_skew(self, node: str, **skew: float) -> None:
        self._refuse_if_vital(node)
        super()._do_skew(node, **skew)

    def _do_limit(
        self, node: str, name: str, cpu: float | None, memory: int | None, files: bool
    ) -> None:
        if cpu is not None or memory is not None or files:
            self._refuse_if_vital(node)
        self._limits = self._limits or limits.Limits(name, partial(self._journal.record, LIMITS))
        if memory is not None or files:  # The server may exit, even when the limit has ended.
            self._record(EXIT, node)
        super()._do_limit(node, name, cpu, memory, files)

    # -- files -----------------------------------------------------------------------------------

    async def _do_create(self, node: str, addresses: Mapping[str, str]) -> None:
        """Creates the folder of a ``command``. On SSH machines, it can resolve these nodes."""
        self._record(SERVER, node)
        self._command(node).create()
        if self._ssh:
            await host_names.show_unknown_names(addresses)

    def _do_put(self, node: str, name: str, data: str, mode: int) -> None:
        """Appends ``data`` to a file in the folder of a ``command``."""
        self._command(node).put(name, base64.b64decode(data), mode)

    def _do_read(self, node: str, name: str, offset: int) -> Answer:
        """Returns a part of a file in the folder of a ``command``."""
        with suppress(FileNotFoundError), self._command(node).path(name).open("rb") as file:
            file.seek(offset)
            return {"data": base64.b64encode(file.read(CHUNK_BYTES)).decode()}
        return {"data": None}

    async def _do_log(self, node: str, offset: int) -> Answer:
        """Returns a part of the server's log since ``adopt``, as base64 ``data``."""
        if offset == 0:
            try:
                self._logs[node] = (await self._service(node).log())[-LOG_BYTES:]
            except ToolFailed as error:
                self._logs[node] = f"There is no log: {error}\n".encode()
        return {"data": base64.b64encode(self._logs[node][offset : offset + CHUNK_BYTES]).decode()}


@contextmanager
def _more_time() -> Iterator[None]:
    """Allows for a block that keeps the agent from reading heartbeats, before the first fault."""
    signal.alarm(2 * SILENCE_S)
    try:
        yield
    finally:
        signal.alarm(SILENCE_S)


def _lacks(machine: Machine) -> dict[str, str]:
    """Capability → why the agent's rights, the server's cgroup or its watchdog do not allow it."""
    found = {it: reason for it in ("cpu", "memory") if (reason := limits.why_not(machine, it))}
    for process in machines.server_processes(machine):
        with suppress(ProcessLookupError, FileNotFoundError):
            try:
                limits.file_limits(process.pid)
            except PermissionError:
                found["files"] = "limiting the open files of another user needs CAP_SYS_RESOURCE"
            try:
                os.kill(process.pid, 0)
            except PermissionError:
                reason = "signals to another user's server need root, or sudo without a password"
                found |= {"kill": reason, "pause": reason}
                found[_CLOCKS] = (
                    "tracing another user's server needs root, or sudo without a password"
                )
    if reason := watchdogs.why_vital(machines.server_processes(machine)):
        found |= dict.fromkeys(("kill", "pause", "cpu", "memory", "files", _CLOCKS), reason)
    return found

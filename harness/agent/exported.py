"""The agent of a netns cluster whose servers are the services of a Compose file.

The images and the user's files never change. All writes go to the nodes' data folders, or to a
tmpfs that ends with the agent.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import socket
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.agent import linux
from harness.agent.disk import copies
from harness.agent.handlers.state import Answer
from harness.agent.network.bridge import Bridge, address
from harness.agent.server import Agent
from harness.agent.servers import containers
from harness.agent.servers.containers import DISKS, OWNERS, ROOT, Container, Service, inside
from harness.agent.tools import Refused

_FIRST_DELAY_S, _LAST_DELAY_S, _STABLE_S = 0.1, 60.0, 10.0
"""As in Docker, the delay of restarts doubles until a container has run for some time."""


class Exported(Agent):
    """Runs each service in its image. Faults reach only the services that are nodes.

    The first requests are ``project``, ``build`` and ``create``, which makes the roots and volumes.
    ``fill`` gives a node's data folders their initial content, and ``renew`` also its root.
    """

    def __init__(self, bridge: Bridge, channel: socket.socket) -> None:
        super().__init__(bridge, channel)
        for descriptor in {int(it.name) for it in Path("/proc/self/fd").iterdir()} - {0, 1, 2}:
            with suppress(OSError):  # Servers must not inherit the channels to the harness.
                os.set_inheritable(descriptor, False)
        self._addresses: dict[str, str] = {}
        self._networks: dict[str, int] = {}
        self._containers: dict[str, Container] = {}
        self._keepers: dict[str, asyncio.Task[None]] = {}
        self._numbers = itertools.count()

    def _do_project(self, project: dict[str, Any], scratch: str, logs: dict[str, str]) -> None:
        os.umask(0o022)
        self._project, self._scratch = project, Path(scratch)
        linux.mount("tmpfs", scratch, "tmpfs", 0)
        self._outputs = {name: _pipe_to(path) for name, path in logs.items()}
        for source, owners in project["binds"].items():
            if Path(source).is_dir():
                containers.overlay(Path(source), self._new_folder(), self._place(source))
            elif copies.copy(Path(source), self._place(source), {}, written=True) != "copied":
                raise Refused(f"{source} is too large for a copy. Mount its folder instead.")
            containers.set_owners(self._place(source), owners)

    def _do_build(
        self,
        nodes: list[tuple[str, str]],
        subnet: int = 0,
        ports: dict[str, list[int]] | None = None,
    ) -> Answer:
        answer, services = super()._do_build(nodes, subnet, ports), self._project["services"]
        assert self._bridge is not None
        numbers = {name: at for at, name in enumerate({**self._machines, **services}, start=1)}
        self._addresses = {name: address(number, subnet) for name, number in numbers.items()}
        for name, number in numbers.items():
            node = self._machines.get(name)
            self._networks[name] = node.netns if node else self._bridge.add_node(number, subnet)
        return answer

    def _do_create(self) -> Answer:
        for name, netns in self._networks.items():
            service = Service(**self._project["services"][name])
            self._containers[name] = Container(service, self._new_root(service), netns, self._place)
        for name, target, source, mode in self._project["volumes"]:
            copies.make_folder(to := self._place(source), mode)
            content = inside(self._containers[name].root, target)
            is_filled = target and content.is_dir() and not any(to.iterdir())
            if is_filled and copies.copy(content, to, {}, written=True) != "copied":
                raise Refused(f"{target} in the image of {name} is too large for a volume")
        return self._addresses

    def _do_firewall(
        self,
        how: str,
        clients: str = "",
        observers: Sequence[str] = (),
        lease: bool = False,
        shaper: str = "auto",
    ) -> Answer:
        observers = [*observers, *(self._addresses[it] for it in self._project["observers"])]
        return super()._do_firewall(how, clients, observers, lease, shaper)

    def _new_folder(self) -> Path:
        return self._scratch / str(next(self._numbers))

    def _place(self, source: str) -> Path:
        if not source.startswith(f"{DISKS}/"):
            return inside(self._scratch / "sources", source)
        _, _, node, path = source.split("/", 3)
        return inside(self._machine(node).home / "data", path)

    def _new_root(self, service: Service) -> Path:
        root, image = self._new_folder(), Path(service.image)
        containers.overlay(image / ROOT, self._new_folder(), root)
        containers.set_owners(root, json.loads((image / OWNERS).read_bytes()))
        hosts = ["127.0.0.1\tlocalhost", "::1\tip6-localhost ip6-loopback"]
        for name, other in self._project["services"].items():
            hosts.append(f"{self._addresses[name]}\t{' '.join(other['names'])}")
        for name, lines in (("hosts", hosts), ("hostname", service.names[:1])):
            inside(root, f"/etc/{name}").write_text("\n".join(lines) + "\n")
        return root

    async def _do_fill(self, node: str) -> Answer:
        pairs = self._project["data"][node]
        places = [(str(self._place(source)), str(self._place(to))) for source, to in pairs]
        return await self._do_reset(node, places)

    async def _do_renew(self, node: str) -> Answer:
        if self._server(node)():
            raise Refused(f"{node} cannot be wiped while its server runs")
        self._keep_down(node)
        container = self._containers[node]
        container.root = self._new_root(container.service)
        return await self._do_fill(node)

    async def _do_spawn(self, node: str, argv: list[str], env: dict[str, str]) -> Answer:
        def start() -> None:
            skew = self._tracer(node).before_exec() if node in self._machines else None
            self._first[node] = self._containers[node].start(argv, env, self._outputs[node], skew)

        # The restart policy may have been faster than this request.
        if node not in self._machines or not self._server(node)():
            self._keep_down(node)
            start()
            self._keepers[node] = asyncio.create_task(self._keep_up(node, start))
        return {"pid": self._first[node].pid}

    async def _keep_up(self, name: str, start: Callable[[], None]) -> None:
        """Follows the restart policy. Returns when the service has ended for good."""
        policy, _, most = self._containers[name].service.restart.partition(":")
        now, delay_s = asyncio.get_running_loop().time, 0.0
        for restarts in itertools.count():
            began, code = now(), await _exit_code(self._first[name])
            is_done = code == 0 or 0 < int(most or 0) <= restarts
            if policy == "no" or (policy == "on-failure" and is_done):
                return
            delay_s = max(_FIRST_DELAY_S, 2 * delay_s if now() - began < _STABLE_S else 0)
            await asyncio.sleep(min(delay_s, _LAST_DELAY_S))
            start()

    def _keep_down(self, node: str) -> None:
        if node in self._keepers:
            self._keepers[node].cancel()

    async def _do_kill(self, node: str) -> None:
        self._keep_down(node)
        await super()._do_kill(node)

    async def _do_stop(self, node: str, timeout_s: float) -> Answer:
        self._keep_down(node)
        self._first[node].send_signal(self._containers[node].service.stop_signal)
        code = await _exit_code(self._first[node], timeout_s)
        await self._do_kill(node)
        return {"ended": code is not None}

    async def _do_ended(self, service: str, timeout_s: float) -> Answer:
        done, _ = await asyncio.wait([self._keepers[service]], timeout=timeout_s)
        return {"code": self._first[service].returncode if done else None}

    async def _do_healthy(self, service: str, timeout_s: float) -> Answer:
        container, first = self._containers[service], self._first[service]
        with suppress(OSError):  # The container has ended.
            check = container.execute(first.pid, container.service.health)
            code = await _exit_code(check, timeout_s)
            check.kill()
            return {"healthy": code == 0}
        return {"healthy": False}


async def _exit_code(child: subprocess.Popen[bytes], timeout_s: float | None = None) -> int | None:
    """Waits for the end of a process. Returns None if it still runs after ``timeout_s``."""
    if child.poll() is not None:
        return child.returncode
    loop, ended, descriptor = (
        asyncio.get_running_loop(),
        asyncio.Event(),
        linux.pidfd_open(child.pid),
    )
    # The exit code of a traced process comes only after its tracer has seen it.
    loop.add_reader(descriptor, lambda: None if child.poll() is None else ended.set())
    try:
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(ended.wait(), timeout_s)
    finally:
        loop.remove_reader(descriptor)
        os.close(descriptor)
    return child.returncode


def _pipe_to(path: str) -> int:
    """A pipe whose content is appended to a log. ``> /dev/stdout`` would truncate a file."""
    log = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    ours, theirs = os.pipe()
    os.fchmod(theirs, 0o622)
    asyncio.get_running_loop().add_reader(ours, lambda: os.write(log, os.read(ours, 1 << 16)))
    return theirs

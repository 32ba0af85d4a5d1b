"""Executes the requests to the agent, one JSON object per line. Undoes all faults at the end."""

from __future__ import annotations

import asyncio
import inspect
import json
import os
import signal
import sys
from typing import Any

from harness.agent import machines, memory
from harness.agent.handlers.clients import ClientHandlers
from harness.agent.handlers.cluster import ClusterHandlers
from harness.agent.handlers.files import FileHandlers
from harness.agent.handlers.links import LinkHandlers
from harness.agent.handlers.resources import ResourceHandlers
from harness.agent.handlers.tracing import TracingHandlers
from harness.agent.servers import processes
from harness.agent.servers.cgroups import PREFIX
from harness.agent.tools import NotRunning, Refused, ToolFailed, log


class Agent(
    ClusterHandlers, LinkHandlers, ClientHandlers, TracingHandlers, FileHandlers, ResourceHandlers
):
    """Executes the requests for one cluster. Each method ``_do_OP`` handles the request ``OP``.

    Requests and answers are JSON objects, one per line. Answers may come in another order::

        {"id": 7, "op": "state", "node": "n1"}
        {"id": 7, "ok": {"state": "running", "pid": 312}}
        {"id": 8, "error": "no such node: 'n9'"}

    An error also has ``"code": "not running"`` if the server has no running process. A link is
    ``[from, to]``. A node's *server* is every process in its network and container except ``init``.
    """

    async def serve(self) -> None:
        """Serves until standard input ends or a signal comes, then cleans up."""
        loop = asyncio.get_running_loop()
        serving = asyncio.create_task(self._read_requests())
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(number, serving.cancel)
        loop.add_signal_handler(signal.SIGCHLD, processes.reap)
        try:
            await serving
        except asyncio.CancelledError:
            log("ended by a signal")
        finally:
            self._clean_up()

    async def _read_requests(self) -> None:
        reader = asyncio.StreamReader(limit=1 << 24)
        loop = asyncio.get_running_loop()
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        running: set[asyncio.Task[None]] = set()
        while line := await reader.readline():
            task = asyncio.create_task(self._handle(line))
            running.add(task)
            task.add_done_callback(running.discard)

    async def _handle(self, line: bytes) -> None:
        """Executes one request and writes its answer."""
        number: object = None
        try:
            request: dict[str, Any] = json.loads(line)
            number, name = request.pop("id"), request.pop("op", None)
            method = getattr(self, f"_do_{name}", None)
            if method is None:
                raise Refused(f"unknown request {name!r}")
            answer = method(**request)
            if inspect.isawaitable(answer):
                answer = await answer
            reply = {"id": number, "ok": answer or {}}
        except (NotRunning, memory.OverBudget) as error:
            reply = {"id": number, "error": str(error), "code": error.code}
        except (Refused, ToolFailed, processes.SignalFailed) as error:
            reply = {"id": number, "error": str(error)}
        except OSError as error:
            where = f" ({error.filename})" if error.filename else ""
            reply = {"id": number, "error": f"{error.strerror or error}{where}"}
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            reply = {"id": number, "error": f"not a request: {type(error).__name__}: {error}"}
        sys.stdout.write(json.dumps(reply) + "\n")
        sys.stdout.flush()
        if reply.get("code") == memory.OverBudget.code:
            # Only the agent's end frees the disks, and the harness may be too slow.
            log(str(reply["error"]))
            self._clean_up()
            os._exit(1)

    def _clean_up(self) -> None:
        """Kills the servers and undoes the faults.

        In a netns cluster, this also ends the agent's process.
        """
        if self._bridge is not None and self._limits is None:
            # This process is the init of its namespaces, so the kernel cleans up when it ends.
            # os._exit ends it at once, without the interpreter's own cleanup.
            os._exit(0)
        for tracer in self._tracers.values():
            tracer.close()
        own = [machine for machine in self._machines.values() if not machine.external]
        for machine in own:
            processes.send(machines.server_processes(machine), signal.SIGKILL)
        if len(own) < len(self._machines):
            self._remove_rules()
        if self._limits is not None:
            try:
                self._limits.remove_all()
            except Exception as error:
                log(f"left behind: cgroups named {PREFIX}… ({error})")
        for machine in own:
            # This ends the container, even if the harness is dead and cannot remove it.
            if machine.init is not None:
                processes.send(machines.node_processes(machine), signal.SIGKILL)
        if self._bridge is not None:
            os._exit(0)

    def _remove_rules(self) -> None:
        for controls in (self._links.firewall, self._links.shaper) if self._links else ():
            try:
                controls.remove()
            except (ToolFailed, OSError) as error:
                log(f"left behind: firewall rules in containers ({error})")

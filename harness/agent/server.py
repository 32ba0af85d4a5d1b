"""Executes the requests to the agent, one JSON object per line. Undoes all faults at the end."""

from __future__ import annotations

import asyncio
import inspect
import json
import os
import platform
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from harness.agent import PROTOCOL, abilities, linux, machines, memory
from harness.agent.clock import containers
from harness.agent.clock.clocks import NodeTracer
from harness.agent.disk import copies, disks, temporary
from harness.agent.enclosures import open_container
from harness.agent.machines import CLIENTS, Behaviour, Link, Machine
from harness.agent.network import host_names, localhost, old_sockets, rules
from harness.agent.network.bridge import MAX_NODES, Bridge, address
from harness.agent.network.client_network import ClientNetwork
from harness.agent.network.links import OBSERVERS, Links
from harness.agent.network.meetings import Meetings
from harness.agent.network.probes import Probes
from harness.agent.network.sockets import ServerSockets
from harness.agent.servers import forks, limits, processes, stop_signals
from harness.agent.servers.cgroups import PREFIX
from harness.agent.servers.old_files import old_files
from harness.agent.servers.report_paths import lost_paths, lost_paths_of
from harness.agent.servers.serving import Serving
from harness.agent.tools import NotRunning, Refused, ToolFailed, log

Answer = dict[str, Any]

CLOCK = "clock.json"
NO_HOME = Path(os.devnull)
"""The home of nodes whose files belong to the user. No file can be in it."""
RENEW_S = 1.0
SYNC_POLLS = 50
"""How many times to look for a sync in progress before a power loss, at intervals of 2 ms."""


class Agent:
    """Executes the requests for one cluster. Each method ``_do_OP`` handles the request ``OP``.

    Requests and answers are JSON objects, one per line. Answers may come in another order::

        {"id": 7, "op": "state", "node": "n1"}
        {"id": 7, "ok": {"state": "running", "pid": 312}}
        {"id": 8, "error": "no such node: 'n9'"}

    An error also has ``"code": "not running"`` if the server has no running process. A link is
    ``[from, to]``. A node's *server* is every process in its network and container except ``init``.
    """

    def __init__(
        self,
        bridge: Bridge | None = None,
        channel: socket.socket | None = None,
        budget: memory.Budget | None = None,
    ) -> None:
        """Creates the agent, which changes nothing on the host before the first request.

        Args:
            bridge: the bridge of a netns cluster, whose nodes the agent builds. None if the nodes
                are containers.
            channel: the unix socket over which the agent passes TCP sockets.
            budget: the memory of the run, if it was measured before the agent mounted something.
        """
        self._bridge = bridge
        self._channel = channel
        self._machines: dict[str, Machine] = {}
        self._forked: dict[str, forks.Fork] = {}
        self._fork_servers: dict[str, forks.ForkServer] = {}
        self._first: dict[str, subprocess.Popen[bytes]] = {}
        """The first process of each server that the agent has started."""
        self._serving: dict[str, Serving] = {}
        self._probes = Probes()
        self._links: Links | None = None
        self._clients: ClientNetwork | None = None
        self._disks: disks.Disks | None = None
        self._limits: limits.Limits | None = None
        self._tracers: dict[str, NodeTracer] = {}
        self._peers: dict[str, Sequence[str]] = {}
        """The nodes of other agents → their addresses."""
        self._localhost: dict[Machine, list[int]] = {}
        """The ports of 127.0.0.1 that lead to each node."""
        self._renewing: asyncio.Task[None] | None = None
        self._started = time.time()
        self._meetings: Meetings | None = None
        self._old_files: dict[str, list[str]] = {}
        self._report_paths: set[str] = set()
        self._budget = budget or memory.Budget.of_this_machine()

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

    def _machine(self, node: str) -> Machine:
        try:
            return self._machines[node]
        except KeyError:
            raise Refused(f"no such node: {node!r}") from None

    def _link(self, source: str, to: str) -> Link:
        for node in {machines.node_of(source), to} - {CLIENTS, *self._peers}:
            self._machine(node)
        return source, to

    def _server(self, node: str) -> processes.Find:
        return partial(machines.server_processes, self._machine(node))

    def _tracer(self, node: str) -> NodeTracer:
        self._machine(node)
        new = NodeTracer(lambda: machines.server_processes(self._machine(node)))
        return self._tracers.setdefault(node, new)

    # -- the cluster -----------------------------------------------------------------------------

    def _do_hello(self, probe: bool = False, shaper: str = "auto") -> Answer:
        """Returns ``protocol``, ``python`` and ``network`` (``own`` or ``host``).

        With ``probe``, ``lacks`` says for each tool why it does not work here, or null if it works.
        """
        answer: Answer = {
            "protocol": PROTOCOL,
            "python": platform.python_version(),
            "network": "own" if self._bridge is not None else "host",
        }
        return answer | {"lacks": abilities.why_unavailable(shaper)} if probe else answer

    def _do_build(
        self,
        nodes: list[tuple[str, str]],
        subnet: int = 0,
        ports: dict[str, list[int]] | None = None,
    ) -> Answer:
        """Creates the ``nodes``, [[node, home], …], in 10.77.``subnet``.0/24.

        This is possible once, in a netns cluster. Returns their ``addresses``, and the clients'
        address ``hub``. After ``firewall``, the ``ports`` of each node lead to it from every
        127.0.0.1 of the cluster.
        """
        if self._bridge is None:
            raise Refused("nodes can only be built by an agent that was started with 'cluster'")
        if self._machines or len(nodes) > MAX_NODES:
            raise Refused(f"nodes can be built only once, and at most {MAX_NODES}")
        for number, (node, home) in enumerate(nodes, start=1):
            netns = self._bridge.add_node(number, subnet)
            self._add(Machine(node, address(number, subnet), netns, Path(home)))
        addresses = {node: machine.address for node, machine in self._machines.items()}
        self._localhost = {self._machine(node): own for node, own in (ports or {}).items()}
        # The links have no IPv6, so a shared localhost must not mean ::1.
        host_names.show_names(addresses | ({"localhost": localhost.LOOPBACK} if ports else {}))
        host_names.show_own_name()
        return {"addresses": addresses, "hub": self._bridge.join(subnet)}

    def _do_link_homes(self, folder: str) -> None:
        """Gives the folder with the homes of a netns cluster a short path."""
        if self._bridge is None:
            raise Refused("only an agent that was started with 'cluster' has its own files")
        temporary.link_homes(folder)

    def _do_watch_set_up(self) -> None:
        """Begins to collect the ``set_up_signs``. No server may have started yet."""
        # With a shared localhost, each packet seems to come from its receiver.
        watched = () if self._localhost else self._machines.values()
        self._meetings = Meetings(watched, self._probes.port)

    def _do_set_up_signs(self) -> Answer:
        """Returns the fields of :class:`~harness.core.cluster.set_up_signs.SetUpSigns`."""
        groups = self._meetings.groups() if self._meetings else []
        ports = (ServerSockets(machine).ports for machine in self._machines.values())
        return {
            "groups": groups,
            "all_listen": bool(groups) and all(ports),
            "old_files": [path for paths in self._old_files.values() for path in paths[:1]],
            "report_paths": sorted(self._report_paths),
        }

    def _do_register(
        self, node: str, init: int, address: str, home: str, container: str = ""
    ) -> None:
        """Adds a container that the harness started. ``container`` is its ID.

        The process ``init`` keeps the container alive.
        """
        if node in self._machines:
            raise Refused(f"{node} is already registered")
        netns, enclosure = open_container(init, container)
        self._add(Machine(node, address, netns, Path(home), init, enclosure=enclosure))

    def _do_borrow(
        self, node: str, server: int, address: str, besides: list[str], container: str = ""
    ) -> None:
        """Registers an external container.

        The harness requests this after each start of the container. A restarted container has a new
        network namespace without the agent's rules, and perhaps another address. The agent applies
        the current faults there before it answers the request.
        """
        netns, enclosure = open_container(server, container)
        self._add(
            Machine(
                node,
                address,
                netns,
                NO_HOME,
                external=True,
                besides=tuple(besides),
                enclosure=enclosure,
            )
        )
        self._tracer(node).find = containers.processes_of(server)

    def _add(self, machine: Machine) -> None:
        """Adds a node, or replaces one that has got a new network namespace."""
        before = self._machines.get(machine.node)
        if before is not None:
            self._probes.close(machine.node)
        self._machines[machine.node] = machine
        self._probes.open(machine)
        if before is not None:
            if self._links is not None:
                self._links.reattach(machine)
            os.close(before.netns)

    # -- links -----------------------------------------------------------------------------------

    def _do_firewall(
        self,
        how: str,
        clients: str = "",
        observers: Sequence[str] = (),
        lease: bool = False,
        shaper: str = "auto",
    ) -> Answer:
        """Prepares the firewall once.

        Returns ``why`` the agent chose its tool. ``how`` is ``auto``, ``nft`` or ``iptables``.
        ``clients`` are addresses, separated by commas. Nodes without a majority cannot receive from
        the ``observers``. With ``lease``, all rules expire unless the agent renews them.
        ``shaper`` is ``auto``, ``nfqueue`` or ``tc``.
        """
        if self._links is not None:
            raise Refused("the firewall exists already")
        others = {CLIENTS: clients.split(",") if clients else [], OBSERVERS: observers}
        nodes = list(self._machines.values())
        guard = replace(self._guard(lease=lease), translates=bool(self._localhost))
        self._links = Links(nodes, how, {**self._peers, **others}, guard, shaper)
        if self._localhost:
            localhost.share(self._links.tool, clients, self._localhost)
            for machine in nodes:  # A probe may have got a port that is reserved now.
                self._probes.close(machine.node)
                self._probes.open(machine)
        if lease:
            self._renewing = asyncio.create_task(self._renew(self._links))
        return {"why": self._links.why}

    def _guard(self, *, lease: bool) -> rules.Guard:
        return rules.Guard(lease)

    async def _renew(self, links: Links) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            # If this fails for too long, the requests for the counts report it.
            with suppress(ToolFailed, OSError):
                links.renew()

    def _link_controls(self) -> Links:
        if self._links is None:
            raise Refused("there is no firewall yet: send the request 'firewall' first")
        return self._links

    def _do_starting(self) -> None:
        """Prepares the start of a container that the harness did not start.

        Until ``borrow``, this container has no rules. So while any link is cut, all nodes drop
        packets from the addresses of stopped nodes.
        """
        self._link_controls().update()

    def _do_cut(self, links: list[Link], rejected: Sequence[Link] = ()) -> None:
        """Drops all packets on these links and on no others.

        On ``rejected`` links, TCP senders get a reset.
        """
        controls = self._link_controls()
        verdicts = {self._link(*pair): "reject" for pair in rejected}
        controls.cut(verdicts | {self._link(*pair): "drop" for pair in links})

    def _do_dropped(self) -> Answer:
        """Returns the packets dropped since ``firewall``: ``links`` [[from, to, packets], …].

        Fails if the lease of the current cut has expired, or another program has removed its rules.
        """
        counts = self._link_controls().dropped()
        return {
            "links": [
                [*link, count] for link, count in sorted(counts.items()) if link[0] != OBSERVERS
            ]
        }

    async def _do_traffic(self, seconds: float) -> Answer:
        """Counts the packets between nodes for this time.

        Returns ``links`` [[from, to, packets], …]. Send no ``cut`` or ``dropped`` meanwhile.
        """
        counts = await self._link_controls().traffic(seconds)
        return {"links": [[*link, count] for link, count in sorted(counts.items())]}

    async def _do_connections(self, listen_s: float) -> Answer:
        """Returns ``nodes``: the sockets of each server, or null if they are unknown.

        ``listen_s`` is how long to wait for datagrams.
        """
        return {"nodes": await self._link_controls().connections(listen_s)}

    def _do_prepare_shaping(self) -> Answer:
        """Does the slow part of the first ``shape``. If tc shapes the links, returns ``why``."""
        return {"why": self._link_controls().prepare_shaper()}

    def _do_shape(self, links: list[tuple[str, str, dict[str, Any]]]) -> None:
        """Gives the ``links``, [[from, to, behaviour], …], a behaviour.

        All other links become normal. :class:`~harness.agent.machines.Behaviour` has the fields.
        """
        controls = self._link_controls()
        controls.shape({self._link(source, to): Behaviour(**how) for source, to, how in links})

    def _do_let_go(self, link: Link, packets: int | None) -> None:
        """Forwards the oldest packets that wait because of ``holds``."""
        self._link_controls().queueing.release(self._link(*link), packets)

    def _do_gates(self, links: list[tuple[str, str, list[object]]]) -> Answer:
        """Gives ``gated`` links an order. Returns ``links`` [[from, to, waiting messages], …]."""
        orders = {self._link(source, to): order for source, to, order in links}
        waiting = self._link_controls().queueing.set_gates(orders)
        return {"links": [[*link, count] for link, count in waiting.items()]}

    def _do_trap(self, services: dict[str, str], traps: dict[str, object]) -> Answer:
        """Sets the traps for calls. Returns the calls that were ``seen`` and ``caught``."""
        return self._link_controls().queueing.calls("obey", services, traps)

    def _do_last_calls(self, node: str) -> Answer:
        """Returns a node's latest ``calls``: [[name, data in hexadecimal], …]."""
        return self._link_controls().queueing.calls("last_calls", node)

    def _do_shaped(self) -> Answer:
        """Returns the counts since ``firewall``: ``links`` [[from, to, counts], …]."""
        counts = self._link_controls().shaper.counts()
        return {"links": [[*link, count] for link, count in counts.items()]}

    def _do_send_probes(self, links: list[tuple[str, str, int]]) -> None:
        """Sends a datagram with the number over each link, with IPv4 and IPv6."""
        for source, to, number in links:
            self._probes.send(self._link(source, to), number)

    async def _do_await_probes(self, links: list[tuple[str, str, int]], timeout_s: float) -> Answer:
        """Returns the ``links`` over which these datagrams have arrived."""
        probes = [(self._link(source, to), number) for source, to, number in links]
        return {"links": await self._probes.arrived(probes, timeout_s)}

    async def _do_round_trip(self, link: Link, timeout_s: float) -> Answer:
        """Returns the round-trip time ``ns`` of a datagram, or null if there is no reply."""
        return {"ns": await self._probes.round_trip(self._link(*link), timeout_s)}

    def _do_served(self) -> Answer:
        """Returns the TCP ports on which the nodes listen: ``ports`` {node: [port, …]}."""
        ports = {node: machines.listening_ports(it) for node, it in self._machines.items()}
        return {"ports": ports}

    def _do_listening(self, node: str) -> Answer:
        """Returns the ``addresses`` [[host, port], …] on which the node's server listens."""
        sockets = ServerSockets(self._machine(node), only_listening=True)
        return {"addresses": sorted(sockets.listening)}

    def _do_bound(self) -> Answer:
        """Returns where the servers take TCP or UDP: ``nodes`` {node: [[host, port], …]}."""
        found = {node: ServerSockets(machine) for node, machine in self._machines.items()}
        return {
            "nodes": {node: sorted(own.listening | own.receiving) for node, own in found.items()}
        }

    def _do_sockets(self, count: int) -> None:
        """Sends unconnected TCP sockets of the clients' network.

        They go over the agent's unix socket, before the answer.
        """
        if self._channel is None:
            raise Refused("the agent was started without a channel to pass sockets over")
        with ExitStack() as stack:
            created = [stack.enter_context(socket.socket()).fileno() for _ in range(count)]
            socket.send_fds(self._channel, [b" "], created)

    # -- clients ---------------------------------------------------------------------------------

    def _do_clients(self, channel: int | str, token: str = "", init: int | None = None) -> None:
        """Prepares the clients' network namespace.

        Without ``init`` it is that of the bridge. The agent sends ``token`` over a named channel,
        and then answers requests for sockets on it.
        """
        if self._clients is not None or (init is None and self._bridge is None):
            raise Refused("the clients' network can be prepared once, and never on the host")
        if isinstance(channel, int):
            requests = socket.socket(fileno=channel)
        else:
            requests = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            requests.connect(f"\0{channel}")
            requests.send(token.encode())
        self._clients = ClientNetwork(None if init is None else open_container(init)[0], requests)

    def _do_forward(self, hub: str, ports: list[tuple[int, str, int]]) -> None:
        """Lets ``ports`` [[number, node, port], …] of the clients' 127.0.0.1 lead to nodes.

        ``hub`` is the clients' address. Only with ``cluster``.
        """
        if self._bridge is None:
            raise Refused("only an agent that was started with 'cluster' has its own network")
        ends = {number: (self._machine(node).address, port) for number, node, port in ports}
        localhost.forward(self._link_controls().tool, hub, ends)

    def _do_names(self, names: dict[str, list[str]]) -> None:
        """Sets the names that clients resolve. Only these addresses can be reached."""
        if self._clients is None:
            raise Refused("there is no network for clients yet: send the request 'clients' first")
        self._clients.set_names(names)

    # -- servers ---------------------------------------------------------------------------------

    async def _do_spawn(self, node: str, argv: list[str], env: dict[str, str]) -> Answer:
        """Starts a server in the node's home, with output to ``log.txt``.

        Only with ``cluster``. Returns its ``pid``.
        """
        if self._bridge is not None:
            env = {**temporary.variables(self._machine(node).node), **env}
        if self._meetings and node not in self._first:  # A detector may end the server at once.
            home = str(self._machine(node).home)
            texts = ["\0".join(argv), *map("=".join, env.items())]
            self._report_paths |= lost_paths(texts, home, [home, env.get("HOME", home)])
        skew = self._tracer(node).before_exec()
        if env.get(forks.VARIABLE) == "1" and node in self._first and skew is None:
            if node not in self._fork_servers:
                with self._host_name(node):
                    self._fork_servers[node] = forks.ForkServer(self._machine(node), argv, env)
            if fork := await self._fork_servers[node].fork():
                self._forked[node] = fork
                return {"pid": fork.pid}
        self._forked.pop(node, None)
        with self._host_name(node):
            pid = processes.spawn(self._machine(node), argv, env, skew)
        self._first[node] = processes.child_of(pid)
        return {"pid": pid}

    def _host_name(self, node: str) -> AbstractContextManager[None]:
        return nullcontext() if self._bridge is None else linux.with_host_name(node)

    async def _do_kill(self, node: str) -> None:
        """Sends SIGKILL until no process of the server is left."""
        await processes.kill(self._server(node))

    async def _do_stop(self, node: str, timeout_s: float) -> Answer:
        """Sends SIGTERM, then SIGKILL. Returns ``ended``: whether SIGTERM was enough."""
        if self._meetings and self._bridge and node not in self._old_files:
            self._old_files[node] = old_files(self._machine(node), self._started)
        has_disk = self._disks is not None and node in self._disks.mount_points
        if not has_disk:  # A process that waits for its disk could block the agent.
            self._note_report_paths(node)
        is_stuck = partial(self._ask_disk, node, "stalls_shutdown") if has_disk else bool
        return {"ended": await processes.stop(self._server(node), timeout_s, is_stuck)}

    def _do_discards(self, pid: int, name: str) -> Answer:
        """Returns whether a container's first process ``discards`` the signal with this name."""
        return {"discards": stop_signals.is_discarded(pid, name)}

    def _note_report_paths(self, node: str) -> None:
        if self._meetings:
            self._report_paths.update(lost_paths_of(self._machine(node)))

    async def _do_pause(self, node: str) -> None:
        """Stops all processes of the server with SIGSTOP."""
        await processes.send_until_effect(self._server(node), signal.SIGSTOP)

    async def _do_resume(self, node: str) -> None:
        """Continues all processes of the server with SIGCONT."""
        await processes.send_until_effect(self._server(node), signal.SIGCONT)

    def _do_state(self, node: str) -> Answer:
        """Returns the ``state`` and the oldest process's ``pid``.

        The state is ``running``, ``stopped`` or ``gone``. The last may come with an ``exit_code``.
        :meth:`Serving.state` has the fields for a server that is not alone in its node.
        """
        machine, found = self._machine(node), self._server(node)()
        first = self._forked.get(node) or self._first.get(node)
        state, pid = processes.state(found)
        answer: Answer = {"state": state, "pid": pid}
        if machine.find is None:
            serving = self._serving.setdefault(node, Serving(machine))
            answer |= serving.state(machine, found, first.pid if first else None)
        if first and (not found or answer.get("lacks_first")):
            with suppress(subprocess.TimeoutExpired):  # A tracer gets the exit code first.
                answer["exit_code"] = first.wait(0 if found else 0.1)
        return answer

    async def _do_await_exit(self, nodes: list[str], timeout_s: float) -> None:
        """Answers when a process that was last seen in one of the nodes has ended, or earlier."""
        known = [self._machine(node).last_pids for node in nodes]
        if all(known):
            await processes.await_exit([pid for pids in known for pid in pids], timeout_s)

    def _do_wipe(self, node: str, keep: list[str]) -> Answer:
        """Empties the node's home, except ``log.txt`` and ``keep``.

        The server must not run. Returns the deleted ``bytes``.
        """
        machine = self._machine(node)
        if machines.server_processes(machine):
            raise Refused(f"{node} cannot be wiped while its server runs")
        kept, removed = {processes.LOG, *keep}, 0
        if self._disks is not None:
            # The folder on which the disk is mounted must stay. In a container the mount may not be
            # visible from here, so the folder looks like an ordinary one.
            removed = self._disks.ask(node, "wipe")
            kept.add(Path(self._disks.mount_points[node]).name)
        elif (data := machine.home / "data").is_dir() and not data.is_symlink():
            # A server may rely on this folder, as it does at its first start.
            removed = machines.remove_content(data, set())
            kept.add(data.name)
        return {"bytes": removed + machines.remove_content(machine.home, kept)}

    def _do_clock(self, node: str, **skew: float) -> None:
        """Writes the skew to ``clock.json`` in the node's home."""
        path = self._machine(node).home / CLOCK
        # Renaming is atomic: a reader sees the old content or the new one, never a part.
        new = path.with_suffix(".new")
        new.write_text(json.dumps(skew) + "\n")
        new.replace(path)

    def _do_skew(self, node: str, **skew: float) -> None:
        """Skews the clocks of the node's present and future processes."""
        self._tracer(node).begin(skew)

    def _do_unskew(self, node: str) -> Answer:
        """Ends the skew, and returns the number of restored ``processes``."""
        return {"processes": self._tracer(node).end()}

    def _do_clock_errors(self, node: str) -> Answer:
        """Returns ``wall_ns``, ``monotonic_ns`` and ``age_ns``.

        The server must have read a clock since the previous request.
        """
        return self._tracer(node).reading()

    def _do_hold_threads(self, node: str, order: dict[str, Any]) -> None:
        """Holds threads of the node's present and future processes."""
        self._tracer(node).begin_holds(order)

    def _do_held_threads(self, node: str, share: float, fatal: dict[str, int]) -> Answer:
        """Returns the ``holds`` and the ``functions`` since the previous request."""
        return self._tracer(node).report_holds(share, fatal)

    async def _do_release_threads(self, node: str, freezes: bool) -> Answer:
        """Ends the holds, and returns the number of restored ``processes``."""
        return {"processes": await self._tracer(node).release_holds(freezes=freezes)}

    def _do_copy(self, source: str | None, to: str, moves: dict[str, str], written: bool) -> Answer:
        """Copies a bind mount with its owners.

        ``moves`` maps old subnets to new ones. Returns ``done``: ``copied``, ``missing``, ``too
        large`` or ``kept``.
        """
        original = Path(source) if source else None
        return {"done": copies.copy(original, Path(to), moves, written=written)}

    def _do_folders(self, modes: dict[str, int]) -> None:
        """Creates the folders that are missing."""
        for path, mode in modes.items():
            copies.make_folder(Path(path), mode)

    async def _do_reset(self, node: str, folders: list[tuple[str, str]]) -> Answer:
        """Replaces the content of data folders by a synced copy. Returns the removed ``bytes``."""
        removed = await asyncio.to_thread(copies.reset, [(Path(a), Path(b)) for a, b in folders])
        if self._disks is not None:
            self._disks.ask(node, "settle_all")
        return {"bytes": removed}

    # -- disks -----------------------------------------------------------------------------------

    def _do_disks(self, inside: dict[str, str]) -> None:
        """Mounts an in-memory file system in each node.

        For a node that is not known yet, the path is in the agent. Possible once.
        """
        if self._disks is not None:
            raise Refused("the disks exist already")
        self._disks = disks.Disks(list(self._machines.values()), inside)
        old_sockets.prepare(self._machines.values())

    def _ask_disk(self, node: str, method: str, **arguments: Any) -> Any:
        if self._disks is None:
            raise Refused("there are no disks yet: send the request 'disks' first")
        return self._disks.ask(self._machine(node).node, method, **arguments)

    def _do_trouble(self, node: str, **faults: Any) -> None:
        """Replaces the disk's faults."""
        self._ask_disk(node, "obey", **faults)

    def _do_disk_counts(self, node: str) -> Answer:
        """Returns how many operations were ``refused``, ``slowed`` or ``limited``.

        ``timed`` slow syncs have ended, and took ``timed_ns`` in all.
        """
        counts = self._ask_disk(node, "counts") + self._ask_disk(node, "sync_times")
        answer = dict(zip(("refused", "slowed", "limited", "timed", "timed_ns"), counts))
        return {**answer, "first_refused": self._ask_disk(node, "first_refused")}

    def _do_damage(self, node: str, how: str) -> Answer:
        """Damages a file while the server does not run.

        Returns ``where``, or null if the disk is empty.
        """
        return {"where": self._ask_disk(node, "damage", how=how)}

    def _do_stall(self, node: str, chance: float, spared: list[str]) -> Answer:
        """Leaves a change of a file unanswered with this ``chance``, and then all later ones.

        Returns ``at``, the point between two file operations at which the server waits, or null. A
        ``chance`` of 0 ends this.
        """
        return {"at": self._ask_disk(node, "stall", chance=chance, spared=spared)}

    def _do_pass_points(self, node: str, count: int) -> Answer:
        """Lets the server pass ``count`` points before it may stall."""
        self._ask_disk(node, "pass_points", count=count)
        return {}

    def _do_aim(self, node: str, **aim: object) -> Answer:
        """Like ``stall``, for chosen points. Also returns how often each point was ``reached``."""
        at, reached = self._ask_disk(node, "aim", **aim)
        return {"at": at, "reached": reached}

    def _do_hold_syncs(self, node: str, on: bool) -> None:
        """Holds or releases all syncs."""
        self._ask_disk(node, "hold", on=on)

    def _do_syncs(self, node: str) -> Answer:
        """Returns how many syncs are ``waiting``, were ``held`` and have ``finished``."""
        return dict(self._ask_disk(node, "syncs"))

    def _do_repair(self, node: str) -> None:
        """Undoes each damage that was not overwritten."""
        self._ask_disk(node, "repair")

    def _do_damage_in_place(self, node: str) -> Answer:
        """Returns whether the last damage is still ``in_place``."""
        return {"in_place": self._ask_disk(node, "is_damage_in_place")}

    def _do_restore_backup(self, node: str) -> None:
        """Restores all files as they were before the last damage."""
        self._ask_disk(node, "restore")

    async def _do_power_off(self, node: str) -> Answer:
        """Simulates a power loss: kills the server and loses data that was not synced.

        Waits a short time for a sync to begin, because most data is at risk during a sync. If
        the server writes during its syncs, it first gets the chance to acknowledge such a write.
        """
        is_waiting = self._ask_disk(node, "aim_at_overlap")
        while is_waiting:
            await asyncio.sleep(0.005)
            is_waiting = self._ask_disk(node, "awaits_overlap")
        for _ in range(SYNC_POLLS):
            if self._ask_disk(node, "hold_syncs"):
                break
            await asyncio.sleep(0.002)
        # Otherwise some of the server's processes would notice that others have died.
        processes.send(self._server(node)(), signal.SIGSTOP)
        killing = asyncio.create_task(self._do_kill(node))
        await asyncio.sleep(0)
        # A process that waits for its disk cannot die before the disk has answered.
        self._ask_disk(node, "fail_syncs")
        await killing
        settled = time.monotonic() + 0.02  # The disk may learn of a last sync(2) late.
        self._forget_sockets(node)
        await asyncio.sleep(settled - time.monotonic())
        return {"lost": self._ask_disk(node, "lose_power")}

    def _forget_sockets(self, node: str) -> None:
        old_sockets.remove(self._machine(node))
        temporary.remove_sockets(node)

    def _do_last_loss(self, node: str) -> Answer:
        """Returns ``words`` about what the last power loss has undone.

        Also returns the lost files ``of_first_start``, and whether the disk ``was_used``.
        """
        return dict(self._ask_disk(node, "last_loss"))

    def _do_end_set_up(self, settled: bool) -> None:
        """Makes the files of start scripts durable, or with ``settled`` all files."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(node, "end_set_up", settled=settled)
                self._note_report_paths(node)

    def _do_add_syncs(self, names: list[str]) -> None:
        """Lets all disks make these syncs, which the servers omit."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(node, "add_syncs", names=names)

    def _do_keep_crashes(self, has_sockets: bool, may_lose_writes: bool) -> None:
        """Lets all disks remember what they need for ``repair_crash``."""
        if self._disks is not None:
            for node in self._disks.mount_points:
                self._disks.ask(
                    node, "keep_crashes", has_sockets=has_sockets, may_lose_writes=may_lose_writes
                )

    def _do_repair_crash(self, node: str, message: str, is_new: bool) -> Answer:
        """Gives a server that does not start other files, and returns ``words`` about them."""
        return {"words": self._ask_disk(node, "repair_crash", message=message, is_new=is_new)}

    def _do_recording(self, node: str, at: int = 0, part: str = "", method: str = "") -> Answer:
        """Takes a part of a request about a disk's log, and returns a ``part`` of the answer."""
        if self._disks is None:
            raise Refused("there are no disks yet: send the request 'disks' first")
        if method == "return_to":
            # The sockets are from a later time than the files. They go while the answer is on its
            # way, and so before the next start.
            asyncio.get_running_loop().call_soon(self._forget_sockets, node)
        return {"part": self._disks.ask_in_parts(node, at, part, method)}

    def _do_listing(self) -> Answer:
        """Returns the files on each disk: ``nodes`` {node: [[path, size], …]}."""
        if self._disks is None:
            return {"nodes": {}}
        return {"nodes": {node: self._ask_disk(node, "listing") for node in self._machines}}

    # -- limits ----------------------------------------------------------------------------------

    def _do_limit(
        self, node: str, name: str, cpu: float | None, memory: int | None, files: bool
    ) -> None:
        """Replaces the limits of the server's current processes.

        ``name`` is that of the run. ``cpu`` is in processors, and ``memory`` in bytes above the
        current use. With ``files``, the processes can open no more files.
        """
        if self._limits is None:
            self._limits = limits.Limits(name)
        self._limits.limit(self._machine(node), cpu, memory, files=files)

    async def _do_guard_memory(self) -> None:
        """Answers only if the run exceeds its :class:`~harness.agent.memory.Budget`.

        The agent has then stopped the servers, and ends.
        """
        try:
            await memory.guard(self._budget, self._own_pids)
        except memory.OverBudget:
            # After a kill, Docker could restart an external container.
            for node in self._machines:
                processes.send(self._server(node)(), signal.SIGSTOP)
            raise

    def _own_pids(self) -> list[int]:
        """The processes of the servers and of the disks."""
        if self._bridge is not None:  # The agent sees no other processes than those of the run.
            return [process.pid for process in machines.find_processes()]
        found = [process.pid for node in self._machines for process in self._server(node)()]
        return [*found, self._disks.pid] if self._disks else found

    def _do_hits(self, node: str) -> Answer:
        """Returns how often the limits took effect.

        The counts are ``throttled`` (CPU time), ``refused`` (memory) and ``exhausted`` (open
        files).
        """
        return {} if self._limits is None else self._limits.hits(node)

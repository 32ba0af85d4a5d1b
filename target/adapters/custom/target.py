"""The user's own system: a client, and a command or containers that provide the nodes."""

from __future__ import annotations

import asyncio
import re
import secrets
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import Any, NamedTuple

from harness.core.clients.user_code import Mistake, add_user_class, mistake, place_of, with_place
from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.cluster.services import Service, called_nodes, open_ports
from harness.core.errors import NodeFailure, UsageError
from harness.core.fresh_names import FreshNames
from harness.core.history import logs
from harness.core.history.steps import only_reads
from harness.core.operations import BUILT_IN, FIRST_FINAL, MISMATCH, Call, Completion, Outcome
from harness.core.operators import NAME_LEADER, TRANSFER, asked_among
from harness.core.programs import Program
from harness.core.protocols import Client, ExternalContainers, NodeStatus, TargetOptions
from harness.core.results.settings import Settings
from harness.core.transactions import READ, TRANSACTION_MODELS, TXN
from harness.core.util.tasks import cancel_all, together
from harness.core.values import Value, show
from harness.target.adapters.custom.client_actions import ClassActions, ProgramActions
from harness.target.adapters.custom.client_errors import HAS_A_MISTAKE, ClientErrors
from harness.target.adapters.custom.client_node import Node, node_of
from harness.target.adapters.custom.client_settings import (
    PROGRAM_S,
    settings_of_class,
    settings_of_program,
    takes_text,
)
from harness.target.adapters.custom.client_variables import (
    Variables,
    after_set_up,
    assign,
    changes,
    variables_in,
)
from harness.target.adapters.custom.command_line import (
    check_placeholders,
    expand,
    expand_flags,
    needs_of,
    offer_other_commands,
)
from harness.target.adapters.custom.connections import watch_libraries
from harness.target.adapters.custom.entry import EntrySearch, Trials
from harness.target.adapters.custom.leader_clients import LEADER_S, LeaderClients
from harness.target.adapters.custom.log_client import LogClient
from harness.target.adapters.custom.program_client import LEADER, SETTINGS, ProgramClient
from harness.target.adapters.custom.program_pool import ProgramPool
from harness.target.adapters.custom.program_start import cannot_start
from harness.target.adapters.custom.shards import Shards
from harness.target.adapters.custom.shared_client import SharedPrograms, program_client_class
from harness.target.adapters.custom.steps import Pauses
from harness.target.adapters.custom.user_client import (
    MISTAKES,
    Instance,
    UserClient,
    functions_of,
    has_operations,
    value_type_of,
)
from harness.target.adapters.readiness import (
    FIRST_POLL_S,
    STATUS_S,
    await_ready,
    log_tail,
    no_common_leader,
    running_nodes,
)

PROBES = (
    *(Call(f, "ready") for f, it in BUILT_IN.items() if it.result and not it.argument),
    Call("snapshot", "ready", ("x",)),
    Call("acquire", "ready", 0),
)
"""Harmless calls that show whether a node serves.

They use a key that no workload uses.
"""

EMPTY_READ = Call(TXN, None, ((READ, 0, None),))
"""The same for workloads of transactions. Their keys begin at 1."""

WITH_FILES = """\
while [ "$1" != -- ]; do [ -e "$1" ] || printf '%s\\n' "$2" >"$1"; shift 2; done
shift
exec "$@"
"""
"""A shell script that writes missing files and then starts the server.

It keeps existing files, because the server may have changed them.
"""

NO_VALUE: Mapping[str, tuple[Value, ...]] = {
    "register": (None,),
    "cas-register": (None,),
    "set": (None, ()),
    "append": (None, ()),
    "counter": (None, 0),
}
"""Workload → what a read may return if the key has no value."""

ABSENT = "no-value"
"""A key that is never written."""

EXITS = 3
"""How often a client program may exit before the load until the harness looks for the reason."""

_NOT_FOUND = re.compile(r"\b404\b|KeyError|not ?found", re.IGNORECASE)
"""Matches errors with which many systems and clients answer if a key has no value."""


class Progress(NamedTuple):
    """The variables of the client's file, the number of leaders, and the names of the run."""

    variables: Variables
    shards: int
    names: FreshNames


def _users(client: Any) -> UserClient | ProgramClient:
    """The client of the user's class or program, inside those that change its calls."""
    return client if isinstance(client, UserClient | ProgramClient) else _users(client.client)


class CustomTarget:
    """Your own system, whose nodes come from --compose, --containers or --server.

    To combine a server and its client in one class, subclass ``Target``, and set ``name``,
    the server's ``command``, and the client as ``caller`` (docs/extending.md).
    """

    name = "custom"
    promise = "linearizable operations"
    caller: type | str = ""
    """The client that is used if the options name none."""
    command = ""
    """The command that starts a server if the options have none."""
    programs: tuple[Program, ...] = ()
    """The programs that ``command`` needs.

    If this is empty, the first word of ``command`` is the only program.
    """
    library = ""
    """The Python package that the client needs, if any."""
    takes_isolation = True
    """The client learns the level that ``--isolation`` asks for."""
    takes_flags = True
    """The arguments of ``--server-flags`` follow those of ``command``."""
    learned: Any = None
    """What a copy of this target in another process needs besides the options."""
    node_services: tuple[Service, ...] = ()
    """The services of the system. Empty if all nodes are alike."""

    def __init__(self, options: TargetOptions) -> None:
        """Takes the client from the options.

        It is a class (:mod:`~harness.target.adapters.custom.user_client`) or a command
        (:mod:`~harness.target.adapters.custom.program_client`).

        Raises:
            UsageError: there is no client, or it has no operation for the workload.
        """
        self._client = options.client or self.caller
        self._shared = SharedPrograms(str(self._client), options)
        if isinstance(self._client, str) and options.client_processes and not options.host:
            options = replace(options, shared_program=self._shared.lend)
        self._options = options
        self._server = options.server or self.command
        if not self._client:
            raise UsageError("no client given: pass --client (harness new client NAME writes one)")
        self.name = options.name or self.name
        self.in_cluster_network = not options.host_network
        self._needs_set_up = hasattr(self._client, "set_up_cluster")
        self._asks_program = isinstance(self._client, str)
        """Whether it is still unknown if the client program can name the leader."""
        self.inherits_environment = bool(options.host)
        self.value_type = value_type_of(self._client)
        self._errors = ClientErrors()
        self._pool = ProgramPool(str(self._client), options)
        self._exits = 0
        self._shards = Shards()
        self._settings_answer: Completion | None = None
        self._classes = self._client, options.application and options.application.kind
        self._variables = variables_in(*self._classes)
        self._leader_clients: LeaderClients | None = None
        if isinstance(self._client, type):
            self._leader_clients = LeaderClients(self._client)
            add_user_class(self._client)
            watch_libraries()
            # Without a workload, the client may have only methods of its own.
            needed = options.workload or has_operations(self._client)
            self.functions = functions_of(self._client) if needed else frozenset()
            self.gives_positions = hasattr(self._client, "position")
            if hasattr(self._client, "leader"):
                self.statuses = self._statuses
        elif {NAME_LEADER, TRANSFER} & {*options.actions}:
            self.statuses, self._asks_program = self._statuses, False
        self._no_value = NO_VALUE.get(options.workload, ())
        self._leader_calls: dict[str, asyncio.Task[Any]] = {}
        self._leader_programs: dict[tuple[str, str], Client] = {}
        """(node, address) → a program that names the leader. It stays, as it may start slowly."""
        self._waiting: dict[str, list[UserClient | ProgramClient]] = {}
        """The clients that wait for the load, by node."""
        self._tokens: dict[Value, Any] = {}
        self._unknown_leaders: set[str] = set()
        """Answers of ``leader()`` that do not name a node."""
        self._leader_error = "no node names one"
        if self._server:
            check_placeholders(self._server)
        if options.server or (self._server and not self.programs):
            self.programs, self.folders = needs_of(self._server)
        offer_other_commands(self, options)
        self.operator_actions = (
            ClassActions(self, options, self._client, self._errors)
            if isinstance(self._client, type)
            else ProgramActions(self, options, self._client)
        )

    def server(self, place: Place) -> ServerSpec:
        """The command that starts a node."""
        if self._options.host:
            return self._options.host(place)
        argv = expand(self._server, place) if self._server else ()
        if flags := expand_flags(self._options.server_flags, place):
            argv = self._with_flags(argv, flags)
        files = self.files(place) if self._server == self.command else {}
        if not files:
            return ServerSpec(argv)
        return ServerSpec(("sh", "-c", WITH_FILES, "sh", *chain(*files.items()), "--", *argv))

    def _with_flags(self, argv: tuple[str, ...], flags: tuple[str, ...]) -> tuple[str, ...]:
        return (*argv, *flags)

    def files(self, place: Place) -> Mapping[str, str]:  # noqa: ARG002
        """The files that a node needs in its home before ``command`` starts for the first time.

        Returns the text of each file by its path.
        """
        return {}

    def client(self, cluster: Cluster, node: str, _process: int) -> Client:
        """A client that talks to ``node``."""
        client = self._waiting_client(node, _process) or self._new_client(cluster, node, _process)
        # The key of the target's own calls may hold another type than the keys of the workload.
        client.workload = "" if _process == FIRST_FINAL else self._options.workload
        if self._options.probe is logs.PROBE:
            return LogClient(client, getattr(self, "functions", None))
        return client

    def _caller(self, cluster: Cluster, node: str) -> Client:
        """A client for the target's own calls. The harness adds the run's names in ``client``."""
        return self.client(cluster, node, FIRST_FINAL)

    async def _invoke(self, cluster: Cluster, node: str, call: Call, limit_s: float) -> Completion:
        async with _users(client := self._caller(cluster, node)):
            return await client.invoke(call, limit_s)

    def _waiting_client(self, node: str, process: int) -> UserClient | ProgramClient | None:
        if process >= FIRST_FINAL or not self._waiting.get(node):
            return None
        client = self._waiting[node].pop()
        if isinstance(client, UserClient):
            client.pauses = Pauses.of(self._options, process)
        return client

    async def connect_clients(self, cluster: Cluster, nodes: tuple[str, ...]) -> None:
        """Starts a client for each of the nodes. Many drivers connect only for a call."""
        probe, timeout_s = self._stateless_call(), self._options.operation_timeout_s

        async def connect(node: str) -> None:
            client = self._caller(cluster, node)
            self._waiting.setdefault(node, []).append(_users(client))
            if probe:
                await client.invoke(probe, timeout_s)
            else:
                await _users(client).start(timeout_s)

        await together(*map(connect, nodes))

    async def release_resources(self, cluster: Cluster) -> None:  # noqa: ARG002
        """Closes the clients that the load has not used, and ends all client programs."""
        unused, self._waiting = self._waiting, {}
        await asyncio.gather(*(it.close() for it in chain(*unused.values())))
        await cancel_all([*self._leader_calls.values()])
        self._leader_calls.clear()
        if self._leader_clients:
            await self._leader_clients.close()
        if isinstance(self._client, str):
            await asyncio.gather(*(program.close() for program in self._leader_programs.values()))
            self._shared.kill()
            await self._pool.close()

    def _new_client(self, cluster: Cluster, node: str, process: int) -> UserClient | ProgramClient:
        options = self._options
        if isinstance(self._client, str):
            return program_client_class(options)(self._client, cluster, node, options, self._pool)
        own, pauses = self._node(cluster, node), Pauses.of(options, process)
        return UserClient(self._client, own, self._tokens, options.model, pauses, self._errors)

    def progress(self) -> Progress:
        """What a copy of this target needs to take over. Call it before the first fault."""
        variables = after_set_up(self._variables, variables_in(*self._classes))
        return Progress(variables, self._shards.count, self._options.names)

    async def resume(self, cluster: Cluster, progress: Progress) -> None:
        """Lets this copy continue with a cluster that the original has set up."""
        for kind in self._classes:
            assign(kind, progress.variables)
        self._shards.count = progress.shards
        self._needs_set_up = False
        self._errors.has_started = True
        if isinstance(self._client, str):  # The start of a program is not part of a call.
            await self._ask_settings(cluster)
            await self._start_programs(cluster)

    def end_programs(self) -> None:
        """Ends the client programs that are shared or spare, because they may spin."""
        self._shared.kill()
        self._pool.end_spares()

    def reseed(self, seed: int) -> None:
        """Gives later clients another seed, because runs can share a set-up."""
        self._options = replace(self._options, seed=seed)

    def forget_set_up(self, forget: bool = True) -> None:
        """See :class:`~harness.core.traits.TargetTraits`."""
        self._needs_set_up = forget and hasattr(self._client, "set_up_cluster")

    def _node(self, cluster: Cluster, name: str) -> Node:
        return Node(name, cluster, self._options.isolation, self._options.names.mark)

    async def find_entry(
        self, cluster: Cluster, limit_s: float, asked: Callable[[str], Collection[int]]
    ) -> str:
        """See :class:`~harness.core.cluster.services.HasServices`."""
        services = self.node_services
        if len(services) < 2 or self._options.entry:
            return ""

        def mark(serving: Collection[Service]) -> None:
            self.node_services = tuple(
                replace(service, serves_clients=service in serving) for service in services
            )

        # This decides node.seeds(). The default services of a Compose file may be one cluster.
        mark([service for service in services if service.is_default and self._options.external])
        mark(
            found := await EntrySearch(cluster, services, self._trials(cluster), asked).run(limit_s)
        )
        return ", ".join(service.name for service in found)

    def _trials(self, cluster: Cluster) -> Trials:
        timeout_s, one_at_a_time = self._options.operation_timeout_s, asyncio.Lock()

        async def probe(node: str) -> tuple[bool, str]:
            is_first = any(service.nodes[0] == node for service in self.node_services)
            if self._needs_set_up and not (is_first and await open_ports(cluster, node)):
                return False, "set_up_cluster() was not called"
            async with one_at_a_time:
                if self._needs_set_up and (failed := await self._set_up(cluster, node)):
                    return False, failed
            return await self._probe(cluster, node, timeout_s)

        async def invoke(node: str, call: Call) -> Completion:
            return await self._invoke(cluster, node, call, timeout_s)

        return Trials(self._options, probe, invoke)

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Returns when every running node has answered a call, and at least one call succeeded.

        Not all calls have to succeed, because followers may refuse them. If the client has
        ``leader()``, the nodes must also agree on a leader.

        Raises:
            UsageError: the client has a mistake.
        """
        self._pool.end_spares()
        if self._pool.greeting:
            await self._start_programs(cluster)
        now = asyncio.get_running_loop().time
        began, unready = now(), list[str]()

        async def problem() -> str:
            unready.clear()
            if self._needs_set_up and (failed := await self._set_up(cluster)):
                return failed
            running = await running_nodes(cluster)
            # The limit grows, because some clients take seconds to start and to connect.
            limit_s = max(STATUS_S, min((now() - began) / 3, self._options.operation_timeout_s))
            if isinstance(self._client, str):  # A program cannot take a new call any sooner.
                limit_s = max(limit_s, self._options.operation_timeout_s)
            asked = await asyncio.gather(*(self._probe(cluster, it, limit_s) for it in running))
            silent = [words for answered, words in asked if not answered]
            refused = [words for _, words in asked]
            if silent or not running or all(refused):
                quiet = [node for node, (has, _) in zip(running, asked, strict=True) if not has]
                unready.extend(quiet or running)
                return next(iter([*silent, *refused]), "no node runs")
            return await self._leader_problem(cluster, running)

        if isinstance(self._client, str) and not self._pool.has_answered:
            with suppress(TimeoutError):  # The start of the programs has its own time limit.
                async with asyncio.timeout(timeout_s):
                    if not await problem():
                        return
        try:
            await await_ready(problem, timeout_s, FIRST_POLL_S)
        except NodeFailure as failure:
            failure.nodes = tuple(unready)
            if isinstance(self._client, str) and not (self._pool.has_answered or self._exits):
                hint = "The client printed no answer. Flush each line, or raise --ready-timeout."
                raise failure.reworded(f"{hint} Without one, {failure}") from None
            raise
        self._errors.has_started = True

    async def _start_programs(self, cluster: Cluster) -> None:
        """Starts a program for each node, so that its start does not count as a slow recovery."""

        async def start(node: str) -> None:
            async with _users(self._caller(cluster, node)) as client:
                await client.start(0)

        await asyncio.gather(*map(start, await running_nodes(cluster)))

    async def _set_up(self, cluster: Cluster, node: str = "") -> str:
        """Calls the client's ``set_up_cluster()`` at a node, or the first. Returns what went wrong.

        Raises:
            UsageError: the client has a mistake.
        """
        assert isinstance(self._client, type)
        node = node or called_nodes(cluster)[0]
        changed: Variables = {}
        try:
            async with Instance(self._client, self._node(cluster, node)) as client:
                await client.make()
                before = variables_in(*self._classes)
                try:
                    await client.ask("set_up_cluster")
                finally:  # The next attempt may keep what a failed one has chosen.
                    changed = changes(before, variables_in(*self._classes))
        except Exception as error:  # the servers may still be starting
            if isinstance(error, MISTAKES):
                raise mistake(error, HAS_A_MISTAKE) from None
            self._errors.add(error, cluster, node)
            return f"set_up_cluster() raised {with_place(error)}{log_tail(cluster, node)}"
        finally:
            # A number that close() has changed again counts connections.
            self._variables |= changed.items() & variables_in(*self._classes).items()
        self._needs_set_up = False
        return ""

    async def check_client(self, cluster: Cluster) -> None:
        """Checks what reads return for a key without a value.

        Otherwise the run would report a value that was never written.

        Raises:
            UsageError: a read returned something else.
        """
        if isinstance(self._client, str):
            await self._ask_settings(cluster)
        for node in await running_nodes(cluster) if self._no_value else ():
            done = await self._invoke(cluster, node, Call("read", ABSENT), STATUS_S)
            if done.outcome is Outcome.OK and done.value not in self._no_value:
                raise UsageError(
                    f"the client's read returned {show(done.value)} for a key that has no value: "
                    "return None instead"
                )

    async def client_settings(self, cluster: Cluster) -> Settings:
        """Asks a client of the first node what it asks of the system."""
        node = called_nodes(cluster)[0]
        if isinstance(self._client, type):
            return await settings_of_class(self._client, self._node(cluster, node))
        return settings_of_program(self._settings_answer or await self._ask_settings(cluster))

    async def _ask_settings(self, cluster: Cluster) -> Completion:
        """If the program answers, new processes get this request, which rarely needs a server."""
        async with _users(caller := self._caller(cluster, called_nodes(cluster)[0])) as program:
            self._settings_answer = await caller.invoke(SETTINGS, PROGRAM_S)
        if takes_text(self._settings_answer):
            self.value_type = str
        self._pool.greeting = SETTINGS if program.answered else self._stateless_call()
        return self._settings_answer

    def _of_own_servers(self, settings: Mapping[str, object]) -> Mapping[str, object]:
        """Returns settings that follow from ``command``, or none if the user starts the servers."""
        is_own = self._server == self.command and not isinstance(self, ExternalContainers)
        return settings if is_own else {}

    def _harmless_call(self) -> Call | None:
        if self._options.model in TRANSACTION_MODELS:
            return EMPTY_READ
        functions = getattr(self, "functions", {"read"})
        return self._options.probe or next((it for it in PROBES if it.f in functions), None)

    def _stateless_call(self) -> Call | None:
        """A harmless read, but not the workload's own, which may change the state of the client."""
        call = self._harmless_call()
        return call if call and call is not self._options.probe and only_reads(call) else None

    async def _probe(self, cluster: Cluster, node: str, limit_s: float) -> tuple[bool, str]:
        """Calls a node. Returns whether it answered, and what is wrong with it, if anything."""
        functions = getattr(self, "functions", {"read"})
        call = self._harmless_call()
        if call is None:
            return True, ""
        if call.function.method:  # An application's key can be set up only once.
            call = Call(call.f, f"{secrets.token_hex(4)}-ready", call.value)
        # After a restart, the first write must be one that the history records.
        f, writes = call.f, call in PROBES and "write" in functions and not self._errors.has_started
        async with _users(caller := self._caller(cluster, node)) as client:
            done = await caller.invoke(call, limit_s)
            answered = client.answered
            if f == TXN and done.outcome is Outcome.OK and done.value != call.value:
                raise UsageError(
                    f"The client's transaction returned {show(done.value)} for a key that has no "
                    "value. Return None for such a read."
                )
            if isinstance(client, UserClient) and done.error is None and writes:
                # This only shows mistakes in the method. The result does not matter.
                await caller.invoke(Call("write", "ready", 0), STATUS_S)
            if f == "acquire" and done.outcome is Outcome.OK:
                # Otherwise the next caller would have to wait for the lock.
                await caller.invoke(Call("release", "ready", done.value), STATUS_S)
        words = "" if done.error in (None, MISMATCH) else f"{node}: {done.error}"
        if f == "read" and _NOT_FOUND.search(words):
            words += " (if a key has no value, read must return None)"
        if isinstance(client, ProgramClient):
            if client.last_words is not None and not self._pool.has_answered:
                await self._explain_exit(cluster, node, call, f"{done.error}\n{client.last_words}")
        elif client.error and not self._errors.has_started:
            if isinstance(client.error, MISTAKES):
                raise mistake(client.error, HAS_A_MISTAKE)
            if words and (place := place_of(client.error)):
                words += f" ({place})"
        return answered, words and words + log_tail(cluster, node)

    async def _explain_exit(self, cluster: Cluster, node: str, call: Call, error: str) -> None:
        """Reports a program that keeps exiting. Raises Mistake if no wait can help."""
        self._exits = exits = self._exits + 1
        if exits % EXITS == 0 and await cannot_start(self._pool, cluster, node, call):
            raise Mistake(f"Before its first answer, {error}")
        if exits == EXITS and (request := getattr(cluster, "request", None)):
            request.say(f"Still waiting: {error.splitlines()[0]}")

    async def _leader_problem(self, cluster: Cluster, running: list[str]) -> str:
        """Why the nodes do not agree on a leader yet, as text.

        Empty if they agree, or if the client has no ``leader()``.
        """
        if self._asks_program:
            await self._find_out_if_program_names_leader(cluster, running)
        if not hasattr(self, "statuses"):
            return ""
        statuses = await self._statuses(cluster, STATUS_S)
        self._errors.raise_mistake()
        unknown = next((it for it in self._unknown_leaders if it not in cluster.nodes), None)
        if unknown is not None:
            nodes = ", ".join(cluster.nodes)
            raise UsageError(f"the client's leader() returned {unknown!r}; the nodes are {nodes}")
        # Some nodes only know whether they lead themselves.
        leaders = {it.leader for node, it in statuses.items() if node in running} - {None}
        is_known = leaders and len(statuses) >= len(running)
        if is_known and (
            len(leaders) == 1 or await self._shards.are_led(statuses, self._trials(cluster))
        ):
            self._shards.count = self._shards.count or len(leaders)
            return ""
        return no_common_leader(statuses, self._leader_error)

    async def _find_out_if_program_names_leader(self, cluster: Cluster, nodes: list[str]) -> None:
        """Asks the client program for the leader, which it need not support.

        A program that does not know the request may treat it as a read. So only a node, true and
        false count as answers.
        """
        answers = await asyncio.gather(*(self._ask_leader(cluster, it) for it in nodes))
        if any(isinstance(it, bool) or (it and node_of(str(it), cluster)) for it in answers):
            self.statuses = self._statuses
        else:
            for program in self._leader_programs.values():
                await program.close()
        self._asks_program = False

    async def _statuses(self, cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        """Asks each node for the leader. Returns the status of each node that answers.

        The client's ``leader()`` returns a node's name or address, or True for the node itself.
        """
        for node in asked_among(called_nodes(cluster)):
            if node not in self._leader_calls or self._leader_calls[node].done():
                self._leader_calls[node] = asyncio.create_task(self._ask_leader(cluster, node))
        calls = {node: self._leader_calls[node] for node in asked_among(self._leader_calls)}
        if calls:
            await asyncio.wait(calls.values(), timeout=timeout_s)
        found = {}
        for node, task in calls.items():
            answer = task.result() if task.done() else None
            if answer is not None:
                leader = node if answer is True else node_of(str(answer), cluster)
                if leader is None and answer:
                    self._unknown_leaders.add(str(answer))
                role = "leader" if leader == node else "follower"
                found[node] = NodeStatus(node, role, 0, leader)
        return found

    async def _ask_leader(self, cluster: Cluster, node: str) -> Any:
        if self._leader_clients is None:
            key = node, cluster.addresses[node]
            if key not in self._leader_programs:
                self._leader_programs[key] = self._caller(cluster, node)
            done = await self._leader_programs[key].invoke(LEADER, LEADER_S)
            self._leader_error = done.error or self._leader_error
            return done.value
        try:
            # This fails, too, if the cluster has ended since the question was asked.
            return await self._leader_clients.ask(self._node(cluster, node))
        except Exception as error:  # a client may raise anything if its node is down
            self._leader_error = f"the client's leader() raised {with_place(error)}"
            self._errors.add(error, cluster, node)
            return None

"""Nodes that speak Maelstrom's protocol.

This module converts the calls of clients to requests, and the replies to outcomes. Maelstrom's
documentation lists the requests of each workload:
https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md

Error 20 (no such key) counts as an empty value, and requests to a node that is down fail at once.
In the workload ``kafka``, each request has one key, and at least one node must answer a final
``list_committed_offsets`` with the last committed offset.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import ceil, sqrt
from typing import Any

from harness.core.cluster import Cluster, Place, ServerSpec, last_lines
from harness.core.errors import NodeFailure, UsageError, unknown
from harness.core.history.logs import POLL
from harness.core.history.steps import only_reads, read_of
from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.core.protocols import Client, TargetOptions
from harness.core.simulation import Exchanges
from harness.core.transactions import LIST_APPEND, RW_REGISTER, TXN
from harness.core.values import Value, freeze, thaw
from harness.optional.maelstrom import kafka
from harness.optional.maelstrom.workloads import MAELSTROM_WORKLOADS
from harness.target.adapters.custom.command_line import expand
from harness.target.adapters.custom.steps import answered_steps
from harness.target.adapters.readiness import STATUS_S, await_ready

DEFINITE = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})
"""Codes of errors after which it is certain that a request was not carried out.

After any other error the outcome is unknown.
"""
_ABSENT, _MISMATCH = 20, 22

SETTLE_S = 10.0
"""How long the harness waits until nodes that gossip agree. After that, the run starts anyway."""
CALM_S = 1.0
"""Nodes count as agreeing when all of them have given the same answer for this long."""
LOOK_S = 0.1


@dataclass(frozen=True, slots=True)
class WorkloadProtocol:
    """What the nodes have to do for a workload.

    ``promise`` is the guarantee that the nodes give, as text. ``look`` is a harmless call that
    shows whether a node serves. ``gossips`` is True if a node acknowledges a change first and
    passes it on to the other nodes later. ``model`` is the model of its transactions.
    """

    promise: str
    look: Call
    gossips: bool = False
    model: str | None = None


_ELEMENTS = WorkloadProtocol(
    "that every node finally has every acknowledged element", Call("read"), True
)
_SUM = WorkloadProtocol(
    "that every node finally has the sum of all acknowledged additions", Call("read"), True
)
_ISOLATED = "the isolation level of --promise", read_of([0])
PROTOCOLS: Mapping[str, WorkloadProtocol] = {
    "broadcast": _ELEMENTS,
    "echo": WorkloadProtocol("to answer with what it was sent", Call("echo", None, "ready?")),
    "g-counter": _SUM,
    "g-set": _ELEMENTS,
    "kafka": WorkloadProtocol("that polls return all records in order", Call(POLL, "k0", 0)),
    "lin-kv": WorkloadProtocol("linearizable operations", Call("read", "k0")),
    "pn-counter": _SUM,
    "txn-list-append": WorkloadProtocol(*_ISOLATED, model=LIST_APPEND),
    "txn-rw-register": WorkloadProtocol(*_ISOLATED, model=RW_REGISTER),
    "unique-ids": WorkloadProtocol("that no id is returned twice", Call("generate")),
}
"""The :class:`WorkloadProtocol` of each workload, by the workload's name."""


class MaelstromTarget:
    """Programs in any language that speak Maelstrom's protocol (--maelstrom ./node.py)."""

    name = "maelstrom"
    workload_classes = MAELSTROM_WORKLOADS

    def __init__(self, options: TargetOptions) -> None:
        """Raises UsageError if there is no program, or if the protocol does not have the
        workload."""
        if not options.server:
            raise UsageError("target maelstrom has no program: pass --maelstrom ./node.py")
        if options.workload not in PROTOCOLS:
            raise unknown("workload", options.workload, PROTOCOLS)
        self._server = options.server
        self._workload = options.workload
        self._language = PROTOCOLS[options.workload]
        self.promise = self._language.promise

    def settings(self) -> Mapping[str, object]:
        """How the clients send their requests."""
        return {"requests": f"those of Maelstrom's {self._workload}", "retries": "none"}

    def server(self, place: Place) -> ServerSpec:
        """The command that starts a node.

        It is the same for all nodes. Each node learns its name from the message ``init``.
        """
        return ServerSpec(expand(self._server, place))

    def greetings(self, nodes: Sequence[str]) -> Sequence[dict[str, Any]]:
        """The requests that each node gets after ``init``.

        For the workload ``broadcast``, this is one message with each node's neighbours in a grid.
        For other workloads there are none.
        """
        if self._workload != "broadcast":
            return ()
        return ({"type": "topology", "topology": grid(nodes)},)

    def look(self) -> dict[str, Any]:
        return request(self._language.look, broadcasts=self._workload == "broadcast")

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client that talks to ``node``. The clients are named c1, c2, … by their process."""
        return MaelstromClient(cluster, node, f"c{process + 1}", self._workload)

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Returns when every node has answered a call, and at least one of the calls succeeded.
        Nodes that gossip then get time to agree.

        Raises:
            NodeFailure: a node ended, or did not answer in time.
        """

        async def problem() -> str:
            done = await self._ask_all(cluster)
            silent = [it.error or "" for it in done if it.outcome is Outcome.INFO]
            refused = [it.error or "" for it in done if it.outcome is Outcome.FAIL]
            if silent:
                return silent[0]
            return refused[0] if len(refused) == len(done) else ""

        await await_ready(problem, timeout_s)
        if self._language.gossips:
            await self._await_agreement(cluster)

    async def _await_agreement(self, cluster: Cluster) -> None:
        """Waits until all nodes have given the same answer for :data:`CALM_S`.

        Gives up after :data:`SETTLE_S`. Does not wait if all answers are empty.
        """
        now = asyncio.get_running_loop().time
        began = same_since = now()
        before: set[object] = set()
        while now() < began + SETTLE_S:
            reads = await self._ask_all(cluster)
            answers = {_unordered(read.value) for read in reads}
            have_answered = all(read.outcome is not Outcome.INFO for read in reads)
            if not have_answered or len(answers) > 1 or answers != before:
                same_since = now()
            are_empty = have_answered and not any(answers)
            if are_empty or now() > same_since + CALM_S:
                return
            before = answers
            await asyncio.sleep(LOOK_S)

    async def _ask_all(self, cluster: Cluster) -> Sequence[Completion]:
        return await asyncio.gather(*(self._ask_node(cluster, node) for node in cluster.nodes))

    async def _ask_node(self, cluster: Cluster, node: str) -> Completion:
        """Sends a harmless call to a node. The outcome is INFO if there is no answer.

        Raises:
            NodeFailure: the node has ended although there is no fault, or its answer is not valid.
        """
        if (await cluster.processes.state(node)).state == "gone":
            raise NodeFailure(f"{node} is down{log_end(cluster, node)}", nodes=[node])
        look = self._language.look
        broadcasts = self._workload == "broadcast"
        try:
            reply = await MaelstromClient(cluster, node, "c0", self._workload).ask(look, STATUS_S)
        except (OSError, TimeoutError) as error:
            words = str(error) or f"{node} does not answer {look.f}"
            return Completion(Outcome.INFO, error=words + log_end(cluster, node))
        done = completion(look, reply, node, broadcasts=broadcasts, model=self._language.model)
        if done.outcome is not Outcome.OK and reply["type"] != "error":
            raise NodeFailure(done.error, nodes=[node])
        return done


class MaelstromClient:
    """Sends requests to one node. Implements :class:`~harness.core.protocols.Client`."""

    def __init__(self, cluster: Cluster, node: str, name: str, workload: str) -> None:
        assert isinstance(cluster, Exchanges)
        self._cluster = cluster
        self._node = node
        self._name = name
        self._broadcasts = workload == "broadcast"
        self._model = PROTOCOLS[workload].model

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        if call.f == "cas" and isinstance(call.value, tuple) and call.value[0] is None:
            # A node with typed messages could not even parse such a request.
            return Completion(Outcome.FAIL, error="the protocol has no cas from nil")
        try:
            reply = await self.ask(call, timeout_s)
            return completion(
                call, reply, self._node, broadcasts=self._broadcasts, model=self._model
            )
        except ConnectionRefusedError as error:
            return Completion(Outcome.FAIL, error=str(error), node=self._node)
        except (OSError, TimeoutError) as error:
            outcome = Outcome.FAIL if only_reads(call) else Outcome.INFO
            return Completion(outcome, error=str(error) or "timed out", node=self._node)

    async def ask(self, call: Call, timeout_s: float) -> Mapping[str, object]:
        """Sends a call and returns the reply.

        Raises:
            OSError, TimeoutError: there is no reply.
        """
        body = json.dumps(request(call, broadcasts=self._broadcasts)).encode()
        _, reply = await self._cluster.exchange(self._node, self._name, "", body, timeout_s)
        return reply

    async def close(self) -> None:
        """Does nothing, because no connection stays open."""


def request(call: Call, *, broadcasts: bool) -> dict[str, object]:
    """Converts a call to a request of the protocol.

    With ``broadcasts``, the call ``add`` becomes the request ``broadcast``.
    """
    if call.f in kafka.FUNCTIONS:
        return kafka.request(call)
    value = thaw(call.value)
    # Maelstrom's keys are numbers. The harness's keys are k1, k2, …
    key = {} if call.key is None else {"key": int(str(call.key).removeprefix("k"))}
    match call.f, value:
        case "write", _:
            return {"type": "write", **key, "value": value}
        case "cas", [expected, new]:
            return {"type": "cas", **key, "from": expected, "to": new}
        case "add", _ if broadcasts:
            return {"type": "broadcast", "message": value}
        case "add", _:
            return {"type": "add", "element": value}
        case "increment", _:
            return {"type": "add", "delta": value}
        case "echo" | "txn", _:
            return {"type": call.f, call.f: value}
        case _:
            return {"type": call.f, **key}


def completion(
    call: Call, reply: Mapping[str, Any], node: str, *, broadcasts: bool, model: str | None = None
) -> Completion:
    """The result of a call, from a node's reply. ``model`` is that of a transaction."""
    asked = request(call, broadcasts=broadcasts)["type"]
    lacks = ""
    if reply["type"] == f"{asked}_ok":
        try:
            return Completion(Outcome.OK, _result(call, reply, broadcasts, model), node=node)
        except ValueError as error:
            lacks = f" without {error}"
    code = reply.get("code")
    if reply["type"] != "error":
        words = f"{node} answered {asked} with {json.dumps(reply)[:80]}{lacks}"
    elif code == _ABSENT and call.f == "read":
        return Completion(Outcome.OK, node=node)
    elif code in (_ABSENT, _MISMATCH) and call.f == "cas":
        return Completion(Outcome.FAIL, error=MISMATCH, node=node)
    else:
        words = f"error {code}: {reply.get('text', '')}"
    refused = code in DEFINITE or only_reads(call)
    return Completion(Outcome.FAIL if refused else Outcome.INFO, error=words, node=node)


def _result(call: Call, reply: Mapping[str, Any], broadcasts: bool, model: str | None) -> Value:
    """The result in a successful reply. Raises ValueError with what the reply lacks."""
    if call.f in kafka.FUNCTIONS:
        return kafka.result(call, reply)
    if call.f == TXN:
        try:
            return answered_steps(call, reply.get("txn"), model, "")
        except UsageError:
            raise ValueError("the completed steps in txn") from None
    result_fields = {
        "read": "messages" if broadcasts else "value",
        "generate": "id",
        "echo": "echo",
    }
    field = result_fields.get(call.f)
    if field is None:
        return None
    if field not in reply:
        raise ValueError(field)
    return freeze(reply[field])


def _unordered(answer: Value) -> object:
    """Converts a list to a set, because nodes return the elements of a set in any order."""
    return frozenset(answer) if isinstance(answer, tuple) else answer


def grid(nodes: Sequence[str]) -> dict[str, list[str]]:
    """The neighbours of each node in a grid with about as many rows as columns."""
    columns = ceil(sqrt(len(nodes)))
    places = {divmod(number, columns): node for number, node in enumerate(nodes)}
    around = ((0, 1), (0, -1), (1, 0), (-1, 0))
    return {
        node: [
            places[row + down, column + right]
            for down, right in around
            if (row + down, column + right) in places
        ]
        for (row, column), node in places.items()
    }


def log_end(cluster: Cluster, node: str) -> str:
    """The last lines of a node's log, for the end of an error message."""
    said = last_lines(cluster, node, 3)
    return f"; its log ends with: {' ⏎ '.join(said)}" if said else "; its log is empty"

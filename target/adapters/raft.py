"""The reference cluster as a system under test."""

from __future__ import annotations

import asyncio
import random
import secrets
import sys
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from urllib.parse import quote
from zlib import crc32

from harness.core.cluster import Cluster, Place, ServerSpec
from harness.core.errors import UsageError
from harness.core.history.steps import steps_of
from harness.core.operations import ANSWERED, Call, Completion, Outcome
from harness.core.operators import asked_among
from harness.core.promises import MAJORITY, ON, SERVES
from harness.core.protocols import Client, NodeStatus, TargetOptions
from harness.core.simulation import Host, SimulatedServer
from harness.core.transactions import TXN
from harness.core.util.rng import derive
from harness.core.values import Record, Value, freeze, thaw
from harness.target.adapters.http import (
    Broken,
    NotSent,
    Requests,
    Response,
    connect,
    is_simulated,
    query,
)
from harness.target.adapters.operating import OperatorRequests, status_of
from harness.target.adapters.raft_transactions import COMMIT, Transactions
from harness.target.adapters.readiness import await_leader
from harness.target.adapters.systems.versioned import FUNCTIONS, account, key_text
from harness.target.bugs import UnknownBug, resolve
from harness.target.driver import Driver
from harness.target.limits import NAMES, random_limits, tiny
from harness.target.options import CLIENT_PORT, PEER_PORT, parse
from harness.target.storage import Storage
from harness.target.trace import Trace

PAUSE_S = 0.02
"""The pause between two attempts at the same operation."""
ELECTION_TIMEOUT_MS = (100, 300)
TRACE_BYTES = 1 << 16
"""The size of the buffer for a simulated node's trace, in bytes.

When the node ends, the rest of the buffer is always written, so nothing is lost.
"""
CHOICES: Mapping[str, tuple[str, ...]] = {
    # So few that a short run compacts its logs, and a node that was cut off gets a snapshot.
    "snapshot-entries": ("30", "5", "1000"),
    "batch-entries": ("4", "1", "64"),
    # "short" sessions end after three writes, and the client begins another one with a new name.
    "sessions": ("yes", "no", "short"),
    "values": ("plain", "awkward"),
    "limits": ("usual", "tiny"),
}
SHORT_SESSION = 3
AWKWARD: Mapping[Value, Value] = {
    0: 1,  # A walk also writes 0, which must not be read as 1.
    1: 0,
    2: "",
    3: "é" * 300,
    4: " ",
    5: 2**53 + 1,
    6: Record((("z", 0.5), ("a", (None, True)))),
}
"""Values that are hard to store: zero, empty, long, not exact in JavaScript, or an unsorted object.

Clients write them instead of the values 0 to 6, and convert them back when they read.
"""
PLAIN = {freeze(thaw(awkward)): plain for plain, awkward in AWKWARD.items()}
CAN_USE_AWKWARD_VALUES = frozenset({"register", "cas-register", "set", "append", "queue"})
"""Workloads that can use the :data:`AWKWARD` values.

The store does not interpret the values of these workloads.
"""


class RaftTarget(OperatorRequests):
    """The reference cluster: a key-value store on the project's own implementation of Raft.

    The first write of a key decides its type.
    """

    name = "raft"
    functions = FUNCTIONS | {TXN}
    promise = "linearizable reads and writes, and that no acknowledged write is lost"
    failover = MAJORITY
    copies = ON
    after_disk_error = SERVES
    needs_majority = True
    stays_up = True
    gives_positions = True
    trace_file = "trace.jsonl"
    clock_file = "clock.json"
    choices = CHOICES
    harmless = frozenset(CHOICES) - {"limits"}
    for_small_runs = ("limits=tiny",)

    def __init__(self, options: TargetOptions) -> None:
        """Raises UsageError if the options name a seeded bug that does not exist."""
        try:
            self._bugs = resolve(options.bugs)
        except UnknownBug as error:
            raise UsageError(str(error)) from None
        self.options = options
        self._chosen = {name: values[0] for name, values in CHOICES.items()} | dict(options.choices)
        # No other program that uses the same cluster may have the same sessions.
        self._nonce = secrets.token_hex(4)
        self._clients = 0
        self._awkward = (
            self._chosen["values"] == "awkward" and options.workload in CAN_USE_AWKWARD_VALUES
        )
        self._limits = random_limits(derive(options.seed, "limits"))
        if self._chosen["limits"] == "tiny":
            self._limits = tiny(self._limits)

    @property
    def limits(self) -> Mapping[str, bool]:
        """For each limit of a node, whether the simulated run has reached it.

        The keys are the names of the limits in :mod:`harness.target.limits`.
        """
        return {name: name in self._limits.reached for name in NAMES}

    def settings(self) -> Mapping[str, object]:
        """What the clients ask for, and the options of the servers."""
        resends = self._chosen["sessions"] != "no"
        timeouts = self.options.election_timeout_ms or ELECTION_TIMEOUT_MS
        between = "–" if len(timeouts) == 2 else ", "
        return {
            "writes": "on disk at a majority",
            "reads": "linearizable",
            "retries": "applied only once" if resends else "only of reads",
            "election time-out": f"{between.join(map(str, timeouts))} ms",
        }

    def server(self, place: Place) -> ServerSpec:
        """The command that starts a node."""
        peers = ",".join(
            f"{node}={address}:{PEER_PORT}" for node, address in place.addresses.items()
        )
        timeouts = self.options.election_timeout_ms or ELECTION_TIMEOUT_MS
        argv = [place.python, "-m", "harness.target.server", "--node", place.node]
        argv += ["--home", place.home, "--peers", peers]
        argv += ["--election-timeout", ",".join(map(str, timeouts))]
        argv += ["--seed", str(self.options.seed)]
        for name in ("snapshot-entries", "batch-entries"):
            argv += [f"--{name}", self._chosen[name]]
        if self._chosen["limits"] == "tiny":  # Older versions of the server lack this option.
            argv += ["--limits", "tiny"]
        for bug in self.options.bugs:
            argv += ["--bug", bug]
        env = {"PYTHONPATH": place.code, "PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1"}
        return ServerSpec(tuple(argv), env)

    def simulated(self, host: Host, rng: random.Random) -> SimulatedServer:
        """The server of a simulated node. It has the same command line as a real one."""
        addresses = {node: node for node in host.nodes}
        place = Place(host.node, addresses, sys.executable, "", str(host.home))
        # The simulated time never stands still between two starts, so these numbers are new.
        now = host.true_ns()
        config = parse(self.server(place).argv[3:]).config
        raft = replace(config.raft, limits=self._limits)
        config = replace(config, raft=raft, incarnation=now)
        storage = Storage(host.files, limits=self._limits, bugs=raft.bugs, new_identity=now + 2)
        trace = Trace(
            (host.home / self.trace_file).open("a", TRACE_BYTES, "utf-8"), host.node, host.true_ns
        )
        return Driver(host, config, storage, trace, rng)

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Returns when all running nodes know the same leader, and each has served a read.

        Raises:
            NodeFailure: this did not happen in time.
        """
        await await_leader(cluster, self, partial(self._serves, cluster), timeout_s)

    async def _serves(self, cluster: Cluster, node: str) -> str:
        http = connect(cluster, node, CLIENT_PORT)
        answer = await query(http, "GET", "/v1/kv/ready", None, 1.0)
        if answer is None or answer.status != 200:
            why = answer.body.get("error") if answer else "no answer"
            return f"{node} does not serve reads: {why}"
        # Before that, a member that loses its disk could still count as the same node.
        status = await status_of(cluster, node, 1.0)
        return "" if status and status.settled else f"{node} does not know all members yet"

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client that talks to ``node``. The name of its session contains ``process``."""
        self._clients += 1
        # No other program can use a simulated cluster, and a repeated run must have the same names.
        nonce = "sim" if is_simulated(type(cluster)) else self._nonce
        session = f"{nonce}-{process}-{self._clients}"
        http = connect(cluster, node, CLIENT_PORT)
        sessions = self._chosen["sessions"]
        client = RaftClient(http, node, session if sessions != "no" else None)
        client.short, client.awkward = sessions == "short", self._awkward
        pauses = derive(self.options.seed, f"pauses/{process}")
        client.transactions = Transactions(pauses, self.options.txn_pause_ms / 1e3, self._bugs)
        return client

    async def statuses(self, cluster: Cluster, timeout_s: float) -> Mapping[str, NodeStatus]:
        """The status of each node that answers in time."""
        asked = (status_of(cluster, node, timeout_s) for node in asked_among(cluster.nodes))
        return {
            it.node: NodeStatus(it.node, it.role, it.term, it.leader, it.wall_ns, it.monotonic_ns)
            for it in await asyncio.gather(*asked)
            if it is not None
        }


class RaftClient:
    """A client of one node. Implements :class:`harness.core.protocols.Client`.

    The client normally has a session, which numbers its writes. If the outcome of a write is
    unknown, the client sends it again with the same number, until the operation times out. The
    number ensures that the write takes effect only once. A client without a session does not send
    such a write again.
    """

    def __init__(self, http: Requests, node: str, session: str | None) -> None:
        self._http = http
        self._node = node
        self._name = self._session = session
        self._seq = self._writes = 0
        self.short = self.awkward = False
        self.transactions = Transactions(random.Random(0))

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call. Raises UsageError if the store has no such function."""
        if call.f == TXN:
            until = asyncio.get_running_loop().time() + timeout_s
            return await self.transactions.run(steps_of(call), partial(self._post, until))
        if self.awkward and call.value is not None:
            call = replace(call, value=exchange(call.value, AWKWARD))
        method, path, body, writes = _request(call)
        done = await self._send(method, path, body, timeout_s, writes=writes)
        if self.awkward:
            done = replace(done, value=exchange(done.value, PLAIN))
        if done.value is None or call.f in ANSWERED:
            return done
        return replace(done, value=None)

    async def _post(self, until: float, path: str, body: dict[str, object]) -> Completion:
        left_s = until - asyncio.get_running_loop().time()
        return await self._send("POST", path, body, left_s, writes=path == COMMIT)

    async def _send(
        self,
        method: str,
        path: str,
        body: dict[str, object] | None,
        timeout_s: float,
        *,
        writes: bool,
    ) -> Completion:
        """Sends a request until it is answered or definitely refused, or until it times out.

        If an earlier attempt may have taken effect, the outcome stays unknown even if a later
        attempt is refused. This does not apply to reads, because they have no effect.

        A write gets the next number of the session.
        """
        if writes and self._session is not None:
            self._seq += 1
            self._writes += 1
            if self.short and self._writes % SHORT_SESSION == 1:
                # The checksum gives successive sessions names that begin differently.
                checksum = crc32(f"{self._name}/{self._writes}".encode())
                self._session, self._seq = f"{checksum:x}-{self._name}-{self._writes}", 1
            body = {**(body or {}), "session": self._session, "seq": self._seq}
        loop = asyncio.get_running_loop()
        until = loop.time() + timeout_s
        doubt: str | None = None
        while (left := until - loop.time()) > 0:
            try:
                answer = await self._http.request(method, path, body, left)
            except NotSent as error:
                if doubt is None:
                    return Completion(Outcome.FAIL, error=str(error), node=self._node)
            except Broken as error:
                if writes:
                    doubt = str(error)
            except TimeoutError:
                break
            else:
                error_word, definite = answer.body.get("error"), answer.body.get("definite") is True
                # The session gives every attempt the same result, so a mismatch is certain.
                if answer.status == 200 or error_word == "mismatch" or (definite and doubt is None):
                    return self._answered(answer)
                if not definite and writes:
                    doubt = str(error_word)
            if doubt is not None and self._session is None:
                break  # without a session, another attempt would be another write
            await asyncio.sleep(min(PAUSE_S, max(0.0, until - loop.time())))
        return Completion(Outcome.INFO, error=doubt or "timed out", node=self._node)

    def _answered(self, answer: Response) -> Completion:
        """The result of a call, from an answer that leaves no doubt about the outcome."""
        position = answer.body.get("index")
        assert isinstance(position, int | None)
        if answer.status == 200:
            return Completion(Outcome.OK, freeze(answer.body["value"]), None, self._node, position)
        error = str(answer.body.get("error"))
        return Completion(Outcome.FAIL, None, error, self._node, position)

    async def close(self) -> None:
        """Closes the connection. Idempotent."""
        await self._http.close()


def exchange(value: Value, others: Mapping[Value, Value]) -> Value:
    """Replaces a value as the mapping ``others`` says. Values that are not in it stay the same.

    If the value is a tuple, each of its items is replaced in this way.
    """
    if isinstance(value, tuple):
        return tuple(exchange(item, others) for item in value)
    return others.get(value, value)


def _request(call: Call) -> tuple[str, str, dict[str, object] | None, bool]:
    """The method, path and body for a call, and whether it is a write.

    Raises:
        UsageError: the store has no such function.
    """
    key = key_text(call.key)
    path = f"/v1/kv/{quote(key, safe='')}"
    match call.f, call.value:
        case (("read" | "get"), _):
            return "GET", path, None, False
        case (("write" | "put"), value):
            return "PUT", path, {"value": thaw(value)}, True
        case "cas", (expected, new):
            return "POST", f"{path}/cas", {"expect": thaw(expected), "value": thaw(new)}, True
        case (("append" | "add" | "enqueue"), value):
            return "POST", f"{path}/{call.f}", {"value": thaw(value)}, True
        case "increment", value:
            return "POST", f"{path}/increment", {"delta": thaw(value)}, True
        case "generate", _:
            return "POST", f"{path}/next", {}, True
        case (("dequeue" | "acquire"), _):
            return "POST", f"{path}/{call.f}", {}, True
        case "release", token:
            return "POST", f"{path}/release", {"token": thaw(token)}, True
        case "snapshot", (*accounts,):
            names = [account(call.key, name) for name in accounts]
            return "POST", "/v1/snapshot", {"keys": names}, False
        case "open", (*accounts, int(balance)):
            steps = [["increment", account(call.key, name), balance] for name in accounts]
            return "POST", "/v1/txn", {"steps": steps}, True
        case "transfer", (source, to, int(amount)):
            poorer, richer = account(call.key, source), account(call.key, to)
            steps = [["at_least", poorer, amount]]
            steps += [["increment", poorer, -amount], ["increment", richer, amount]]
            return "POST", "/v1/txn", {"steps": steps}, True
        case _:
            raise UsageError(f"target raft has no operation {call.f} {call.value!r}")

"""Tests how the clients of third-party systems interpret errors, without their servers.

A wrong "failed" makes a correct system look broken. An unnecessary "unknown" hides violations.
"""

from __future__ import annotations

import asyncio
import importlib
import json
import socket
import sys
from collections.abc import Callable
from types import ModuleType, SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock, Mock
from urllib.parse import parse_qsl

import kazoo.client
import kazoo.exceptions
import nats
import psycopg
import pytest
import redis
from kazoo.handlers.threading import SequentialThreadingHandler
from nats.js import errors as jetstream
from nats.js.api import DEFAULT_PREFIX

from harness.core.cluster import Cluster
from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.user_client import UserClient
from harness.target.adapters.systems import nats as nats_adapter
from harness.target.adapters.systems.nacos import AnyNode, AtLeader
from harness.target.adapters.systems.nats import Bucket, Direct, Quorum
from harness.target.adapters.systems.postgresql import Table
from harness.target.adapters.systems.redis import Store
from harness.target.adapters.systems.zookeeper import LIST, Plain

CLUSTER = cast(Cluster, SimpleNamespace(address=lambda node, port: ("127.0.0.1", port)))
WRITE, CAS, READ = Call("write", "x", 2), Call("cas", "x", (1, 2)), Call("read", "x")
APPEND, ADD = Call("append", "x", 2), Call("add", "x", 2)
OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


def results(kind: type, *calls: Call) -> list[Completion]:
    """What one client returns for these calls."""

    async def scenario() -> list[Completion]:
        client = UserClient(kind, Node("n1", CLUSTER))
        done = [await client.invoke(call, 5) for call in calls]
        await client.close()
        return done

    return asyncio.run(scenario())


def raising(error: BaseException) -> Callable[..., Any]:
    def act(*_: object, **__: object) -> Any:
        raise error

    return act


X = "$KV.registers.x"


class Stream:
    """A JetStream context whose bucket has the value 1 for each key, at revision 5."""

    _prefix = DEFAULT_PREFIX

    def __init__(self) -> None:
        self.connections = 0
        self.is_closed = False
        self.refusal: Exception | None = None
        self.read_error: Exception | None = None
        self.after: list[int] = []
        """The values that were written after revision 5."""
        self.answers: list[dict[str, str]] = []
        """The headers of the next answers to direct reads."""
        self.mark = ""
        self.inbox: list[Any] = []
        """The next answers to reads of whole lists. A status ends each read."""

    def new_inbox(self) -> str:
        return "inbox"

    async def subscribe(self, _: str, cb: Any) -> Any:
        while True:
            await cb(answer := self.inbox.pop(0))
            if "Status" in answer.headers:
                return AsyncMock()

    async def connect(self, *_: object, **__: object) -> Stream:
        self.connections += 1
        return self

    def jetstream(self, **_: object) -> Stream:
        return self

    async def close(self) -> None: ...

    async def publish(self, subject: str, *_: object, **__: object) -> Any:
        self.mark = subject
        if self.refusal:
            raise self.refusal
        return SimpleNamespace(seq=6)

    async def request(self, subject: str, wanted: bytes, **_: object) -> Any:
        assert subject == "$JS.API.DIRECT.GET.KV_registers"
        assert json.loads(wanted) == {"multi_last": [X, self.mark]}
        headers = self.answers.pop(0)
        return SimpleNamespace(data=b"1", headers={"Nats-Subject": self.mark, **headers})

    async def get_msg(self, _: str, seq: int | None, subject: str, **more: object) -> Any:
        if self.read_error:
            raise self.read_error
        if "next" not in more:
            return SimpleNamespace(data=b"1", seq=5, subject=subject, headers=None)
        assert (seq, subject) == (6, X)
        if not self.after:
            raise jetstream.NotFoundError
        return SimpleNamespace(data=str(self.after[0]).encode(), seq=7)


def message(seq: int, previous: int = 0, name: str = "id") -> Any:
    """A message of a list. Its element is its sequence number."""
    subject = f"$KV.registers.list.x.0.{name}"
    headers = {"Nats-Subject": subject, "Nats-Sequence": seq, "Nats-Last-Sequence": previous}
    return SimpleNamespace(subject=subject, seq=seq, data=b"%d" % seq, headers=headers)


def end(status: str) -> Any:
    return SimpleNamespace(headers={"Status": status})


@pytest.fixture
def stream(monkeypatch: pytest.MonkeyPatch) -> Stream:
    stream = Stream()
    monkeypatch.setattr(nats, "connect", stream.connect)
    monkeypatch.setattr(nats_adapter, "SETTLE_S", 0.01)
    return stream


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (jetstream.NoStreamResponseError(), FAIL),
        (jetstream.ServiceUnavailableError(503, "insufficient resources", 10023), INFO),
        (nats.errors.TimeoutError(), INFO),
    ],
)
def test_errors_of_nats(stream: Stream, error: Exception, outcome: Outcome) -> None:
    stream.refusal = error
    assert [it.outcome for it in results(Bucket, WRITE, CAS, APPEND)] == [outcome] * 3


@pytest.mark.parametrize(
    ("after", "outcome", "position"),
    [([2, 3], OK, 7), ([3, 2], FAIL, None), ([], INFO, None)],
    ids=["another server stored it", "another write came first", "no later write"],
)
def test_an_update_that_nats_refused_can_be_done(
    stream: Stream, after: list[int], outcome: Outcome, position: int | None
) -> None:
    stream.refusal = jetstream.BadRequestError(400, "wrong last sequence: 7", 10071)
    stream.after = after
    (done,) = results(Bucket, CAS)
    assert (done.outcome, done.position) == (outcome, position)
    assert done.error != MISMATCH


def test_a_cas_whose_read_fails_is_not_sent_to_nats(stream: Stream) -> None:
    stream.read_error = jetstream.ServiceUnavailableError(503, "temporarily unavailable", 10008)
    (done,) = results(Bucket, CAS)
    assert done.outcome is FAIL
    assert "read failed" in str(done.error)


def test_nats_reads_only_from_a_server_that_has_the_latest_writes(stream: Stream) -> None:
    value = {"Nats-Subject": X, "Nats-Sequence": "5"}
    behind = {**value, "Nats-Num-Pending": "0"}
    written_since = {"Nats-Num-Pending": "1"}
    stream.answers = [behind, written_since, {**value, "Nats-Num-Pending": "1"}]
    stream.answers.append({"Nats-Num-Pending": "0"})
    stream.inbox = [message(6, 0, "read"), end("204")]
    found, missing = results(Quorum, READ, READ)
    assert (found.outcome, found.value, found.position) == (OK, 1, 5)
    assert (missing.outcome, missing.value) == (OK, None)


NO_MESSAGE = jetstream.NotFoundError(404, "no message found", 10037)
NO_STREAM = jetstream.NotFoundError(404, "stream not found", 10059)
MARK = message(6, 2, "read")
IN_PARTS = [end("413"), message(6, 0, "read"), end("204"), message(1), end("204")]


@pytest.mark.parametrize(
    ("kind", "at_once", "singly", "outcome"),
    [
        pytest.param(Quorum, [message(1), message(2, 1), MARK, end("204")], [], OK, id="current"),
        pytest.param(
            Quorum, [message(1), end("204")], [NO_MESSAGE, message(2), MARK], OK, id="behind"
        ),
        pytest.param(Quorum, [message(1), MARK, end("204")], [], FAIL, id="lost answer"),
        pytest.param(Direct, [end("408")] * 3, [message(1), message(2), NO_MESSAGE], OK, id="old"),
        pytest.param(Quorum, IN_PARTS, [message(2), MARK], OK, id="a part is behind"),
        pytest.param(Bucket, [], [message(1), message(2), NO_MESSAGE], OK, id="leader"),
        pytest.param(Bucket, [], [message(1), NO_STREAM], FAIL, id="no stream"),
    ],
)
def test_nats_returns_a_whole_list_or_fails(
    stream, monkeypatch, kind, at_once, singly, outcome
) -> None:
    async def no_register(client: Bucket, _: str) -> None:
        await client.opened()

    monkeypatch.setattr(kind, "_found", no_register)
    monkeypatch.setattr(nats_adapter, "PARTS", 2)
    stream.inbox = [*at_once]
    stream.get_msg = AsyncMock(side_effect=singly)
    (done,) = results(kind, READ)
    assert (done.outcome, done.value) == (outcome, (1, 2) if outcome is OK else None)
    assert stream.get_msg.call_count == len(singly)


def test_the_client_of_nats_connects_again(stream: Stream) -> None:
    stream.is_closed = True
    assert [it.outcome for it in results(Bucket, WRITE, WRITE)] == [OK, OK]
    assert stream.connections == 2


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (redis.exceptions.ReadOnlyError("a replica"), FAIL),
        (redis.exceptions.ResponseError("MISCONF"), FAIL),
        (redis.exceptions.BusyLoadingError("loading"), FAIL),
        (redis.exceptions.ConnectionError("closed by server"), INFO),
        (redis.exceptions.TimeoutError(), INFO),
    ],
)
def test_errors_of_redis(
    monkeypatch: pytest.MonkeyPatch, error: Exception, outcome: Outcome
) -> None:
    monkeypatch.setattr(redis.Redis, "execute_command", raising(error))
    assert [it.outcome for it in results(Store, WRITE, APPEND)] == [outcome, outcome]


def test_redis_reads_values_and_lists_only_at_a_master(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = [
        [[b"master"], b"1", []],
        [[b"master"], None, [b"2", b"1"]],
        [[b"master"], None, []],
        [[b"slave"], None, [b"2"]],
    ]
    monkeypatch.setattr(redis.client.Pipeline, "execute", Mock(side_effect=answers))
    done = [(it.outcome, it.value) for it in results(Store, *[READ] * 4)]
    assert done == [(OK, 1), (OK, (2, 1)), (OK, None), (FAIL, None)]


class FromServer(psycopg.Error):
    """An error with which the server has answered."""

    def __init__(self, severity: str | None) -> None:
        super().__init__("no")
        self.severity = severity

    @property
    def diag(self) -> Any:
        return SimpleNamespace(severity_nonlocalized=self.severity)


@pytest.mark.parametrize(
    ("severity", "outcome"), [("ERROR", FAIL), ("FATAL", INFO), ("PANIC", INFO), (None, INFO)]
)
def test_errors_of_postgresql(
    monkeypatch: pytest.MonkeyPatch, severity: str | None, outcome: Outcome
) -> None:
    connection = SimpleNamespace(execute=raising(FromServer(severity)), close=lambda: None)
    monkeypatch.setattr(psycopg, "connect", lambda **_: connection)
    assert [it.outcome for it in results(Table, WRITE, CAS)] == [outcome, outcome]


class Session:
    """A session of ZooKeeper in which each key has the value 1."""

    connected = True
    read_error: Exception | None = None
    write_error: Exception | None = None

    def __init__(self, *_: object, **__: object) -> None: ...

    def start(self, *_: object) -> None: ...

    stop = close = add_listener = start

    def set(self, *_: object) -> Any:
        if self.write_error:
            raise self.write_error
        return SimpleNamespace(mzxid=6)

    def get_async(self, *_: object) -> Any:
        answer = SequentialThreadingHandler().async_result()
        if self.read_error:
            answer.set_exception(self.read_error)
        else:
            answer.set((b"1", SimpleNamespace(mzxid=5, version=3)))
        return answer


@pytest.mark.parametrize(
    ("changes", "write", "cas"),
    [
        ({}, OK, OK),
        ({"connected": False}, FAIL, FAIL),
        ({"write_error": kazoo.exceptions.ConnectionLoss()}, INFO, INFO),
        ({"write_error": kazoo.exceptions.BadVersionError()}, INFO, FAIL),
        ({"read_error": kazoo.exceptions.ConnectionLoss()}, OK, FAIL),
    ],
)
def test_errors_of_zookeeper(
    monkeypatch: pytest.MonkeyPatch, changes: dict[str, Any], write: Outcome, cas: Outcome
) -> None:
    monkeypatch.setattr(kazoo.client, "KazooClient", type("Changed", (Session,), changes))
    done = results(Plain, WRITE, CAS)
    assert [it.outcome for it in done] == [write, cas]
    assert MISMATCH not in {it.error for it in done}


CREATED = "/x/2_0000000000", SimpleNamespace(mzxid=6)


@pytest.mark.parametrize(
    ("answers", "outcome"),
    [
        ([CREATED], OK),
        ([kazoo.exceptions.NoNodeError, "/x", CREATED], OK),
        ([kazoo.exceptions.NoNodeError, kazoo.exceptions.NodeExistsError, CREATED], OK),
        ([kazoo.exceptions.ConnectionLoss], INFO),
    ],
)
def test_zookeeper_repeats_an_append_only_if_the_list_was_missing(
    monkeypatch, answers, outcome
) -> None:
    create = Mock(side_effect=answers)
    monkeypatch.setattr(kazoo.client, "KazooClient", lambda *_, **__: Mock(create=create))
    assert results(Plain, APPEND)[0].outcome is outcome
    assert create.call_count == len(answers)
    create.assert_called_with("/x/2_", b"2", sequence=True, include_data=True)


def test_zookeeper_orders_a_list_by_sequence_numbers(monkeypatch: pytest.MonkeyPatch) -> None:
    session = Mock()
    children = ["1_0000000002", "_0000000001", "7_0000000000"]
    session.get_children.return_value = children, SimpleNamespace(pzxid=9)
    session.get_async.return_value.get.return_value = b"a-text", None
    monkeypatch.setattr(kazoo.client, "KazooClient", lambda *_, **__: session)
    monkeypatch.setattr(Plain, "_found", lambda *_: (LIST, 0))
    (done,) = results(Plain, READ)
    assert (done.value, done.position) == ((7, "a-text", 1), 9)
    session.get_async.assert_called_once_with("/x/_0000000001")


@pytest.mark.parametrize(
    ("status", "text", "read", "write"),
    [
        (200, "true", OK, OK),
        (404, "config data not exist", OK, FAIL),
        (404, '{"status":404,"error":"Not Found"}', FAIL, FAIL),
        (410, "Current API will be deprecated", FAIL, FAIL),
        (500, "unknown the raft leader addr!", FAIL, FAIL),
        (500, "The Raft Group [nacos_config] did not find the Leader node", FAIL, INFO),
        (200, "false", OK, INFO),
    ],
)
def test_answers_of_nacos(
    monkeypatch: pytest.MonkeyPatch, status: int, text: str, read: Outcome, write: Outcome
) -> None:
    monkeypatch.setattr(AnyNode, "_fetch", lambda *_: (status, text))
    monkeypatch.setattr(AnyNode, "_elements", lambda *_: [])
    assert [it.outcome for it in results(AnyNode, READ, WRITE, ADD)] == [read, write, write]


@pytest.mark.parametrize(
    ("leads", "left_out", "outcome"), [(True, 0, OK), (True, 1, FAIL), (False, 0, FAIL)]
)
def test_nacos_returns_a_whole_set_or_fails(monkeypatch, leads, left_out, outcome) -> None:
    stored = {}

    def fetch(_: object, method: str, path: str, form: str = "") -> tuple[int, str]:
        asked = dict(parse_qsl(form or path.partition("?")[2]))
        if method == "POST":
            stored[asked["group"], asked["dataId"]] = asked
            return 200, "true"
        if "search" not in asked:
            return 404, "config data not exist"
        items = [item for item in stored.values() if item["group"] == asked["group"]]
        return 200, json.dumps({"totalCount": len(items), "pageItems": items[left_out:]})

    monkeypatch.setattr(AnyNode, "_fetch", fetch)
    monkeypatch.setattr(AnyNode, "leader", lambda _: leads)
    *_, done = results(AtLeader, ADD, ADD, Call("add", "x", ""), Call("add", "y", 3), READ)
    assert (done.outcome, done.value) == (outcome, (2, "") if outcome is OK else None)


def test_nacos_reads_only_after_a_notification(monkeypatch: pytest.MonkeyPatch) -> None:
    values = iter([(404, "config data not exist"), (200, "1")])
    monkeypatch.setattr(AnyNode, "_fetch", lambda *_: next(values))
    near, server = socket.socketpair()
    client = AnyNode(Node("n1", CLUSTER))
    monkeypatch.setattr(
        client._listener, "connect", lambda: setattr(client._listener, "sock", near)
    )
    with near, server:
        assert [client.listen("k"), client.listen("k")] == [[None], []]
        for changed, news in ((b"", []), (b"k%02DEFAULT_GROUP%01", ["1"])):
            assert server.recv(1000).endswith(b"=k%02DEFAULT_GROUP%02%01")
            server.sendall(
                b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(changed) + changed
            )
            assert client.listen("k") == news
        assert server.recv(1000).endswith(b"%02c4ca4238a0b923820dcc509a6f75849b%01")


def test_nacos_without_the_interface(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(AnyNode, "_fetch", lambda *_: (410, "use v3 instead"))
    with pytest.raises(OSError, match="lacks the interface v1: 410 use v3 instead"):
        AnyNode(Node("n1", CLUSTER)).leader()


REASONS = ("QUEUE_FULL", "MISSING_LEADER", "DISCARDED", "NOT_LEADER", "LEADER_CHANGED")


@pytest.fixture
def pysyncobj_node(monkeypatch: pytest.MonkeyPatch) -> Any:
    """The server's module, with a library that replicates nothing."""
    library: Any = ModuleType("pysyncobj")
    library.SyncObj, library.SyncObjConf = object, dict
    library.replicated = lambda act: act
    reasons = {name: number for number, name in enumerate((*REASONS, "REQUEST_DENIED"), start=1)}
    library.FAIL_REASON = SimpleNamespace(**reasons)
    library.SyncObjException = type("SyncObjException", (Exception,), {"errorCode": None})
    monkeypatch.setitem(sys.modules, "pysyncobj", library)
    name = "harness.target.adapters.systems.pysyncobj_node"
    monkeypatch.delitem(sys.modules, name, raising=False)
    module = importlib.import_module(name)
    monkeypatch.delitem(sys.modules, name)
    return module


def test_an_append_in_pysyncobj_does_not_change_an_earlier_answer(pysyncobj_node: Any) -> None:
    registers = object.__new__(pysyncobj_node.Registers)
    registers.held = {}
    registers.append("x", 2)
    earlier = registers.read("x", None)
    registers.append("x", 1)
    assert (earlier, registers.read("x", None)) == ((2,), (2, 1))


def test_errors_of_pysyncobj(pysyncobj_node: Any) -> None:
    handler, reasons = pysyncobj_node.Handler, vars(pysyncobj_node.FAIL_REASON)

    def answer(code: object) -> str:
        error = pysyncobj_node.SyncObjException()
        error.errorCode = code
        server = SimpleNamespace(registers=SimpleNamespace(write=raising(error)))
        return " ".join(json.loads(json.dumps(handler.answer(server, "write", "x", 1))))

    unknown = {it for it in (*reasons, "Timeout") if answer(reasons.get(it, it)) == "unknown"}
    assert unknown == {"LEADER_CHANGED", "Timeout"}

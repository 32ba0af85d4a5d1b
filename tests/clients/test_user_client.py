"""Tests clients that users write.

The tests check how the harness passes calls to these clients, and which outcome it records for each
call.
"""

from __future__ import annotations

import asyncio
import select
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping
from typing import Any, cast

import pytest

from harness.core.cluster import Cluster
from harness.core.errors import Failed, UsageError
from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.connections import watch_libraries
from harness.target.adapters.custom.user_client import UserClient, functions_of, plain


class Here:
    """A fake cluster. The ports of every node are ports of this host."""

    addresses: Mapping[str, str] = {"a": "127.0.0.1"}

    def address(self, node: str, port: int) -> tuple[str, int]:
        return "127.0.0.1", port


NODE = Node("a", cast(Cluster, Here()))


def invoke(kind: Callable[[Node], Any], *calls: Call, timeout_s: float = 5.0) -> list[Completion]:
    """Makes calls with one client, one after the other."""

    async def act() -> list[Completion]:
        client = UserClient(kind, NODE)
        done = [await client.invoke(call, timeout_s) for call in calls]
        await client.close()
        return done

    watch_libraries()
    return asyncio.run(act())


class Blocking:
    """A client with a store in memory. Its methods are ordinary functions, which may block."""

    def __init__(self, node: Node) -> None:
        self.held: dict[str, Any] = {}
        self.thread = threading.get_ident()

    def get(self, key: str) -> Any:
        assert threading.get_ident() == self.thread != threading.main_thread().ident
        return self.held.get(key)

    def put(self, key: str, value: Any) -> None:
        self.held[key] = str(value).encode()

    def cas(self, key: str, old: Any, new: Any) -> bool:
        if plain(self.held.get(key), "read") != old:
            return False
        self.held[key] = new
        return True


class Waiting(Blocking):
    """The same client as :class:`Blocking`, but its method ``read`` is a coroutine."""

    async def read(self, key: str) -> Any:
        await asyncio.sleep(0)
        return self.held.get(key)


@pytest.mark.parametrize("kind", [Blocking, Waiting])
def test_calls_become_methods_and_answers_values(kind: type) -> None:
    done = invoke(
        kind,
        Call("read", "k"),
        Call("write", "k", 3),
        Call("read", "k"),
        Call("cas", "k", (2, 5)),
        Call("cas", "k", (3, 5)),
        Call("read", "k"),
    )
    assert [(it.outcome, it.value) for it in done] == [
        (Outcome.OK, None),
        (Outcome.OK, None),
        (Outcome.OK, 3),
        (Outcome.FAIL, None),
        (Outcome.OK, None),
        (Outcome.OK, 5),
    ]
    assert done[3].error == MISMATCH


class Numbered(Blocking):
    """A client that sets ``position`` in each write, as clients of stores with revisions do."""

    position: int | None = None

    def put(self, key: str, value: Any) -> None:
        super().put(key, value)
        self.position = 7


def test_a_position_belongs_to_its_call() -> None:
    done = invoke(Numbered, Call("write", "k", 3), Call("read", "k"))
    assert [it.position for it in done] == [7, None]


def test_workloads_may_call_the_methods_of_a_class() -> None:
    assert functions_of(Blocking) == {"read", "get", "write", "put", "cas"}
    with pytest.raises(UsageError, match="has no operation"):
        functions_of(int)


def raising(error: BaseException) -> Callable[[Node], Any]:
    class Raising:
        def __init__(self, node: Node) -> None: ...

        def read(self, key: str) -> None:
            raise error

        write = cas = lambda self, *_: self.read("")

    return Raising


@pytest.mark.parametrize(
    ("error", "read", "write"),
    [
        (Failed("no leader"), Outcome.FAIL, Outcome.FAIL),
        (ConnectionResetError("reset"), Outcome.FAIL, Outcome.INFO),
        (TimeoutError(), Outcome.FAIL, Outcome.INFO),
        (KeyError("k"), Outcome.FAIL, Outcome.INFO),
        (StopIteration(), Outcome.FAIL, Outcome.INFO),
    ],
)
def test_the_outcome_after_an_exception(error: Exception, read: Outcome, write: Outcome) -> None:
    done = invoke(raising(error), Call("read", "k"), Call("write", "k", 1))
    assert [it.outcome for it in done] == [read, write]
    assert all(it.error for it in done)


def closed_port() -> int:
    with socket.socket() as made:
        made.bind(("127.0.0.1", 0))
        return int(made.getsockname()[1])


def test_a_refused_connection_is_a_failure_unless_it_is_a_retry() -> None:
    """After a retry the outcome is unknown, because the first try may have sent the request.

    Some client libraries retry automatically.
    """
    port = closed_port()

    class Trying:
        tries = 1

        def __init__(self, node: Node) -> None:
            self.address = node.address(port)

        def write(self, key: str, value: int) -> None:
            for _ in range(self.tries):
                try:
                    socket.create_connection(self.address, 1)
                except OSError as error:
                    last = error
            raise RuntimeError("no connection") from last

    class Stubborn(Trying):
        tries = 2

    class Elsewhere(Trying):
        """A client that connects to another node first, and then to a node that refuses.

        The first node may have received the write, so the outcome is unknown.
        """

        def write(self, key: str, value: int) -> None:
            with socket.create_server(("127.0.0.1", 0)) as other:
                socket.create_connection(other.getsockname()).close()
            super().write(key, value)

    assert invoke(Trying, Call("write", "k", 1))[0].outcome is Outcome.FAIL
    assert invoke(Stubborn, Call("write", "k", 1))[0].outcome is Outcome.INFO
    assert invoke(Elsewhere, Call("write", "k", 1))[0].outcome is Outcome.INFO


def test_with_shared_connections_a_refusal_proves_nothing() -> None:
    pool: list[socket.socket] = []

    class Pooled:
        def __init__(self, node: Node) -> None: ...

        def write(self, key: str, value: int) -> None:
            if not pool:
                pool.append(socket.create_connection(server.getsockname()))
                return
            pool.pop().close()  # the node received the request and is gone
            server.close()
            socket.create_connection(address)

    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        done = [invoke(Pooled, Call("write", "k", value))[0] for value in (1, 2)]
    assert [it.outcome for it in done] == [Outcome.OK, Outcome.INFO]


@pytest.mark.linux
@pytest.mark.parametrize("is_reset", [False, True])
def test_the_dead_connection_of_an_idle_client_carries_no_request(is_reset: bool) -> None:
    """A walk keeps clients that have not called their node since it was killed."""
    idle: list[socket.socket] = []

    class Connecting:
        def __init__(self, node: Node) -> None: ...

        def write(self, key: str, value: int) -> None:
            idle.append(socket.create_connection(address))

    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        invoke(Connecting, Call("write", "k", 1))
        if not is_reset:
            server.accept()[0].close()
    with idle[0]:
        assert select.select(idle, [], [], 30)[0]
        assert invoke(Connecting, Call("write", "k", 2))[0].outcome is Outcome.FAIL


def test_after_a_success_a_refusal_proves_nothing() -> None:
    """The second call of a client ends with a refused connection. Its outcome is unknown.

    The client may still have the connection of its first call, and may have sent the second call
    over it.
    """
    port = closed_port()

    class Pooled:
        def __init__(self, node: Node) -> None:
            self.calls = 0

        def write(self, key: str, value: int) -> None:
            self.calls += 1
            if self.calls > 1:
                socket.create_connection(("127.0.0.1", port), 1)

    done = invoke(Pooled, *[Call("write", "k", 1)] * 3)
    assert [it.outcome for it in done] == [Outcome.OK, Outcome.INFO, Outcome.OK]


def test_a_method_that_hangs_times_out() -> None:
    free = threading.Event()

    class Hanging:
        def __init__(self, node: Node) -> None: ...

        def read(self, key: str) -> int:
            if key == "slow":
                free.wait(30)
            return 1

        def write(self, key: str, value: int) -> None:
            free.wait(30)

    async def act() -> list[Completion]:
        client = UserClient(Hanging, NODE)
        limits_s = {Call("write", "k", 1): 0.2, Call("read", "slow"): 0.2, Call("read", "k"): 20}
        done = [await client.invoke(call, limit_s) for call, limit_s in limits_s.items()]
        await client.close()
        return done

    done = asyncio.run(act())
    free.set()
    assert [it.outcome for it in done] == [Outcome.INFO, Outcome.FAIL, Outcome.OK]
    assert done[0].error == "timed out"


def test_a_client_that_timed_out_is_closed_when_its_method_ends() -> None:
    """If the client stayed open, threads and sessions of its library could retry forever."""
    free, closed = threading.Event(), threading.Event()

    class Hanging:
        def __init__(self, node: Node) -> None:
            free.wait(30)

        def read(self, key: str) -> None: ...

        def close(self) -> None:
            closed.set()

    (done,) = invoke(Hanging, Call("read", "k"), timeout_s=0.1)
    assert (done.outcome, closed.is_set()) == (Outcome.FAIL, False)
    free.set()
    assert closed.wait(10)


def test_libraries_do_not_fill_the_terminal() -> None:
    """Log messages of client libraries are not printed, but errors of asyncio are.

    The test uses another process, because pytest captures log messages in this one.
    """
    output = subprocess.run(
        [
            *(sys.executable, "-c"),
            "import logging; from harness.target.adapters.custom import connections as it;"
            "it.watch_libraries(); logging.getLogger('kazoo.client').warning('dropped');"
            "logging.getLogger('asyncio').error('a mistake')",
        ],
        capture_output=True,
        text=True,
        check=True,
    )
    assert output.stderr == "a mistake\n"


def test_a_client_that_cannot_be_created_sent_nothing() -> None:
    def make(node: Node) -> Any:
        raise ValueError("no such host")

    (done,) = invoke(make, Call("write", "k", 1))
    assert (done.outcome, done.error) == (Outcome.FAIL, "ValueError: no such host")


@pytest.mark.parametrize(
    ("answer", "value"),
    [
        (b"12", 12),
        ("-3", -3),
        ("12a", "12a"),
        ("", ""),
        ("-", "-"),
        ("²", "²"),
        (["1", b"2"], (1, 2)),
        ("3\n", 3),
        ("1.0", 1),
        ("1.5", "1.5"),
        (None, None),
        (True, True),
        ({3}, (3,)),
    ],
)
def test_numbers_that_stores_give_back_as_text(answer: Any, value: Any) -> None:
    assert plain(answer, "read") == value


def test_ids_keep_their_spelling() -> None:
    assert plain(b"015", "generate") == "015" != plain("15", "generate")
    assert plain(b"\xfe", "generate") != plain(b"\xff", "generate")


def test_a_token_comes_back_as_it_was_spelled() -> None:
    class Numbered:
        def __init__(self, node: Node) -> None: ...

        def acquire(self, key: str) -> str:
            return "0000000007"

        def release(self, key: str, token: str) -> bool:
            return token == "0000000007"

    taken, given = invoke(Numbered, Call("acquire", "k"), Call("release", "k", 7))
    assert (taken.value, given.outcome) == (7, Outcome.OK)


@pytest.mark.parametrize("answer", [{"b": 3, "a": 2}, [2, 3]])
def test_balances_as_a_mapping_or_a_list(answer: Any) -> None:
    class Bank:
        def __init__(self, node: Node) -> None: ...

        def snapshot(self, key: str, accounts: list[str]) -> Any:
            return answer if key == "open" else None

    calls = [Call("snapshot", key, ("a", "b")) for key in ("open", "new")]
    assert [it.value for it in invoke(Bank, *calls)] == [(2, 3), (None, None)]


def test_a_refusal_in_a_librarys_own_thread_proves_nothing() -> None:
    port = closed_port()

    class Threads:
        def __init__(self, node: Node) -> None: ...

        async def write(self, key: str, value: int) -> None:
            loop = asyncio.get_running_loop()
            await loop.run_in_executor(None, socket.create_connection, ("127.0.0.1", port))

    assert invoke(Threads, Call("write", "k", 1))[0].outcome is Outcome.INFO


class Forwarded(Here):
    """A fake cluster in a network of its own. Its ports are forwarded to this host."""

    def address(self, node: str, port: int) -> tuple[str, int]:
        return "localhost", port


def test_a_client_cannot_follow_a_node_to_an_address_that_only_nodes_can_reach() -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:

        class Redirected:
            def __init__(self, node: Node) -> None:
                self.address = node.address(1)

            def read(self, key: str) -> None:
                socket.create_connection(other.getsockname(), 1)

        async def act() -> Completion:
            client = UserClient(Redirected, Node("a", cast(Cluster, Forwarded())))
            done = await client.invoke(Call("read", "k"), 5.0)
            await client.close()
            return done

        watch_libraries()
        assert "only nodes can reach 127.0.0.1" in (asyncio.run(act()).error or "")


@pytest.mark.parametrize(
    ("f", "answer"), [("transfer", b"false"), ("transfer", "0"), ("release", 0)]
)
def test_the_outcome_is_unknown_if_an_answer_has_two_meanings(f: str, answer: object) -> None:
    client = type("Client", (), {"__init__": lambda *_: None, f: lambda *_: answer})
    (done,) = invoke(client, Call(f, "k", (1, 2)))
    assert done.outcome is Outcome.INFO
    assert "return True or False" in (done.error or "")


def test_an_acquire_must_return_a_token() -> None:
    client = type("Client", (), {"__init__": lambda *_: None, "acquire": lambda *_: True})
    with pytest.raises(UsageError, match="return the token of the lock"):
        invoke(client, Call("acquire", "k", 1))

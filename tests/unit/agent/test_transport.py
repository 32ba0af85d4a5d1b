"""Tests the harness's connection to an agent.

The tests cover answers, time limits, an agent that has died, and sockets that the agent sends to
the harness.
"""

from __future__ import annotations

import asyncio
import json
import socket
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from harness.core.errors import EnvironmentFailure
from harness.runtime.transport import SOCKETS, Agent, SubprocessTransport
from tests.unit.agent.fake_transport import Answerer, FakeTransport, speaking


def test_answers_may_come_in_any_order() -> None:
    async def body() -> None:
        transport = FakeTransport(lambda _: None)
        async with speaking(transport) as agent:
            asking = [asyncio.create_task(agent.request("state", node=n)) for n in ("a", "b", "c")]
            await asyncio.wait_for(transport.all_asked.wait(), 5)
            for request in reversed(transport.asked[1:]):
                transport.say({"id": request["id"], "ok": {"for": request["node"]}})
            transport.say({"id": 99, "ok": {}})
            assert [(await it)["for"] for it in asking] == ["a", "b", "c"]

    asyncio.run(body())


def test_an_error_names_the_request() -> None:
    async def body() -> None:
        transport = FakeTransport(lambda _: None)
        async with speaking(transport) as agent:
            asking = asyncio.create_task(agent.request("cut", links=[]))
            await asyncio.sleep(0)
            transport.say({"id": 2, "error": "nft: no"})
            with pytest.raises(EnvironmentFailure, match="cut: nft: no"):
                await asking

    asyncio.run(body())


def test_a_request_has_a_time_limit_and_a_late_answer_is_ignored() -> None:
    async def body() -> None:
        transport = FakeTransport(
            lambda request: None if request["op"] == "kill" else {"n": request["id"]}
        )
        async with speaking(transport) as agent:
            with pytest.raises(EnvironmentFailure, match=r"no answer to 'kill' within 0\.01 s"):
                await agent.request("kill", 0.01)
            transport.say({"id": 2, "ok": {"n": "late"}})
            assert (await agent.request("state"))["n"] == 3

    asyncio.run(body())


def test_a_dead_agent_fails_current_and_later_requests() -> None:
    async def body() -> None:
        transport = FakeTransport(lambda _: None)
        async with speaking(transport) as agent:
            asking = [asyncio.create_task(agent.request("kill")) for _ in range(2)]
            await asyncio.sleep(0)
            transport.die()
            for it in (*asking, asyncio.create_task(agent.request("state"))):
                with pytest.raises(EnvironmentFailure, match="the agent has ended: out of memory"):
                    await it

    asyncio.run(body())


def test_another_protocol_is_refused() -> None:
    class Older(FakeTransport):
        async def send(self, line: bytes) -> None:
            self.say({"id": json.loads(line)["id"], "ok": {"protocol": 0}})

    async def body() -> None:
        agent = Agent(Older())
        with pytest.raises(EnvironmentFailure, match="speaks protocol 0, this harness 1"):
            await agent.start()
        await agent.close()

    asyncio.run(body())


def passes_sockets(theirs: socket.socket) -> Answerer:
    """Returns a function for :class:`FakeTransport` that sends sockets with every answer."""

    def answer(request: dict[str, Any]) -> object:
        with ExitStack() as stack:
            made = [stack.enter_context(socket.socket()) for _ in range(request["count"])]
            for one in made:
                one.bind(("127.0.0.1", 0))
            socket.send_fds(theirs, [b" "], [one.fileno() for one in made])
        return {}

    return answer


def test_callers_share_the_requests_for_sockets() -> None:
    async def body() -> None:
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        transport = FakeTransport(passes_sockets(theirs))
        with theirs:
            async with speaking(transport, ours) as agent:
                made = await asyncio.gather(*(agent.pass_socket() for _ in range(SOCKETS + 3)))
                assert len({it.getsockname() for it in made}) == SOCKETS + 3
                assert [request["op"] for request in transport.asked[1:]] == ["sockets"] * 2
                for it in made:
                    it.close()

    asyncio.run(body())


def test_a_cancelled_caller_does_not_cancel_the_request_of_another() -> None:
    async def body() -> None:
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            async with speaking(FakeTransport(passes_sockets(theirs)), ours) as agent:
                first, second = (asyncio.create_task(agent.pass_socket()) for _ in range(2))
                await asyncio.sleep(0)
                assert first.cancel()
                (await second).close()

    asyncio.run(body())


@pytest.mark.parametrize("is_late", [False, True])
def test_sockets_that_were_not_used_are_closed_at_the_end(is_late: bool) -> None:
    async def body() -> None:
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        # The other end of the pair receives an end when the last copy is closed.
        made, other = socket.socketpair()
        with theirs, other:
            async with speaking(FakeTransport(lambda _: None if is_late else {}), ours) as agent:
                with made:
                    socket.send_fds(theirs, [b" "], [made.fileno()] * 2)
                if is_late:
                    with pytest.raises(EnvironmentFailure, match="no answer"):
                        await agent.pass_socket(0.01)
                else:
                    (await agent.pass_socket()).close()
            assert other.recv(1, socket.MSG_DONTWAIT) == b""

    asyncio.run(body())


def test_without_a_channel_no_socket_can_be_passed() -> None:
    async def body() -> None:
        async with speaking(FakeTransport()) as agent:
            with pytest.raises(EnvironmentFailure, match="passes no sockets"):
                await agent.pass_socket()

    asyncio.run(body())


def test_the_error_contains_the_last_lines_of_standard_error() -> None:
    async def body() -> None:
        words = "import sys; sys.stderr.write('first\\nno bridge here\\n')"
        agent = Agent(await SubprocessTransport.start([sys.executable, "-c", words]))
        with pytest.raises(EnvironmentFailure, match="has ended: first; no bridge here"):
            await agent.start()
        await agent.close()

    asyncio.run(body())


def test_no_such_program(tmp_path: Path) -> None:
    async def body() -> None:
        await SubprocessTransport.start([str(tmp_path / "python")])

    with pytest.raises(EnvironmentFailure, match="cannot start the agent: "):
        asyncio.run(body())

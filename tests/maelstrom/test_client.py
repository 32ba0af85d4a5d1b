"""Tests how calls become requests of Maelstrom's protocol, and replies become outcomes."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import Mock

import pytest

from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.values import Value
from harness.optional.maelstrom import target as maelstrom
from harness.optional.maelstrom.target import PROTOCOLS, completion, grid, request
from harness.optional.maelstrom.workloads import MAELSTROM_WORKLOADS

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO
READ, CAS, WRITE = Call("read", "k7"), Call("cas", "k7", (1, 2)), Call("write", "k7", 1)


@pytest.mark.parametrize(
    ("call", "body"),
    [
        (READ, {"type": "read", "key": 7}),
        (WRITE, {"type": "write", "key": 7, "value": 1}),
        (CAS, {"type": "cas", "key": 7, "from": 1, "to": 2}),
        (Call("read"), {"type": "read"}),
        (Call("add", None, 3), {"type": "add", "element": 3}),
        (Call("increment", None, -3), {"type": "add", "delta": -3}),
        (Call("generate"), {"type": "generate"}),
        (Call("echo", None, "hello"), {"type": "echo", "echo": "hello"}),
    ],
)
def test_every_call_is_a_request(call: Call, body: dict[str, Any]) -> None:
    assert request(call, broadcasts=False) == body


def test_an_addition_to_a_broadcast_is_a_message() -> None:
    body = request(Call("add", None, 3), broadcasts=True)
    assert body == {"type": "broadcast", "message": 3}
    found = completion(Call("read"), {"type": "read_ok", "messages": [3, 1]}, "n0", broadcasts=True)
    assert (found.outcome, found.value) == (OK, (3, 1))


@pytest.mark.parametrize(
    ("call", "reply", "outcome", "value"),
    [
        (READ, {"type": "read_ok", "value": 4}, OK, 4),
        (WRITE, {"type": "write_ok"}, OK, None),
        (Call("generate"), {"type": "generate_ok", "id": "n0-1"}, OK, "n0-1"),
        # The key does not exist, so it was never written.
        (READ, {"type": "error", "code": 20}, OK, None),
        (WRITE, {"type": "error", "code": 11}, FAIL, None),
        (WRITE, {"type": "error", "code": 13}, INFO, None),
        (WRITE, {"type": "error", "code": 1000}, INFO, None),
        (READ, {"type": "error", "code": 0}, FAIL, None),
        (WRITE, {"type": "read_ok"}, INFO, None),
        (READ, {"type": "read_ok"}, FAIL, None),
    ],
)
def test_what_a_reply_means(
    call: Call, reply: dict[str, Any], outcome: Outcome, value: Value
) -> None:
    found = completion(call, reply, "n0", broadcasts=False)
    assert (found.outcome, found.value) == (outcome, value)
    assert (found.error is None) == (outcome is OK)


@pytest.mark.parametrize("code", [20, 22])
def test_a_cas_mismatch_reads_the_register(code: int) -> None:
    found = completion(CAS, {"type": "error", "code": code}, "n0", broadcasts=False)
    assert (found.outcome, found.error) == (FAIL, MISMATCH)


def test_neighbours_stand_in_a_grid() -> None:
    neighbours = grid(("n0", "n1", "n2", "n3", "n4"))
    assert neighbours["n1"] == ["n2", "n0", "n4"]
    assert neighbours["n2"] == ["n1"]
    assert all(node in neighbours[it] for node, near in neighbours.items() for it in near)


def test_the_target_supports_every_workload() -> None:
    assert PROTOCOLS.keys() == MAELSTROM_WORKLOADS.keys()


def test_nodes_that_all_time_out_do_not_count_as_agreeing(monkeypatch):
    both, one = Completion(OK, (1, 2)), Completion(OK, (1,))
    rounds = [[both, one], *[[Completion(INFO)] * 2] * 3, [both, one]]

    async def ask_all(_cluster):
        return rounds.pop(0) if rounds else [both, both]

    target = maelstrom.MaelstromTarget(TargetOptions(server="node", workload="broadcast"))
    monkeypatch.setattr(target, "_ask_all", ask_all)
    monkeypatch.setattr(maelstrom, "SETTLE_S", 120)
    asyncio.run(target.await_ready(Mock(), 120))
    assert not rounds

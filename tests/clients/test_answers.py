"""An answer that no server can have given names the client's method."""

import asyncio
import shlex
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.core.clients.user_code import Mistake
from harness.core.faults import MADE_UP, SILENT, Proof, unless_contradicted
from harness.core.operations import MISMATCH, OR_PEER, Call, Operation, Outcome
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.target import CustomTarget

CAS, READ = Call("cas", "k", (1, 2)), Call("read", "k")
TRANSFER = Call("transfer", "k", ("a", "b", 1))
SNAPSHOT = Call("snapshot", "k", ("a", "b"))


def as_class(call, answer):
    return type("Client", (), {"__init__": lambda *_: None, call.f: lambda *_: answer})


def as_program(_call, answer):
    code = f"import json; input(); print(json.dumps(dict(ok={answer!r})), flush=True); input()"
    return shlex.join([sys.executable, "-S", "-c", code])


@pytest.fixture(params=[as_class, as_program])
def invoke(request, tmp_path):
    cluster = SimpleNamespace(
        nodes=("n1",), addresses={"n1": "127.0.0.1"}, home=lambda _: tmp_path, runtime="fake"
    )

    async def ask(workload, call, answer):
        target = CustomTarget(TargetOptions(client=request.param(call, answer), workload=workload))
        client = target.client(cluster, "n1", 0)
        try:
            return await client.invoke(call, 60)
        finally:
            await client.close()
            await target.release_resources(cluster)

    return lambda *arguments: asyncio.run(ask(*arguments))


@pytest.mark.parametrize(
    ("workload", "call", "answer"),
    [
        ("register", CAS, (False, 3)),
        ("register", CAS, None),
        ("register", CAS, 0),
        ("register", CAS, "false"),
        ("register", READ, (3, 17)),
        ("register", READ, False),
        ("set", READ, "1,2"),
        ("append", READ, [(1,), (2,)]),
        ("queue", Call("dequeue", "k"), ["k", 3]),
        ("lock", Call("acquire", "k", 0), (False, None)),
        ("bank", TRANSFER, (False, "too low")),
        ("bank", SNAPSHOT, 20),
    ],
)
def test_an_answer_of_a_wrong_type_is_a_mistake(invoke, workload, call, answer):
    with pytest.raises(Mistake, match=f"The client has a mistake: {call.f} returned"):
        invoke(workload, call, answer)


@pytest.mark.parametrize(
    ("workload", "call", "answer", "expected"),
    [
        ("register", CAS, False, (Outcome.FAIL, None)),
        ("register", READ, "garbage", (Outcome.OK, "garbage")),
        ("register", Call("write", "k", 1), ["stored", 7], (Outcome.OK, None)),
        ("set", READ, ["1", 2], (Outcome.OK, (1, 2))),
        ("bank", TRANSFER, None, (Outcome.OK, None)),
        ("bank", SNAPSHOT, [None, 3], (Outcome.OK, (None, 3))),
        ("a-plug-in", READ, [1, [2]], (Outcome.OK, (1, (2,)))),
    ],
)
def test_other_answers_reach_the_checks(invoke, workload, call, answer, expected):
    done = invoke(workload, call, answer)
    assert (done.outcome, done.value) == expected


EMPTY = Operation(0, 0, READ, Outcome.OK, 1, 2, node="n1")
WRITTEN = replace(EMPTY, call=Call("write", "k", 7))
REFUSED = replace(EMPTY, call=CAS, outcome=Outcome.FAIL, error=MISMATCH)
FOUND = replace(EMPTY, result=7)
FOUND_ELSEWHERE = replace(FOUND, node="n2")


@pytest.mark.parametrize(
    ("down", "operations", "methods"),
    [
        pytest.param("n1 n2", [EMPTY], ("read",), id="no node runs"),
        pytest.param("n1 n2", [FOUND], ("read",), id="a cache"),
        pytest.param("n1", [EMPTY] * 5 + [FOUND_ELSEWHERE], ("read",), id="hidden errors of reads"),
        pytest.param("n1", [WRITTEN] * 5, ("write",), id="of writes"),
        pytest.param("n1", [REFUSED] * 5, ("cas",), id="of compare-and-sets"),
        pytest.param("n1", [EMPTY] * 4, None, id="too few"),
        pytest.param("n1", [EMPTY] * 5 + [FOUND], None, id="forwarded reads"),
        pytest.param("n1", [WRITTEN] * 5 + [FOUND_ELSEWHERE], None, id="forwarded writes"),
        pytest.param(
            "n1", [EMPTY] * 5 + [replace(EMPTY, node=f"n2{OR_PEER}")], None, id="a driver"
        ),
    ],
)
def test_answers_of_a_node_that_is_down(down, operations, methods):
    killed = Proof(True, "stayed down", {SILENT: (*down.split(),)})
    proof = unless_contradicted(killed, operations, 0, SimpleNamespace(nodes=("n1", "n2")))
    assert proof.figures.get(MADE_UP) == methods
    assert not methods or f"the client's {methods[0]} answered" in proof.words

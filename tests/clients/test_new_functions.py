"""A workload with new functions and its check, in one file outside the project."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from harness.analysis.service import kind_of
from harness.checker.checks.registry import CHECKERS
from harness.checker.models import registry
from harness.core import findings, operations
from harness.core.errors import UsageError
from harness.core.operations import BUILT_IN, MISMATCH, Call, Function, Outcome, function
from harness.core.plugins import PLUGGED
from harness.store import load_run
from harness.target.adapters.custom.user_client import UserClient
from harness.workloads.definitions import define_functions
from tests.cli.commands import harness, harness_process, need
from tests.programs import PROGRAMS
from tests.support.doc_pages import blocks

SERVER = PROGRAMS / "names_server.py"
PEEK = Function("peek-at", argument=True, result=True, changes=False)
DROP = Function("del", argument=False, result=False, changes=True, refusable=True)
ON_RAFT = """
from harness.target.adapters.raft import RaftTarget

class Translated:
    def __init__(self, client):
        self.client, self.close = client, client.close

    def invoke(self, call, timeout_s):
        f, value = ("read", None) if call.f == "owner" else ("cas", (None, call.value))
        return self.client.invoke(Call(f, call.key, value), timeout_s)

class Registrar(RaftTarget):
    name, functions = "registrar", Names.functions

    def client(self, *where):
        return Translated(super().client(*where))
"""
SIMULATED = (
    *("run", "--target", "names.py", "--runtime", "sim", "--nodes", "3", "--seed", "1"),
    *("--nemesis", "partition", "--time-limit", "8", "--rate", "50"),
)
STALE = ("--bug", "local-read-follower")


@pytest.fixture(autouse=True)
def _nothing_stays_registered() -> Iterator[None]:
    with (
        patch.dict(operations._table),
        patch.dict(registry.PLUGGED),
        patch.dict(findings.KINDS),
        patch.dict(PLUGGED, {kind: {} for kind in PLUGGED}),
    ):
        yield


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Has the template, with the model from the docs and a simulated system."""
    assert harness("new", "workload", "names", cwd=tmp_path).returncode == 0
    (model,) = [it for it in blocks("extending.md") if it.startswith("from harness.checker")]
    with (tmp_path / "names.py").open("a") as file:
        file.write(model + ON_RAFT)
    return tmp_path


def define(*functions: object) -> None:
    define_functions(SimpleNamespace(name="mine", defines=functions))


@pytest.mark.parametrize(
    ("call", "answer", "expected"),
    [
        (Call("peek-at", "k", 1), TimeoutError, (Outcome.FAIL, None, "timed out")),
        (Call("del", "k"), TimeoutError, (Outcome.INFO, None, "timed out")),
        (Call("del", "k"), False, (Outcome.FAIL, None, MISMATCH)),
        (Call("peek-at", "k", 1), False, (Outcome.OK, False, None)),
        (Call("peek-at", "k", 1), "007", (Outcome.OK, "007", None)),
    ],
)
def test_a_definition_decides_the_outcome(call: Call, answer: Any, expected: object) -> None:
    class Client:
        def __init__(self, _node: object) -> None: ...

        async def del_(self, _key: str) -> Any:
            if answer is TimeoutError:
                raise answer
            return answer

        async def peek_at(self, key: str, _place: int) -> Any:
            return await self.del_(key)

    define(PEEK, DROP)
    node: Any = SimpleNamespace(name="n1", answering="n1", loop=None)
    done = asyncio.run(UserClient(Client, node).invoke(call, 60))
    assert (done.outcome, done.value, done.error) == expected


def test_only_defined_functions_show_an_outage() -> None:
    define(PEEK, DROP)
    assert [kind_of(Call(f)) for f in ("peek-at", "del", "other")] == ["read", "write", None]


@pytest.mark.parametrize(
    "wrong",
    [
        "peek",
        replace(PEEK, name="write"),
        replace(PEEK, name="close"),
        replace(PEEK, changes=True),
        replace(DROP, read_by="peek-at"),
        replace(DROP, read_by="unknown"),
    ],
)
def test_a_wrong_definition_is_refused(wrong: object) -> None:
    with pytest.raises(UsageError):
        define(PEEK, wrong)


def test_a_built_in_function_may_be_repeated() -> None:
    define(Function("write", argument=True, result=False, changes=True))
    assert function("write") is BUILT_IN["write"]


def test_each_check_has_a_description() -> None:
    assert not [name for name, it in CHECKERS.items() if not getattr(it, "description", "")]


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["names", "linear-names"])
@pytest.mark.soak
def test_only_the_faulty_system_is_reported(folder: Path, workload: str) -> None:
    for bug, code in (((), 0), (STALE, 1)):
        done = harness(*SIMULATED, "--workload", workload, *bug, cwd=folder)
        assert done.returncode == code, done.stdout + done.stderr
        record = load_run(folder / "runs" / "latest")
        assert bool(record.results[0].anomalies) == bool(bug)
    assert bool(record.noticed) == (workload == "linear-names")


def test_a_stored_run_needs_no_plug_in(folder: Path) -> None:
    harness(*SIMULATED, "--workload", "names", "--time-limit=4", "--rate=10", cwd=folder)
    (folder / "names.py").unlink()
    del operations._table["owner"]
    record = load_run(folder / "runs" / "latest")
    assert function("owner").reads
    assert all(it.description for it in record.results)


@pytest.mark.soak
def test_other_processes_know_the_functions(folder: Path) -> None:
    series = harness_process(*SIMULATED, "--workload", "names", "--test-count", "4", cwd=folder)
    assert series.returncode == 0, series.stdout + series.stderr
    harness(*SIMULATED, "--workload", "names", *STALE, cwd=folder)
    run = (folder / "runs" / "latest").resolve()
    for command in ("check", "replay", "shrink"):
        done = harness_process(command, str(run), cwd=folder)
        assert done.returncode == 1, done.stdout + done.stderr
    assert len(load_run(folder / "runs" / "latest").history) < len(load_run(run).history) / 10


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("correct", [True, False])
@pytest.mark.parametrize(
    ("workload", "client"),
    [("linear-names", str(SERVER)), ("names", f"python3 {SERVER} call {{address:8000}}")],
    ids=["class", "program"],
)
def test_servers_in_netns(folder: Path, workload: str, client: str, correct: bool) -> None:
    need("netns")
    done = harness_process(
        *("run", "--plugin", "names.py", "--workload", workload, "--client", client),
        *("--server", f"python3 {SERVER} serve {folder if correct else 'memory'}"),
        *("--runtime", "netns", "--nodes", "3", "--concurrency", "3", "--nemesis", "pause"),
        *("--time-limit", "20", "--rate", "50", "--operation-timeout", "1.5", "--seed", "1"),
        cwd=folder,
    )
    # Only a model shows that each node is correct on its own, which is a mistake of the set-up.
    failure = 2 if workload == "linear-names" else 1
    assert done.returncode == (0 if correct else failure), done.stdout + done.stderr
    record = load_run(folder / "runs" / "latest")
    assert ("never formed one cluster" in record.ending.sentence) is (done.returncode == 2)
    late = {(it.call.f, it.outcome) for it in record.history.operations if it.error == "timed out"}
    assert late <= {("owner", Outcome.FAIL), ("claim", Outcome.INFO)}
    assert late or not correct
    assert bool(record.noticed) == (workload == "linear-names" and not correct)

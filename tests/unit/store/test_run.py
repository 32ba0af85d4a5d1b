"""Tests reading the folder of a run, which may have ended early."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from harness.core.errors import EnvironmentFailure, FormatError, UsageError
from harness.core.events import FaultChanged, LoadBegan, NodesSampled, PhaseBegan
from harness.core.operations import Call, Invoke, Outcome
from harness.core.protocols import NodeStatus
from harness.core.run import RoleSpan
from harness.core.verdict import ExitCode
from harness.histories.numbers import EQUAL
from harness.store import RunFolder, load_evidence, load_meta, load_run
from harness.store.load import load_judgement
from harness.store.roles import roles_from_samples
from tests.unit.store.folders import (
    BEGAN,
    ENDED,
    ENDING,
    NOW,
    ORIGIN,
    PLAN,
    RESULT,
    SPEC,
    run_folder,
)


def test_a_finished_run(tmp_path: Path) -> None:
    path = run_folder(tmp_path)
    assert path == tmp_path / "register-partition" / "20260102T030405Z-7"
    assert (tmp_path / "latest").resolve() == path.resolve()
    record = load_run(path)
    assert record.plan == PLAN
    assert record.started_utc == "2026-01-02T03:04:05+00:00"
    assert record.faults == (ENDED,)
    assert record.results == (RESULT,)
    stored = load_judgement(path)
    assert stored is not None
    assert record.ending == ENDING == stored.ending
    assert (record.duration_ns, record.load_ns) == (100, (0, 70))
    assert [item.outcome for item in record.history.operations] == [Outcome.OK, Outcome.OK]
    assert record.logs["n1"].endswith("line 99999\n")
    assert record.logs["n1"].startswith("line ")
    assert len(record.logs["n1"]) < 1 << 20
    evidence = load_evidence(path)
    assert (evidence.model, evidence.origin_ns, evidence.nodes) == ("register", ORIGIN, PLAN.nodes)
    assert load_meta(path).checkers == ("linearizable",)


def test_a_system_may_return_numbers_as_text(tmp_path: Path) -> None:
    history = load_run(run_folder(tmp_path, answer="3")).history
    assert history.operations[1].result == 3
    assert history.warnings == (EQUAL.text,)


def test_roles_from_samples_and_clocks(tmp_path: Path) -> None:
    record = load_run(run_folder(tmp_path))
    assert record.roles == (
        RoleSpan("n1", "down", 0, 20, 30),
        RoleSpan("n1", "leader", 1, 35, 40),
        RoleSpan("n1", "leader", 1, 40, 100, sure=False),
        RoleSpan("n2", "follower", 1, 40, 100, sure=False),
    )
    assert roles_from_samples([(0, ())], ("n1",), 100, ()) == (), "there is no status"
    # The sample without an answer of n2 does not count for the clocks.
    assert {node: len(readings) for node, readings in record.clocks.items()} == {"n1": 1, "n2": 1}
    assert all(at == 40 and offset < 0 for ((at, offset),) in record.clocks.values())


@pytest.mark.parametrize("term", [0, 1])
def test_a_leader_without_terms_may_have_been_replaced(term: int) -> None:
    """n1 reports twice that it is leader. In between, only n2 does."""
    samples = [
        (at, [NodeStatus(node, "leader", term, node)])
        for at, node in ((0, "n1"), (10, "n1"), (20, "n2"), (30, "n1"), (40, "n1"))
    ]
    roles = roles_from_samples(samples, ("n1",), 40, ())
    apart = (
        RoleSpan("n1", "leader", 0, 0, 10),
        RoleSpan("n1", "leader", 0, 10, 30, sure=False),
        RoleSpan("n1", "leader", 0, 30, 40),
    )
    assert roles == ((RoleSpan("n1", "leader", 1, 0, 40),) if term else apart)
    # Both were leader at 10 already, and n1 only missed a sample.
    samples[1][1].append(NodeStatus("n2", "leader", term, "n2"))
    whole = (RoleSpan("n1", "leader", term, 0, 40),)
    assert roles_from_samples(samples, ("n1",), 40, ()) == whole


def test_a_node_without_a_status_is_down_only_until_its_restart() -> None:
    assert roles_from_samples([], ("n1",), 100, (ENDED,)) == (RoleSpan("n1", "down", 0, 20, 30),)


def test_a_run_without_samples_has_no_roles(tmp_path: Path) -> None:
    folder = RunFolder.create(tmp_path, SPEC)
    folder.save_plan(PLAN)
    assert load_run(folder.path).roles == ()


def test_roles_from_traces(tmp_path: Path) -> None:
    path = run_folder(tmp_path)
    lines = [
        {"t": ORIGIN - 50, "e": "boot", "term": 0},
        {"t": ORIGIN + 5, "e": "role", "role": "candidate", "term": 1},
        {"t": ORIGIN + 8, "e": "role", "role": "leader", "term": 1},
        {"t": ORIGIN + 50, "e": "boot", "term": 1},
        {"t": ORIGIN + 60, "e": "role", "role": "follower", "term": 2},
    ]
    trace = path / "nodes" / "n1" / "trace.jsonl"
    rows = [json.dumps({**line, "node": "n1"}) for line in lines]
    trace.write_text("\n".join(rows) + '\n{"t": 99')
    assert load_run(path).roles == (
        RoleSpan("n1", "follower", 0, -50, 5),
        RoleSpan("n1", "candidate", 1, 5, 8),
        RoleSpan("n1", "leader", 1, 8, 20),
        RoleSpan("n1", "down", 0, 20, 50),
        RoleSpan("n1", "follower", 1, 50, 60),
        RoleSpan("n1", "follower", 2, 60, 100),
    )
    assert list(load_evidence(path).traces) == ["n1"]


def test_an_interrupted_run_loads(tmp_path: Path) -> None:
    path = run_folder(tmp_path, finished=False)
    for name in ("history.jsonl", "faults.jsonl", "samples.jsonl"):
        with (path / name).open("ab") as file:
            file.write(b'{"index":3,"ty')
    record = load_run(path)
    assert (record.ending.word, record.ending.exit_code) == ("interrupted", ExitCode.INTERRUPTED)
    assert load_judgement(path) is None
    assert len(record.history) == 2
    assert record.history.operations[1].outcome is Outcome.INFO
    assert len(record.history.warnings) == 1
    assert record.faults == (ENDED,)
    assert record.duration_ns == 50


def test_phases_before_the_load_are_negative(tmp_path: Path) -> None:
    folder = RunFolder.create(tmp_path, SPEC)
    folder(PhaseBegan(0, "set-up"))
    folder(LoadBegan(folder._created_ns + 10**12))
    for at_ns, name in ((0, "warm-up"), (500, "faults"), (900, "tear-down")):
        folder(PhaseBegan(at_ns, name))
    folder.finish(1000)
    spans = [(it.name, it.start, it.end) for it in load_run(folder.path).phases]
    (set_up, *others) = spans
    assert set_up[0] == "set-up"
    assert -(10**12) <= set_up[1] < -(10**11)
    assert set_up[2] == 0
    assert others == [("warm-up", 0, 500), ("faults", 500, 900)]


@pytest.mark.parametrize("empty", [False, True])
def test_a_run_without_a_history(empty: bool, tmp_path: Path) -> None:
    """The history file is missing or empty. It is empty after a simulation was killed."""
    folder = RunFolder.create(tmp_path, SPEC)
    if empty:
        (folder.path / "history.jsonl").touch()
    record = load_run(folder.path)
    assert (record.plan, len(record.history), record.ending.word) == (None, 0, "interrupted")
    assert record.history.warnings == ("the run ended before any history was written",)


def test_events_before_the_load_are_refused(tmp_path: Path) -> None:
    folder = RunFolder.create(tmp_path, SPEC)
    with pytest.raises(RuntimeError, match="clock began"):
        folder(Invoke(0, 0, None, 0, Call("read")))
    with pytest.raises(RuntimeError, match="clock began"):
        folder(FaultChanged(0, BEGAN))
    with pytest.raises(RuntimeError, match="clock began"):
        folder(NodesSampled(0, ()))


def test_two_runs_in_one_second_are_two_folders(tmp_path: Path) -> None:
    first = RunFolder.create(tmp_path, SPEC, NOW)
    second = RunFolder.create(tmp_path, SPEC, NOW)
    assert first.path != second.path
    assert (tmp_path / "latest").resolve() == second.path.resolve()


def test_a_folder_that_cannot_be_created(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(EnvironmentFailure, match="cannot create a run's folder"):
        RunFolder.create(tmp_path / "file", SPEC)


def test_other_folders_are_refused(tmp_path: Path) -> None:
    for path in (tmp_path, tmp_path / "nothing"):
        for load in (load_run, load_evidence, load_meta):
            with pytest.raises(UsageError, match="not the folder of a run"):
                load(path)


@pytest.mark.parametrize(
    "name", ["plan.json", "meta.json", "verdict.json", "faults.jsonl", "samples.jsonl"]
)
@pytest.mark.parametrize("damage", [b"nonsense\n", b"{}\n", b'{"colour":1}\n', b"\xff\n"])
def test_errors_name_the_file(name: str, damage: bytes, tmp_path: Path) -> None:
    path = run_folder(tmp_path)
    (path / name).write_bytes(damage)
    with pytest.raises(FormatError, match=name):
        load_run(path)

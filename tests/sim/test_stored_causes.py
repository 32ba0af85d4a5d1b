"""Tests that a verdict keeps its cause, and that damaged traces and old verdicts are handled."""

from __future__ import annotations

import json
import random
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import harness
from harness.checker.causes.likely import likely_cause
from harness.checker.raft.invariants.checks import INVARIANTS
from harness.core import findings
from harness.core.protocols import Limits
from harness.core.results import causes, extras
from harness.core.verdict import Anomaly, Verdict
from harness.nemesis.walk.steps import Heal, Stop
from harness.optional.raft_rules.cluster import Cluster
from harness.runs.triage.steps import triage
from harness.store import load_evidence, load_run
from tests.support.marks import in_soak
from tests.support.walks import hop, walked
from tests.unit.checker.raft.diagnoses import run_of, traces
from tests.unit.checker.raft.lines import GOOD, judged


@pytest.fixture(scope="module")
def broken(tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("runs")
    folder = harness.run(runtime="sim", bug="early-ack", time_limit=4, seed=1, out=out).folder
    assert folder is not None
    return folder


def as_stored_earlier(run: Path, folder: Path, *anomalies: dict[str, str]) -> Path:
    shutil.copytree(run, folder, dirs_exist_ok=True)
    data = json.loads((folder / "verdict.json").read_text())
    del data["names_nodes"], data["ending"]["cause"]
    data["results"][-1]["anomalies"] += anomalies
    (folder / "verdict.json").write_text(json.dumps(data))
    return folder


def test_the_cause_is_stored_and_an_old_run_gets_the_same(broken: Path, tmp_path: Path) -> None:
    record = load_run(broken)
    cause = record.ending.cause
    assert cause is not None and cause.id == causes.UNREPLICATED and cause.node in record.traces
    assert triage(replace(record, traces={})).ending.cause == cause
    assert triage(load_run(as_stored_earlier(broken, tmp_path))).ending.cause == cause


def test_the_cause_cites_the_write_of_the_proof(tmp_path: Path) -> None:
    options = {"nemesis": "none", "workload": "set", "nodes": 3, "time_limit": 2, "seed": 1}
    record = load_run(harness.run(runtime="sim", bug="early-ack", out=tmp_path, **options).folder)
    write, read = record.copies.short[-1].operation, record.history.operations[-1]
    loss = Anomaly(findings.LOST_ELEMENT, "", (write.index, read.index), read.index)
    assert f"entry {write.position} " in likely_cause(record, loss).evidence[0]


def test_the_cause_says_whether_a_restart_lost_the_write_of_the_proof(tmp_path: Path) -> None:
    steps = [Stop(nodes=(0,), way="power"), Heal(), hop(0, 1)]
    record = walked(tmp_path, steps, bug="log-not-fsynced", workload="set", rate=30)
    first, *_, last = (write.operation for write in record.copies.writes.values())
    read = record.history.operations[-1]
    for write, words in ((first, "The write of the proof was"), (last, "did not concern")):
        loss = Anomaly(findings.LOST_ELEMENT, "", (write.index, read.index), read.index)
        assert words in likely_cause(record, loss).evidence[0]


def test_old_anomalies_get_their_nodes(broken: Path, tmp_path: Path) -> None:
    crash = {"kind": findings.SERVER_CRASHED, "sentence": "n3 crashed: no answer from n1"}
    stall = {"kind": findings.NO_SERVICE_AT_A_NODE, "sentence": "n2 served none of 9 reads in 4 s"}
    found = load_run(as_stored_earlier(broken, tmp_path, crash, stall)).results[-1].anomalies
    assert [(it.nodes, it.unserved) for it in found] == [(("n3",), ""), (("n2",), "read")]


def test_an_error_in_a_rule_is_no_damage_and_leaves_the_verdict(
    broken: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    record = load_run(as_stored_earlier(broken, tmp_path))
    monkeypatch.setattr(Cluster, "on_role", None, raising=False)
    with pytest.raises(TypeError):
        triage(record)
    monkeypatch.delenv(extras.STRICT)
    ending = triage(record).ending
    assert replace(ending, findings=record.ending.findings) == record.ending
    assert [defect.cause for defect in ending.findings] == [""]
    assert [*record.missing] == ["likely cause"]


@pytest.mark.parametrize("event", ["message", "file", "parts", "operator", "unknown"])
def test_a_wrong_optional_line_changes_no_verdict(event: str, tmp_path: Path) -> None:
    results = judged(tmp_path, [*GOOD, {"t": 11, "node": "n1", "e": event, "index": []}])
    assert {it.verdict for it in results.values()} == {Verdict.VALID}


WRONG: list[Any] = [None, -1, 0, 1, 999, 1.5, True, "", "n9", [], {}, [[]], ["n9"], [[5, 9, 0]]]
KINDS = (findings.LOST_WRITE, findings.NO_SERVICE_AT_A_NODE, findings.SERVER_CRASHED)


@pytest.mark.parametrize("tries", [30, in_soak(400)])
def test_no_wrong_field_raises_an_error(tries: int, broken: Path, tmp_path: Path) -> None:
    rng, good, evidence = (
        random.Random(1),
        traces(3, members=True, events=250),
        load_evidence(broken),
    )
    kinds = [(it["e"], it.get("kind", "")) for it in good]
    for _ in range(tries):
        lines, kind = [*good], rng.choice(sorted({*kinds}))
        place = rng.choice([place for place, it in enumerate(kinds) if it == kind])
        line = lines[place] = dict(good[place])
        name = rng.choice(sorted(line.keys() - {"t", "node"}))
        line[name] = rng.choice(WRONG)
        if rng.random() < 0.2:
            del line[name]
        record = run_of(tmp_path, lines)
        INVARIANTS[0].check(replace(evidence, traces=record.traces), Limits())
        likely_cause(record, Anomaly(rng.choice(KINDS), "", at_ns=good[-1]["t"], nodes=("n1",)))

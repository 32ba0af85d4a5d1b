"""Tests that the benchmark of the checkers works. They do not test any times."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks.checker import measure, table
from benchmarks.checker.__main__ import main
from benchmarks.checker.families import FAMILIES, Sample
from benchmarks.checker.files import SUFFIXES, WRITERS
from benchmarks.checker.measure import PORCUPINE, Measured
from benchmarks.checker.recordings import recording, write_for_peers
from benchmarks.checker.rows import Row
from harness.core.operations import History
from harness.core.verdict import Verdict
from harness.store import read_history
from tests.support.marks import every

pytestmark = pytest.mark.slow


def small(name: str) -> Sample:
    """A sample with few clients, so that each search is short."""
    samples = (Sample(name, seed, 300) for seed in range(100))
    return next(sample for sample in samples if sample.shape.clients <= 4)


@pytest.mark.parametrize("name", every(3, FAMILIES))
def test_one_changed_answer_makes_a_history_fail(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(measure, "_RUNS", 1)
    sample, path = small(name), tmp_path / "history.edn"
    passing, failing = sample.histories()
    pairs = zip(passing.operations, failing.operations, strict=True)
    assert sum(one != other for one, other in pairs) == 1
    for history, verdict in ((passing, Verdict.VALID), (failing, Verdict.INVALID)):
        WRITERS["edn"](history, path)
        assert measure.api(path, sample.family.model, 60, explain=False).verdict is verdict


@pytest.mark.parametrize("format", WRITERS)
@pytest.mark.parametrize("name", ["time-outs", "keys", "list-append"])
def test_each_format_keeps_the_calls_and_their_outcomes(
    name: str, format: str, tmp_path: Path
) -> None:
    def calls(history: History) -> Counter[object]:
        return Counter((each.call, each.outcome) for each in history.operations)

    history, path = small(name).histories()[0], tmp_path / f"history{SUFFIXES[format]}"
    WRITERS[format](history, path)
    assert calls(read_history(path).history) == calls(history)


def test_the_seed_draws_the_shape_for_all_sizes() -> None:
    shape = Sample("keys", 1, 100).shape
    assert replace(shape, size=1000) == Sample("keys", 1, 1000).shape
    assert shape != Sample("keys", 2, 100).shape


def test_a_history_that_only_the_peer_decides_is_listed_and_lowers_the_median() -> None:
    def row(name: str, ours: Measured, theirs: Measured) -> Row:
        return Row(Sample(name, 1, 10), Verdict.VALID, ours, ours, None, {PORCUPINE: theirs})

    quick, slow = Measured(Verdict.VALID, 1), Measured(Verdict.VALID, 6)
    stopped = Measured(Verdict.UNKNOWN, 10)
    rows = [row("set", quick, slow), row("cas", stopped, quick), row("queue", quick, stopped)]
    lines = [*table.summary(rows, PORCUPINE)]
    assert "Porcupine ÷ API: median 3.00," in lines[1]
    assert lines[-1] == "  - cas · seed 1 · 10 · passing"


@pytest.mark.soak
def test_a_wrong_verdict_of_a_peer_fails_the_benchmark(capsys: pytest.CaptureFixture[str]) -> None:
    options = ["--family", "unique", "--size", "200", "--limit", "60"]
    assert main([*options, "--porcupine", "sh -c 'echo true 0.5'"]) == 1
    errors = [line for line in capsys.readouterr().out.splitlines() if line.startswith("ERROR")]
    assert errors == ["ERROR: unique · seed 1 · 200 · failing: Porcupine has a wrong verdict"]


def test_a_folder_is_not_a_peer(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["--porcupine", str(tmp_path)])
    assert "is not a program" in capsys.readouterr().err


def test_a_peer_gets_a_recording_with_the_same_verdict(tmp_path: Path) -> None:
    recorded, converted = tmp_path / "history.jsonl", tmp_path / "converted.jsonl"
    verdicts = []
    for history in small("keys").histories():
        named = [
            replace(it, call=replace(it.call, key=f"k{it.call.key}")) for it in history.operations
        ]
        WRITERS["own"](History(named), recorded)
        write_for_peers(recording(recorded, "cas-register"), converted)
        assert {type(it.call.key) for it in read_history(converted).history.operations} == {int}
        verdicts.append(
            measure.api(converted, "cas-register:initial=-1", 60, explain=False).verdict
        )
    assert verdicts == [Verdict.VALID, Verdict.INVALID]

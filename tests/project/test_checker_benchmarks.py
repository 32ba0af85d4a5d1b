"""Tests that the benchmarks of the checker work. They do not test any times."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from benchmarks.checker import files, long_histories
from benchmarks.checker.__main__ import main
from harness.checker.checks.linearizability import judge_all
from harness.checker.models.registry import parse_model
from harness.checker.search.limits import Budget
from harness.core.protocols import Limits
from harness.histories.formats import read_history

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("format", "shape"),
    [
        ("edn", "1000 keys"),
        ("json", "unique values"),
        ("json-ms", "5 values"),
        ("own", "cas"),
        ("edn", "counter"),
        ("own", "set"),
        ("json", "mutex"),
        ("own", "queue"),
        ("edn", "lists"),
    ],
)
def test_only_the_variants_with_wrong_reads_are_violations(
    format: str, shape: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(long_histories, "_BATCH", 100)
    kind = long_histories.SHAPES[shape]
    paths = {variant: tmp_path / variant for variant in kind.variants}
    long_histories.write(paths, format, kind, 300)
    for variant, path in paths.items():
        history = read_history(path).history
        judged = judge_all(history, parse_model(kind.model), Budget(Limits()), "auto")
        assert len(history) == 300 or kind.model != "cas-register"
        assert any(it.culprit for it in judged) == (variant != long_histories.CORRECT)


def test_the_whole_command_is_measured(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    only = ["--only", "edn · 5 values", "--only", "correct"]
    assert files.main(["--operations", "300", "--keep", str(tmp_path), *only]) == 0
    assert "| edn · 5 values · 300 ops · correct | " in capsys.readouterr().out
    assert [path.name for path in tmp_path.iterdir()] == ["edn-5-values-300-correct.edn"]


def test_a_generated_family_is_measured() -> None:
    # A new process, because the benchmark forks and other tests may have left threads.
    family = "cas · 1,000 ops · 5 clients · one wrong answer"
    command = [sys.executable, "-m", "benchmarks.checker", "--engine", "auto", "--only", family]
    output = subprocess.check_output(command, cwd=Path(__file__).parents[2], text=True, timeout=60)
    assert f"| {family} | invalid | " in output


def test_a_missing_porcupine_is_reported(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["--porcupine", str(tmp_path)]) == 2
    assert "is not a checkout of Porcupine" in capsys.readouterr().err

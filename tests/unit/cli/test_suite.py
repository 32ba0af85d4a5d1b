"""Tests the combinations, exit codes and time limits of suites."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runs.plan.config import combinations
from harness.suite_results.campaign import Combination, Covered, Suite, of_suite


def suite_of(*words: dict[str, int], planned: int = 4) -> Suite:
    made = (Combination(RunSpec(nodes=3), str(it), planned, it) for it in words)
    return Suite(1, "", "", tuple(made), ())


@pytest.mark.parametrize(
    ("words", "fail_on", "code"),
    [
        ({"valid": 4}, (), 0),
        ({"valid": 3, "inadequate": 1}, (), 0),
        ({"valid": 3, "inadequate": 1}, ("inadequate",), 4),
        ({"valid": 3, "unknown": 1}, (), 3),
        ({"valid": 3, "unknown": 1}, ("unknown",), 3),
        ({"valid": 3, "environment": 1}, (), 5),
        ({"environment": 3, "invalid": 1}, ("unknown",), 1),
        ({"valid": 1, "usage": 1}, (), 2),
        ({"inadequate": 4}, (), 4),
        ({}, (), 4),
    ],
)
def test_the_exit_code_depends_on_all_results(
    words: dict[str, int], fail_on: tuple[str, ...], code: int
) -> None:
    assert of_suite(suite_of({"valid": 4}, words), fail_on) == code


def test_runs_without_faults_do_not_make_a_chosen_suite_conclusive():
    quiet = Combination(RunSpec(nemeses=()), words={"valid": 9})
    faulty = Combination(RunSpec(), words={"valid": 1, "inadequate": 1})
    for made, code in (((quiet,), 0), ((quiet, faulty), 4), ((), 4)):
        assert of_suite(Suite(1, "", "", made, (), covered=Covered({}, 0, ())), ()) == code


MATRIX = """
[target]
nodes = 3
[client]
file = "shop.py"
[run]
nemesis = ["pause"]
[suite]
targets = ["raft", {target.compose = "docker-compose.yml", target.nodes = ["a", "b"]}]
workloads = ["register", "set"]
options = [{run.intensity = "brutal"}, {run.bug = ["early-ack"], run.rate = 5}]
exclude = [{target.name = "raft", run.workload = "set"}]
test-count = 3
"""


def test_excluded_combinations_are_left_out(tmp_path: Path) -> None:
    path = tmp_path / "harness.toml"
    path.write_text(MATRIX)
    made = [*combinations(path)]
    assert len(made) == 6
    (first, words), last = made[0], made[-1][0]
    assert (first.target, first.workload, first.nemeses) == ("raft", "register", ("pause",))
    assert (first.nodes, first.intensity, words) == (3, "brutal", "intensity=brutal")
    assert (last.compose, last.names) == (str(tmp_path / "docker-compose.yml"), ("a", "b"))
    assert (last.bugs, last.rate, made[-1][1]) == (("early-ack",), 5, "bug=early-ack rate=5")


@pytest.mark.parametrize(
    "text",
    [
        "suite = 3",
        "[suite]\nworkloads = []",
        "[suite]\nworkloads = 'set'",
        "[suite]\noptions = ['brutal']",
        "[suite]\noptions = [{run.intensityy = 'calm'}]",
        "[sweet]\nseeds = 3",
    ],
)
def test_a_wrong_suite_gives_one_line(text: str, tmp_path: Path) -> None:
    path = tmp_path / "harness.toml"
    path.write_text(text)
    with pytest.raises(UsageError, match=r"harness\.toml: [^\n]+$"):
        list(combinations(path))

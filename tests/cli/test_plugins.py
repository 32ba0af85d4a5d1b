"""Tests a workload and a checker that come from another package."""

from __future__ import annotations

import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from harness.store import load_run
from tests.cli.commands import command, harness, install, until
from tests.cli.in_process import with_packages

pytestmark = pytest.mark.slow

TICKETS = """
import os

from harness.core.operations import Call
from harness.core.verdict import CheckResult, Verdict


class Tickets:
    name, model, checkers, functions = "tickets", None, ("sold-once",), frozenset({"read"})

    def __init__(self, rng, options):
        pass

    def next(self, thread):
        return Call("read", "k")

    def ended(self, call, completion):
        pass

    def final(self):
        return ()


class Misspelt(Tickets):
    checkers = ("sold-onse",)


class Modelled(Tickets):
    model = "registry"


class SoldOnce:
    name = "sold-once"

    def check(self, evidence, limits):
        if os.path.exists("gate"):
            open("gate").read()
        found = len(evidence.history.operations)
        return CheckResult(self.name, Verdict.INVALID, f"all {found} tickets are gone")
"""
WORKLOADS = """
tickets = tickets:Tickets
misspelt = tickets:Misspelt
modelled = tickets:Modelled
"""
POINTS = {"workloads": WORKLOADS, "checkers": "sold-once = tickets:SoldOnce"}
RUN = ("run", "--runtime=sim", "--nodes=1", "--nemesis=none", "--time-limit=1", "--workload")


@pytest.fixture
def package(tmp_path: Path) -> dict[str, str]:
    return install(tmp_path / "site", "tickets", TICKETS, POINTS)


@pytest.mark.usefixtures("package")
def test_a_checker_from_another_package_judges_runs(tmp_path: Path) -> None:
    for arguments, code, words in (
        ((*RUN, "tickets"), 1, "tickets are gone"),
        (("check", "runs/latest"), 1, "tickets are gone"),
        (("list", "checkers"), 0, "from another package: tickets:SoldOnce"),
    ):
        with with_packages(tmp_path / "site"):
            done = harness(*arguments, cwd=tmp_path)
        assert done.returncode == code, done.stdout + done.stderr
        assert words in done.stdout
    without = harness("check", "runs/latest", cwd=tmp_path)
    assert without.returncode == 2
    assert "runs/latest: unknown checker 'sold-once'" in without.stderr


@pytest.mark.parametrize(
    ("workload", "words"),
    [
        ("misspelt", "workload misspelt: unknown checker 'sold-onse': did you mean sold-once?"),
        ("modelled", "workload modelled: unknown model 'registry'"),
    ],
)
@pytest.mark.usefixtures("package")
def test_an_unknown_checker_or_model_is_reported_before_the_run(
    workload: str, words: str, tmp_path: Path
) -> None:
    with with_packages(tmp_path / "site"):
        done = harness(*RUN, workload, cwd=tmp_path)
    assert done.returncode == 2, done.stdout + done.stderr
    assert done.stderr.startswith(f"harness: {words}") and len(done.stderr.splitlines()) == 1
    assert not (tmp_path / "runs").exists()


def test_a_run_that_is_interrupted_during_its_check_is_saved(
    package: dict[str, str], tmp_path: Path
) -> None:
    """The checker waits for data from a named pipe, so the signal arrives during the check."""
    os.mkfifo(tmp_path / "gate")

    def checker_waits() -> bool:
        with suppress(OSError):  # The checker has not opened it yet.
            gates.append(os.open(tmp_path / "gate", os.O_WRONLY | os.O_NONBLOCK))
        return bool(gates)

    gates: list[int] = []
    with subprocess.Popen(command(*RUN, "tickets"), cwd=tmp_path, env=package) as process:
        until(checker_waits, 60, "the run is judged")
        process.send_signal(signal.SIGTERM)
        # If the signal arrives just before the read, Python handles it only after the read.
        os.close(gates[0])
    assert process.returncode == 130
    record = load_run((tmp_path / "runs" / "latest").resolve())
    assert record.ending.word == "interrupted"
    assert (record.folder / "report.html").exists()

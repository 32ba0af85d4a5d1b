"""The verdict and its exit code arrive, whatever happens to the rest."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

import pytest

from harness import run
from harness.core.results import extras
from harness.core.verdict import ExitCode
from harness.reports.words import spec_command
from harness.runs.plan import plugins
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.series.choice.seeds import Draws, runs_of
from harness.store import load_run
from tests.cli.commands import harness
from tests.unit.core.endless import for_ever

APPEND = ("txn", "[[:append 3 7]]", "[[:append 3 7]]")
READ = ("txn", "[[:r 3 nil]]")
HISTORIES = {
    "twice": (APPEND, (*READ, "[[:r 3 [7 7]]]")),
    "late": (APPEND, (*READ, "[[:r 3 []]]"), (*READ, "[[:r 3 [7]]]")),
    "texts": (APPEND, ("txn", *["[[:append 3 8]]"] * 2), (*READ, '[[:r 3 ["7" "8"]]]')),
    "stale": (("write", "1", "1"), ("write", "2", "2"), ("read", "nil", "1")),
}
BROKEN = {
    "runtime": "sim",
    "workload": "list-append",
    "nemesis": "none",
    "nodes": "3",
    "bug": "reads-unchecked",
    "txn-keys": "2",
    "rate": "300",
    "time-limit": "1",
    "seed": "1",
}
RUN = ("run", *(f"--{name}={it}" for name, it in BROKEN.items()))
SCRIPT = "harness.optional.sql.reporting.script.Database.script"


def raising(error: BaseException) -> Callable[..., NoReturn]:
    def fail(*_: object, **__: object) -> NoReturn:
        raise error

    return fail


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv(extras.STRICT)
    for name, calls in HISTORIES.items():
        lines = (
            f"{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"
            for f, *values in calls
            for kind, value in zip(("invoke", "ok"), values, strict=True)
        )
        (tmp_path / name).write_text("".join(lines))
    return tmp_path


def test_one_list_of_texts_shows_that_numbers_are_stored_as_text(folder: Path) -> None:
    assert harness("check", "texts", cwd=folder).returncode == 0


def test_an_element_that_is_read_twice_gets_its_whole_report(folder: Path) -> None:
    data = json.loads(harness("check", "twice", "--json", cwd=folder).stdout)
    assert (data["exit_code"], data["not_shown"]) == (1, [])


@pytest.mark.parametrize(
    ("arguments", "part"),
    [
        ("twice", "checker.transactions.minimize.Shrinker.shrunk"),
        ("twice", "checker.transactions.explain.Proof.anomaly"),
        ("twice", "optional.sql.reporting.script.Database.script"),
        ("twice", "reports.pages.cycle.draw"),
        ("twice", "reports.model.isolation_of"),
        ("stale", "checker.explain.violation.shrink"),
        ("stale", "checker.explain.violation.classify"),
        ("stale", "checker.checks.final_state.lost"),
        ("stale", "checker.levels.strength.strength"),
        ("stale --promise sequential", "checker.levels.strength.counterexample"),
        ("stale --promise sequential", "checker.explain.violation.classify"),
        ("stale", "runs.triage.cause.likely_cause"),
        ("stale", "reports.model.counterexample_of"),
        ("stale", "reports.pages.timeline.draw"),
        ("stale", "reports.pages.overview.draw"),
        ("stale", "reports.pages.embedded.data"),
    ],
)
def test_a_part_that_fails_is_named(
    arguments: str, part: str, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(f"harness.{part}", raising(KeyError("<planted>")))
    done = harness("check", *arguments.split(), "--html", "page", cwd=folder)
    page = (folder / "page").read_text()
    assert (done.returncode, done.stderr) == (1, "")
    assert done.stdout.index("BROKEN") < done.stdout.index("<planted>")
    assert page.index("BROKEN") < page.index("&lt;planted&gt;")


@pytest.mark.linux
def test_a_script_that_grows_is_stopped(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SCRIPT, lambda *_: (b"x" * (2 * extras.LEAST_BYTES), for_ever()))
    data = json.loads(harness("check", "twice", "--json", "--memory", "64M", cwd=folder).stdout)
    (words,) = data["not_shown"]
    assert (data["exit_code"], words.split()[-1]) == (1, "memory.")


@pytest.mark.parametrize("error", [KeyError("planted"), MemoryError(), OSError(5, "planted")])
def test_one_file_does_not_stop_the_others(
    error: Exception, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.checker.transactions.analysis.analyse", raising(error))
    done = harness("check", "twice", "stale", "--json", cwd=folder)
    assert [json.loads(it)["verdict"] for it in done.stdout.splitlines()] == ["error", "invalid"]
    assert (done.returncode, len(done.stderr.splitlines())) == (1, 1)


def test_a_series_names_the_part_in_every_view(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SCRIPT, raising(KeyError("planted")))
    done = harness(*RUN, "--test-count=2", "--jobs=1", "--json", cwd=folder)
    *console, line = done.stdout.splitlines()
    files = [(folder / "runs/latest" / it).read_text() for it in ("report.html", "junit.xml")]
    assert done.returncode == 1
    assert all(
        "planted" in it for it in ("".join(console), json.loads(line)["not_shown"][0], *files)
    )


def test_ctrl_c_in_the_report_keeps_the_verdict(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.runs.triage.cause.likely_cause", raising(KeyboardInterrupt()))
    for done in (harness(*RUN, cwd=folder), harness("check", "stale", cwd=folder)):
        assert (done.returncode, done.stdout.count("BROKEN")) == (1, 1)
    assert load_run(folder / "runs/latest").ending.exit_code is ExitCode.VIOLATION


@pytest.mark.parametrize(
    ("options", "part"),
    [
        ("", "transactions.minimize.Shrinker.shrunk"),
        ("--workload register --bug local-read-follower", "explain.violation.shrink"),
    ],
)
def test_a_violation_is_stored_before_it_is_shrunk(options, part, folder, monkeypatch):
    stored = []

    def interrupt(*_):
        (path,) = folder.glob("runs/*-*/2*")
        stored.append(load_run(path).ending.exit_code)
        raise KeyboardInterrupt

    monkeypatch.setattr(f"harness.checker.{part}", interrupt)
    run = (it for it in RUN if not (options and it.startswith(("--txn", "--bug"))))
    done = harness(*run, *options.split(), cwd=folder)
    assert (done.returncode, stored) == (1, [ExitCode.VIOLATION]), done.stdout + done.stderr


def test_the_library_survives_a_check_and_a_full_disk(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.reports.write", raising(OSError(28, "full-disk")))
    monkeypatch.setattr(
        type(plugins.checker("availability")), "check", raising(KeyError("planted"))
    )
    result = run(out=folder, **BROKEN)
    assert result.ending.exit_code is ExitCode.VIOLATION
    assert "full-disk" in result.story
    assert "planted" in result.story


def test_the_suggested_check_has_the_same_options(folder: Path) -> None:
    command = (
        "harness check late --model list-append --format edn --promise strict-serializable "
        "--engine wgl --timeout 90.5 --memory 512M"
    )
    done = harness(*command.replace("strict-serializable", "PL-SS").split()[1:], cwd=folder)
    assert done.returncode == 1
    assert done.stdout.endswith(f"  {command}\n")


def test_the_suggested_run_has_the_exact_numbers() -> None:
    spec = spec_from({"rate": 12.3456789, "operation-timeout": "10us", "time-limit": "400h"})
    words = shlex.split(spec_command(spec))[2:]
    assert (
        spec_from({flag[2:]: it for flag, it in zip(words[::2], words[1::2], strict=True)}) == spec
    )


@pytest.mark.parametrize(
    "options",
    [
        {"runtime": "sim", "promise": "sequential"},
        {"runtime": "sim", "nemesis": "partition:majority-ring"},
        {"sql": "sqlite:///t.db", "workload": "register"},
    ],
)
def test_swarm_and_guided_choose_runs_that_can_start(options: dict[str, str]) -> None:
    first = prepare(spec_from(options))
    spec, system = first.plan.spec, first.system
    workloads = set()
    for given in (replace(spec, seed=seed) for seed in range(20)):
        for draws in (Draws.SMALL_RUNS, Draws.FAULTS):
            chosen = next(runs_of(given, system, draws))
            workloads.add(prepare(chosen).workload.name)
    assert (len(workloads) == 1) == ("workload" in options)


def test_no_time_to_recover_is_not_blamed_on_the_system(tmp_path: Path) -> None:
    result = run(out=tmp_path, runtime="sim", nemesis="none", time_limit=1, recovery_timeout=0)
    assert result.ending.exit_code is ExitCode.INADEQUATE


def test_the_path_of_a_client_may_have_spaces(tmp_path: Path) -> None:
    path = tmp_path / "my client.py"
    path.write_text("class Mine:\n    def read(self, key): ...\n")
    assert all(isinstance(plugins.client(it), type) for it in (str(path), f"{path}:Mine"))
    assert plugins.client("python client.py") == "python client.py"

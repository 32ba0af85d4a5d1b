"""Tests ``harness explain`` with simulated runs."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Generator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from pathlib import Path

import pytest

from harness.core.plan import Plan, RunSpec
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import ExitCode
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.wanted import Wanted
from harness.engine.clients.scripts import script_of
from harness.engine.prepared import PreparedRun
from harness.optional.explain import continuations, inquiry
from harness.optional.explain.continuations import Continuations
from harness.optional.explain.inquiry import Inquiry
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import plan_of, prepare, prepare_again
from harness.store import load_run
from tests.cli.commands import harness, last_json, start, until
from tests.support.marks import in_soak

pytestmark = pytest.mark.slow

LIGHT = RunSpec(runtime="sim", nodes=3, rate=20.0, concurrency=6, time_limit_s=6.0, seed=1)
STALE = replace(
    LIGHT, nemeses=("partition:leader",), intensity="brutal", bugs=("local-read-leader",)
)
FEW = ("--moments", "5", "--test-count", "12")


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> RunRecord:
    """A run in which the first partition makes a leader serve reads without a majority."""
    record = run_quietly(prepare(STALE), tmp_path_factory.mktemp("original"))
    assert record.ending.exit_code is ExitCode.VIOLATION and len(record.faults) > 1
    return record


@pytest.fixture
def failing(original: RunRecord, tmp_path: Path) -> Path:
    return shutil.copytree(original.folder, tmp_path / "run")


@pytest.mark.soak
def test_the_jump_is_at_the_fault_that_triggers_the_bug(failing: Path, tmp_path: Path) -> None:
    done = harness("explain", "run", *FEW, "--json", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    record = load_run(failing)
    assert record.explanation is not None and record.explanation.complete
    (jump,) = record.explanation.jumps
    assert [(it.kind, it.fault) for it in jump.events[:1]] == [("fault", "P1")]
    assert jump.events[0].nodes == (record.faults[0].resolved["leader"],)
    assert jump.after.at_ns - jump.before.at_ns < MILLISECOND
    assert record.explanation.estimates[0].violations == 0
    assert last_json(done)["jumps"][0]["after"]["at_ns"] == jump.after.at_ns
    assert record.explanation.sentence in done.stdout
    assert record.explanation.method in (failing / "report.html").read_text()


def three_continuations(record: RunRecord, at_ns: int) -> list[bool | None]:
    # The violation seems so late that the load ends as planned.
    sample = Continuations(plan_of(record), Wanted("linearizable", ""), 99 * SECOND, inf)
    return [*sample(at_ns, range(3))]


def test_without_other_choices_each_continuation_is_the_original_run(
    original: RunRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This fails if a continuation finds something in the files that the previous one left."""
    monkeypatch.setattr(continuations, "cores", lambda: 1)
    monkeypatch.setattr(continuations, "_vary", lambda *_: None)
    monkeypatch.setattr(continuations, "result_of", lambda it, _: it.digest == original.digest)
    assert three_continuations(original, 3 * SECOND) == [True] * 3


def test_continuations_differ_only_after_the_moment(
    original: RunRecord, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def keep(where: Path, record: RunRecord, _wanted: Wanted) -> bool:
        shutil.copytree(record.folder, where / record.digest)
        return True

    at_ns = original.faults[0].asked_ns + 100 * MILLISECOND
    for cores in (1, 2):
        monkeypatch.setattr(continuations, "cores", partial(int, cores))
        monkeypatch.setattr(continuations, "result_of", partial(keep, tmp_path / str(cores)))
        assert three_continuations(original, at_ns) == [True] * 3
    one, two = (sorted(it.name for it in (tmp_path / name).iterdir()) for name in "12")
    assert one == two
    runs = [load_run(tmp_path / "1" / name) for name in one]
    early = [it for it in original.history.operations if it.end and it.end < at_ns]
    for run in runs:
        assert [it for it in run.history.operations if it.end and it.end < at_ns] == early
        (fault,) = run.faults
        planned_ns = plan_of(original).schedule[0].duration_ns
        assert (fault.healing_ns or 0) >= fault.asked_ns + planned_ns
    last = [[it for it in run.history.operations if not it.final][-20:] for run in runs]
    assert len({tuple(it.call.f for it in calls) for calls in last}) == 3
    assert len({calls[-1].start for calls in last}) == 3
    assert len({tuple(it.start for it in run.roles) for run in runs}) == 3


def test_the_events_include_the_fate_of_messages(tmp_path: Path) -> None:
    spec = replace(LIGHT, nemeses=("duplicate",), workload="append", options=("sessions=no",))
    record = run_quietly(prepare(replace(spec, bugs=("forward-taken-twice",))), tmp_path)
    timeline = Inquiry.of(record).timeline
    twice = next(it for it in timeline.messages if len(it.arrivals_ns) > 1)
    for at_ns in (twice.sent_ns, twice.arrivals_ns[1]):
        event = timeline.between(at_ns, at_ns)[0]
        assert (event.kind, event.nodes) == ("duplicated message", (twice.source, twice.target))
    assert {it.kind for it in timeline.between(0, 100 * MILLISECOND)} == {"call", "message"}


@pytest.mark.soak
def test_a_bug_in_transactions_needs_no_fault_even_in_a_script(tmp_path: Path) -> None:
    spec = replace(LIGHT, nemeses=(), workload="list-append", rate=100.0, time_limit_s=1.0)
    first = run_quietly(prepare(replace(spec, bugs=("snapshot-reused",))), tmp_path)
    plan = replace(plan_of(first), script=script_of(plan_of(first), first.history))
    explanation = Inquiry.of(
        run_quietly(prepare_again(plan), tmp_path), moments=2, count=4
    ).explain()
    assert explanation is not None and not explanation.jumps
    assert explanation.estimates[0].at_ns == 0 and explanation.estimates[0].probability >= 0.5


def test_prefixes_of_the_schedule_find_the_fault(
    failing: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The simulation stands in for real nodes."""

    class Real(PreparedRun):
        simulated = False

    def as_real(plan: Plan) -> PreparedRun:
        run = prepare_again(plan)
        return Real(run.plan, run.runtime, run.target, run.workload, run.nemeses)

    monkeypatch.setattr(inquiry, "prepare_again", as_real)
    done = harness("explain", "run", "--test-count", "5", "--json", cwd=tmp_path)
    (jump,) = last_json(done)["jumps"]
    assert [it["fault"] for it in jump["events"]] == ["P1"] and jump["confidence"] >= 0.95
    assert (jump["before"]["violations"], jump["after"]["violations"]) == (0, 5)


def test_what_cannot_be_explained_gets_one_line(failing: Path, tmp_path: Path) -> None:
    passed = run_quietly(prepare(replace(LIGHT, nemeses=(), time_limit_s=1.0)), tmp_path)
    planless = shutil.copytree(failing, tmp_path / "planless")
    (planless / "plan.json").unlink()
    changed = shutil.copytree(failing, tmp_path / "changed")
    (changed / "samples.jsonl").write_text("")
    for arguments in ([passed.folder], [planless], [changed], [tmp_path], [failing, "--check=set"]):
        done = harness("explain", *map(str, arguments), cwd=tmp_path)
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (ExitCode.USAGE, "", 1)
    assert not [*tmp_path.rglob("explanation.json")]


@pytest.mark.soak
def test_a_partial_result_does_not_replace_a_complete_one(
    failing: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def sample(_self: object, at_ns: int, numbers: range) -> Generator[bool | None]:
        if not at_ns:
            raise SearchEnded
        yield from (True for _ in numbers)

    monkeypatch.setattr(Continuations, "__call__", sample)
    assert not last_json(harness("explain", "run", "--json", cwd=tmp_path))["complete"]
    record = load_run(failing)
    assert record.explanation is not None and not record.explanation.complete
    inquiry.store(record, replace(record.explanation, complete=True))
    assert harness("explain", "run", cwd=tmp_path).returncode == 0
    assert load_run(failing).explanation == replace(record.explanation, complete=True)


def test_without_time_nothing_is_stored(failing: Path, tmp_path: Path) -> None:
    done = harness("explain", "run", "--budget", "1ms", "--json", cwd=tmp_path)
    assert done.returncode == last_json(done)["exit_code"] == ExitCode.UNKNOWN
    assert load_run(failing).explanation is None


@pytest.mark.soak
@pytest.mark.parametrize("number", [signal.SIGINT, in_soak(signal.SIGTERM)])
def test_an_interruption_keeps_the_result_and_leaves_nothing_else(
    number: int, failing: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def left() -> list[Path]:
        found = []
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                found += [path] if os.getsid(int(path.name)) == process.pid else []
        return found

    scratch = tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setenv("TMPDIR", str(scratch))
    with start("explain", "run", "--test-count", "10", cwd=tmp_path) as process:
        assert process.stdout is not None
        for _ in range(2):  # the heading, and the first line of progress
            process.stdout.readline()
        until(lambda: len(left()) > 2, 60, "a continuation runs")
        os.killpg(process.pid, number)
        output = process.communicate()[0]
    assert process.returncode == ExitCode.INTERRUPTED, output
    explanation = load_run(failing).explanation
    assert explanation is not None and explanation.estimates and not explanation.complete
    assert not [*scratch.iterdir()]
    # The kernel gives the killed child of a worker to init, which may not have removed it yet.
    assert not [it for it in left() if (it / "cwd").exists()]

"""Tests the checks of traces that come from machines with different clocks.

The traces of simulated clusters are rewritten as if each node had its own clock.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.raft.invariants.checks import INVARIANTS
from harness.core.cluster.machine_clocks import (
    MAX_DRIFT,
    READINGS,
    REMOTE_TRACE,
    ClockReading,
    MachineClock,
)
from harness.core.operations import History
from harness.core.plan import RunSpec
from harness.core.protocols import Evidence, Limits
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import Verdict
from harness.reports import build
from harness.reports.pages import html
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.store import load_evidence, load_run
from tests.datadriven.chaos import Chaos, drawn
from tests.property.recording import Recording
from tests.unit.checker.make import write_traces
from tests.unit.checker.raft.lines import (
    BOOTS,
    GOOD,
    NODES,
    Line,
    boot,
    commit,
    durable,
    role,
    without,
)

pytestmark = pytest.mark.slow

DAY = 24 * 3600 * SECOND


@dataclass
class Machine:
    """A clock that is days ahead and drifts, behind a line with different delays each way."""

    offset_ns: int
    drift: float
    delays_ns: tuple[int, int]

    @classmethod
    def draw(cls, rng: random.Random, round_trip_ns: int) -> Machine:
        # The error is largest if one direction takes all the time.
        there = rng.choice((0, round_trip_ns, rng.randint(0, round_trip_ns)))
        drift = rng.uniform(-MAX_DRIFT, MAX_DRIFT)
        return cls(rng.randint(DAY, 9 * DAY), drift, (there, round_trip_ns - there))

    def shows(self, true_ns: int, since_ns: int) -> int:
        return true_ns + self.offset_ns + int((true_ns - since_ns) * self.drift)

    def move(self, source: Path, to: Path) -> list[ClockReading]:
        """Rewrites a trace with this clock. Returns readings from before it to after it."""
        lines = [json.loads(line) for line in source.read_text().splitlines()]
        source.unlink()
        first, last = lines[0]["t"], lines[-1]["t"]
        to.write_text(_rows(line | {"t": self.shows(line["t"], first)} for line in lines))
        there, back = self.delays_ns
        step = there + back + SECOND // 2
        times = range(first - step, last + 2 * step, step)
        readings = [ClockReading(at - there, at + back, self.shows(at, first)) for at in times]
        return [*readings[:-1], replace(readings[-1], final=True)]


def _rows(objects: Iterable[object]) -> str:
    return "".join(json.dumps(it) + "\n" for it in objects)


def verdicts(evidence: Evidence) -> dict[str, Verdict]:
    return {it.name: it.check(evidence, Limits()).verdict for it in INVARIANTS}


def violated(evidence: Evidence) -> set[str]:
    return {name for name, verdict in verdicts(evidence).items() if verdict is Verdict.INVALID}


def chaos(folder: Path, seed: int, round_trip_ns: int, *bugs: str) -> tuple[Evidence, Evidence]:
    """The traces of random events, with the true times and with those of different machines."""
    with pytest.MonkeyPatch.context() as patch:
        recording = Recording()
        patch.setattr("tests.datadriven.chaos.World", recording)
        run = Chaos(3 + seed % 3, bugs, seed, members=seed % 2 == 1)
        with suppress(AssertionError):
            run.play(drawn(seed))
            run.finish()
    rng, true, moved, clocks = random.Random(seed), {}, {}, {}
    for node, trace in recording.worlds[0].traces.items():
        true[node], moved[node] = folder / f"{node}.true", folder / f"{node}.moved"
        for path in (true[node], moved[node]):
            path.write_text(trace.getvalue())
        clocks[node] = MachineClock(Machine.draw(rng, round_trip_ns).move(moved[node], moved[node]))
    exact = Evidence(History(()), tuple(true), traces=true)
    return exact, replace(exact, traces=moved, clocks=clocks)


@given(
    steps=st.lists(
        st.tuples(
            st.integers(1, 3 * SECOND),
            st.integers(0, 50 * MILLISECOND),
            st.integers(0, 50 * MILLISECOND),
            st.floats(-MAX_DRIFT, MAX_DRIFT),
            st.floats(-MAX_DRIFT, MAX_DRIFT),
        ),
        min_size=2,
        max_size=12,
    )
)
def test_the_error_is_a_bound(steps: list[tuple[int, int, int, float, float]]) -> None:
    """The clock changes its speed at each reading, and in the middle between two readings."""
    true_ns, shown_ns = 0, DAY
    readings, truth = [], []
    for pause_ns, there, back, *drifts in steps:
        for drift in drifts:
            length = pause_ns + 50 * MILLISECOND
            true_ns, shown_ns = true_ns + length, shown_ns + length + int(length * drift)
            truth.append((shown_ns, true_ns))
        readings.append(ClockReading(true_ns - there, true_ns + back, shown_ns))
    clock = MachineClock(readings)
    assert max(abs(clock.to_harness(shown) - true) for shown, true in truth[1:]) <= clock.error_ns


def test_a_slow_answer_is_ignored_but_a_jump_is_not() -> None:
    quick = [ClockReading(at, at + 1000, DAY + at + 500) for at in range(0, 5 * SECOND, SECOND)]
    slow = replace(quick[2], received_ns=quick[2].sent_ns + SECOND // 2)
    assert MachineClock([*quick[:2], slow, *quick[3:]]).error_ns < 2 * MILLISECOND
    behind = [replace(it, monotonic_ns=it.monotonic_ns - SECOND // 2) for it in quick[3:]]
    assert MachineClock([*quick[:3], *behind]).error_ns >= SECOND // 2


@pytest.mark.parametrize("seed", range(4))
def test_correct_clusters_pass_with_any_error(seed: int, tmp_path: Path) -> None:
    exact, moved = chaos(tmp_path, seed, 10 ** (6 + seed % 4))
    results = {it.name: it.check(exact, Limits()) for it in INVARIANTS}
    assert verdicts(moved) == {name: result.verdict for name, result in results.items()}
    assert not violated(moved)
    unknown = [result for result in results.values() if result.verdict is Verdict.UNKNOWN]
    assert all("nothing to check" in result.reason for result in unknown), unknown


@pytest.mark.parametrize(
    ("bug", "check"),
    [
        ("early-ack", "majority-commit"),
        ("quorum-off-by-one", "one-leader"),
        ("vote-not-persisted", "monotonic-state"),
        ("vote-behind-log", "leader-completeness"),
        ("snapshot-off-by-one", "state-machine-safety"),
    ],
)
def test_bugs_are_found(bug: str, check: str, tmp_path: Path) -> None:
    runs = (chaos(tmp_path, seed, 4 * MILLISECOND, bug)[1] for seed in range(50))
    assert any(check in violated(it) for it in runs)


def with_error(folder: Path, lines: list[Line], error_ns: int, cut: str = "") -> Evidence:
    """Traces whose clocks happen to be right. The end of the trace of ``cut`` was not fetched."""
    clocks = {
        node: MachineClock([ClockReading(999 - error_ns, 999 + error_ns, 999, 0, node != cut)])
        for node in NODES
    }
    traces = write_traces(folder, sorted(lines, key=lambda line: int(str(line["t"]))))
    return Evidence(History(()), NODES, traces=traces, clocks=clocks)


CANDIDACIES = [role(100 + term, "n1", "candidate", term) for term in range(1, 6)]
VOTERS: Line = {"config": [0, NODES]}
APART: Mapping[str, tuple[str, list[Line]]] = {
    "entry": (
        "majority-commit",
        [*without("durable", "n2")[:9], durable(35, "n2", 1, [[1, 1, 1]])],
    ),
    "vote": (
        "one-leader",
        [
            *(line | VOTERS for line in BOOTS),
            {"t": 9, "node": "n1", "e": "vote", "term": 1, "vote": "n1"},
            role(10, "n1", "leader", 1),
            {"t": 30, "node": "n2", "e": "vote", "term": 1, "vote": "n1"},
        ],
    ),
    "term after": ("pre-vote", [*BOOTS, *CANDIDACIES, role(125, "n2", "follower", 1)]),
    "term before": ("pre-vote", [*BOOTS, *CANDIDACIES, role(82, "n2", "follower", 1)]),
    "restart": (
        "leader-completeness",
        [
            *BOOTS,
            *(durable(10, node, 1, [[1, 1, 1]]) for node in NODES),
            commit(20, "n1", 1, 1),
            boot(39, "n2", term=1),
        ],
    ),
}
"""Violations that are none if two events, about 20 ns apart, were in the other order."""


@pytest.mark.parametrize("case", APART)
def test_a_violation_counts_only_if_the_error_cannot_explain_it(case: str, tmp_path: Path) -> None:
    check, lines = APART[case]
    assert violated(with_error(tmp_path, lines, 9)) == {check}
    assert violated(with_error(tmp_path, lines, 10)) == set()


def test_a_trace_without_its_end_proves_nothing(tmp_path: Path) -> None:
    lines = [line for line in GOOD if line["node"] == "n1" or line["e"] == "boot"]
    assert violated(with_error(tmp_path, lines, 1)) == {"majority-commit"}
    assert set(verdicts(with_error(tmp_path, lines, 1, cut="n2")).values()) == {Verdict.UNKNOWN}


def test_a_stored_run_is_corrected_when_it_is_loaded(tmp_path: Path) -> None:
    spec = RunSpec(runtime="sim", nemeses=("kill",), nodes=3, time_limit_s=4, seed=1)
    exact = run_quietly(prepare(spec), tmp_path)
    rng = random.Random(0)
    for node, trace in load_evidence(exact.folder).traces.items():
        machine = Machine.draw(rng, 40 * MILLISECOND)
        readings = machine.move(trace, trace.with_name(REMOTE_TRACE))
        assert node not in load_evidence(exact.folder).traces  # Its times would mean nothing.
        rows = (asdict(replace(it, wall_offset_ns=3 * SECOND)) for it in readings)
        trace.with_name(READINGS).write_text(_rows(rows))
        trace.with_name("log.txt").write_text("00:00:00.000 started\n")
    record, evidence = load_run(exact.folder), load_evidence(exact.folder)
    assert set(verdicts(evidence).values()) == {Verdict.VALID}
    assert "clock error up to 4" in INVARIANTS[0].check(evidence, Limits()).reason
    for true, span in zip(exact.roles, record.roles, strict=True):
        assert abs(span.start - true.start) <= record.machine_clocks[span.node].error_ns
    page = html.render(build(replace(record, wall_ns=-5 * SECOND)))
    assert "was 3.0 s ahead of the harness" in page
    assert '2.000 s</span><b>n1</b><span class="">00:00:00.000 started' in page
    assert "ms apart may appear in the wrong order" in page

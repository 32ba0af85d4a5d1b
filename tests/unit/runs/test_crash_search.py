"""The parts of the search of crash states that need no server."""

import asyncio
from collections import Counter
from math import inf
from random import Random
from string import ascii_lowercase, digits

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.disk.points import has_template
from harness.analysis.overload import unjudged
from harness.core.capabilities.crash_states import KILL, UNSYNCED, CrashState, FileOperation
from harness.core.effects import Effect
from harness.core.modes import mode_of
from harness.core.operations import (
    FIRST_FINAL,
    Call,
    Complete,
    Completion,
    Invoke,
    Outcome,
    operation,
)
from harness.core.plan import RunSpec
from harness.core.points import LONG_CATCH_UP
from harness.core.results.crash_findings import Diagnosis, Incident, Line
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.optional.crashes import cluster_cases, spans
from harness.optional.crashes.causes import cause_of, guess
from harness.optional.crashes.description import Outline, _assumptions, _in_context
from harness.optional.crashes.filling import MOST_WRITES, QUIET_WRITES, Filling
from harness.optional.crashes.random_names import renamed, templates_of
from harness.optional.crashes.results import _summary
from harness.optional.crashes.risks import Risks
from harness.optional.crashes.tally import Tally
from harness.optional.crashes.timeline import STOP, WRITE, DiskLog, Failure, Life, Timeline
from harness.runs.plan import plugins
from harness.runs.plan.workload import make_workload
from harness.workloads.definitions import define_functions
from tests.support.properties import FEW_EXAMPLES

THREADS = 4


def new_workload(name, seed):
    workload = make_workload(RunSpec(workload=name, nodes=1, concurrency=THREADS, seed=seed))
    define_functions(workload)
    return workload


async def record(workload, rng):
    """A timeline with two rounds of calls and final reads."""
    timeline = Timeline(Life(CrashState(0), ()), "log", ["n1"], THREADS)

    def make(process, call):
        index = timeline.invoke(process, "n1", call)
        answer = dict.fromkeys(("poll", "watch"), ((index, index),)) | {"acquire": index}
        done = Completion(Outcome.OK, answer.get(call.f))
        timeline.complete(index, done := done if rng.random() < 0.8 else Completion(Outcome.INFO))
        workload.ended(call, done)

    for _ in range(2):
        for thread in rng.choices(range(THREADS), k=30):
            if call := workload.next(thread):
                make(timeline.new_process(thread), call)
        for process, (_, call) in enumerate(workload.final(), FIRST_FINAL):
            make(process, call)
        timeline.end_final_reads()
    return timeline


@pytest.mark.parametrize("name", sorted(plugins.found("workloads")))
@FEW_EXAMPLES
@given(seed=st.integers(0, 10**6))
def test_a_workload_continues_after_a_timeline(name, seed):
    first, second = new_workload(name, seed), new_workload(name, seed)
    assert asyncio.run(record(first, Random(seed))).advance(second)
    threads = [*range(THREADS)] * 5
    assert [*map(second.next, threads)] == [*map(first.next, threads)]


def test_a_workload_with_other_calls_is_noticed():
    timeline = asyncio.run(record(new_workload("register", 1), Random(1)))
    assert not timeline.advance(new_workload("register", 2))


@pytest.mark.parametrize(
    ("position", "cause"),
    [(0, "a kill or power loss during the shutdown"), (1, "a violation after a restart")],
)
def test_a_complete_shutdown_is_no_kill_and_mapped_pages_need_more_than_one(position, cause):
    async def second_life():
        first = Timeline(Life(CrashState(0), (STOP,)), "log", ["n1"], THREADS)
        first.steps, first.ready_ns, first.ended_ns = [(0, STOP)], 0, 2
        write = FileOperation(first.origin_ns + 1, "write", "db", "write db", "", True)
        first.logs["n1"] = DiskLog(0, [write])
        return first.branch(Life(CrashState(position), ()), "log")

    last = asyncio.run(second_life())
    last.failure = Failure(CheckResult("set", Verdict.INVALID, ""))
    assert cause_of(last, syncs=True) == cause
    assert position or "suffices" not in " ".join(_assumptions(last, guess(cause), {KILL}))


def test_a_failed_start_hides_no_loss_with_the_same_cause():
    kill = Diagnosis("a kill", "key", "")

    def outline(checker, kind):
        failure = CheckResult(checker, Verdict.INVALID, "", (Anomaly(kind, ""),))
        return Outline(0, 0, (), (), (), failure, diagnosis=kill)

    start, loss = outline("liveness", "does not start again"), outline("set", "lost element")
    for first, second in (start, loss), (loss, start):
        tally = Tally(findings={"a kill": first})
        tally.add(Tally(findings={"a kill": second}))
        assert tally.findings == {"a kill": loss}


SLOW = CheckResult("liveness", Verdict.UNKNOWN, "slow")


@pytest.mark.parametrize(
    ("tried", "undecided", "reached", "is_named", "verdict"),
    [
        (100, 10, 5, True, Verdict.VALID),
        (100, 0, 4, True, Verdict.UNKNOWN),
        (12, 0, 10, True, Verdict.UNKNOWN),
        (99, 0, 10, True, Verdict.UNKNOWN),
        (20, 0, 4, False, Verdict.VALID),
        (9, 0, 9, False, Verdict.UNKNOWN),
    ],
)
def test_a_thin_search_has_no_verdict(tried, undecided, reached, is_named, verdict):
    points = Counter({str(point): int(point < reached) for point in range(10)})
    tally = Tally(635, tried, undecided=[unjudged(SLOW, "overload")] * undecided, points=points)
    assert _summary(tally, (), is_named=is_named).verdict is verdict


def test_one_state_without_a_verdict_or_an_excuse_is_a_doubt():
    (doubt,) = _summary(Tally(1001, 1000, undecided=[SLOW]), (), is_named=False).doubts
    assert doubt.sentence == "1 crash state had no verdict: slow."


def test_a_small_search_has_a_verdict_if_it_is_complete():
    tally = Tally(30, 30, points=Counter(a=20, b=10))
    assert _summary(tally, (), is_named=True).verdict is Verdict.VALID


def recorded(steps, **operations):
    """A life with one file operation in each nanosecond. Each node has a text of operations."""

    async def make():
        return Timeline(Life(CrashState(0), ()), "log", [*operations], THREADS)

    timeline = asyncio.run(make())
    timeline.steps, timeline.ready_ns, timeline.ended_ns = steps, 0, 100
    for node, names in operations.items():
        files = [
            FileOperation(timeline.origin_ns + at_ns, *name.split(), name)
            for at_ns, name in names.items()
        ]
        timeline.logs[node] = DiskLog(0, files)
    return timeline


def test_writes_continue_until_a_rotation_is_long_past():
    def writes(rotates_after):
        progress = Filling()
        while not progress.is_done:
            verb = "create" if progress.writes >= rotates_after else "write"
            progress.writes += 1
            progress.add([FileOperation(0, verb, "log", f"{verb} log")])
        return progress

    assert 500 + QUIET_WRITES <= writes(500).writes < MOST_WRITES
    assert not writes(500).remark()
    assert writes(inf).writes == MOST_WRITES
    assert "smaller threshold" in writes(inf).remark()


def test_a_write_is_at_risk_from_its_answer_to_its_sync():
    timeline = recorded(
        [(0, WRITE)], n1={10: "write log", 12: "write other", 20: "sync log", 30: "sync a"}
    )
    invoke = Invoke(0, 0, "n1", 5, Call("write", "key", 1))
    timeline.operations = [operation(invoke, Complete(1, 0, 15, Completion(Outcome.OK)))]
    risks = Risks(timeline)
    assert [at for at in range(5) if CrashState(at, UNSYNCED, "log") in risks] == [2]
    assert CrashState(2) not in risks
    assert [*spans.of_news(timeline, {*map(timeline.point, range(5))})] == [(2, 4)]


def test_a_kill_while_a_file_is_missing_comes_first():
    risks = Risks(recorded([(0, WRITE)], n1={1: "remove a", 2: "create a", 3: "remove b"}))
    assert [at for at in range(4) if CrashState(at) in risks] == [1]


@pytest.mark.parametrize(
    ("names", "templates"),
    [
        ("snap-x1k_9qzt.new snap-hqwzrtpl.new snap-0ab7mc2e.new log", ["snap-????????.new"]),
        ("k1.x1k_9qzt k2.hqwzrtpl k1.0ab7mc2e", ["k*.????????"]),
        ("snapshot.db manifest.db metadata.db", []),
        ("tmpx1k_9qzt tmphqwzrtpl tmp0ab7mc2e seg-00000001 seg-00000002 seg-00000003", []),
    ],
)
def test_random_parts_of_names_are_recognised(names, templates):
    changes = [FileOperation(0, "create", f"run7/{name}", "own") for name in names.split()]
    assert templates_of(changes) == templates
    first = renamed(changes, templates)[0]
    assert first.name == (f"create run*/{templates[0]}" if templates else "own")
    assert has_template(f"create {first.path}", first.name) is bool(templates)


@pytest.mark.parametrize("count", [4, 600])
def test_any_number_of_random_names_has_one_template(count):
    rng = Random(count)
    parts = ("".join(rng.choices(f"{ascii_lowercase}{digits}_", k=8)) for _ in range(count))
    changes = [FileOperation(0, "create", f"new-{part}.part", "") for part in parts]
    assert templates_of(changes) == ["new-????????.part"]
    assert {one.pattern for one in renamed(changes, templates_of(changes))} == {"new-*.part"}


def test_peers_return_to_the_same_moment_and_the_stalest_starts_first():
    files = {10: "write log", 20: "sync log", 40: "write log"}
    tour = recorded([(0, WRITE)], n1={30: "write log"}, n2=files, n3={5: "write log"})

    async def crash():
        return tour.branch(Life(CrashState(0, UNSYNCED), ()), "life")

    life = asyncio.run(crash())
    assert life.peers == ["n3", "n2"]
    assert {node: log.offset for node, log in life.logs.items()} == {"n1": 1, "n2": 3, "n3": 2}
    (fault,) = life.faults
    assert [span.nodes for span in fault.spans(Effect.POWER_LOST)] == [("n1",)]


def test_only_what_catch_ups_alone_do_is_rare(monkeypatch):
    monkeypatch.setattr(spans, "NEAR", 0)
    usual = {at_ns: ("write log", "sync log")[at_ns % 2] for at_ns in range(2, 16)}
    tour = recorded([(0, WRITE), (10, LONG_CATCH_UP)], n1=usual | {16: "rename new"}, n2=usual)
    tour.subjects[1] = ("n1",)
    views = [tour.of("n1"), tour.of("n2")]
    assert cluster_cases.rare_positions(views) == {"n1": {14}, "n2": set()}
    assert cluster_cases.has_sent_snapshot(views)
    assert not cluster_cases.has_sent_snapshot(views[1:])


@pytest.mark.parametrize(
    ("options", "searches"),
    [
        ({"nodes": 3}, True),
        ({"nodes": 2}, False),
        ({"nodes": 3, "runtime": "sim"}, False),
        ({"nodes": 3, "hosts": ("a", "b", "c")}, False),
    ],
)
def test_which_clusters_get_a_search(options, searches):
    assert mode_of(RunSpec(nemeses=("crash:every",), **options)).restores_disks is searches


def test_the_picture_of_a_crash_has_earlier_restarts_and_the_next_start():
    async def last_life():
        life = Timeline(Life(CrashState(0), (STOP,)), "log", ["n1"], THREADS)
        life.logs["n1"] = DiskLog(0, [FileOperation(1, "write", "db", "write db", "", False)] * 8)
        return life

    crash = Incident("", (Line("n1 was killed", fate="crash"),))
    (shown,) = _in_context([crash], ["n1"], asyncio.run(last_life()))
    assert [line.words for line in shown.lines] == [
        "n1 had been restarted before",
        "n1 was killed",
        "n1 started again",
        *["write"] * 6,
        "… 2 operations",
    ]

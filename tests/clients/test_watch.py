"""The workload ``watch`` and its check, on a correct store and on faulty ones."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from benchmarks.watch import measure
from harness.checker.causes.watches import compacted_too_much
from harness.checker.checks.watches import WatchCheck
from harness.core.faults import SILENT, Effect, EffectSpan, FaultRecord, Proof, unless_contradicted
from harness.core.history.watches import LISTEN
from harness.core.operations import Call, Completion, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.verdict import REMARK, CheckResult, Verdict
from harness.reports.sequence import lines
from harness.workloads.watch import Watch, WatchProgress
from tests.cli.commands import harness_process, need
from tests.programs import watch_server

SERVER = watch_server.__file__


def simulated(
    bug: str, lacking: str = "", threads: int = 6, kind: type[Watch] = Watch
) -> list[Operation]:
    """40 s of overlapping calls. Some changes get no answer, and half of these take effect."""
    rng, store = Random(1), watch_server.Store(bug)
    workload = kind(rng, WorkloadOptions(("n1",), threads, frozenset({lacking})))
    sessions: dict[int, dict[str, Any]] = defaultdict(dict)
    begun: dict[int, tuple[int, Any]] = {}
    done = []
    for now in range(0, 40 * SECOND, SECOND // 100):
        if (thread := rng.randrange(threads)) not in begun:
            begun[thread] = now, workload.next(thread)
            continue
        (start, call), result = begun.pop(thread), None
        is_lost = call.f in ("write", "delete") and rng.random() < 0.02
        if not is_lost or rng.random() < 0.5:
            result = freeze(store.answer(sessions[thread], call.f, call.key, call.value))
        outcome, end = (Outcome.INFO, None) if is_lost else (Outcome.OK, now)
        workload.ended(call, Completion(outcome, result))
        done.append(Operation(start, thread, call, outcome, start, end, result, node="n1"))
    for number, (_, call) in enumerate(workload.final()):
        answer = store.answer({}, call.f, str(call.key), call.value)
        done.append(at(41, threads + number, call, answer))
    return sorted(done, key=lambda it: it.start)


def judged(operations: Sequence[Operation], *faults: FaultRecord) -> CheckResult:
    return WatchCheck().check(Evidence(History(operations), faults=faults), Limits())


@pytest.mark.parametrize("threads", [2, 6])
@pytest.mark.parametrize("lacking", ["", "watch", "delete"])
def test_the_correct_store_passes(lacking: str, threads: int) -> None:
    operations = simulated("", lacking, threads)
    result = judged(operations)
    assert result.verdict is Verdict.VALID, result.reason
    assert REMARK not in result.figures
    assert lacking not in History(operations).called()
    assert lacking == "watch" or result.figures["compacted"]


@pytest.mark.parametrize(
    ("bug", "lacking", "kind"),
    [
        ("no-deletes", "", "missed event"),
        ("loses-changes", "", "missed event"),
        ("hides-compaction", "", "missed event"),
        ("compacts-too-much", "", "missed event"),
        ("resumes-early", "", "repeated event"),
        ("newest-first", "", "events out of order"),
        ("forgets-watchers", "", "stuck watcher"),
        ("newest-first", "watch", "events out of order"),
        ("forgets-watchers", "watch", "stuck watcher"),
        ("notifies-before-storing", "watch", "stuck watcher"),
    ],
)
def test_each_bug_is_named(bug: str, lacking: str, kind: str) -> None:
    operations = simulated(bug, lacking)
    result = judged(operations)
    first = next(it for it in result.anomalies if it.kind == kind)
    assert "✕" in "".join(lines(first))
    record: Any = SimpleNamespace(history=History(operations), results=[result])
    assert bool(compacted_too_much(record, first)) == (bug == "compacts-too-much")


@pytest.mark.parametrize("bug", ["", "early-progress"])
def test_a_progress_notice_must_not_overtake_an_event(bug: str) -> None:
    result = judged(simulated(bug, kind=WatchProgress))
    assert {it.kind for it in result.anomalies} == ({"early progress notice"} if bug else set())
    assert "✕" in "".join(lines(result.anomalies[0])) if bug else "notices" in result.reason


@pytest.mark.parametrize(("announced", "is_early"), [(2, False), (7, False), (8, True)])
def test_a_notice_covers_the_revisions_after_the_call(announced: int, is_early: bool) -> None:
    operations = [at(value, 0, Call("write", "k", value)) for value in (1, 2)]
    operations.append(at(3, 1, Call("watch", "k", 5), {"progress": announced}))
    operations.append(at(4, 2, Call("watch", "k", 0), [[5, 1], [8, 2]]))
    assert judged(operations).verdict is (Verdict.INVALID if is_early else Verdict.VALID)


@pytest.mark.parametrize("is_large", [False, True])
def test_with_large_data_the_writers_keep_the_key_of_a_slow_watcher(is_large: bool) -> None:
    workload, keys = Watch(Random(1), WorkloadOptions(("n1",), 2, is_large=is_large)), set()
    for turn in range(1000):
        call = workload.next(turn % 2)
        assert call
        workload.ended(call, Completion(Outcome.OK, () if call.f == "watch" else None))
        keys.add(call.key)
    assert (len(keys) == 1) == is_large


def at(second: int, process: int, call: Call, result: Any = None, node: str = "n1") -> Operation:
    ns = second * SECOND + process
    return Operation(ns, process, call, Outcome.OK, ns, ns, freeze(result), node=node)


def fault(effect: Effect, until_s: int) -> FaultRecord:
    proof, until = Proof(True, ""), until_s * SECOND
    effects = (EffectSpan(effect, ("n1",), (), 1, until),)
    return FaultRecord("F1", "any", 1, 1, until, "", {}, proof, proof, effects=effects)


@pytest.mark.parametrize("f", ["watch", "listen"])
@pytest.mark.parametrize(
    ("seconds", "other_node", "faults", "error_at", "is_stuck"),
    [
        (range(1, 20), "n2", [], 0, True),
        (range(1, 9), "n1", [], 0, False),
        (range(1, 100, 30), "n1", [], 0, False),
        (range(1, 20), "n1", [], 10, False),
        (range(1, 20), "n1", [fault(Effect.CUT, 6)], 0, True),
        (range(1, 20), "n1", [fault(Effect.CUT, 12)], 0, False),
        (range(1, 20), "n1", [fault(Effect.DOWN, 6)], 0, False),
        (range(1, 40), "n1", [fault(Effect.DOWN, 6)], 0, False),
        (range(1, 50), "n1", [fault(Effect.DOWN, 6)], 0, True),
        (range(1, 20), "n1", [fault(Effect.DOWN, 1)], 0, True),
        (range(1, 40), "n2", [fault(Effect.CUT, 6)], 0, False),
        (range(1, 50), "n2", [fault(Effect.CUT, 6)], 0, True),
    ],
)
def test_only_a_long_wait_without_a_reason_is_stuck(
    f: str,
    seconds: range,
    other_node: str,
    faults: list[FaultRecord],
    error_at: int,
    is_stuck: bool,
) -> None:
    call, news = (Call(f, "k", 0), [[5, 1]]) if f == "watch" else (Call(f, "k"), [1])
    operations = [at(0, 0, Call("write", "k", 1)), at(2, 1, call, news, other_node)]
    for second in seconds:
        outcome = Outcome.FAIL if second == error_at else Outcome.OK
        operations.append(replace(at(second, 2, call, []), outcome=outcome))
    operations.sort(key=lambda it: it.start)
    assert [it.kind for it in judged(operations, *faults).anomalies] == ["stuck watcher"] * is_stuck
    blind = WatchCheck(knows_faults=False).check(Evidence(History(operations)), Limits())
    assert not blind.anomalies


@pytest.mark.parametrize("f", ["listen", "read"])
def test_buffered_events_do_not_show_that_a_killed_node_serves(f: str) -> None:
    cluster: Any = SimpleNamespace(nodes=("n1",))
    killed, late = Proof(True, "", {SILENT: ("n1",)}), [at(1, 0, Call(f, "k"), [1])]
    with patch.dict("harness.core.operations._table", listen=LISTEN):
        assert unless_contradicted(killed, late, 0, cluster).holds == (f == "listen")


def test_a_new_listener_may_begin_with_an_older_value() -> None:
    writes = [at(it, 0, Call("write", "k", it)) for it in (1, 2)]
    new, same, old = (at(it, 1, Call("listen", "k"), [v]) for it, v in ((3, 2), (4, 2), (5, 1)))
    assert judged([*writes, new, same, old]).anomalies
    for between in (replace(same, outcome=Outcome.FAIL), at(4, 1, Call("listen", "other"), [])):
        assert not judged([*writes, new, between, old]).anomalies


@pytest.mark.parametrize("answer", [[], None, 1, [1], [["a", 1]], {"compacted": 9}, {"x": 1}])
@pytest.mark.parametrize("call", [Call("watch", "k", 0), Call("watch", "k")])
def test_answers_without_events_decide_nothing(call: Call, answer: Any) -> None:
    result = judged([at(1, 0, Call("write", "k", 1)), at(2, 1, call, answer)])
    assert result.verdict is Verdict.UNKNOWN


@pytest.mark.slow
@pytest.mark.parametrize(("f", "lost"), [("watch", 0.1), ("listen", 0)])
def test_a_file_is_checked(f: str, lost: float, tmp_path: Path) -> None:
    assert measure(tmp_path / "history.jsonl", 200, f, 10, lost)[0] == bool(lost)


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("bug", ["none", "newest-first"])
@pytest.mark.parametrize("workload", ["watch", "watch-latest", "watch-progress"])
@pytest.mark.parametrize(
    "client", [SERVER, f"python3 {SERVER} call {{address:8000}}"], ids=["class", "program"]
)
def test_servers_in_netns(client: str, workload: str, bug: str, tmp_path: Path) -> None:
    need("netns")
    done = harness_process(
        *("run", "--workload", workload, "--client", client, "--runtime", "netns", "--nodes", "1"),
        *("--server", f"python3 {SERVER} serve {bug}", "--nemesis", "none", "--time-limit", "20"),
        *("--concurrency", "4", "--seed", "1"),
        cwd=tmp_path,
    )
    assert done.returncode == (bug != "none"), done.stdout + done.stderr

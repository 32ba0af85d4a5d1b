"""Tests the faults that steer a cluster into rare interleavings, and crashes at file operations."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks import interleavings
from harness.core.cluster import LinkBehaviour
from harness.core.plan import RunSpec
from harness.core.protocols import LogStatus
from harness.core.run import RunRecord
from harness.core.values import Record
from harness.core.verdict import Anomaly, ExitCode
from harness.engine.clients.scripts import script_of
from harness.nemesis.rounds.minimal_quorum import survivors
from harness.optional.raft_rules.diagnose import first_breach
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare, prepare_again
from harness.series.job import found_by
from harness.target.raft.core import Raft
from harness.target.raft.messages import NOOP, Append, HardState, RequestVote, Snapshot
from harness.target.raft.ready import Config
from harness.target.storage import Storage
from tests.sim.net import MS, Net

pytestmark = pytest.mark.slow

SPEC = RunSpec(
    runtime="sim",
    nodes=3,
    workload="set",
    time_limit_s=4,
    rate=20,
    recovery_timeout_s=3,
    election_timeout_ms=(100, 150),
    seed=1,
)
NEW = (
    *(
        "re-election",
        "stale-messages",
        "minimal-quorum",
        "follower-restart",
        "failed-transfer",
        "split-vote",
    ),
    *(
        "stale-leader",
        "concurrent-reconfig",
        "lagging-follower",
        "idle",
        "failed-elections",
        "uncommitted-tail",
        "shuffle",
        "crash",
    ),
)


def run(spec: RunSpec, out: Path) -> RunRecord:
    return run_quietly(prepare(spec), out)


EXAMPLES = [
    ("match-kept", "re-election", replace(SPEC, nodes=5), "majority-commit"),
    (
        "whole-log-confirmed",
        "re-election",
        replace(SPEC, options=("snapshot-entries=5",), seed=2),
        "majority-commit",
    ),
    ("old-answer-counted", "stale-messages", replace(SPEC, nodes=5), "majority-commit"),
    ("longer-log-wins", "minimal-quorum", replace(SPEC, seed=4), "leader-completeness"),
    (
        "read-numbers-restart",
        "follower-restart",
        replace(SPEC, workload="register", seed=5),
        "linearizable",
    ),
    ("transfer-never-ends", "failed-transfer:away", SPEC, "availability"),
    ("timeout-not-random", "split-vote:failover", replace(SPEC, nodes=5), "availability"),
    ("read-joins-round", "stale-leader", replace(SPEC, workload="append"), "linearizable"),
    (
        "change-before-own-term-commit",
        "concurrent-reconfig",
        replace(SPEC, nodes=4, seed=3),
        "leader-completeness",
    ),
    (
        "duplicate-refused",
        "shuffle",
        replace(SPEC, workload="append", options=("sessions=no",), seed=13),
        "append",
    ),
    (
        "compacted-append-rejected",
        "lagging-follower",
        RunSpec(
            runtime="sim",
            workload="counter",
            options=("snapshot-entries=1000", "sessions=no"),
            intensity="brutal",
            nodes=4,
            concurrency=20,
            time_limit_s=8,
            election_timeout_ms=(150, 300),
            seed=39,
        ),
        "availability",
    ),
    ("recovery-not-synced", "crash", replace(SPEC, seed=10), "monotonic-state"),
]


@pytest.mark.soak
@pytest.mark.parametrize(
    ("bug", "nemesis", "spec", "check"), EXAMPLES, ids=[it[0] for it in EXAMPLES]
)
def test_a_run_fails_with_the_bug_and_passes_without_it(
    bug: str, nemesis: str, spec: RunSpec, check: str, tmp_path: Path
) -> None:
    spec = replace(spec, nemeses=(nemesis,))
    correct = run(spec, tmp_path)
    assert correct.ending.exit_code is ExitCode.VALID
    assert all(fault.proven for fault in correct.faults)
    assert check in found_by(run(replace(spec, bugs=(bug,)), tmp_path))


def test_a_leader_without_an_entry_of_its_term_shows_only_without_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spec = replace(SPEC, nemeses=("idle",), workload="register", time_limit_s=8)
    correct = run(spec, tmp_path)
    assert correct.ending.exit_code is ExitCode.VALID
    assert all(fault.proven for fault in correct.faults)
    propose = Raft.propose

    def omit_the_empty_entry(self: Raft, kind: int, commands: Sequence[bytes]) -> int | None:
        is_needless = kind == NOOP and 0 < self.commit == self.log.last
        return None if is_needless else propose(self, kind, commands)

    monkeypatch.setattr(Raft, "propose", omit_the_empty_entry)
    assert not found_by(run(replace(spec, nemeses=("partition:leader",)), tmp_path))
    record = run(spec, tmp_path)
    (result,) = (it for it in record.results if it.checker == "availability")
    found = first_breach(record, result.anomalies[0])
    assert found is not None and found.rule.id == "first-entry"


def ignore_old_pre_votes(monkeypatch):
    step = Raft.step

    def changed(self, sender, message):
        if not (isinstance(message, RequestVote) and message.pre and message.term < self.term):
            step(self, sender, message)

    monkeypatch.setattr(Raft, "step", changed)


def forget_the_ends_of_segments(monkeypatch):
    read = Storage._read_segment

    def changed(self, segment, log, *, final):
        read(self, segment, log, final=final)
        segment.last = 0

    monkeypatch.setattr(Storage, "_read_segment", changed)


def confirm_rounds_of_old_terms(monkeypatch):
    step = Raft.step

    def changed(self, sender, message):
        if isinstance(message, Append) and message.term < self.term:
            self._reject(sender, 0, 0, 0, message.round)
        else:
            step(self, sender, message)

    monkeypatch.setattr(Raft, "step", changed)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("plant", "nemesis", "seed", "cause"),
    [
        (ignore_old_pre_votes, "failed-elections", 2, "newer-term"),
        (forget_the_ends_of_segments, "uncommitted-tail", 1, "destroyed"),
        (confirm_rounds_of_old_terms, "stale-messages", 1, "unconfirmed"),
    ],
)
def test_a_planted_bug_is_found_and_explained(plant, nemesis, seed, cause, tmp_path, monkeypatch):
    spec = replace(SPEC, nemeses=(nemesis,), workload="append", options=("limits=tiny",))
    spec = replace(spec, intensity="brutal", time_limit_s=8, seed=seed)
    correct = run(spec, tmp_path)
    assert correct.ending.exit_code is ExitCode.VALID
    assert all(fault.proven for fault in correct.faults)
    plant(monkeypatch)
    record = run(spec, tmp_path)
    found = [first_breach(record, it.anomalies[0]) for it in record.results if it.anomalies]
    assert any(hint.id == cause for it in found if it for hint in it.hints), found


@pytest.mark.soak
def test_a_slow_snapshot_is_no_lack_of_availability(tmp_path: Path) -> None:
    """The majority needs a follower whose snapshot has more than a hundred pieces."""
    options = ("batch-entries=64", "sessions=short", "limits=tiny")
    spec = replace(
        SPEC, nemeses=("lagging-follower",), intensity="brutal", options=options, workload="lock"
    )
    record = run(
        replace(spec, nodes=4, concurrency=20, rate=100, time_limit_s=15, seed=18), tmp_path
    )
    (result,) = (it for it in record.results if it.checker == "availability")
    assert int(str(result.figures["longest_ms"])) > 2000 and not result.anomalies


def test_all_includes_the_faults_in_the_simulation() -> None:
    assert set(NEW) <= set(prepare(replace(SPEC, nemeses=("all",))).plan.spec.nemeses)


def test_the_faults_take_turns_and_are_undone(tmp_path: Path) -> None:
    record = run(replace(SPEC, nemeses=NEW, intensity="brutal", time_limit_s=6), tmp_path)
    assert record.ending.exit_code is ExitCode.VALID
    assert all(fault.healed.holds for fault in record.faults)
    assert first_breach(record, Anomaly("made up", "")) is None


def test_two_nemeses_never_change_the_members_at_once(tmp_path: Path) -> None:
    spec = replace(
        SPEC, nemeses=("concurrent-reconfig", "membership:remove"), intensity="brutal", nodes=5
    )
    record = run(replace(spec, time_limit_s=10), tmp_path)
    assert record.ending.exit_code is ExitCode.VALID
    removals = [it for it in record.faults if it.kind == "membership" and it.began_ns]
    rivals = [it for it in record.faults if it.kind == "concurrent-reconfig"]
    assert any(rival.in_force(it.began_ns or 0) for it in removals for rival in rivals)
    # A round of the other nemesis would end with all nodes as voters.
    assert all(it.took_effect.holds for it in removals)


def test_the_three_interleavings_occur_inside_the_servers() -> None:
    spec = replace(SPEC, nodes=5, options=("snapshot-entries=5",), seed=2)
    comeback = interleavings.count(replace(spec, nemeses=("re-election",)))
    deposed = interleavings.count(replace(spec, nemeses=("stale-messages",)))
    assert comeback[interleavings.SHORTER] >= 2
    assert comeback[interleavings.BEFORE_CONFLICT] >= 1
    assert deposed[interleavings.LATE] >= 10
    assert not +interleavings.count(replace(spec, nemeses=("partition",)))


def test_rare_file_operations_get_crashes_like_frequent_ones(tmp_path: Path) -> None:
    record = run(replace(SPEC, nemeses=("crash",), time_limit_s=10, seed=3), tmp_path)
    crashes: Counter[str] = Counter()
    for fault in record.faults:
        points = fault.took_effect.figures["points"]
        assert isinstance(points, Record)
        for point, count in points.items:
            assert isinstance(count, int)
            crashes[str(point).split()[-2]] += count
    assert {"append", "sync", "create", "remove", "truncate"} <= set(crashes)
    assert 4 * (crashes["create"] + crashes["remove"]) >= crashes["append"]


def test_the_term_of_a_half_installed_snapshot_is_saved_before_any_entry() -> None:
    config, snapshot = Config("n1", ("n1", "n2", "n3")), Snapshot(9, 6, b"")
    save = Raft(config, HardState(4, "n2"), snapshot, (), random.Random(0), 0).ready().save
    assert save is not None and save.hard == HardState(6, None)


def test_votes_are_split_without_jitter(tmp_path: Path) -> None:
    (fault,) = run(replace(SPEC, nemeses=("split-vote:split",)), tmp_path).faults
    ties, rounds = (fault.took_effect.figures[it] for it in ("ties", "rounds"))
    assert isinstance(ties, int) and isinstance(rounds, int) and 2 * ties > rounds


def test_a_script_has_the_calls_that_a_fault_asked_for(tmp_path: Path) -> None:
    record = run(replace(SPEC, nemeses=("re-election",)), tmp_path)
    assert record.plan is not None
    script = script_of(record.plan, record.history)
    spec = replace(record.plan.spec, concurrency=len(script.clients))
    again = run_quietly(prepare_again(replace(record.plan, spec=spec, script=script)), tmp_path)

    def calls(it: RunRecord) -> Counter[object]:
        return Counter((op.node, op.call) for op in it.history.operations if not op.final)

    assert calls(again) == calls(record)


@pytest.mark.parametrize(
    ("rule", "chosen"),
    [("oldest", "ab"), ("newest", "da"), ("longest", "ca"), ("lowest term", "ba")],
)
def test_survivors_are_chosen_by_their_logs_and_terms(rule: str, chosen: str) -> None:
    logs = {
        "a": LogStatus(term=3, last_term=1, last_index=4),
        "b": LogStatus(term=1, last_term=1, last_index=5),
        "c": LogStatus(term=2, last_term=2, last_index=9),
        "d": LogStatus(term=3, last_term=3, last_index=6),
    }
    assert survivors(logs, "dcba", rule, 2) == list(chosen)


def test_a_taken_message_is_overtaken_and_its_copies_reach_one_process() -> None:
    with Net() as net:
        net.shape(n1_n2=LinkBehaviour(holds=True))
        net.send("n1", "n2", "old", "lost")
        net.pass_ms(5)
        old, _ = net.network.take_held(("n1", "n2"))
        net.shape()
        net.send("n1", "n2", "new")
        net.pass_ms(5)
        net.cut(n2="n1")
        assert not old()
        net.cut()
        assert old() and old()
        net.network.disconnect("n2")
        assert not old()
        assert net.endpoints["n2"].messages("n1") == ["new", "old", "old"]


def test_messages_of_one_moment_arrive_together_without_jitter() -> None:
    with Net() as net:
        net.network.set_latency(2 * MS)
        net.send("n1", "n2", "a")
        net.send("n3", "n1", "b")
        net.pass_ms(5)
        assert net.endpoints["n2"].times("n1") == net.endpoints["n1"].times("n3") == [2 * MS]

"""Tests the causes of simulated runs whose violation is in the clients' answers."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.checker.causes.likely import likely_cause
from harness.core.plan import RunSpec
from harness.core.results import causes as ids
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, gravest
from harness.optional.raft_rules.diagnose import first_breach
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.target.node import Node
from harness.target.raft import state
from harness.target.raft.core import Raft
from harness.target.raft.messages import Message, ReadReply, ReadRequest
from harness.target.raft.ready import LEADER
from harness.target.requests import Pending
from harness.target.state_machine import Result, StateMachine
from harness.target.storage import Storage
from tests.support.marks import every

pytestmark = pytest.mark.slow


def failed(
    folder: Path, bug: str, nemesis: str, workload: str, seed: int, *options: str
) -> RunRecord:
    spec = RunSpec(
        runtime="sim",
        nodes=3,
        bugs=(bug,) if bug else (),
        nemeses=tuple(nemesis.split(",")),
        workload=workload,
        options=options,
        intensity="brutal",
        time_limit_s=6.0,
        seed=seed,
    )
    return run_quietly(prepare(spec), folder)


def broken(record: RunRecord) -> set[str]:
    """The ids of the broken rule and of its hints."""
    worst = gravest(record.results)
    found = first_breach(record, worst[1] if worst else Anomaly("made up", ""))
    assert found is not None
    return {found.rule.id, *(it.id for it in found.hints)}


def words(record: RunRecord) -> str:
    worst = gravest(record.results)
    assert worst is not None
    return likely_cause(record, worst[1]).words


@pytest.mark.parametrize(
    ("bug", "nemesis", "workload", "seed", "cause", "name"),
    every(
        2,
        [
            ("local-read-leader", "partition:leader", "register", 1, ids.OLD_LEADER, "read-quorum"),
            (
                "local-read-follower",
                "partition",
                "register",
                1,
                ids.LAGGING_FOLLOWER,
                "await-read-index",
            ),
            (
                "read-before-applied",
                "reorder,slow",
                "append",
                15,
                ids.LAGGING_FOLLOWER,
                "await-read-index",
            ),
            ("retry-applied-twice", "churn", "append", 2, ids.APPLIED_TWICE, "session"),
            (
                "fails-then-commits",
                "churn:message,transfer",
                "append",
                1,
                ids.REFUSED_BUT_APPLIED,
                "stepped-down",
            ),
            ("element-once", "kill", "append", 1, ids.WRONG_RESULT, "right-result"),
        ],
    ),
)
def test_the_cause_is_that_of_the_bug(
    bug: str, nemesis: str, workload: str, seed: int, cause: str, name: str, tmp_path: Path
) -> None:
    record = failed(tmp_path, bug, nemesis, workload, seed)
    assert (likely_cause(record).id, name in broken(record)) == (cause, True), words(record)


@pytest.mark.parametrize(("workload", "seed"), [("append", 9), ("cas-register", 14)])
def test_a_false_refusal_is_not_blamed_on_the_follower(
    workload: str, seed: int, tmp_path: Path
) -> None:
    record = failed(tmp_path, "duplicate-refused", "shuffle", workload, seed, "sessions=no")
    assert likely_cause(record).id == ids.APPLIED_TWICE and "duplicated" in broken(record)


@pytest.mark.parametrize("seed", [5, 11])
def test_a_copy_that_is_committed_after_the_wrong_result(seed: int, tmp_path: Path) -> None:
    record = failed(tmp_path, "forward-taken-twice", "shuffle", "cas-register", seed, "sessions=no")
    assert likely_cause(record).id == ids.APPLIED_TWICE, words(record)


def test_a_read_index_from_a_node_that_does_not_lead(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    step = Raft.step

    def always_answer(self: Raft, sender: str, message: Message) -> None:
        if isinstance(message, ReadRequest) and self.role is not LEADER:
            self._answer_read(message.context, sender, self.commit)
        step(self, sender, message)

    monkeypatch.setattr(Raft, "step", always_answer)
    record = failed(tmp_path, "", "shuffle", "append", 8)
    assert "no-leader" in broken(record)


def test_a_duplicated_forward(tmp_path: Path) -> None:
    record = failed(tmp_path, "forward-taken-twice", "duplicate", "append", 1, "sessions=no")
    assert likely_cause(record).id == ids.APPLIED_TWICE and "duplicated" in broken(record)


@pytest.mark.parametrize("seed", [1, 2])
def test_stale_reads_have_a_cause_without_traces_and_leaders(seed: int, tmp_path: Path) -> None:
    record = failed(tmp_path, "local-read-follower", "partition", "register", seed)
    assert "The answer came from" in words(replace(record, traces={}, roles=()))


@pytest.mark.soak
def test_a_removed_segment_that_was_still_needed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    add_segment = Storage._add_segment

    def forget_the_entries(self: Storage) -> None:
        for segment in self._segments:
            segment.last = 0
        add_segment(self)

    monkeypatch.setattr(Storage, "_add_segment", forget_the_entries)
    record = failed(
        tmp_path, "", "follower-restart", "append", 1, "limits=tiny", "snapshot-entries=5"
    )
    assert "destroyed" in broken(record)


@pytest.mark.soak
def test_the_place_of_a_torn_tail(tmp_path: Path) -> None:
    record = failed(tmp_path, "torn-tail-refused", "crash:power", "append", 2)
    assert "torn" in broken(record)


def test_two_writes_with_one_result(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    acknowledge = Node._acknowledge

    def answer_equal_writes(self: Node, pending: Pending, result: Result) -> None:
        for one in (pending, *self._pop_repeated(pending.command)):
            acknowledge(self, one, result)

    monkeypatch.setattr(Node, "_acknowledge", answer_equal_writes)
    record = failed(tmp_path, "", "shuffle", "unique-ids", 1, "sessions=no")
    assert likely_cause(record).id == ids.WRONG_ANSWER and "own-result" in broken(record)


def test_the_first_wrong_result_in_the_order_of_the_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The violation is an acquire that succeeds, because an older token has freed the lock."""
    refusal = StateMachine._refusal

    def accept_old_tokens(self: StateMachine, op: str, key: str, argument: Any) -> str | None:
        lock: Any = self.read(key) if op == "release" else (False, 0)
        held, token = lock
        return None if held and argument < token else refusal(self, op, key, argument)

    monkeypatch.setattr(StateMachine, "_refusal", accept_old_tokens)
    record = failed(tmp_path, "", "concurrent-reconfig", "lock", 1)
    assert likely_cause(record).id == ids.WRONG_RESULT and "answered “release" in words(record)


def test_a_repetition_with_another_result(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    apply = StateMachine.apply

    def forget_the_error(self: StateMachine, index: int, term: int, data: bytes) -> Result:
        result = apply(self, index, term, data)
        return result if result.index == index else replace(result, error=None)

    monkeypatch.setattr(StateMachine, "apply", forget_the_error)
    record = failed(tmp_path, "", "shuffle", "cas-register", 1)
    assert "repeated" in broken(record)


def test_a_commit_that_ignores_a_changed_key(tmp_path: Path) -> None:
    assert "check-conflicts" in broken(
        failed(tmp_path, "commit-unchecked", "kill", "rw-register", 1)
    )
    assert "only-read" in broken(failed(tmp_path, "reads-unchecked", "clock", "list-append", 2))


@pytest.mark.soak
def test_a_learner_that_is_never_promoted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state, "CAUGHT_UP", -1)
    record = failed(tmp_path, "", "membership:learner", "register", 1)
    assert "serve-changes" in broken(record)


@pytest.mark.soak
def test_a_follower_that_drops_read_indexes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    step = Raft.step

    def ignore_later_answers(self: Raft, sender: str, message: Message) -> None:
        if not (isinstance(message, ReadReply) and self.term > 1):
            step(self, sender, message)

    monkeypatch.setattr(Raft, "step", ignore_later_answers)
    record = failed(tmp_path, "", "kill:leader", "register", 1)
    assert "relay" in broken(record)


@pytest.mark.soak
def test_a_snapshot_that_is_removed_before_the_next_one_exists(tmp_path, monkeypatch):
    save = Storage._save_snapshot

    def remove_first(self, snapshot):
        for name in self._named("snap-"):
            self._files.remove(name)
        save(self, snapshot)

    monkeypatch.setattr(Storage, "_save_snapshot", remove_first)
    record = failed(tmp_path, "", "crash:kill", "set", 7, "limits=tiny", "snapshot-entries=5")
    assert "destroyed" in broken(record)


def test_a_snapshot_that_is_skipped_although_the_log_conflicts(tmp_path, monkeypatch):
    install = Raft._on_install_snapshot

    def ignore_the_term(self, sender, message):
        term = self.log.term(message.index) or message.snapshot_term
        install(self, sender, replace(message, snapshot_term=term))

    monkeypatch.setattr(Raft, "_on_install_snapshot", ignore_the_term)
    record = failed(tmp_path, "", "re-election,lagging-follower", "set", 10, "snapshot-entries=5")
    assert "commit-matched" in broken(record) and "snapshot from" in words(record)


def test_an_overlapping_append_that_is_taken_for_a_repetition(tmp_path, monkeypatch):
    append = Raft._on_append

    def confirm_all(self, sender, message):
        if message.prev_index < self.commit:
            end = message.prev_index + len(message.entries)
            self._confirm(sender, max(self.commit, end), message)
        else:
            append(self, sender, message)

    monkeypatch.setattr(Raft, "_on_append", confirm_all)
    record = failed(tmp_path, "", "stale-messages,shuffle", "set", 1, "batch-entries=64")
    assert "confirm-saved" in broken(record)

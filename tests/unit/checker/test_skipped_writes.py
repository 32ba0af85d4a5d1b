"""Counts and causes that follow from the order in which the disks got the writes."""

from __future__ import annotations

from dataclasses import asdict, replace
from pathlib import Path

import pytest

from harness.analysis.copies import copies_on_disks
from harness.checker.causes import copies as rules
from harness.checker.causes.choice import Basis, Row, choose
from harness.core import findings
from harness.core.capabilities.marks import DiskMarks, MarkPeriod, SeenMarks, label_of
from harness.core.copies import Copies
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RoleSpan, RunRecord
from harness.core.values import freeze
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.core.walks import UNMET, Unmet

NODES = "n1", "n2", "n3"
END = 10_000
DIFFERENT_LOGS = "The logs of the nodes differ."


class Story:
    """Calls on one list, one after another. Ordinary writes to another list come first."""

    def __init__(self) -> None:
        self.calls: list[Operation] = []
        self.marks: dict[str, int] = {}
        self.seen: dict[str, list[MarkPeriod]] = {node: [] for node in NODES}
        for value in range(20):
            self.append(value, "n1 n2 n3", key="other")

    def _call(self, call: Call, outcome: Outcome = Outcome.OK, **fields) -> Operation:
        index = len(self.calls)
        end = 100 * index + 50 if outcome is Outcome.OK else None
        self.calls.append(Operation(index, index, call, outcome, 100 * index, end, **fields))
        return self.calls[-1]

    def append(self, value, nodes, outcome=Outcome.OK, *, key="k", times=1) -> Operation:
        """The nodes store the value in the given order."""
        call = self._call(Call("append", key, value), outcome)
        mark = self.marks.setdefault(label_of(call), call.index)
        for at_ns, node in enumerate(nodes.split(), call.start + 1):
            self.seen[node].append(MarkPeriod(mark, "text", "log", at_ns, at_ns, None, "", times))
        return call

    def read(self, node: str, *values: int, final: bool = False) -> Operation:
        read = self._call(Call("read", "k"), result=values, node=node)
        self.calls[-1] = replace(read, process=FIRST_FINAL) if final else read
        return self.calls[-1]

    def copies(self) -> Copies:
        disks = {node: DiskMarks(tuple(seen), END) for node, seen in self.seen.items()}
        return copies_on_disks(SeenMarks(self.marks, disks), self.calls, 0)

    def cause(self, kind: str, *proof: Operation, roles=(), faults=(), guess: str = "") -> Cause:
        anomaly = Anomaly(kind, "", tuple(call.index for call in proof), proof[-1].index, key="k")
        plan = Plan(RunSpec(nodes=3), "netns", NODES, (), counts_copies=True)
        history, ending = History(tuple(self.calls)), Ending.of(RunOutcome.BROKEN, "")
        record = replace(
            RunRecord(Path(), plan, "", history, faults, (), ending, END, roles=roles),
            results=(CheckResult("append", Verdict.INVALID, ""),),
            read_copies=self.copies,
        )
        rows = (
            Row(Basis.TIMES, lambda _record, _anomaly: Cause(guess)),
            Row(Basis.COPIES, rules.wrong_step),
            Row(Basis.COPIES, rules.election_before_stall, (findings.Family.OUTAGE,)),
            Row(Basis.HINT, rules.story),
        )
        return choose(record, anomaly, rows)


@pytest.mark.parametrize("guess", ["", causes.UNREPLICATED, causes.OLD_LEADER])
def test_the_next_write_shows_a_leader_that_no_client_saw(guess) -> None:
    story = Story()
    lost = story.append(1, "n1 n2")
    story.append(2, "n3 n2")
    cause = story.cause(findings.LOST_ELEMENT, lost, story.read("n2", 2), guess=guess)
    assert (cause.id, cause.node) == (causes.LEADER_WITHOUT_WRITE, "n3")


@pytest.mark.parametrize(("stall_ns", "cause"), [(END, causes.LEADER_WITHOUT_WRITE), (0, "")])
def test_an_election_after_the_end_of_a_stall_has_not_caused_it(stall_ns, cause) -> None:
    story = Story()
    last = story.append(1, "n1 n2")
    story.append(2, "n3 n2")
    proof = Proof(True, "", {UNMET: freeze(asdict(Unmet(0, last.end + stall_ns, "", "")))})
    walk = FaultRecord("WK1", "walk", 0, 0, END, "", {}, proof, Proof(True, ""))
    assert story.cause(findings.NO_SERVICE, last, faults=(walk,)).id == cause


def test_a_node_that_returns_the_write_had_a_hidden_copy() -> None:
    story = Story()
    missed, stale = story.append(1, "n1 n2"), story.read("n3")
    story.append(2, "n3 n2")
    story.read("n2", 1, 2)
    story.read("n3", 1, 2)
    assert story.cause(findings.LOST_ELEMENT, missed, stale).id == ""


def test_a_new_leader_can_be_seen_after_its_first_answer() -> None:
    story = Story()
    missed, stale = story.append(1, "n1 n2"), story.read("n3")
    roles = (RoleSpan("n3", "leader", 0, stale.end + 100, END),)
    cause = story.cause(findings.LOST_ELEMENT, missed, stale, roles=roles)
    assert cause.id == causes.LEADER_WITHOUT_WRITE
    assert story.cause(findings.LOST_ELEMENT, missed, stale).id == ""
    assert story.cause(findings.STALE_READ, missed, stale, roles=roles).id == ""


def test_an_unanswered_write_can_be_read_only_after_later_ones() -> None:
    story = Story()
    write = story.append(1, "n1", Outcome.INFO)
    story.append(2, "n3 n2 n1")
    proof = write, story.read("n1", 1, 2), story.read("n3", 2)
    assert story.cause(findings.VANISHED_ELEMENT, *proof).id == ""
    assert DIFFERENT_LOGS in story.cause(findings.VANISHED_ELEMENT, *proof).words


def test_an_old_leader_has_won_no_election() -> None:
    story = Story()
    missed, stale = story.append(1, "n1 n2"), story.read("n3")
    roles = (
        RoleSpan("n3", "leader", 0, 0, stale.start),
        RoleSpan("n3", "leader", 0, stale.start, END),
    )
    assert story.cause(findings.LOST_ELEMENT, missed, stale, roles=roles).id == ""


@pytest.mark.parametrize(("later", "differ"), [((1, 2), True), ((2,), False)])
def test_an_unanswered_write_that_one_node_keeps(later, differ) -> None:
    story = Story()
    write, seen = story.append(1, "n1", Outcome.INFO), story.read("n1", 1)
    story.append(2, "n3 n2 n1")
    story.read("n1", *later)
    cause = story.cause(findings.STALE_READ, write, seen, story.read("n3", 2))
    assert (cause.id, DIFFERENT_LOGS in cause.words) == ("", differ)
    assert "got no answer, but was read" in cause.words


@pytest.mark.parametrize(
    ("first", "expected"), [("n1 n2", causes.LEADER_WITHOUT_WRITE), ("n1", causes.UNREPLICATED)]
)
def test_an_early_answer_can_follow_from_a_wrong_election(first, expected) -> None:
    story = Story()
    story.append(1, first)
    story.append(2, "n3 n2")
    lost = story.append(3, "n3")
    assert story.cause(findings.LOST_ELEMENT, lost, story.read("n2", 2, final=True)).id == expected


@pytest.mark.parametrize(
    ("kind", "stored", "returned", "expected"),
    [
        (findings.LOST_ELEMENT, 2, 1, ""),
        (findings.LOST_ELEMENT, 1, 1, ""),
        (findings.DUPLICATE_ELEMENT, 3, 3, causes.APPLIED_TWICE),
        (findings.DUPLICATE_ELEMENT, 2, 3, ""),
    ],
)
def test_a_value_that_clients_append_twice(kind, stored, returned, expected) -> None:
    story = Story()
    calls = story.append(1, "n1 n2 n3", times=stored), story.append(1, "")
    cause = story.cause(kind, *calls, story.read("n1", *[1] * returned))
    assert cause.id == expected
    assert ("Every node stored all 2 calls" in cause.words) == (stored == 2 > returned)


@pytest.mark.parametrize(
    ("late", "delay_ns", "is_short"),
    [("n2 n3", 10, True), ("", 0, False), ("n3", 10, False), ("n2 n3", 5000, False)],
    ids=["early answers", "compression", "one follower compresses", "a checkpoint"],
)
def test_only_copies_that_arrive_late_show_early_answers(late, delay_ns, is_short) -> None:
    story = Story()
    for value in range(5):
        write = story.append(value, "n1")
        at_ns = write.end + delay_ns
        for node in late.split():
            story.seen[node].append(
                story.seen["n1"][-1]._replace(written_ns=at_ns, durable_ns=at_ns)
            )
    story.append(9, "n1 n2 n3", key="next")
    copies = story.copies()
    assert (len(copies.short), copies.uncounted) == ((5, 0) if is_short else (0, 5))
    cause = story.cause(findings.STALE_READ, write, story.read("n2"))
    assert cause.id == (causes.UNREPLICATED if is_short else "")


@pytest.mark.parametrize(("leader", "expected"), [("n3", causes.LEADER_WITHOUT_WRITE), ("n2", "")])
def test_a_stall_can_follow_from_a_wrong_election(leader, expected) -> None:
    story = Story()
    last = story.append(1, "n1 n2")
    roles = (RoleSpan(leader, "leader", 0, last.end + 100, END),)
    assert story.cause(findings.NO_SERVICE, last, roles=roles).id == expected


@pytest.mark.parametrize(
    ("earlier", "expected"), [("n1", causes.UNREPLICATED), ("n1 n2", causes.LEADER_WITHOUT_WRITE)]
)
def test_a_change_of_the_members_excuses_no_habit_of_early_answers(earlier, expected) -> None:
    story = Story()
    story.append(0, earlier, key="earlier")
    lost = story.append(1, "n1")
    story.append(2, "n3 n1")
    seen = story.copies()
    writes = dict(sorted({**seen.writes, **seen.doubtful}.items()))
    writes[lost.index] = replace(writes[lost.index], majority=1)
    story.copies = lambda: replace(seen, writes=writes, doubtful={})
    assert story.cause(findings.LOST_ELEMENT, lost, story.read("n3", 2)).id == expected

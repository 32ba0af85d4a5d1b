"""From marks to counts, remarks and causes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.agent.disk.marks import MARKS
from harness.analysis.copies import NOT_FOUND, copies_on_disks
from harness.checker.causes.choice import Basis, Row, choose
from harness.checker.causes.likely import likely_cause
from harness.checker.service.checks import service_results
from harness.checker.service.copies import CopyCheck
from harness.core import findings
from harness.core.capabilities.marks import MARKS_FILE, DiskMarks, MarkPeriod, SeenMarks, label_of
from harness.core.copies import POWER_LOSS
from harness.core.effects import Effect, EffectSpan
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.promises import Promises
from harness.core.protocols import Evidence, Limits
from harness.core.results import causes
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RoleSpan, RunRecord
from harness.core.verdict import Anomaly
from harness.optional.crashes.copy_search import UNREPLICATED_ANSWER, UNSYNCED_ANSWER, shown_causes
from harness.optional.crashes.slow_majority import SLOW_SYNC_NS, Round
from harness.runs.copies.values import MarkTable
from harness.runs.execute import run_quietly
from harness.runs.judge.copies import copies_remark
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.store.copies import StoredCopies, save_marks
from harness.store.load import load_run
from harness.store.upgrade import entries
from tests.unit.checker.make import fault

NODES = "n1", "n2", "n3"
ADDS = [Operation(n, n, Call("add", "k", n), Outcome.OK, 0, 10) for n in range(20)]
READ = Operation(20, 0, Call("read", "k"), Outcome.OK, 90, 100, tuple(range(1, 20)))
SYNCED = MarkPeriod(0, "text", "log", 1, 2, None, "", 1)
UNSYNCED = SYNCED._replace(durable_ns=None, removed_ns=50, removed_by=POWER_LOSS)
CUT = SYNCED._replace(removed_ns=50, removed_by="a truncation")
LATE = SYNCED._replace(written_ns=20, durable_ns=21)


def marks_of(first, others=(SYNCED,) * 3) -> SeenMarks:
    """The arguments have what the nodes saw of the first addition, and of each other one."""
    disks = {node: [] for node in NODES}
    for add in ADDS:
        for node, one in zip(NODES, others if add.index else first, strict=False):
            disks[node].append(one._replace(mark=add.index))
    marks = {label_of(add): add.index for add in ADDS}
    return SeenMarks(marks, {node: DiskMarks(tuple(disks[node]), 200) for node in NODES})


def record_of(folder: Path, seen: SeenMarks, leader: str = "n1") -> RunRecord:
    save_marks(folder, seen)
    plan = Plan(RunSpec(nodes=3), "netns", NODES, (), counts_copies=True)
    history, ending = History((*ADDS, READ)), Ending.of(RunOutcome.PASSED, "")
    roles = (RoleSpan(leader, "leader", 2, 30, 200),)
    record = RunRecord(folder, plan, "", history, (), (), ending, 200, roles=roles)
    return replace(record, read_copies=StoredCopies(record))


@pytest.mark.parametrize(
    ("copies", "words"),
    [
        ((SYNCED, SYNCED, LATE), "Each of 20 writes was synced on at least 2 of 3 disks"),
        ((LATE, LATE, LATE), NOT_FOUND),
        ((), "could not see the copies"),
    ],
)
def test_the_verdict_states_the_count(copies, words, tmp_path) -> None:
    assert words in copies_remark(record_of(tmp_path, marks_of(copies, copies)), broken=False)


def test_a_single_write_with_too_few_copies_is_a_doubt(tmp_path) -> None:
    record = record_of(tmp_path, marks_of((SYNCED, UNSYNCED)))
    evidence = Evidence(record.history, plan=record.plan, copies=record.copies)
    (doubt,) = CopyCheck().check(evidence, Limits()).doubts
    assert (doubt.key, doubt.operation) == (ADDS[0].call.key, ADDS[0].index)
    assert "for 1 of 20 writes" in doubt.sentence and "crash:copies" in doubt.next_step


@pytest.mark.parametrize("first", [(SYNCED,), (), (UNSYNCED._replace(written_ns=-5),) * 3])
def test_one_hidden_or_accidental_copy_is_not_counted(first) -> None:
    copies = copies_on_disks(marks_of(first), ADDS, 0)
    assert (len(copies.writes), copies.uncounted, copies.short) == (19, 1, [])


@pytest.mark.parametrize(
    ("down", "read_ns", "is_settled"),
    [(NODES, 90, True), (NODES[:2], 90, False), (NODES, 20, False)],
)
def test_a_write_that_outlives_its_visible_copies_settles_the_doubt(down, read_ns, is_settled):
    stopped = EffectSpan(Effect.DOWN, down, (), 40, 60)
    power = replace(fault("W1", 40, 60), asked_ns=40, healing_ns=60, effects=(stopped,))
    seen = marks_of((UNSYNCED,) * 3, (UNSYNCED,) * 3)
    copies = copies_on_disks(seen, [*ADDS, replace(READ, start=read_ns)], 0, [power])
    assert copies.are_hidden is is_settled
    assert len(copies.short) == (0 if is_settled else len(ADDS))


@pytest.mark.parametrize(
    ("nodes", "stated", "is_promised", "is_owed"),
    [
        (1, "auto", True, True),
        (2, "auto", True, False),
        (2, "on", True, True),
        (3, "auto", True, True),
        (3, "auto", False, False),
    ],
)
def test_too_few_copies_are_a_doubt_only_if_they_are_owed(nodes, stated, is_promised, is_owed):
    seen = marks_of((UNSYNCED,) * 3, (UNSYNCED,) * 3)
    seen = replace(seen, disks={node: seen.disks[node] for node in NODES[:nodes]})
    spec = RunSpec(nodes=nodes, copies=stated)
    plan = Plan(spec, "netns", NODES[:nodes], (), promises=Promises(copies=is_promised))
    evidence = Evidence(History(tuple(ADDS)), plan=plan, copies=copies_on_disks(seen, ADDS, 0))
    assert any(result.doubts for result in service_results(evidence)) is is_owed


def test_a_damaged_file_only_hides_the_copies(tmp_path) -> None:
    record = record_of(tmp_path, SeenMarks())
    (tmp_path / MARKS_FILE).write_text("{")
    assert "damaged" in record.copies.unseen


@pytest.mark.parametrize(
    ("first", "leader", "expected"),
    [
        ((), "n1", causes.NEVER_STORED),
        ((SYNCED,), "n3", causes.UNREPLICATED),
        ((SYNCED, UNSYNCED), "n3", causes.NOT_ON_DISK),
        ((CUT, CUT), "n3", causes.LEADER_WITHOUT_WRITE),
        ((SYNCED, CUT), "n1", causes.REMOVED),
        ((SYNCED, SYNCED), "n1", causes.NOT_RETURNED),
        ((SYNCED._replace(times=2),) * 2, "n1", causes.APPLIED_TWICE),
    ],
)
def test_the_copies_tell_causes_apart(first, leader, expected, tmp_path) -> None:
    is_twice = expected == causes.APPLIED_TWICE
    kind = findings.DUPLICATE_ELEMENT if is_twice else findings.LOST_ELEMENT
    anomaly = Anomaly(kind, "", (0, READ.index), READ.index, key="k")
    record = record_of(tmp_path, marks_of(first), leader)
    cause = likely_cause(record, anomaly)
    is_only_a_fact = expected in (causes.NEVER_STORED, causes.REMOVED, causes.NOT_RETURNED)
    assert entries.withdrawn_cause(record, anomaly, "") == expected
    assert cause.id == ("" if is_only_a_fact else expected)
    assert cause.words.startswith(causes.UNKNOWN) == is_only_a_fact
    assert "“add 0” on k was acknowledged" in cause.words
    assert "Check " not in cause.words


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        ((SYNCED, LATE, LATE), (UNREPLICATED_ANSWER,)),
        ((SYNCED, UNSYNCED, LATE), (UNSYNCED_ANSWER,)),
        ((SYNCED, SYNCED, LATE), ()),  # If this write is lost, the election was wrong.
    ],
)
def test_a_repair_tests_only_a_cause_that_the_copies_show(seen, expected) -> None:
    copies = copies_on_disks(marks_of(seen, seen), ADDS, 0)
    assert shown_causes(Round(ADDS[0], ("n2", "n3"), False, 50), copies) == expected


def test_the_copies_of_a_value_do_not_tell_of_its_lost_repetition(tmp_path) -> None:
    again = Operation(21, 1, ADDS[0].call, Outcome.OK, 60, 70)
    history = History((*ADDS, replace(READ, result=tuple(range(20))), again))
    record = replace(record_of(tmp_path, marks_of((SYNCED,) * 3)), history=history)
    anomaly = Anomaly(findings.LOST_ELEMENT, "", (0, again.index, READ.index), READ.index, key="k")
    assert "synced" not in likely_cause(record, anomaly).words


def test_zero_gets_no_mark() -> None:
    table = MarkTable(are_texts=False)
    assert [table.marked("k", number) for number in (0, 1)] == [0, MARKS[0]]


def test_without_copies_only_a_fast_answer_shows_a_cause() -> None:
    unseen = copies_on_disks(SeenMarks(), ADDS, 0)
    fast = Round(ADDS[0], ("n2", "n3"), False, 50)
    slow = fast._replace(write=replace(ADDS[0], end=SLOW_SYNC_NS))
    assert UNSYNCED_ANSWER in shown_causes(fast, unseen)
    assert shown_causes(slow, unseen) == ()
    assert shown_causes(slow._replace(is_paused=True), unseen) == (UNREPLICATED_ANSWER,)


@pytest.mark.parametrize("are_texts", [False, True])
def test_a_stored_table_gives_the_same_numbers(are_texts) -> None:
    table = MarkTable(are_texts=are_texts)
    sent = table.marked("k1", 1), table.marked("k2", 1), table.marked("k1", 2)
    assert len({*sent}) == 3
    again = MarkTable(are_texts=are_texts, marks=table.marks)
    assert again.unmarked((*sent, MARKS[7], "junk")) == (1, 1, 2, MARKS[7], "junk")
    assert again.marked("k2", 1) == sent[1]


def test_values_stay_small_when_the_marks_run_out() -> None:
    table = MarkTable(are_texts=False)
    assert max(table.marked("k", number + 1) for number in range(len(MARKS))) < 2**31
    assert table.marked("other", 5) == table.unmarked(5) == 5


@pytest.mark.parametrize("workload", ["counter", "bank", "lock", "list-append"])
def test_values_with_a_meaning_get_no_marks(workload) -> None:
    assert workload in prepare(RunSpec(runtime="sim", workload=workload)).counting.refusal


@pytest.mark.parametrize("bugs", [[], ["early-ack"]])
def test_traces_give_the_copies(bugs, tmp_path) -> None:
    spec = spec_from({"runtime": "sim", "bug": bugs, "time_limit": 5, "rate": 30, "seed": 1})
    copies = load_run(run_quietly(prepare(spec), tmp_path).folder).copies
    assert copies.writes
    assert bool(copies.short) == bool(bugs)


@pytest.mark.parametrize(("lost_ns", "expected"), [(50, causes.NOT_ON_DISK), (150, "")])
def test_an_earlier_loss_of_unsynced_writes_explains_a_later_one(lost_ns, expected, tmp_path):
    kept = SYNCED._replace(written_ns=65, durable_ns=None)
    seen = marks_of((kept, kept), (UNSYNCED._replace(removed_ns=lost_ns),) * 3)
    last = Operation(0, 0, ADDS[0].call, Outcome.OK, 60, 70)
    record = replace(record_of(tmp_path, seen), history=History((last, *ADDS[1:], READ)))
    record = replace(record, read_copies=StoredCopies(record))
    anomaly = Anomaly(findings.LOST_ELEMENT, "", (0, READ.index), READ.index, key="k")
    assert likely_cause(record, anomaly).id == expected


@pytest.mark.parametrize(
    ("first", "is_refuted"), [((SYNCED, SYNCED), True), ((SYNCED, UNSYNCED), False)]
)
def test_synced_copies_refute_a_guess_from_times(first, is_refuted, tmp_path, monkeypatch) -> None:
    anomaly = Anomaly(findings.LOST_ELEMENT, "", (0, READ.index), READ.index, key="k")
    record = record_of(tmp_path, marks_of(first))
    guess = Row(Basis.TIMES, lambda *_: causes.Cause(causes.NOT_ON_DISK))
    cause = choose(record, anomaly, [replace(guess, blames_early_answer=True)])
    assert cause.id == ("" if is_refuted else causes.NOT_ON_DISK)
    # An accepted finding may have the id of the guess.
    monkeypatch.setattr(entries, "EARLY_ANSWERS", [guess])
    assert entries.withdrawn_cause(record, anomaly, cause.id) == causes.NOT_ON_DISK

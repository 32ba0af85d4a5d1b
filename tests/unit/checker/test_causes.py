"""Tests the causes that are reported for violations.

A cause must be reported for a run that has it, and not for a run that only looks similar.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, replace

import pytest

from harness.analysis.operation_context import (
    circumstances,
    culprit_of,
    cut_off_since,
    leaders_at,
    role_at,
)
from harness.analysis.quorum_watch import HELD_SYNCS, QuorumWatch
from harness.checker.causes.calls import hit_at_call
from harness.checker.causes.likely import likely_cause
from harness.checker.causes.losses import acknowledged_while_cut_off
from harness.checker.causes.old_data import old_copy
from harness.checker.checks.registry import CHECKERS
from harness.core.capabilities.calls import HITS, Hit, Step
from harness.core.faults import FaultRecord, Proof
from harness.core.findings import NO_PRE_VOTE
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results import causes as ids
from harness.core.run import RoleSpan, RunRecord
from harness.core.values import freeze
from harness.core.verdict import REPEATED, Anomaly, CheckResult, Verdict
from tests.support.evidence import facts
from tests.support.faults import recorded
from tests.unit.reports import golden, records
from tests.unit.reports.records import FAULTS, STALE, fault, ms, op

LOST = Anomaly("lost element", "4 of 104 acknowledged additions are gone for good.", at_ns=ms(6e4))
NODES = ("n1", "n2", "n3", "n4", "n5")
KILL = fault("F3", "kill", 35, 39, "n4 SIGKILL", nodes=("n4",))
DISK = fault("D1", "disk", 10, 12, "n4 bits flipped", nodes=("n4",))


def losing(node: str, *at_ms: float, faults: Sequence[FaultRecord] = FAULTS) -> RunRecord:
    """Returns a run in which clients add elements to a set for a minute.

    The additions that ``node`` acknowledged at the times ``at_ms`` are lost.
    """
    kept = [op(n, n % 10, Call("add", "s", n), n * 600, n * 600 + 2) for n in range(100)]
    lost = [op(200 + n, 1, Call("add", "s", 200 + n), at - 2, at, node=node)
            for n, at in enumerate(at_ms)]  # fmt: skip
    last = replace(
        op(900, FIRST_FINAL, Call("read", "s"), 60_000, 60_001), result=tuple(range(100))
    )
    operations = sorted([*kept, *lost, last], key=lambda item: item.start)
    return replace(records.valid(), history=History(operations), faults=tuple(faults))


def traced(record: RunRecord, *found: Anomaly) -> RunRecord:
    """Returns the run with further violations, which a check of the nodes' traces has found."""
    check = CheckResult("one-leader", Verdict.INVALID, "", found, {"trace_lines": 9})
    return replace(record, results=(*record.results, check))


def named(record: RunRecord, anomaly: Anomaly) -> tuple[str, str | None] | None:
    """The id and the node of the cause, if the report shows one."""
    cause = likely_cause(record, anomaly)
    return (cause.id, cause.node) if cause.evidence else None


def stated(record: RunRecord, anomaly: Anomaly) -> tuple[str, str | None, str]:
    """The id and the node of the cause, and the names and numbers in its evidence."""
    cause = likely_cause(record, anomaly)
    return cause.id, cause.node, facts(cause.words)


def has_only_early_answers(record: RunRecord, anomaly: Anomaly) -> bool:
    """Whether no rule fits, except that a leader acknowledged writes while cut off."""
    cause = acknowledged_while_cut_off(record, anomaly)
    return cause is not None and reported(record, anomaly) == cause.words


def reported(record: RunRecord, anomaly: Anomaly) -> str:
    """The causes that are reported, as one text."""
    return likely_cause(record, anomaly).words


# -- what the record says about the node that answered -------------------------------------------


def test_circumstances_are_facts_of_the_record() -> None:
    record = records.stale_read()
    assert circumstances(record, culprit_of(record, STALE)) == (
        "The answer came from n2, which had been cut off from the majority for 1.3 s and was still "
        "leader of term 3, while n4 was leader of term 4.",
    )
    assert circumstances(record, records.WITNESSES[1]) == (
        "The answer came from n4, which was leader of term 4, while n2 was still leader of term 3.",
    )
    assert circumstances(record, records.BESIDE[1]) == (
        "The answer came from n5, which was a follower of term 3.",
    )


@pytest.mark.parametrize(("earlier", "words"), [("leader", "no longer"), ("follower", "not")])
def test_a_former_leader_is_told_from_a_follower(earlier: str, words: str) -> None:
    roles = (
        RoleSpan("n2", earlier, 0, 0, ms(23_000)),
        RoleSpan("n2", "follower", 0, ms(23_000), ms(30_000)),
        RoleSpan("n4", "leader", 0, ms(23_000), ms(30_000)),
    )
    record = replace(records.stale_read(), roles=roles)
    assert circumstances(record, culprit_of(record, STALE))[0].endswith(f"was {words} the leader.")


def test_nothing_is_reported_without_evidence() -> None:
    record = replace(records.stale_read(), roles=(), faults=(), plan=None)
    assert circumstances(record, records.WITNESSES[2]) == ("The answer came from n2.",)
    assert circumstances(record, replace(records.WITNESSES[2], node=None)) == ()
    assert circumstances(record, culprit_of(record, replace(STALE, culprit=None))) == ()
    assert culprit_of(record, replace(STALE, culprit=77)) is None


def test_a_partition_without_effect_cuts_off_no_node() -> None:
    record = records.stale_read()
    assert cut_off_since(record, "n2", ms(23_345)) == ms(22_000)
    assert cut_off_since(record, "n4", ms(23_345)) is None
    assert cut_off_since(record, "n2", ms(30_001)) is None
    assert cut_off_since(records.inadequate(), "n2", ms(23_345)) is None


def test_roles() -> None:
    record = records.stale_read()
    role = role_at(record, "n2", ms(23_345))
    assert role is not None
    assert (role.role, role.term) == ("leader", 3)
    assert {span.node for span in leaders_at(record, ms(23_345))} == {"n2", "n4"}
    assert role_at(record, "n2", ms(60_000)) is None


# -- lost writes ---------------------------------------------------------------------------------


def test_a_leader_that_was_cut_off_accepted_writes() -> None:
    cause = stated(losing("n2", 23_000, 24_000, 27_000, 29_000), LOST)
    assert cause == (ids.UNREPLICATED, "n2", "n2 n4 F2 n2 4")
    # The same partition, but the writes were lost at other times, or on the majority's side.
    assert has_only_early_answers(losing("n2", 23_000, 33_000, 41_000, 50_000), LOST)
    assert not reported(losing("n2", 1_000, 2_000, 3_000, 4_000), LOST)


def test_a_leader_that_was_cut_off_and_elected_again_later() -> None:
    """The system has no terms, and n2 was not asked while n4 was leader."""
    roles = (
        RoleSpan("n2", "leader", 0, 0, ms(21_000)),
        RoleSpan("n2", "leader", 0, ms(21_000), ms(41_000), sure=False),
        RoleSpan("n2", "leader", 0, ms(41_000), ms(60_000)),
        RoleSpan("n4", "leader", 0, ms(24_000), ms(42_000)),
    )
    run = replace(losing("n2", 22_100, 22_500, 23_000), roles=roles)
    assert stated(run, LOST) == (ids.UNREPLICATED, "n2", "n2 n4 F2 n2 3")


def test_a_crash_before_other_nodes_had_a_copy() -> None:
    faults = [KILL]
    cause = stated(losing("n4", 34_800, 34_900, 34_990, faults=faults), LOST)
    assert cause == (ids.UNREPLICATED, "n4", "3 n4 200 F3")
    assert not reported(losing("n4", 31_000, 32_000, 32_500, faults=faults), LOST)
    # Another node answered the client, and one answer arrived after the crash.
    cause = stated(losing("n3", 34_800, 34_900, 35_001, faults=faults), LOST)
    assert cause == (ids.UNREPLICATED, "n4", "3 200 n4 F3")


@pytest.mark.parametrize(("nodes", "name"), [(("n4",), ids.NOT_ON_DISK), (NODES, ids.UNREPLICATED)])
def test_a_write_was_acknowledged_during_a_held_sync(nodes: tuple[str, ...], name: str) -> None:
    watch = QuorumWatch("no disk could sync", ms(35_000), ms(36_000))
    held = replace(KILL, took_effect=Proof(True, "", {HELD_SYNCS: 1, **asdict(watch)}))
    run = losing("n4", 35_500, faults=[held])
    assert run.plan
    cause = likely_cause(replace(run, plan=replace(run.plan, nodes=nodes)), LOST)
    assert (cause.id, "majority" in cause.words) == (name, nodes == NODES)


def test_a_single_node_has_no_majority_to_wait_for() -> None:
    run = losing("n4", 34_800, 34_900, 34_990, faults=[KILL])
    alone = replace(run, plan=replace(records.PLAN, nodes=("n4",)))
    assert stated(alone, LOST) == (ids.NOT_ON_DISK, "n4", "3 n4 200 F3")


def test_one_lost_write_is_singular() -> None:
    words = reported(losing("n4", 34_990, faults=[KILL]), LOST)
    assert words == (
        "The lost addition was acknowledged by n4 in the last 20 ms before it was killed "
        "(fault F3)."
    )


ALL_DOWN = fault("K1", "kill", 30, 34, "all", nodes=NODES)


def keys(f: str, kept: dict[str, int], gone: dict[str, int]) -> RunRecord:
    """Returns a run with one key for each write, append or increment.

    Both arguments have the times in milliseconds at which the changes were acknowledged. The final
    reads return those of ``kept``, and not those of ``gone``.
    """
    changes = [
        op(n, 1, Call(f, key, 7), at - 2, at, node="n4")
        for n, (key, at) in enumerate((kept | gone).items())
    ]
    value = (7,) if f in ("add", "append") else 7
    reads = [
        replace(
            op(900 + n, FIRST_FINAL + n, Call("read", key), 60_000 + n, 60_001 + n),
            result=value if key in kept else None,
        )
        for n, key in enumerate(kept | gone)
    ]
    operations = sorted([*changes, *reads], key=lambda item: item.start)
    return replace(records.valid(), history=History(operations), faults=(ALL_DOWN,))


KINDS = {
    "write": "lost write",
    "add": "lost element",
    "append": "lost element",
    "increment": "lost addition",
}
EARLY = {f"e{n}": 1_000 * n for n in range(1, 16)}
LATE = {f"l{n}": 40_000 + n for n in range(10)}
IN_MEMORY = (ids.NOT_ON_DISK, None, "K1")


@pytest.mark.parametrize("f", KINDS)
def test_data_that_was_only_in_memory(f: str) -> None:
    lost = Anomaly(KINDS[f], "Some are gone for good.", at_ns=ms(6e4))
    assert stated(keys(f, LATE, EARLY), lost) == IN_MEMORY
    # All servers were down, but older data survived, or newer data is lost.
    some = {name: EARLY[name] for name in ("e1", "e2", "e3")}
    assert not reported(keys(f, {**EARLY, **LATE}, {"x": 3_500, "y": 4_500}), lost)
    assert not reported(keys(f, EARLY, LATE), lost)
    # One node was still running, or only paused.
    for other in (
        fault("K1", "kill", 30, 34, "most", nodes=NODES[1:]),
        fault("Z1", "pause", 30, 34, "all", nodes=NODES),
    ):
        assert not reported(replace(keys(f, LATE, some), faults=(other,)), lost)
    damaged = (replace(DISK, ended_ns=ms(12e3)), ALL_DOWN)
    assert not reported(replace(keys(f, LATE, some), faults=damaged), lost)


def test_the_only_leader_lost_its_data() -> None:
    lost = Anomaly("lost write", "Some are gone for good.", at_ns=ms(6e4))
    killed = fault("K1", "kill", 30, 34, "n4", nodes=("n4",))
    run = replace(keys("write", LATE, EARLY), faults=(killed,))
    alone = RoleSpan("n4", "leader", 0, 0, ms(6e4))
    assert stated(replace(run, roles=(alone,)), lost) == (ids.NOT_ON_DISK, "n4", "n4 K1")
    another = replace(alone, node="n2")
    assert not reported(replace(run, roles=(alone, another)), lost)


def test_the_newest_elements_of_a_set_were_not_on_disk() -> None:
    run = keys("add", {**EARLY, **LATE}, {})
    last = [op(800 + n, 1, Call("add", "e1", 20 + n), 29_900, 29_950 + n) for n in range(5)]
    operations = sorted([*run.history.operations, *last], key=lambda item: item.start)
    lost = Anomaly("lost element", "Some are gone for good.", at_ns=ms(6e4))
    assert stated(replace(run, history=History(operations)), lost) == IN_MEMORY


def test_several_kills_together_stop_all_nodes() -> None:
    lost = Anomaly("lost write", "Some are gone for good.", at_ns=ms(6e4))
    first = fault("K1", "kill", 28, 36, "two", nodes=NODES[:2])
    rest = fault("K2", "kill", 30, 34, "three", nodes=NODES[2:])
    run = replace(keys("write", LATE, EARLY), faults=(first, rest))
    assert stated(run, lost) == (ids.NOT_ON_DISK, None, "K2")
    later = recorded(rest, began_ns=ms(37e3), ended_ns=ms(39e3))
    assert not reported(replace(run, faults=(first, later)), lost)


@pytest.mark.parametrize("f", ["write", "add", "append", "increment"])
def test_the_cause_counts_the_same_losses_as_the_headline(f: str) -> None:
    """There are more losses than a result lists in full."""
    gone = {f"x{n}": 34_700 + 10 * n for n in range(25)}
    run = replace(keys(f, {**EARLY, **LATE}, gone), faults=(KILL,))
    check = {"write": "linearizable", "add": "set", "append": "append", "increment": "counter"}[f]
    evidence = Evidence(run.history, NODES, model="register")
    result = CHECKERS[check].check(evidence, Limits())
    first = result.anomalies[0]
    assert first.kind == KINDS[f]
    assert "25 of" in first.sentence
    assert f"25 lost {'writes' if f == 'write' else 'additions'} were" in reported(
        replace(run, results=(result,)), first
    )


# -- old data ------------------------------------------------------------------------------------


def reading(node: str, at_ms: float) -> tuple[RunRecord, Anomaly]:
    """Returns a run in which ``node`` served a stale read, and the violation for this read."""
    first, second, _ = records.WITNESSES
    culprit = op(9_999, 7, Call("read", "k7"), at_ms - 2, at_ms, result=3, node=node)
    record = replace(records.stale_read(), history=records.history(first, second, culprit))
    return record, replace(STALE, operations=(4001, 4101, 9_999), culprit=9_999, at_ns=ms(at_ms))


def test_the_last_report_of_a_leader_is_no_election() -> None:
    record, stale = reading("n4", 50_010)
    roles = (
        RoleSpan("n4", "leader", 0, ms(22_410), ms(50_000)),
        RoleSpan("n4", "leader", 0, ms(50_000), ms(50_200), sure=False),
    )
    assert "had become leader" not in likely_cause(replace(record, roles=roles), stale).words


def test_old_data_from_a_node_that_could_not_know_better() -> None:
    # The old leader also accepted writes, so its stale read is only a symptom.
    assert stated(*reading("n2", 23_345)) == (ids.UNREPLICATED, "n2", "n2 1.3 3 n4 4")
    # Several causes fit a stale read at a new leader, so there is no id.
    assert stated(*reading("n4", 22_420)) == ("", "n4", "n4 10")
    # The new leader long after its election, the old leader before the partition, and a follower.
    assert has_only_early_answers(*reading("n4", 23_345))
    assert not reported(*reading("n2", 21_000))
    assert has_only_early_answers(*reading("n3", 23_345))


def read_at_a_follower() -> tuple[RunRecord, Anomaly]:
    first, second = (
        op(n, 1, Call("write", "k7", n), at, at + 2, node="n2")
        for n, at in enumerate((17_000, 18_000))
    )
    read = op(9, 7, Call("read", "k7"), 18_010, 18_012, result=0, node="n3")
    record = replace(records.stale_read(), history=records.history(first, second, read))
    return record, replace(STALE, operations=(0, 1, 9), culprit=9, at_ns=ms(18_012))


def test_a_follower_answers_from_its_own_copy() -> None:
    record, stale = read_at_a_follower()
    first, second, read = (it for it in record.history.operations if it.call.key == "k7")
    assert stated(record, stale) == (ids.LAGGING_FOLLOWER, "n3", "n3 n2")
    # Another node was leader when the write was acknowledged. The new leader may lack the write.
    early = (replace(it, start=ms(15e3), end=ms(15e3)) for it in (first, second))
    assert not reported(replace(record, history=records.history(*early, read)), stale)


def test_a_follower_is_not_blamed_for_a_write_that_is_lost() -> None:
    record, stale = read_at_a_follower()
    final = op(900, FIRST_FINAL, Call("read", "k7"), 60_000, 60_001, result=0, node="n2")
    calls = [call for call in record.history.operations if call.call.key == "k7"]
    record = replace(record, history=History([*calls, final]))
    assert stated(replace(record, faults=()), stale)[0] == ids.LAGGING_FOLLOWER
    assert not reported(replace(record, faults=(DISK,)), stale)


def test_a_node_is_not_called_a_follower_of_itself() -> None:
    record, stale = read_at_a_follower()
    roles = (
        RoleSpan("n3", "leader", 0, 0, ms(18_005)),
        RoleSpan("n3", "follower", 0, ms(18_005), ms(60_000)),
    )
    cause = old_copy(replace(record, roles=roles), stale)
    assert cause is None or cause.id != ids.LAGGING_FOLLOWER


def dirty_read() -> tuple[RunRecord, Anomaly]:
    write = op(1, 1, Call("write", "k", 5), 21_000, None, outcome=Outcome.INFO, node="n2")
    read = op(2, 2, Call("read", "k"), 21_010, 21_012, result=5, node="n2")
    final = op(900, FIRST_FINAL, Call("read", "k"), 60_000, 60_001)
    roles = (
        RoleSpan("n2", "leader", 0, 0, ms(22_000)),
        RoleSpan("n4", "leader", 0, ms(22_000), ms(60_000)),
    )
    record = replace(records.valid(), history=History((write, read, final)), roles=roles)
    return record, Anomaly("dirty read", "Process 2 read 5.", (1, 2, 900), 2, at_ns=ms(21_012))


def test_a_value_that_a_leader_returned_too_early() -> None:
    record, dirty = dirty_read()
    roles = record.roles
    assert stated(record, dirty) == (ids.UNCOMMITTED_READ, "n2", "n2 n4")
    crash = RoleSpan("n2", "down", 0, ms(21_500), ms(60_000))
    assert not reported(replace(record, roles=(*roles, crash)), dirty)
    assert not reported(replace(record, roles=roles[:1]), dirty)


def unanswered(item: Operation) -> Operation:
    """Returns a copy of the operation, as if it had got no answer."""
    return replace(item, end=None, outcome=Outcome.INFO)


def test_a_history_alone_shows_no_cause() -> None:
    assert likely_cause(records.foreign(), STALE).evidence == ()
    assert likely_cause(records.untimed(), STALE).evidence == ()
    silent = replace(records.stale_read(), history=History(tuple(map(unanswered, records.BESIDE))))
    assert likely_cause(silent, LOST).evidence == ()


# -- requests that took effect in an unexpected way ------------------------------------------------


@pytest.mark.parametrize(("node", "found"), [("n2", True), ("n3", False)])
def test_a_refusal_at_the_end_of_a_leadership(node: str, *, found: bool) -> None:
    refused = op(1, 1, Call("write", "k", 9), 30_100, 30_300, outcome=Outcome.FAIL, node=node)
    read = op(5, 2, Call("read", "k"), 31_000, 31_002, result=9)
    record = replace(records.stale_read(), history=History((refused, read)))
    anomaly = Anomaly("read of a failed write", "Process 2 read 9.", (1, 5), 5, at_ns=ms(31_002))
    assert (named(record, anomaly) == (ids.REFUSED_BUT_APPLIED, node)) is found


@pytest.mark.parametrize(("key", "found"), [("k", True), ("other", False)])
def test_a_request_that_took_effect_twice(key: str, *, found: bool) -> None:
    add = replace(op(1, 1, Call("increment", key, 5), 23_000, 24_000), position=31)
    read = op(5, 2, Call("read", "k"), 31_000, 31_002, result=10)
    log = CheckResult("log-matching", Verdict.VALID, "", figures={REPEATED: ((28, 31),)})
    record = replace(records.stale_read(), history=History((add, read)), results=(log,))
    surplus = Anomaly("surplus", "Process 2 read 10.", (1, 5), 5, key="k", at_ns=ms(31_002))
    assert (named(record, surplus) == (ids.APPLIED_TWICE, add.node)) is found


def test_elements_that_waited_long_and_are_there_twice_were_sent_again() -> None:
    quick = [op(n, 1, Call("append", "k", n), 100 * n, 100 * n + 5) for n in range(100)]
    slow = op(100, 1, Call("append", "k", 100), 23_000, 24_200)
    read = op(101, 2, Call("read", "k"), 31_000, 31_002)
    record = replace(records.stale_read(), history=History([*quick, slow, read]), results=())
    twice = Anomaly("duplicate element", "Process 2 read 100 twice.", (100, 101), 101, key="k")
    assert named(record, twice) == (ids.APPLIED_TWICE, None)
    assert has_only_early_answers(record, replace(twice, operations=(50, 101)))
    again = replace(slow, call=quick[50].call)
    record = replace(record, history=History([*quick, again, read]))
    assert named(record, replace(twice, operations=(50, 101))) == (ids.APPLIED_TWICE, None)


@pytest.mark.parametrize(("refused", "is_named"), [(100, False), (99, True)])
def test_a_refused_call_can_be_the_second_copy(refused: int, *, is_named: bool) -> None:
    quick = [op(n, 1, Call("append", "k", n), 100 * n, 100 * n + 5) for n in range(99)]
    refusal = op(99, 1, Call("append", "k", refused), 22_000, 22_005, outcome=Outcome.FAIL)
    slow = op(100, 1, Call("append", "k", 100), 23_000, 24_200)
    history = History([*quick, refusal, slow, op(101, 2, Call("read", "k"), 31_000, 31_002)])
    record = replace(records.stale_read(), history=history, results=())
    cause = likely_cause(record, Anomaly("duplicate element", "", (100, 101), 101, key="k"))
    assert (cause.id == ids.APPLIED_TWICE, "refused" in cause.words) == (is_named, not is_named)


# -- what went wrong inside a node -----------------------------------------------------------------


def test_the_first_violation_inside_a_node() -> None:
    early = Anomaly(
        "acknowledged before a majority had it", "Too early.", at_ns=ms(9_000), nodes=("n4",)
    )
    record, stale = reading("n3", 23_345)
    cause = likely_cause(traced(record, early), stale)
    assert (cause.id, cause.node, cause.at_ns) == (ids.UNREPLICATED, "n4", early.at_ns)
    assert early.sentence in cause.words
    assert has_only_early_answers(traced(record, replace(early, at_ns=ms(24_000))), stale)


def test_a_member_that_lost_its_disk() -> None:
    forgot = Anomaly("a committed entry forgotten", "", at_ns=ms(41e3), nodes=("n4",))
    lost = fault("M1", "membership", 30, 40, "n4 lost its disk", how="wipe", nodes=("n4",))
    record = replace(records.valid(), history=History(()), faults=(lost,))
    assert named(record, forgot) == (ids.LOST_DISK, "n4")
    assert not reported(replace(record, faults=(KILL,)), forgot)


def test_a_server_that_does_not_start() -> None:
    words = ("n4 does not start again.", "its log ends with: no space left")
    refused = Anomaly("does not start again", words[0], at_ns=ms(41e3), steps=words, nodes=("n4",))
    record = replace(records.valid(), history=History(()))
    assert named(record, refused) == (ids.EXITS, "n4")
    assert words[1] in reported(record, refused)


def test_elections_of_a_node_that_is_cut_off() -> None:
    record = replace(records.valid(), history=History(()))
    alone = Anomaly("terms that nobody consented to", "", at_ns=ms(25e3), nodes=("n2",))
    assert named(record, alone) == (NO_PRE_VOTE, "n2")
    assert not reported(record, replace(alone, at_ns=ms(31e3)))


def test_banks_that_were_only_in_memory():
    lost = Anomaly("lost money", "Some have lost money.", at_ns=ms(6e4))

    def as_bank(run):
        operations = [
            replace(it, call=replace(it.call, f="snapshot" if it.final else "open"))
            for it in run.history.operations
        ]
        return replace(run, history=History(operations))

    assert stated(as_bank(keys("write", LATE, EARLY)), lost) == IN_MEMORY
    assert not reported(as_bank(keys("write", EARLY, LATE)), lost)


def test_a_counter_of_ids_that_was_only_in_memory():
    calls = [op(n, 1, Call("generate", "k"), at, at + 5) for n, at in enumerate((100, 200, 50_000))]
    run = replace(keys("write", LATE, EARLY), history=History(calls), results=())
    twice = Anomaly("id given twice", "Two clients received the id 1.", (0, 2), 2)
    assert named(run, twice) == (ids.NOT_ON_DISK, None)
    assert not reported(run, replace(twice, operations=(0, 1), culprit=1))


# -- the cause by which suites group runs ----------------------------------------------------------


def cause_of(record: RunRecord, anomaly: Anomaly, *inside: Anomaly) -> str:
    """The root cause of a run with this violation, and with violations in the nodes' traces."""
    result = CheckResult("linearizable", Verdict.INVALID, "", (anomaly,))
    return likely_cause(traced(replace(record, results=(result,)), *inside)).id


def read_at_the_old_leader(*others: Operation) -> tuple[RunRecord, Anomaly]:
    """Returns a run that has only the operations of a stale read at n2, and ``others``."""
    record, stale = reading("n2", 23_345)
    named = [it for it in record.history.operations if it.index in stale.operations]
    operations = sorted([*named, *others], key=lambda item: item.start)
    return replace(record, history=History(operations)), stale


def test_losses_by_partitions_and_by_crashes_have_one_cause() -> None:
    assert cause_of(losing("n2", 23_000, 24_000, 27_000), LOST) == ids.UNREPLICATED
    assert cause_of(losing("n4", 34_990, faults=[KILL]), LOST) == ids.UNREPLICATED
    assert cause_of(keys("add", LATE, EARLY), LOST) == ids.NOT_ON_DISK
    assert cause_of(losing("n2", 1_000, 2_000, faults=[KILL]), LOST) == ""


@pytest.mark.parametrize(
    ("node", "at_ms", "cause"),
    [
        ("n2", 22_500, ids.UNREPLICATED),
        ("n2", 22_010, ids.OLD_LEADER),  # The other nodes may have got it before the partition.
        ("n2", 24_000, ids.OLD_LEADER),
        ("n1", 22_500, ids.OLD_LEADER),
        ("n4", 22_500, ids.OLD_LEADER),
    ],
)
def test_a_stale_read_is_a_symptom_if_the_old_leader_accepted_writes(
    node: str, at_ms: int, cause: str
) -> None:
    write = op(7_000, 1, Call("write", "other", 1), at_ms, at_ms + 2, node=node)
    assert cause_of(*read_at_the_old_leader(write)) == cause


def test_writes_of_a_leader_without_a_majority_are_evidence() -> None:
    write = op(7_000, 1, Call("write", "other", 1), 22_500, 22_502, node="n2")
    record, _ = read_at_the_old_leader(write)
    anomaly = Anomaly("not linearizable", "No order fits.", at_ns=ms(23_000))
    assert stated(record, anomaly)[:2] == (ids.UNREPLICATED, "n2")
    assert "n2" in stated(record, anomaly)[2]


def test_an_earlier_violation_inside_the_nodes_is_the_cause() -> None:
    record, stale = read_at_the_old_leader()
    inside = Anomaly("logs do not match", "n1 and n2 differ.", at_ns=ms(9_000))
    assert cause_of(record, stale, inside) == ids.LOGS_DIVERGE
    assert cause_of(record, stale, replace(inside, kind="the vote changed")) == "the vote changed"
    assert cause_of(record, stale, replace(inside, at_ns=ms(30_000))) == ids.OLD_LEADER
    assert cause_of(record, stale, replace(inside, kind=NO_PRE_VOTE)) == ids.OLD_LEADER


@pytest.mark.parametrize(("at_ms", "found"), [(30_500, True), (33_000, False)])
def test_old_data_soon_after_a_partition(at_ms: int, *, found: bool) -> None:
    record, stale = reading("n1", at_ms)
    assert ("separated n1 from n4" in reported(replace(record, roles=()), stale)) is found


def test_the_wording_of_causes() -> None:
    in_memory = keys("add", LATE, EARLY)
    killed = fault("K1", "kill", 30, 34, "n4", nodes=("n4",))
    alone = RoleSpan("n4", "leader", 0, 0, ms(6e4))
    runs = [
        (losing("n2", 23_000, 24_000, 27_000, 29_000), LOST),
        (losing("n4", 34_800, 34_900, 34_990, faults=[KILL]), LOST),
        (losing("n3", 34_800, 34_900, 35_001, faults=[KILL]), LOST),
        (in_memory, LOST),
        (replace(in_memory, faults=(killed,), roles=(alone,)), LOST),
        reading("n2", 23_345),
        reading("n4", 22_420),
        read_at_a_follower(),
        dirty_read(),
    ]
    golden.check("causes.txt", "".join(f"{reported(*it)}\n" for it in runs))


def test_the_other_leader_is_the_one_during_the_partition() -> None:
    leaders = ("n2", 0, 40_000), ("n4", 23_000, 38_000), ("n5", 39_000, 60_000)
    roles = tuple(RoleSpan(node, "leader", 0, ms(start), ms(end)) for node, start, end in leaders)
    words = reported(replace(losing("n2", 23_000, 24_000, 27_000), roles=roles), LOST)
    assert ("n4" in words, "n5" in words) == (True, False)


def test_a_crash_of_all_nodes_is_named_beside_a_later_loss() -> None:
    """On a busy machine, a node that returns first can lose new writes to a later leader."""
    lost = Anomaly("lost write", "Some are gone for good.", at_ns=ms(6e4))
    run = keys("write", LATE, EARLY | {"late": 50_000})
    assert stated(run, lost) == IN_MEMORY
    assert stated(run, replace(lost, kind="stale read")) == IN_MEMORY
    assert not reported(run, replace(lost, at_ns=ms(2e4)))
    assert not reported(keys("write", LATE | {"old": 500}, EARLY | {"late": 50_000}), lost)
    assert not reported(keys("write", LATE, {"a": 100, "b": 200, "late": 50_000}), lost)


def test_a_race_needs_one_node_overlapping_writes_and_no_fault() -> None:
    def cause(other_ms: int, nodes: tuple[str, ...] = ("n1",), *faults: FaultRecord) -> str:
        run = records.valid()
        assert run.plan
        calls = [
            op(0, 1, Call("write", "a", 1), 100, 110),
            op(1, 2, Call("write", "b", 1), other_ms, other_ms + 10),
            op(2, 1, Call("read", "a"), 50_000, 50_001),
        ]
        plan = replace(run.plan, nodes=nodes)
        run = replace(run, plan=plan, history=History(calls), faults=faults, roles=())
        return likely_cause(run, Anomaly("stale read", "", (0, 2), 2, at_ns=ms(50_001))).id

    assert cause(105) == ids.RACE
    assert ids.RACE not in (cause(200), cause(105, NODES), cause(105, ("n1",), KILL))


def test_a_fault_at_a_call_is_blamed_only_for_the_request_that_it_hit() -> None:
    place = op(0, 1, Call("add", "customer", 123456), 1000, 1100, node="n1")
    lost = Anomaly("broken rule", "It was not charged.", (0,), at_ns=ms(6e4), items=(123456,))

    def hit(at_ms: int, call: str, value: str) -> Hit:
        step = Step("api", call, "kill-after")
        return Hit("n1", ms(at_ms), step, f"n1 was killed after {call}", "kill", (value,))

    def words(*hits: Hit) -> str:
        calls = replace(KILL, took_effect=Proof(True, "", {HITS: freeze(hits)}))
        run = replace(records.valid(), history=History([place]), faults=(calls,))
        return (hit_at_call(run, lost) or ids.Cause()).words

    read = hit(2500, "SELECT", "customer")
    assert not words(read)
    carried = words(hit(1050, "COMMIT", "123456"), read)
    assert "COMMIT" in carried and place.words() in carried and "SELECT" not in carried
    beside = words(hit(1050, "SELECT", "customer"))
    assert f"“{place.words()}” was in progress" in beside and "SELECT" not in beside

"""Tests that one bug is one failure, and that two causes are two failures."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest

from harness.core import findings
from harness.core.findings import COMMITTED_ENTRY_FORGOTTEN as FORGOTTEN
from harness.core.results import causes
from harness.core.results.causes import Cause, CauseTest
from harness.core.results.findings import Finding, guessed
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.store.upgrade.results import was_stored_as
from harness.suite_results.grouping import group
from tests.support.summaries import with_test


def run(symptom: str, cause: str = "", faults: str = "") -> Finding:
    return guessed("shop", Sighting(symptom, cause, faults=tuple(faults.split())))


def searched(symptom: str, cause: str, harm: Harm, faults: str = "crash power") -> Finding:
    found = replace(run(symptom, cause, faults="crash"), id=cause, harm=harm)
    test = CauseTest(faults=tuple(faults.split()))
    return replace(found, likely_cause=Cause(cause, evidence=("Sync it.",), test=test))


def refusal(cause: str, message: str, *syncs: str) -> Finding:
    """A server does not start. ``syncs`` are the tested fix, or those that may be missing."""
    symptom, is_tested = findings.DOES_NOT_START_AGAIN, cause.startswith("a missing sync")
    found = searched(symptom, cause, Harm.NO_SERVICE)
    seen = replace(found.first, words=message, undone_syncs=() if is_tested else syncs)
    test = CauseTest(faults=found.faults, syncs=syncs) if is_tested else None
    return with_test(replace(found, sightings=(seen,)), test)


NO_SYNC = searched("lost write", "a missing sync of log", Harm.LOST)
LOSS, STALE, TWICE = run("lost element"), run("stale read"), run("duplicate element")
DISCARDED = run("lost element", causes.UNREPLICATED)
FOLLOWER = run("stale read", causes.LAGGING_FOLLOWER)
NOT_SYNCED = run("lost write", causes.NOT_ON_DISK)
VAGUE = run("lost element", "perhaps a power loss", faults="crash")
UNSYNCED = run("lost write", causes.NOT_ON_DISK, faults="power snapshot")

FAILURES = {
    "a tested cause replaces the guesses of its faults": [
        [NO_SYNC, UNSYNCED, run("stale read", faults="power")],
        [run("lost write", causes.NOT_ON_DISK, faults="kill")],
    ],
    "damaged files may be refused": [
        [NO_SYNC, run(causes.EXITS, causes.EXITS, faults="power")],
        [run("server crashed", faults="power")],
        [run("lost write", causes.UNREPLICATED, faults="power")],
    ],
    "or be served": [[searched(causes.EXITS, "a missing sync", Harm.NO_SERVICE), UNSYNCED]],
    "but a failed start explains no loss without a sign of files": [
        [searched(findings.DOES_NOT_START_AGAIN, "a crash after a write", Harm.NO_SERVICE)],
        [run("missing at some nodes", faults="partition power")],
    ],
    "each exit message is a failure": [
        [
            refusal("a missing sync of snap", "no snapshot", "sync snap"),
            refusal(causes.EXITS, "no snapshot", "sync lock"),
        ],
        [refusal(causes.EXITS, "an old snapshot", "sync log", "sync snap")],
        [refusal(causes.EXITS, "a short log", "sync log")],
    ],
    "a crash of a search is known by its message too": [
        [refusal("perhaps a kill", "a short log"), refusal(causes.EXITS, "a short log")],
        [refusal("perhaps a kill", "no snapshot")],
    ],
    "an exit after the loss of other files": [
        [with_test(NO_SYNC, CauseTest(faults=NO_SYNC.faults, syncs=("sync log",)))],
        [refusal(causes.EXITS, "no snapshot", "sync snap")],
    ],
    "two tested causes": [[NO_SYNC], [searched("lost write", "a missing sync of b", Harm.LOST)]],
    "a new node explains nothing": [
        [searched(causes.EXITS, "a missing sync of log", Harm.NEW_NODE)],
        [run(causes.EXITS, causes.EXITS, faults="power")],
    ],
    "a race needs no fault": [
        [
            run("lost write", causes.RACE),
            run("stale read", faults="kill"),
            run("lost write", causes.HELD, faults="pause"),
        ],
        [UNSYNCED],
    ],
    "a published bug explains nothing": [
        [run("G2-item", causes.UNPROTECTED_UPSERT)],
        [run("G2-item")],
    ],
    "a power loss explains no run without one": [
        [UNSYNCED, run("lost element", faults="kill power")],
        [STALE, run("stale read", faults="partition")],
    ],
    "a cause needs the fault that all its runs had": [
        [UNSYNCED, run("lost write", causes.NOT_ON_DISK, faults="kill power")],
        [run("lost write", faults="kill")],
    ],
    "different faults": [[run("stale read", faults=fault)] for fault in ("pause", "clock")],
    "a loss explains other symptoms": [[LOSS, STALE, run("lost write"), run("delivered twice")]],
    "some runs show the cause": [[DISCARDED, LOSS, STALE, run("stale read", causes.UNREPLICATED)]],
    "the cause is seen before the loss": [[run("stale read", causes.UNREPLICATED), LOSS]],
    "two causes of one symptom": [[DISCARDED], [run("lost element", causes.NOT_ON_DISK)]],
    "the same symptom is preferred": [[DISCARDED, LOSS], [NOT_SYNCED, run("lost write")]],
    "an old copy loses nothing": [[FOLLOWER, STALE], [LOSS]],
    "old copies explain the old reads of each node, under any fault": [
        [
            run("stale read", causes.LAGGING_FOLLOWER, faults="kill"),
            run("stale read", causes.OLD_LEADER, faults="partition"),
            run("contradictory reads", faults="pause"),
            run("stale read", "perhaps a slow majority"),
        ],
        [run("lost write", causes.UNREPLICATED, faults="partition")],
    ],
    "a loss explains nodes that differ": [[LOSS, run("missing at some nodes")]],
    "a refused write explains no doubled one": [[run("phantom element")], [TWICE]],
    "a crash in another run stands for itself": [[LOSS], [run("server crashed")]],
    "a search without a cause joins other runs": [
        [VAGUE, run("lost write", causes.UNREPLICATED, faults="partition")],
        [run("no service", faults="power")],
    ],
    "different harms": [[LOSS], [TWICE], [run("no service"), run("no progress after the heal")]],
    "findings of plug-ins": [[LOSS], [run("order unpaid")], [run("order shipped twice")]],
    "a weaker level explains anomalies": [[run("G1c"), run("internal"), run("G2"), STALE]],
}


@pytest.mark.parametrize("name", FAILURES)
def test_runs_are_grouped_in_any_order(name: str) -> None:
    expected = {frozenset(it) for it in FAILURES[name]}
    for runs in permutations(found for it in expected for found in it):
        assert {frozenset(it.shown) for it in group(runs)} == expected


@pytest.mark.parametrize(
    ("earlier", "now", "same"),
    [
        ([DISCARDED], [run("stale read", causes.UNREPLICATED)], True),
        ([DISCARDED], [STALE], True),
        ([LOSS], [DISCARDED], True),
        ([STALE], [FOLLOWER], True),
        ([STALE], [LOSS], False),
        ([run(FORGOTTEN, FORGOTTEN)], [run(FORGOTTEN, causes.NOT_ON_DISK)], True),
        ([run(causes.EXITS, causes.EXITS)], [run(causes.EXITS, causes.NOT_ON_DISK)], False),
        ([refusal(causes.EXITS, "a short log")], [refusal(causes.EXITS, "no snapshot")], False),
        ([refusal(causes.EXITS, "a short log")], [refusal("a missing sync", "a short log")], True),
        ([run("G2-item")], [run("lost-update")], False),
        ([run("lost-update")], [run("G2-item")], True),
        ([run("G-single-item-realtime")], [run("G2-item")], False),
        ([DISCARDED, LOSS, STALE], [FOLLOWER], False),
        ([DISCARDED, run("lost write")], [NOT_SYNCED], False),
    ],
)
def test_a_failure_is_recognised_in_a_later_suite(
    earlier: list[Finding], now: list[Finding], same: bool
) -> None:
    (first,), (second,) = group(earlier), group(now)
    kinds, earlier_kinds = ({f"check: {one.symptom}" for one in some} for some in (now, earlier))
    assert (second.continues(first) or was_stored_as(second, kinds, first, earlier_kinds)) is same


def test_the_title_is_the_worst_harm_and_no_guess() -> None:
    assert group([STALE, LOSS])[0].finding.title == "lost data"
    assert group([LOSS, NOT_SYNCED])[0].finding.title == "lost data"
    assert group([run("lost write", "the vote changed")])[0].finding.title == "lost data"


def test_the_crash_of_a_search_is_no_cause_of_other_runs() -> None:
    (failure,) = group([VAGUE, run("lost write", faults="crash partition")])
    assert (failure.cause, failure.finding.title, len(failure.shown)) == ("", "lost data", 2)


def test_the_finding_has_the_tested_cause_and_the_worst_symptom() -> None:
    stale = searched("stale read", "a missing sync of log", Harm.LOST)
    (failure,) = group([UNSYNCED, replace(stale, symptom="lost element")])
    assert (failure.finding.id, failure.finding.cause) == (stale.id, "Sync it.")
    assert failure.finding.is_tested and failure.finding.harm is Harm.LOST


def test_a_server_that_does_not_start_hides_no_outage_of_running_servers():
    exits = run(findings.DOES_NOT_START_AGAIN, causes.EXITS, "partition kill")
    stall = run(findings.NO_PROGRESS_AFTER_THE_HEAL, "", "partition kill")
    assert len(group([exits, stall])) == 2

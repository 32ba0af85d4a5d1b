"""Tests the table of findings. Their ids must never change, because stored results contain them."""

from __future__ import annotations

import pytest

from harness.core.errors import UsageError
from harness.core.findings import KINDS, Severity, ViolationKind, kind_of, register
from harness.core.plugins import PLUGGED
from harness.core.verdict import gravity
from harness.runs.plan import plugins

STORED = """
lost element
lost write
lost addition
lost money
missing at some nodes
phantom element
read of a value never written
read of a failed write
read from the future
vanished element
surplus
read of increments never made
duplicate element
duplicate
delivered twice
wrong balances
total changed
negative balance
id given twice
two holders
two holders of one lock
token given twice
stale read
counter going back
missed element
no progress after the heal
no service
no service at a node
answered alone
acknowledged before a majority had it
a leader without a majority
a leader lacks a committed entry
a committed entry changed
a committed entry was dropped
different states at one index
logs do not match
the term went back
the vote changed
two leaders in one term
two writes in one place
a commit beyond the log
a committed entry forgotten
different voters at one index
final states differ
terms that nobody consented to
the commit index went back
the state went back
does not start again
cas refused although the value matched
cas that succeeded on a value it could not see
contradictory orders
contradictory reads
dequeued out of order
elements out of order
lock given out of turn
lock lost
not a number
order against time
order that differs
reads that disagree
release of a lock that was not held
token went back
transaction without a place in any order
wrong echo
wrong order hint
"""
"""The ids of findings that results of version 0.1 can contain."""


def test_all_ids_of_stored_results_exist() -> None:
    assert {*STORED.split("\n")} - {""} <= KINDS.keys()


def test_lost_data_is_the_most_severe_finding_and_an_unknown_one_the_least() -> None:
    ranks = [gravity(it) for it in ("lost write", "missing at some nodes", "surplus", "stale read")]
    assert ranks == [0, 1, 2, 3]
    assert kind_of("sold twice").severity is Severity.OTHER


class Checker:
    name = "sold-once"
    findings = (ViolationKind("sold twice", Severity.WRONG, "sold a seat twice"),)


class Clashing(Checker):
    findings = (ViolationKind("stale read", Severity.LOST, "lost a seat"),)


def test_a_plug_in_can_add_findings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.core.findings.KINDS", dict(KINDS))
    monkeypatch.setitem(PLUGGED["checkers"], "sold-once", Checker)
    monkeypatch.setattr(plugins, "load", plugins.load.__wrapped__)  # Without its cache.
    for _ in range(2):  # A second run in the same process registers them again.
        plugins.checker("sold-once")
    assert kind_of("sold twice").headline == "sold a seat twice"
    monkeypatch.setitem(PLUGGED["checkers"], "sold-once", Clashing)
    with pytest.raises(UsageError, match="'stale read'"):
        plugins.checker("sold-once")


def test_two_findings_cannot_share_an_id() -> None:
    with pytest.raises(ValueError, match="stale read"):
        register([ViolationKind("stale read")])

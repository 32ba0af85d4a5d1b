"""Tests how one cause is chosen among the results of rules."""

from __future__ import annotations

from harness.checker.causes.choice import Basis, Row, choose
from harness.core.findings import Family
from harness.core.results.causes import UNKNOWN, Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from tests.unit.reports import records


def row(basis: Basis, name: str, sentence: str, **more) -> Row:
    return Row(basis, lambda _record, _anomaly: Cause(name, evidence=(sentence,)), **more)


def chosen(*rows: Row) -> tuple[str, str]:
    cause = choose(records.stale_read(), records.STALE, rows)
    return cause.id, cause.words


def test_the_strongest_basis_wins_and_then_the_first_row() -> None:
    rows = row(Basis.TIMES, "a", "A."), row(Basis.COPIES, "b", "B."), row(Basis.COPIES, "c", "C.")
    assert chosen(*rows) == ("b", "B.")


def test_a_weaker_rule_is_not_evaluated() -> None:
    def slow(_record: RunRecord, _anomaly: Anomaly) -> Cause:
        raise AssertionError

    assert chosen(Row(Basis.TRACES, slow), row(Basis.TESTED, "a", "A.")) == ("a", "A.")


def test_a_hint_adds_sentences_but_no_id() -> None:
    hint = row(Basis.HINT, "hinted", "A fact.")
    assert chosen(hint, row(Basis.TIMES, "a", "A.")) == ("a", "A. A fact.")
    assert chosen(hint) == ("", f"{UNKNOWN} A fact.")


def test_a_result_without_an_id_ends_the_search_only_if_it_is_final() -> None:
    weaker = row(Basis.TIMES, "a", "A.")
    assert chosen(row(Basis.STATED, "", "B."), weaker) == ("a", "A. B.")
    assert chosen(row(Basis.STATED, "", "B.", is_final=True), weaker) == ("", "B.")


def test_a_rule_explains_only_its_families() -> None:
    assert chosen(row(Basis.TIMES, "a", "A.", families=(Family.LOST,))) == ("", "")

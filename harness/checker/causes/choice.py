"""Chooses one cause among the results of rules. A rule never sees the result of another one."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import cache

from harness.checker.causes.copies import was_on_majority
from harness.checker.causes.transactions import in_single_steps
from harness.core.findings import Family, family_of
from harness.core.results.causes import UNKNOWN, Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, Verdict


class Basis(IntEnum):
    """The evidence of a rule. The higher number wins."""

    HINT = 0
    """Adds sentences, but never an id."""
    TIMES = 1
    """The times of calls, faults and elections."""
    COPIES = 2
    """The numbers of a write's copies, calls and answers."""
    TRACES = 3
    STATED = 4
    """The server, its documentation or its files state the cause."""
    TESTED = 5


@dataclass(frozen=True, slots=True)
class Row:
    """A rule, and when it applies.

    Attributes:
        rule: returns None if it has no evidence. A cause without an id only adds its sentences.
        families: those that the rule can explain. Empty if the rule decides this itself.
        refuted_by: the check of traces whose pass refutes the rule.
        blames_early_answer: whether the rule says that a write was not on the disks of a majority.
            The copies can refute this.
        reads_keys: whether the rule must know which calls have read and written a key. It then
            gets the single steps of transactions, and explains no rule of an application.
        is_final: whether weaker rules stay silent even if the result has no id.
    """

    basis: Basis
    rule: Callable[[RunRecord, Anomaly], Cause | None]
    families: Collection[str] = ()
    refuted_by: str = ""
    reads_keys: bool = False
    is_final: bool = False
    blames_early_answer: bool = False

    def fits(self, record: RunRecord, anomaly: Anomaly) -> bool:
        """Whether the rule may explain an anomaly."""
        family = family_of(anomaly.kind)
        if self.reads_keys and family == Family.APPLICATION:
            return False
        results = record.results if record.traces else ()
        passed = {result.checker for result in results if result.word == Verdict.VALID.value}
        explains_family = not self.families or family in self.families
        return explains_family and self.refuted_by not in passed


def choose(record: RunRecord, anomaly: Anomaly, rows: Iterable[Row]) -> Cause:
    """The strongest cause, with the hints. Within one basis, the order of the rows decides.

    Weaker rules are not evaluated once there is a cause, because traces are slow to read.
    """
    record = replace(record, faults=record.ordinary_faults)
    single_steps = cache(lambda: in_single_steps(record, anomaly))

    def result_of(row: Row) -> Cause | None:
        cause = row.rule(*single_steps()) if row.reads_keys else row.rule(record, anomaly)
        is_refuted = cause and row.blames_early_answer and was_on_majority(record, anomaly)
        return None if is_refuted else cause

    fitting = [row for row in rows if row.fits(record, anomaly)]
    rules = [row for row in fitting if row.basis is not Basis.HINT]
    found: list[Cause] = []
    for row in sorted(rules, key=lambda row: -row.basis):
        if (cause := result_of(row)) is None:
            continue
        if cause.id:
            found.insert(0, cause)
        else:
            found.append(cause)
        if cause.id or row.is_final:
            break
    hints = filter(None, (result_of(row) for row in fitting if row.basis is Basis.HINT))
    hint_sentences = [sentence for hint in hints for sentence in hint.evidence]
    if hint_sentences and not found:
        hint_sentences[0] = f"{UNKNOWN} {hint_sentences[0]}"
        return Cause(evidence=tuple(dict.fromkeys(hint_sentences)), is_unknown=True)
    evidence = [sentence for cause in found for sentence in cause.evidence] + hint_sentences
    return replace(found[0] if found else Cause(), evidence=tuple(dict.fromkeys(evidence)))

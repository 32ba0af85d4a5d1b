"""Turns an analysis into the result of the check for one promised level."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from harness.checker.anomalies.results import counted
from harness.checker.search.limits import Budget
from harness.checker.transactions.analysis import Analysis
from harness.checker.transactions.explain import Proof, only_named
from harness.checker.transactions.isolation import Isolation
from harness.checker.transactions.levels import Level, levels_for
from harness.checker.transactions.minimize import Shrinker
from harness.checker.transactions.summary import count_words, counts_for, kept_words
from harness.columns.selections import of_form
from harness.core.isolation import READ_COMMITTED, level_words
from harness.core.operations import History, Outcome
from harness.core.protocols import Limits
from harness.core.results.extras import Extras
from harness.core.transactions import LIST_APPEND, TXN
from harness.core.values import Value
from harness.core.verdict import Anomaly, Strength, Verdict

SHRINK_S = 3.0
"""The most time to shrink one violation, in seconds."""
_LONG_PROOF = 10
"""With more transactions and an assumed order, a proof is shrunk for the promised level. The order
of the calls may then replace long paths."""


def result_of(
    analysis: Analysis, promise: str, history: History, asked: str, limits: Limits
) -> Isolation:
    """The result has one shrunk anomaly for each kind of violation that breaks the promise."""
    began = time.perf_counter()
    levels = levels_for(promise, sessions_only=history.sessions_only)
    levels = {name: it for name, it in levels.items() if name in analysis.levels}
    committed = len(
        of_form(history.operations, lambda it: it.call.f == TXN and it.outcome is Outcome.OK)
    )
    if analysis.unambiguous is not None:
        history = replace(history, operations=analysis.unambiguous)
    breaking, others = counts_for(analysis, promise), counts_for(analysis, None)
    extras = Extras(limits, len(history))
    explained = {
        name: _anomaly(analysis, name, promise if breaking else None, history, levels, extras)
        for name in [*breaking] or [*others][:1]
    }
    anomalies = tuple(explained.values())
    for name, anomaly in explained.items():
        if anomaly.kind != name:  # Shrinking can change the name if an order of writes is assumed.
            for counts in filter(None, (breaking, others)):
                counts -= Counter([name])
                counts[anomaly.kind] += 1
    parts = [f"asked for {level_words(asked)}"] if asked else []
    parts += [f"held to {level_words(promise)}"] if asked != promise else []
    parts += [kept := kept_words(analysis, levels)]
    verdict = Verdict.INVALID if breaking else analysis.levels[promise]
    if breaking:
        parts.append(count_words(analysis, breaking))
    elif others:
        parts.append(f"{count_words(analysis, others)}, which {level_words(promise)} allows")
    elif not analysis.reads_of_writes and analysis.unambiguous is None:
        parts.append("but no read returned a write of another transaction")
    elif verdict is Verdict.VALID:
        parts[-1] += f" in {counted(committed, 'committed transaction')}"
    figures: dict[str, Value] = {
        "transactions": len(history),
        "unordered_keys": analysis.unordered_keys,
        "left_out": analysis.left_out,
        "reads_of_writes": analysis.reads_of_writes,
        **({"asked": asked} if asked else {}),
        **({"found": count_words(analysis, breaking)} if breaking else {}),
        **others,
        **extras.figures(),
        "violations": breaking.total(),
        "explain_ms": round((time.perf_counter() - began) * 1e3, 3),
    }
    return Isolation(
        promise,
        verdict,
        "; ".join(parts),
        anomalies if breaking else (),
        figures,
        "the search for an order of writes" if verdict is Verdict.UNKNOWN else None,
        Strength(analysis.levels, kept, None if breaking else next(iter(anomalies), None)),
        analysis.orders,
    )


def _anomaly(
    analysis: Analysis,
    name: str,
    breaking: str | None,
    history: History,
    levels: Mapping[str, Level],
    extras: Extras,
) -> Anomaly:
    """Explains the first violation of a name that breaks a level. It is the shortest."""
    named = (it for it in analysis.violations if it.name == name)
    violation = next(it for it in named if breaking is None or it.breaks(breaking))
    broken = (level for it, level in levels.items() if it in violation.levels)
    if breaking is not None:  # A smaller proof for an unrelated level may keep the promise.
        broken = (level for level in broken if levels[breaking].implies(level))
    budget = Budget(extras.limits.at_most(SHRINK_S))
    level = next(broken, levels[READ_COMMITTED])
    if breaking is not None and violation.assumed and len(violation.operations) > _LONG_PROOF:
        level = levels[breaking]

    def proven() -> Anomaly:
        shrunk = Shrinker(violation, history, analysis.model, level, budget).shrunk()
        return Proof(*shrunk, lists=analysis.model == LIST_APPEND).anomaly()

    return extras.attempt(f"proof of {name}", proven, None) or only_named(violation)

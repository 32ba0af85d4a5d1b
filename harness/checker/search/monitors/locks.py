"""Orders the history of a lock by its fencing tokens, which give the order of the holders.

Each acquire and each release is a stage (:mod:`~harness.checker.search.monitors.stages`), and the
refused acquires lie between them. The monitor only finds legal orders. It leaves violations to the
search, and also histories that need an unanswered acquire or have a refused release.
"""

from __future__ import annotations

from harness.checker.search.monitors.prefixes import Prefix, Prefixes
from harness.checker.search.monitors.stages import in_stages
from harness.checker.search.timeline import Decide, Timeline
from harness.columns.arrays import Numbers, are_distinct, place_in, sorted_places
from harness.columns.codes import is_integer
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.core.operations import Outcome


def fenced(history: Timeline) -> Decide | None:
    """The monitor for a lock with tokens. None unless these lead to a legal order."""
    prefixes = Prefixes(history)
    order = _order(prefixes.rows, prefixes.before(history.length))
    if order is None:
        return None

    def decide(last: int) -> Numbers:
        returned = np.flatnonzero(history.ends[order] < last)
        return order[: returned.max(initial=-1) + 1]

    return decide


def _order(rows: Rows, prefix: Prefix) -> Numbers | None:
    is_acquire = rows.labelled(lambda label: label.f == "acquire")
    is_refused = rows.labelled(lambda label: label.outcome is Outcome.FAIL)
    is_needed = prefix.ends < prefix.never
    granted = np.flatnonzero(is_acquire & is_needed & ~is_refused)
    granted = granted[sorted_places(rows.column("result")[granted])]
    tokens = rows.column("result")[granted]
    if not (len(tokens) and is_integer(tokens).all() and are_distinct(tokens)):
        return None
    releases = np.flatnonzero(~is_acquire & ~is_refused)
    releases = releases[sorted_places(prefix.ends[releases])]
    own = place_in(rows.column("written")[releases], tokens)
    if (own[:-1] < 0).any():
        return None
    releases = releases[own[own >= 0]]
    refused = np.flatnonzero(is_acquire & is_refused)
    # Each holder keeps the lock as long as it can, so that most refusals find it held.
    handed_on = releases[: len(granted) - 1]
    taken = np.maximum.accumulate(np.maximum(prefix.calls[handed_on], prefix.calls[granted[1:]]))
    freed = np.maximum.accumulate(np.minimum(prefix.ends[handed_on], taken))
    stages = np.full(len(rows), -1)
    stages[granted] = 3 * np.arange(len(granted))
    stages[refused] = 3 * freed.searchsorted(prefix.calls[refused]) + 1
    stages[releases] = 3 * np.arange(len(releases)) + 2
    if (is_needed & (stages < 0)).any():
        return None
    is_needed[releases] = True
    order, late = in_stages(prefix, stages.clip(0), is_needed)
    return None if len(late) else order

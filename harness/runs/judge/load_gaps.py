"""What the load of a run on real nodes has left out: kinds of call, and most of its rate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import filterfalse
from statistics import median

from harness.analysis.crash_log import quoted
from harness.analysis.kinds import Kind, kinds
from harness.analysis.service import name_of
from harness.columns.selections import called_within, of_form, samples
from harness.core.operations import Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.wording import counted

LEAST_UNANSWERED = 10
"""With this number of calls without a fault and without an answer, a kind is more than rare."""
LOW_SHARE = 0.5
LEAST_CALM_NS = SECOND


def _is_real_load(record: RunRecord) -> bool:
    plan = record.plan
    return bool(plan and not (plan.simulated or plan.script or plan.searches_crashes))


def _worked(record: RunRecord) -> set[str]:
    forms = samples(record.history.operations)
    return {name_of(done.call) for done in forms if done.outcome is Outcome.OK}


def _never_worked(record: RunRecord) -> list[Kind]:
    """The kinds of call without any success. Empty if no call at all has succeeded."""
    if not _is_real_load(record):
        return []
    worked = _worked(record)
    others = of_form(record.history.operations, lambda done: name_of(done.call) not in worked)
    return kinds(others, record.faults) if worked else []


def _failures(kind: Kind) -> str:
    errors = Counter(call.error or "no answer" for call in kind.calm or kind.calls)
    ((error, count),) = errors.most_common(1)
    line = quoted(error.partition("\n")[0])
    return f"no {kind.name} succeeded ({count:,} × “{line}”)"


def _is_unanswered(kind: Kind) -> bool:
    """Whether a kind's calls mostly got no answer, even without a fault.

    Refusals do not count, because they may mean that the system does not support the call.
    """
    unanswered = sum(call.outcome is Outcome.INFO for call in kind.calm)
    return unanswered >= max(LEAST_UNANSWERED, len(kind.calm) / 2)


def kinds_of_call(record: RunRecord) -> dict[str, str]:
    """Each kind with a clause about its errors, which is empty if the kind has worked."""
    failures = {kind.name: _failures(kind) for kind in _never_worked(record)}
    return dict.fromkeys(sorted(_worked(record)), "") | failures


def unchecked_kinds(record: RunRecord) -> Iterator[str]:
    """A sentence for each kind of call that has never worked, but is refused or rare."""
    for kind in filterfalse(_is_unanswered, _never_worked(record)):
        yield f"Not checked: {_failures(kind)}."


def unanswered_kinds(record: RunRecord) -> Iterator[str]:
    """For each other kind that has never worked, a reason why the run has tested too little."""
    for kind in filter(_is_unanswered, _never_worked(record)):
        yield (
            f"{_failures(kind)}. If the system does not support this call, let the client refuse "
            "it with harness.Failed"
        )


def low_rate(record: RunRecord) -> Iterator[str]:
    """A sentence if the load was far below ``--rate``, although no fault held the clients up."""
    if not (record.plan and _is_real_load(record) and record.plan.spec.rate):
        return
    spec = record.plan.spec
    load = of_form(record.history.operations, lambda done: not done.final)
    if not load:
        return
    until_ns = load[-1].start
    if not (record.noticed and record.noticed.stopped):
        until_ns = max(until_ns, min(record.duration_ns, round(spec.time_limit_s * SECOND)))
    periods = [*_calm_periods(record, until_ns)]
    calm_ns = sum(until - since for since, until in periods)
    if calm_ns < LEAST_CALM_NS:
        return
    calm = called_within(load, periods)
    rate = max(len(calm) / calm_ns, len(load) / until_ns) * SECOND
    if rate >= LOW_SHARE * spec.rate:
        return
    words = (
        f"The load stayed far below --rate {spec.rate:g}: {counted(spec.concurrency, 'client')} "
        f"(--concurrency) made only {rate:,.{0 if rate >= 10 else 1}f} calls per second"
    )
    latencies_ns: dict[str, list[int]] = {}
    for done in calm:
        if done.outcome is Outcome.OK and done.end is not None:
            latencies_ns.setdefault(name_of(done.call), []).append(done.end - done.start)
    if latencies_ns:
        slowest = max(latencies_ns, key=lambda name: median(latencies_ns[name]))
        words += f". A typical {slowest} took {show_ms(round(median(latencies_ns[slowest])))}"
    yield f"{words}."


def _calm_periods(record: RunRecord, until_ns: int) -> Iterator[tuple[int, int]]:
    """Yields the start and the end of each period without a fault, up to ``until_ns``."""
    since_ns = 0
    for fault in sorted(record.faults, key=lambda fault: fault.asked_ns):
        if since_ns < min(fault.asked_ns, until_ns):
            yield since_ns, min(fault.asked_ns, until_ns)
        since_ns = max(since_ns, fault.ended_ns or until_ns)
    if since_ns < until_ns:
        yield since_ns, until_ns

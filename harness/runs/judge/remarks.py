"""What a verdict mentions although it need not be a violation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.core import findings
from harness.core.last_words import panics
from harness.core.quorum_watch import watch_words
from harness.core.replicas import difference_words, final_differences
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import REMARK, CheckResult, gravest
from harness.runs.judge.lost_files import lost_files

MOST_PANICS = 10


def remarks(record: RunRecord, results: Sequence[CheckResult]) -> tuple[str, ...]:
    """Sentences about lost files, the longest outage, replicas that differ, and panics."""
    found = lost_files(record, worst[1]) if (worst := gravest(results)) else []
    found += [str(it.figures.get(REMARK, "")) for it in results]
    anomalies = [it for result in results for it in result.anomalies]
    if all(it.kind not in (findings.DIVERGED, findings.MISSING) for it in anomalies):
        found.append(difference_words(final_differences(record.history.operations, SECOND)))
    logged = [*_panics(record)]
    if len(logged) > MOST_PANICS:
        logged[MOST_PANICS:] = [f"The logs have {len(logged) - MOST_PANICS:,} more such lines."]
    watched = watch_words(record.faults, broken=bool(anomalies))
    return tuple(dict.fromkeys(filter(None, (*watched, *found, *logged))))


def _panics(record: RunRecord) -> Iterator[str]:
    from harness.store.layout import LOG, NODES  # Checking a file does not need the store.

    for node in record.logs:
        for line, count in panics(record.folder / NODES / node / LOG).items():
            yield f"{node} logged “{line}”{f' ({count:,} times)' if count > 1 else ''}."

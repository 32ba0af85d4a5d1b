"""Measures for how many seeded bugs ``harness explain`` finds the known trigger.

    python track-record/count_explained.py
    python track-record/count_explained.py --test-count 50 --out runs/explained 5 19

The numbers select bugs. The triggers are in ``seeded/known_triggers.py``.
"""

from __future__ import annotations

import argparse
import os
from collections import Counter
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.plan import RunSpec
from harness.core.results.explanation import NARROW_NS
from harness.core.run import RunRecord
from harness.debug.explain.inquiry import MOMENTS, Inquiry, store
from harness.debug.shrink.shrink import first_violation
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.series.seeded_bugs import MIXES, cells
from harness.target.bugs import BUGS
from seeded.known_triggers import NO_FAULT, TRIGGERS, Case

FIRST_SEEDS = {
    "swarm": {1: 2, 2: 1, 6: 2, 7: 2, 8: 2, 10: 2, 11: 2, 15: 2, 16: 1, 20: 1, 23: 4, 25: 9}
    | {31: 8, 33: 2},
    "falls": {3: 3},
    "leaders": {4: 1, 9: 3, 13: 1, 14: 2, 24: 4},
    "disks": {5: 1, 21: 1, 22: 1, 26: 1, 27: 1, 28: 2, 29: 7},
    "messages": {12: 1, 19: 19, 30: 1},
    "members": {17: 22, 18: 1},
    "duplicate": {32: 1},
}
"""The mix of each bug, and the first seed that finds it."""

SEEDS = 120
LIGHT_SEEDS, LIGHT_RATE = 30, 50
"""Among the first seeds, those with at most this rate of calls are tried first, to save time."""


def failing_run(number: int, out: Path) -> RunRecord | None:
    name = BUGS[number - 1].name
    mix, known = next((mix, it[number]) for mix, it in FIRST_SEEDS.items() if number in it)
    base = RunSpec(runtime="sim", seed=1, time_limit_s=8.0)
    if mix in MIXES:
        specs = [*cells(base, [name], [(mix, MIXES[mix])], (), SEEDS)][-1].specs
    else:
        base = replace(base, bugs=(name,), nemeses=(mix,), workload="append")
        specs = tuple(replace(base, options=("sessions=no",), seed=1 + it) for it in range(SEEDS))
    light = [it for it in specs[:LIGHT_SEEDS] if 0 < it.rate <= LIGHT_RATE]
    others = [it for it in specs[known - 1 :] if it.rate and it not in light]
    for spec in (*light, *others):
        record = run_quietly(prepare(spec), out)
        if record.interrupted:
            raise KeyboardInterrupt
        if first_violation(record):
            return record
    return None


def score(number: int, out: Path, moments: int, count: int) -> str:
    """Explains a run with this bug, prints the result, and returns the kind of the match."""
    name, began_s = BUGS[number - 1].name, sum(os.times()[:4])
    record = failing_run(number, out)
    if record is None or record.plan is None:
        print(f"{number:2} {name}: NO MATCH, because no run failed", flush=True)
        return "none"
    inquiry = Inquiry.of(record, moments=moments, count=count)
    inquiry.search.fills_gaps = False
    explanation = inquiry.explain()
    if inquiry.interrupted or explanation is None:
        raise KeyboardInterrupt
    store(record, explanation)
    case = Case(record, inquiry.timeline.anomaly, explanation)
    matched = next((it for it in TRIGGERS[name] if it.matches(case)), None)
    widths_ms = [(it.after.at_ns - it.before.at_ns) / 1e6 for it in explanation.jumps]
    print(
        f"{number:2} {name}: {f'MATCH, {matched.words}' if matched else 'NO MATCH'}\n"
        f"   seed {record.plan.spec.seed}, {explanation.kind}, "
        f"{sum(os.times()[:4]) - began_s:.0f} CPU seconds\n"
        f"   trigger: {', or '.join(it.words for it in TRIGGERS[name])}\n"
        f"   width:   {f'{widths_ms[0]:.3f} ms' if widths_ms else 'no jump'}\n"
        f"   {explanation.sentence}",
        flush=True,
    )
    if matched is None or matched is NO_FAULT:
        return "none" if matched is None else "no fault"
    # A long period contains many events, so it may match by accident.
    return "narrow" if widths_ms[0] <= NARROW_NS / 1e6 else "wide"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", type=int, default=range(1, len(TRIGGERS) + 1))
    parser.add_argument("--moments", type=int, default=MOMENTS)
    parser.add_argument("--test-count", type=int, default=12)
    parser.add_argument("--out", help="Keep the runs in this folder.")
    given = parser.parse_args()
    with TemporaryDirectory() as scratch:
        out = Path(given.out or scratch)
        kinds = Counter(
            score(it, out / str(it), given.moments, given.test_count) for it in given.bugs
        )
    print(
        f"{kinds.total() - kinds['none']} of {kinds.total()} match: {kinds['narrow']} with a "
        f"narrow jump, {kinds['wide']} with a wide jump, and {kinds['no fault']} need no fault."
    )


if __name__ == "__main__":
    main()

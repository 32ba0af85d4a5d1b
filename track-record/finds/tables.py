"""Prints the finds per processor hour of both sides."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import isnan

from finds.judge import FIND
from finds.ratio import Rate, ratio_of, total
from finds.suites import Count, Pair

HOUR_S = 3600
ALL = "all"

Rows = Mapping[str, Sequence[tuple[Rate, Rate]]]


def _rate(count: Count, episode: str | None) -> Rate:
    finds = sum(episode in (None, find.episode) for find in count.finds)
    return Rate(finds, count.processor_s / HOUR_S)


def _rates(pairs: Sequence[Pair], episode: str | None = None) -> list[tuple[Rate, Rate]]:
    """With an episode, only its finds count, but still the time of the whole suite."""
    return [(_rate(pair.counts[0], episode), _rate(pair.counts[1], episode)) for pair in pairs]


def _table(heading: str, rows: Rows) -> Iterator[str]:
    width = max(map(len, (heading, *rows)))
    yield ""
    yield f"{heading:{width}} {'A per hour':>18} {'B per hour':>18}   B / A (95 % interval)"
    for name, rates in rows.items():
        sides = map(total, zip(*rates, strict=True))
        cells = (f"{side.finds / side.hours:,.1f} ({side.finds})".rjust(18) for side in sides)
        ratio = ratio_of(rates)
        words = f"{ratio.value:.2f} ({ratio.low:.2f} to {ratio.high:.2f})"
        yield f"{name:{width}} {' '.join(cells)}   {'no find' if isnan(ratio.value) else words}"


def _by_episode(pairs: Sequence[Pair]) -> Rows:
    finds = (find for pair in pairs for count in pair.counts for find in count.finds)
    episodes = Counter(find.episode for find in finds)
    return {episode: _rates(pairs, episode) for episode, _ in episodes.most_common()}


def _summary(pairs: Sequence[Pair], side: int) -> str:
    counts = [pair.counts[side] for pair in pairs]
    defects = {(pair.set_name, pair.defect) for pair in pairs}
    found = {(pair.set_name, pair.defect) for pair in pairs if pair.counts[side].finds}
    reasons = Counter(run.outcome for one in counts for run in one.failed if run.outcome != FIND)
    uncounted = ", ".join(f"{runs} ({reason})" for reason, runs in reasons.items())
    return (
        f"{'AB'[side]} found {len(found)} of {len(defects)} defects in "
        f"{sum(count.runs for count in counts)} runs and "
        f"{sum(count.processor_s for count in counts):.0f} processor seconds. "
        f"Failed runs that do not count: {uncounted or 'none'}."
    )


def lines(pairs: Sequence[Pair]) -> Iterator[str]:
    """The tables by defect, by episode and by set. The numbers of finds are in brackets."""
    sets: dict[str, list[Pair]] = {}
    defects: dict[str, list[Pair]] = {}
    for pair in pairs:
        sets.setdefault(pair.set_name, []).append(pair)
        defects.setdefault(f"{pair.set_name}/{pair.defect}", []).append(pair)
    if len(sets) > 1:
        sets[ALL] = [*pairs]
    yield from _table("defect", {name: _rates(own) for name, own in defects.items()})
    for name, own in sets.items():
        if episodes := _by_episode(own):
            yield from _table(f"episode ({name})", episodes)
    yield from _table("set", {name: _rates(own) for name, own in sets.items()})
    yield ""
    yield _summary(pairs, 0)
    yield _summary(pairs, 1)

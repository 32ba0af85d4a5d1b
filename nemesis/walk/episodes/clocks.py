"""Draws the episode with wrong clocks."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.nemesis.clock import OFFSETS_MS, PERIODS_MS, RATES
from harness.nemesis.selectors import majority
from harness.nemesis.walk.episodes import chances
from harness.nemesis.walk.episodes.dealer import Dealer
from harness.nemesis.walk.steps import Ending, Skew, Step


@dataclass(slots=True)
class Clocks:
    dealer: Dealer

    def skew(self) -> Iterator[Step]:
        """The followers hold an election with wrong clocks, while the leader's clock goes back.

        That clock jumps only after the cut, because a renewed lease would have the right length.
        """
        dealer, walker = self.dealer, self.dealer.walker
        leader = walker.writer
        fast, jumping, *rest = dealer.rng.sample(walker.others(leader), len(walker.order) - 1)
        yield Skew(nodes=dealer.at(fast), rate=dealer.deal(rate for rate in RATES if rate > 1))
        ahead_ms = self._offset_ms(chances.AHEAD)
        if dealer.draws(chances.COIN):
            yield Skew(nodes=dealer.at(jumping), offset_ms=ahead_ms)
        else:
            period_ms = dealer.rng.randint(*PERIODS_MS)
            yield Skew(nodes=dealer.at(jumping), strobe_ms=ahead_ms, period_ms=period_ms)
        hop = dealer.hop([fast, jumping, *rest][: majority(len(walker.order))])
        yield hop.but(ending=Ending("opening"))
        yield Skew(nodes=dealer.at(leader), offset_ms=-self._offset_ms(chances.BEHIND))
        yield hop

    def _offset_ms(self, failovers: tuple[float, float]) -> int:
        least_ms, most_ms = OFFSETS_MS
        return min(max(least_ms, self.dealer.time_ms(failovers)), most_ms)

"""How much time the runs of a slow server need, counted in its starts."""

from __future__ import annotations

from typing import NamedTuple

from harness.core.modes import Mode

SLOW_S = 3.0
"""From this length on, the starts of the servers decide how long a run takes."""
VERY_SLOW_S = 10.0
"""Such servers get their first verdict alone, because the starts of other runs would delay it."""
OF_A_SEARCH = 7
"""After its first start, ``crash:copies`` restarts all nodes. It then tries a loss and up to two
repairs, each with a majority first and the other nodes later."""
OF_A_WALK = 8
"""A walk starts the nodes, takes each away twice, and cuts the power of all."""
FEWEST_OF_A_WALK = 4
"""A walk that the budget ends earlier has too few steps for a verdict."""
SEARCH_SHARE, LONE_SEARCH_SHARE = 2 / 3, 1 / 4
"""The part of a budget that ``crash:copies`` may take. It has no result until its end. The second
is for very slow servers, on which no walk takes place meanwhile."""


def ignores_time_limit(mode: Mode) -> bool:
    """Whether a run lasts until it has made all its restarts."""
    return mode.restores_disks and not mode.tries_many_states


class Start(NamedTuple):
    """The time until all servers of a new cluster served."""

    nodes: int
    seconds: float

    @property
    def is_slow(self) -> bool:
        return self.seconds >= SLOW_S

    @property
    def search_share(self) -> float:
        return LONE_SEARCH_SHARE if self.seconds >= VERY_SLOW_S else SEARCH_SHARE

    def further_s(self, mode: Mode) -> float:
        """The time for the restarts without which a run in this mode gets no verdict.

        Other runs need none, because their recovery may outlast the budget.
        """
        if not self.is_slow:
            return 0.0
        if mode.restores_disks:
            return OF_A_SEARCH * self.seconds
        return (FEWEST_OF_A_WALK - 1) * self.seconds if mode.chooses_steps else 0.0

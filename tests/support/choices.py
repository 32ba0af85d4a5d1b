"""Plays suites with made-up results, without making a run."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import count, islice
from math import inf
from typing import Any

from harness.core.checklist import ALL_LOSE_POWER, FAILOVER, FORMER_LEADER, HOP, RETURN, ROWS
from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.series.choice.explorer import Explorer
from harness.suite_results.turns import Turn

Result = Callable[[RunSpec], dict[str, Any]]
"""Gives the fields of a :class:`Turn` in which a run differs from one that passed."""


def usual_rows(spec: RunSpec) -> dict[str, int]:
    """What a run adds to the checklist if all goes well."""
    names = {("crash:copies",): [ALL_LOSE_POWER], ("walk",): [*ROWS]}.get(spec.nemeses, [])
    if mode_of(spec).chooses_steps:
        names += FAILOVER, RETURN, HOP, FORMER_LEADER
    return dict.fromkeys(names, 1)


def turns(
    explorer: Explorer, result: Result = lambda _: {}, budget_s: float = inf, overhead_s: float = 0
) -> Iterator[Turn]:
    """Yields the runs that a suite makes one after the other, until the budget has no room."""
    for seed in count(1):
        if not (choice := explorer.choose(budget_s)):
            return
        spec = replace(choice.combination.spec, seed=seed)
        passed = Turn(
            choice.group,
            choice.scenario,
            spec,
            ExitCode.VALID,
            operations=9,
            reached=usual_rows(spec),
        )
        turn = replace(passed, **{"wall_s": spec.time_limit_s + overhead_s, **result(spec)})
        explorer.begin(choice.group, spec)
        explorer.learn(turn)
        budget_s -= turn.wall_s
        yield turn


def specs_of(explorer: Explorer, number: int, result: Result = lambda _: {}) -> list[RunSpec]:
    """The options of the next runs."""
    return [turn.spec for turn in islice(turns(explorer, result), number)]


def teach(explorer: Explorer, code: ExitCode, **fields: Any) -> bool:
    """Tells the result of a run with the usual options. Returns whether its choice fits."""
    turn = replace(Turn("", "", explorer.usual.spec, code), **fields)
    explorer.begin(turn.group, turn.spec)
    return explorer.learn(turn)

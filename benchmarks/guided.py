"""Compares ``--guided`` with ``--swarm``: processor seconds until a seeded bug is found.

    python -m benchmarks.guided 13:leaders 17:members 19:messages

Each trial is one search with ``--time-limit 8``, its own seeds, and the nemeses of the bug's mix
(``harness zoo``). It ends at the first violation, or when its budget is used. The time includes
everything that the search does.
"""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from itertools import product
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import click

from harness.core.plan import RunSpec
from harness.core.util.processors import cores
from harness.core.verdict import ExitCode
from harness.runs.plan.prepare import prepare
from harness.series.choice.seeds import Draws, runs_of
from harness.series.job import Job
from harness.series.seeded_bugs import MIXES

METHODS = {"swarm": Draws.FAULTS, "guided": Draws.SMALL_RUNS}
SEEDS_APART = 100_000


def search(subject: str, method: str, seed: int, budget_s: float) -> float:
    """The processor seconds until the first violation. Infinite if the budget was too small."""
    bug, _, mix = subject.partition(":")
    nemeses = MIXES[mix or "swarm"].nemeses
    spec = RunSpec(runtime="sim", nemeses=nemeses, time_limit_s=8, bugs=(bug,), seed=seed)
    first = prepare(spec)
    specs = runs_of(first.plan.spec, first.system, METHODS[method])
    began = time.process_time()
    with TemporaryDirectory(prefix="harness-") as scratch:
        job = Job(Path(scratch))
        for one in specs:
            run = job(one)
            if run.interrupted:
                raise KeyboardInterrupt
            if (took_s := time.process_time() - began) > budget_s:
                break
            if run.exit_code is ExitCode.VIOLATION:
                return took_s
    return math.inf


def interval(times: Sequence[float]) -> tuple[float, float]:
    """The 95 % confidence interval of the median, from the binomial distribution."""
    ordered, n = sorted(times), len(times)
    tails = (sum(math.comb(n, it) for it in range(k + 1)) / 2**n for k in range(n))
    outside = sum(it <= 0.025 for it in tails)
    return (ordered[outside - 1], ordered[-outside]) if outside else (0, math.inf)


def cell(times: Sequence[float], budget_s: float) -> str:
    """The median, its interval, and the number of trials that found the bug."""
    middle, low, high = (
        f"{it:.1f}" if it < math.inf else f">{budget_s:g}"
        for it in (median(times), *interval(times))
    )
    return f"{middle} s ({low}–{high}), {sum(it < math.inf for it in times)}/{len(times)}"


@click.command(help=__doc__)
@click.argument("bugs", nargs=-1, required=True)
@click.option("--trials", default=20, help="The number of searches for each bug and method.")
@click.option("--budget", "budget_s", default=30.0, help="Processor seconds for each search.")
@click.option("--seed", default=1, help="The first seed of the first trial.")
@click.option("--method", "methods", multiple=True, type=click.Choice(METHODS), default=[*METHODS])
def main(
    bugs: tuple[str, ...], trials: int, budget_s: float, seed: int, methods: tuple[str, ...]
) -> None:
    seeds = [seed + SEEDS_APART * number for number in range(trials)]
    ratios = []
    click.echo(f"| bug | {' | '.join(methods)} | {methods[0]} / {methods[-1]} |")
    with ProcessPoolExecutor(cores()) as pool:
        # The methods take turns, so that a change of the machine's speed affects all of them.
        searches = {key: pool.submit(search, key[0], key[2], key[1], budget_s)
                    for key in product(bugs, seeds, methods)}  # fmt: skip
        for bug in bugs:
            times = [[searches[bug, it, method].result() for it in seeds] for method in methods]
            # A median beyond the budget counts against the last method.
            ratios.append(min(median(times[0]), budget_s) / median(times[-1]))
            least = ">" if median(times[0]) == math.inf else ""
            ratio = f"{least}{ratios[-1]:.2f}" if ratios[-1] else "unknown"
            cells = " | ".join(cell(it, budget_s) for it in times)
            click.echo(f"| {bug} | {cells} | {ratio} |")
    click.echo(f"median over the bugs: {median(ratios):.1f}")


if __name__ == "__main__":
    main()

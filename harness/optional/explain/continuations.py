"""Repeats a simulated run up to a moment, and continues it with other random choices.

A worker process repeats the run once. At the moment, it forks one child after the other. Each child
finishes the run and checks it.

From the moment on:

- All random choices differ: the delay and the fate of messages, election time-outs, the duration of
  syncs, what a power loss keeps, and the clients' calls and their times. A shrunk run keeps the
  calls of its script.
- Faults that have begun end as planned, and no new fault begins.
- The load and all faults end at the latest one second after the time of the original violation, or
  three election time-outs if that is longer. Final reads follow, unless the check reads only the
  traces.

A continuation counts if the same check finds the same kind of violation.
"""

from __future__ import annotations

import asyncio
import gc
import os
import random
from collections.abc import Callable, Generator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic

from harness.checker.checks.registry import TRACED
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.processors import cores
from harness.core.util.rng import derive
from harness.core.verdict import ExitCode
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.wanted import Wanted
from harness.engine.prepared import Load
from harness.engine.variation import generators, vary
from harness.optional.explain.forks import SavedFolder, fork, in_workers
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.runtime.sim import SimCluster
from harness.runtime.sim.random_stream import BITS

RESULTS = {10: False, 11: True}
"""The exit codes with which a child says whether it had the violation."""


def result_of(record: RunRecord, wanted: Wanted) -> bool | None:
    """Whether a run has the violation. None if the run could not be completed."""
    if wanted.is_in(record):
        return True
    broken = record.ending.exit_code in (ExitCode.ENVIRONMENT, ExitCode.INTERNAL, ExitCode.USAGE)
    return None if broken else False


def margin_ns(plan: Plan) -> int:
    """How long a continuation lasts beyond the original violation: enough for an election."""
    return max(SECOND, 3 * max(plan.spec.election_timeout_ms, default=0) * MILLISECOND)


@dataclass(frozen=True, slots=True)
class Continuations:
    """Implements :data:`~harness.optional.explain.moments.Sampler` for simulated runs.

    Attributes:
        found_ns: when the original run showed the violation.
        until: when the search must end, on the monotonic clock in seconds.
    """

    plan: Plan
    wanted: Wanted
    found_ns: int
    until: float

    def __call__(self, at_ns: int, numbers: range) -> Generator[bool | None]:
        """Makes continuations on all cores. Their results do not depend on the number of cores.

        Raises:
            SearchEnded: the time is over.
        """
        # Each worker repeats the beginning of the run, so it should have several continuations.
        jobs = min(cores(), (len(numbers) + 1) // 2)
        with TemporaryDirectory(prefix="harness-") as scratch:
            works = [
                partial(self._work, at_ns, numbers[job::jobs], Path(scratch, str(job)))
                for job in range(jobs)
            ]
            yield from in_workers(works, len(numbers), self._check_time)

    def _check_time(self) -> None:
        if monotonic() > self.until:
            raise SearchEnded

    def _work(
        self, at_ns: int, numbers: range, out: Path, send: Callable[[bool | None], None]
    ) -> None:
        """Repeats the run in a worker, and at ``at_ns`` forks one child for each of ``numbers``.

        A child returns from ``branch`` into the run, finishes it, and exits with a code from
        ``RESULTS``. The worker sends each result, and then restores the files for the next child.
        """
        gc.freeze()  # Now the collector knows only the objects of this run.
        worker = os.getpid()

        def on_load(load: Load) -> None:
            cluster = load.cluster
            task = asyncio.current_task()
            assert isinstance(cluster, SimCluster)
            # A fault that is planned for 0 would start before the queue reaches the moment.
            load.injector.closed = at_ns == 0
            queue = cluster.loop.queue
            queue.at(queue.now_ns + at_ns, branch, load, cluster)
            queue.at(queue.now_ns + self.found_ns + margin_ns(self.plan), self._end, load, task)

        def branch(load: Load, cluster: SimCluster) -> None:
            saved = SavedFolder(out)
            found = generators()
            gc.freeze()  # A collection in a child would copy the memory that it shares.
            for number in numbers:
                child = fork()
                if child == 0:
                    # asyncio forgets the running loop in a new process.
                    asyncio._set_running_loop(cluster.loop)
                    name = f"continuation/{at_ns}/{number}"
                    _vary(load, cluster, found, derive(self.plan.spec.seed, name))
                    return
                _, status = os.waitpid(child, 0)
                send(RESULTS.get(os.waitstatus_to_exitcode(status)))
                saved.restore()
            os._exit(0)  # The rest of the original run is not needed.

        result = None
        try:
            run = replace(prepare_again(self.plan), on_load=on_load)
            record = run_quietly(run, out, checkers=[self.wanted.checker])
            result = result_of(record, self.wanted)
        finally:
            is_child = os.getpid() != worker
            if is_child:
                os._exit(_exit_code(result))
        for _ in numbers:  # The run ended before the moment.
            send(result)

    def _end(self, load: Load, run: asyncio.Task[object]) -> None:
        """Ends a continuation. Only the checks of the history need the final reads."""
        if self.wanted.checker in TRACED:
            run.cancel()
        else:
            load.end()


def _exit_code(result: bool | None) -> int:
    """Returns the code with which a child reports a result, or 1 if it has none."""
    for code, meaning in RESULTS.items():
        if meaning is result:
            return code
    return 1


def _vary(load: Load, cluster: SimCluster, found: list[random.Random], rng: random.Random) -> None:
    """Changes the random choices of the simulation and of the load."""
    cluster.loop.queue.salt = salt = 1 + rng.getrandbits(BITS - 1)
    vary(load, found, salt, rng)

"""Makes the runs of a suite on the workers of a Dask cluster.

Every worker makes simulated runs. Workers with the resource ``nodes`` also make runs on real nodes,
one at a time on each machine.

Workers are faster with ``DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED=False``.

If a worker is lost, other workers repeat its runs. If the scheduler is unreachable for over half a
minute, the suite ends with exit code 5.
"""

from __future__ import annotations

import logging
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, wait
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from harness.core.errors import EnvironmentFailure
from harness.core.plan import VM, RunSpec
from harness.core.verdict import ExitCode
from harness.series.driver import POLL_S
from harness.series.executors.machine_lock import machine
from harness.series.executors.worker_pool import AHEAD
from harness.series.job import SuiteJob
from harness.suite_results.campaign import RunSummary

if TYPE_CHECKING:
    from distributed import Client

RESOURCE = "nodes"
"""Workers with this Dask resource may start nodes: `dask worker ADDRESS --resources nodes=1`."""

LOOK_S = 5.0
"""The time between two updates of the list of workers, in seconds."""

TOGETHER, TOGETHER_S = 8, 2.0
"""The maximum number of simulated runs in one Dask task, and its time limit in seconds.

Dask needs some milliseconds for each task. A simulated run takes only a tenth of a second, so
several runs share a task.
"""

PATIENCE_S = 30.0
"""How long to wait for the scheduler, or for a worker that can make the remaining runs."""

BACKLOG = 10_000
"""How many runs may wait for one kind of worker, so that the other kind also gets its runs."""


class DaskExecutor:
    """Returns each result as soon as possible. The runs of a lost worker or scheduler are repeated.

    ``is_real`` says whether a run has real nodes, and ``kinds`` are its possible answers.

    Raises:
        EnvironmentFailure: there is no scheduler, or no worker for the remaining runs.
    """

    def __init__(
        self, address: str, job: SuiteJob, is_real: Callable[[RunSpec], bool], kinds: set[bool]
    ) -> None:
        self._address, self._job, self._is_real = address, job, is_real
        self._client = _connected(address)
        self._waiting = {real: deque[RunSpec]() for real in kinds}
        self._sent: dict[Future[list[RunSummary]], Sequence[RunSpec]] = {}
        self._blamed: set[RunSpec] = set()
        self._able = _able(self._client)
        self._looked = self._heard = time.monotonic()

    def __len__(self) -> int:
        return sum(map(len, (*self._waiting.values(), *self._sent.values())))

    def _room(self, real: bool) -> int:
        """The number of further tasks. One is always sent, because a worker may join soon."""
        sent = sum(self._is_real(specs[0]) is real for specs in self._sent.values())
        return max(1, self._able[real] * (1 if real else AHEAD)) - sent

    def has_room(self) -> bool:
        return sum(map(len, self._waiting.values())) < BACKLOG and any(
            len(specs) < self._room(real) * (1 if real else TOGETHER)
            for real, specs in self._waiting.items()
        )

    def submit(self, spec: RunSpec) -> None:
        self._waiting[self._is_real(spec)].append(spec)

    def _send(self, *specs: RunSpec) -> None:
        real = self._is_real(specs[0])
        pool = self._client.get_executor(pure=False, resources={RESOURCE: 1} if real else None)
        self._sent[pool.submit(on_worker, self._job, specs, real)] = specs

    def ended(self) -> Iterator[RunSummary]:
        for real, specs in self._waiting.items():
            while specs and self._room(real) > 0:
                size = 1 if real or specs[0].runtime == VM else min(TOGETHER, len(specs))
                self._send(*(specs.popleft() for _ in range(size)))
        try:
            for future in wait(self._sent, POLL_S, FIRST_COMPLETED).done:
                self._heard = time.monotonic()
                yield from self._results(future)
            self._look_for_workers()
        except CancelledError:  # the scheduler was lost, and with it all of its tasks
            for lost in self._sent.values():
                self._waiting[self._is_real(lost[0])].extendleft(lost)
            self._sent.clear()
            self.close()
            self._client, self._heard = _connected(self._address), time.monotonic()

    def _results(self, future: Future[list[RunSummary]]) -> list[RunSummary]:
        from distributed import KilledWorker

        specs, made = self._sent[future], []
        try:
            made = future.result()
        except KilledWorker as error:
            # Several workers died with these runs, perhaps because of one of them. Each run gets
            # one more try on its own.
            if self._blamed.issuperset(specs):
                words, code = str(error), ExitCode.ENVIRONMENT
                made = [RunSummary(specs[0], "environment", code, words, kind="environment")]
            self._blamed.update(specs)
        for spec in specs[len(made) :]:
            self._send(spec)
        del self._sent[future]
        return made

    def _look_for_workers(self) -> None:
        if (now := time.monotonic()) - self._looked > LOOK_S:  # workers can join and leave
            self._able, self._looked = _able(self._client), now
        able = (self._able[self._is_real(specs[0])] for specs in self._sent.values())
        if now - self._heard > PATIENCE_S and not all(able):
            raise EnvironmentFailure(
                "No worker can make the remaining runs. Start one as docs/suite-reference.md "
                f"shows, and for runs on real nodes with `--resources {RESOURCE}=1`"
            )

    def close(self) -> Sequence[RunSummary]:
        self._client.close()
        return ()


def _connected(address: str) -> Client:
    try:
        from distributed import Client
    except ImportError as error:
        raise EnvironmentFailure(f"{error}: pip install distributed") from error
    for name in logging.root.manager.loggerDict:
        if name.startswith("distributed"):  # errors that matter are reported here
            logging.getLogger(name).setLevel(logging.CRITICAL)
    try:
        return Client(address, timeout=PATIENCE_S, set_as_default=False)
    except (OSError, ValueError) as error:
        raise EnvironmentFailure(f"There is no Dask scheduler at {address}: {error}") from error


def _able(client: Client) -> dict[bool, int]:
    """Returns how many runs the workers can make at the same time.

    The key False stands for simulated runs: every thread of a worker can make one. The key True
    stands for runs on real nodes: every worker that may start nodes can make one.
    """
    workers = client.scheduler_info(n_workers=-1)["workers"].values()
    return {
        False: sum(it["nthreads"] for it in workers),
        True: sum(RESOURCE in it["resources"] for it in workers),
    }


def on_worker(attempt: SuiteJob, specs: Sequence[RunSpec], alone: bool) -> list[RunSummary]:
    """Makes runs on a worker until the time limit, but at least one. Returns their summaries.

    The runs use the worker's own folder, because Dask always removes it, even after a crash.
    """
    from distributed import get_worker

    here = replace(attempt, folder=Path(get_worker().local_directory))
    until, made = time.monotonic() + TOGETHER_S, []
    with machine(alone=alone):
        for spec in specs:
            made.append(here(spec))
            here.known[made[-1].symptom] += bool(made[-1].shape)
            if time.monotonic() > until:
                break
    return made

"""Makes the runs of a suite on the workers of a Dask cluster.

Every worker makes simulated runs. Workers with the resource ``nodes`` also make runs on real nodes,
one at a time on each machine.

Workers are faster with ``DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED=False``.
"""

from __future__ import annotations

import fcntl
import logging
import os
import tempfile
import time
from collections.abc import Generator, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, wait
from contextlib import contextmanager
from dataclasses import replace
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING

from harness.core.errors import EnvironmentFailure
from harness.core.plan import VM, RunSpec
from harness.core.verdict import ExitCode
from harness.runs.series.job import SuiteJob
from harness.runs.series.worker_pool import AHEAD
from harness.suites.campaign import RunSummary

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


def distribute(
    address: str, attempt: SuiteJob, simulated: Iterator[RunSpec], real: Iterator[RunSpec]
) -> Generator[RunSummary]:
    """Makes the runs on the workers, and yields each summary as soon as its run has ended.

    If a worker or the scheduler is lost, its runs are repeated.

    Raises:
        EnvironmentFailure: there is no scheduler, or no worker for the remaining runs.
    """
    queues = {False: simulated, True: real}
    while True:
        with _connected(address) as client:
            under_way: dict[Future[list[RunSummary]], tuple[tuple[RunSpec, ...], bool]] = {}
            try:
                yield from _ended(client, attempt, queues, under_way)
                return
            except CancelledError:  # the scheduler was lost, and with it all of its tasks
                for specs, alone in under_way.values():
                    queues[alone] = chain(specs, queues[alone])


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


def _ended(
    client: Client,
    attempt: SuiteJob,
    queues: Mapping[bool, Iterator[RunSpec]],
    under_way: dict[Future[list[RunSummary]], tuple[tuple[RunSpec, ...], bool]],
) -> Generator[RunSummary]:
    from distributed import KilledWorker

    pools = {
        False: client.get_executor(pure=False),
        True: client.get_executor(pure=False, resources={RESOURCE: 1}),
    }

    def send(specs: tuple[RunSpec, ...], alone: bool) -> None:
        under_way[pools[alone].submit(on_worker, attempt, specs, alone)] = specs, alone

    looked = float("-inf")
    blamed: set[RunSpec] = set()
    while True:
        if time.monotonic() - looked > LOOK_S:  # workers can join and leave
            able, looked = _able(client), time.monotonic()
        for alone, wanted in queues.items():
            # At least one, because a worker may join soon.
            room = max(1, AHEAD * able[alone]) - sum(it is alone for _, it in under_way.values())
            for _ in range(room):
                for first in islice(wanted, 1):
                    more = 0 if alone or first.runtime == VM else TOGETHER - 1
                    send((first, *islice(wanted, more)), alone)
        if not under_way:
            return
        done, waiting = wait(under_way, PATIENCE_S, FIRST_COMPLETED)
        for it in done:
            specs, alone = under_way[it]
            made: list[RunSummary] = []
            try:
                made = it.result()
            except KilledWorker as error:
                # Several workers died with these runs, perhaps because of one of them. Each run
                # gets one more try on its own.
                if blamed.issuperset(specs):
                    words, code = str(error), ExitCode.ENVIRONMENT
                    made = [RunSummary(specs[0], "environment", code, words, kind="environment")]
                blamed.update(specs)
            for spec in specs[len(made) :]:
                send((spec,), alone)
            del under_way[it]
            yield from made
        if not done:
            able = _able(client)
            if not all(able[under_way[it][1]] for it in waiting):
                raise EnvironmentFailure(
                    "No worker can make the remaining runs. Start one with `dask worker`, and for "
                    f"runs on real nodes with `--resources {RESOURCE}=1`."
                )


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

    here = replace(attempt, scratch=Path(get_worker().local_directory))
    until, made = time.monotonic() + TOGETHER_S, []
    with machine(alone=alone):
        for spec in specs:
            made.append(here(spec))
            here.known[made[-1].kind] += bool(made[-1].shape)
            if time.monotonic() > until:
                break
    return made


@contextmanager
def machine(*, alone: bool) -> Iterator[None]:
    """Waits until this machine is free for a run, and reserves it inside this context.

    With ``alone``, there is no other run on the machine at the same time. Runs on real nodes need
    this. Simulated runs of several workers can share the machine.
    """
    folder = Path(tempfile.gettempdir()) / f"quorum-harness-{os.getuid()}"
    folder.mkdir(exist_ok=True)
    with (folder / "turn").open("w") as turn, (folder / "machine").open("w") as machine:
        # A process that waits for the machine holds the turn, so that later ones cannot overtake.
        fcntl.flock(turn, fcntl.LOCK_EX)
        fcntl.flock(machine, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        fcntl.flock(turn, fcntl.LOCK_UN)
        yield

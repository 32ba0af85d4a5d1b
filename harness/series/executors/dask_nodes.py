"""Makes the runs of a suite on the real nodes of Dask workers that have the resource ``nodes``.

Each such worker gets a host process (``dask_host.py``), whose ``SideBySide`` decides how many runs
its machine carries. The suite chooses a run only when a host has reported room for it.
"""

from __future__ import annotations

import asyncio
import pickle
import secrets
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field, replace
from math import inf
from typing import TYPE_CHECKING, cast

from harness.core.errors import EnvironmentFailure, HarnessError
from harness.core.plan import RunSpec
from harness.core.util.signals import uninterrupted
from harness.privacy.redaction import REMEMBERED
from harness.series.driver import POLL_S
from harness.series.executors.dask_cluster import (
    LOOK_S,
    NO_WORKER,
    PATIENCE_S,
    RESOURCE,
    connected,
    workers_of,
)
from harness.series.executors.dask_messages import Close, Greeting, Order, Report, Submit, Wait
from harness.series.executors.dask_relay import exchange
from harness.series.executors.side_by_side import CLEAN_UP_S
from harness.series.job import Job, without_run
from harness.suite_results.campaign import RunSummary

if TYPE_CHECKING:
    from tornado.platform.asyncio import BaseAsyncIOLoop

MOST_LOSSES = 3
"""A run is not repeated after this number of lost hosts, because it may be the cause."""


@dataclass(slots=True)
class _Host:
    """What the suite knows of the host on a worker.

    Attributes:
        report: the answer to the order that is under way.
        runs: the runs whose results the host owes.
    """

    worker: str
    key: str = field(default_factory=secrets.token_hex)
    report: Future[bytes] | None = None
    runs: list[RunSpec] = field(default_factory=list)
    has_room: bool = False
    has_answered: bool = False
    is_closed: bool = False


class DaskNodes:
    """Returns each result as soon as possible. The runs of a lost worker or scheduler are repeated.

    ``jobs`` is a fixed number of runs at a time on each machine, or 0.

    Raises:
        EnvironmentFailure: there is no scheduler, or no worker for the remaining runs.
    """

    def __init__(self, address: str, job: Job, jobs: int, say: Callable[[str], None]) -> None:
        self._address = address
        self._job = replace(job, on_start=None)
        self._on_start = job.on_start
        self._greeting = Greeting(secrets.randbits(31), self._job, jobs)
        self._say = say
        self._said: set[str] = set()
        self._client = connected(address)
        self._hosts: dict[str, _Host] = {}
        self._waiting = deque[RunSpec]()
        self._results = deque[RunSummary]()
        self._losses = Counter[RunSpec]()
        self._looked = -inf
        self._needed_since = time.monotonic()
        """When the wait for a worker began, if there is no host."""

    def __len__(self) -> int:
        running = sum(len(host.runs) for host in self._hosts.values())
        return len(self._waiting) + running + len(self._results)

    def has_room(self) -> bool:
        free = sum(host.has_room for host in self._hosts.values())
        return len(self._waiting) < free or not len(self)

    def submit(self, spec: RunSpec) -> None:
        self._waiting.append(spec)

    def ended(self) -> Iterator[RunSummary]:
        if time.monotonic() - self._looked > LOOK_S:
            self._look_for_workers()
        if self._hosts and time.time() >= self._job.until:
            self._waiting.clear()
        self._talk(self._next_order)
        while self._results:
            yield self._results.popleft()

    def close(self) -> Sequence[RunSummary]:
        """Lets the runs remove their nodes. After a second Ctrl-C, they do so without the suite."""
        until = time.monotonic() + CLEAN_UP_S
        try:
            while self._hosts and time.monotonic() < until:
                self._talk(lambda _: Close())
        finally:
            self._client.close()
        return self._results

    def _look_for_workers(self) -> None:
        """Greets new workers, gives up those that have left, and reconnects to the scheduler."""
        if self._client.status != "running":
            for host in [*self._hosts.values()]:
                self._lose(host, "The connection to the scheduler has ended")
            self._client.close()
            self._client = connected(self._address)
            self._needed_since = time.monotonic()
        workers = workers_of(self._client)
        able = {name for name, worker in workers.items() if worker["resources"].get(RESOURCE)}
        self._looked = time.monotonic()
        for name in self._hosts.keys() - able:
            self._lose(self._hosts[name], "It has left the cluster")
        if not self._hosts and self._looked - self._needed_since > PATIENCE_S:
            raise EnvironmentFailure(NO_WORKER)
        with uninterrupted():
            for name in able - self._hosts.keys():
                self._hosts[name] = _Host(name)
                self._send(self._hosts[name], self._greeting)

    def _next_order(self, host: _Host) -> Order:
        if not (host.has_room and self._waiting):
            return Wait()
        host.runs.append(self._waiting.popleft())
        return Submit(host.runs[-1], self._job)

    def _talk(self, order_for: Callable[[_Host], Order]) -> None:
        """Gives each host that has answered its next order, and waits a moment for reports."""
        with uninterrupted():  # Otherwise an order or a report could get lost.
            for host in self._hosts.values():
                if not host.report:
                    self._send(host, order_for(host))
        asked = {host.report: host for host in self._hosts.values() if host.report}
        if not asked:
            time.sleep(POLL_S)
        for report in wait(asked, POLL_S, FIRST_COMPLETED).done:
            with uninterrupted():
                self._receive(asked[report], report)

    def _send(self, host: _Host, order: Order) -> None:
        """Sends an order without waiting. The answer arrives in ``host.report``."""
        # This thread pickles the order, because it also changes what the job has learnt.
        arguments = host.key, pickle.dumps(order), isinstance(order, Greeting)
        client = self._client

        async def ask() -> bytes:
            reports: dict[str, bytes] = await client.run(
                exchange, *arguments, workers=[host.worker]
            )
            return reports[host.worker]

        host.has_room = False
        host.is_closed = isinstance(order, Close)
        loop = cast("BaseAsyncIOLoop", client.loop).asyncio_loop
        host.report = asyncio.run_coroutine_threadsafe(ask(), loop)

    def _receive(self, host: _Host, answer: Future[bytes]) -> None:
        """Takes the messages and results from a report. Drops a host that has failed or closed."""
        host.report = None
        try:
            report: Report = pickle.loads(answer.result())
        except Exception as error:  # Dask passes on the errors of the worker and of the network.
            self._lose(host, str(error) or type(error).__name__)
            return
        REMEMBERED.update(report.secrets)
        host.has_answered = True
        host.has_room = report.has_room
        for line in report.lines:
            self._say_once(line)
        if self._on_start:
            for start in report.starts:
                self._on_start(start)
        # A host that has failed has interrupted its runs. The suite must not take that for Ctrl-C.
        for result in report.results:
            if not (report.error and result.interrupted):
                host.runs.remove(result.spec)
                self._results.append(result)
        if isinstance(report.error, HarnessError):
            self._lose(host, str(report.error))
        elif report.error or host.is_closed:
            del self._hosts[host.worker]
            if report.error:
                raise report.error

    def _lose(self, host: _Host, reason: str) -> None:
        """Gives up a host, and queues its runs again, unless they have been lost too often.

        If the host still lives, it stops its runs, because it gets no more orders.
        """
        del self._hosts[host.worker]
        if host.report:
            host.report.cancel()
        if host.has_answered:
            self._needed_since = time.monotonic()
        words = f"Lost the Dask worker {host.worker}: {reason.rstrip('.')}."
        self._say_once(words)
        self._losses.update(host.runs)
        for spec in host.runs:
            if self._losses[spec] < MOST_LOSSES:
                self._waiting.append(spec)
            else:
                self._results.append(without_run(spec, EnvironmentFailure(words)))

    def _say_once(self, line: str) -> None:
        if line not in self._said:
            self._said.add(line)
            self._say(line)

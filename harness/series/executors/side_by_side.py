"""Makes several runs on real nodes at a time, each in a process of its own.

So a client that crashes its process costs no other run its verdict. A run that gets no verdict
because the machine was overloaded is repeated beside half as many others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, wait
from dataclasses import dataclass, field, replace
from math import inf
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from operator import attrgetter

from harness.core.errors import EnvironmentFailure
from harness.core.modes import mode_of
from harness.core.plan import VM, RunSpec
from harness.core.util.processors import cores
from harness.core.verdict import ExitCode
from harness.runs.judge.live_service import LiveService
from harness.runs.plan.system import System
from harness.runs.sharing import has_own_code, shared_at_work, shared_by_options
from harness.runs.workers import Workers, result_of
from harness.series.driver import POLL_S, Executor
from harness.series.executors.headroom import Headroom
from harness.series.executors.worker_pool import InProcess, Started
from harness.series.job import Job, without_run
from harness.series.starts import Start
from harness.suite_results.campaign import RunSummary

MOST_PER_CORE = 8
"""The harness's own processes then need about 1 GB for each core."""
RUNS_PER_WORKER = 10
"""A worker then ends, so that what a client's library leaks cannot add up."""
CLEAN_UP_S = 120.0

_system = attrgetter(
    *("target", "runtime", "server", "upgrade", "rejoin", "compose", "containers", "names"),
    *("client", "sql", "plugins", "host_network", "is_remote"),
)


def on_real_nodes(
    specs: Sequence[RunSpec], job: Job, jobs: int, say: Callable[[str], None], *, ordered: bool
) -> Executor:
    """The executor for runs of the same systems as ``specs``. ``jobs`` is 0 if it may choose."""
    if jobs == 1:
        return InProcess(job)
    executor = SideBySide(job, jobs, say, ordered)
    return InProcess(job) if all(map(executor.is_shared, specs)) else executor


@dataclass(slots=True, eq=False)
class _Run:
    """A run that waits, takes place or has ended.

    Attributes:
        before: the result of an attempt beside other runs. The run is then repeated.
        most: how many runs may take place together with this repetition, including itself.
        crowd: the largest number of runs at a time while it took place, including itself.
        pipe: both ends. The worker sends the start of its servers, and its id when the load begins.
            Any message to it stops it.
    """

    spec: RunSpec
    before: RunSummary | None = None
    most: float = inf
    worker: Workers | None = None
    future: Started | None = None
    result: RunSummary | None = None
    pipe: tuple[Connection, Connection] = field(default_factory=Pipe)
    has_load: bool = False
    crowd: int = 1


@dataclass
class SideBySide:
    """An executor that begins with one run, and adds runs while the machine has room.

    No run starts until the first run of a system has begun its load. By then images are built and
    programs are downloaded, and the servers show which files they write.

    Attributes:
        jobs: a fixed number of runs at a time, or 0.
        ordered: whether results come in the order of the runs, and not as soon as possible.
    """

    job: Job
    jobs: int
    say: Callable[[str], None]
    ordered: bool
    headroom: Headroom = field(default_factory=Headroom)
    _idle: list[Workers] = field(default_factory=list)
    _live: LiveService | None = None
    _runs: list[_Run] = field(default_factory=list)
    _shared: dict[object, str] = field(default_factory=dict)
    _started: dict[object, set[int]] = field(default_factory=dict)
    """For each system, the numbers of nodes with which a load has begun."""

    def __len__(self) -> int:
        return len(self._runs)

    def is_shared(self, spec: RunSpec) -> bool:
        """Whether the runs of this system could share something."""
        if _system(spec) not in self._shared:
            self._note(spec, shared_by_options(spec, System(spec).picked.runtime.name))
        return bool(self._shared[_system(spec)])

    def _note(self, spec: RunSpec, shared: str) -> None:
        if shared and shared not in self._shared.values():
            self.say(f"Runs take place one after the other, because they could share {shared}.")
        self._shared[_system(spec)] = shared

    def _running(self) -> dict[Started, _Run]:
        return {run.future: run for run in self._runs if run.future and not run.result}

    def _most_with(self, run: _Run) -> float:
        """How many runs may take place at a time, if this is one of them."""
        return 1 if self.is_shared(run.spec) else run.most

    def _can_add(self) -> bool:
        running = self._running().values()
        has_pauses = any(mode_of(run.spec).has_pauses for run in running)
        loading = sum(run.has_load for run in running)
        sees_servers = all(run.spec.runtime == "netns" for run in running)
        fitting = self.headroom.runs_that_fit(
            loading, has_pauses=has_pauses, sees_servers=sees_servers
        )
        return len(running) < (self.jobs or min(fitting, MOST_PER_CORE * cores())) and all(
            run.spec.runtime == VM
            or (_system(run.spec) in self._started and len(running) < self._most_with(run))
            for run in running
        )

    def has_room(self) -> bool:
        return self._can_add() and all(run.future for run in self._runs)

    def submit(self, spec: RunSpec) -> None:
        self._runs.append(_Run(spec))
        self._start_waiting()

    def _start_waiting(self) -> None:
        for run in (run for run in self._runs if not run.future):
            others = self._running().values()
            if others and not (len(others) < self._most_with(run) and self._can_add()):
                return
            for one in (run, *others):
                one.crowd = max(one.crowd, len(others) + 1)
            self._live = self._live or LiveService()
            job = replace(
                self.job,
                parent=run.pipe[1],
                on_start=None,
                live_orders=self._live.orders,
            )
            run.worker = self._idle.pop() if self._idle else Workers(1, self.job, apart=True)
            run.future = run.worker.start(job, run.spec)

    def ended(self) -> Iterator[RunSummary]:
        self._start_waiting()
        done, _ = wait(running := self._running(), POLL_S, FIRST_COMPLETED)
        for future, run in running.items():
            while not run.has_load and run.pipe[0].poll():
                self._receive(run, run.pipe[0].recv())
            if future in done:
                self._finish(run, self._result_of(run, future))
        for run in [*self._runs]:
            if run.result:
                self._runs.remove(run)
                yield run.result
            elif self.ordered:
                return

    def _result_of(self, run: _Run, future: Started) -> RunSummary:
        """Takes the worker from a run that has ended."""
        worker, run.worker = run.worker, None
        assert worker
        try:
            result = result_of(future)
        except BaseException as error:
            worker.kill()
            if isinstance(error, EnvironmentFailure):
                return without_run(run.spec, error)
            raise
        if worker.started < RUNS_PER_WORKER:
            self._idle.append(worker)
        else:
            worker.kill()
        return result

    def _receive(self, run: _Run, message: Start | int) -> None:
        if not isinstance(message, Start):
            self._load_began(run, message)
        elif self.job.on_start:
            self.job.on_start(message)

    def _load_began(self, run: _Run, pid: int) -> None:
        spec, run.has_load = run.spec, True
        if _system(spec) not in self._started and not self.is_shared(spec):
            self._note(spec, shared_at_work(spec, pid, self.job.folder))
            if has_own_code(spec) and run.future and run.future.done():
                return  # The load was too short to show its files.
        has_failed = run.before and run.before.exit_code in (ExitCode.ENVIRONMENT, ExitCode.USAGE)
        if has_failed and run.most == 1:
            self._note(spec, "something without which a run did not start")
        self._started.setdefault(_system(spec), set()).add(spec.nodes)

    def _finish(self, run: _Run, result: RunSummary) -> None:
        """Takes a result. If other runs may have cost it its verdict, it is repeated."""
        could_start = run.spec.nodes in self._started.get(_system(run.spec), ())
        may_share = could_start and not run.has_load
        has_verdict = result.exit_code in (ExitCode.VALID, ExitCode.VIOLATION)
        self.headroom.learn(overloaded=result.overloaded and not has_verdict)
        is_final = has_verdict or run.crowd == 1 or result.cut or result.full_disk
        if (may_share or result.overloaded) and not is_final:
            most = 1 if may_share else run.crowd // 2
            self._runs[self._runs.index(run)] = _Run(run.spec, before=result, most=most)
        elif run.before:
            run.result = run.before if result.cut else replace(result, before=run.before.sentence)
        else:
            run.result = result

    def close(self) -> Sequence[RunSummary]:
        """Lets the runs remove their nodes. A second Ctrl-C kills them."""
        running = self._running()
        try:
            for run in running.values():
                run.pipe[0].send(None)
            for future in wait(running, CLEAN_UP_S).done:
                running[future].result = None if future.exception() else result_of(future)
        finally:
            for worker in (*self._idle, *(run.worker for run in self._runs)):
                if worker:
                    worker.kill()
            if self._live:
                self._live.close()
        return [result for run in self._runs if (result := run.result or run.before)]

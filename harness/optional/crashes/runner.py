"""Starts the nodes of a search, and further searches on the other cores. Also replays a finding."""

from __future__ import annotations

import asyncio
import os
import secrets
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from operator import attrgetter
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.columns.selections import called_within
from harness.core.capabilities.crash_states import CrashState
from harness.core.capabilities.power import tracker_of
from harness.core.cluster.services import open_ports
from harness.core.errors import HarnessError, UsageError
from harness.core.history.steps import only_reads
from harness.core.modes import COPY_SEARCH
from harness.core.plan import Plan
from harness.core.results.settings import Settings
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.util.alarm import Alarm
from harness.core.util.interruptible import Interruptible
from harness.core.util.reference_counts import DEMANDED
from harness.core.util.rng import derive
from harness.core.util.tasks import shielded
from harness.core.verdict import Verdict
from harness.engine.clients.worker import Pace
from harness.engine.faults.injection import Injector
from harness.engine.journal import Journal
from harness.engine.prepared import Load, PreparedRun
from harness.engine.set_up import fresh_clients, provisioned, set_up, watching_clients
from harness.optional.crashes.cases import recorded_lives
from harness.optional.crashes.causes import guess
from harness.optional.crashes.cluster_search import ClusterSearch
from harness.optional.crashes.cluster_steps import is_only_stale
from harness.optional.crashes.copy_search import CopySearch
from harness.optional.crashes.description import Outline, outline
from harness.optional.crashes.lives import carry_out
from harness.optional.crashes.search import Search
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.start_script import start_script
from harness.optional.crashes.tally import Tally
from harness.optional.crashes.timeline import START, TOUR, Life, Output, Timeline
from harness.runs.deadline import Deadline
from harness.runs.local_homes import local_homes
from harness.runs.plan.prepare import prepare_again
from harness.runs.sharing import shared_at_work, shared_by_options
from harness.runs.workers import Workers, result_of

POLL_S, PROGRESS_S = 0.25, 10
RECORDING_SHARE = 1 / 3
"""After this share of the time limit, the recording begins no further life."""


@dataclass
class Runner:
    """Makes a search. Its attributes have the partial results if it is cancelled.

    Each core has its own nodes and its own recording, so the searches share nothing.

    Attributes:
        folder: has the nodes' homes.
        journal: gets the phases and messages.
        share: the number of this search, and the number of all.
        until: the end of the search on the monotonic clock, if another search has set it.
    """

    run: PreparedRun
    folder: Path
    journal: Journal
    share: tuple[int, int] = (0, 1)
    until: float = 0.0
    search: Search | None = None
    settings: Settings | None = None
    script: str = ""
    ended_ns: int = 0
    _others: dict[int, Tally] = field(default_factory=dict)
    _replayed: Outline | None = None

    def tally(self) -> Tally:
        """The sum of all searches."""
        if not self.search:
            return Tally()
        own = self.search.tally
        total = Tally(obstacle=own.obstacle, remarks=own.remarks)
        for tally in (own, *self._others.values()):
            total.add(tally)
        return total

    def recording(self) -> Outline:
        assert self.search
        return self._replayed or outline(self.search.recording[-1])

    async def conduct(self, report: Callable[[], None] | None = None) -> None:
        """Searches until the time limit. Calls ``report`` often, or else notes the progress."""
        run = self.run
        journal = self.journal
        spec = self.run.plan.spec
        journal.phase("set-up")
        async with (
            watching_clients(run, journal),
            provisioned(run, self.folder, secrets.token_hex(4), journal) as cluster,
            aclosing(fresh_clients(run, cluster, Journal())) as fresh,
            AsyncExitStack() as held,
        ):
            servers = Servers(run, cluster, fresh)
            held.enter_context(servers.assertions.collecting(cluster))
            await self._set_up(servers)
            rng = derive(spec.seed, "recording")
            steps, *later = recorded_lives(rng, servers.actions(), spec.min_operations)
            life = Life(CrashState(0), (TOUR,) if servers.are_cluster else steps)
            first = Timeline(life, "recording", servers.nodes, spec.concurrency)
            first.steps.append((-journal.now(), START))
            for node in servers.nodes:
                text = "\n".join((*servers.new_output(node), ""))
                first.output.append(Output(-journal.now(), node, text))
            journal.begin_load(run.workload.model, run.checkers, self.settings)
            first.origin_ns = journal.origin_ns
            first.ready_ns = 0
            self.search = search = self._search(servers, first)
            self.until = self.until or time.monotonic() + spec.time_limit_s
            load = Load(Injector(cluster, run.target, {}, journal), Pace(0, 1), asyncio.Event())
            if run.has_accepted:
                search.demands = load.injector.claims.of(DEMANDED)
            if run.on_load:
                run.on_load(load)
            journal.phase("faults")
            watches = servers.machine.run(journal), self._report(report)
            tasks = [*map(asyncio.create_task, watches)]
            try:
                if run.replays:
                    await self._replay(search, run.replays)
                    return
                late = self.until - (1 - RECORDING_SHARE) * spec.time_limit_s
                record = partial(search.record, later, lambda: time.monotonic() > late)
                # A tour takes so long that the other cores must not wait for its end.
                if not servers.are_cluster:
                    await record()
                async with self._on_other_cores(servers.are_cluster or search.tally.states > 0):
                    if servers.are_cluster:
                        await record()
                    await search.explore(
                        lambda: load.stop.is_set() or time.monotonic() > self.until
                    )
            finally:
                for task in tasks:
                    task.cancel()
                journal.phase("tear-down")
                self.ended_ns = journal.now()

    def _search(self, servers: Servers, first: Timeline) -> Search:
        if COPY_SEARCH in self.run.plan.spec.nemeses:
            return CopySearch(servers, first, self.folder.parent)
        return (ClusterSearch if servers.are_cluster else Search)(servers, first, self.share)

    async def _set_up(self, servers: Servers) -> None:
        """Sets up the nodes while their disks record, and decides whether to use more cores."""
        run = self.run
        cluster = servers.cluster
        spec = self.run.plan.spec
        for node in servers.nodes:
            await servers.disk.record(node)
        ready = await set_up(run, cluster, self.journal)
        servers.run = ready.run
        servers.rehearsal = ready.rehearsal
        self.settings = ready.settings
        if servers.are_cluster:
            servers.with_ports = [node for node in servers.nodes if await open_ports(cluster, node)]
        if is_of_copies := COPY_SEARCH in spec.nemeses:
            self.share = 0, 1
        if (spec.settled or is_of_copies) and (disks := tracker_of(cluster)):
            await disks.end_set_up(settled=True)
        if run.plan.runtime == "netns" and not (spec.compose or servers.are_cluster):
            self.script = start_script(run.target, cluster.place(servers.nodes[0]))
        own, searches = self.share
        is_first_of_several = searches > 1 and own == 0
        if is_first_of_several:
            shared = shared_by_options(spec, run.plan.runtime)
            if not shared and (spec.server or spec.plugins or spec.compose):
                shared = await asyncio.to_thread(
                    shared_at_work, spec, os.getpid(), self.folder.parent
                )
            if shared:
                self.journal.note(
                    f"The search uses one core, because several searches could share {shared}."
                )
                self.share = 0, 1

    async def _report(self, report: Callable[[], None] | None) -> None:
        """Keeps calling ``report``. Without one, it notes new findings and the progress."""
        known = set[str]()
        due_s = 0.0
        while True:
            await asyncio.sleep(POLL_S)
            if report:
                report()
                continue
            tally = self.tally()
            now_s = self.journal.now() / SECOND
            causes = {finding.cause.title for finding in tally.findings.values()}
            for cause in sorted(causes - known):
                known.add(cause)
                self.journal.note(f"Found: {cause}.")
            if tally.states and now_s >= due_s:
                due_s = now_s + PROGRESS_S
                testing = ". Testing the cause of a violation" if tally.all_unexamined else ""
                self.journal.note(f"{tally.tried:,} of {tally.states:,} crash states{testing}")

    @asynccontextmanager
    async def _on_other_cores(self, is_useful: bool) -> AsyncIterator[None]:
        """Runs the other searches in worker processes during the block, and collects their tallies.

        Only the first search starts them. At the end, a message on each pipe asks them to stop.
        """
        own, searches = self.share
        if own or searches == 1 or not is_useful:
            yield
            return
        workers = Workers(searches - 1, _search_in_worker)
        loop = asyncio.get_running_loop()
        pipes = {number: Pipe() for number in range(1, searches)}

        async def follow(number: int, ours: Connection, theirs: Connection) -> None:
            loop.add_reader(ours, lambda: self._others.update({number: ours.recv()}))
            order = self.run.plan, self.folder.parent, (number, searches), self.until, theirs
            started = workers.start(_search_in_worker, order)
            with suppress(Exception):
                await asyncio.wrap_future(started)
            loop.remove_reader(ours)
            try:
                self._others[number] = result_of(started)
            except HarnessError as error:
                self.journal.note(f"The search on another core has failed: {error}")

        tasks = [asyncio.create_task(follow(number, *pipe)) for number, pipe in pipes.items()]
        try:
            yield
            await asyncio.wait(tasks)
        finally:
            for ours, _ in pipes.values():
                ours.send(None)
            try:
                await shielded(asyncio.wait(tasks))
            finally:
                workers.kill()
        await asyncio.gather(*tasks)

    async def _replay(self, search: Search, then: RunRecord) -> None:
        """Repeats the last life of a finding, on its stored files and after its stored calls."""
        servers = search.servers
        crash = then.crash
        tally = search.tally
        assert crash
        nodes = crash.nodes or servers.nodes
        try:
            data = {node: (then.folder / crash.data_file(node)).read_bytes() for node in nodes}
        except OSError as error:
            raise UsageError(f"{error.filename}: {error.strerror}. Make a new run.") from None
        if isinstance(search, CopySearch):
            search.use_marks_of(then)
        await asyncio.gather(*map(servers.cluster.processes.kill, nodes))
        for node in nodes:
            await servers.disk.record(node, data[node])
            servers.new_output(node)
        first_fault_ns = min((fault.asked_ns for fault in then.faults), default=0)
        before_faults = called_within(then.history.operations, [(0, first_fault_ns)])
        servers.note_readers([read for read in before_faults if only_reads(read.call)])
        servers.skips_stale_reads = not is_only_stale(then.results)
        life = Life(CrashState(0), crash.steps, crash.error)
        timeline = Timeline(life, "replay", nodes, self.run.plan.spec.concurrency)
        timeline.origin_ns -= max((fault.ended_ns or 0 for fault in then.faults), default=0)
        self.journal.origin_ns = timeline.origin_ns
        timeline.ready_ns = 0 if crash.is_set_up else None
        timeline.faults = then.faults
        timeline.resume(
            sorted((*crash.calls, *crash.ends), key=attrgetter("index")), timeline.now()
        )
        await carry_out(servers, timeline, patient=True)
        self._replayed = again = outline(timeline)
        tally.states = tally.tried = 1
        if again.failure and again.failure.verdict is Verdict.INVALID:
            diagnosis = crash.diagnosis or replace(guess(crash.cause), title=crash.cause)
            tally.keep(replace(again, crash=crash, data=data, diagnosis=diagnosis))
        elif again.failure:
            tally.obstacle = again.failure.reason


def _search_in_worker(order: tuple[Plan, Path, tuple[int, int], float, Connection]) -> Tally:
    """Makes one of the other searches, with its own seed and nodes, and returns its tally.

    The connection carries its progress to the parent, which can also end the search through it.
    """
    plan, folder, share, until, parent = order
    seed = derive(plan.spec.seed, f"search/{share[0]}").getrandbits(30)
    run = prepare_again(replace(plan, spec=replace(plan.spec, seed=seed)))
    with TemporaryDirectory(dir=folder, ignore_cleanup_errors=True) as own_folder, Alarm() as alarm:
        runner = Runner(run, Path(own_folder, "nodes"), Journal(), share, until)
        runner.folder.mkdir()

        def report() -> None:
            tally = runner.tally()
            parent.send(Tally(tally.states, tally.tried, failed=tally.failed))

        try:
            with local_homes(runner.folder, plan.runtime):
                Interruptible(alarm, Deadline(parent=parent)).run(lambda: runner.conduct(report))
        except asyncio.CancelledError:
            pass
        except HarnessError:
            if not runner.tally().findings:
                raise
        return runner.tally()

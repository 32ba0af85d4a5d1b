"""The harness in the guest. It conducts one run on network namespaces, and reports to the host.

It asks for each input as late as possible, so that many runs can share a snapshot.
"""

from __future__ import annotations

import asyncio
import gc
import json
import os
import pickle
import random
import socket
import sys
import time
from dataclasses import replace
from importlib import machinery
from itertools import count
from pathlib import Path

from harness.agent.netlink import Netlink
from harness.agent.network.bridge import bring_up
from harness.core.clients.user_code import blamed, save_details
from harness.core.errors import HarnessError
from harness.core.events import RunEvent
from harness.core.plan import Plan
from harness.core.protocols import HasTrace
from harness.core.traits import ClusterTraits, TargetTraits, WorkloadTraits
from harness.core.units import SECOND
from harness.core.util.tasks import task_group
from harness.engine import PreparedRun, Recording, run_phases
from harness.engine.prepared import Load
from harness.engine.variation import generators, vary
from harness.optional.vm import init, node_command
from harness.optional.vm.exported.runtime import ExportedRuntime
from harness.optional.vm.messages import (
    LEAD_TICKS,
    PLAN,
    SECRETS,
    SET_UP,
    TICK_NS,
    Order,
    Report,
    SetUp,
)
from harness.optional.vm.mirror import Mirror
from harness.runs.homes import KEEP, tidy_homes
from harness.runs.judge.live_check import LiveResults
from harness.runs.plan import plugins
from harness.runs.plan.prepare import prepare_on
from harness.runs.plan.requirements import as_asked
from harness.runs.plan.system import System
from harness.runtime.netns import NetnsRuntime
from harness.runtime.port_forwarder import PortForwarder
from harness.store import layout
from harness.store.codec import parse
from harness.store.run import RunFolder
from harness.store.transcripts import STATEMENTS

FOLDER = Path(init.FOLDER)
TICKS_PER_REPORT = 10
_GROWING = (layout.META, layout.HISTORY, layout.FAULTS, layout.SAMPLES, layout.EVENTS, STATEMENTS)
_AT_THE_END = ("files.txt", *node_command.FILES)


class Guest:
    """The state of the run."""

    def __init__(self) -> None:
        self._host = init.Mailbox(init.HARNESS)
        self._events: list[RunEvent] = []
        self._mirror = Mirror(FOLDER, ())
        self._load: Load | None = None
        self._done = Recording()
        self._folder = RunFolder(FOLDER, layout.Meta(1, ""))
        self._folder.nodes.mkdir(parents=True)

    async def run(self) -> None:
        """Conducts the run. After the last report, the host ends the machine."""
        try:
            run = self._prepare()
            async with task_group() as self._tasks:
                ticks = self._tasks.create_task(self._tick())
                subscribers = self._folder, self._events.append
                await run_phases(run, self._folder.nodes, "vm", subscribers, self._done)
                ticks.cancel()
        except Exception as error:
            self._done.error = failure = blamed(error)
            save_details(failure, FOLDER)
            if not isinstance(failure, HarnessError):  # The host may lack its class.
                self._done.error = RuntimeError(f"in the guest: {error!r}")
        tidy_homes(self._folder.nodes)
        self._finish()

    def _prepare(self) -> PreparedRun:
        """Gets the set-up and the secrets from the host, and returns the run without its load."""
        set_up = parse(self._input(SET_UP), SetUp, SET_UP)
        os.environ.update({**set_up.environment, **json.loads(self._ask(Report(wants=SECRETS)))})
        os.chdir(set_up.folder)
        self._plan = plan = set_up.plan
        project = set_up.project
        self._services = project.services if project else {}
        others = [
            f"services/{service}.log" for service in self._services if service not in plan.nodes
        ]
        self._mirror = Mirror(FOLDER, [*_GROWING, *self._of_nodes(*KEEP), *others])
        self._system = System(replace(plan.spec, runtime="auto"))
        runtime = ExportedRuntime(project) if project else NetnsRuntime()
        runtime.guards_memory = False  # The emulator limits the guest's memory.
        self._system.picked = as_asked(runtime)
        run = prepare_on(self._system, plan.spec, plan)
        self._folder = RunFolder(FOLDER, self._folder.meta)  # The set-up begins now.
        self._folder.save_plan(plan, WorkloadTraits.of(run.workload).defines)
        # A slow shutdown is expensive here, and only a trace must be complete.
        stop_s = run.stop_s if isinstance(run.target, HasTrace) else 0.1
        return replace(run, when_ready=self._with_load, stop_s=stop_s)

    def _of_nodes(self, *names: str) -> list[str]:
        return [f"{layout.NODES}/{node}/{name}" for node in self._plan.nodes for name in names]

    def _with_load(self) -> PreparedRun:
        """Gets the whole plan when the servers are ready, sets the seeds, and returns the run."""
        self._report()
        self._plan = plan = parse(self._input(PLAN), Plan, PLAN)
        init.seed_kernel(plan.spec.seed)
        random.seed(plan.spec.seed)
        TargetTraits.of(self._system.target).reseed(plan.spec.seed)
        return replace(prepare_on(self._system, plan.spec, plan), on_load=self._on_load)

    def _on_load(self, load: Load) -> None:
        self._load = load
        self._obey(self._report())

    def _ask(self, report: Report) -> bytes:
        return self._host.ask(pickle.dumps(report))

    def _input(self, name: str) -> bytes:
        """Announces an input, so that the host can take a snapshot, and then gets it."""
        gc.freeze()  # Later collections are shorter.
        for _ in range(LEAD_TICKS):
            self._ask(Report(soon=name))
            time.sleep(0.001)
        return self._ask(Report(wants=name))

    def _now(self) -> int:
        return self._load.injector.journal.now() if self._load else -1

    def _report(self) -> bytes:
        answer = self._ask(Report(self._now(), events=self._events, files=self._mirror.news()))
        self._events.clear()
        return answer

    async def _tick(self) -> None:
        """Asks the host for an order at each tick. Only some ticks also send events and files."""
        for number in count():
            await asyncio.sleep((TICK_NS - max(0, self._now()) % TICK_NS) / SECOND)
            is_short = number % TICKS_PER_REPORT
            self._obey(self._ask(Report(self._now())) if is_short else self._report())

    def _obey(self, answer: bytes) -> None:
        """Carries out the order in the host's answer, if there is one and the load has begun."""
        if not answer or (load := self._load) is None:
            return
        order = parse(answer, Order, "order")
        results = LiveResults(load.injector.journal, self._plan.spec.keep_going)
        must_end = order.ends_load or (order.found and results.take(order.found))
        if must_end:
            load.end()
        if order.seed is not None:
            init.seed_kernel(order.seed)
            vary(load, generators(), order.seed, random.Random(order.seed))
        if order.command:
            self._tasks.create_task(self._execute(order, load))

    async def _execute(self, order: Order, load: Load) -> None:
        """Runs the command of an order on each of its nodes, and then ends the run."""
        cluster = load.injector.cluster
        states = await asyncio.gather(*map(cluster.processes.state, order.nodes))
        if threads := ClusterTraits.of(cluster).threads:  # A debugger must be the only tracer.
            for node in order.nodes:
                await threads.release(node, freezes=True)
        for node, state in zip(order.nodes, states, strict=True):
            node_command.run_on(cluster, node, state.pid, order.command, self._services.get(node))
        self._finish()

    def _finish(self) -> None:
        """Sends the remaining events and files to the host, and then the last report."""
        self._folder.close()
        self._ask(Report(events=self._events))
        patterns = ["crash.txt", *(f"nodes/*/{name}" for name in _AT_THE_END)]
        names = [
            str(path.relative_to(FOLDER)) for pattern in patterns for path in FOLDER.glob(pattern)
        ]
        for mirror in (self._mirror, Mirror(FOLDER, names)):
            while files := mirror.news():
                self._ask(Report(files=files))
        self._ask(Report(done=self._done))


class _Finder(machinery.FileFinder):
    """Finds modules without a listing. Otherwise each new file beside a client changes the run."""

    def _fill_cache(self) -> None:
        self._path_cache = self

    def __contains__(self, name: str) -> bool:
        return True


def main() -> None:
    """Does what all runs have in common, and then conducts a run."""
    bring_up(Netlink(socket.NETLINK_ROUTE), "lo")
    PortForwarder.poll_s = 0.1  # Otherwise its polls would cost more than a light load.
    PortForwarder.may_translate = False  # The guest would have to load the modules for NAT.
    NetnsRuntime().missing()  # This loads the kernel's modules.
    for kind in ("nemeses", "workloads", "checkers"):
        for name in plugins.found(kind):
            plugins.load(kind, name)
    loaders = (
        (machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES),
        (machinery.SourceFileLoader, machinery.SOURCE_SUFFIXES),
        (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES),
    )
    sys.path_hooks.insert(0, _Finder.path_hook(*loaders))
    asyncio.run(Guest().run())


if __name__ == "__main__":
    main()

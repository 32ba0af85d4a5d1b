"""Conducts a run in the machine: gives the guest its inputs, and stores what it reports.

The harness kills a guest that does not respond for a minute. The last 0.2 s of that run are lost.
After a SQL anomaly, the harness writes its script, but does not run it.
"""

from __future__ import annotations

import json
import os
import pickle
import signal
import threading
from collections import deque
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from time import monotonic
from typing import IO

from harness.core.errors import EnvironmentFailure, HarnessError
from harness.core.events import Noted, PhaseBegan, RunEvent, Subscriber
from harness.core.util.signals import delayed
from harness.engine import PreparedRun, Recording
from harness.optional.vm import init, inputs, mirror, snapshots
from harness.optional.vm.file_server import FileServer
from harness.optional.vm.machine import Machine
from harness.optional.vm.messages import LEAD_TICKS, PLAN, SECRETS, SET_UP, TICK_NS, Order, Report
from harness.optional.vm.recipe import Recipe, Repetition, outputs_of
from harness.optional.vm.snapshots import HostState, key_of
from harness.runs.judge.live_check import InlineLiveChecker, isolation_level, judged_live
from harness.store import layout
from harness.store.codec import parse, to_json
from harness.store.rehearsal import save_rehearsal
from harness.store.run import RunFolder

QUIET_S = 20.0
"""How often a line shows that the guest still works."""
BOOT_FILES = 700
"""About how many files the guest reads until it has loaded Python and the harness."""


def conduct_in_vm(
    run: PreparedRun, folder: RunFolder, observer: Subscriber, stop: threading.Event | None
) -> Recording:
    """Returns what the guest has recorded, however it has ended."""
    host = None
    try:
        with ExitStack() as stack:
            host = _Host(run, folder.path, observer)
            done = host.conduct(stack, stop or threading.Event())
    except (KeyboardInterrupt, HarnessError) as error:
        done = Recording(error=error, interrupted=isinstance(error, KeyboardInterrupt))
    except OSError as error:
        done = Recording(error=EnvironmentFailure(f"The guest cannot continue: {error}"))
    meta = parse((folder.path / layout.META).read_bytes(), layout.Meta, layout.META)
    folder.meta = replace(meta, version=folder.meta.version, started_utc=folder.meta.started_utc)
    if host is not None:
        host.recipe_so_far().save(folder.path)
        done.origin_ns = meta.origin_monotonic_ns
        done.duration_ns = done.duration_ns or max(0, host.at_ns)
    save_rehearsal(folder.path, done.rehearsal)
    folder.finish(done.duration_ns)
    return done


class _Host:
    """The host's side of one run.

    A place for a snapshot is the name of the input that follows it, or a time of the load.

    Attributes:
        at_ns: the guest's time since the load began. It is negative before.
        _new: the orders that a repetition adds. They replace the recorded ones from then on.
        _orders, _given: the orders that the guest has yet to get, and those that it has got.
        _events: the events before the load, which a snapshot keeps.
        _soon: the input that the guest is about to ask for.
        _stale: a changed file because of which a snapshot did not fit.
        _shown: when the progress was last shown, on the monotonic clock.
    """

    def __init__(self, run: PreparedRun, folder: Path, observer: Subscriber) -> None:
        self._folder = folder
        self._observer = observer
        self._live = None
        self._new: tuple[Order, ...] = ()
        if isinstance(run, Repetition):
            self._recipe = run.recipe
            self._new = run.orders
        else:
            self._recipe = Recipe.of(run)
            if model := judged_live(run.workload, run.checkers):
                self._live = InlineLiveChecker(model, True, isolation_level(run.checkers))
        old = (
            order
            for order in self._recipe.orders
            if all(order.at_ns < new.at_ns for new in self._new)
        )
        self._orders = deque((*old, *self._new))
        self._given: list[Order] = []
        self._files = FileServer({}, self._recipe.inputs)
        self._events: list[RunEvent] = []
        self._soon = self._stale = ""
        self._done: Recording | None = None
        self._shown = monotonic()
        self._has_booted = False
        self.at_ns = -1

    def conduct(self, stack: ExitStack, stop: threading.Event) -> Recording:
        """Runs the guest from the latest snapshot that fits, and makes the missing snapshots."""
        self._observer(PhaseBegan(0, "set-up"))
        keys = self._keys()
        self._stop = stop
        with snapshots.locked([*keys.values()][-1]):
            snapshot, missing = self._restore(keys)
            answers = {init.FILES: self._files.answer, init.HARNESS: self._answer}
            self._machine = machine = Machine(stack, self._recipe.boot, answers)
            stack.callback(self._keep_console)
            machine.start(snapshot and stack.enter_context(snapshot))
            for place in missing:
                if isinstance(place, str) or place == missing[-1]:
                    self._save_at(place, keys[place])
        while self._done is None:
            self._serve()
        return self._done

    def recipe_so_far(self) -> Recipe:
        """The recipe that repeats this run."""
        outputs = outputs_of(self._folder) if self._done else {}
        read = dict(sorted(self._files.inputs.items()))
        return replace(self._recipe, orders=(*self._given,), inputs=read, outputs=outputs)

    def _keys(self) -> dict[str | int, str]:
        """Returns the key of the snapshot at each place, in the order of the run.

        A key covers all earlier inputs. The load has places only before the first new order.
        """
        recipe = self._recipe
        lead_ns = LEAD_TICKS * TICK_NS
        booted = key_of(snapshots.hardware(), recipe.qemu, recipe.boot, recipe.start)
        ready = key_of(booted, recipe.set_up, recipe.secrets)
        loaded = key_of(ready, recipe.plan, recipe.orders)
        times = range(lead_ns, self._new[0].at_ns - lead_ns, lead_ns) if self._new else ()
        return {SET_UP: booted, PLAN: ready, **{at_ns: key_of(loaded, at_ns) for at_ns in times}}

    def _restore(self, keys: Mapping[str | int, str]) -> tuple[IO[bytes] | None, list[str | int]]:
        """Returns the latest snapshot that fits, and the places after it."""
        missing: list[str | int] = []
        state = HostState({})
        file = None
        for place in reversed([*keys]):
            if found := snapshots.find(keys[place], self._fits):
                state, file = found
                break
            missing.insert(0, place)
        words = "starts the servers" if PLAN in missing else "continues from a snapshot"
        why = f", because {self._stale} has changed" if self._stale and PLAN in missing else ""
        self._observer(Noted(0, f"the guest {words if file else 'boots'}{why}"))
        self._files = FileServer(state.inputs, self._recipe.inputs)
        self._take(Report(state.at_ns, events=state.events, files=state.files))
        while self._orders and self._orders[0].at_ns <= self.at_ns:
            self._given.append(self._orders.popleft())
        return file, missing

    def _fits(self, state: HostState) -> bool:
        """Returns whether a snapshot has the files of this run, and precedes its new orders.

        A repetition compares with the recorded files. A new run compares with today's.
        """
        if recorded := self._recipe.inputs:
            is_early = all(state.at_ns < order.at_ns for order in self._new)
            return is_early and state.inputs.items() <= recorded.items()
        changed = inputs.changed(state.inputs)
        self._stale = self._stale or "".join(changed[:1])
        return not changed

    def _save_at(self, place: str | int, key: str) -> None:
        """Lets the guest run up to a place, and stores a snapshot there.

        It stores none if the guest has ended, passed that input, or got a new order before it
        paused.
        """

        def is_there() -> bool:
            return self._soon == place if isinstance(place, str) else self.at_ns >= place

        while not (is_there() or self._done):
            self._serve()
        self._machine.pause()
        is_changed = any(order in self._given for order in self._new)
        if is_there() and not (is_changed or self._done):
            paths = (path for path in self._folder.rglob("*") if path.is_file())
            names = {str(path.relative_to(self._folder)) for path in paths} - {layout.PLAN}
            files = [(name, 0, (self._folder / name).read_bytes()) for name in names]
            state = HostState(self._files.inputs, self.at_ns, files, self._events)
            snapshots.save(key, state, self._machine)
        self._machine.resume()

    def _serve(self) -> None:
        if self._stop.is_set():
            raise KeyboardInterrupt
        self._machine.serve()
        if monotonic() > self._shown + QUIET_S:
            self._shown = monotonic()
            self._observer(Noted(max(0, self.at_ns), self._progress()))

    def _progress(self) -> str:
        if self.at_ns >= 0:
            return "the guest runs"
        read = sum(question.startswith(inputs.CONTENT) for question in self._files.inputs)
        if self._has_booted:
            return f"step 3 of 3: the guest starts the servers ({read:,} files read)"
        if read:
            total = max(read, BOOT_FILES)
            return f"step 2 of 3: the guest loads the harness ({read} of about {total} files)"
        return "step 1 of 3: Linux starts (all steps take one or two minutes on an idle core)"

    def _answer(self, message: bytes) -> bytes:
        """Takes a report, and returns the input that the guest wants, a due order, or nothing.

        An empty message comes from the guest's first process, which gets the command to start.
        """
        recipe = self._recipe
        if not message:
            return os.fsencode("\0".join(recipe.start))
        try:
            report: Report = pickle.loads(message)
        except (AttributeError, ImportError, TypeError) as error:
            raise EnvironmentFailure(
                f"The guest's report cannot be read: {error}. Use the harness that made the run."
            ) from error
        self._take(report)
        if report.wants:
            self._has_booted = True
            secrets = json.dumps({name: os.environ[name] for name in recipe.secrets})
            known = {SET_UP: recipe.set_up, SECRETS: secrets, PLAN: recipe.plan}
            return known[report.wants].encode()
        if self._orders and self._orders[0].at_ns <= report.at_ns:
            self._given.append(self._orders.popleft())
            return to_json(self._given[-1])
        return b""

    def _take(self, report: Report) -> None:
        """Stores a report's files, and passes on its events. A live violation becomes an order."""
        if report.files:
            with delayed(signal.SIGINT, signal.SIGTERM):
                mirror.apply(self._folder, report.files)
        self.at_ns = max(self.at_ns, report.at_ns)
        self._soon = report.soon
        self._done = self._done or report.done
        for event in report.events:
            if isinstance(event, PhaseBegan) and event.phase == "set-up":
                continue  # Here it began before the boot.
            if self.at_ns < 0:
                self._events.append(event)
            self._observer(event)
            if self._live:
                self._live(event)
        if self._live and (found := self._live.so_far) and found.violation is not None:
            self._live = None
            self._orders.append(Order(self.at_ns, found))

    def _keep_console(self) -> None:
        if text := self._machine.console():
            (self._folder / "console.txt").write_bytes(text)

"""Starts runs with all faults, for tests that interrupt them and look for leftovers."""

from __future__ import annotations

import json
import os
import secrets
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.core.run import RunRecord
from harness.runtime.docker.engine import Engine
from harness.runtime.docker.leftovers import dead_runs, remove
from harness.runtime.netns import NetnsRuntime
from harness.store.load import load_run
from tests.cli.commands import SLOW_START
from tests.support.audit import TOKEN, groups, mounts, on_engine, processes, tables

LOOK_S = 0.01


@dataclass
class Run:
    """A ``harness run`` in its own process, as a user would start it."""

    runtime: str
    out: Path
    seed: int
    nemesis: str = "all"
    time_limit_s: float = 30.0
    nodes: int = 3
    system: tuple[str, ...] = ()
    """Options that select another system and its nodes. Empty for the reference cluster."""
    prologue: str = ""
    """Python code that the process of the run executes first."""
    token: str = field(default_factory=lambda: secrets.token_hex(8))
    process: subprocess.Popen[str] = field(init=False)
    ids: set[str] = field(default_factory=set)
    """The ids of the run, as found in the labels of its containers and networks."""

    def __post_init__(self) -> None:
        options = f"run --runtime {self.runtime} --nemesis {self.nemesis} --intensity brutal"
        options += f" --time-limit {self.time_limit_s}"
        options += "" if self.system else f" --nodes {self.nodes}"
        options += f" --seed {self.seed} --out {self.out} {SLOW_START}"
        # A shell starts background jobs with SIGINT ignored, and child processes inherit this.
        heed_sigint = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
        main = "import sys; from harness.cli import main; sys.exit(main(sys.argv[1:]))"
        self.process = subprocess.Popen(
            [
                sys.executable,
                "-c",
                f"{heed_sigint}\n{self.prologue}\n{main}",
                *options.split(),
                *self.system,
            ],
            env={**os.environ, TOKEN: self.token},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    @property
    def folder(self) -> Path | None:
        """The folder of the run, or None before it exists."""
        latest = self.out / "latest"
        return latest.resolve() if latest.exists() else None

    def phase(self) -> str:
        """The name of the current phase, or an empty text before the first."""
        with suppress(OSError, ValueError, LookupError, AssertionError):
            assert self.folder is not None
            meta = json.loads((self.folder / "meta.json").read_text())
            return str(meta["phases"][-1]["name"])
        return ""

    def active_faults(self) -> int:
        """The number of faults that are active."""
        found: dict[str, bool] = {}
        with suppress(OSError, ValueError, AssertionError):
            assert self.folder is not None
            for line in (self.folder / "faults.jsonl").read_text().splitlines():
                data = json.loads(line)
                found[data["record"]["id"]] = data["what"] == "began"
        return sum(found.values())

    def under_fault(self) -> bool:
        """Whether a fault is active."""
        return self.active_faults() > 0

    def until(self, condition: Callable[[], bool], limit_s: float = 120.0) -> None:
        """Waits until the condition holds. Fails if the run ends first, or after ``limit_s``."""
        deadline = time.monotonic() + limit_s
        while not condition():
            assert self.process.poll() is None, self.ended()
            if time.monotonic() > deadline:
                self.process.kill()
                raise AssertionError(f"not within {limit_s:.0f} s: {self.ended()}")
            time.sleep(LOOK_S)
        self.ids |= set(on_engine(self.process.pid).values())

    def send(self, *signals: signal.Signals) -> None:
        """Sends signals without a pause between them."""
        for number in signals:
            self.process.send_signal(number)

    def ended(self, limit_s: float = 120.0) -> str:
        """Waits until the run has ended, and returns its output.

        After ``limit_s``, kills the run and raises an exception.
        """
        try:
            return self.process.communicate(timeout=limit_s)[0]
        except subprocess.TimeoutExpired:
            self.process.kill()
            raise

    def left(self, limit_s: float = 30.0) -> list[str]:
        """Returns what the run has left on this machine.

        Waits up to ``limit_s`` seconds until nothing is left.
        """
        deadline = time.monotonic() + limit_s
        pid = self.process.pid
        while True:
            there = on_engine(pid)
            self.ids |= set(there.values())
            found = [*there, *tables(self.ids), *groups(pid), *mounts(self.out)]
            found += processes(self.token)
            if not found or time.monotonic() > deadline:
                return found
            time.sleep(0.1)


def left_after_sweeps(run: Run, limit_s: float = 30.0) -> list[str]:
    """Cleans up after a dead run several times, as later runs do. Returns what is still left.

    Cleaning up once may not be enough, because the Docker engine may still create things that the
    dead run had requested.
    """
    deadline = time.monotonic() + limit_s
    while True:
        sweep(run.runtime)
        found = run.left(1.0)
        if not found or time.monotonic() > deadline:
            return found


def sweep(runtime: str) -> list[str]:
    """Cleans up after dead runs, as each run does before it starts.

    ``harness clean`` does the same and also removes old images. Returns a description of each thing
    that was removed.
    """
    if runtime == "netns":
        return list(NetnsRuntime().clean())
    engine = Engine.connect()
    try:
        return [words for run_id in dead_runs(engine) for words in remove(engine, run_id)]
    finally:
        engine.close()


RAISES = """
from harness.workloads.register import Register
def next_call(self, thread, given=Register.next):
    self.calls = getattr(self, "calls", 0) + 1
    if self.calls > 200:
        raise ZeroDivisionError("on purpose")
    return given(self, thread)
Register.next = next_call
"""


def recorded(run: Run) -> RunRecord:
    """Returns the record that the run has stored, which must contain operations."""
    assert run.folder is not None
    record = load_run(run.folder)
    assert len(record.history) > 5
    return record

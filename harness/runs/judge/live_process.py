"""The process of the live check: reads history.jsonl while the engine writes it.

The process ends when its standard input closes. Each run on real nodes starts one, so this module
does not import the engine, the store or asyncio.
"""

from __future__ import annotations

import os
import select
import signal
import sys
import time
from contextlib import redirect_stdout
from io import BytesIO
from math import inf
from pathlib import Path

import msgspec

from harness.checker.live import LiveCheck, LiveVerdict
from harness.checker.live_transactions import GROWTH, LiveTransactions
from harness.checker.model import Model
from harness.checker.models.registry import MODELS
from harness.core.protocols import Limits
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import Verdict
from harness.histories.tail import Tail

LIMITS = Limits(time_s=5.0, memory_bytes=512 << 20)
"""Limits of the live check. The check after the run has higher ones."""

NICE = 10
"""The nice value of the process, so that the nodes and the clients have a higher priority."""

LOOK_S = 0.25
SHARE = 4
"""How often the live check searches for a violation.

A search starts at least ``LOOK_S`` seconds after the start of the previous one. After a long search
the pause is longer, so that searches take at most a quarter (1/``SHARE``) of the time.
"""

_PROGRAM = (
    # Modules are never garbage, so the collector need not visit them.
    "import gc; gc.disable(); from harness.runs.judge.live_process import main; "
    "gc.freeze(); gc.enable(); main()"
)


def command(history: Path, model: str, level: str = "") -> tuple[str, ...]:
    """The command line that starts the process."""
    return sys.executable, "-c", _PROGRAM, str(history), model, level


def live_search(model: Model | str, level: str, limits: Limits) -> LiveCheck | LiveTransactions:
    """The search for an isolation level if there is one, or else for linearizability."""
    return LiveTransactions(str(model), level, limits) if level else LiveCheck(model, limits)


def follow(history: Path, model: Model | str, level: str = "") -> None:
    """Checks a growing history until standard input closes, and prints each new result.

    Searches start at least ``LOOK_S`` seconds apart, and take at most 1/``SHARE`` of the time.
    """
    search, tail = live_search(model, level, LIMITS), Tail()
    if isinstance(search, LiveTransactions):
        _follow_transactions(history, search)
        return
    due = 0.0
    changed = False
    with history.open("rb") as file:
        while not select.select([sys.stdin], [], [], LOOK_S)[0]:
            for event in tail.read(file.read()):
                search.feed(event)
                changed = True
            began = time.monotonic()
            if changed and began >= due:
                changed = False
                with redirect_stdout(sys.stderr):  # A user's model may print.
                    so_far = search.check()
                _print(so_far)
                due = began + max(LOOK_S, SHARE * (time.monotonic() - began))
                if so_far.violation is not None:
                    due = inf


def _follow_transactions(path: Path, search: LiveTransactions) -> None:
    """Reads the whole file for each analysis. The reader makes no Python objects."""
    # The check of linearizability starts sooner without these.
    from harness.histories.own_format import read_own
    from harness.histories.source import Source

    size = 0.0
    due = 0.0
    while not select.select([sys.stdin], [], [], LOOK_S)[0]:
        if (began := time.monotonic()) < due or path.stat().st_size <= GROWTH * size:
            continue
        lines = path.read_bytes()
        lines = lines[: lines.rindex(b"\n") + 1]
        history = read_own(Source(BytesIO(lines), str(path))).history
        completed = lines.count(b"\n") - 1 - len(history)
        size, lines = len(lines), b""
        so_far = search.verdict_of(history, completed, history.until_ns())
        _print(so_far)
        due = began + SHARE * (time.monotonic() - began) if so_far.verdict is Verdict.VALID else inf


def _print(so_far: LiveVerdict) -> None:
    os.write(sys.stdout.fileno(), msgspec.json.encode(so_far) + b"\n")


def _own_model(folder: Path, model: str) -> Model | str:
    """Makes the user's models and functions known in this process. Returns the run's model."""
    # Most live checks start sooner without these.
    from harness.checker.application.states import States
    from harness.runs.plan.plugins import application, plug_in
    from harness.store import load_run

    plan = load_run(folder).plan
    with redirect_stdout(sys.stderr):  # The standard output is for verdicts.
        for file in plan.spec.plugins if plan else ():
            plug_in(file)
        app = application(model)
        return States(app).model(invariants=True) if app else model


def main() -> None:
    """Runs the live check as a separate process."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.nice(NICE)
    history, model = Path(sys.argv[1]), sys.argv[2]
    is_ours = model.partition(":")[0] in {*MODELS, *TRANSACTION_MODELS}
    follow(history, model if is_ours else _own_model(history.parent, model), *sys.argv[3:])

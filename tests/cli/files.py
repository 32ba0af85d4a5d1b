"""Writes and reads the files that commands use."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from harness.core.events import FaultChanged, LoadBegan
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import Call, Complete, Completion, Event, Invoke, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.run import Ending
from harness.core.verdict import CheckResult, ExitCode, Verdict
from harness.store import RunFolder
from harness.store.run import save_judgement


def rows(out: Path) -> list[tuple[object, ...]]:
    """Returns combination, seed, verdict and digest of each run that has ended."""
    query = "select combination, seed, word, digest from runs order by 1, 2"
    # A suite that has just started has no database yet, or an empty one.
    with suppress(sqlite3.OperationalError), closing(sqlite3.connect(out / "results.sqlite")) as db:
        return db.execute(query).fetchall()
    return []


def answered(*calls: tuple[str, Any]) -> list[Event]:
    """Returns the events of one process that makes these calls, one after the other.

    For a read, the given value is its result. For other calls it is the argument.
    """
    events: list[Event] = []
    for f, value in calls:
        at = len(events)
        argument, result = (None, value) if f == "read" else (value, None)
        events.append(Invoke(at, 0, "n1", at * 10, Call(f, "k", argument)))
        events.append(Complete(at + 1, at, at * 10 + 5, Completion(Outcome.OK, result)))
    return events


PLAN = Plan(
    RunSpec(nemeses=("partition",), nodes=3, min_ok_during=1), "netns", ("n1", "n2", "n3"), ()
)
TOOK_EFFECT = Proof(True, "41 packets were dropped")
UNDONE = Proof(True, "packets pass")


def stored_run(
    out: Path, events: Iterable[Event], *, effect: Proof = TOOK_EFFECT, finished: bool = True
) -> Path:
    folder = RunFolder.create(out, PLAN.spec)
    folder.save_plan(PLAN)
    folder(LoadBegan(0, "register", ("linearizable",)))
    for event in events:
        folder(event)
    fault = FaultRecord("F1", "partition", 0, 0, 50, "n1 | n2 n3", {}, effect, UNDONE)
    folder(FaultChanged(0, fault))
    liveness = CheckResult("liveness", Verdict.VALID, "every node served")
    if finished:
        folder.finish(1000)
        save_judgement(folder.path, Ending("valid", ExitCode.VALID, "Fine."), [liveness])
    folder.close()
    return folder.path

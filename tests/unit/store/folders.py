"""The folder of a stored run."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from harness.core.events import FaultChanged, LoadBegan, NodesSampled, Noted, PhaseBegan
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import Call, Complete, Completion, Invoke, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import NodeStatus
from harness.core.run import Ending
from harness.core.values import Value
from harness.core.verdict import CheckResult, ExitCode, Verdict
from harness.store import RunFolder
from harness.store.run import save_judgement
from tests.support.faults import recorded

SPEC = RunSpec(seed=7, nodes=2)
PLAN = Plan(SPEC, "netns", ("n1", "n2"), ())
NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
ORIGIN = 1_000_000
BEGAN = recorded(
    FaultRecord("F1", "kill", 10, 20, None, "n1", {"nodes": ("n1",)}, *(Proof(False, "-"),) * 2)
)
ENDED = recorded(
    BEGAN, ended_ns=50, healing_ns=30, took_effect=Proof(True, "+"), healed=Proof(True, "+")
)
RESULT = CheckResult("linearizable", Verdict.VALID, "fine")
ENDING = Ending("valid", ExitCode.VALID, "Fine.")
LOG = "".join(f"line {number}\n" for number in range(100_000))


def run_folder(out: Path, *, finished: bool = True, answer: Value = 3) -> Path:
    folder = RunFolder.create(out, SPEC, NOW)
    folder.save_plan(PLAN)
    folder(PhaseBegan(-100, "set-up"))
    folder(LoadBegan(ORIGIN, "register", ("linearizable",)))
    folder(PhaseBegan(0, "load"))
    folder(Invoke(0, 0, "n1", 5, Call("write", "k", 3)))
    folder(FaultChanged(0, BEGAN))
    folder(Complete(1, 0, 30, Completion(Outcome.OK)))
    folder(NodesSampled(35, (NodeStatus("n1", "leader", 1, "n1", 0),)))
    both = NodeStatus("n1", "leader", 1, "n1", 0), NodeStatus("n2", "follower", 1, "n1", 0)
    folder(NodesSampled(40, both))
    folder(Invoke(2, 0, "n1", 45, Call("read", "k")))
    folder(FaultChanged(0, ENDED))
    home = folder.nodes / "n1"
    home.mkdir()
    (home / "log.txt").write_text(LOG)
    if finished:
        folder(Complete(3, 2, 60, Completion(Outcome.OK, answer)))
        folder(PhaseBegan(70, "recovery"))
        folder(Noted(70, "something"))
        folder.finish(100)
        save_judgement(folder.path, ENDING, [RESULT])
    folder.close()
    return folder.path

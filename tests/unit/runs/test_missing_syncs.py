"""A missing sync has one id in all runs, and its simulated fix reaches the right ones."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.core import findings
from harness.core.capabilities.crash_states import CrashState, FileOperation
from harness.core.effects import Effect, EffectSpan, Undone
from harness.core.results.crash_findings import Diagnosis
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.runs.crashes.diagnoses import Site, missing_sync
from harness.runs.crashes.suspects import suspected_syncs
from harness.runs.crashes.timeline import START, DiskLog, Life, Timeline
from tests.unit.reports import records

RENAME, REMOVAL = Undone("rename", "snap/*.db", "snap"), Undone("remove", "snap/*.old", "snap")
WRITE, CREATION = Undone("write", "wal/*.log"), Undone("create", "wal/*.log", "wal")
EXIT = Anomaly(
    findings.DOES_NOT_START_AGAIN, "", nodes=("n1",), at_ns=records.ms(50), detail="no snapshot"
)


def searched(verb: str, path: str, name: str, detail: str = "") -> Diagnosis:
    """What a search says about an operation that lacks a sync."""
    life = Timeline(Life(CrashState(0), (START,)), "log", ["n1"], 1)
    life.logs["n1"] = DiskLog(0, [FileOperation(1, verb, path, f"{verb} {name}", detail)])
    return missing_sync(Site(life, 0), 1)


def loss(node: str, at_ms: int, *undone: Undone, has_synced: bool = True) -> EffectSpan:
    at_ns = records.ms(at_ms)
    return EffectSpan(Effect.POWER_LOST, (node,), (), at_ns, undone=undone, has_synced=has_synced)


def walk(*losses: EffectSpan) -> RunRecord:
    fault = replace(records.fault("W1", "power", 0, 1, ""), effects=losses)
    return replace(records.valid(), faults=(fault,))


def keys(record: RunRecord) -> list[str]:
    return [one.key for one in suspected_syncs(record, EXIT)]


@pytest.mark.parametrize(
    ("operation", "undone"),
    [
        (("rename", "snap/7.db", "snap/*.db", "to snap/db"), RENAME),
        (("rename", "tmp/7.db", "tmp/*.db", "to snap/db"), Undone("rename", "tmp/*.db", "snap")),
        (("create", "log", "log"), Undone("create", "log", ".")),
        (("write", "wal/7.log", "wal/*.log"), WRITE),
        (("truncate", "log", "log"), Undone("truncate", "log")),
    ],
)
def test_a_walk_suspects_what_a_search_finds(operation, undone) -> None:
    (suspect,) = suspected_syncs(walk(loss("n1", 10, undone)), EXIT)
    assert replace(suspect, words="") == replace(searched(*operation), words="")


def test_the_last_loss_of_the_failed_node_is_suspected_first() -> None:
    record = walk(
        loss("n1", 10, CREATION),
        loss("n1", 20, RENAME, REMOVAL, WRITE),
        loss("n2", 30, Undone("write", "other")),
        loss("n1", 60, Undone("write", "after the violation")),
    )
    assert keys(record) == [
        "sync the folder snap",
        "sync wal/*.log after write wal/*.log",
        "sync the folder wal",
        "sync other after write other",
    ]


def test_a_sync_that_the_run_has_added_is_not_suspected() -> None:
    record = walk(loss("n1", 10, RENAME, CREATION))
    plan = records.PLAN.with_syncs(["sync the folder snap"])
    assert keys(replace(record, plan=plan)) == ["sync the folder wal"]


def test_a_system_without_syncs_has_one_suspect() -> None:
    early = loss("n1", 10, CREATION, WRITE, has_synced=False)
    (suspect,) = suspected_syncs(walk(early), EXIT)
    assert (suspect.key, len(suspect.added_syncs)) == ("sync everything", 2)
    assert len(keys(walk(early, loss("n2", 20)))) == 2

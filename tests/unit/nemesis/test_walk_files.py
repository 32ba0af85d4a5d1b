"""Tests that a walk notes the changes of files in their steps, and waits for no slow disk."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.core.walks import FileChanges
from harness.nemesis.walk import conditions, files
from harness.nemesis.walk.conditions import Conditions
from harness.nemesis.walk.files import Files

PATIENT_S = 60


def test_new_replaced_and_removed_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "LATE_S", PATIENT_S)
    data = tmp_path / "n1" / "data"
    (data / "snap").mkdir(parents=True)
    for name in ("wal", "db", "snap/1"):
        (data / name).touch()
    cluster: Any = SimpleNamespace(home=tmp_path.joinpath)
    watched = Files(cluster, ["n1", "without a folder"])

    async def walk() -> None:
        await watched.look(0, PATIENT_S)
        (data / "wal").write_text("more")
        await watched.look(1, PATIENT_S)
        (data / "snap/1").rename(data / "snap/2")
        (data / "db.new").touch()
        (data / "db.new").rename(data / "db")
        await watched.look(2, PATIENT_S)

    asyncio.run(walk())
    assert watched.changes == [FileChanges(2, 1, "n1", ["snap/2"], ["db"], ["snap/1"])]


def test_a_step_does_not_wait_for_a_slow_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    listing, is_free = {"wal": 1}, asyncio.Event()

    class Disks:
        async def inodes(self, _node: str) -> dict[str, int]:
            await is_free.wait()
            return {**listing}

    cluster: Any = SimpleNamespace(disks=Disks(), home=Path)
    watched = Files(cluster, ["n1"])

    async def walk() -> None:
        is_free.set()
        await watched.look(0, PATIENT_S)
        is_free.clear()
        listing["wal"] = 2
        monkeypatch.setattr(files, "LATE_S", 0)
        await watched.look(1)
        is_free.set()
        await watched.look(2, PATIENT_S)
        monkeypatch.setattr(files, "LATE_S", PATIENT_S)
        await watched.look(3, PATIENT_S)

    asyncio.run(walk())
    assert watched.changes == [FileChanges(3, 0, "n1", [], ["wal"], [])]


@pytest.mark.parametrize(("snapshot_after", "expected"), [(200, [200, 200]), (10**6, [400, 100])])
def test_a_flood_waits_for_a_new_file_on_the_disks(monkeypatch, snapshot_after, expected) -> None:
    monkeypatch.setattr(conditions, "FLOOD_S", PATIENT_S)
    monkeypatch.setattr(conditions, "MOST_WRITES", 400)
    writes: list[Any] = []

    async def inodes(_node):
        return {"snapshot": len(writes) // snapshot_after}

    async def state(_node):
        return SimpleNamespace(state="running")

    cluster: Any = SimpleNamespace(
        disks=SimpleNamespace(inodes=inodes), processes=SimpleNamespace(state=state), home=Path
    )
    seen = SimpleNamespace(
        own_calls=None,
        now=lambda: len(writes),
        acknowledged=lambda _nodes, since: iter(writes[since:]),
    )

    def burst(_node, threads, _calls):
        writes.extend([None] * (50 if threads == 2 else 0))

    context: Any = SimpleNamespace(cluster=cluster, seen=seen, burst=burst)
    waits = Conditions(context, Files(cluster, ["n1"]), lambda: False)

    async def flood():
        del writes[:]
        return await waits.flood(["n1"], least=100)

    assert [asyncio.run(flood()) for _ in expected] == expected

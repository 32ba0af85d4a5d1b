"""Tests that a backup is restored only if no acknowledged write is lost with it."""

import asyncio
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from harness.core.observations import Observations
from harness.core.operations import Call, Completion, Outcome
from harness.engine.journal import Journal
from harness.nemesis.repair import Repair
from tests.support.fakes import FakeCluster, FakeTarget, context, run


@pytest.mark.parametrize(
    ("writes", "has_leader", "is_in_place", "is_restored", "is_sound"),
    [
        ([], False, False, True, False),
        ([("n1", 0.5)], True, False, False, False),  # The answer arrives after the server's exit.
        ([("n2", 0)], True, False, False, False),
        ([("n2", 0)], True, True, False, True),
        ([("n2", 0), ("n2", 2), ("n2", 2)], True, False, True, False),
        ([("n2", 0), ("n2", 2), ("n2", 2)], False, False, False, False),
    ],
)
def test_when_the_backup_is_used(writes, has_leader, is_in_place, is_restored, is_sound):
    async def write(journal):
        for node, duration_s in writes:
            index = journal.invoke(0, node, Call("write", "k", 1))
            await asyncio.sleep(duration_s)
            journal.complete(index, Completion(Outcome.OK))

    async def repair():
        cluster, journal, disks = FakeCluster(), Journal(), AsyncMock()
        disks.is_damage_in_place.return_value = is_in_place
        await cluster.processes.kill("n1")
        seen = Observations(journal.operations, journal.now, open=journal.open)
        target: Any = FakeTarget(cluster) if has_leader else object()
        where = replace(context(cluster), target=target, seen=seen)
        _, result = await asyncio.gather(write(journal), Repair(where, disks, "n1", 0).run())
        return disks.restore.called, result

    assert run(repair()) == (is_restored, is_sound)

"""Which of several services get the load."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from harness.core.cluster.services import Service
from harness.core.errors import UsageError
from harness.core.operations import Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom import entry

SERVICES = Service("a", ("a",)), Service("b", ("b",))


def chosen(monkeypatch, *, meet: bool) -> list[str]:
    """Each node keeps its first write to itself. If they ``meet``, they share the later ones."""
    monkeypatch.setattr(entry, "GRACE_S", 0.01)
    monkeypatch.setattr(entry, "_PAUSE_S", 0.005)
    data: dict[str, dict] = {"a": {}, "b": {}}

    async def probe(_node):
        return True, ""

    async def invoke(node, call):
        if call.f == "write":
            for holder in data if meet and data[node] else [node]:
                data[holder][call.key] = call.value
        return Completion(Outcome.OK, data[node].get(call.key))

    trials = entry.Trials(TargetOptions(workload="register"), probe, invoke)
    cluster = SimpleNamespace(nodes=("a", "b"), network=None)
    search = entry.EntrySearch(cluster, SERVICES, trials, lambda _: ())
    return [service.name for service in asyncio.run(search.run(60))]


def test_a_write_that_is_lost_at_the_start_does_not_split_a_cluster(monkeypatch) -> None:
    assert chosen(monkeypatch, meet=True) == ["a", "b"]


def test_only_the_user_can_choose_between_unrelated_stores(monkeypatch) -> None:
    with pytest.raises(UsageError, match="different data"):
        chosen(monkeypatch, meet=False)

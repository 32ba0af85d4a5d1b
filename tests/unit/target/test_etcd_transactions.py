"""Tests what etcd's client writes for a transaction, and which outcome it reports."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

import pytest

from harness.core.errors import UsageError
from harness.core.operations import Call, Completion, Outcome
from harness.core.transactions import TXN, Step
from harness.core.values import Value
from harness.target.adapters.systems.etcd_store import EtcdStore
from harness.target.adapters.systems.etcd_transactions import EtcdClient
from harness.target.adapters.systems.versioned import InDoubt, Refused


@dataclass
class Scripted:
    """A store with fixed answers. It records the commits."""

    rows: dict[str, Value] | Exception = field(default_factory=dict)
    answer: bool | Exception = True
    commits: list[tuple[Sequence[str], int, Mapping[str, str]]] = field(default_factory=list)

    async def snapshot(self, names: Sequence[str], timeout_s: float) -> object:
        if isinstance(self.rows, Exception):
            raise self.rows
        return 7, self.rows

    async def commit(
        self, names: Sequence[str], revision: int, texts: Mapping[str, str], timeout_s: float
    ) -> bool:
        self.commits.append((names, revision, texts))
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    def run(self, *steps: Step) -> Completion:
        client = EtcdClient(cast("EtcdStore", self), "n1")
        return asyncio.run(client.invoke(Call(TXN, None, steps), 5.0))


def test_a_transaction_sees_its_writes_and_guards_the_keys_that_it_only_read() -> None:
    store = Scripted({"txn/1": (4,)})
    done = store.run(("r", 2, None), ("append", 1, 5), ("r", 1, None))
    assert done.value == (("r", 2, None), ("append", 1, 5), ("r", 1, (4, 5)))
    assert store.commits == [(["txn/2", "txn/1"], 7, {"txn/1": "[4, 5]"})]


def test_a_read_by_predicate_guards_all_keys() -> None:
    store = Scripted({"txn/1": 8, "txn/2": 8, "txn/3": 9})
    done = store.run(("delete", 1, None), ("insert", 4, 8), ("rp", ("=", 8), None))
    assert done.value == (("delete", 1, None), ("insert", 4, 8), ("rp", ("=", 8), ((2, 8), (4, 8))))
    assert store.commits == [(["txn/1", "txn/4", "txn/"], 7, {"txn/1": "null", "txn/4": "8"})]


@pytest.mark.parametrize(
    ("store", "step", "outcome", "commits"),
    [
        (Scripted(), ("r", 1, None), Outcome.OK, 0),
        (Scripted(TimeoutError()), ("w", 1, 2), Outcome.FAIL, 0),
        (Scripted({"txn/1": 1}), ("insert", 1, 2), Outcome.FAIL, 0),
        (Scripted({"txn/1": 1}), ("append", 1, 2), Outcome.FAIL, 0),
        (Scripted(answer=False), ("w", 1, 2), Outcome.FAIL, 1),
        (Scripted(answer=Refused("too many requests")), ("w", 1, 2), Outcome.FAIL, 1),
        (Scripted(answer=InDoubt("leader changed")), ("w", 1, 2), Outcome.INFO, 1),
        (Scripted(answer=TimeoutError()), ("w", 1, 2), Outcome.INFO, 1),
    ],
)
def test_only_an_unanswered_commit_is_unknown_and_none_is_repeated(
    store: Scripted, step: Step, outcome: Outcome, commits: int
) -> None:
    assert (store.run(step).outcome, len(store.commits)) == (outcome, commits)


def test_an_unknown_predicate_is_refused() -> None:
    with pytest.raises(UsageError, match="has no step rp"):
        Scripted().run(("rp", ("<", 3), None))

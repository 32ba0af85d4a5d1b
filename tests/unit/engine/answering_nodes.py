"""Fake nodes that answer final reads."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from harness.core.cluster import Cluster
from harness.core.errors import NodeFailure
from harness.core.operations import Call, Complete, Completion, Invoke, Outcome
from harness.core.protocols import Client
from harness.engine.final_reads.reader import NOT_SENT, FinalReads
from tests.unit.engine.parts import (
    NO_CLUSTER,
    Recorder,
    Script,
    ScriptedClient,
    ScriptedTarget,
    as_target,
    journal,
)

NODES = ("n1", "n2", "n3")
OK = Completion(Outcome.OK, 1)
REFUSED = Completion(Outcome.FAIL, error="not the leader")
Answers = Callable[[str, Call], Completion]


@dataclass
class Nodes(ScriptedTarget):
    """A target with an answer for each node and call. It never becomes ready without ``serves``."""

    of: Answers = lambda node, call: OK
    serves: bool = True
    waits: int = 0

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        made = ScriptedClient(lambda call: self.of(node, call))
        self.clients.append((node, process, made))
        return made

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        self.waits += 1
        if not self.serves:
            raise NodeFailure("no node serves")


@dataclass
class Finals(Script):
    """A workload without a load."""

    last: Sequence[tuple[str | None, Call]] = field(default=())

    def final(self) -> Sequence[tuple[str | None, Call]]:
        return self.last


def asked(
    target: Nodes, last: Sequence[tuple[str | None, Call]], **options
) -> list[tuple[str, str, str]]:
    """Makes the final reads. Returns the node, the key and the outcome of each call."""
    recorder = Recorder()
    work = Finals([], last=last)
    reads = FinalReads(
        NO_CLUSTER, as_target(target), work, journal(recorder), NODES, 1.0, **options
    )
    asyncio.run(reads.run())
    called = {it.index: it for it in recorder.events if isinstance(it, Invoke)}
    ended = [it for it in recorder.events if isinstance(it, Complete)]
    assert len({it.process for it in called.values()}) == len(called) == len(ended)
    return [
        (
            called[it.of].node or "",
            str(called[it.of].call.key),
            "not sent" if it.completion.error == NOT_SENT else it.completion.outcome.value,
        )
        for it in ended
    ]

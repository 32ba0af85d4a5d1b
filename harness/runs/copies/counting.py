"""Begins and ends the count of a run's copies."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from harness.core.capabilities.marks import STORING, FindsMarks, SeenMarks
from harness.core.cluster import Cluster
from harness.core.errors import EnvironmentFailure, HarnessError
from harness.core.history.payloads import LARGE
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import Client, Workload
from harness.core.traits import WorkloadTraits
from harness.engine.liveness.recovery import exited_nodes
from harness.runs.copies.trial import LENGTHS, REFUSED, Trial
from harness.runs.copies.values import MarkedValues, MarkTable


class MarksRefused(EnvironmentFailure):
    """The trial of the marks has failed, and may have harmed the servers."""


def why_unmarked(spec: RunSpec, workload: Workload, *, needs_trial: bool) -> str:
    """Why the values of a workload must stay as they are. Empty if they are only labels."""
    known = {*LENGTHS, "read"} if needs_trial else {*STORING, "read", "dequeue"}
    stores = not STORING.isdisjoint(workload.functions)
    if not (WorkloadTraits.of(workload).has_payloads and stores and workload.functions <= known):
        return f"the values of the workload {spec.workload_name} cannot have marks"
    return "the values of --dataset large cannot have marks" if spec.dataset == LARGE else ""


@dataclass
class Counting:
    """The count of one run.

    Attributes:
        needs_trial: whether the client may be unable to carry marks.
        refusal: why the values have no marks.
        table: None while they have none.
    """

    needs_trial: bool = True
    are_texts: bool = False
    refusal: str = ""
    table: MarkTable | None = None
    _watched: dict[str, FindsMarks] = field(default_factory=dict)

    def wrapped(self, client: Client) -> Client:
        return MarkedValues(client, self.table) if self.table else client

    async def begin(
        self,
        cluster: Cluster,
        plan: Plan,
        functions: frozenset[str],
        client: Callable[[str], Client],
    ) -> None:
        """Gives all later clients marks, if the disks can look for them.

        Raises:
            MarksRefused: the run needs new servers.
        """
        disks = getattr(cluster, "disks", None)
        if self.refusal or not isinstance(disks, FindsMarks):
            return
        table = MarkTable(are_texts=self.are_texts)
        if self.needs_trial:
            trial = Trial(client, functions, plan.spec.operation_timeout_s)
            self.refusal = await trial.refusal(plan.called_nodes, table)
            if self.refusal == REFUSED or await exited_nodes(cluster):
                raise MarksRefused(REFUSED)
        if self.refusal:
            return
        for node in cluster.nodes:
            with suppress(HarnessError):  # A container may have no data folder.
                await disks.watch_marks(node)
                self._watched[node] = disks
                self.table = table

    async def end(self) -> SeenMarks:
        """What the disks have seen."""
        marks = dict(self.table.marks) if self.table else {}
        try:
            seen = {node: await disks.seen_marks(node) for node, disks in self._watched.items()}
        except HarnessError:
            seen = {}
        return SeenMarks(marks, seen, self.refusal)

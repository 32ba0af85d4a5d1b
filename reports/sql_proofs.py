"""The protocol of the optional feature that shows the anomalies of transactions as SQL."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol, cast

from harness.core.operations import Operation
from harness.core.plugins import feature
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly


class ProofDatabase(Protocol):
    """The database on which the transactions of a proof ran, or for which its script is written."""

    @property
    def title(self) -> str:
        """Its name, such as PostgreSQL."""

    def server(self, operation: Operation) -> str:
        """Where a transaction ran. Empty if it is unknown."""

    def statements(self, index: int) -> tuple[str, ...]:
        """What the client sent for the steps of a transaction. Often nothing is stored."""

    def script(
        self, anomaly: Anomaly, operations: Mapping[int, Operation], why: Sequence[str]
    ) -> str:
        """The anomaly as statements for several sessions. Empty if there is no such SQL."""


class SqlProofs(Protocol):
    """Knows the SQL of transactions."""

    def database(self, anomaly: Anomaly, promise: str, record: RunRecord | None) -> ProofDatabase:
        """The database for the proof of an anomaly."""


def sql_proofs() -> SqlProofs:
    """Loads the writer of SQL scripts."""
    return cast(SqlProofs, feature("sql-proofs"))

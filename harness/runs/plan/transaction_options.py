"""The isolation level that a database is asked for, and the promise that follows from it.

Some databases lack levels:
- MySQL has no ``snapshot-isolation``.
- TiDB and multi-primary MySQL Group Replication refuse ``serializable``.
- SQLite has only ``serializable``.
- DuckDB has only ``snapshot-isolation``. With your own client class, pass this level as
  ``--isolation``.
- Turso needs ``journal_mode = mvcc`` for ``snapshot-isolation``, for which the harness sends
  ``BEGIN CONCURRENT``.

Some databases break their promise. In DuckDB 2.0.1, an update and a delete of the same row do not
conflict (https://github.com/duckdb/duckdb/issues/17223).

A PostgreSQL standby refuses ``serializable``. At this level, clients with one URL read at the
primary. With ``--sql-replica``, they read at the standby with ``repeatable-read``, so the run may
report anomalies.

If a database has replicas and one URL, workloads such as ``register`` read only at the primary,
because their reads must be linearizable.

In PostgreSQL 15.18 and 18.6, serializable does not protect a row that was read by ``INSERT … ON
CONFLICT``, as the form ``writing-reads`` does.

Galera is serializable only within one node. At this level, it can also stall without a fault,
because the thread that applies remote writes waits for a locked row.

For TiDB, the harness sends ``REPEATABLE READ`` at ``repeatable-read``. The default promise is then
``read-committed``, because pessimistic writes see newer rows. At ``snapshot-isolation``, it also
sends ``BEGIN OPTIMISTIC``.
"""

from __future__ import annotations

from collections.abc import Iterator

from harness.core.errors import UsageError
from harness.core.features import sql_databases
from harness.core.isolation import REPEATABLE_READ, SERIALIZABLE, STRICT_SERIALIZABLE
from harness.core.plan import RunSpec
from harness.core.protocols import Target
from harness.core.traits import TargetTraits
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import LINEARIZABLE
from harness.runs.plan.plugins import names_an_application


def levels(spec: RunSpec, model: str | None, *, is_sql: bool) -> dict[str, str]:
    """The options ``isolation`` and ``promise`` for a workload's model, with their defaults.

    Raises:
        UsageError: the database lacks the level, or the promise is not clear.
    """
    level, promise = spec.isolation, spec.promise
    if spec.sql:
        dialect = sql_databases().dialect(spec.sql)
        level = level or dialect.default_level
        dialect.begin(level)
    if model in TRANSACTION_MODELS:
        level = level or (SERIALIZABLE if is_sql else "")
        # Linearizability is a promise about single objects, so it must be translated.
        if promise == LINEARIZABLE and "promise" in spec.given:
            if level or spec.client:
                promise = STRICT_SERIALIZABLE
        elif promise == LINEARIZABLE and level:
            if is_sql and not spec.sql and level == REPEATABLE_READ:
                raise UsageError(
                    "The meaning of repeatable-read depends on the database. Pass --promise "
                    "snapshot-isolation for PostgreSQL and its relatives, or --promise "
                    "repeatable-read."
                )
            promise = _documented(spec.sql, level)
    return {"isolation": level, "promise": promise}


def _documented(url: str, level: str) -> str:
    """What the level that is asked for promises, according to the vendor."""
    return sql_databases().dialect(url).promise(level) if url else level


def check_isolation(spec: RunSpec, target: Target, model: str | None, *, is_sql: bool) -> None:
    """Makes sure that ``--isolation`` and ``--sql-variety`` have an effect.

    Raises:
        UsageError: the target or the workload cannot use them.
    """
    can_vary = is_sql and model in TRANSACTION_MODELS
    if "sql_variety" in spec.given and {*spec.sql_variety} - {"all"} and not can_vary:
        raise UsageError(
            "--sql-variety needs --sql or a client with connect(), and --workload "
            f"{' or '.join(TRANSACTION_MODELS)}."
        )
    if not spec.isolation or is_sql:
        return
    if not TargetTraits.of(target).takes_isolation:
        raise UsageError(
            f"Target {target.name} cannot be asked for an isolation level. Remove --isolation. "
            "--promise sets the level that is checked."
        )
    if spec.workload and not (model in TRANSACTION_MODELS or names_an_application(spec.workload)):
        raise UsageError(
            f"Workload {spec.workload} has no transactions. Remove --isolation, or pass --workload "
            f"{' or '.join(TRANSACTION_MODELS)}."
        )


def isolation_notes(spec: RunSpec) -> Iterator[str]:
    """Notes for the plan about the levels that were chosen automatically."""
    if not spec.isolation:
        return
    dialect = sql_databases().dialect(spec.sql) if spec.sql else None
    if spec.promise == _documented(spec.sql, spec.isolation):
        why = "which the database is asked for"
        if dialect and spec.promise != spec.isolation:
            why = f"which {dialect.title} documents for {spec.isolation}"
        yield f"promise {spec.promise}, {why} (choose another with --promise)"
    if spec.sql_replica and dialect and (level := dialect.standby_levels.get(spec.isolation)):
        yield f"a standby reads at {level}, because {dialect.title} refuses {spec.isolation} there"

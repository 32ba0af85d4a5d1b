"""What ``--sql`` and ``--isolation`` mean for the other options of a run."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace

from harness.core.errors import UsageError
from harness.core.isolation import (
    REPEATABLE_READ,
    SERIALIZABLE,
    SNAPSHOT_ISOLATION,
    STRICT_SERIALIZABLE,
)
from harness.core.plan import RunSpec
from harness.core.protocols import Target
from harness.core.transactions import LIST_APPEND, TRANSACTION_MODELS
from harness.core.verdict import LINEARIZABLE
from harness.runs.plan import plugins
from harness.runs.plan.other_machines import is_remote
from harness.runtime.unmanaged import NEEDS_NODES, Unmanaged
from harness.sql.dialects import MYSQL, dialect_of_url
from harness.target.adapters.custom.user_client import has_only_transactions, is_sql_client
from harness.target.adapters.sql.target import SqlTarget
from harness.target.adapters.sql.url import Url, without_password


def with_defaults(spec: RunSpec, given: Collection[str]) -> RunSpec:
    """Sets the defaults that depend on other options, and removes the passwords from the URLs.

    ``given`` are the names of the fields that the user has set.
    """
    spec = replace(
        spec, sql=without_password(spec.sql), sql_replica=without_password(spec.sql_replica)
    )
    if "workload" not in given and (spec.sql or spec.isolation or _needs_transactions(spec)):
        spec = replace(spec, workload=LIST_APPEND)
    if _is_unmanaged(spec) and "nemeses" not in given:
        spec = replace(spec, nemeses=())
    is_own = spec.sql or spec.client or spec.isolation
    named = "promise" in given and spec.promise == LINEARIZABLE
    if is_own and named and spec.workload in TRANSACTION_MODELS:
        # Otherwise it would count as the default, which follows from the isolation level.
        spec = replace(spec, promise=STRICT_SERIALIZABLE)
    return spec


def _needs_transactions(spec: RunSpec) -> bool:
    with suppress(UsageError):  # It is reported when the target is made.
        return has_only_transactions(plugins.client(spec.client))
    return False


def _has_nodes(spec: RunSpec) -> bool:
    return bool(spec.compose or spec.containers or spec.server) or is_remote(spec)


def _is_unmanaged(spec: RunSpec) -> bool:
    return spec.runtime == Unmanaged.name or bool(spec.sql and not _has_nodes(spec))


def model_of(spec: RunSpec) -> str | None:
    """The model of the workload. None if it has none, or if the workload is unknown."""
    with suppress(UsageError):  # It is reported when the workload is made.
        model: str | None = getattr(plugins.load("workloads", spec.workload), "model", None)
        return model
    return None


def with_database(spec: RunSpec) -> RunSpec:
    """Checks the URLs, and chooses the runtime for a database that the harness does not start.

    Raises:
        UsageError: a URL is wrong, or does not fit the other options.
    """
    if spec.sql_replica and not spec.sql:
        raise UsageError("--sql-replica needs the URL of the primary. Pass --sql as well.")
    if spec.sql and (spec.client or spec.maelstrom):
        raise UsageError("--sql replaces --client and --maelstrom. Pass only one of them.")
    urls = [Url.parse(it) for it in (spec.sql, spec.sql_replica) if it]
    if len({it.dialect.driver for it in urls}) > 1:
        raise UsageError("--sql and --sql-replica must name the same kind of database.")
    is_file = bool(urls) and not urls[0].dialect.port
    if not _is_unmanaged(spec) and not is_file:
        return spec
    if is_remote(spec):
        raise UsageError("SQLite has no server. Remove --hosts and --kubernetes.")
    if _has_nodes(spec):
        who = "SQLite has no server" if is_file else "--runtime none starts no nodes"
        raise UsageError(f"{who}. Remove --compose, --containers and --server.")
    if not (spec.sql or spec.client):
        raise UsageError("--runtime none starts no nodes. Pass --sql or --client.")
    if not spec.names and any(host.is_placeholder for it in urls for host in it.hosts):
        raise UsageError(
            f"The URL has a placeholder, but there are no nodes. {NEEDS_NODES}, or name the hosts "
            "in --nodes."
        )
    if spec.nemeses or spec.runtime not in ("auto", Unmanaged.name):
        what = "--nemesis" if spec.nemeses else "--runtime"
        advice = "Remove it" if is_file else f"{NEEDS_NODES}, or remove it"
        raise UsageError(f"{what} needs nodes that the harness controls. {advice}.")
    return replace(spec, runtime=Unmanaged.name, nodes=len(spec.names) or 1)


def with_isolation(spec: RunSpec) -> RunSpec:
    """Sets the level that a SQL database is asked for, and the promise that follows from a level.

    Raises:
        UsageError: the database lacks the level, or the promise is not clear.
    """
    has_transactions = model_of(spec) in TRANSACTION_MODELS
    connects = has_transactions and is_sql_client(plugins.client(spec.client))
    if spec.sql or connects:
        default = dialect_of_url(spec.sql).default_level if spec.sql else SERIALIZABLE
        spec = replace(spec, isolation=spec.isolation or default)
    if spec.sql:
        dialect = dialect_of_url(spec.sql)
        if dialect is MYSQL and spec.isolation == SNAPSHOT_ISOLATION:
            raise UsageError(
                "MySQL has no snapshot isolation. Pass another --isolation, or begin the URL with "
                "mariadb:// or tidb:// if the server is MariaDB or TiDB."
            )
        dialect.begin(spec.isolation)
    if not (has_transactions and spec.isolation and spec.promise == LINEARIZABLE):
        return spec
    if connects and spec.isolation == REPEATABLE_READ:
        raise UsageError(
            "The meaning of repeatable-read depends on the database. Pass --promise "
            "snapshot-isolation for PostgreSQL and its relatives, or --promise repeatable-read."
        )
    return replace(spec, promise=_documented(spec))


def _documented(spec: RunSpec) -> str:
    """What the level that is asked for promises, according to the vendor."""
    return dialect_of_url(spec.sql).promise(spec.isolation) if spec.sql else spec.isolation


def check_isolation(spec: RunSpec, target: Target) -> None:
    """Makes sure that ``--isolation`` has an effect.

    Raises:
        UsageError: the target or the workload cannot use it.
    """
    if not spec.isolation or isinstance(target, SqlTarget):
        return
    if not getattr(target, "takes_isolation", False):
        raise UsageError(
            f"Target {target.name} cannot be asked for an isolation level. Remove --isolation. "
            "--promise sets the level that is checked."
        )
    if spec.workload and model_of(spec) not in TRANSACTION_MODELS:
        raise UsageError(
            f"Workload {spec.workload} has no transactions. Remove --isolation, or pass --workload "
            f"{' or '.join(TRANSACTION_MODELS)}."
        )


def isolation_notes(spec: RunSpec) -> Iterator[str]:
    """Notes for the plan about the levels that were chosen automatically."""
    if not spec.isolation:
        return
    dialect = dialect_of_url(spec.sql) if spec.sql else None
    if spec.promise == _documented(spec):
        why = "which the database is asked for"
        if dialect and spec.promise != spec.isolation:
            why = f"which {dialect.title} documents for {spec.isolation}"
        yield f"promise {spec.promise}, {why} (choose another with --promise)"
    if spec.sql_replica and dialect and (level := dialect.standby_levels.get(spec.isolation)):
        yield f"a standby reads at {level}, because {dialect.title} refuses {spec.isolation} there"

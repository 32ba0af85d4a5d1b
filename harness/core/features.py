"""The protocols through which several packages use optional features.

A feature is a class that is registered as an entry point, and imported when it is first used.
A protocol that only one package uses is defined in that package.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Protocol, cast

from harness.core.plugins import feature

if TYPE_CHECKING:
    from harness.core.faults import FaultSpec
    from harness.core.protocols import Fault, Target
    from harness.core.results.causes import Cause
    from harness.core.run import RunRecord
    from harness.core.verdict import Anomaly


class SqlDialect(Protocol):
    """What the planning and the checks need to know about a kind of SQL database."""

    @property
    def title(self) -> str:
        """The name of the database."""

    @property
    def driver(self) -> str:
        """The module that connects to it."""

    @property
    def port(self) -> int:
        """Its default port. 0 if it has no server."""

    @property
    def levels(self) -> Collection[str]:
        """The isolation levels that it offers."""

    @property
    def default_level(self) -> str:
        """The level that it is asked for, unless the user names one."""

    @property
    def standby_levels(self) -> Mapping[str, str]:
        """What replaces a level that a read-only server refuses."""

    @property
    def locks_leave_snapshot(self) -> Collection[str]:
        """The levels at which a locking read may see newer rows than a plain one."""

    def promise(self, level: str) -> str:
        """What a level promises, according to the vendor."""

    def begin(self, level: str) -> tuple[str, ...]:
        """The statements that begin a transaction. Raises UsageError if it lacks the level."""


class SqlUrl(Protocol):
    """A valid URL of a SQL database."""

    @property
    def dialect(self) -> SqlDialect:
        """The kind of database that its scheme names."""

    @property
    def names_nodes(self) -> bool:
        """Whether one of its hosts is a placeholder for a node."""


class PublishedBug(Protocol):
    """A published bug of a database that needs one form of SQL."""

    @property
    def url(self) -> str:
        """The address of the vendor's description."""

    def left_out_of(self, names: tuple[str, ...]) -> tuple[str, ...]:
        """A value of ``--sql-variety`` without the form that the bug needs."""


class SqlDatabases(Protocol):
    """The systems that ``--sql`` names. A method raises UsageError if its URL is not valid."""

    @property
    def variety_groups(self) -> Collection[str]:
        """The values of ``--sql-variety`` that stand for several forms of SQL."""

    def dialect(self, url: str) -> SqlDialect:
        """The kind of database that the scheme of a URL names."""

    def parse(self, url: str) -> SqlUrl:
        """Checks a whole URL."""

    def without_password(self, url: str) -> str:
        """Moves the passwords of a URL to environment variables, and names these instead."""

    def target_class(self, *, for_application: bool) -> type[Target]:
        """The target that sends the harness's own SQL, or that runs an application of the user."""

    def published_cause(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        """The cause of an anomaly, if a published bug explains all anomalies of the run."""

    def published_bug(self, cause: Cause) -> PublishedBug | None:
        """The published bug that a cause stands for."""


def sql_databases() -> SqlDatabases:
    """Loads the support for SQL databases."""
    return cast(SqlDatabases, feature("sql"))


class ThreadFaults(Protocol):
    """Faults at the functions of a server, and what their holds explain."""

    def hold_fault(self, spec: FaultSpec) -> Fault:
        """The fault of ``pause:threads``."""

    def crash_fault(self, spec: FaultSpec) -> Fault:
        """The fault of ``crash:function``."""

    def only_held_point(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        """The hold that fits an anomaly, if no other function had holds."""

    def several_held_points(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        """A hint at the hold that fits best, if several functions had holds."""

    def suspected_points(self, record: RunRecord, anomaly: Anomaly) -> list[str]:
        """The points that had a hold during an anomaly, the most likely one first."""


def thread_faults() -> ThreadFaults:
    """Loads the faults at functions."""
    return cast(ThreadFaults, feature("threads"))

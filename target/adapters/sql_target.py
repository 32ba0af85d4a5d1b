"""A SQL database, given by a URL or by a class with ``connect()``. The harness brings the SQL."""

from __future__ import annotations

import asyncio
import fcntl
import re
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from harness.core.cluster import Cluster
from harness.core.errors import EnvironmentFailure, Failed, UsageError
from harness.core.protocols import Client, TargetOptions
from harness.core.settings import Settings
from harness.core.sql import ROLLBACK, SQLITE, Table, level_name
from harness.core.transactions import INSERT, READ
from harness.target.adapters.client_node import Node
from harness.target.adapters.custom import LEADER_S, CustomTarget
from harness.target.adapters.readiness import await_ready, log_tail, running_nodes
from harness.target.adapters.sql_calls import FUNCTIONS, table_for
from harness.target.adapters.sql_client import REPLICA, Database, SqlClient, lacks_table
from harness.target.adapters.sql_session import Session, SqlError, text
from harness.target.adapters.sql_url import Url, UrlClient

RUN = Table("harness_run", "BIGINT", "BIGINT")
"""Has a random number of the run. A node that returns it has no data of earlier runs."""

_REJECTED = re.compile(
    r"authentication failed|no password supplied|pg_hba\.conf|(database|role) \S+ does not exist"
    r"|permission denied|must be owner|no schema has been selected|access denied|command denied"
    r"|unknown database|no database selected|not allowed to connect|unable to open database"
    r"|file is not a database|readonly database",
    re.IGNORECASE,
)
"""Matches errors that waiting does not repair. psycopg gives no code for a failed connection."""

PATIENCE = 1 / 6
"""The share of ``--ready-timeout`` for which a new server may reject the user or the database,
because a script may still be creating them."""


class SqlTarget(CustomTarget):
    """A SQL database."""

    extra = "sql"
    """The extra of the package that has the drivers."""

    def __init__(self, options: TargetOptions) -> None:
        """Takes the URLs or the class from the options.

        Raises:
            UsageError: a URL is not valid.
        """
        super().__init__(replace(options, client=options.client or UrlClient, workload=""))
        self.functions = FUNCTIONS
        self.gives_positions = False
        assert isinstance(self._client, type)
        database = Database(options, table_for(options.workload, options.model), self._client)
        if options.sql:
            url = Url.parse(options.sql)
            self.library = url.library
            database.main, database.per_node = self._client_of(url), url.depends_on_node
        if options.sql_replica:
            database.replica = self._client_of(Url.parse(options.sql_replica))
        self._database = database
        self._mark: int | None = None
        """The number in :data:`RUN`, after the tables have been created."""
        self._has_started = False
        self._rejection = ""
        self._read_only: dict[str, bool] = {}

    def _client_of(self, url: Url) -> Callable[[Node], UrlClient]:
        # The driver's own limit only frees the thread after the client has stopped waiting.
        return partial(UrlClient, url, self._options.operation_timeout_s + 1)

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client that talks to ``node``."""
        return SqlClient(self._database, cluster, node, process)

    @asynccontextmanager
    async def reserved(self, cluster: Cluster) -> AsyncIterator[None]:
        """Keeps other runs out, because their writes to the same tables would look like violations.

        Raises:
            EnvironmentFailure: another run uses the database.
        """
        node, timeout_s = cluster.nodes[0], self._options.operation_timeout_s
        async with SqlClient(self._database, cluster, node) as client, AsyncExitStack() as held:
            with suppress(SqlError, TimeoutError):  # await_ready reports a missing connection.
                async with asyncio.timeout(timeout_s):
                    if not await _lock(await client.session(node), held, timeout_s):
                        raise EnvironmentFailure(
                            "Another run uses this database. Wait for it, or name another database."
                        )
            yield

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Returns when every running node answers a query, and one accepts writes.

        The first call also creates the tables, and checks the isolation level at each node.

        Raises:
            UsageError: the server rejects the login, or does not run the level.
        """
        clock, accepted = asyncio.get_running_loop().time, asyncio.get_running_loop().time()
        is_running = cluster.runtime == "none"

        async def problem() -> str:
            nonlocal accepted
            self._rejection = ""
            found = await self._problem(cluster)
            is_closed = is_running and "connection refused" in found.lower()
            is_late = clock() - accepted >= PATIENCE * timeout_s
            if not (self._rejection or is_closed) or self._has_started:
                accepted = clock()
            elif self._rejection and (is_running or is_late):
                raise UsageError(f"The database rejects the client: {self._rejection}")
            elif is_late:
                raise EnvironmentFailure(f"{found}. Check the host and the port.")
            return found

        await await_ready(problem, timeout_s)
        self._has_started = True

    def settings(self) -> dict[str, str]:
        """What the harness's SQL asks for."""
        found = {"isolation": self._database.level, "retries": "none"}
        if self._database.replica:
            found["reads"] = "at the replica, if a transaction only reads"
        return found

    async def client_settings(self, cluster: Cluster) -> Settings:
        """The versions and the primary's settings, and those of the user's class."""
        found: dict[str, str] = {}
        async with SqlClient(self._database, cluster, cluster.nodes[0]) as client:
            with suppress(SqlError, Failed):
                session = await client.primary()
                found |= {"server": await _server(session), "driver": session.driver}
                # BEGIN may change variables of the session.
                await client.begin(session)
                await session.execute(ROLLBACK)
                found |= await _variables(session)
        return Settings.of(found) | await super().client_settings(cluster)

    async def _problem(self, cluster: Cluster) -> str:
        if self._needs_set_up and (failed := await self._set_up(cluster)):
            return failed
        running = await running_nodes(cluster)
        if not running:
            return "no node runs"
        asked = [(it, it) for it in (running if self._database.per_node else running[:1])]
        replicas = [(it, REPLICA) for it in running if self._database.replica]
        problems = await asyncio.gather(*(self._check(cluster, *it) for it in asked + replicas))
        if found := next(filter(None, problems), ""):
            return found
        writers = [node for node, _ in asked if not self._read_only[node]]
        if not writers:
            return "no node accepts writes"
        if self._mark is None:
            return await self._create_tables(cluster, writers[0]) or await self._problem(cluster)
        if hasattr(self._client, "leader"):
            return await self._leader_problem(cluster, running)
        if len(writers) == 1 < len(asked):
            self.statuses = self._statuses
        return ""

    async def _create_tables(self, cluster: Cluster, node: str) -> str:
        """Replaces the harness's tables by empty ones. Returns what went wrong."""
        mark = secrets.randbelow(1 << 31)
        async with SqlClient(self._database, cluster, node) as client:
            try:
                session = await client.session(node)
                for table in (self._database.table, RUN):
                    for statement in session.dialect.schema(table):
                        await session.execute(statement)
                await session.execute(session.dialect.statement((INSERT, 0, mark), RUN))
            except SqlError as error:
                words = self._noted(error)
                if self._rejection:
                    self._rejection += ". The user must be allowed to create and drop tables"
                return f"{node} does not create the tables: {words}"
        self._mark = mark
        return ""

    async def _check(self, cluster: Cluster, node: str, server: str) -> str:
        """Why a server is not ready, or an empty text. ``server`` is the node or the replica."""
        name = "the replica" if server == REPLICA else node
        async with SqlClient(self._database, cluster, node) as client:
            try:
                async with asyncio.timeout(self._options.operation_timeout_s):
                    session = await client.session(server)
                    self._read_only[server] = session.read_only
                    if not self._has_started:
                        await self._check_level(client, session)
                    if self._mark is None or await self._has_mark(session) or self._has_started:
                        return ""
            except TimeoutError:
                return f"{name} does not answer{log_tail(cluster, node)}"
            except SqlError as error:
                return f"{name}: {self._noted(error)}{log_tail(cluster, node)}"
        return f"{name} lacks the tables that this run created. All nodes must be one database"

    async def _has_mark(self, session: Session) -> bool:
        try:
            rows = await session.execute(session.dialect.statement((READ, 0, None), RUN))
        except SqlError as error:
            if lacks_table(error):
                return False
            raise
        return [text(it[0]) for it in rows] == [str(self._mark)]

    async def _check_level(self, client: SqlClient, session: Session) -> None:
        """Makes sure that a transaction has the level that was asked for."""
        dialect, level = session.dialect, self._database.level_at(session)
        try:
            await client.begin(session)
        except SqlError as error:
            if error.code in ("0A000", "1193"):  # an unsupported feature, an unknown variable
                raise UsageError(f"This {dialect.title} does not run {level}: {error}") from None
            raise
        for row in await session.execute(dialect.ask_level) if dialect.ask_level else ():
            found = text(row[-1]).lower().replace("-", " ")
            if found != level_name(level).lower():
                raise UsageError(
                    f"{dialect.title} was asked for {level}, but runs {found}. Change the server's "
                    "settings, or pass that level as --isolation."
                )
        await session.execute(ROLLBACK)

    def _noted(self, error: SqlError) -> str:
        """The text of an error. Records it if the server rejects the client."""
        if _REJECTED.search(error.words):
            self._rejection = re.split("FATAL: |failed: ", str(error))[-1]
        return str(error)

    async def _ask_leader(self, cluster: Cluster, node: str) -> Any:
        """Asks the user's class for the leader, or else the node whether it accepts writes."""
        if hasattr(self._client, "leader"):
            return await super()._ask_leader(cluster, node)
        async with SqlClient(self._database, cluster, node) as client:
            # RuntimeError: the cluster has ended since the question was asked.
            with suppress(SqlError, TimeoutError, RuntimeError):
                async with asyncio.timeout(LEADER_S):
                    return not (await client.session(node)).read_only
        return None


async def _server(session: Session) -> str:
    """The name and the version of a server, without the details of its build."""
    query = "SELECT sqlite_version()" if session.dialect is SQLITE else "SELECT version()"
    words = re.split(r" on | \(", text((await session.execute(query))[0][0]))[0]
    return f"{session.dialect.title} {words}" if words[:1].isdigit() else words


async def _variables(session: Session) -> dict[str, str]:
    """The values of the dialect's variables. Those that the server lacks are left out."""
    found = {}
    for name in session.dialect.variables:
        with suppress(SqlError):
            for row in await session.execute(session.dialect.ask_variable.format(name)):
                found[name] = text(row[-1]) or "none"
    return found


async def _lock(session: Session, held: AsyncExitStack, timeout_s: float) -> bool:
    """Locks the database until ``held`` closes. False if another run has the lock."""
    if session.dialect is SQLITE:
        return _lock_file(Path(text((await session.execute("PRAGMA database_list"))[0][-1])), held)

    async def unlock() -> None:
        """A pooler keeps the server's session, and its locks, after the client has left."""
        with suppress(SqlError, TimeoutError):
            await asyncio.wait_for(session.execute(session.dialect.unlock), timeout_s)

    held.push_async_callback(unlock)
    rows = await session.execute(session.dialect.lock)
    return not any(text(it[0]).lower() in ("0", "false") for it in rows)


def _lock_file(file: Path, held: AsyncExitStack) -> bool:
    try:
        if file.is_file():  # SQLite's own locks are of another kind, and not affected.
            fcntl.flock(held.enter_context(file.open("rb")), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True

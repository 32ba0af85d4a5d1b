"""A SQL database, given by a URL or by a class with ``connect()``. The harness brings the SQL."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes
from harness.core.errors import EnvironmentFailure, Failed, UsageError
from harness.core.operations import FIRST_FINAL
from harness.core.protocols import Client, TargetOptions
from harness.core.results.settings import Settings
from harness.core.verdict import Played
from harness.optional.sql.adapter.calls import FUNCTIONS
from harness.optional.sql.adapter.client import Database, SqlClient
from harness.optional.sql.adapter.lock import locked
from harness.optional.sql.adapter.player import play
from harness.optional.sql.adapter.schema import Schema
from harness.optional.sql.adapter.session import Session, SqlError, text
from harness.optional.sql.adapter.url import Url, UrlClient
from harness.optional.sql.dialects import ROLLBACK, dialect_of_url, level_name
from harness.optional.sql.script import REPLICA, Script
from harness.optional.sql.variety import NAMES, SHORT_KEYS, Variety
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.entry import Trials
from harness.target.adapters.custom.leader_clients import LEADER_S
from harness.target.adapters.custom.target import CustomTarget, Progress
from harness.target.adapters.readiness import FIRST_POLL_S, await_ready, log_tail, running_nodes

_REJECTED = re.compile(
    r"authentication failed|no password supplied|pg_hba\.conf|(database|role) \S+ does not exist"
    r"|permission denied|must be owner|no schema has been selected|access denied|command denied"
    r"|unknown database|no database selected|not allowed to connect|unable to open database"
    r"|file is not a database|readonly database|transaction blocks not allowed|no such database",
    re.IGNORECASE,
)
"""Matches errors that waiting does not repair. psycopg gives no code for a failed connection."""

HANDSHAKES = 4
"""How many clients connect at the same time before the load."""

PATIENCE = 1 / 6
"""The share of ``--ready-timeout`` for which a new server may reject the user or the database,
because a script may still be creating them."""


class SqlTarget(CustomTarget):
    """A SQL database."""

    client_class = SqlClient

    def __init__(self, options: TargetOptions) -> None:
        """Takes the URLs or the class from the options.

        Raises:
            UsageError: a URL is not valid.
        """
        super().__init__(replace(options, client=options.client or UrlClient, workload=""))
        self.functions = FUNCTIONS
        self.gives_positions = False
        assert isinstance(self._client, type)
        self._schema = Schema(options)
        self._table = self._schema.own
        self.short_keys = SHORT_KEYS in self._schema.wanted
        database = Database(options, Variety((self._table.table,)), self._client)
        if options.sql:
            url = Url.parse(options.sql)
            self.library = url.dialect.driver
            self.package = url.dialect.package
            if not options.host:
                database.main = self._client_of(url)
                database.per_node = url.depends_on_node
        if options.sql_replica:
            database.replica = self._client_of(Url.parse(options.sql_replica))
        self._database = database
        self._has_table = False
        self._has_started = False
        self._rejection = ""
        self._read_only: dict[str, bool] = {}
        self._connected: dict[str, list[SqlClient]] = {}
        """The clients that wait for the load, by node."""

    @property
    def learned(self) -> Any:
        """The tables, the forms of statements, and the primary."""
        return self._database.variety, self._database.primary

    @learned.setter
    def learned(self, found: Any) -> None:
        self._database.variety, self._database.primary = found

    def reseed(self, seed: int) -> None:
        super().reseed(seed)
        self._database.options = replace(self._database.options, seed=seed)
        self._database.variety = replace(self._database.variety, seed=seed)

    async def resume(self, cluster: Cluster, progress: Progress) -> None:
        await super().resume(cluster, progress)
        self._has_table = True
        self._has_started = True

    def forget_set_up(self, forget: bool = True) -> None:
        super().forget_set_up(forget)
        self._has_table = self._has_started and not forget

    def _client_of(self, url: Url) -> Callable[[Node], UrlClient]:
        # The driver's own limit only frees the thread after the client has stopped waiting.
        return partial(UrlClient, url, self._options.operation_timeout_s + 1)

    def client(self, cluster: Cluster, node: str, process: int) -> Client:
        """A client that talks to ``node``."""
        if process >= FIRST_FINAL or not self._connected.get(node):
            return self.client_class(self._database, cluster, node, process)
        client = self._connected[node].pop()
        client.become(process)
        return client

    async def connect_clients(self, cluster: Cluster, nodes: tuple[str, ...]) -> None:
        """Connects one client for each element of ``nodes`` before the load, a few at a time.

        Many handshakes at the start of the load would make the first calls time out.
        """
        waiting = iter(nodes)

        async def connect() -> None:
            with suppress(SqlError, TimeoutError):  # The rest connect with their first call.
                for node in waiting:
                    client = self.client_class(self._database, cluster, node)
                    self._connected.setdefault(node, []).append(client)
                    await asyncio.wait_for(client.session(node), self._options.operation_timeout_s)

        await asyncio.gather(*(connect() for _ in range(HANDSHAKES)))

    def reserved(self, cluster: Cluster) -> AbstractAsyncContextManager[None]:
        """Keeps other runs out.

        Raises:
            EnvironmentFailure: another run uses the database.
        """
        node = called_nodes(cluster)[0]
        timeout_s = self._options.operation_timeout_s
        return locked(partial(SqlClient, self._database, cluster, node), node, timeout_s)

    async def release_resources(self, cluster: Cluster) -> None:
        """Lets later runs replace the table, if the database still answers."""
        await asyncio.gather(*(it.close() for unused in self._connected.values() for it in unused))
        if self._schema.exists:
            async with SqlClient(self._database, cluster, called_nodes(cluster)[0]) as client:
                with suppress(SqlError, Failed, UsageError, TimeoutError):
                    async with asyncio.timeout(self._options.operation_timeout_s):
                        session = await client.primary()
                    await self._schema.release(session)

    async def play(self, script: Script, cluster: Cluster, deadline: float) -> Played:
        """Plays the script of an anomaly, until a time of the event loop at most."""
        return await play(script, self._database, cluster, deadline)

    async def await_ready(self, cluster: Cluster, timeout_s: float) -> None:
        """Returns when every running node answers a query, and one accepts writes.

        The first call also creates the table, and checks the isolation level at each node.

        Raises:
            UsageError: the server rejects the login, or does not run the level.
        """
        clock = asyncio.get_running_loop().time
        refused_since = clock()
        was_running_before = cluster.runtime == "none"

        async def problem() -> str:
            nonlocal refused_since
            self._rejection = ""
            found = await self._problem(cluster)
            is_port_closed = was_running_before and "connection refused" in found.lower()
            is_refused = self._rejection or is_port_closed
            is_patience_over = clock() - refused_since >= PATIENCE * timeout_s
            if not is_refused or self._has_started:
                refused_since = clock()
            elif self._rejection and (was_running_before or is_patience_over):
                raise UsageError(f"The database rejects the client: {self._rejection}")
            elif is_patience_over:
                raise EnvironmentFailure(f"{found}. Check the host and the port.")
            return found

        await await_ready(problem, timeout_s, FIRST_POLL_S)
        self._has_started = True

    def settings(self) -> dict[str, str]:
        """What the harness's SQL asks for."""
        found = {"isolation": self._database.level, "retries": "none"}
        if self._table.exists:
            found["table"] = self._table.table.name
        if names := self._database.variety.names:
            found["variety"] = ", ".join(it for it in NAMES if it in names)
        if payloads := self._database.variety.payloads:
            found["payloads"] = str(payloads)
        if self._database.replica:
            found["reads"] = "at the replica, if a transaction only reads"
        return found

    async def client_settings(self, cluster: Cluster) -> Settings:
        """The versions and the primary's settings, and those of the user's class."""
        found: dict[str, str] = {}
        async with SqlClient(self._database, cluster, called_nodes(cluster)[0]) as client:
            with suppress(SqlError, Failed):
                session = await client.primary()
                found |= {"server": await _server(session), "driver": session.driver}
                # BEGIN may change variables of the session.
                await session.begin(self._database.level)
                await session.execute(ROLLBACK)
                found |= await _variables(session)
        return Settings.of(found) | await super().client_settings(cluster)

    async def _problem(self, cluster: Cluster) -> str:
        """Why the database is not ready, or an empty text. Creates the tables once it can."""
        if self._needs_set_up:
            set_up_problem = await self._set_up(cluster)
            if set_up_problem:
                return set_up_problem
        running = await running_nodes(cluster)
        if not running:
            return "no node runs"
        asked = running if self._database.per_node else running[:1]
        checks = [self._check(cluster, node, server=node) for node in asked]
        if self._database.replica:
            checks += [self._check(cluster, node, server=REPLICA) for node in running]
        problems = await asyncio.gather(*checks)
        if found := next(filter(None, problems), ""):
            return found
        writers = [node for node in asked if not self._read_only[node]]
        if not writers:
            return "no node accepts writes"
        if not self._has_table:
            return await self._create_table(cluster, writers[0]) or await self._problem(cluster)
        if hasattr(self._client, "leader"):
            return await self._leader_problem(cluster, running)
        has_primary_and_standbys = len(writers) == 1 and len(asked) > 1
        if has_primary_and_standbys:
            self.statuses = self._statuses
        return ""

    async def _create_table(self, cluster: Cluster, node: str) -> str:
        """Creates the table of the run, and tries a write. Returns what went wrong."""
        async with SqlClient(self._database, cluster, node) as client:
            try:
                session = await client.session(node)
                if self._has_started:
                    await self._schema.restore(session)
                    self._has_table = True
                    return ""
                await self._schema.create(session)
                with _level_needed(session, self._database.level):
                    await session.begin(self._database.level)
                    await self._table.touch(session)
                await session.execute(ROLLBACK)
                self._database.variety = await self._schema.variety(session, self._database.level)
            except SqlError as error:
                words = self._noted(error)
                if self._rejection:
                    self._rejection += ". The user must be allowed to create and drop tables"
                return f"{node} does not create the table: {words}"
        self._has_table = True
        return ""

    async def _probe(self, cluster: Cluster, node: str, limit_s: float) -> tuple[bool, str]:  # noqa: ARG002
        problem = await self._check(cluster, node, node)
        return not problem, problem

    def _trials(self, cluster: Cluster) -> Trials:
        """Trials that change nothing, because the tables may not exist yet."""
        return replace(super()._trials(cluster), options=TargetOptions())

    async def _check(self, cluster: Cluster, node: str, server: str) -> str:
        """Why a server is not ready, or an empty text. ``server`` is the node or the replica."""
        async with SqlClient(self._database, cluster, node) as client:
            try:
                async with asyncio.timeout(self._options.operation_timeout_s):
                    session = await client.session(server)
                    self._read_only[server] = session.read_only
                    if not self._has_started:
                        await self._check_level(session)
                    if not self._has_table or await self._table.is_at(session) or self._has_started:
                        return ""
            except TimeoutError:
                return f"{server} does not answer{log_tail(cluster, node)}"
            except SqlError as error:
                return f"{server}: {self._noted(error)}{log_tail(cluster, node)}"
        if not session.dialect.port:
            raise UsageError(
                "A new connection lacks the table that this run created. All connections must "
                "open the same file, and no database in memory."
            )
        return f"{server} lacks the table that this run created. All nodes must be one database"

    async def _check_level(self, session: Session) -> None:
        """Makes sure that a transaction has the level that was asked for."""
        dialect = session.dialect
        level = self._database.level_at(session)
        named = dialect_of_url(self._options.sql) if self._options.sql else dialect
        # The run would check the promise of the URL's dialect, although the server gives another.
        is_misjudged = self._options.promise == named.promise(level) != dialect.promise(level)
        if named is not dialect and (is_misjudged or level not in dialect.levels):
            raise UsageError(
                f"The server is {dialect.title}, whose isolation levels differ from those of "
                f"{named.title}. Begin the URL with {dialect.name}://."
            )
        in_effect = await _levels_in_effect(session, level)
        if other := in_effect - {level_name(level).lower()}:
            raise UsageError(
                f"{dialect.title} was asked for {level}, but runs {min(other)}. Change the "
                "server's settings, or pass that level as --isolation."
            )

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
    rows = await session.execute(session.dialect.ask_version)
    words = re.split(r" on | \(", text(rows[0][0]))[0]
    return f"{session.dialect.title} {words}" if words[:1].isdigit() else words


async def _variables(session: Session) -> dict[str, str]:
    """The values of the dialect's variables. Those that the server lacks are left out."""
    found = {}
    for name in session.dialect.variables:
        with suppress(SqlError):
            for row in await session.execute(session.dialect.ask_variable.format(name)):
                found[name] = text(row[-1]) or "none"
    return found


async def _levels_in_effect(session: Session, level: str) -> set[str]:
    """What a server calls the level of a transaction that began at ``level``.

    Empty if the dialect has no query for it. A transaction still begins, so that the server can
    refuse the level.
    """
    with _level_needed(session, level):
        for query in session.dialect.ask_level or ("",):
            await session.begin(level)
            try:
                rows = await session.execute(query) if query else []
                return {text(it[-1]).lower().replace("-", " ") for it in rows}
            except SqlError:
                if query == session.dialect.ask_level[-1]:
                    raise
            finally:
                await session.execute(ROLLBACK)
    return set()


@contextmanager
def _level_needed(session: Session, level: str) -> Iterator[None]:
    """Turns a server's refusal of a level into a UsageError."""
    try:
        yield
    except SqlError as error:
        if error.is_one_of(session.dialect.level_refused):
            other = [it for it in session.dialect.levels if it != level][-1]
            raise UsageError(
                f"This {session.dialect.title} does not run {level}: {error}. "
                f"Pass another --isolation, such as {other}."
            ) from None
        raise

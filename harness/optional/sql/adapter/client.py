"""The client for SQL databases. It chooses the server for each call, and decides the outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from threading import Lock
from typing import Any

from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes
from harness.core.errors import Failed
from harness.core.history.steps import only_reads
from harness.core.isolation import SERIALIZABLE
from harness.core.operations import CRITICAL, FIRST_FINAL, Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.transactions import TXN
from harness.core.transcripts import Transcript
from harness.core.util.rng import derive
from harness.core.util.timers import TimeLimit
from harness.core.values import Value
from harness.core.verdict import LINEARIZABLE
from harness.optional.sql.adapter.calls import Critical, Transaction
from harness.optional.sql.adapter.large import LargeTransaction
from harness.optional.sql.adapter.session import Session, SqlError
from harness.optional.sql.dialects import COMMIT
from harness.optional.sql.script import REPLICA
from harness.optional.sql.variety import Variety
from harness.target.adapters.closing import Closing
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.steps import Pauses


@dataclass(slots=True)
class Database:
    """What all clients of a run share.

    Attributes:
        main, replica: make an object whose ``connect`` opens a connection for a node.
        per_node: whether ``main`` leads to a different server for each node.
        primary: the node that accepted writes when a client last looked for one.
    """

    options: TargetOptions
    variety: Variety
    main: Callable[[Node], Any]
    replica: Callable[[Node], Any] | None = None
    per_node: bool = True
    primary: str = ""

    @property
    def level(self) -> str:
        """The isolation level that the database is asked for."""
        return self.options.isolation or SERIALIZABLE

    def level_at(self, session: Session) -> str:
        """The level of a server's transactions."""
        return session.dialect.level_at(self.level, standby=session.read_only)


class SqlClient(Closing):
    """A client of one node. Implements :class:`harness.core.protocols.Client`.

    If its node only reads, the client sends changes and final reads to the primary. It never sends
    a transaction twice.
    """

    def __init__(self, database: Database, cluster: Cluster, node: str, process: int = 0) -> None:
        self._database = database
        self._cluster = cluster
        self._node = node
        self.become(process)
        self._sessions: dict[str, Session] = {}
        """The open connections by node."""
        self._transcripts: dict[Session, Transcript] = {}
        """By session, because the thread of a dropped one may still be working."""
        self._closing: set[asyncio.Task[None]] = set()
        self._answering = node
        self._limit = TimeLimit()

    def become(self, process: int) -> None:
        """Makes this the client of a process."""
        self._is_final = process >= FIRST_FINAL
        self._pauses = Pauses.of(self._database.options, process)
        self._rng = (
            None if self._is_final else derive(self._database.options.seed, f"sql/{process}")
        )

    async def invoke(self, call: Call, timeout_s: float) -> Completion:
        """Carries out a call in one transaction."""
        self._answering = self._node
        # The thread takes this before COMMIT. If a time-out takes it first, there is no COMMIT.
        undecided = Lock()
        session = None
        is_usable = False
        try:
            async with self._limit(timeout_s):
                session = await self._session_for(call)
                self._answering = self._name(session)
                result, error, is_usable = await session.run(
                    self._transact, session, call, undecided
                )
        except (SqlError, Failed, TimeoutError) as raised:
            result = None
            error = raised
        finally:
            may_have_sent_commit = not undecided.acquire(blocking=False)
            if session and not is_usable:
                self._drop(session)
        node = self._answering
        if session is None:
            return Completion(Outcome.FAIL, error=_words(error), node=node)
        sent = self._transcripts.pop(session, None)
        if error is None:
            return Completion(Outcome.OK, result, node=node, transcript=sent)
        aborted = isinstance(error, SqlError) and session.dialect.is_abort(error.code, error.words)
        is_unknown = may_have_sent_commit and not aborted and not only_reads(call)
        # A replica behind a load balancer may not have the table yet.
        table_missing = () if session.read_only else session.dialect.table_missing
        is_table_gone = isinstance(error, SqlError) and error.is_one_of(table_missing)
        words = (CRITICAL if is_table_gone or isinstance(error, Critical) else "") + _words(error)
        outcome = Outcome.INFO if is_unknown else Outcome.FAIL
        return Completion(outcome, error=words, node=node, transcript=sent)

    def _transact(
        self, session: Session, call: Call, undecided: Lock
    ) -> tuple[Value, Exception | None, bool]:
        """Returns the result, the error, and whether the connection can be used again."""
        try:
            session.start(self._database.level_at(session))
            result = self._carry_out(session, call)
            may_commit = undecided.acquire(blocking=False)
            if not may_commit:
                return None, TimeoutError(), False
            session.send(COMMIT)
            if session.miscount:  # A transaction that is bound to abort may get any count.
                raise Critical(session.miscount)
        except (SqlError, Failed) as error:
            # After the answer "read-only", a new connection learns the server's new role.
            if isinstance(error, SqlError) and error.code in session.dialect.read_only:
                return None, error, False
            with suppress(SqlError):
                session.roll_back()
                return None, error, True
            return None, error, False
        return result, None, True

    def _carry_out(self, session: Session, call: Call) -> Value:
        """Sends what is between BEGIN and COMMIT, in the session's thread.

        Raises:
            SqlError, Failed: the transaction must be rolled back.
        """
        kind = LargeTransaction if self._database.variety.payloads else Transaction
        transaction = kind(session, self._database.variety, self._pauses, self._rng)
        try:
            return transaction.carry_out(call)
        except Critical as error:
            if session.dialect.speculates:
                # Only a commit confirms the answer, but a part of the writes must not commit.
                if not only_reads(call):
                    raise Failed(f"unconfirmed answer: {error}") from None
                session.send(COMMIT)
            raise
        finally:
            if call.f == TXN:
                self._transcripts[session] = transaction.transcript()

    async def _session_for(self, call: Call) -> Session:
        """Chooses the server for a call: the replica, the client's own node, or the primary."""
        database = self._database
        # Old data in a final read would look like lost data.
        may_lag = only_reads(call) and not self._is_final
        if may_lag and database.replica is not None:
            return await self.session(REPLICA)
        own = await self.session(self._node)
        if not own.read_only:
            return own
        may_use_standby = may_lag and database.options.promise != LINEARIZABLE
        if may_use_standby and database.level_at(own) == database.level:
            return own
        return await self.primary()

    async def primary(self) -> Session:
        """A connection to a server that accepts writes.

        Raises:
            Failed: there is none.
        """
        known = (it for node, it in self._sessions.items() if node != REPLICA and not it.read_only)
        if found := next(known, None):
            return found
        database = self._database
        problem = "the database is read-only"
        nodes = called_nodes(self._cluster) if database.per_node else [self._node]
        last_primary_first = sorted(nodes, key=lambda node: node != database.primary)
        for node in last_primary_first:
            if node in self._sessions:  # It may have been promoted since.
                self._drop(self._sessions[node])
            try:
                # A node that hangs must leave time for the others.
                async with asyncio.timeout(database.options.operation_timeout_s / 3):
                    found = await self.session(node)
            except (SqlError, TimeoutError) as error:
                problem = f"{node}: {_words(error)}"
                continue
            if not found.read_only:
                database.primary = node
                return found
        self._answering = self._node
        raise Failed(f"no node accepts writes ({problem})")

    async def session(self, node: str) -> Session:
        """The connection to a node or to :data:`REPLICA`. Opens it if necessary.

        Raises:
            SqlError: it cannot be opened.
        """
        if node not in self._sessions:
            database = self._database
            kind = database.replica if node == REPLICA and database.replica else database.main
            name = self._node if node == REPLICA else node
            made = Session(kind, Node(name, self._cluster, database.level))
            self._sessions[node] = made
            try:
                await made.open(database.options.operation_timeout_s)
            except BaseException:
                self._answering = self._name(made)
                self._drop(made)
                raise
        return self._sessions[node]

    def _name(self, session: Session) -> str:
        """The node that answers in a session. With only one node, only a replica can differ."""
        has_one_node = len(called_nodes(self._cluster)) == 1
        if has_one_node and session is not self._sessions.get(REPLICA):
            return self._node
        return session.node.answering

    def _drop(self, session: Session) -> None:
        self._sessions = {node: it for node, it in self._sessions.items() if it is not session}
        closing = session.abandon()
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)

    async def close(self) -> None:
        """Closes all connections. Idempotent."""
        for session in [*self._sessions.values()]:
            self._drop(session)
        await asyncio.gather(*self._closing)


def _words(error: Exception) -> str:
    return "timed out" if isinstance(error, TimeoutError) else str(error)

"""Plays the script of an anomaly on a database, and compares the answers."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, suppress

from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes
from harness.core.errors import Failed, UsageError
from harness.core.util.tasks import shielded
from harness.core.verdict import Played
from harness.optional.sql.adapter.client import Database, SqlClient
from harness.optional.sql.adapter.session import Session, SqlError, text
from harness.optional.sql.adapter.table import OwnTable
from harness.optional.sql.dialects import BEGIN
from harness.optional.sql.script import REPLICA, Line, Script, answer_words, answering, renamed
from harness.target.adapters.readiness import POLL_S


async def play(script: Script, database: Database, cluster: Cluster, deadline: float) -> Played:
    """Plays a script once, in tables of its own. ``deadline`` is a time of the event loop."""
    player = _Player(script, database, cluster)
    try:
        async with AsyncExitStack() as clients, asyncio.timeout_at(deadline):
            difference = await player.difference(clients)
    except (SqlError, Failed, UsageError, TimeoutError) as error:
        why = "the time was over" if isinstance(error, TimeoutError) else str(error)
        return Played.impossible(why)
    finally:
        await shielded(player.clean_up())
    result = f"did not repeat: {difference}" if difference else "repeated"
    return Played(not difference, f"The harness played the script, and the anomaly {result}.")


class _Player:
    def __init__(self, script: Script, database: Database, cluster: Cluster) -> None:
        self._lines = script.lines
        self._database = database
        self._cluster = cluster
        self._own = {it.name: OwnTable(it) for it in script.tables}

    def _client(self) -> SqlClient:
        return SqlClient(self._database, self._cluster, called_nodes(self._cluster)[0])

    async def difference(self, clients: AsyncExitStack) -> str:
        """The first difference between the database and the script. Empty if there is none."""
        async with self._client() as client:
            for own in self._own.values():
                await own.create(await client.primary())
        sessions: dict[str, Session] = {}
        for name, server in {it.session: it.server for it in self._lines}.items():
            client = await clients.enter_async_context(self._client())
            is_known = server in (REPLICA, *called_nodes(self._cluster))
            sessions[name] = await (client.session(server) if is_known else client.primary())
            for own in self._own.values():
                while not await own.is_at(sessions[name]):  # noqa: ASYNC110
                    await asyncio.sleep(POLL_S)
        for line in self._lines:
            if found := await self._send(line, sessions[line.session]):
                return f"session {line.session} {found}"
        return ""

    async def _send(self, line: Line, session: Session) -> str:
        """Sends a line. Returns how the answer differs from the script, or an empty text."""
        if line.action == BEGIN:
            await session.begin(self._database.level_at(session))
            return ""
        names = {name: it.table.name for name, it in self._own.items()}
        statements = [line.action] if isinstance(line.action, str) else line.statements
        try:
            answers = [await session.execute(renamed(it, names)) for it in statements]
        except SqlError as error:
            await session.run(session.roll_back)  # A lost connection proves nothing, and raises.
            return f'got the error "{error}"'
        answer = answer_words([[*map(text, it)] for it in answers[answering(statements)]])
        return "" if line.answer in (None, answer) else f"saw {answer} instead of {line.answer}"

    async def clean_up(self) -> None:
        if made := [it for it in self._own.values() if it.exists]:
            timeout_s = self._database.options.operation_timeout_s
            with suppress(SqlError, Failed, UsageError, TimeoutError):
                async with self._client() as client, asyncio.timeout(timeout_s):
                    for own in made:
                        await own.drop(await client.primary())

"""Keeps a second run out of a database, because its load would disturb the first one.

No verdict depends on this lock, because each run has its own table. So a run continues if the
database has no such lock, or if the connection that holds it is lost.

A second run at the same time ends with exit code 5. With PgBouncer in transaction mode, the lock
occupies one connection of the pool. A pooler for MySQL must reset each session before it reuses it.
"""

from __future__ import annotations

import asyncio
import fcntl
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path

from harness.core.errors import EnvironmentFailure
from harness.optional.sql.adapter.client import SqlClient
from harness.optional.sql.adapter.session import Session, SqlError, text


@asynccontextmanager
async def locked(
    client: Callable[[], SqlClient], node: str, timeout_s: float
) -> AsyncIterator[None]:
    """Holds the lock of the database at a node. Continues without it after an error or time-out.

    Raises:
        EnvironmentFailure: another run has the lock.
    """
    async with AsyncExitStack() as held:
        holder = await held.enter_async_context(client())
        try:
            async with client() as other, asyncio.timeout(timeout_s):
                session = await holder.session(node)
                has_lock = await _lock(session, held, timeout_s)
                if not has_lock:
                    raise EnvironmentFailure(
                        "Another run uses this database. Wait for it, or name another database."
                    )
                await other.session(node)  # The lock must not take the last connection of a pool.
        except (SqlError, TimeoutError):
            await held.aclose()
        yield


async def _lock(session: Session, held: AsyncExitStack, timeout_s: float) -> bool:
    """Locks the database until ``held`` closes. False if another run has the lock."""
    dialect = session.dialect
    if dialect.ask_file:
        databases = await session.execute(dialect.ask_file)
        file = text(databases[0][-1])
        return not file or _lock_beside(file, held)

    async def unlock() -> None:
        """Releases the lock, because a pooler keeps the session after the client has left."""
        with suppress(SqlError, TimeoutError):
            await asyncio.wait_for(session.execute(dialect.unlock), timeout_s)

    held.push_async_callback(unlock)
    rows = [row for statement in dialect.lock for row in await session.execute(statement)]
    return not any(text(it[0]).lower() in ("0", "false") for it in rows)


def _lock_beside(database: str, held: AsyncExitStack) -> bool:
    """Locks a file beside the database's file. Returns False only if another run has that lock.

    On macOS, NFS and SMB, a lock on the database's own file would block SQLite.
    """
    file = Path(f"{database}-harness-lock")
    try:
        fcntl.flock(held.enter_context(file.open("ab")), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        return not isinstance(error, BlockingIOError)
    held.callback(file.unlink, missing_ok=True)
    return True

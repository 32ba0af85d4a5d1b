"""The table of a run. It is never one of the user, and never one that another run still uses.

Each table of the harness has the column :data:`OWNER`, and one extra row. There, this column has a
random number while a run uses the table, and :data:`FREE` afterwards. Only a free table is
replaced. If a name is taken, the run uses the next one, such as ``harness_lists_2``.

The column :data:`PROCESS` lets a later run on the same host free the table of a killed run. Neither
a free lock nor a long silence would prove that a run is over.
"""

from __future__ import annotations

import os
import secrets
from hashlib import sha256
from itertools import count
from pathlib import Path

from harness.optional.sql.adapter.session import Session, SqlError, text
from harness.optional.sql.dialects import COMMIT, ROLLBACK, Table

OWNER, PROCESS = "quorum_harness_owner", "quorum_harness_process"
COLUMNS = f"{PROCESS} VARCHAR(60)", f"{OWNER} BIGINT"
FREE = 0
COMPANIONS = 14
"""How many further tables can belong to a table."""
_UNUSED = f"'{1 - 2**63}'"
"""The key and the value of the extra row. With quotes, it fits columns of numbers and of text."""


class OwnTable:
    """A table that only this object may drop. Its methods raise :class:`SqlError`.

    Attributes:
        table: has its final name once ``exists`` is true.
        companions: names for further tables, which are dropped with that of a killed run.
    """

    def __init__(self, wanted: Table, owner: int = 0) -> None:
        self.table = wanted
        self.exists = False
        self._number = owner or 1 + secrets.randbelow(1 << 62)
        self.companions = _companions(self._number)

    async def create(self, session: Session) -> None:
        """Creates the table without data. It may be called again after an error."""
        names = (f"{self.table.name}_{it}" for it in count(2))
        table = self.table
        while not (self.exists or await self._created(session, table)):
            table = table._replace(name=next(names))
        was_there = self.exists
        self.table = table
        self.exists = True
        if not was_there:
            self.table = await with_index(session, table)
        if not await self.is_at(session):
            row = f"{_UNUSED}, {_UNUSED}, '{_host()} {os.getpid()}', {self._number}"
            columns = f"k, v, {PROCESS}, {OWNER}"
            await session.execute(f"INSERT INTO {table.name} ({columns}) VALUES ({row})")

    async def _created(self, session: Session, table: Table) -> bool:
        """Creates a table, in place of a free one with its name. False if the name is taken."""
        # CREATE alone could hide a table of the user in another schema.
        name_exists = await _succeeds(session, f"SELECT 1 FROM {table.name} WHERE 0 = 1")
        if name_exists:
            await _free_if_abandoned(session, table, self._number)
            was_dropped = await self._dropped_if_free(session, table)
            if not was_dropped:
                return False
        return await try_create(session, table, *COLUMNS)

    async def _dropped_if_free(self, session: Session, table: Table) -> bool:
        """Claims a table if it is free, and drops it. Returns whether it was dropped."""
        # If several runs try this at once, the UPDATE of only one changes the row.
        claim_ran = await _succeeds(session, _hand_over(table, old=FREE, new=self._number))
        if not (claim_ran and await self._owns(session, table)):
            return False
        was_dropped = await _succeeds(session, f"DROP TABLE {table.name}")
        if not was_dropped:
            await session.execute(_hand_over(table, old=self._number, new=FREE))
        return was_dropped

    async def is_at(self, session: Session) -> bool:
        """Whether a server has this table, and not one of an earlier run."""
        return await self._owns(session, self.table)

    async def _owns(self, session: Session, table: Table) -> bool:
        """Whether a table's extra row has this object's number in its last column, the owner."""
        try:
            rows = await session.execute(f"SELECT * FROM {table.name} WHERE k = {_UNUSED}")
        except SqlError as error:
            if error.is_one_of(session.dialect.table_missing):
                return False
            raise
        return [text(it[-1]) for it in rows] == [str(self._number)]

    async def touch(self, session: Session) -> None:
        """Sends a write that changes nothing."""
        await session.execute(_hand_over(self.table, self._number, self._number))

    async def release(self, session: Session) -> None:
        """Keeps the data, and lets a later run replace the table."""
        await session.execute(_hand_over(self.table, self._number, FREE))

    async def drop(self, session: Session) -> None:
        """Removes the table. If that fails, a later run can replace it."""
        await self.release(session)
        await self._dropped_if_free(session, self.table)


async def try_create(session: Session, table: Table, *columns: str) -> bool:
    """Creates a table with further columns. False if it exists."""
    try:
        await session.execute(session.dialect.create(table, *columns))
    except SqlError as error:
        if error.is_one_of(session.dialect.table_exists):
            return False
        raise
    return True


async def with_index(session: Session, table: Table) -> Table:
    """Creates the secondary index of a table. Returns the table without it if that is refused."""
    try:
        if table.secondary:
            await session.execute(table.create_index())
    except SqlError:
        return table._replace(secondary="")
    return table


def _companions(number: int) -> list[str]:
    return [f"harness_{_digest(number, it)[:10]}" for it in range(COMPANIONS)]


def _digest(*parts: object) -> str:
    return sha256(repr(parts).encode()).hexdigest()[:32]


def _host() -> str:
    """Identifies where the id of this process is valid. Without Linux, it never repeats."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text()
        return _digest(os.uname().nodename, boot, Path("/proc/self/ns/pid").stat().st_ino)
    except OSError:
        return secrets.token_hex(16)


def _has_ended(process: str) -> bool:
    """Whether a process, given as ``HOST PID``, has surely ended. False for another host."""
    host, _, pid = process.partition(" ")
    try:
        os.getpgid(int(pid))
    except (OSError, ValueError, OverflowError) as error:
        return isinstance(error, ProcessLookupError) and host == _host()
    return False


async def _free_if_abandoned(session: Session, table: Table, own: int) -> None:
    """If the run of a table has surely ended, drops its companions and marks it as free."""
    query = f"SELECT {PROCESS}, {OWNER} FROM {table.name} WHERE k = {_UNUSED} AND {OWNER} > {FREE}"
    if not await _succeeds(session, query):
        return
    for process, number in await session.execute(query):
        if not _has_ended(text(process)):
            continue
        owner = int(number)
        if owner != own:  # A run with the same seed has already replaced them by its own.
            for name in _companions(owner):
                await _succeeds(session, f"DROP TABLE IF EXISTS {name}")
        await _succeeds(session, _hand_over(table, owner, FREE))


def _hand_over(table: Table, old: int, new: int) -> str:
    return f"UPDATE {table.name} SET {OWNER} = {new} WHERE k = {_UNUSED} AND {OWNER} = {old}"


async def _succeeds(session: Session, statement: str) -> bool:
    """Tries a statement without a long wait for locks. Raises only if the connection is lost."""
    await session.begin()
    try:
        await session.execute(statement)
        await session.execute(COMMIT)
    except SqlError:
        await session.execute(ROLLBACK)
        return False
    return True

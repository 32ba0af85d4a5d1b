"""Creates the tables of a run, and finds out which forms of statements the database accepts.

All tables exist before the load, because a fault could undo the creation of a later one.

Up to 14 further tables have random names, and are dropped at the end. If a run is killed, the next
run of the same workload from the same host usually drops them.
"""

from __future__ import annotations

import asyncio
from itertools import cycle
from math import inf

from harness.core.errors import Failed, UsageError
from harness.core.history.payloads import LARGE, Payloads
from harness.core.protocols import TargetOptions
from harness.core.transactions import APPEND, CLOSED_PREDICATE, READ, WRITE
from harness.core.util.rng import derive
from harness.optional.sql import variety
from harness.optional.sql.adapter.calls import Critical, Transaction, table_for
from harness.optional.sql.adapter.session import Session, SqlError
from harness.optional.sql.adapter.table import COLUMNS, COMPANIONS, OwnTable, try_create, with_index
from harness.optional.sql.dialects import LISTS, Dialect, Table
from harness.optional.sql.forms import Form
from harness.optional.sql.variety import Variety

WIDTH, WIDTHS = 3, (1, 3, 5, 15)
"""How many tables are in use at a time, and the seed's choices with ``--dataset large``."""

CREATION_S = 3.0
"""No further table is created after this time. Distributed databases need seconds for each."""

_TRIAL = -(2**62)
"""A key that no workload uses."""


class Schema:
    """The tables of a run. Its methods raise :class:`SqlError`.

    Attributes:
        own: the first table, which stays after the run. The others have random names.
    """

    def __init__(self, options: TargetOptions) -> None:
        """Raises UsageError if ``--sql-variety`` has an unknown name."""
        self._options = options
        self.wanted = variety.wanted(options.sql_variety, options.model, options.isolation)
        # Narrow rows share their pages, which shows other bugs. So a group leaves it to the seed.
        prefers_narrow_rows = derive(options.seed, "sql/wide").random() < 0.5
        if prefers_narrow_rows and variety.WIDE_ROWS not in options.sql_variety:
            self.wanted -= {variety.WIDE_ROWS}
        is_large = options.dataset == LARGE and options.application is None
        self._payloads = Payloads.of(options.seed) if is_large else None
        table = table_for(options.workload, options.model)._replace(has_payload=is_large)
        owner = derive(options.seed, "sql/owner").getrandbits(62) if options.restores_disks else 0
        self.own = OwnTable(table._replace(is_wide=variety.WIDE_ROWS in self.wanted), owner)
        width = derive(options.seed, "sql/width").choice(WIDTHS) if is_large else WIDTH
        self._width = width if variety.TABLES in self.wanted else 1
        self._others: list[Table] = []
        self._to_drop: set[str] = set()

    async def create(self, session: Session) -> None:
        """Creates the tables. It may be called again after an error.

        The first table comes last, so a replica that has it has all.
        """
        if not self.own.exists:
            indexes = cycle(self._indexes(session.dialect))
            clock = asyncio.get_running_loop().time
            self.own.table = self.own.table._replace(secondary=next(indexes))
            most_tables = 1 + COMPANIONS
            generations = most_tables // max(self._width, WIDTH)
            wanted_tables = self._width * (
                generations if variety.FRESH_TABLES in self.wanted else 1
            )
            deadline = clock() + (inf if self._options.restores_disks else CREATION_S)
            while len(self._others) + 1 < wanted_tables and clock() < deadline:
                name = self.own.companions[len(self._others)]
                table = self.own.table._replace(name=name, secondary=next(indexes))
                if name in self._to_drop:  # The attempt that failed may have created it.
                    await session.execute(f"DROP TABLE IF EXISTS {name}")
                self._to_drop.add(name)
                await session.execute(session.dialect.create(table))
                self._others.append(await with_index(session, table))
        await self.own.create(session)

    async def restore(self, session: Session) -> None:
        """Creates what is missing of the tables, and keeps all data."""
        for table in (*self._others, self.own.table):
            await try_create(session, table, *(COLUMNS if table is self.own.table else ()))
            await with_index(session, table)
        await self.own.create(session)

    def _indexes(self, dialect: Dialect) -> list[str]:
        """The secondary indexes that the tables get in turn. Some tables get none."""
        if variety.INDEXES not in self.wanted:
            return [""]
        columns = ("v", "k2") if self._options.model == CLOSED_PREDICATE else ("k2", "v")
        found = [it.format(*columns) for it in dialect.indexes]
        derive(self._options.seed, "sql/indexes").shuffle(found)
        return [*found, ""]

    async def variety(self, session: Session, level: str) -> Variety:
        """Tries each wanted form at a level. Returns the tables, and the forms that work.

        Raises:
            UsageError: the user has named something that is not possible.
        """
        tables = (self.own.table, *self._others)
        accepted = {
            form: name
            for name, form in variety.safe_forms(session.dialect, level)
            if name in self.wanted and await session.run(self._accepts, session, level, form)
        }
        names = self.wanted.difference(variety.OF_FORMS).union(accepted.values())
        if not any(it.secondary for it in tables):
            names -= {variety.INDEXES}
        if missing := {*self._options.sql_variety}.intersection(variety.NAMES) - names:
            raise UsageError(
                f"Workload {self._options.workload} cannot use {', '.join(sorted(missing))} with "
                f"this {session.dialect.title} at {level}. Change --sql-variety."
            )
        seed = self._options.seed
        return Variety(tables, names, (*accepted,), self._width, seed, level, self._payloads)

    def _accepts(self, session: Session, level: str, form: Form) -> bool:
        """Whether a form creates, changes and reads a row without an error."""
        table = self.own.table
        write = APPEND if table.value == LISTS.value else WRITE
        trial = Transaction(session, Variety((table,)))
        session.start(level)
        try:
            for step in ((write, _TRIAL, -1), (write, _TRIAL, -2), (READ, _TRIAL, None)):
                trial.step(step, form)
        except (SqlError, Failed) as error:
            return isinstance(error, Critical)  # A wrong answer is for the load to report.
        finally:
            session.roll_back()
        return not session.miscount  # Some drivers do not count the rows of each statement.

    async def release(self, session: Session) -> None:
        """Lets later runs replace the first table, and drops the others. May raise TimeoutError."""
        timeout_s = self._options.operation_timeout_s
        if self.own.exists:
            await asyncio.wait_for(self.own.release(session), timeout_s)
        for name in self._to_drop:
            await asyncio.wait_for(session.execute(f"DROP TABLE IF EXISTS {name}"), timeout_s)

    @property
    def exists(self) -> bool:
        """Whether there may be a table."""
        return self.own.exists or bool(self._to_drop)

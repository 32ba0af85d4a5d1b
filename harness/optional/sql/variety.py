"""What the seed varies in SQL transactions: the table of each key, and the form of each step.

One form can hide the bug of another. For example, a scan locks all rows that an index would miss.
So a run has periods, and each period uses only some of the forms.

MySQL, MariaDB and TiDB get no locking reads at repeatable read, because such reads can see rows
that are newer than the snapshot. After an anomaly, a suite tries the :data:`GROUPS` in turn.

``--sql-variety`` has these forms. ``all-writes``, ``all-locks`` and ``all-searches`` each name a
group.

- ``update-insert``, ``insert-update``, ``merge``: other ways to write a row that may not exist.
- ``delete-insert``: writes that delete a row and insert it again.
- ``conditional-update``, ``conditional-upsert``, ``conditional-merge``, ``conditional-delete``:
  writes whose ``WHERE`` clause requires the value that was read.
- ``locking-reads``: reads with exclusive and shared locks.
- ``writing-reads``: reads through an ``UPDATE`` or an upsert that leaves the value unchanged and
  returns it.
- ``slow-reads``: reads that pause for 20 ms in the server, by ``pg_sleep``.
- ``savepoints``: writes within a savepoint, which may be rolled back and sent again.
- ``scans``, ``indexes``: reads that find their row through a range, a table scan or a secondary
  index.
- ``tables``, ``fresh-tables``: several tables at a time, and new empty tables during the run.
- ``wide-rows``: an unused column of 1,500 bytes, so that pages fill quickly.
- ``short-keys``: periods in which a few transactions compete for new keys.
- ``slow-transactions``: pauses of up to ten times ``--txn-pause``.

A run leaves out the forms that the server refuses, or that may cause anomalies at the requested
level.

In DuckDB 2.0.1, ``writing-reads``, ``delete-insert`` and ``conditional-delete`` trigger published
bugs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import product
from random import Random

from harness.core.errors import unknown
from harness.core.history.payloads import Payloads
from harness.core.history.steps import READING
from harness.core.isolation import READ_COMMITTED, READ_UNCOMMITTED
from harness.core.transactions import CLOSED_PREDICATE, LIST_APPEND, TRANSACTION_MODELS, Step
from harness.core.util.rng import derive
from harness.core.values import Value
from harness.optional.sql import forms
from harness.optional.sql.dialects import Dialect, Table
from harness.optional.sql.forms import PLAIN, Form

LOCKING_READS, SAVEPOINTS, SCANS, INDEXES = "locking-reads", "savepoints", "scans", "indexes"
TABLES, FRESH_TABLES, WIDE_ROWS, SHORT_KEYS = "tables", "fresh-tables", "wide-rows", "short-keys"
SLOW, SLOW_READS, WRITING_READS = "slow-transactions", "slow-reads", "writing-reads"
WRITES = (forms.UPDATE_INSERT, forms.INSERT_UPDATE, forms.MERGE)
READS = (LOCKING_READS, WRITING_READS, SLOW_READS)
OF_FORMS = (*WRITES, forms.DELETE_INSERT, *forms.GUARDS, *READS, SAVEPOINTS, SCANS, INDEXES)
NAMES = (*OF_FORMS, TABLES, FRESH_TABLES, WIDE_ROWS, SHORT_KEYS, SLOW)
"""The values of ``--sql-variety`` that a run must be able to use."""
_OF_DATA = NAMES[len(OF_FORMS) :]
GROUPS = {
    "all-searches": (SCANS, INDEXES, SLOW_READS, *_OF_DATA),
    "all-locks": (LOCKING_READS, WRITING_READS, *_OF_DATA),
    "all-writes": (*WRITES, forms.DELETE_INSERT, *forms.GUARDS, SAVEPOINTS, *_OF_DATA),
    "all": NAMES,
}
"""Values that stand for those of their names that are possible."""

WITHOUT = "no-"
"""Before a name, it removes this name from the others, or else from ``all``: ``no-merge``."""

PERIOD = 48
"""A period lasts until the workload has used this number of new keys."""
IN_USE = 1 / 3
"""The chance that a period uses a form."""
GUARD_IN_USE, GUARD_AT_READ_COMMITTED = 1 / 8, 1 / 2
"""The same for a conditional write. At other levels, its read could hide a missed conflict."""
REPLACED_KEYS = 4
"""At read committed, one in this number of keys gets conditional deletes."""
REPLACES = 0.5
"""The chance that a period uses its forms of one kind instead of the plain one, not beside it."""
SLOW_SHARE, SLOWNESS = 0.3, 10
"""The share of slow transactions, and by which factor their first pause is longer."""


def wanted(names: Collection[str], model: str | None, level: str) -> frozenset[str]:
    """The names that ``--sql-variety`` stands for, as far as they apply to a workload's model.

    Raises:
        UsageError: a name is unknown.
    """
    removed = {name for name in NAMES if WITHOUT + name in names}
    exclusions = {WITHOUT + name for name in removed}
    added = [name for name in names if name not in exclusions]
    for name in added:
        if name not in (*GROUPS, *NAMES):
            raise unknown("--sql-variety", name, (*sorted(GROUPS), *NAMES))
    if removed and not added:
        added = ["all"]
    members = (GROUPS.get(name, (name,)) for name in added)
    found = frozenset().union(*members) - removed
    if model == CLOSED_PREDICATE:  # A predicate must find all rows, and its keys are always new.
        return found - {TABLES, FRESH_TABLES, SHORT_KEYS}
    if model == LIST_APPEND:
        # An append needs the old value. Above read committed, registers show the bugs of deletes,
        # which then cannot hide the losses that lists show.
        needless = () if level == READ_COMMITTED else (forms.GUARDED_DELETE,)
        return found - {forms.DELETE_INSERT, *needless}
    return found if model in TRANSACTION_MODELS else frozenset()


def safe_forms(dialect: Dialect, level: str) -> Iterator[tuple[str, Form]]:
    """The forms for which a level keeps its promise, each with its name in ``--sql-variety``."""
    yield from ((it, Form(write=it)) for it in WRITES)
    yield from ((SCANS, Form(condition=it)) for it in (forms.RANGE, forms.SCAN))
    yield INDEXES, Form(column="k2")
    yield SAVEPOINTS, Form(savepoint=forms.RELEASE)
    if level != READ_UNCOMMITTED:  # Others could see the same element at two places of its list.
        yield SAVEPOINTS, Form(savepoint=forms.UNDO)
        yield from ((it, Form(guard=it)) for it in forms.GUARDS)  # Their reads must not be dirty.
    if level not in dialect.locks_leave_snapshot:
        yield from ((LOCKING_READS, Form(lock=it)) for it in dialect.read_locks)
        yield WRITING_READS, Form(read=forms.BY_UPDATE)
    if dialect.keeps_undone_reads:
        yield WRITING_READS, Form(read=forms.BY_UPSERT)
    if dialect.slow_condition:
        yield SLOW_READS, Form(condition=dialect.slow_condition)
    if level not in (READ_UNCOMMITTED, READ_COMMITTED):  # A read could miss both rows.
        yield forms.DELETE_INSERT, Form(write=forms.DELETE_INSERT)


@dataclass(frozen=True, slots=True)
class Variety:
    """The tables and forms of a run.

    Attributes:
        names: the values of ``--sql-variety`` that are in effect.
        forms: those that the database accepts. Each differs from the plain one in one field.
        width: how many tables get the keys of one period.
        level: the isolation level of the transactions.
        payloads: the texts that writes store with ``--dataset large``.
    """

    tables: tuple[Table, ...]
    names: frozenset[str] = frozenset()
    forms: tuple[Form, ...] = ()
    width: int = 1
    seed: int = 0
    level: str = ""
    payloads: Payloads | None = None

    def table_of(self, key: Value) -> Table:
        """The table of a key. When all tables have had their period, the first are used again."""
        if type(key) is not int:
            return self.tables[0]
        first_of_period = key // PERIOD * self.width
        return self.tables[(first_of_period + key % self.width) % len(self.tables)]

    def forms_of(self, steps: Sequence[Step], rng: Random) -> list[Form]:
        """Draws a form for each step of a transaction."""
        newest_key = 0
        may_lock = False
        for f, key, _ in steps:
            if type(key) is int and abs(key) > newest_key:
                newest_key = abs(key)
            # A replica may get a transaction that only reads, and would refuse to lock.
            may_lock = may_lock or f not in READING
        guard_chance = GUARD_AT_READ_COMMITTED if self.level == READ_COMMITTED else GUARD_IN_USE
        period = newest_key // PERIOD
        mix = _mix(self.forms, self.seed, period, may_lock, guard_chance)
        return [self._suited(mix[int(rng.random() * len(mix))], key) for _, key, _ in steps]

    def may_miss(self, key: Value) -> bool:
        """Whether a statement that waits for the lock of a key may find no row afterwards.

        At read committed, it sees that the row was deleted, but not the row that replaced it.
        """
        deletes = self.level == READ_COMMITTED and forms.GUARDED_DELETE in self.names
        return deletes and type(key) is int and key % REPLACED_KEYS == 0

    def _suited(self, form: Form, key: Value) -> Form:
        """Removes from a form what could cause an anomaly on this key at read committed.

        A key that gets conditional deletes (:meth:`may_miss`) gets no reads that lock its row. The
        other keys get no conditional deletes.
        """
        if self.may_miss(key):
            return form._replace(lock="", read="")
        is_unsafe = self.level == READ_COMMITTED and form.guard == forms.GUARDED_DELETE
        return form._replace(guard="") if is_unsafe else form

    def slowness(self, rng: Random) -> int:
        """Draws the factor for the first pause of a transaction."""
        return SLOWNESS if SLOW in self.names and rng.random() < SLOW_SHARE else 1


@lru_cache(maxsize=1024)
def _mix(
    accepted: tuple[Form, ...], seed: int, period: int, may_lock: bool, guard_chance: float
) -> list[Form]:
    """Draws the forms that a period uses, and returns all combinations of their fields."""
    rng = derive(seed, f"sql/period/{period}")
    used = [form for form in accepted if rng.random() < (guard_chance if form.guard else IN_USE)]
    used = used or rng.sample(accepted or [PLAIN], 1)
    if not may_lock:
        used = [form for form in used if not (form.lock or form.read)]
    choices = []
    for values_of_field in zip(PLAIN, *used, strict=True):
        plain, *others = dict.fromkeys(values_of_field)
        replaces_plain = others and rng.random() < REPLACES
        choices.append(others if replaces_plain else [plain, *others])
    return [Form(*values) for values in product(*choices)]

"""What ``--dataset large`` adds to SQL transactions. Their transcripts leave it out.

Each write also stores a payload in its row, and each read checks it. The workloads of transactions
fill the even negative keys. The odd ones between them are not checked. Their rows come and go, so
that pages with checked rows split and merge.

With ``--dataset large``, the run first fills up to 15 tables with up to 5,000 rows. Each write also
stores a payload of up to 4 MB, whose checksum the reads verify. ``anomaly.sql`` and
``statements.jsonl`` leave out the payloads.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from random import Random

from harness.core.history.payloads import Payloads
from harness.core.history.steps import READING
from harness.core.isolation import READ_UNCOMMITTED
from harness.core.transactions import DELETE, INSERT, WRITE, Step
from harness.core.values import Value, show
from harness.optional.sql.adapter.calls import Critical, Transaction
from harness.optional.sql.adapter.session import Row, text
from harness.optional.sql.dialects import Statement
from harness.optional.sql.forms import (
    EQUAL,
    PLAIN,
    SAVEPOINT,
    UNDO,
    UNUSED,
    Form,
    attempts,
    with_payload,
)

HEAVY_SHARE, HEAVY_BYTES = 1 / 8, 8192
"""This share of the transactions writes old keys with at least this typical size."""
UNDO_CHANCE, UNDONE_KEYS = 0.02, 100
"""The chance that undone changes follow the write of an old key, and the size of their range."""
REINSERT_CHANCE = 0.5
"""The chance that the deleted neighbour of an old key gets a row again."""


class LargeTransaction(Transaction):
    """A transaction on tables that have the column ``payload``."""

    _key: Value = None
    _payload = ""

    def step(self, step: Step, form: Form = PLAIN) -> Step:
        """Sends a step with its payload. The write of an old (negative) key changes others, too."""
        f, key, value = step
        self._key = key
        self._payload = "" if f in READING else self._text(key, value)
        if type(key) is not int or key >= 0:
            return super().step(step, form)
        # With pauses or a scan for each step, a long transaction would time out.
        self._pauses = None
        step = super().step(step, form._replace(condition=EQUAL, column="k"))
        if self._rng and f not in READING:
            self._change_neighbours(key, self._rng)
        return step

    def _change_neighbours(self, key: int, rng: Random) -> None:
        """Deletes or replaces the next row. Sometimes rewrites a range of rows, and undoes that."""
        table = self._variety.table_of(key)
        dialect = self._session.dialect
        self._change(*attempts((DELETE, key + 1, None), table, dialect))
        if rng.random() < REINSERT_CHANCE:
            self._change(*attempts((INSERT, key + 1, UNUSED), table, dialect))
        if rng.random() < UNDO_CHANCE and Form(savepoint=UNDO) in self._variety.forms:
            # The new rows may get the pages of the deleted ones, which the rollback must restore.
            keys = range(key - UNDONE_KEYS // 2, min(key + UNDONE_KEYS // 2, 0))
            self._change(Statement(SAVEPOINT))
            delete = f"DELETE FROM {table.name} WHERE k BETWEEN ? AND ?"
            self._change(Statement(delete, (keys[0], keys[-1])))
            for other in keys[:: rng.randint(1, 10)]:
                self._payload = self._text(other, UNUSED)
                self._change(*attempts((WRITE, other, UNUSED), table, dialect))
            self._change(Statement(UNDO))

    @cached_property
    def _old_payloads(self) -> Payloads:
        payloads = self._payloads
        is_heavy = self._rng is not None and self._rng.random() < HEAVY_SHARE
        return replace(payloads, typical=HEAVY_BYTES) if is_heavy else payloads

    @property
    def _payloads(self) -> Payloads:
        assert self._variety.payloads is not None
        return self._variety.payloads

    def _text(self, key: Value, value: Value) -> str:
        payloads = self._old_payloads if type(key) is int and key < 0 else self._payloads
        return payloads.text(key, _number(value))

    def _change(self, statement: Statement) -> int:
        return super()._change(with_payload(statement, self._payload))

    def _query(self, statement: Statement) -> list[Row]:
        """Also reads the payloads. Raises Critical if one does not belong to its row's value."""
        extended = with_payload(statement, "")
        # A dirty read may see a part of a long value.
        if extended == statement or self._variety.level == READ_UNCOMMITTED:
            return super()._query(statement)
        rows = super()._query(extended)
        for *keys, value, payload in rows:
            key = keys[0] if keys else self._key
            found = self._payloads.number(key, text(payload))
            if found != _number(value):
                raise Critical(
                    f"the row of key {show(key)} was last written with {_number(value)}, but its "
                    f"payload is {found if isinstance(found, str) else f'value {found}'}"
                )
        return [row[:-1] for row in rows]


def _number(value: object) -> int:
    """The number in the payload of a register or a list. A list has that of its last element."""
    digits = text(value).rpartition(",")[2][-18:].lstrip("-")
    return int(digits) if digits.isdecimal() else 0

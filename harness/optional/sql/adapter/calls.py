"""Carries out the calls of workloads as steps within one SQL transaction."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from functools import partial
from random import Random
from reprlib import repr as short
from typing import Any

from harness.core.errors import Failed
from harness.core.history.steps import READING, as_steps
from harness.core.operations import MISMATCH, Call
from harness.core.transactions import APPEND, READ, SELECT, TRANSACTION_MODELS, TXN, WRITE, Step
from harness.core.transcripts import SentStep, Transcript
from harness.core.values import Value, show
from harness.optional.sql.adapter.session import Row, Session, text
from harness.optional.sql.dialects import LISTS, REGISTERS, Statement, Table, table_of
from harness.optional.sql.forms import PLAIN, SAVEPOINT, UNDO, Form, attempts, conditional
from harness.optional.sql.variety import Variety
from harness.target.adapters.custom.steps import Pauses, whole

FUNCTIONS = frozenset(
    {TXN, "read", "write", "cas", "add", "append", "increment", "open", "transfer", "snapshot"}
)

SLOWEST_S = 0.2
"""No pause is stretched beyond this, so that others do not time out on its locks."""

_NO_COUNT = "the driver does not count the changed rows"
_NO_ROW = "the row exists, but the transaction cannot see it"
_WRITTEN_ONCE = ([1], [1, 0], [0, 1], [1, 1, 0], [0, 0, 1])
"""The possible counts of a MERGE, of two writes, and of a DELETE with its INSERT and an UPDATE."""
_LIST = re.compile(r"[1-9][0-9]*(?:,[1-9][0-9]*)*")


class Critical(Failed):
    """The database gave an answer that is wrong at every isolation level."""


def table_for(workload: str, model: str | None) -> Table:
    """The table of a workload. Those without transactions use texts as keys."""
    if model is not None and model in TRANSACTION_MODELS:
        return table_of(model)
    table = LISTS if {workload, model} & {"set", "append"} else REGISTERS
    return table._replace(key="VARCHAR(200)")


class Transaction:
    """The steps of one call, in a transaction that has begun. They run in the session's thread."""

    def __init__(
        self,
        session: Session,
        variety: Variety,
        pauses: Pauses | None = None,
        rng: Random | None = None,
    ) -> None:
        """``rng`` chooses the forms of the steps. Without it, they are plain."""
        self._session = session
        self._variety = variety
        self._pauses = pauses if pauses and pauses.longest_s else None
        self._rng = rng
        self._sent: list[SentStep] = []

    def transcript(self) -> Transcript:
        """What was sent until now."""
        return Transcript(self._session.dialect.name, (*self._sent,), time.monotonic_ns())

    def carry_out(self, call: Call) -> Value:
        """Returns the result of a call.

        Calls such as ``cas`` read and then write, so they rely on the isolation level.

        Raises:
            SqlError: a statement failed.
            Failed: the current values do not allow the call.
            Critical: an answer is impossible.
        """
        key: Any = call.key
        value: Any = call.value
        match call.f:
            case "read":
                _, _, answer = self.step((READ, key, None))
                return answer
            case "write":
                self.step((WRITE, key, value))
            case "add" | "append":
                self.step((APPEND, key, value))
            case "increment":
                self.step((WRITE, key, (self._read(key) or 0) + value))
            case "cas":
                if self._read(key) != value[0]:
                    raise Failed(MISMATCH)
                self.step((WRITE, key, value[1]))
            case "open":
                *accounts, balance = value
                for account in accounts:
                    self.step((WRITE, f"{key}/{account}", balance))
            case "snapshot":
                return tuple([self._read(f"{key}/{account}") for account in value])
            case "transfer":
                self._transfer(f"{key}/{value[0]}", f"{key}/{value[1]}", value[2])
            case _:
                steps = as_steps(value)
                rng = self._rng
                forms = self._variety.forms_of(steps, rng) if rng else [PLAIN] * len(steps)
                return tuple(map(self.step, steps, forms))
        return None

    def _transfer(self, source: str, to: str, amount: int) -> None:
        source_balance = self._read(source)
        target_balance = self._read(to)
        if source_balance is None or target_balance is None or source_balance < amount:
            raise Failed(MISMATCH)
        self.step((WRITE, source, source_balance - amount))
        self.step((WRITE, to, target_balance + amount))

    def _read(self, key: Value) -> Any:
        return (self.step((READ, key, None)))[2]

    def step(self, step: Step, form: Form = PLAIN) -> Step:
        """Sends a step, and returns it with its answer. Raises what :meth:`carry_out` does."""
        if self._sent and self._pauses:
            is_first_pause = len(self._sent) == 1
            factor = self._variety.slowness(self._rng) if self._rng and is_first_pause else 1
            pause_s = self._pauses.draw()
            time.sleep(max(pause_s, min(factor * pause_s, SLOWEST_S)))
        f, key, _ = step
        table = self._variety.table_of(key)
        dialect = self._session.dialect
        is_guarded = form.guard and f in (APPEND, WRITE)
        statements = attempts(step, table, dialect, form)
        sent: list[str] = []
        needs_row = False
        answered_ns = None
        try:
            if f in READING:
                step = f, key, _answer(step, table, self._rows(statements, sent))
            elif is_guarded and (old := self._old(key, table, sent)) is not None:
                statements = conditional(step, old, table, dialect, form)
                needs_row = True
                self._write(partial(self._send_all, statements, key, sent), form.savepoint, sent)
            else:
                send = partial(self._send_until_changed, statements, sent)
                needs_row = self._write(send, form.savepoint, sent).needs_row
            answered_ns = time.monotonic_ns()
        finally:
            self._sent.append(
                SentStep(table.name, table.secondary, (*sent,), needs_row, answered_ns)
            )
        return step

    def _rows(self, statements: tuple[Statement, ...], sent: list[str]) -> list[Row]:
        """The answer of a read. All statements but the last may create a row, and are undone."""
        for statement in statements[:-1]:
            self._send(Statement(SAVEPOINT), sent)
            rows = self._rows((statement,), sent)
            self._send(Statement(UNDO), sent)
            if rows != [[None]]:
                return rows
        sent.append(statements[-1].with_literals())
        return self._query(statements[-1])

    def _query(self, statement: Statement) -> list[Row]:
        return self._session.query(*statement[:2], has_rows=True)

    def _old(self, key: Value, table: Table, sent: list[str]) -> Value:
        """The value of a key as its column has it. None if there is no row."""
        read = READ, key, None
        value = _answer(read, table, self._rows(attempts(read, table, self._session.dialect), sent))
        return ",".join(map(str, value)) if isinstance(value, tuple) else value

    def _write(self, send: Callable[[], Statement], end: str, sent: list[str]) -> Statement:
        """Calls ``send``, and returns the statement that took effect.

        Unless ``end`` is empty, the write is within a savepoint, and ``end`` releases it or rolls
        it back. After a rollback, the write is sent again.
        """
        if end:
            self._send(Statement(SAVEPOINT), sent)
            effective = send()
            self._send(Statement(end), sent)
            if end != UNDO:
                return effective
        return send()

    def _send_all(
        self, statements: tuple[Statement, ...], key: Value, sent: list[str]
    ) -> Statement:
        """Sends a conditional write, and checks that it reports one written row."""
        counts = [self._send(statement, sent) for statement in statements]
        if min(counts) < 0:
            raise Failed(_NO_COUNT)
        if not any(counts) and self._variety.may_miss(key):
            raise Failed(_NO_ROW)
        if counts not in _WRITTEN_ONCE:
            answers = map("{} for {}".format, counts, sent[-len(counts) :])
            self._session.miscount = (
                f"key {show(key)} had to be written once, but the numbers of changed rows were "
                f"{', and '.join(answers)}"
            )
        return statements[-1]

    def _send_until_changed(self, statements: tuple[Statement, ...], sent: list[str]) -> Statement:
        """Sends statements until one of them changes the row, and returns that statement.

        A single statement is trusted without its count of changed rows.
        """
        for statement in statements:
            changed = self._send(statement, sent)
            if len(statements) == 1 or (changed > 0 and not statement.prepares):
                return statement
            if changed < 0:
                raise Failed(_NO_COUNT)
        raise Failed(_NO_ROW)

    def _send(self, statement: Statement, sent: list[str]) -> int:
        sent.append(statement.with_literals())
        return self._change(statement)

    def _change(self, statement: Statement) -> int:
        """Returns the number of changed rows, or a negative number if the driver does not tell."""
        if self._session.dialect.returns_count:
            return sum(it[0] for it in self._session.query(*statement[:2]))
        return getattr(self._session.send(*statement[:2]), "rowcount", -1)


def _answer(read: Step, table: Table, rows: list[Row]) -> Value:
    """Converts the rows of a read to its answer. Raises Critical if no write can explain them."""
    f, key, _ = read
    is_list = table.value == LISTS.value
    try:
        if f == SELECT:
            return _pairs(rows)
        if len(rows) > 1:
            raise Critical(f"{len(rows)} rows have the primary key {show(key)}: {short(rows)}")
        if rows and is_list:
            elements = text(rows[0][0])
            return tuple(map(int if _LIST.fullmatch(elements) else whole, elements.split(",")))
        return whole(rows[0][0]) if rows else None
    except ValueError:
        what = f"key {show(key)}" if f == READ else "the predicate"
        wanted = "a list of numbers" if is_list else "a number"
        raise Critical(f"the value for {what} is not {wanted}: {short(rows)}") from None


def _pairs(rows: list[Row]) -> Value:
    pairs = tuple((whole(key), whole(value)) for key, value in rows)
    if len(dict(pairs)) < len(pairs):
        raise Critical(f"several rows have the same primary key: {short(rows)}")
    return pairs

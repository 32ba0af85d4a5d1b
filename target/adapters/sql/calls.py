"""Carries out the calls of workloads as steps within one SQL transaction."""

from __future__ import annotations

import asyncio
from reprlib import repr as short
from typing import Any

from harness.core.operations import MISMATCH, Call
from harness.core.steps import as_steps
from harness.core.transactions import APPEND, READ, SELECT, TRANSACTION_MODELS, TXN, WRITE, Step
from harness.core.values import Value, show
from harness.sql.dialects import LISTS, REGISTERS, Table, table_of
from harness.target.adapters.custom.steps import Pauses, whole
from harness.target.adapters.sql.session import Row, Session, text

FUNCTIONS = frozenset(
    {TXN, "read", "write", "cas", "add", "append", "increment", "open", "transfer", "snapshot"}
)


class Critical(Exception):
    """The database gave an answer that is wrong at every isolation level."""


def table_for(workload: str, model: str | None) -> Table:
    """The table of a workload. Those without transactions use texts as keys."""
    if model is not None and model in TRANSACTION_MODELS:
        return table_of(model)
    table = LISTS if {workload, model} & {"set", "append"} else REGISTERS
    return table._replace(key="VARCHAR(200)")


class Transaction:
    """The steps of one call, in a transaction that has begun."""

    def __init__(self, session: Session, table: Table, pauses: Pauses) -> None:
        self._session = session
        self._table = table
        self._pauses = pauses
        self._is_first = True

    async def carry_out(self, call: Call) -> Value:
        """Returns the result of a call, or MISMATCH if the current values do not allow it.

        Calls such as ``cas`` read and then write, so they rely on the isolation level.

        Raises:
            SqlError: a statement failed.
            Critical: an answer is impossible.
        """
        key: Any = call.key
        value: Any = call.value
        match call.f:
            case "read":
                return (await self._step((READ, key, None)))[2]
            case "write":
                await self._step((WRITE, key, value))
            case "add" | "append":
                await self._step((APPEND, key, value))
            case "increment":
                await self._step((WRITE, key, (await self._read(key) or 0) + value))
            case "cas":
                if await self._read(key) != value[0]:
                    return MISMATCH
                await self._step((WRITE, key, value[1]))
            case "open":
                for account in value[:-1]:
                    await self._step((WRITE, f"{key}/{account}", value[-1]))
            case "snapshot":
                return tuple([await self._read(f"{key}/{account}") for account in value])
            case "transfer":
                return await self._transfer(f"{key}/{value[0]}", f"{key}/{value[1]}", value[2])
            case _:
                return tuple([await self._step(it) for it in as_steps(value)])
        return None

    async def _transfer(self, source: str, to: str, amount: int) -> Value:
        have, other = await self._read(source), await self._read(to)
        if have is None or other is None or have < amount:
            return MISMATCH
        await self._step((WRITE, source, have - amount))
        await self._step((WRITE, to, other + amount))
        return None

    async def _read(self, key: Value) -> Any:
        return (await self._step((READ, key, None)))[2]

    async def _step(self, step: Step) -> Step:
        """Sends a step, and returns it with its answer."""
        if not self._is_first and self._pauses.longest_s:
            await asyncio.sleep(self._pauses.draw())
        self._is_first = False
        f, key, _ = step
        rows = await self._session.execute(self._session.dialect.statement(step, self._table))
        if f not in (READ, SELECT):
            return step
        is_list = self._table.value == LISTS.value
        what = f"key {show(key)}" if f == READ else "the predicate"
        try:
            if f == SELECT:
                return f, key, _pairs(rows)
            if len(rows) > 1:
                raise Critical(f"{len(rows)} rows have the primary {what}: {short(rows)}")
            if rows and is_list:
                return f, key, tuple(map(whole, text(rows[0][0]).split(",")))
            return f, key, whole(rows[0][0]) if rows else None
        except ValueError:
            wanted = "a list of numbers" if is_list else "a number"
            raise Critical(f"the value for {what} is not {wanted}: {short(rows)}") from None


def _pairs(rows: list[Row]) -> Value:
    pairs = tuple((whole(key), whole(value)) for key, value in rows)
    if len(dict(pairs)) < len(pairs):
        raise Critical(f"several rows have the same primary key: {short(rows)}")
    return pairs

"""The statements for a step of a transaction. All forms of a step have the same meaning.

A conditional write reads its row, and then sends two statements, or one ``MERGE``. One changes the
row if it still has the value that was read, and the other if it has a third value. If the
transaction commits, exactly one of them must have changed the row. Even at read committed, a
statement that waited for a lock must check its condition again.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from harness.core.errors import UsageError
from harness.core.transactions import APPEND, DELETE, INSERT, READ, SELECT, WRITE, Step
from harness.core.values import Value
from harness.optional.sql.dialects import Dialect, Statement, Table

MERGE, UPDATE_INSERT, INSERT_UPDATE = "merge", "update-insert", "insert-update"
DELETE_INSERT = "delete-insert"
GUARDS = ("conditional-update", "conditional-upsert", "conditional-merge", "conditional-delete")
_, GUARDED_UPSERT, GUARDED_MERGE, GUARDED_DELETE = GUARDS
BY_UPDATE, BY_UPSERT = "update", "upsert"
EQUAL, RANGE, SCAN = "{} = ?", "{} BETWEEN ? AND ?", "{} + 0 = ?"
SAVEPOINT, RELEASE, UNDO = "SAVEPOINT s", "RELEASE SAVEPOINT s", "ROLLBACK TO SAVEPOINT s"
UNUSED = "-999"
"""A value that no workload writes. As a text, it fits columns of numbers and of lists."""


class Form(NamedTuple):
    """How a step is written.

    Attributes:
        write: how a row is created or changed. Empty for an upsert.
        column: the column by which a key is found, if the table has a secondary index.
        condition: how a read compares a column.
        lock: the end of the read of a key, such as ``FOR UPDATE``.
        savepoint: the statement that ends a savepoint around a write. After :data:`UNDO`, the
            write is sent again.
        read: the kind of write that reads a key, by returning its value unchanged. Empty for a
            SELECT.
        guard: one of :data:`GUARDS`. The write then reads its row, and is :func:`conditional` if
            there is one.
    """

    write: str = ""
    column: str = "k"
    condition: str = EQUAL
    lock: str = ""
    savepoint: str = ""
    read: str = ""
    guard: str = ""


PLAIN = Form()


def attempts(
    step: Step, table: Table, dialect: Dialect, form: Form = PLAIN
) -> tuple[Statement, ...]:
    """The statements of a step. A later one is needed only if those before it found no row.

    Raises:
        UsageError: the step or its predicate is unknown.
    """
    f, key, value = step
    column = form.column if table.secondary else "k"
    if f == READ:
        return _reads(key, table, dialect, form._replace(column=column))
    if f == SELECT and isinstance(key, tuple) and len(key) == 2 and key[0] == "=":
        text = f"SELECT k, v FROM {table.name} WHERE {form.condition.format('v')} ORDER BY k"
        return (Statement(text, key[1:] * text.count("?")),)
    if f == DELETE:
        return (Statement(f"DELETE FROM {table.name} WHERE {column} = ?", (key,)),)
    if f not in (APPEND, WRITE, INSERT):
        raise UsageError(f"There is no SQL for the step {f} {key}.")

    value = str(value) if f == APPEND else value
    new = dialect.concat.format(f"{table.name}.v") if f == APPEND else "?"
    values = "(k, v, k2) VALUES (?, ?, ?)" if table.secondary else "(k, v) VALUES (?, ?)"
    row = (key, value, key) if table.secondary else (key, value)
    insert = Statement(f"INSERT INTO {table.name} {values}", row)
    if f == INSERT:
        return (insert,)
    if form.write == DELETE_INSERT and f == WRITE:
        (delete,) = attempts((DELETE, key, None), table, dialect, form)
        return delete._replace(prepares=True), insert
    if not form.write:
        return (Statement(f"{insert.text} {dialect.upsert.format(new)}", (*row, value)),)
    if form.write == MERGE:
        text = (
            f"MERGE INTO {table.name} USING (SELECT 1) AS one ON {column} = ? "
            f"WHEN MATCHED THEN UPDATE SET v = {new} WHEN NOT MATCHED THEN INSERT {values}"
        )
        return (Statement(text, (key, value, *row)),)
    text = f"UPDATE {table.name} SET v = {new} WHERE {column} = ?"
    update = Statement(text, (value, key), needs_row=True)
    if form.write == UPDATE_INSERT:
        return update, insert
    return Statement(dialect.insert_if_new.format(f"{table.name} {values}"), row), update


def conditional(
    step: Step, old: Value, table: Table, dialect: Dialect, form: Form
) -> tuple[Statement, ...]:
    """The statements that write a row in which the transaction has just read the value ``old``.

    All are sent. The first is a compare-and-set, and the last one covers each other value. A row
    never gets a value again, so exactly one of them must write it, also in a script with other
    data. The first one sets a whole list, so it loses an element unless it is atomic.
    """
    f, key, value = step
    name = table.name
    column = form.column if table.secondary else "k"
    new: Value = f"{old},{value}" if f == APPEND else value
    value = str(value) if f == APPEND else value
    (insert,) = attempts((INSERT, key, new), table, dialect)
    from_current = dialect.concat.format(f"{name}.v") if f == APPEND else "?"
    has_old = f"{name}.v = ?"
    has_third_value = f"{name}.v NOT IN (?, ?)"
    if form.guard == GUARDED_MERGE:
        text = (
            f"MERGE INTO {name} USING (SELECT 1) AS one ON {column} = ? "
            f"WHEN MATCHED AND {has_old} THEN UPDATE SET v = ? "
            f"WHEN MATCHED AND {has_third_value} THEN UPDATE SET v = {from_current}"
        )
        return (Statement(text, (key, old, new, old, new, value), needs_row=True),)

    def write(expression: str, given: Value, condition: str, *compared: Value) -> Statement:
        """Sets ``v`` if a condition holds. ``given`` and ``compared`` fill in the placeholders."""
        if form.guard == GUARDED_UPSERT:
            text = f"{insert.text} {dialect.upsert.format(expression)} WHERE {condition}"
            return Statement(text, (*insert.parameters, given, *compared), needs_row=True)
        text = f"UPDATE {name} SET v = {expression} WHERE {column} = ? AND {condition}"
        return Statement(text, (given, key, *compared), needs_row=True)

    otherwise = write(from_current, value, has_third_value, old, new)
    if form.guard != GUARDED_DELETE:
        return write("?", new, has_old, old), otherwise
    delete = f"DELETE FROM {name} WHERE {column} = ? AND {has_old}"
    again = dialect.insert_if_new.format(insert.text.removeprefix("INSERT INTO "))
    return Statement(delete, (key, old), prepares=True), insert._replace(text=again), otherwise


def with_payload(statement: Statement, payload: str) -> Statement:
    """A statement of this module, extended to read or write the column ``payload`` with ``v``."""
    if not statement.parameters:  # A read by an upsert returns no payload, and keeps no new row.
        return statement
    text = re.sub(r"(SELECT|SELECT k,|RETURNING) v\b", r"\g<0>, payload", statement.text)
    # Until the parameters are in order, $ stands for the payload, and ? for the given ones.
    text = text.replace("(k, v", "(payload, k, v").replace("VALUES (", "VALUES ($, ")
    # A read by UPDATE sets v = v, and must keep the payload.
    text = re.sub(r"(SET|UPDATE) (?=v = (?!v ))", r"\1 payload = $, ", text)
    given = iter(statement.parameters)
    parameters = [payload if mark == "$" else next(given) for mark in re.findall("[?$]", text)]
    return statement._replace(text=text.replace("$", "?"), parameters=(*parameters,))


def _reads(key: Value, table: Table, dialect: Dialect, form: Form) -> tuple[Statement, ...]:
    """The statements that read a key. After an upsert, the SELECT is for a row that was missing."""
    condition = form.condition.format(form.column)
    keys = (key,) * condition.count("?")
    if form.read == BY_UPDATE:
        return (Statement(f"UPDATE {table.name} SET v = v WHERE {condition} RETURNING v", keys),)
    select = Statement(f"SELECT v FROM {table.name} WHERE {condition} {form.lock}".rstrip(), keys)
    if form.read != BY_UPSERT:
        return (select,)
    (insert,) = attempts((INSERT, key, UNUSED), table, dialect)  # A new row gives the answer NULL.
    upsert = f"{insert.with_literals()} {dialect.upsert.format(f'{table.name}.v')}"
    return Statement(f"{upsert} RETURNING CASE WHEN v <> '{UNUSED}' THEN v END"), select

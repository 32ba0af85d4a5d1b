"""A violation of an isolation level as SQL statements that a person can type into two terminals."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from hashlib import sha256
from itertools import groupby
from string import ascii_uppercase

from harness.core.errors import UsageError
from harness.core.history.steps import as_steps
from harness.core.isolation import (
    ASKABLE,
    SERIALIZABLE,
    SESSION,
    SNAPSHOT_ISOLATION,
)
from harness.core.operations import Operation, Outcome, step_words
from harness.core.plan import Plan, RunSpec
from harness.core.transactions import APPEND, DELETE, READ, SELECT, WRITE, Step
from harness.core.values import Value, show
from harness.core.verdict import Anomaly
from harness.optional.sql import dialects as sql
from harness.optional.sql.forms import attempts
from harness.optional.sql.reporting.interleaving import Event, asked_of, interleave, rows_of
from harness.optional.sql.reporting.serial_orders import may_be_serial
from harness.optional.sql.reporting.statements import Ran
from harness.optional.sql.script import REPLICA, Line, Script, answer_words, answering, renamed
from harness.reports.isolation import BEGIN, END, is_read
from harness.reports.words import clean, counted, joined, shorten

WIDTH = 76
LONGEST_HOST = 253
MOST_STATEMENTS = 100
LARGEST = 2**63 - 1
"""The largest number that a column can hold."""

_ENDS = {
    Outcome.OK: (sql.COMMIT, ""),
    Outcome.FAIL: (sql.ROLLBACK, "in the run, it was reported as failed"),
    Outcome.INFO: (sql.COMMIT, "in the run, its outcome was unknown"),
}


@dataclass(frozen=True, slots=True)
class Database:
    """The database that a script is for, and the level at which its transactions begin.

    ``replica`` is whether a replica got the transactions that only read, except the final ones.
    ``ran`` is what the database got for the transactions of the script.
    """

    dialect: sql.Dialect
    level: str
    replica: bool = False
    ran: Ran = field(default_factory=Ran)

    @classmethod
    def of(cls, plan: Plan | None, promise: str, ran: Ran) -> Database:
        """The database of a run. PostgreSQL for a recorded history or a system without SQL.

        If the run asked for no level, it is the weakest one that should keep the ``promise``.
        """
        spec = plan.spec if plan else RunSpec()
        dialect = sql.dialect_of_url(spec.sql) if spec.sql else sql.DEFAULT
        dialect = sql.DIALECTS.get(ran.dialect, dialect)
        promised = promise.removeprefix(SESSION)
        is_level = promised in ASKABLE or "serializable" in promised
        nearest = promised if is_level else SNAPSHOT_ISOLATION
        if dialect.promise(nearest) != nearest:  # The level of this name promises something else.
            nearest = SERIALIZABLE
        wanted = spec.isolation or (SERIALIZABLE if spec.sql else nearest)
        level = wanted if wanted in dialect.levels else dialect.default_level
        return cls(dialect, level, bool(spec.sql_replica), ran)

    @property
    def title(self) -> str:
        """The name of the database."""
        return self.dialect.title

    def statements(self, index: int) -> tuple[str, ...]:
        """What the client sent for the steps of a transaction."""
        return self.ran.statements(index)

    def server(self, operation: Operation | None) -> str:
        """Where a transaction ran: a node, or :data:`REPLICA`. Empty if it is unknown."""
        if operation is None:
            return ""
        reads = all(map(is_read, as_steps(operation.call.value)))
        at_replica = self.replica and reads and not operation.final
        return REPLICA if at_replica else shorten(operation.node or "", LONGEST_HOST)

    def begin(self, server: str) -> tuple[str, ...]:
        """The statements that begin a transaction."""
        return self.dialect.begin(self.dialect.level_at(self.level, standby=server == REPLICA))

    def script(
        self, anomaly: Anomaly, operations: Mapping[int, Operation], why: Sequence[str]
    ) -> str:
        """The text of the script. Empty if there is none (:func:`playable`).

        ``operations`` has the operations of the anomaly's transactions by index. ``why`` are the
        sentences that say what is wrong.
        """
        found = _convincing(anomaly, operations, self)
        return "\n".join(found.text(why)) + "\n" if found else ""


def playable(
    anomaly: Anomaly, operations: Mapping[int, Operation], database: Database
) -> Script | None:
    """The script as data.

    None if it is too long, there is no SQL for a step, or a correct database can give its answers.
    """
    found = _convincing(anomaly, operations, database)
    return Script((*found.tables.values(),), found.lines) if found else None


def _convincing(
    anomaly: Anomaly, operations: Mapping[int, Operation], database: Database
) -> _Script | None:
    """Makes a script whose answers no serial order gives. See :func:`playable` for None."""
    statements = sum(len((BEGIN, *it.steps, END)) for it in anomaly.transactions)
    if statements > MOST_STATEMENTS:
        return None
    if bystander := database.ran.bystander:
        anomaly = replace(anomaly, transactions=(*anomaly.transactions, bystander))
    # A free order repeats more anomalies. But some answers, such as those that show lost data, are
    # wrong only because of their time.
    for as_timed in (False, True):
        with suppress(UsageError):
            made = _Script(anomaly, operations, database, as_timed=as_timed)
            if not may_be_serial(anomaly.transactions, made.order.events, [*made.final_reads()]):
                return made
    return None


class _Numbers:
    """Replaces keys or values that a column cannot hold with unused whole numbers."""

    def __init__(self, values: Sequence[Value]) -> None:
        self._kept = {it for it in values if type(it) is int and abs(it) <= LARGEST}
        self.replaced: dict[Value, int] = {}
        for value in values:
            if value is not None and value not in self.replaced and not self._is_kept(value):
                self.replaced[value] = self.unused()

    def _is_kept(self, value: Value) -> bool:
        return type(value) is int and value in self._kept

    def __call__(self, value: Value) -> Value:
        return value if self._is_kept(value) else self.replaced.get(value)

    def unused(self) -> int:
        """The lowest positive number that is not in use."""
        used = {*self._kept, *self.replaced.values()}
        return next(it for it in range(1, len(used) + 2) if it not in used)


class _Script:
    """The script of an anomaly: the order of its statements, their sessions and their SQL.

    Attributes:
        lists: whether the rows hold lists, and not registers.
        table: the pattern for the script's tables.
        key, value: convert a key or a value of the run to one that a column can hold.
        ran: the SQL of the run. It is empty if keys or values had to be replaced.
        filler: the value that stands for what transactions outside the proof wrote.
        older_rows: the keys whose rows the set-up creates, with the filler.
        sessions: the index of a transaction → the name of its session.
    """

    def __init__(
        self,
        anomaly: Anomaly,
        operations: Mapping[int, Operation],
        database: Database,
        *,
        as_timed: bool,
    ) -> None:
        self.anomaly = anomaly
        self.operations = operations
        self.database = database
        self.transactions = {it.index: it for it in anomaly.transactions}
        steps = [step for it in anomaly.transactions for step in it.steps]
        self.lists = any(f == APPEND or (f == READ and type(it) is tuple) for f, _, it in steps)
        # A shell continues after an error, so only the name can keep the user's tables safe.
        name = f"harness_{sha256(ascii((anomaly.at_ns, steps)).encode()).hexdigest()[:10]}"
        self.table = (sql.LISTS if self.lists else sql.REGISTERS)._replace(name=name)
        rows = [row for step in steps for row in self._rows(step)]
        self.key = _Numbers([key for key, _ in rows])
        self.value = _Numbers([value for _, value in rows])
        level = database.dialect.promise(database.level)
        self.ran = Ran() if self.key.replaced or self.value.replaced else database.ran
        as_sent = sorted(self.ran.times, key=self.ran.times.__getitem__)
        self.order = interleave(anomaly, operations, level, as_timed=as_timed, as_sent=as_sent)
        self.tables: dict[str, sql.Table] = {}
        """The tables that the lines use, by their names in the run."""
        self.homes = {self._step(at)[1]: it for at, it in self.ran.steps.items()}
        """For each key, a step of the run that shows its table."""
        self.filler = self.value.unused() if any(it == 0 for _, it in rows) else 0
        self.older_rows = dict.fromkeys(self._older_rows())
        self.sessions = self._sessions()
        writers = (it for it in self.sessions if self._node(it) != REPLICA)
        self.first = next(((self.sessions[it], self._node(it)) for it in writers), ("0", ""))
        """The session that creates the table, and its server."""
        self.lines = tuple(self._lines())

    def _step(self, event: Event) -> Step:
        return self.transactions[event.of].steps[event.place]

    def _older_rows(self) -> Iterator[Value]:
        """The keys whose rows other transactions created. In the script, they have the filler."""
        # Each key with the only transaction that can see its row. None if all transactions can.
        created: set[tuple[Value, int | None]] = set()
        for event in (it for it in self.order.events if it in self.ran.steps):
            _, key, _ = step = self._step(event)
            is_missing = created.isdisjoint({(key, None), (key, event.of)})
            if key in self.ran.older_rows or (is_missing and self.ran.steps[event].needs_row):
                yield key
            if not is_read(step):
                is_undone = self.transactions[event.of].outcome is Outcome.FAIL
                created.add((key, event.of if is_undone else None))

    def _sql(self, step: Step, event: Event | None = None) -> tuple[str, ...]:
        """The statements that ran for a step, or else plain ones. Adds its table to the script."""
        _, key, _ = step
        name, secondary = self.homes[key][:2] if key in self.homes else ("", "")
        if name not in self.tables:
            new_name = self.table.name + (f"_{len(self.tables) + 1}" if self.tables else "")
            self.tables[name] = self.table._replace(name=new_name, secondary=clean(secondary))
        table = self.tables[name]
        if event and (sent := self.ran.steps.get(event)):
            return tuple(clean(renamed(it, {name: table.name})) for it in sent.statements)
        return (attempts(step, table, self.database.dialect)[0].with_literals(),)

    def _rows(self, step: Step) -> list[tuple[Value, Value]]:
        """The keys and values in a step."""
        f, key, value = step
        if f == SELECT:
            return [(None, asked_of(key)), *rows_of(value).items()]
        elements = value if self.lists and f == READ and isinstance(value, tuple) else (value,)
        return [(key, it) for it in elements or (None,)]

    def _sessions(self) -> dict[int, str]:
        """The session of each transaction.

        A session that is free is used again for another process at the same node. There are two
        exceptions, because a session may give more guarantees: there are at least two sessions, and
        a dependency in real time is between different ones.
        """
        at = self.order.events.index
        processes: dict[Value, list[int]] = {}
        for event in (it for it in self.order.events if it.place == BEGIN):
            known = self.operations.get(event.of)
            processes.setdefault(known.process if known else (event.of,), []).append(event.of)
        apart = {(it.before, it.after) for it in self.anomaly.cycle if it.kind == "realtime"}
        sessions: list[list[int]] = []

        def free_from(session: list[int]) -> int:
            return at(Event(session[-1], END))

        def can_take(session: list[int], process: list[int]) -> bool:
            return (
                free_from(session) < at(Event(process[0], BEGIN))
                and self._node(session[-1]) == self._node(process[0])
                and apart.isdisjoint((before, after) for before in session for after in process)
            )

        for process in processes.values():
            free = [session for session in sessions if can_take(session, process)]
            if free and len(sessions) > 1:
                min(free, key=free_from).extend(process)
            else:
                sessions.append(process)
        numbers = range(len(ascii_uppercase) + 1, len(sessions) + 1)
        names = [*ascii_uppercase, *map(str, numbers)]
        return {it: name for name, own in zip(names, sessions, strict=False) for it in own}

    def _node(self, index: int) -> str:
        return self.database.server(self.operations.get(index))

    def _heading(self, session: str, server: str, part: str) -> str:
        """Names a session, and its server if not all have the same one."""
        several = len({*map(self._node, self.operations)}) > 1 or server == REPLICA
        where = f" at {server}" if several and server else ""
        who = f"Session {session}{where}" if session in self.sessions.values() else "At the primary"
        return f"-- {who}: {part}"

    def text(self, why: Sequence[str]) -> Iterator[str]:
        """The introduction, the set-up, the transactions, and what is wrong."""
        for paragraph in self._introduction():
            yield from _comment(paragraph)
        drops = [f"DROP TABLE IF EXISTS {it.name};" for it in self.tables.values()]
        yield from ("", self._heading(*self.first, "set-up"), *drops)
        for table in self.tables.values():
            yield f"{self.database.dialect.create(table)};"
            if table.secondary:
                yield f"{table.create_index()};"
        for heading, lines in groupby(self.lines, lambda it: self._heading(*it[:3])):
            yield from ("", heading)
            for line in lines:
                comment = f"  -- {line.comment}{line.answer or ''}" if line.comment else ""
                statements = self._statements(line)
                for at, it in enumerate(statements):
                    yield f"{it};{comment if at == answering(statements) else ''}"
        yield from ("", self._heading(*self.first, "clean-up"), *drops, "")
        yield "-- If all statements succeed with these answers, this is what is wrong:"
        for sentence in why:
            yield from _comment(sentence)
        if self.ran.concurrent and not self.anomaly.cycle:  # A cycle shows its own cause.
            yield from ("", "-- In the run, these concurrent statements also committed:")
            names = {name: it.name for name, it in self.tables.items()}
            others = [(index, it) for index, sent in self.ran.concurrent.items() for it in sent]
            for index, it in others[:MOST_STATEMENTS]:
                yield f"-- operation {index}: {clean(renamed(it, names))};"

    def _introduction(self) -> Iterator[str]:
        dialect = self.database.dialect
        number = len({*self.sessions.values()})
        yield (
            f"For {dialect.title}. Open {counted(number, 'session')} with {dialect.shell}, and run "
            "the statements in this order. If a statement waits for a lock, fails or gives another "
            "answer, the database has prevented the anomaly."
        )
        if not self.order.exact:
            yield (
                "No order of the statements gives these answers on one server with current data. "
                "This order keeps the times of the run. You may need its replicas, faults or load."
            )
        has_shortened_answers = any(
            it.outcome is Outcome.OK and step[2] is not None and step_words(step) != words
            for it in self.anomaly.transactions
            for step, words in zip(it.steps, it.words, strict=True)
        )
        if has_shortened_answers:
            yield "The answers are those of the run, without what other transactions wrote."
        if self.older_rows:
            yield f"The value {self.filler} stands for what other transactions wrote."
        if self.ran.bystander:
            yield "The bystander is not in the proof, but the anomaly repeated only with its write."
        for noun, numbers in (("Keys", self.key), ("Values", self.value)):
            pairs = [f"{shorten(show(old), 40)} is {new}" for old, new in numbers.replaced.items()]
            if pairs:
                yield f"{noun} are renumbered: {joined((*pairs,), 'and', most=20)}."

    def _statements(self, line: Line) -> tuple[str, ...]:
        if not isinstance(line.action, str):
            return line.statements
        return self.database.begin(line.server) if line.action == sql.BEGIN else (line.action,)

    def _lines(self) -> Iterator[Line]:
        """Yields the rows that existed, the statements of the transactions, and the final reads."""

        def with_sql(line: Line, event: Event | None = None) -> Line:
            assert not isinstance(line.action, str)
            return line._replace(statements=self._sql(line.action, event))

        for key in self.older_rows:
            older = APPEND if self.lists else WRITE, key, self.filler
            yield with_sql(Line(*self.first, "rows that existed", older))
        for event in self.order.events:
            index, place = event
            transaction = self.transactions[index]
            name = shorten(transaction.name, 40)
            line = partial(Line, self.sessions[index], self._node(index), name)
            if place == BEGIN:
                yield line(sql.BEGIN)
                if index in self.order.snapshots:
                    unused = READ, self.key.unused(), None
                    yield with_sql(line(unused, comment="takes the snapshot"))
            elif place == END:
                action, comment = _ENDS[transaction.outcome]
                yield line(action, comment="" if transaction is self.ran.bystander else comment)
            elif is_read(step := transaction.steps[place]) and transaction.outcome is Outcome.OK:
                yield with_sql(line(self._numbered(step), self._answer(step), "saw: "), event)
            else:
                yield with_sql(line(self._numbered(step)), event)
        for step in self.final_reads():
            part = "the order of the writes"
            yield with_sql(
                Line(*self.first, part, self._numbered(step), self._answer(step), "expect: ")
            )

    def final_reads(self) -> Iterator[Step]:
        """Reads that show the order of the writes, if the proof depends on it."""
        keys = dict.fromkeys(it.key for it in self.anomaly.cycle if it.kind == "ww")
        done = [
            transaction.steps[event.place]
            for event in self.order.events
            if (transaction := self.transactions[event.of]).outcome is not Outcome.FAIL
            and event.place not in (BEGIN, END)
        ]
        for key in keys:
            writes = [it for it in done if it[1] == key and not is_read(it)]
            values = tuple(None if f == DELETE else value for f, _, value in writes)
            last_value = values[-1] if values else None
            yield READ, key, values if self.lists else last_value

    def _numbered(self, step: Step) -> Step:
        """A step with numbers that the table can hold."""
        f, key, value = step
        if f == SELECT and isinstance(key, tuple) and key:
            return f, (*key[:-1], self.value(key[-1])), None
        return f, self.key(key), None if is_read(step) else self.value(value)

    def _answer(self, read: Step) -> str:
        """The answer of a read as the database's shell shows it."""
        rows = [(self.key(key), self.value(it)) for key, it in self._rows(read) if it is not None]
        if read[0] == SELECT:
            matches = rows[1:]  # The first row has the value that the predicate asks for.
            found = sorted(matches, key=lambda it: it[0] if isinstance(it[0], int) else 0)
            return answer_words([[*map(str, it)] for it in found])
        if read[1] in self.older_rows and (self.lists or not rows):
            rows.insert(0, (read[1], self.filler))
        return answer_words([[",".join(str(value) for _, value in rows)]])


def _comment(text: str) -> list[str]:
    """Lines of comment. External text cannot end them, because line breaks in it are escaped."""
    return [f"-- {line}" for line in textwrap.wrap(clean(text), WIDTH, break_on_hyphens=False)]

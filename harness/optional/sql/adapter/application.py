"""Runs each of an application's own methods in one SQL transaction.

A call is also rolled back after a database error that its method catches, except after an
``IntegrityError``.
"""

from __future__ import annotations

import inspect
import re
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Self

from harness.core.application import MISTAKE, Application, arguments_of, raised, recorded
from harness.core.clients.eventual import at_once, evaluate
from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes
from harness.core.errors import Failed, UsageError
from harness.core.operations import Call
from harness.core.protocols import TargetOptions
from harness.core.values import Value, thaw
from harness.optional.sql.adapter.client import SqlClient
from harness.optional.sql.adapter.session import Session, SqlError
from harness.optional.sql.adapter.target import SqlTarget
from harness.target.adapters.custom.client_variables import changes, variables_in
from harness.target.adapters.custom.steps import Pauses
from harness.target.adapters.custom.user_client import MISTAKES

_QUOTED = r"""'[^']*'|"[^"]*"|`[^`]*`|\$(\w*)\$.*?\$\1\$|--[^\n]*|/\*.*?\*/"""
"""Matches the texts, quoted names and comments of a statement."""
_CONTROL = re.compile(
    r"(^|;)\s*(BEGIN|START|COMMIT|END|ABORT|ROLLBACK(?!\s+(\w+\s+)?TO\b))\b", re.IGNORECASE
)
_NO_CONTROL = "The harness begins and commits each transaction. To roll back, raise harness.Failed"


class Connection:
    """What the application's class gets as ``db``. It serves one call.

    Attributes:
        failure: the error that ended the transaction. If the method catches it, further statements
            must fail, too, because some databases would commit each of them.
    """

    def __init__(self, session: Session, pauses: Pauses | None) -> None:
        """Without ``pauses`` there is no transaction, so the caller may send anything."""
        self._session = session
        self._pauses = pauses
        self.failure: Exception | None = None

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f"db has no {name}. With SQL, __init__(self, db) gets an object with execute() and "
            f"cursor(). {_NO_CONTROL}"
        )

    def cursor(self) -> Rows:
        """A cursor as in DB-API."""
        return Rows(self._send)

    def execute(self, statement: str, parameters: Any = ()) -> Rows:
        """Sends a statement. Its placeholders are ``?``, or those of the driver."""
        return self.cursor().execute(statement, parameters)

    def _send(self, statement: str, parameters: Any) -> Any:
        """Sends a statement of the application, and returns the driver's cursor."""
        if self.failure:
            raise self.failure
        unquoted = re.sub(_QUOTED, " ", statement, flags=re.DOTALL)
        cursor = self._session.connection.cursor()
        needs_percent_marks = self._session.paramstyle.endswith("format") and parameters
        if needs_percent_marks and not re.search("%[s(]", unquoted):
            statement = _with_percent_marks(statement)
        is_in_transaction = self._pauses is not None
        try:
            if is_in_transaction and _CONTROL.search(unquoted):
                raise UsageError(_NO_CONTROL)
            if parameters:
                cursor.execute(statement, parameters)
            else:
                cursor.execute(statement)
        except Exception as error:
            if is_in_transaction and not _is_a(error, "IntegrityError"):
                self.failure = error
            raise
        if self._pauses and self._pauses.longest_s:
            time.sleep(self._pauses.draw())
        return cursor


def _with_percent_marks(statement: str) -> str:
    """Replaces each ``?`` outside of quotes and comments by ``%s``, and escapes each ``%``."""
    marks = re.compile(rf"{_QUOTED}|\?", re.DOTALL)
    escaped = statement.replace("%", "%%")
    return marks.sub(lambda found: "%s" if found[0] == "?" else found[0], escaped)


class Rows(list[Any]):
    """The rows of a statement that were not fetched yet. It also works as a cursor."""

    def __init__(self, send: Callable[[str, Any], Any]) -> None:
        self._send = send

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Does nothing, because all rows have arrived."""

    def execute(self, statement: str, parameters: Any = ()) -> Self:
        """See :meth:`Connection.execute`."""
        cursor = self._send(statement, parameters)
        self.description = cursor.description
        self[:] = cursor.fetchall() if self.description else ()
        self.rowcount = cursor.rowcount
        self.lastrowid = getattr(cursor, "lastrowid", None)
        return self

    def fetchone(self) -> Any:
        """The next row, or None."""
        return self.pop(0) if self else None

    def fetchall(self) -> list[Any]:
        """The remaining rows."""
        rows = [*self]
        self[:] = ()
        return rows


def _is_a(error: Exception, *names: str) -> bool:
    """Whether an error has one of these classes of DB-API, which each driver defines again."""
    return any(it.__name__ in names for it in type(error).__mro__)


def _is_mistake(error: Exception) -> bool:
    """Whether an error comes from wrong code, and not from a conflict, a fault or a refusal."""
    is_wrong_sql = _is_a(error, "ProgrammingError", "DataError") or SqlError(error).code in _WRONG
    return is_wrong_sql or isinstance(error, (*MISTAKES, LookupError, AssertionError))


_WRONG = ("SQLITE_ERROR", "1054", "1136", "1305")
"""Codes for wrong statements, which their drivers report as operational errors."""


class ApplicationClient(SqlClient):
    """Makes a new object of the application's class for each call."""

    def _carry_out(self, session: Session, call: Call) -> Value:
        app = self._database.options.application
        name = call.function.method
        assert app is not None
        db = Connection(session, self._pauses)
        try:
            method = getattr(app.kind(db), name)
            if call.function.eventual:
                result: Value = at_once(evaluate(app, method, call.key, thaw(call.value)))
            else:
                result = recorded(method(call.key, **arguments_of(call.value)))
            if db.failure:
                raise db.failure
        except Exception as caught:
            error = db.failure or caught
            if _is_mistake(error):
                raise Failed(MISTAKE + raised(error, getattr(app.kind, name))) from None
            raise SqlError(error) from None
        return result


class ApplicationTarget(SqlTarget):
    """A SQL database with the tables of an application."""

    client_class = ApplicationClient

    def __init__(self, options: TargetOptions) -> None:
        """Raises UsageError if the application's class does not fit."""
        super().__init__(options)
        assert options.application is not None
        app = self._app = options.application
        self.functions = frozenset(app.methods)
        self._needs_tables = hasattr(app.kind, "set_up_cluster")
        methods = inspect.getmembers(app.kind, inspect.iscoroutinefunction)
        if methods or not inspect.signature(app.kind).parameters:
            raise UsageError(f"With SQL, {app.name} needs __init__(self, db), and no coroutines.")

    def forget_set_up(self, forget: bool = True) -> None:
        super().forget_set_up(forget)
        self._needs_tables = forget and hasattr(self._app.kind, "set_up_cluster")

    async def _problem(self, cluster: Cluster) -> str:
        """Why the database is not ready, or an empty text. Creates the application's tables."""
        problem = await super()._problem(cluster)
        if problem or not self._needs_tables:
            return problem
        async with SqlClient(self._database, cluster, called_nodes(cluster)[0]) as client:
            try:
                session = await client.primary()
            except Failed as error:
                return str(error)
            before = variables_in(self._app.kind)
            await session.run(partial(_set_up, self._app, session))
            self._variables |= changes(before, variables_in(self._app.kind))
        self._needs_tables = False
        return ""

    def settings(self) -> dict[str, str]:
        """Without the harness's table, which only shows that the nodes are one database."""
        return {name: it for name, it in super().settings().items() if name != "table"}


def _set_up(app: Application, session: Session) -> None:
    kind: Any = app.kind
    try:
        kind(Connection(session, None)).set_up_cluster()
    except Exception as error:
        words = raised(error, kind.set_up_cluster)
        raise UsageError(f"{app.name}.set_up_cluster() raised {words}.") from None

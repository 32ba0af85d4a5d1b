"""Explains a failed ``assert`` with the values of its parts.

Python keeps no values, so the condition is evaluated again in its frame. The user's function is not
rewritten, and only its own evaluation decides that the assertion failed.
"""

from __future__ import annotations

import ast
import inspect
import linecache
import re
import traceback
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from functools import cache, lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, NamedTuple, cast
from zlib import crc32

from harness.core.application import recorded
from harness.core.values import Value, brief, show

SHOWN = 3
"""How many elements or values an explanation names."""

_LONGEST_MESSAGE = 200
_LARGEST_GAP = 1e300


class FailedAssertion(NamedTuple):
    """Why a rule does not hold. Histories store it as a list.

    Attributes:
        values: a clause about the values in the assertion.
        odd: the elements that are missing, doubled or unexpected.
        state: a digest of the values, without the words that have digits. So a new status changes
            it, but a timestamp or a request id does not.
        gap: the difference between two compared numbers.
    """

    assertion: str
    values: str = ""
    odd: tuple[Value, ...] = ()
    state: int = 0
    gap: float = 0


class _Parts(ast.NodeTransformer):
    """Makes an expression record the last value of each part, by its source text."""

    def __init__(self) -> None:
        self.values: dict[str, Any] = {}

    def visit(self, node: ast.AST) -> ast.AST:
        """Wraps each expression that has a value in a call of :meth:`keep`."""
        text = ast.unparse(node)
        node = self.generic_visit(node)
        is_target = any(isinstance(child, ast.Store) for child in ast.iter_child_nodes(node))
        if is_target or not isinstance(node, ast.expr) or isinstance(node, ast.Starred):
            return node
        return ast.Call(ast.Name("__keep", ast.Load()), [ast.Constant(text), node], [])

    def keep(self, text: str, value: Any) -> Any:
        self.values[text] = value
        return value

    def deciding(self, node: ast.expr) -> ast.expr:
        """The innermost condition that made an expression false."""
        match node:
            case ast.BoolOp(ast.And(), parts):
                first_false = next(part for part in parts if not self.values[_text(part)])
                return self.deciding(first_false)
            case ast.Call(ast.Name("all"), [ast.GeneratorExp(condition)]):
                return self.deciding(condition)
            case ast.Compare(first, operators, others):
                # A chain such as a < b < c stops at its first false comparison.
                evaluated = [side for side in (first, *others) if _text(side) in self.values]
                left = len(evaluated) - 2
                return ast.Compare(evaluated[left], [operators[left]], [evaluated[left + 1]])
        return node

    def data(self, node: ast.AST) -> Iterator[tuple[str, Any]]:
        """Yields the text and the value of each outermost part that has data and is no Boolean."""
        match node:
            case ast.Constant():
                return
            case ast.Call(ast.Name("len"), [inner]):
                node = inner
        with suppress(KeyError, TypeError):
            value = self.values[_text(node)]
            if not isinstance(value, bool | Iterator):
                recorded(value)  # Raises TypeError if the value is no data.
                yield _text(node), value
                return
        for child in ast.iter_child_nodes(node):
            yield from self.data(child)


class _WithoutStrings(ast.NodeTransformer):
    """Leaves only the strings that name a field, as in ``order["status"]``."""

    def visit(self, node: ast.AST) -> ast.AST:
        match node:
            case ast.Subscript(value, ast.Constant() as field):
                return ast.Subscript(cast("ast.expr", self.visit(value)), field)
            case ast.Constant(str() | bytes()) | ast.JoinedStr():
                return ast.Name("…")
        return self.generic_visit(node)


@lru_cache(maxsize=1024)
def _quoted(code: str) -> str:
    """Code for a report. People share it, and any string may be a secret."""
    return f"`{ast.unparse(_WithoutStrings().visit(ast.parse(code)))}`"


async def explain(error: AssertionError) -> FailedAssertion:
    """Describes a failed assertion. Adds its values if its condition is false a second time.

    This waits only if the condition has an ``await``.
    """
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    file = frame.f_code.co_filename
    message = str(error).partition("\n")[0][:_LONGEST_MESSAGE]
    place = f"({Path(file).name}, line {line})"
    failure = FailedAssertion(f"an assertion {place}", message, state=_digest(message))
    with suppress(Exception):  # The source may be missing, and the system may not answer again.
        parts = _Parts()
        statement, code = _compiled("".join(linecache.getlines(file)), line)
        code_words = _quoted(f"assert {_text(statement.test)}")
        failure = failure._replace(assertion=f"{code_words} {place}")
        holds = eval(code, {**frame.f_globals, **frame.f_locals, "__keep": parts.keep})
        if not (await holds if inspect.iscoroutine(holds) else holds):
            return _with_values(failure, parts, statement)
    return failure


@lru_cache(maxsize=1024)  # An eventual rule can fail thousands of times.
def _text(node: ast.AST) -> str:
    return ast.unparse(node)


@cache
def _compiled(source: str, line: int) -> tuple[ast.Assert, CodeType]:
    """The ``assert`` at a line, and code that evaluates its condition and records the parts."""
    asserts = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Assert))
    found = next(node for node in asserts if node.lineno <= line <= (node.end_lineno or 0))
    tree: Any = ast.fix_missing_locations(_Parts().visit(ast.Expression(deepcopy(found.test))))
    return found, compile(tree, "<assertion>", "eval", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)


def _with_values(failure: FailedAssertion, parts: _Parts, statement: ast.Assert) -> FailedAssertion:
    """Adds the values that made an assertion false. ``parts`` has recorded them."""
    condition = parts.deciding(statement.test)
    data = dict(parts.data(condition))
    gap = 0.0
    odd: dict[Value, str] = {}
    if isinstance(condition, ast.Compare):
        sides = (condition.left, *condition.comparators)
        left, right = (parts.values[_text(side)] for side in sides)
        with suppress(TypeError, ValueError):
            gap = min(_LARGEST_GAP, abs(float(left) - float(right)))
        if len(data) == len(sides):
            odd = dict(_differences(condition.ops[0], data))
    if odd:
        clauses = [*odd.values()]
    else:
        clauses = [f"{_quoted(text)} is {brief(recorded(value))}" for text, value in data.items()]
    if len(clauses) > SHOWN:
        clauses[SHOWN:] = [f"and {len(clauses) - SHOWN:,} more"]
    clauses += [f"`{name}` is {parts.values[name]}" for name in _integers(condition, parts, data)]
    return FailedAssertion(
        failure.assertion,
        values=", ".join([failure.values, *clauses] if statement.msg else clauses),
        odd=tuple(odd),
        state=_digest(show(recorded(data))),
        gap=gap,
    )


def _integers(condition: ast.expr, parts: _Parts, shown: Collection[str]) -> list[str]:
    """The integer variables in a condition, except those of its loops and those already shown."""
    used = [node for node in ast.walk(condition) if isinstance(node, ast.Name)]
    loop_variables = {node.id for node in used if isinstance(node.ctx, ast.Store)}
    names = {node.id for node in used} - loop_variables - {*shown}
    return [name for name in sorted(names) if type(parts.values.get(name)) is int]


def _differences(operator: ast.cmpop, sides: Mapping[str, Any]) -> Iterator[tuple[Value, str]]:
    """The elements that make a comparison of collections false, each with a clause."""
    left, right = sides
    if isinstance(operator, ast.In | ast.NotIn):
        element = recorded(sides[left])
        verb = "lacks" if isinstance(operator, ast.In) else "has"
        yield element, f"{_quoted(right)} {verb} {brief(element)}"
        return
    counts: dict[str, Counter[Value]] = {}
    for text, side in sides.items():
        if isinstance(side, str | bytes) or not isinstance(side, Collection):
            return
        counts[text] = Counter(map(recorded, side.items() if isinstance(side, Mapping) else side))
    directions = (
        (left, right, ast.Gt | ast.GtE),
        (right, left, ast.Lt | ast.LtE),
    )
    for more, fewer, allows_surplus in directions:
        if isinstance(operator, allows_surplus):
            continue
        for element in sorted(counts[more] - counts[fewer], key=show):
            times = counts[more][element]
            if counts[fewer][element]:
                yield element, f"{brief(element)} is in {_quoted(more)} {times} times"
            else:
                yield element, f"{_quoted(fewer)} lacks {brief(element)}"


def _digest(text: str) -> int:
    """A checksum of the words in a text, in any order. All words with digits count as equal."""
    words = ("0" if re.search(r"\d", word) else word for word in re.findall(r"[\w:.+-]+", text))
    return crc32(" ".join(sorted(words)).encode())

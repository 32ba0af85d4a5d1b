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
        text = ast.unparse(node)
        node = self.generic_visit(node)
        is_read = not any(isinstance(child, ast.Store) for child in ast.iter_child_nodes(node))
        if not (is_read and isinstance(node, ast.expr)) or isinstance(node, ast.Starred):
            return node
        return ast.Call(ast.Name("__keep", ast.Load()), [ast.Constant(text), node], [])

    def keep(self, text: str, value: Any) -> Any:
        self.values[text] = value
        return value

    def deciding(self, node: ast.expr) -> ast.expr:
        """The innermost condition that made an expression false."""
        match node:
            case ast.BoolOp(ast.And(), parts):
                return self.deciding(next(p for p in parts if not self.values[_text(p)]))
            case ast.Call(ast.Name("all"), [ast.GeneratorExp(condition)]):
                return self.deciding(condition)
            case ast.Compare(first, operators, others):
                sides = [side for side in (first, *others) if _text(side) in self.values]
                return ast.Compare(sides[-2], [operators[len(sides) - 2]], [sides[-1]])
        return node

    def data(self, node: ast.AST) -> Iterator[tuple[str, Any]]:
        """The outermost parts whose values say more than true or false."""
        match node:
            case ast.Constant():
                return
            case ast.Call(ast.Name("len"), [inner]):
                node = inner
        with suppress(KeyError, TypeError):
            value = self.values[_text(node)]
            if not isinstance(value, bool | Iterator):
                recorded(value)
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
    """Waits only if the condition has an ``await``."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    file = frame.f_code.co_filename
    message = str(error).partition("\n")[0][:200]
    place = f"({Path(file).name}, line {line})"
    failure = FailedAssertion(f"an assertion {place}", message, state=_digest(message))
    with suppress(Exception):  # The source may be missing, and the system may not answer again.
        parts = _Parts()
        (found, code) = _compiled("".join(linecache.getlines(file)), line)
        code_words = _quoted(f"assert {_text(found.test)}")
        failure = failure._replace(assertion=f"{code_words} {place}")
        holds = eval(code, {**frame.f_globals, **frame.f_locals, "__keep": parts.keep})
        if not (await holds if inspect.iscoroutine(holds) else holds):
            return _with_values(failure, parts, found)
    return failure


@lru_cache(maxsize=1024)  # An eventual rule can fail thousands of times.
def _text(node: ast.AST) -> str:
    return ast.unparse(node)


@cache
def _compiled(source: str, line: int) -> tuple[ast.Assert, CodeType]:
    asserts = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Assert))
    found = next(node for node in asserts if node.lineno <= line <= (node.end_lineno or 0))
    tree: Any = ast.fix_missing_locations(_Parts().visit(ast.Expression(deepcopy(found.test))))
    return found, compile(tree, "<assertion>", "eval", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)


def _with_values(failure: FailedAssertion, parts: _Parts, statement: ast.Assert) -> FailedAssertion:
    condition = parts.deciding(statement.test)
    data = dict(parts.data(condition))
    gap = 0.0
    odd: dict[Value, str] = {}
    if isinstance(condition, ast.Compare):
        left, right = (parts.values[_text(s)] for s in (condition.left, *condition.comparators))
        with suppress(TypeError, ValueError):
            gap = min(1e300, abs(float(left) - float(right)))
        odd = dict(_differences(condition.ops[0], data)) if len(data) == 2 else {}
    clauses = [*odd.values()] or [f"{_quoted(it)} is {brief(recorded(data[it]))}" for it in data]
    if len(clauses) > SHOWN:
        clauses[SHOWN:] = [f"and {len(clauses) - SHOWN:,} more"]
    used = [node for node in ast.walk(condition) if isinstance(node, ast.Name)]
    loops = {node.id for node in used if isinstance(node.ctx, ast.Store)}
    names = {node.id for node in used} - loops - {*data}
    numbers = (name for name in sorted(names) if type(parts.values.get(name)) is int)
    clauses += [f"`{name}` is {parts.values[name]}" for name in numbers]
    words = ", ".join([failure.values, *clauses] if statement.msg else clauses)
    return FailedAssertion(failure.assertion, words, (*odd,), _digest(show(recorded(data))), gap)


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
    for more, fewer, allowed in ((left, right, ast.Gt | ast.GtE), (right, left, ast.Lt | ast.LtE)):
        surplus = () if isinstance(operator, allowed) else counts[more] - counts[fewer]
        for element in sorted(surplus, key=show):
            times = counts[more][element]
            if counts[fewer][element]:
                yield element, f"{brief(element)} is in {_quoted(more)} {times} times"
            else:
                yield element, f"{_quoted(fewer)} lacks {brief(element)}"


def _digest(text: str) -> int:
    words = ("0" if re.search(r"\d", word) else word for word in re.findall(r"[\w:.+-]+", text))
    return crc32(" ".join(sorted(words)).encode())

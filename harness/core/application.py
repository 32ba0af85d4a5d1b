"""An application's own operations: a class whose marked methods the clients call.

    class Hotel:
        @harness.operation(day=range(7))
        def book(self, room, day): ...

        @harness.query(invariant=no_day_twice)
        def days(self, room): ...

In histories, a function is named like ``Hotel.book``. So a method may have the name of a built-in
function, such as ``transfer``, without getting its meaning.

With ``retry=True``, the harness repeats a call with the same arguments. It stops after eight
failures (unknown outcomes do not count), or when the load ends. Each attempt that did not fail is
an entry in ``calls``, but attempts with a ``harness.unique`` argument share one entry.
"""

from __future__ import annotations

import dataclasses
import dis
import inspect
import traceback
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import cache
from itertools import count
from math import isfinite
from pathlib import Path
from random import Random
from typing import Any, NamedTuple, TypeVar, cast, overload
from uuid import UUID

from harness.core.errors import UsageError
from harness.core.operations import Call, Function
from harness.core.values import Value, freeze, show, thaw

SET_UP = "set_up_key"
"""The optional method that prepares each key before its other calls."""

INVARIANTS, MODEL, EVENTUALLY = "invariants", "model", "eventual-rules"
"""The names of the checks."""

MISTAKE = "mistake: "
"""Begins the ``error`` of a call that failed because of a mistake in its method."""

unique: Any = object()
"""Fills a parameter of an operation with integers that never repeat in a run."""

OF_LOAD, OF_USED_SYSTEM = range(10**5, 5 * 10**5), range(10**8, 15 * 10**8)
OF_REHEARSAL, OF_PROBES = range(16 * 10**8, 19 * 10**8), range(195 * 10**7, 21 * 10**8)
"""Where unique numbers begin. They count upwards from there, and stay below 2**31."""

_probe_numbers = count(Random().choice(OF_PROBES))

_MARK = "__harness_method__"

Invariant = Callable[..., object]
Invariants = Invariant | Sequence[Invariant]
M = TypeVar("M", bound=Callable[..., Any])


class _Declaration(NamedTuple):
    """What a decorator says about a method. See :class:`Method`."""

    changes: bool
    arguments: Mapping[str, Any] = {}
    invariants: tuple[Invariant, ...] = ()
    retry: bool = False
    is_rule: bool = False


@dataclass(frozen=True, slots=True)
class Mark:
    """The decorator :data:`operation` or :data:`query`."""

    changes: bool

    @overload
    def __call__(self, method: M, /) -> M: ...

    @overload
    def __call__(self, /, *, invariant: Invariants = (), **arguments: Any) -> Callable[[M], M]: ...

    def __call__(self, method: Any = None, /, *, invariant: Any = (), **arguments: Any) -> Any:
        invariants = tuple(invariant) if isinstance(invariant, list | tuple) else (invariant,)

        def mark(method: M) -> M:
            if not inspect.isfunction(method):
                raise UsageError("Mark an ordinary method, and pass options by name: day=range(7).")
            drawn = dict(arguments)
            # A ``retry`` that is no Boolean gives the values of a parameter with this name.
            retry = isinstance(drawn.get("retry"), bool) and drawn.pop("retry")
            setattr(method, _MARK, _Declaration(self.changes, drawn, invariants, retry))
            return method

        return mark if method is None else mark(method)


operation = Mark(changes=True)
"""Marks a method that may change the application's data (docs/application.md).

The harness passes a key such as ``k7``, which names one account or other object, as the first
argument. For each further parameter, give the decorator the possible values, a function that draws
a value from a :class:`random.Random`, or :data:`unique`. ``invariant`` takes one or more functions
that return whether a result is allowed. With ``retry=True``, a call is repeated with the same
arguments until it is answered.
"""
query = Mark(changes=False)
"""Marks a method that changes nothing. It takes the same arguments as :data:`operation`."""


def eventually(rule: M) -> M:
    """Marks a method ``(self, key, calls)`` whose assertions must hold after the last fault.

    It is called for each key. ``calls`` has the calls that clients made with that key.
    """
    setattr(query(rule), _MARK, _Declaration(changes=False, is_rule=True))
    return rule


@dataclass(frozen=True, slots=True)
class Method:
    """A marked method. ``f`` is its name in histories."""

    f: str
    name: str
    changes: bool
    arguments: Mapping[str, Any]
    invariants: tuple[Invariant, ...]
    retry: bool = False
    is_rule: bool = False

    @property
    def unique(self) -> list[str]:
        """The names of the unique arguments."""
        return [name for name, values in self.arguments.items() if values is unique]

    def call(self, key: str, rng: Random, numbers: Iterator[int] = _probe_numbers) -> Call:
        """A call with random arguments. Raises UsageError if one cannot be drawn."""
        drawn: dict[str, Value] = {}
        for name, values in self.arguments.items():
            if values is unique:
                drawn[name] = next(numbers)
                continue
            try:
                drawn[name] = freeze(values(rng) if callable(values) else rng.choice(values))
            except Exception as error:
                raise UsageError(
                    f"{self.f}: The argument {name} cannot be drawn ({error}). Give a list or a "
                    f"range of JSON values, or a function such as lambda rng: rng.randint(1, 5)."
                ) from None
        return Call(self.f, key, freeze(drawn) if drawn else None)


class Application:
    """What a user's class declares.

    Attributes:
        methods: the marked methods and ``set_up``, by their names in histories.
        model: the class of a sequential object that stands for one key.
    """

    def __init__(self, kind: type) -> None:
        """Raises UsageError if the declarations do not fit each other."""
        self.kind = kind
        self.name = kind.__name__
        self.model: type | None = getattr(kind, "model", None)
        self.methods = {method.f: method for method in _methods(kind)}
        self.set_up = self.methods.get(f"{self.name}.{SET_UP}")
        marked = [method for method in self.methods.values() if method is not self.set_up]
        self.operations = [method for method in marked if method.changes]
        self.queries = [method for method in marked if not (method.changes or method.is_rule)]
        self.rules = [method for method in marked if method.is_rule]
        applies = {
            INVARIANTS: any(method.invariants for method in self.methods.values()),
            MODEL: self.model is not None,
            EVENTUALLY: bool(self.rules),
        }
        self.checks = tuple(check for check in applies if applies[check])
        if problem := next(self._problems(), ""):
            raise UsageError(problem)

    def _problems(self) -> Iterator[str]:
        """Yields a message for each mistake in the declarations."""
        if not self.operations:
            yield f"{self.name} changes nothing. Mark a method with @harness.operation."
        if not self.checks:
            yield (
                f"{self.name} has nothing to check. Add @harness.query(invariant=FUNCTION) to a "
                "method that reads, a rule with @harness.eventually, or model = CLASS."
            )
        for method in self.methods.values():
            method.call("", Random(0))  # Raises UsageError if an argument cannot be drawn.
            if method.is_rule:
                if not _takes(getattr(self.kind, method.name), positional=3, named=()):
                    yield f"The rule {method.f} must take (self, key, calls)."
            elif not _takes(getattr(self.kind, method.name), positional=2, named=method.arguments):
                parameters = ", ".join(["self", "key", *method.arguments])
                yield (
                    f"{method.f} must take ({parameters}). Give the "
                    "values of each further parameter, as in @harness.operation(day=range(7))."
                )
            if not all(
                _takes(invariant, positional=1, named=wanted(invariant, method.arguments))
                for invariant in method.invariants
            ):
                yield (
                    f"An invariant of {method.f} must be a function that takes the method's result."
                )
        if self.model is not None:
            yield from self._problems_of_model(self.model)

    def _problems_of_model(self, model: type) -> Iterator[str]:
        """Yields a message for each mistake in the model. It may lack a query with invariants."""
        if not (inspect.isclass(model) and _takes(model, positional=0, named=())):
            yield f"{self.name}.model must be a class that needs no arguments."
        for method in (*self.operations, *self.queries):
            is_optional = not method.changes and bool(method.invariants)
            if is_optional and not hasattr(model, method.name):
                continue
            if not _takes(getattr(model, method.name, None), positional=1, named=method.arguments):
                parameters = ", ".join(["self", *method.arguments])
                yield (
                    f"The model {model.__name__} needs the method {method.name}"
                    f"({parameters}). It stands for one key, and gets none."
                )

    def renumbering(self, numbers: Iterator[int] = _probe_numbers) -> Callable[[Call], Call]:
        """A function that gives calls new unique arguments. Equal calls stay equal."""

        @cache
        def renumbered(call: Call) -> Call:
            new = dict(zip(self.methods[call.f].unique, numbers, strict=False))
            return Call(call.f, call.key, freeze(arguments_of(call.value) | new)) if new else call

        return renumbered

    def functions(self) -> tuple[Function, ...]:
        """What the harness must know about the calls."""
        plain_queries = [method.f for method in self.queries if not method.arguments]
        # A query after a change is useful only with a model, which alone notices a stale answer.
        read_by = plain_queries[0] if self.model and plain_queries else ""
        return tuple(
            Function(
                method.f,
                argument=bool(method.arguments) or method.is_rule,
                result=True,
                changes=method.changes,
                read_by=read_by if method.changes else "",
                method=method.name,
                parameters=(*method.arguments,),
                eventual=method.is_rule,
            )
            for method in self.methods.values()
        )


def is_application(kind: object) -> bool:
    """Whether something is a class with marked methods."""
    return isinstance(kind, type) and any(it.name != SET_UP for it in _methods(kind))


def _methods(kind: type) -> Iterator[Method]:
    """The marked methods. A method that overrides a marked one keeps its mark."""
    declarations: dict[str, _Declaration] = {}
    if hasattr(kind, SET_UP):
        declarations[SET_UP] = _Declaration(changes=True)
    for base in reversed(kind.__mro__):
        for name, member in vars(base).items():
            if inspect.isfunction(member) and hasattr(member, _MARK):
                declarations[name] = getattr(member, _MARK)
    for name, declaration in declarations.items():
        yield Method(f"{kind.__name__}.{name}", name, **declaration._asdict())


def _takes(function: Any, positional: int, named: Collection[str]) -> bool:
    """Whether a function accepts this number of positional arguments, and these keywords."""
    try:
        inspect.signature(function).bind(*[None] * positional, **dict.fromkeys(named))
    except (TypeError, ValueError):
        return False
    return True


def wanted(invariant: Invariant, arguments: Collection[str]) -> list[str]:
    """The arguments of a call that an invariant takes after the result."""
    try:
        after_result = [*inspect.signature(invariant).parameters][1:]
        return [name for name in after_result if name in arguments]
    except (TypeError, ValueError):
        return []


def can_raise(rule: Invariant) -> bool:
    """Whether a function has an ``assert``. Without one, None means a forgotten ``return``."""
    code = getattr(inspect.unwrap(rule), "__code__", None)
    if code is None:
        return False
    opcodes = code.co_code[::2]  # Each instruction has an opcode and one byte for its argument.
    return dis.opmap["RAISE_VARARGS"] in opcodes


def arguments_of(value: Value) -> dict[str, Any]:
    """The value of a call as keyword arguments."""
    return cast("dict[str, Any]", thaw(value) or {})


def recorded(result: Any) -> Value:
    """The result of a method or of the model, as histories store it.

    Raises:
        TypeError: it is no data.
    """
    match result:
        case Enum():
            return recorded(result.value)
        case None | int() | str():
            return result
        case Decimal() | float() if isfinite(result):
            return int(result) if result == int(result) else float(result)
        case Decimal() | float() | date() | time() | timedelta() | UUID():
            return str(result)
        case bytes() | bytearray() | memoryview():
            return bytes(result).decode(errors="backslashreplace")
        case Mapping():
            return freeze({str(recorded(key)): recorded(it) for key, it in result.items()})
        case Set():
            return tuple(sorted(map(recorded, result), key=_place))
        case Collection() | Iterator():
            return tuple(map(recorded, result))
    if dataclasses.is_dataclass(result) and not isinstance(result, type):
        return recorded(dataclasses.asdict(result))
    raise TypeError(f"{type(result).__name__} is no data. Return numbers, texts, lists or dicts")


def _place(value: Value) -> tuple[int, object]:
    """A sort key that orders values of one type as Python does, and also allows mixed types."""
    match value:
        case int() | float():
            return 0, value
        case str():
            return 1, value
        case tuple():
            return 2, tuple(map(_place, value))
    return 3, show(value)


def raised(error: BaseException, function: object) -> str:
    """Describes an exception in one line, with its innermost place in the file of ``function``."""
    file = getattr(getattr(function, "__code__", None), "co_filename", "")
    frames = traceback.walk_tb(error.__traceback__)
    lines = [line for frame, line in frames if frame.f_code.co_filename == file]
    words = f"{type(error).__name__}: {error}".partition("\n")[0].removesuffix(": ")
    return f"{words} ({Path(file).name}, line {lines[-1]})" if lines else words

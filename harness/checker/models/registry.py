"""All models by name, and the parser for model strings."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any

from harness.checker.model import UNSEEN, Model, State
from harness.checker.models import registers, services, structures
from harness.checker.models.initial_states import (
    Candidates,
    common_elements,
    observed_states,
    unknown_initial,
    without_appended,
)
from harness.checker.models.leases import lease
from harness.checker.models.semaphores import semaphore
from harness.core.clients.user_code import add_user_module
from harness.core.errors import UsageError
from harness.core.history.logs import LOG
from harness.core.history.watches import WATCH
from harness.core.operations import MISMATCH
from harness.core.plugins import declared
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.values import Value, freeze, show

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint


@dataclass(frozen=True, slots=True)
class ListedModel:
    """A model that users can choose: its description, its options in words, and its factory.

    ``losses`` names its loss checks (:mod:`harness.checker.checks.endings`). A model that unites
    the functions of two objects has both checks.
    """

    words: str
    options: Mapping[str, str]
    make: Callable[[str, Options], Model]
    losses: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Options:
    """The ``key=value`` part of a model string."""

    given: Mapping[str, str]

    def value(self, key: str, default: Value) -> Value:
        """The value of an option: ``nil``, ``3``, ``true``, ``"a b"``. Anything else stays text."""
        if (text := self.given.get(key)) is None:
            return default
        try:
            return None if text == "nil" else freeze(json.loads(text))
        except ValueError:
            return text

    def choice(self, key: str, *words: str) -> str | None:
        """The value of an option that allows only ``words``. None if the option was not given.

        Raises:
            UsageError: the value is another word.
        """
        text = self.given.get(key)
        if text is not None and text not in words:
            raise UsageError(f"{key}={text}: expected {' or '.join(words)}")
        return text


ANY = "any"
"""The value of the option ``initial`` if the initial state is unknown. (For the text "any", write
``initial="any"``.)"""

_INITIAL = {"initial": "the initial value (default: empty); any: unknown"}
_LOCKED = {"initial": "free (default); any: unknown"}
_FAILED_CAS = {
    "failed_cas": "the failed cas that found another value: those with the error mismatch "
    "(default); observed: also those without an error; ignored: none",
    "mismatch": "another error of a cas that found another value, or a JSON list of errors",
}
_RULES = {"read_nil": "value (default); any: a read of nil proves nothing"} | _FAILED_CAS


_OBSERVED = observed_states(without_appended)


def _with_initial(
    options: Options,
    make: Callable[[Any], Model],
    default: Value,
    candidates: Candidates = _OBSERVED,
) -> Model:
    """Makes a model with the initial value from the options.

    With ``initial=any``, the model's initial state is unknown.
    """
    if options.given.get("initial") == ANY:
        return unknown_initial(make, default, candidates)
    return make(options.value("initial", default))


def _mismatches(options: Options) -> frozenset[str | None]:
    """The errors of a cas that failed because the value was not the expected one."""
    errors = {None: (MISMATCH,), "observed": (MISMATCH, None), "ignored": ()}
    given = options.value("mismatch", ())
    named = given if isinstance(given, tuple) else (given,)
    texts = (error.removeprefix(":") if isinstance(error, str) else show(error) for error in named)
    return frozenset((*errors[options.choice("failed_cas", "observed", "ignored")], *texts))


def _register(name: str, options: Options, *, cas: bool) -> Model:
    make = partial(
        registers.register,
        name,
        cas=cas,
        nil_is_a_value=options.choice("read_nil", "value", "any") != "any",
        mismatches=_mismatches(options),
    )
    return _with_initial(options, make, None)


def _counter(name: str, options: Options) -> Model:
    unmade = 0 if options.given.get("initial") == ANY else options.value("initial", 0)
    if not isinstance(unmade, int):
        raise UsageError("the initial value of a counter must be a whole number")
    make = partial(structures.counter, name, unmade=unmade)
    return _with_initial(options, make, 0, structures.first_counts)


def _number(name: str, options: Options) -> Model:
    def make(initial: State) -> Model:
        # With initial=any, UNSEEN stands for a number so high that no operation can observe it.
        if not isinstance(initial, int) and initial is not UNSEEN:
            raise UsageError("the initial value of a number must be a whole number")
        return structures.number(name, initial, _mismatches(options))

    return _with_initial(options, make, 0, observed_states(structures.without_added))


def _collection(
    make: Callable[[str, Any], Model], candidates: Candidates, other: type = tuple
) -> Callable[[str, Options], Model]:
    """The factory for a collection. Its initial state is a list, or has the ``other`` type."""

    def checked(name: str, initial: State) -> Model:
        if not isinstance(initial, (tuple, other)):
            words = "a list or a text" if other is str else "a list of its elements"
            raise UsageError(f"the initial value of {name.partition(':')[0]} must be {words}")
        return make(name, initial)

    return lambda name, options: _with_initial(options, partial(checked, name), (), candidates)


def _multi_register(name: str, options: Options) -> Model:
    if options.given.get("initial") == ANY:
        make = partial(registers.multi_register, name, None)
        return unknown_initial(make, (), registers.first_registers)
    return registers.multi_register(name, options.value("initial", None))


def _mutex(name: str, options: Options, *, owned: bool) -> Model:
    options.choice("initial", "free", ANY)
    return _with_initial(options, partial(registers.mutex, name, owned=owned), "free")


def _semaphore(name: str, options: Options) -> Model:
    permits = options.value("permits", 1)
    if type(permits) is not int or permits < 1:
        raise UsageError("the permits of a semaphore must be a whole number of at least 1")
    return semaphore(name, permits)


MODELS: Mapping[str, ListedModel] = {
    "register": ListedModel(
        "one register for each key: read, write",
        _INITIAL | _RULES,
        partial(_register, cas=False),
        ("register",),
    ),
    "cas-register": ListedModel(
        "a register with compare-and-set for each key: read, write, cas",
        _INITIAL | _RULES,
        partial(_register, cas=True),
        ("register",),
    ),
    "multi-register": ListedModel(
        "named registers, read and written by transactions: txn",
        {"initial": "the initial value of every register (default: nil); any: unknown"},
        _multi_register,
    ),
    "kv": ListedModel(
        "a map: get, put, delete, cas, append (of text) for each key",
        _INITIAL | _FAILED_CAS,
        lambda name, options: _with_initial(
            options, partial(registers.key_value, name, mismatches=_mismatches(options)), None
        ),
        ("register", "append"),
    ),
    "kv-append": ListedModel(
        "a list for each key: append, put, read (or get, also as concatenated text)",
        _INITIAL,
        _collection(structures.appended_list, _OBSERVED, str),
        ("register", "append"),
    ),
    "set": ListedModel(
        "a set that only grows, for each key: add, read",
        _INITIAL,
        _collection(structures.grow_set, common_elements, frozenset),
        ("set",),
    ),
    "counter": ListedModel(
        "a number for each key: add (increment, inc), read",
        {"initial": "the initial value (default: 0); any: unknown"},
        _counter,
        ("counter",),
    ),
    "number": ListedModel(
        "a number for each key: read, write, delete, cas, add (increment, inc)",
        {"initial": "the initial value (default: 0); any: unknown"} | _FAILED_CAS,
        _number,
        ("register", "counter"),
    ),
    "fifo-queue": ListedModel(
        "a queue for each key: enqueue, dequeue (nil: it was empty)",
        {},
        lambda name, _: structures.fifo_queue(name),
        ("queue",),
    ),
    "unordered-queue": ListedModel(
        "a queue without order for each key: enqueue, dequeue (nil: it was empty)",
        _INITIAL,
        _collection(structures.unordered_queue, structures.first_elements),
        ("queue",),
    ),
    "mutex": ListedModel(
        "a lock for each key: acquire, release",
        _LOCKED,
        partial(_mutex, owned=False),
    ),
    "owned-mutex": ListedModel(
        "a lock for each key that only its holder may release: acquire, release",
        _LOCKED,
        partial(_mutex, owned=True),
    ),
    "fenced-lock": ListedModel(
        "a lock with increasing tokens for each key: acquire, release (with the token)",
        {},
        lambda name, _: services.fenced_lock(name),
    ),
    "lease": ListedModel(
        "a lock with increasing tokens for each key that may expire: acquire, release",
        {},
        lambda name, _: lease(name),
    ),
    "semaphore": ListedModel(
        "a lock for each key that several clients can hold at once: acquire, release",
        {"permits": "how many clients can hold it (default: 1)"},
        _semaphore,
    ),
    "bank": ListedModel(
        "accounts for each key: open, transfer, snapshot",
        {},
        lambda name, _: services.bank(name),
        ("bank",),
    ),
}
"""The built-in models, by their names."""


OTHER_MODELS: Mapping[str, str] = {
    **TRANSACTION_MODELS,
    LOG: "a log for each key, as in Kafka: send, poll, consume, commit",
    WATCH.name: "the changes of each key: write, delete, watch, listen",
}
"""The models that have their own checks instead of a :class:`Model`, with their descriptions."""

PLUGGED: dict[str, Model] = {}
"""Models from files of the user, by name. They cannot replace a built-in model."""


def loss_checks(model: str) -> tuple[str, ...]:
    """The names of the loss checks for a model string."""
    entry = MODELS.get(model.partition(":")[0])
    return entry.losses if entry else ()


def external() -> Mapping[str, EntryPoint]:
    """Models from other packages, by name. Each entry point refers to a :class:`Model`."""
    return {name: point for name, point in declared("models").items() if name not in MODELS}


def check_name(text: str) -> None:
    """Raises UsageError unless ``--model`` accepts this text."""
    if text not in OTHER_MODELS:
        parse_model(text)


def known() -> list[str]:
    """The names of all models."""
    return [*MODELS, *sorted({*external(), *PLUGGED})]


_NEXT_OPTION = re.compile(r",(?=\w+=)|,$")
"""Separates two options. A value may contain commas."""


def parse_model(text: str) -> Model:
    """Creates a model from a string such as ``cas-register:initial=0,failed_cas=ignored``.

    Models from other packages have no options.

    Raises:
        UsageError: the model, an option or a value is unknown, or the entry point of another
            package does not refer to a model.
    """
    name, _, rest = text.partition(":")
    return _built_in(text) if name in MODELS else _external(name, rest)


@lru_cache(maxsize=64)
def _built_in(text: str) -> Model:
    name, _, rest = text.partition(":")
    entry = MODELS[name]
    given: dict[str, str] = {}
    for item in filter(None, _NEXT_OPTION.split(rest)):
        key, equals, value = item.partition("=")
        if key not in entry.options or not equals:
            there = ", ".join(f"{option}=…" for option in entry.options) or "none"
            raise UsageError(f"model {name} has no option {item!r}; it has: {there}")
        given[key] = value
    return entry.make(text, Options(given))


def _external(name: str, options: str) -> Model:
    if name in OTHER_MODELS and not options:
        raise UsageError(f"model {name} does not fit these operations")
    if name not in (names := [*known(), *OTHER_MODELS]):
        raise UsageError(f"unknown model {name!r}; known: {', '.join(names)}")
    if options:
        raise UsageError(f"model {name} has no option {options!r}; it has: none")
    if name in PLUGGED:
        return PLUGGED[name]
    point = external()[name]
    add_user_module(point.module.partition(".")[0])
    try:
        model = point.load()
    except Exception as error:  # an import can raise anything
        raise UsageError(f"model {name} cannot be loaded from {point.value}: {error}") from error
    if not isinstance(model, Model):
        raise UsageError(f"model {name}: {point.value} is not a harness.checker.Model")
    return model

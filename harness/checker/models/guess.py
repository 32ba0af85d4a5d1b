"""Chooses a model for a history that does not name one.

The choice depends on the functions that were called. If they fit several kinds of objects, the
first result of a read or an acquire decides. The guess may be wrong. Therefore a verdict counts
only if it is the same for every model that fits, and for every initial state.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from harness.checker.anomalies.writes import answered_reads
from harness.checker.models.registry import MODELS, parse_model
from harness.columns.selections import samples
from harness.core.errors import UsageError
from harness.core.operations import History, Outcome
from harness.core.values import Value


@dataclass(frozen=True, slots=True)
class Guess:
    """The models that fit a history, from the most permissive to the strictest.

    Each model allows only histories that the model before it allows as well.
    """

    models: tuple[str, ...]
    condition: str = ""
    """A violation is real only under this condition. Empty if there is none.

    Locks need one: ``if one client at a time may hold it, and only once``. Semaphores and reentrant
    locks have the same functions. The number of permits of a semaphore cannot be guessed.
    """

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the models, without their options."""
        return tuple(model.partition(":")[0] for model in self.models)

    @property
    def proves_violation(self) -> bool:
        """Whether the verdict INVALID proves a violation, although the model was only guessed.

        This is so if the first of the guessed models allows any initial state, and there is no
        ``condition``.
        """
        return not self.condition and parse_model(self.models[0]).initial_states is not None


_BY_FUNCTIONS: tuple[tuple[frozenset[str], tuple[str, ...]], ...] = (
    (frozenset({"read", "write"}), ("register:initial=any",)),
    (frozenset({"read", "write", "cas"}), ("cas-register:initial=any",)),
    (frozenset({"read", "get", "write", "put", "delete", "cas"}), ("kv:initial=any",)),
    (frozenset({"read", "get", "write", "put", "append"}), ("kv-append:initial=any",)),
    (frozenset({"read", "get", "write", "put", "append", "delete", "cas"}), ("kv:initial=any",)),
    (frozenset({"read", "increment", "inc"}), ("counter:initial=any",)),
    (frozenset({"enqueue", "dequeue"}), ("unordered-queue", "fifo-queue")),
    (frozenset({"txn"}), ("multi-register:initial=any",)),
    (frozenset({"open", "transfer", "snapshot"}), ("bank",)),
)
"""Sets of functions, with the models that fit them.

The first set that contains all functions of a history decides.
"""


def guess(history: History) -> Guess:
    """Finds the models whose functions fit a history.

    A history without operations counts as the history of a register.

    Raises:
        UsageError: no model fits, or several do. The message names the option that helps.
    """
    called = history.called()
    functions, forms = frozenset(called), samples(history.operations)
    if functions <= {"read", "get", "write", "put"} and _lists_written_values(history):
        raise UsageError(
            "the reads return lists of written values. Pass --model set if each write adds an "
            "element. Otherwise, record the value that was read without the list."
        )
    for fitting, models in _BY_FUNCTIONS:
        if functions <= fitting:
            return Guess(models)
    if functions <= {"add", "increment", "inc", "read", "get"}:
        match next(_results(history, "read", "get"), None):
            case int() | float():
                return Guess(("counter:initial=any",))
            case tuple() if functions <= {"add", "read", "get"}:
                if all(it.call.value is None for it in forms if it.call.f == "add"):
                    raise UsageError(
                        "the calls of add do not have the added element as their value"
                    )
                return Guess(("set:initial=any",))
        raise UsageError(
            "the reads do not show whether this is a set or a counter. "
            "Pass --model set or --model counter."
        )
    if functions <= parse_model("number").functions:
        return Guess(("number:initial=any",))
    if functions <= {"acquire", "release"}:
        if isinstance(next(_results(history, "acquire"), None), int):
            return Guess(("fenced-lock",))
        # Semaphores and reentrant locks have the same functions.
        condition = "if one client at a time may hold it, and only once"
        return Guess(("mutex:initial=any", "owned-mutex:initial=any"), condition)
    raise UsageError(_no_model_fits(called))


def _results(history: History, *functions: str) -> Iterator[Value]:
    """A result of each type that successful calls of some functions returned, without None."""
    return (
        item.result
        for item in samples(history.operations)
        if item.call.f in functions and item.outcome is Outcome.OK and item.result is not None
    )


def _lists_written_values(history: History) -> bool:
    """Whether reads return lists of values that were written separately."""
    if {type(it) for it in _results(history, "read", "get")} != {tuple}:
        return False
    written = {it.call.value for it in history.operations if it.call.function.changes}
    results = {it.result for it in answered_reads(history.operations)} - {None}
    listed = {value for it in results if isinstance(it, tuple) for value in it}
    return results.isdisjoint(written) and bool(listed) and listed <= written


def _no_model_fits(called: Mapping[str, int]) -> str:
    """An error message that names the nearest model and the first event that does not fit it."""
    models = {name: parse_model(name).functions for name in MODELS}
    nearest = max(models, key=lambda name: len(models[name] & called.keys()))
    index, f = min((index, f) for f, index in called.items() if f not in models[nearest])
    if models[nearest].isdisjoint(called):
        return f"event {index} is a {f!r}, which no model has. See `harness list models`."
    return (
        f"event {index} is a {f!r}, which the nearest model, {nearest}, does not have. It has only "
        f"{', '.join(sorted(models[nearest]))}. Use one of these names, or write your own model "
        "(docs/checking.md)."
    )

"""Calls of clients and their results.

Times are integer nanoseconds since the start of the load. If one operation returns at the same time
at which another one is called, the two are concurrent.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum
from functools import partial
from itertools import repeat
from typing import TypeAlias

from harness.core.transcripts import Transcript
from harness.core.util.record import record
from harness.core.values import Record, Value, show


class Outcome(Enum):
    """What the client knows about the effect of an operation."""

    OK = "ok"
    """The operation took effect at some instant between its call and its return."""
    FAIL = "fail"
    """The operation took no effect and never will. Only a definite refusal is a FAIL."""
    INFO = "info"
    """Unknown: the operation may take effect at any time after its call, or never.

    The interval of such an operation has no end.
    """

    __hash__ = object.__hash__  # That of Enum is slow, because it is written in Python.


@dataclass(frozen=True, slots=True)
class Function:
    """What the harness knows about the calls with one name.

    A workload lists its new functions in its attribute ``defines``.

    Attributes:
        argument: whether a call has a value besides its key.
        result: whether a successful call returns a value.
        changes: whether a call may change the state. If such a call times out, its outcome is
            unknown. Other calls are reads, which can be repeated.
        refusable: whether the state may not allow a call. The client then returns False, and the
            call fails with :data:`MISMATCH`.
        session: whether a call depends on the earlier calls of its client, or later ones on it. It
            stays at the client's node, and the client waits for its end.
        shows_writes: whether the outcome of a change shows if the system takes writes. A dequeue
            does not, because a system needs no write to find the queue empty.
        read_by: a read without an argument that shows the change. On real nodes, another client
            calls it on the same key just after the change, to find stale reads.
        spread: whether a call has no key, and its value is a tuple of its method's arguments.
        numbers: whether texts such as ``"3"`` in the result are recorded as numbers.
        idempotent: whether a repeated call may change nothing, so that it need not be stored.
        local: whether the answer may come from a node without a majority, or from what the client
            has already received.
        method, parameters: the names of an application's own method, and of its arguments. The
            value of a call is then a record of the arguments.
        eventual: whether the method is an eventual rule (:mod:`harness.core.clients.eventual`).
    """

    name: str
    _: KW_ONLY
    argument: bool
    result: bool
    changes: bool
    refusable: bool = False
    session: bool = False
    shows_writes: bool = True
    read_by: str = ""
    spread: bool = False
    numbers: bool = False
    idempotent: bool = field(default=False, compare=False)
    local: bool = False
    method: str = ""
    parameters: tuple[str, ...] = ()
    eventual: bool = False

    @property
    def reads(self) -> bool:
        """Whether a call changes nothing."""
        return not self.changes

    @property
    def blind(self) -> bool:
        """Whether a call is a change that works in every state, and shows nothing about it."""
        return self.changes and not (self.result or self.refusable or self.session)


_read = partial(Function, argument=False, result=True, changes=False, numbers=True)
_change = partial(Function, argument=True, result=False, changes=True, numbers=True)

BUILT_IN: Mapping[str, Function] = {
    it.name: it
    for it in (
        _read("read"),
        _read("get"),
        _change("write", read_by="read", idempotent=True),
        _change("put", read_by="read", idempotent=True),
        _change("cas", refusable=True, read_by="read"),
        _change("add", read_by="read", idempotent=True),
        _change("append", read_by="read"),
        _change("increment", read_by="read"),
        _change("inc"),
        _change("delete", argument=False, idempotent=True),
        _change("enqueue"),
        _change("dequeue", argument=False, result=True, shows_writes=False),
        _change("acquire", result=True, refusable=True, session=True),
        _change("release", refusable=True, session=True, shows_writes=False),
        _change("generate", argument=False, result=True, numbers=False),
        _change("open", session=True),
        _change("transfer", refusable=True),
        _read("snapshot", argument=True),
        _change("txn", result=True),
    )
}
"""The functions of the built-in workloads and models. :class:`Call` describes their values."""

_table = dict(BUILT_IN)


def function(name: str) -> Function:
    """The function with this name. An unknown one may change anything, and proves nothing."""
    return _table.get(name) or _change(name, session=True, shows_writes=False)


def known_functions() -> Mapping[str, Function]:
    """The built-in and the registered functions, by name."""
    return dict(_table)


def register(functions: Iterable[Function]) -> None:
    """Adds the functions of a workload. They replace those of other workloads with their names."""
    _table.update({it.name: it for it in functions if it.name not in BUILT_IN})


def built_in(test: Callable[[Function], object]) -> frozenset[str]:
    """The names of the built-in functions on single keys that pass a test.

    Code that sees the calls of any workload uses :attr:`Call.function` instead.
    """
    return frozenset(name for name, it in BUILT_IN.items() if name != "txn" and test(it))


CHANGES = built_in(lambda it: it.read_by)
"""Built-in functions that change what a read of the same key returns."""

READS = built_in(lambda it: it.reads)
"""Built-in functions that return what a key contains, and change nothing."""

PLAIN_READS = built_in(lambda it: it.reads and not it.argument)
"""Built-in reads that return the whole value of their key."""

BLIND = built_in(lambda it: it.blind)
"""Built-in functions whose answer says nothing about the previous value."""

ANSWERED = built_in(lambda it: it.result)
"""Built-in functions whose result matters more than their argument. Reports show ``read → 3``."""

MISMATCH = "mismatch"
"""The ``error`` of an operation that failed because of the state of the object.

Examples are a cas whose expected value was not there, an acquire of a held lock, a release with a
wrong token, and a transfer of too much money. Checks use such a failure, because it shows something
about the state. Other failures, such as a refused connection, show nothing about it.
"""


CRITICAL = "critical: "
"""Begins the ``error`` of an operation whose answer no correct system gives, such as two rows for
one primary key."""


def is_answer(outcome: Outcome, error: str | None) -> bool:
    """Whether the system processed a call, and the result shows the state of the object."""
    return outcome is Outcome.OK or error == MISMATCH


NOT_SENT = "not sent, because no node had answered the calls before"
"""The error of a final read that was not sent."""

FIRST_FINAL = 1_000_000
"""The lowest process number of the final reads. Clients of the load have lower numbers."""


@record
class Call:
    """One request: the function ``f`` on ``key`` with the argument ``value``.

    These are the usual functions. A workload or a model may define more:

    ========== ======================= =============================
    f          value                   result when OK
    ========== ======================= =============================
    read       None                    the value read
    write      the new value           None
    cas        (expected, new)         None; a mismatch is FAIL
    add        the element, or delta   None (set), None (counter)
    increment  the delta               None, or the new value
    append     the element             None
    get        None                    the value of a kv key
    put        the new value           None
    delete     None                    None
    enqueue    the element             None
    dequeue    None                    the element; None if empty
    acquire    identifies the caller   the token; FAIL if locked
    release    the token               None; FAIL if token is wrong
    generate   None                    a unique id
    echo       anything                the same
    open       (account …, balance)    None
    transfer   (from, to, amount)      None; FAIL if overdrawn
    snapshot   the accounts            their balances, in this order
    ========== ======================= =============================

    ``open`` creates the accounts of a bank, each with the same balance.
    """

    f: str
    key: Value = None
    value: Value = None

    @property
    def function(self) -> Function:
        """What the harness knows about ``f``."""
        return _table.get(self.f) or function(self.f)

    def as_method(self, *, named: bool = False) -> str:
        """The call of an application's own method as text: ``book(3)``, or ``book(day=3)``."""
        given = self.value if isinstance(self.value, Record) else Record(())
        arguments = []
        for name in self.function.parameters:
            value = show(given.get(name))
            arguments.append(f"{name}={value}" if named else value)
        return f"{self.function.method}({', '.join(arguments)})"


OR_PEER = " or a peer"
"""Follows the name of a client's node if another node may have answered, as with many drivers."""


@record
class Completion:
    """What a client's ``invoke`` returns.

    Attributes:
        node: the node that answered, if it is known. It may end with :data:`OR_PEER`.
        position: the revision or log index in the answer.
        error: why the call failed or has an unknown outcome, as text for the user.
        transcript: the statements that the SQL client sent.
    """

    outcome: Outcome
    value: Value = None
    error: str | None = None
    node: str | None = None
    position: int | None = None
    transcript: Transcript | None = field(default=None, kw_only=True, repr=False, compare=False)


@record
class Invoke:
    """A client sent a call. ``index`` is the place of the event in the history."""

    index: int
    process: int
    node: str | None
    at_ns: int
    call: Call


@record
class Complete:
    """A call ended. ``of`` is the index of its :class:`Invoke` event.

    If the outcome is INFO, the client only stopped waiting. The call can still take effect.
    """

    index: int
    of: int
    at_ns: int
    completion: Completion


Event: TypeAlias = Invoke | Complete


@record
class Operation:
    """A call with its completion.

    ``index`` is the index of the call's event, which identifies the operation in reports. ``end``
    is None if the outcome is unknown (INFO).
    """

    index: int
    process: int
    call: Call
    outcome: Outcome
    start: int
    end: int | None
    result: Value = None
    error: str | None = None
    node: str | None = None
    position: int | None = None

    @property
    def final(self) -> bool:
        """Whether the operation is one of the final reads, which come after all faults of a run."""
        return self.process >= FIRST_FINAL

    @property
    def who(self) -> str:
        """The caller, for use in a sentence: ``process 7`` or ``the final client``.

        The final reads of a run have a node. In histories without nodes, they are reads by ordinary
        clients, whose numbers were raised by FIRST_FINAL.
        """
        if self.final and self.node is not None:
            return "the final client"
        return f"process {self.process % FIRST_FINAL}"

    @property
    def client(self) -> str:
        """The caller, for use as a label: ``process 7`` or ``final client``."""
        return self.who.removeprefix("the ")

    def words(self) -> str:
        """The operation as text: ``write 4``, ``read → 3``, ``cas 1 2``.

        A transaction is the list of its steps: ``append 3 7; read 4 → [… 5 6]``.
        """
        call = self.call
        is_ok = self.outcome is Outcome.OK
        if call.f == "txn" and call.value and isinstance(call.value, tuple):
            if is_ok and self.result and isinstance(self.result, tuple):
                return "; ".join(step_words(step) for step in self.result)
            return "; ".join(step_words(step, answered=False) for step in call.value)
        if call.function.eventual and is_ok:
            return f"{call.function.method} {'holds' if self.result is True else 'does not hold'}"
        if call.f == "write" and call.value is None:
            return "delete"
        if call.function.method:
            request = call.as_method()
            has_result = self.result is not None or call.function.reads
        else:
            request = " ".join([call.f, *map(show, _shown_arguments(call))])
            has_result = call.function.result and call.f != "txn"
        return f"{request} → {show(self.result)}" if is_ok and has_result else request


LAST_ELEMENTS = 4
"""How many elements of a list the text of a step shows."""


def step_words(step: Value, *, answered: bool = True) -> str:
    """A step of a transaction (:mod:`harness.core.transactions`) as text: ``read 4 → [… 5 6]``."""
    match step:
        case ("r" | "read", key, answer):
            return f"read {show(key)}" + (f" → {_last_elements(answer)}" if answered else "")
        case ("rp", predicate, rows):
            parts = predicate if isinstance(predicate, tuple) else (predicate,)
            condition = " ".join("=" if it == "=" else show(it) for it in parts)
            return f"select {condition}" + (f" → {_last_elements(rows)}" if answered else "")
        case ("delete", key, None):
            return f"delete {show(key)}"
        case (str(f), key, value):
            return f"{'write' if f == 'w' else show(f)} {show(key)} {show(value)}"
        case _:
            return show(step)


def _shown_arguments(call: Call) -> tuple[Value, ...]:
    """The values that follow the function's name in the text of an operation."""
    if call.f == "cas" and isinstance(call.value, tuple):
        return call.value
    return () if call.value is None or call.f in ANSWERED else (call.value,)


def _last_elements(value: Value) -> str:
    if isinstance(value, tuple) and len(value) > LAST_ELEMENTS:
        last = value[1 - LAST_ELEMENTS :]  # The ellipsis takes the place of one element.
        return f"[… {show(last).removeprefix('[')}"
    return show(value)


def written(operation: Operation) -> Value:
    """The value that a write or a compare-and-set writes."""
    value = operation.call.value
    return value[-1] if operation.call.f == "cas" and value and isinstance(value, tuple) else value


_UNANSWERED = Completion(Outcome.INFO, error="no completion recorded")


def operation(invoke: Invoke, complete: Complete | None) -> Operation:
    """Pairs a call with its completion. Without a completion the outcome is unknown (INFO)."""
    completion = _UNANSWERED if complete is None else complete.completion
    ended_ns = None if complete is None else complete.at_ns
    return Operation(
        index=invoke.index,
        process=invoke.process,
        call=invoke.call,
        outcome=completion.outcome,
        start=invoke.at_ns,
        end=None if completion.outcome is Outcome.INFO else ended_ns,
        result=completion.value,
        error=completion.error,
        node=completion.node or invoke.node,
        position=completion.position,
    )


@record
class Versions:
    """The versions of an object in the call and the answer of one operation.

    A version is a whole number that grows with each change. Other versions, such as etags, are
    texts, which can only be equal or different.

    Attributes:
        expected: the operation was to succeed only if the object had this version. None if there
            was no such condition.
        found: the version of the value that the operation returned or wrote.
        counts_apart: whether ``expected`` is of another counter than the versions in answers.
    """

    expected: int | str | None = None
    found: int | str | None = None
    counts_apart: bool = False


class Compact(Sequence[Operation]):
    """Operations that are not kept as Python objects, but as columns."""

    __slots__ = ()

    @abstractmethod
    def forms(self) -> tuple[Sequence[Operation], Sequence[int]]:
        """The first operation of each form, and the number of operations of each form."""

    @abstractmethod
    def until_ns(self) -> int:
        """The time of the last event."""


@dataclass(frozen=True, slots=True)
class History:
    """Operations in order of invocation.

    Attributes:
        warnings: what was unusual about the history file.
        timed: whether the file has usable times. If not, ``start`` and ``end`` are positions in the
            file, so only their order has a meaning.
        versions: the versions in the file, by the ``index`` of the operation. Empty if there are
            none, or if their meaning is unclear. The harness records
            :attr:`Operation.position` instead.
        sums: the numbers that additions and deletes returned, by the ``index`` of the operation.
        sessions_only: whether the file has only the order of each process. All operations then
            overlap.
        completions_only: whether the file has no calls. All operations overlap here too, but only
            the strong session levels keep the order of each process.
        marked_final: the ``index`` of each operation with Jepsen's ``:final? true``. Such a read
            keeps its process, because it continues the session of its client.
    """

    operations: Sequence[Operation]
    warnings: tuple[str, ...] = ()
    timed: bool = True
    versions: Mapping[int, Versions] = field(default_factory=dict)
    sums: Mapping[int, int] = field(default_factory=dict)
    sessions_only: bool = False
    completions_only: bool = field(default=False, repr=False)
    marked_final: frozenset[int] = field(default=frozenset(), repr=False)

    def __len__(self) -> int:
        return len(self.operations)

    def called(self) -> Mapping[str, int]:
        """The functions that were called, each with the event index of its first call."""
        first: dict[str, int] = {}
        for operation, _ in self._counted():
            first.setdefault(operation.call.f, operation.index)
        return first

    def outcomes(self) -> tuple[int, int, int]:
        """The number of operations that were OK, FAIL and INFO."""
        ok = sum(count for it, count in self._counted() if it.outcome is Outcome.OK)
        fail = sum(count for it, count in self._counted() if it.outcome is Outcome.FAIL)
        return ok, fail, len(self.operations) - ok - fail

    def until_ns(self) -> int:
        """The time of the last event. 0 for an empty history."""
        if isinstance(self.operations, Compact):
            return self.operations.until_ns()
        return max((item.end or item.start for item in self.operations), default=0)

    def _counted(self) -> Iterable[tuple[Operation, int]]:
        """Operations, each with the number of operations that it stands for."""
        if isinstance(self.operations, Compact):
            return zip(*self.operations.forms(), strict=True)
        return zip(self.operations, repeat(1))

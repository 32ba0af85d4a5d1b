"""Lists, sets, counters and queues: objects that grow.

They can have many states. To make the search faster, the models merge states that a history cannot
distinguish.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import filterfalse
from math import inf

from harness.checker.model import (
    UNSEEN,
    Action,
    Choice,
    Kind,
    Model,
    Refused,
    Shape,
    State,
    Traffic,
    action_of,
    any_state,
    built_in,
    enumerated,
    maximal,
    only_values,
)
from harness.checker.models.initial_states import observed_states
from harness.checker.models.registers import (
    expected_and_new,
    growing_shape,
    merge_unread,
    register_step,
)
from harness.checker.search.monitors.lists import growing_list
from harness.checker.search.monitors.queues import bag, fifo
from harness.checker.search.monitors.sets import growing_set
from harness.columns.selections import distinct, having, of_form, unmatched
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, PLAIN_READS, Operation, Outcome
from harness.core.values import Value, freeze, show


def appended_list(name: str, initial: State = ()) -> Model:
    """A list for each key, with the functions ``append``, ``read`` and ``put``.

    ``append`` adds an element, ``read`` returns all elements, and ``put`` replaces the list.
    ``get`` is another name for read, and ``write`` for put. A read may also return the elements as
    one concatenated text, as in Porcupine's logs. Then ``put`` takes a text.
    """
    model = Model(
        name=name,
        init=initial,
        step=_list_step,
        functions=frozenset({"append", "read", "get", "put", "write"}),
        action=_list_action,
        shape=growing_shape,
        project=_merge_unread_lists,
        describe=_show_list,
        traffic=lambda action: _list_traffic(action, initial),
        restrict=only_values,
        monitor=growing_list,
    )
    return built_in(model, "list")


def _list_action(operation: Operation) -> Action | None:
    """Converts an operation on a list to an action.

    None, the empty text and the empty tuple all mean the empty list.
    """
    action = action_of(operation)
    match action:
        case None | Action(f="append"):
            return action
        case Action(f="put" | "write"):
            if not isinstance(action.value, str | tuple):
                raise ValueError(f"a list cannot become {show(action.value)}")
            return Action("write", action.value or (), action.outcome)
        case Action(result=None | str() | tuple()):
            return Action("read", None, action.outcome, action.result or ())
        case _:
            raise ValueError(
                f"a list is read as its elements or as text, not as {show(action.result)}"
            )


def _list_step(state: State, action: Action) -> State | Refused:
    if action.f == "append":
        match state:
            case str():
                return state + str(action.value)
            case tuple():
                return (*state, action.value)
            case _:
                return UNSEEN
    if action.f == "write":
        return action.value
    if action.outcome is Outcome.INFO or _as_read(state, action.result) == action.result:
        return state
    return Refused("it held", state)


def _as_read(state: State, result: Value) -> State:
    """Converts the list ``state`` to text if ``result`` is text, so that they can be compared.

    The empty list is always an empty tuple, also in results (see :func:`_list_action`).
    """
    if isinstance(result, str) and isinstance(state, tuple) and state:
        return "".join(str(item) for item in state)
    return state


def _merge_unread_lists(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges into one state all lists that are not a prefix of any list that was read.

    This does not change a verdict. An append only adds to the end of a list, so no answered read
    can return such a list, not even after more appends. A put replaces the list, and is allowed in
    every state.

    If reads return text, lists are represented as text. Two lists with the same text give the same
    answers, also after more appends.
    """
    seen = _read(actions)
    texts = [result for result in seen if isinstance(result, str)]
    lists = [result for result in seen if isinstance(result, tuple) and result]
    if texts and lists:
        raise ValueError("some reads of one list return text, others a list")
    live: Sequence[str | tuple[Value, ...]] = maximal(texts) if texts else maximal(lists)

    def project(state: State) -> State:
        if state is UNSEEN:
            return UNSEEN
        held = _as_read(state, "" if texts else ()) or ()
        assert isinstance(held, tuple | str)
        length = len(held)
        return held if not length or any(other[:length] == held for other in live) else UNSEEN

    return project


def _read(actions: Sequence[Action]) -> list[Value]:
    return [action.result for action in actions if action.f == "read" and _answered(action)]


def _answered(action: Action) -> bool:
    return action.outcome is Outcome.OK


def _show_list(state: State) -> str:
    match state:
        case str():
            return show(state)
        case tuple():
            return enumerated([show(item) for item in state], "[]")
        case _:
            return "a list that was never read"


def _list_traffic(action: Action, initial: State) -> Traffic:
    if action.f == "append":
        return Traffic(brings=(action.value,))
    if action.f == "write":
        return Traffic(brings=action.value if isinstance(action.value, tuple) else (action.value,))
    if _answered(action) and isinstance(action.result, tuple):
        there = len(initial) if isinstance(initial, tuple) else 0
        return Traffic(needs=action.result[there if action.result[:there] == initial else 0 :])
    return Traffic()


def grow_set(name: str, elements: Iterable[Value] = ()) -> Model:
    """A set for each key: ``add`` an element, ``read`` all elements."""
    initial = frozenset(elements)
    model = Model(
        name=name,
        init=initial,
        step=_set_step,
        functions=frozenset({"add", "read"}),
        shape=_set_shape,
        project=_merge_unread_sets,
        commutes=True,
        describe=_show_set,
        traffic=lambda action: _set_traffic(action, initial),
        restrict=only_values,
        monitor=growing_set,
    )
    return built_in(model, "set")


def _members(result: Value) -> frozenset[Value]:
    match result:
        case None:
            return frozenset()
        case tuple():
            return frozenset(result)
        case _:
            raise ValueError(f"a set is read as a list of its elements, not as {show(result)}")


def _set_step(state: State, action: Action) -> State | Refused:
    if action.f == "add":
        return state | {action.value} if isinstance(state, frozenset) else UNSEEN
    if action.outcome is Outcome.INFO or state == _members(action.result):
        return state
    return Refused("it held", state)


def _set_shape(action: Action) -> Shape:
    shape = growing_shape(action)
    return Shape(Kind.READ, at=_members(action.result)) if shape.kind is Kind.READ else shape


def _merge_unread_sets(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges into one state all sets that are not a subset of any set that was read.

    This does not change a verdict: a set only grows, so no later answered read can return such a
    set.
    """
    seen = {*map(_members, _read(actions))}
    largest: list[frozenset[Value]] = []
    for members in sorted(seen, key=len, reverse=True):
        if not any(members <= other for other in largest):
            largest.append(members)

    def project(state: State) -> State:
        if not isinstance(state, frozenset):
            return UNSEEN
        return state if any(state <= other for other in largest) else UNSEEN

    return project


def _show_set(state: State) -> str:
    if not isinstance(state, frozenset):
        return "a set that was never read"
    items = [show(item) for item in state]
    return enumerated(sorted(items, key=lambda item: (len(item), item)), "{}")


def _set_traffic(action: Action, initial: frozenset[Value]) -> Traffic:
    if action.f == "add":
        return Traffic(brings=(action.value,))
    listed = action.result if _answered(action) and isinstance(action.result, tuple) else ()
    return Traffic(needs=tuple(filterfalse(initial.__contains__, dict.fromkeys(listed))))


def counter(name: str, initial: int, unmade: int) -> Model:
    """A counter for each key: ``add`` adds an amount (default 1), ``read`` returns the sum.

    ``increment`` and ``inc`` are other names for add. A read that returned nil, because the counter
    did not exist yet, is treated as if it had returned ``unmade``.
    """

    def to_action(operation: Operation) -> Action | None:
        action = action_of(operation)
        match action:
            case Action(f="increment" | "inc"):
                return action._replace(f="add")
            case Action(f="read", outcome=Outcome.OK, result=None):
                return action._replace(result=unmade)
            case Action(f="read", outcome=Outcome.OK, result=result):
                if not isinstance(result, int | float):
                    raise ValueError(f"a counter is read as a number, not as {show(result)}")
                return action._replace(result=freeze(result))
            case _:
                return action

    model = Model(
        name=name,
        init=initial,
        step=_counter_step,
        functions=frozenset({"add", "increment", "inc", "read"}),
        action=to_action,
        shape=growing_shape,
        project=_merge_unread_sums,
        commutes=True,
        traffic=lambda action: _counter_traffic(action, initial),
    )
    return built_in(model, "counter")


def number(
    name: str, initial: State = 0, mismatches: frozenset[str | None] = frozenset({MISMATCH})
) -> Model:
    """A number for each key, with the functions of a counter and of a register.

    A number that does not exist counts as 0. ``mismatches`` are the errors of a cas that found
    another number.
    """

    def to_action(operation: Operation) -> Action | None:
        action = action_of(operation, mismatches)
        match action:
            case Action(f="add" | "increment" | "inc"):
                return action._replace(f="add", value=_delta(action))
            case Action(f="read" | "get"):
                return action._replace(f="read", result=action.result or 0)
            case Action(f="write" | "put" | "delete"):
                return action._replace(f="write", value=action.value or 0)
            case Action(f="cas"):
                expected, new = expected_and_new(action)
                return action._replace(value=(expected or 0, new or 0))
            case _:
                return action

    return Model(
        name=name,
        init=initial,
        step=_counter_step,
        functions=PLAIN_READS | {"write", "put", "delete", "cas", "add", "increment", "inc"},
        action=to_action,
        shape=growing_shape,
        project=_merge_unread_numbers,
        traffic=_number_traffic,
    )


def _merge_unread_numbers(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges numbers that were never read, but only if nothing is added to them."""
    return any_state(actions) if any(it.f == "add" for it in actions) else merge_unread(actions)


def _number_traffic(action: Action) -> Traffic:
    """Declares a write of 5 as an addition of 5.

    So a counterexample keeps enough changes to explain the number that a read returned.
    """
    match action:
        case Action(f="add"):
            return Traffic(delta=_delta(action))
        case Action(f="write", value=int(new)) | Action(f="cas", value=(_, int(new))):
            return Traffic(delta=new)
        case Action(f="read", outcome=Outcome.OK, result=int(found)):
            return Traffic(reaches=found)
        case _:
            return Traffic()


def _delta(action: Action) -> int:
    match action.value:
        case None:
            return 1
        case int():
            return action.value
        case other:
            raise ValueError(f"a counter is changed by a whole number, not by {show(other)}")


def _counter_step(state: State, action: Action) -> State | Refused:
    if action.f == "add":
        return state + _delta(action) if isinstance(state, int | float) else UNSEEN
    return register_step(state, action)


def _merge_unread_sums(actions: Sequence[Action]) -> Callable[[State], State]:
    """Merges into one state all sums from which the counter cannot reach a value that was read.

    This is possible only if the counter moves in one direction. If it only rises, these are the
    sums above the highest value that was read. If it only falls, they are the sums below the lowest
    one.
    """
    seen = _read(actions)
    readings = [result for result in seen if isinstance(result, int | float)]
    deltas = [_delta(action) for action in actions if action.f == "add"]
    highest = max(readings, default=-inf) if min(deltas, default=0) >= 0 else inf
    lowest = min(readings, default=inf) if max(deltas, default=0) <= 0 else -inf
    return lambda state: state if isinstance(state, int) and lowest <= state <= highest else UNSEEN


def _counter_traffic(action: Action, initial: int) -> Traffic:
    if action.f == "add":
        return Traffic(delta=_delta(action))
    if _answered(action) and isinstance(action.result, int):
        return Traffic(reaches=action.result - initial)
    return Traffic()


def without_added(
    held: State, before: Sequence[Action], concurrent: Sequence[Action]
) -> Iterator[State]:
    """The values that a counter can have had before the given additions.

    See :mod:`harness.checker.models.initial_states`.
    """
    if not isinstance(held, int):
        return
    values = {held - sum(map(_delta, before)): None}
    yield from values
    for delta in map(_delta, concurrent):
        new = {value - delta: None for value in values if value - delta not in values}
        yield from new
        values |= new


def first_counts(operations: Sequence[Operation], model: Model) -> Iterator[State]:
    """The possible first values of a counter. If it only grows, they are not negative."""
    changes = of_form(operations, lambda it: it.call.f != "read" and it.outcome is not Outcome.FAIL)
    effects = filter(None, map(model.action, distinct(changes, "written")))
    grows = all(model.traffic(action).delta >= 0 for action in effects)
    for state in observed_states(without_added)(operations, model):
        if not grows or (isinstance(state, int) and state >= 0):
            yield state


_NIL_ELEMENT = "a queue cannot hold nil, because a dequeue of nil means that it was empty"


def fifo_queue(name: str) -> Model:
    """A queue for each key: ``enqueue`` adds an element, ``dequeue`` removes the oldest one.

    A dequeue that returned nil found the queue empty.
    """
    model = Model(
        name=name,
        init=(),
        step=_fifo_step,
        functions=frozenset({"enqueue", "dequeue"}),
        action=_queue_action,
        shape=_queue_shape,
        describe=_show_list,
        traffic=_queue_traffic,
        answer=lambda state: (show(state[0] if isinstance(state, tuple) and state else None),),
        monitor=fifo,
    )
    return built_in(model, "fifo-queue")


def _queue_action(operation: Operation) -> Action | None:
    action = action_of(operation)
    if action is not None and action.f == "enqueue" and action.value is None:
        raise ValueError(_NIL_ELEMENT)
    return action


def _fifo_step(state: State, action: Action) -> State | Refused:
    assert isinstance(state, tuple)
    if action.f == "enqueue":
        return (*state, action.value)
    if not state:
        return state if action.result is None else Refused("it was empty")
    if action.outcome is Outcome.INFO or state[0] == action.result:
        return state[1:]
    return Refused("it held", state)


def _queue_shape(action: Action) -> Shape:
    if action.f == "enqueue":
        return Shape(Kind.UPDATE)
    if action.outcome is Outcome.OK and action.result is None:
        return Shape(Kind.READ, at=())
    return Shape(Kind.OTHER)


def _queue_traffic(action: Action) -> Traffic:
    if action.f == "enqueue":
        return Traffic(brings=(action.value,))
    return Traffic(
        needs=(action.result,) if _answered(action) and action.result is not None else ()
    )


def unordered_queue(name: str, initial: Sequence[Value] = ()) -> Model:
    """A queue without order for each key: ``dequeue`` removes any one of the elements.

    A dequeue that returned nil found the queue empty.
    """
    if None in initial:
        raise UsageError(f"model {name}: {_NIL_ELEMENT}")
    model = replace(
        fifo_queue(name),
        init=tuple(sorted(initial, key=repr)),
        step=_bag_step,
        commutes=True,
        answer=_any_element,
        monitor=bag,
    )
    return built_in(model, "unordered-queue")


def first_elements(operations: Sequence[Operation], _model: Model) -> Iterator[State]:
    """The elements that must have been in a queue at first. More elements cannot help.

    These are the elements that were dequeued before they were enqueued, or more often. At weaker
    levels than linearizability, the order in time does not matter. So the second candidate has only
    the elements that were dequeued more often.
    """
    calls = of_form(operations, lambda it: it.outcome is not Outcome.FAIL)
    enqueues = of_form(calls, lambda it: it.call.f == "enqueue")
    dequeues = of_form(calls, lambda it: it.call.f != "enqueue" and it.outcome is Outcome.OK)
    dequeues = of_form(dequeues, lambda it: it.end is not None and it.result is not None)
    values = {it.result for it in unmatched(dequeues, enqueues)}
    put: dict[Value, list[int]] = {}
    took: dict[Value, list[int]] = {}
    for it in having(enqueues, "written", values):
        put.setdefault(it.call.value, []).append(it.start)
    for it in having(dequeues, "result", values):
        took.setdefault(it.result, []).append(it.end or 0)
    early, never = [], []
    for value, ends in took.items():
        starts = put.get(value, [])
        numbers = enumerate(sorted(ends), 1)
        early += [value] * max(number - bisect_right(starts, end) for number, end in numbers)
        never += [value] * (len(ends) - len(starts))
    yield from (tuple(sorted(found, key=repr)) for found in (early, never))


def _any_element(bag: State) -> Sequence[str]:
    """All answers that a dequeue can get from a queue without order."""
    assert isinstance(bag, tuple)
    return [show(item) for item in bag] or [show(None)]


def _bag_step(state: State, action: Action) -> State | Refused | Choice:
    """The state of a queue without order after an action.

    A state is the sorted tuple of the elements. They are sorted by representation because they may
    have different types.
    """
    assert isinstance(state, tuple)
    if action.f == "enqueue":
        return tuple(sorted((*state, action.value), key=repr))
    if not state:
        return state if action.result is None else Refused("it was empty")
    if action.outcome is Outcome.INFO:
        return Choice(tuple(_without(state, place) for place in range(len(state))))
    if action.result in state:
        return _without(state, state.index(action.result))
    return Refused("it held", state)


def _without(bag: tuple[Value, ...], place: int) -> tuple[Value, ...]:
    return bag[:place] + bag[place + 1 :]

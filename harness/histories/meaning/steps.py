"""Converts the transactions of a file to the steps of :mod:`harness.core.transactions`.

Elle, elle-cli and adya write a transaction as a list of micro-operations, such as
``[[:r :x nil] [:append :y 3]]``. In JSON their names have no colon.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from harness.columns import steps as columns
from harness.columns.arrays import Flags, Numbers, offsets, spread
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.history.steps import READING, as_steps
from harness.core.operations import History
from harness.core.transactions import APPEND, DELETE, INIT, INSERT, READ, SELECT, TXN, WRITE, Step
from harness.core.values import Record, Value, show
from harness.histories.meaning.calls import OK, Calls, is_among
from harness.histories.reading import Assumption, Doubt
from harness.histories.syntax.tree import LIST, MAP, SET, Tree

_KINDS = {"read": READ, "write": WRITE} | {
    kind: kind for kind in (READ, WRITE, APPEND, INSERT, DELETE, SELECT)
}
_KINDS |= {f":{name}": kind for name, kind in _KINDS.items()}
"""The name of a micro-operation in a file → the kind of its step."""
_OF_LOGS = frozenset({"send", ":send", "poll", ":poll"})
"""The micro-operations of Jepsen's Kafka workload. Among other steps they are refused."""
_WHOLE_NUMBER = re.compile(r"0|-?[1-9][0-9]{0,30}")
_WITHOUT_VALUE = (DELETE, READ, SELECT)
_NIL_READS = "all reads found nothing, as their steps say"


def are_transactions(tree: Tree, codes: Numbers) -> Flags:
    """Which values are lists of micro-operations, such as ``[[:r :x nil] [:append :y 3]]``."""
    found = np.zeros(len(codes), np.bool_)
    rows = np.flatnonzero(tree.are_texts(tree.item(tree.item(codes, 0), 0)))
    sizes, steps = tree.items(codes[rows])
    names, lengths = _names(tree, steps), tree.sizes(steps)
    is_step = (lengths == 3) & tree.where(names, lambda name: name in _KINDS or name[:1] == ":")
    is_step |= (lengths == 2) & tree.where(names, lambda name: _KINDS.get(name) in _WITHOUT_VALUE)
    is_step |= tree.where(names, _OF_LOGS.__contains__)
    found[rows] = _all_in_each(is_step, sizes)
    return found


def only_read(tree: Tree, codes: Numbers) -> Flags:
    """Which values are transactions that change nothing."""
    sizes, steps = tree.items(codes)
    reads = tree.where(_names(tree, steps), lambda name: _KINDS.get(name) in READING)
    return _all_in_each(reads, sizes) & (sizes > 0)


def _names(tree: Tree, steps: Numbers) -> Numbers:
    names = tree.item(steps, 0)
    return np.where(tree.are_texts(names), names, tree.codes.code(""))


def _all_in_each(flags: Flags, sizes: Numbers) -> Flags:
    found: Flags = np.diff(offsets(flags.astype(np.int64))[offsets(sizes)]) == sizes
    return found


def take_transactions(calls: Calls) -> columns.Steps | None:
    """If a call has steps, all functions with values are transactions. The others are left out.

    Returns the steps as columns. If they have no such form, it converts the values instead.

    Raises:
        FormatError: a step is unknown or incomplete.
    """
    tree = calls.tree
    has_steps = are_transactions(tree, calls.argument)
    if calls.are_records:
        has_steps = _share_steps(calls, has_steps)
    if not has_steps.any():
        return None
    is_used = is_among(calls.f, calls.f[calls.argument != NIL])
    if not is_used.all():
        is_used |= is_among(calls.f, calls.f[are_transactions(tree, calls.result)])
        if others := ", ".join(sorted(map(str, tree.distinct(calls.f[~is_used])))):
            calls.assume("no-steps", f"these functions have no steps and are not judged: {others}")
        calls.keep(is_used)
    calls.f = np.where(calls.f == calls.code(INIT), calls.f, calls.code(TXN))
    calls.result = np.where(calls.outcome == OK, calls.result, NIL)
    has_answers = calls.completions_only | (calls.argument == calls.result)
    if (steps := as_columns(calls, _KINDS, has_answers)) is None:
        _convert(calls, has_answers)
    return steps


def _share_steps(calls: Calls, has_steps: Flags) -> Flags:
    """A record with only one list of steps has both the call and the answers in it."""
    tree = calls.tree
    has_answers = are_transactions(tree, calls.result)
    calls.argument = np.where(has_answers & (calls.argument == NIL), calls.result, calls.argument)
    # If other commits have results, these have lost theirs.
    is_bare = has_steps & (calls.outcome == OK) & ~np.isin(tree.kinds(calls.result), (LIST, MAP))
    if is_bare.any() and not has_answers.any():
        calls.result = np.where(is_bare, calls.argument, calls.result)
        steps = tree.items(calls.result[is_bare])[1]
        reads = steps[tree.where(_names(tree, steps), lambda name: _KINDS.get(name) in READING)]
        if len(reads) and (tree.item(reads, 2) == NIL).all():
            assumed = Assumption("nil-reads", f"assumed that {_NIL_READS}", _unrecorded_answers)
            calls.assumptions.append(assumed)
    return has_steps | has_answers


def _unrecorded_answers(history: History) -> Iterator[Doubt]:
    """A script probably records no answers if a transaction misses earlier commits."""
    committed: dict[Value, int] = {}
    missed = 0
    for operation in history.operations:
        steps = as_steps(operation.result)
        keys = (key for f, key, _ in steps if f == READ and key in committed)
        missed += any(committed[key] < operation.start for key in keys)
        for key in (key for f, key, _ in steps if f not in READING):
            committed.setdefault(key, operation.end or 0)
    if missed:
        yield Doubt(_NIL_READS, "Record the answers, or repeat the steps as the `result`.", None)


def as_columns(calls: Calls, kinds: Mapping[str, str], has_answers: Flags) -> columns.Steps | None:
    """The steps of all transactions, if they only read, write and append, as their calls say.

    Args:
        kinds: the function of each name of a step.
        has_answers: which calls have the answers of their reads, and need not have nil.
    """
    tree = calls.tree
    is_transaction = calls.f == calls.code(TXN)
    asked = np.where(is_transaction, calls.argument, NIL)
    answered = np.where(is_transaction & (calls.outcome == OK), calls.result, asked)
    count = tree.sizes(asked)
    if (calls.f == calls.code(INIT)).any() or not is_transaction.any():
        return None
    if (count != tree.sizes(answered)).any() or (count[is_transaction] < 1).any():
        return None
    count, steps = tree.items(answered)
    called = tree.items(asked)[1]

    def number(name: str) -> int:
        kind = kinds.get(name)
        return columns.FUNCTIONS.index(kind) if kind in columns.FUNCTIONS else -1

    f = tree.each(_names(tree, steps), number)
    is_read = f == columns.READ
    key, value = tree.item(steps, 1), tree.item(steps, 2)
    is_list = tree.kinds(value) == LIST
    fits = (f >= 0) & (f == tree.each(_names(tree, called), number)) & (is_read | ~is_list)
    fits &= (tree.sizes(steps) == 3) & (tree.sizes(called) == 3)
    if not fits.all() or (tree.kinds(value) == SET).any():
        return None
    key, scalar = tree.frozen(key), tree.frozen(np.where(is_list, NIL, value))
    owners = spread(count)[0]
    sent = np.where(is_read & has_answers[owners], NIL, tree.item(called, 2))
    fits = (key == tree.frozen(tree.item(called, 1))) & (
        tree.frozen(sent) == np.where(is_read, NIL, scalar)
    )
    if not fits.all():
        return None
    is_unanswered = is_read & (calls.outcome != OK)[owners]
    is_list &= ~is_unanswered
    lengths, items = tree.items(np.where(is_list, value, NIL))
    return columns.Steps(
        first=offsets(count)[:-1],
        count=count,
        f=f,
        key=key,
        value=np.where(is_unanswered, NIL, scalar),
        offset=offsets(lengths)[:-1],
        length=np.where(is_list, lengths, columns.NO_LIST),
        items=tree.frozen(items),
    )


def _convert(calls: Calls, has_answers: Flags) -> None:
    tree = calls.tree
    arguments, results = tree.values(calls.argument), tree.values(calls.result)
    keys = _KeysByName([*arguments])
    is_init = (calls.f == calls.code(INIT)).tolist()

    def converted(value: Value, place: int, rows: Numbers) -> Value:
        try:
            if is_init[place] and isinstance(value, Record):
                return tuple((WRITE, *row) for row in _rows(value, keys))
            if isinstance(value, tuple):
                return tuple([_step(item, keys) for item in value])
            if value is not None and rows is calls.row:
                raise ValueError(f"expected the steps of a transaction, found {show(value):.40}")
        except ValueError as error:
            raise calls.records.error(rows[place], str(error)) from None
        return value

    for place, is_answered in enumerate(has_answers.tolist()):
        arguments[place] = converted(arguments[place], place, calls.row)
        results[place] = converted(results[place], place, calls.end_row)
        if is_answered and (steps := as_steps(arguments[place])):
            arguments[place] = tuple(
                (f, key, None if f in READING else got) for f, key, got in steps
            )
    calls.argument, calls.result = tree.codes.encode(arguments), tree.codes.encode(results)


class _KeysByName(dict[str, Value]):
    """The key that a name in a map stands for.

    The names in a :class:`Record` are texts, although the steps may have numbers as keys.
    """

    def __init__(self, calls: Sequence[Value]) -> None:
        self._calls = calls

    def __missing__(self, name: str) -> Value:
        # Most histories have no maps, so the steps are searched only when a name is needed.
        calls, self._calls = self._calls, ()
        for call in calls:
            for item in call if isinstance(call, tuple) else ():
                match item:
                    case (str(kind), key, *_) if _KINDS.get(kind) != SELECT:
                        self[key if isinstance(key, str) else show(key)] = key
        return self.setdefault(name, int(name) if _WHOLE_NUMBER.fullmatch(name) else name)


def _step(item: Value, keys: Mapping[str, Value]) -> Step:
    """Converts a micro-operation.

    Raises:
        ValueError: it is unknown or incomplete.
    """
    match item:
        case (str(name), *_) if name not in _KINDS:
            raise ValueError(
                f"no model judges transactions with {name.removeprefix(':'):.40}. "
                "The known steps are r, w, append, insert, delete and rp"
            )
        case (str(name), key, value) if (kind := _KINDS[name]) != DELETE:
            if kind == SELECT:
                return kind, _predicate(key), None if value is None else _rows(value, keys)
            return kind, key, value
        case (str(name), key) if _KINDS[name] in (READ, SELECT):
            return _step((name, key, None), keys)
        case (str(name), key, *_) if _KINDS[name] == DELETE:
            return DELETE, key, None
        case _:
            raise ValueError(f"expected a step with name, key and value, found {show(item):.40}")


def _predicate(given: Value) -> Value:
    name, *arguments = given if isinstance(given, tuple) and given else (given,)
    match "true" if name is True else str(name).removeprefix(":"), arguments:
        case "true", []:
            return ("true",)
        case "=", [value]:
            return "=", value
        case "mod", [int(modulus), int(rest)] if modulus:
            return "mod", modulus, rest
        case _:
            known = "true, [= value] or [mod modulus remainder]"
            raise ValueError(f"expected the predicate {known}, found {show(given):.40}")


def _rows(given: Value, keys: Mapping[str, Value]) -> tuple[tuple[Value, ...], ...]:
    """The pairs of key and value in a map or a list, sorted by key."""
    if isinstance(given, Record):
        given = tuple((keys[name], value) for name, value in given.items)
    listed = given if isinstance(given, tuple) else (given,)
    rows = [row for row in listed if isinstance(row, tuple) and len(row) == 2]
    if len(rows) < len(listed):
        raise ValueError(f"expected a map of keys and values, found {show(given):.40}")
    return tuple(sorted(rows, key=_key_order))


def _key_order(row: tuple[Value, ...]) -> tuple[bool, float, str]:
    key = row[0]
    return (False, key, "") if isinstance(key, int | float) else (True, 0, str(key))

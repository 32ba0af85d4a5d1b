"""Separates values from the keys and versions that some clients store in the same field.

With ``jepsen.independent``, the field contains ``[key value]`` instead of the value. In Jepsen's
etcd tests, the value itself is replaced by ``[version value]``. Other clients answer with a map
that contains the value, like ``{:value 3, :version 7}``. The file does not say which of these forms
it uses, but its calls show it.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

from harness.columns.arrays import Flags, Numbers
from harness.columns.codes import NIL
from harness.columns.lazy import np
from harness.core.operations import PLAIN_READS
from harness.histories.meaning.calls import OK, Calls, combinations
from harness.histories.meaning.fields import is_given
from harness.histories.meaning.steps import are_transactions
from harness.histories.names import VERSIONS, WITHOUT_ARGUMENT, is_cas, named, usual_name
from harness.histories.syntax.tree import MAP, Tree, column_of, first_given

_TAKING = frozenset({"write", "put", "set", "add", "append", "insert", "enqueue", "cas"})
"""Functions that need an argument. The call of another one may have only a key: ``[key nil]``."""


class Shape(IntEnum):
    """The form of a call's value."""

    NOTHING = 0
    STEPS = 1
    VERSION = 2
    """``[nil value]``"""
    KEY = 3
    """``[key nil]``"""
    PAIR = 4
    WHOLE = 5


_Shapes: TypeAlias = set[tuple[str, Shape]]
"""Functions, each with the shape of one of its arguments."""


def take_nested_values(calls: Calls, *, keyed: bool | None) -> None:
    """Takes the values apart, from the outside to the inside: ``[key [version {:value 3}]]``.

    ``keyed`` says whether values are ``[key value]``. It is None if the user has not said it.

    Raises:
        FormatError: reads return maps of several objects, which no call has written.
    """
    tree = calls.tree
    # Two balances look like a value with its version.
    is_bank = ((calls.f == calls.code("transfer")) & (tree.kinds(calls.argument) == MAP)).any()
    _refuse_whole_maps(calls)
    if keyed is False or (keyed is None and is_bank):
        return
    shapes = _shapes(calls, np.ones(len(calls), np.bool_))
    if keyed is None and _are_keyed(calls, shapes):
        keyed = True
        if (asking := _asking(shapes)) - {Shape.WHOLE} and Shape.KEY not in asking:
            words = "values are taken as [key value], because reads have pairs"
            calls.assume("keyed", f"{words} (if not: --format …:plain)")
    if keyed:
        keyless = {
            f
            for f, shape in shapes
            if shape is Shape.NOTHING or (shape is Shape.WHOLE and f in _TAKING)
        }
        if keyless:
            words = f"values are [key value], but some of {', '.join(sorted(keyless))} have no key"
            calls.assume("keyed", f"{words}: these are judged as one more object")
        has_key = _has_key(calls)
        _take_keys(calls, has_key)
        shapes = _shapes(calls, has_key)
    held = {shape for f, shape in shapes if usual_name(f) != "cas"} - {Shape.NOTHING}
    if Shape.STEPS in held:
        return
    asked = _asking(shapes) - {Shape.NOTHING}
    is_wrapped = _are_wrapped(calls)
    if held == {Shape.VERSION} or (held, asked) == ({Shape.VERSION, Shape.PAIR}, {Shape.VERSION}):
        calls.argument, calls.sent_version = _split(tree, calls.argument, calls.sent_version)
        calls.result, calls.version = _split(tree, calls.result, calls.version)
        calls.assume("versioned", "values are taken as [version value]")
    if is_wrapped:
        _unwrap(calls)


def _has_key(calls: Calls) -> Flags:
    """Which arguments have a key. That of a cas is ``[key [old new]]`` or ``[key old new]``."""
    tree = calls.tree
    sizes = tree.sizes(calls.argument)
    has_pair = tree.sizes(tree.item(calls.argument, 1)) == 2
    found: Flags = np.where(calls.of(is_cas), (sizes == 3) | ((sizes == 2) & has_pair), sizes == 2)
    return found


def _shapes(calls: Calls, wanted: Flags) -> _Shapes:
    tree, argument = calls.tree, calls.argument
    shape = np.where(argument == NIL, Shape.NOTHING, Shape.WHOLE)
    if (tree.sizes(argument) > 0).any():
        first, second = tree.item(argument, 0), tree.item(argument, 1)
        has_key, is_pair = _has_key(calls), tree.sizes(argument) == 2
        has_no_value = (second == NIL) | ((tree.sizes(second) == 2) & (tree.item(second, 0) == NIL))
        shape[has_key] = Shape.PAIR
        shape[has_key & has_no_value & ~calls.of(is_cas)] = Shape.KEY
        shape[has_key & is_pair & (first == NIL)] = Shape.VERSION
        shape[are_transactions(tree, argument)] = Shape.STEPS
    functions = np.where(calls.of(is_cas), calls.code("cas"), calls.f)
    found = combinations(functions[wanted], shape[wanted])
    return {(str(tree.value(f)), Shape(number)) for f, number in found}


def _asking(shapes: _Shapes) -> set[Shape]:
    return {shape for f, shape in shapes if f not in _TAKING}


def _are_keyed(calls: Calls, shapes: _Shapes) -> bool:
    """Calls of functions without an argument show it. With keys, their value is ``[key nil]``."""
    if is_given(calls.key):
        return False
    asking, giving = _asking(shapes), {shape for f, shape in shapes if f in _TAKING}
    if Shape.KEY in asking:
        return True
    if asking & {Shape.NOTHING, Shape.STEPS, Shape.VERSION} or not giving <= {
        Shape.KEY,
        Shape.PAIR,
    }:
        return False
    reads = calls.of(WITHOUT_ARGUMENT.__contains__) & (calls.outcome == OK)
    if Shape.WHOLE in asking and reads.any():
        frozen = calls.tree.frozen
        if (frozen(calls.argument[reads]) == frozen(calls.result[reads])).all():
            return False  # The client has filled in the results, such as sets of pairs.
    return (
        bool(giving) if asking == {Shape.WHOLE} else bool(asking) or ("cas", Shape.PAIR) in shapes
    )


def _take_keys(calls: Calls, has_key: Flags) -> None:
    """Splits ``[key value]``. If a call has no value, its completion may have the key."""
    tree, argument = calls.tree, calls.argument
    is_pair = tree.sizes(calls.result) == 2
    answered = tree.frozen(np.where(is_pair, tree.item(calls.result, 0), NIL))
    is_key = ~has_key & ~calls.of(lambda f: is_cas(f) or f in _TAKING)
    key = np.where(has_key, tree.item(argument, 0), np.where(is_key, argument, NIL))
    key = tree.frozen(np.where(argument == NIL, answered, key))
    calls.argument = np.where(has_key, tree.item(argument, 1), np.where(is_key, NIL, argument))
    long = has_key & (tree.sizes(argument) == 3)
    calls.argument[long] = tree.pairs(calls.argument[long], tree.item(argument[long], 2))
    calls.result = np.where(is_pair & (answered == key), tree.item(calls.result, 1), calls.result)
    calls.key = first_given(calls.key, key)


def _split(tree: Tree, codes: Numbers, versions: Numbers) -> tuple[Numbers, Numbers]:
    """The values and the versions in pairs of ``[version value]``."""
    pairs = np.where(tree.sizes(codes) == 2, codes, NIL)
    values = np.where(pairs == NIL, codes, tree.item(pairs, 1))
    return values, first_given(versions, tree.item(pairs, 0))


def _has_field(tree: Tree, codes: Numbers, aliases: str) -> Flags:
    found = np.zeros(len(codes), np.bool_)
    for name, rows, _ in tree.fields(codes):
        found[rows] |= bool(named([name], aliases))
    return found


def _field(tree: Tree, codes: Numbers, aliases: str) -> Numbers:
    """The value of the first field with one of some names."""
    found = {
        name: column_of(len(codes), *held)
        for name, *held in tree.fields(codes)
        if named([name], aliases)
    }
    return first_given(*map(found.__getitem__, named(found, aliases)), np.full(len(codes), NIL))


def _are_wrapped(calls: Calls) -> bool:
    """Whether answers are maps with a ``:value``, and no call writes a whole document."""
    tree = calls.tree
    if not _has_field(tree, calls.result[calls.outcome == OK], "value").any():
        return False
    maps = calls.argument[tree.kinds(calls.argument) == MAP]
    has_version = _has_field(tree, maps, " ".join(VERSIONS.values()))
    return bool((has_version | (tree.items(maps)[0] == 2)).all())


def _unwrapped(tree: Tree, codes: Numbers) -> Numbers:
    return np.where(_has_field(tree, codes, "value"), _field(tree, codes, "value"), codes)


def _unwrap(calls: Calls) -> None:
    tree, argument = calls.tree, calls.argument
    calls.sent_version = first_given(
        calls.sent_version, _field(tree, argument, VERSIONS["version"])
    )
    calls.condition = first_given(
        calls.condition, _field(tree, argument, VERSIONS["expected_version"])
    )
    calls.version = first_given(calls.version, _field(tree, calls.result, VERSIONS["version"]))
    calls.argument, calls.result = _unwrapped(tree, argument), _unwrapped(tree, calls.result)
    swaps = calls.of(is_cas) & (tree.sizes(argument) == 2)  # The client compares what it has read.
    old, new = (_unwrapped(tree, tree.item(argument[swaps], place)) for place in (0, 1))
    calls.argument[swaps] = tree.pairs(old, new)
    calls.assume("wrapped", "answers are maps: only their :value and version are judged")


def _refuse_whole_maps(calls: Calls) -> None:
    tree = calls.tree
    if "transfer" in (functions := calls.functions()):
        return
    reads = np.flatnonzero(calls.of(PLAIN_READS.__contains__) & (calls.outcome == OK))
    maps = _whole_maps(tree, calls.result[reads])
    if not is_given(maps) or is_given(_whole_maps(tree, calls.argument)):
        return
    # If all reads return the same map, it may be the initial value of one object.
    if len(functions) > 1 or len(tree.distinct(maps[maps != NIL])) > 1:
        advice = "If the map is the answer for one key, record only its value"
        row = calls.end_row[reads[np.argmax(maps != NIL)]]
        raise calls.records.error(
            row, f"no model judges reads of several objects at once. {advice}"
        )


def _whole_maps(tree: Tree, codes: Numbers) -> Numbers:
    """The maps whose fields are the values of several objects. One with ``:value`` is none."""
    held = np.where(tree.sizes(codes) == 2, tree.item(codes, 1), codes)
    return np.where((tree.kinds(held) == MAP) & ~_has_field(tree, held, "value"), held, NIL)

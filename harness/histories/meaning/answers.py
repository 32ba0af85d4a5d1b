"""Takes the answers of a home-made file apart, into a result and the signs of the outcome.

An answer may be an object, also a tagged union as Rust and TypeScript write it. The tag is a
field, as in ``{"type": "nil"}``, or wraps the rest, as in ``{"ok": {"value": 3}}``.
"""

from __future__ import annotations

from harness.columns.arrays import Flags, Numbers
from harness.columns.codes import NIL, TRUE
from harness.columns.lazy import np
from harness.core.values import Value
from harness.histories import names
from harness.histories.meaning.calls import Calls
from harness.histories.meaning.fields import (
    Columns,
    Fields,
    Sign,
    is_given,
    last_name,
    opened,
    without_maps,
)
from harness.histories.meanings import IGNORE, option
from harness.histories.names import WITHOUT_ARGUMENT, named, plain_name, usual_name
from harness.histories.statuses import Status, is_status, status_of
from harness.histories.syntax.tree import MAP, first_given

_TAGS = {"value": "ok", "some": "ok", "nil": "nil", "null": "nil", "none": "nil"}
"""The tags of answers that have a value, or say that there is none."""


def reads(calls: Calls) -> Flags:
    """Which operations have a result and no argument."""
    return calls.of(lambda f: usual_name(f) in WITHOUT_ARGUMENT)


def written_values(calls: Calls) -> Numbers:
    """The arguments, and the new value of each compare-and-set."""
    return np.append(calls.argument, calls.tree.item(calls.argument, 1))


def take_values_of_reads(calls: Calls, fields: Fields) -> None:
    """In a record of a read, the ``value`` is the result, unless another field has that.

    It may also be the key, as in ``get ["x"]`` beside ``set ["x", 5]``.
    """
    tree, is_read = calls.tree, reads(calls)
    values = np.where(is_read, calls.argument, NIL)
    calls.argument = np.where(is_read, NIL, calls.argument)
    is_request = plain_name(fields.names.get("value", "")) in names.REQUESTS.split()
    if fields.has_request:
        return
    if not (is_given(calls.result[is_read]) or (is_request and "result" in fields)):
        _require_no_lost_results(calls, fields, values)
        calls.result = first_given(values, calls.result)
    elif not is_given(calls.key) and is_read.any() and (tree.sizes(values[is_read]) == 1).all():
        given = first_given(values, calls.argument)
        calls.key, calls.argument = tree.item(given, 0), tree.item(given, 1)
        long = tree.sizes(given) == 3
        calls.argument[long] = tree.pairs(calls.argument[long], tree.item(given[long], 2))
        calls.assume("key-first", "the first argument of each operation is its key")
    elif "value" in fields:
        calls.beside = np.where(is_read & (not is_request), values, NIL)
        is_status = tree.where(
            np.where(values == NIL, NIL, calls.result), calls.meanings.is_outcome
        )
        is_other = tree.frozen(values) != tree.frozen(np.where(values == NIL, NIL, calls.result))
        is_unused = is_other & ~is_status & tree.where(values, bool)
        calls.requests[fields.names["value"]] = np.where(is_unused, values, NIL)


def _require_no_lost_results(calls: Calls, fields: Fields, values: Numbers) -> None:
    """Beside an empty field for its result, the value of a read may be the one that it expected."""
    is_write = calls.of(lambda f: usual_name(f) == "write")
    is_for_reads = is_given(calls.result[is_write]) or not is_given(calls.result)
    if "result" in fields and is_for_reads and is_given(values):
        name = fields.names["result"]
        meaning = "status" if is_given(calls.result) else IGNORE
        words = "all reads have an empty result, but this one has a value"
        advice = f"If it is the result, pass {option({name: meaning})}. Otherwise, remove it"
        raise calls.refusal(np.argmax(values != NIL), f"{words}. {advice}")


def open_answers(calls: Calls, fields: Fields) -> list[Sign]:
    """Replaces the answers that are objects by their results. Returns the signs within them."""
    tree = calls.tree
    is_answer = tree.kinds(calls.result) == MAP
    if not is_answer.any():
        return []
    name = fields.names.get("result", "value")
    inner = opened(tree, name, calls.result)
    is_read = reads(calls)
    is_answer &= ~_are_documents(calls)
    read = [
        last_name(path) for path, codes in inner.items() if is_given(codes[is_answer & is_read])
    ]
    if "transfer" in calls.functions() or (
        read and not names.roles_of(read, names.ANSWER, calls.meanings)
    ):
        is_answer &= ~is_read  # The reads return data, such as the balances of accounts.
    maps = np.where(is_answer, calls.result, NIL)
    calls.result = np.where(is_answer, NIL, calls.result)
    return _take_fields(calls, fields, opened(tree, name, maps))


def _are_documents(calls: Calls) -> Flags:
    """Which answers have all the fields that each written map has."""
    tree = calls.tree
    written = np.concatenate((calls.argument, *(tree.item(calls.argument, at) for at in (0, 1))))
    count = np.count_nonzero(tree.kinds(written) == MAP)
    owners = {name: len(rows) for name, rows, _ in tree.fields(written)}
    common = [name for name in owners if owners[name] == count] or [*owners]
    present = np.zeros(len(calls), np.int64)
    for name, rows, _ in tree.fields(calls.result):
        present[rows] += name in common
    found: Flags = present >= (len(common) if owners and count in owners.values() else 1)
    return found


def _take_fields(calls: Calls, fields: Fields, inner: Columns) -> list[Sign]:
    tree, signs = calls.tree, []
    left = {path: codes for path, codes in inner.items() if not fields.is_explained(path)}
    taken: Columns = {}
    for role, aliases in names.ANSWER.items():
        paths = {last_name(path): path for path in left}
        for path in map(paths.__getitem__, named(paths, aliases)):
            codes = left[path]
            if role in taken and is_given(taken[role][codes != NIL]):
                continue
            if role == "tag" and not is_given(codes := _statuses(calls, codes)):
                del left[path]  # It only repeats the function.
                continue
            if role == "ok" and (tree.kinds(codes) == MAP).any():
                signs += _take_fields(calls, fields, opened(tree, path, codes))
                codes = np.where(without_maps(tree, codes) == codes, codes, TRUE)
            # `{"Ok": 3}` has a value in place of the flag.
            if role == "ok" and not tree.where(codes, _is_flag).all():
                calls.result = first_given(calls.result, left.pop(path))
                continue
            taken[role] = first_given(taken.get(role, codes), codes)
            del left[path]
            if role in names.SIGNS or role == "tag":
                signs.append(Sign("status" if role == "tag" else role, path, codes))
    if "unknown" in taken and "ok" in taken:  # In Porcupine's model of etcd, only a cas uses `Ok`.
        is_cas = calls.of(lambda f: usual_name(f) == "cas")
        taken["result"] = np.where(is_cas, taken["ok"], taken.get("result", NIL))
        signs = [sign for sign in signs if sign.role != "ok"]
    calls.result = first_given(calls.result, taken.get("result", calls.result))
    calls.has_versions_in_answers |= "version" in taken
    calls.version = first_given(taken.get("version", calls.version), calls.version)
    calls.token = first_given(taken.get("token", calls.token), calls.token)
    calls.answers |= left
    return signs


def _is_flag(value: Value) -> bool:
    return value in (None, 0, 1) or is_status(value)


def _statuses(calls: Calls, tags: Numbers) -> Numbers:
    """The status that each tag stands for. Redis refuses a conditional write with nil."""

    def status(tag: object, nil: str) -> str | None:
        word = _TAGS.get(str(tag).lower(), tag)
        if word == "nil":
            return nil
        return None if status_of(word) in (None, Status.OTHER) else str(word)

    of_reads, of_changes = (
        calls.tree.changed(tags, lambda tag, nil=nil: tag and status(tag, nil))  # type: ignore[misc]
        for nil in ("ok", "unknown")
    )
    return np.where(reads(calls), of_reads, of_changes)

"""Tests ``harness check`` on histories of other tools, which often name no model."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TypeAlias

import pytest

from harness.cli import main
from harness.core.operations import MISMATCH, Call, Complete, Completion, Invoke, Outcome
from harness.core.values import Value
from harness.store import Header, HistoryWriter

Step: TypeAlias = tuple[Any, ...]
"""A call and how it ended: (function, argument, result, outcome, error).

The last three can be left out. Their defaults are None, OK and None.
"""

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


def write_history(path: Path, steps: Sequence[Step], key: Value = None) -> str:
    """Writes a history that names no model, and returns its path.

    The calls do not overlap. Each call has its own process.
    """
    writer = HistoryWriter(path, Header())
    for place, step in enumerate(steps):
        f, value, result, outcome, error = step + (None, OK, None)[len(step) - 2 :]
        at = 2 * place
        writer.write(Invoke(at, place, None, at * 10, Call(f, key, value)))
        writer.write(Complete(at + 1, at, at * 10 + 5, Completion(outcome, result, error)))
    writer.close()
    return str(path)


WROTE = ("write", 3)


@pytest.mark.parametrize(
    ("steps", "code", "words"),
    [
        # The state before the first call is unknown.
        ([("read", None, 0), WROTE], 0, "assumed that k held 0 at first"),
        ([("read", None, 0), WROTE, ("read", None, 4)], 1, "4 was never written; assumed that k"),
        ([("cas", (0, 5)), ("read", None, 5)], 0, "assumed that k held 0 at first"),
        ([WROTE, ("read", None, 0)], 1, "read 0 from key k, but 0 was never written."),
        ([("txn", (("r", 1, 0),)), ("txn", (("w", 1, 0),))], 0, "assumed that it held 1 = 0 at"),
        # A counter that only grows begins at 0 or more.
        ([("add", 1), ("add", 1), ("read", None, 1)], 1, "lost data"),
        ([("add", 3), ("read", None, 0), ("read", None, 3)], 1, "returned old data"),
        # One text has all appended elements.
        (
            [("append", "a"), ("get", None, "a"), ("get", None, "aa"), ("get", None, "a")],
            1,
            "twice",
        ),
        ([("put", "a"), ("append", "b"), ("get", None, "abb")], 1, "b was added once"),
        ([("put", "ab"), ("append", "b"), ("get", None, "abbb")], 1, "b was added once"),
        # Two readers saw two writes in different orders.
        (
            [("txn", (("w", 1, 5),)), ("txn", (("r", 1, None),)), ("txn", (("r", 1, 5),))],
            1,
            "trans",
        ),
        # A failed cas without a reason says nothing about the value.
        ([WROTE, ("cas", (3, 4), None, FAIL, None), ("read", None, 3)], 0, "PASSED"),
        ([WROTE, ("cas", (3, 4), None, FAIL, MISMATCH)], 1, "because it held another value"),
        # Systems that store only texts return "5" for 5. In others, the two values differ, as do
        # nil and the text "nil".
        (
            [("write", 5), ("read", None, "5")],
            0,
            'different types (5 and "5"): they count as equal',
        ),
        ([("write", 5), ("read", None, "5"), ("read", None, 5)], 1, 'read "5" from key k, but "5"'),
        ([("write", None), ("read", None, "nil")], 1, 'read "nil" from key k'),
        ([("write", 2**64 - 1), ("read", None, str(2**64 - 1))], 0, "legal order"),
        # One id was given twice.
        ([("generate", None, 1), ("generate", None, 1)], 1, "the id 1"),
        # The history has no reads, no writes, no successful operation, or no operation.
        ([WROTE], 0, "but nothing was read, only written."),
        ([("read", None, 0), ("read", None, 0)], 0, "but nothing was written, only read."),
        ([("write", 1, None, INFO, None), ("read", None, None, INFO, None)], 4, "none of 2 oper"),
        ([("write", 1, None, FAIL, None)], 4, "its only operation was not acknowledged"),
        ([], 4, "it has no operations"),
    ],
)
def test_a_history_without_a_named_model_is_judged(
    steps: Sequence[Step], code: int, words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = write_history(tmp_path / "h", steps, "k")
    assert main(["check", path]) == code
    out = capsys.readouterr()
    assert words in " ".join(out.out.split())
    assert out.err == ""
    assert main(["check", path, "--json"]) == code
    data = json.loads(capsys.readouterr().out)
    assert data["exit_code"] == code
    assert bool(data["inadequate"]) == (code == 4)


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([("get", None, "a"), ("delete", None), ("get", None)], "k held a at"),
        ([("add", 1), ("read", None, 8)], "k held 7 at first"),
        ([("add", 1), ("read", None, (1, 9))], "k held {9} at first"),
        ([("append", 1), ("read", None, (9, 1))], "k held [9] at first"),
        ([("release", None), ("acquire", None)], "k was held by process 0 at"),
        # A value that was read before several writes of it was there before.
        ([("read", None, 3), WROTE, ("write", 1), WROTE], "k held 3 at first"),
        ([("cas", (3, 1)), WROTE, WROTE, ("read", None, 3)], "k held 3 at first"),
        ([("read", None, 1), ("add", 1), ("read", None, 2)], "k held 1 at first"),
        # The refused cas cannot have written 4, because 2 was never there.
        ([("cas", (2, 4), None, FAIL, None), ("read", None, 4), WROTE], "k held 4 at"),
        ([("txn", (("r", 1, 5),)), ("txn", (("w", 1, 6),))], "it held 1 = 5 at"),
    ],
)
def test_old_data_counts_only_if_the_user_allows_it(
    steps: Sequence[Step], words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = write_history(tmp_path / "h", steps, "k")
    assert main(["check", path]) == 2
    message = capsys.readouterr().err
    assert f"only if {words}" in message
    assert main(["check", path, "--model", message.split()[-1].removesuffix(".")]) == 0
    assert f"assumed that {words}" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("steps", "model", "words"),
    [
        ([WROTE, ("cas", 3)], None, "event 2 is 'cas 3', but a cas takes (expected, new), not 3"),
        ([("add", 1), ("read", None, "x")], "counter", "a counter is read as a number, not as x"),
        (
            [("add", 1), ("read", None, 1)],
            "set",
            "event 2 is 'read → 1', but a set is read as a li",
        ),
        ([("append", 1), ("read", None, 1)], None, "a list is read as its elements or as text"),
        ([("acquire", None)], "fenced-lock", "a token is a whole number, not nil"),
        ([("acquire", None, 1), ("acquire", None, True)], "fenced-lock", "number, not true"),
        ([("open", ("x",))], "bank", "a bank has no open [x]"),
        ([("cas", (1, 2))], "set", "event 0 is a 'cas', but model set has only: add, read"),
        ([("add", 1), ("remove", 1)], None, "event 2 is a 'remove', which the nearest model, set"),
        ([("sing", None)], None, "event 0 is a 'sing', which no model has"),
        # Several models fit, and their verdicts differ.
        ([("add", 1)], None, "--model set or --model counter"),
        ([("acquire", None), ("release", None)], None, "--model mutex or --model owned-mutex"),
        # This is valid for a semaphore and for a reentrant lock.
        ([("acquire", None), ("acquire", None)], None, "if one client at a time may hold it"),
        ([("enqueue", 1), ("enqueue", 2), ("dequeue", None, 2)], None, "not for unordered-queue"),
        ([("dequeue", None, 2)], None, "wrong if nothing was there at first. Name the object"),
        # This is legal only if the object already had a value that the history itself writes.
        ([("write", 7, None, FAIL, None), ("read", None, 7)], None, "legal only if it held 7 at"),
        # The chain nil → 2 → 4 would explain the read if both refused calls took effect.
        (
            [("write", 2, None, FAIL, None), ("cas", (2, 4), None, FAIL, None), ("read", None, 4)],
            None,
            "but the only call that would have written 4 was refused",
        ),
        ([("append", "a"), ("get", None, "aa")], None, "Pass --model kv-append if nothing was"),
        ([("add", 1), ("read", None, 2)], None, "legal only if it held 1 at first"),
        (
            [("add", 4, None, FAIL, None), ("read", None, (4,))],
            None,
            "only if it held {4} at first",
        ),
        (
            [("txn", (("r", 2, None), ("w", 1, 5)), None, FAIL, None), ("txn", (("r", 1, 5),))],
            None,
            "only if it held 1 = 5 at first",
        ),
    ],
)
def test_a_history_that_cannot_be_judged_gives_one_line(
    steps: Sequence[Step],
    model: str | None,
    words: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = write_history(tmp_path / "h", steps)
    assert main(["check", path, *(["--model", model] if model else [])]) == 2
    out = capsys.readouterr()
    assert out.out == ""
    assert words in out.err
    assert len(out.err.splitlines()) == 1


def test_no_model_is_needed_if_all_that_fit_agree(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = write_history(tmp_path / "h", [("enqueue", 1), ("enqueue", 2), ("dequeue", None, 1)])
    assert main(["check", path]) == 0
    assert "fifo-queue" in capsys.readouterr().out


def test_a_named_model_has_its_own_initial_state(tmp_path: Path) -> None:
    path = write_history(tmp_path / "h", [("read", None, 0)])
    assert main(["check", path, "--model", "register"]) == 1
    assert main(["check", path, "--model", "register:initial=0"]) == 0
    assert main(["check", path, "--model", "register:initial=any"]) == 0


def test_a_history_of_refused_calls_passes_only_for_a_named_model(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    refused = write_history(tmp_path / "refused", [("write", 1, None, FAIL, None)])
    assert main(["check", refused, "--model", "register"]) == 0
    assert "all of them were refused" in " ".join(capsys.readouterr().out.split())
    unknown = write_history(tmp_path / "unknown", [("write", 1, None, INFO, None)])
    assert main(["check", unknown, "--model", "register"]) == 4


def test_the_model_decides_what_a_failed_cas_without_a_reason_means(tmp_path: Path) -> None:
    path = write_history(tmp_path / "h", [WROTE, ("cas", (3, 4), None, FAIL, None)])
    for name in ("cas-register", "kv"):
        assert main(["check", path, "--model", name]) == 0
        assert main(["check", path, "--model", f"{name}:failed_cas=observed"]) == 1
        assert main(["check", path, "--model", f"{name}:failed_cas=ignored"]) == 0


def test_events_are_shown_with_their_index_in_the_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "h"
    writer = HistoryWriter(path, Header())
    writer.write(Invoke(616, 0, None, 0, Call("write", None, 3)))
    writer.write(Complete(617, 616, 10, Completion(OK)))
    writer.write(Invoke(656, 1, None, 20, Call("read")))
    writer.write(Complete(657, 656, 30, Completion(OK, 9)))
    writer.close()
    assert main(["check", str(path)]) == 1
    assert "Events in the file: ① 656" in capsys.readouterr().out


def test_the_order_of_lines_with_equal_times_proves_no_violation(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A write ends at the time at which a read begins, so they may have overlapped.

    The order of the lines does not prove that the write ended first, because the lines may come
    from several files that were merged by times in milliseconds. If each line has an index, the
    order is certain.
    """
    events: list[tuple[object, ...]] = [(0, "invoke", "write", 1, 1), (0, "ok", "write", 1, 5)]
    events += [(1, "invoke", "read", None, 5), (1, "ok", "read", None, 6)]
    names = ("process", "type", "f", "value", "time")
    for numbers, code in ((None, 3), (range(4), 1)):
        lines = [dict(zip(names, event, strict=True)) for event in events]
        for number, line in zip(numbers or (), lines, strict=False):
            line["index"] = number
        path = tmp_path / "events.json"
        path.write_text("\n".join(map(json.dumps, lines)))
        assert main(["check", str(path)]) == code, capsys.readouterr()
    assert "only if events with equal times" in " ".join(capsys.readouterr().out.split())

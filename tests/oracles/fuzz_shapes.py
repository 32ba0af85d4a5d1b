"""Gives `harness check` records of arbitrary shapes. Each file must get a verdict or one line.

python -m tests.oracles.fuzz_shapes COUNT [FIRST_SEED]
"""

from __future__ import annotations

import csv
import io
import json
import sys
import tempfile
import traceback
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from random import Random
from typing import Any

from harness.cli import main
from harness.core.verdict import ExitCode

_NAMES = """process type f value key time index error node result start end status ok version
expected new if_match token id table logger_name message Kind Id Value Input Output Call Return
ClientId history from to amount unknown ttl of position format fence"""
_WORDS = """invoke ok fail info return read write cas txn init add append get put delete transfer
enqueue dequeue drain acquire release incr decr setnx update generate open snapshot r w rp insert
nemesis not-found timeout 5 = mod"""
_ATOMS = (None, True, False, 0, 1, 2, -1, 1.5, 1e308, 10**30, "", "x\ny", "²", "(1, {2})", "\ud800")
_CALLS: tuple[list[tuple[str, Any, Any]], ...] = (
    [("write", 1, 1), ("cas", [1, 2], [1, 2]), ("read", None, 2)],
    [("write", [7, 1], [7, 1]), ("read", [7, None], [7, 1])],
    [("add", 1, 1), ("add", 2, 2), ("read", None, [1, 2])],
    [("incr", 1, 1), ("decr", 1, 0), ("get", None, 0)],
    [("put", "a", "a"), ("append", "b", "b"), ("get", None, "ab")],
    [("enqueue", 1, 1), ("dequeue", None, 1), ("drain", None, [])],
    [("acquire", None, 1), ("release", 1, 1), ("acquire", None, 2)],
    [("read", None, {"0": 2}), ("transfer", {"amount": 1}, None), ("read", None, {"0": 2})],
    [("txn", [["append", 1, 1]], [["append", 1, 1]]), *[("txn", [["r", 1]], [["r", 1, [1]]])] * 2],
    [("txn", [["r", 1, None], ["w", 1, it]], [["r", 1, 0], ["w", 1, it]]) for it in (1, 2, 1)],
    [("init", {"1": 1}, None), ("txn", [["rp", ["=", 1], None]], [["rp", ["=", 1], [[1, 1]]]])],
)
_OPTIONS = (
    *[""] * 8,
    *(f"--promise={it}" for it in ("serializable", "strict-serializable", "sequential", "causal")),
    *(f"--model={it}" for it in ("kv", "set", "list-append", "rw-register", "bank")),
)


def _anything(rng: Random, depth: int = 0) -> Any:
    kind, size = rng.randrange(4 if depth < 3 else 2), range(rng.randrange(4))
    if kind == 2:
        return [_anything(rng, depth + 1) for _ in size]
    if kind == 3:
        return {rng.choice(_NAMES.split()): _anything(rng, depth + 1) for _ in size}
    return rng.choice(_WORDS.split() if kind else _ATOMS)


def _changed(rng: Random, data: Any) -> Any:
    if isinstance(data, list) and data and rng.random() < 0.75:
        at = rng.randrange(len(data))
        return [*data[:at], _changed(rng, data[at]), *data[at + 1 :]]
    if isinstance(data, dict) and data and rng.random() < 0.98:
        name = rng.choice(rng.choice(([*data], ["value"], _NAMES.split())))
        rest = {other: it for other, it in data.items() if other != name}
        return rest if rng.random() < 0.1 else {**data, name: _changed(rng, data.get(name))}
    return _anything(rng)


def _records(rng: Random, layout: str) -> list[Any]:
    records: list[Any] = []
    for at, (f, value, result) in enumerate(rng.choice(_CALLS)):
        call = {"process": at, "f": f, "value": value}
        done = call | {"type": "ok", "value": result, "time": 2 * at + 1}
        records += {
            "events": [call | {"type": "invoke", "time": 2 * at}, done],
            "returns": [call | {"type": "call"}, done | {"type": "return"}],
            "completions": [done],
            "operations": [call | {"start": 2 * at, "end": 2 * at + 1, "result": result}],
            "porcupine": [
                {"ClientId": at, "Id": at, "Kind": False, "Value": {"op": f, "value": value}},
                {"ClientId": at, "Id": at, "Kind": True, "Value": {"value": result}},
            ],
        }[layout]
    for _ in range(rng.choice((1, 1, 2, 4))):
        seed, first = rng.random(), rng.randrange(len(records))
        for at in rng.choice(([first], range(len(records)), range(first + 1)[-2:])):
            records[at] = _changed(Random(seed), records[at])
    return records


def edn(data: Any) -> str:
    """JSON data in EDN. Words become keywords."""
    if isinstance(data, dict):
        return "{" + " ".join(f"{edn(name)} {edn(it)}" for name, it in data.items()) + "}"
    if isinstance(data, list | tuple):
        return f"[{' '.join(map(edn, data))}]"
    if isinstance(data, str) and data.isidentifier():
        return f":{data}"
    return "nil" if data is None else json.dumps(data)


def text_of(records: list[Any], syntax: str) -> str:
    """Records as ``edn``, ``json``, ``csv``, or ``jsonl`` with the project's own header."""
    if syntax == "csv":
        rows, file = [it for it in records if isinstance(it, dict)], io.StringIO()
        table = csv.DictWriter(file, [*{name: 0 for it in rows for name in it}])
        table.writeheader()
        for row in rows:
            table.writerow(
                {name: it if isinstance(it, str) else json.dumps(it) for name, it in row.items()}
            )
        return file.getvalue()
    header = [{"format": "quorum-harness-history", "version": 1}] * (syntax == "jsonl")
    return "".join(f"{edn(it) if syntax == 'edn' else json.dumps(it)}\n" for it in header + records)


def problem(seed: int, folder: Path) -> str | None:
    """What is wrong with the answer to one random file."""
    rng = Random(seed)
    syntax = rng.choice(("json", "json", "csv", "edn", "jsonl"))
    further = ["returns", "operations", "operations", "porcupine"] * (syntax in ("json", "csv"))
    text = text_of(_records(rng, rng.choice([*["events"] * 4, "completions", *further])), syntax)
    (path := folder / "history").write_text(text, errors="replace")
    options, errors = rng.choice(_OPTIONS).split(), io.StringIO()
    with redirect_stdout(io.TextIOWrapper(io.BytesIO(), "utf-8")), redirect_stderr(errors):
        try:
            code = main(["check", str(path), *options])
        except Exception:
            code = -1
            traceback.print_exc()
    if code == ExitCode.INTERRUPTED:
        raise KeyboardInterrupt
    if code in range(5) and errors.getvalue().count("\n") == (code == 2):
        return None
    return f"seed {seed} {options}, exit code {code}:\n{text!a}\n{errors.getvalue()}"


if __name__ == "__main__":
    count, start, *_ = *map(int, sys.argv[1:]), 0
    with tempfile.TemporaryDirectory() as name:
        found = [*filter(None, (problem(start + it, Path(name)) for it in range(count)))]
    print(*found, f"{len(found)} wrong of {count}", sep="\n")
    sys.exit(bool(found))

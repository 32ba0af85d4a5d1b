"""Reads random or recorded files in tiny pieces as columns, and at once as Python objects.

    python -m tests.oracles.fuzz_reader --count 100000 [--seed 1]
    python -m tests.oracles.fuzz_reader --folder FOLDER

Both must give the same operations, warnings and errors, and the same verdict with the same words.
It prints the first file with a difference.
"""

from __future__ import annotations

import argparse
import json
import random
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from harness.columns import selections
from harness.core.errors import HarnessError
from harness.histories import source
from harness.histories.formats import read_history
from harness.runs.judge.history import judge_history
from harness.runs.judge.run_checks import Choices


@dataclass(frozen=True)
class Raw:
    """A value as it is written in EDN and in JSON."""

    edn: str
    json: str


def keyword(name):
    return Raw(f":{name}", f'"{name}"')


NUMBERS = [0, 1, 2, 3]
POOLS = [
    *[NUMBERS] * 4,
    ["a", "b", "", "c d"],
    ["1", "2", "12a", "-3.5"],
    [1, "1", 2, "2", None],
    [True, False, 0, 1],
    [-1, 2**31 - 1, 2**31, 2**63 - 1, 1.5, Raw("2.0", "2e0")],
    ["é", 'a"b', "x\\y\n", "ok", "timeout", "(nil)", "not found", "b'a'"],
    [[1, 2], [None, 1], [1, None], [], [1], [1, 2, 3], [1, "2", 3, 4], 1],
    [[[1, 2]], [[1]], [[1, 2], [3, 4]], [[None, 1], 2], [[1], [2], 3, 4], [[1, "r", 2]], []],
    [[1, 2, 3, 4], [1, 2, 3, 4, 5], [-1, 2**62, 0, 7], [*range(20)], [*range(19), 5], [2], 1],
    [Raw(f"#{{{it}}}", f"[{it}]") for it in ("", "7", "10, 9", "9, 10", "3,-1,20", "5, 4, 30, 2")],
    ["0b7e", "9f1c", "OK", "a\\", "]}", '{"a": 1', "7 8", ";", None],
    [keyword("a"), keyword("b1"), ":a", 0.5, -0.25, 12345678.123456789, 10**18],
]
ODD = [
    *(2**64, 1e300, "e\u0301", "\u00e9", [True, 1], [[1, 2], 3], [["r", 1, None]], "1\u0663"),
    *(Raw("{:value 1}", '{"value": 1}'), Raw("#{10 9 100}", "[]"), Raw("#{:a 1}", "NaN")),
    *(Raw("007", "-0"), Raw("1N", "1E2"), Raw("\\a", '"\\u0061"'), Raw("(1 2)", "[1 ,2]")),
    *(Raw('#{"b" "a"}', '["b", "a"]'), Raw('#"a"', "[1 2 3 4]"), Raw("{1 2 3 4}", "-0.0")),
    *(Raw('#inst "2020"', '"\\/"'), Raw("1/2", "0.10"), Raw("sym", '":a"'), Raw("##Inf", "1.")),
]
ERRORS = [
    *(None, None, keyword("timeout"), keyword("mismatch"), keyword("not-found"), "no leader"),
    *([keyword("mismatch"), 1], Raw("{:type :timeout}", '{"code": 404}'), 404),
    *(
        Raw(it, json.dumps(it))
        for it in ("after 5 ms", "after 6 ms", 'no "t" 0.10', "in [1 2 3 4]")
    ),
]
FUNCTIONS = [
    *[("read", "write", "cas")] * 4,
    *(("read", "write"), ("get", "put", "delete"), ("get", "put", "append"), ("get", "set")),
    *(("read", "add"), ("read", "incr", "decr"), ("enqueue", "dequeue", "drain")),
    *(("acquire", "release"), ("lock", "unlock"), ("Read", "WRITE", "update")),
]
READS = ("read", "get", "Read", "dequeue", "drain")
FIELDS = ["latency", "version", "position", "ttl", "client", "id", "result", "of", "exception"]
FIELDS += ["t", "observed", "current", "status", "token", "table"]
CLOCKS = [(0, 1), (0, 1000), (1_700_000_000_000, 1), (1_700_000_000, 0.25), (-5, 0.001)]


def random_events(rng):
    """The events of a short history. Most choices hold for the whole history."""

    def chance(usual):
        return rng.choice([0, 0, 0, usual])

    pool, functions = rng.choice(POOLS), rng.choice(FUNCTIONS)
    keys = rng.choice([[0, 1, 2], ["x", "y"], [1, "1", True], [Raw("1N", "1.0"), 2]])
    keyed = rng.choice(["", "", "field", "pair", "pair"])
    names = rng.choice([*[[0, 1, 2]] * 6, ["a", "b", ":a"], [0, "b", 10**6], ["0", "1", "2"]])
    now, tick = rng.choice(CLOCKS)
    steps = rng.choice([[1, 2], [1, 2], [0, 0, 1], [1, 1, 1, -1]])
    timed, indexed, nodes = rng.random() < 0.7, rng.random() < 0.5, rng.random() < 0.3
    odd, sloppy, nemesis, wrong = chance(0.03), chance(0.04), chance(0.1), chance(0.2)
    extra, renames, fills = rng.choice([*[None] * 30, *FIELDS]), rng.random() < 0.7, chance(1)
    flat = keyed == "pair" and rng.random() < 0.2
    events: list[Any] = []
    pending: dict[Any, Any] = {}
    held: dict[Any, Any] = {}

    def value():
        return rng.choice(ODD if rng.random() < odd else pool)

    def add(event):
        nonlocal now
        now += tick * rng.choice(steps)
        event |= {"time": now} if timed else {}
        event |= {"index": len(events)} if indexed else {}
        event |= {"node": rng.choice(["n1", "n2"])} if nodes else {}
        event |= {extra: value()} if extra and rng.random() < 0.8 else {}
        if rng.random() < sloppy:
            name = rng.choice([*event])
            event = {**event, name: value()} if rng.random() < 0.5 else event
            event.pop(rng.choice([*event]) if rng.random() < 0.5 else None, None)
        events.append(event)

    def of_client(process, kind, f, key, content):
        if f == "cas" and flat and kind == "invoke" and isinstance(content, list):
            return {"process": process, "type": kind, "f": keyword(f), "value": [key, *content]}
        content = [key, content] if keyed == "pair" and rng.random() >= sloppy else content
        event = {"process": process, "type": keyword(kind), "f": keyword(f), "value": content}
        return event | ({"key": key} if keyed == "field" else {})

    for _ in range(rng.choice([3, 20, 60, 150])):
        place = rng.randrange(len(names))
        process = names[place]
        if rng.random() < nemesis:
            what = {"f": keyword("start"), "value": rng.choice([None, *ODD])}
            add({"process": keyword("nemesis"), "type": keyword("info"), **what})
        elif process not in pending:
            f, key = rng.choice(functions), rng.choice(keys) if keyed else None
            given = [value(), value()] if f in ("cas", "update") else value()
            given = None if f in (*READS, "acquire", "release") and not fills else given
            pending[process] = f, key, given
            add(of_client(process, "invoke", f, key, given))
        else:
            f, key, answer = pending.pop(process)
            kind = rng.choice(["ok"] * 6 + ["fail", "info"])
            if f == "cas" and held.get(key) != answer[0] and kind == "ok":
                kind = "fail"
            if kind == "ok":
                held[key] = held.get(key) if f in READS else answer[1] if f == "cas" else answer
                answer = held[key] if f in READS else answer
            event = of_client(process, kind, f, key, value() if rng.random() < wrong else answer)
            if kind != "ok" and (error := rng.choice(ERRORS)) is not None:
                event["error" if rng.random() < 0.8 else "value"] = error
            add(event)
            if kind == "info" and renames and isinstance(process, int):
                names = [it + 3 if it == process else it for it in names]
    return events


def random_transactions(rng):
    """The events of a short history of transactions. A few of them are unusual."""
    keys = rng.choice([[0, 1, 2], ["x", "y"], [keyword("x"), keyword("y"), -1], [1, "1", True]])
    change, spell = rng.choice(["append", "append", "w"]), rng.choice([int, int, int, str])
    odd, timed = rng.choice([0, 0, 0.02]), rng.random() < 0.7
    skew = rng.choice([0, 0, 2])
    events, pending, held = [], {}, {}

    def answer(f, place, value):
        if f == "r":
            return held.get(place, rng.choice([None, []]) if change == "append" else None)
        held[place] = [*held.get(place, []), value] if f == "append" else value
        return value

    def written(f, place, value):
        step = [keyword(f), keys[place], value]
        if rng.random() < odd:
            step[rng.randrange(3)] = rng.choice([*ODD, *NUMBERS])
        return step

    for now in range(rng.choice([4, 20, 80])):
        process = rng.randrange(3)
        if steps := pending.pop(process, None):
            kind = rng.choice(["ok"] * 6 + ["fail", "info"])
            if kind == "ok":
                steps = [(f, place, answer(f, place, value)) for f, place, value in steps]
        else:
            functions = rng.choices(["r", change], k=rng.randint(1, 5))
            kind, steps = "invoke", pending.setdefault(process, [])
            for at, f in enumerate(functions):
                steps.append(
                    (f, rng.randrange(len(keys)), None if f == "r" else spell(5 * now + at))
                )
        value = [written(*it) for it in steps if rng.random() >= odd]
        event = {"process": process, "type": keyword(kind), "f": keyword("txn"), "value": value}
        events.append(event | ({"time": now + skew * process} if timed else {}))
    return events


def as_edn(value):
    match value:
        case Raw():
            return value.edn
        case None:
            return "nil"
        case list():
            return f"[{' '.join(map(as_edn, value))}]"
        case dict():
            return "{" + ", ".join(f":{name} {as_edn(it)}" for name, it in value.items()) + "}"
    return json.dumps(value, ensure_ascii=False)


def as_json(value):
    match value:
        case Raw():
            return value.json
        case list():
            return f"[{', '.join(map(as_json, value))}]"
        case dict():
            return "{" + ", ".join(f'"{name}": {as_json(it)}' for name, it in value.items()) + "}"
    return json.dumps(value, ensure_ascii=False)


def random_file(rng, events=None):
    """The content of a file in one of the formats. Some files are damaged."""
    events = events or rng.choice([*[random_events] * 4, random_transactions])(rng)
    match rng.choice(["edn", "edn", "json", "json", "jsonl", "log"]):
        case "edn":
            tag = rng.choice(["", "", "#jepsen.history.Op"])
            left, between, right = rng.choice(
                [("", "\n", "\n"), ("", "\n", ""), ("[", "\n ", "]\n"), ("; x\n(", " ", ")")]
            )
            text = left + between.join(tag + as_edn(it) for it in events) + right
        case "json":
            left, between, right = rng.choice(
                [("", "\n", "\n"), ("[\n", ",\r\n", "\n]"), ("[", ", ", "]")]
            )
            text = left + between.join(map(as_json, events)) + right
            text = text.replace(", ", rng.choice([", ", ", ", ",", ",\n  "]))
        case "jsonl":
            header = {"format": "quorum-harness-history", "origin_monotonic_ns": rng.randrange(2)}
            text = "".join(f"{as_json(it)}\n" for it in [header, *events])
        case _:
            head, blank = rng.choice(["", "INFO  jepsen.util - "]), rng.choice(["\t", "  "])
            names = ("process", "type", "f", "value", "error")
            rows = ([as_edn(it[name]) for name in names if name in it] for it in events)
            text = "".join(f"{head}{blank.join(row)}\n" for row in rows)
    raw = text.encode()
    at = rng.randrange(len(raw))
    damage = rng.choice([b"", *(bytes([it]) for it in b' \n\r,:;"\\#[]{}(0-.e\xff\x00')])
    changes = [raw[:at], raw[:at] + damage + raw[at + rng.randrange(2) :], b"\xef\xbb\xbf" + raw]
    changes.append(changes[rng.randrange(1, 3)].replace(b"\n", rng.choice([b"\r", b"\r\n"])))
    return rng.choice([*changes, changes[1], *[raw] * 12])


def _read(read):
    """A recorded history, and what has to be equal. `repr` distinguishes true from 1."""
    try:
        recorded = read()
    except HarnessError as error:
        return None, str(error)
    history = recorded.history
    rest = replace(history, operations=()), [it.id for it in recorded.assumptions]
    return recorded, (recorded.format, recorded.header, repr([*history.operations]), rest)


def _verdict(path, recorded):
    try:
        record = judge_history(path, recorded, Choices()).record
    except HarnessError as error:
        return str(error)
    return record.ending, record.history.warnings, record.history.outcomes()


def compare(path, *, verdicts=True, piece=64):
    """Whether a file is a history. Raises AssertionError if the two ways differ."""
    whole, wanted = _read(lambda: read_history(path))
    verdict = verdicts and whole and _verdict(path, whole)
    with (
        patch.object(selections, "SHORT", 0),
        patch.multiple(source, _PIECE=piece, _HEAD=max(piece, 600)),
    ):
        pieces, found = _read(lambda: read_history(path, whole.format if whole else "auto"))
        if whole is None:  # With several errors, either may be found first.
            assert pieces is None, wanted
            return False
        assert found == wanted, f"{found}\n{wanted}"
        # A new history, because its Python objects would hide mistakes of the columns.
        found = verdicts and _verdict(path, read_history(path, whole.format))
    assert found == verdict, f"{found}\n{verdict}"
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--folder", type=Path, help="compare the files in it instead")
    parser.add_argument("--no-verdicts", action="store_true", help="only compare what is read")
    options = parser.parse_args()

    def files(folder):
        if options.folder:
            yield from sorted(it for it in options.folder.rglob("*") if it.is_file())
            return
        for number in range(options.count):
            path = Path(folder) / "history"
            path.write_bytes(random_file(random.Random(f"{options.seed} {number}")))
            yield path

    are_histories = []
    with tempfile.TemporaryDirectory() as folder:
        for path in files(folder):
            try:
                are_histories.append(compare(path, verdicts=not options.no_verdicts))
            except AssertionError as error:
                print(path, path.read_bytes()[:30_000].decode(errors="replace"), error, sep="\n")
                return 1
    print(f"No difference in {len(are_histories):,} files. {sum(are_histories):,} are histories.")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Tests that correct stores pass, whatever their versions mean, and that wrong versions are found.

A simulated store returns versions in the ways of different systems, and a recorder writes them in
the ways of different tools.
"""

from __future__ import annotations

import json
import random
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from hypothesis import assume, example, given
from hypothesis import strategies as st

from harness.checker.checks.versions import VersionCheck
from harness.core.operations import History, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending
from harness.core.verdict import CheckResult, Verdict
from harness.histories.meanings import Meanings
from harness.runs.judge.history import judge_history
from harness.runs.judge.run_checks import Choices
from tests.support.recorded import read_text
from tests.unit.runs.home_made import options_in

Event = dict[str, Any]


@dataclass(frozen=True)
class Style:
    """How a store counts versions, and how a client records them."""

    counts: str = "key"
    """What a version is: a number of the ``key``, a number of the whole ``store``, a ``hash`` of
    the value, or a number that changes only with a new ``value``."""
    reads: str = "own"
    """Whether reads return the version of the value, or that of the whole ``store``."""
    answers: str = "new"
    """The version in the answer to a write: none, the ``new`` one, that of the ``call``, the one
    ``before`` the write, or that of the whole ``store``."""
    called: str = "expected"
    """The version in the call of a write: the ``expected`` one, the ``new`` one, or none."""
    place: str = "field"
    """Where versions are: in a ``field``, or beside the value in a ``pair`` or a ``map``."""
    deletes: bool = False
    values: int = 1000
    """The number of different values."""


# With the counts "value", reads return the version of the value, as in Consul.
STYLES = st.builds(
    Style,
    counts=st.sampled_from(["key", "store", "hash", "value"]),
    reads=st.sampled_from(["own", "own", "store"]),
    answers=st.sampled_from(["none", "new", "call", "before", "store"]),
    called=st.sampled_from(["expected", "new", "none"]),
    place=st.sampled_from(["field", "pair", "map"]),
    deletes=st.booleans(),
    values=st.sampled_from([1000, 3]),
).filter(lambda style: style.counts != "value" or style.reads == "own")


@dataclass
class Store:
    """A correct store, in which each operation takes effect at once."""

    style: Style
    held: dict[str, tuple[Any, Any]] = field(default_factory=dict)
    revision: int = 0

    def version(self, key: str) -> Any:
        return self.held.get(key, (None, 0))[1]

    def put(self, key: str, value: Any) -> None:
        before, version = self.held.get(key, (None, 0))
        self.revision += 1
        match self.style.counts:
            case "key":
                version += 1
            case "store":
                version = self.revision
            case "hash":
                version = f"e{value}"
            case _:
                version += before != value
        self.held[key] = (value, version)


def run(style: Style, seed: int, steps: int = 120) -> list[Event]:
    """The events of a random run with three clients and two keys."""
    rng = random.Random(seed)
    store, events = Store(style), []
    known: dict[tuple[int, str], Any] = {}
    calls: dict[int, Event] = {}
    answers: dict[int, Event] = {}
    written = 0
    for _ in range(steps):
        process = rng.randrange(3)
        if process in answers:
            events.append(answers.pop(process))
        elif process in calls:
            call = calls.pop(process)
            answers[process] = serve(store, call, known)
        else:
            key = rng.choice("xy")
            event = {"process": process, "type": "invoke", "key": key, "f": "get"}
            if style.deletes and rng.random() < 0.1:
                event["f"] = "delete"
            elif rng.random() < 0.6:
                written += 1
                value = written if style.values == 1000 else rng.randrange(style.values)
                event |= {"f": "put", "value": f"v{value}"}
                if style.called == "expected" and rng.random() < 0.8:
                    event["expected"] = known.get((process, key), 0)
            calls[process] = event
            events.append(event)
    return [recorded(event, style) for event in events]


def serve(store: Store, call: Event, known: dict[tuple[int, str], Any]) -> Event:
    """Executes a call and returns the event of its completion."""
    key, style = call["key"], store.style
    answer = {name: call[name] for name in ("process", "f", "key")} | {"type": "ok"}
    before = store.version(key)
    if call["f"] == "delete":
        store.held.pop(key, None)
        store.revision += 1
    elif call["f"] == "get":
        value, known[call["process"], key] = store.held.get(key, (None, 0))
        answer |= {"value": value, "version": before if style.reads == "own" else store.revision}
    elif call.get("expected", before) != before:
        answer |= {"type": "fail", "error": "version"}
    else:
        store.put(key, call["value"])
        new = store.version(key)
        versions = {"new": new, "call": call.get("expected"), "before": before}
        answer["version"] = (versions | {"store": store.revision}).get(style.answers)
        if style.called == "new":
            call["expected"] = new  # The client completes the recorded call later.
    return answer


def recorded(event: Event, style: Style) -> Event:
    """Moves the version to its place in the event."""
    event = dict(event)
    version = event.pop("expected", None) if event["type"] == "invoke" else event.get("version")
    event.pop("version", None)
    value = event.get("value")
    if event["f"] == "delete" or event["type"] == "fail":
        return event
    if style.place == "pair":
        return event | {"value": [version, value]}
    if style.place == "field":
        return event | {"version": version}
    if event["type"] == "invoke" and version is None:
        return event
    return event | {"value": {"value": value, "version": version}}


def read(events: list[Event]) -> History:
    return read_text("\n".join(map(json.dumps, events)), "h.json", "json").history


def judged(history: History) -> CheckResult:
    return VersionCheck().check(Evidence(history), Limits())


@given(STYLES, st.integers(0, 10_000))
@example(Style("key", "store", "new", "expected", "pair", deletes=True, values=3), 1817)
@example(Style("key", "store", "store", "expected", "pair", deletes=True), 2666)
@example(Style("key", "store", "store", "expected", "map", deletes=True, values=3), 2730)
def test_a_correct_store_passes_at_the_latest_with_the_advised_option(
    style: Style, seed: int
) -> None:
    text = "\n".join(map(json.dumps, run(style, seed)))

    def ending(meanings: Meanings) -> Ending:
        recorded = read_text(text, "h.json", "json", **meanings.given)
        return judge_history(Path("h.json"), recorded, Choices("kv:initial=any")).record.ending

    found = ending(Meanings())
    if found.outcome is RunOutcome.UNDECIDED:
        (_, advised), _ = options_in({"sentence": found.sentence})
        found = ending(Meanings.parse([advised]))
    assert found.outcome is RunOutcome.PASSED, found.sentence


COMMON = st.builds(
    Style,
    counts=st.sampled_from(["key", "store"]),
    answers=st.sampled_from(["none", "new", "call"]),
    place=st.sampled_from(["field", "pair", "map"]),
)


@given(COMMON, st.integers(0, 10_000))
def test_a_wrong_version_is_found(style: Style, seed: int) -> None:
    """Replaces the version in the answer to a read by that of another value."""
    history = read(run(style, seed))
    reads = [it for it in history.operations if it.call.f == "get" and it.result is not None]
    pairs = [
        (one, two)
        for one in reads
        for two in reads
        if one.call.key == two.call.key and one.result != two.result
    ]
    assume(pairs)
    one, two = random.Random(seed).choice(pairs)
    versions = {**history.versions, one.index: history.versions[two.index]}
    assert judged(replace(history, versions=versions)).verdict is Verdict.INVALID


@given(COMMON, st.integers(0, 10_000))
def test_a_write_on_an_old_version_is_found(style: Style, seed: int) -> None:
    """Turns a refused write into a successful one."""
    events = run(style, seed)
    history = read(events)
    expected = {
        (it.call.key, history.versions[it.index].expected)
        for it in history.operations
        if it.outcome is Outcome.OK and it.index in history.versions and it.call.f == "put"
    }
    refused = [
        it
        for it in history.operations
        if it.outcome is Outcome.FAIL
        and (it.call.key, history.versions[it.index].expected) in expected
    ]
    assume(refused)
    wrong = random.Random(seed).choice(refused)
    operations = [
        replace(it, outcome=Outcome.OK) if it is wrong else it for it in history.operations
    ]
    result = judged(replace(history, operations=operations))
    assert "one version replaced twice" in {it.kind for it in result.anomalies}

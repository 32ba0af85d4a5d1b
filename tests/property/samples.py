"""Random histories of a correct register, in the formats of other tools."""

from __future__ import annotations

import random

from harness.core.operations import MISMATCH, Call, Complete, Completion, Event, Invoke, Outcome
from harness.core.values import Value
from tests.support.edn_writer import write


def register_events(rng: random.Random, length: int, keys: tuple[Value, ...]) -> list[Event]:
    """Returns random events of four clients that use linearizable registers."""
    state: dict[Value, Value] = {}
    events: list[Event] = []
    busy: dict[int, Invoke] = {}
    process_of = {thread: thread for thread in range(4)}
    clock = 0
    while len(events) < length:
        clock += rng.randint(1, 1000)
        thread = rng.randrange(4)
        if thread not in busy:
            f = rng.choice(("read", "write", "cas"))
            value: Value = None
            if f == "write":
                value = rng.randrange(5)
            elif f == "cas":
                value = (rng.randrange(5), rng.randrange(5))
            call = Call(f, rng.choice(keys), value)
            node = f"n{thread + 1}"
            busy[thread] = Invoke(len(events), process_of[thread], node, clock, call)
            events.append(busy[thread])
            continue
        invoke = busy.pop(thread)
        completion = _answer(rng, state, invoke.call)
        events.append(Complete(len(events), invoke.index, clock, completion))
        if completion.outcome is Outcome.INFO:
            process_of[thread] += 4
    return events


def _answer(rng: random.Random, state: dict[Value, Value], call: Call) -> Completion:
    """Runs a call on the registers. Some calls fail, and some have an unknown outcome."""
    held = state.get(call.key)
    fate = rng.random()
    if fate < 0.05:
        return Completion(Outcome.FAIL, error="no-leader")
    changes = call.f == "write" or (isinstance(call.value, tuple) and call.value[0] == held)
    if changes and (fate > 0.1 or rng.random() < 0.5):
        state[call.key] = call.value[1] if isinstance(call.value, tuple) else call.value
    if fate < 0.1:
        return Completion(Outcome.INFO, error="timed-out")
    if call.f == "cas" and not changes:
        return Completion(Outcome.FAIL, error=MISMATCH)
    return Completion(Outcome.OK, held if call.f == "read" else None)


def jepsen_log(events: list[Event], rng: random.Random) -> str:
    """Formats events like Jepsen's log, separated by tabs or blanks.

    If a call ended with an error, the line has the error in place of the value.
    """
    lines: list[str] = []
    calls: dict[int, Invoke] = {}
    blank = rng.choice(("\t", " "))
    for event in events:
        match event:
            case Invoke(index, process, _, _, call):
                calls[index] = event
                words = (process, ":invoke", f":{call.f}", write(call.value))
            case Complete(_, of, _, completion):
                call = calls[of].call
                value = write(completion.value if call.f == "read" else call.value)
                if completion.outcome is Outcome.INFO or completion.error == "no-leader":
                    value = ":timed-out"
                words = (calls[of].process, f":{completion.outcome.value}", f":{call.f}", value)
        lines.append("INFO  jepsen.util - " + blank.join(str(word) for word in words))
    return "\n".join(lines) + "\n"


def history_txt(events: list[Event]) -> str:
    """Formats events like Jepsen's history.txt, separated by tabs, with errors after the values."""
    lines: list[str] = []
    calls: dict[int, Invoke] = {}
    for event in events:
        if isinstance(event, Invoke):
            calls[event.index] = event
            words = [event.process, ":invoke", f":{event.call.f}", write(event.call.value)]
        else:
            process, call, end = calls[event.of].process, calls[event.of].call, event.completion
            value = write(end.value if call.f == "read" else call.value)
            error = [f":{end.error}"] if end.error else []
            words = [process, f":{end.outcome.value}", f":{call.f}", value, *error]
        lines.append("\t".join(map(str, words)) + "\n")
    return "".join(lines)


def plain_json(events: list[Event]) -> list[dict[str, object]]:
    """Formats events as a simple script would.

    Each event has all fields, and times are in seconds.
    """
    found: list[dict[str, object]] = []
    calls: dict[int, Invoke] = {}
    for event in events:
        if isinstance(event, Invoke):
            calls[event.index] = event
        invoke = event if isinstance(event, Invoke) else calls[event.of]
        end = None if isinstance(event, Invoke) else event.completion
        found.append(
            {
                "process": invoke.process,
                "type": "invoke" if end is None else end.outcome.value,
                "f": invoke.call.f,
                "key": invoke.call.key,
                "value": end.value if end and invoke.call.f == "read" else invoke.call.value,
                "error": end.error if end else None,
                "time": event.at_ns / 1e9,
            }
        )
    return found


def key_value_log(events: list[Event]) -> str:
    """Formats events like one of Porcupine's key-value logs.

    Each write becomes an append of a text. All completed calls count as successful.
    Compare-and-sets are left out.
    """
    lines: list[str] = []
    calls: dict[int, Invoke] = {}
    texts: dict[str, str] = {}
    for event in events:
        match event:
            case Invoke(index, _, _, _, call) if call.f != "cas":
                calls[index] = event
                kind, invoke = ":invoke", event
            case Complete(_, of) if of in calls:
                kind, invoke = ":ok", calls[of]
            case _:
                continue
        call = invoke.call
        f = "get" if call.f == "read" else "append"
        key = str(call.key)
        token = None if f == "get" else f"x {invoke.index} y"
        if kind == ":ok" and token is not None:
            texts[key] = texts.get(key, "") + token
        value = texts.get(key, "") if f == "get" and kind == ":ok" else token
        lines.append(
            f"{{:process {invoke.process}, :type {kind}, :f :{f}, "
            f":key {write(key)}, :value {write(value)}}}"
        )
    return "\n".join(lines) + "\n"

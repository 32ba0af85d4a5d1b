"""Writes the same history in the dialects of different tools."""

from __future__ import annotations

from dataclasses import dataclass

from hypothesis import strategies as st

from harness.core.operations import Complete, Event, Invoke, Outcome
from harness.core.values import Value
from tests.support.edn_writer import write


@dataclass(frozen=True)
class Dialect:
    """The way in which a tool writes events. All combinations of the fields are possible."""

    keyed: bool
    answers: str
    """How results are wrapped: not at all, with a version, or in a map."""
    written: str
    """What the completion of a write contains as its value."""
    mismatch: str
    process: str
    brackets: tuple[str, str]
    event: str
    joined: bool
    """Whether the events are grouped by process, as if each process had written its own file."""


DIALECTS = st.builds(
    Dialect,
    keyed=st.booleans(),
    answers=st.sampled_from(["%s", "[%s]", "{:value %s, :version 7}"]),
    written=st.sampled_from(["same", '"OK"', "nil", "true"]),
    mismatch=st.sampled_from([":mismatch", '"value mismatch"', '[:did-not-match "x"]']),
    process=st.sampled_from(["%d", ":client-%d", '"client %d"']),
    brackets=st.sampled_from([("[", "]"), ("(", ")"), ("", ""), ("; from a run\n[", "\n;\n]")]),
    event=st.sampled_from(
        [
            "{:type %s, :f %s, :value %s, :process %s, :time %d, :index %d%s}",
            "#jepsen.etcd_client.Op{:type %s :f %s :value %s :process %s :time %d :index %d%s}",
            "{:type %s :f %s :value %s #_#{} :process %s :time %d :extra {:a #{1}} :index %d%s}",
        ]
    ),
    joined=st.booleans(),
)


def write_events(events: list[Event], dialect: Dialect) -> str:
    """A history of registers in a dialect."""
    calls: dict[int, Invoke] = {}
    lines: list[tuple[int, str]] = []

    def value(call: Invoke, held: Value, *, answered: bool) -> str:
        text = write(held)
        if dialect.answers == "[%s]":
            text = f"[{len(lines) if answered else 'nil'} {text}]"
        elif answered and call.call.f == "read" and held is not None:
            text = dialect.answers % text
        return f"[{write(call.call.key)} {text}]" if dialect.keyed else text

    for event in events:
        error = ""
        match event:
            case Invoke(index, process, _, at, call):
                invoke = calls[index] = event
                kind, text = ":invoke", value(invoke, call.value, answered=False)
            case Complete(index, of, at, completion):
                invoke = calls[of]
                process, call = invoke.process, invoke.call
                kind = f":{completion.outcome.value}"
                held = completion.value if call.f == "read" else call.value
                text = value(invoke, held, answered=completion.outcome is Outcome.OK)
                if call.f == "write" and dialect.written != "same":
                    text = dialect.written
                if completion.error:
                    reason = dialect.mismatch if completion.error == "mismatch" else ":no-leader"
                    error = f" :error {reason}"
        name = dialect.process % process
        row = (kind, f":{call.f}", text, name, at, index, error)
        lines.append((process, dialect.event % row))
    if dialect.joined:
        lines.sort(key=lambda line: line[0])
    opening, closing = dialect.brackets
    return opening + "\n".join(line for _, line in lines) + closing

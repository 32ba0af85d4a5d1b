"""The steps of a walk as plain text, each with its most telling facts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from harness.analysis.operation_context import end_of
from harness.core.operations import Operation, Outcome
from harness.core.run import RunRecord
from harness.core.values import show
from harness.reports.copies import through
from harness.reports.model import Report, build
from harness.reports.node_states import NodeStates
from harness.reports.step_facts import most_telling
from harness.reports.words import clean, shorten, without_middle

MOST_FACTS = 3
LONGEST_CALL = 60

_ENDS = {Outcome.OK: "was acknowledged", Outcome.FAIL: "was refused", Outcome.INFO: "got no answer"}


class ToldStep(NamedTuple):
    """A step in printable lines without secrets. HTML and Markdown must still escape them.

    Attributes:
        facts: in order of time, the calls of the proof and what the nodes did.
        states: the nodes at the end of the step, such as ``n1 leader (term 3), n2 cut off``.
        is_in_proof: whether a call of the proof has ended in the step, or a node lost its write.
    """

    number: int
    began_ns: int
    sentence: str
    facts: tuple[str, ...]
    states: str
    is_in_proof: bool


def told_steps(run: RunRecord | Report, most: int = MOST_FACTS) -> list[ToldStep]:
    """All steps of a run's walks. Only a run with a violation has facts.

    Besides the calls of the proof, a step has at most ``most`` facts.
    """
    report = build(run)
    if not (story := report.story):
        return []
    of_proof = defaultdict[int | None, list[tuple[int, str]]](list)
    for at_ns, words in proof_events(report):
        of_proof[story.place_at(at_ns)].append((at_ns, words))
    states = NodeStates(report.record)
    nodes = story.nodes
    steps = []
    for place, scene in enumerate(story.scenes):
        facts = most_telling(report.facts.get(place, ()), most)
        timed = [(fact.at_ns, str(fact)) for fact in facts]
        timed = sorted(timed + of_proof[place], key=lambda pair: pair[0])
        cells = (f"{node} {states.after(scene, node)}" for node in nodes)
        steps.append(
            ToldStep(
                number=scene.step,
                began_ns=scene.began_ns,
                sentence=shorten(scene.words),
                facts=tuple(words for _, words in timed),
                states=clean(", ".join(cells)),
                is_in_proof=bool(of_proof[place]),
            )
        )
    return steps


def proof_events(report: Report) -> list[tuple[int, str]]:
    """When each call of the proof ended, and each node lost its write, in printable words."""
    return sorted((at_ns, clean(words)) for at_ns, words in _proof(report))


def _proof(report: Report) -> Iterator[tuple[int, str]]:
    for actor in report.drawn_actors:
        mark = "✕ " if actor.culprit else ""
        yield end_of(actor.operation), mark + _call_words(actor.operation, actor.words)
    if write := report.followed:
        name = without_middle(write.counted.operation.words(), LONGEST_CALL)
        for at_ns, copy in write.losses:
            yield at_ns, f"{copy.node} lost its copy of “{name}”{through(copy)}"


def _call_words(call: Operation, words: str) -> str:
    key = "" if call.call.key is None else f" on {shorten(show(call.call.key), LONGEST_CALL)}"
    node = f" at {call.node}" if call.node else ""
    is_answer = call.outcome is Outcome.OK and "→" in words
    end = "was answered" if is_answer else _ENDS[call.outcome]
    is_refused = call.outcome is Outcome.FAIL and call.error
    error = f", with “{shorten(call.error or '', LONGEST_CALL)}”" if is_refused else ""
    return f"“{words.removesuffix(' failed')}”{key} {end}{node}{error}"

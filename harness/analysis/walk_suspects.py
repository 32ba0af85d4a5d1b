"""Guesses which steps of a walk have led to a violation. Only a repetition can prove it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.analysis.operation_context import culprit_of, named_by
from harness.core.operations import OR_PEER
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.core.walks import AWAY, Scene


def scenes_before(record: RunRecord, anomaly: Anomaly, story: Sequence[Scene]) -> Sequence[Scene]:
    """The scenes that began before a violation showed.

    The proof may use a final read, although the live check has seen the violation long before.
    """
    shown_ns = record.duration_ns if anomaly.at_ns is None else anomaly.at_ns
    if record.noticed and record.noticed.stopped:
        shown_ns = min(shown_ns, record.noticed.returned_ns)
    return [scene for scene in story if scene.began_ns <= shown_ns]


def likely_starts(record: RunRecord, anomaly: Anomaly, scenes: Sequence[Scene]) -> list[int]:
    """The places in ``scenes`` at which the way to a violation may begin, the most likely first.

    These are the last leave of the node that shows the violation, and the last moments at which no
    node was away: before this leave, before the last step, and before the first call of the proof.
    """
    if not scenes:
        return []
    leaves = [*_last_leaves(scenes, _showing_nodes(record, anomaly))]
    first_call_ns = min((call.start for call in named_by(record, anomaly)), default=0)
    under_way = [place for place, scene in enumerate(scenes) if scene.began_ns <= first_call_ns]
    last_step = len(scenes) - 1
    moments = (*leaves, last_step, *under_way[-1:])
    complete = [_complete_before(scenes, place) for place in moments]
    return [*dict.fromkeys((*leaves, *complete))]


def _showing_nodes(record: RunRecord, anomaly: Anomaly) -> Sequence[str]:
    if (culprit := culprit_of(record, anomaly)) and culprit.node:
        return [culprit.node.removesuffix(OR_PEER)]
    return anomaly.nodes or [moment.node for moment in anomaly.moments[-1:]]


def _last_leaves(scenes: Sequence[Scene], nodes: Sequence[str]) -> Iterator[int]:
    """Yields for each node the place of the scene with which its last absence began."""
    for node in nodes:
        away = {place for place, scene in enumerate(scenes) if scene.roles.get(node) == AWAY}
        if away:
            yield max(place for place in away if place - 1 not in away)


def _complete_before(scenes: Sequence[Scene], place: int) -> int:
    """The last step up to ``place`` before which no node was away."""
    while place > 0 and AWAY in scenes[place - 1].roles.values():
        place -= 1
    return place

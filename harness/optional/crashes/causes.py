"""Says how a case has failed, and guesses a cause where no repair has helped."""

from __future__ import annotations

from itertools import pairwise

from harness.agent.disk.points import pattern_of
from harness.checker.causes.assertions import failed_assertion
from harness.core.capabilities.crash_states import CUT_WRITE, KILL, NAMES, UNSYNCED
from harness.core.findings import Severity, kind_of
from harness.core.points import CATCH_UPS
from harness.core.results.causes import NEVER_SYNCS, PERHAPS
from harness.core.results.crash_findings import Diagnosis
from harness.core.verdict import LIVENESS, CheckResult, Verdict, gravity
from harness.optional.crashes.timeline import BESIDE, END, Timeline

UNFINISHED = "a fault before the first write"


def file_words(path: str) -> str:
    """A path or a pattern for a sentence."""
    path = path.encode(errors="replace").decode()
    return {"": "several files", "*": "a numbered file", ".": "the data folder"}.get(path, path)


def folder_words(path: str) -> str:
    """Returns the path or pattern of a folder as words for a sentence."""
    return file_words(path) if path in ("", ".") else f"the folder {file_words(path)}"


def is_violation(timeline: Timeline) -> bool:
    """Returns whether a life has failed with a violation, or with what may become one.

    An uncertain result about the data counts too, until a patient life has waited for that data.
    """
    if not timeline.failure:
        return False
    result = timeline.failure.result
    may_lack_data = not timeline.failure.is_certain and result.checker != LIVENESS
    return result.verdict is Verdict.INVALID or may_lack_data


def has_wrong_data(life: Timeline) -> bool:
    """Whether a life has failed because of its answers, and not for a lack of them."""
    result = life.failure.result if life.failure else None
    return bool(result and result.verdict is Verdict.INVALID and result.checker != LIVENESS)


def has_severity(life: Timeline, *severities: Severity) -> bool:
    """Whether a life has failed with an anomaly of one of these severities."""
    anomalies = life.failure.result.anomalies if life.failure else ()
    return any(kind_of(anomaly.kind).severity in severities for anomaly in anomalies)


def is_of_new_node(last: Timeline) -> bool:
    """Whether a server does not serve after a crash, but no data was at stake."""
    assert last.failure
    return bool(last.parent) and last.failure.result.checker == LIVENESS and not last.acknowledged()


def phase_of(timeline: Timeline, position: int) -> str:
    """What a server was doing. The kinds of catch-ups share most of their code."""
    activity = timeline.activity(position)
    return "a catch-up" if activity in CATCH_UPS else activity or "the load"


def severity(failure: CheckResult | None) -> tuple[bool, int]:
    """The sort key of a failure. Wrong data comes before a server that does not serve."""
    if failure is None:
        return True, 0
    gravest = min((gravity(anomaly.kind) for anomaly in failure.anomalies), default=0)
    return failure.checker == LIVENESS, gravest


def symptom(failure: CheckResult) -> str:
    """How a failure shows, without its numbers."""
    if asserted := _asserted(failure):
        return asserted
    return pattern_of(failure.reason) if failure.checker == LIVENESS else failure.checker


def _asserted(failure: CheckResult) -> str:
    """The cause that all runs give to a failed assertion. Empty for other failures."""
    for anomaly in failure.anomalies:
        if cause := failed_assertion(anomaly):
            return cause.id
    return ""


def signature(last: Timeline) -> object:
    """Returns a key that is equal for failures with the same symptom and the same faults.

    Equal crashes between equal operations have the same cause, so only one is examined.
    """
    assert last.failure
    faults: list[object] = []
    for before, after in pairwise(last.lineage()):
        life = after.life
        if life.is_plain:
            continue
        loss = life.state.kind, life.state.file
        neighbours = before.neighbours(before.position_of(life.state))
        error = life.error and (life.error.name, life.error.how, life.steps[life.error.step])
        faults.append((loss, neighbours, error))
    return symptom(last.failure.result), is_of_new_node(last), *faults


def guess(cause: str) -> Diagnosis:
    """A finding whose cause was not tested. Its title differs from those of tested ones."""
    title = cause if cause in (NEVER_SYNCS, UNFINISHED) else PERHAPS + cause
    return Diagnosis(title, f"guess: {cause}", f"{cause[:1].upper()}{cause[1:]}.", is_tested=False)


def cause_of(last: Timeline, *, syncs: bool) -> str:
    """Names what the mildest failing case needs. ``syncs`` is whether the load had any sync."""
    assert last.failure
    if asserted := _asserted(last.failure.result):
        return asserted
    lives = last.lineage()[1:]
    if not syncs and any(timeline.life.loses_power for timeline in lives):
        return NEVER_SYNCS
    if is_of_new_node(last):
        return UNFINISHED
    for timeline in lives:
        if error := timeline.life.error:
            verb, _, pattern = error.name.partition(" ")
            return f"a failed {verb} of {pattern}"
    for timeline in reversed(lives):  # An earlier loss may only have prepared the last one.
        _, kind, pattern, _ = timeline.life.state
        again = "" if timeline is last else ", and a second crash"
        place = folder_words(pattern) if kind == NAMES else file_words(pattern)
        if kind in (UNSYNCED, NAMES):
            return f"a missing sync of {place}"
        if kind in (CUT_WRITE, "tail"):
            return f"an incomplete write to {place}{again}"
        if kind != KILL:
            return f"a gap in the unsynced data of {place}{again}"
    for timeline in lives:
        is_cut_off = timeline.life.state.position != END and not timeline.is_orderly
        if (before := timeline.parent) and is_cut_off:
            position = before.position_of(timeline.life.state)
            # The state lacks mapped pages that were written back later. A real kill keeps them.
            lacks_pages = any(change.is_mapped for change in before.files[position:])
            crash = "a kill or power loss" if lacks_pages else "a kill"
            again = "" if timeline is last else ", and a second crash"
            return f"{crash} during {phase_of(before, position)}{again}"
    anomalies = last.failure.result.anomalies
    harm = str(kind_of(anomalies[0].kind)) if anomalies else "a violation"
    return f"{harm} {_occasion(last)}"


def _occasion(last: Timeline) -> str:
    """Returns the words for what came before a failure that no crash state or error explains."""
    if last.life.is_tour and last.faults:
        return "while nodes left and returned"
    if last.parent:
        return "after a restart"
    actions = [step.removeprefix(BESIDE) for _, step in last.steps if step.endswith("()")]
    return f"after {actions[-1]}" if actions else "without a fault"

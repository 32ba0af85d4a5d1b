"""A short run as a list of steps: its calls and faults in order of time."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from harness.core.faults import PART_OF, FaultRecord
from harness.core.operations import History, Operation, Outcome
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.values import show
from harness.core.verdict import ExitCode, Verdict
from harness.core.walks import Scene, story_of
from harness.privacy.public import public_record
from harness.reports.isolation import isolation_of
from harness.reports.words import (
    clean,
    columns,
    counted,
    fault_words,
    folder_command,
    instant,
    main_sentence,
    path_words,
    shorten,
)

MOST_CALLS = 12
"""If more calls affect the keys of a violation, a story shows only those that prove it."""

MOST_CALLS_WITHOUT_PROOF = 100
"""If a run has more calls, and no call proves a violation, a story shows only the faults."""


class _Step(NamedTuple):
    """A row of the list. At equal times, a fault or a step of a walk comes before a call."""

    at_ns: int
    cells: tuple[str, str, str]
    is_call: bool = False
    is_marked: bool = False


def lines(record: RunRecord, *, only_marked: bool = False) -> tuple[str, ...]:
    """A line with the options, a line for each step, and a line for each violation.

    Violations and their operations are marked with a cross. ``only_marked`` leaves out the rest,
    except the steps of a walk.
    """
    record = public_record(record)
    wrong = {n for result in record.results for it in result.anomalies for n in it.operations}
    # A rule is evaluated many times, and only the last one matters.
    calls = [
        made
        for made in record.history.operations
        if made.index in wrong or not made.call.function.eventual
    ]
    steps = [
        _Step(call.start, _operation(call, wrong), is_call=True, is_marked=call.index in wrong)
        for call in calls
    ]
    scenes = story_of(record.faults)
    steps += [_Step(scene.began_ns, _scene(scene), is_marked=True) for scene in scenes]
    steps += [_Step(_began(fault), _fault(fault)) for fault in _outside_stories(record)]
    steps.sort(key=lambda step: (step.at_ns, step.is_call))
    rows = [
        (f"{number}", *step.cells)
        for number, step in enumerate(steps, 1)
        if step.is_marked or not only_marked
    ]
    options = [] if record.plan is None or only_marked else [_options(record.plan)]
    found = [
        f"✕ {item.checker}: {clean(main_sentence(item))}"
        for item in record.results
        if item.verdict is Verdict.INVALID
    ]
    isolation = None if only_marked else isolation_of(record)
    if isolation and isolation.proofs:
        found += [f"  {line}" for line in isolation.proofs[0].lines[1:]]
    return (*options, *columns(rows, right=2), *found)


def story(record: RunRecord, *, kept: bool) -> tuple[str, ...]:
    """Like :func:`lines`, but without the calls that are not needed to understand a violation.

    If the run's folder is ``kept``, the story ends with its report and the command that repeats it.
    """
    shown = _relevant(record)
    found = [*lines(replace(record, history=History(shown)))]
    if hidden := len(record.history.operations) - len(shown):
        found.append(f"Not shown: {counted(hidden, 'other call')}.")
    if record.ending.exit_code not in (ExitCode.VALID, ExitCode.VIOLATION):
        found.append(clean(record.ending.sentence))
    if kept:
        found.append(f"report  {clean(path_words(record.folder / 'report.html'))}")
        found.append(f"again   {folder_command('replay', record.folder)}")
    return tuple(found)


def faults(record: RunRecord, *, with_steps: bool = True) -> list[str]:
    """A line for each fault that began, and for each step of a walk."""
    began = (fault for fault in _outside_stories(record) if fault.began_ns is not None)
    rows = [(_began(fault), _fault(fault)) for fault in began]
    if with_steps:
        rows += [(scene.began_ns, _scene(scene)) for scene in story_of(record.faults)]
    return columns([cells for _, cells in sorted(rows, key=lambda row: row[0])], right=1)


def _outside_stories(record: RunRecord) -> list[FaultRecord]:
    """The faults that no step of a walk describes."""
    told = {walk.id for walk in record.faults if story_of([walk])}
    return [fault for fault in record.ordinary_faults if fault.resolved.get(PART_OF) not in told]


def proof_of(record: RunRecord) -> tuple[int, ...]:
    """The indices of the operations that prove the first violation that names any."""
    found = (it.operations for result in record.results for it in result.anomalies)
    return next(filter(None, found), ())


def _relevant(record: RunRecord) -> list[Operation]:
    """The operations that prove the first violation, and the others that affect their keys.

    The others are left out if there are too many.
    """
    operations = record.history.operations
    proof = proof_of(record)
    if not proof:
        return [*operations] if len(operations) <= MOST_CALLS_WITHOUT_PROOF else []
    keys = {it.call.key for it in operations if it.index in proof}
    answers = {(it.call, it.result) for it in operations if it.index in proof}

    def affects_proof(operation: Operation) -> bool:
        if operation.call.key not in keys or operation.outcome is Outcome.FAIL:
            return False
        repeats_answer = operation.final and (operation.call, operation.result) in answers
        return not repeats_answer

    shown = [call for call in operations if call.index in proof or affects_proof(call)]
    return shown if len(shown) <= MOST_CALLS else [call for call in shown if call.index in proof]


def _options(plan: Plan) -> str:
    spec = plan.spec
    bugs = f" with the seeded bug {', '.join(spec.bugs)}" if spec.bugs else ""
    choices = f" with {', '.join(spec.options)}" if spec.options else ""
    words = f"{spec.target}{choices}{bugs}: {counted(len(plan.nodes), 'node')}, "
    return clean(f"{words}{counted(len(plan.clients), 'client')}, seed {spec.seed}, {plan.runtime}")


def _operation(item: Operation, wrong: set[int]) -> tuple[str, str, str]:
    client = f"{item.client} at {item.node}" if item.node else item.client
    key = "" if item.call.key is None else f" on {show(item.call.key)}"
    cross = "  ✕" if item.index in wrong else ""
    return instant(item.start), clean(client), shorten(f"{item.words()}{key}{_end(item)}") + cross


def _end(item: Operation) -> str:
    took = "" if item.end is None else f" after {show_ms(item.end - item.start)}"
    match item.outcome:
        case Outcome.OK:
            return f", ok{took}"
        case Outcome.FAIL:
            # An application refuses a call with its result.
            word = "failed" if item.call.function.method else "refused"
            return f", {word}{took} ({item.error or 'no reason'})"
        case Outcome.INFO:
            return f", unknown ({item.error or 'no answer'})"


def _fault(fault: FaultRecord) -> tuple[str, str, str]:
    end = "" if fault.ended_ns is None else f", until {instant(fault.ended_ns)}"
    words = shorten(fault_words(fault))
    return instant(_began(fault)), f"fault {clean(fault.id)}", f"{words}{end}"


def _scene(scene: Scene) -> tuple[str, str, str]:
    return instant(scene.began_ns), f"step {scene.step}", shorten(scene.words)


def _began(fault: FaultRecord) -> int:
    return fault.asked_ns if fault.began_ns is None else fault.began_ns

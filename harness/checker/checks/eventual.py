"""Eventual consistency: after the last write, all replicas agree and nothing is lost.

Earlier reads may be arbitrarily old. If two nodes accept different writes of a register, either one
may win, because neither node had to know the other write.

The harness gives the replicas 10 s to agree before the final reads, and repeats these reads while
replicas differ. In a recorded history, ``harness check`` expects them to agree 10 s after a key's
last write, or 5 s after the last fault if that is later.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf

from harness.analysis.replicas import SETTLED_NS, Copy, copies, difference_words, differences
from harness.checker.anomalies import writes
from harness.checker.anomalies.losses import as_final
from harness.checker.anomalies.progress import is_catching_up, only_lack_data, unless_catching_up
from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.checks.counters import CounterCheck
from harness.checker.checks.sets import SetCheck
from harness.checker.models.registry import parse_model
from harness.columns.selections import by_key, samples
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.isolation import describe_level
from harness.core.operations import OR_PEER, PLAIN_READS, Operation, Outcome
from harness.core.protocols import Checker, Evidence, Limits
from harness.core.units import show_ms
from harness.core.values import Value, show
from harness.core.verdict import EVENTUAL, Anomaly, CheckResult


class EventualCheck:
    """Finds replicas that still differ, lost data, and values that were never written."""

    name = EVENTUAL
    description = describe_level(EVENTUAL)

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check. The verdict is unknown if only reads that came too early show a flaw.

        Raises:
            UsageError: the objects are no registers, sets or counters.
        """
        history = evidence.history
        last = copies(history.operations)
        healed = [it.ended_ns or history.until_ns() for it in evidence.faults]
        since = max(healed) + SETTLED_NS // 2 if healed else 0
        settled = {
            key: [it for it in some if it.age_ns >= SETTLED_NS and it.read.start >= since]
            for key, some in last.items()
            if history.timed
        }
        found = [*_flaws(evidence, settled, limits), *_invented(evidence)]
        end_together = evidence.origin != "file" and any(
            it.final for it in samples(history.operations)
        )
        if not end_together and only_lack_data(found):
            # Only the final reads of a run are a common end. Otherwise each key is judged alone.
            keys = by_key(history.operations)
            settled = {key: some for key, some in settled.items() if not is_catching_up(keys[key])}
            found = [*_flaws(evidence, settled, limits), *_invented(evidence)]
        nodes = evidence.nodes or {it.node or it.who for it in history.operations}
        compared = sum(len(it) >= min(2, len(nodes)) for it in last.values())
        doubt = None if compared else "no key was read at two replicas after its last write"
        if not found and (early := next(_flaws(evidence, last, limits), None)):
            doubt = (
                f"{early.sentence} The replicas may still catch up. Wait {show_ms(SETTLED_NS)} "
                "after all writes and faults, and then read each key from every node"
            )
        scope = f"the last reads of {counted(compared, 'key')}"
        result = result_of(self.name, found, scope, doubt, {"keys": compared})
        return unless_catching_up(result, history) if end_together else result


def _flaws(
    evidence: Evidence, keys: Mapping[Value, list[Copy]], limits: Limits
) -> Iterator[Anomaly]:
    """What is wrong if the replicas keep these copies for ever."""
    history = evidence.history
    if differing := differences(keys):
        sentence = difference_words(differing, timed=history.timed)
        yield anomaly(findings.DIVERGED, sentence, [it.read for it in differing[0]])
    agreed = {key: some for key, some in keys.items() if len({it.value for it in some}) == 1}
    are_registers = _are_registers(evidence)
    kept: list[Operation] = []
    for key, some in by_key(history.operations).items():
        if key in agreed:
            changes = [it for it in some if it.call.f not in PLAIN_READS]
            kept += _binding(changes, some, agreed[key][0].value) if are_registers else changes
            kept += (as_final(it.read) for it in agreed[key])
    kept.sort(key=lambda it: (it.start, it.index))
    if are_registers:
        yield from result_of("", (), "", None, {}, writes.losses(writes.endings(kept))).anomalies
        return
    ending = replace(evidence, history=replace(history, operations=kept))
    # These checks are linear. If they gave up, a loss would look like a pass.
    yield from (
        _of_additions(evidence).check(ending, replace(limits, time_s=inf, until=inf)).anomalies
    )


def _are_registers(evidence: Evidence) -> bool:
    return evidence.history.called().keys() <= writes.FUNCTIONS


def _of_additions(evidence: Evidence) -> Checker:
    called = evidence.history.called().keys()
    if other := called - {"read", "add", "increment"}:
        raise UsageError(
            f"--promise {EVENTUAL} is for registers, sets and counters, but this history calls "
            f"{min(other)!r}."
        )
    answers = (it.result for it in evidence.history.operations if it.call.f == "read")
    counts = "increment" in called or any(isinstance(it, int) for it in answers)
    return CounterCheck() if counts else SetCheck()


def _binding(
    changes: Sequence[Operation], operations: Sequence[Operation], final: Value
) -> list[Operation]:
    """The writes of the ``final`` value of a register, and those that must have replaced it.

    A write must replace a value only if its node had accepted or returned this value before.
    """
    sources = [
        it for it in changes if it.outcome is not Outcome.FAIL and writes.written_value(it) == final
    ]
    if not sources:
        return [*changes]
    known: dict[str | None, int] = {}
    reads = (it for it in operations if it.call.f in PLAIN_READS and it.result == final)
    # If the value has several sources, a read does not show which one the node knew.
    for it in (*sources, *(reads if len(sources) == 1 and final is not None else ())):
        if it.outcome is Outcome.OK and it.end is not None and OR_PEER not in (it.node or ""):
            known[it.node] = min(it.end, known.get(it.node, it.end))
    if len({it.node for it in sources}) > 1:
        return sources
    return [it for it in changes if it in sources or it.start > known.get(it.node, inf)]


def _invented(evidence: Evidence) -> Iterator[Anomaly]:
    """The first read of each register that returned a value which no write can have written."""
    if not _are_registers(evidence):
        return
    model = parse_model(evidence.model or "register")
    for key, some in by_key(evidence.history.operations).items():
        begun: dict[object, int] = {None: 0, model.init: 0}
        for it in some:
            if it.call.f in writes.WRITES and it.outcome is not Outcome.FAIL:
                begun.setdefault(writes.written_value(it), it.start)
        reads = writes.answered_reads(some)
        wrong = [it for it in reads if begun.get(writes.read_value(it), inf) > (it.end or 0)]
        if wrong and model.initial_states is not None and wrong[0].result not in begun:
            wrong = [it for it in wrong if it.result != wrong[0].result]
        for it in wrong[:1]:
            words = f"{it.who.capitalize()} read {show(it.result)}{in_key(key)}"
            yield anomaly(findings.READ_UNWRITTEN, f"{words}, which had not been written.", [it])

"""Decides whether a run tested enough, so that an inconclusive run does not look like success.

A run without a violation proves nothing if no fault took effect, or if no operation succeeded
during the faults.

Unless every fault stops a majority of the nodes, a run needs enough answers during its faults:

- At least 2 % of the calls made during faults must succeed.
- At least 30 of these calls must return a result. If there were fewer than 300 calls, a tenth of
  them is enough, but never fewer than ten. ``--min-ok-during`` replaces this rule with the user's
  minimum for each fault.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import permutations, zip_longest

from harness.analysis.keys import final_reads, unread
from harness.analysis.lasting_delays import delay_doubt
from harness.analysis.reachability import cut_links
from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.results import counted
from harness.columns.selections import between, called_in_each, called_within, of_form
from harness.core.aims import EACH, takes_turns
from harness.core.capabilities.power import data_advice
from harness.core.cluster.services import Service, data_services, service_names
from harness.core.faults import AIM, PART_OF, SPARES_DATA, Effect, FaultRecord
from harness.core.history.steps import only_reads
from harness.core.nemeses.names import parse_fault
from harness.core.operations import History, Operation, Outcome, is_answer
from harness.core.plan import RunSpec
from harness.core.results.outcome import MORE_TIME
from harness.core.run import Adequacy, RunRecord
from harness.core.transactions import TXN
from harness.core.units import FOREVER
from harness.runs.judge import transaction_adequacy
from harness.runs.judge.load_gaps import unanswered_kinds

MAX_INEFFECTIVE_SHARE = 0.1
"""If a larger share of the faults has no effect, the run is inconclusive.

A few faults without effect are normal. For example, a fault that targets the leader has no effect
while there is no leader.
"""

MAX_OPTIONAL_SHARE = 0.25
"""The same for faults that ``all`` has chosen without knowing the system. Reports name them."""

MIN_OF_ALL, SHORT_LOAD_S = 3, 20
"""With fewer faults, ``all`` is inconclusive. A load of at most this length needs one less."""

MIN_OK_SHARE = 0.02
"""If a smaller share of the operations succeeds during faults, the run is inconclusive."""

MIN_OK_DURING = 10
"""With fewer answers during all faults together, the run is inconclusive."""

FEW_OK, FEW_OK_SHARE = 30, 0.1
"""Fewer answers during faults suffice only if they are this share of the calls."""

MIN_WRITES = 10
"""With fewer successful writes the run is inconclusive."""

_WORDS = ("ok", "failed", "unknown")


def adequacy(record: RunRecord) -> Adequacy:
    """Checks that faults took effect, and that operations succeeded during and after them.

    The figures in the result are numbers of operations and faults.

    Figures:
        operations: all operations.
        ok, failed, unknown: the operations with each outcome.
        faults, proven: all faults, and those that took effect.
        during_faults: operations that began during a fault that took effect.
        ok_during: operations that began and succeeded during a fault that took effect. If there is
            no such fault, the others count.
        answered_during: the same, with those that failed because of the state of their object.
        ok_after: operations that began after the last fault and succeeded.
        final_keys: keys with acknowledged changes that were to be read at the end.
        unread_keys: those of them that no node returned.
        F1.ok, F1.failed, F1.unknown: operations that began during fault F1, by their outcome.
    """
    figures = _figures(record)
    if record.plan and record.plan.searches_crashes:
        return Adequacy((), figures)  # The search says itself whether it has tried enough.
    if record.noticed is not None and record.noticed.stopped:
        # The live check ended the run because of a violation, so enough was tested.
        return Adequacy((), figures)
    reasons = (
        *_about_history(record, figures),
        *_about_faults(record, figures),
        *_about_services(record),
    )
    return Adequacy(reasons, figures)


def _about_history(record: RunRecord, figures: dict[str, int]) -> Iterator[str]:
    """Yields the reasons why the operations prove too little, whatever the faults were."""
    spec = record.plan.spec if record.plan else RunSpec()
    doubt = delay_doubt(record.plan) if record.plan else ""
    cause = f", and {doubt}" if doubt else ""
    if not figures["ok"]:
        yield nothing_succeeded(figures["operations"]) + cause
    elif unwritten := _too_few_writes(record):
        yield unwritten + cause
    elif unseen := transaction_adequacy.doubt(record):
        yield unseen
    elif figures["ok"] < spec.min_operations:
        yield f"{few(figures['ok'])} succeeded, fewer than {spec.min_operations:,}"
    yield from unanswered_kinds(record)
    if figures["unread_keys"]:  # If the cluster had recovered, ``liveness`` has a doubt about them.
        yield Adequacy(figures=figures).unread


def _about_faults(record: RunRecord, figures: dict[str, int]) -> Iterator[str]:
    """Yields the reasons why the faults, or the answers during and after them, prove too little."""
    spec = record.plan.spec if record.plan else RunSpec()
    faults = _faults_that_count(record, spec)
    yield from _missing_faults(record, spec, faults)
    yield from _about_each_fault(record, spec, faults, figures)
    if record.faults and figures["ok"]:
        yield from _too_few_answers(record, spec, faults, figures)


def _faults_that_count(record: RunRecord, spec: RunSpec) -> list[FaultRecord]:
    # The end of the load often stops a fault. That counts only if its nemesis had no other.
    excused = {fault.kind for fault in record.faults if not fault.is_too_late} | {*spec.optional}
    faults = [fault for fault in record.faults if not (fault.is_too_late and fault.kind in excused)]
    # The proof of a fault with parts says whether enough of them took effect.
    return [fault for fault in faults if PART_OF not in fault.resolved or not fault.undone]


def _missing_faults(
    record: RunRecord, spec: RunSpec, faults: Sequence[FaultRecord]
) -> Iterator[str]:
    """Yields a reason if ``all`` had too few faults, and for each named nemesis that had none."""
    if spec.optional and not faults:
        yield "no fault was injected, because the load was too short"
    elif spec.optional and record.plan and record.plan.follows and record.plan.adapts:
        fewest = MIN_OF_ALL if spec.time_limit_s > SHORT_LOAD_S else MIN_OF_ALL - 1
        if len(faults) < fewest:
            yield (
                f"--nemesis all had time for only {counted(len(faults), 'fault')}, fewer than "
                f"{fewest}. {MORE_TIME}"
            )
    asked = [name for name in spec.nemeses if name not in spec.optional] if record.plan else []
    seen = {(fault.kind, aim) for fault in faults for aim in ("", EACH, fault.resolved.get(AIM))}
    for name in asked:
        family, _, aim, _ = parse_fault(name)
        # A shrunk plan may have lost all faults of an aim.
        if (family, aim if record.plan and record.plan.follows else "") not in seen:
            steps = record.plan.schedule if record.plan else ()
            is_unfit = any(step.fault.only_if for step in steps if step.fault.kind == family)
            why = (
                "no service has traffic, files or clients for it"
                if is_unfit
                else "the load was too short"
            )
            yield f"no {name} fault was injected, because {why}"


def _about_each_fault(
    record: RunRecord, spec: RunSpec, faults: Sequence[FaultRecord], figures: dict[str, int]
) -> Iterator[str]:
    """Yields a reason for each fault that went wrong, or during which too few calls succeeded.

    A small share of the faults may go wrong, if all of these were undone.
    """
    doubts = {
        fault.id: [] if _is_overshadowed(fault, record.faults) else [*_fault_reasons(fault)]
        for fault in faults
    }
    for fault in faults:
        if fault.only_killed and doubts[fault.id]:
            doubts[fault.id][0] += f". {data_advice(is_compose=bool(spec.compose))}"
    failed = [fault for fault in faults if doubts[fault.id]]
    are_optional = all(fault.kind in spec.optional for fault in failed)
    allowed_share = MAX_OPTIONAL_SHARE if are_optional else MAX_INEFFECTIVE_SHARE
    are_few = len(failed) <= allowed_share * len(faults)
    are_harmless = are_few and all(fault.undone for fault in failed)
    untested = _untested(record, faults)
    for fault in faults:
        if not are_harmless or fault.kind in untested:
            yield from doubts[fault.id]
        ok = figures.get(f"{fault.id}.ok", 0)
        if fault.began_ns is not None and ok < spec.min_ok_during:
            yield (
                f"{few(ok)} succeeded during {fault.id} {fault.kind} ({fault.words}), fewer than "
                f"{spec.min_ok_during:,}"
            )


def _too_few_answers(
    record: RunRecord, spec: RunSpec, faults: Sequence[FaultRecord], figures: dict[str, int]
) -> Iterator[str]:
    """Yields a reason if too few operations succeeded during all faults, or after the last one."""
    nodes = record.plan.nodes if record.plan else ()
    during = figures["during_faults"]
    ok = figures["ok_during"]
    # Without a majority many systems cannot serve. Such a fault tests which data the servers have
    # afterwards.
    if not all(_may_stop_all(fault, spec.services or [Service("", nodes)]) for fault in faults):
        # A script or a shrunk plan has only the calls that a violation needs.
        is_usual = (record.plan is None or record.plan.follows) and not spec.min_ok_during
        needed = max(MIN_OK_DURING, min(FEW_OK, FEW_OK_SHARE * during)) if is_usual else 1
        if not ok:
            yield "no operation succeeded while a fault was in force"
        elif figures["answered_during"] < needed or ok < MIN_OK_SHARE * during:
            some = few(ok) if ok == during else f"{ok:,} of {during:,} operations"
            yield f"only {some} succeeded while a fault was in force"
    if figures["ok_after"] < spec.min_ok_after:
        few_words = few(figures["ok_after"])
        least = f", fewer than {spec.min_ok_after:,}" if spec.min_ok_after > 1 else ""
        yield f"{few_words} succeeded after the last fault{least}"


def _about_services(record: RunRecord) -> Iterator[str]:
    """Faults at other services say little about a store, such as those at its coordinators.

    If clients call a service without data, the programs in front of the data are under test, too.
    So the user may aim all faults at them.
    """
    effective = [fault for fault in record.faults if fault.took_effect.holds]
    if not (record.plan and record.plan.follows and effective):
        return
    if not all(fault.resolved.get(SPARES_DATA) for fault in effective):
        return
    spec = record.plan.spec
    holders = data_services(spec.services)
    is_store = any(holder.serves_clients and holder.name not in spec.trusted for holder in holders)
    if is_store or takes_turns(spec):
        names = ", ".join(service.name for service in holders)
        lacks_folder = spec.compose and not holders[0].has_folder
        yield (
            f"no fault reached a service that holds data ({names}). Add a fault such as "
            f"kill@{holders[0].name}{'. Faults of its disk need --data' if lacks_folder else ''}"
        )


def _untested(record: RunRecord, faults: Sequence[FaultRecord]) -> set[str]:
    """The nemeses that the user has named, and of which no fault began.

    The plan of a simulated run does not show whether the user has named a nemesis.
    """
    if record.plan is None or record.plan.simulated:
        return set()
    begun = {it.kind for it in faults if it.began_ns is not None}
    return {it.kind for it in faults} - begun - {*record.plan.spec.optional}


def _too_few_writes(record: RunRecord) -> str:
    """A message that the history proves little, because too few writes succeeded.

    Empty if there were enough. A script has only the calls that a violation needs, so one write is
    enough for it.
    """
    writes = of_form(record.history.operations, lambda it: it.call.function.changes)
    if TXN in record.history.called():
        writes = of_form(writes, lambda it: not only_reads(it.call))
    succeeded, _, _ = History(writes).outcomes()
    if not writes:
        return "nothing was written, only read"
    if not succeeded:
        ((error, count),) = Counter(it.error for it in writes).most_common(1)
        return f"no write succeeded ({count:,} × {error})"
    least = 1 if record.plan and record.plan.script else MIN_WRITES
    words = f"only {counted(succeeded, 'write')} succeeded, fewer than {least}"
    return words if succeeded < least else ""


def _may_stop_all(fault: FaultRecord, services: Sequence[Service]) -> bool:
    """Whether a fault took away a service, or a node or link for which no failover is known."""
    service_of = service_names(services)
    for service in services:
        can_fail_over = service.serves_clients or fault.voters(()) == service.nodes
        majority = len(service.nodes) // 2 + 1
        if _stops(fault, service.nodes, majority if can_fail_over else 1):
            return True
    # A link between two services has no known failover.
    return any(
        service_of.get(source, "") != service_of.get(destination, "")
        for source, destination in cut_links([fault])
    )


def _stops(fault: FaultRecord, nodes: Sequence[str], number: int) -> bool:
    """Whether a fault silenced at least this number of servers, or separated all of them."""
    separated = len(nodes) > 1 and cut_links([fault]).issuperset(permutations(nodes, 2))
    bad_disks = fault.nodes_with(Effect.DISK_FAILING, Effect.DISK_DAMAGED)
    exited = {*bad_disks} & {*fault.nodes_with(Effect.RESTARTED)}
    silent = _silenced(fault).union(fault.nodes_with(Effect.ANSWERS_LOST), exited)
    if len(nodes) == 1:  # A rolling restart leaves no other server.
        silent = silent.union(fault.nodes_with(Effect.DOWN))
    return separated or len(silent.intersection(nodes)) >= number


def _silenced(fault: FaultRecord) -> frozenset[str]:
    """The nodes that a fault kept from sending or writing."""
    stops, lasting = fault.spans(Effect.DOWN, Effect.PAUSED), fault.lasting()
    returned = {node for it in stops if it not in lasting for node in it.nodes}
    return (fault.kept_stopped - returned).union(fault.nodes_with(Effect.INTERRUPTED))


def _is_overshadowed(fault: FaultRecord, faults: Sequence[FaultRecord]) -> bool:
    """Whether a fault had no effect while another one kept servers from sending or writing.

    This is no reason to doubt the run, if another fault of the same nemesis took effect. The
    parts of a fault never excuse it.
    """
    if fault.took_effect.holds or fault.began_ns is None or not fault.healed.holds:
        return False
    others = (other for other in faults if other.resolved.get(PART_OF) != fault.id)
    effective = [other for other in others if other.took_effect.holds]
    if not any(other.kind == fault.kind for other in effective):
        return False
    for other in filter(_silenced, effective):
        if other.in_force(fault.began_ns) or fault.in_force(other.began_ns or 0):
            return True
    return False


def nothing_compared(operations: Sequence[Operation]) -> str:
    """A message that the history proves little, because it has only writes or only reads.

    Empty if it has both.
    """
    if all(it.call.function.blind for it in operations if it.outcome is Outcome.OK):
        return "nothing was read, only written"
    if all(it.call.function.reads for it in operations):
        return "nothing was written, only read"
    return ""


def nothing_succeeded(operations: int) -> str:
    """A message that no operation in the history is known to have succeeded."""
    if not operations:
        return "it has no operations"
    if operations == 1:
        return "its only operation was not acknowledged"
    return f"none of {operations:,} operations was acknowledged"


def few(number: int) -> str:
    """The number of operations in words: ``no operation``, ``3 operations``."""
    return counted(number, "operation") if number else "no operation"


def _fault_reasons(fault: FaultRecord) -> Iterator[str]:
    """Yields the reasons why a fault makes the run inconclusive.

    If the fault was meant for the leader, ``fault.resolved["leader"]`` is the leader's name, or
    None if there was no leader.
    """
    who = f"{fault.id} {fault.kind}"
    if fault.began_ns is None:
        yield f"{who}: {fault.error or 'was not injected'}"
        return
    if not fault.took_effect.holds:
        effect = "was only a kill" if fault.only_killed else "had no effect"
        yield f"{who} ({fault.words}) {effect}: {fault.took_effect.words}"
    if not fault.healed.holds:
        yield f"{who} ({fault.words}) was not undone: {fault.healed.words}"
    if "leader" in fault.resolved:
        leader = fault.resolved["leader"]
        if leader is None:
            yield f"{who} ({fault.words}) was meant for the leader, but there was none"
        elif fault.hit and leader not in fault.hit:
            yield f"{who} ({fault.words}) was meant for the leader, {leader}, but hit another node"


def _outcomes(operations: Sequence[Operation], prefix: str = "") -> dict[str, int]:
    counts = zip(_WORDS, History(operations).outcomes(), strict=True)
    return {prefix + word: count for word, count in counts}


def _number_within(operations: Sequence[Operation], spans: Sequence[tuple[int, int | None]]) -> int:
    """The number of operations that began and ended within one of the periods."""
    count = latest_end = 0
    ordered = sorted(spans, key=lambda it: it[0])
    # Of the periods that had begun at the call of an operation, only the longest one matters.
    starts = [since for since, _ in ordered]
    calls = called_in_each(operations, zip_longest(starts, starts[1:]))
    for (_, until), called in zip(ordered, calls, strict=True):
        latest_end = max(latest_end, FOREVER if until is None else until)
        count += len(between(called, "end", high=latest_end - 1))
    return count


def _figures(record: RunRecord) -> dict[str, int]:
    """Counts the operations and the faults. :func:`adequacy` describes each figure."""
    operations, faults = record.history.operations, record.faults
    figures = {"operations": len(operations), **_outcomes(operations)}
    figures["faults"] = len(faults)
    figures["proven"] = sum(fault.took_effect.holds for fault in faults)
    # From ``healing_ns`` on, the servers may work again.
    spans = [
        (fault, (fault.began_ns, fault.healing_ns or fault.ended_ns or None))
        for fault in faults
        if fault.began_ns is not None
    ]
    calls = called_in_each(operations, (span for _, span in spans))
    for (fault, _), called in zip(spans, calls, strict=True):
        figures |= _outcomes(called, f"{fault.id}.")
    proven = [span for fault, span in spans if fault.took_effect.holds]
    figures["during_faults"] = len(called_within(operations, proven))
    # A client can find no news without asking a node.
    asked = of_form(operations, lambda op: not (op.call.function.local and op.result == ()))
    ok = successful(asked)
    periods = proven or [span for _, span in spans]
    figures["ok_during"] = _number_within(ok, periods)
    answers = of_form(asked, lambda op: is_answer(op.outcome, op.error))
    figures["answered_during"] = _number_within(answers, periods)
    ends_ns = [fault.ended_ns for fault, _ in spans if fault.ended_ns is not None]
    figures["ok_after"] = len(between(ok, "start", low=max(ends_ns))) if ends_ns else 0
    reads = final_reads(operations)
    figures["final_keys"], figures["unread_keys"] = len(reads), len(unread(reads))
    return figures

"""Reads the folder of a run, whether the run finished or not."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from harness.analysis.lasting_delays import delay_doubt
from harness.core.cluster.machine_clocks import READINGS, REMOTE_TRACE, ClockReading, MachineClock
from harness.core.errors import HarnessError, UsageError
from harness.core.faults import Effect, FaultRecord
from harness.core.operations import History, register
from harness.core.plan import Plan
from harness.core.protocols import Evidence
from harness.core.results.crash_findings import CRASH_FILE, StoredCrash
from harness.core.results.explanation import Explanation
from harness.core.results.finding_files import files_beside
from harness.core.results.outcome import RunOutcome
from harness.core.results.setup import Repeats, Setup
from harness.core.results.stored_formats import STORED
from harness.core.run import Ending, Listed, PhaseSpan, RunRecord
from harness.histories.jsonl import Header
from harness.histories.numbers import with_equal_numbers
from harness.histories.own_format import read_header, read_own
from harness.histories.source import opened
from harness.store.codec import parse
from harness.store.copies import StoredCopies
from harness.store.damage import require_sizes
from harness.store.events import event_of
from harness.store.layout import (
    EVENTS,
    EXPLANATION,
    FAULTS,
    HISTORY,
    LOG,
    META,
    NODES,
    PLAN,
    REPEATS,
    SAMPLES,
    SETUP,
    TRACE,
    VERDICT,
    FaultLine,
    Judgement,
    Meta,
    SampleLine,
)
from harness.store.node_logs import read_logs, read_tails
from harness.store.rehearsal import load_rehearsal
from harness.store.roles import roles_from_samples, roles_from_traces
from harness.store.setup import read_echoes
from harness.store.transcripts import STATEMENTS, load_transcripts
from harness.store.upgrade.effects import with_effects
from harness.store.upgrade.faults import todays_fault_line
from harness.store.upgrade.names import with_todays_kinds
from harness.store.upgrade.plans import todays_plan
from harness.store.upgrade.verdicts import completed, todays_verdict
from harness.store.upgrade.walks import with_todays_steps

HEADER_BYTES = 1 << 20
_POINTS_PER_SKEW = 50
_SHORTEST_STEP_NS = 10_000_000

SILENT_S = 30.0
"""A run without a verdict counts as cut off if it has written nothing for this many seconds."""

T = TypeVar("T")


def is_run_folder(path: Path) -> bool:
    """Whether this is the folder of a run, finished or not."""
    return path.is_dir() and ((path / META).is_file() or (path / PLAN).is_file())


def load_run(folder: Path) -> RunRecord:
    """Reads a stored run.

    If the run ended abruptly, the record has everything that was written. An incomplete last line
    is ignored. Without a verdict, the run counts as interrupted.

    Raises:
        UsageError: this is not the folder of a run.
        FormatError: a file is damaged, or of a newer version.
    """
    meta = load_meta(folder)
    register(meta.functions)  # The checks must know the workload's operations.
    plan = _plan(folder / PLAN)
    header, history = _history(folder)
    faults = load_faults(folder, plan)
    samples = list(_lines(folder / SAMPLES, SampleLine))
    judgement = load_judgement(folder)
    duration_ns = _duration(meta, history, faults, samples)
    nodes = plan.nodes if plan else header.nodes
    judgement = judgement and completed(judgement, nodes)
    origin_ns = meta.origin_monotonic_ns or header.origin_monotonic_ns
    machines = _machine_clocks(folder)
    traces = find_traces(folder)
    roles = roles_from_traces(traces, origin_ns, duration_ns, faults, machines)
    if not roles:
        pairs = ((sample.at_ns, sample.statuses) for sample in samples)
        roles = roles_from_samples(pairs, nodes, duration_ns, faults)
    setup = _read(folder / SETUP, Setup)
    wall_ns = setup.wall_ns if setup else None
    if samples:
        wall_ns = samples[0].true_wall_ns - samples[0].at_ns
    record = RunRecord(
        folder=folder,
        plan=plan and plan.allowed(False),  # Only the user gives this permission.
        started_utc=meta.started_utc,
        history=history,
        faults=faults,
        results=judgement.results if judgement else (),
        ending=judgement.ending if judgement else _unfinished(history),
        duration_ns=duration_ns,
        load_ns=_load_phase(meta, duration_ns),
        roles=roles,
        clocks=_skews(faults, duration_ns) | _clocks(samples, nodes, machines),
        logs=read_tails(folder),
        read_logs=partial(read_logs, folder, origin_ns),
        wall_ns=wall_ns,
        noticed=meta.noticed,
        digest=judgement.digest if judgement else "",
        model=header.model,
        phases=_phases(meta, duration_ns),
        machine_clocks=machines,
        explanation=_read(folder / EXPLANATION, Explanation),
        traces=traces,
        origin_ns=origin_ns,
        settings=meta.settings,
        addresses=meta.addresses,
        setup=setup,
        crash=_read(folder / CRASH_FILE, StoredCrash),
        secrets=tuple(read_echoes(folder, setup)) if setup else (),
        repeats=_read(folder / REPEATS, Repeats) or Repeats(),
        repeats_beside=_repeats_beside(folder),
        transcripts=partial(load_transcripts, folder) if (folder / STATEMENTS).exists() else None,
    )
    return replace(record, read_copies=StoredCopies(record))


def _repeats_beside(folder: Path) -> dict[str, Repeats]:
    stored = (_read(path, Repeats, REPEATS) for path in files_beside(folder, REPEATS))
    return {repeats.finding: repeats for repeats in stored if repeats}


def list_runs(out: Path, most: int | None = None) -> Iterator[Listed]:
    """The runs in a folder, newest first. This is fast, because their histories are not read."""
    # Hidden folders have trials, and runs that are being written.
    found = {path.parent for name in (META, PLAN) for path in out.glob(f"[!.]*/[!.]*/{name}")}
    newest = sorted(found, key=lambda path: (path.name, path.parent.name), reverse=True)
    for folder in newest[:most]:
        if not folder.parent.is_symlink():  # Skip what the link `latest` leads to.
            yield list_run(folder)


def list_run(folder: Path) -> Listed:
    """A short summary of a run. If the run's files are damaged, the summary says how."""
    try:
        judgement = load_judgement(folder) if is_run_folder(folder) else None
        meta = load_meta(folder)
        require_sizes(folder, meta)
        if judgement is None:
            phase = meta.phases[-1].name if meta.phases else "set-up"
            last_written_s = max(path.stat().st_mtime for path in folder.iterdir())
            if time.time() - last_written_s < SILENT_S:
                return Listed(folder, "running", phase)
            return Listed(folder, "unfinished", f"cut off in phase {phase}, before the checks")
    except (HarnessError, OSError) as error:
        return Listed(folder, "damaged", str(error))
    ending = judgement.ending
    return Listed(folder, ending.shown_word, ending.sentence, ending.adequacy.figures)


def load_judgement(folder: Path) -> Judgement | None:
    """The content of verdict.json. None if there is none.

    Raises:
        FormatError: the file is damaged, or of a newer version.
    """
    path = folder / VERDICT
    if (raw := _content(path)) is None:
        return None
    return parse(raw, Judgement, str(path), format=VERDICT, upgrade=todays_verdict)


def load_evidence(folder: Path, record: RunRecord | None = None) -> Evidence:
    """Reads the data of a run that its checks need.

    ``model`` in the result is the model that the history is to be compared with. Pass the
    ``record`` of the run if it is already loaded, so that the history is not read again.

    Raises:
        UsageError: this is not the folder of a run.
        FormatError: a file is damaged, or of a newer version.
    """
    record = record or load_run(folder)
    header, _ = _history(folder, whole=False)
    origin_ns = load_meta(folder).origin_monotonic_ns
    plan = record.plan
    return Evidence(
        history=record.history,
        nodes=plan.nodes if plan else header.nodes,
        model=header.model,
        traces=find_traces(folder),
        origin_ns=header.origin_monotonic_ns if origin_ns is None else origin_ns,
        faults=record.faults,
        election_ms=max(plan.spec.election_timeout_ms if plan else (), default=300),
        delay_doubt=delay_doubt(plan) if plan else "",
        isolation=plan.spec.isolation if plan else "",
        clocks=record.machine_clocks,
        promised_recovery_s=plan.spec.promised_recovery_s if plan else None,
        rehearsal=load_rehearsal(folder),
        plan=plan,
        events=[event_of(line, str(folder / EVENTS)) for line in _lines(folder / EVENTS, dict)],
        logs={node: folder / NODES / node / LOG for node in record.logs},
        copies=record.copies if plan and plan.counts_copies else None,
    )


def load_meta(folder: Path) -> Meta:
    """The content of meta.json, or an empty ``Meta`` if the file is missing.

    Raises:
        UsageError: this is not the folder of a run.
        FormatError: the file is damaged, or of a newer version.
    """
    if not is_run_folder(folder):
        raise UsageError(f"{folder}: not the folder of a run (it has no {PLAN})")
    return _read(folder / META, Meta) or Meta(STORED[META].version, started_utc="")


def load_faults(folder: Path, plan: Plan | None = None) -> tuple[FaultRecord, ...]:
    """The last record of each fault, in the order in which the faults were requested.

    Raises:
        FormatError: the file is damaged, or of a newer version.
    """
    lines = _lines(folder / FAULTS, FaultLine, todays_fault_line)
    records = {line.record.id: line.record for line in lines}
    named = with_todays_kinds(records.values(), plan)
    faults = with_effects(sorted(named, key=lambda record: (record.asked_ns, record.id)))
    return tuple(with_todays_steps(fault, plan) if plan else fault for fault in faults)


def find_traces(folder: Path) -> dict[str, Path]:
    """The nodes' trace files that exist, by node.

    A trace from another machine counts only if there is a reading of the machine's clock.
    """
    homes = folder / NODES
    remote = (
        trace for trace in homes.glob(f"*/{REMOTE_TRACE}") if _has_line(trace.with_name(READINGS))
    )
    return {path.parent.name: path for path in sorted((*homes.glob(f"*/{TRACE}"), *remote))}


def _machine_clocks(folder: Path) -> dict[str, MachineClock]:
    found = filter(_has_line, sorted((folder / NODES).glob(f"*/{READINGS}")))
    return {path.parent.name: MachineClock(_lines(path, ClockReading)) for path in found}


def _has_line(path: Path) -> bool:
    return b"\n" in (_content(path) or b"")


def _content(path: Path, most: int = -1) -> bytes | None:
    """The bytes of a file, or its first ones. None if the run ended before it wrote the file."""
    try:
        with path.open("rb") as file:
            return file.read(most)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UsageError(f"{path}: {error.strerror}") from error


def parse_plan(raw: bytes, where: str) -> Plan:
    """Reads a plan of any release.

    Raises:
        FormatError: it is damaged, or of a newer version.
    """
    return parse(raw, Plan, where, format=PLAN, upgrade=todays_plan)


def _plan(path: Path) -> Plan | None:
    raw = _content(path)
    return None if raw is None else parse_plan(raw, str(path))


def _read(path: Path, kind: type[T], format: str = "") -> T | None:
    raw = _content(path)
    return None if raw is None else parse(raw, kind, str(path), format=format or path.name)


def _lines(path: Path, kind: type[T], upgrade: Callable[[Any], Any] | None = None) -> Iterator[T]:
    """Reads a file that has one object on each line.

    A last line without a newline is ignored, because the harness died while writing it.
    """
    rows = (_content(path) or b"").split(b"\n")
    for number, row in enumerate(rows[:-1], start=1):
        yield parse(row, kind, f"{path}:{number}", format=path.name, upgrade=upgrade)


def _history(folder: Path, *, whole: bool = True) -> tuple[Header, History]:
    """The history with its header. Without ``whole``, only the header is read."""
    path = folder / HISTORY
    raw = _content(path, HEADER_BYTES)
    if not raw:
        # A simulated run writes its history in large blocks, so a killed one may leave it empty.
        return Header(), History((), ("the run ended before any history was written",))
    if not whole:
        return read_header(raw.partition(b"\n")[0], str(path)), History(())
    with opened(path) as source:
        recorded = read_own(source)
    return recorded.header, with_equal_numbers(recorded)


def _unfinished(history: History) -> Ending:
    words = f"The run ended early after {len(history):,} operations, and no check ran"
    return Ending.of(RunOutcome.INTERRUPTED, words)


def _duration(
    meta: Meta, history: History, faults: Sequence[FaultRecord], samples: Sequence[SampleLine]
) -> int:
    """The stored duration, or the time of the last known event if the run was cut off."""
    if meta.duration_ns is not None:
        return meta.duration_ns
    times = [0, history.until_ns()]
    times += [fault.ended_ns or fault.began_ns or fault.asked_ns for fault in faults]
    times += [sample.at_ns for sample in samples]
    return max(times)


def _load_phase(meta: Meta, duration_ns: int) -> tuple[int, int]:
    """The start and the end of the load, in nanoseconds since the start of the load.

    So the first number is always zero. The load ends when the next phase begins.
    """
    after = [phase.at_ns for phase in meta.phases if phase.name in ("recovery", "tear-down")]
    return (0, min(after, default=duration_ns))


def _phases(meta: Meta, duration_ns: int) -> tuple[PhaseSpan, ...]:
    """The phases of a run, each with its start and end.

    Each phase ends where the next begins. The last phase of a run that was cut off ends with the
    last known event.
    """
    ends = [*(phase.at_ns for phase in meta.phases[1:]), duration_ns]
    return tuple(
        PhaseSpan(phase.name, phase.at_ns, max(phase.at_ns, end))
        for phase, end in zip(meta.phases, ends, strict=False)
        if phase.name != "tear-down"
    )


def _clocks(
    samples: Sequence[SampleLine], nodes: Sequence[str], machines: Mapping[str, MachineClock]
) -> dict[str, tuple[tuple[int, int], ...]]:
    """Clock offsets of the nodes, from the samples in which every node answered.

    Other samples are left out. If a node did not answer, the harness waited for it before it read
    its own clock. This delay would look like clock skew of the nodes that answered.

    The offset of a node on another machine is relative to the wall clock of that machine.
    """
    clocks: dict[str, list[tuple[int, int]]] = {}
    for sample in samples:
        if len(sample.statuses) < len(nodes):
            continue
        for status in sample.statuses:
            if status.wall_ns is not None:
                offset = status.wall_ns - sample.true_wall_ns
                if status.node in machines:
                    offset -= machines[status.node].wall_offset_ns
                clocks.setdefault(status.node, []).append((sample.at_ns, offset))
    return {node: tuple(readings) for node, readings in sorted(clocks.items())}


def _skews(faults: Sequence[FaultRecord], last_ns: int) -> dict[str, tuple[tuple[int, int], ...]]:
    """Clock offsets of servers that do not report their time, from the effects of faults.

    Each node has pairs of a time and an offset. The offset is 0 outside its skews.
    """
    points: dict[str, dict[int, int]] = {}
    spans = (span for fault in faults for span in fault.spans(Effect.CLOCK_SKEWED))
    for span in spans:
        if not (skew := span.skew):
            continue
        end_ns = span.end_ns or last_ns
        step_ns = skew.strobe_period_ns or (end_ns - span.start_ns) // _POINTS_PER_SKEW
        step_ns = max(step_ns, _SHORTEST_STEP_NS)
        offsets: dict[int, int] = {}
        for step, at_ns in enumerate(range(span.start_ns, end_ns, step_ns)):
            drift_ns = round((skew.rate - 1) * step * step_ns)
            jump_ns = skew.strobe_ns if step % 2 else 0
            offsets[at_ns] = skew.offset_ns + drift_ns + jump_ns
        for node in span.nodes:
            points.setdefault(node, {0: 0, last_ns: 0}).update(offsets | {end_ns: 0})
    return {node: tuple(sorted(by_time.items())) for node, by_time in sorted(points.items())}

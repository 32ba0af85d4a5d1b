"""Describes the crashes of a timeline: their points, and what the disk kept and lost."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from io import BytesIO
from itertools import pairwise
from pathlib import PurePosixPath

from harness.agent.disk.points import pattern_of
from harness.core.capabilities.crash_states import (
    ASSUMPTIONS,
    CUT_WRITE,
    KILL,
    NAMES,
    FileOperation,
)
from harness.core.faults import FaultRecord
from harness.core.operations import Complete, Event, Invoke
from harness.core.results.crash_findings import Diagnosis, Incident, Line, StoredCrash
from harness.core.verdict import CheckResult
from harness.optional.crashes.causes import folder_words
from harness.optional.crashes.lives import rewind
from harness.optional.crashes.risks import OF_FOLDERS
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.timeline import END, Output, Timeline
from harness.reports.words import counted, joined, shorten

SHOWN, EARLIER = 10, 3
"""How many of the last operations are drawn, and how many earlier ones that were lost."""
LATER = 6
"""How many operations of the start after the last crash are drawn."""
_ERRORS = {
    "io-error": "failed with EIO",
    "full": "failed with ENOSPC",
    "short": "wrote only a part, and reported this",
    "short-then-full": "wrote only a part, and the next write failed with ENOSPC",
}


@dataclass(frozen=True, slots=True)
class Outline:
    """What a run's folder gets of a timeline. It can be sent to another process.

    Attributes:
        data: each node's archive of the files with which the last life began.
        diagnosis: None unless it is a finding.
    """

    origin_ns: int
    ended_ns: int
    events: Sequence[Event]
    faults: Sequence[FaultRecord]
    output: Sequence[Output]
    failure: CheckResult | None
    crash: StoredCrash | None = None
    data: Mapping[str, bytes] = field(default_factory=dict)
    diagnosis: Diagnosis | None = None

    @property
    def cause(self) -> Diagnosis:
        """The diagnosis of a finding."""
        assert self.diagnosis
        return self.diagnosis


def outline(last: Timeline) -> Outline:
    """The events of a timeline, with a fault for each end of the server."""
    failure = last.failure.result if last.failure else None
    return Outline(
        last.origin_ns, last.ended_ns or last.now(), last.events, last.faults, last.output, failure
    )


async def described(servers: Servers, last: Timeline, diagnosis: Diagnosis) -> Outline:
    """The outline of a case that has failed, with its explanation and its files."""
    if not last.parent:
        return replace(outline(last), diagnosis=diagnosis)
    disk = servers.disk
    node = last.node
    incidents = list[Incident]()
    advice = list[str]()
    restarts: list[str] = []
    files: dict[int, FileOperation] = {}
    kinds = {KILL}
    cut_off = list[FileOperation]()
    undone = list[FileOperation]()
    for before, life in pairwise(last.lineage()):
        plan = life.life
        state = before.in_log(plan.state)
        files |= enumerate(before.files[: before.position_of(plan.state) + 1], before.offset)
        is_idle = plan.is_plain or not state.position
        is_shown = life is last or bool(incidents) or not is_idle
        if not plan.error and is_shown:
            fates = await disk.fates(node, before.log, state, plan.synced, is_early=plan.is_early)
            incidents.append(_crash(before, life, files, fates))
            kinds.add(state.kind)
            harmed = [index for index, fate in fates.items() if fate != "kept"]
            undone += [files[index] for index in harmed]
            first_harmed = min(harmed, default=state.position)
            cut_off += [change for index, change in files.items() if index >= first_harmed]
        elif not plan.error:
            restarts.append(life.node)
        files.pop(state.position, None)
        incidents += _error(life)
    incidents = _in_context(incidents, restarts, last)
    await rewind(servers, before, last.life)
    data = {name: await disk.archive(name) for name in servers.nodes}
    if empty := _emptied(data[node], undone) or _emptied(data[node], cut_off):
        noun = "files" if len(empty) > 1 else "file"
        advice.append(f"The crash left the {noun} {joined(empty, 'and')} empty.")
    is_guess_of_folder = not diagnosis.is_tested and last.life.state.kind == NAMES
    if diagnosis.repair:
        advice.append("With the missing sync added to the recording, this crash does no harm.")
    elif is_guess_of_folder and len(folders := _folders(undone)) > 1:
        advice.append(f"The disk lost changes of {joined(folders, 'and')}. Any may lack the sync.")
    of_earlier_lives = [event for event in last.events if event.at_ns < last.steps[0][0]]
    crash = StoredCrash(
        cause=diagnosis.title,
        incidents=tuple(incidents),
        advice=(*advice, *_assumptions(last, diagnosis, kinds)),
        calls=tuple(event for event in of_earlier_lives if isinstance(event, Invoke)),
        ends=tuple(
            replace(event, completion=replace(event.completion, transcript=None))
            for event in of_earlier_lives
            if isinstance(event, Complete)
        ),
        steps=last.life.steps,
        error=last.life.error,
        is_set_up=last.ready_ns is not None and last.ready_ns <= last.cut_ns,
        seed=servers.run.plan.spec.seed,
        nodes=(node, *last.peers) if last.peers else (),
        diagnosis=diagnosis,
    )
    return replace(outline(last), crash=crash, data=data, diagnosis=diagnosis)


def _in_context(
    incidents: Sequence[Incident], restarts: Sequence[str], last: Timeline
) -> list[Incident]:
    """Adds the plain restarts before the first incident, and what the last start did."""
    shown = [*incidents]
    if shown and restarts:
        names = joined(tuple(sorted({*restarts})), "and")
        earlier = Line(f"{names} had been restarted before")
        shown[0] = replace(shown[0], lines=(earlier, *shown[0].lines))
    if shown and last.files and not last.life.error:
        later = [Line(f"{last.node} started again")]
        later += [_line(change, "done") for change in last.files[:LATER]]
        if more := len(last.files[LATER:]):
            later.append(Line(f"… {counted(more, 'operation')}"))
        shown[-1] = replace(shown[-1], lines=(*shown[-1].lines, *later))
    return shown


def _folders(changes: Sequence[FileOperation]) -> tuple[str, ...]:
    """Returns the words for each folder in which these changes add, rename or remove a name.

    A guess names only the folder of the first lost change, which takes along all later ones.
    """
    paths = (PurePosixPath(change.path) for change in changes if change.verb in OF_FOLDERS)
    return tuple(dict.fromkeys(folder_words(pattern_of(str(path.parent))) for path in paths))


def _emptied(archive: bytes, changes: Sequence[FileOperation]) -> tuple[str, ...]:
    """Returns the files that are empty in the archive, although the changes write to them."""
    written = set()
    for change in changes:
        if change.verb == "write":
            written.add(change.path)
        elif change.verb == "rename" and change.path in written:
            written.add(change.new_path)
    with tarfile.open(fileobj=BytesIO(archive)) as files:
        empty = {file.name for file in files if file.isreg() and not file.size}
    return tuple(map(_text, sorted(written & empty)))


def _assumptions(last: Timeline, diagnosis: Diagnosis, kinds: set[str]) -> Iterator[str]:
    """Yields sentences about what this failure, with its ``kinds`` of crashes, assumes."""
    lives = last.lineage()
    needs = [words for kind, words in ASSUMPTIONS.items() if kind in kinds - {KILL}]
    for life in lives:
        if not life.life.error:
            continue
        dropped_writes = [*_dropped(dict(enumerate(life.files)), len(life.files))]
        if dropped_writes:
            needs.insert(0, "the kernel then drops the pages that it could not sync")
        needs.insert(0, "the disk reports one error")
    logs = (log for life in lives for log in life.logs.values())
    mapped = {change.path for log in logs for change in log.files if change.is_mapped}
    has_only_kills = kinds <= {KILL, CUT_WRITE}
    if mapped and has_only_kills and any(life.life.state.position != END for life in lives):
        needs.append(
            f"a power loss may be needed, as a kill keeps the mapped pages of {min(mapped)}"
        )
    if needs in ([], [ASSUMPTIONS[CUT_WRITE]]):
        kill = ASSUMPTIONS[CUT_WRITE if needs else KILL]
        yield f"This needs no power loss, because {kill} to cause it."
    else:
        yield f"Assumption: {', and '.join(needs)}."
    if diagnosis.is_of_new_node:
        yield "No data was at stake."


def _crash(
    before: Timeline, life: Timeline, files: Mapping[int, FileOperation], fates: Mapping[int, str]
) -> Incident:
    """Describes the crash between ``before`` and ``life`` in a sentence and a picture.

    ``files`` and ``fates`` have the operations and what became of them, by their index in the log.
    """
    state = before.in_log(life.life.state)
    position = state.position - before.offset
    if life.is_orderly:
        did = "was shut down"
    else:
        did = "lost its power" if life.life.loses_power else "was killed"
    point = before.point(position)
    if position == len(before.files):
        when = "after its last file operation"
    elif life.life.is_early:
        when = f"at “{point}”"
    elif state.kind == CUT_WRITE:
        when = f"in the middle of “{point}”"
    else:
        when = f"just before “{point}”"
    sentence = f"{life.node} {did} {when}."
    harmed = [index for index, fate in sorted(fates.items()) if fate != "kept"]
    if harmed:
        for fate in ("lost", "partly kept", "kept"):
            hit = [change_words(files[index]) for index in sorted(fates) if fates[index] == fate]
            if hit:
                more = f", and {counted(len(hit) - 1, 'more change')}" if len(hit) > 1 else ""
                sentence += f" The disk {fate}: {hit[0]}{more}."
    if life.life.moment:
        majority = life.node, *life.peers[: len(life.logs) // 2]
        first = joined(tuple(sorted(majority)), "and")
        sentence = (
            f"All nodes lost their power just after an acknowledgement. {first} started first."
        )
    elif life.peers:
        sentence += f" {joined(tuple(sorted(life.peers)), 'and')} went down too, and lost nothing."
    latest = range(max(before.offset, state.position - SHOWN), state.position)
    shown = {*harmed[:EARLIER], *latest}
    known = {**dict.fromkeys(_dropped(files, state.position), "lost"), **fates}
    drawn = {index: known.get(index, "durable") for index in sorted(shown)}
    lines = [*_lines(life, files, drawn, life.cut_ns), Line(f"{life.node} {did}", fate="crash")]
    if (following := files.get(state.position)) and state.position not in drawn:
        lines.append(_line(following, "not reached"))
    return Incident(sentence, tuple(lines))


def _dropped(files: Mapping[int, FileOperation], until: int) -> Iterator[int]:
    """Yields the indexes of the writes whose sync has failed. They were lost before the crash."""
    unsynced: dict[str, list[int]] = {}
    for index in sorted(index for index in files if index < until):
        change = files[index]
        if change.verb == "write":
            unsynced.setdefault(change.path, []).append(index)
        elif change.verb == "writeback":
            unsynced.clear()
        elif change.verb == "sync":
            writes = unsynced.pop(change.path, [])
            if change.has_failed:
                yield from writes


def _error(life: Timeline) -> Iterator[Incident]:
    """Yields the incident of a life's disk error, if that error has hit an operation."""
    failed = [position for position, change in enumerate(life.files) if change.has_failed]
    if life.life.error and failed:
        shown = range(len(life.files))[max(0, failed[0] - EARLIER) :][:SHOWN]
        fates = dict.fromkeys(shown, "done")
        lines = _lines(life, dict(enumerate(life.files)), fates, life.time_of(shown.stop))
        words = f"The operation “{life.point(failed[0])}” {_ERRORS[life.life.error.how]}."
        yield Incident(words, tuple(lines))


def _lines(
    life: Timeline, files: Mapping[int, FileOperation], fates: Mapping[int, str], until_ns: int
) -> Iterator[Line]:
    """Yields a line for each operation in ``fates``, and for the last acknowledgements after it.

    A gap between two operations gets one line with its length instead.
    """
    writes = [(call.end or 0, shorten(call.words(), 40)) for call in life.acknowledged()]
    indexes = [*fates]
    for index, following in zip(indexes, [*indexes[1:], None], strict=False):
        yield _line(files[index], fates[index])
        if following is not None and following > index + 1:
            yield Line(f"… {counted(following - index - 1, 'operation')}")
            continue
        since_ns = files[index].at_ns - life.origin_ns
        end_ns = until_ns if following is None else files[following].at_ns - life.origin_ns
        acknowledged = [words for at_ns, words in writes if since_ns <= at_ns < end_ns]
        for words in acknowledged[-EARLIER:]:
            yield Line(words, fate="acknowledged")


def _line(change: FileOperation, fate: str) -> Line:
    fate = "failed" if change.has_failed else fate
    return Line(_text(f"{change.verb} {change.detail}"), _text(change.path) or ".", fate)


def change_words(change: FileOperation) -> str:
    """A file operation for a sentence."""
    return _text(f"{change.verb} {change.path}" + (f" ({change.detail})" if change.detail else ""))


def _text(words: str) -> str:
    return words.strip().encode(errors="replace").decode()

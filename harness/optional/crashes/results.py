"""Stores the timelines of a search as runs, and sums the search up."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from itertools import accumulate
from pathlib import Path

from harness.analysis.detectors import REPORTS_FILE
from harness.core.cluster.node_logs import save_times
from harness.core.events import FaultChanged, LoadBegan, PhaseBegan
from harness.core.points import LONE_STARTS
from harness.core.results.crash_findings import CRASH_FILE, CRASH_STATES, FEWEST_STATES, START_FILE
from harness.core.results.outcome import MORE_TIME
from harness.core.run import RunRecord
from harness.core.server_assertions import ASSERTIONS
from harness.core.service_events import Measured
from harness.core.util.files import replace_file
from harness.core.values import Value, freeze
from harness.core.verdict import (
    LIVENESS,
    REMARK,
    UNJUDGED,
    CheckResult,
    Doubt,
    Sign,
    Verdict,
    gravest,
)
from harness.engine import Recording
from harness.optional.crashes.assertions import final_result
from harness.optional.crashes.description import Outline
from harness.optional.crashes.runner import Runner
from harness.optional.crashes.tally import Tally
from harness.optional.crashes.timeline import Output
from harness.reports.words import counted
from harness.store.codec import to_json
from harness.store.layout import LOG
from harness.store.rehearsal import save_rehearsal
from harness.store.run import RunFolder

ENOUGH_STATES = 100
"""A search that the user has asked for must try this many states, or all. Even a small store has
about as many kinds of states, and a defect may show in only one of them."""
ENOUGH_WITH_PEERS = 5
"""On a cluster, each of these states takes seconds. So the points of catch-ups decide instead."""


class StoringRunner(Runner):
    """The search of the main process, which stores the results of all searches."""

    def store(
        self,
        folder: RunFolder,
        done: Recording,
        judge: Callable[[RunFolder, Recording], RunRecord],
    ) -> None:
        """Stores nothing if the set-up has failed."""
        if self.search:
            store_search(self, folder, done, judge)


def store_search(
    runner: Runner,
    folder: RunFolder,
    done: Recording,
    judge: Callable[[RunFolder, Recording], RunRecord],
) -> None:
    """Gives the run's folder the most severe finding, or else the recording.

    Each further finding becomes a run in ``findings/``, which ``judge`` checks.
    """
    tally = runner.tally()
    done.searched_ns = runner.ended_ns
    for unexamined in tally.all_unexamined:  # The other findings may all be accepted.
        tally.keep(unexamined)
    findings = tally.listed()
    listed = list[dict[str, object]]()
    for number, (finding, states) in enumerate(findings, 1):
        subfolder = f"findings/{number}" if listed else ""
        sentence = finding.failure.reason if finding.failure else ""
        if subfolder:
            further = RunFolder(folder.path / subfolder, replace(folder.meta, phases=()))
            with further.until_full(), closing(further):
                further.nodes.mkdir(parents=True)
                further.save_plan(runner.run.plan, folder.meta.functions)
                recorded = Recording()
                _write(runner, finding, further, recorded)
                save_rehearsal(further.path, recorded.rehearsal)
                further.finish(recorded.duration_ns)
                sentence = judge(further, recorded).ending.sentence
            if further.full:  # The most severe finding needs the space.
                shutil.rmtree(further.path, ignore_errors=True)
                continue
        worst = gravest([finding.failure] if finding.failure else [])
        listed.append(
            {
                "cause": finding.cause.title,
                "sentence": sentence,
                "folder": subfolder,
                "states": states,
                "symptom": worst[1].kind if worst else "",
                "diagnosis": asdict(finding.cause),
            }
        )
    with folder.until_full():
        _write(runner, findings[0][0] if findings else runner.recording(), folder, done)
        if tally.reports:
            reports = "".join(tally.reports.values()).encode()
            replace_file(folder.nodes / runner.run.plan.nodes[0] / REPORTS_FILE, reports)
    has_assertions = any(event.result.checker == ASSERTIONS for event in folder.measured)
    assertions = runner.search and final_result(runner.search.servers, done.origin_ns)
    if assertions and not has_assertions:
        folder(Measured(assertions))
    plan = runner.run.plan
    summary = _summary(
        tally, freeze(listed), is_named="nemeses" in plan.spec.given, is_cluster=len(plan.nodes) > 1
    )
    if folder.full and listed:  # The checks may find nothing in the incomplete folder.
        reason = f"The search found a violation: {listed[0]['sentence']}"
        summary = replace(summary, reason=reason)
    folder(Measured(summary))


def _write(runner: Runner, timeline: Outline, folder: RunFolder, done: Recording) -> None:
    """Writes a timeline's events, logs and files to ``folder``, and its times to ``done``."""
    run = runner.run
    folder(LoadBegan(timeline.origin_ns, run.workload.model, run.checkers, runner.settings))
    folder(PhaseBegan(0, "faults"))
    for event in (*timeline.events, *(FaultChanged(0, fault) for fault in timeline.faults)):
        folder(event)
    for node in run.plan.nodes:
        parts = [part for part in timeline.output if part.node == node]
        _write_log(folder.nodes / node, parts, timeline.origin_ns)
    if timeline.crash:
        replace_file(folder.path / CRASH_FILE, to_json(timeline.crash, format=CRASH_FILE))
        # The search for secrets cannot look into the archive.
        for node, data in timeline.data.items():
            replace_file(folder.path / timeline.crash.data_file(node), data, private=True)
        if runner.script:
            replace_file(folder.path / START_FILE, runner.script.encode())
    done.origin_ns = timeline.origin_ns
    done.duration_ns = timeline.ended_ns
    done.rehearsal = runner.search.servers.rehearsal if runner.search else ()
    if timeline.failure and timeline.failure.checker in (LIVENESS, ASSERTIONS):
        folder(Measured(timeline.failure))


def _write_log(home: Path, output: Sequence[Output], origin_ns: int) -> None:
    """Writes a server's log, and the time of each part by the offset at which that part ends."""
    home.mkdir(exist_ok=True)
    parts = [part.text.encode() for part in output]
    replace_file(home / LOG, b"".join(parts))
    times = (origin_ns + part.at_ns for part in output)
    save_times(home, dict(zip(accumulate(map(len, parts)), times, strict=True)))
    (home / "trace.jsonl").unlink(missing_ok=True)  # It mixes the lives of all cases.


def _visited(tally: Tally) -> set[str]:
    return {point for point, visits in tally.points.items() if visits > 0}


def _progress(tally: Tally, *, is_cluster: bool) -> str:
    """Returns a clause that says how many states and points the search has tried."""
    words = f"tried {tally.tried:,} of {counted(tally.states, 'crash state')}"
    if not tally.points:
        return words
    visited = _visited(tally)
    words += f" at {len(visited):,} of {counted(len(tally.points), 'point')}"
    if not is_cluster:
        return f"{words}, {tally.errors:,} of them after a disk error"
    words += f", {tally.tried - tally.alone:,} of them with all nodes"
    reached = len(tally.rare & visited)
    return f"{words}, and reached {reached:,} of {counted(len(tally.rare), 'point')} of catch-ups"


def _shortfall(tally: Tally, *, is_cluster: bool) -> str:
    """What a search that the user has asked for must still do. Empty if it has done enough."""
    points = tally.rare if is_cluster else tally.points.keys()
    reached = len(_visited(tally).intersection(points))
    if 2 * reached < len(points):
        return f"reaches half of the points{' of catch-ups' if is_cluster else ''}"
    if tally.is_complete:
        return ""
    if is_cluster:
        is_thin = tally.tried - tally.alone < ENOUGH_WITH_PEERS
        return f"tries {ENOUGH_WITH_PEERS} states with all nodes" if is_thin else ""
    return f"tries {ENOUGH_STATES} states" if tally.tried < ENOUGH_STATES else ""


def _summary(
    tally: Tally, listed: Value, *, is_named: bool, is_cluster: bool = False
) -> CheckResult:
    """Returns the result of the whole search. ``listed`` has its findings.

    ``is_named`` is whether the user has asked for the search. One that a suite has chosen need not
    reach most points, because later searches continue.
    """
    reason = _progress(tally, is_cluster=is_cluster)
    remarks = [*tally.remarks]
    undecided = len(tally.undecided)
    if tally.only_kills:
        remarks.append("The system never syncs, so the search continued without power losses.")
    elif tally.skipped:
        remarks.append(f"The search left out {counted(tally.skipped, 'state')} with a known cause.")
    doubt = tally.obstacle
    if undecided:
        remarks.append(
            f"{counted(undecided, 'state')} had no verdict: {tally.undecided[0].reason}."
        )
    if not doubt and tally.tried < min(FEWEST_STATES, tally.states or 1):
        doubt = f"there was time for only {counted(tally.tried, 'crash state')}. {MORE_TIME}"
    if not doubt and is_named and (goal := _shortfall(tally, is_cluster=is_cluster)):
        doubt = f"the search {reason}. {MORE_TIME}, so that it {goal}"
    if not (doubt or tally.is_complete):
        remarks.append("To try the other states, raise --time-limit.")
    figures = {
        "tried": tally.tried,
        "states": tally.states,
        "errors": tally.errors,
        **({"alone": tally.alone} if is_cluster else {}),
        **({LONE_STARTS: freeze(dict(tally.lone_starts))} if tally.lone_starts else {}),
        "undecided": undecided,
        "points": freeze(dict(tally.points)),
        "findings": listed,
        **({UNJUDGED: doubt} if doubt else {}),
        REMARK: " ".join(remarks),
    }
    doubts = _doubts(tally.doubtful) + ((tally.few_copies,) if tally.few_copies else ())
    if tally.findings:
        verdict = Verdict.INVALID
    elif doubt or doubts:
        verdict = Verdict.UNKNOWN
    else:
        verdict = Verdict.VALID
    description = "After any crash, the server starts, serves, and has all that it acknowledged."
    return CheckResult(
        CRASH_STATES, verdict, reason, figures=figures, description=description, doubts=doubts
    )


def _doubts(doubtful: Sequence[CheckResult]) -> tuple[Doubt, ...]:
    if not doubtful:
        return ()
    sentence = f"{counted(len(doubtful), 'crash state')} had no verdict: {doubtful[0].reason}."
    return (Doubt(Sign.CRASH_STATE, sentence, "Read the servers' logs."),)

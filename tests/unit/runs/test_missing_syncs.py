"""A missing sync has one id in all runs, and its simulated fix reaches the right ones."""

from __future__ import annotations

import asyncio
from contextlib import closing
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock, Mock, call

import pytest

from harness.core import findings
from harness.core.capabilities.crash_states import UNSYNCED, CrashState, FileOperation
from harness.core.effects import Effect, EffectSpan, Undone
from harness.core.plan import RunSpec
from harness.core.results.causes import EXITS, Cause
from harness.core.results.crash_findings import CRASH_STATES, Diagnosis
from harness.core.results.finding_ids import id_of
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.run import RunRecord
from harness.core.values import freeze
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Verdict
from harness.engine.set_up import _add_syncs
from harness.optional.crashes.cases import Case
from harness.optional.crashes.causes import guess as search_guess
from harness.optional.crashes.description import Outline
from harness.optional.crashes.diagnoses import WITHOUT_SYNCS, Site, missing_sync, unsynced
from harness.optional.crashes.search import Search
from harness.optional.crashes.suspects import suspected_syncs
from harness.optional.crashes.timeline import START, DiskLog, Failure, Life, Timeline
from harness.reports.findings import absent_words
from harness.runs.execute import going_on
from harness.runs.judge.remarks import remarks
from harness.runs.judge.verdict import ending
from harness.runs.plan.prepare import prepare
from harness.runs.triage.grouping import _one_for_each_test
from harness.runs.triage.steps import triage
from harness.series.job import SuiteJob
from harness.series.suite_log import SuiteLog
from harness.store.accepted import accepted_for, add_entries
from harness.store.results import Results
from harness.store.shown_findings import shown_findings
from harness.suite_results.accepted import NOTHING, Accepted, AcceptedEntry
from harness.suite_results.campaign import Combination, RunSummary
from harness.suite_results.new_entries import entries_for, with_rate
from tests.unit.reports import records

RENAME, REMOVAL = Undone("rename", "snap/*.db", "snap"), Undone("remove", "snap/*.old", "snap")
WRITE, CREATION = Undone("write", "wal/*.log"), Undone("create", "wal/*.log", "wal")
EXIT = Anomaly(
    findings.DOES_NOT_START_AGAIN, "", nodes=("n1",), at_ns=records.ms(50), detail="no snapshot"
)
LOSS = Anomaly(findings.LOST_WRITE, "", at_ns=records.ms(50))

FIX = "sync the folder snap"
SEARCH, WALK = RunSpec(nemeses=("crash:every",), nodes=3), RunSpec(nemeses=("walk",), nodes=3)


def searched(verb: str, path: str, name: str, new_path: str = "") -> Diagnosis:
    """What a search says about an operation that lacks a sync."""
    life = Timeline(Life(CrashState(0), (START,)), "log", ["n1"], 1)
    life.logs["n1"] = DiskLog(
        0, [FileOperation(1, verb, path, f"{verb} {name}", new_path=new_path)]
    )
    return missing_sync(Site(life, 0), 1)


def loss(node: str, at_ms: int, *undone: Undone, has_synced: bool = True) -> EffectSpan:
    at_ns = records.ms(at_ms)
    return EffectSpan(Effect.POWER_LOST, (node,), (), at_ns, undone=undone, has_synced=has_synced)


def walk(*losses: EffectSpan) -> RunRecord:
    fault = replace(records.fault("W1", "power", 0, 1, ""), effects=losses)
    return replace(records.valid(), faults=(fault,))


def keys(record: RunRecord) -> list[str]:
    return [one.key for one in suspected_syncs(record, EXIT)]


@pytest.mark.parametrize(
    ("operation", "undone"),
    [
        (("rename", "snap/7.db", "snap/*.db", "snap/db"), RENAME),
        (("rename", "tmp/7.db", "tmp/*.db", "snap/db"), Undone("rename", "tmp/*.db", "snap")),
        (("create", "log", "log"), Undone("create", "log", ".")),
        (("write", "wal/7.log", "wal/*.log"), WRITE),
        (("truncate", "log", "log"), Undone("truncate", "log")),
    ],
)
def test_a_walk_suspects_what_a_search_finds(operation, undone) -> None:
    (suspect,) = suspected_syncs(walk(loss("n1", 10, undone)), EXIT)
    assert replace(suspect, words="") == replace(searched(*operation), words="")


def test_the_last_loss_of_the_failed_node_is_suspected_first() -> None:
    record = walk(
        loss("n1", 10, CREATION),
        loss("n1", 20, RENAME, REMOVAL, WRITE),
        loss("n2", 30, Undone("write", "other")),
        loss("n1", 60, Undone("write", "after the violation")),
    )
    assert keys(record) == [
        "sync the folder snap",
        "sync wal/*.log after write wal/*.log",
        "sync the folder wal",
        "sync other after write other",
    ]


def test_a_sync_that_the_run_has_added_is_not_suspected() -> None:
    record = walk(loss("n1", 10, RENAME, CREATION))
    plan = records.PLAN.with_syncs(["sync the folder snap"])
    assert keys(replace(record, plan=plan)) == ["sync the folder wal"]


def test_a_system_without_syncs_has_one_suspect() -> None:
    early = loss("n1", 10, CREATION, WRITE, has_synced=False)
    (suspect,) = suspected_syncs(walk(early), EXIT)
    assert (suspect.key, len(suspect.added_syncs)) == ("sync everything", 2)
    assert len(keys(walk(early, loss("n2", 20)))) == 2


def finding(
    record: RunRecord,
    anomaly: Anomaly = EXIT,
    diagnosis: Diagnosis | None = None,
    accepted: Accepted = NOTHING,
) -> Finding:
    """The finding of a run with this violation. With a diagnosis, the run is a search."""
    results = [records.result("liveness", Verdict.INVALID, "wrong", anomaly)]
    if diagnosis:
        own = {"cause": "", "sentence": "", "folder": "", "diagnosis": asdict(diagnosis)}
        figures = {"findings": freeze([own])}
        results.append(CheckResult(CRASH_STATES, Verdict.VALID, "", figures=figures))
    how = replace(ending(record, results, None), cause=Cause(EXITS))
    record = replace(record, results=tuple(results), ending=how)
    return triage(record, accepted).ending.findings[0]


def found(kind: Undone, anomaly: Anomaly = EXIT, accepted: Accepted = NOTHING) -> Finding:
    return finding(walk(), anomaly, unsynced(kind), accepted)


def accepting(defect: Finding) -> Accepted:
    return Accepted((*entries_for("raft", defect, [defect], "known"),))


def test_a_folder_has_one_id_and_each_file_has_its_own() -> None:
    kinds = RENAME, REMOVAL, CREATION, WRITE, replace(WRITE, verb="truncate")
    first, *others = (found(kind, LOSS).id for kind in kinds)
    assert first == others[0] == id_of("raft", FIX)
    assert len({*others}) == len(others)


def test_an_entry_of_version_0_6_covers_only_its_operation_and_its_harm() -> None:
    name = id_of("raft", "sync snap after rename snap/*.db")
    old = Accepted((AcceptedEntry(name, "raft", reason="x", harm="no service", avoid=("power",)),))
    assert found(RENAME, accepted=old).accepted
    assert not found(REMOVAL, accepted=old).accepted
    assert not found(RENAME, replace(EXIT, kind=findings.LOST_WRITE), old).accepted


def test_an_entry_avoids_faults_only_if_it_has_no_fix(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    add_entries(accepting(found(RENAME)).entries)
    (entry,) = accepted_for().entries
    assert (entry.added_syncs, entry.avoid) == ((FIX,), ())
    incomplete = replace(WITHOUT_SYNCS, added_syncs=(FIX,))
    (entry,) = accepting(finding(walk(), LOSS, incomplete)).entries
    assert not entry.added_syncs and "power" in entry.avoid
    (entry,) = accepting(finding(walk(), EXIT, incomplete)).entries
    assert entry.failed_starts and not entry.avoid


def test_the_fix_of_a_new_node_is_not_simulated() -> None:
    assert not accepting(replace(found(RENAME), harm=Harm.NEW_NODE)).added_syncs(WALK)


@pytest.mark.parametrize(
    ("kind", "anomaly", "is_covered"),
    [
        (RENAME, EXIT, True),
        (REMOVAL, EXIT, True),
        (RENAME, replace(EXIT, detail="another message"), False),
        (RENAME, replace(EXIT, kind=findings.LOST_WRITE), False),
        (CREATION, EXIT, False),
        (WRITE, EXIT, False),
    ],
)
def test_an_exit_of_version_0_7_covers_a_search_only_for_its_suspects(kind, anomaly, is_covered):
    entry = AcceptedEntry(
        id_of("raft", f"guess: {EXITS}"),
        "raft",
        reason="known",
        harm="no service",
        suspects=(FIX,),
        symptoms=(f"{EXIT.kind}: {EXIT.detail}",),
        faults=("power",),
    )
    assert bool(found(kind, anomaly, Accepted((entry,))).accepted) == is_covered


def guessed(anomaly: Anomaly = EXIT, accepted: Accepted = NOTHING) -> Finding:
    """The finding of a search that had no time for a test."""
    return finding(
        walk(loss("n1", 20)), anomaly, search_guess("a kill during a catch-up"), accepted
    )


def after_power_loss(anomaly: Anomaly = EXIT, accepted: Accepted = NOTHING) -> Finding:
    return finding(walk(loss("n1", 20, RENAME)), anomaly, None, accepted)


@pytest.mark.parametrize("first", [after_power_loss, guessed, partial(found, RENAME)])
@pytest.mark.parametrize("later", [after_power_loss, guessed, partial(found, RENAME)])
def test_a_dead_server_has_one_id_whether_or_not_its_cause_was_tested(first, later) -> None:
    other = replace(EXIT, detail="another message")
    assert first().id == later().id != later(other).id
    accepted = accepting(first())
    assert later(EXIT, accepted).accepted
    assert not later(LOSS, accepted).accepted
    assert bool(later(other, accepted).accepted) == (first().is_tested and later().is_tested)


def test_a_tested_cause_covers_no_other_one_with_the_same_message(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    add_entries(accepting(found(RENAME)).entries)
    assert found(REMOVAL, accepted=accepted_for()).accepted
    assert "another tested cause" in found(WRITE, accepted=accepted_for()).outside


def test_in_one_search_each_tested_cause_is_one_finding() -> None:
    other = replace(EXIT, detail="another message")
    rename, removal, write = found(RENAME), found(REMOVAL, other), found(WRITE)
    assert _one_for_each_test([rename, found(WRITE, other)]) == [rename, found(WRITE, other)]
    assert [one.id for one in _one_for_each_test([rename, removal])] == [rename.tested_id] * 2
    assert len({one.id for one in _one_for_each_test([rename, write])}) == 2


def test_an_exit_without_a_message_covers_no_search() -> None:
    silent = replace(EXIT, detail="")
    accepted = accepting(finding(walk(loss("n1", 20, RENAME)), silent))
    assert not found(RENAME, silent, accepted).accepted


def test_only_new_runs_that_lose_unsynced_data_get_the_fix() -> None:
    simulated, accepted = prepare(RunSpec(runtime="sim", nodes=3)), accepting(found(RENAME))

    def syncs(fault: str, target: str = "raft", *, is_stored: bool = False) -> tuple[str, ...]:
        spec = RunSpec(target=target, nemeses=(fault,))
        plan = replace(simulated.plan, spec=spec, runtime="netns", simulated=False)
        run = replace(simulated, plan=plan, is_stored=is_stored)
        return going_on(run, accepted).plan.added_syncs

    assert syncs("walk") == syncs("power") == syncs("crash:every") == (FIX,)
    assert not any((syncs("kill"), syncs("walk", "etcd"), syncs("walk", is_stored=True)))


def failed(spec: RunSpec, defect: Finding) -> RunSummary:
    signs = {"kind": "liveness", "symptom": defect.symptom, "cause": defect.title}
    return RunSummary(spec, "invalid", ExitCode.VIOLATION, "", findings=(defect,), **signs)


def test_later_runs_of_a_suite_get_the_fix_of_a_tested_finding(tmp_path) -> None:
    guess = finding(walk(loss("n1", 20, CREATION)))
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(WALK), Combination(SEARCH)], 0, 1)
        log = SuiteLog(results, number, tmp_path, 1, Mock())
        job = SuiteJob(tmp_path, syncs=log.syncs)
        log.add(failed(WALK, guess), Combination(WALK))
        assert guess.missing_syncs and not job.syncs
        log.add(failed(SEARCH, found(RENAME)), Combination(SEARCH))
        resumed = SuiteLog(results, number, tmp_path, 1, Mock())
    assert job.syncs == resumed.syncs == {"raft": {FIX}}


def test_the_rate_counts_the_runs_that_could_show_the_finding(tmp_path: Path) -> None:
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(WALK), Combination(SEARCH)], 0, 3)
        log = SuiteLog(results, number, tmp_path, 1, Mock())
        for seed in range(3):
            for spec in WALK, SEARCH:
                run = RunSummary(replace(spec, seed=seed), "valid", ExitCode.VALID, "")
                run = failed(run.spec, found(RENAME)) if seed and spec is SEARCH else run
                log.add(run, Combination(spec))
    (shown,) = shown_findings(tmp_path)
    (entry,) = accepting(shown.finding).entries
    assert with_rate(entry, shown.found, shown.tried).rate == "2/3"


@pytest.mark.parametrize(
    ("rate", "runs", "is_gone"),
    [("", 999, False), ("1/1", 18, False), ("1/1", 19, True), ("5/5", 2, True), ("2/9", 9, False)],
)
def test_only_an_unlikely_absence_suggests_the_deletion(rate, runs, is_gone) -> None:
    accepted = Accepted((AcceptedEntry("abc1234", rate=rate, found_with=("walk",)),))
    (absent,) = accepted.absent([], [WALK] * runs + [SEARCH] * 99)
    assert absent.is_sought and absent.is_gone == is_gone
    assert ("delete" in absent_words(absent, "the runs")) == is_gone


def test_a_run_with_a_simulated_fix_is_no_evidence_of_absence() -> None:
    usual = AcceptedEntry("1111111", rate="9/9", found_with=("walk",), faults=("partition",))
    guess = replace(usual, id="2222222", faults=("power",))
    tested = replace(usual, id="3333333", faults=(), added_syncs=(FIX,))
    accepted = Accepted((usual, guess, tested))
    assert [one.is_sought for one in accepted.absent([], [WALK] * 9)] == [True, False, False]
    assert [one.is_gone for one in accepted.absent([], [SEARCH] * 9)] == [False, False, True]
    assert Accepted((guess,)).absent([], [WALK] * 9)[0].is_gone


@pytest.mark.parametrize(
    ("kind", "also_helps", "is_joined"),
    [
        (EXIT.kind, True, True),
        (EXIT.kind, False, False),
        (findings.LOST_WRITE, True, False),
    ],
)
def test_a_sync_that_removes_an_earlier_one_takes_its_place(kind, also_helps, is_joined):
    def outline(cause: Diagnosis, kind: str) -> Outline:
        checker = "liveness" if kind == EXIT.kind else "set"
        failure = records.result(checker, Verdict.INVALID, "", Anomaly(kind, ""))
        return Outline(0, 0, (), (), (), failure, diagnosis=cause)

    async def attempt(_: Case) -> Mock:
        is_repaired = also_helps or old.repair in search._repairs
        return Mock(failure=not is_repaired, lineage=list)

    old, new = unsynced(replace(WRITE, verb="truncate")), unsynced(WRITE)
    search = Search(Mock(**{"run.plan.spec.seed": 1, "run.visits": {}}), Mock(), (0, 1))
    search._try = attempt
    for cause, symptom in (old, kind), (new, EXIT.kind):
        search.tally.keep(outline(cause, symptom))
        search.tally.failed[cause.label] = 1
        search._learn(cause)
        search._examined[cause.label] = [Case(Mock(), (Life(CrashState(0, UNSYNCED), ()),))]
    asyncio.run(search._join_repaired(new.label))
    left = [new] if is_joined else [old, new]
    assert [one.cause for one in search.tally.findings.values()] == left
    assert [*search._repairs] == [one.repair for one in left]


def test_only_a_missing_sync_gets_the_message_of_an_exit() -> None:
    last = Timeline(Life(CrashState(0), (START,)), "log", ["n1"], 1)
    result = records.result("liveness", Verdict.INVALID, "", replace(EXIT, detail=""))
    last.failure = Failure(result, exited="n1", message=EXIT.detail)
    search = Search(Mock(**{"run.plan.spec.seed": 1, "run.visits": {}}), last, (0, 1))
    causes = unsynced(RENAME), Diagnosis("a guess", "key", "", is_tested=False)
    outlines = (asyncio.run(search._described(last, cause)) for cause in causes)
    assert [one.failure.anomalies[0].detail for one in outlines] == [EXIT.detail, ""]


@pytest.mark.parametrize(
    ("fault", "is_added"), [("walk", True), ("crash:copies", True), ("crash:every", False)]
)
def test_all_runs_except_searches_add_the_syncs_and_say_so(fault, is_added) -> None:
    plan = replace(records.PLAN, spec=RunSpec(nemeses=(fault,), nodes=3)).with_syncs([FIX])
    cluster, notes = Mock(disks=Mock(add_syncs=AsyncMock())), list[str]()
    asyncio.run(_add_syncs(plan, cluster, notes.append))
    assert cluster.disks.add_syncs.await_args_list == ([call((FIX,))] if is_added else [])
    verdict = remarks(replace(records.valid(), plan=plan), [])
    assert [FIX in " ".join(words) for words in (notes, verdict)] == [is_added, is_added]

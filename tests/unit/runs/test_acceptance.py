"""Tests which runs an accepted finding covers, and above all which it does not."""

from __future__ import annotations

import json
import tomllib
import xml.etree.ElementTree as ET
from contextlib import closing
from dataclasses import replace
from itertools import islice, permutations
from pathlib import Path

import pytest

from harness.analysis.exits import Exited
from harness.core import findings
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import RunSpec
from harness.core.results import causes
from harness.core.results.causes import Cause, CauseTest
from harness.core.results.crash_findings import CRASH_STATES
from harness.core.results.finding_ids import id_of
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.run import Noticed, RunRecord
from harness.core.verdict import UNJUDGED, Anomaly, CheckResult, ExitCode, Verdict
from harness.debug.wanted import wanted_of
from harness.reports import build, final, json_line
from harness.reports.exports import annotations, junit
from harness.reports.pages import html
from harness.runs.judge.verdict import ending, ending_again
from harness.runs.plan.all_faults import loses_unsynced
from harness.runs.triage import cause
from harness.runs.triage.steps import triage
from harness.series.choice.explorer import Explorer
from harness.series.choice.retirement import Retirement
from harness.series.job import SuiteJob, summary_of
from harness.store.accepted import accepted_for, add_entries
from harness.store.results import Results
from harness.suite_results.accepted import FILE, NOTHING, Accepted, AcceptedEntry
from harness.suite_results.campaign import Combination, RunSummary
from harness.suite_results.new_entries import entries_for
from harness.suite_results.turns import Turn
from tests.support.summaries import with_test
from tests.unit.reports import records

LOSS = findings.LOST_WRITE
BEFORE_FAULTS = records.ms(1000)
TESTED = Finding(
    "abc1234",
    "a missing sync",
    Harm.NEW_NODE,
    likely_cause=Cause(test=CauseTest(faults=("power",))),
)
IN_SEARCH = (Sighting(findings.DOES_NOT_START_AGAIN, "a missing sync", "crash:every"),)


@pytest.fixture(autouse=True)
def causes_by_key(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The key of an invented violation is its cause."""

    def likely_cause(record: RunRecord, anomaly: Anomaly | None = None, *_rows) -> Cause:
        return Cause(str((anomaly or record.results[0].anomalies[0]).key or ""))

    monkeypatch.setattr(cause, "likely_cause", likely_cause)
    monkeypatch.chdir(tmp_path)


def violation(kind: str = LOSS, cause: str = "", **more) -> Anomaly:
    return Anomaly(kind, f"A {kind}.", key=cause, **{"at_ns": records.ms(30_000), **more})


def run(*anomalies: Anomaly, more=(), trouble=None, nodes=5, faults=records.FAULTS, **options):
    """A run that has tested enough. The most severe violation must come first."""
    spec = replace(records.PLAN.spec, **{"nemeses": ("partition",), **options})
    record = replace(
        records.valid(),
        plan=replace(records.PLAN, spec=spec, nodes=records.PLAN.nodes[:nodes]),
        history=replace(records.history(), operations=records.crowd()[::8]),
        faults=faults,
        results=(records.result("linearizable", Verdict.INVALID, "wrong", *anomalies), *more),
    )
    return replace(record, ending=ending(record, record.results, trouble))


def judge(record: RunRecord, accepted: Accepted = NOTHING) -> RunRecord:
    return triage(record, accepted)


def accepting(record: RunRecord, reason: str = "known", faults=(), before=NOTHING) -> Accepted:
    """The file after ``harness accept`` for the first new finding of a run."""
    first = judge(record, before).ending.findings[0]
    return Accepted((*before.entries, *entries_for("raft", first, [first], reason, faults)))


def code(record: RunRecord, accepted: Accepted) -> int:
    return judge(record, accepted).ending.command_exit_code


def test_only_the_file_changes_the_exit_code() -> None:
    record = run(violation())
    assert (code(record, NOTHING), code(record, accepting(record))) == (1, 0)
    assert code(run(violation(), seed=2), accepting(record)) == 0


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"nemeses": ("kill",)}, "--nemesis kill"),
        ({"nemeses": ("partition", "kill")}, "--nemesis kill,partition"),
        ({"workload": "set"}, "--workload set"),
        ({"nodes": 3}, "--nodes 3"),
    ],
)
def test_a_failure_without_a_cause_is_accepted_only_with_its_options(options, why) -> None:
    judged = judge(run(violation(), **options), accepting(run(violation())))
    assert judged.ending.command_exit_code == 1
    assert why in judged.ending.findings[0].outside


def test_a_failure_after_a_fault_does_not_cover_one_before_it() -> None:
    late, early = run(violation()), run(violation(at_ns=BEFORE_FAULTS))
    assert (code(early, accepting(late)), code(late, accepting(early))) == (1, 0)


def test_another_system_or_isolation_level_is_not_covered() -> None:
    accepted = accepting(run(violation(), isolation="read-committed"))
    assert code(run(violation(), isolation="read-committed"), accepted) == 0
    assert code(run(violation(), isolation="serializable"), accepted) == 1
    assert code(run(violation(), isolation="read-committed", target="etcd"), accepted) == 1


def test_stated_faults_must_come_before_the_violation() -> None:
    accepted = accepting(run(violation()), faults=["partition"])
    assert code(run(violation(), nemeses=("partition", "kill"), workload="set"), accepted) == 0
    assert code(run(violation(at_ns=BEFORE_FAULTS)), accepted) == 1


def test_a_guess_needs_a_scope() -> None:
    record = run(violation(cause=causes.NOT_ON_DISK))
    (entry,) = accepting(record).entries
    for loose in (AcceptedEntry(entry.id, reason="x"), replace(entry, faults=())):
        judged = judge(record, Accepted((loose,)))
        assert "states no scope" in judged.ending.findings[0].outside


def test_a_likely_cause_covers_milder_symptoms_but_no_worse_ones() -> None:
    loss, stale = (run(violation(kind, causes.OLD_LEADER)) for kind in (LOSS, findings.STALE_READ))
    assert (code(stale, accepting(loss)), code(loss, accepting(stale))) == (0, 1)
    assert code(run(violation(cause=causes.OLD_LEADER), faults=()), accepting(loss)) == 1


@pytest.mark.parametrize(
    "other",
    [
        violation(cause=causes.UNREPLICATED),
        violation(findings.STALE_READ, causes.LAGGING_FOLLOWER),
        violation(findings.STALE_READ, at_ns=BEFORE_FAULTS),
        violation(findings.READ_UNWRITTEN),
        violation(findings.READ_UNWRITTEN, causes.NOT_ON_DISK),
        violation(findings.SERVER_CRASHED),
        violation("a finding of a plug-in"),
    ],
    ids=repr,
)
def test_an_accepted_violation_hides_no_other_one_of_its_run(other: Anomaly) -> None:
    record = run(violation(cause=causes.NOT_ON_DISK), other)
    accepted = accepting(record)
    judged = judge(record, accepted)
    assert judged.ending.command_exit_code == 1
    screen = " ".join(" ".join(final.lines(build(judged))).split())
    assert other.kind in screen and f"harness accept {judged.ending.findings[0].id}" in screen
    assert code(record, accepting(record, before=accepted)) == 0


@pytest.mark.parametrize(
    "consequence",
    [
        violation(findings.MISSING),
        violation(findings.SERVER_CRASHED, at_ns=records.ms(31_000)),
        violation(findings.DOES_NOT_START_AGAIN, causes.EXITS, at_ns=records.ms(31_000)),
        violation(findings.NO_SERVICE, at_ns=records.ms(31_000)),
    ],
    ids=lambda consequence: consequence.kind,
)
def test_a_consequence_shares_the_id_but_not_the_acceptance(consequence: Anomaly) -> None:
    loss = violation(cause=causes.NOT_ON_DISK)
    both, only_loss = run(loss, consequence), accepting(run(loss))
    assert [defect.id for defect in judge(both).ending.findings] == [only_loss.entries[0].id]
    assert (code(both, only_loss), code(both, accepting(both))) == (1, 0)
    # Earlier versions have written an entry for each.
    assert code(both, accepting(run(consequence), before=only_loss)) == 0


@pytest.mark.parametrize("roles", [*permutations((causes.OLD_LEADER, causes.LAGGING_FOLLOWER))])
def test_the_old_reads_of_leaders_and_followers_are_one_finding(roles: tuple[str, str]) -> None:
    first, second = (violation(findings.STALE_READ, role) for role in roles)
    both = run(first, second)
    assert len(judge(both).ending.findings) == 1
    assert (code(both, accepting(both)), code(both, accepting(run(first), faults=["any"]))) == (
        0,
        0,
    )


def test_a_follower_is_behind_even_before_the_first_fault() -> None:
    late = violation(findings.STALE_READ, causes.LAGGING_FOLLOWER)
    both = run(late, violation(findings.STALE_READ, at_ns=BEFORE_FAULTS))
    assert len(judge(both).ending.findings) == 1
    assert (code(both, accepting(both)), code(both, accepting(run(late)))) == (0, 1)


def test_an_earlier_crash_is_no_consequence() -> None:
    crash = violation(findings.SERVER_CRASHED, at_ns=records.ms(29_000))
    assert len(judge(run(violation(), crash)).ending.findings) == 2


def test_a_doubled_write_and_a_refused_one_have_different_ids() -> None:
    doubled, refused = violation(findings.DUPLICATE_ELEMENT), violation(findings.PHANTOM_ELEMENT)
    assert len({defect.id for defect in judge(run(doubled, refused)).ending.findings}) == 2
    (entry,) = accepting(run(doubled)).entries
    old = Accepted((replace(entry, id=id_of("raft", "guess: extra")),))
    assert (code(run(doubled), old), code(run(refused), old)) == (0, 1)


def test_a_failed_check_without_violations_is_not_hidden() -> None:
    record = run(violation(), more=[CheckResult("mine", Verdict.INVALID, "It is wrong.")])
    assert code(record, accepting(record)) == 1


def test_lost_data_explains_later_old_answers() -> None:
    record = run(violation(cause=causes.NOT_ON_DISK), violation(), violation(findings.STALE_READ))
    assert code(record, accepting(record)) == 0


@pytest.mark.parametrize(
    ("kind", "details"),
    [
        (findings.BROKEN_INVARIANT, ("rule_1", "rule_1", "rule_2")),
        (
            findings.DOES_NOT_START_AGAIN,
            ("Fri 1 runs/a/n1: bad sum 0xf3", "Sat 2 runs/b/n2: bad sum 0xa1", "Fri 1 no such key"),
        ),
    ],
)
def test_each_rule_and_each_message_is_a_symptom_of_its_own(kind, details) -> None:
    first, same, other = (run(violation(kind, "one cause", detail=text)) for text in details)
    assert (code(same, accepting(first)), code(other, accepting(first))) == (0, 1)


ZOOKEEPER = (
    "Caused by: java.io.EOFException",
    "Caused by: java.io.IOException: No snapshot found, but there are log entries.",
    "Caused by: java.io.IOException: The accepted epoch, 1 is less than the current epoch, 2",
)


def no_start(line: str) -> Anomaly:
    return Exited([line]).known_by(violation(causes.EXITS, causes.EXITS, detail=line))


def test_three_messages_have_three_ids_and_their_old_entry_still_covers_them() -> None:
    runs = [run(no_start(line)) for line in ZOOKEEPER]
    assert len({judge(record).ending.findings[0].id for record in runs}) == 3
    symptoms = (
        "does not start again: Caused by java io EOFException",
        "does not start again: Caused by java io IOException No snapshot found but there are log "
        "entries",
    )
    name = id_of("raft", "guess: does not start again")
    old = Accepted((AcceptedEntry(name, reason="x", symptoms=symptoms, faults=("partition",)),))
    assert [code(record, old) for record in runs] == [0, 0, 1]


PYTHON = """Traceback (most recent call last):
  File "/srv/{run}/kv.py", line {run}, in {function}
    self.state = json.load(file)
                 ^^^^^^^^^^^^^^^
  File "/usr/lib/python3.11/json/decoder.py", line 355, in raw_decode
    raise JSONDecodeError("Expecting value", s, err.value) from None
json.decoder.JSONDecodeError: Expecting value: line 1 column {run} (char 0)"""
GO = """panic: runtime error: index out of range [{run}] with length 0

goroutine {run} [running]:
main.(*Store).{function}(0xc000{run}, {{0x1, 0x2}})
\t/home/{run}/store.go:{run} +0x1d
main.main()
\t/home/{run}/main.go:9 +0x2a"""
JAVA = """Exception in thread "main" java.io.EOFException
\tat java.base/java.io.DataInputStream.readInt(DataInputStream.java:398)
\tat shop.Store.{function}(Store.java:{run})"""
STACKS = PYTHON, GO, JAVA


def died(text: str, run_number: int = 1, function: str = "") -> RunRecord:
    lines = text.format(run=run_number, function=function).splitlines()
    exited = Exited(lines)
    return run(exited.known_by(violation(causes.EXITS, causes.EXITS, detail=exited.line)))


def is_one_finding(first: RunRecord, second: RunRecord) -> bool:
    is_covered = code(second, accepting(first)) == 0
    assert is_covered == (judge(first).ending.own.id == judge(second).ending.own.id)
    return is_covered


@pytest.mark.parametrize(
    "files",
    [
        ("TERM", "SNAPSHOT"),
        ("RaftState", "Snapshot"),
        ("raft/meta.json", "kv/meta.json"),
        ("wal-00{run}.bin", "snap-00{run}.bin"),
        ("wal_00{run}", "index_00{run}"),
        ("segment00{run}", "snapshot00{run}"),
        ("MANIFEST-00{run}", "OPTIONS-00{run}"),
    ],
    ids=str,
)
def test_each_file_that_a_server_cannot_load_is_a_finding(files) -> None:
    one, other = (f"fatal: cannot load /runs/{{run}}/n{{run}}/data/{file}: bad" for file in files)
    assert is_one_finding(died(one), died(one, 2))
    assert not is_one_finding(died(one), died(other))


@pytest.mark.parametrize(
    "names",
    [(".tmpXyZabc", ".tmpQrStuV"), ("4fe1-dead-77.snap", "beef-09a2-c1.snap"), ("ab12", "c3f0")],
    ids=str,
)
def test_the_random_part_of_a_name_makes_no_other_finding(names) -> None:
    assert is_one_finding(*(died(f"fatal: cannot load /n1/data/{name}: bad") for name in names))


@pytest.mark.parametrize("stack", STACKS, ids=["python", "go", "java"])
def test_each_function_in_which_a_server_crashes_is_a_finding(stack) -> None:
    first = died(stack, 1, "loadTerm")
    assert "loadTerm" in judge(first).ending.own.title
    assert is_one_finding(first, died(stack, 2, "loadTerm"))
    assert not is_one_finding(first, died(stack, 1, "loadSnapshot"))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("fatal: cannot load /n1/data/TERM: bad", "fatal cannot load bad"),
        (PYTHON, "json decoder JSONDecodeError Expecting value line column char"),
    ],
    ids=["file", "stack"],
)
def test_an_entry_of_0_8_covers_its_message_but_gives_no_id_to_other_runs(text, words) -> None:
    name, record = id_of("raft", f"exit: {words}"), died(text, 1, "load")
    symptoms = (f"does not start again: {words}",)
    old = Accepted((AcceptedEntry(name, reason="x", symptoms=symptoms, faults=("partition",)),))
    assert (code(record, old), code(died("fatal: no log"), old)) == (0, 1)
    assert name not in (judge(record).ending.own.id, *judge(record).ending.own.other_ids)


def test_a_title_keeps_the_words_of_the_server() -> None:
    record = died("2027-01-05 17:05:42,729 FATAL cannot load /tmp/a1/n2/data/raft/TERM: 0 bytes")
    title = "a server does not start again (FATAL cannot load raft/TERM: 0 bytes)"
    assert judge(record).ending.own.title == title


def test_two_messages_of_one_run_are_two_findings() -> None:
    crash = violation(findings.SERVER_CRASHED, detail="panic: no term")
    assert len(judge(run(crash, no_start("panic: no term"))).ending.findings) == 1
    both = run(crash, no_start("panic: no log"))
    assert len(judge(both).ending.findings) == 2
    symptoms = "server crashed: panic no term", "does not start again: panic no log"
    name = id_of("raft", "guess: server crashed")
    assert (
        code(both, Accepted((AcceptedEntry(name, reason="x", symptoms=symptoms, faults=("any",)),)))
        == 0
    )


def test_a_memory_error_covers_none_at_another_place_unless_its_entry_is_old() -> None:
    head = "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x602"
    cache, index = (
        run(violation(findings.SERVER_CRASHED, detail=head, message=head, place=place))
        for place in ("in_cache (kv.c)", "in_index (kv.c)")
    )
    assert (code(cache, accepting(cache)), code(index, accepting(cache))) == (0, 1)
    symptom = "server crashed: ERROR AddressSanitizer heap use after free on address"
    name = id_of("raft", "guess: server crashed")
    old = Accepted((AcceptedEntry(name, reason="x", symptoms=(symptom,), faults=("any",)),))
    assert (code(cache, old), code(index, old)) == (0, 0)


@pytest.mark.parametrize(
    ("rule", "is_covered"), [("commit-first", True), ("", True), ("one-vote", False)]
)
def test_an_entry_covers_only_its_broken_rules(rule: str, is_covered: bool) -> None:
    seen = Sighting(LOSS, causes.UNREPLICATED, faults=("kill",), rule="commit-first")
    defect = Finding("1111111", "lost data", Harm.LOST, sightings=(seen,))
    accepted = Accepted((*entries_for("db", defect, [defect], "known"),))
    judged = accepted.judge(replace(defect, sightings=(replace(seen, rule=rule),)))
    assert bool(judged.accepted) == is_covered
    assert is_covered or rule in judged.outside


def test_a_tested_cause_needs_no_scope_but_covers_no_worse_harm() -> None:
    defect = replace(TESTED, sightings=IN_SEARCH)
    accepted = Accepted((*entries_for("db", defect, [defect], "known"),))
    elsewhere = replace(defect, sightings=(Sighting(findings.SERVER_CRASHED, nodes=3),))
    assert accepted.judge(elsewhere).accepted == "known"
    assert not accepted.judge(replace(defect, harm=Harm.LOST)).accepted
    assert not accepted.judge(with_test(defect, None)).accepted
    assert not accepted.judge(replace(defect, id="abc1235")).accepted


@pytest.mark.parametrize("harm", Harm)
def test_no_entry_covers_a_worse_harm(harm: Harm) -> None:
    defect = replace(TESTED, harm=harm, sightings=IN_SEARCH)
    accepted = Accepted((*entries_for("db", defect, [defect], "known"),))
    covered = [one for one in Harm if accepted.judge(replace(defect, harm=one)).accepted]
    assert covered == [*Harm][harm.rank :]


@pytest.mark.parametrize("worse", [LOSS, findings.MISSING])
def test_the_symptoms_limit_the_harm_of_an_old_entry(worse: str) -> None:
    stale = run(violation(findings.STALE_READ, causes.UNREPLICATED))
    old = Accepted((replace(accepting(stale).entries[0], harm=""),))
    assert (code(stale, old), code(run(violation(worse, causes.UNREPLICATED)), old)) == (0, 1)


def test_an_entry_holds_in_each_checkout_and_with_its_old_id() -> None:
    here, there = (
        run(violation(findings.MISSING), target=name, stable_name="raft") for name in "ab"
    )
    (entry,) = accepting(here).entries
    assert there.plan and entry.is_about(there.plan.spec) and code(there, accepting(here)) == 0
    old = replace(entry, id=id_of("a", "guess: inconsistent"), system="a", harm="")
    assert code(here, Accepted((old,))) == 0


def test_each_rule_of_an_application_is_a_finding() -> None:
    one, two = (violation(findings.BROKEN_INVARIANT, detail=name) for name in ("one", "two"))
    both = run(one, two)
    assert len({defect.id for defect in judge(both).ending.findings}) == 2
    first = accepting(both)
    assert code(both, first) == 1
    accepted = accepting(both, before=first)
    assert [code(record, accepted) for record in (both, run(two), run(two, one))] == [0, 0, 0]


def test_a_suite_names_each_defect_of_one_run(tmp_path: Path) -> None:
    kinds = [
        LOSS,
        findings.READ_UNWRITTEN,
        findings.STALE_READ,
        findings.NO_PROGRESS_AFTER_THE_HEAL,
    ]
    stale = violation(kinds[2], at_ns=BEFORE_FAULTS)
    record = judge(run(violation(), violation(kinds[1]), stale, violation(kinds[3])))
    spec = records.PLAN.spec
    job = SuiteJob(tmp_path, until=0)
    summary = job.complete(replace(record, folder=tmp_path), summary_of(record, spec, 0))
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(spec)], 0, 1)
        results.add(min(results.combinations(number)), summary, tmp_path / "run")
        failures = results.suite(number).failures
    assert [dict(one.symptoms) for one in failures] == [{kind: 1} for kind in kinds]
    assert [one.finding for one in failures] == [*summary.findings]
    assert [one.id for one in summary.findings] == [one.id for one in record.ending.findings]
    assert {one.first.folder for one in failures} == {"run"}


def test_the_example_of_a_suite_has_the_cause_that_the_suite_names(tmp_path: Path) -> None:
    runs = {"loss": violation(), "stale": violation(findings.STALE_READ, causes.UNREPLICATED)}
    job = SuiteJob(tmp_path, until=0)
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(records.PLAN.spec)], 0, 2)
        for seed, (name, anomaly) in enumerate(runs.items()):
            record, spec = judge(run(anomaly)), replace(records.PLAN.spec, seed=seed)
            summary = job.complete(replace(record, folder=tmp_path), summary_of(record, spec, 0))
            results.add(min(results.combinations(number)), summary, tmp_path / name)
        (failure,) = results.suite(number).failures
    assert (failure.cause, failure.first.folder) == (causes.UNREPLICATED, "stale")


def test_a_replay_follows_the_worst_violation_and_keeps_its_id() -> None:
    stale = violation(findings.STALE_READ, at_ns=BEFORE_FAULTS)
    then = judge(run(violation(cause=causes.NOT_ON_DISK), stale))
    now = triage(run(violation()), original=then)
    assert now.ending.findings[0].id == then.ending.findings[0].id
    assert wanted_of(then).is_in(now) and not wanted_of(then).is_in(run(stale))


def test_a_race_needs_a_scope_even_if_it_was_tested() -> None:
    race = replace(TESTED, sightings=(Sighting(findings.STALE_READ, causes.RACE),))
    accepted = Accepted((*entries_for("db", race, [race], "known"),))
    assert accepted.judge(with_test(race, None)).accepted
    assert not accepted.judge(replace(race, sightings=(Sighting(LOSS, causes.RACE),))).accepted


def test_the_guesses_that_a_suite_has_joined_get_a_scope() -> None:
    defect = replace(TESTED, sightings=IN_SEARCH)
    seen = Sighting(LOSS, causes.NOT_ON_DISK, "power", faults=("power",))
    guess = Finding("1111111", "not on disk", Harm.LOST, sightings=(seen,))
    accepted = Accepted((*entries_for("db", defect, [guess, defect], "known"),))
    assert accepted.judge(guess).id == defect.id
    assert not accepted.judge(replace(guess, sightings=(replace(seen, faults=("kill",)),))).accepted


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"faults": records.inadequate().faults}, ExitCode.INADEQUATE),
        ({"more": [CheckResult("other", Verdict.UNKNOWN, "no time")]}, ExitCode.UNKNOWN),
        (
            {"more": [CheckResult("other", Verdict.INVALID, "", (violation(),), limit="9 s")]},
            ExitCode.UNKNOWN,
        ),
        ({"trouble": EnvironmentFailure("no Docker")}, ExitCode.ENVIRONMENT),
        ({"trouble": KeyboardInterrupt()}, ExitCode.INTERRUPTED),
        (
            {"more": [CheckResult(CRASH_STATES, Verdict.INVALID, "", figures={UNJUDGED: "few"})]},
            ExitCode.INADEQUATE,
        ),
    ],
)
def test_an_accepted_finding_makes_no_other_outcome_pass(options, expected) -> None:
    record = run(violation(), **options)
    judged = judge(record, accepting(record))
    assert judged.ending.command_exit_code is expected
    assert "ACCEPTED" not in final.verdict(judged)[0]
    assert ET.fromstring(junit.render(build(judged))).find(".//error") is not None
    checked = replace(record, ending=ending_again(record, record.results))
    assert code(checked, accepting(record)) != 0


def test_a_load_that_stopped_at_the_finding_has_tested_too_little() -> None:
    record = replace(run(violation()), noticed=Noticed(1, "k", 1, 1, stopped=True))
    record = replace(record, ending=ending(record, record.results))
    assert code(record, accepting(record)) == ExitCode.INADEQUATE


def test_every_view_shows_the_reason_as_text() -> None:
    record, reason = run(violation()), f"{records.HOSTILE}\n::error::\x1b[31m```"
    report = build(judged := judge(record, accepting(record, reason)))
    assert final.verdict(judged)[0].split() == ["✓", "ACCEPTED", "(exit", "code", "0)"]
    page, screen = html.render(report), "\n".join(final.lines(report))
    assert "&lt;img src=x" in page and records.HOSTILE not in page
    assert "onerror" in screen and "\x1b" not in screen and "harness accept" not in screen
    suite = ET.fromstring(junit.render(report))[0]
    assert (suite.get("failures"), suite.get("errors")) == ("0", "0")
    assert "onerror" in suite.findall(".//skipped")[0].attrib["message"]
    (notice,) = annotations.commands([report])
    assert notice.startswith("::notice ") and "\n" not in notice
    assert "✓ ACCEPTED |" in annotations.summary([report])
    data = json.loads(json_line(judged))
    assert (data["exit_code"], data["findings"][0]["accepted"]) == (0, reason)


def test_a_search_counts_with_the_findings_that_are_not_accepted() -> None:
    own = replace(TESTED, accepted="known")
    other = replace(TESTED, id="2222222", witness=Witness(folder="findings/2"))
    found = RunSummary(RunSpec(), "invalid", ExitCode.VIOLATION, "", kind="a kind")
    judged = replace(run(violation()).ending, findings=(other, own))
    counted = replace(found, findings=judged.findings, judged=judged).without_accepted()
    assert (counted.exit_code, counted.unaccepted) == (ExitCode.VIOLATION, (other,))
    judged = replace(judged, findings=(replace(other, accepted="too"), own))
    counted = replace(found, findings=judged.findings, judged=judged).without_accepted()
    assert (counted.exit_code, counted.word, counted.unaccepted) == (ExitCode.VALID, "accepted", ())


def test_the_screen_of_a_search_leads_to_the_finding_that_is_not_accepted() -> None:
    record = run(violation())
    new = replace(TESTED, id="2222222", title="the second", witness=Witness(folder="findings/2"))
    defects = new, replace(TESTED, accepted="known")
    lines = final.lines(build(replace(record, ending=replace(record.ending, findings=defects))))
    assert lines[0].startswith("✕ BROKEN") and lines[-1].endswith("/findings/2")
    assert any(line.startswith("  Not accepted: the second (2222222") for line in lines)


def test_a_suite_spends_its_budget_on_other_faults() -> None:
    def faults(system: str) -> set[str]:
        accepted = Accepted((AcceptedEntry(TESTED.id, system, avoid=("crash", "disk", "power")),))
        runs = Explorer(RunSpec(runtime="sim"), 600, accepted).foresee(600, 1)
        return {name for spec in islice(runs, 2) for name in spec.nemeses}

    assert any(map(loses_unsynced, faults("etcd")))
    assert faults("raft") and not any(map(loses_unsynced, faults("raft")))


@pytest.mark.parametrize(("fault", "is_retired"), [("kill", True), ("crash:every", False)])
def test_faults_rest_after_two_runs_with_only_accepted_findings(fault, is_retired) -> None:
    rule = Retirement()
    for _ in range(2):
        assert not rule.reasons
        rule.learn(Turn("", "", RunSpec(nemeses=(fault,)), ExitCode.VIOLATION, is_accepted=True))
    assert bool(rule.reasons) == is_retired


ENTRY = '[[finding]]\nid = "abc1234"\nreason = "known"\n'


def test_any_reason_is_read_as_it_was_written() -> None:
    reason = "".join(map(chr, range(300))) + '\u202e\U0001f600\U000e0001"\n[[finding]]\\'
    (table,) = tomllib.loads(AcceptedEntry("abc1234", reason=reason).text())["finding"]
    assert table["reason"] == reason


@pytest.mark.parametrize(
    "text",
    ["", "\ufeff", "# ours", ENTRY.rstrip(), f"\ufeff{ENTRY}", ENTRY.replace("\n", "\r\n")],
    ids=ascii,
)
def test_an_edited_file_is_read_and_stays_as_it_is(text: str) -> None:
    Path(FILE).write_bytes(text.encode())
    before, new = accepted_for().entries, AcceptedEntry("1234567", reason="a\nb", nodes=(3,))
    assert len(before) == text.count("abc1234")
    add_entries([new])
    after = Path(FILE).read_bytes().decode()
    assert accepted_for().entries == (*before, new) and after.startswith(text)
    assert after.count("\r\n") == (after.count("\n") if "\r" in text else 0)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (b"abc1234\n", "not TOML"),
        (ENTRY.encode("utf-16"), "not in UTF-8"),
        (b"<<<<<<< HEAD\n", "merge conflict"),
        (b'[run]\nnemesis = "kill"\n', "table [[finding]], not 'run'"),
        (b'finding = ["abc1234"]', "table [[finding]]"),
        (b'[[finding]]\nid = "abc1234"\nreason = " "', "Say why"),
        (b'[[finding]]\nid = 1234567\nreason = "x"', "in quotes"),
        (b'[[finding]]\nid = "*"\nreason = "x"', "7 letters and digits"),
        (f'{ENTRY}fault = ["kill"]'.encode(), "did you mean faults?"),
        (f"{ENTRY}faults = []".encode(), "one or more"),
        (f'{ENTRY}harm = "some"'.encode(), "unknown harm"),
        (f'{ENTRY}rate = "3/2"'.encode(), "share of runs"),
        (b"version = 2", "Update the harness"),
        (b"a = " + b"[" * 5000, "not TOML"),
    ],
    ids=range(14),
)
def test_a_wrong_file_gets_one_line(content: bytes, words: str) -> None:
    Path(FILE).write_bytes(content)
    with pytest.raises(UsageError) as caught:
        accepted_for()
    message = str(caught.value)
    assert message.startswith(FILE) and words in message and "\n" not in message

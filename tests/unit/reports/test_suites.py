"""Tests the summary of a suite, from stored runs to lines, JUnit XML and the page."""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from html import unescape
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.checker.service.questions import question
from harness.core.checklist import CHECKLIST, FAILOVER, HOP
from harness.core.plan import Plan, RunSpec
from harness.core.results import causes
from harness.core.results.causes import Cause, CauseTest
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.results.sightings import Sighting
from harness.core.run import Listed
from harness.core.units import SECOND
from harness.core.verdict import Doubt, ExitCode, Sign
from harness.reports.exports import suite_files, suites
from harness.reports.exports.brief import ANSWER, Brief
from harness.reports.pages import index, outages
from harness.reports.terminal.suite_screen import Summary
from harness.series.suite_log import SuiteLog
from harness.store.reductions import SmallRun
from harness.store.results import Results
from harness.suite_results.campaign import (
    Combination,
    Covered,
    Example,
    RunSummary,
    Suite,
    of_suite,
)
from harness.suite_results.figures import Outage, RunFigures
from harness.suite_results.novelty import Novelty, Tested
from tests.support.summaries import with_finding

SET, REGISTER = (RunSpec(target="shop", workload=it) for it in ("set", "register"))
OUT = Path("runs")
OLD, NEW = Tested("a" * 40, harness="1"), Tested("b" * 40, harness="1")

PASSED = RunSummary(SET, "valid", ExitCode.VALID, "", wall_s=2.0)
TOO_LITTLE = RunSummary(SET, "inadequate", ExitCode.INADEQUATE, "Few.", wall_s=5, kind="inadequate")
BROKEN = replace(PASSED, word="invalid", exit_code=ExitCode.VIOLATION, sentence="Gone.")
LOSS = replace(BROKEN, kind="set: lost element", symptom="lost element")
DISCARDED = replace(LOSS, cause=causes.UNREPLICATED)
STALE = replace(BROKEN, spec=REGISTER, kind="linearizable: stale read", symptom="stale read")


def brief(suite: Suite) -> Brief:
    return Brief(suite, OUT, of_suite(suite, ()))


def page_of(suite: Suite) -> str:
    return index.render(index.Index([], brief(suite)), OUT)


def printed(suite: Suite, width: int = 0) -> list[str]:
    return Summary(brief(suite), width).lines()


@dataclass
class Project:
    results: Results
    out: Path

    def suite(self, tested: Tested, *runs: RunSummary, resumed: Tested | None = None) -> Suite:
        """Stores a suite with these runs, and reads it again."""
        specs = list(dict.fromkeys(it.spec for it in runs))
        number = self.results.begin([*map(Combination, specs)], 0, len(runs), tested)
        self.results.resume(number, resumed or tested)
        places = dict(zip(specs, self.results.combinations(number), strict=True))
        for seed, run in enumerate(runs):
            seeded = replace(run, spec=replace(run.spec, seed=seed))
            self.results.add(places[run.spec], with_finding(seeded), self.out / f"run{seed}")
        return self.results.suite(number)

    def summary(self, tested: Tested, *runs: RunSummary) -> str:
        return "\n".join(printed(self.suite(tested, *runs)))


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    with closing(Results(tmp_path, make=True)) as results:
        yield Project(results, tmp_path)


def test_one_bug_is_one_failure_and_then_known(project: Project) -> None:
    first = project.summary(OLD, LOSS, DISCARDED, STALE, PASSED)
    assert first.count("✕ shop") == 1
    assert "shop  lost data  (new: no earlier suite tested these options)" in first
    assert "(a guess): Writes are acknowledged before a majority has them.\n" in first
    assert "symptoms lost element (2), stale read (1)\n" in first
    assert "in 3 of 4 such runs" in first
    second = project.summary(OLD, STALE, PASSED)
    assert second.count("✕ shop") == 1
    assert "(known since 20" in second


def test_a_terminal_gets_violations_last_and_whole_commands(project: Project) -> None:
    suite = project.suite(OLD, replace(LOSS, sentence="It is gone. " * 20), TOO_LITTLE)
    lines = printed(suite, 60)
    assert [line[0] for line in lines if line.startswith(("▲", "✕"))] == ["▲", "✕", "✕"]
    assert lines[-1] == "  Next: Repeat it  harness replay runs/run0"
    assert [line.split()[1] for line in lines if len(line) > 60] == []
    page = page_of(suite)
    assert "Few." in page.partition("Without a verdict")[2] and page.count("new: ") == 1


@pytest.mark.parametrize("number", [1, 3, 5, 12, 40])
def test_the_last_screen_has_each_finding_once_and_the_verdict(
    project: Project, number: int
) -> None:
    long = replace(LOSS, sentence="It is gone. " * 20)
    runs = [replace(long, cause=f"defect <{place}>") for place in range(number)]
    suite = project.suite(OLD, *runs, TOO_LITTLE)
    lines = printed(suite, 80)
    screen = "\n".join(lines[-23:])
    assert max(map(len, lines)) <= 80
    ids = [failure.finding.id for failure in suite.failures if failure.finding]
    heads = [line for line in lines[-23:] if line.startswith("✕ shop  lost data")]
    counts = [sum(name in head for head in heads) for name in ids]
    assert len(ids) == number and all(name in lines[2 + at] for at, name in enumerate(ids))
    assert max(counts) == 1 and "✕ BROKEN" in screen and screen.count("Next: ") == 1
    hidden = number - sum(counts)
    assert f"has {hidden} more findings" in screen if number == 40 else not hidden


def test_each_finding_has_its_cause(project: Project) -> None:
    suite = project.suite(OLD, LOSS)
    (failure,) = suite.failures
    assert failure.finding is not None
    for test, label in ((CauseTest(), "Cause (tested)"), (None, "Likely cause (a guess)")):
        defect = replace(
            failure.finding, likely_cause=Cause(evidence=("<b> is not synced.",), test=test)
        )
        known = replace(suite, failures=(replace(failure, finding=defect),))
        assert f"  {label}: <b> is not synced." in printed(known)
        assert f"{label}:</b> &lt;b&gt; is not synced." in page_of(known)


def test_the_page_lists_each_promise_with_its_result(project: Project) -> None:
    def checked(run: RunSummary, word: str) -> RunSummary:
        return replace(
            run, checks=(("liveness", "It serves.", "valid"), ("set", "It keeps.", word))
        )

    runs = checked(PASSED, "valid"), checked(LOSS, "invalid"), checked(TOO_LITTLE, "valid")
    page = page_of(project.suite(OLD, *runs))
    table = page.partition("Checked promises")[2].partition("</table>")[0]
    rows = [re.sub("(<[^>]*>)+", "|", row) for row in table.splitlines() if "It " in row]
    assert rows == [
        "|set|✕ broken|It keeps.|1 broken, 1 inconclusive, 1 passed|",
        "|liveness|✓ passed|It serves.|2 passed, 1 inconclusive|",
    ]


def test_a_level_has_not_passed_beside_a_finding_of_wrong_data(project: Project) -> None:
    passed = replace(PASSED, checks=(("linearizable", "It is atomic.", "valid"),))

    def row(*runs: RunSummary) -> str:
        page = page_of(project.suite(OLD, *runs))
        return next(line for line in page.splitlines() if "It is atomic." in line)

    assert "✓ passed" in row(passed)
    assert "▲ see the findings" in row(passed, STALE)


def test_the_next_step_after_a_published_bug_leaves_it_out(project: Project) -> None:
    text = project.summary(OLD, replace(STALE, cause=causes.UNPROTECTED_UPSERT))
    assert "A published bug" in text and text.endswith(
        "--sql-variety no-writing-reads to the command"
    )


def test_people_and_programs_read_the_same_name(project: Project) -> None:
    suite = project.suite(OLD, replace(LOSS, spec=replace(SET, nemeses=("stale-leader",))))
    assert "stale-leader" in page_of(suite)
    assert "stale-leader" in str(suites.to_data(suite, 1))
    assert 'name="shop set stale-leader"' in suite_files.to_junit(brief(suite), ())


def test_the_progress_of_a_resumed_suite_has_its_earlier_failures(project: Project) -> None:
    number, progress = project.suite(OLD, LOSS, TOO_LITTLE).number, Mock()
    SuiteLog(project.results, number, project.out, 1, progress).show([SET] * 8)
    assert progress.details[5:] == [
        "  running  shop set partition, seed 0",
        "  and 2 more",
        "✕ shop  lost data",
    ]


def test_a_new_failure_names_its_commits(project: Project) -> None:
    project.suite(OLD, *[PASSED] * 4)
    suite = project.suite(NEW, *[LOSS] * 4)
    for text in (
        "\n".join(printed(suite)),
        suite_files.to_markdown(brief(suite)).replace("\\", ""),
        suite_files.to_junit(brief(suite), {"invalid"}),
        page_of(suite),
    ):
        assert "new: not in 4 earlier runs" in text
        assert "last without it: aaaaaaaaaa, first with it: bbbbbbbbbb" in text
        assert "harness bisect runs/run0 --good aaaaaaaaaa" in text


@pytest.mark.parametrize(
    ("now", "words"),
    [
        (OLD, "first seen, but not caused by a change of the code"),
        (replace(OLD, changes="1"), "first with it: aaaaaaaaaa with uncommitted changes"),
        (replace(OLD, files="1"), "began    files have changed"),
        (replace(OLD, harness="2"), "began    the harness has changed from 1 to 2"),
    ],
)
def test_one_commit_is_not_bisected(project: Project, now: Tested, words: str) -> None:
    project.suite(OLD, *[PASSED] * 4)
    text = project.summary(now, *[LOSS] * 4)
    assert words in text
    assert "bisect" not in text


def test_inconclusive_runs_do_not_show_that_a_commit_was_good(project: Project) -> None:
    project.suite(OLD, PASSED, *[TOO_LITTLE] * 9)
    assert "may be old: 1 earlier run could have missed it" in project.summary(NEW, *[LOSS] * 4)


def test_new_options_are_the_reason_only_if_old_ones_pass(project: Project) -> None:
    project.suite(OLD, PASSED)
    assert "new: no earlier suite tested these options" in project.summary(OLD, PASSED, STALE)
    counter = replace(LOSS, spec=replace(SET, workload="counter"))
    assert "not caused by a change" in project.summary(OLD, LOSS, *[counter] * 9)


def test_a_suite_that_is_resumed_with_other_code_has_no_commit(project: Project) -> None:
    assert project.suite(OLD, PASSED).tested == OLD
    assert project.suite(OLD, PASSED, resumed=NEW).tested is None


@pytest.mark.parametrize(("failing", "tag"), [((), "skipped"), (("inadequate",), "error")])
def test_junit_has_times_and_no_inconclusive_run_passes(
    project: Project, failing: tuple[str, ...], tag: str
) -> None:
    other = replace(TOO_LITTLE, spec=replace(SET, workload="counter"))
    suite = project.suite(OLD, PASSED, PASSED, TOO_LITTLE, STALE, other)
    root = ET.fromstring(suite_files.to_junit(brief(suite), {"invalid", *failing}))
    cases = {
        case.get("name"): (case.get("time"), [it.tag for it in case if it.tag != "system-out"])
        for case in root.iter("testcase")
    }
    assert cases == {
        "shop set partition": ("4.000", []),
        "shop set partition (inconclusive runs)": ("5.000", [tag]),
        "shop register partition": ("2.000", ["failure"]),
        "shop counter partition": ("0.000", ["error"]),
        "shop counter partition (inconclusive runs)": ("5.000", [tag]),
    }


def test_the_finding_of_a_search_is_repeated_from_its_folder() -> None:
    def command(nodes: int) -> str:
        spec = RunSpec(nemeses=("crash:every",), nodes=nodes, runtime="netns")
        return suites.repeat_command(Example(spec, "", "a/findings/2"), Path("runs"))

    assert command(1) == command(3) == "harness replay runs/a/findings/2"
    assert command(2).startswith("harness run ")


def test_a_finding_leads_with_its_worst_run(project: Project) -> None:
    mild = replace(STALE, cause=causes.UNREPLICATED, sentence="Old.", shape="no fault")
    (failure,) = project.suite(OLD, mild, DISCARDED).failures
    assert (failure.first.sentence, failure.shape) == ("Gone.", "")


def test_two_findings_never_share_an_id(project: Project) -> None:
    runs = (replace(STALE, faults=(fault,)) for fault in ("kill", "partition"))
    assert [one.share.found for one in project.suite(OLD, *runs).failures] == [2]


def test_a_run_with_two_findings_of_a_later_failure_counts_once(project: Project) -> None:
    one, other = (
        guessed(replace(STALE, cause=cause)) for cause in (causes.OLD_LEADER, causes.NEW_LEADER)
    )
    project.suite(
        OLD,
        replace(
            one, findings=(*one.findings, replace(other.findings[0], witness=Witness(folder="b")))
        ),
    )
    (failure,) = project.suite(NEW, STALE).failures
    assert failure.origin.novelty is Novelty.KNOWN


@pytest.mark.parametrize(("year", "tone"), [(2001, "good"), (2999, "bad")])
def test_only_later_runs_colour_the_page_of_a_suite(project: Project, year: int, tone: str) -> None:
    suite = project.suite(OLD, replace(PASSED, faults=("kill", "kill"), operations=1234))
    other = Listed(OUT / "set" / f"{year}0101T000000Z-1", "invalid", "Gone.")
    page = index.render(index.Index([other], brief(suite)), OUT)
    assert f'class="verdict {tone}"' in page and "<td>2</td><td>1,234</td>" in page
    assert ("before this suite" in page) == (tone == "good")


STEPS = SmallStep(41, "n3 was killed.", ("n3 logged “<b>”",)), SmallStep(42, "n3 restarted.")
NEEDS = "It needs a kill of n3 (step 41)."
SMALL = Reduction(
    "", "a/small", STEPS, 1, None, NEEDS, ("Without step 41, 0 of 4 runs failed.",), 5, 5
)


def guessed(run: RunSummary) -> RunSummary:
    return with_finding(run, "X.")


def with_small_run(project: Project, small: SmallRun, *runs: RunSummary) -> Suite:
    """Stores the reduced run for the last finding of a suite."""
    suite = project.suite(OLD, *runs)
    project.results.add_small_run(suite.number, suite.failures[-1], small)
    return project.results.suite(suite.number)


def test_each_view_of_a_reduced_finding_has_its_steps_and_no_guess(project: Project) -> None:
    run = guessed(DISCARDED)
    suite = with_small_run(project, SmallRun(SMALL, "Gone again.", run.findings[0]), run)
    page = page_of(suite)
    junit = ET.fromstring(suite_files.to_junit(brief(suite), ())).findtext(".//failure") or ""
    for text in ("\n".join(printed(suite)), suite_files.to_markdown(brief(suite)), junit, page):
        assert text.index("in 5 of 5 runs") < text.index("n3 was killed.") < text.index(NEEDS)
        assert "a guess" not in text
    assert "“&lt;b&gt;”" in page
    assert printed(suite)[-1].endswith("harness confirm runs/a/small")
    assert suite.failures[0].quickest.folder == "run0"


def test_many_steps_do_not_push_the_violation_off_the_screen(project: Project) -> None:
    run, steps = guessed(DISCARDED), tuple(SmallStep(n, "n3 was killed.") for n in range(60))
    small = SmallRun(replace(SMALL, steps=steps), "Gone again.", run.findings[0])
    text = "\n".join(printed(with_small_run(project, small, run)))
    assert text.index("Gone again.") < text.index("with 60 steps") < text.index(NEEDS)


def test_a_failed_reduction_keeps_the_original_and_says_so(project: Project) -> None:
    small = SmallRun(Reduction("The reduction was interrupted."))
    suite = with_small_run(project, small, guessed(DISCARDED))
    assert "This run was not reduced. The reduction was interrupted." in "".join(printed(suite))
    assert suite.failures[0].first.folder == "run0"


def test_a_walk_with_the_missing_sync_of_a_search_is_no_second_finding(project: Project) -> None:
    seen = Sighting("lost element", "a missing sync of snap")
    title = f"lost data ({seen.cause})"
    sync = Finding("0123abc", title, Harm.LOST, seen.symptom, (seen,), Cause(test=CauseTest()))
    search = replace(LOSS, cause=seen.cause, findings=(sync,))
    walk = guessed(replace(STALE, cause=causes.OLD_LEADER))
    assert len(project.suite(OLD, search, walk).failures) == 2
    small = SmallRun(SMALL, "Old.", replace(sync, harm=Harm.INCONSISTENT))
    (failure,) = with_small_run(project, small, search, walk).failures
    assert (failure.finding, failure.share.found) == (sync, 2)
    assert walk.findings[0] in failure.shown


def views(suite: Suite) -> list[str]:
    """The texts of the terminal, the job's summary, junit.xml and the page."""
    markdown = suite_files.to_markdown(brief(suite)).replace("\\", "")
    junit = "".join(ET.fromstring(suite_files.to_junit(brief(suite), ())).itertext())
    return ["\n".join(printed(suite)), markdown, junit, unescape(page_of(suite))]


def with_outages(run: RunSummary, *seconds: int, fault: str = "kill") -> RunSummary:
    outages = tuple(Outage(fault, "write", length * SECOND) for length in seconds)
    figures = RunFigures(2, 3, {fault: 4}, outages, versions={"shop": "1.2"})
    return replace(run, figures=figures)


def test_all_views_say_what_was_tested_and_what_a_pass_is_worth(project: Project) -> None:
    reached = replace(PASSED, points={CHECKLIST: {FAILOVER: 5}})
    runs = with_outages(reached, 1), with_outages(PASSED, 2), with_outages(TOO_LITTLE, 36)
    number = project.suite(OLD, *runs).number
    project.results.set_checklist(number, [FAILOVER, HOP], 0)
    for text in views(project.results.suite(number)):
        assert "PASSED" in text and "Tested shop 1.2 on 5 nodes, at commit aaaaaaaaaa." in text
        assert "went through 4 elections, 6 crashes and 1 of 2 situations." in text
        assert "no write succeeded for 36 s (kill)" in text


def test_elections_that_nobody_could_see_get_no_number(project: Project) -> None:
    for text in views(project.suite(OLD, replace(PASSED, figures=RunFigures()))):
        assert "Elections were not counted" in text and not re.search(r"\d election", text)
    for text in views(project.suite(OLD, PASSED)):  # As in a suite of an earlier release.
        assert "went through" not in text


def test_a_kind_of_call_is_named_if_it_has_worked_in_no_run(project: Project) -> None:
    never, rare = "no cas succeeded (index is closed)", "no delete succeeded (timed out)"
    first = RunFigures(kinds={"cas": never, "delete": rare}, low_rate="The load was low.")
    second = RunFigures(kinds={"cas": never, "delete": ""})
    runs = (replace(PASSED, figures=figures) for figures in (first, second))
    for text in views(project.suite(OLD, *runs)):
        assert f"Not checked: {never}." in text and rare not in text
        assert "The load was low. This concerns 1 of 2 runs." in text


def test_outages_stand_beside_those_of_the_last_suite_of_the_system(project: Project) -> None:
    project.suite(OLD, with_outages(PASSED, 20))
    project.suite(OLD, with_outages(replace(PASSED, spec=replace(SET, target="other")), 50))
    runs = with_outages(PASSED, 1, 2), with_outages(PASSED, 10), with_outages(PASSED, fault="pause")
    suite = project.suite(NEW, *runs)
    (project.out / "run1").mkdir()
    (project.out / "run1/report.html").touch()
    kill, pause = outages.rows(suite, project.out)
    assert kill.now == outages.Bar(
        "3 outages in 8 faults", "2.0 s", "10 s", 10, 50, "run1/report.html"
    )
    assert kill.before and (kill.before.worst, kill.before.link) == ("20 s", "")
    assert not pause.has_outage
    assert '<a href="run1/report.html"' in index.render(index.Index([], brief(suite)), project.out)


def test_a_question_has_its_answers_and_cannot_be_accepted(project: Project) -> None:
    plan = Plan(SET, "netns", SET.node_names, ())
    doubt = replace(question(Sign.NO_FAILOVER, "No write.", plan), id="0123abc")
    run = replace(PASSED, word="unknown", kind="unknown", exit_code=ExitCode.UNKNOWN, doubt=doubt)
    lines = [line for _, line in doubt.answers]
    assert lines[1:] and all(line in doubt.next_step for line in lines)
    for text in views(project.suite(OLD, run)):
        assert all(line in text.partition(ANSWER)[2] for line in lines)
        assert "harness accept" not in text and "harness-accepted" not in text
    sign = replace(run, doubt=Doubt(Sign.PANIC, "A panic.", "", detail="Err { x }", id="0123abc"))
    for text in views(project.suite(OLD, sign)):
        assert "harness accept" in text or "harness-accepted" in text
        assert "panic (Err" not in text.partition("harness-accepted")[0]


def test_a_system_that_never_started_is_not_blamed_on_the_checklist(project: Project) -> None:
    code, word = ExitCode.ENVIRONMENT, "environment"
    number = project.suite(OLD, RunSummary(SET, word, code, "n1 did not start.", kind=word)).number
    project.results.set_checklist(number, [FAILOVER], 600)
    suite = replace(project.results.suite(number), covered=Covered({}, 0, ()))
    for text in views(suite):
        assert "COULD NOT RUN" in text and "n1 did not start." in text
        assert "has reached" not in text and "--budget" not in text
    root = ET.fromstring(suite_files.to_junit(brief(suite), ()))
    assert root.find(".//testcase[@classname='harness.checklist']/error") is None

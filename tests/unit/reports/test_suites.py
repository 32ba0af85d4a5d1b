"""Tests the summary of a suite, from stored runs to lines, JUnit XML and the page."""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.core.plan import RunSpec
from harness.core.results import causes
from harness.core.results.defects import Defect, Harm, Sighting
from harness.core.results.reduction import Reduction, SmallStep
from harness.core.run import Listed
from harness.core.verdict import ExitCode
from harness.reports.exports import suites
from harness.reports.pages import index
from harness.reports.terminal.suite_screen import Summary
from harness.runs.judge.verdict import of_suite
from harness.series.suite_log import SuiteLog
from harness.store.reductions import SmallRun
from harness.store.results import Results
from harness.suite_results.campaign import Combination, Example, RunSummary, Suite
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


def printed(suite: Suite, width: int = 0) -> list[str]:
    return Summary(suite, OUT, of_suite(suite, ()), width=width).lines()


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
    page = index.render(index.Index([], suite), OUT)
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
    ids = [failure.defect.id for failure in suite.failures if failure.defect]
    heads = [line for line in lines[-23:] if line.startswith("✕ shop  lost data")]
    counts = [sum(name in head for head in heads) for name in ids]
    assert len(ids) == number and all(name in lines[2 + at] for at, name in enumerate(ids))
    assert max(counts) == 1 and "✕ BROKEN" in screen and screen.count("Next: ") == 1
    hidden = number - sum(counts)
    assert f"has {hidden} more findings" in screen if number == 40 else not hidden


def test_each_finding_has_its_cause(project: Project) -> None:
    suite = project.suite(OLD, LOSS)
    (failure,) = suite.failures
    assert failure.defect is not None
    for is_tested, label in ((True, "Cause (tested)"), (False, "Likely cause (a guess)")):
        defect = replace(failure.defect, cause="<b> is not synced.", is_tested=is_tested)
        known = replace(suite, failures=(replace(failure, defect=defect),))
        assert f"  {label}: <b> is not synced." in printed(known)
        assert f"{label}:</b> &lt;b&gt; is not synced." in index.render(index.Index([], known), OUT)


def test_the_page_lists_each_promise_with_its_result(project: Project) -> None:
    def checked(run: RunSummary, word: str) -> RunSummary:
        return replace(
            run, checks=(("liveness", "It serves.", "valid"), ("set", "It keeps.", word))
        )

    runs = checked(PASSED, "valid"), checked(LOSS, "invalid"), checked(TOO_LITTLE, "valid")
    page = index.render(index.Index([], project.suite(OLD, *runs)), OUT)
    table = page.partition("Checked promises")[2].partition("</table>")[0]
    rows = [re.sub("(<[^>]*>)+", "|", row) for row in table.splitlines() if "It " in row]
    assert rows == [
        "|set|✕ broken|It keeps.|1 broken, 1 inconclusive, 1 passed|",
        "|liveness|✓ passed|It serves.|2 passed, 1 inconclusive|",
    ]


def test_a_level_has_not_passed_beside_a_finding_of_wrong_data(project: Project) -> None:
    passed = replace(PASSED, checks=(("linearizable", "It is atomic.", "valid"),))

    def row(*runs: RunSummary) -> str:
        page = index.render(index.Index([], project.suite(OLD, *runs)), OUT)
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
    assert "stale-leader" in index.render(index.Index([], suite), OUT)
    assert "stale-leader" in str(suites.to_data(suite, 1))
    assert 'name="shop set stale-leader"' in suites.to_junit(suite, (), OUT)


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
        suites.to_markdown(suite, OUT).replace("\\", ""),
        suites.to_junit(suite, {"invalid"}, OUT),
        index.render(index.Index([], suite), OUT),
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
    root = ET.fromstring(suites.to_junit(suite, {"invalid", *failing}, OUT))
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
        OLD, replace(one, findings=(*one.findings, replace(other.findings[0], folder="b")))
    )
    (failure,) = project.suite(NEW, STALE).failures
    assert failure.origin.novelty is Novelty.KNOWN


@pytest.mark.parametrize(("year", "tone"), [(2001, "good"), (2999, "bad")])
def test_only_later_runs_colour_the_page_of_a_suite(project: Project, year: int, tone: str) -> None:
    suite = project.suite(OLD, replace(PASSED, faults=("kill", "kill"), operations=1234))
    other = Listed(OUT / "set" / f"{year}0101T000000Z-1", "invalid", "Gone.")
    page = index.render(index.Index([other], suite), OUT)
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
    page = index.render(index.Index([], suite), OUT)
    junit = ET.fromstring(suites.to_junit(suite, (), OUT)).findtext(".//failure") or ""
    for text in ("\n".join(printed(suite)), suites.to_markdown(suite, OUT), junit, page):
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
    sync = Defect("0123abc", title, Harm.LOST, seen.symptom, is_tested=True, sightings=(seen,))
    search = replace(LOSS, cause=seen.cause, findings=(sync,))
    walk = guessed(replace(STALE, cause=causes.OLD_LEADER))
    assert len(project.suite(OLD, search, walk).failures) == 2
    small = SmallRun(SMALL, "Old.", replace(sync, harm=Harm.INCONSISTENT))
    (failure,) = with_small_run(project, small, search, walk).failures
    assert (failure.defect, failure.share.found) == (sync, 2)
    assert walk.findings[0] in failure.shown

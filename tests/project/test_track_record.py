"""Tests that the README and the track record show the stored results."""

import json
import re
import shutil
from types import SimpleNamespace

import pytest

import count_seeded
import count_viewstamped
import measurement
from benchmarks.checker.families import Sample
from benchmarks.checker.measure import PORCUPINE, Measured
from benchmarks.checker.rows import Row
from compare_speeds import compare
from harness.core.results import causes
from harness.core.verdict import Verdict
from measurement import FOUND, MISSED, NOT_RUN, RESULTS, ROOT, Case, begin, load, store
from published.catalogue import BLIND, bugs, counted_bugs
from write_pages import BLOCK, PAGES, PARTS, cases_of, counted, filled, score

README, TRACK_RECORD, CASES, TUNED = PAGES


def scores_and_cases():
    return TRACK_RECORD.read_text() + CASES.read_text() + TUNED.read_text()


@pytest.fixture
def begun(tmp_path, monkeypatch):
    """A measurement that is stored in a copy of the results."""
    monkeypatch.setattr(measurement, "RESULTS", shutil.copytree(RESULTS, tmp_path / "results"))
    return begin("/somewhere/count.py", "--seed 1")


def test_the_pages_show_each_part_once_and_are_up_to_date():
    texts = [page.read_text() for page in PAGES]
    assert sorted(BLOCK.findall("".join(texts))) == sorted(PARTS)
    assert [filled(text) for text in texts] == texts, "Run `make docs`."


def test_the_blind_scores_never_change():
    assert score(cases_of("viewstamped-first")) == "11 of 15"
    assert score(cases_of("blind-3-first")) == "1 of 10"
    assert score(cases_of("history-first")) == "6 of 10 (1 could not run)"
    assert score(cases_of("canonical-first")) == "0 of 10"


def test_the_table_has_each_blind_score_once_and_the_readme_their_range():
    def bold(page):
        return re.findall(r"\*\*(\d+ of \d+.*?)\*\*", page.read_text())

    scores = [score(counted(path.stem)) for path in RESULTS.glob("*-first.json")]
    assert sorted(bold(CASES)) == sorted(scores)
    scores.sort(key=lambda words: int(words.split()[0]) / int(words.split()[2]))
    assert bold(README) == [scores[0], scores[-1]]


def test_the_readme_counts_the_systems_with_confirmed_bugs():
    page = (ROOT / "track-record" / "confirmed.md").read_text()
    systems = {*re.findall(r"(?m)^\| ([\w-]+)", page)} - {"system"}
    assert f"bugs in {len(systems)} real systems" in README.read_text()


def test_each_stored_case_of_a_published_bug_has_a_row():
    for name, listed in counted_bugs().items():
        for part in filter(load, (name, f"{name}-first")):
            assert {case.name for case in counted(part)} == {bug.title for bug in listed}


def test_a_published_bug_without_a_proof_is_listed_but_not_counted(begun):
    store("blind-3", begun, [Case(bug.title, FOUND) for bug in bugs(BLIND)])
    page, proven = filled(scores_and_cases()), len(counted_bugs()["blind-3"])
    assert f"No longer blind: {proven} of {proven}." in page
    assert f"| {proven} of {proven} |" in page
    assert all(bug.unproven in page for bug in bugs(BLIND))


def test_results_have_no_paths_of_a_machine():
    for path in RESULTS.iterdir():
        assert not re.search(r"""["'= ]/\w""", path.read_text()), path


def test_each_confirming_script_is_listed():
    page = (ROOT / "track-record" / "confirmed.md").read_text()
    listed = {*re.findall(r"published/confirm/([\w.]+)", page)}
    assert listed == {path.name for path in ROOT.glob("track-record/published/confirm/[a-z]*")}


def test_a_new_score_stands_beside_the_blind_one(begun):
    cases = [Case("primary-resumes", FOUND, seconds=7), Case("b", MISSED), Case("c", NOT_RUN)]
    store("viewstamped", begun, cases)
    assert "| **11 of 15** | 1 of 3 (1 could not run) |" in filled(CASES.read_text())
    page = filled(scores_and_cases())
    assert "| `primary-resumes` | missed | found after 7 s |" in page
    assert re.search(r"\(commit [0-9a-f]{8}.*`python track-record/count.py --seed 1`", page)


def test_a_measurement_that_could_not_run_replaces_nothing(begun):
    store("seeded", begun, [Case("early-ack", FOUND)])
    before = load("seeded")
    with pytest.raises(SystemExit, match="could run"):
        store("seeded", begun, [Case("early-ack", NOT_RUN)])
    assert load("seeded") == before


@pytest.fixture
def count(begun, tmp_path, monkeypatch):
    """Runs a counting script, whose suites end at once with the exit codes given for their bugs."""

    def run(script, codes, *arguments):
        def suite(command, cwd, **_):
            code = codes.get(cwd.stem, 0)
            ending = {
                "exit_code": code,
                "sentence": "It lost data.",
                "cause": {"id": causes.UNREPLICATED},
                "findings": [{"symptom": "lost write", "likely_cause": {"test": None}}],
            }
            (folder := cwd / "runs/a/b").mkdir(parents=True)
            (folder / "verdict.json").write_text(json.dumps({"ending": ending}))
            return SimpleNamespace(poll=lambda: code, wait=lambda: code, terminate=lambda: None)

        monkeypatch.setattr(count_seeded, "subprocess", SimpleNamespace(Popen=suite))
        monkeypatch.setattr("sys.argv", ["count", f"--out={tmp_path}", *arguments])
        script.main()
        return filled(scores_and_cases())

    return run


def test_only_a_full_count_stores_its_outcomes_and_causes(count):
    codes = {"early-ack": 1, "log-not-fsynced": 1, "match-kept": 5}
    assert count(count_seeded, codes, "early-ack") == scores_and_cases()
    page = count(count_seeded, codes)
    assert "| could not run | 1 | `match-kept` |\n| found | 2 |" in page
    assert "| right | 1 | `early-ack` |\n| wrong | 1 | `log-not-fsynced` |" in page
    assert "Causes in the verdicts: 1 right, 1 wrong." in page


def test_a_failure_of_the_correct_store_is_a_warning_and_no_find(count):
    page = count(count_viewstamped, {"none": 1, "view-forgotten": 1})
    assert re.search(r"No longer blind: 1 of 15\..*also failed without a defect", page)


def timed(name, our_ms, their_ms, ours=Verdict.VALID, theirs=Verdict.VALID):
    api, peers = Measured(ours, our_ms / 1000), {PORCUPINE: Measured(theirs, their_ms / 1000)}
    return Row(Sample(name, 1, 10), Verdict.VALID, api, api, None, peers)


def test_the_median_speed_leaves_out_what_a_checker_did_not_decide(begun):
    cases = [
        compare(timed("slower", 2, 1)),
        compare(timed("faster", 1, 3)),
        compare(timed("fastest", 1, 9)),
        compare(timed("they stop", 1, 900, theirs=Verdict.UNKNOWN)),
        compare(timed("both stop", 1, 900, Verdict.UNKNOWN, Verdict.UNKNOWN)),
        compare(timed("we stop", 900, 1, ours=Verdict.UNKNOWN)),
    ]
    store("speeds", begun, cases)
    assert "3.0 times as fast in the median, and slower on 2 of 6" in filled(README.read_text())
    assert "---|\n| slower · seed 1 · 10 · passing | 2.00 | 1.00 |" in filled(CASES.read_text())


@pytest.mark.parametrize(("ours", "message"), [(Verdict.INVALID, "wrong"), (None, "no result")])
def test_a_checker_that_crashes_or_disagrees_gets_no_speed(ours, message):
    with pytest.raises(SystemExit, match=message):
        compare(timed("register", 1, 1, ours))

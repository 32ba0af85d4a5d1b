"""Tests when the track record counts a published bug or a false alarm."""

import json
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from importlib import import_module
from pathlib import Path

import pytest

import count_false_alarms
import count_published
from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.runs.plan.config import has_lists, read_run
from harness.store.results import Results
from harness.suite_results.campaign import Combination, RunSummary
from measurement import FOUND, INCONCLUSIVE, MISSED, NOT_RUN, PASSED, REAL_BUG, UNEXPLAINED
from published.catalogue import BLIND, CONFIG, SYSTEMS, Bug, Version, bugs, counted_bugs, known_bugs
from published.evidence import FILES, Violation, endings
from published.judge import UNLISTED, Judge

OLD, NEW = (Version(Path("shop"), f"pypi:shop@{it}", ()) for it in "12")
LOSS = Bug("shop", "loss", "", OLD, NEW, evidence={"verdict": "lost", "command": "partition"})
OTHER = replace(LOSS, affected=NEW, fixed=None, evidence={"verdict": "stale"})
PROVEN = counted_bugs()[BLIND.name]
EXCERPTS = BLIND.with_name("proofs") / "logs"


def store(out, verdict, code):
    with closing(Results(out, make=True)) as results:
        (number,) = results.combinations(results.begin([Combination(RunSpec())], 0, 1))
        if verdict:
            (folder := out / "a" / "b").mkdir(parents=True)
            (folder / "verdict.json").write_text(verdict)
            results.add(number, RunSummary(RunSpec(), "invalid", ExitCode.VIOLATION, ""), folder)
    (out / "result.json").write_text(json.dumps({"exit_code": code, "budget_s": 600}))


@pytest.mark.parametrize(
    ("affected", "fixed", "code", "counts"),
    [
        ("lost", "", 0, True),
        ("lost", "stale", 1, True),
        ("stale", "", 0, False),
        ("lost", "lost and stale", 1, False),
        ("lost", "crashed", 1, True),
        ("lost", "", 4, False),
    ],
)
def test_a_bug_needs_its_evidence_and_a_control_without_it(tmp_path, affected, fixed, code, counts):
    judge = Judge([LOSS, OTHER], tmp_path)
    store(tmp_path / OLD.name, affected, 1)
    assert not judge.counts(LOSS)
    store(tmp_path / NEW.name, fixed, code)
    assert judge.counts(LOSS) == counts
    assert (judge.control(LOSS) == UNLISTED) == (fixed == "crashed")
    assert judge.case(LOSS, 1).outcome == (FOUND if counts else MISSED)


def test_a_version_that_does_not_install_inherits_no_earlier_find(tmp_path, monkeypatch):
    def search(version, out, *_):
        store(out, *(("lost", 1) if version == OLD else ("", 0)))

    def fail(*_):
        raise EnvironmentFailure("There is no such package.")

    for suite, outcome in ((search, FOUND), (fail, NOT_RUN)):
        monkeypatch.setattr(count_published, "search", suite)
        with ThreadPoolExecutor(1) as pool:
            (case,) = count_published.count([LOSS], tmp_path, 600, pool, seed=1)
        assert case.outcome == outcome


@pytest.mark.parametrize(
    ("verdict", "code", "outcome"),
    [
        ("", 0, PASSED),
        ("lost", 1, REAL_BUG),
        ("stale", 1, UNEXPLAINED),
        ("", 1, UNEXPLAINED),
        ("", 4, INCONCLUSIVE),
        ("", 5, NOT_RUN),
    ],
)
def test_only_a_bug_of_its_version_explains_an_alarm(tmp_path, monkeypatch, verdict, code, outcome):
    monkeypatch.setattr(count_false_alarms, "VERSIONS", {"shop": OLD})
    monkeypatch.setattr(count_false_alarms, "known_bugs", lambda: [LOSS, OTHER])
    store(tmp_path, verdict, code)
    assert count_false_alarms.judge("shop", 1, tmp_path, code).outcome == outcome
    assert endings(tmp_path)["invalid"] == bool(verdict)


def test_the_blind_list_keeps_its_rules():
    listed = [*bugs(BLIND)]
    assert len({bug.url for bug in listed} - {bug.url for bug in bugs()}) == len(listed) == 10
    assert max(Counter(bug.system for bug in listed).values()) <= 2


def test_each_bug_of_the_blind_list_has_a_proof_or_a_reason():
    for bug in bugs(BLIND):
        assert bool(bug.proof) != bool(bug.unproven), bug.name
    assert {path.stem for path in EXCERPTS.iterdir()} == {bug.proof for bug in PROVEN}
    for bug in PROVEN:
        assert callable(
            getattr(import_module(f"published.proofs.{bug.affected.folder.name}"), bug.proof)
        )


@pytest.mark.parametrize("bug", PROVEN, ids=lambda bug: bug.name)
def test_only_its_own_pattern_matches_the_log_of_a_proof(bug):
    log = (EXCERPTS / f"{bug.proof}.txt").read_text()
    rivals = [it for it in bugs(BLIND) if it.system == bug.system and "logs" in it.evidence]
    assert [it.name for it in rivals if re.search(it.evidence["logs"], log)] == [bug.name]
    assert not re.search(r"[ (=]/\w+/", log), "The excerpt has a path of a machine."


@pytest.mark.parametrize(
    ("name", "removed"),
    [
        ("raft#697", "failed to get previous log"),
        ("ovn#235", "lost leadership|elected leader"),
        ("af5a997", "is leader for term"),
        ("#7628", "does not match"),
        ("ZOOKEEPER-4712", "NullPointerException"),
    ],
)
def test_a_pattern_needs_the_decisive_lines(name, removed):
    (bug,) = (it for it in PROVEN if it.name == name)
    lines = (EXCERPTS / f"{bug.proof}.txt").read_text().splitlines(keepends=True)
    rest = "".join(line for line in lines if not re.search(removed, line))
    assert not re.search(bug.evidence["logs"], rest)


@pytest.mark.parametrize(
    ("fault", "calls", "shows"),
    [("membership", 10_000, True), ("kill", 10_000, False), ("membership", 2000, False)],
)
def test_a_crash_of_dqlite_counts_only_with_its_preconditions(tmp_path, fault, calls, shows):
    (bug,) = (it for it in PROVEN if it.name == "raft#250")
    (node := tmp_path / "nodes" / "n1").mkdir(parents=True)
    (node / "log.txt").write_text((EXCERPTS / f"{bug.proof}.txt").read_text())
    (tmp_path / FILES["faults"]).write_text(f'{{"like":"{fault}"}}\n')
    (tmp_path / FILES["history"]).write_text("{}\n" * calls)
    assert Violation(tmp_path, "", 0).shows(bug) == shows


def test_each_bug_has_a_source_and_its_suite_gets_no_hint():
    for bug in known_bugs():
        assert bug.url or (SYSTEMS.parent / bug.confirmed_by).is_file(), bug.name
        assert bug.evidence or bug.crash, bug.name
        assert all(
            key in (*FILES, "command") and re.compile(it) for key, it in bug.evidence.items()
        )
        config = bug.affected.folder / CONFIG
        hints = {"dataset", "nemesis", "rate", "seed", "intensity", "sql-variety", "time-limit"}
        options = read_run(config)
        assert not has_lists(config) and not hints & options.keys(), config
        assert options.get("workload", "app.py").endswith(".py"), config


def test_each_version_has_a_folder_of_its_own():
    versions = {version for bug in known_bugs() for version in (bug.affected, bug.fixed) if version}
    assert len({version.name for version in versions}) == len(versions)

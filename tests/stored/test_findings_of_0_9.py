"""Tests that a ``results.sqlite`` of 0.9.0, whose findings had flat fields, reads as it did then.

The archive has three suites and their JSON. The first has two findings, the second the same
after one was accepted, and the third a doubt.
"""

import json
import sqlite3
import tarfile
from contextlib import closing
from pathlib import Path

import pytest

from harness.core.verdict import Sign
from harness.reports.exports import suites
from harness.store.results import Results

ARCHIVE = Path(__file__).with_name("findings") / "0.9.0.tar.xz"


@pytest.fixture
def folder(tmp_path):
    with tarfile.open(ARCHIVE) as archive:
        for member in archive:
            (tmp_path / member.name).write_bytes(archive.extractfile(member).read())
    return tmp_path


@pytest.mark.parametrize("make", [False, True], ids=["in memory", "rewritten"])
def test_each_suite_has_its_findings(folder, make):
    expected = json.loads((folder / "expected.json").read_text())
    with closing(Results(folder, make=make)) as results:
        for number, then in enumerate(expected, 1):
            now = json.loads(json.dumps(suites.to_data(results.suite(number), 1)))
            assert then["failures"] and now["failures"] == then["failures"]
            assert now["accepted"] == then["accepted"]
    assert expected[1]["accepted"]


def test_a_doubt_has_its_kind_and_its_message(folder):
    with closing(Results(folder)) as results:
        (failure,) = results.suite(3).failures
    doubt = failure.doubt.doubt
    assert (doubt.kind, doubt.detail) == (Sign.EXIT, "out of (disk) space")


def test_a_reduced_run_keeps_its_finding_and_its_evidence(folder):
    """The suites were simulated, so the test gives one of their findings a reduced run."""
    with closing(sqlite3.connect(folder / "results.sqlite")) as db, db:
        name, text = db.execute("select id, finding from findings").fetchone()
        old = json.loads(text) | {"is_tested": True, "evidence": ["n1 was cut off."]}
        small = {"reduction": {"folder": "small"}, "sentence": "Old.", "defect": old}
        db.execute("update reductions set small_run = ? where id = ?", (json.dumps(small), name))
    with closing(Results(folder)) as results:
        (failure,) = (one for one in results.suite(1).failures if one.reduction)
    assert (failure.finding.id, failure.finding.is_tested) == (name, True)
    assert (failure.first.folder, failure.first.evidence) == ("small", ("n1 was cut off.",))

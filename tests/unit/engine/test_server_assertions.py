"""Tests how the reports of assertions are read and judged."""

import asyncio
import json
from contextlib import closing
from types import SimpleNamespace

import pytest

from harness.checker.causes.assertions import failed_assertion
from harness.core.effects import Effect, EffectSpan
from harness.core.faults import FaultRecord, Proof
from harness.core.server_assertions import ASSERTIONS_FILE, satisfied
from harness.core.verdict import REMARK, UNJUDGED, Verdict
from harness.engine.assertions import check, reports


def line(kind="always", message="m", **fields):
    report = {"assert_type": kind, "message": message, "hit": True, "must_hit": True}
    return f"{json.dumps({reports.KEY: report | {'condition': False} | fields})}\n"


def judged(home, *lives, faults=()):
    """The result for a server that writes each text in a life of its own, and loses its files."""
    assertions, processes = check.Assertions(), SimpleNamespace(before_start=None)
    place = SimpleNamespace(home=home)
    cluster = SimpleNamespace(
        nodes=["n1"], processes=processes, home=lambda _: home, place=lambda _: place
    )

    async def live():
        with assertions.collecting(cluster):
            for text in lives:
                processes.before_start("n1")
                (home / ASSERTIONS_FILE).write_text(text)
                (home / ASSERTIONS_FILE).unlink()

    asyncio.run(live())
    return assertions.result(0, faults)


@pytest.mark.parametrize(
    ("text", "verdict", "counts"),
    [
        (line(), Verdict.INVALID, {}),
        (line(must_hit=False), Verdict.INVALID, {}),
        (line(hit=False), Verdict.VALID, {}),
        (line(condition=True), Verdict.VALID, {}),
        (line(condition=None), Verdict.VALID, {}),
        (line("reachability", must_hit=False), Verdict.INVALID, {}),
        (line("reachability", must_hit=False, hit=False), Verdict.VALID, {}),
        (line("reachability"), Verdict.VALID, {"m": 2}),
        (line("reachability", hit=False, condition=True), Verdict.VALID, {"m": 0}),
        (line("sometimes"), Verdict.VALID, {"m": 0}),
        (line("sometimes", condition=True), Verdict.VALID, {"m": 2}),
        (line()[:40] + line(location=3, details=["\ud800"]), Verdict.INVALID, {}),
    ],
)
def test_the_meaning_of_a_report(tmp_path, text, verdict, counts):
    result = judged(tmp_path, text, text, "")
    assert (result.verdict, satisfied([result])) == (verdict, counts)
    assert result.reason.isprintable()


@pytest.mark.parametrize(
    ("effect", "node", "end_ns", "is_excused"),
    [
        (Effect.DISK_FAILING, "n1", None, True),
        (Effect.DISK_FAILING, "n2", None, False),
        (Effect.DISK_FAILING, "n1", 1, False),
        (Effect.POWER_LOST, "n1", None, False),
    ],
)
def test_only_a_failing_disk_excuses_an_assertion(tmp_path, effect, node, end_ns, is_excused):
    span = EffectSpan(kind=effect, nodes=(node,), start_ns=0, end_ns=end_ns)
    proof = Proof(True, "")
    fault = FaultRecord("D1", "disk", 0, 0, end_ns, "", {}, proof, proof, effects=(span,))
    result = judged(tmp_path, line(), faults=[fault])
    assert (result.verdict is Verdict.VALID) == (REMARK in result.figures) == is_excused


def test_other_output_gives_no_result_and_no_file(tmp_path):
    text = f'{{"antithesis_sdk": {{}}}}\n\0\0[\n{{"{reports.KEY}": 1}}\n{line("new")}{line()[:-3]}'
    assert judged(tmp_path, text) is None
    assert not any(tmp_path.iterdir())


def test_each_assertion_is_a_defect_of_its_own(tmp_path):
    result = judged(tmp_path, line(message="a") + line(message="b"), line(message="a"))
    first, second = map(failed_assertion, result.anomalies)
    assert first.id != second.id


def test_a_report_is_read_once_however_it_arrives(tmp_path):
    with closing(reports.ReportFile(path := tmp_path / "file")) as file, path.open("ab", 0) as sdk:
        read = []
        for char in line(message="a") + line(message="b"):
            sdk.write(char.encode())
            read += file.read()
        path.write_text(line(message="c") * 3)  # An older SDK empties the file.
        assert "".join(report["message"] for report in read + file.read()) == "abccc"


@pytest.mark.linux
def test_what_was_read_takes_no_space(tmp_path):
    with closing(reports.ReportFile(path := tmp_path / "file")) as file:
        path.write_text(" " * (3 * reports.CHUNK_BYTES - 9) + line())
        assert sum(len(file.read()) for _ in range(9)) == 1
        assert path.stat().st_blocks * 512 < 2 * reports.CHUNK_BYTES


def test_a_full_file_still_gets_the_failure(tmp_path, monkeypatch):
    monkeypatch.setattr(check, "MOST_KEPT_BYTES", 1000)
    judged(tmp_path, "".join(line("sometimes", f"m{number}") for number in range(99)) + line())
    kept = (tmp_path / ASSERTIONS_FILE).read_text()
    assert kept.endswith(line())
    assert len(kept) <= 1000


def test_skipped_output_prevents_a_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(reports, "MOST_UNREAD_BYTES", 1000)
    assert UNJUDGED in judged(tmp_path, line() + " " * 1000).figures
